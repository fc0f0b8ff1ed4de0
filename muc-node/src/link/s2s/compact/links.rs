//! The event loop's side of the compact links: one [`Peer`] for each peer that may use one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use warren_mesh::grpc::proto;
use warren_model::{Incarnation, Now, Pairing};
use warren_node::{Input, Node};
use warren_room::Site;
use warren_stream::{Backoff, CloseReason};

use super::peer::{Effect, Peer};
use super::{Event, Negotiations, Rank, is_enabled};
use crate::cluster::{Cluster, PeerLinkEvent};
use crate::link::s2s::traffic::TrafficTable;
use crate::link::s2s::tuning::Tuning;

/// How often the core learns of the progress on each slow link.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// At shutdown, the node waits for a link's output only if the round trip is shorter than this. The rooms resend the
/// rest later.
const MAX_DRAIN_ROUND_TRIP: Duration = Duration::from_secs(1);

/// The compact links of one node.
pub(in crate::link::s2s) struct Links {
    peers: BTreeMap<Box<str>, Peer>,
    /// The configuration that was last applied.
    site: Arc<Site>,
    negotiations: Negotiations,
    traffic: TrafficTable,
    backoff: Backoff,
    seed: u64,
    next_report: Duration,
    next_dial: Option<Duration>,
    effects: Effects,
}

/// The effects of all peers, sorted by their consumer.
#[derive(Default)]
struct Effects {
    inputs: Vec<Input>,
    messages: Vec<(Option<Incarnation>, proto::PeerLink)>,
    abandoned: Vec<Box<str>>,
}

impl Effects {
    fn collect(&mut self, domain: &str, peer: &mut Peer) {
        for effect in peer.take_effects() {
            match effect {
                Effect::Input(input) => self.inputs.push(input),
                Effect::Send(to, what) => {
                    self.messages.push((to, proto::PeerLink { domain: domain.to_owned(), what: Some(what) }));
                }
                Effect::Abandon => self.abandoned.push(domain.into()),
            }
        }
    }
}

impl Links {
    pub fn new(negotiations: Negotiations, traffic: TrafficTable, backoff: Backoff, seed: u64) -> Self {
        Self {
            peers: BTreeMap::new(),
            site: Arc::default(),
            negotiations,
            traffic,
            backoff,
            seed,
            next_report: Duration::ZERO,
            next_dial: None,
            effects: Effects::default(),
        }
    }

    /// Applies the FederationPeer objects. An existing XML stream to a peer that may now use the compact link is closed.
    ///
    /// A peer whose addresses or authentication rules have changed must connect again. A compact link never idles out,
    /// so the owner of a revoked key would otherwise keep receiving the site's output.
    pub fn set_peers(&mut self, site: &Arc<Site>, now: Duration) {
        let previous = std::mem::replace(&mut self.site, site.clone());
        self.negotiations.set_peers(site);
        self.remove_peers(|domain| {
            let configs = site.peers.get(domain).zip(previous.peers.get(domain));
            configs.is_none_or(|(config, before)| !is_enabled(config) || config.streams != before.streams)
        });
        for (domain, config) in site.peers.iter().filter(|(_, config)| is_enabled(config)) {
            if !self.peers.contains_key(domain) {
                // Two idle sites that start together must not dial at the same time. Of two paired sites, only one dials.
                let turn = if config.streams.pairing.is_some() { 0 } else { 1 + u32::from(**domain < *site.domain) };
                let delay = Tuning::of(config.profile()).compact().idle_dial_delay * turn;
                let mut peer = Peer::new(domain.clone(), delay, self.backoff, now);
                self.effects.collect(domain, &mut peer);
                self.effects.abandoned.push(domain.clone());
                self.peers.insert(domain.clone(), peer);
            }
        }
    }

    /// Makes the selected paired peers authenticate again.
    pub fn reconnect_paired(&mut self, is_selected: impl Fn(&str, &Pairing) -> bool, now: Duration) {
        let site = self.site.clone();
        self.remove_peers(|domain| {
            let pairing = site.peers.get(domain).and_then(|config| config.streams.pairing.as_ref());
            pairing.is_some_and(|pairing| is_selected(domain, pairing))
        });
        self.set_peers(&site, now);
    }

    /// Closes all links gracefully.
    pub fn close(&mut self) {
        self.remove_peers(|_| true);
    }

    fn remove_peers(&mut self, is_removed: impl Fn(&str) -> bool) {
        for (domain, mut peer) in self.peers.extract_if(.., |domain, _| is_removed(domain)) {
            peer.close();
            self.effects.collect(&domain, &mut peer);
            // An attempt that yields a compact link would now end without a result.
            self.effects.abandoned.push(domain);
        }
    }

    /// Whether a compact link, on this node or another one, carries the output for the domain.
    pub fn carries(&self, domain: &str) -> bool {
        self.peers.get(domain).is_some_and(|peer| peer.rank().is_some())
    }

    /// Whether this node has the connection to the domain.
    pub fn holds(&self, domain: &str) -> bool {
        self.peers.get(domain).is_some_and(Peer::is_holder)
    }

    /// Whether this node may connect to the domain now. Always true for a domain that may not use the compact link.
    pub fn may_dial(&self, domain: &str, now: Duration) -> bool {
        self.peers.get(domain).is_none_or(|peer| peer.may_dial(now))
    }

    /// The peers to dial although there is no output for them.
    pub fn idle_dials<'a>(&'a self, site: &'a Site, now: Duration) -> impl Iterator<Item = &'a Box<str>> {
        let is_active = |domain| {
            site.peers
                .get(domain)
                .is_some_and(|config| !config.suspended && config.streams.pairing.as_ref().is_none_or(Pairing::is_hub))
        };
        let due = self.peers.iter().filter(move |(domain, peer)| peer.wants_idle_dial(now) && is_active(*domain));
        // An incoming handshake may be that peer's.
        due.map(|(domain, _)| domain).filter(|_| !self.negotiations.has_incoming())
    }

    pub fn on_dial(&mut self, domain: &str) {
        self.update(domain, Peer::on_dial);
    }

    pub fn on_dial_failed(&mut self, domain: &str) {
        self.update(domain, Peer::on_dial_failed);
    }

    pub fn on_xml_online(&mut self, domain: &str) {
        self.update(domain, Peer::on_xml_online);
    }

    pub fn on_xml_closed(&mut self, domain: &str, reason: &CloseReason, now: Duration) {
        self.update(domain, |peer| peer.on_xml_closed(reason, now));
    }

    /// Handles an event of the connection with this rank.
    pub fn handle(&mut self, domain: &str, rank: Rank, event: Event, now: Duration) {
        self.seed = self.seed.wrapping_add(1);
        let seed = self.seed;
        self.update(domain, |peer| match event {
            Event::Established { dialled, adopt } => {
                if let Some(output) = peer.adopt(rank, dialled, now) {
                    drop(adopt.send(output));
                }
            }
            Event::Writable(bytes) => peer.on_writable(rank, bytes),
            Event::Closed(end) => peer.on_closed(rank, &end, now, seed),
        });
    }

    /// Sends and receives the messages with which the nodes of a site share their links.
    pub fn exchange(&mut self, cluster: Option<&mut Cluster>, events: Vec<PeerLinkEvent>, now: Duration) {
        let Some(cluster) = cluster else { return self.effects.messages.clear() };
        for event in events {
            match event {
                PeerLinkEvent::Connected(node) => self.update_all(|_, peer| peer.announce_to(node)),
                PeerLinkEvent::Disconnected(node) => self.update_all(|_, peer| peer.on_disconnected(node, now)),
                PeerLinkEvent::Message(from, proto::PeerLink { domain, what: Some(what) }) => {
                    self.update(&domain, |peer| peer.on_message(from, cluster.me(), what, now));
                }
                // A later release may add kinds of message.
                PeerLinkEvent::Message(..) => {}
            }
        }
        for (to, message) in self.effects.messages.drain(..) {
            cluster.queue_peer_link(to, &message);
        }
    }

    /// Reports the progress on the links to all slow peers, including those that get XML.
    pub fn tick(&mut self, site: &Site, now: Duration) {
        self.next_dial = self.peers.values().filter_map(|peer| peer.deadline(now)).min();
        if now < self.next_report {
            return;
        }
        self.next_report = now + REPORT_INTERVAL;
        for (domain, _) in site.peers.iter().filter(|(_, config)| config.slow) {
            let Some(traffic) = self.traffic.get(domain) else { continue };
            if self.holds(domain) {
                self.update(domain, |peer| peer.report(traffic.take_report(true)));
            } else if !self.carries(domain)
                && let report = traffic.take_report(false)
                && report.moved
            {
                self.effects.inputs.push(Input::LinkReport(domain.clone(), report));
            }
        }
    }

    /// When the event loop must run again. It runs at least once a second anyway, which suffices for the reports.
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.effects.messages.is_empty() { self.next_dial } else { Some(Duration::ZERO) }
    }

    /// Passes the node's output to the links as far as they accept it.
    pub fn flush(&mut self, node: &mut Node, now: Now) {
        if self.peers.is_empty() {
            return;
        }
        let egress = node.egress();
        let waiting = egress.domains_with_output().chain(egress.domains_with_replies());
        let waiting: BTreeSet<_> = waiting.filter(|domain| self.carries(domain)).cloned().collect();
        self.update_all(|domain, peer| {
            peer.flush(|demand| if waiting.contains(domain) { demand.take(node, domain, now) } else { None });
        });
    }

    /// Whether all chat that can be written promptly has been written.
    pub fn is_flushed(&self, node: &Node) -> bool {
        let is_prompt = |peer: &Peer| peer.rank().is_some() && peer.round_trip() < MAX_DRAIN_ROUND_TRIP;
        !self.peers.iter().any(|(domain, peer)| is_prompt(peer) && node.egress().has_chat(domain))
    }

    /// Takes the inputs for the node.
    pub fn take_inputs(&mut self) -> Vec<Input> {
        std::mem::take(&mut self.effects.inputs)
    }

    /// Takes the domains whose XML streams and connection attempts must end.
    pub fn take_abandoned(&mut self) -> Vec<Box<str>> {
        std::mem::take(&mut self.effects.abandoned)
    }

    fn update(&mut self, domain: &str, change: impl FnOnce(&mut Peer)) {
        let Some(peer) = self.peers.get_mut(domain) else { return };
        let before = peer.rank();
        change(peer);
        if let Some(rank) = peer.rank().filter(|rank| Some(*rank) != before) {
            self.negotiations.record_connection(domain, rank);
        }
        self.effects.collect(domain, peer);
    }

    fn update_all(&mut self, mut change: impl FnMut(&str, &mut Peer)) {
        for (domain, peer) in &mut self.peers {
            change(domain, peer);
            self.effects.collect(domain, peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::error::TryRecvError;
    use tokio::sync::oneshot;
    use warren_model::{PeerConfig, PeerStreams};

    use super::*;

    const PEER: &str = "ship.lit";

    #[test]
    fn removing_a_peer_or_changing_its_authentication_closes_its_link() {
        let pinned = |key: &str| PeerConfig {
            slow: true,
            streams: PeerStreams { keys: [key.into()].into(), ..PeerStreams::default() },
            ..PeerConfig::default()
        };
        let site = |peer: Option<PeerConfig>| {
            Arc::new(Site { peers: peer.map(|peer| (PEER.into(), peer)).into_iter().collect(), ..Site::default() })
        };
        for (peer, is_closed) in [
            (Some(PeerConfig { hf: true, ..pinned("aa") }), false),
            (Some(pinned("bb")), true),
            (Some(PeerConfig { slow: false, ..pinned("aa") }), true),
            (None, true),
        ] {
            let (backoff, now) = (Backoff::new(Duration::from_secs(1), Duration::from_secs(8)), Duration::ZERO);
            let mut links = Links::new(Negotiations::default(), TrafficTable::default(), backoff, 1);
            links.set_peers(&site(Some(pinned("aa"))), now);
            let (adopt, mut adopted) = oneshot::channel();
            links.handle(PEER, Rank::new(1, 0), Event::Established { dialled: false, adopt }, now);
            let mut output = adopted.try_recv().unwrap();

            links.set_peers(&site(peer.clone()), now);
            assert_eq!(output.try_recv() == Err(TryRecvError::Disconnected), is_closed, "{peer:?}");
            assert_eq!(links.may_dial(PEER, now), is_closed, "{peer:?}");
        }
    }
}
