//! Hosts many rooms: loads and unloads them, runs their timers and holds back their output until it is committed. It
//! has no I/O, clock or randomness.
//!
//! - **Output waits for the commit.** A room keeps processing input while its writes are pending. Its effects wait at
//!   the *commit barrier* and are released in order, after the room's earlier writes are durable. No output waits for
//!   *lazy rows*: low-priority changes, such as an occupant's status, which are written shortly afterwards.
//! - **Inputs are retained until their writes are durable.** When a write fails, the room is reloaded and the retained
//!   inputs are processed again in order. An input whose own write keeps failing is rejected, and the others proceed.
//! - **A forwarded stanza takes effect at most once.** A stanza is *routed* if the node that read it (its *source*)
//!   forwarded it to the room's owner. Its sequence number is committed with its rows, so duplicates are ignored.
//!   The source resends it until it is acknowledged.
//! - **Shard ownership changes.** Before a planned handover, a shard is *frozen*: its rooms stop processing input and
//!   release their pending output. A shard that is lost without warning is dropped with everything that is pending.
//! - **Rooms are loaded on demand.** Inputs are queued (*parked*) during the load. A request that waits too long gets
//!   `remote-server-timeout`, which does not make a client leave the room.
//! - **Output is bounded by back-pressure.** Presences and queries for large rooms are *deferred* while too much output
//!   is unsent (the *output window* is full). Each client's stanzas keep their order. The caller reports progress with
//!   `RoomHost::output_drained`.
//!
//! The node reports every event in order, calls `RoomHost::tick` at `RoomHost::next_deadline`, and collects the output
//! with `RoomHost::poll`. The results of writes must follow the rules of `warren_store::LaneQueue`: a room's writes
//! complete in order, and after a failure all later ones fail until one is marked `fresh`.
//!
//! To follow an input, start in `hosted` (dispatch and timers), and continue with `effects` and `barrier`. `lifecycle`
//! loads and unloads rooms, `parked` queues their inputs meanwhile, and `ownership` tracks the shards.

mod barrier;
pub(crate) mod command;
mod comparisons;
mod deadlines;
mod dedup;
mod deferred;
mod effects;
mod hosted;
mod io;
mod lazy;
mod lifecycle;
mod ownership;
mod parked;
mod peer_links;
mod queued_input;
mod refuse;
mod shared;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::rows::Tombstone;
use warren_model::{Completion, Now, QueryResult, RoomRows, Routed, Seq, Shard};
use warren_room::{NewRoom, ReadId, Room, Site};
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::PathState;

pub use io::{Epochs, FaultInjection, Settings};
pub(crate) use io::{Out, Received};

use crate::admission::capacity::Capacity;
use deadlines::Deadlines;
use hosted::{Cx, HostedRoom, RoomKey, State};
use peer_links::Recoveries;
use queued_input::{InputKind, QueuedInput};
use shared::Shared;
use window::{OutputSize, WaitingRooms};

/// Runs all rooms of one node.
///
/// Inputs for rooms in shards that the node does not own are ignored, and so are all inputs after [`Out::Fenced`].
#[derive(Debug)]
pub(crate) struct RoomHost {
    shared: Shared,
    // Never iterate over this map, because its order is not deterministic.
    keys_by_jid: HashMap<BareJid, RoomKey>,
    // The rooms are boxed to keep the tree's nodes small and lookups cache-friendly.
    rooms: BTreeMap<RoomKey, Box<HostedRoom>>,
    last_key: u64,
    deadlines: Deadlines,
    waiting: WaitingRooms,
    recoveries: Recoveries,
    queued_bytes: usize,
    fenced: bool,
    out: VecDeque<Out>,
}

impl RoomHost {
    pub(crate) fn faults(&self) -> &FaultInjection {
        &self.shared.settings.faults
    }

    /// Creates a host with no rooms loaded. `epochs` lists the shards that this node owns, with the ownership epochs
    /// that are attached to every write.
    pub(crate) fn new(settings: Settings, epochs: Epochs, site: Arc<Site>) -> Self {
        Self {
            shared: Shared::new(settings, epochs, site),
            keys_by_jid: HashMap::new(),
            rooms: BTreeMap::new(),
            last_key: 0,
            deadlines: Deadlines::default(),
            waiting: WaitingRooms::default(),
            recoveries: Recoveries::default(),
            queued_bytes: 0,
            fenced: false,
            out: VecDeque::new(),
        }
    }

    /// Removes the oldest output.
    pub(crate) fn poll(&mut self) -> Option<Out> {
        self.out.pop_front()
    }

    /// Handles a stanza for `room` or one of its occupants. The transport has authenticated the stanza's sender.
    ///
    /// If another node forwarded the stanza, `routed` identifies that node and holds the sequence number that it gave
    /// the stanza. A retransmission has the same number. A forwarded stanza is acknowledged by [`Out::Handled`]. A
    /// stanza that arrived directly is returned as [`Out::Unhandled`] if this node does not own the room.
    pub(crate) fn handle_stanza(&mut self, room: BareJid, stanza: Arc<Stanza>, routed: Option<Routed>, now: Now) {
        match self.find_or_load(room, now) {
            Some(key) => self.visit(key, now, |hosted, cx| {
                hosted.handle_stanza(stanza, routed, cx);
                hosted.mark_used(now.mono);
            }),
            None if routed.is_none() && !self.fenced => self.out.push_back(Out::Unhandled(stanza)),
            None => {}
        }
    }

    /// Applies the configuration from a room's FederatedRoom object (its declaration), and creates the room if the
    /// store has none. Results in [`Out::DeclarationFailed`] if the write fails.
    pub(crate) fn declare(&mut self, declared: NewRoom, now: Now) {
        let Some(key) = self.find_or_load(declared.jid.clone(), now) else { return };
        self.visit_and_mark_used(key, now, |hosted, cx| {
            hosted.declaration_failed = false;
            hosted.run_or_park(QueuedInput::new(InputKind::Declare(declared), now.mono), cx);
        });
    }

    /// Handles the removal of a room's FederatedRoom object, which results in [`Out::Withdrawn`]. The room is destroyed
    /// (XEP-0045 10.9) if `destroy` is set, and otherwise continues without an object.
    pub(crate) fn withdraw(&mut self, room: BareJid, destroy: bool, now: Now) {
        let Some(key) = self.find_or_load(room, now) else { return };
        let item = QueuedInput::new(InputKind::Withdraw { destroy }, now.mono);
        self.visit_and_mark_used(key, now, |hosted, cx| hosted.run_or_park(item, cx));
    }

    /// Loads a room even though no input waits for it. The caller uses this for a room that has occupants, for example.
    pub(crate) fn wake(&mut self, room: BareJid, now: Now) {
        let Some(key) = self.find_or_load(room, now) else { return };
        self.visit_and_mark_used(key, now, |hosted, _| hosted.pinned = true);
    }

    /// Passes a new site configuration to all rooms.
    pub(crate) fn set_site(&mut self, site: &Arc<Site>, now: Now) {
        self.shared.site = site.clone();
        self.for_each_room(now, |hosted, cx| hosted.handle_site_change(site.clone(), cx));
    }

    /// Records whether a remote domain is reachable, and notifies the rooms that use it.
    pub(crate) fn set_path_state(&mut self, remote: &str, state: PathState, now: Now) {
        self.shared.set_path_state(remote, state);
        self.for_each_room(now, |hosted, cx| hosted.handle_path_change(remote, state, cx));
    }

    /// Resends a room's log entries to a domain. `after` is the position of the last entry whose delivery is confirmed.
    pub(crate) fn replay(&mut self, room: BareJid, remote: Box<str>, after: Seq, now: Now) {
        let Some(key) = self.find_or_load(room, now) else { return };
        self.visit_and_mark_used(key, now, |hosted, cx| hosted.request_replay(remote, after, cx));
    }

    /// Clears the store's record that some of the room's log entries may not have reached the domain `remote`. Call
    /// this after the domain has received them.
    pub(crate) fn mark_delivered(&mut self, room: &BareJid, remote: Box<str>, now: Now) {
        let Some(&key) = self.keys_by_jid.get(room) else { return };
        self.visit_and_mark_used(key, now, |hosted, cx| hosted.mark_delivered(remote, cx));
    }

    /// Responds to [`Out::AuthorizeCreation`], with the new room's identity and configuration or with the error text
    /// for the user.
    pub(crate) fn decide_creation(
        &mut self,
        room: &BareJid,
        by: &BareJid,
        decision: Result<NewRoom, String>,
        now: Now,
    ) {
        let Some(&key) = self.keys_by_jid.get(room) else { return };
        self.visit_and_mark_used(key, now, |hosted, cx| hosted.handle_creation_decision(by, decision, cx));
    }

    /// Handles the result of an [`Out::Read`] that loads a room.
    ///
    /// `rows` is `None` if the room does not exist. `declared` comes from the room's FederatedRoom object, and may be
    /// newer than the rows. If the room does not exist and an input is waiting, the room is created from `declared`.
    /// `tombstone` is the record of a room that was destroyed at this address.
    pub(crate) fn handle_loaded(
        &mut self,
        read: ReadId,
        rows: Option<Box<RoomRows>>,
        declared: Option<NewRoom>,
        tombstone: Option<Box<Tombstone>>,
        now: Now,
    ) {
        let Some(key) = self.shared.reads.remove(&read) else { return };
        self.visit_and_mark_used(key, now, |hosted, cx| hosted.handle_loaded(read, rows, declared, tombstone, cx));
    }

    /// Handles the result of any other [`Out::Read`], or the error of any read. Failed reads are retried.
    pub(crate) fn handle_read_result(&mut self, read: ReadId, result: Result<QueryResult, String>, now: Now) {
        let Some(&key) = self.shared.reads.get(&read) else { return };
        self.visit_and_mark_used(key, now, |hosted, cx| hosted.handle_read_result(read, result, cx));
    }

    /// Handles the result of an [`Out::Write`].
    ///
    /// If the store rejects the write because the shard has a newer owner, the host drops the shard as in
    /// [`Self::lose_shards`], and emits [`Out::StaleEpoch`]. None of the shard's pending writes was committed, so even
    /// the stanzas that its rooms have processed had no effect. All its pending stanzas that arrived directly, not
    /// through another node, are returned as [`Out::Unhandled`].
    pub(crate) fn handle_completion(&mut self, completion: Completion, now: Now) {
        match completion {
            Completion::Done { write_id, batch, .. } => {
                let Some(key) = self.shared.writes.remove(&write_id) else { return };
                self.visit_and_mark_used(key, now, |hosted, cx| hosted.handle_commit(write_id, batch, cx));
            }
            Completion::Failed { write_id, reason } => {
                let Some(key) = self.shared.writes.remove(&write_id) else { return };
                self.visit_and_mark_used(key, now, |hosted, cx| {
                    refuse::interrupted_queries(hosted, refuse::store_failure(&reason), cx.out);
                    hosted.handle_write_failure(write_id, &reason, cx);
                });
            }
            Completion::StaleEpoch { write_id } => {
                let hosted = self.shared.writes.get(&write_id).and_then(|key| self.rooms.get(key));
                let Some(shard) = hosted.map(|hosted| hosted.shard) else { return };
                self.out.push_back(Out::StaleEpoch(shard));
                self.drop_shards(&[shard].into(), true);
            }
            Completion::Fenced => self.fence(),
        }
    }

    /// Prepares for the node to stop: handles or refuses the stanzas deferred by back-pressure, announces the stop to the
    /// sites that watch this one, and writes all buffered rows.
    pub(crate) fn flush(&mut self, now: Now) {
        self.for_each_room(now, |hosted, cx| {
            hosted.flush_deferred(cx);
            if hosted.accepts_input() && hosted.room().is_some_and(|room| room.config().expects_heartbeat()) {
                hosted.run(QueuedInput::new(InputKind::Stopping, now.mono), cx);
            }
            hosted.flush(cx);
        });
    }

    /// Runs the expired timers. Then processes the stanzas that back-pressure has deferred, until the limit on unsent
    /// output is reached again.
    pub(crate) fn tick(&mut self, now: Now) {
        for key in self.deadlines.due(now.mono) {
            self.visit(key, now, |hosted, cx| {
                hosted.tick(cx);
                hosted.update_idle_timer(cx.now.mono);
            });
        }
        while self.can_resume()
            && let Some(key) = self.waiting.pop_ready()
        {
            self.visit_and_mark_used(key, now, HostedRoom::resume_next);
        }
    }

    fn can_resume(&self) -> bool {
        self.waiting.any_ready() && self.shared.window.is_open(OutputSize::default())
    }

    /// When [`Self::tick`] is due, in monotonic time.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let rooms = if self.can_resume() { Some(Duration::ZERO) } else { self.deadlines.first() };
        rooms.into_iter().chain(self.recoveries.deadline()).min()
    }

    /// Reports the transport's backlog, which decides whether deferred stanzas may resume. Call this after the
    /// transport has written output or has been given more.
    ///
    /// `written` is the number of bytes written since the last call. `queued` is the number of bytes that wait for a
    /// connection shared by all domains. `congested` lists the domains whose own queue is too long. This may change
    /// [`Self::next_deadline`].
    pub(crate) fn output_drained<'a>(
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
    pub(crate) fn unreleased_bytes(&self) -> usize {
        self.shared.window.unreleased.total
    }

    /// Bytes of the stanzas that rooms have postponed. A stanza is postponed while too much output is unsent, or while
    /// its client waits for the response to a join.
    pub(crate) fn deferred_bytes(&self) -> usize {
        self.shared.deferred_bytes
    }

    /// Approximate bytes of uncommitted input. The node stops reading from the network while this is too high.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Approximate total bytes that all rooms have sent to users. The counter wraps around.
    pub(crate) fn sent_bytes(&self) -> usize {
        self.shared.sent_bytes
    }

    pub(crate) fn capacity(&self) -> &Capacity {
        &self.shared.capacity
    }

    pub(crate) fn capacity_mut(&mut self) -> &mut Capacity {
        &mut self.shared.capacity
    }

    /// The shards that this node owns, with their epochs.
    pub(crate) fn epochs(&self) -> &Epochs {
        &self.shared.epochs
    }

    /// Whether this node owns a shard.
    pub(crate) fn owns(&self, shard: Shard) -> bool {
        self.shared.epochs.of(shard).is_some()
    }

    /// Whether a room is loaded or being loaded.
    pub(crate) fn contains(&self, room: &BareJid) -> bool {
        self.keys_by_jid.contains_key(room)
    }

    /// A loaded room. Its state may include uncommitted changes.
    pub(crate) fn room(&self, room: &BareJid) -> Option<&Room> {
        self.rooms.get(self.keys_by_jid.get(room)?)?.room()
    }

    /// All loaded rooms. Their state may include uncommitted changes.
    pub(crate) fn rooms(&self) -> impl Iterator<Item = &Room> {
        self.rooms.values().filter_map(|hosted| hosted.room())
    }

    fn fence(&mut self) {
        if !std::mem::replace(&mut self.fenced, true) {
            self.out.push_back(Out::Fenced);
        }
        self.keys_by_jid.clear();
        self.rooms.clear();
        self.deadlines.clear();
        self.waiting = WaitingRooms::default();
        self.queued_bytes = 0;
    }

    /// Returns the key of the room at this address, and starts loading the room if necessary. Returns `None` if this
    /// node does not own the room's shard, or if the store no longer accepts this node's writes (`fenced`).
    fn find_or_load(&mut self, room: BareJid, now: Now) -> Option<RoomKey> {
        if let Some(key) = self.keys_by_jid.get(&room) {
            return Some(*key);
        }
        let shard = Shard::of(&room);
        let epoch = self.shared.epochs.of(shard).filter(|_| !self.fenced)?;
        self.last_key += 1;
        let key = RoomKey(self.last_key);
        let cx = &mut Cx { shared: &mut self.shared, now, out: &mut self.out };
        self.rooms.insert(key, Box::new(HostedRoom::new(key, room.clone(), (shard, epoch), cx)));
        self.keys_by_jid.insert(room, key);
        Some(key)
    }

    /// Runs `f` on all hosted rooms, in the order in which the host added them. Site-wide events use this, and they do
    /// not count as activity, so the rooms' idle timers are not restarted.
    fn for_each_room(&mut self, now: Now, f: impl Fn(&mut HostedRoom, &mut Cx<'_>)) {
        let keys: Vec<RoomKey> = self.rooms.keys().copied().collect();
        for key in keys {
            self.visit(key, now, |hosted, cx| {
                f(hosted, cx);
                hosted.update_idle_timer(cx.now.mono);
            });
        }
    }

    /// Passes the outcome of a page to its room. A room that misses the report requests the page again.
    pub(crate) fn report_page(&mut self, room: &BareJid, report: warren_room::Input, now: Now) {
        let Some(&key) = self.keys_by_jid.get(room) else { return };
        self.visit(key, now, |hosted, cx| {
            if hosted.accepts_input() {
                hosted.feed_room(report, None, cx);
                hosted.update_idle_timer(cx.now.mono);
            }
        });
    }

    /// Runs `f` on a hosted room and restarts its idle timer.
    fn visit_and_mark_used(&mut self, key: RoomKey, now: Now, f: impl FnOnce(&mut HostedRoom, &mut Cx<'_>)) {
        self.visit(key, now, |hosted, cx| {
            f(hosted, cx);
            hosted.mark_used(cx.now.mono);
        });
    }

    /// Runs `f` on a hosted room, and then updates the host's counters, deadlines and queues for that room.
    fn visit(&mut self, key: RoomKey, now: Now, f: impl FnOnce(&mut HostedRoom, &mut Cx<'_>)) {
        let Some(hosted) = self.rooms.get_mut(&key) else { return };
        let _span = tracing::debug_span!("room", room = %hosted.jid).entered();
        let (bytes, was_idle) = (hosted.bytes(), hosted.is_idle_timer_running());
        self.shared.deferred_bytes -= hosted.deferred.bytes();
        self.shared.window.unreleased -= hosted.barrier.output();
        let cx = &mut Cx { shared: &mut self.shared, now, out: &mut self.out };
        f(hosted, cx);
        if !hosted.deferred.is_empty() {
            hosted.resume_after_joins(cx);
        }
        if hosted.frozen {
            hosted.flush(cx);
            hosted.update_freeze_progress(cx);
        }
        self.queued_bytes = self.queued_bytes - bytes + hosted.bytes();
        self.shared.deferred_bytes += hosted.deferred.bytes();
        self.shared.window.unreleased += hosted.barrier.output();
        if hosted.deferred.is_empty() {
            self.waiting.remove(key);
        } else {
            self.waiting.insert(key, hosted.can_resume(&self.shared));
        }
        let gone = matches!(hosted.state, State::Gone);
        self.shared.idle_rooms =
            self.shared.idle_rooms - usize::from(was_idle) + usize::from(hosted.is_idle_timer_running() && !gone);
        let due = if gone { None } else { hosted.deadline(&self.shared) };
        self.deadlines.set(key, hosted.timer, due);
        hosted.timer = due;
        if gone {
            tracing::debug!("unloaded the room");
            self.keys_by_jid.remove(&hosted.jid);
            self.rooms.remove(&key);
        }
        self.advance_comparisons();
    }
}
