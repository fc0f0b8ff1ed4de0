//! The host's state for one room, with input dispatch and timers. Loading and unloading are in `lifecycle`, and the
//! handling of the room's effects is in `effects`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::{Batch, Epoch, Now, Query, QueryResult, Routed, Row, Seq, Shard, WriteId};
use warren_room::store_tools::open_archive_queries;
use warren_room::{Input, ReadId, Room};
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::PathState;

use crate::host::barrier::{Barrier, Entry};
use crate::host::dedup::Dedup;
use crate::host::deferred::Deferred;
use crate::host::io::{Out, Settings};
use crate::host::lazy::{Lazy, LazyRow};
use crate::host::parked::Parked;
use crate::host::queued_input::{InputKind, QueuedInput};
use crate::host::shared::Shared;
use crate::host::{command, refuse};

/// Delay before a failed read or load is retried.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Delay before the next tick of a room that is still due right after a tick. It prevents a busy loop.
const MIN_TICK_INTERVAL: Duration = Duration::from_millis(10);

/// Identifies a hosted room. Keys are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RoomKey(pub u64);

/// The lifecycle state of a hosted room.
#[derive(Debug)]
pub(super) enum State {
    /// The room is being read from the store.
    Loading(ReadId),
    /// The room does not exist. The first waiting input is a join that would create it, and the node has yet to decide
    /// whether that is allowed.
    AwaitingCreation,
    /// Loading is retried at this time.
    Backoff(Duration),
    /// The room's shard is frozen for a handover to another node. The room is loaded only if that handover is
    /// cancelled.
    AwaitingThaw,
    /// The room is loaded and accepts input.
    Live(Box<Room>),
    /// The room was destroyed, and waits for its last write to commit.
    Closing(Box<Room>),
    /// A write failed, so the room's in-memory state was discarded. The room is reloaded after all its pending writes
    /// have completed, because only then is the stored state final.
    Failing {
        /// Whether to wait for [`RETRY_DELAY`] before reloading, because the failure has repeated.
        backoff: bool,
    },
    /// The host removes this entry as soon as the current call for the room returns.
    Gone,
}

/// The context that the host passes to a hosted room's methods.
pub(super) struct Cx<'a> {
    pub shared: &'a mut Shared,
    pub now: Now,
    pub out: &'a mut VecDeque<Out>,
}

/// A store query that the room is waiting for.
#[derive(Debug)]
pub(super) struct PendingRead {
    /// The id that the room gave this read, as opposed to the host-wide id.
    pub room_read: ReadId,
    pub query: Query,
    /// Whether a user's request, such as an archive query, is waiting for the result. A handover waits for such a read,
    /// because the next owner would not know of the request.
    pub serves_user: bool,
    /// When to retry the query.
    pub retry_at: Option<Duration>,
}

/// A request to resend the room's log entries to a domain that has not confirmed them. It is kept until the resending
/// has finished.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    pub after: Seq,
    /// Whether the replay was passed to the loaded room. A reload resets this.
    pub started: bool,
    /// Distinguishes this replay from earlier ones for the same domain.
    pub id: u64,
}

#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
#[derive(Debug)]
pub(super) struct HostedRoom {
    pub key: RoomKey,
    pub jid: BareJid,
    pub shard: Shard,
    /// The shard's ownership epoch, with which the store rejects the writes of a former owner. It is constant for the
    /// lifetime of this entry.
    pub epoch: Epoch,
    /// The shard is frozen for a handover, so the room processes no input or timers.
    pub frozen: bool,
    /// Until this time, a frozen room continues the store reads for its users' requests.
    pub serves_users_until: Duration,
    pub state: State,
    /// The record left by a destroyed room at this address, if the last load found one.
    pub tombstone: Option<Box<warren_model::rows::Tombstone>>,
    pub barrier: Barrier,
    pub parked: Parked,
    pub deferred: Deferred,
    pub dedup: Dedup,
    pub lazy: Lazy,
    /// The writes that have not completed, in order. Each is kept with its low-priority (lazy) rows, so that those rows
    /// can be written again if the write fails.
    pub pending_writes: VecDeque<(WriteId, Vec<LazyRow>)>,
    /// The low-priority (lazy) rows of failed writes. They return to `lazy` after all pending writes have completed.
    pub unwritten: Vec<LazyRow>,
    /// The remote domains that were last reported to the room as suspect or unreachable, with that state.
    pub reported_paths: BTreeMap<Box<str>, PathState>,
    /// When a stanza of each peer was last dropped for lack of space in the store.
    pub waiting_peers: BTreeMap<Box<str>, Duration>,
    pub replays: BTreeMap<Box<str>, Replay>,
    pub next_replay: u64,
    pub reads: BTreeMap<ReadId, PendingRead>,
    /// Whether no write has been submitted since the room was loaded or created. After a failed write, the store
    /// rejects the room's further writes until one carries this flag.
    pub fresh: bool,
    /// If set, a failed load is retried even if no input is waiting for the room.
    pub pinned: bool,
    /// Storing the configuration from the room's FederatedRoom object has failed, so reloads do not apply it again.
    pub declaration_failed: bool,
    /// The number of write failures since the last successful write.
    pub failures: u32,
    /// When the room's next timer expires, as computed after its last input. It is cached because computing it scans
    /// much of the room's state.
    pub room_due: Option<Duration>,
    /// This room's current entry in the host's deadline queue.
    pub timer: Option<Duration>,
    not_before: Duration,
    idle_since: Option<Duration>,
}

impl HostedRoom {
    /// Starts loading a room. If its shard is frozen for a handover, loading waits until that handover is cancelled.
    pub(super) fn new(key: RoomKey, jid: BareJid, (shard, epoch): (Shard, Epoch), cx: &mut Cx<'_>) -> Self {
        let mut hosted = Self {
            key,
            jid,
            shard,
            epoch,
            frozen: cx.shared.frozen.contains_key(&shard),
            serves_users_until: Duration::ZERO,
            state: State::AwaitingThaw,
            tombstone: None,
            barrier: Barrier::default(),
            parked: Parked::default(),
            deferred: Deferred::default(),
            dedup: Dedup::default(),
            lazy: Lazy::default(),
            pending_writes: VecDeque::new(),
            unwritten: Vec::new(),
            reported_paths: BTreeMap::new(),
            waiting_peers: BTreeMap::new(),
            replays: BTreeMap::new(),
            next_replay: 0,
            reads: BTreeMap::new(),
            fresh: true,
            pinned: false,
            declaration_failed: false,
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

    pub(super) fn room(&self) -> Option<&Room> {
        match &self.state {
            State::Live(room) | State::Closing(room) => Some(room),
            _ => None,
        }
    }

    /// Bytes of uncommitted input.
    pub(super) fn bytes(&self) -> usize {
        self.barrier.bytes() + self.parked.bytes()
    }

    /// Accepts a stanza, or rejects it if the room's queue is full.
    pub(super) fn handle_stanza(&mut self, stanza: Arc<Stanza>, routed: Option<Routed>, cx: &mut Cx<'_>) {
        if routed.is_some_and(|routed| !self.dedup.record(routed)) {
            // The forwarding node has resent this stanza, and only needs an acknowledgement. The placeholder for that
            // acknowledgement bypasses the queue limit, because it is small and that node resends only a bounded number
            // of stanzas.
            return self.run_or_park(QueuedInput::routed(InputKind::Duplicate, routed, cx.now.mono), cx);
        }
        let item = QueuedInput::routed(InputKind::Stanza(stanza), routed, cx.now.mono);
        let waiting = self.barrier.stanzas() + self.parked.stanzas();
        let limit = cx.shared.settings.max_queued_stanzas * if item.is_leave() { 2 } else { 1 };
        if waiting >= limit {
            self.refuse(&item, refuse::queue_full, cx.out);
        } else if !self.accepts_input() {
            self.parked.push(item);
        } else if let Some(item) = self.triage(item, cx) {
            self.run_stanza(item, cx);
        }
    }

    /// Rejects the requests that have waited too long for the room to accept input.
    pub(super) fn expire_parked(&mut self, cx: &mut Cx<'_>) {
        for item in self.parked.expire(cx.now.mono, cx.shared.settings.park_timeout) {
            self.refuse(&item, refuse::parked_too_long, cx.out);
            command::fail(&item, || command::timed_out(&self.jid), cx.out);
        }
    }

    /// Processes an input now if the room accepts input. Otherwise queues (parks) it until the room does.
    pub(super) fn run_or_park(&mut self, item: QueuedInput, cx: &mut Cx<'_>) {
        if self.accepts_input() {
            self.run(item, cx);
        } else {
            self.parked.push(item);
        }
    }

    /// Whether inputs are processed at once: the room is loaded, and its shard is not frozen for a handover.
    pub(super) fn accepts_input(&self) -> bool {
        matches!(self.state, State::Live(_)) && !self.frozen
    }

    /// Processes the inputs that were queued while the room was unavailable, for as long as the room accepts input.
    pub(super) fn run_parked(&mut self, cx: &mut Cx<'_>) {
        while self.accepts_input() {
            let Some(item) = self.parked.pop() else { break };
            self.run(item, cx);
        }
    }

    /// Reports a change in the reachability of the domain `remote` to the room. It is reported only if the room uses
    /// that domain, or was last told that the domain is suspect or unreachable.
    pub(super) fn handle_path_change(&mut self, remote: &str, state: PathState, cx: &mut Cx<'_>) {
        if self.accepts_input() && self.uses_path(remote) {
            self.report_path(remote, state, cx);
        }
    }

    pub(super) fn uses_path(&self, remote: &str) -> bool {
        self.reported_paths.contains_key(remote)
            || self.room().is_some_and(|room| room.remote_domains().any(|known| known == remote))
    }

    pub(super) fn report_path(&mut self, remote: &str, state: PathState, cx: &mut Cx<'_>) {
        if state == PathState::Up {
            self.reported_paths.remove(remote);
        } else {
            self.reported_paths.insert(remote.into(), state);
        }
        self.feed_room(Input::Path { remote: remote.into(), state }, None, cx);
    }

    /// Starts a replay, which resends the room's log entries after position `after` to the domain `remote`. It replaces
    /// any earlier replay to that domain. The caller does not repeat its request, so the host restarts the replay if
    /// the room is reloaded.
    pub(super) fn request_replay(&mut self, remote: Box<str>, after: Seq, cx: &mut Cx<'_>) {
        if matches!(self.state, State::AwaitingCreation) {
            // The room to be replayed no longer exists. A room that is created at this address is a different one.
            return cx.out.push_back(Out::Absent(self.jid.clone()));
        }
        self.next_replay += 1;
        self.replays.insert(remote, Replay { after, started: false, id: self.next_replay });
        self.start_replays(cx);
    }

    /// Tells the room to start each requested replay (a resending of unconfirmed log entries) that it has not started
    /// yet.
    pub(super) fn start_replays(&mut self, cx: &mut Cx<'_>) {
        if !self.accepts_input() {
            return;
        }
        let mut started = Vec::new();
        for (remote, replay) in self.replays.iter_mut().filter(|(_, replay)| !replay.started) {
            replay.started = true;
            started.push((remote.clone(), replay.after));
        }
        for (remote, after) in started {
            self.feed_room(Input::Replay { remote, after }, None, cx);
        }
    }

    /// Clears the store's record that some log entries may not have reached the domain `remote`. No output waits for
    /// this write. If the write is lost, the domain merely receives those entries again.
    pub(super) fn mark_delivered(&mut self, remote: Box<str>, cx: &Cx<'_>) {
        if self.accepts_input() {
            self.lazy.put(Row::Delivered(remote), cx.now.mono);
        }
    }

    /// Handles the result of a query, or the failure of a load.
    pub(super) fn handle_read_result(&mut self, read: ReadId, answer: Result<QueryResult, String>, cx: &mut Cx<'_>) {
        if matches!(self.state, State::Loading(load) if load == read) {
            cx.shared.reads.remove(&read);
            return self.handle_load_failure(cx);
        }
        let serves_user = self.reads.get(&read).is_some_and(|pending| pending.serves_user);
        match answer {
            // The room's shard is frozen for a handover, so the room only completes its users' requests. The query is
            // repeated if the handover is cancelled.
            Ok(_) if self.frozen && !(serves_user && cx.now.mono < self.serves_users_until) => {
                self.schedule_read_retry(read, cx.now.mono);
            }
            Ok(answer) => {
                cx.shared.reads.remove(&read);
                if let Some(pending) = self.reads.remove(&read) {
                    if self.reads.is_empty() {
                        // An emptied map retains its root node.
                        self.reads = BTreeMap::new();
                    }
                    let archive_query = self.room().and_then(|room| {
                        let (_, query) =
                            open_archive_queries(room).find(|(read, _)| *read == Some(pending.room_read))?;
                        Some(Box::new(query.clone()))
                    });
                    let entry = Entry { serves_user, archive_query, ..Entry::default() };
                    self.feed_entry(Input::Answer { read: pending.room_read, answer }, entry, cx);
                }
            }
            Err(_) => self.schedule_read_retry(read, cx.now.mono + RETRY_DELAY),
        }
    }

    fn schedule_read_retry(&mut self, read: ReadId, at: Duration) {
        if let Some(pending) = self.reads.get_mut(&read) {
            pending.retry_at = Some(at);
        }
    }

    /// Handles a committed write.
    pub(super) fn handle_commit(&mut self, write_id: WriteId, at: Batch, cx: &mut Cx<'_>) {
        self.take_pending_write(write_id);
        if self.pending_writes.is_empty() {
            self.pending_writes.shrink_to(1);
        }
        self.barrier.mark_committed(write_id, at);
        self.failures = 0;
        match self.state {
            State::Failing { .. } => self.reload_if_writes_completed(cx),
            _ => self.release(cx),
        }
    }

    /// Removes a completed write from the pending ones, and returns the lazy rows (rows that no output waits for) that
    /// it included.
    pub(super) fn take_pending_write(&mut self, write_id: WriteId) -> Option<Vec<LazyRow>> {
        let at = self.pending_writes.binary_search_by_key(&write_id, |(write_id, _)| *write_id).ok()?;
        self.pending_writes.remove(at).map(|(_, lazy)| lazy)
    }

    /// Runs the timers that have expired.
    pub(super) fn tick(&mut self, cx: &mut Cx<'_>) {
        let (now, settings) = (cx.now.mono, cx.shared.settings);
        self.expire_parked(cx);
        if matches!(self.state, State::Backoff(until) if until <= now) {
            self.load(cx);
        }
        if self.frozen {
            return;
        }
        if self.room_deadline().is_some_and(|at| at <= now) {
            self.feed_room(Input::Tick, None, cx);
            let due = self.room_deadline().is_some_and(|at| at <= now);
            self.not_before = if due { now + MIN_TICK_INTERVAL } else { Duration::ZERO };
        }
        if self.lazy_deadline(&settings).is_some_and(|at| at <= now) {
            self.submit(Vec::new(), None, cx);
        }
        for (read, pending) in &mut self.reads {
            if pending.retry_at.take_if(|at| *at <= now).is_some() {
                cx.out.push_back(Out::Read { read: *read, query: pending.query.clone() });
            }
        }
        if self.is_idle() && self.idle_since.is_some_and(|since| since + cx.shared.idle_timeout() <= now) {
            self.state = State::Gone;
        }
    }

    /// Restarts the idle timer after activity.
    pub(super) fn mark_used(&mut self, now: Duration) {
        self.idle_since = self.is_idle().then_some(now);
    }

    /// Writes the buffered low-priority (lazy) rows now, instead of after their usual delay.
    pub(super) fn flush(&mut self, cx: &mut Cx<'_>) {
        if matches!(self.state, State::Live(_)) && !self.lazy.is_empty() {
            self.submit(Vec::new(), None, cx);
        }
    }

    /// Starts or stops the idle timer as needed, without restarting it if it is running.
    pub(super) fn update_idle_timer(&mut self, now: Duration) {
        self.idle_since = self.is_idle().then(|| self.idle_since.unwrap_or(now));
    }

    /// Whether the room will be unloaded unless it is used again.
    pub(super) fn is_idle_timer_running(&self) -> bool {
        self.idle_since.is_some()
    }

    /// When [`HostedRoom::tick`] is due.
    pub(super) fn deadline(&self, shared: &Shared) -> Option<Duration> {
        let settings = &shared.settings;
        let parking = !self.accepts_input();
        let retry_at = match self.state {
            State::Backoff(until) => Some(until),
            _ => None,
        };
        [
            self.room_deadline(),
            self.lazy_deadline(settings),
            self.parked.deadline(settings.park_timeout).filter(|_| parking),
            retry_at,
            self.reads.values().filter_map(|pending| pending.retry_at).min().filter(|_| !self.frozen),
            self.idle_since.map(|since| since + shared.idle_timeout()),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn room_deadline(&self) -> Option<Duration> {
        self.room_due.filter(|_| self.accepts_input()).map(|at| at.max(self.not_before))
    }

    /// When the buffered low-priority (lazy) rows must be written to the store. Returns `None` while the room is being
    /// reloaded.
    fn lazy_deadline(&self, settings: &Settings) -> Option<Duration> {
        matches!(self.state, State::Live(_)).then(|| self.lazy.deadline(settings.lazy_write_delay)).flatten()
    }

    fn is_idle(&self) -> bool {
        let State::Live(room) = &self.state else { return false };
        !self.frozen
            && self.barrier.is_empty()
            && self.deferred.is_empty()
            && self.pending_writes.is_empty()
            && self.lazy.is_empty()
            && self.reads.is_empty()
            && self.replays.is_empty()
            && room.is_idle()
    }
}
