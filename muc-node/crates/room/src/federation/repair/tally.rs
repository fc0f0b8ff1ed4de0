//! Sums up the messages that the log has for one peer, or from it, since a checkpoint of the audit.

use jid::BareJid;
use warren_federation::archive::Tally;
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{LogKind, LogRow, Seq};

use super::index::{PAGE_ROWS, summarise};
use super::{Purpose, Repair};
use crate::feature::retract;
use crate::state::DecodedRow;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    /// The messages that the peer may have, and that did not come from it.
    Sent,
    /// The messages that have come from the peer in sequence.
    Received,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Scan {
    after: Seq,
    pub through: Seq,
    pub tally: Tally,
    /// The peer's tally. The scan ends when its own is equal, because later messages belong to the next check.
    expected: Option<Tally>,
    /// The position of the last counted message that is not newer than all expected ones.
    matched_through: Seq,
    /// The peer does not get a retraction or a moderation, but may have its target.
    pub omits_removal: bool,
}

impl Scan {
    pub(super) fn matching(self, expected: Tally) -> Self {
        Self { expected: Some(expected), ..self }
    }

    pub(super) fn is_match(&self) -> bool {
        self.expected.is_some_and(|it| it.digest == self.tally.digest && it.count == self.tally.count)
    }

    /// Where the peer's messages end in this log. It is an estimate unless the tallies match.
    pub(super) fn end_of_match(&self) -> Seq {
        self.matched_through
    }
}

impl Repair<'_> {
    pub(super) fn new_scan(&self, after: Seq) -> Scan {
        let after = after.max(self.room.federation.lineage.audit_start.after);
        Scan {
            after,
            through: self.room.log.head(),
            tally: Tally::default(),
            expected: None,
            matched_through: after,
            omits_removal: false,
        }
    }

    /// Returns false if the scan is complete.
    pub(super) fn read_next_page(&mut self, peer: &BareJid, side: Side, scan: &Scan) -> bool {
        let has_more = scan.after < scan.through && !scan.is_match();
        if has_more {
            self.read_archive(Purpose::Tally(peer.clone(), side), scan.after.next(), scan.through, PAGE_ROWS);
        }
        has_more
    }

    pub(super) fn add_page(&self, peer: &BareJid, side: Side, mut scan: Scan, rows: Vec<LogRow>) -> Scan {
        let state = &self.room.federation;
        let readable = self.readable_by(peer);
        scan.after = rows.last().map_or(Seq(scan.after.0 + MAX_SCAN_POSITIONS), |row| row.seq);
        let is_on_side = |row: &LogRow| state.came_from(row.ingress.as_ref(), peer) == (side == Side::Received);
        let messages = rows.into_iter().filter(|row| row.kind == LogKind::Message && is_on_side(row));
        for logged in messages.filter_map(DecodedRow::decode) {
            let Some((point, item)) = summarise(&logged, &self.room.info) else { continue };
            let is_counted = match side {
                Side::Sent => readable.may_have(point, &item),
                Side::Received => !item.is_recovered(),
            };
            if !is_counted {
                scan.omits_removal |= side == Side::Sent && retract::target_of_row(&logged).is_some();
                continue;
            }
            scan.tally.add(point);
            if scan.is_match() || scan.expected.and_then(|it| it.range).is_some_and(|range| point < range.1) {
                scan.matched_through = item.seq;
            }
            if scan.is_match() {
                break;
            }
        }
        scan
    }
}
