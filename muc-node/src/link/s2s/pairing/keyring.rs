//! Gives the connections and the event loop access to the keys in the store.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{oneshot, watch};
use warren_pairing::Trust;
use warren_store::accounts::AccountStore;

use super::stored::{self, Stored};
use crate::link::s2s::StreamEvent;
use crate::link::s2s::peers::Peers;
use crate::store::StoreUrl;

/// How often a node looks for the changes of commands and of other nodes, such as a rotation.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The limit on handshakes that wait for the store.
const MAX_QUEUED_JOBS: usize = 1000;

type Job = Box<dyn FnOnce(&mut Worker) + Send>;

/// The handle of a thread that accesses the store. The thread ends when the handle is dropped.
pub(in crate::link::s2s) struct Keyring {
    jobs: SyncSender<Job>,
    /// `None` until the store has been read. It is never older than the result of a finished job.
    pub latest: watch::Receiver<Option<Arc<Stored>>>,
}

struct Worker {
    store: AccountStore,
    domain: String,
    latest: watch::Sender<Option<Arc<Stored>>>,
    /// The link counts as closed when this is dropped. It must follow `store`, because SQLite must have no other
    /// connection by then.
    events: UnboundedSender<StreamEvent>,
    /// Whether the last read found no key, and the configuration has not changed since.
    is_unused: bool,
    next_poll: Instant,
}

impl Keyring {
    pub fn start(
        url: &StoreUrl,
        domain: &str,
        peers: Peers,
        events: UnboundedSender<StreamEvent>,
    ) -> anyhow::Result<Self> {
        let (sender, jobs) = mpsc::sync_channel::<Job>(MAX_QUEUED_JOBS);
        let (publisher, latest) = watch::channel(None);
        let mut worker = Worker {
            store: url.accounts()?,
            domain: domain.to_owned(),
            latest: publisher,
            events,
            is_unused: false,
            next_poll: Instant::now(),
        };
        let run = move || {
            loop {
                match jobs.recv_timeout(worker.next_poll.saturating_duration_since(Instant::now())) {
                    Ok(job) => job(&mut worker),
                    Err(RecvTimeoutError::Timeout) => worker.poll(&peers),
                    Err(RecvTimeoutError::Disconnected) => break,
                }
            }
        };
        thread::Builder::new().name("keyring".to_owned()).spawn(run).context("cannot start the keyring thread")?;
        Ok(Self { jobs: sender, latest })
    }

    #[cfg(test)]
    pub fn without_store() -> Self {
        Self { jobs: mpsc::sync_channel(0).0, latest: watch::channel(None).1 }
    }

    /// Reads the store at once, because the configuration has changed. If the queue is full, its jobs do that.
    pub fn refresh(&self) {
        drop(self.jobs.try_send(Box::new(|worker: &mut Worker| {
            worker.is_unused = false;
            worker.next_poll = Instant::now();
        })));
    }

    /// See [`Trust::knows`]. Waits for the first read of the store.
    pub async fn knows(&self, domain: &str) -> bool {
        let mut latest = self.latest.clone();
        let stored = latest.wait_for(Option::is_some).await;
        stored.is_ok_and(|stored| stored.as_ref().is_some_and(|stored| stored.trust.knows(domain)))
    }

    /// Runs [`stored::update`] on the thread, unless the caller has given up by then.
    pub async fn update<T: Send + 'static>(
        &self,
        change: impl Fn(&mut Trust) -> T + Send + 'static,
    ) -> anyhow::Result<T> {
        let (reply, result) = oneshot::channel();
        let job = move |worker: &mut Worker| {
            if !reply.is_closed() {
                let updated = stored::update(&mut worker.store, &worker.domain, change);
                drop(reply.send(updated.map(|(stored, result)| {
                    worker.publish(stored);
                    result
                })));
            }
        };
        self.jobs.try_send(Box::new(job)).map_err(|_| anyhow!("too many handshakes are waiting for the store"))?;
        result.await?.context("cannot access the keys in the store")
    }
}

impl Worker {
    fn poll(&mut self, peers: &Peers) {
        if !self.is_unused || peers.has_paired() {
            match stored::refresh(&mut self.store, &self.domain) {
                Ok(stored) => self.publish(stored),
                // The status reports an outage of the store.
                Err(error) => tracing::debug!("cannot read the keys of paired sites: {error:#}"),
            }
        }
        self.next_poll = Instant::now() + POLL_INTERVAL;
    }

    fn publish(&mut self, stored: Stored) {
        self.is_unused = stored.trust.keys.is_empty();
        if self.latest.borrow().as_ref().is_none_or(|latest| latest.standbys != stored.standbys) {
            drop(self.events.send(StreamEvent::Standbys(stored.standbys.clone())));
        }
        if self.latest.borrow().as_deref() != Some(&stored) {
            self.latest.send_replace(Some(Arc::new(stored)));
        }
    }
}
