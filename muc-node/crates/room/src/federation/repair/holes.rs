//! Finds entries that have vanished from the store, such as through a damaged disk or a mistaken `DELETE`. A check
//! covers only new messages, and would not notice that.
//!
//! Log positions are consecutive, retention deletes only from the start, and expired joins and leaves have a stand-in.
//! Any other position that is absent or unreadable is a *hole*. The scan also has the files checked for lost data.
//!
//! The database deletes the digest of each message that a statement changes, so a requested scan reads only the blocks
//! without one. A disk gives no such notice, so the weekly scan reads them all.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_model::digest::DigestRow;
use warren_model::{Query, QueryResult, Row, Seq, UnixMs};

use super::index::Digests;
use super::{Purpose, Repair};

const MIN_INTERVAL: Duration = Duration::from_hours(6 * 24);
/// Each room adds its own part of this time, so that the rooms of a site do not all scan at once.
const SPREAD: Duration = Duration::from_hours(23);

/// After a check of the files, peers cannot start another for this time for each entry. They could otherwise keep the
/// store busy.
const PAUSE_PER_ENTRY: Duration = Duration::from_millis(6);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Holes {
    /// When the latest weekly scan ended.
    scanned_at: Option<UnixMs>,
    /// The digest of the holes at the latest scan. A repair appends the entries, so their holes stay.
    digest: u64,
    /// The scan that has stored the [`DigestRow::seal`] has ended. While that exists, the log has lost no message.
    #[serde(default)]
    is_sealed: bool,
    #[serde(skip)]
    scan: Option<Scan>,
    #[serde(skip)]
    files_paused_until: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scan {
    /// The room reads whether the seal exists.
    Seal,
    /// The room opens its index.
    Index(Digests),
}

impl Record for Holes {
    const KIND: &str = "holes";
}

impl Holes {
    pub(super) fn is_scanning(&self) -> bool {
        self.scan.is_some()
    }
}

impl Repair<'_> {
    fn holes(&mut self) -> &mut Holes {
        &mut self.room.peer_features.repairs.audits.holes
    }

    fn save_holes(&mut self) {
        self.room.peer_features.repairs.audits.holes.save(self.room.info.jid(), &mut self.room.outbox);
    }

    pub(super) fn scan_for_holes_if_due(&mut self) {
        let offset = self.room.info.instance().0 % u128::from(SPREAD.as_secs());
        let interval = MIN_INTERVAL + Duration::from_secs(u64::try_from(offset).unwrap_or_default());
        let now = self.now;
        // A clock that was ahead must not postpone the scan.
        if self.holes().scanned_at.is_none_or(|at| at.since(now.wall) > interval) {
            self.holes().scanned_at = Some(now.wall);
            self.save_holes();
        }
        let remaining = self.holes().scanned_at.unwrap_or_default().plus(interval).since(now.wall);
        if !remaining.is_zero() {
            self.repairs().audits.wake_at(now.mono + remaining);
        } else if !self.holes().is_scanning() {
            self.scan_index(Digests::Ignored);
            self.check_files();
        }
    }

    pub(super) fn scan_for_holes_for_peer(&mut self) {
        self.scan_changed_blocks();
        if self.room.peer_features.repairs.audits.holes.files_paused_until <= self.now.mono {
            self.check_files();
        }
    }

    pub(super) fn scan_for_holes(&mut self) {
        self.scan_changed_blocks();
        self.check_files();
    }

    fn check_files(&mut self) {
        let entries = self.room.log.head().0.saturating_sub(self.repairs().trimmed.low.0);
        self.holes().files_paused_until = self.now.mono + PAUSE_PER_ENTRY * u32::try_from(entries).unwrap_or(u32::MAX);
        self.room.files().verify_files();
    }

    fn scan_changed_blocks(&mut self) {
        if !self.holes().is_scanning() {
            self.holes().scan = Some(Scan::Seal);
            self.read_for_repair(Purpose::Holes, Query::Digests { room: self.room.info.id(), from: Seq(0), max: 1 });
        }
    }

    /// The seal precedes the reads, so that a deletion during them breaks it.
    fn scan_index(&mut self, digests: Digests) {
        self.holes().scan = Some(Scan::Index(digests));
        self.holes().is_sealed = false;
        self.save_holes();
        self.room.outbox.persist(Row::Digest(DigestRow::seal()));
        self.open_index(digests);
    }

    pub(super) fn on_seal_read(&mut self, answer: QueryResult) {
        match answer {
            QueryResult::Digests(rows) if self.holes().is_sealed && rows == [DigestRow::seal()] => {
                self.read_for_repair(Purpose::Holes, Query::Trimmed { room: self.room.info.id() });
            }
            QueryResult::Trimmed(trimmed) => {
                self.repairs().trimmed = trimmed;
                self.end_scan();
            }
            _ => self.scan_index(Digests::Used),
        }
    }

    /// Called when the index has become ready.
    pub(super) fn finish_scan_for_holes(&mut self) {
        let Some(Scan::Index(digests)) = self.holes().scan else { return };
        let low = self.repairs().trimmed.low;
        let digest = self.archive_index().holes(low);
        let has_new_holes = std::mem::replace(&mut self.holes().digest, digest) != digest && digest != 0;
        if digests == Digests::Ignored {
            self.holes().scanned_at = Some(self.now.wall);
        }
        self.holes().is_sealed = true;
        self.save_holes();
        if has_new_holes {
            self.audit_after_loss(self.now.wall, Duration::ZERO);
        }
        self.end_scan();
    }

    fn end_scan(&mut self) {
        self.holes().scan = None;
        self.repairs().audits.wake_at(Duration::ZERO);
        self.room.files().retry_lost_files();
    }
}
