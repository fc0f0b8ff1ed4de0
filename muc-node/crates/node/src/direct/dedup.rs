//! Discards the room log entries that this node's clients have already received.
//!
//! A room's next owner resends every entry whose delivery the previous owner had not recorded. Each owner sends a
//! room's entries in log order and without gaps, so the highest position that has arrived identifies all duplicates.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use warren_model::{Epoch, RoomId, Seq};
use warren_xmpp::direct::split_stanzas;
use warren_xmpp::{Stanza, ns};

use super::frame::RowMark;

/// How long the position of a quiet room is remembered. The delivery of its entries is recorded within seconds, unless
/// the store is unavailable.
const RETENTION: Duration = Duration::from_hours(1);

/// The newest entry of one room that has arrived.
#[derive(Clone, Debug)]
struct Newest {
    seq: Seq,
    /// The owner's epoch, and whether the owner was resending the entry.
    pass: (Epoch, bool),
    /// The hashes of the entry's messages that the owner has resent. It resends again whenever it reloads the room.
    resent: Vec<u64>,
    /// The entry is a join, and its whole response has arrived.
    is_join_answered: bool,
    at: Duration,
}

impl Newest {
    /// Returns false if the owner has already resent `message`.
    fn record_resent(&mut self, message: &[u8]) -> bool {
        let mut hasher = DefaultHasher::new();
        hasher.write(message);
        let hash = hasher.finish();
        let is_first = !self.resent.contains(&hash);
        self.resent.extend(is_first.then_some(hash));
        is_first
    }
}

/// The newest entry that has arrived from each room.
#[derive(Debug, Default)]
pub(super) struct SeenRows {
    rooms: BTreeMap<RoomId, Newest>,
    expire_at: Duration,
}

impl SeenRows {
    /// Records a broadcast for a room log entry, and returns whether to deliver it.
    ///
    /// One entry can produce several stanzas, and an owner may fail between them. A stanza for the newest entry is
    /// therefore delivered again, unless it is a `message`. Presences are safe to repeat.
    pub(super) fn admit(&mut self, row: RowMark, message: Option<&[u8]>, now: Duration) -> bool {
        let Some(newest) = self.advance(row, now) else { return false };
        let Some(message) = message else { return true };
        (row.epoch, row.replayed) == newest.pass && (!row.replayed || newest.record_resent(message))
    }

    /// Like [`SeenRows::admit`], for the stanzas of one session. The response to a join includes the history, so it is
    /// delivered again only if it was cut short.
    pub(super) fn admit_response(&mut self, row: RowMark, stanzas: &[u8], now: Duration) -> bool {
        let Some(newest) = self.advance(row, now).filter(|newest| !newest.is_join_answered) else { return false };
        newest.is_join_answered = ends_with_subject(stanzas);
        true
    }

    /// The epoch of the owner that sent the room's newest entry, if that is still known.
    pub(super) fn epoch(&self, room: RoomId) -> Option<Epoch> {
        self.rooms.get(&room).map(|newest| newest.pass.0)
    }

    /// Records the arrival of an entry. Returns `None` if a later entry has already arrived.
    fn advance(&mut self, row: RowMark, now: Duration) -> Option<&mut Newest> {
        let pass = (row.epoch, row.replayed);
        let arrived = Newest { seq: row.seq, pass, resent: Vec::new(), is_join_answered: false, at: now };
        let newest = self.rooms.entry(row.room).or_insert_with(|| arrived.clone());
        // The current owner's new entries are never duplicates. Their positions repeat if the store has lost commits.
        let is_new = !row.replayed && row.epoch >= newest.pass.0 && (row.seq, pass) != (newest.seq, newest.pass);
        if is_new || row.seq > newest.seq {
            *newest = arrived;
        }
        (row.seq == newest.seq).then_some(newest)
    }

    pub(super) fn expire(&mut self, now: Duration) {
        if now >= self.expire_at {
            self.expire_at = now + RETENTION;
            self.rooms.retain(|_, newest| now < newest.at + RETENTION);
        }
    }
}

/// The subject completes the response to a join (XEP-0045 7.2.15).
fn ends_with_subject(stanzas: &[u8]) -> bool {
    stanzas.ends_with(b"</message>")
        && split_stanzas(stanzas)
            .last()
            .and_then(|last| Stanza::parse(last).ok())
            .is_some_and(|last| last.content.has("subject", ns::CLIENT) && !last.content.has("body", ns::CLIENT))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions that are delivered, out of messages that are given as (position, epoch, replayed).
    fn delivered(messages: &[(u64, u32, bool)]) -> Vec<u64> {
        let mut seen = SeenRows::default();
        let admitted = messages.iter().filter(|row| seen.admit(mark(**row), Some(b"<message/>"), Duration::ZERO));
        admitted.map(|(seq, ..)| *seq).collect()
    }

    fn mark((seq, epoch, replayed): (u64, u32, bool)) -> RowMark {
        RowMark { room: RoomId(1), seq: Seq(seq), epoch: Epoch(epoch), replayed }
    }

    #[test]
    fn second_replay_by_the_same_owner_delivers_nothing() {
        assert_eq!(delivered(&[(1, 2, true), (2, 2, true), (1, 2, true), (2, 2, true), (2, 2, true)]), [1, 2]);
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
        let mut seen = SeenRows::default();
        for row in [(1, 1, false), (2, 2, true)] {
            assert!(seen.admit(mark(row), Some(b"<message id='1'/>"), Duration::ZERO));
            assert!(seen.admit(mark(row), Some(b"<message id='2'/>"), Duration::ZERO));
        }
    }

    #[test]
    fn join_response_is_repeated_only_if_it_was_cut_short() {
        let history = b"<presence/><message><subject>a</subject><body>b</body></message>";
        let subject = b"<message><subject/></message>";
        for is_complete in [false, true] {
            let mut seen = SeenRows::default();
            assert!(seen.admit_response(mark((1, 1, false)), history, Duration::ZERO));
            if is_complete {
                assert!(seen.admit_response(mark((1, 1, false)), subject, Duration::ZERO));
                assert!(seen.admit(mark((1, 1, false)), None, Duration::ZERO));
            }
            for part in [&history[..], subject] {
                assert_eq!(seen.admit_response(mark((1, 2, true)), part, Duration::ZERO), !is_complete);
            }
            assert!(!seen.admit_response(mark((1, 3, true)), history, Duration::ZERO));
        }
    }

    #[test]
    fn new_entries_are_delivered_after_the_store_has_lost_commits() {
        assert_eq!(delivered(&[(9, 1, false), (7, 2, false), (8, 2, false)]), [9, 7, 8]);
    }
}
