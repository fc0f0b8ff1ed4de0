//! One room with its kept inputs, waiting effects and unanswered writes. What comes in and when something is due
//! stands here, lives and deaths of the room in `life`, what the room does in `act`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::{Answer, Batch, Epoch, Now, Query, Routed, Row, Seq, Shard, WriteId};
use warren_room::{Input, ReadId, Room};
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::PathState;

use crate::barrier::Barrier;
use crate::deferred::Deferred;
use crate::io::{Out, Settings};
use crate::item::{InputKind, QueuedInput};
use crate::lazy::{Lazy, LazyRow};
use crate::numbers::Numbers;
use crate::parked::Parked;
use crate::refuse;
use crate::shared::Shared;

/// Reads and loads that failed are tried again after this.
pub(crate) const RETRY: Duration = Duration::from_secs(1);
/// A room that says right after a tick that it is due is ticked again after this, so that it cannot spin the node.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Names a hosted room; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RoomKey(pub u64);

/// Whether there is a room.
#[derive(Debug)]
pub(crate) enum State {
    /// The store was asked for it.
    Loading(ReadId),
    /// There is none, and it was asked whether the first of those who wait may make it.
    Absent,
    /// The store is asked again then.
    Resting(Duration),
    /// The store is asked when the shard is frozen no more.
    Waiting,
    /// It takes inputs.
    Live(Box<Room>),
    /// It has ended, as soon as its last write is done.
    Closing(Box<Room>),
    /// A write failed, so what the room believes is not so. It was dropped, and is loaded when all its writes are
    /// answered: only then is it known what the store holds. The rest waits first, if it is said so.
    Failing {
        /// Nothing but time may help.
        rest: bool,
    },
    /// To be forgotten.
    Gone,
}

/// What is given to everything that a hosted room does.
pub(crate) struct Cx<'a> {
    pub shared: &'a mut Shared,
    pub now: Now,
    pub out: &'a mut Vec<Out>,
}

/// A read under way.
#[derive(Debug)]
pub(crate) struct Asked {
    /// The room's own number of it.
    pub of_room: ReadId,
    pub query: Query,
    /// It failed and is tried again then.
    pub again: Option<Duration>,
}

/// A replay that was asked for and has not ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replay {
    pub after: Seq,
    /// The room that is there has been told.
    pub begun: bool,
    /// Which of the replays of that domain.
    pub nth: u64,
}

#[expect(clippy::struct_excessive_bools, reason = "they are about things that have nothing to do with one another")]
#[derive(Debug)]
pub(crate) struct HostedRoom {
    pub key: RoomKey,
    pub jid: BareJid,
    pub shard: Shard,
    /// That of the shard as long as the hosted room lives.
    pub epoch: Epoch,
    /// The room takes nothing and decides nothing.
    pub frozen: bool,
    pub state: State,
    /// The address's tombstone as of the last load.
    pub tombstone: Option<Box<warren_model::rows::Tombstone>>,
    pub barrier: Barrier,
    pub parked: Parked,
    pub deferred: Deferred,
    pub numbers: Numbers,
    pub lazy: Lazy,
    /// Every write that is not answered, in order, with the lazy rows that it carries.
    pub sent: VecDeque<(WriteId, Vec<LazyRow>)>,
    /// Lazy rows of writes that failed while others are not answered.
    pub unwritten: Vec<LazyRow>,
    /// What the room was told of paths that are not Up.
    pub told: BTreeMap<Box<str>, PathState>,
    pub replays: BTreeMap<Box<str>, Replay>,
    pub next_replay: u64,
    pub reads: BTreeMap<ReadId, Asked>,
    /// No write was submitted since the room was loaded or made.
    pub fresh: bool,
    /// It has to be in memory although nobody asks it anything.
    pub pinned: bool,
    /// The store does not take its declaration.
    pub undeclarable: bool,
    /// Failures since a write was done.
    pub failures: u32,
    /// The deadline of the room as of its last input: asking it each time walks over much of its memory.
    pub room_due: Option<Duration>,
    /// The entry in the host's deadlines.
    pub timer: Option<Duration>,
    not_before: Duration,
    idle_since: Option<Duration>,
}

impl HostedRoom {
    /// A room that is being loaded, or will be when its shard is frozen no more.
    pub(crate) fn new(key: RoomKey, jid: BareJid, (shard, epoch): (Shard, Epoch), cx: &mut Cx<'_>) -> Self {
        let mut hosted = Self {
            key,
            jid,
            shard,
            epoch,
            frozen: cx.shared.frozen.contains_key(&shard),
            state: State::Waiting,
            tombstone: None,
            barrier: Barrier::default(),
            parked: Parked::default(),
            deferred: Deferred::default(),
            numbers: Numbers::default(),
            lazy: Lazy::default(),
            sent: VecDeque::new(),
            unwritten: Vec::new(),
            told: BTreeMap::new(),
            replays: BTreeMap::new(),
            next_replay: 0,
            reads: BTreeMap::new(),
            fresh: true,
            pinned: false,
            undeclarable: false,
            failures: 0,
            room_due: None,
            timer: None,
            not_before: Duration::ZERO,
            idle_since: None,
        };
        if !hosted.frozen {
            hosted.load(cx);
        }
        hosted
    }

    pub(crate) fn room(&self) -> Option<&Room> {
        match &self.state {
            State::Live(room) | State::Closing(room) => Some(room),
            _ => None,
        }
    }

    /// Bytes of inputs that are not committed.
    pub(crate) fn bytes(&self) -> usize {
        self.barrier.bytes() + self.parked.bytes()
    }

    /// A stanza; refused when too many wait already.
    pub(crate) fn stanza(&mut self, stanza: Arc<Stanza>, routed: Option<Routed>, cx: &mut Cx<'_>) {
        if routed.is_some_and(|routed| !self.numbers.come(routed)) {
            // It is bounded by what its source keeps, and small.
            return self.take(QueuedInput::routed(InputKind::Repeat, routed, cx.now.mono), cx);
        }
        let item = QueuedInput::routed(InputKind::Stanza(stanza), routed, cx.now.mono);
        let waiting = self.barrier.stanzas() + self.parked.stanzas();
        let limit = cx.shared.settings.room_queue * if item.is_leave() { 2 } else { 1 };
        if waiting >= limit {
            refuse::refuse(&self.jid, &item, refuse::queue_full, cx.out);
        } else {
            self.take(item, cx);
        }
    }

    /// Answers those who have waited for too long.
    pub(crate) fn expire(&mut self, cx: &mut Cx<'_>) {
        for item in self.parked.expire(cx.now.mono, cx.shared.settings.parked) {
            refuse::refuse(&self.jid, &item, refuse::parked_too_long, cx.out);
        }
    }

    /// An input: handled now if there is a room, else parked.
    pub(crate) fn take(&mut self, item: QueuedInput, cx: &mut Cx<'_>) {
        if self.takes_inputs() {
            self.run(item, cx);
        } else {
            self.parked.push(item);
        }
    }

    /// Whether inputs go to the room, and not to those that wait.
    pub(crate) fn takes_inputs(&self) -> bool {
        matches!(self.state, State::Live(_)) && !self.frozen
    }

    /// The room takes what has waited, as long as it takes anything.
    pub(crate) fn run_parked(&mut self, cx: &mut Cx<'_>) {
        while self.takes_inputs() {
            let Some(item) = self.parked.pop() else { break };
            self.run(item, cx);
        }
    }

    /// The path to a domain changed its state.
    pub(crate) fn path(&mut self, remote: &str, state: PathState, cx: &mut Cx<'_>) {
        let State::Live(room) = &self.state else { return };
        if self.frozen {
            return;
        }
        if self.told.contains_key(remote) || room.remotes().any(|known| known == remote) {
            self.tell(remote, state, cx);
        }
    }

    pub(crate) fn tell(&mut self, remote: &str, state: PathState, cx: &mut Cx<'_>) {
        if state == PathState::Up {
            self.told.remove(remote);
        } else {
            self.told.insert(remote.into(), state);
        }
        self.act(Input::Path { remote: remote.into(), state }, None, cx);
    }

    /// A replay is wanted. It is asked for once, so it outlives the room's failures; a later one of the same domain
    /// replaces it.
    pub(crate) fn replay(&mut self, remote: Box<str>, after: Seq, cx: &mut Cx<'_>) {
        if matches!(self.state, State::Absent) {
            // Whatever is made here now is another room.
            return cx.out.push(Out::Absent(self.jid.clone()));
        }
        self.next_replay += 1;
        self.replays.insert(remote, Replay { after, begun: false, nth: self.next_replay });
        self.begin_replays(cx);
    }

    /// Tells the room of replays that it does not know of.
    pub(crate) fn begin_replays(&mut self, cx: &mut Cx<'_>) {
        if !self.takes_inputs() {
            return;
        }
        let mut begun = Vec::new();
        for (remote, replay) in self.replays.iter_mut().filter(|(_, replay)| !replay.begun) {
            replay.begun = true;
            begun.push((remote.clone(), replay.after));
        }
        for (remote, after) in begun {
            self.act(Input::Replay { remote, after }, None, cx);
        }
    }

    /// What was undelivered has arrived. Should this not be written before the room goes, it is sent once more.
    pub(crate) fn delivered(&mut self, remote: Box<str>, cx: &Cx<'_>) {
        if self.takes_inputs() {
            self.lazy.put(Row::Delivered(remote), cx.now.mono);
        }
    }

    /// The store has answered.
    pub(crate) fn answer(&mut self, read: ReadId, answer: Result<Answer, String>, cx: &mut Cx<'_>) {
        if matches!(self.state, State::Loading(load) if load == read) {
            cx.shared.reads.remove(&read);
            return self.load_failed(cx);
        }
        match answer {
            // It would make the room go on. It is read again if the room stays.
            Ok(_) if self.frozen => self.read_again(read, cx.now.mono),
            Ok(answer) => {
                cx.shared.reads.remove(&read);
                if let Some(asked) = self.reads.remove(&read) {
                    self.act(Input::Answer { read: asked.of_room, answer }, None, cx);
                }
            }
            Err(_) => self.read_again(read, cx.now.mono + RETRY),
        }
    }

    fn read_again(&mut self, read: ReadId, at: Duration) {
        if let Some(asked) = self.reads.get_mut(&read) {
            asked.again = Some(at);
        }
    }

    /// A write is durable.
    pub(crate) fn done(&mut self, write_id: WriteId, at: Batch, cx: &mut Cx<'_>) {
        self.answered(write_id);
        self.barrier.done(write_id, at);
        self.failures = 0;
        match self.state {
            State::Failing { .. } => self.reload_if_answered(cx),
            _ => self.release(cx),
        }
    }

    /// A write is answered; what lazy rows it carried.
    pub(crate) fn answered(&mut self, write_id: WriteId) -> Option<Vec<LazyRow>> {
        let at = self.sent.binary_search_by_key(&write_id, |(write_id, _)| *write_id).ok()?;
        self.sent.remove(at).map(|(_, lazy)| lazy)
    }

    /// Does what is due.
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_>) {
        let (now, settings) = (cx.now.mono, cx.shared.settings);
        self.expire(cx);
        if matches!(self.state, State::Resting(until) if until <= now) {
            self.load(cx);
        }
        if self.frozen {
            return;
        }
        if self.room_deadline().is_some_and(|at| at <= now) {
            self.act(Input::Tick, None, cx);
            let due = self.room_deadline().is_some_and(|at| at <= now);
            self.not_before = if due { now + RETRY_INTERVAL } else { Duration::ZERO };
        }
        if self.lazy_deadline(&settings).is_some_and(|at| at <= now) {
            self.submit(Vec::new(), None, cx);
        }
        for (read, asked) in &mut self.reads {
            if asked.again.take_if(|at| *at <= now).is_some() {
                cx.out.push(Out::Read { read: *read, query: asked.query.clone() });
            }
        }
        if self.is_idle() && self.idle_since.is_some_and(|since| since + cx.shared.idle_time() <= now) {
            self.state = State::Gone;
        }
    }

    /// Something has happened: the time after which the room may be forgotten begins anew.
    pub(crate) fn mark_used(&mut self, now: Duration) {
        self.idle_since = self.is_idle().then_some(now);
    }

    /// Writes what may wait.
    pub(crate) fn flush(&mut self, cx: &mut Cx<'_>) {
        if matches!(self.state, State::Live(_)) && !self.lazy.is_empty() {
            self.submit(Vec::new(), None, cx);
        }
    }

    /// A tick has passed: the time goes on if it ran.
    pub(crate) fn ticked(&mut self, now: Duration) {
        self.idle_since = self.is_idle().then(|| self.idle_since.unwrap_or(now));
    }

    /// Whether the room may be forgotten after a while.
    pub(crate) fn is_resting(&self) -> bool {
        self.idle_since.is_some()
    }

    /// When [`HostedRoom::tick`] is due.
    pub(crate) fn deadline(&self, shared: &Shared) -> Option<Duration> {
        let settings = &shared.settings;
        let waits = !self.takes_inputs();
        let resting = match self.state {
            State::Resting(until) => Some(until),
            _ => None,
        };
        [
            self.room_deadline(),
            self.lazy_deadline(settings),
            self.parked.deadline(settings.parked).filter(|_| waits),
            resting,
            self.reads.values().filter_map(|asked| asked.again).min().filter(|_| !self.frozen),
            self.idle_since.map(|since| since + shared.idle_time()),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn room_deadline(&self) -> Option<Duration> {
        self.room_due.filter(|_| self.takes_inputs()).map(|at| at.max(self.not_before))
    }

    /// Lazy rows of a room that is being loaded again wait for that.
    fn lazy_deadline(&self, settings: &Settings) -> Option<Duration> {
        matches!(self.state, State::Live(_)).then(|| self.lazy.deadline(settings.lazy)).flatten()
    }

    fn is_idle(&self) -> bool {
        let State::Live(room) = &self.state else { return false };
        !self.frozen
            && self.barrier.is_empty()
            && self.deferred.is_empty()
            && self.sent.is_empty()
            && self.lazy.is_empty()
            && self.reads.is_empty()
            && self.replays.is_empty()
            && room.is_idle()
    }
}
