//! Ends files, and deletes them in bounded portions. Any number of nodes may do so at once.

use jid::BareJid;
use warren_model::UnixMs;
use warren_model::files::{FileId, Variant};

use super::FileStore;
use super::pacing::Turn;
use crate::StoreError;
use crate::sql::Field;
use crate::sql::files::LOCK_USAGE;

/// About how much data one transaction deletes.
const PORTION_BYTES: u64 = 512 * 1024;
/// Selects the uploads that are unposted or unfinished at the time `?1`, as the index `file_expiry` does.
const EXPIRED: &str = "(seq IS NULL OR state < 2) AND expires_at <= ?1";

type Result<T = ()> = std::result::Result<T, StoreError>;

impl FileStore {
    /// Deletes a file, if it exists, and releases its space.
    pub fn remove(&mut self, id: FileId) -> Result {
        self.write(|tx| tx.execute("UPDATE file SET ended = true WHERE id = ?1", [id.value()]))?;
        while self.delete_portion(id)? {}
        Ok(())
    }

    /// Deletes all files that a user has uploaded to this site.
    pub fn remove_uploads(&mut self, uploader: &BareJid) -> Result {
        let sql = "SELECT id FROM file WHERE owner = ?1 AND source IS NULL LIMIT 1";
        while let Some(id) = self.snapshot(|tx| tx.first(sql, [uploader.value()]))? {
            self.remove(id)?;
        }
        Ok(())
    }

    /// Deletes all files that have ended.
    pub fn purge_ended(&mut self) -> Result {
        self.purge(UnixMs(0))
    }

    /// Deletes all files that have ended or expired.
    pub fn purge(&mut self, now: UnixMs) -> Result {
        while self.sweep(now)? {}
        Ok(())
    }

    /// Runs one transaction of [`Self::purge`]. Returns `false`, and writes nothing, if there is nothing to do.
    pub(super) fn sweep(&mut self, now: UnixMs) -> Result<bool> {
        if let Some(id) = self.snapshot(|tx| tx.first("SELECT id FROM file WHERE ended ORDER BY id LIMIT 1", []))? {
            self.delete_portion(id)?;
            return Ok(true);
        }
        let sql = format!("SELECT id FROM file WHERE {EXPIRED} ORDER BY expires_at LIMIT 1");
        let Some(id): Option<FileId> = self.snapshot(|tx| tx.first(sql, [now.value()]))? else { return Ok(false) };
        // The file may have been posted meanwhile.
        let sql = format!("UPDATE file SET ended = true WHERE {EXPIRED} AND id = ?2");
        self.write(|tx| tx.execute(sql, [now.value(), id.value()]))?;
        Ok(true)
    }

    /// Deletes some chunks of an ended file, or its other rows if it has none. Returns whether anything remains.
    fn delete_portion(&mut self, id: FileId) -> Result<bool> {
        let _turn = Turn::wait();
        self.write(|tx| {
            // The update locks the row. Another node may have purged the file, and a peer announced its id again.
            let sql = "UPDATE file SET ended = true WHERE id = ?1 AND ended RETURNING id";
            let Some(id): Option<FileId> = tx.first(sql, [id.value()])? else { return Ok(false) };
            let sql = "SELECT variant FROM file_chunk WHERE file = ?1 ORDER BY variant LIMIT 1";
            let variant: Option<Variant> = tx.first(sql, [id.value()])?;
            if let Some(variant) = variant {
                let sql = "DELETE FROM file_chunk WHERE file = ?1 AND variant = ?2 \
                           AND start < (SELECT min(start) FROM file_chunk WHERE file = ?1 AND variant = ?2) + ?3";
                tx.execute(sql, [id.value(), variant.value(), PORTION_BYTES.into()])?;
                return Ok(true);
            }
            tx.execute(LOCK_USAGE, [])?;
            tx.execute("DELETE FROM file_variant WHERE file = ?1", [id.value()])?;
            tx.execute("DELETE FROM file WHERE id = ?1", [id.value()])?;
            Ok(false)
        })
    }
}
