//! Reports a backup that is overdue.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use warren_model::UnixMs;
use warren_store::StoreError;
use warren_store::accounts::BackupTimes;

use super::lock;
use super::problems::{Finding, Reason};
use crate::admin::api::Context;
use crate::clock;
use crate::store::StoreUrl;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const REMEDY: &str = "Check that backups are scheduled, and read the last one's log: `journalctl -u muc-node-backup`, \
                      or the pod of the backup CronJob.";

/// Reads the times periodically while the site expects backups, because other nodes and scripts record them too.
pub(crate) async fn poll(context: Arc<Context>) {
    let observations = context.health().observations();
    loop {
        let is_expected = lock(&observations.sample).as_ref().is_some_and(|sample| sample.backup_max_age.is_some());
        if is_expected {
            let url = context.store().clone();
            match spawn_blocking(move || read(&url)).await {
                Ok(Ok(times)) => *lock(&observations.backup) = Some(times),
                // The status reports an outage of the store separately.
                error => tracing::debug!(?error, "cannot read the time of the last backup"),
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Also stores since when backups are expected, so that a restart does not extend the wait for the first one.
fn read(url: &StoreUrl) -> Result<BackupTimes, StoreError> {
    let mut store = url.accounts()?;
    #[expect(clippy::redundant_closure_for_method_calls, reason = "the path fixes one lifetime of the snapshot")]
    let times = store.read(|db| db.backup_times())?;
    if times.expected_since.is_some() {
        return Ok(times);
    }
    store.write(|tx| {
        tx.expect_backups(clock::wall())?;
        tx.backup_times()
    })
}

pub(super) fn diagnose(times: BackupTimes, max_age: Duration, now: UnixMs) -> Option<Finding> {
    let since = times.finished_at.or(times.expected_since)?;
    // A time that a wrong clock has put far into the future must not suppress the warning.
    if now.since(since).max(since.since(now)) <= max_age {
        return None;
    }
    let message = if times.finished_at.is_some() {
        format!("no backup has succeeded within spec.backup.maxAge: the last one was at {since}")
    } else {
        format!("no backup has ever succeeded, although spec.backup has been set since {since}")
    };
    Some(Finding::warning(Reason::BackupTooOld, "backup", message, REMEDY))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(finished_at: Option<u64>, now: u64) -> Option<String> {
        let times = BackupTimes { expected_since: Some(UnixMs(1000)), finished_at: finished_at.map(UnixMs) };
        diagnose(times, Duration::from_millis(100), UnixMs(now)).map(|finding| finding.message)
    }

    #[test]
    fn first_backup_is_due_one_period_after_it_was_configured() {
        assert_eq!(message(None, 1100), None);
        assert!(message(None, 1101).unwrap().contains("has ever succeeded"));
    }

    #[test]
    fn backup_is_overdue_if_it_is_too_far_in_the_past_or_the_future() {
        let overdue = [1899, 1990, 2100, 2101].map(|now| message(Some(2000), now).is_some());
        assert_eq!(overdue, [true, false, false, true]);
    }
}
