//! Builds the [`Shared`] state that S2S connections need in unit tests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::sync::{mpsc, watch};
use tokio_rustls::rustls::RootCertStore;
use warren_model::S2sConfig;
use warren_stream::DialbackSecrets;
use warren_xmpp::Limits;

use super::Shared;
use super::certificates::Certificates;
use super::compact::Negotiations;
use super::pairing::keyring::Keyring;
use super::peers::Peers;
use super::resolve::Resolver;
use super::traffic::TrafficTable;
use super::usage::UsageWriter;

/// Returns the shared state for the domain `rooms.lit`, and the sender that shuts its streams down. Dialback is
/// enabled, and there is no TLS and no FederationPeer. The channels to the event loop are closed, so a test must
/// replace any channel that it reads.
pub(super) fn shared(dns: SocketAddr) -> (Shared, watch::Sender<bool>) {
    let (shutdown, shutdown_rx) = watch::channel(false);
    let policy =
        S2sConfig { require_tls: false, external: false, dialback: true, blocked: [].into(), denied_networks: None };
    let shared = Shared {
        domain: "rooms.lit".into(),
        policy,
        limits: Limits::default(),
        secrets: watch::channel(DialbackSecrets::new(["secret"])).1,
        certificates: Certificates::generate(RootCertStore::empty()).unwrap(),
        resolver: Resolver::new(Some(dns)).unwrap(),
        keyring: Keyring::without_store(),
        peers: Peers::new(Arc::default()).1,
        traffic: TrafficTable::default(),
        usage: UsageWriter::without_store(),
        negotiations: Negotiations::default(),
        events: mpsc::unbounded_channel().0,
        stanzas: mpsc::channel(1).0,
        notify_on_write: AtomicBool::new(false),
        shutdown: shutdown_rx,
        _alive: mpsc::channel(1).0,
    };
    (shared, shutdown)
}
