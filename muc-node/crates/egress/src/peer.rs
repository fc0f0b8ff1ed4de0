//! The timers of the paths to federated sites (*peers*).
//!
//! A peer on an ordinary link is pinged often during an outage, so that the rooms catch up as soon as it returns. On a
//! slow link, a ping is expensive and its response may wait behind other output. Timeouts there count from the last
//! progress that the transport has reported. So do those on any compact connection, whose bearer may be slower than its
//! profile assumes. Such a connection sends keepalives, so it needs no pings.

use std::time::Duration;

use bytes::Bytes;
use warren_model::{Bearer, DailyUsage, Now, PeerConfig, RoomId};
use warren_xmpp::broadcast::{LinkActivity, PeerClass};

use crate::Event;
use crate::context::Context;
use crate::link::Egress;
use crate::path::{Phase, Route};
use crate::queue::Item;

/// The interval between pings to a peer that does not respond, unless its link is slow.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The interval after [`LONG_OUTAGE`]. In component mode, each ping makes the XMPP server try to connect.
const LONG_OUTAGE_PROBE_INTERVAL: Duration = Duration::from_secs(8);
const LONG_OUTAGE: Duration = Duration::from_hours(1);
/// A stanza that has been in transit for this long blocks the link for all rooms.
const BLOCKING_TRANSIT_TIME: Duration = Duration::from_secs(30);
/// A longer measured round trip is the result of an outage.
const MAX_ROUND_TRIP: Duration = Duration::from_mins(2);
/// The key under which the service's own stanzas take turns. No room has it, because their ids have 63 bits.
pub(crate) const SERVICE_STREAM: RoomId = RoomId(u64::MAX);

/// The transport's observations of the connection to a peer on a slow or compact link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct LinkReport {
    /// An authenticated compact connection is established. The transport detects its failure.
    pub compact: bool,
    /// The measured round-trip time, or zero if it is unknown.
    pub round_trip: Duration,
    /// The bytes of written stanzas that the peer has not acknowledged at the transport level.
    pub pending_bytes: usize,
    /// A stanza has arrived in part.
    pub receiving: bool,
    /// Bytes of stanzas were acknowledged or have arrived since the last report. Keepalives do not count.
    pub moved: bool,
    /// `None` until the transport has measured it.
    pub bearer: Option<Bearer>,
    /// Today's traffic and its budget.
    pub usage: DailyUsage,
    /// Files must wait, because the budget is spent or the bearer is being measured.
    pub pauses_files: bool,
}

/// The settings of a FederationPeer that affect its path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Profile {
    is_slow: bool,
    ack_timeout: Duration,
    is_on_demand: bool,
}

/// The progress of the link to one peer. It has no effect on the path to any other domain.
#[derive(Debug, Default)]
pub(crate) struct PeerLink {
    profile: Option<Profile>,
    compact: bool,
    /// The latest report. It outlives its connection.
    report: LinkReport,
    round_trip: Duration,
    activity: LinkActivity,
    written_at: Duration,
    /// Since when the current inbound stanza has been arriving.
    receiving_since: Option<Duration>,
}

impl PeerLink {
    pub(crate) fn new(profile: Option<Profile>) -> Self {
        Self { profile, ..Self::default() }
    }

    /// Whether the path's timeouts follow the progress of the link.
    pub(crate) fn is_paced(&self) -> bool {
        self.paced_ack_timeout().is_some()
    }

    fn paced_ack_timeout(&self) -> Option<Duration> {
        self.profile.filter(|profile| profile.is_slow || self.compact).map(|profile| profile.ack_timeout)
    }

    /// Whether only output opens the link: the peer is suspended, or the link joins a ship and a standby.
    pub(crate) fn is_on_demand(&self) -> bool {
        self.profile.is_some_and(|profile| profile.is_on_demand)
    }

    pub(crate) fn pauses_files(&self) -> bool {
        self.compact && self.report.pauses_files
    }

    pub(crate) fn is_compact(&self) -> bool {
        self.compact
    }

    pub(crate) fn record_write(&mut self, now: Duration) {
        self.written_at = now;
    }

    /// Records a stanza from one of the peer's rooms. In component mode, this is the only sign of progress.
    pub(crate) fn record_room_stanza(&mut self, now: Duration) {
        if self.is_paced() {
            self.receiving_since = None;
            self.activity.busy_until = now + self.round_trip;
        }
    }

    /// Records the end of the connection. Returns whether it was compact.
    pub(crate) fn disconnect(&mut self) -> bool {
        self.receiving_since = None;
        std::mem::take(&mut self.compact)
    }

    fn record_report(&mut self, report: LinkReport, now: Duration) {
        self.compact = report.compact;
        self.report = report;
        self.round_trip = report.round_trip.min(MAX_ROUND_TRIP);
        self.receiving_since = report.receiving.then(|| self.receiving_since.unwrap_or(now));
        if !report.moved {
            return;
        }
        self.activity.busy_until = now + self.round_trip;
        let sending_since = (report.pending_bytes > 0).then_some(self.written_at);
        if sending_since.into_iter().chain(self.receiving_since).any(|since| now >= since + BLOCKING_TRANSIT_TIME) {
            self.activity.blocked_until = now;
        }
    }
}

impl Egress {
    /// Replaces the list of federated sites.
    pub fn set_peers<'a>(&mut self, peers: impl IntoIterator<Item = &'a PeerConfig>, now: Now) {
        let profile = |peer: &PeerConfig| Profile {
            is_slow: peer.slow,
            ack_timeout: peer.timers.ack_timeout,
            is_on_demand: peer.suspended || peer.is_reserve(),
        };
        self.table.cx.peers = peers.into_iter().map(|peer| (peer.domain.clone(), profile(peer))).collect();
        self.table.update_all(now.mono, |route, cx| {
            let profile = cx.peers.get(&route.path.remote).copied();
            let before = std::mem::replace(&mut route.peer.profile, profile);
            // Each queued piece could occupy the slower link for many seconds.
            if before.zip(profile).is_some_and(|(before, profile)| profile.is_slow && !before.is_slow) {
                route.drop_files(cx);
            }
        });
        self.finish_update();
    }

    /// The transport's latest report on the compact link to `remote`, while that is connected.
    pub fn link_report(&self, remote: &str) -> Option<LinkReport> {
        let peer = &self.table.routes.get(self.table.find(remote)?)?.as_ref()?.peer;
        peer.compact.then_some(peer.report)
    }

    /// Records the state of the connection to `remote`. The report is ignored unless that domain is a peer on a slow
    /// or compact link. A compact connection opens the path without a ping.
    pub fn report_link(&mut self, remote: &str, report: LinkReport, now: Now) {
        let is_wanted = self.table.cx.peers.get(remote).is_some_and(|profile| profile.is_slow || report.compact);
        if !self.table.cx.link_up || !is_wanted {
            return;
        }
        let slot = self.table.find_or_create(remote, now.mono);
        self.table.update(slot, now.mono, |route, cx| {
            let has_connected = report.compact && (!route.peer.compact || route.phase != Phase::Open);
            route.peer.record_report(report, now.mono);
            if has_connected {
                route.last_used = now.mono;
                route.ping_due = false;
                route.one_way.stream_ended();
                route.note_response(cx);
                route.break_chain(cx);
                route.mark_open(cx);
                route.request_replays(cx);
            }
        });
        self.finish_update();
    }

    /// Queues a stanza of the service for the peer `remote`. Unlike a reply, it takes turns with the rooms' stanzas.
    pub fn queue_for_peer(&mut self, remote: &str, bytes: Bytes, now: Now) {
        self.start_link_timeout(now);
        let slot = self.table.find_or_create(remote, now.mono);
        let len = bytes.len();
        self.table.push(slot, Item::Peer { room: SERVICE_STREAM, class: PeerClass::Ordered, bytes }, len, now.mono);
        self.finish_update();
    }

    /// The class of the next stanza for the peer `remote` apart from control traffic, if it may exceed the window.
    pub fn overtaking_class(&self, remote: &str) -> Option<PeerClass> {
        self.table.routes.get(self.table.find(remote)?)?.as_ref()?.queue.overtaking_class()
    }

    /// The delays that the link to the peer `remote` imposes on the stanzas of `room`.
    pub fn link_activity(&self, remote: &str, room: RoomId, now: Now) -> LinkActivity {
        let route = self.table.find(remote).and_then(|slot| self.table.routes.get(slot)?.as_ref());
        let Some(route) = route else { return LinkActivity::default() };
        // An ordinary link connects quickly, so a longer wait must count against the room's timeouts.
        let is_queued = route.queue.has_peer_stanza(room) && (route.peer.is_paced() || route.phase == Phase::Open);
        let blocked_until = if is_queued { now.mono } else { route.peer.activity.blocked_until };
        LinkActivity { blocked_until, is_compact: route.peer.compact, ..route.peer.activity }
    }
}

impl Route {
    /// When a ping that has been waiting for its response since `since` times out.
    pub(crate) fn ping_timeout_at(&self, cx: &Context, since: Duration) -> Duration {
        let timeout = cx.settings.timers.suspect_after;
        match self.peer.paced_ack_timeout() {
            Some(ack_timeout) => since.max(self.peer.activity.busy_until) + timeout.max(ack_timeout),
            None => since + timeout,
        }
    }

    /// When the path, which has been opening since `since`, becomes Suspect. Connecting over a slow link takes minutes,
    /// and the transport reports a failure. The timeout there starts only when the first ping has been written.
    pub(crate) fn opening_deadline(&self, cx: &Context, since: Duration) -> Option<Duration> {
        let since = if self.peer.is_paced() { self.chain.oldest_ping_time()? } else { since };
        Some(self.ping_timeout_at(cx, since))
    }

    /// Postpones a ping that is due at `at`, if an earlier one may still be in transit on a slow link.
    pub(crate) fn pace_ping(&self, at: Duration) -> Duration {
        match (self.peer.paced_ack_timeout(), self.last_ping.filter(|_| self.chain.ping_count() > 0)) {
            (Some(ack_timeout), Some(last)) => at.max(last.max(self.peer.activity.busy_until) + ack_timeout / 4),
            _ => at,
        }
    }

    /// The longest interval between unanswered pings, if the domain is a peer on an ordinary link.
    pub(crate) fn peer_probe_interval(&self, now: Duration) -> Option<Duration> {
        let is_long = self.unreachable_since.is_some_and(|since| now >= since + LONG_OUTAGE);
        let interval = if is_long { LONG_OUTAGE_PROBE_INTERVAL } else { PROBE_INTERVAL };
        (self.peer.profile.is_some() && !self.peer.is_paced()).then_some(interval)
    }

    /// When to repeat an unanswered ping on an open path to a peer. This reveals the end of an outage that is too short
    /// to make the path Suspect.
    pub(crate) fn repeat_ping_at(&self) -> Option<Duration> {
        let last = self.last_ping.filter(|_| self.chain.ping_count() > 0)?;
        Some(last + self.peer_probe_interval(last)?)
    }

    /// Reports the end of a short outage, if the response to the ping `id` shows that earlier pings were lost.
    pub(crate) fn report_peer_recovery(&self, cx: &mut Context, id: u64) {
        let follows_loss = self.chain.sent_at(id).is_some_and(|sent| self.chain.oldest_ping_time() < Some(sent));
        if follows_loss && self.phase == Phase::Open && self.peer.profile.is_some() {
            cx.events.push_back(Event::PeerRecovered { path: self.path.clone() });
        }
    }

    /// Reports that the queued stanzas for a peer are about to be dropped. A room must learn of that if its peer does not
    /// acknowledge stanzas.
    pub(crate) fn report_dropped_peer_output(&self, cx: &mut Context) {
        if self.queue.has_any_peer_stanza() {
            cx.events.push_back(Event::PeerOutputDropped { path: self.path.clone(), last_write: self.peer.written_at });
        }
    }

    /// Reports that the stream to a peer on a slow or compact link has ended with stanzas possibly in transit. The rooms would
    /// otherwise need minutes to notice their loss.
    pub(crate) fn report_peer_interruption(&self, cx: &mut Context) {
        let is_opening = matches!(self.phase, Phase::Opening { .. });
        if self.peer.is_paced() && (self.phase == Phase::Open || is_opening && self.has_queued()) {
            cx.events.push_back(Event::PeerInterrupted { path: self.path.clone() });
        }
    }
}
