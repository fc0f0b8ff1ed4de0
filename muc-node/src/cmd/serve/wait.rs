//! Waits at startup for a PostgreSQL server that is not up yet, and for nodes of another protocol number to stop.

use std::time::Duration;

use clap::Args;
use tokio::time::sleep;
use warren_store::{Postgres, PostgresOptions, StoreError};

use super::blocking;
use crate::admin::health::{Health, StoreWait};

/// The pause between attempts. Each attempt itself keeps trying for [`PostgresOptions::connect_timeout`].
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The flag that selects between waiting and exiting.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct WaitArgs {
    /// While PostgreSQL is unreachable at startup, keep running as live but not ready instead of exiting. A rejected
    /// password, certificate or database name always ends the process. Default: true with --control, otherwise false
    #[arg(
        long,
        env = "WARREN_WAIT_FOR_STORE",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    wait_for_store: Option<bool>,
}

impl WaitArgs {
    /// Whether to wait for the database. By default, a node waits if it has a control listener. Such a node runs in a
    /// Kubernetes pod, where each exit lengthens the restart back-off.
    pub fn is_enabled(self, has_control_listener: bool) -> bool {
        self.wait_for_store.unwrap_or(has_control_listener)
    }
}

/// Opens the store, and shows in `health` what that waits for. It always waits for nodes of another protocol number,
/// whose lease lasts for `ttl`. If `wait` is true, it also retries for as long as the server is down.
pub(super) async fn open_postgres(
    dsn: &str,
    options: PostgresOptions,
    ttl: Duration,
    wait: bool,
    health: &Health,
) -> anyhow::Result<Postgres> {
    loop {
        let dsn = dsn.to_owned();
        match blocking(move || Ok(Postgres::open_with_lease(&dsn, options, ttl))).await? {
            Err(StoreError::Unreachable { name, why, transient: true }) if wait => {
                let cause = format!("{name}: {why}");
                health.store().record_failure(&cause);
                if health.set_store_wait(Some(StoreWait::Database(cause))) {
                    tracing::warn!(store = name, why, "waiting for the database");
                }
                sleep(RETRY_INTERVAL).await;
            }
            Err(error @ StoreError::OtherProtocol { .. }) => {
                if health.set_store_wait(Some(StoreWait::OtherProtocol(error.to_string()))) {
                    tracing::warn!(why = %error, "waiting for nodes of another protocol to stop");
                }
                sleep(RETRY_INTERVAL).await;
            }
            result => {
                health.set_store_wait(None);
                return Ok(result?);
            }
        }
    }
}
