//! The transactions that change shard ownership on PostgreSQL. A node can take over a failed node's shards, hand over
//! its own at shutdown, claim unowned shards, or move shards to another live node.

use std::collections::{BTreeMap, BTreeSet};

use tokio_postgres::Row;
use warren_model::{Batch, Epoch, Shard, Undelivered, UnixMs};

use super::cluster::{incarnation_param, node_state};
use super::columns::decode_all;
use super::session::{Call, Param, PgError, Wire};
use super::write::{begin, end, execute_all};
use crate::sql::int;
use crate::{Assignment, Claim, Closed, Incarnation, Moved, NodeState, TakeOver};

/// The SQL form of [`crate::types::next_epoch`], for the new owner `w.owner` at the Unix time `$1`. The result also
/// exceeds the epoch of any standalone node that once owned the whole store.
macro_rules! next_epoch {
    () => {
        "(SELECT lowest + ('x' || left(w.owner, 7))::bit(28)::int8 % (((4294967295 - lowest) >> 18) + 1) \
         FROM (SELECT least(4294967295, greatest(shard.epoch + 1, $1, meta.epoch + 1)) AS lowest FROM meta) AS next)"
    };
}

fn seconds<'a>(now: UnixMs) -> Param<'a> {
    Box::new(i64::from(u32::try_from(now.0 / 1000).unwrap_or(u32::MAX)))
}

/// Locks the nodes' rows, and returns the state and heartbeat counter of each.
async fn lock_nodes(
    wire: &mut Wire,
    nodes: impl IntoIterator<Item = Incarnation>,
) -> Result<BTreeMap<Incarnation, (NodeState, u64)>, PgError> {
    let names: BTreeSet<String> = nodes.into_iter().map(|node| node.to_string()).collect();
    let names: Vec<String> = names.into_iter().collect();
    let sql = "SELECT incarnation, gone, closed_by, beat FROM pod WHERE incarnation = ANY($1::text[]) \
               ORDER BY incarnation FOR UPDATE";
    let rows = wire.call(Call::new(sql, [Box::new(names)])).await?;
    Ok(decode_all(&rows, |c| Ok((c.get()?, (node_state(c)?, c.get()?))))?.into_iter().collect())
}

fn is_open(nodes: &BTreeMap<Incarnation, (NodeState, u64)>, node: Incarnation) -> bool {
    nodes.get(&node).is_some_and(|(state, _)| *state == NodeState::Open)
}

/// Converts claims to four array parameters: the shard ids for the locking statement, the same ids for the update, the
/// new owners, and the expected ownership epochs.
fn claim_params<'a>(claims: impl Iterator<Item = &'a Claim>) -> [Param<'static>; 4] {
    let (mut shards, mut owners, mut seen) = (Vec::new(), Vec::new(), Vec::new());
    for claim in claims {
        shards.push(i64::from(claim.assignment.shard.0));
        owners.push(claim.assignment.to.to_string());
        seen.push(i64::from(claim.expected_epoch.0));
    }
    [Box::new(shards.clone()), Box::new(shards), Box::new(owners), Box::new(seen)]
}

/// Decodes the shards that an update returned, in the order of the requested assignments.
fn decode_moved<'a>(requested: impl Iterator<Item = &'a Assignment>, shards: &[Row]) -> Result<Vec<Moved>, PgError> {
    let mut epochs: BTreeMap<Shard, Epoch> = decode_all(shards, |c| Ok((c.get()?, c.get()?)))?.into_iter().collect();
    let moved =
        |assignment: &Assignment| Some(Moved { assignment: *assignment, epoch: epochs.remove(&assignment.shard)? });
    Ok(requested.filter_map(moved).collect())
}

const CLOSE_LANES: &str = "UPDATE lane SET open = false WHERE incarnation = $1 AND open";
pub const LOCK_SHARDS: &str = "SELECT id FROM shard WHERE incarnation = $1 ORDER BY id FOR UPDATE";
// Locks shards in id order before they are updated, so that concurrent updates cannot deadlock.
const LOCK_SHARDS_BY_ID: &str = "SELECT id FROM shard WHERE id = ANY($1::int8[]) ORDER BY id FOR UPDATE";
const RELEASE_SHARDS: &str = "UPDATE shard SET incarnation = NULL WHERE incarnation = $1 RETURNING id";

/// Records what fenced or departed nodes (whose `lane` row is closed) may have failed to deliver. For each room and
/// remote domain, this stores the first log position that such a node wrote and that the domain has not confirmed.
///
/// Must run before the shards of those nodes are reassigned. Rooms that had already moved to another node are skipped,
/// because the move recorded their positions.
pub const RECORD_UNDELIVERED: &str = "\
WITH written AS ( \
    SELECT lane.id AS lane, batch.batch, room.id AS room, room.domain, (span->>1)::int8 AS first \
    FROM lane JOIN batch ON batch.lane = lane.id CROSS JOIN LATERAL json_array_elements(batch.touched::json) AS span \
    JOIN room ON room.id = (span->>0)::int8 LEFT JOIN shard ON shard.id = room.shard \
    WHERE NOT lane.open AND (lane.epoch > 0 OR shard.incarnation = lane.incarnation) \
), missing AS ( \
    SELECT written.room, mark.remote, first FROM written \
    JOIN watermark AS mark ON mark.lane = written.lane AND mark.local = written.domain WHERE written.batch > mark.batch \
    UNION ALL \
    SELECT written.room, here.domain, first FROM written \
    JOIN (SELECT DISTINCT room, domain FROM occupant WHERE peering IS NULL) AS here ON here.room = written.room \
    WHERE NOT EXISTS (SELECT 1 FROM watermark AS mark \
        WHERE mark.lane = written.lane AND mark.local = written.domain AND mark.remote = here.domain) \
) \
INSERT INTO undelivered (room, remote, seq) SELECT room, remote, min(first) FROM missing GROUP BY room, remote \
ON CONFLICT (room, remote) DO UPDATE SET seq = least(undelivered.seq, excluded.seq)";
pub const DELETE_CLOSED_BATCHES: &str = "DELETE FROM batch USING lane WHERE batch.lane = lane.id AND NOT lane.open";

/// Records the first undelivered log positions that a node reports when it gives up `shards`. Rooms in other shards are
/// ignored.
fn record_undelivered<'a>(undelivered: &[Undelivered], shards: Vec<i64>) -> Call<'a> {
    let rooms: Vec<i64> = undelivered.iter().map(|row| int(row.room.0)).collect();
    let remotes: Vec<String> = undelivered.iter().map(|row| row.remote.to_string()).collect();
    let from: Vec<i64> = undelivered.iter().map(|row| int(row.from.0)).collect();
    let sql = "INSERT INTO undelivered (room, remote, seq) SELECT w.room, w.remote, min(w.seq) \
               FROM unnest($1::int8[], $2::text[], $3::int8[]) AS w(room, remote, seq) \
               JOIN room ON room.id = w.room WHERE room.shard = ANY($4::int8[]) GROUP BY w.room, w.remote \
               ON CONFLICT (room, remote) DO UPDATE SET seq = least(undelivered.seq, excluded.seq)";
    Call::new(sql, [Box::new(rooms) as _, Box::new(remotes), Box::new(from), Box::new(shards)])
}

pub async fn take_over_node(
    wire: &mut Wire,
    (dead, seen): (Incarnation, Option<u64>),
    by: Incarnation,
    assign: &[Assignment],
    now: UnixMs,
) -> Result<Result<TakeOver, Closed>, PgError> {
    begin(wire).await?;
    let result = take_over_in_transaction(wire, (dead, seen), by, assign, now).await;
    match end(wire, result).await {
        Err(PgError::Fenced) => Ok(Err(Closed)),
        Err(PgError::Conflict) => Ok(Ok(TakeOver::Alive)),
        other => Ok(Ok(other?)),
    }
}

/// Fences the node `dead` and reassigns its shards. Returns [`PgError::Fenced`] if the calling node `by` is itself no
/// longer a live member, and [`PgError::Conflict`] if `dead` has sent another heartbeat. Both errors roll the
/// transaction back.
async fn take_over_in_transaction(
    wire: &mut Wire,
    (dead, seen): (Incarnation, Option<u64>),
    by: Incarnation,
    assign: &[Assignment],
    now: UnixMs,
) -> Result<TakeOver, PgError> {
    // This update blocks further commits of the dead node. It waits for those in flight, because they lock the same
    // `lane` rows.
    wire.call(Call::new(CLOSE_LANES, [incarnation_param(dead)])).await?;
    let nodes = lock_nodes(wire, assign.iter().map(|a| a.to).chain([dead, by])).await?;
    if !is_open(&nodes, by) {
        return Err(PgError::Fenced);
    }
    let (state, beat) = nodes.get(&dead).copied().unwrap_or((NodeState::Gone, 0));
    if state == NodeState::Open && seen.is_some_and(|seen| seen != beat) {
        return Err(PgError::Conflict);
    }
    let close = Call::new(
        "UPDATE pod SET gone = true, closed_by = $2 WHERE incarnation = $1 AND NOT gone",
        [incarnation_param(dead), incarnation_param(by)],
    );
    execute_all(wire, &[Call::plain(RECORD_UNDELIVERED), Call::plain(DELETE_CLOSED_BATCHES)]).await?;
    let (moved, owned) = reassign_shards(wire, dead, close, &nodes, assign, now).await?;
    match state {
        NodeState::Closed { by } if !owned => Ok(TakeOver::Already { by: Some(by) }),
        NodeState::Gone if !owned => Ok(TakeOver::Already { by: None }),
        _ => Ok(TakeOver::Done(moved)),
    }
}

pub async fn hand_over(
    wire: &mut Wire,
    me: Incarnation,
    assign: &[Assignment],
    undelivered: &[Undelivered],
    now: UnixMs,
) -> Result<Result<Vec<Moved>, Closed>, PgError> {
    begin(wire).await?;
    let result = hand_over_in_transaction(wire, me, assign, undelivered, now).await;
    match end(wire, result).await {
        Err(PgError::Fenced) => Ok(Err(Closed)),
        other => Ok(Ok(other?)),
    }
}

async fn hand_over_in_transaction(
    wire: &mut Wire,
    me: Incarnation,
    assign: &[Assignment],
    positions: &[Undelivered],
    now: UnixMs,
) -> Result<Vec<Moved>, PgError> {
    wire.call(Call::new(CLOSE_LANES, [incarnation_param(me)])).await?;
    let nodes = lock_nodes(wire, assign.iter().map(|a| a.to).chain([me])).await?;
    if !is_open(&nodes, me) {
        return Err(PgError::Fenced);
    }
    let close = Call::new("UPDATE pod SET gone = true WHERE incarnation = $1 AND NOT gone", [incarnation_param(me)]);
    // The `batch` table lists the log ranges of each commit. After a node fails, it is used to estimate which entries
    // are undelivered. A departing node reports the exact positions instead, so its `batch` rows are just deleted.
    let shards = (0..warren_model::ids::SHARDS).map(i64::from).collect();
    execute_all(wire, &[Call::plain(DELETE_CLOSED_BATCHES), record_undelivered(positions, shards)]).await?;
    let (moved, _) = reassign_shards(wire, me, close, &nodes, assign, now).await?;
    Ok(moved)
}

/// Runs `close`, which ends the membership of the node `from`. Then gives that node's shards to the live nodes in
/// `assign`, and leaves the rest unowned. Returns the reassigned shards, and whether `from` owned any shard.
async fn reassign_shards(
    wire: &mut Wire,
    from: Incarnation,
    close: Call<'_>,
    nodes: &BTreeMap<Incarnation, (NodeState, u64)>,
    assign: &[Assignment],
    now: UnixMs,
) -> Result<(Vec<Moved>, bool), PgError> {
    // Exclude `from` explicitly: `nodes` was read before `close` runs, so it may still list that node as live.
    let claims = assign.iter().filter(|assignment| assignment.to != from && is_open(nodes, assignment.to));
    let claims: Vec<Claim> =
        claims.map(|assignment| Claim { assignment: *assignment, expected_epoch: Epoch(0) }).collect();
    let [_, shards, owners, _] = claim_params(claims.iter());
    let calls = [
        close,
        Call::new(LOCK_SHARDS, [incarnation_param(from)]),
        Call::new(
            concat!(
                "UPDATE shard SET incarnation = w.owner, epoch = ",
                next_epoch!(),
                " FROM unnest($3::int8[], $4::text[]) AS w(id, owner) \
                 WHERE shard.id = w.id AND shard.incarnation = $2 RETURNING shard.id, shard.epoch"
            ),
            [seconds(now), incarnation_param(from), shards, owners],
        ),
        Call::new(RELEASE_SHARDS, [incarnation_param(from)]),
    ];
    let results = execute_all(wire, &calls).await?;
    let [_, _, shards, released]: [Vec<Row>; 4] =
        results.try_into().map_err(|_| PgError::Corrupt("a statement returned no result".to_owned()))?;
    let owned = !shards.is_empty() || !released.is_empty();
    Ok((decode_moved(assign.iter(), &shards)?, owned))
}

pub async fn claim(
    wire: &mut Wire,
    by: Incarnation,
    claims: &[Claim],
    now: UnixMs,
) -> Result<Result<Vec<Moved>, Closed>, PgError> {
    begin(wire).await?;
    let result = claim_in_transaction(wire, by, claims, now).await;
    match end(wire, result).await {
        Err(PgError::Fenced) => Ok(Err(Closed)),
        other => Ok(Ok(other?)),
    }
}

async fn claim_in_transaction(
    wire: &mut Wire,
    by: Incarnation,
    claims: &[Claim],
    now: UnixMs,
) -> Result<Vec<Moved>, PgError> {
    let nodes = lock_nodes(wire, claims.iter().map(|claim| claim.assignment.to).chain([by])).await?;
    if !is_open(&nodes, by) {
        return Err(PgError::Fenced);
    }
    let [order, shards, owners, seen] =
        claim_params(claims.iter().filter(|claim| is_open(&nodes, claim.assignment.to)));
    let calls = [
        Call::new(LOCK_SHARDS_BY_ID, [order]),
        Call::new(
            concat!(
                "UPDATE shard SET incarnation = w.owner, epoch = ",
                next_epoch!(),
                " FROM unnest($2::int8[], $3::text[], $4::int8[]) AS w(id, owner, seen) \
                 WHERE shard.id = w.id AND shard.epoch = w.seen AND NOT EXISTS \
                 (SELECT 1 FROM pod WHERE pod.incarnation = shard.incarnation AND NOT pod.gone) \
                 RETURNING shard.id, shard.epoch"
            ),
            [seconds(now), shards, owners, seen],
        ),
    ];
    let results = execute_all(wire, &calls).await?;
    decode_moved(claims.iter().map(|claim| &claim.assignment), results.last().map_or(&[], Vec::as_slice))
}

pub async fn move_shards(
    wire: &mut Wire,
    from: Incarnation,
    moves: &[Claim],
    report: (Batch, &[Undelivered]),
    now: UnixMs,
) -> Result<Vec<Moved>, PgError> {
    begin(wire).await?;
    let result = move_shards_in_transaction(wire, from, moves, report, now).await;
    end(wire, result).await
}

async fn move_shards_in_transaction(
    wire: &mut Wire,
    from: Incarnation,
    moves: &[Claim],
    (known, positions): (Batch, &[Undelivered]),
    now: UnixMs,
) -> Result<Vec<Moved>, PgError> {
    // Every commit locks its node's `lane` row. Taking that lock here lets the old owner's commits in flight finish
    // before the move, and makes its later commits see the move.
    let lock_lanes = "SELECT id FROM lane WHERE incarnation = $1 AND open ORDER BY id FOR UPDATE";
    wire.call(Call::new(lock_lanes, [incarnation_param(from)])).await?;
    let nodes = lock_nodes(wire, moves.iter().map(|claim| claim.assignment.to).chain([from])).await?;
    if !is_open(&nodes, from) {
        return Ok(Vec::new());
    }
    let [order, shards, owners, seen] = claim_params(moves.iter().filter(|claim| is_open(&nodes, claim.assignment.to)));
    let calls = [
        Call::new(LOCK_SHARDS_BY_ID, [order]),
        Call::new(
            concat!(
                "UPDATE shard SET incarnation = w.owner, epoch = ",
                next_epoch!(),
                " FROM unnest($3::int8[], $4::text[], $5::int8[]) AS w(id, owner, seen) \
                 WHERE shard.id = w.id AND shard.incarnation = $2 AND shard.epoch = w.seen AND shard.id NOT IN \
                 (SELECT room.shard FROM lane JOIN batch ON batch.lane = lane.id AND batch.batch > $6 \
                  CROSS JOIN LATERAL json_array_elements(batch.touched::json) AS span \
                  JOIN room ON room.id = (span->>0)::int8 \
                  WHERE lane.incarnation = $2 AND lane.open AND room.shard IS NOT NULL) \
                 RETURNING shard.id, shard.epoch"
            ),
            [seconds(now), incarnation_param(from), shards, owners, seen, Box::new(int(known.0))],
        ),
    ];
    let results = execute_all(wire, &calls).await?;
    let moved = decode_moved(moves.iter().map(|claim| &claim.assignment), results.last().map_or(&[], Vec::as_slice))?;
    if !positions.is_empty() {
        let shards = moved.iter().map(|moved| i64::from(moved.assignment.shard.0)).collect();
        wire.call(record_undelivered(positions, shards)).await?;
    }
    Ok(moved)
}
