//! Runs async tests with a timeout, and polls for conditions.

use std::{sync::OnceLock, time::Duration};

use anyhow::{Context, Result};
use tokio::{
    runtime::Runtime,
    sync::OnceCell,
    time::{Instant, sleep},
};

use crate::{apiserver::ApiServer, cluster::Cluster};

/// The default timeout of a test, including the startup of the API server. Some tests stay idle for
/// `WARREN_IDLE_SECONDS`, so the value of that environment variable is added to this timeout.
const TEST_TIMEOUT: Duration = Duration::from_secs(110);
/// How long [`eventually`] retries. Allows for a busy machine.
const EVENTUALLY_TIMEOUT: Duration = Duration::from_secs(15);

fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a tokio runtime")
    })
}

/// Runs a test on the cluster that all tests of this binary share. The first test starts it and installs the CRDs. Each
/// test should work in a separate [`crate::Namespace`].
///
/// # Panics
/// Panics if the test fails or times out, or if the cluster is unavailable.
pub fn shared(test: impl AsyncFnOnce(&'static Cluster) -> Result<()>) {
    shared_longer(Duration::ZERO, test);
}

/// Like [`shared`], with `extra_time` added to the default timeout.
///
/// # Panics
/// Panics if the test fails or times out, or if the cluster is unavailable.
pub fn shared_longer(extra_time: Duration, test: impl AsyncFnOnce(&'static Cluster) -> Result<()>) {
    static CLUSTER: OnceCell<Cluster> = OnceCell::const_new();
    run_longer(extra_time, async { test(CLUSTER.get_or_try_init(Cluster::find).await?).await });
}

/// Runs a test on a dedicated API server without the CRDs, which the test may stop or kill.
///
/// # Panics
/// Panics if the test fails or times out, or if the server does not start.
pub fn dedicated(test: impl AsyncFnOnce(ApiServer) -> Result<()>) {
    run(async { test(ApiServer::start().await?).await });
}

/// Runs a test with the default timeout.
///
/// # Panics
/// Panics if the test fails or times out.
pub fn run(test: impl Future<Output = Result<()>>) {
    run_longer(Duration::ZERO, test);
}

/// Runs a test with `extra_time` added to the default timeout.
///
/// # Panics
/// Panics if the test fails or times out.
pub fn run_longer(extra_time: Duration, test: impl Future<Output = Result<()>>) {
    let idle = std::env::var("WARREN_IDLE_SECONDS").ok().and_then(|s| s.parse().ok()).unwrap_or_default();
    let limit = TEST_TIMEOUT + extra_time + Duration::from_secs(idle);
    let outcome = runtime().block_on(async { tokio::time::timeout(limit, test).await });
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(error)) => panic!("{error:#}"),
        Err(elapsed) => panic!("the test timed out after {limit:?}: {elapsed}"),
    }
}

/// Retries `attempt` until it succeeds, for up to 15 seconds. `what` describes the awaited condition.
///
/// # Errors
/// Returns the last attempt's error on timeout.
pub async fn eventually<T>(what: &str, attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    retry(what, EVENTUALLY_TIMEOUT, Duration::from_millis(50), attempt).await
}

/// Like [`eventually`], once a second for three minutes, for a condition that depends on pods or other controllers.
///
/// # Errors
/// Returns the last attempt's error on timeout.
pub async fn eventually_slow<T>(what: &str, attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    retry(what, Duration::from_mins(3), Duration::from_secs(1), attempt).await
}

async fn retry<T>(
    what: &str,
    limit: Duration,
    interval: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(error) if Instant::now() > deadline => {
                return Err(error).context(format!("timed out after {limit:?} waiting until {what}"));
            }
            Err(_) => sleep(interval).await,
            done => return done,
        }
    }
}
