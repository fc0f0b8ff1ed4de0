//! Chooses the node that holds each peer's compact link, and relays the output of the site's other nodes to it
//! (docs/internals/protocol-compact.md).
//!
//! A [`Relay`] runs beside each [`Node`]. Its caller owns the connections and the mesh: it reports their events, and
//! executes the resulting [`Effect`]s in order.
//!
//! - `peer`: the choice of one peer's connection, and of the node that dials
//! - `feed`: the order in which the nodes' output enters that connection
//! - `message`: what the nodes send each other
//! - `standby`: when the link to a hub's standby is needed

mod feed;
mod message;
mod peer;
mod standby;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use warren_model::{FlavourHint, Incarnation, LinkProfile, Now, Pairing, PeerConfig, StandbyRole};
use warren_room::Site;
use warren_stream::CloseReason;

pub use self::message::{Buffer, Holding, Message, Priority, Rank};
use self::peer::Peer;
use self::standby::Usage;
use crate::{Input, LinkReport, Node};

/// At shutdown, the node waits for a link's output only if the round trip is shorter than this. The rooms resend the
/// rest later.
const MAX_DRAIN_ROUND_TRIP: Duration = Duration::from_secs(1);

/// Whether the node offers and accepts the compact link for this peer.
pub fn is_enabled(peer: &PeerConfig) -> bool {
    (peer.slow || peer.auto.is_some() || peer.streams.compact || peer.streams.pairing.is_some())
        && matches!(peer.flavour, FlavourHint::Auto | FlavourHint::Warren)
}

/// An action for the caller. It concerns the link to one peer.
#[derive(Debug)]
pub enum Effect {
    /// Pass the input to the node.
    Input(Input),
    /// Send the message to one other node, or to all.
    Send(Option<Incarnation>, Message),
    /// End this node's XML stream or connection attempt.
    Abandon,
    /// The site now uses this connection. One that this node accepts later needs a higher generation.
    Chosen(Rank),
    /// Write the buffer to this node's connection. At most three follow each one that the connection has asked for.
    Write(Buffer),
    /// Close this node's connection after the buffers so far.
    Close,
}

/// Why a connection has ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum End {
    /// One side closed it on purpose.
    #[error("it was closed cleanly")]
    Clean,
    /// The network failed.
    #[error("{0}")]
    Lost(String),
    /// One side rejected the other's data. The text may quote the peer.
    #[error("{0}")]
    Fault(String),
}

/// One node's view of the site's compact links. It ignores events for a domain that may not use one.
#[derive(Debug)]
pub struct Relay {
    peers: BTreeMap<Box<str>, Peer>,
    standbys: BTreeMap<Box<str>, Usage>,
    /// The configuration that was last applied.
    site: Arc<Site>,
    idle_dial_delay: fn(LinkProfile) -> Duration,
    retry_delays: (Duration, Duration),
    seed: u64,
    next_dial: Option<Duration>,
    effects: Vec<(Box<str>, Effect)>,
}

impl Relay {
    /// Creates a relay without peers. `idle_dial_delay` gives the time for which a site without output lets the other
    /// one dial first. `retry_delays` are the first and the longest delay after a faulty or short-lived connection.
    /// `seed` determines their jitter.
    pub fn new(idle_dial_delay: fn(LinkProfile) -> Duration, retry_delays: (Duration, Duration), seed: u64) -> Self {
        Self {
            peers: BTreeMap::new(),
            standbys: BTreeMap::new(),
            site: Arc::default(),
            idle_dial_delay,
            retry_delays,
            seed,
            next_dial: None,
            effects: Vec::new(),
        }
    }

    /// Takes the pending effects, each with its peer's domain.
    pub fn take_effects(&mut self) -> Vec<(Box<str>, Effect)> {
        std::mem::take(&mut self.effects)
    }

    /// Applies the FederationPeer objects. An existing XML stream to a peer that may now use the compact link is closed.
    ///
    /// A peer whose addresses or authentication rules have changed must connect again. A compact link never idles out,
    /// so the owner of a revoked key would otherwise keep receiving the site's output.
    pub fn set_peers(&mut self, site: &Arc<Site>, now: Duration) {
        let previous = std::mem::replace(&mut self.site, site.clone());
        self.remove_peers(|domain| {
            let configs = site.peers.get(domain).zip(previous.peers.get(domain));
            configs.is_none_or(|(config, before)| !is_enabled(config) || config.streams != before.streams)
        });
        self.standbys.retain(|domain, _| site.peers.get(domain).is_some_and(|config| config.standby_of().is_some()));
        for (domain, config) in site.peers.iter().filter(|(_, config)| is_enabled(config)) {
            if config.standby_of().is_some() {
                self.standbys.entry(domain.clone()).or_default();
            }
            if !self.peers.contains_key(domain) {
                // Two idle sites that start together must not dial at the same time. Of two paired sites, only one dials.
                let turn = if config.streams.pairing.is_some() { 0 } else { 1 + u32::from(**domain < *site.domain) };
                let delay = (self.idle_dial_delay)(config.profile()) * turn;
                let mut peer = Peer::new(domain.clone(), delay, self.retry_delays, now);
                self.effects.extend(peer.take_effects());
                self.effects.push((domain.clone(), Effect::Abandon));
                self.peers.insert(domain.clone(), peer);
            }
        }
    }

    /// Closes all links gracefully.
    pub fn close(&mut self) {
        self.remove_peers(|_| true);
    }

    fn remove_peers(&mut self, is_removed: impl Fn(&str) -> bool) {
        for (domain, mut peer) in self.peers.extract_if(.., |domain, _| is_removed(domain)) {
            peer.close();
            self.effects.extend(peer.take_effects());
            // An attempt that yields a compact link would now end without a result.
            self.effects.push((domain, Effect::Abandon));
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

    /// The latest report on the compact link that carries the output for the domain.
    pub fn last_report(&self, domain: &str) -> Option<LinkReport> {
        self.peers.get(domain).filter(|peer| peer.rank().is_some()).map(Peer::last_report)
    }

    /// Whether this node may connect to the domain now. Always true for a domain that may not use the compact link.
    pub fn may_dial(&self, domain: &str, now: Duration) -> bool {
        self.peers.get(domain).is_none_or(|peer| peer.may_dial(now))
    }

    /// The peers to dial although there is no output for them.
    pub fn idle_dials(&self, now: Duration) -> impl Iterator<Item = &Box<str>> {
        let is_active = move |config: &PeerConfig| {
            !config.suspended
                && config.standby != Some(StandbyRole::Ship)
                && self.standbys.get(&config.domain).is_none_or(|usage| usage.has_rooms)
                && config.streams.pairing.as_ref().is_none_or(Pairing::is_hub)
        };
        let due = self.peers.iter().filter(move |(_, peer)| peer.wants_idle_dial(now));
        due.map(|(domain, _)| domain).filter(move |domain| self.site.peers.get(*domain).is_some_and(is_active))
    }

    /// Records that this node has started to connect.
    pub fn on_dial(&mut self, domain: &str) {
        self.update(domain, Peer::on_dial);
    }

    /// Records that this node's attempt to connect has failed.
    pub fn on_dial_failed(&mut self, domain: &str) {
        self.update(domain, Peer::on_dial_failed);
    }

    /// Records that the peer has answered this node's dial with an XML stream.
    pub fn on_xml_online(&mut self, domain: &str) {
        self.update(domain, Peer::on_xml_online);
    }

    /// Handles the end of this node's XML stream.
    pub fn on_xml_closed(&mut self, domain: &str, reason: &CloseReason, now: Duration) {
        self.update(domain, |peer| peer.on_xml_closed(reason, now));
    }

    /// Offers a new, authenticated connection of this node. If this returns false, the caller must drop it. Otherwise
    /// the pending effects close its predecessor, and later ones concern the new connection.
    pub fn adopt(&mut self, domain: &str, rank: Rank, dialled: bool, now: Duration) -> bool {
        self.update(domain, |peer| peer.adopt(rank, dialled, now)).unwrap_or(false)
    }

    /// Records that a connection of this node takes one buffer with about `bytes` of XML.
    pub fn on_writable(&mut self, domain: &str, rank: Rank, bytes: usize) {
        self.update(domain, |peer| peer.on_writable(rank, bytes));
    }

    /// Passes the progress of the connection that this node holds to all nodes.
    pub fn report(&mut self, domain: &str, report: LinkReport) {
        self.update(domain, |peer| peer.report(report));
    }

    /// Handles the end of a connection of this node.
    pub fn on_closed(&mut self, domain: &str, rank: Rank, end: &End, now: Duration) {
        self.seed = self.seed.wrapping_add(1);
        let seed = self.seed;
        self.update(domain, |peer| peer.on_closed(rank, end, now, seed));
    }

    /// Handles a new mesh session with `node`.
    pub fn on_node_connected(&mut self, node: Incarnation) {
        self.update_all(|_, peer| peer.announce_to(node));
    }

    /// Handles the end of the mesh session with `node`, which may have lost messages.
    pub fn on_node_disconnected(&mut self, node: Incarnation, now: Duration) {
        self.update_all(|_, peer| peer.on_disconnected(node, now));
    }

    /// Handles a message that the node `from` has sent to this node, `me`.
    pub fn on_message(&mut self, domain: &str, from: Incarnation, me: Incarnation, message: Message, now: Duration) {
        self.update(domain, |peer| peer.on_message(from, me, message, now));
    }

    /// Updates [`Self::next_deadline`].
    pub fn tick(&mut self, now: Duration) {
        self.next_dial = self.peers.values().filter_map(|peer| peer.deadline(now)).min();
    }

    /// When a wait before a dial ends, or zero while effects are pending.
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.effects.is_empty() { self.next_dial } else { Some(Duration::ZERO) }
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
        self.watch_standbys(node, now.mono);
    }

    fn watch_standbys(&mut self, node: &Node, now: Duration) {
        for (domain, usage) in &mut self.standbys {
            let Some(config) = self.site.peers.get(domain) else { continue };
            if let Some(hub) = config.standby_of()
                && usage.has_lost_hub(self.peers.get(hub).and_then(Peer::rank).is_some(), config, now)
            {
                self.effects.push((hub.into(), Effect::Input(Input::Unreachable(hub.into()))));
            }
            let Some(peer) = self.peers.get_mut(domain) else { continue };
            if !peer.is_holder()
                || self.effects.iter().any(|(to, effect)| to == domain && matches!(effect, Effect::Write(_)))
            {
                usage.record(now);
            }
            if usage.poll(node, config, now) && peer.is_holder() {
                peer.close();
                self.effects.extend(peer.take_effects());
            }
        }
    }

    /// Whether all chat that can be written promptly has been written.
    pub fn is_flushed(&self, node: &Node) -> bool {
        let is_prompt = |peer: &Peer| peer.rank().is_some() && peer.round_trip() < MAX_DRAIN_ROUND_TRIP;
        !self.peers.iter().any(|(domain, peer)| is_prompt(peer) && node.egress().has_chat(domain))
    }

    fn update<T>(&mut self, domain: &str, change: impl FnOnce(&mut Peer) -> T) -> Option<T> {
        let peer = self.peers.get_mut(domain)?;
        let result = change(peer);
        self.effects.extend(peer.take_effects());
        Some(result)
    }

    fn update_all(&mut self, mut change: impl FnMut(&str, &mut Peer)) {
        for (domain, peer) in &mut self.peers {
            change(domain, peer);
            self.effects.extend(peer.take_effects());
        }
    }
}
