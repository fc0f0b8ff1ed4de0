//! The health of the store, as the threads that access it observe it.

use std::fmt::Display;
use std::sync::Mutex;
use std::time::Duration;

use warren_node::monitor::Histogram;
use warren_store::StoreError;

use super::lock;
use super::problems::{Finding, Reason};
use crate::clock;

/// The number of failures that count as an outage. A single failure is normal, for example when the database server has
/// closed an idle connection.
const MIN_FAILURES: u32 = 2;
/// An outage ends once a write has succeeded and nothing has failed for this long. A store that is nearly full accepts
/// some writes and refuses others, so a success alone proves little.
const RECOVERY_TIME: Duration = Duration::from_secs(10);
/// The minimum time between changes to the error text of an outage. Each connection reports the same outage with a
/// different text, so the status would otherwise keep changing.
const ERROR_REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The store is stalled if one write takes this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// With less free space than this, the store counts as full, because storing one message needs a page in each of
/// several tables.
const MIN_FREE_BYTES: u64 = 32 << 10;
/// The store counts as almost full if its disk has less free space than this, or less than a tenth of the store's size.
const LOW_DISK_BYTES: u64 = 64 << 20;

/// The results of the recent store operations.
#[derive(Debug, Default)]
pub struct StoreHealth(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    outage: Option<Outage>,
    /// The database or its tables have disappeared, and no write has succeeded since.
    is_replaced: bool,
    /// The start of the write that is in progress.
    writing_since: Option<Duration>,
    space: Option<Space>,
    commit_duration: Histogram,
}

#[derive(Debug)]
struct Outage {
    error: String,
    error_at: Duration,
    failures: u32,
    last_failure: Duration,
    /// Whether a write has succeeded since the last failure.
    has_recovered: bool,
}

/// The space of an SQLite store, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub used: u64,
    /// The space that remains below `max_page_count`.
    pub below_limit: Option<u64>,
    /// The free space on the disk, including the file's unused pages.
    pub on_disk: u64,
}

impl StoreHealth {
    /// Records that a read, a write or a connection attempt has failed.
    pub fn record_failure(&self, error: &dyn Display) {
        lock(&self.0).record_failure(format!("{error:#}"), clock::boot());
    }

    /// Forgets the failed attempts to open the store.
    pub(crate) fn reset(&self) {
        lock(&self.0).outage = None;
    }

    /// Records that the store has accepted a write.
    pub(crate) fn record_success(&self) {
        let mut state = lock(&self.0);
        state.is_replaced = false;
        if let Some(outage) = &mut state.outage {
            outage.has_recovered = true;
        }
    }

    /// Records that the database server responds, but no longer has the store.
    pub(crate) fn record_replaced(&self) {
        lock(&self.0).is_replaced = true;
    }

    pub(crate) fn is_replaced(&self) -> bool {
        lock(&self.0).is_replaced
    }

    /// Runs a write, and records its start so that [`Self::diagnose`] can detect a stall. Returns its result and
    /// duration.
    pub(crate) fn watch<T>(&self, operation: impl FnOnce() -> T) -> (T, Duration) {
        let start = clock::boot();
        lock(&self.0).writing_since = Some(start);
        let result = operation();
        lock(&self.0).writing_since = None;
        (result, clock::boot().saturating_sub(start))
    }

    pub(crate) fn record_commit_duration(&self, duration: Duration) {
        lock(&self.0).commit_duration.record(duration);
    }

    pub(crate) fn record_space(&self, space: Space) {
        lock(&self.0).space = Some(space);
    }

    /// The space that an SQLite store can still use.
    pub(super) fn free_bytes(&self) -> Option<u64> {
        lock(&self.0).space.map(|space| space.on_disk.min(space.below_limit.unwrap_or(u64::MAX)))
    }

    /// The durations of the successful group commits.
    pub(crate) fn commit_duration(&self) -> Histogram {
        lock(&self.0).commit_duration.clone()
    }

    /// The finding for a store that the node has not opened yet.
    pub(super) fn not_open(&self) -> Finding {
        let cause = lock(&self.0).outage.as_ref().map(|outage| format!(": {}", outage.error)).unwrap_or_default();
        let remedy = "Check the database. After an upgrade, wait until the log shows that the store is migrated.";
        Finding::error(Reason::StoreUnavailable, "store", format!("the store is not open yet{cause}"), remedy)
    }

    /// The finding for a store that is open, if it has a problem.
    pub(super) fn diagnose(&self, now: Duration) -> Option<Finding> {
        lock(&self.0).diagnose(now)
    }
}

impl State {
    fn record_failure(&mut self, error: String, now: Duration) {
        let Some(outage) = &mut self.outage else {
            self.outage = Some(Outage { error, error_at: now, failures: 1, last_failure: now, has_recovered: false });
            return;
        };
        if outage.failures < MIN_FAILURES || now >= outage.error_at + ERROR_REFRESH_INTERVAL {
            (outage.error, outage.error_at) = (error, now);
        }
        (outage.failures, outage.last_failure, outage.has_recovered) = (outage.failures.saturating_add(1), now, false);
    }

    fn diagnose(&mut self, now: Duration) -> Option<Finding> {
        const FULL_REMEDY: &str = "Free disk space or raise the store's size limit, and consider a shorter retention.";
        const UNAVAILABLE_REMEDY: &str = "Check the database server, its disk and the network to it. Rooms keep their \
                                          occupants, and resume when the store works again.";
        let full = |message: &str| Some(Finding::error(Reason::StoreFull, "store", message, FULL_REMEDY));
        let unavailable =
            |message: &str| Some(Finding::error(Reason::StoreUnavailable, "store", message, UNAVAILABLE_REMEDY));
        let almost_full = |message| Some(Finding::warning(Reason::StoreAlmostFull, "store", message, FULL_REMEDY));

        if self.is_replaced {
            let message = "the database no longer has this site's tables: it was dropped, or its volume was replaced";
            let remedy = "Stop the nodes and restore a backup (docs/site-loss.md). A node that restarts before then \
                          begins with an empty store.";
            return Some(Finding::error(Reason::StoreReplaced, "store", message, remedy));
        }
        self.outage.take_if(|outage| outage.has_recovered && now >= outage.last_failure + RECOVERY_TIME);
        if let Some(Outage { error, .. }) = self.outage.as_ref().filter(|outage| outage.failures >= MIN_FAILURES) {
            let message = format!("messages cannot be stored or delivered: {error}");
            return if StoreError::describes_full_store(error) { full(&message) } else { unavailable(&message) };
        }
        if self.writing_since.is_some_and(|since| now >= since + STALL_TIMEOUT) {
            return unavailable("messages cannot be stored or delivered: a write to the store does not complete");
        }
        let Space { used, below_limit, on_disk } = self.space?;
        match below_limit {
            Some(free) if free < MIN_FREE_BYTES => full("the store has reached its size limit (max_page_count)"),
            _ if on_disk < MIN_FREE_BYTES => full("the store's disk is full"),
            Some(free) if free < used / 10 => almost_full("the store is close to its size limit (max_page_count)"),
            _ if on_disk < LOW_DISK_BYTES.max(used / 10) => almost_full("the store's disk is almost full"),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(state: &mut State, second: u64) -> Option<Reason> {
        state.diagnose(Duration::from_secs(second)).map(|finding| finding.reason)
    }

    #[test]
    fn outage_needs_two_failures_and_ends_only_after_a_successful_write() {
        let health = StoreHealth::default();
        lock(&health.0).record_failure("connection closed".to_owned(), Duration::from_secs(1));
        assert_eq!(reason(&mut lock(&health.0), 2), None);
        lock(&health.0).record_failure("connection refused".to_owned(), Duration::from_secs(3));
        assert!(health.diagnose(Duration::from_secs(4)).unwrap().message.ends_with("connection refused"));
        health.record_success();
        assert_eq!(reason(&mut lock(&health.0), 5), Some(Reason::StoreUnavailable));
        lock(&health.0).record_failure("connection refused".to_owned(), Duration::from_secs(6));
        assert_eq!(reason(&mut lock(&health.0), 60), Some(Reason::StoreUnavailable));
        health.record_success();
        assert_eq!(reason(&mut lock(&health.0), 60), None);
    }

    #[test]
    fn write_that_never_returns_is_an_outage() {
        let health = StoreHealth::default();
        let later = clock::boot() + STALL_TIMEOUT * 100;
        let (during, _) = health.watch(|| health.diagnose(later));
        assert_eq!(during.map(|finding| finding.reason), Some(Reason::StoreUnavailable));
        assert_eq!(health.diagnose(later), None);
    }

    #[test]
    fn free_space_decides_between_healthy_almost_full_and_full() {
        const MIB: u64 = 1 << 20;
        for (used, below_limit, on_disk, expected) in [
            (MIB, None, 500 * MIB, None),
            (MIB, None, 10 * MIB, Some(Reason::StoreAlmostFull)),
            (9000 * MIB, None, 500 * MIB, Some(Reason::StoreAlmostFull)),
            (MIB, None, 0, Some(Reason::StoreFull)),
            (MIB, Some(MIB), 500 * MIB, None),
            (20 * MIB, Some(MIB), 500 * MIB, Some(Reason::StoreAlmostFull)),
            (MIB, Some(4096), 500 * MIB, Some(Reason::StoreFull)),
        ] {
            let mut state = State { space: Some(Space { used, below_limit, on_disk }), ..State::default() };
            assert_eq!(reason(&mut state, 0), expected, "{:?}", state.space);
        }
    }
}
