//! Waits for a condition, with timeouts that allow for a machine that is busy with other tests.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::time::sleep;

/// For events that wait for no timer.
pub const TIMEOUT: Duration = Duration::from_secs(20);
/// For events that wait for a node's timers, such as a reconnection or a pass of retention.
pub const LONG_TIMEOUT: Duration = Duration::from_mins(2);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Repeats `attempt` until it succeeds, and panics with its last error after [`LONG_TIMEOUT`]. The pauses grow, because
/// many attempts start a process.
pub async fn retry<T>(mut attempt: impl AsyncFnMut() -> Result<T>) -> T {
    let start = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(start.elapsed() < LONG_TIMEOUT, "{error:#}"),
        }
        sleep((start.elapsed() / 2).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
    }
}

/// Polls `condition` until it holds.
pub async fn eventually(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    retry(async || {
        ensure!(condition().await, "waited in vain: {description}");
        Ok(())
    })
    .await;
}
