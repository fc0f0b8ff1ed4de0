//! Several nodes on one database.
//!
//! Locks are taken in one order, so that no two transactions wait for each other: the row of `meta`, lanes, nodes (by
//! incarnation), shards. A lane's lock may have to be waited for as long as its commit takes; while a
//! transaction waits for it, it holds nothing that delays a heartbeat.

use tokio_postgres::Row;
use warren_model::{Batch, Undelivered, UnixMs};

use super::columns::{each, scalar};
use super::owners::{FORGET_BATCHES, KEEP_UNDELIVERED, LOCK_SHARDS, claim, hand_over, move_shards, take_over_node};
use super::read::SNAPSHOT;
use super::session::{Call, Connection, Param, PgError, Wire, on};
use super::write::{COMMIT, all, begin, dialback_secrets, end};
use crate::sql::{Columns, Corrupt, int};
use crate::types::lane_after;
use crate::{
    Assignment, Claim, Closed, Cluster, Incarnation, Join, Joined, Moved, NodeRow, NodeState, StoreError, TakeOver,
    View,
};

/// A connection for the verbs of a cluster: a thread of its own has one, so that no commit delays a heartbeat.
#[derive(Debug)]
pub struct PostgresCluster {
    pub(super) connection: Connection,
}

const NODES: &str = "SELECT incarnation, name, address, beat, gone, closed_by FROM pod ORDER BY incarnation";

fn node_row(c: &mut Columns) -> Result<NodeRow, Corrupt> {
    Ok(NodeRow { incarnation: c.get()?, name: c.get()?, address: c.get()?, heartbeat: c.get()?, state: state(c)? })
}

/// Whether a node acts.
pub fn state(c: &mut Columns) -> Result<NodeState, Corrupt> {
    let (gone, by): (bool, Option<Incarnation>) = (c.get()?, c.get()?);
    Ok(match by {
        _ if !gone => NodeState::Open,
        Some(by) => NodeState::Closed { by },
        None => NodeState::Gone,
    })
}

/// An incarnation as a parameter.
pub fn name<'a>(incarnation: Incarnation) -> Param<'a> {
    Box::new(incarnation.to_string())
}

async fn join(wire: &mut Wire, join: &Join) -> Result<Joined, PgError> {
    begin(wire).await?;
    let result = joined(wire, join).await;
    end(wire, result).await
}

async fn joined(wire: &mut Wire, join: &Join) -> Result<Joined, PgError> {
    let own = || name(join.incarnation);
    // First of all, so that no node enters while this one does: both would overlook each other.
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
        Call::plain(KEEP_UNDELIVERED),
        Call::plain(FORGET_BATCHES),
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
    let answers = all(wire, &calls).await?;
    let [last, known, lane, _, _, _, _, closed]: [Vec<Row>; 8] =
        answers.try_into().map_err(|_| PgError::Corrupt("an answer is missing".to_owned()))?;
    if let Some(row) = lane.first() {
        // It was entered in a transaction whose answer was lost.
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
            "INSERT INTO pod (incarnation, name, address, beat, gone) VALUES ($1, $2, $3, 0, false)",
            [own(), Box::new(&*join.name), Box::new(&*join.address)],
        ),
        Call::new(
            "INSERT INTO lane (incarnation, id, n, epoch, batch, open) VALUES ($1, $2, 0, 0, 0, true)",
            [own(), Box::new(int(lane.0))],
        ),
    ];
    all(wire, &calls).await?;
    let mut closed = each(&closed, Columns::get::<Incarnation>)?;
    closed.sort();
    Ok(Joined { lane, closed })
}

async fn heartbeat(wire: &mut Wire, incarnation: Incarnation) -> Result<bool, PgError> {
    wire.warned();
    // One statement is a transaction.
    let sql = "UPDATE pod SET beat = beat + 1 WHERE incarnation = $1 AND NOT gone RETURNING beat";
    let rows = wire.call(Call::new(sql, [name(incarnation)])).await?;
    // Not replicated: a standby that is promoted would not have it.
    wire.warned().map_or(Ok(!rows.is_empty()), |warning| Err(PgError::Unknown(warning)))
}

async fn nodes(wire: &mut Wire) -> Result<Vec<NodeRow>, PgError> {
    each(&wire.call(Call::plain(NODES)).await?, node_row)
}

async fn view(wire: &mut Wire) -> Result<View, PgError> {
    let calls = [
        Call::plain(SNAPSHOT),
        Call::plain(NODES),
        Call::plain("SELECT incarnation, epoch FROM shard ORDER BY id"),
        Call::plain(COMMIT),
    ];
    let answers = all(wire, &calls).await?;
    let [_, nodes, shards, _]: [Vec<Row>; 4] =
        answers.try_into().map_err(|_| PgError::Corrupt("an answer is missing".to_owned()))?;
    Ok(View { nodes: each(&nodes, node_row)?, shards: each(&shards, |c| Ok((c.get()?, c.get()?)))? })
}

async fn goodbye(wire: &mut Wire, incarnation: Incarnation) -> Result<bool, PgError> {
    begin(wire).await?;
    let calls = [
        Call::new("UPDATE lane SET open = false WHERE incarnation = $1 AND open", [name(incarnation)]),
        Call::plain(KEEP_UNDELIVERED),
        Call::plain(FORGET_BATCHES),
        Call::new("UPDATE pod SET gone = true WHERE incarnation = $1 AND NOT gone RETURNING beat", [name(incarnation)]),
        Call::new(LOCK_SHARDS, [name(incarnation)]),
        Call::new(
            "UPDATE shard SET incarnation = NULL WHERE incarnation = $1 \
             AND EXISTS (SELECT 1 FROM pod WHERE incarnation = $1 AND closed_by IS NULL)",
            [name(incarnation)],
        ),
    ];
    let result = all(wire, &calls).await;
    let answers = end(wire, result).await?;
    Ok(answers.get(3).is_some_and(|rows| !rows.is_empty()))
}

/// A node that may be forgotten: it stays so, since nobody gives anything to a node that is not open.
macro_rules! over {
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

/// So many numbers of a source go in one transaction: a site has as many of them as rooms in which somebody spoke.
const LOT: i64 = 10_000;

async fn forget(wire: &mut Wire, incarnation: Incarnation) -> Result<bool, PgError> {
    if wire.call(Call::new(over!("SELECT beat", ""), [name(incarnation)])).await?.is_empty() {
        return Ok(false);
    }
    // In one order, and without waiting: whoever removes rooms takes them in an order of its own.
    let lot = "WITH lot AS (SELECT room FROM routed WHERE source = $1 ORDER BY room LIMIT $2 FOR UPDATE SKIP LOCKED), \
               went AS (DELETE FROM routed WHERE source = $1 AND room IN (SELECT room FROM lot) RETURNING 1) \
               SELECT count(*) FROM went";
    loop {
        begin(wire).await?;
        let result = wire.call(Call::new(lot, [name(incarnation), Box::new(LOT)])).await;
        if count(end(wire, result).await?.first())? < LOT.unsigned_abs() {
            break;
        }
    }
    begin(wire).await?;
    let gone = over!("DELETE", " AND NOT EXISTS (SELECT 1 FROM routed WHERE source = $1) RETURNING beat");
    let result = wire.call(Call::new(gone, [name(incarnation)])).await;
    Ok(!end(wire, result).await?.is_empty())
}

fn count(row: Option<&Row>) -> Result<u64, PgError> {
    scalar(row.ok_or_else(|| PgError::Corrupt("no count".to_owned()))?)
}

impl PostgresCluster {
    /// What the nodes make keys of dialback of, newest first: three at most. `fresh` becomes one of them if all are older than
    /// `oldest`. The connection is not kept.
    ///
    /// # Errors
    ///
    /// [`StoreError::Failed`].
    pub fn dialback_secrets(&mut self, fresh: &[u8], now: UnixMs, oldest: UnixMs) -> Result<Vec<Vec<u8>>, StoreError> {
        let secrets = on!(self.connection, |wire| dialback_secrets(wire, fresh, now, oldest));
        self.connection.forget();
        Ok(secrets?)
    }
}

impl Cluster for PostgresCluster {
    fn join(&mut self, node: &Join) -> Result<Joined, StoreError> {
        Ok(on!(self.connection, |wire| join(wire, node))?)
    }
    fn heartbeat(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        Ok(on!(self.connection, |wire| heartbeat(wire, incarnation))?)
    }
    fn nodes(&mut self) -> Result<Vec<NodeRow>, StoreError> {
        Ok(on!(self.connection, |wire| nodes(wire))?)
    }
    fn view(&mut self) -> Result<View, StoreError> {
        Ok(on!(self.connection, |wire| view(wire))?)
    }
    fn take_over_node(
        &mut self,
        dead: Incarnation,
        seen: Option<u64>,
        by: Incarnation,
        assign: &[Assignment],
        now: UnixMs,
    ) -> Result<Result<TakeOver, Closed>, StoreError> {
        Ok(on!(self.connection, |wire| take_over_node(wire, (dead, seen), by, assign, now))?)
    }
    fn claim(
        &mut self,
        by: Incarnation,
        claims: &[Claim],
        now: UnixMs,
    ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
        Ok(on!(self.connection, |wire| claim(wire, by, claims, now))?)
    }
    fn move_shards(
        &mut self,
        from: Incarnation,
        moves: &[Claim],
        known: Batch,
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Result<Vec<Moved>, StoreError> {
        Ok(on!(self.connection, |wire| move_shards(wire, from, moves, (known, undelivered), now))?)
    }
    fn hand_over(
        &mut self,
        me: Incarnation,
        assign: &[Assignment],
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
        Ok(on!(self.connection, |wire| hand_over(wire, me, assign, undelivered, now))?)
    }
    fn goodbye(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        Ok(on!(self.connection, |wire| goodbye(wire, incarnation))?)
    }
    fn forget(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        Ok(on!(self.connection, |wire| forget(wire, incarnation))?)
    }
}
