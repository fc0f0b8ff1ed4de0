//! What a room stores about its audits with one peer (docs/internals/protocol-audit.md).
//!
//! A [`Check`] covers the messages that its sender has logged since the previous one. Each room stores the position in
//! its own log at which that previous check ended. A loss of data therefore takes the stored position back too, and the
//! ids of the checks reveal the loss to both rooms.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warren_model::{RoomInstance, Seq, UnixMs};

use super::compare::Settled;
use super::entry::{Key, Point, Range};
use crate::Record;

/// Each refusal rewrites a record of up to 9 KiB.
const MAX_REFUSALS: usize = 1024;
/// Further missing entries are only counted, and stay counted until the next recovery.
const MAX_MISSING_KEYS: usize = 2048;

/// Rises with each check of one sender. It is 0 before the first one.
pub type CheckId = u64;

/// A summary of some messages that does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub digest: u64,
    pub count: u64,
    /// Covers the times of the messages.
    pub range: Option<Range>,
}

impl Tally {
    pub fn add(&mut self, (time, key): Point) {
        self.digest = self.digest.wrapping_add(key);
        self.count += 1;
        self.range = Some(Range::of_times(time, time).union(self.range));
    }
}

/// States the messages that the sender has logged for the receiver since the check `base`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Check {
    pub id: CheckId,
    pub base: CheckId,
    pub tally: Tally,
    /// The receiver should send its own check before it responds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mutual: bool,
    /// The sender has removed or erased messages that no entry in the tally names, so the receiver should compare them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removals: bool,
}

/// The end of a check in this room's log.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Checkpoint {
    id: CheckId,
    through: Seq,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Ledger {
    /// The peer room's session at the last sync that negotiated the audit.
    session: Option<RoomInstance>,
    /// The id of this room's latest check.
    issued: CheckId,
    /// The latest of this room's checks that the peer has confirmed.
    confirmed: Checkpoint,
    /// The peer's latest check.
    received: Checkpoint,
    /// The base of that check. The peer builds on it again if it has missed the confirmation.
    previous: Checkpoint,
    /// The audit does not fetch the history from before this room's first join. `None` until that join is complete.
    pub since: Option<UnixMs>,
    /// From this time on, the occupants have seen no message that the log lacks. `None` before the first audited sync.
    pub intact_since: Option<UnixMs>,
    /// The next check is due even if it covers no message.
    pub must_check: bool,
    /// The room must compare its whole archive with the peer's.
    pub must_compare: bool,
    /// The next check needs [`Check::removals`].
    #[serde(default)]
    pub has_removals: bool,
    /// The latest check with removals that the peer has confirmed. A backup from before it has the removed text.
    #[serde(default)]
    removals_confirmed: CheckId,
    pub equal_at: Option<UnixMs>,
    pub refusals: Refusals,
    #[serde(default, skip_serializing_if = "Settled::is_empty")]
    pub settled: Settled,
}

impl Record for Ledger {
    const KIND: &str = "audit";
}

impl Ledger {
    /// The value of the attribute `audit` in a join or its response.
    pub fn received_id(&self) -> CheckId {
        self.received.id
    }

    /// Whether no sync has negotiated the audit yet.
    pub fn is_new(&self) -> bool {
        self.session.is_none()
    }

    /// Applies a sync in which the peer names `known` as the latest check that it has received from this room. Returns
    /// whether the ledger has changed. No restore or rebuild follows `loaded_at`, when the room was loaded.
    pub fn on_sync(&mut self, session: Option<RoomInstance>, known: CheckId, loaded_at: UnixMs, now: UnixMs) -> bool {
        let is_first = self.is_new();
        self.intact_since.get_or_insert(loaded_at);
        let is_rebuilt = std::mem::replace(&mut self.session, session) != session && !is_first;
        let has_lost = known > self.issued;
        if has_lost {
            self.on_forgotten_check(self.issued, loaded_at);
            self.issued = known;
        }
        if is_rebuilt {
            // A base that the peer cannot know tells it of its loss.
            self.confirmed.id = self.issue(now);
            self.received.id = 0;
        }
        let is_out_of_step = has_lost || known < self.confirmed.id;
        self.must_check |= is_out_of_step;
        self.has_removals |= !is_rebuilt && known < self.removals_confirmed;
        is_first || is_out_of_step
    }

    /// Records that this room has lost entries from before the time `before`.
    pub fn on_loss(&mut self, before: UnixMs) {
        self.intact_since = self.intact_since.map(|since| since.max(before));
        self.settled = Settled::default();
        self.must_compare = true;
    }

    /// Records that the peer knows of a later check than `latest`.
    fn on_forgotten_check(&mut self, latest: CheckId, loaded_at: UnixMs) {
        if latest == 0 {
            // What looked like a first join was that of a rebuilt room.
            self.since = Some(UnixMs(0));
        }
        self.on_loss(loaded_at);
    }

    fn issue(&mut self, now: UnixMs) -> CheckId {
        self.issued = self.issued.saturating_add(1).max(now.0 / 1000);
        self.issued
    }

    /// The position after which this room's next check starts.
    pub fn confirmed_through(&self) -> Seq {
        self.confirmed.through
    }

    /// Records that the log has no message for the peer up to this position.
    pub fn skip_through(&mut self, through: Seq) {
        self.confirmed.through = through;
    }

    pub fn begin_check(&mut self, tally: Tally, mutual: bool, now: UnixMs) -> Check {
        Check { id: self.issue(now), base: self.confirmed.id, tally, mutual, removals: self.has_removals }
    }

    pub fn confirm(&mut self, id: CheckId, through: Seq) {
        self.confirmed = Checkpoint { id, through };
        if std::mem::take(&mut self.has_removals) {
            self.removals_confirmed = id;
        }
    }

    /// The position after which the messages of the peer's check start in this room's log. `None` if either room has
    /// lost the check's base.
    pub fn start_of(&self, check: &Check) -> Option<Seq> {
        [self.received, self.previous].iter().find(|point| point.id == check.base).map(|point| point.through)
    }

    /// Whether the peer's check follows one that this room has lost.
    pub fn has_forgotten(&self, check: &Check) -> bool {
        self.start_of(check).is_none() && check.base > self.received.id
    }

    /// Records that the messages of the peer's check end at the position `through`.
    pub fn receive(&mut self, check: &Check, through: Seq, loaded_at: UnixMs) {
        let start = self.start_of(check);
        if self.has_forgotten(check) {
            self.on_forgotten_check(self.received.id, loaded_at);
        }
        self.must_compare |= start.is_none();
        self.previous = Checkpoint { id: check.base, through: start.unwrap_or(through) };
        self.received = Checkpoint { id: check.id, through };
    }
}

/// The messages of one peer that this room has refused. Another peer's copy of such a message is judged afresh, so no
/// site can suppress a message by sending its id first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Refusals {
    keys: BTreeSet<Key>,
    /// Covers the times of `keys`.
    range: Option<Range>,
    /// Covers the refusals beyond the limit. Every message in it counts as refused.
    overflow: Option<Range>,
}

impl Refusals {
    pub fn insert(&mut self, (time, key): Point) {
        if self.keys.len() >= MAX_REFUSALS {
            self.keys.clear();
            self.overflow = self.range.take().map(|range| range.union(self.overflow));
        }
        self.keys.insert(key);
        self.range = Some(Range::of_times(time, time).union(self.range));
    }

    pub fn has_key(&self, key: Key) -> bool {
        self.keys.contains(&key)
    }

    pub fn covers(&self, point: Point) -> bool {
        self.has_key(point.1) || self.overflow.is_some_and(|range| range.contains(point))
    }
}

/// The entries that a source has and this room lacks, because the source may not supply them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Missing {
    keys: BTreeSet<Key>,
    more: u64,
    /// Some of the entries are not in the report of a recovery, which the administrator accepts separately.
    is_unreported: bool,
}

impl Missing {
    /// Returns whether the entry is certainly news. One that is only counted may have been counted before.
    pub fn insert(&mut self, key: Key, is_reported: bool) -> bool {
        if self.keys.contains(&key) {
            return false;
        }
        let is_new = self.keys.len() < MAX_MISSING_KEYS && self.keys.insert(key);
        self.more += u64::from(!is_new);
        self.is_unreported |= !is_reported;
        is_new
    }

    pub fn contains(&self, key: Key) -> bool {
        self.keys.contains(&key)
    }

    /// Drops the count of further entries, which a comparison of the whole archive is about to repeat.
    pub fn recount(&mut self) {
        self.more = 0;
    }

    /// Removes the entries that have arrived, and returns whether there were any.
    pub fn remove_if(&mut self, has_arrived: impl Fn(Key) -> bool) -> bool {
        let has_changed = self.keys.extract_if(.., |key| has_arrived(*key)).count() > 0;
        self.is_unreported &= self.count() > 0;
        has_changed
    }

    pub fn count(&self) -> u64 {
        self.keys.len() as u64 + self.more
    }

    /// The number of entries, unless a recovery has reported them all.
    pub fn unreported(&self) -> u64 {
        if self.is_unreported { self.count() } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SESSION: Option<RoomInstance> = Some(RoomInstance(1));

    fn at(second: u64) -> UnixMs {
        UnixMs(second * 1000)
    }

    /// A sender and a receiver after one confirmed check.
    fn pair() -> (Ledger, Ledger) {
        let mut sender = Ledger::default();
        let mut receiver = Ledger::default();
        sender.on_sync(SESSION, 0, at(1), at(1));
        receiver.on_sync(SESSION, 0, at(1), at(1));
        let check = sender.begin_check(Tally::default(), false, at(2));
        receiver.receive(&check, Seq(7), at(2));
        sender.confirm(check.id, Seq(5));
        (sender, receiver)
    }

    #[test]
    fn lost_confirmations_are_not_taken_for_a_loss_of_data() {
        let (mut sender, mut receiver) = pair();
        for second in [3, 4, 5] {
            let check = sender.begin_check(Tally::default(), false, at(second));
            assert_eq!(receiver.start_of(&check), Some(Seq(7)));
            receiver.receive(&check, Seq(9), at(second));
            assert!(!sender.on_sync(SESSION, receiver.received_id(), at(1), at(second)));
        }
        assert!(!sender.must_compare && !receiver.must_compare);
    }

    #[test]
    fn either_room_learns_of_its_own_loss() {
        let (mut sender, receiver) = pair();
        let mut restored = Ledger::default();
        restored.on_sync(SESSION, receiver.received_id(), at(1), at(8));
        assert!(restored.must_compare);

        let mut restored = Ledger::default();
        restored.on_sync(SESSION, 0, at(1), at(8));
        assert!(
            sender.on_sync(SESSION, restored.received_id(), at(1), at(8)) && sender.must_check && !sender.must_compare
        );
        restored.receive(&sender.begin_check(Tally::default(), false, at(9)), Seq(1), at(9));
        assert!(restored.must_compare);
        assert_eq!(restored.intact_since, Some(at(9)));
    }

    #[test]
    fn entries_beyond_the_limit_are_counted_but_start_no_further_search() {
        let mut missing = Missing::default();
        let news = (0..MAX_MISSING_KEYS as u64 + 2).filter(|key| missing.insert(*key, false)).count();
        assert_eq!((news, missing.unreported()), (MAX_MISSING_KEYS, MAX_MISSING_KEYS as u64 + 2));
    }

    #[test]
    fn refusals_beyond_the_limit_exclude_their_period() {
        let mut refusals = Refusals::default();
        let count = MAX_REFUSALS as u64 + 1;
        (0..count).for_each(|number| refusals.insert((at(10 + number), number)));
        assert!((0..count).all(|number| refusals.covers((at(10 + number), number))));
        assert!(!refusals.covers((at(9), count)) && !refusals.covers((at(9 + count), count)));
    }
}
