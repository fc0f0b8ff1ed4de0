//! Observes what users experience: the latency of messages, the traffic and the lag of each peer, and the joins that
//! this node refuses. It also logs the changes of peerings. Nothing here influences a room.

mod histogram;
mod log;
mod refusals;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_model::gcra::{Gcra, Rate};
use warren_model::{Now, PeerTimers, PeeringStatus};
use warren_room::{
    Effect, GapCause, JoinRefusal, PeeringEvent, PeeringHealth, PeeringReason, Refusal, Room, Site, received_bytes,
};
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::Output;

pub use histogram::Histogram;

use crate::host::{Received, RoomHost};
use log::ChangeLog;
use refusals::Refusals;

/// The maximum number of domains that are remembered for trying to federate without a FederationPeer resource. The
/// limit is needed because any domain can send a join.
const MAX_UNKNOWN_SITES: usize = 8;
const UNKNOWN_SITE_LOG_RATE: Rate = Rate::per_minute(6);
const FAILED_TRANSFER_LOG_RATE: Rate = Rate::per_minute(10);
/// For each peer and reason. A line has the total, which includes the refusals that were not logged.
const REFUSAL_LOG_RATE: Rate = Rate::per_minute(10);

/// The measurements of one node.
#[derive(Debug, Default)]
pub struct Monitor {
    message_latency: Histogram,
    /// Has entries only for the domains of FederationPeers.
    peers: BTreeMap<Box<str>, Peer>,
    /// The domains without a FederationPeer whose joins were refused, and the time of each one's last join.
    unknown_sites: BTreeMap<Box<str>, Duration>,
    unknown_site_log: Gcra,
}

#[derive(Debug, Default)]
struct Peer {
    traffic: PeerTraffic,
    refusals: Refusals,
    log: ChangeLog,
    failed_transfer_log: Gcra,
    refusal_logs: BTreeMap<Refusal, Gcra>,
}

/// The traffic between this node's rooms and one peer site, since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerTraffic {
    /// The size of the stanzas sent.
    pub bytes_sent: u64,
    /// The approximate size of the stanzas received.
    pub bytes_received: u64,
    /// For each message from the peer, the time from its arrival at the room where it was posted until this node
    /// committed it.
    pub lag: Histogram,
    /// The gaps in each direction, indexed by [`warren_room::GapDirection`].
    pub gaps: [GapTotals; 2],
    /// The messages that audits have fetched from the peer.
    pub repaired: u64,
    /// The peer's messages that rooms have refused.
    pub refused: BTreeMap<Refusal, u64>,
}

/// The messages that retention has deleted before they reached the other site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GapTotals {
    /// The number of gaps.
    pub gaps: u64,
    /// The number of messages in them.
    pub messages: u64,
}

/// The cause of a gap, and its remedy if there is one.
fn gap_warning(cause: GapCause) -> String {
    let limit = match cause {
        GapCause::ArchiveAge => "archive.maxAge of the sending site's room or MucService",
        GapCause::ArchiveSize => "archive.maxMessages and archive.maxBytes of the sending site's room or MucService",
        GapCause::Backlog => "spec.backlog of the sending site's FederationPeer",
        GapCause::Retention | GapCause::Relayed => {
            "the archive limits of the site that deleted them, and spec.backlog of its FederationPeer"
        }
        GapCause::Pending => {
            return "the standby may lack messages; they will arrive from the first uplink candidate".to_owned();
        }
        GapCause::Unsupplied | GapCause::Inherited => {
            return "the peer may lack messages that this room has missed".to_owned();
        }
        GapCause::Rebuilt => return "the peer has lost its data, perhaps with messages for this room".to_owned(),
        GapCause::Restored => return "the peer has entries of this room that the store has lost".to_owned(),
    };
    format!("retention deleted messages before they reached the other site; to keep more, raise {limit}")
}

impl Monitor {
    /// For each logged message, the time from its arrival at the room until its copies are queued for sending.
    pub fn message_latency(&self) -> &Histogram {
        &self.message_latency
    }

    /// The traffic with the peer site `domain`, if there was any.
    pub fn traffic(&self, domain: &str) -> Option<&PeerTraffic> {
        self.peers.get(domain).map(|peer| &peer.traffic)
    }

    /// Some of the domains that have recently tried to federate although no FederationPeer names them.
    pub fn unknown_sites(&self) -> impl Iterator<Item = &str> {
        self.unknown_sites.keys().map(|domain| &**domain)
    }

    /// The health of the peerings of all loaded rooms. Each recently refused join of a remote room is listed as a
    /// rejected peering.
    pub(crate) fn peerings<'a>(&'a self, host: &'a RoomHost) -> impl Iterator<Item = PeeringHealth<'a>> {
        self.merge(host.rooms(), self.peers.values().flat_map(|peer| peer.refusals.all()), host)
    }

    /// The peerings and the refused joins of one room, which need not be loaded.
    pub(crate) fn peerings_of<'a>(
        &'a self,
        room: &'a BareJid,
        host: &'a RoomHost,
    ) -> impl Iterator<Item = PeeringHealth<'a>> {
        let refused = self.peers.values().flat_map(move |peer| peer.refusals.of_room(room));
        self.merge(host.room(room).into_iter(), refused, host)
    }

    /// Combines the peerings of `rooms` with the refused joins. If a pair of a local and a remote room has both, only
    /// one is listed: the refusal if the peering is idle, and otherwise the peering.
    fn merge<'a>(
        &'a self,
        rooms: impl Iterator<Item = &'a Room>,
        refused: impl Iterator<Item = PeeringHealth<'a>>,
        host: &'a RoomHost,
    ) -> impl Iterator<Item = PeeringHealth<'a>> {
        let is_refused = move |peering: &PeeringHealth<'_>| {
            let site = self.peers.get(peering.peer.domain().as_str());
            site.is_some_and(|site| site.refusals.of_room(peering.room).any(|refused| refused.peer == peering.peer))
        };
        let is_active = move |refused: &PeeringHealth<'_>| {
            let mut peerings = host.room(refused.room).into_iter().flat_map(Room::peering_health);
            peerings.any(|peering| peering.peer == refused.peer && peering.state != PeeringStatus::Idle)
        };
        rooms
            .flat_map(Room::peering_health)
            .filter(move |peering| peering.state != PeeringStatus::Idle || !is_refused(peering))
            .chain(refused.filter(move |refused| !is_active(refused)))
    }

    /// Counts a stanza for a room of this node, if a peer sent it.
    pub(crate) fn count_received(&mut self, stanza: &Stanza, site: &Site) {
        if let Some(peer) = stanza.head.from.as_ref().and_then(|from| self.peer(from.domain().as_str(), site)) {
            peer.traffic.bytes_received += received_bytes(stanza);
        }
    }

    /// Updates the measurements from the effects that `room` produced for one input. The effects are already committed.
    pub(crate) fn observe_release(
        &mut self,
        room: &BareJid,
        effects: &[Effect],
        input: Option<&Received>,
        site: &Site,
        now: Now,
    ) {
        for effect in effects {
            match (effect, input) {
                (Effect::Out(Output::Peer { peer, bytes, .. }), _) => {
                    if let Some(peer) = self.peer(peer.domain().as_str(), site) {
                        peer.traffic.bytes_sent += bytes.len() as u64;
                    }
                }
                (Effect::MessageLogged, Some(input)) => self.message_latency.record(now.mono.saturating_sub(input.at)),
                (Effect::PeerMessageLogged { sent_at }, Some(input)) => {
                    let from = input.stanza.head.from.as_ref();
                    if let Some(peer) = from.and_then(|from| self.peer(from.domain().as_str(), site)) {
                        peer.traffic.lag.record(now.wall.since(*sent_at));
                    }
                }
                (Effect::Deleted(deletion), _) => tracing::info!(%room, cause = deletion.cause(), "deleted a room"),
                (Effect::RestoreDetected(copy), _) => tracing::warn!(
                    %room,
                    peer = %copy,
                    "the peer has a newer state of the room, so this site seems to have been restored from a backup; \
                     removals and bans of the peers' users still apply, but check the other members and the settings"
                ),
                (Effect::Peering(peer, event), _) => self.observe_peering(room, peer, event, site, now),
                _ => {}
            }
        }
    }

    /// Records and logs an event between the local room `room` and the remote room `remote`.
    pub(crate) fn observe_peering(
        &mut self,
        room: &BareJid,
        remote: &BareJid,
        event: &PeeringEvent,
        site: &Site,
        now: Now,
    ) {
        let domain = remote.domain().as_str();
        match event {
            PeeringEvent::Changed(state, reason) => {
                // Create the entry even for a domain without a FederationPeer, so that the change is logged. Removing a
                // FederationPeer closes its peerings, and those events arrive afterwards. The next tick removes the
                // entry.
                let peer = self.peers.entry(domain.into()).or_default();
                if *state == PeeringStatus::Joined {
                    peer.refusals.lift(remote);
                }
                peer.log.record((room, remote), *state, reason, now.mono);
            }
            PeeringEvent::Gap(direction, gap) => {
                let (first, last) = gap.period.map(|(first, last)| (first.to_string(), last.to_string())).unzip();
                tracing::warn!(
                    %room,
                    peer = %remote,
                    direction = direction.name(),
                    messages = (gap.messages > 0).then_some(gap.messages),
                    first,
                    last,
                    "{}",
                    gap_warning(gap.cause)
                );
                if gap.cause.is_certain()
                    && let Some(peer) = self.peer(domain, site)
                {
                    let GapTotals { gaps, messages } = &mut peer.traffic.gaps[*direction as usize];
                    (*gaps, *messages) = (*gaps + 1, messages.saturating_add(gap.messages));
                }
            }
            PeeringEvent::Refused(refusal) => {
                let Some(peer) = self.peer(domain, site) else { return };
                let total = peer.traffic.refused.entry(*refusal).or_default();
                *total += 1;
                let limiter = peer.refusal_logs.entry(*refusal).or_default();
                if limiter.fits_at(1, REFUSAL_LOG_RATE) <= now.mono {
                    limiter.charge(1, REFUSAL_LOG_RATE, now.mono);
                    let reason = refusal.as_str();
                    tracing::info!(%room, peer = %remote, reason, total, "refused a message, because {refusal}");
                }
            }
            PeeringEvent::Repaired(messages) => {
                tracing::warn!(%room, peer = %remote, messages, "an audit fetched messages that the room lacked");
                if let Some(peer) = self.peer(domain, site) {
                    peer.traffic.repaired += messages;
                }
            }
            PeeringEvent::TransferFailed(failure) => {
                let limiter = &mut self.peers.entry(domain.into()).or_default().failed_transfer_log;
                if limiter.fits_at(1, FAILED_TRANSFER_LOG_RATE) <= now.mono {
                    limiter.charge(1, FAILED_TRANSFER_LOG_RATE, now.mono);
                    // The file's id would let a reader of the log download it.
                    tracing::warn!(%room, peer = %remote, reason = %failure, "cannot fetch a file");
                }
            }
            PeeringEvent::JoinRefused(refusal) => match self.peer(domain, site) {
                Some(peer) => {
                    let is_new = peer.refusals.record(room, remote, refusal, now);
                    if is_new {
                        let reason = PeeringReason::Refused(refusal.clone());
                        peer.log.record((room, remote), PeeringStatus::Rejected, &reason, now.mono);
                    }
                }
                None if *refusal == JoinRefusal::SiteNotAllowed => self.record_unknown_site(room, domain, now.mono),
                None => {}
            },
        }
    }

    /// Records a refused join from a domain without a FederationPeer. Only the domain is stored and logged, because the
    /// full address may identify a user.
    fn record_unknown_site(&mut self, room: &BareJid, domain: &str, now: Duration) {
        if let Some(last_join) = self.unknown_sites.get_mut(domain) {
            *last_join = now;
            return;
        }
        if self.unknown_sites.len() < MAX_UNKNOWN_SITES {
            self.unknown_sites.insert(domain.into(), now);
        }
        if self.unknown_site_log.fits_at(1, UNKNOWN_SITE_LOG_RATE) <= now {
            self.unknown_site_log.charge(1, UNKNOWN_SITE_LOG_RATE, now);
            tracing::warn!(%room, peer = domain, "refused a join from a site that has no FederationPeer");
        }
    }

    /// Expires refusals, logs the summaries that are due, and forgets the sites whose FederationPeer was removed.
    pub(crate) fn tick(&mut self, site: &Site, now: Now) {
        self.peers.retain(|domain, peer| {
            let config = site.peers.get(domain);
            peer.log.tick(domain, if config.is_some() { now.mono } else { Duration::MAX });
            config.inspect(|config| peer.refusals.expire(refusal_timeout(config.timers), now.mono)).is_some()
        });
        let timeout = refusal_timeout(PeerTimers::default());
        self.unknown_sites
            .retain(|domain, last_join| now.mono < *last_join + timeout && !site.peers.contains_key(domain));
    }

    /// The entry for `domain`, if a FederationPeer names that domain.
    fn peer(&mut self, domain: &str, site: &Site) -> Option<&mut Peer> {
        let (domain, _) = site.peers.get_key_value(domain)?;
        if !self.peers.contains_key(domain) {
            self.peers.insert(domain.clone(), Peer::default());
        }
        self.peers.get_mut(domain)
    }
}

/// How long a refusal stays listed if the remote room does not repeat its join. A rejected room retries within 16 times
/// `timers.retry`, so the timeout is somewhat longer.
fn refusal_timeout(timers: PeerTimers) -> Duration {
    timers.retry * 18 + timers.ack_timeout
}
