//! Cluster membership on PostgreSQL.
//!
//! To avoid deadlocks, all transactions lock rows in the same table order: `meta`, `lane` (each node's commit counter),
//! `pod` (the nodes, ordered by `incarnation`), and `shard`. This order also keeps heartbeats, which update `pod`, from
//! being delayed. A transaction may have to wait for a node's commit to release a `lane` row, but it holds no `pod`
//! lock while it waits.

use std::collections::BTreeMap;

use tokio_postgres::Row;
use warren_model::cluster::NODE_PROTOCOL;
use warren_model::{Batch, Epoch, Undelivered, UnixMs};

use super::columns::{decode_all, scalar};
use super::owners::{
    DELETE_CLOSED_BATCHES, LOCK_SHARDS, RECORD_UNDELIVERED, claim, hand_over, move_shards, take_over_node,
};
use super::pool::Workload;
use super::read::SNAPSHOT;
use super::session::{Call, Connection, Param, PgError, Wire, with_wire};
use super::write::{COMMIT, begin, dialback_secrets, end, execute_all};
use crate::sql::{Columns, Corrupt, int};
use crate::types::lane_after;
use crate::{
    Assignment, Claim, Closed, Cluster, ClusterView, Incarnation, Join, Joined, Moved, NodeRow, NodeState, StoreError,
    TakeOver,
};

/// A dedicated connection for cluster operations. It runs on its own thread, so that commits never delay a heartbeat.
#[derive(Debug)]
pub struct PostgresCluster {
    pub(super) connection: Connection,
    pub(super) shards: Shards,
}

/// The shards of the last view. They rarely change, so the database sends them only if their hash differs.
#[derive(Debug, Default)]
pub(super) struct Shards {
    owners: Vec<(Option<Incarnation>, Epoch)>,
    hash: String,
}

/// The live nodes, each with the number of client connections that it has last reported. That is `None` before its
/// first heartbeat.
pub type Census = BTreeMap<Incarnation, Option<u64>>;

const NODES: &str = "SELECT incarnation, name, address, beat, gone, closed_by FROM pod ORDER BY incarnation";

fn node_row(c: &mut Columns) -> Result<NodeRow, Corrupt> {
    Ok(NodeRow { incarnation: c.get()?, name: c.get()?, address: c.get()?, heartbeat: c.get()?, state: node_state(c)? })
}

/// Decodes a node's state from the columns `gone` and `closed_by`.
pub fn node_state(c: &mut Columns) -> Result<NodeState, Corrupt> {
    let (gone, by): (bool, Option<Incarnation>) = (c.get()?, c.get()?);
    Ok(match by {
        _ if !gone => NodeState::Open,
        Some(by) => NodeState::Closed { by },
        None => NodeState::Gone,
    })
}

/// Encodes the id of a node process as a statement parameter.
pub fn incarnation_param<'a>(incarnation: Incarnation) -> Param<'a> {
    Box::new(incarnation.to_string())
}

async fn join(wire: &mut Wire, join: &Join) -> Result<Joined, PgError> {
    begin(wire).await?;
    let result = join_in_transaction(wire, join).await;
    end(wire, result).await
}

async fn join_in_transaction(wire: &mut Wire, join: &Join) -> Result<Joined, PgError> {
    let own = || incarnation_param(join.incarnation);
    // Lock `meta` first to serialise joins. Otherwise, neither of two concurrently joining nodes would see the other.
    let calls = [
        Call::plain("SELECT last_lane FROM meta FOR UPDATE"),
        Call::new("SELECT incarnation FROM pod WHERE incarnation = $1", [own()]),
        Call::new("SELECT id FROM lane WHERE incarnation = $1 AND open", [own()]),
        Call::new(
            "UPDATE lane SET open = false WHERE open AND incarnation <> $2 AND (incarnation IN \
             (SELECT incarnation FROM pod WHERE name = $1 AND NOT gone) OR incarnation NOT IN \
             (SELECT incarnation FROM pod))",
            [Box::new(&*join.name) as _, own()],
        ),
        Call::plain(RECORD_UNDELIVERED),
        Call::plain(DELETE_CLOSED_BATCHES),
        Call::new(
            "SELECT incarnation FROM pod WHERE name = $1 AND incarnation <> $2 AND NOT gone ORDER BY incarnation \
             FOR UPDATE",
            [Box::new(&*join.name) as _, own()],
        ),
        Call::new(
            "UPDATE pod SET gone = true, closed_by = $2 WHERE name = $1 AND incarnation <> $2 AND NOT gone \
             RETURNING incarnation",
            [Box::new(&*join.name) as _, own()],
        ),
    ];
    let results = execute_all(wire, &calls).await?;
    let [last, known, lane, _, _, _, _, closed]: [Vec<Row>; 8] =
        results.try_into().map_err(|_| PgError::Corrupt("a statement returned no result".to_owned()))?;
    if let Some(row) = lane.first() {
        // This is a retry: an earlier transaction registered the node, but its response was lost.
        return Ok(Joined { lane: scalar(row)?, closed: Vec::new() });
    }
    if !known.is_empty() {
        return Err(PgError::Refused(format!("incarnation {} has been closed", join.incarnation)));
    }
    let last = scalar(last.first().ok_or_else(|| PgError::Corrupt("meta is empty".to_owned()))?)?;
    let lane = lane_after(last, join.incarnation);
    let calls = [
        Call::new("UPDATE meta SET last_lane = $1", [Box::new(int(lane.0)) as _]),
        Call::new(
            "INSERT INTO pod (incarnation, name, address, beat, gone, connections, protocol) \
             VALUES ($1, $2, $3, 0, false, 0, $4)",
            [own(), Box::new(&*join.name), Box::new(&*join.address), Box::new(i64::from(NODE_PROTOCOL))],
        ),
        Call::new(
            "INSERT INTO lane (incarnation, id, n, epoch, batch, open) VALUES ($1, $2, 0, 0, 0, true)",
            [own(), Box::new(int(lane.0))],
        ),
    ];
    execute_all(wire, &calls).await?;
    let mut closed = decode_all(&closed, Columns::get::<Incarnation>)?;
    closed.sort();
    Ok(Joined { lane, closed })
}

async fn heartbeat(wire: &mut Wire, incarnation: Incarnation, connections: u64) -> Result<Option<Census>, PgError> {
    wire.take_warning();
    // A single statement is its own transaction.
    let sql = "WITH renewed AS \
               (UPDATE pod SET beat = beat + 1, connections = $2 WHERE incarnation = $1 AND NOT gone RETURNING 1) \
               SELECT incarnation, connections FROM pod, renewed WHERE NOT gone";
    let rows = wire.call(Call::new(sql, [incarnation_param(incarnation), Box::new(int(connections))])).await?;
    // A warning means that synchronous replication did not confirm the heartbeat, so a promoted standby might lack it.
    if let Some(warning) = wire.take_warning() {
        return Err(PgError::Unknown(warning));
    }
    let nodes = decode_all(&rows, |c| Ok((c.get()?, c.get()?)))?;
    Ok((!nodes.is_empty()).then(|| nodes.into_iter().collect()))
}

async fn nodes(wire: &mut Wire) -> Result<Vec<NodeRow>, PgError> {
    decode_all(&wire.call(Call::plain(NODES)).await?, node_row)
}

async fn view(wire: &mut Wire, known: &mut Shards) -> Result<ClusterView, PgError> {
    // `OFFSET 0` keeps the planner from comparing the hashes for each row.
    let changed_shards = "SELECT incarnation, epoch, hash FROM \
        (SELECT CAST(sum(hashtextextended(coalesce(incarnation, ''), (id << 32) + epoch)) AS text) AS hash FROM shard) AS whole, \
        LATERAL (SELECT id, incarnation, epoch FROM shard WHERE whole.hash <> $1 OFFSET 0) AS changed ORDER BY id";
    let calls = [
        Call::plain(SNAPSHOT),
        Call::plain(NODES),
        Call::new(changed_shards, [Box::new(known.hash.clone()) as _]),
        Call::plain(COMMIT),
    ];
    let results = execute_all(wire, &calls).await?;
    let [_, nodes, shards, _]: [Vec<Row>; 4] =
        results.try_into().map_err(|_| PgError::Corrupt("a statement returned no result".to_owned()))?;
    if let Some(first) = shards.first() {
        let hash = first.try_get("hash").map_err(|error| PgError::Corrupt(error.to_string()))?;
        *known = Shards { owners: decode_all(&shards, |c| Ok((c.get()?, c.get()?)))?, hash };
    }
    Ok(ClusterView { nodes: decode_all(&nodes, node_row)?, shards: known.owners.clone() })
}

async fn leave(wire: &mut Wire, incarnation: Incarnation) -> Result<bool, PgError> {
    begin(wire).await?;
    let calls = [
        Call::new("UPDATE lane SET open = false WHERE incarnation = $1 AND open", [incarnation_param(incarnation)]),
        Call::plain(RECORD_UNDELIVERED),
        Call::plain(DELETE_CLOSED_BATCHES),
        Call::new(
            "UPDATE pod SET gone = true WHERE incarnation = $1 AND NOT gone RETURNING beat",
            [incarnation_param(incarnation)],
        ),
        Call::new(LOCK_SHARDS, [incarnation_param(incarnation)]),
        Call::new(
            "UPDATE shard SET incarnation = NULL WHERE incarnation = $1 \
             AND EXISTS (SELECT 1 FROM pod WHERE incarnation = $1 AND closed_by IS NULL)",
            [incarnation_param(incarnation)],
        ),
    ];
    let result = execute_all(wire, &calls).await;
    let results = end(wire, result).await?;
    Ok(results.get(3).is_some_and(|rows| !rows.is_empty()))
}

/// Builds a statement that matches a node's `pod` row only if the row may be deleted. The node must be fenced or have
/// left, and no `lane` or `shard` row may refer to it. A deletable row stays deletable, because nothing is ever
/// assigned to such a node.
macro_rules! removable_node {
    ($verb:literal, $more:literal) => {
        concat!(
            $verb,
            " FROM pod WHERE incarnation = $1 AND gone \
             AND NOT EXISTS (SELECT 1 FROM lane WHERE incarnation = $1) \
             AND NOT EXISTS (SELECT 1 FROM shard WHERE incarnation = $1)",
            $more
        )
    };
}

/// Maximum number of rows that one transaction deletes from the `routed` table. That table detects duplicates of the
/// stanzas that nodes forward to each other. It has one row per forwarding node and destination room.
const ROUTED_DELETE_ROWS: i64 = 10_000;

async fn forget(wire: &mut Wire, incarnation: Incarnation) -> Result<bool, PgError> {
    if wire.call(Call::new(removable_node!("SELECT beat", ""), [incarnation_param(incarnation)])).await?.is_empty() {
        return Ok(false);
    }
    // Skip locked rows to avoid a deadlock: a transaction that destroys rooms locks the same rows in a different order.
    let delete_routed = "WITH lot AS (SELECT room FROM routed WHERE source = $1 ORDER BY room LIMIT $2 FOR UPDATE SKIP LOCKED), \
               went AS (DELETE FROM routed WHERE source = $1 AND room IN (SELECT room FROM lot) RETURNING 1) \
               SELECT count(*) FROM went";
    loop {
        begin(wire).await?;
        let result =
            wire.call(Call::new(delete_routed, [incarnation_param(incarnation), Box::new(ROUTED_DELETE_ROWS)])).await;
        if count(end(wire, result).await?.first())? < ROUTED_DELETE_ROWS.unsigned_abs() {
            break;
        }
    }
    begin(wire).await?;
    let delete_node =
        removable_node!("DELETE", " AND NOT EXISTS (SELECT 1 FROM routed WHERE source = $1) RETURNING beat");
    let result = wire.call(Call::new(delete_node, [incarnation_param(incarnation)])).await;
    Ok(!end(wire, result).await?.is_empty())
}

fn count(row: Option<&Row>) -> Result<u64, PgError> {
    scalar(row.ok_or_else(|| PgError::Corrupt("count(*) returned no row".to_owned()))?)
}

impl PostgresCluster {
    /// Like [`Cluster::heartbeat`], but also reports the node's client connections. Returns `None` if the node was fenced
    /// or has left.
    ///
    /// # Errors
    ///
    /// [`StoreError::Failed`].
    pub fn heartbeat_with(&mut self, incarnation: Incarnation, connections: u64) -> Result<Option<Census>, StoreError> {
        Ok(with_wire!(self.connection, |wire| heartbeat(wire, incarnation, connections))?)
    }

    /// Returns the dialback secrets that all nodes share, newest first and at most three. If every stored secret was
    /// created before the time `oldest`, first stores `fresh` as a new secret. Uses a shared connection.
    ///
    /// # Errors
    ///
    /// [`StoreError::Failed`].
    pub fn dialback_secrets(&mut self, fresh: &[u8], now: UnixMs, oldest: UnixMs) -> Result<Vec<Vec<u8>>, StoreError> {
        let mut connection = Connection::pooled(self.connection.target().clone(), Workload::Background);
        Ok(with_wire!(connection, |wire| dialback_secrets(wire, fresh, now, oldest))?)
    }
}

impl Cluster for PostgresCluster {
    fn join(&mut self, node: &Join) -> Result<Joined, StoreError> {
        Ok(with_wire!(self.connection, |wire| join(wire, node))?)
    }
    fn heartbeat(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        Ok(self.heartbeat_with(incarnation, 0)?.is_some())
    }
    fn nodes(&mut self) -> Result<Vec<NodeRow>, StoreError> {
        Ok(with_wire!(self.connection, |wire| nodes(wire))?)
    }
    fn view(&mut self) -> Result<ClusterView, StoreError> {
        let known = &mut self.shards;
        Ok(with_wire!(self.connection, |wire| view(wire, known))?)
    }
    fn take_over_node(
        &mut self,
        dead: Incarnation,
        seen: Option<u64>,
        by: Incarnation,
        assign: &[Assignment],
        now: UnixMs,
    ) -> Result<Result<TakeOver, Closed>, StoreError> {
        Ok(with_wire!(self.connection, |wire| take_over_node(wire, (dead, seen), by, assign, now))?)
    }
    fn claim(
        &mut self,
        by: Incarnation,
        claims: &[Claim],
        now: UnixMs,
    ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
        Ok(with_wire!(self.connection, |wire| claim(wire, by, claims, now))?)
    }
    fn move_shards(
        &mut self,
        from: Incarnation,
        moves: &[Claim],
        known: Batch,
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Result<Vec<Moved>, StoreError> {
        Ok(with_wire!(self.connection, |wire| move_shards(wire, from, moves, (known, undelivered), now))?)
    }
    fn hand_over(
        &mut self,
        me: Incarnation,
        assign: &[Assignment],
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
        Ok(with_wire!(self.connection, |wire| hand_over(wire, me, assign, undelivered, now))?)
    }
    fn leave(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        Ok(with_wire!(self.connection, |wire| leave(wire, incarnation))?)
    }
    fn forget(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        Ok(with_wire!(self.connection, |wire| forget(wire, incarnation))?)
    }
}
