//! Logs failed store operations, and records all results for the node's status. The callers retry an operation or refuse
//! the request, but most of them cannot report the cause themselves.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use warren_model::{Batch, Lane, Path, Query, QueryResult, UnixMs};
use warren_store::{Backend, CommitError, FileUsage, Incarnation, Ownership, Reader, Resolved, StoreError, Work};

use crate::admin::health::Health;

/// The minimum time between two log lines for one operation on one connection. Without it, a database outage would
/// flood the log, because every room retries.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// A reader or backend that logs its failures.
pub struct Logged<S: ?Sized> {
    inner: Box<S>,
    throttle: Throttle,
    health: Arc<Health>,
}

impl<S: ?Sized> Logged<S> {
    pub fn new(inner: Box<S>, health: Arc<Health>) -> Self {
        Self { inner, throttle: Throttle::default(), health }
    }

    /// Records and logs the result of a write.
    fn finish_write<T>(&mut self, operation: &'static str, result: Result<T, CommitError>) -> Result<T, CommitError> {
        match &result {
            Ok(_) => self.health.store().record_success(),
            // Another node now owns the rooms, which is normal when rooms move between nodes.
            Err(CommitError::Fenced | CommitError::StaleEpoch { .. }) => return result,
            // The store works, but refuses this item.
            Err(CommitError::Rejected { .. }) => {}
            Err(CommitError::Failed(error) | CommitError::Unknown(error)) => self.health.store().record_failure(error),
        }
        self.log(operation, None, result)
    }

    fn log<T, E: Display>(
        &mut self,
        operation: &'static str,
        query: Option<&Query>,
        result: Result<T, E>,
    ) -> Result<T, E> {
        if let Err(error) = &result
            && let Some(suppressed) = self.throttle.admit(operation, Instant::now())
        {
            tracing::warn!(%error, query = query.map(describe), suppressed, "store {operation} failed");
        }
        result
    }
}

fn describe(query: &Query) -> String {
    match query {
        Query::Room { jid, .. } => format!("load {jid}"),
        // Omit the message ids in the query, which a client controls.
        Query::Find { room, .. } | Query::Related { room, .. } => format!("archive lookup in room {room}"),
        Query::Search(lookup) => format!("search in room {}", lookup.room),
        other => format!("{other:?}"),
    }
}

/// For each operation: when it was last logged, and how many failures were suppressed since.
#[derive(Default)]
struct Throttle(BTreeMap<&'static str, (Instant, u64)>);

impl Throttle {
    /// If this failure is to be logged, returns the number of suppressed ones before it.
    fn admit(&mut self, operation: &'static str, now: Instant) -> Option<u64> {
        match self.0.get_mut(operation) {
            Some((logged, suppressed)) if now < *logged + LOG_INTERVAL => {
                *suppressed += 1;
                None
            }
            _ => Some(self.0.insert(operation, (now, 0)).map_or(0, |(_, suppressed)| suppressed)),
        }
    }
}

impl<S: Reader + ?Sized> Reader for Logged<S> {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        let result = self.inner.read(query);
        // An undecodable row concerns only one room.
        if let Some(error) = result.as_ref().err().filter(|error| !matches!(error, StoreError::Corrupt(_))) {
            self.health.store().record_failure(error);
        }
        self.log("read", Some(query), result)
    }
}

impl Backend for Logged<dyn Backend> {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(Logged::new(self.inner.reader()?, self.health.clone())))
    }

    fn background_reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(Logged::new(self.inner.background_reader()?, self.health.clone())))
    }

    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        let result = self.inner.take_over(incarnation, now);
        self.log("takeover", None, result)
    }

    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        let (result, duration) = self.health.store().watch(|| self.inner.commit_after(lane, known, work));
        if result.is_ok() {
            self.health.store().record_commit_duration(duration);
        }
        self.finish_write("write", result)
    }

    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        let (result, _) = self.health.store().watch(|| self.inner.resolve(lane, known));
        if let Err(error) = &result {
            self.health.store().record_failure(error);
        }
        self.log("commit recovery", None, result)
    }

    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        let (result, _) = self.health.store().watch(|| self.inner.trim_batches(lane, released, awaited));
        self.finish_write("checkpoint", result)
    }

    fn probe(&mut self) -> Result<Option<FileUsage>, CommitError> {
        let (result, _) = self.health.store().watch(|| {
            let Some(usage) = self.inner.probe()? else { return Ok(None) };
            // SQLite keeps writing to a deleted file, and all data is then lost at the next start.
            usage.path.metadata().map_err(|error| {
                CommitError::Failed(format!("the file {} is not accessible: {error}", usage.path.display()))
            })?;
            Ok(Some(usage))
        });
        // A backend that has checked nothing has not shown that it works.
        if result == Ok(None) { result } else { self.finish_write("probe", result) }
    }

    fn size_on_server(&mut self) -> Result<Option<u64>, StoreError> {
        let result = self.inner.size_on_server();
        self.log("measurement", None, result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failures_are_counted_instead_of_logged() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        assert_eq!(throttle.admit("read", start), Some(0));
        assert_eq!(throttle.admit("read", start), None);
        assert_eq!(throttle.admit("write", start), Some(0));
        assert_eq!(throttle.admit("read", start + LOG_INTERVAL), Some(1));
    }
}
