//! The health of the store, as the threads that access it observe it.

use std::fmt::Display;
use std::sync::Mutex;
use std::time::Duration;

use warren_model::capacity::{Level, StoreSpace};
use warren_node::monitor::Histogram;
use warren_store::{BulkSpace, StoreError};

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
/// The store counts as almost full if its disk has less free space than this.
const LOW_DISK_BYTES: u64 = 64 << 20;

/// The levels in ascending order, each with the end of the sentence that reports it.
const LEVELS: [(Level, &str); 5] = [
    (Level::Warning, ""),
    (Level::Shares, ", so it refuses files, and the guests, domains, tenants and peers that write most"),
    (Level::Outsiders, ", so it refuses files, guests, foreign domains and the chat of tenants"),
    (Level::Users, ", so it refuses all messages except alerts, and those of peers wait"),
    (Level::Alerts, ", so it takes only acknowledgements and deletions"),
];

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
    bulk_space: BulkSpace,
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

/// The space of the store, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub used: u64,
    /// The space that remains below `max_page_count`.
    pub below_limit: Option<u64>,
    /// The space that remains below `limits.storeBytes`.
    pub below_stated: Option<u64>,
    /// The free space on the disk, including the file's unused pages.
    pub on_disk: Option<u64>,
}

impl Space {
    /// The free space under the tightest bound, and the name of that bound.
    fn free(self) -> (u64, &'static str) {
        let bounds = [
            (self.on_disk, "its disk"),
            (self.below_limit, "max_page_count"),
            (self.below_stated, "spec.limits.storeBytes"),
        ];
        let known = bounds.into_iter().filter_map(|(free, name)| Some((free?, name)));
        known.min().unwrap_or((u64::MAX, "its disk"))
    }

    pub(crate) fn against_capacity(self) -> StoreSpace {
        StoreSpace { used: self.used, capacity: self.used.saturating_add(self.free().0) }
    }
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

    pub(crate) fn record_space(&self, space: Option<Space>) {
        let mut state = lock(&self.0);
        state.space = space;
        state.bulk_space.set(space.map_or(u64::MAX, |space| space.against_capacity().below(Level::Shares)));
    }

    /// The space that is left for uploads and the search index.
    pub(crate) fn bulk_space(&self) -> BulkSpace {
        lock(&self.0).bulk_space.clone()
    }

    /// The last measurement, if the store's capacity is known.
    pub(crate) fn space(&self) -> Option<StoreSpace> {
        lock(&self.0).space.map(Space::against_capacity)
    }

    /// The durations of the successful group commits.
    pub(crate) fn commit_duration(&self) -> Histogram {
        lock(&self.0).commit_duration.clone()
    }

    /// The finding for a store that the node has not opened yet.
    pub(super) fn not_open(&self) -> Finding {
        let cause = lock(&self.0).outage.as_ref().map_or_default(|outage| format!(": {}", outage.error));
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
        const FULL_REMEDY: &str = "Enlarge the disk and any limit on the store's size, or delete rooms and files. \
                                   Warren deletes nothing by itself, unless spec.archive sets a limit.";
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
        let measured = self.space?;
        let space = measured.against_capacity();
        let (free, bound) = measured.free();
        let describe = |(level, effect): (Level, &str)| {
            format!("the store has used {} % of the space that {bound} allows{effect}", level as u8)
        };
        match LEVELS.into_iter().rfind(|(level, _)| space.has_reached(*level)) {
            _ if free < MIN_FREE_BYTES => full(&format!("the store has used all the space that {bound} allows")),
            Some(reached) if reached.0 >= Level::Users => full(&describe(reached)),
            Some(reached) => almost_full(describe(reached)),
            None if measured.on_disk.is_some_and(|free| free < LOW_DISK_BYTES) => {
                almost_full("the store's disk is almost full".to_owned())
            }
            None => None,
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
            (6900 * MIB, None, 3100 * MIB, None),
            (7000 * MIB, None, 3000 * MIB, Some(Reason::StoreAlmostFull)),
            (9000 * MIB, None, 1000 * MIB, Some(Reason::StoreFull)),
            (MIB, None, 0, Some(Reason::StoreFull)),
            (MIB, Some(MIB), 500 * MIB, None),
            (4 * MIB, Some(MIB), 500 * MIB, Some(Reason::StoreAlmostFull)),
            (MIB, Some(4096), 500 * MIB, Some(Reason::StoreFull)),
        ] {
            let space = Space { used, below_limit, below_stated: None, on_disk: Some(on_disk) };
            let mut state = State { space: Some(space), ..State::default() };
            assert_eq!(reason(&mut state, 0), expected, "{:?}", state.space);
        }
    }
}
