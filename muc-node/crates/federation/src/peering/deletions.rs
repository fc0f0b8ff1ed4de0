//! Determines how many of the messages that retention has deleted a peer still lacks.
//!
//! The store counts every deleted message that the peer had not acknowledged. That includes the messages of gaps that
//! were already reported, and those that were in transit. The entries are gone by the time that the peer states its
//! position, so the room must remember which positions held no owed message.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warren_model::backlog::DeletedBacklog;
use warren_model::{LogKind, LogRow, PeeringRow, Seq, UnixMs};

use crate::Gap;

const MAX_CHECKPOINTS: usize = 8;
/// The limit on the remembered ranges of positions. It is well above the number of stanzas that can be in transit.
const MAX_RANGES: usize = 8192;
/// Acknowledged ranges are kept while there are at most this many ranges, because the store's record may have started
/// before the acknowledgement.
const MAX_ACKED_RANGES: usize = 256;

/// Counts the deleted messages that were owed to one peer, from checkpoints and ranges of log positions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Deletions {
    /// Earlier states of the store's current record, oldest first.
    checkpoints: Vec<DeletedBacklog>,
    /// The first and the last position of each range that is known to hold no owed message. The ranges are disjoint.
    #[serde(default)]
    unowed: BTreeMap<Seq, Seq>,
}

impl Deletions {
    /// The part of `deleted` that follows the position `cursor`, up to which the peer has or will get all entries.
    /// `cursor_at` is the time of the entry at that position, if it is known.
    pub(super) fn gap_after(&self, deleted: DeletedBacklog, cursor: Seq, cursor_at: Option<UnixMs>) -> Option<Gap> {
        if deleted.last_seq <= cursor {
            return None;
        }
        let passed = self.checkpoints.iter().rfind(|old| old.first_seq == deleted.first_seq && old.last_seq <= cursor);
        let (counted, first_seq, first_at) = passed.map_or((0, deleted.first_seq, deleted.first_at), |old| {
            (old.messages, old.last_seq.next(), UnixMs(old.last_at.0.saturating_add(1)))
        });
        let first_at = cursor_at.filter(|_| cursor >= first_seq).map_or(first_at, |at| at.max(first_at));
        Some(Gap {
            messages: deleted.messages.saturating_sub(counted + self.count_owed(first_seq, cursor)).max(1),
            period: Some((first_at.min(deleted.last_at), deleted.last_at)),
            ..Gap::default()
        })
    }

    /// Remembers the state of the store's record. Returns whether it is new.
    pub(super) fn add_checkpoint(&mut self, deleted: DeletedBacklog) -> bool {
        if self.checkpoints.contains(&deleted) {
            return false;
        }
        self.checkpoints.retain(|old| old.first_seq == deleted.first_seq);
        if self.checkpoints.len() >= MAX_CHECKPOINTS {
            self.checkpoints.remove(0);
        }
        self.checkpoints.push(deleted);
        true
    }

    /// Records the log positions `after + 1..=through`. `rows` must include all messages among them, in log order.
    pub(super) fn record_rows(&mut self, peering: &PeeringRow, (mut after, through): (Seq, Seq), rows: &[LogRow]) {
        for row in rows {
            if row.kind == LogKind::Message && !row.nick.is_empty() && row.ingress.as_ref() != Some(&peering.peer) {
                self.insert_unowed(after.next(), Seq(row.seq.0.saturating_sub(1)));
                after = after.max(row.seq);
            }
        }
        self.insert_unowed(after.next(), through);
        if self.unowed.len() > MAX_RANGES {
            self.forget_through(peering.tx_acked);
        }
        // The newest ranges are the furthest from the peer's position, and a catch-up reads them again.
        while self.unowed.len() > MAX_RANGES {
            self.unowed.pop_last();
        }
    }

    /// Frees the oldest ranges up to the position `acked`.
    pub(super) fn forget_through(&mut self, acked: Seq) {
        while self.unowed.len() > MAX_ACKED_RANGES
            && self.unowed.first_key_value().is_some_and(|(_, last)| *last <= acked)
        {
            self.unowed.pop_first();
        }
    }

    /// Whether a known range follows an owed message after the position `acked`.
    pub(super) fn has_range_after(&self, acked: Seq) -> bool {
        self.unowed.last_key_value().is_some_and(|(first, _)| *first > acked.next())
    }

    /// Adds the positions `first..=last`, and merges the ranges that overlap or adjoin them.
    fn insert_unowed(&mut self, mut first: Seq, mut last: Seq) {
        if first > last {
            return;
        }
        while let Some((&start, &end)) = self.unowed.range(..=last.next()).next_back()
            && end.next() >= first
        {
            self.unowed.remove(&start);
            (first, last) = (first.min(start), last.max(end));
        }
        self.unowed.insert(first, last);
    }

    /// The number of owed messages in the positions `first..=last`. An unknown position is assumed to have held one.
    fn count_owed(&self, first: Seq, last: Seq) -> u64 {
        let length = |first: Seq, last: Seq| last.next().0.saturating_sub(first.0);
        let unowed: u64 = self.unowed.iter().map(|(&start, &end)| length(first.max(start), last.min(end))).sum();
        length(first, last).saturating_sub(unowed)
    }
}
