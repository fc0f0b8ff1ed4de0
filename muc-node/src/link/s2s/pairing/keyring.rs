//! Gives the handshakes and the event loop access to the keys in the store.

use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::Duration;

use anyhow::{Context, anyhow};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;
use warren_model::{Pairing, Secret};
use warren_store::accounts::{AccountStore, PeerKey};

use crate::entropy;
use crate::link::s2s::StreamEvent;
use crate::link::s2s::peers::Peers;
use crate::store::StoreUrl;

/// How often a node with paired peers looks for the changes of other nodes, such as a rotation.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The limit on handshakes that wait for the store.
const MAX_QUEUED_JOBS: usize = 1000;

/// The keys of this site and of its paired peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Keys {
    /// The seeds of this site's keys, newest first. Never empty.
    pub own: Vec<Secret>,
    peers: Vec<PeerKey>,
}

impl Keys {
    /// Reads the keys, and first generates the site key if there is none. Blocks.
    pub fn read(store: &mut AccountStore) -> anyhow::Result<Self> {
        let mut keys = store.read(|read| anyhow::Ok(Self { own: read.pairing_keys()?, peers: read.peer_keys()? }))?;
        if keys.own.is_empty() {
            keys.own = store.write(|write| {
                if write.pairing_keys()?.is_empty() {
                    write.add_pairing_key(&Secret(entropy::bytes()?))?;
                }
                anyhow::Ok(write.pairing_keys()?)
            })?;
        }
        Ok(keys)
    }

    /// Whether a peer that has connected under the keys `before` must authenticate again. It learns of a rotation only in
    /// a handshake. Its own key disappears if an identical object replaces its FederationPeer.
    pub fn outdates(&self, before: &Self, domain: &str, pairing: &Pairing) -> bool {
        self.own != before.own || self.of_peer(domain, pairing).is_none() && before.of_peer(domain, pairing).is_some()
    }

    /// The pin of the key that this site has stored for a peer.
    pub fn of_peer(&self, domain: &str, pairing: &Pairing) -> Option<&str> {
        self.peers.iter().find(|key| key.domain == domain && key.code == *pairing.code).map(|key| &*key.pin)
    }
}

type Job = Box<dyn FnOnce(&mut AccountStore) + Send>;

/// The handle of a thread with its own connection to the store. The thread ends when the handle is dropped.
pub(in crate::link::s2s) struct Keyring(SyncSender<Job>);

impl Keyring {
    /// Starts the thread, which reports each change as [`StreamEvent::Keys`]. It connects only if a peer is paired.
    pub fn start(url: &StoreUrl, peers: Peers, events: UnboundedSender<StreamEvent>) -> anyhow::Result<Self> {
        let mut store = url.accounts()?;
        let (sender, jobs) = mpsc::sync_channel::<Job>(MAX_QUEUED_JOBS);
        let run = move || {
            let mut known = None;
            loop {
                match jobs.recv_timeout(POLL_INTERVAL) {
                    Ok(job) => job(&mut store),
                    Err(RecvTimeoutError::Timeout) if peers.has_paired() => {}
                    Err(RecvTimeoutError::Timeout) => continue,
                    Err(RecvTimeoutError::Disconnected) => break,
                }
                jobs.try_iter().take(MAX_QUEUED_JOBS).for_each(|job| job(&mut store));
                match Keys::read(&mut store) {
                    Ok(keys) if known.as_ref() == Some(&keys) => {}
                    Ok(keys) => drop(events.send(StreamEvent::Keys(known.insert(keys).clone()))),
                    // The status reports an outage of the store.
                    Err(error) => tracing::debug!("cannot read the keys of paired sites: {error:#}"),
                }
            }
            // The link counts as closed when `events` is dropped, and SQLite must have no other connection by then.
            drop(store);
        };
        thread::Builder::new().name("keyring".to_owned()).spawn(run).context("cannot start the keyring thread")?;
        Ok(Self(sender))
    }

    #[cfg(test)]
    pub fn without_store() -> Self {
        Self(mpsc::sync_channel(0).0)
    }

    /// Runs `job` on the thread, unless the caller has given up by then.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut AccountStore) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let (reply, result) = oneshot::channel();
        let job = move |store: &mut AccountStore| {
            if !reply.is_closed() {
                drop(reply.send(job(store)));
            }
        };
        self.0.try_send(Box::new(job)).map_err(|_| anyhow!("too many handshakes are waiting for the store"))?;
        result.await?.context("cannot access the keys in the store")
    }
}
