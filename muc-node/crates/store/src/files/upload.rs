//! The steps of an upload: reserve, claim, append and finish. Each sets the time at which the upload expires if the
//! next step does not follow.

use jid::BareJid;
use warren_model::UnixMs;
use warren_model::files::{FileId, FileState, MAX_CHUNK_BYTES, MIN_CHARGED_BYTES, Manifest, Quota, Variant};

use super::pacing::Turn;
use super::{FileStore, Transaction};
use crate::StoreError;
use crate::sql::files::{LOCK_USAGE, USED_BYTES};
use crate::sql::{Field, Value};

/// Why a step of an upload failed.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    /// The file does not fit in the user's quota.
    #[error("the user's files take {used} of {limit} bytes")]
    UserQuota { used: u64, limit: u64 },
    /// The file does not fit in the site's quota.
    #[error("the site's files take {used} of {limit} bytes")]
    SiteQuota { used: u64, limit: u64 },
    /// The file would take space that the store keeps for messages.
    #[error("the store has no space for the file")]
    StoreFull,
    /// The upload does not exist, or is at another step.
    #[error("the upload slot is unknown, has expired or was already used")]
    NoSlot,
    /// The data has a gap, or differs from the reserved length.
    #[error("the data does not have the announced length")]
    WrongLength,
    /// The store failed. The step may still have taken effect.
    #[error(transparent)]
    Store(#[from] StoreError),
}

type Result<T = ()> = std::result::Result<T, UploadError>;

impl FileStore {
    /// Creates a slot for `size` bytes, which count towards the quotas from now on.
    pub fn reserve(
        &mut self,
        random: [u8; 16],
        uploader: &BareJid,
        size: u64,
        quota: Quota,
        expires_at: UnixMs,
    ) -> Result<FileId> {
        let id = FileId::new(&self.key()?, random, uploader);
        let charged = size.max(MIN_CHARGED_BYTES);
        if !self.space.has(charged) {
            return Err(UploadError::StoreFull);
        }
        self.write(|tx| {
            tx.execute(LOCK_USAGE, [])?;
            let used = tx.used_bytes(uploader.as_str())?;
            if charged > quota.owner_bytes.saturating_sub(used) {
                return Err(UploadError::UserQuota { used, limit: quota.owner_bytes });
            }
            let used = tx.used_bytes("")?;
            if charged > quota.site_bytes.saturating_sub(used) {
                return Err(UploadError::SiteQuota { used, limit: quota.site_bytes });
            }
            tx.execute(
                "INSERT INTO file (id, owner, state, expires_at) VALUES (?1, ?2, ?3, ?4)",
                [id.value(), uploader.value(), FileState::Reserved.value(), expires_at.value()],
            )?;
            tx.add_variant(id, Variant::Original, size)?;
            Ok(id)
        })
    }

    /// Starts the only upload to a slot, and returns the slot's size.
    pub fn claim(&mut self, id: FileId, now: UnixMs, expires_at: UnixMs) -> Result<u64> {
        // Reading first keeps requests for unknown ids away from SQLite's write lock.
        let slot = self.get(id)?.filter(|file| file.state == FileState::Reserved && file.expires_at > Some(now));
        let size = slot.and_then(|slot| Some(slot.stored(Variant::Original)?.size)).ok_or(UploadError::NoSlot)?;
        self.write(|tx| tx.advance(id, FileState::Reserved, FileState::Uploading, expires_at))?;
        Ok(size)
    }

    /// Appends to the original. `offset` must be the length so far.
    pub fn append(&mut self, id: FileId, offset: u64, data: &[u8], expires_at: UnixMs) -> Result {
        if self.needs_wal_check {
            self.check_wal_settings()?;
            self.needs_wal_check = false;
        }
        self.append_to(id, Variant::Original, offset, data, expires_at)
    }

    /// Warns if the PostgreSQL session could not replace the default of `wal_init_zero`.
    fn check_wal_settings(&mut self) -> Result {
        let sql = "SELECT count(*) FROM pg_settings WHERE name = 'wal_init_zero' AND source = 'default'";
        if self.snapshot(|tx| tx.first(sql, []))? == Some(1_u64) {
            tracing::warn!(
                "large uploads delay chat, because PostgreSQL's wal_init_zero is on and only a superuser may change \
                 it: set wal_init_zero = off on the server"
            );
        }
        Ok(())
    }

    /// Stores the smaller variants, and makes the file available. Those variants count towards the quotas, but are
    /// stored even if they exceed them.
    pub fn finish(
        &mut self,
        id: FileId,
        manifest: &Manifest,
        variants: &[(Variant, &[u8])],
        expires_at: UnixMs,
    ) -> Result {
        for (variant, data) in variants {
            self.write(|tx| {
                tx.execute(LOCK_USAGE, [])?;
                tx.advance(id, FileState::Uploading, FileState::Uploading, expires_at)?;
                tx.add_variant(id, *variant, data.len() as u64)
            })?;
            self.append_to(id, *variant, 0, data, expires_at)?;
        }
        let file = self.get(id)?.ok_or(UploadError::NoSlot)?;
        for variant in Variant::ALL {
            let stored = file.stored(variant).map(|stored| (stored.size, stored.received));
            if stored != manifest.blob(variant).map(|blob| (blob.size, blob.size)) {
                return Err(UploadError::WrongLength);
            }
        }
        self.write(|tx| {
            tx.advance(id, FileState::Uploading, FileState::Complete, expires_at)?;
            Ok(tx.execute("UPDATE file SET manifest = ?2 WHERE id = ?1", [id.value(), manifest.value()])?)
        })
    }

    fn append_to(&mut self, id: FileId, variant: Variant, mut offset: u64, data: &[u8], expires_at: UnixMs) -> Result {
        for chunk in data.chunks(MAX_CHUNK_BYTES) {
            let _turn = Turn::wait();
            // Concurrent uploads have each got their slot for the same space.
            if !self.space.take(chunk.len() as u64) {
                return Err(UploadError::StoreFull);
            }
            offset = self.write(|tx| {
                tx.advance(id, FileState::Uploading, FileState::Uploading, expires_at)?;
                tx.add_chunk(id, variant, offset, chunk)
            })?;
        }
        Ok(())
    }
}

impl Transaction<'_> {
    fn used_bytes(&mut self, owner: &str) -> Result<u64> {
        Ok(self.first(format!("{USED_BYTES} ?1"), [owner.into()])?.unwrap_or_default())
    }

    /// Also locks the file's row, so that the file cannot end and be purged before the transaction commits.
    fn advance(&mut self, id: FileId, from: FileState, to: FileState, expires_at: UnixMs) -> Result {
        let sql = "UPDATE file SET state = ?3, expires_at = ?4 WHERE id = ?1 AND state = ?2 AND NOT ended RETURNING id";
        let found: Option<FileId> = self.first(sql, [id.value(), from.value(), to.value(), expires_at.value()])?;
        found.map(drop).ok_or(UploadError::NoSlot)
    }

    fn add_variant(&mut self, id: FileId, variant: Variant, size: u64) -> Result {
        let sql = "INSERT INTO file_variant (file, owner, variant, size, charged) \
                   SELECT id, owner, ?2, ?3, ?4 FROM file WHERE id = ?1";
        Ok(self.execute(sql, [id.value(), variant.value(), size.into(), size.max(MIN_CHARGED_BYTES).into()])?)
    }

    /// Returns the new length of the variant.
    fn add_chunk(&mut self, id: FileId, variant: Variant, offset: u64, data: &[u8]) -> Result<u64> {
        let sql = "UPDATE file_variant SET received = received + ?4 \
                   WHERE file = ?1 AND variant = ?2 AND received = ?3 AND size - received >= ?4 RETURNING received";
        let received = self.first(sql, [id.value(), variant.value(), offset.into(), data.len().into()])?;
        let received = received.ok_or(UploadError::WrongLength)?;
        let sql = "INSERT INTO file_chunk (file, variant, start, data) VALUES (?1, ?2, ?3, ?4)";
        self.execute(sql, [id.value(), variant.value(), offset.into(), Value::Bytes(data.into())])?;
        Ok(received)
    }
}
