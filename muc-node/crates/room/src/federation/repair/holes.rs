//! Finds entries that have vanished from the store, such as through a damaged disk or a mistaken `DELETE`. A check
//! covers only new messages, and would not notice that.
//!
//! Log positions are consecutive, retention deletes only from the start, and expired joins and leaves have a stand-in.
//! Any other position that is absent or unreadable is a *hole*. The scan also has the files checked for lost data.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_model::query::Trimmed;
use warren_model::{LogKind, LogRow, Query, Seq, UnixMs};

use super::index::PAGE_ROWS;
use super::{Purpose, Repair};
use crate::payload::Payload;

const MIN_INTERVAL: Duration = Duration::from_hours(6 * 24);
/// Each room adds its own part of this time, so that the rooms of a site do not all scan at once.
const SPREAD: Duration = Duration::from_hours(23);

/// After a scan, peers cannot start another for this time for each entry. They could otherwise keep the store busy.
const PAUSE_PER_ENTRY: Duration = Duration::from_millis(6);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Holes {
    scanned_at: Option<UnixMs>,
    /// The digest of the holes at that time. A repair appends the entries, so their holes stay.
    digest: u64,
    #[serde(skip)]
    scan: Option<Scan>,
    #[serde(skip)]
    paused_until: Duration,
}

#[derive(Debug)]
struct Scan {
    /// The first and the last position that the scan has found.
    first: Option<Seq>,
    last: Option<Seq>,
    through: Seq,
    digest: u64,
}

impl Record for Holes {
    const KIND: &str = "holes";
}

impl Holes {
    pub(super) fn is_scanning(&self) -> bool {
        self.scan.is_some()
    }
}

impl Scan {
    /// Records that `next` is the first readable position after the last one found.
    fn reach(&mut self, next: Seq, subject: Option<Seq>) {
        self.first.get_or_insert(next);
        if let Some(last) = self.last.replace(next) {
            self.add_holes(last, next, subject);
        }
    }

    /// Adds the positions between `last` and `next`. The scan omits the current subject, which outlasts its neighbours.
    fn add_holes(&mut self, last: Seq, next: Seq, subject: Option<Seq>) {
        let absent = next.0.saturating_sub(last.0 + 1) - u64::from(subject.is_some_and(|it| last < it && it < next));
        self.digest = self.digest.wrapping_add(absent.wrapping_mul(next.0));
    }
}

impl Repair<'_> {
    pub(super) fn scan_for_holes_if_due(&mut self) {
        let offset = self.room.info.instance().0 % u128::from(SPREAD.as_secs());
        let interval = MIN_INTERVAL + Duration::from_secs(u64::try_from(offset).unwrap_or_default());
        let audits = &mut self.room.peer_features.repairs.audits;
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

    pub(super) fn scan_for_holes_for_peer(&mut self) {
        if self.room.peer_features.repairs.audits.holes.paused_until <= self.now.mono {
            self.scan_for_holes();
        }
    }

    pub(super) fn scan_for_holes(&mut self) {
        let holes = &mut self.room.peer_features.repairs.audits.holes;
        if holes.scan.is_none() {
            holes.scan = Some(Scan { first: None, last: None, through: self.room.log.head(), digest: 0 });
            self.read_positions(Seq(0));
            self.room.files().verify_files();
        }
    }

    fn read_positions(&mut self, after: Seq) {
        self.read_for_repair(Purpose::Holes, Query::Page { room: self.room.info.id(), after, max: PAGE_ROWS });
    }

    pub(super) fn on_positions_read(&mut self, rows: &[LogRow]) {
        let Some(scan) = &mut self.room.peer_features.repairs.audits.holes.scan else { return };
        let subject = self.room.log.subject().map(|subject| subject.row.seq);
        let through = scan.through;
        let covered = rows.iter().filter(|row| row.first_position() <= through && Some(row.seq) != subject);
        for row in covered.filter(|row| row.kind == LogKind::ExpiredVisits || Payload::decode(&row.payload).is_some()) {
            scan.reach(row.first_position(), subject);
            scan.last = Some(row.seq);
        }
        match rows.last().filter(|last| last.seq < through) {
            Some(last) => self.read_positions(last.seq),
            None => self.read_for_repair(Purpose::Holes, Query::Trimmed { room: self.room.info.id() }),
        }
    }

    pub(super) fn finish_scan_for_holes(&mut self, trimmed: Trimmed) {
        let repairs = &mut self.room.peer_features.repairs;
        repairs.trimmed = trimmed;
        let audits = &mut repairs.audits;
        let Some(mut scan) = audits.holes.scan.take() else { return };
        let subject = self.room.log.subject().map(|subject| subject.row.seq);
        scan.reach(scan.through.next(), subject);
        scan.add_holes(Seq(trimmed.low.0.saturating_sub(1)), scan.first.unwrap_or_default(), subject);
        let has_new_holes = std::mem::replace(&mut audits.holes.digest, scan.digest) != scan.digest && scan.digest != 0;
        let entries = u32::try_from(scan.through.0.saturating_sub(trimmed.low.0)).unwrap_or(u32::MAX);
        audits.holes.paused_until = self.now.mono + PAUSE_PER_ENTRY * entries;
        audits.holes.scanned_at = Some(self.now.wall);
        audits.holes.save(self.room.info.jid(), &mut self.room.outbox);
        audits.wake_at(Duration::ZERO);
        if has_new_holes {
            self.audit_after_loss(Duration::ZERO);
        }
        self.room.files().retry_lost_files();
    }
}
