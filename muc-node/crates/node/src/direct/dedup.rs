//! Discards the room log entries that this node's clients have already received.
//!
//! A room's next owner resends every entry whose delivery the previous owner had not recorded. Each owner sends a
//! room's entries in log order and without gaps, so the highest position that has arrived identifies all duplicates.

use std::collections::BTreeMap;
use std::time::Duration;

use warren_model::{Epoch, RoomId, Seq};

use super::frame::RowMark;

/// How long the position of a quiet room is remembered. The delivery of its entries is recorded within seconds, unless
/// the store is unavailable.
const RETENTION: Duration = Duration::from_hours(1);

/// The newest entry of one room that has arrived.
#[derive(Clone, Copy, Debug)]
struct Newest {
    seq: Seq,
    /// The owner's epoch, and whether the owner was resending the entry.
    pass: (Epoch, bool),
    at: Duration,
}

/// The newest entry that has arrived from each room.
#[derive(Debug, Default)]
pub(super) struct SeenRows {
    rooms: BTreeMap<RoomId, Newest>,
    expire_at: Duration,
}

impl SeenRows {
    /// Records a stanza for a room log entry, and returns whether to deliver it.
    ///
    /// One entry can produce several stanzas, and an owner may fail between them. A stanza for the newest entry is
    /// therefore delivered again if it is `repeatable`, as presences and the response to a join are.
    pub(super) fn admit(&mut self, row: RowMark, repeatable: bool, now: Duration) -> bool {
        let arrived = Newest { seq: row.seq, pass: (row.epoch, row.replayed), at: now };
        let newest = self.rooms.entry(row.room).or_insert(arrived);
        // The current owner's new entries are never duplicates. Their positions repeat if the store has lost commits.
        let is_new = !row.replayed && row.epoch >= newest.pass.0;
        if is_new || row.seq > newest.seq {
            *newest = arrived;
            return true;
        }
        row.seq == newest.seq && (repeatable || arrived.pass == newest.pass)
    }

    pub(super) fn expire(&mut self, now: Duration) {
        if now >= self.expire_at {
            self.expire_at = now + RETENTION;
            self.rooms.retain(|_, newest| now < newest.at + RETENTION);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions that are delivered, out of messages that are given as (position, epoch, replayed).
    fn delivered(messages: &[(u64, u32, bool)]) -> Vec<u64> {
        let mut seen = SeenRows::default();
        let mark = |&(seq, epoch, replayed)| RowMark { room: RoomId(1), seq: Seq(seq), epoch: Epoch(epoch), replayed };
        let admitted = messages.iter().map(mark).filter(|row| seen.admit(*row, false, Duration::ZERO));
        admitted.map(|row| row.seq.0).collect()
    }

    #[test]
    fn replay_by_the_next_owner_delivers_only_the_missing_entries() {
        let messages = [(1, 1, false), (2, 1, false), (1, 2, true), (2, 2, true), (3, 2, true), (4, 2, false)];
        assert_eq!(delivered(&messages), [1, 2, 3, 4]);
    }

    #[test]
    fn late_output_of_the_previous_owner_may_overlap_with_the_replay() {
        let messages = [(1, 1, false), (2, 2, true), (2, 1, false), (3, 1, false), (3, 2, true), (4, 2, true)];
        assert_eq!(delivered(&messages), [1, 2, 3, 4]);
    }

    #[test]
    fn all_messages_of_one_entry_are_delivered() {
        assert_eq!(delivered(&[(1, 1, false), (1, 1, false), (2, 2, true), (2, 2, true)]), [1, 1, 2, 2]);
    }

    #[test]
    fn new_entries_are_delivered_after_the_store_has_lost_commits() {
        assert_eq!(delivered(&[(9, 1, false), (7, 2, false), (8, 2, false)]), [9, 7, 8]);
    }
}
