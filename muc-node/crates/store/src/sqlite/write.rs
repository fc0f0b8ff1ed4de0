//! The writes on SQLite: group commits, taking ownership of the store, and deleting the records of delivered commits.
//! The caller begins and ends the transaction.

use std::sync::LazyLock;

use rusqlite::{Connection, OptionalExtension, Params, params, params_from_iter};
use warren_model::{
    AffiliationRow, Batch, Epoch, FmucKeyRow, Lane, LogRow, OccupantRow, Path, PeeringRow, RecordRow, RoomId,
    RoomWrite, Routed, Row, Shard, UnixMs,
};

use crate::sql::read::LAST_BATCH;
use crate::sql::tables::{Table, names};
use crate::sql::{Statement, Value, destroy, files, int, service_ban, site_recovery, tombstone, write};
use crate::types::{Spans, lane_after, next_epoch, spans_to_text};
use crate::{CommitError, Incarnation, Ownership, Work, amendments};

type Sql = LazyLock<String>;

static OCCUPANT: Sql =
    Sql::new(|| insert::<OccupantRow>(&["room", "domain"]) + &OccupantRow::or_replace("room, jid, nick"));
static AFFILIATION: Sql = Sql::new(|| insert::<AffiliationRow>(&["room"]) + &AffiliationRow::or_replace("room, jid"));
static PEERING: Sql = Sql::new(|| insert::<PeeringRow>(&["room"]) + &PeeringRow::or_replace("room, peer"));
static RECORD: Sql = Sql::new(|| insert::<RecordRow>(&["room"]) + &RecordRow::or_replace("room, key"));
static LOG: Sql = Sql::new(|| insert::<LogRow>(&["room", "lane", "batch"]));
static PAST: Sql = Sql::new(|| LOG.clone() + &LogRow::or_replace("room, seq"));
static FMUC_KEY: Sql = Sql::new(|| insert::<FmucKeyRow>(&["room"]) + "ON CONFLICT DO NOTHING");
static OPEN_LANE: Sql = Sql::new(|| format!("SELECT {LAST_BATCH}, epoch FROM lane WHERE id = ?1 AND open = 1"));
const SET_LAST_BATCH: &str = "UPDATE lane SET batch = ?2 WHERE id = ?1";

/// Builds an `INSERT` for one row. `leading` lists the extra columns that precede the row's fields.
fn insert<T: Table>(leading: &[&str]) -> String {
    let values = vec!["?"; leading.len() + T::COLUMNS.len()].join(", ");
    format!("INSERT INTO {} ({}, {}) VALUES ({values}) ", T::NAME, leading.join(", "), names(T::COLUMNS))
}

/// Converts a stored integer that is never negative.
fn unsigned(n: i64) -> u64 {
    u64::try_from(n).unwrap_or_default()
}

/// Why a transaction was aborted.
pub enum SqlError {
    /// The writer has lost the right to write. Either another process has taken over the store, or the store's last
    /// commit number is not the one that the writer expects.
    Fenced,
    /// The work item at this index violates a constraint.
    Rejected(usize, String),
    /// A statement that belongs to no work item failed.
    Sql(rusqlite::Error),
    /// A statement of the work item with this index and description failed.
    ItemSql(usize, String, rusqlite::Error),
}

impl From<rusqlite::Error> for SqlError {
    fn from(e: rusqlite::Error) -> Self {
        Self::Sql(e)
    }
}

impl SqlError {
    /// Converts to the public error, treating constraint and size violations as rejections.
    pub fn into_commit_error(self) -> CommitError {
        use rusqlite::ErrorCode::{ConstraintViolation, TooBig};
        match self {
            Self::Fenced => CommitError::Fenced,
            Self::Rejected(index, why) => CommitError::Rejected { index: Some(index), why },
            Self::Sql(e) => CommitError::Failed(describe(&e)),
            Self::ItemSql(index, item, e) => match e.sqlite_error_code() {
                Some(ConstraintViolation | TooBig) => {
                    CommitError::Rejected { index: Some(index), why: format!("{item}: {e}") }
                }
                _ => CommitError::Failed(describe(&e)),
            },
        }
    }
}

/// Describes an SQLite error in one line.
pub fn describe(e: &rusqlite::Error) -> String {
    use rusqlite::ErrorCode::{DatabaseBusy, DatabaseLocked, DiskFull, ReadOnly, SystemIoFailure};
    match e.sqlite_error_code() {
        Some(DiskFull) => "the store is full: free up space on its disk, or raise its size limit".to_owned(),
        Some(DatabaseBusy | DatabaseLocked) => {
            "the database is locked by another program (an open sqlite3 shell?)".to_owned()
        }
        Some(ReadOnly) => "the database is read-only".to_owned(),
        Some(SystemIoFailure) => format!("the disk failed: {e}"),
        _ => e.to_string(),
    }
}

fn run(conn: &Connection, sql: &str, params: impl Params) -> rusqlite::Result<usize> {
    conn.prepare_cached(sql)?.execute(params)
}

/// Records what earlier node processes (whose `lane` row is closed) may have failed to deliver. For each room and
/// remote domain, this stores the first log position that such a process wrote and that the domain has not confirmed.
const RECORD_UNDELIVERED: &str = "
WITH written AS (
    SELECT lane.id AS lane, batch.batch, room.id AS room, room.domain, json_extract(span.value, '$[1]') AS first
    FROM lane JOIN batch ON batch.lane = lane.id JOIN json_each(batch.touched) AS span
    JOIN room ON room.id = json_extract(span.value, '$[0]') WHERE lane.open = 0
), missing AS (
    SELECT written.room, mark.remote, first FROM written
    JOIN watermark AS mark ON mark.lane = written.lane AND mark.local = written.domain WHERE written.batch > mark.batch
    UNION ALL
    SELECT written.room, here.domain, first FROM written
    JOIN (SELECT DISTINCT room, domain FROM occupant WHERE peering IS NULL) AS here ON here.room = written.room
    WHERE NOT EXISTS (SELECT 1 FROM watermark AS mark
        WHERE mark.lane = written.lane AND mark.local = written.domain AND mark.remote = here.domain)
)
INSERT INTO undelivered (room, remote, seq) SELECT room, remote, min(first) FROM missing WHERE true GROUP BY room, remote
ON CONFLICT (room, remote) DO UPDATE SET seq = min(seq, excluded.seq)";

/// Makes a node process the sole owner of the store. Each writer has a row in the `lane` table, and may commit only
/// while that row is marked open. This closes all existing rows, raises the ownership epoch and adds an open row for
/// the caller.
pub fn take_over(conn: &Connection, incarnation: Incarnation, now: UnixMs) -> rusqlite::Result<Ownership> {
    run(conn, &format!("UPDATE lane SET open = 0, batch = {LAST_BATCH} WHERE open = 1"), [])?;
    run(conn, RECORD_UNDELIVERED, [])?;
    run(conn, "DELETE FROM batch WHERE lane IN (SELECT id FROM lane WHERE open = 0)", [])?;
    let old: u32 = conn.query_row("SELECT epoch FROM meta", [], |r| r.get(0))?;
    let epoch = next_epoch(Epoch(old), now, incarnation);
    // The last lane id is kept in `meta` instead of being derived from the `lane` table, so that the id of a deleted
    // lane is never reused.
    let last: i64 = conn.query_row("SELECT last_lane FROM meta", [], |r| r.get(0))?;
    let lane = lane_after(unsigned(last), incarnation);
    run(conn, "UPDATE meta SET epoch = ?1, last_lane = ?2", params![epoch.0, int(lane.0)])?;
    run(
        conn,
        "INSERT INTO lane (id, incarnation, epoch, batch, open) VALUES (?1, ?2, ?3, 0, 1)",
        params![int(lane.0), incarnation.to_string(), epoch.0],
    )?;
    Ok(Ownership { epoch, lane, batch: Batch(0) })
}

/// Executes the statements of a group commit, between `BEGIN` and `COMMIT`.
pub fn write_group(conn: &Connection, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, SqlError> {
    let (last, epoch) = open_lane(conn, lane)?.ok_or(SqlError::Fenced)?;
    if known.is_some_and(|known| known != last) {
        return Err(SqlError::Fenced);
    }
    let batch = int(last.0 + 1);
    let mut writer = GroupWriter { conn, lane: int(lane.0), batch, epoch, spans: Spans::default() };
    for (index, w) in work.iter().enumerate() {
        w.check().map_err(|why| SqlError::Rejected(index, why))?;
        writer.write_item(index, w)?;
    }
    if writer.spans.list().is_empty() {
        run(conn, SET_LAST_BATCH, [writer.lane, batch])?;
    } else {
        run(
            conn,
            "INSERT INTO batch (lane, batch, touched) VALUES (?1, ?2, ?3)",
            params![writer.lane, batch, spans_to_text(writer.spans.list())],
        )?;
    }
    Ok(Batch(unsigned(batch)))
}

struct GroupWriter<'a> {
    conn: &'a Connection,
    lane: i64,
    batch: i64,
    epoch: Epoch,
    spans: Spans,
}

impl GroupWriter<'_> {
    fn write_item(&mut self, index: usize, work: &Work) -> Result<(), SqlError> {
        if let Some((room, _, epoch)) = work.required_ownership().filter(|(_, _, epoch)| *epoch < self.epoch) {
            let why = format!("room {room}: the write has epoch {epoch}, but the store is at epoch {}", self.epoch);
            return Err(SqlError::Rejected(index, why));
        }
        match work {
            Work::Room(RoomWrite { room, shard, rows, .. }) => rows
                .iter()
                .try_for_each(|row| self.write_row(*room, *shard, row))
                .and_then(|()| work.routed_to_store().map_or(Ok(()), |routed| self.write_routed(*room, routed)))
                .map_err(|e| SqlError::ItemSql(index, format!("room {room}"), e)),
            Work::Trim { room, log, keys, newest, .. } => write::trim(*room, *log, *keys, *newest)
                .into_iter()
                .try_for_each(|statement| self.execute(statement))
                .map_err(|e| SqlError::ItemSql(index, format!("room {room}"), e)),
            Work::ExpireVisits { room, runs, .. } => self
                .execute_all(write::expire_visits(*room, runs))
                .map_err(|e| SqlError::ItemSql(index, format!("room {room}"), e)),
            Work::Purge { room } => {
                self.execute_all(destroy::purge(*room)).map_err(|e| SqlError::ItemSql(index, format!("room {room}"), e))
            }
            Work::Watermark { lane, path, batch } => run(
                self.conn,
                "INSERT INTO watermark (lane, local, remote, batch) \
                 SELECT id, ?2, ?3, ?4 FROM lane WHERE id = ?1 \
                 ON CONFLICT (lane, local, remote) DO UPDATE SET batch = excluded.batch \
                 WHERE excluded.batch > watermark.batch",
                params![int(lane.0), path.local, path.remote, int(batch.0)],
            )
            .map(drop)
            .map_err(|e| SqlError::ItemSql(index, format!("watermark of {path}"), e)),
            Work::Object { object, .. } => {
                let statement = write::object(object).map_err(|why| SqlError::Rejected(index, why))?;
                self.execute(statement).map_err(|e| SqlError::ItemSql(index, object.name.to_string(), e))
            }
            Work::ObjectGone { name, .. } => {
                self.execute(write::delete_object(name)).map_err(|e| SqlError::ItemSql(index, name.to_string(), e))
            }
            Work::Recovery { record, .. } => self
                .execute(site_recovery::write(record))
                .map_err(|e| SqlError::ItemSql(index, "recovery".to_owned(), e)),
            Work::ServiceBan { ban, .. } => {
                self.execute(service_ban::write(ban)).map_err(|e| SqlError::ItemSql(index, "service ban".to_owned(), e))
            }
            Work::ServiceBanGone { jid, .. } => self
                .execute(service_ban::delete(jid))
                .map_err(|e| SqlError::ItemSql(index, "service ban".to_owned(), e)),
        }
    }

    fn write_routed(&self, room: RoomId, routed: Routed) -> rusqlite::Result<()> {
        self.run(
            "INSERT INTO routed (room, source, n) VALUES (?1, ?2, ?3) \
             ON CONFLICT (room, source) DO UPDATE SET n = excluded.n WHERE excluded.n > routed.n",
            params![int(room.0), routed.source.to_string(), int(routed.n)],
        )
    }

    fn write_row(&mut self, room: RoomId, shard: Shard, row: &Row) -> rusqlite::Result<()> {
        let id = int(room.0);
        match row {
            Row::Room(r) => self.execute(write::room(shard, r)),
            Row::RoomGone => self.execute_all(destroy::destroy(room)),
            Row::Tombstone(row) => self.execute(tombstone::write(shard, row)),
            Row::Vcard(vcard) => self.execute(write::vcard(room, vcard)),
            Row::Occupant(o) => self.insert(&OCCUPANT, [Value::Int(id), o.jid.domain().as_str().into()], o),
            Row::OccupantGone { jid, nick } => self.run(
                "DELETE FROM occupant WHERE room = ?1 AND jid = ?2 AND nick = ?3",
                params![id, jid.as_str(), nick],
            ),
            Row::Presence { jid, nick, presence } => self.run(
                "UPDATE occupant SET presence = ?4 WHERE room = ?1 AND jid = ?2 AND nick = ?3",
                params![id, jid.as_str(), nick, presence],
            ),
            Row::Affiliation(a) => self.insert(&AFFILIATION, [Value::Int(id)], a),
            Row::AffiliationGone(jid) => {
                self.run("DELETE FROM affiliation WHERE room = ?1 AND jid = ?2", params![id, jid.as_str()])
            }
            Row::Peering(p) => self.insert(&PEERING, [Value::Int(id)], p),
            Row::PeeringGone(peer) => {
                self.run("DELETE FROM peering WHERE room = ?1 AND peer = ?2", params![id, peer.as_str()])
            }
            Row::Record(r) => self.insert(&RECORD, [Value::Int(id)], r),
            Row::RecordGone(key) => self.run("DELETE FROM room_record WHERE room = ?1 AND key = ?2", params![id, key]),
            Row::Log(l) => {
                self.insert_entry(&LOG, room, l)?;
                self.spans.extend(room, l.seq);
                Ok(())
            }
            Row::UpsertLog(l) => {
                self.run(super::archive::FILL_GAP, [id, int(l.seq.0), self.lane, self.batch])?;
                self.insert_entry(&PAST, room, l)
            }
            Row::FmucKey(k) => self.insert(&FMUC_KEY, [Value::Int(id)], k),
            Row::File(file, change) => self.execute_all(files::change(room, file, change)),
            Row::Digest(digest) => self.execute(crate::digests::write(room, digest)),
            Row::Delivered(remote) => {
                self.run("DELETE FROM undelivered WHERE room = ?1 AND remote = ?2", params![id, remote])
            }
        }
    }

    fn run(&self, sql: &str, params: impl Params) -> rusqlite::Result<()> {
        run(self.conn, sql, params).map(drop)
    }

    fn execute(&self, statement: Statement<'_>) -> rusqlite::Result<()> {
        self.run(&statement.sql, params_from_iter(statement.params))
    }

    fn execute_all(&self, statements: Vec<Statement<'_>>) -> rusqlite::Result<()> {
        statements.into_iter().try_for_each(|statement| self.execute(statement))
    }

    fn insert_entry(&self, sql: &str, room: RoomId, entry: &LogRow) -> rusqlite::Result<()> {
        self.insert(sql, [int(room.0), self.lane, self.batch].map(Value::Int), entry)?;
        amendments::insert(super::search::DIALECT, [(room, entry)]).map_or(Ok(()), |index| self.execute(index))
    }

    fn insert<'a, const N: usize>(
        &self,
        sql: &str,
        leading: [Value<'a>; N],
        row: &'a impl Table,
    ) -> rusqlite::Result<()> {
        self.run(sql, params_from_iter(leading.into_iter().chain(row.values())))
    }
}

/// Returns the number of the last commit on `lane`, or `None` if the lane is closed because its writer was fenced.
pub fn last_batch(conn: &Connection, lane: Lane) -> rusqlite::Result<Option<Batch>> {
    Ok(open_lane(conn, lane)?.map(|(last, _)| last))
}

/// Returns the last commit and the epoch of `lane`, if it is open.
fn open_lane(conn: &Connection, lane: Lane) -> rusqlite::Result<Option<(Batch, Epoch)>> {
    let mut statement = conn.prepare_cached(&OPEN_LANE)?;
    statement.query_row([int(lane.0)], |r| Ok((Batch(unsigned(r.get(0)?)), Epoch(r.get(1)?)))).optional()
}

/// See [`crate::Backend::trim_batches`].
pub fn trim_batches(conn: &Connection, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, SqlError> {
    let last = last_batch(conn, lane)?.ok_or(SqlError::Fenced)?;
    let lane = int(lane.0);
    let mut through = int(released.0);
    for path in awaited {
        let confirmed = conn
            .prepare_cached("SELECT batch FROM watermark WHERE lane = ?1 AND local = ?2 AND remote = ?3")?
            .query_row(params![lane, path.local, path.remote], |r| r.get(0))
            .optional()?;
        through = through.min(confirmed.unwrap_or(0));
    }
    let deleted = run(conn, "DELETE FROM batch WHERE lane = ?1 AND batch <= ?2", [lane, through])?;
    if deleted > 0 {
        // The deleted rows may have held the only record of the last commit's number.
        run(conn, SET_LAST_BATCH, [lane, int(last.0)])?;
    }
    run(conn, "DELETE FROM watermark WHERE lane IN (SELECT id FROM lane WHERE open = 0)", [])?;
    run(conn, "DELETE FROM lane WHERE open = 0", [])?;
    Ok(deleted as u64)
}
