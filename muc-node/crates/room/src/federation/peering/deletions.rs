//! Determines how many of the messages that retention has deleted a peer still lacks.
//!
//! The store counts every deleted message that the peer had not acknowledged. That includes the messages of gaps that
//! were already reported, and those that were in transit.

use std::collections::VecDeque;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::backlog::DeletedBacklog;
use warren_model::{LogKind, LogRow, Seq, UnixMs};

use crate::federation::gap::Gap;

const MAX_CHECKPOINTS: usize = 8;
/// Well above the two pages that a catch-up leaves unacknowledged.
const MAX_SENT_POSITIONS: usize = 2048;

/// What the catch-ups to one peer have learned about the positions that they passed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Deletions {
    /// Earlier states of the store's current record, oldest first.
    checkpoints: Vec<DeletedBacklog>,
    #[serde(skip)]
    sent: Sent,
}

/// The positions of the owed messages among the log entries `after + 1..=through`, which a catch-up has read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Sent {
    after: Seq,
    through: Seq,
    owed: VecDeque<Seq>,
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
            messages: deleted.messages.saturating_sub(counted + self.sent.count(first_seq, cursor)).max(1),
            period: Some((first_at.min(deleted.last_at), deleted.last_at)),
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

    /// Records a page of the catch-up to `peer`, which follows the position `after`.
    pub(super) fn record_page(&mut self, peer: &BareJid, after: Seq, page: &[LogRow]) {
        let sent = &mut self.sent;
        if sent.through != after {
            *sent = Sent { after, through: after, owed: VecDeque::new() };
        }
        for row in page {
            sent.through = row.seq;
            if row.kind == LogKind::Message && !row.nick.is_empty() && row.ingress.as_ref() != Some(peer) {
                sent.owed.push_back(row.seq);
            }
        }
        let excess = sent.owed.len().saturating_sub(MAX_SENT_POSITIONS);
        sent.after = sent.owed.drain(..excess).next_back().unwrap_or(sent.after);
    }

    /// Frees the record of the pages, because the catch-up has ended.
    pub(super) fn forget_pages(&mut self) {
        self.sent = Sent::default();
    }
}

impl Sent {
    /// The number of owed messages in the positions `first..=last`. A position that the catch-up has not read is
    /// assumed to have held one.
    fn count(&self, first: Seq, last: Seq) -> u64 {
        let length = |first: Seq, last: Seq| last.next().0.saturating_sub(first.0);
        let unread = length(first, last) - length(first.max(self.after.next()), last.min(self.through));
        unread + self.owed.iter().filter(|seq| (first..=last).contains(*seq)).count() as u64
    }
}
