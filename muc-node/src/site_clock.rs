//! The node's clocks, checked against the time that the site has stored (see [`warren_model::clock_guard`]).

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Context;
use warren_model::clock_guard::{ClockGuard, Reading};
use warren_store::StoreError;

use crate::clock;
use crate::store::StoreUrl;

/// How often a node stores the site's time, and learns what the other nodes have stored.
const SYNC_INTERVAL: Duration = Duration::from_secs(30);

/// The clocks of all threads that write timestamps or delete by age. It has no guard until the store is open.
#[derive(Clone, Debug, Default)]
pub(crate) struct SiteClock(Arc<Mutex<Option<ClockGuard>>>);

impl SiteClock {
    pub(crate) fn read(&self) -> Reading {
        // The clocks are read under the lock, so that the guard gets the readings of all threads in order.
        let mut guard = self.lock();
        let now = clock::now();
        guard.as_mut().map_or(Reading::trusted(now), |guard| guard.read(now))
    }

    /// Reads the site's time, and starts the thread that keeps it current. Blocks.
    pub(crate) fn start(&self, url: &StoreUrl) -> anyhow::Result<Syncer> {
        #[expect(clippy::redundant_closure_for_method_calls, reason = "the path fixes one lifetime of the snapshot")]
        let stored = url.accounts()?.read(|db| db.site_time()).context("cannot read the site's last trusted time")?;
        *self.lock() = Some(ClockGuard::new(stored, clock::now()));
        let (stop, stopped) = mpsc::channel();
        let is_remote = matches!(url, StoreUrl::Postgres(_));
        let url = url.clone();
        let clock = self.clone();
        let run = move || {
            let mut wait = Duration::ZERO;
            while stopped.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
                // The node reports a store that fails. Until it works again, the guard relies on the monotonic clock.
                if let Err(error) = clock.sync(&url) {
                    tracing::debug!(%error, "cannot store the site's time");
                }
                wait = SYNC_INTERVAL;
            }
        };
        let thread = thread::Builder::new().name("site-clock".to_owned()).spawn(run);
        Ok(Syncer { stop, thread: thread.context("cannot start the thread that stores the time")?, is_remote })
    }

    /// Exchanges the site's time with the store. Blocks.
    pub(crate) fn sync(&self, url: &StoreUrl) -> Result<(), StoreError> {
        let written = url.accounts()?.write(|tx| {
            let stored = tx.site_time()?;
            let time = self.lock().as_mut().map(|guard| guard.merge(stored, clock::now()));
            time.map(|time| tx.set_site_time(time).map(|()| time)).transpose()
        })?;
        if let (Some(guard), Some(time)) = (self.lock().as_mut(), written) {
            guard.mark_stored(time);
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Option<ClockGuard>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A handle to the thread that stores the site's time.
pub(crate) struct Syncer {
    stop: Sender<()>,
    thread: JoinHandle<()>,
    is_remote: bool,
}

impl Syncer {
    /// Stops the thread, and waits for it under the same condition as [`warren_store::Indexer::stop`].
    pub(crate) fn stop(self) {
        drop(self.stop);
        if !self.is_remote {
            // The panic hook has already reported a panic.
            let _ = self.thread.join();
        }
    }
}
