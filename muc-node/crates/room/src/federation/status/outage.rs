//! Announces outages and late messages to the room's occupants. [`warren_federation::outage`] decides when a notice is due.
//!
//! - `text`: the wording
//! - `digest`: one notice for many sites
//! - `outgoing`: this site's own messages that an outage delays
//! - `sites`: the current state of each site, for clients

mod digest;
mod outgoing;
mod sites;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_federation::outage::{
    self, Announcement, Connection, Episode, Fault, MAX_REPORTED_ROOMS, Pace, Reports, Timing, Tracker,
};
use warren_federation::{PeeringReason, Record};
use warren_model::{Direction, LogKind, Now, PeerTimers, PeeringState, PeeringStatus, RecordRow, UnixMs};
use warren_xmpp::form::is_true;
use warren_xmpp::{Content, ns};

use digest::{Change, Digest};
use outgoing::Outgoing;
use text::Context;

use super::Health;
use crate::feature::settings::{ControlledBy, Kind, Setting, flag};
use crate::federation::Peering;
use crate::notice;
use crate::payload::Payload;
use crate::room::Room;
use crate::state::DecodedRow;

pub(crate) use sites::site_states;

/// A room that tracks more remote rooms than this combines its notices and its reports.
const MAX_SEPARATE_SITES: usize = 6;
/// How often a hub reviews its sites. A review after each input would make its cost quadratic in their number.
const HUB_REVIEW_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) const OUTAGE_SETTINGS: &[Setting] = &[Setting {
    var: "{urn:warren:fmuc:0}outage-notices",
    label: "Announce outages of other sites and messages that arrive late",
    kind: Kind::Boolean,
    controlled_by: ControlledBy::DeclarationIf(|config| config.outage_notices.is_some()),
    get: |config| flag(config.announces_outages()),
    set: |config, value| {
        // The value from a FederatedRoom outlives the resource. Clear it only when an owner chooses the other value.
        if is_true(value) != config.announces_outages() {
            (config.outage_notices, config.owners.outage_notices_disabled) = (None, !is_true(value));
        }
        Ok(())
    },
}];

/// The outages of the rooms that this room is federated with, directly or through its peers.
#[derive(Debug, Default)]
pub(in crate::federation) struct Outages {
    /// Keyed by the remote room.
    trackers: BTreeMap<BareJid, Tracker>,
    /// Keyed by the peer. An entry lasts until the peering is lost.
    sessions: BTreeMap<BareJid, Session>,
    digest: Digest,
    outgoing: Outgoing,
    /// The earliest time of the next review.
    paused_until: Duration,
    /// The latest time of the next review.
    deadline: Option<Duration>,
}

/// The state that is reset whenever a peering synchronises.
#[derive(Debug, Default)]
struct Session {
    /// The downstream peer has joined, and has not sent all its missed messages yet.
    awaits_synced: bool,
    reports: Reports,
}

impl Outages {
    /// Remembers when a local user wrote the message in a new log entry.
    pub(in crate::federation) fn record_outgoing(&mut self, logged: &DecodedRow) {
        self.outgoing.record(logged);
    }

    pub(in crate::federation) fn restore(rows: &[RecordRow], now: Now) -> Self {
        let trackers = Episode::restore(rows).map(|(room, episode)| (room, Tracker::new(episode, now))).collect();
        Self { trackers, digest: Digest::restore(rows), ..Self::default() }
    }

    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    fn has_many_sites(&self) -> bool {
        self.trackers.len() > MAX_SEPARATE_SITES
    }

    fn earliest_timer(&self, now: Now) -> Option<Duration> {
        let reports = self.sessions.values().filter_map(|session| session.reports.deadline(now.mono));
        self.trackers.values().filter_map(Tracker::deadline).chain(reports).chain(self.digest.deadline()).min()
    }

    /// Called when this room accepts the join of a downstream peer. Only a Warren peer sends `<synced/>`.
    pub(in crate::federation) fn on_peer_join(&mut self, peer: &BareJid, is_warren: bool) {
        self.paused_until = Duration::ZERO;
        self.sessions.insert(peer.clone(), Session { awaits_synced: is_warren, ..Session::default() });
    }

    /// Called for each response to a join, even a repeated one. The upstream peer reports its outages afresh.
    pub(in crate::federation) fn on_join_response(&mut self, peer: &BareJid) {
        if let Some(session) = self.sessions.get_mut(peer) {
            session.reports.receive(BTreeSet::new());
        }
    }

    /// The time since which this room has needed the messages of the upstream room `peer`.
    pub fn needed_since(&self, peer: &BareJid) -> Option<UnixMs> {
        self.trackers.get(peer)?.episode().needed_since
    }

    pub(in crate::federation) fn awaits_synced(&self, peer: &BareJid) -> bool {
        self.sessions.get(peer).is_some_and(|session| session.awaits_synced)
    }

    /// Called when a downstream peer has sent all its missed messages.
    pub(in crate::federation) fn on_synced(&mut self, peer: &BareJid) {
        if let Some(session) = self.sessions.get_mut(peer) {
            session.awaits_synced = false;
        }
    }

    /// Called when the clock of `peer` turns out to be further behind than this room had assumed.
    pub(in crate::federation) fn on_clock_setback(&mut self, peer: &BareJid, by: Duration, timers: PeerTimers) {
        if let Some(tracker) = self.trackers.get_mut(peer) {
            tracker.on_clock_setback(by, Timing::of(timers));
        }
    }

    /// Starts to track `rooms`, which this room reaches through `peer`, up to the limit for one peer.
    fn track_behind<'a>(&mut self, peer: &BareJid, rooms: impl IntoIterator<Item = &'a BareJid>, now: Now) {
        let mut tracked = self.trackers.values().filter(|tracker| tracker.episode().via.as_ref() == Some(peer)).count();
        for room in rooms {
            if tracked < MAX_REPORTED_ROOMS && !self.trackers.contains_key(room) {
                let episode = Episode { via: Some(peer.clone()), ..Episode::default() };
                self.trackers.insert(room.clone(), Tracker::new(episode, now));
                tracked += 1;
            }
        }
    }
}

impl Health<'_> {
    /// Posts the notices that are due, and reports outages to the peers. Called after each input, once the health of
    /// the peerings is up to date.
    pub(crate) fn announce_outages(&mut self) {
        let outages = &self.room.federation.outages;
        if !self.room.federation.has_peers() && outages.trackers.is_empty() && outages.digest.is_empty() {
            return;
        }
        if self.now.mono < outages.paused_until {
            self.room.federation.outages.deadline = Some(outages.paused_until);
            return;
        }
        let mut outages = std::mem::take(&mut self.room.federation.outages);
        self.track_peers(&mut outages);
        self.count_outgoing(&mut outages);
        // A separate notice must not overtake older news in the digest.
        let combines = outages.has_many_sites() || !outages.digest.is_empty();
        let Outages { trackers, sessions, digest, .. } = &mut outages;
        trackers.retain(|remote, tracker| {
            self.advance_tracker(remote, tracker, sessions, combines.then_some(&mut *digest))
        });
        digest.flush(self.room, self.now);
        self.send_reports(&mut outages);
        outages.deadline = outages.earliest_timer(self.now);
        // Only a review ends the session of an uplink, so a room that has one cannot skip any.
        if outages.has_many_sites() && self.room.federation.uplinks().next().is_none() {
            outages.paused_until = self.now.mono + HUB_REVIEW_INTERVAL;
        }
        self.room.federation.outages = outages;
    }

    /// Starts to track new peers, and discards the sessions of lost peerings.
    fn track_peers(&self, outages: &mut Outages) {
        let federation = &self.room.federation;
        // A paused peering resumes without a sync, so neither room repeats its report.
        let has_session =
            |it: &Peering| it.is_paused() || matches!(it.state(), PeeringState::Syncing | PeeringState::Up);
        outages.sessions.retain(|peer, _| federation.peering(peer).is_some_and(has_session));
        // The hub and its standby report on the same sites.
        if self.room.info.standby().is_some()
            && let Some(upstream) = self.topology().warren_upstream()
        {
            for tracker in outages.trackers.values_mut() {
                if tracker
                    .episode()
                    .via
                    .as_ref()
                    .is_some_and(|via| via != upstream && self.room.info.policy().follows(via))
                {
                    tracker.report_through(upstream);
                }
            }
        }
        for (peer, peering) in federation.peerings() {
            let known = outages.trackers.get(peer).map(Tracker::episode);
            // A room that was known only from reports can become a peer, after a failover.
            if known.is_none_or(|episode| episode.via.is_some()) {
                let episode = Episode { via: None, ..known.cloned().unwrap_or_default() };
                outages.trackers.insert(peer.clone(), Tracker::new(episode, self.now));
            }
            if peering.direction() == Direction::Uplink
                && (peering.state() != PeeringState::Idle || awaits_rejoin(self.room))
            {
                // A standby upstream room delivers what this room has missed since it joined the first one.
                let others = outages.trackers.values().filter_map(|tracker| tracker.episode().needed_since);
                let since = others.min().unwrap_or(self.now.wall);
                if let Some(tracker) = outages.trackers.get_mut(peer) {
                    tracker.need_messages_since(since);
                }
            }
        }
    }

    /// Counts the local messages that wait for the end of an outage. Only Warren peers acknowledge messages.
    fn count_outgoing(&self, outages: &mut Outages) {
        let mut settled = self.room.log.head();
        for (peer, peering) in self.room.federation.peerings() {
            if !peering.is_warren() || peering.state() == PeeringState::Idle {
                continue;
            }
            let Some(tracker) = outages.trackers.get_mut(peer) else { continue };
            let position = peering.row().tx_acked.max(tracker.episode().counted_through);
            settled = settled.min(position);
            if self.topology().is_reached_indirectly(peer) {
                tracker.skip_outgoing(outages.outgoing.after(position));
            } else if peering.state() != PeeringState::Up {
                tracker.record_outgoing(outages.outgoing.after(position));
            }
        }
        outages.outgoing.forget_through(settled);
    }

    /// Updates the tracker of one remote room, and posts its notice if one is due. Returns false if the tracker is no
    /// longer needed.
    fn advance_tracker(
        &mut self,
        remote: &BareJid,
        tracker: &mut Tracker,
        sessions: &BTreeMap<BareJid, Session>,
        digest: Option<&mut Digest>,
    ) -> bool {
        let peer = tracker.episode().via.as_ref().unwrap_or(remote);
        let (timers, session) = (self.policy().peer_timers(peer), sessions.get(peer));
        let awaits_synced = session.is_some_and(|session| session.awaits_synced);
        let mut timing = Timing::of(timers);
        if awaits_synced {
            // `<synced/>` can be lost, so silence also ends the catch-up.
            timing.settle = timers.ack_timeout * 2;
        }
        let is_open = tracker.episode().opening.is_some() || tracker.episode().late.is_some();
        let mut connection = match self.room.federation.peering(peer) {
            Some(peering) => connection_of(self.room, peering, awaits_synced, self.now),
            // An equal site remains a part of the room while the route to it changes.
            None if is_open && self.topology().is_reached_through_equal_site(remote) => Connection::Up,
            None if is_open && self.policy().is_equal(remote) => Connection::Unused,
            None => {
                if is_open {
                    self.post_outage_notice(remote, tracker.episode(), None, digest);
                }
                Episode::delete(remote, &mut self.room.outbox);
                return false;
            }
        };
        let is_reported = tracker.episode().via.is_some();
        if !tracker.episode().unreachable
            && matches!(connection, Connection::Down(..))
            && self.topology().is_unused_route(remote)
        {
            connection = Connection::Unused;
        }
        if is_reported {
            // The peer has already waited for the outage to last.
            timing.announce_after = Duration::ZERO;
            connection = match connection {
                _ if session.is_some_and(|session| session.reports.lists(remote)) => {
                    Connection::Down(Fault::Unreachable, self.now.wall)
                }
                Connection::Down(..) => Connection::Recovering,
                other => other,
            };
        }
        tracker.track_detachment(self.room.info.shares().is_cut_off(), self.room.occupants.any_local());
        let has_audience = self.room.occupants.any_local() && self.room.info.config().announces_outages();
        if let Some(announcement) = tracker.advance(connection, has_audience, timing, self.now) {
            self.post_outage_notice(remote, tracker.episode(), Some(announcement), digest);
        }
        if matches!(connection, Connection::Up | Connection::Unused) {
            tracker.forget_outgoing_if_calm();
        }
        if is_reported && tracker.is_dormant(timing, self.now) {
            Episode::delete(remote, &mut self.room.outbox);
            return false;
        }
        if let Some(episode) = tracker.take_unsaved() {
            episode.save(remote, &mut self.room.outbox);
        }
        true
    }

    /// Posts `announcement`, or else the notice that this room no longer federates with `remote`.
    fn post_outage_notice(
        &mut self,
        remote: &BareJid,
        episode: &Episode,
        announcement: Option<Announcement>,
        digest: Option<&mut Digest>,
    ) {
        if !self.room.info.config().announces_outages() {
            return;
        }
        let peering = self.room.federation.peering(remote);
        let context = Context {
            remote,
            via: episode.via.as_ref(),
            // The software of an upstream room is unknown until it has responded to a join.
            is_lossy: self.topology().is_openfire(remote)
                || peering.is_some_and(|peering| peering.is_plain_downlink() || peering.has_synced_as_plain()),
            replica: self.room.info.outage_policy().filter(|_| self.topology().is_primary(remote)),
            maintenance_until: peering.map(|peering| peering.row().away_until).filter(|until| *until > self.now.wall),
            outgoing: episode.outgoing,
            lacks_standby: self.room.info.standby().is_none()
                && self.room.info.site().peers.values().any(|peer| peer.standby_of() == Some(remote.domain().as_str())),
            is_sending: self.room.delivery.is_syncing(remote),
            now: self.now.wall,
        };
        // The loss of the upstream room cuts users off from all sites, and a possible loss of messages needs its warning.
        let is_routine = !context.is_lossy && !self.topology().is_uplink_or_candidate(remote);
        if is_routine && let Some(digest) = digest {
            return match announcement {
                Some(announcement) => digest.add(remote, announcement),
                None => digest.record(context.via.unwrap_or(remote), Change::Closed, episode.late),
            };
        }
        let (kind, text) = match announcement {
            Some(announcement) => context.describe(announcement),
            None => context.describe_closure(episode.late),
        };
        notice::post(self.room, kind, remote, text);
    }

    fn send_reports(&mut self, outages: &mut Outages) {
        let unreachable = outages.trackers.iter().filter(|(_, tracker)| tracker.episode().unreachable);
        let mut unreachable: Vec<_> =
            unreachable.map(|(room, tracker)| (room, tracker.episode().via.as_ref())).collect();
        // This room's own peers come first, so that one peer's long report cannot displace them.
        unreachable.sort_by_key(|(_, via)| via.is_some());
        let mut due = Vec::new();
        let is_connected = |peering: &Peering| peering.is_warren() && peering.state() == PeeringState::Up;
        for (peer, _) in self.room.federation.peerings().filter(|(_, peering)| is_connected(peering)) {
            let is_news = |(room, via): &&(&BareJid, Option<&BareJid>)| *room != peer && *via != Some(peer);
            let rooms = outage::truncate(unreachable.iter().filter(is_news).map(|(room, _)| *room));
            let pace = match (outages.has_many_sites(), self.room.info.has_slow_link(peer)) {
                (false, _) => Pace::Immediate,
                (true, false) => Pace::Batched,
                (true, true) => Pace::Slow,
            };
            let reports = &mut outages.sessions.entry(peer.clone()).or_default().reports;
            let report = reports.update(&rooms, pace, self.now.mono);
            due.extend(
                report.map(|rooms| (peer.clone(), warren_federation::Announcement::Unreachable(rooms.to_vec()))),
            );
        }
        for (peer, report) in due {
            self.room.announcements().announce(&peer, report);
        }
    }

    /// Handles `<unreachable/>`, in which a peer lists the rooms that it cannot reach. A peer may name only rooms whose
    /// messages it may relay.
    pub(in crate::federation) fn handle_outage_report(&mut self, peer: &BareJid, rooms: &[BareJid]) {
        let (federation, policy, now) = (&mut self.room.federation, self.room.info.policy(), self.now);
        if !matches!(federation.peering_state(peer), Some(PeeringState::Syncing | PeeringState::Up)) {
            return;
        }
        let is_credible = |room: &&BareJid| !federation.is_peer(room) && policy.may_relay_ids_of(peer, room);
        let rooms: BTreeSet<_> = rooms.iter().filter(is_credible).cloned().collect();
        federation.outages.track_behind(peer, &rooms, now);
        federation.outages.sessions.entry(peer.clone()).or_default().reports.receive(rooms);
    }

    /// Counts a message from `peer` if it is late and has a body. Reactions and the like do not mislead a reader.
    pub(in crate::federation) fn count_if_late(
        &mut self,
        peer: &BareJid,
        logged: &DecodedRow,
        content: &Content,
        is_resent: bool,
    ) {
        let (Payload::Message(message), LogKind::Message) = (&logged.payload, logged.row.kind) else { return };
        if !self.room.info.config().announces_outages() || !content.has("body", ns::CLIENT) {
            return;
        }
        let timing = Timing::of(self.policy().peer_timers(peer));
        // Reports about many sites omit short outages. Their late messages must not be blamed on the relaying peer.
        let outages = &self.room.federation.outages;
        if outages.has_many_sites()
            && outages
                .trackers
                .get(peer)
                .is_some_and(|it| it.is_delayed_elsewhere(logged.written_at(), timing, self.now))
        {
            self.room.federation.outages.track_behind(peer, &message.origin, self.now);
        }
        let trackers = &mut self.room.federation.outages.trackers;
        let is_reported =
            |room: &&BareJid| trackers.get(*room).is_some_and(|tracker| tracker.episode().via.as_ref() == Some(peer));
        let remote = message.origin.as_ref().filter(is_reported).unwrap_or(peer);
        if let Some(tracker) = trackers.get_mut(remote) {
            // Readers compare the entry's own timestamps, and those stay ahead of a clock that was set back.
            let arrival = Now { wall: logged.row.at, ..self.now };
            tracker.record_message(logged.written_at(), is_resent, timing, arrival);
            if let Some(episode) = tracker.take_unsaved() {
                episode.save(remote, &mut self.room.outbox);
            }
        }
    }
}

/// Whether the room has occupants but no upstream room. After an upstream room has ended the peering, this lasts for the
/// peer's `retry` time, which is minutes on a slow link. The messages written meanwhile are late, not history.
fn awaits_rejoin(room: &Room) -> bool {
    room.occupants.any_local()
        && !room.info.shares().is_cut_off()
        && room.federation.uplinks().all(|peering| peering.state() == PeeringState::Idle)
}

/// Derives the state of the connection to a peer from the peering's health.
fn connection_of(room: &Room, peering: &Peering, awaits_synced: bool, now: Now) -> Connection {
    let health = peering.health(room.info.jid());
    if room.topology().is_reached_indirectly(health.peer) {
        return Connection::Up;
    }
    match (health.state, health.reason) {
        _ if room.topology().is_absent_equal_room(health.peer) => return Connection::Unused,
        (PeeringStatus::Unreachable, _) => {
            // The outage began no later than the oldest unacknowledged stanza was sent.
            let waited = health.waiting_since.map_or(Duration::ZERO, |since| now.mono.saturating_sub(since));
            let waited_ms = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
            return Connection::Down(Fault::Unreachable, UnixMs(now.wall.0.saturating_sub(waited_ms)));
        }
        // In a cycle, the messages cross by the remaining route.
        (_, reason) if reason.is_cycle() => return Connection::Up,
        (_, PeeringReason::RejectedByPeer(_)) => return Connection::Down(Fault::Refused, now.wall),
        _ => {}
    }
    // In a quiet room, only unanswered pings reveal an outage, long before the peering counts as lost. On a slow link,
    // they may merely wait behind other traffic.
    if peering.state() == PeeringState::Up
        && !room.delivery.path_is_up(health.peer.domain().as_str())
        && !room.info.has_slow_link(health.peer)
    {
        return Connection::Down(Fault::Unreachable, now.wall);
    }
    // A downstream room may send its missed messages only after it has received this room's.
    let is_sending = || peering.send.unacknowledged() > 0 || room.delivery.is_syncing(health.peer);
    match (peering.state(), peering.direction()) {
        (PeeringState::Up, _) if awaits_synced && is_sending() || peering.roster.awaits_backlog() => {
            Connection::Recovering
        }
        // A downlink becomes idle only when its peer reports that it is empty, which shows that the peer is reachable.
        (PeeringState::Up | PeeringState::Leaving, _) | (PeeringState::Idle, Direction::Downlink) => Connection::Up,
        (PeeringState::Idle, Direction::Uplink) if !awaits_rejoin(room) => Connection::Unused,
        _ => Connection::Recovering,
    }
}
