//! Finds entries that have vanished from the store, such as through a damaged disk or a mistaken `DELETE`. A check
//! covers only new messages, and would not notice that.
//!
//! Log positions are consecutive, and retention deletes only from the start. Any other absent position is a *hole*.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_model::query::RowSize;
use warren_model::{Query, RecordRow, Seq, UnixMs};

use super::{Purpose, Recovery};

const MIN_INTERVAL: Duration = Duration::from_hours(6 * 24);
/// Each room adds its own part of this time, so that the rooms of a site do not all scan at once.
const SPREAD: Duration = Duration::from_hours(23);
const PAGE_ROWS: usize = 4096;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Holes {
    scanned_at: Option<UnixMs>,
    /// The digest of the holes at that time. A repair appends the entries, so their holes stay.
    digest: u64,
    #[serde(skip)]
    scan: Option<Scan>,
}

#[derive(Debug)]
struct Scan {
    /// The last position that the scan has found.
    last: Option<Seq>,
    through: Seq,
    digest: u64,
}

impl Record for Holes {
    const KIND: &str = "holes";
}

impl Holes {
    pub(super) fn from_records(rows: &[RecordRow]) -> Self {
        Self::restore(rows).next().map(|(_, holes)| holes).unwrap_or_default()
    }

    pub(super) fn is_scanning(&self) -> bool {
        self.scan.is_some()
    }
}

impl Scan {
    /// Records that `next` is the first position after the last one found. The read omits the current subject.
    fn reach(&mut self, next: Seq, subject: Option<Seq>) {
        let Some(last) = self.last.replace(next) else { return };
        let absent = next.0.saturating_sub(last.0 + 1) - u64::from(subject.is_some_and(|it| last < it && it < next));
        self.digest = self.digest.wrapping_add(absent.wrapping_mul(next.0));
    }
}

impl Recovery<'_> {
    pub(super) fn scan_for_holes_if_due(&mut self) {
        let offset = self.room.info.instance().0 % u128::from(SPREAD.as_secs());
        let interval = MIN_INTERVAL + Duration::from_secs(u64::try_from(offset).unwrap_or_default());
        let audits = &mut self.room.peer_features.recoveries.audits;
        // A clock that was ahead must not postpone the scan.
        if audits.holes.scanned_at.is_none_or(|at| at.since(self.now.wall) > interval) {
            audits.holes.scanned_at = Some(self.now.wall);
            audits.holes.save(self.room.info.jid(), &mut self.room.outbox);
        }
        let remaining = audits.holes.scanned_at.unwrap_or_default().plus(interval).since(self.now.wall);
        if remaining.is_zero() {
            self.scan_for_holes();
        } else {
            audits.wake_at(self.now.mono + remaining);
        }
    }

    pub(super) fn scan_for_holes(&mut self) {
        let holes = &mut self.room.peer_features.recoveries.audits.holes;
        if holes.scan.is_none() {
            holes.scan = Some(Scan { last: None, through: self.room.log.head(), digest: 0 });
            self.read_positions(Seq(0));
        }
    }

    fn read_positions(&mut self, after: Seq) {
        self.read_for_recovery(Purpose::Holes, Query::RowSizes { room: self.room.info.id(), after, max: PAGE_ROWS });
    }

    pub(super) fn on_positions_read(&mut self, rows: &[RowSize]) {
        let audits = &mut self.room.peer_features.recoveries.audits;
        let Some(mut scan) = audits.holes.scan.take() else { return };
        let subject = self.room.log.subject().map(|subject| subject.row.seq);
        let through = scan.through;
        for row in rows.iter().filter(|row| row.seq <= through) {
            scan.reach(row.seq, subject);
        }
        if let Some(last) = rows.last().filter(|last| last.seq < through) {
            audits.holes.scan = Some(scan);
            return self.read_positions(last.seq);
        }
        scan.reach(through.next(), subject);
        let has_new_holes = std::mem::replace(&mut audits.holes.digest, scan.digest) != scan.digest && scan.digest != 0;
        audits.holes.scanned_at = Some(self.now.wall);
        audits.holes.save(self.room.info.jid(), &mut self.room.outbox);
        audits.wake_at(Duration::ZERO);
        if has_new_holes {
            self.audit_after_loss(Duration::ZERO);
        }
        self.room.files().retry_lost_files();
    }
}
