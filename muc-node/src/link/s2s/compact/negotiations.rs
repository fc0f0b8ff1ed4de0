//! The state that outlives a single handshake of the compact link.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::time::Instant;
use warren_room::Site;

use super::Rank;
use crate::link::s2s::lock;

/// How long the node remembers that a peer's STARTTLS port does not accept direct TLS.
const PROBE_INTERVAL: Duration = Duration::from_hours(24);

/// Shared by the event loop and all handshakes.
#[derive(Clone, Debug, Default)]
pub(in crate::link::s2s) struct Negotiations {
    peers: Arc<Mutex<BTreeMap<Box<str>, History>>>,
    /// Each incoming handshake holds a weak reference.
    incoming: Arc<()>,
}

#[derive(Debug, Default)]
struct History {
    /// The highest generation of any connection with the peer.
    generation: u32,
    probe_failed_at: Option<Instant>,
    is_connected: bool,
}

impl Negotiations {
    /// Adds the peers of `site` that may use the compact link, and forgets all other domains.
    pub(super) fn set_peers(&self, site: &Site) {
        let mut peers = lock(&self.peers);
        peers.retain(|domain, _| site.peers.get(domain).is_some_and(super::is_enabled));
        for (domain, _) in site.peers.iter().filter(|(_, peer)| super::is_enabled(peer)) {
            peers.entry(domain.clone()).or_default();
        }
    }

    /// Whether the domain may use the compact link.
    pub fn is_enabled_for(&self, domain: &str) -> bool {
        lock(&self.peers).contains_key(domain)
    }

    /// Whether any peer may use the compact link.
    pub fn is_enabled(&self) -> bool {
        !lock(&self.peers).is_empty()
    }

    /// Whether to try direct TLS on a port that is announced for STARTTLS. Warren accepts both on one port, and direct
    /// TLS saves two round trips and half a kilobyte.
    pub fn should_probe(&self, domain: &str) -> bool {
        let peers = lock(&self.peers);
        peers.get(domain).is_some_and(|peer| peer.probe_failed_at.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL))
    }

    pub fn record_failed_probe(&self, domain: &str) {
        if let Some(peer) = lock(&self.peers).get_mut(domain) {
            peer.probe_failed_at = Some(Instant::now());
        }
    }

    pub(super) fn record_connection(&self, domain: &str, rank: Rank) {
        if let Some(peer) = lock(&self.peers).get_mut(domain) {
            *peer = History {
                generation: peer.generation.max(rank.generation()),
                probe_failed_at: None,
                is_connected: true,
            };
        }
    }

    /// Forgets the connections that no node of the site holds any more.
    pub(super) fn retain_connections(&self, is_held: impl Fn(&str) -> bool) {
        for (domain, peer) in lock(&self.peers).iter_mut() {
            peer.is_connected = is_held(domain);
        }
    }

    /// Whether the site had a compact link to the domain within the last second.
    pub(super) fn is_connected(&self, domain: &str) -> bool {
        lock(&self.peers).get(domain).is_some_and(|peer| peer.is_connected)
    }

    /// The generation for a connection that this node accepts, or `None` if the domain may not use the compact link.
    pub(super) fn next_generation(&self, domain: &str) -> Option<u32> {
        lock(&self.peers).get(domain).map(|peer| peer.generation.saturating_add(1))
    }

    /// Returns a guard that counts as an incoming handshake until it is dropped.
    pub fn begin_incoming(&self) -> Weak<()> {
        Arc::downgrade(&self.incoming)
    }

    pub(super) fn has_incoming(&self) -> bool {
        Arc::weak_count(&self.incoming) > 0
    }
}
