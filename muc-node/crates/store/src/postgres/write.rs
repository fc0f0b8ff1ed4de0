//! The write transactions on PostgreSQL: group commits, taking ownership of the whole store, and deleting the records
//! of delivered commits.

use std::collections::BTreeSet;

use tokio_postgres::Row;
use warren_model::{Batch, Epoch, Lane, Path, RoomId, RoomWrite, UnixMs};

use super::columns::{columns, scalar};
use super::group::Group;
use super::owners::{DELETE_CLOSED_BATCHES, RECORD_UNDELIVERED};
use super::rows;
use super::session::{Call, Param, PgError, Wire};
use crate::sql::int;
use crate::types::{Spans, incarnation_hash, next_epoch, spans_to_text};
use crate::{Incarnation, Ownership, Resolved, Work};

const BEGIN: &str = "BEGIN";
pub const COMMIT: &str = "COMMIT";
const ROLLBACK: &str = "ROLLBACK";

/// Increments the commit counter (`batch`) in the node's `lane` row. This locks the row until the transaction ends, so
/// a node that fences this one waits for the commit. Fails if the counter is not at the expected value `$2`. The
/// failure is a division by zero, because there is no portable `ASSERT`.
///
/// Also records `$3`, the ranges of log positions that the commit writes, unless it is null.
const FENCE: &str = "WITH fenced AS (\
    UPDATE lane SET batch = batch + 1 / (CASE WHEN batch = coalesce($2::int8, batch) THEN 1 ELSE 0 END) \
    WHERE id = $1 AND open RETURNING id, batch, epoch), \
    ranges AS (INSERT INTO batch (lane, batch, touched) SELECT id, batch, $3::text FROM fenced WHERE $3 IS NOT NULL) \
    SELECT batch, epoch FROM fenced";

/// Fails in each of these cases:
///
/// - The node has been fenced, which means that its `lane` row is closed. [`FENCE`] then only matches no row.
/// - A work item was created before this node took over the store. `$4` is the lowest ownership epoch among the items,
///   and `lane.epoch` is the epoch of the takeover.
/// - The writer no longer owns the shard of a work item. Each item carries an ownership epoch for its shard, and the
///   epoch in the `shard` table must not be higher. The check is stricter for a cluster node (`lane.epoch = 0`): the two
///   epochs must be equal, and the table must list the node as the owner.
/// - One of the rooms `$5` does not exist.
///
/// As a separate statement after [`FENCE`], it sees every earlier shard move. No move can happen during the
/// transaction, because a move needs the lock on the owner's `lane` row, which [`FENCE`] holds.
const ASSERT_OWNERSHIP: &str = "SELECT 1 / count(*) FROM lane WHERE id = $1 AND open AND epoch <= $4 AND NOT EXISTS (\
    SELECT 1 FROM unnest($2::int8[], $3::int8[]) AS w(id, epoch) LEFT JOIN shard ON shard.id = w.id \
    WHERE shard.epoch > w.epoch OR lane.epoch = 0 \
    AND (shard.epoch IS DISTINCT FROM w.epoch OR shard.incarnation IS DISTINCT FROM lane.incarnation)) \
    AND NOT EXISTS (SELECT 1 FROM unnest($5::int8[]) AS w(id) WHERE NOT EXISTS (SELECT 1 FROM room WHERE room.id = w.id))";

/// Selects the shards that a cluster node believes it owns, but that the database has no record of granting to it.
/// Shards that have moved since are not selected. Any result means that the database has lost commits.
const SELECT_UNKNOWN_OWNERSHIP: &str = "SELECT w.id FROM unnest($2::int8[], $3::int8[]) AS w(id, epoch) JOIN lane ON lane.id = $1 \
                     LEFT JOIN shard ON shard.id = w.id WHERE lane.epoch = 0 AND (coalesce(shard.epoch, 0) < w.epoch \
                     OR shard.epoch = w.epoch AND shard.incarnation IS DISTINCT FROM lane.incarnation)";

fn number<'a>(n: u64) -> Param<'a> {
    Box::new(int(n))
}

fn fence(lane: Lane, known: Option<Batch>, spans: &Spans) -> Call<'static> {
    let ranges = (!spans.list().is_empty()).then(|| spans_to_text(spans.list()));
    Call::new(FENCE, [number(lane.0), Box::new(known.map(|known| int(known.0))), Box::new(ranges)])
}

fn assert_ownership<'a>(lane: Lane, group: &Group<'_>, rooms: &BTreeSet<RoomId>) -> Call<'a> {
    let mut call = call_with_shards(ASSERT_OWNERSHIP, lane, group);
    call.params.push(Box::new(group.epoch.map_or(i64::MAX, |epoch| i64::from(epoch.0))));
    call.params.push(Box::new(rooms.iter().map(|room| int(room.0)).collect::<Vec<_>>()));
    call
}

fn call_with_shards<'a>(sql: &'static str, lane: Lane, group: &Group<'_>) -> Call<'a> {
    let shards: Vec<i64> = group.shards.iter().map(|(shard, _)| i64::from(shard.0)).collect();
    let epochs: Vec<i64> = group.shards.iter().map(|(_, epoch)| i64::from(epoch.0)).collect();
    Call::new(sql, [number(lane.0), Box::new(shards), Box::new(epochs)])
}

/// Records the service's domain unless one is already recorded, and returns the recorded one.
pub async fn bind_to_service(wire: &mut Wire, domain: &str) -> Result<String, PgError> {
    let insert = "INSERT INTO service (one, domain) VALUES (true, $1) ON CONFLICT DO NOTHING";
    wire.call(Call::new(insert, [Box::new(domain) as _])).await?;
    // A separate statement gets a new snapshot, which includes a concurrent insert.
    let rows = wire.call(Call::plain("SELECT domain FROM service")).await?;
    scalar(rows.first().ok_or_else(|| PgError::Corrupt("the table service is empty".to_owned()))?)
}

/// Commits a group in two round trips: `BEGIN`, and then all statements pipelined with `COMMIT`.
///
/// Every failed check raises an SQL error, which turns the `COMMIT` into a rollback. After such an error, a second
/// transaction writes the items one at a time to identify the offending one. `BEGIN` has its own round trip, because if
/// it failed unnoticed, each statement would commit on its own.
pub async fn commit(wire: &mut Wire, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, PgError> {
    if work.iter().any(|w| w.check().is_err()) {
        return commit_item_by_item(wire, lane, known, work).await;
    }
    match commit_pipelined(wire, lane, known, work).await {
        Err(PgError::Constraint(_)) => commit_item_by_item(wire, lane, known, work).await,
        result => result,
    }
}

async fn commit_pipelined(wire: &mut Wire, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, PgError> {
    let mut group = Group::from_items(work);
    // `ASSERT_OWNERSHIP` can check that the first segment's rooms exist, unless that segment creates or destroys one.
    let first = group.segments.first_mut().filter(|segment| segment.rooms.is_empty());
    let rooms = first.map_or_default(|segment| std::mem::take(&mut segment.required_rooms));
    let mut calls = vec![fence(lane, known, &group.spans), assert_ownership(lane, &group, &rooms)];
    for segment in &group.segments {
        rows::push_calls(lane, segment, &mut calls).map_err(PgError::Constraint)?;
    }
    calls.push(Call::plain(COMMIT));
    begin(wire).await?;
    let mut results = match wire.pipeline(&calls).await {
        Ok(results) => results,
        Err(error) => return roll_back(wire, error).await,
    };
    let last = results.pop();
    let mut batch = None;
    for (n, result) in results.into_iter().enumerate() {
        match result {
            Ok(rows) if n == 0 => match rows.first() {
                Some(row) => batch = Some(scalar(row)?),
                // The first statement matched no open `lane` row, so this node has been fenced. The next statement,
                // `ASSERT_OWNERSHIP`, has aborted the transaction.
                None => return Err(PgError::Fenced),
            },
            Ok(_) => {}
            // The `COMMIT` was sent before the connection was lost, so it may have succeeded.
            Err(PgError::Lost(why)) => return Err(PgError::Unknown(why)),
            Err(error) => return Err(error),
        }
    }
    check_commit(wire, last)?;
    batch.ok_or_else(|| PgError::Unknown("the lane update returned no result".to_owned()))
}

/// Begins a transaction and waits for the server's confirmation.
pub async fn begin(wire: &mut Wire) -> Result<(), PgError> {
    wire.call(Call::plain(BEGIN)).await?;
    wire.take_warning();
    Ok(())
}

/// Rolls back the transaction if the connection is still usable, and returns `error`.
async fn roll_back<T>(wire: &mut Wire, error: PgError) -> Result<T, PgError> {
    if !matches!(error, PgError::Lost(_) | PgError::Unknown(_)) {
        wire.call(Call::plain(ROLLBACK)).await?;
    }
    Err(error)
}

/// Checks the result of `COMMIT`. After an error, the transaction may still have committed. A warning means that the
/// synchronous standbys have not confirmed the commit. Both are reported as [`PgError::Unknown`], so the caller must
/// determine the outcome with [`resolve`].
fn check_commit<T>(wire: &mut Wire, result: Option<Result<T, PgError>>) -> Result<(), PgError> {
    match (result, wire.take_warning()) {
        (Some(Ok(_)), None) => Ok(()),
        (_, Some(warning)) => Err(PgError::Unknown(warning)),
        (Some(Err(error)), _) => Err(PgError::Unknown(error.into_message())),
        (None, _) => Err(PgError::Unknown("COMMIT returned no result".to_owned())),
    }
}

/// Commits the transaction if `result` is `Ok`, and rolls it back otherwise.
pub async fn end<T>(wire: &mut Wire, result: Result<T, PgError>) -> Result<T, PgError> {
    match result {
        Ok(value) => {
            let response = wire.call(Call::plain(COMMIT)).await;
            check_commit(wire, Some(response))?;
            Ok(value)
        }
        Err(error) => roll_back(wire, error).await,
    }
}

/// Pipelines the statements and fails if any of them fails.
pub async fn execute_all(wire: &mut Wire, calls: &[Call<'_>]) -> Result<Vec<Vec<Row>>, PgError> {
    wire.pipeline(calls).await?.into_iter().collect()
}

async fn commit_item_by_item(
    wire: &mut Wire,
    lane: Lane,
    known: Option<Batch>,
    work: &[Work],
) -> Result<Batch, PgError> {
    begin(wire).await?;
    let result = write_items(wire, lane, known, work).await;
    end(wire, result).await
}

async fn write_items(wire: &mut Wire, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, PgError> {
    // A malformed item rolls the transaction back.
    let valid_items = work.iter().take_while(|item| item.check().is_ok()).count();
    let spans = Group::from_items(&work[..valid_items]).spans;
    let rows = wire.call(fence(lane, known, &spans)).await.map_err(|error| match error {
        PgError::Constraint(_) => PgError::Fenced,
        error => error,
    })?;
    let mut columns = columns(rows.first().ok_or(PgError::Fenced)?)?;
    let (batch, lane_epoch) = (Batch(columns.get()?), columns.get::<Epoch>()?);
    for (index, item) in work.iter().enumerate() {
        item.check().map_err(|why| PgError::Rejected(index, why))?;
        let group = Group::from_items(std::slice::from_ref(item));
        if let Some(epoch) = group.epoch.filter(|epoch| *epoch < lane_epoch) {
            let why =
                format!("{}: the write has epoch {epoch}, but the lane is at epoch {lane_epoch}", describe_item(item));
            return Err(PgError::Rejected(index, why));
        }
        if !wire.call(call_with_shards(SELECT_UNKNOWN_OWNERSHIP, lane, &group)).await?.is_empty() {
            return Err(PgError::Fenced);
        }
        let mut calls = vec![assert_ownership(lane, &group, &BTreeSet::new())];
        for segment in &group.segments {
            rows::push_calls(lane, segment, &mut calls).map_err(|why| PgError::Rejected(index, why))?;
        }
        for (n, result) in wire.pipeline(&calls).await?.into_iter().enumerate() {
            match result {
                Ok(_) => {}
                Err(PgError::Constraint(_)) if n == 0 => return Err(PgError::StaleEpoch(index)),
                Err(PgError::Constraint(why)) => {
                    let why = match calls.get(n).map(|call| &*call.sql) {
                        Some(rows::ASSERT_ROOMS_EXIST) => "the room is not stored".to_owned(),
                        _ => why,
                    };
                    return Err(PgError::Rejected(index, format!("{}: {why}", describe_item(item))));
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(batch)
}

fn describe_item(work: &Work) -> String {
    match work {
        Work::Room(RoomWrite { room, .. })
        | Work::Trim { room, .. }
        | Work::ExpireVisits { room, .. }
        | Work::Purge { room } => format!("room {room}"),
        Work::Watermark { path, .. } => format!("watermark of {path}"),
        Work::Object { object, .. } => object.name.to_string(),
        Work::ObjectGone { name, .. } => name.to_string(),
        Work::Recovery { .. } => "recovery".to_owned(),
        Work::ServiceBan { .. } | Work::ServiceBanGone { .. } => "service ban".to_owned(),
    }
}

/// See [`crate::Backend::size_on_server`].
pub async fn database_size(wire: &mut Wire) -> Result<Option<u64>, PgError> {
    let rows = wire.call(Call::plain("SELECT pg_database_size(current_database())")).await?;
    rows.first().map(scalar).transpose()
}

/// See [`super::PostgresCluster::dialback_secrets`].
pub async fn dialback_secrets(
    wire: &mut Wire,
    fresh: &[u8],
    now: UnixMs,
    oldest: UnixMs,
) -> Result<Vec<Vec<u8>>, PgError> {
    begin(wire).await?;
    let add = "INSERT INTO dialback SELECT coalesce(max(n), 0) + 1, $1, $2 FROM dialback \
               HAVING max(since) IS NULL OR max(since) < $3 ON CONFLICT DO NOTHING";
    let calls = [
        Call::new(add, [Box::new(fresh) as _, number(now.0), number(oldest.0)]),
        Call::plain("DELETE FROM dialback WHERE n <= (SELECT max(n) FROM dialback) - 3"),
        Call::plain("SELECT secret FROM dialback ORDER BY n DESC"),
    ];
    let result = execute_all(wire, &calls).await;
    let results = end(wire, result).await?;
    results.last().into_iter().flatten().map(scalar).collect()
}

/// See [`crate::Backend::take_over`].
pub async fn take_over(wire: &mut Wire, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, PgError> {
    begin(wire).await?;
    let result = take_over_in_transaction(wire, incarnation, now).await;
    end(wire, result).await
}

async fn take_over_in_transaction(
    wire: &mut Wire,
    incarnation: Incarnation,
    now: UnixMs,
) -> Result<Ownership, PgError> {
    // Allocates an id for the caller's `lane` row, and finds the highest epoch. The new epoch also exceeds those in the
    // `shard` and `link` tables, so epochs keep increasing when a store switches between a cluster and a standalone
    // node. The statement runs after all nodes are fenced, so those tables can no longer change.
    let allocate = "UPDATE meta SET last_lane = (((last_lane >> 32) + 1) << 32) | $1 RETURNING last_lane, \
                    greatest(epoch, (SELECT max(epoch) FROM shard), (SELECT max(epoch) FROM link))";
    let calls = [
        // Serialises concurrent takeovers.
        Call::plain("SELECT last_lane FROM meta FOR UPDATE"),
        Call::plain("UPDATE lane SET open = false WHERE open"),
        Call::plain(RECORD_UNDELIVERED),
        Call::plain(DELETE_CLOSED_BATCHES),
        Call::plain("UPDATE pod SET gone = true WHERE NOT gone"),
        Call::plain("UPDATE shard SET incarnation = NULL WHERE incarnation IS NOT NULL"),
        Call::plain("UPDATE link SET incarnation = NULL WHERE incarnation IS NOT NULL"),
        Call::new(allocate, [number(incarnation_hash(incarnation))]),
    ];
    let results = execute_all(wire, &calls).await?;
    let row =
        results.last().and_then(|rows| rows.first()).ok_or_else(|| PgError::Corrupt("meta is empty".to_owned()))?;
    let mut columns = columns(row)?;
    let (lane, epoch) = (Lane(columns.get()?), next_epoch(columns.get()?, now, incarnation));
    wire.call(Call::new("UPDATE meta SET epoch = $1", [number(epoch.0.into())])).await?;
    let open = "INSERT INTO lane (id, incarnation, n, epoch, batch, open) VALUES ($1, $2, 0, $3, 0, true)";
    let open = Call::new(open, [number(lane.0), Box::new(incarnation.to_string()), Box::new(i64::from(epoch.0))]);
    wire.call(open).await?;
    Ok(Ownership { epoch, lane, batch: Batch(0) })
}

/// Determines whether a commit succeeded after its response was lost (see [`crate::Backend::resolve`]). Must run on a
/// new connection.
///
/// The commit counter in the node's `lane` row gives the answer. This function updates the row instead of only reading
/// it, for two reasons. First, the update waits for the interrupted transaction, which may still hold the row's lock.
/// Second, committing the update waits for the standbys, so the interrupted commit is then replicated too.
pub async fn resolve(wire: &mut Wire, lane: Lane, known: Batch) -> Result<Resolved, PgError> {
    let update = Call::new("UPDATE lane SET batch = batch WHERE id = $1 RETURNING batch, open", [number(lane.0)]);
    begin(wire).await?;
    let result = wire.call(update).await;
    let rows = end(wire, result).await?;
    let Some(row) = rows.first() else { return Ok(Resolved::Fenced) };
    let mut columns = columns(row)?;
    let (batch, open) = (Batch(columns.get()?), columns.get::<bool>()?);
    Ok(match open {
        true if batch.0 == known.0 + 1 => Resolved::Done(batch),
        true if batch == known => Resolved::NotDone,
        _ => Resolved::Fenced,
    })
}

const LOCK_LANE: &str = "SELECT 1 FROM lane WHERE id = $1 AND open FOR UPDATE";

async fn lock_lane(wire: &mut Wire, lane: Lane) -> Result<(), PgError> {
    let rows = wire.call(Call::new(LOCK_LANE, [number(lane.0)])).await?;
    if rows.is_empty() { Err(PgError::Fenced) } else { Ok(()) }
}

/// See [`crate::Backend::trim_batches`].
pub async fn trim_batches(wire: &mut Wire, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, PgError> {
    begin(wire).await?;
    let result = trim_batches_in_transaction(wire, lane, released, awaited).await;
    end(wire, result).await
}

async fn trim_batches_in_transaction(
    wire: &mut Wire,
    lane: Lane,
    released: Batch,
    awaited: &[Path],
) -> Result<u64, PgError> {
    lock_lane(wire, lane).await?;
    let locals: Vec<&str> = awaited.iter().map(|path| &*path.local).collect();
    let remotes: Vec<&str> = awaited.iter().map(|path| &*path.remote).collect();
    let calls = [
        Call::new(
            "WITH passed AS (SELECT least(min(coalesce(w.batch, 0)), $4::int8) AS through \
             FROM unnest($2::text[], $3::text[]) AS p(local, remote) \
             LEFT JOIN watermark w ON w.lane = $1 AND w.local = p.local AND w.remote = p.remote), \
             gone AS (DELETE FROM batch USING passed WHERE batch.lane = $1 AND batch.batch <= passed.through \
             RETURNING 1) SELECT count(*) FROM gone",
            [number(lane.0), Box::new(locals), Box::new(remotes), number(released.0)],
        ),
        Call::plain("DELETE FROM watermark WHERE lane IN (SELECT id FROM lane WHERE NOT open)"),
        Call::plain("DELETE FROM lane WHERE NOT open"),
    ];
    let results = execute_all(wire, &calls).await?;
    count(results.first())
}

fn count(rows: Option<&Vec<Row>>) -> Result<u64, PgError> {
    let row =
        rows.and_then(|rows| rows.first()).ok_or_else(|| PgError::Corrupt("count(*) returned no row".to_owned()))?;
    scalar(row)
}
