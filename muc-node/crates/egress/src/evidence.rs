//! What of a path is proven to have arrived: pings in a chain, and the intervals between them.
//!
//! "Written to a socket is not delivered." Each ping closes an interval of the rows that were written
//! since the ping before it; the answer proves the interval only if the ping before was answered
//! too. A black hole between two foreign servers ends without any error, and the first ping after
//! it is answered with thousands of stanzas lost before it; therefore the chain.
//!
//! An interval remembers the lowest row of each room, not the rows: it is as large as the number of
//! rooms that spoke, whatever they said.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::{Batch, RoomId, Seq};

/// One row on its way: which room's, its position, the batch that made it durable.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub room: RoomId,
    pub jid: Arc<BareJid>,
    pub seq: Seq,
    pub at: Option<Batch>,
}

/// Rows of one room that are not proven: everything from `low` on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unproven {
    pub jid: Arc<BareJid>,
    pub low: Seq,
    /// The lowest batch; `None`: the rows were written by somebody else.
    pub lowest_batch: Option<Batch>,
}

impl Unproven {
    pub(crate) fn of(row: &Row) -> Self {
        Self { jid: Arc::clone(&row.jid), low: row.seq, lowest_batch: row.at }
    }

    pub(crate) fn note(&mut self, seq: Seq, at: Option<Batch>) {
        self.low = self.low.min(seq);
        self.lowest_batch = self.lowest_batch.into_iter().chain(at).min();
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.note(other.low, other.lowest_batch);
    }
}

/// What was written between two pings, as far as anybody wants proof of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Interval {
    pub rows: BTreeMap<RoomId, Unproven>,
    /// Rooms whose replay ended here.
    pub ended: BTreeSet<RoomId>,
    /// Rooms whose members were checked for ghosts here.
    pub checked: BTreeSet<RoomId>,
}

impl Interval {
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.ended.is_empty() && self.checked.is_empty()
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for (room, rows) in other.rows {
            self.rows.entry(room).and_modify(|known| known.merge(&rows)).or_insert(rows);
        }
        self.ended.extend(other.ended);
        self.checked.extend(other.checked);
    }

    pub(crate) fn forget(&mut self, room: RoomId) {
        self.rows.remove(&room);
        self.ended.remove(&room);
        self.checked.remove(&room);
    }
}

/// A ping that is not answered yet, with the interval it closed.
#[derive(Clone, Debug)]
struct Ping {
    id: u64,
    sent: Duration,
    covers: Interval,
}

/// What an answer says.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Answer {
    /// Has arrived.
    pub proven: Interval,
    /// Lies between an unanswered ping and this one: to be sent again.
    pub lost: Interval,
}

/// The pings of one path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Chain {
    pings: VecDeque<Ping>,
    open: Interval,
    /// The ping before `pings[0]` was answered; only then does an answer to that one prove anything.
    anchored: bool,
    /// The number of the current write to a stream of our own; 0 behind a component.
    write: u64,
    /// For each room the lowest row that the stream has not acknowledged (XEP-0198), and the last write with one of its rows.
    unacknowledged: BTreeMap<RoomId, (Seq, u64)>,
}

impl Chain {
    /// Unanswered pings remembered per path. One more, and the oldest counts as lost: its
    /// interval is sent again, an answer to it is no evidence any more.
    pub(crate) const MAX_PINGS: usize = 64;

    /// A row was written, at least in part.
    pub(crate) fn wrote(&mut self, row: &Row) {
        match self.open.rows.get_mut(&row.room) {
            Some(rows) => rows.note(row.seq, row.at),
            None => {
                self.open.rows.insert(row.room, Unproven::of(row));
            }
        }
        if self.write > 0 {
            let (low, last) = self.unacknowledged.entry(row.room).or_insert((row.seq, 0));
            (*low, *last) = (row.seq.min(*low), self.write.max(*last));
        }
    }

    pub(crate) fn begin_write(&mut self, write: u64) {
        self.write = write;
    }

    /// The last write, if rows wait for an acknowledgement.
    pub(crate) fn wants_acknowledgement(&self) -> Option<u64> {
        (!self.unacknowledged.is_empty()).then_some(self.write)
    }

    /// The server has handled this write and all before it on the same stream.
    pub(crate) fn acknowledged(&mut self, write: u64) {
        self.unacknowledged.retain(|_, (_, last)| *last > write);
    }

    /// What the next stream acknowledges says nothing about rows that were written until now.
    pub(crate) fn stream_ended(&mut self) {
        self.unacknowledged.values_mut().for_each(|(_, last)| *last = u64::MAX);
    }

    /// Answers to pings will not come: rows that were acknowledged count as delivered. Not before that, since a server also
    /// acknowledges what it bounces for a component that is away.
    pub(crate) fn trust_acknowledgements(&mut self) {
        if self.write == 0 {
            return;
        }
        for interval in self.pings.iter_mut().map(|ping| &mut ping.covers).chain([&mut self.open]) {
            interval.rows.retain(|room, rows| {
                let Some((low, _)) = self.unacknowledged.get(room) else { return false };
                rows.low = rows.low.max(*low);
                true
            });
        }
    }

    /// The last row of a replay was written before this.
    pub(crate) fn replay_ended(&mut self, room: RoomId) {
        self.open.ended.insert(room);
    }

    /// Ghost checks for members of this room were written.
    pub(crate) fn checked(&mut self, room: RoomId) {
        self.open.checked.insert(room);
    }

    /// Whether something was written since the last ping that wants proof.
    pub(crate) fn wants_ping(&self) -> bool {
        !self.open.is_empty()
    }

    /// Nothing is under way.
    pub(crate) fn is_idle(&self) -> bool {
        self.pings.is_empty() && self.open.is_empty()
    }

    /// When the oldest unanswered ping was written.
    pub(crate) fn oldest(&self) -> Option<Duration> {
        self.pings.front().map(|ping| ping.sent)
    }

    /// When the ping `id` was written, if it is still unanswered.
    pub(crate) fn sent_at(&self, id: u64) -> Option<Duration> {
        self.pings.iter().find(|ping| ping.id == id).map(|ping| ping.sent)
    }

    /// A ping was written. Returns what is lost by forgetting the oldest one.
    pub(crate) fn ping(&mut self, id: u64, sent: Duration) -> Option<Interval> {
        let covers = std::mem::take(&mut self.open);
        self.pings.push_back(Ping { id, sent, covers });
        if self.pings.len() <= Self::MAX_PINGS {
            return None;
        }
        self.anchored = false;
        self.pings.pop_front().map(|ping| ping.covers)
    }

    /// A ping was answered; `None` if it is not one of those that count.
    ///
    /// With `any_covers_all`, everything up to this ping counts as proven even if earlier pings went unanswered.
    pub(crate) fn answer(&mut self, id: u64, any_covers_all: bool) -> Option<Answer> {
        let at = self.pings.iter().position(|ping| ping.id == id)?;
        let intact = any_covers_all || (at == 0 && self.anchored);
        let mut all = Interval::default();
        for ping in self.pings.drain(..=at) {
            all.merge(ping.covers);
        }
        self.anchored = true;
        let mut unacknowledged = std::mem::take(&mut self.unacknowledged);
        unacknowledged.retain(|room, _| self.knows(*room));
        self.unacknowledged = unacknowledged;
        Some(if intact {
            Answer { proven: all, lost: Interval::default() }
        } else {
            Answer { proven: Interval::default(), lost: all }
        })
    }

    /// Breaks the chain: everything since the last answered ping is lost, all pings are forgotten.
    pub(crate) fn cut(&mut self) -> Interval {
        let mut all = std::mem::take(self);
        let mut lost = Interval::default();
        for ping in all.pings.drain(..) {
            lost.merge(ping.covers);
        }
        lost.merge(all.open);
        lost
    }

    /// Forgets everything that was written, but not the pings.
    pub(crate) fn clear_intervals(&mut self) {
        self.open = Interval::default();
        self.pings.iter_mut().for_each(|ping| ping.covers = Interval::default());
        self.unacknowledged.clear();
    }

    /// The room has ended: nobody wants proof of its rows.
    pub(crate) fn forget(&mut self, room: RoomId) {
        self.open.forget(room);
        for ping in &mut self.pings {
            ping.covers.forget(room);
        }
    }

    /// Whether anything of this room is under way.
    pub(crate) fn knows(&self, room: RoomId) -> bool {
        self.intervals().any(|interval| interval.rows.contains_key(&room) || interval.ended.contains(&room))
    }

    pub(crate) fn intervals(&self) -> impl Iterator<Item = &Interval> {
        self.pings.iter().map(|ping| &ping.covers).chain([&self.open])
    }

    pub(crate) fn pings(&self) -> usize {
        self.pings.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(room: u64, seq: u64) -> Row {
        let jid = Arc::new(BareJid::new("room@rooms.lit").unwrap());
        Row { room: RoomId(room), jid, seq: Seq(seq), at: Some(Batch(seq)) }
    }

    fn rooms(interval: &Interval) -> Vec<(u64, u64)> {
        interval.rows.iter().map(|(room, rows)| (room.0, rows.low.0)).collect()
    }

    fn anchored() -> Chain {
        let mut chain = Chain::default();
        chain.ping(0, Duration::ZERO);
        assert!(chain.answer(0, false).is_some());
        chain
    }

    #[test]
    fn an_answer_proves_its_interval_and_no_more() {
        let mut chain = anchored();
        chain.wrote(&row(1, 5));
        chain.wrote(&row(1, 6));
        chain.ping(1, Duration::ZERO);
        chain.wrote(&row(1, 7));
        let answer = chain.answer(1, false).unwrap();
        assert_eq!(rooms(&answer.proven), [(1, 5)]);
        assert!(answer.lost.is_empty());
        assert!(chain.wants_ping(), "7 is not proven");
        assert_eq!(chain.answer(1, false), None, "once only");
    }

    #[test]
    fn an_unanswered_ping_breaks_the_chain() {
        let mut chain = anchored();
        chain.wrote(&row(1, 5));
        chain.ping(1, Duration::ZERO);
        chain.wrote(&row(2, 9));
        chain.ping(2, Duration::ZERO);
        chain.wrote(&row(3, 1));
        chain.ping(3, Duration::ZERO);
        let answer = chain.answer(2, false).unwrap();
        assert!(answer.proven.is_empty());
        assert_eq!(rooms(&answer.lost), [(1, 5), (2, 9)]);
        assert_eq!(rooms(&chain.answer(3, false).unwrap().proven), [(3, 1)], "ping 2 was answered");
    }

    #[test]
    fn ignoring_the_chain_is_a_breakage() {
        let mut chain = anchored();
        chain.wrote(&row(1, 5));
        chain.ping(1, Duration::ZERO);
        chain.ping(2, Duration::ZERO);
        assert_eq!(rooms(&chain.answer(2, true).unwrap().proven), [(1, 5)]);
    }

    #[test]
    fn forgetting_pings_loses_their_rows() {
        let mut chain = anchored();
        chain.wrote(&row(1, 5));
        let mut lost = Vec::new();
        for id in 0..=Chain::MAX_PINGS {
            lost.extend(chain.ping(100 + id as u64, Duration::ZERO));
        }
        assert_eq!(lost.len(), 1);
        assert_eq!(rooms(&lost[0]), [(1, 5)]);
        assert_eq!(chain.answer(100, false), None);
        assert_eq!(chain.answer(101, false).unwrap().proven, Interval::default());
    }
}
