//! Counts each link's IP bytes per day in UTC. The store adds up the counts of all nodes, and keeps them over a restart.

use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::sync::mpsc::UnboundedSender;
use warren_store::StoreError;
use warren_store::accounts::AccountStore;

use super::StreamEvent;
use super::traffic::TrafficTable;
use crate::clock;
use crate::store::StoreUrl;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A crash forgets at most this much time, or little more than this many bytes.
const WRITE_INTERVAL: Duration = Duration::from_mins(1);
const MAX_UNSTORED_BYTES: u64 = 64 << 10;
const DAY_MILLIS: u64 = 86_400_000;

/// The traffic with one peer on one day.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DailyCount {
    day: u64,
    /// The total in the store.
    stored: u64,
    unstored: u64,
    /// `stored` has been read since this node took over the link.
    is_loaded: bool,
    wants_loading: bool,
}

impl DailyCount {
    pub fn add(&mut self, bytes: u64) {
        self.unstored += bytes;
    }

    pub fn day(self) -> u64 {
        self.day
    }

    pub fn bytes(self) -> u64 {
        self.stored + self.unstored
    }

    /// Whether [`Self::bytes`] includes the traffic of other nodes, and that before a restart.
    pub fn is_loaded(self) -> bool {
        self.is_loaded
    }

    pub fn reload(&mut self) {
        self.is_loaded = false;
        self.wants_loading = true;
    }

    /// Starts from zero on a new day. The few bytes that are not stored yet count for that day.
    fn set_day(&mut self, day: u64) {
        if std::mem::replace(&mut self.day, day) != day {
            self.stored = 0;
        }
    }

    fn is_due(self, takes_all: bool) -> bool {
        self.wants_loading || self.unstored >= MAX_UNSTORED_BYTES || takes_all && self.unstored > 0
    }

    fn record_stored(&mut self, added: u64, total: u64) {
        self.unstored -= added;
        self.stored = total;
        self.is_loaded = true;
        self.wants_loading = false;
    }
}

/// The handle of a thread that stores the counts. The thread writes once more, and ends, when the handle is dropped.
pub(super) struct UsageWriter(SyncSender<()>);

struct Worker {
    url: StoreUrl,
    /// Opened at the first write, because many sites have no peer.
    store: Option<AccountStore>,
    traffic: TrafficTable,
    /// The link counts as closed when this is dropped. It must follow `store`, because SQLite must have no other
    /// connection by then.
    _events: UnboundedSender<StreamEvent>,
}

impl UsageWriter {
    pub fn start(url: &StoreUrl, traffic: TrafficTable, events: UnboundedSender<StreamEvent>) -> anyhow::Result<Self> {
        let (sender, wakeups) = mpsc::sync_channel(1);
        let mut worker = Worker { url: url.clone(), store: None, traffic, _events: events };
        let run = move || {
            let mut written_at = Instant::now();
            let mut is_failing = false;
            loop {
                let is_last = wakeups.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected);
                let takes_all = is_last || written_at.elapsed() >= WRITE_INTERVAL;
                if takes_all {
                    written_at = Instant::now();
                }
                let error = worker.write(takes_all).err();
                if !std::mem::replace(&mut is_failing, error.is_some())
                    && let Some(error) = error
                {
                    tracing::warn!(
                        %error,
                        "cannot store the links' daily traffic; files on a link with a budget may wait until the store works"
                    );
                }
                if is_last {
                    break;
                }
            }
        };
        thread::Builder::new().name("usage".to_owned()).spawn(run).context("cannot start the thread for link usage")?;
        Ok(Self(sender))
    }

    #[cfg(test)]
    pub fn without_store() -> Self {
        Self(mpsc::sync_channel(0).0)
    }

    /// Makes the thread handle a [`DailyCount::reload`] at once.
    pub fn wake(&self) {
        // If the channel is full, the thread is about to wake.
        _ = self.0.try_send(());
    }
}

impl Worker {
    fn write(&mut self, takes_all: bool) -> Result<(), StoreError> {
        let day = clock::wall().0 / DAY_MILLIS;
        let mut due = Vec::new();
        for (domain, traffic) in self.traffic.all() {
            let count = traffic.with_today(|count| {
                count.set_day(day);
                *count
            });
            if count.is_due(takes_all) {
                due.push((domain, traffic, count.unstored));
            }
        }
        if due.is_empty() {
            return Ok(());
        }
        let store = match &mut self.store {
            Some(store) => store,
            unopened => unopened.insert(self.url.accounts()?),
        };
        let totals: Vec<u64> = store.write(|transaction| {
            // Another node's clock may still be on the previous day.
            transaction.delete_link_usage(day.saturating_sub(1))?;
            due.iter()
                .map(|(domain, _, bytes)| transaction.add_link_usage(domain, day, *bytes))
                .collect::<Result<_, StoreError>>()
        })?;
        for ((_, traffic, added), total) in due.into_iter().zip(totals) {
            traffic.with_today(|count| count.record_stored(added, total));
        }
        Ok(())
    }
}
