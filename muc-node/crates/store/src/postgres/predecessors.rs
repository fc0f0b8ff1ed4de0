//! Finds out whether the nodes of an earlier protocol number have stopped. A crashed node stays registered, so only its
//! heartbeat counter can tell.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::columns::decode_all;
use super::session::{Call, PgError, Wire};
use crate::Incarnation;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A registered node, and the value of its heartbeat counter.
#[derive(Debug, PartialEq, Eq)]
pub struct Heartbeat {
    incarnation: Incarnation,
    name: String,
    count: u64,
}

async fn read(wire: &mut Wire, call: Call<'_>) -> Result<Vec<Heartbeat>, PgError> {
    decode_all(&wire.call(call).await?, |c| Ok(Heartbeat { incarnation: c.get()?, name: c.get()?, count: c.get()? }))
}

/// Watches the nodes of a store at `schema`, and returns their heartbeats if all have been silent for `lease`. Returns
/// none as soon as a node has sent one, all have left, or another process has migrated the store.
pub async fn watch(wire: &mut Wire, schema: u32, lease: Duration) -> Result<Vec<Heartbeat>, PgError> {
    let registered = || {
        let sql = "SELECT incarnation, name, beat FROM pod WHERE NOT gone AND (SELECT schema FROM meta) = $1";
        Call::new(sql, [Box::new(i64::from(schema)) as _])
    };
    let first = read(wire, registered()).await?;
    let deadline = Instant::now() + lease;
    while !first.is_empty() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let latest = read(wire, registered()).await?;
        if latest.is_empty() || latest.iter().any(|heartbeat| !first.contains(heartbeat)) {
            return Ok(Vec::new());
        }
    }
    Ok(first)
}

/// Returns the names of the registered nodes that are not `stopped`. Holds back all heartbeats until the caller's
/// transaction ends.
pub async fn lock_running(wire: &mut Wire, stopped: &[Heartbeat]) -> Result<Vec<String>, PgError> {
    let sql = "SELECT incarnation, name, beat FROM pod WHERE NOT gone ORDER BY incarnation FOR UPDATE";
    let registered = read(wire, Call::plain(sql)).await?;
    Ok(registered.into_iter().filter(|node| !stopped.contains(node)).map(|node| node.name).collect())
}
