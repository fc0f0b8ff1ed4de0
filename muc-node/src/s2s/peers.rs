//! What FederationPeers say of the way between their servers and us. The loop brings what is in force now.

use std::sync::Arc;

use tokio::sync::watch;
use warren_model::PeerStreams;
use warren_room::Site;

/// Shared by all connections.
#[derive(Clone)]
pub(super) struct Peers(watch::Receiver<Arc<Site>>);

impl Peers {
    /// With what is in force now, and the end that takes changes.
    pub fn new(site: Arc<Site>) -> (watch::Sender<Arc<Site>>, Self) {
        let (changes, peers) = watch::channel(site);
        (changes, Self(peers))
    }

    /// Whether a `FederationPeer` declares the domain.
    pub fn contains(&self, domain: &str) -> bool {
        self.0.borrow().peers.contains_key(domain)
    }

    /// Of one domain; the default for those that are no peers.
    pub fn get(&self, domain: &str) -> PeerStreams {
        self.0.borrow().peers.get(domain).map(|peer| peer.streams.clone()).unwrap_or_default()
    }
}
