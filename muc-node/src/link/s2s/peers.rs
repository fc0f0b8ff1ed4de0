//! Gives the S2S connections access to the current stream settings of each FederationPeer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;
use warren_model::{AuthMethod, PeerConfig, PeerStreams};
use warren_room::Site;

use super::deny::ChosenBy;
use super::tuning::{NORMAL, Tuning};

/// Read access to the configured FederationPeer objects. The event loop keeps them up to date.
#[derive(Clone)]
pub(super) struct Peers {
    site: watch::Receiver<Arc<Site>>,
    /// The settings of the deleted peers that were trusted by a key or a certificate. Messages for them may still be queued,
    /// and must not go to whoever has the name in the DNS.
    deleted: Arc<Mutex<BTreeMap<Box<str>, PeerStreams>>>,
}

impl Peers {
    /// Creates the view, and the sender through which the event loop updates it.
    pub fn new(site: Arc<Site>) -> (watch::Sender<Arc<Site>>, Self) {
        let (changes, peers) = watch::channel(site);
        (changes, Self { site: peers, deleted: Arc::default() })
    }

    /// Whether a `FederationPeer` declares the domain.
    pub fn contains(&self, domain: &str) -> bool {
        self.site.borrow().peers.contains_key(domain)
    }

    /// A hub's standby counts as named, because the manifest of that hub accepts it.
    pub fn chosen_by(&self, domain: &str) -> ChosenBy {
        if self.site.borrow().names(domain) { ChosenBy::Administrator } else { ChosenBy::Anybody }
    }

    /// Whether the domain is a paired peer.
    pub fn is_paired(&self, domain: &str) -> bool {
        self.site.borrow().peers.get(domain).is_some_and(|peer| peer.streams.pairing.is_some())
    }

    /// Whether the domain is a peer with the profile `Auto`.
    pub fn is_auto(&self, domain: &str) -> bool {
        self.site.borrow().peers.get(domain).is_some_and(|peer| peer.auto.is_some())
    }

    /// Why a server without the required certificate is refused. It names the field that requires the certificate.
    pub fn certificate_refusal(&self, domain: &str) -> &'static str {
        if self.site.borrow().peers.get(domain).is_some_and(|peer| peer.is_equal) {
            "the server has no valid certificate from the CA in spec.equalSites.caSecretRef"
        } else {
            "the server does not meet spec.auth of its FederationPeer"
        }
    }

    pub fn daily_budget(&self, domain: &str) -> Option<u64> {
        self.site.borrow().peers.get(domain)?.daily_budget_bytes
    }

    /// Whether the domain is this site's hub, and this site is or knows its standby.
    pub fn has_standby(&self, domain: &str) -> bool {
        let peers = &self.site.borrow().peers;
        peers.get(domain).is_some_and(PeerConfig::is_primary)
            || peers.values().any(|peer| peer.standby_of() == Some(domain))
    }

    /// Whether any peer is paired.
    pub fn has_paired(&self) -> bool {
        self.site.borrow().peers.values().any(|peer| peer.streams.pairing.is_some())
    }

    /// The stream settings for a domain, or the defaults if it is not a peer.
    pub fn get(&self, domain: &str) -> PeerStreams {
        self.site.borrow().peers.get(domain).map_or_default(|peer| peer.streams.clone())
    }

    /// Must be called before a peer disappears from the view.
    pub fn record_deletion(&self, peer: &PeerConfig) {
        let streams = &peer.streams;
        if streams.pairing.is_some() || streams.proof == AuthMethod::Certificate {
            self.deleted.lock().unwrap_or_else(PoisonError::into_inner).insert(peer.domain.clone(), streams.clone());
        }
    }

    /// The settings for an outgoing stream, or `None` if the domain is a paired peer that was deleted.
    pub fn for_dialling(&self, domain: &str) -> Option<PeerStreams> {
        if let Some(peer) = self.site.borrow().peers.get(domain) {
            return Some(peer.streams.clone());
        }
        let deleted = self.deleted.lock().unwrap_or_else(PoisonError::into_inner);
        let streams = deleted.get(domain).cloned().unwrap_or_default();
        streams.pairing.is_none().then_some(streams)
    }

    /// The connection settings for a domain. A domain that is not a peer gets those of an ordinary link.
    pub fn tuning(&self, domain: &str) -> &'static Tuning {
        self.site.borrow().peers.get(domain).map_or(&NORMAL, Tuning::of)
    }

    /// The connection settings of the slowest peer. They apply to an incoming connection until its domain is known.
    pub fn slowest(&self) -> &'static Tuning {
        self.site.borrow().peers.values().map(Tuning::of).max_by_key(|tuning| tuning.stall_timeout).unwrap_or(&NORMAL)
    }

    /// Completes when the site's configuration changes.
    pub async fn changed(&mut self) {
        if self.site.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
