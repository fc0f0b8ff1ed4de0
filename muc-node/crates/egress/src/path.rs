//! The state machine of one path, which is the route from this service to one remote domain.
//!
//! ```text
//!           output is queued             response
//!   Cold ───────────────────▶ Opening ───────────▶ Open ◀──────────────┐
//!    ▲      opening ping           │                │ idle: Cold        │ response
//!    │ link up, link down          │ timeout,       │ timeout,          │
//!    │                             ▼ bounce         │ bounce            │
//!   (all)                        Suspect ◀──────────┘ ──────────────────┤
//!                                  │ probe times out or bounces         │
//!                                  ▼                                    │
//!                                 Down ─────────────────────────────────┘
//! ```
//!
//! A ping *times out* after `suspect_after` without a response. It *bounces* if the response is a routing error. A
//! *probe* is a ping that tests whether a failed path works again.
//!
//! Room log entries are written only while the path is Open. Cold and Opening paths queue them. Suspect and Down paths
//! drop them, and record them as a *gap* to be resent later. The path to a domain that ignores pings opens without a
//! response: see [`crate::silence`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::{Path, RoomId};
use warren_xmpp::broadcast::{PathState, ReplayMark};

use crate::Event;
use crate::confirmation::{Chain, Interval, Row};
use crate::context::Context;
use crate::file_queue::FileQueue;
use crate::gaps::{Gaps, Stage};
use crate::group::Group;
use crate::lag::LagMonitor;
use crate::one_way::OneWayMonitor;
use crate::peer::PeerLink;
use crate::queue::{Item, Queue, Size};
use crate::silence::Silence;
use crate::watermark::Watermark;

/// The minimum interval between pings that are triggered by error stanzas. It is needed because any user can send such
/// errors.
pub(crate) const MIN_VERIFICATION_INTERVAL: Duration = Duration::from_millis(100);

/// How long to wait before repeating the first ping to a domain. The interval doubles with each retry. Retries are
/// needed because, in a cluster, the response may arrive at another node that cannot forward it to this one.
const OPENING_PING_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long to remember the undelivered log entries for an unreachable domain that has no occupants left. If the domain
/// returns within this time, users who were removed from a room during the outage still learn of their removal.
const GAP_RETENTION: Duration = Duration::from_hours(24);

/// The internal state of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Reachability is unknown, and no ping has been sent.
    Cold,
    /// The first ping, which tests whether the domain is reachable, is due or awaits its response.
    Opening {
        /// When the path entered this phase.
        since: Duration,
    },
    /// The domain responds to pings, and room log entries are written to it.
    Open,
    /// A ping timed out or returned a routing error, the queue exceeded its memory budget, or this node has been
    /// disconnected from the XMPP network for `suspect_after`.
    Suspect {
        /// When the first ping in this phase was written.
        probed: Option<Duration>,
    },
    /// A further ping in the Suspect phase also timed out or returned a routing error.
    Down,
}

impl Phase {
    /// Whether the path is Suspect or Down. Room log entries are not queued for such a path, but resent after it
    /// recovers.
    pub(crate) fn is_unhealthy(self) -> bool {
        matches!(self, Self::Suspect { .. } | Self::Down)
    }
}

/// The state of the path to one remote domain: its output queue, recipients, outstanding pings, log entries to resend,
/// and timers.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Route {
    pub path: Path,
    /// The domain is that of the direct users: see [`crate::client_path`].
    pub is_direct: bool,
    pub phase: Phase,
    /// The state that was last reported to the rooms.
    pub reported: PathState,
    pub queue: Queue,
    pub files: FileQueue,
    pub groups: BTreeMap<RoomId, Group>,
    pub chain: Chain,
    pub gaps: Gaps,
    pub silence: Silence,
    pub lag: LagMonitor,
    pub one_way: OneWayMonitor,
    pub peer: PeerLink,
    /// Rooms whose occupants at this domain still need a ghost check, which tests whether their clients are connected.
    pub ghost_checks: BTreeSet<RoomId>,
    /// The number of the last store commit whose log entries are all confirmed as delivered to this domain. `None`
    /// while there is nothing to track.
    pub mark: Option<Watermark>,
    /// A ping is to be written at the next opportunity.
    pub ping_due: bool,
    /// The earliest time for an extra ping that tests whether the domain is still reachable. An error stanza that
    /// suggests an outage sets this field, and the next ping clears it.
    pub verify_at: Option<Duration>,
    /// A stanza came back with a routing error, and no ping has shown since that the domain is reachable. While this is
    /// set, XEP-0198 acknowledgements do not count as delivery.
    pub bounced: bool,
    /// The start time that the remote server reported for its multicast module (XEP-0033), or `None` if it has none.
    /// That module takes one stanza and copies it to all listed recipients.
    pub multicast: Option<u64>,
    pub last_ping: Option<Duration>,
    pub last_response: Duration,
    /// The times of the first and the latest write that the next ping has to confirm.
    pub unconfirmed_writes: (Duration, Duration),
    pub next_probe: Duration,
    pub probe_backoff: Duration,
    /// When an item was last queued or a ping response last received.
    pub last_used: Duration,
    /// The size of `queue` that is currently included in the total, `Table::size`. The `Table`, which schedules all
    /// paths, maintains this field and the ones below.
    pub accounted_size: Size,
    /// When `reported` last ceased to be Up.
    pub unreachable_since: Option<Duration>,
    pub in_ring: bool,
    pub in_ghost_check: bool,
    pub timer: Option<Duration>,
}

impl Route {
    pub(crate) fn new(path: Path, cx: &mut Context, now: Duration) -> Self {
        let mut new = Self {
            one_way: OneWayMonitor::new(cx.shared_latencies.get(&path.remote).copied()),
            peer: PeerLink::new(cx.peers.get(&path.remote).copied()),
            is_direct: cx.direct_domain.as_ref() == Some(&path.remote),
            path,
            phase: Phase::Cold,
            reported: PathState::Up,
            queue: Queue::default(),
            files: FileQueue::default(),
            groups: BTreeMap::new(),
            chain: Chain::default(),
            gaps: Gaps::default(),
            silence: Silence::default(),
            lag: LagMonitor::default(),
            ghost_checks: BTreeSet::new(),
            mark: None,
            ping_due: false,
            verify_at: None,
            bounced: false,
            multicast: None,
            last_ping: None,
            last_response: now,
            unconfirmed_writes: (now, now),
            next_probe: now,
            probe_backoff: cx.settings.probe_interval,
            last_used: now,
            accounted_size: Size::default(),
            unreachable_since: None,
            in_ring: false,
            in_ghost_check: false,
            timer: None,
        };
        if cx.link_lost && !new.is_direct {
            new.link_lost(cx);
        }
        new
    }

    /// Whether the path's transport can carry output.
    pub(crate) fn is_connected(&self, cx: &Context) -> bool {
        self.is_direct || cx.link_up
    }

    /// Whether chat or files are queued.
    pub(crate) fn has_queued(&self) -> bool {
        !self.queue.is_empty() || !self.files.is_empty()
    }

    // ---- Room output ----

    /// Records a new log entry that the room does not broadcast to this domain yet. The room is resending older entries
    /// there (a replay), and will send this one after them.
    pub(crate) fn defer(&mut self, cx: &mut Context, row: &Row) {
        let row = self.track_batch(row);
        if !self.gaps.defer(&row) {
            // No pending or running replay will send this entry, so request one.
            self.require_replay(cx, &row);
        }
    }

    /// Returns the log entry if it may be queued now. If the domain is unreachable, or the room must first resend older
    /// entries, records the entry to be resent later and returns `None`.
    pub(crate) fn admit(&mut self, row: &Row, now: Duration) -> Option<Row> {
        let row = self.track_batch(row);
        if !self.phase.is_unhealthy() && !self.gaps.awaits_replay(row.room) {
            return Some(row);
        }
        self.last_used = now;
        self.gaps.add_row(&row);
        None
    }

    /// Asks the room to resend its log from `row` or earlier. The room's queued entries are dropped, because it will
    /// resend them too, in order.
    fn require_replay(&mut self, cx: &mut Context, row: &Row) {
        self.gaps.add_row(row);
        self.drop_rows(cx, Gaps::awaits_replay);
        self.request_replays(cx);
    }

    /// Returns the copy of a log entry that egress tracks until delivery. `row.batch` is the store commit that wrote
    /// the entry, and `self.mark` holds the domain's watermark: the last commit that counts as delivered. An entry with
    /// a batch creates the watermark if there is none yet.
    fn track_batch(&mut self, row: &Row) -> Row {
        let mut row = row.clone();
        if let Some(batch) = row.batch {
            // An entry whose batch is at or below the reported watermark was delivered before, and is being resent.
            // Clear its batch, because the watermark must stay below every unconfirmed batch and cannot move back.
            row.batch = row.batch.filter(|_| batch > self.mark.get_or_insert_default().reported);
        }
        row
    }

    /// Queues an item whose output is `bytes` long, and enforces the path's memory budget.
    pub(crate) fn push(&mut self, cx: &mut Context, item: Item, bytes: usize, now: Duration) {
        // Apply a join, a leave or a room's removal at once if nothing is queued before it. It produces no output, and
        // must take effect even if nothing is ever written to this domain.
        if self.queue.is_empty() {
            match item {
                Item::Group { .. } | Item::Close(_) => return self.apply(item),
                _ => {}
            }
        }
        if item.is_transient() && self.phase.is_unhealthy() && !self.is_connected(cx) {
            cx.stats.transient_dropped += 1;
            return;
        }
        if self.phase == Phase::Open
            && !self.silence.is_active()
            && !self.peer.is_compact()
            && self.chain.is_idle()
            && self.queue.is_empty()
            && now.saturating_sub(self.last_used) > cx.settings.cold_after
        {
            self.set_phase(cx, Phase::Cold);
        }
        self.last_used = now;
        // Log entries that are being resent (a replay) are exempt from the memory budget, because the caller limits the
        // number of concurrent replays. Otherwise one page of a large room's log could exceed the budget, be dropped,
        // and be requested again forever.
        let replayed = item.row().is_some_and(|row| self.gaps.stage(row.room) == Some(Stage::Replaying));
        self.queue.push(item, if replayed { 0 } else { bytes });
        // This loop runs at most twice: the first overflow drops the log entries, and the second drops everything else.
        // An item that is alone in the queue is kept, because its room would only send it again.
        while self.queue.size().memory > cx.settings.path_budget && self.queue.len() > 1 {
            self.overflow(cx, now);
        }
    }

    /// Frees memory after a queue budget was exceeded. A healthy path becomes Suspect and drops its queued log entries,
    /// which the rooms resend later. A Suspect or Down path has no log entries queued, so it drops its unlogged stanzas
    /// instead. Those are lost.
    pub(crate) fn overflow(&mut self, cx: &mut Context, now: Duration) {
        cx.stats.overflows += 1;
        if self.phase.is_unhealthy() {
            self.clear(cx);
        } else {
            self.mark_suspect(cx, now);
        }
    }

    /// Handles the marker that a room sends before or after it resends log entries to this domain (a replay).
    pub(crate) fn handle_replay_mark(&mut self, cx: &mut Context, room: RoomId, mark: ReplayMark, now: Duration) {
        match mark {
            ReplayMark::Start => {
                self.gaps.started(room);
                // More entries may have gone missing since this replay was requested. If so, another replay is needed.
                self.request_replays(cx);
            }
            // Ignore the `End` marker of a replay that was interrupted. Also ignore a second `End`, which arrives if
            // the replay was requested twice.
            ReplayMark::End if self.gaps.stage(room) == Some(Stage::Replaying) && !self.has_queued_replay_end(room) => {
                self.push(cx, Item::ReplayEnd(room), 0, now);
            }
            ReplayMark::End => {}
        }
    }

    /// Whether the queue already holds the marker that ends this room's replay.
    fn has_queued_replay_end(&self, room: RoomId) -> bool {
        self.queue.iter().any(|item| matches!(item, Item::ReplayEnd(other) if *other == room))
    }

    // ---- Timers ----

    pub(crate) fn tick(&mut self, cx: &mut Context, now: Duration) {
        self.tick_silence(cx, now);
        self.tick_one_way(cx, now);
        self.queue.pace(|pacer| pacer.expire(now));
        let is_probe_due = now >= self.pace_ping(self.next_probe);
        match self.phase {
            Phase::Opening { since } if self.opening_deadline(cx, since).is_some_and(|timeout| now >= timeout) => {
                self.mark_suspect(cx, now);
            }
            Phase::Open if self.response_deadline(cx).is_some_and(|timeout| now >= timeout) => {
                self.mark_suspect(cx, now);
            }
            Phase::Open if self.next_ping(cx).is_some_and(|at| now >= at) => self.ping_due = true,
            Phase::Suspect { probed: Some(probed) } if now >= self.ping_timeout_at(cx, probed) => {
                self.mark_down(cx);
                self.ping_due |= now >= self.next_probe;
            }
            Phase::Opening { .. } | Phase::Suspect { .. } | Phase::Down if is_probe_due => {
                self.ping_due = true;
            }
            _ => {}
        }
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Duration> {
        if !self.is_connected(cx) {
            return None;
        }
        let ping = |at: Duration| (!self.ping_due).then_some(at);
        let probe = ping(self.pace_ping(self.next_probe));
        let first = match self.phase {
            Phase::Cold => [None, None],
            Phase::Opening { since } => [self.opening_deadline(cx, since), probe],
            Phase::Open => [self.response_deadline(cx), self.next_ping(cx).and_then(ping)],
            Phase::Suspect { probed } => [probed.map(|probed| self.ping_timeout_at(cx, probed)), probe],
            Phase::Down => [probe, None],
        };
        let others =
            [self.expires_at(cx), self.silence.deadline(cx), self.one_way_deadline(cx), self.queue.paused_until()];
        first.into_iter().chain(others).flatten().min()
    }

    /// When to ping a reachable domain if nothing more is written. There are three reasons to ping:
    ///
    /// - Output needs confirmation. The ping is due `ping_idle` after the last write.
    /// - An error stanza has suggested an outage. This ping waits until no other ping is outstanding. Egress tracks
    ///   only a limited number of pings, so a flood of errors could otherwise displace the pings that confirm delivery.
    /// - A federated site has not responded to the last ping.
    pub(crate) fn next_ping(&self, cx: &Context) -> Option<Duration> {
        if self.silence.is_active() {
            // The domain has never responded to a ping. At first, the cause may be an outage, so ping often to notice
            // when it ends. Once the domain is known to ignore pings, a ping can only reveal a routing error, so ping
            // rarely.
            let after = |interval| self.last_ping.unwrap_or_default() + interval;
            let routine = if self.silence.delivers_on_write() {
                self.chain.needs_ping().then(|| after(cx.settings.max_probe_interval))
            } else {
                Some(after(cx.settings.probe_interval))
            };
            let verification = self.verify_at.map(|_| after(cx.settings.timers.ping_interval));
            return routine.into_iter().chain(verification).min();
        }
        let idle = self.chain.needs_ping().then_some(self.unconfirmed_writes.1 + cx.settings.timers.ping_idle);
        let verification = self.verify_at.filter(|_| self.chain.oldest_ping_time().is_none());
        idle.into_iter().chain(verification).chain(self.repeat_ping_at()).min()
    }

    /// When the oldest outstanding ping times out. Every response restarts the timeout, because a server whose
    /// responses arrive late but steadily is slow, not dead. For example, Debian's Prosody reads only 30 kB/s.
    /// Pings to the direct users never time out, because one unreachable node must not interrupt the users of the others.
    fn response_deadline(&self, cx: &Context) -> Option<Duration> {
        let oldest = self.chain.oldest_ping_time().filter(|_| !self.is_direct && !self.silence.is_active());
        oldest.map(|sent| self.ping_timeout_at(cx, sent.max(self.last_response)))
    }

    /// When to discard all state for this remote domain, or `None` while it is still in use.
    pub(crate) fn expires_at(&self, cx: &Context) -> Option<Duration> {
        // Removing a path reports it as Up. The quiet rooms of a slow link send nothing during an outage, and would
        // take that report for its end.
        let awaits_peer = self.phase == Phase::Down && self.peer.is_paced() && !self.peer.is_on_demand();
        let is_unused = self.groups.is_empty()
            && !self.peer.is_compact()
            && !awaits_peer
            && (self.gaps.is_empty() || self.phase == Phase::Down)
            && !self.has_queued()
            && (self.phase.is_unhealthy() || self.silence.is_active() || self.chain.is_idle());
        // A one-way domain is pinged until it responds, even if its rooms have moved to another node. Its outage would
        // otherwise seem to have ended.
        let is_settled = self.gaps.is_empty() && self.one_way.incident().is_none();
        let retention = if is_settled { cx.settings.cold_after } else { GAP_RETENTION };
        is_unused.then_some(self.last_used + retention)
    }

    // ---- Phase transitions ----

    /// Sends the first ping on a Cold path if there is a reason to: output is queued, log entries must be resent, or
    /// the rooms or their occupants have not yet learnt that an outage is over.
    pub(crate) fn open_if_needed(&mut self, cx: &mut Context, now: Duration) {
        let recovering = self.reported != PathState::Up || self.one_way.is_recovering();
        let needed = self.has_queued() || recovering || self.gaps.any_due();
        if self.phase == Phase::Cold && self.is_connected(cx) && needed {
            self.open(cx, now);
        }
    }

    /// Enters the Opening phase and schedules the opening ping.
    pub(crate) fn open(&mut self, cx: &mut Context, now: Duration) {
        self.set_phase(cx, Phase::Opening { since: now });
        self.probe_backoff = OPENING_PING_RETRY_INTERVAL;
        self.ping_due = true;
    }

    pub(crate) fn mark_suspect(&mut self, cx: &mut Context, now: Duration) {
        if self.silence.is_active() {
            self.interrupt_silence();
        }
        self.set_phase(cx, Phase::Suspect { probed: None });
        self.report(cx, PathState::Suspect);
        self.probe_backoff = cx.settings.probe_interval;
        self.next_probe = Duration::MAX;
        self.drop_rows(cx, |_, _| true);
        self.gaps.interrupt();
        self.probe_soon(cx, now);
    }

    pub(crate) fn mark_down(&mut self, cx: &mut Context) {
        self.set_phase(cx, Phase::Down);
        self.break_chain(cx);
        self.report(cx, PathState::Down);
    }

    /// Returns the path to Cold after its connection was lost or replaced. Queued and unconfirmed log entries are
    /// recorded to be resent. `reported` is unchanged, so that rooms do not notice a short reconnect.
    pub(crate) fn reset(&mut self, cx: &mut Context) {
        self.interrupt_silence();
        self.clear(cx);
        self.break_chain(cx);
        self.gaps.interrupt();
        self.ping_due = false;
        self.multicast = None;
        self.set_phase(cx, Phase::Cold);
    }

    /// Handles the end of an S2S stream to or from this domain, after which the outstanding pings may never get a
    /// response.
    pub(crate) fn responses_lost(&mut self, cx: &mut Context) {
        if self.phase == Phase::Open && !self.bounced && self.multicast.is_none() {
            self.chain.trust_acknowledgements();
        }
        if matches!(self.phase, Phase::Opening { .. } | Phase::Open) {
            self.reset(cx);
        }
        self.chain.stream_ended();
    }

    /// Reports the path as Suspect, because this node has been disconnected from the XMPP network for `suspect_after`.
    pub(crate) fn link_lost(&mut self, cx: &mut Context) {
        self.clear(cx);
        self.gaps.interrupt();
        self.set_phase(cx, Phase::Suspect { probed: None });
        self.report(cx, PathState::Suspect);
    }

    /// Gives up on all outstanding pings. The log entries that they would have confirmed will be resent.
    pub(crate) fn break_chain(&mut self, cx: &mut Context) {
        let lost = self.chain.abandon();
        cx.stats.chain_breaks += u64::from(!lost.is_empty());
        self.record_loss(lost);
    }

    /// Schedules the output in `lost` to be sent again, because no ping can confirm it any more. This applies to room
    /// log entries, and to ghost checks, which test whether a client is still connected.
    pub(crate) fn record_loss(&mut self, mut lost: Interval) {
        for room in std::mem::take(&mut lost.ghost_checked) {
            // `lost` names only the room, and not the occupants that were checked, so check all of them again.
            if let Some(group) = self.groups.get_mut(&room) {
                group.mark_all();
                self.ghost_checks.insert(room);
            }
        }
        self.gaps.record_loss(lost);
    }

    /// Removes these items of the selected rooms from the queue:
    ///
    /// - Log entries. The room resends them later.
    /// - `ReplayEnd` markers, which would claim that the room has finished resending.
    /// - Checks for disconnected clients. They are scheduled again.
    pub(crate) fn drop_rows(&mut self, cx: &mut Context, is_selected: impl Fn(&Gaps, RoomId) -> bool) {
        let gaps = &self.gaps;
        let taken = self.queue.extract(|item| match item {
            Item::ReplayEnd(room) | Item::GhostCheck { room, .. } => is_selected(gaps, *room),
            _ => item.row().is_some_and(|row| is_selected(gaps, row.room)),
        });
        for item in taken {
            self.discard(cx, item);
        }
    }

    /// Empties the queue.
    pub(crate) fn clear(&mut self, cx: &mut Context) {
        self.one_way.queue_dropped();
        self.drop_files(cx);
        for item in self.queue.extract(|_| true) {
            self.discard(cx, item);
        }
    }

    /// Handles a queue item that will not be written. A log entry is resent later, and an unlogged stanza is lost. A
    /// check for disconnected clients is scheduled again. A join, a leave or a room's removal still takes effect.
    fn discard(&mut self, cx: &mut Context, item: Item) {
        if let Some(row) = item.row() {
            self.gaps.add_row(row);
        } else if item.is_transient() {
            cx.stats.transient_dropped += 1;
        } else if let Item::GhostCheck { room, .. } = item {
            if self.groups.contains_key(&room) {
                self.ghost_checks.insert(room);
            }
        } else {
            self.apply(item);
        }
    }

    /// Schedules a ping that tests whether the domain is reachable again. It is due now, or `ping_interval` after the
    /// last ping if that is later.
    pub(crate) fn probe_soon(&mut self, cx: &Context, now: Duration) {
        let earliest = self.last_ping.map_or(now, |last| last + cx.settings.timers.ping_interval);
        self.next_probe = self.next_probe.min(earliest);
        self.ping_due |= now >= self.pace_ping(self.next_probe);
    }

    pub(crate) fn set_phase(&mut self, cx: &mut Context, phase: Phase) {
        cx.unhealthy_paths -= usize::from(self.phase.is_unhealthy());
        cx.unhealthy_paths += usize::from(phase.is_unhealthy());
        self.phase = phase;
    }

    /// Reports a state change to the rooms. A path that was reported as Down is never reported as Suspect: if it fails
    /// to reopen, it stays Down.
    pub(crate) fn report(&mut self, cx: &mut Context, state: PathState) {
        let down_to_suspect = state == PathState::Suspect && self.reported == PathState::Down;
        if state != self.reported && !down_to_suspect {
            self.reported = state;
            cx.events.push_back(Event::Path { path: self.path.clone(), state });
        }
    }
}
