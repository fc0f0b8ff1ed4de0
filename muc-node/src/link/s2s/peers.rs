//! Gives the S2S connections access to the current stream settings of each FederationPeer.

use std::sync::Arc;

use tokio::sync::watch;
use warren_model::{PeerConfig, PeerStreams};
use warren_room::Site;

use super::tuning::Tuning;

/// Read access to the configured FederationPeer objects. The event loop keeps them up to date.
#[derive(Clone)]
pub(super) struct Peers(watch::Receiver<Arc<Site>>);

impl Peers {
    /// Creates the view, and the sender through which the event loop updates it.
    pub fn new(site: Arc<Site>) -> (watch::Sender<Arc<Site>>, Self) {
        let (changes, peers) = watch::channel(site);
        (changes, Self(peers))
    }

    /// Whether a `FederationPeer` declares the domain.
    pub fn contains(&self, domain: &str) -> bool {
        self.0.borrow().peers.contains_key(domain)
    }

    /// Whether the domain is a paired peer.
    pub fn is_paired(&self, domain: &str) -> bool {
        self.0.borrow().peers.get(domain).is_some_and(|peer| peer.streams.pairing.is_some())
    }

    /// Whether any peer is paired.
    pub fn has_paired(&self) -> bool {
        self.0.borrow().peers.values().any(|peer| peer.streams.pairing.is_some())
    }

    /// The stream settings for a domain, or the defaults if it is not a peer.
    pub fn get(&self, domain: &str) -> PeerStreams {
        self.0.borrow().peers.get(domain).map(|peer| peer.streams.clone()).unwrap_or_default()
    }

    /// The connection settings for a domain. A domain that is not a peer gets those of an ordinary link.
    pub fn tuning(&self, domain: &str) -> &'static Tuning {
        Tuning::of(self.0.borrow().peers.get(domain).map(PeerConfig::profile).unwrap_or_default())
    }

    /// The connection settings of the slowest peer. They apply to an incoming connection until its domain is known.
    pub fn slowest(&self) -> &'static Tuning {
        Tuning::of(self.0.borrow().peers.values().map(PeerConfig::profile).max().unwrap_or_default())
    }

    /// Completes when the site's configuration changes.
    pub async fn changed(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
