//! The [`Egress`] type: round-robin writing, connection state, timers and delivery watermarks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use smallvec::SmallVec;
use warren_model::fault::injected;
use warren_model::{Batch, Now, Path, RoomId, ServiceTimers};
use warren_xmpp::Limits;
use warren_xmpp::broadcast::{PathState, SessionId};

use crate::ghost_check::GhostChecks;
use crate::path::{Phase, Route};
use crate::replies::{Replies, destination};
use crate::settings::{Settings, Stats};
use crate::table::Table;
use crate::{Event, invariants};

/// Queues, writes and confirms the stanzas that a node sends over its *link*, which is the component connection or the
/// set of S2S streams.
#[derive(Debug)]
pub struct Egress {
    pub(crate) rooms: BTreeMap<RoomId, RoomEntry>,
    pub(crate) table: Table,
    pub(crate) ghost_checks: GhostChecks,
    /// The remainder of a queue item that did not fit into the last write. It must precede any other output.
    partial: Bytes,
    /// Stanzas that need no delivery confirmation, such as the service's IQ responses. They take turns with the rooms'
    /// output.
    pub(crate) replies: Replies,
    /// Such stanzas for the users who connect directly.
    pub(crate) direct_replies: Replies,
    /// When the link went down. `None` while it is up, and before the first call that supplies the time.
    down_since: Option<Duration>,
    /// The index in `Table::routes` at which the next call of `watermarks` starts.
    next_watermark: usize,
}

/// A room's address and client sessions, as of the latest output that it passed to [`Egress::release`].
#[derive(Debug)]
pub(crate) struct RoomEntry {
    pub jid: Arc<BareJid>,
    /// The room's sessions, grouped by remote domain.
    pub paths: SmallVec<Members, 2>,
}

/// A room's sessions at one remote domain, including the effect of joins and leaves that are still queued. `slot` is
/// the domain's index in `Table::routes`.
#[derive(Debug)]
pub(crate) struct Members {
    pub slot: usize,
    pub sessions: BTreeSet<SessionId>,
    /// The sessions that do not receive the presences of other occupants.
    pub without_presence: BTreeSet<SessionId>,
}

impl Egress {
    /// Creates the egress for the service's `domain`. It counts as disconnected until [`Egress::link_up`] is called.
    pub fn new(domain: &str, settings: Settings) -> Self {
        Self {
            rooms: BTreeMap::new(),
            table: Table::new(domain, settings),
            ghost_checks: GhostChecks::default(),
            partial: Bytes::new(),
            replies: Replies::default(),
            direct_replies: Replies::default(),
            down_since: None,
            next_watermark: 0,
        }
    }

    /// Whether [`Egress::write`] would write anything.
    pub fn ready(&self) -> bool {
        self.table.cx.link_up && (!self.partial.is_empty() || !self.replies.is_empty() || !self.table.ring.is_empty())
    }

    /// Whether output is [ready](Egress::ready), or waits only until a server has made the copies of earlier output.
    pub fn has_output(&self) -> bool {
        self.ready() || (self.table.cx.link_up && !self.table.paused.is_empty())
    }

    /// Appends the next output to `out`, and returns the number of bytes appended. The output exceeds `max` by at most
    /// one stanza. Remote domains are served round-robin, [`Settings::quantum`] bytes at a time. The caller may write
    /// other data to the stream only while [`Egress::at_boundary`] is true.
    ///
    /// The appended bytes count as written. If the link fails before they are sent, call [`Egress::link_down`].
    pub fn write(&mut self, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        self.start_link_timeout(now);
        let (start, end) = (out.len(), out.len().saturating_add(max));
        let fits = self.partial.len().min(max);
        out.extend_from_slice(&self.partial.split_to(fits));
        let replies_end = end.min(out.len().saturating_add(self.table.cx.settings.quantum.max(1)));
        while self.partial.is_empty() && out.len() < replies_end && self.table.cx.link_up {
            let Some(reply) = self.replies.pop() else { break };
            out.extend_from_slice(&reply);
        }
        while self.partial.is_empty() && out.len() < end && self.table.cx.link_up {
            let Some(slot) = self.take_turn() else { break };
            let stop = end.min(out.len() + self.table.cx.settings.quantum.max(1));
            // `update` puts the domain back at the end of `ring` if it has more output.
            self.table.update(slot, now.mono, |route, cx| {
                route.in_ring = false;
                if !route.has_output() {
                    route.write_files(cx, out, stop, now.mono);
                } else if let Some(rest) = route.write(cx, out, stop, now.mono) {
                    self.partial = rest;
                }
            });
            // Continue a large item even beyond this domain's share (`quantum`), because no other output may interrupt
            // a stanza.
            let fits = self.partial.len().min(end.saturating_sub(out.len()));
            out.extend_from_slice(&self.partial.split_to(fits));
        }
        self.finish_update();
        out.len() - start
    }

    /// Queues a complete stanza that comes from the service itself, such as an IQ response. Unlike room output, it does
    /// not wait until the remote domain has responded to a ping. Otherwise two Warren services that ping each other
    /// would deadlock, each holding back its response to the other's ping.
    ///
    /// The stanza is dropped while the node is disconnected, and the requester has to retry.
    pub fn queue_reply(&mut self, stanza: Bytes) {
        if stanza.len() > Limits::MAX_OUTGOING_BYTES {
            self.table.cx.stats.too_large += 1;
        } else if self.direct_domain().is_some_and(|domain| domain == destination(&stanza)) {
            self.direct_replies.push(stanza);
        } else if self.table.cx.link_up {
            self.replies.push(stanza);
        }
    }

    /// Whether everything written so far ends with a whole stanza.
    pub fn at_boundary(&self) -> bool {
        self.partial.is_empty()
    }

    /// Reports that the node has connected to the XMPP network. Each remote domain must respond to a ping before it
    /// gets output. Every occupant is sent one stanza that tests whether its client is still connected.
    pub fn link_up(&mut self, now: Now) {
        if self.table.cx.link_up {
            self.link_down(now);
        }
        self.down_since = None;
        self.partial = Bytes::new();
        self.table.cx.link_up = true;
        self.table.cx.link_lost = false;
        self.ghost_checks.open_window(now.mono, self.table.cx.settings.ghost_check_window);
        self.table.update_linked(now.mono, |route, cx| {
            // The path became Suspect only because the node was disconnected, so let it start over.
            if route.phase != Phase::Cold {
                route.reset(cx);
            }
            route.check_for_ghosts();
        });
        self.finish_update();
    }

    /// Reports that the node is about to connect to the XMPP network. The remote domains become Suspect only if there
    /// is still no connection `suspect_after` from now. Time that the node has already spent disconnected does not
    /// count.
    pub fn link_expected(&mut self, now: Now) {
        if self.table.cx.link_up {
            return;
        }
        self.down_since = Some(now.mono);
        if std::mem::take(&mut self.table.cx.link_lost) {
            self.table.update_linked(now.mono, Route::reset);
        }
        self.finish_update();
    }

    /// Reports that the connection to the XMPP network has closed. Queued and unconfirmed room log entries will be
    /// resent, and queued unlogged stanzas are dropped. Rooms are notified only if the connection stays down for
    /// `suspect_after`.
    pub fn link_down(&mut self, now: Now) {
        self.start_link_timeout(now);
        if self.table.cx.link_up {
            self.down_since = Some(now.mono);
        }
        self.table.cx.link_up = false;
        self.partial = Bytes::new();
        self.replies = Replies::default();
        self.table.update_linked(now.mono, |route, cx| {
            route.one_way.stream_ended();
            route.peer.disconnect();
            route.reset(cx);
        });
        self.finish_update();
    }

    /// Replaces the timer settings, with immediate effect.
    pub fn set_timers(&mut self, timers: ServiceTimers, now: Now) {
        self.table.cx.settings.timers = timers;
        // The empty update makes every path recompute its deadline.
        self.table.update_all(now.mono, |_, _| {});
        self.finish_update();
    }

    /// Makes each unanswered first ping due again. Call it after connecting to another node, which drops a response that
    /// it cannot forward. Output would otherwise wait for the ping's retry interval.
    pub fn repeat_opening_pings(&mut self, now: Now) {
        self.table.update_linked(now.mono, |route, _| {
            if matches!(route.phase, Phase::Opening { .. }) {
                route.next_probe = now.mono;
            }
        });
    }

    /// Runs the expired timers.
    pub fn tick(&mut self, now: Now) {
        self.start_link_timeout(now);
        self.table.tick(now.mono);
        self.queue_notices(now.mono);
        if let Some(down_since) = self.down_since
            && !self.table.cx.link_lost
            && now.mono >= down_since + self.table.cx.settings.timers.suspect_after
        {
            self.table.cx.link_lost = true;
            self.table.update_linked(now.mono, Route::link_lost);
        }
        // The timers may have made a domain ready for ghost checks, which test whether its occupants' clients are still
        // connected. `finish_update` schedules those checks, so it must run first.
        self.finish_update();
        self.run_ghost_checks(now.mono);
        self.finish_update();
    }

    /// When [`Egress::tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        let down_since = self.down_since.filter(|_| !self.table.cx.link_lost);
        let lost = down_since.map(|down_since| down_since + self.table.cx.settings.timers.suspect_after);
        let ghost_check = self.ghost_checks.deadline().filter(|_| self.table.cx.link_up);
        let timer = self.table.timers.first().map(|(at, _)| *at);
        [lost, ghost_check, timer].into_iter().flatten().min()
    }

    /// Returns the next pending event. Events accumulate until the caller polls them.
    pub fn poll(&mut self) -> Option<Event> {
        self.table.cx.events.pop_front()
    }

    /// Returns the delivery watermarks that have advanced since the last call, for the caller to store. A watermark is
    /// the number of a store commit (a batch). Every room log entry up to that batch has reached the path's remote
    /// domain, or had no recipient there.
    ///
    /// Before this call, the caller must pass all output up to the batch `current` to [`Egress::release`]. If a path
    /// has no unconfirmed entries, its watermark advances to `current`.
    pub fn watermarks(&mut self, current: Batch) -> Vec<(Path, Batch)> {
        let settings = &self.table.cx.settings;
        let (max, on_write) = (settings.max_watermarks_per_call, injected(settings.faults.watermark_moved_on_write));
        let mut out = Vec::new();
        let slot_count = self.table.routes.len();
        for step in 0..slot_count {
            let slot = (self.next_watermark + step) % slot_count;
            if out.len() >= max {
                self.next_watermark = slot;
                return out;
            }
            if let Some(route) = self.table.route(slot).filter(|route| route.is_tracked()) {
                out.extend(route.advance_watermark(current, on_write));
                // The path may have become unused, in which case it needs an expiry timer.
                let used = route.last_used;
                self.table.reschedule(slot, used);
            }
        }
        self.next_watermark = 0;
        out
    }

    /// The last reported state of the path to `remote`, or Up if there is no such path.
    pub fn state(&self, remote: &str) -> PathState {
        let slot = self.table.find(remote);
        let route = slot.and_then(|slot| self.table.routes.get(slot)?.as_ref());
        route.map_or(PathState::Up, |route| route.reported)
    }

    /// The paths whose remote domain may need room log entries resent. The store must retain the entries that are newer
    /// than these paths' delivery watermarks. Paths that have carried only unlogged stanzas are excluded.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.table.routes.iter().flatten().filter(|route| route.is_tracked()).map(|route| &route.path)
    }

    /// The size of the queued output on the wire, where a broadcast counts once per recipient.
    pub fn queued_bytes(&self) -> usize {
        self.table.size.wire
    }

    /// The memory used by queued output, as counted against [`Settings::link_budget`].
    pub fn memory_bytes(&self) -> usize {
        self.table.size.memory
    }

    /// The domains with so much queued output that rooms should produce no more for them. Each comes with a `bool` that
    /// is `true` if its queue is being written, and `false` while egress waits for the domain to respond to the first
    /// ping.
    pub fn congested_domains(&self) -> impl Iterator<Item = (&str, bool)> + Clone {
        let routes = self.table.congested.iter().filter_map(|slot| self.table.routes.get(*slot)?.as_ref());
        routes.map(|route| (&*route.path.remote, route.in_ring || route.queue.paused_until().is_some()))
    }

    /// The current values of the counters.
    pub fn stats(&self) -> Stats {
        self.table.cx.stats
    }

    /// Starts the timeout after which a missing connection makes all domains Suspect, if the node is disconnected and
    /// the timeout is not running yet. [`Egress::new`] does not know the time, so the methods that take `now` call this
    /// first.
    pub(crate) fn start_link_timeout(&mut self, now: Now) {
        if !self.table.cx.link_up && self.down_since.is_none() {
            self.down_since = Some(now.mono);
        }
    }

    /// Called last by the methods that change state. Schedules any checks for disconnected clients that the change made
    /// necessary, and verifies the invariants if [`Settings::check_invariants`] is set.
    pub(crate) fn finish_update(&mut self) {
        for slot in std::mem::take(&mut self.table.ghost_check_candidates) {
            self.schedule_ghost_check(slot);
        }
        if self.table.cx.settings.check_invariants
            && let Err(violation) = invariants::check(self)
        {
            panic!("egress: {violation}");
        }
    }
}
