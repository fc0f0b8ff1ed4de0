//! The pure shell of many rooms: commit barrier, deadlines, parking. No IO, no clock, no randomness.
//!
//! - **A room runs ahead; its effects wait.** What a room decides is shown when everything of this room that it may
//!   depend on is durable, in the room's order. Lazy rows are written soon, and nothing waits for them.
//! - **Inputs are kept until they are durable.** When a write fails, the room is dropped and loaded, and the kept
//!   inputs are handled again in order. One whose own write fails again is refused; the rest goes on.
//! - **A routed stanza happens once.** Its number is written with what it leaves; who routed it is told when it is handled, and a
//!   repeat changes nothing.
//! - **Which shards are ours changes.** One that goes as planned is frozen first: its rooms decide nothing any more, and
//!   what they have decided is released. One that is taken away goes with all that waits.
//! - **A room that is not in memory is loaded at the first input.** Inputs are parked meanwhile; a request that waits
//!   for too long is answered `remote-server-timeout`, never anything that makes a client leave.
//! - **Output is bounded by back-pressure.** Presences and queries for large rooms are deferred while the output window is full,
//!   and each client's stanzas keep their order. The caller reports progress with [`RoomHost::output_drained`].
//!
//! How it is driven: [`RoomHost::handle`] with everything that happens, in order, and [`In::Tick`] at
//! [`RoomHost::next_deadline`]. Answers to [`Out::Write`] keep the order of `warren_store::LaneQueue`: writes of a room
//! complete in order, and after one that failed all later ones fail, up to one that is `fresh`.
//!
//! One input at a time: `hosted` has what comes in and what is due, `act` what the room does, `life` how it is loaded,
//! dropped and ends, `owned` which shards are ours, `barrier` what waits, `parked` what was not handled yet.

mod act;
mod barrier;
mod deadlines;
mod deferred;
mod hosted;
mod io;
mod item;
mod lazy;
mod life;
mod numbers;
mod owned;
mod parked;
mod refuse;
mod shared;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::{Completion, Now};
use warren_room::{Room, Site};

pub use io::{Breakage, Epochs, In, Out, Settings};

use deadlines::Deadlines;
use hosted::{Cx, HostedRoom, RoomKey, State};
use item::{InputKind, QueuedInput};
use shared::Shared;
use window::{OutputSize, WaitingRooms};

/// All rooms that one lane serves.
#[derive(Debug)]
pub struct RoomHost {
    shared: Shared,
    // Never iterated: its order is not reproducible.
    names: HashMap<BareJid, RoomKey>,
    // Boxed, so that a search touches keys only.
    rooms: BTreeMap<RoomKey, Box<HostedRoom>>,
    last_key: u64,
    deadlines: Deadlines,
    waiting: WaitingRooms,
    bytes: usize,
    dead: bool,
}

impl RoomHost {
    /// Without any room. Decisions are stamped with the epochs of their shards.
    pub fn new(settings: Settings, epochs: Epochs, site: Arc<Site>) -> Self {
        Self {
            shared: Shared::new(settings, epochs, site),
            names: HashMap::new(),
            rooms: BTreeMap::new(),
            last_key: 0,
            deadlines: Deadlines::default(),
            waiting: WaitingRooms::default(),
            bytes: 0,
            dead: false,
        }
    }

    /// Takes one input and appends what is to be done about it. After [`Out::Dead`] it does nothing.
    pub fn handle(&mut self, input: In, now: Now, out: &mut Vec<Out>) {
        if self.dead {
            return;
        }
        match input {
            In::Stanza { room, stanza, routed } => {
                if routed.is_none() && !self.is_ours(&room) {
                    return out.push(Out::Unhandled(stanza));
                }
                self.at(room, now, out, |hosted, cx| hosted.stanza(stanza, routed, cx));
            }
            In::Declare(declared) => {
                let item = QueuedInput::new(InputKind::Declare(declared.clone()), now.mono);
                self.at(declared.jid, now, out, |hosted, cx| {
                    hosted.undeclarable = false;
                    hosted.take(item, cx);
                });
            }
            In::Withdraw { room, destroy } => {
                let item = QueuedInput::new(InputKind::Withdraw { destroy }, now.mono);
                self.at(room, now, out, |hosted, cx| hosted.take(item, cx));
            }
            In::Site(site) => {
                self.shared.site = site.clone();
                self.each(now, out, |hosted, cx| hosted.site(site.clone(), cx));
            }
            In::Wake { room } => self.at(room, now, out, |hosted, _| hosted.pinned = true),
            In::Path { remote, state } => {
                self.shared.path(&remote, state);
                self.each(now, out, |hosted, cx| hosted.path(&remote, state, cx));
            }
            In::Replay { room, remote, after } => {
                self.at(room, now, out, |hosted, cx| hosted.replay(remote, after, cx));
            }
            In::Delivered { room, remote } => {
                if let Some(key) = self.names.get(&room).copied() {
                    self.on(key, now, out, |hosted, cx| hosted.delivered(remote, cx));
                }
            }
            In::Make { room, by, made } => {
                if let Some(key) = self.names.get(&room).copied() {
                    self.on(key, now, out, |hosted, cx| hosted.make(&by, made, cx));
                }
            }
            In::Loaded { read, rows, declared, tombstone } => {
                if let Some(key) = self.shared.reads.remove(&read) {
                    self.on(key, now, out, |hosted, cx| hosted.loaded(read, rows, declared, tombstone, cx));
                }
            }
            In::Answer { read, answer } => {
                if let Some(key) = self.shared.reads.get(&read).copied() {
                    self.on(key, now, out, |hosted, cx| hosted.answer(read, answer, cx));
                }
            }
            In::Completed(Completion::Done { write_id, batch, .. }) => {
                if let Some(key) = self.shared.writes.remove(&write_id) {
                    self.on(key, now, out, |hosted, cx| hosted.done(write_id, batch, cx));
                }
            }
            In::Completed(Completion::Failed { write_id, why }) => {
                if let Some(key) = self.shared.writes.remove(&write_id) {
                    self.on(key, now, out, |hosted, cx| hosted.failed(write_id, &why, cx));
                }
            }
            In::Completed(Completion::StaleEpoch { write_id }) => {
                let hosted = self.shared.writes.get(&write_id).and_then(|key| self.rooms.get(key));
                if let Some(shard) = hosted.map(|hosted| hosted.shard) {
                    out.push(Out::StaleEpoch(shard));
                    self.lost(&[shard].into(), true, out);
                }
            }
            In::Own(shards) => self.own(shards, out),
            In::Lost(shards) => self.lost(&shards.into_iter().collect(), false, out),
            In::Freeze(shards) => self.freeze(shards, now, out),
            In::Thaw(shards) => self.thaw(shards, now, out),
            In::Flush => self.each(now, out, |hosted, cx| {
                hosted.flush_deferred(cx);
                hosted.flush(cx);
            }),
            In::Completed(Completion::Fenced) => {
                self.die();
                out.push(Out::Dead);
            }
            In::Tick => self.tick(now, out),
        }
    }

    fn tick(&mut self, now: Now, out: &mut Vec<Out>) {
        for key in self.deadlines.due(now.mono) {
            self.visit(key, now, out, |hosted, cx| {
                hosted.tick(cx);
                hosted.ticked(cx.now.mono);
            });
        }
        while self.can_resume()
            && let Some(key) = self.waiting.pop_ready()
        {
            self.on(key, now, out, HostedRoom::resume_next);
        }
    }

    fn can_resume(&self) -> bool {
        self.waiting.any_ready() && self.shared.window.is_open(OutputSize::default())
    }

    /// When [`In::Tick`] is due, in monotonic time.
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.can_resume() { Some(Duration::ZERO) } else { self.deadlines.first() }
    }

    /// Reports the state of the transport, after it has written or has been given released output.
    ///
    /// `written` is the number of bytes written since the last call. `queued` is the number that wait for a link that all domains
    /// share. `congested` lists the domains with too much waiting for them alone. This may change [`Self::next_deadline`].
    pub fn output_drained<'a>(
        &mut self,
        written: usize,
        queued: usize,
        congested: impl Iterator<Item = &'a str> + Clone,
    ) {
        self.shared.window.drained(written, queued);
        if self.shared.window.set_congested(congested) {
            self.waiting.wake_all();
        }
    }

    /// Bytes of output that wait for a commit, counted once for each recipient.
    pub fn unreleased_bytes(&self) -> usize {
        self.shared.window.unreleased.total
    }

    /// Bytes of stanzas that wait for the output window or for an earlier join of their client.
    pub fn deferred_bytes(&self) -> usize {
        self.shared.deferred_bytes
    }

    /// Bytes of inputs that are not committed, roughly: streams are not read while this is too much.
    pub fn queued_bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes that all rooms have sent to people, about. It wraps around.
    pub fn sent_bytes(&self) -> usize {
        self.shared.sent_bytes
    }

    /// Which shards are ours, and since when.
    pub fn epochs(&self) -> &Epochs {
        &self.shared.epochs
    }

    /// Whether a room is in memory, or about to be.
    pub fn has(&self, room: &BareJid) -> bool {
        self.names.contains_key(room)
    }

    /// A room, if it is in memory. What it says may not be durable yet.
    pub fn room(&self, room: &BareJid) -> Option<&Room> {
        self.rooms.get(self.names.get(room)?)?.room()
    }

    /// All rooms in memory, in the order in which they came. What they say may not be durable yet.
    pub fn rooms(&self) -> impl Iterator<Item = &Room> {
        self.rooms.values().filter_map(|hosted| hosted.room())
    }

    fn die(&mut self) {
        self.dead = true;
        self.names.clear();
        self.rooms.clear();
        self.deadlines.clear();
        self.waiting = WaitingRooms::default();
        self.bytes = 0;
    }

    /// Something for a room of ours, whether it is in memory or not.
    fn at(&mut self, room: BareJid, now: Now, out: &mut Vec<Out>, f: impl FnOnce(&mut HostedRoom, &mut Cx<'_>)) {
        if let Some(key) = self.names.get(&room) {
            return self.on(*key, now, out, f);
        }
        let shard = warren_model::Shard::of(&room);
        let Some(epoch) = self.shared.epochs.of(shard) else { return };
        self.last_key += 1;
        let key = RoomKey(self.last_key);
        let hosted = HostedRoom::new(key, room.clone(), (shard, epoch), &mut Cx { shared: &mut self.shared, now, out });
        self.names.insert(room, key);
        self.rooms.insert(key, Box::new(hosted));
        self.on(key, now, out, f);
    }

    /// Something for all rooms in memory, in the order in which they came. It is about the site, not about them, so it keeps no room
    /// from being forgotten.
    fn each(&mut self, now: Now, out: &mut Vec<Out>, f: impl Fn(&mut HostedRoom, &mut Cx<'_>)) {
        let keys: Vec<RoomKey> = self.rooms.keys().copied().collect();
        for key in keys {
            self.visit(key, now, out, |hosted, cx| {
                f(hosted, cx);
                hosted.ticked(cx.now.mono);
            });
        }
    }

    fn on(&mut self, key: RoomKey, now: Now, out: &mut Vec<Out>, f: impl FnOnce(&mut HostedRoom, &mut Cx<'_>)) {
        self.visit(key, now, out, |hosted, cx| {
            f(hosted, cx);
            hosted.mark_used(cx.now.mono);
        });
    }

    /// Does something with a hosted room, then brings up to date what the host knows of it.
    fn visit(&mut self, key: RoomKey, now: Now, out: &mut Vec<Out>, f: impl FnOnce(&mut HostedRoom, &mut Cx<'_>)) {
        let Some(hosted) = self.rooms.get_mut(&key) else { return };
        let (bytes, resting) = (hosted.bytes(), hosted.is_resting());
        self.shared.deferred_bytes -= hosted.deferred.bytes();
        self.shared.window.unreleased -= hosted.barrier.output();
        let cx = &mut Cx { shared: &mut self.shared, now, out };
        f(hosted, cx);
        if !hosted.deferred.is_empty() {
            hosted.resume_after_joins(cx);
        }
        if hosted.frozen {
            hosted.flush(cx);
            hosted.say_if_frozen(cx);
        }
        self.bytes = self.bytes - bytes + hosted.bytes();
        self.shared.deferred_bytes += hosted.deferred.bytes();
        self.shared.window.unreleased += hosted.barrier.output();
        if hosted.deferred.is_empty() {
            self.waiting.remove(key);
        } else {
            self.waiting.insert(key, hosted.can_resume(&self.shared));
        }
        let gone = matches!(hosted.state, State::Gone);
        self.shared.idle = self.shared.idle - usize::from(resting) + usize::from(hosted.is_resting() && !gone);
        let due = if gone { None } else { hosted.deadline(&self.shared) };
        self.deadlines.set(key, hosted.timer, due);
        hosted.timer = due;
        if gone {
            self.names.remove(&hosted.jid);
            self.rooms.remove(&key);
        }
    }
}
