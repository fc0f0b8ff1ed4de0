//! One peering: where it stands, what is on its way in both directions, and what is due when. It knows neither the occupants
//! nor the log: the room tells it what has happened, and does what it answers ([`Room::tell`](crate::room::Room)).

mod chain;
mod due;
mod event;
mod plain;
mod state;
mod sync;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::gcra::{Gcra, Rate};
use warren_model::{Direction, Flavour, Now, PeeringRow, PeeringState, RoomInstance, Seq, UnixMs};

pub(super) use chain::Place;
pub(super) use event::{Around, Event, Todo};
pub(super) use sync::Joined;

use super::pace::Later;
use super::people::{Changed, People};
use crate::payload::Cause;
use crate::room::over;
use crate::state::Nick;

/// An answer to a join is waited for so long when the other side asks for one.
const CROSSED: Duration = Duration::from_secs(1);

/// Bytes a second of a slow link, if others use it as well.
const SLOW_LINK: Rate = Rate::per_second(600);

/// One peer room.
#[expect(clippy::struct_excessive_bools, reason = "each is something else that one side has said")]
#[derive(Clone, Debug)]
pub(crate) struct Peering {
    row: PeeringRow,
    /// When its state was entered.
    since: Duration,
    /// When anything came from it last.
    heard_at: Duration,
    /// Lost since; the grace time of its occupants counts from here.
    lost_since: Option<Duration>,
    /// Until when its site may be away for maintenance, as it has said.
    away_until: Duration,
    /// When to try again.
    retry_at: Option<Duration>,
    tries: u32,
    /// What is to be answered, and when.
    later: Option<(Duration, Later)>,
    /// It had been joined for long when it was lost.
    was_stable: bool,
    /// The rooms between the joined side and the root of its tree, as it has said last.
    path_to_root: Vec<BareJid>,
    /// When a plain node has brought our own words back, lately.
    echoes: VecDeque<Duration>,

    /// Our id of the stanza sent before: the next `p`.
    tx_prev: Option<Box<str>>,
    /// Sent and not acknowledged: position, and when.
    unacked: VecDeque<(Seq, Duration)>,
    /// When something was acknowledged last: who reads slowly still reads.
    acked_at: Duration,
    /// Estimates when the peer finishes reading the bulk transfers over a slow link.
    bulk_transfer: Gcra,
    /// The last position that it has, as far as we know: a resync begins behind it.
    resync_after: Seq,
    /// A plain node may still show these users, who left here while it could not be told, or whom it has removed itself.
    lingering: BTreeMap<Jid, Nick>,
    /// Where our log ended when an Openfire was asked who is there.
    occupants_asked_at: Option<Seq>,

    /// Taken from the peer since our last `h`.
    to_ack: u32,
    /// When an acknowledgement is due for want of other traffic.
    ack_at: Option<Duration>,

    /// Occupants of this peer that the running sync has not confirmed yet.
    stale: BTreeSet<Nick>,
    /// The sync continues from what we had.
    chained: bool,
    /// Whom our join has named.
    join_named: Option<(Jid, Nick)>,
    /// Joins since the last sync that was completed.
    joins_sent: u32,
    /// Whom the joined side has of ours, by the running sync.
    sketch_received: Option<People>,
    /// The sync names only those of ours who are not among these.
    changed_ours: Option<Changed>,
    /// Joined side: whom we have said that we have of the peer's, until it has told us who is there: the sum of their numbers, and each.
    sketch_sent: (u64, BTreeMap<u64, Nick>),

    /// Our users whom the peer does not hear, and who know it, with the position of their join.
    unheard: BTreeMap<Jid, Seq>,
    /// Until when each notice about this peer is not repeated.
    told_until: BTreeMap<&'static str, Duration>,
    /// The peer has joined as a replica.
    replica: bool,
    /// The id of what it has said last since then.
    last_said_id: Option<Box<str>>,
    /// Joined side: the peer stays joined although nobody is there.
    always: bool,
    /// Joined side: it has joined for all that was ever said, also by its own people.
    wants_all: bool,
    /// Joining side: the session of the peer that answers. It is written when it has told us everything.
    session: Option<RoomInstance>,
}

impl Peering {
    /// What was said here before `head` is not owed to the peer. What is said from now on is, however long the first contact
    /// takes and whoever leaves meanwhile.
    pub(super) fn new(peer: &BareJid, direction: Direction, flavour: Flavour, head: Seq, now: Now) -> Self {
        let row = PeeringRow {
            peer: peer.clone(),
            direction,
            flavour,
            state: PeeringState::Idle,
            peer_session: None,
            rx_last: None,
            tx_acked: head,
            since: now.wall,
            away_until: UnixMs::default(),
        };
        Self::restored(row, now)
    }

    /// From its row.
    pub(crate) fn restored(row: PeeringRow, now: Now) -> Self {
        Self {
            since: now.mono,
            heard_at: Duration::ZERO,
            lost_since: None,
            away_until: now.mono + row.away_until.since(now.wall),
            retry_at: None,
            tries: 0,
            later: None,
            was_stable: false,
            path_to_root: Vec::new(),
            echoes: VecDeque::new(),
            tx_prev: None,
            unacked: VecDeque::new(),
            acked_at: Duration::ZERO,
            bulk_transfer: Gcra::default(),
            resync_after: row.tx_acked,
            lingering: BTreeMap::new(),
            occupants_asked_at: None,
            to_ack: 0,
            ack_at: None,
            stale: BTreeSet::new(),
            chained: false,
            join_named: None,
            joins_sent: 0,
            sketch_received: None,
            changed_ours: None,
            sketch_sent: (0, BTreeMap::new()),
            unheard: BTreeMap::new(),
            told_until: BTreeMap::new(),
            replica: false,
            last_said_id: None,
            always: false,
            wants_all: false,
            session: None,
            row,
        }
    }

    /// Something has happened: what the room has to do about it, in this order.
    pub(super) fn handle(&mut self, event: Event, around: &Around) -> SmallVec<[Todo; 4]> {
        let before = self.row.state;
        let mut todo = SmallVec::new();
        match event {
            Event::Loaded => self.loaded(around, &mut todo),
            Event::Wanted => self.wanted(around, &mut todo),
            Event::Deserted => self.deserted(around, &mut todo),
            Event::Empty if self.row.direction == Direction::Downlink => self.rest(&mut todo, around.now),
            Event::Lost => self.lost(around, &mut todo),
            Event::Reachable => self.reachable(around, &mut todo),
            Event::Asked => self.asked(around, &mut todo),
            Event::Rejected => {
                todo.push(Todo::StopCatchUp);
                self.forget_traffic();
                self.lost_since.get_or_insert(around.now.mono);
                self.enter(PeeringState::Rejected, around.now);
                // Whoever runs the other site may change their mind; that is not a matter of seconds.
                self.tries = self.tries.max(4);
                self.wait(around);
            }
            Event::Left => self.left(around, &mut todo),
            Event::Renamed if self.row.state == PeeringState::Up => {
                self.wait(around);
                self.enter(PeeringState::Joining, around.now);
            }
            Event::Empty | Event::Renamed => {}
            Event::Tick => self.tick(around, &mut todo),
        }
        if before == PeeringState::Up && self.row.state != before {
            self.assume_has(around.head);
        }
        if self.row.state != before {
            // First: what is said after it waits for it.
            todo.insert(0, Todo::Save);
        }
        todo
    }

    /// What was in use is resumed: nobody knows what has happened meanwhile.
    fn loaded(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        match self.row.state {
            // Who leaves waits for the answer from now on.
            PeeringState::Idle | PeeringState::Leaving => {}
            PeeringState::Rejected => self.enter(PeeringState::Idle, around.now),
            PeeringState::Up if self.stays_joined() => self.stay(around, todo),
            _ => {
                self.lost_since = Some(around.now.mono);
                self.was_stable = true;
                self.enter(PeeringState::Down, around.now);
                self.resync(around, todo);
            }
        }
    }

    /// A plain node knows nothing of what has happened here. An Openfire may have begun to join again, and waits until it is
    /// answered.
    fn stay(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        self.assume_has(around.head);
        if self.is_openfire() {
            todo.push(Todo::Resume);
        }
    }

    fn wanted(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        // If the peer has joined us, that is one peering between two rooms, and enough.
        let at_rest = matches!(self.row.state, PeeringState::Idle | PeeringState::Leaving) && self.retry_at.is_none();
        if self.row.direction == Direction::Uplink && at_rest && around.wanted && around.needed {
            self.wait(around);
            self.join(around, todo);
        }
    }

    /// With the last user of the joining side the peering rests (XEP-0289 5.4, listing 10).
    fn deserted(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        let now = around.now;
        match (self.row.direction, self.row.state) {
            (Direction::Uplink, PeeringState::Up) => self.enter(PeeringState::Leaving, now),
            (Direction::Uplink, PeeringState::Idle | PeeringState::Leaving) => {}
            (Direction::Uplink, _) => self.rest(todo, now),
            (Direction::Downlink, PeeringState::Up) if self.stale.is_empty() && !self.always => {
                todo.push(Todo::SayLeft);
                self.rest(todo, now);
            }
            (Direction::Downlink, _) => {}
        }
    }

    /// From now on only a resync counts.
    fn lost(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        let again = match self.row.state {
            PeeringState::Idle | PeeringState::Down | PeeringState::Rejected => return,
            state => matches!(state, PeeringState::Joining | PeeringState::Syncing),
        };
        if self.row.state == PeeringState::Up {
            self.was_stable = over(self.since, around.timers.peering_grace, around.now.mono);
        }
        self.lost_since.get_or_insert(around.now.mono);
        self.forget_traffic();
        todo.push(Todo::StopCatchUp);
        self.enter(PeeringState::Down, around.now);
        if self.away_until > around.now.mono {
            todo.push(Todo::ShowAway);
        }
        if again || self.stays_joined() {
            // A try has just failed; the next one waits its turn.
            self.wait(around);
        } else {
            self.tries = 0;
            self.resync(around, todo);
        }
    }

    /// No need to wait for the next try.
    fn reachable(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        if self.retry_at.is_some() && self.row.state != PeeringState::Rejected {
            self.tries = 0;
            self.try_again(around, todo);
        }
    }

    fn asked(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        self.tries = 0;
        if self.row.state == PeeringState::Joining {
            // Our join may have crossed this on its way and be answered, or have been lost with whoever took it.
            let soon = around.now.mono + CROSSED;
            self.retry_at = Some(self.retry_at.map_or(soon, |at| at.min(soon)));
            return;
        }
        // Also in the middle of a sync: who asks has forgotten it, and the rest of it will not come.
        self.unacked.clear();
        todo.push(Todo::StopCatchUp);
        self.wait(around);
        self.join(around, todo);
    }

    fn left(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        // Only the joined side closes in this way.
        if self.row.state == PeeringState::Idle || self.row.direction == Direction::Downlink {
            return;
        }
        if self.row.state == PeeringState::Joining && self.is_openfire() {
            // It answers the leaves that went before our join, and that is answered next.
            return;
        }
        let crossed = matches!(self.row.state, PeeringState::Leaving | PeeringState::Joining);
        self.rest(todo, around.now);
        if crossed {
            // Somebody may have come between our last leave and this confirmation of it.
            self.wanted(around, todo);
        } else if around.needed {
            self.wait(around);
        }
    }

    fn tick(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        let (now, timers) = (around.now.mono, around.timers);
        let silent = self.silent_since().is_some_and(|since| over(since, timers.ack_timeout, now));
        let stuck = self.awaited_since().is_some_and(|since| over(since, timers.ack_timeout * 2, now));
        if stuck && self.row.state == PeeringState::Leaving {
            self.rest(todo, around.now);
        } else if silent || stuck {
            self.lost(around, todo);
        } else if self.ack_at.is_some_and(|at| at <= now) {
            todo.push(Todo::Acknowledge);
        }
        if self.retry_at.is_some_and(|at| at <= now) {
            self.try_again(around, todo);
        }
        if self.later.as_ref().is_some_and(|(at, _)| *at <= now) {
            todo.push(Todo::AnswerLate);
        }
        // Also if it was lost just now: the time counts from the first loss.
        if self.removed_at(timers).is_some_and(|at| at <= now) {
            todo.push(Todo::Remove(Cause::Technical));
        }
    }

    fn try_again(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        self.retry_at = None;
        match self.row.state {
            PeeringState::Joining | PeeringState::Down | PeeringState::Rejected => self.resync(around, todo),
            PeeringState::Idle => self.wanted(around, todo),
            PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving => {}
        }
    }

    fn resync(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        if !around.wanted {
            // The allow-list has changed while nobody was told.
            todo.push(Todo::Close);
            return;
        }
        self.wait(around);
        match self.row.direction {
            Direction::Uplink => self.join(around, todo),
            Direction::Downlink if self.stays_joined() && around.may_ask_at > around.now.mono => {
                self.retry_at = Some(around.may_ask_at);
            }
            Direction::Downlink if self.stays_joined() => {
                self.enter(PeeringState::Up, around.now);
                todo.push(Todo::Resume);
            }
            Direction::Downlink => todo.push(Todo::AskToJoin),
        }
    }

    fn join(&mut self, around: &Around, todo: &mut SmallVec<[Todo; 4]>) {
        if !around.needed {
            self.rest(todo, around.now);
        } else if around.may_ask_at > around.now.mono {
            // What follows a join is long as well.
            self.lost_since.get_or_insert(around.now.mono);
            self.enter(PeeringState::Down, around.now);
            self.retry_at = Some(around.may_ask_at);
        } else {
            self.enter(PeeringState::Joining, around.now);
            todo.push(Todo::Join);
        }
    }

    /// Nobody of the peer is here any more, and nothing is awaited.
    fn rest(&mut self, todo: &mut SmallVec<[Todo; 4]>, now: Now) {
        todo.push(Todo::StopCatchUp);
        self.forget_traffic();
        self.later = None;
        self.enter(PeeringState::Idle, now);
        todo.push(Todo::Remove(Cause::Left));
    }

    fn enter(&mut self, state: PeeringState, now: Now) {
        self.since = now.mono;
        if matches!(state, PeeringState::Up | PeeringState::Idle) {
            self.retry_at = None;
        }
        // That a plain node still has its part of the room is an assumption until it says something.
        if state == PeeringState::Idle || state == PeeringState::Up && !self.stays_joined() {
            self.lost_since = None;
        }
        if state == PeeringState::Up && !self.stays_joined() {
            self.tries = 0;
        }
        if state == PeeringState::Up {
            // It says so again if it is still to be maintained.
            (self.row.away_until, self.away_until) = Default::default();
        }
        if state == PeeringState::Idle {
            self.was_stable = false;
            self.path_to_root.clear();
        }
        if self.row.state != state {
            self.row.state = state;
            self.row.since = now.wall;
        }
    }

    /// The next try, later each time, up to 16 times the first wait.
    fn wait(&mut self, around: &Around) {
        self.retry_at = Some(around.now.mono + around.timers.retry * 2_u32.pow(self.tries.min(4)));
        self.tries += 1;
    }

    /// What was under way does not matter any more.
    fn forget_traffic(&mut self) {
        self.unacked.clear();
        self.stale.clear();
        self.ack_at = None;
        self.bulk_transfer = Gcra::default();
    }
}

/// What people were told about it.
impl Peering {
    /// A user is told that the peer does not hear him. True: for the first time since he came. `came`: the position of the
    /// join of somebody who is here.
    pub(super) fn note_unheard(&mut self, user: &Jid, came: impl Fn(&Jid) -> Option<Seq>) -> bool {
        self.unheard.retain(|known, since| came(known) == Some(*since));
        came(user).is_some_and(|since| self.unheard.insert(user.clone(), since).is_none())
    }

    /// Whether a notice that this peer causes again and again is due once more.
    pub(super) fn once_a_minute(&mut self, notice: &'static str, now: Duration) -> bool {
        let due = self.told_until.get(notice).is_none_or(|until| *until <= now);
        if due {
            self.told_until.insert(notice, now + Duration::from_mins(1));
        }
        due
    }
}
