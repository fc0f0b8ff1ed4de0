//! Connects the core's [`Relay`] to this node's connections and to the mesh.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use warren_mesh::grpc::proto;
use warren_model::{Incarnation, Now};
use warren_node::relay::{Buffer, Effect, Rank, Relay};
use warren_node::{Input, Node};
use warren_room::Site;

use super::{Event, Negotiations, wire};
use crate::cluster::{Cluster, PeerLinkEvent};
use crate::link::s2s::traffic::TrafficTable;
use crate::link::s2s::tuning::idle_dial_delay;

/// How often the core learns of the progress on each slow or compact link.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The compact links of one node.
pub(in crate::link::s2s) struct Links {
    pub relay: Relay,
    /// The input of each connection that this node holds. Dropping the sender closes the connection.
    connections: BTreeMap<Box<str>, mpsc::UnboundedSender<Buffer>>,
    negotiations: Negotiations,
    traffic: TrafficTable,
    next_report: Duration,
    inputs: Vec<Input>,
    messages: Vec<(Option<Incarnation>, proto::PeerLink)>,
    abandoned: Vec<Box<str>>,
}

impl Links {
    pub fn new(
        negotiations: Negotiations,
        traffic: TrafficTable,
        retry_delays: (Duration, Duration),
        seed: u64,
    ) -> Self {
        Self {
            relay: Relay::new(idle_dial_delay, retry_delays, seed),
            connections: BTreeMap::new(),
            negotiations,
            traffic,
            next_report: Duration::ZERO,
            inputs: Vec::new(),
            messages: Vec::new(),
            abandoned: Vec::new(),
        }
    }

    /// Applies the FederationPeer objects.
    pub fn set_peers(&mut self, site: &Arc<Site>, now: Duration) {
        self.negotiations.set_peers(site);
        self.relay.set_peers(site, now);
        self.execute_effects();
    }

    /// The peers to dial although there is no output for them.
    pub fn idle_dials(&self, now: Duration) -> impl Iterator<Item = &Box<str>> {
        // An incoming handshake may be that peer's.
        self.relay.idle_dials(now).filter(|_| !self.negotiations.has_incoming())
    }

    /// Handles an event of the connection with this rank.
    pub fn handle(&mut self, domain: &str, rank: Rank, event: Event, now: Duration) {
        match event {
            Event::Established { dialled, adopt } => {
                if self.relay.adopt(domain, rank, dialled, now) {
                    // This closes the previous connection.
                    self.execute_effects();
                    let (sender, receiver) = mpsc::unbounded_channel();
                    self.connections.insert(domain.into(), sender);
                    drop(adopt.send(receiver));
                }
            }
            Event::Writable(bytes) => self.relay.on_writable(domain, rank, bytes),
            Event::Changed => {
                if let Some(traffic) = self.traffic.get(domain).filter(|_| self.relay.holds(domain)) {
                    self.relay.report(domain, traffic.take_report(true));
                }
            }
            Event::Closed(end) => {
                self.relay.on_closed(domain, rank, &end, now);
                self.negotiations.retain_connections(|domain| self.relay.carries(domain));
            }
        }
    }

    /// Sends and receives the messages with which the nodes of a site share their links.
    pub fn exchange(&mut self, cluster: Option<&mut Cluster>, events: Vec<PeerLinkEvent>, now: Duration) {
        let Some(cluster) = cluster else {
            self.execute_effects();
            return self.messages.clear();
        };
        for event in events {
            match event {
                PeerLinkEvent::Connected(node) => self.relay.on_node_connected(node),
                PeerLinkEvent::Disconnected(node) => self.relay.on_node_disconnected(node, now),
                PeerLinkEvent::Message(from, proto::PeerLink { domain, what: Some(what) }) => {
                    self.relay.on_message(&domain, from, cluster.me(), wire::decode(what), now);
                }
                // Protobuf ignores a kind of message that it does not know.
                PeerLinkEvent::Message(..) => {}
            }
        }
        self.execute_effects();
        for (to, message) in self.messages.drain(..) {
            cluster.queue_peer_link(to, &message);
        }
    }

    /// Reports the progress on the compact links, and on the XML streams to slow peers.
    pub fn tick(&mut self, site: &Site, now: Duration) {
        self.relay.tick(now);
        if now < self.next_report {
            return;
        }
        self.next_report = now + REPORT_INTERVAL;
        self.negotiations.retain_connections(|domain| self.relay.carries(domain));
        for (domain, config) in &site.peers {
            let Some(traffic) = self.traffic.get(domain) else { continue };
            if self.relay.holds(domain) {
                self.relay.report(domain, traffic.take_report(true));
            } else if config.slow
                && !self.relay.carries(domain)
                && let report = traffic.take_report(false)
                && report.moved
            {
                self.inputs.push(Input::LinkReport(domain.clone(), report));
            }
        }
    }

    /// When the event loop must run again. It runs at least once a second anyway, which suffices for the reports.
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.messages.is_empty() { self.relay.next_deadline() } else { Some(Duration::ZERO) }
    }

    /// Passes the node's output to the links as far as they accept it.
    pub fn flush(&mut self, node: &mut Node, now: Now) {
        self.relay.flush(node, now);
        self.execute_effects();
    }

    /// Takes the inputs for the node.
    pub fn take_inputs(&mut self) -> Vec<Input> {
        self.execute_effects();
        std::mem::take(&mut self.inputs)
    }

    /// Takes the domains whose XML streams and connection attempts must end.
    pub fn take_abandoned(&mut self) -> Vec<Box<str>> {
        self.execute_effects();
        std::mem::take(&mut self.abandoned)
    }

    /// Executes the effects on the connections, and queues the others for their consumers.
    fn execute_effects(&mut self) {
        for (domain, effect) in self.relay.take_effects() {
            match effect {
                Effect::Input(input) => self.inputs.push(input),
                Effect::Send(to, message) => {
                    self.messages
                        .push((to, proto::PeerLink { domain: domain.into(), what: Some(wire::encode(message)) }));
                }
                Effect::Abandon => self.abandoned.push(domain),
                Effect::Chosen(rank) => self.negotiations.record_connection(&domain, rank),
                Effect::Write(buffer) => {
                    if let Some(connection) = self.connections.get(&domain) {
                        // If the connection has ended, its `Closed` event reports the loss.
                        drop(connection.send(buffer));
                    }
                }
                Effect::Close => drop(self.connections.remove(&domain)),
            }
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
            let (retry_delays, now) = ((Duration::from_secs(1), Duration::from_secs(8)), Duration::ZERO);
            let mut links = Links::new(Negotiations::default(), TrafficTable::default(), retry_delays, 1);
            links.set_peers(&site(Some(pinned("aa"))), now);
            let (adopt, mut adopted) = oneshot::channel();
            links.handle(PEER, Rank::new(1, 0), Event::Established { dialled: false, adopt }, now);
            let mut output = adopted.try_recv().unwrap();

            links.set_peers(&site(peer.clone()), now);
            assert_eq!(output.try_recv() == Err(TryRecvError::Disconnected), is_closed, "{peer:?}");
            assert_eq!(links.relay.may_dial(PEER, now), is_closed, "{peer:?}");
        }
    }
}
