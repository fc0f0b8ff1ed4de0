//! Implements every [`Query`] for both databases.

use std::collections::HashMap;
use std::sync::LazyLock;

use jid::BareJid;
use warren_model::query::{Memberships, Trimmed};
use warren_model::{
    AffiliationRow, FmucKeyRow, LogRow, Object, ObjectName, ObjectSummary, OccupantRow, Path, PeeringRow, RecordRow,
    RoomId, RoomRow, RoomRows, Routed, Seq, UnixMs,
};

use super::tables::Table;
use super::write::{localpart, object_key};
use super::{
    Columns, Corrupt, Database, Field, Statement, backlog, files, peer_protocol, service_ban, site_recovery, tombstone,
};
use crate::types::{ROW_OVERHEAD_BYTES, scan_range, spans_from_text};
use crate::{
    ArchiveRef, Backlog, LaneRow, LoadLimits, MAX_LOG_PAGE_BYTES, Query, QueryResult, RoomSummary, RowSize, Span,
    Undelivered, WrittenRange,
};

/// Objects are read in pages, because a store may hold 100,000 and their bodies should not all be in memory at once.
const OBJECTS_PER_PAGE: usize = 5000;
/// The number of the last commit of a row of `lane`. On SQLite, a commit that adds a row to `batch` does not update
/// `lane`, which saves one of the five pages that a message would write.
pub const LAST_BATCH: &str = "coalesce((SELECT max(batch.batch) FROM batch \
    WHERE batch.lane = lane.id AND batch.batch > lane.batch), lane.batch)";
static LANES: LazyLock<String> =
    LazyLock::new(|| format!("SELECT id, incarnation, epoch, {LAST_BATCH}, open FROM lane ORDER BY id"));
const OBJECT: &str = "SELECT kind, namespace, name, uid, generation, digest, body FROM object";
const OCCUPIED: &str = "SELECT domain, localpart FROM room \
    WHERE EXISTS (SELECT 1 FROM occupant WHERE occupant.room = room.id) \
    OR EXISTS (SELECT 1 FROM room_record WHERE room_record.room = room.id AND room_record.key = 'awake') \
    OR EXISTS (SELECT 1 FROM undelivered WHERE undelivered.room = room.id) ORDER BY domain, localpart";

/// Implements [`crate::Reader::read`]. An error may leave a transaction open.
pub fn run_query<D: Database>(db: &mut D, query: &Query) -> Result<QueryResult, D::Error> {
    Ok(match query {
        Query::Room { jid, limits: window } => load_room(db, jid, *window)?,
        Query::Page { room, after, max } => QueryResult::Log(select_all(db, page(*room, *after, *max), LogRow::read)?),
        Query::FilteredPage { room, after, max, filter } => {
            QueryResult::Log(crate::summary::read::filtered_page(db, *room, *after, *max, filter)?)
        }
        Query::Totals { room } => QueryResult::Totals(crate::summary::read::totals(db, *room)?),
        Query::PeerPage { room, peer, after, max } => {
            let statements = [
                plain(D::SNAPSHOT),
                page(*room, *after, *max),
                backlog::deleted(*room, peer),
                trimmed(*room),
                plain("COMMIT"),
            ];
            let [_, rows, deleted, trimmed, _] = select(db, statements)?;
            let deleted = decode_first(deleted, backlog::read_deleted)?;
            let deleted_until = decode_first(trimmed, read_trimmed)?.unwrap_or_default().newest.logged;
            QueryResult::PeerPage { rows: decode_all(rows, LogRow::read)?, deleted, deleted_until }
        }
        Query::Peerings { room } => {
            let statement = Statement::new(PeeringRow::select("ORDER BY peer"), [room.value()]);
            QueryResult::Peerings(select_all(db, statement, Table::read)?)
        }
        Query::Owed { room, peer, after, through } => {
            let statement = backlog::owed(*room, peer, *after, *through);
            QueryResult::Owed(select_all(db, statement, backlog::read_owed)?.pop().unwrap_or_default())
        }
        Query::Find { room, refs } => QueryResult::Positions(find_all(db, *room, refs)?),
        Query::Messages { room, after, before, backwards: back, max } => QueryResult::Log(select_all(
            db,
            messages(*room, scan_range(*after, *before, *back), *back, *max),
            LogRow::read,
        )?),
        Query::Search(lookup) => QueryResult::Candidates(crate::search::lookup::run(db, lookup)?),
        Query::Related { room, keys, refs } => QueryResult::Related(crate::amendments::read(db, *room, keys, refs)?),
        Query::RowSizes { room, after, max } => {
            QueryResult::RowSizes(select_all(db, row_sizes(*room, *after, *max), row_size)?)
        }
        Query::Trimmed { room } => {
            QueryResult::Trimmed(select_all(db, trimmed(*room), read_trimmed)?.pop().unwrap_or_default())
        }
        Query::OldKeys { room, keep, max } => {
            QueryResult::Position(select_all(db, old_keys(*room, *keep, *max), Columns::get)?.pop().unwrap_or_default())
        }
        Query::Backlog => QueryResult::Backlog(Box::new(backlog(db)?)),
        Query::Occupied => QueryResult::Occupied(select_all(db, plain(OCCUPIED), address)?),
        Query::Rooms { domain, after, max } => {
            QueryResult::Rooms(select_all(db, rooms::<D>(domain, after.as_ref(), *max), room_summary)?)
        }
        Query::RoomSummary { domain, room } => {
            let statement = Statement::new(select_summaries::<D>("id = ?2"), [domain.as_str().into(), room.value()]);
            QueryResult::Rooms(select_all(db, statement, room_summary)?)
        }
        Query::File(query) => {
            let statements = [plain(D::SNAPSHOT)].into_iter().chain(files::statements(query)).chain([plain("COMMIT")]);
            files::decode(query, db.select(statements.collect())?.into_iter().skip(1))?
        }
        Query::Memberships { user, others } => QueryResult::Memberships(memberships(db, user, others)?),
        Query::Digests { room, from, max } => {
            QueryResult::Digests(select_all(db, crate::digests::select(*room, *from, *max), crate::digests::read)?)
        }
        Query::Objects => QueryResult::Objects(objects(db)?),
        Query::Recoveries => QueryResult::Recoveries(select_all(db, site_recovery::select(), site_recovery::read)?),
        Query::PeerProtocols => QueryResult::PeerProtocols(
            select_all(db, peer_protocol::select(), peer_protocol::read)?.into_iter().collect(),
        ),
        Query::SharedRooms { domain, sites, after, max } => {
            QueryResult::SharedRooms(select_all(db, site_recovery::shared_rooms(domain, sites, after, *max), address)?)
        }
        Query::ServiceBans => {
            QueryResult::ServiceBans(select_all(db, service_ban::select(), service_ban::read)?.into_iter().collect())
        }
    })
}

fn memberships<D: Database>(db: &mut D, user: &BareJid, others: &[BareJid]) -> Result<Memberships, D::Error> {
    let columns: Vec<_> = AffiliationRow::COLUMNS.iter().map(|(name, _)| format!("affiliation.{name}")).collect();
    let addresses: Vec<_> = [user].into_iter().chain(others).map(Field::value).collect();
    let keys = Memberships::record_keys(user, others).into_iter().map(|key| super::Value::Text(key.into()));
    let matching = |select: &str, params: Vec<_>| {
        let placeholders: Vec<_> = (1..=params.len()).map(|n| format!("?{n}")).collect();
        Statement { sql: format!("{select} IN ({})", placeholders.join(", ")).into(), params }
    };
    let entries = format!(
        "SELECT room.domain, room.localpart, {} FROM room JOIN affiliation ON affiliation.room = room.id \
         WHERE affiliation.jid",
        columns.join(", ")
    );
    let records = "SELECT room.domain, room.localpart, room_record.key \
                   FROM room JOIN room_record ON room_record.room = room.id WHERE room_record.key";
    let [_, entries, records, _] = select(
        db,
        [plain(D::SNAPSHOT), matching(&entries, addresses), matching(records, keys.collect()), plain("COMMIT")],
    )?;
    Ok(Memberships {
        entries: decode_all(entries, |columns| Ok((address(columns)?, AffiliationRow::read(columns)?)))?,
        records: decode_all(records, |columns| Ok((address(columns)?, columns.get()?)))?,
    })
}

pub fn plain(sql: &'static str) -> Statement<'static> {
    Statement::new(sql, [])
}

pub fn select<D: Database, const N: usize>(db: &mut D, all: [Statement<'_>; N]) -> Result<[Vec<Columns>; N], D::Error> {
    Ok(db.select(all.into())?.try_into().map_err(|_| Corrupt("a statement returned no result".to_owned()))?)
}

pub fn select_all<D: Database, T>(
    db: &mut D,
    statement: Statement<'_>,
    read: impl Fn(&mut Columns) -> Result<T, Corrupt>,
) -> Result<Vec<T>, D::Error> {
    let [rows] = select(db, [statement])?;
    Ok(decode_all(rows, read)?)
}

pub fn decode_all<T>(
    rows: impl IntoIterator<Item = Columns>,
    read: impl Fn(&mut Columns) -> Result<T, Corrupt>,
) -> Result<Vec<T>, Corrupt> {
    rows.into_iter().map(|mut row| read(&mut row)).collect()
}

pub fn decode_first<T>(
    mut rows: Vec<Columns>,
    read: impl Fn(&mut Columns) -> Result<T, Corrupt>,
) -> Result<Option<T>, Corrupt> {
    rows.first_mut().map(read).transpose()
}

/// Decodes a room address from its domain and localpart columns.
fn address(c: &mut Columns) -> Result<BareJid, Corrupt> {
    let (domain, local): (String, String) = (c.get()?, c.get()?);
    let text = if local.is_empty() { domain } else { format!("{local}@{domain}") };
    BareJid::new(&text).map_err(|error| Corrupt(format!("the room {text:?}: {error}")))
}

/// Returns the room, its vCard and its [`RoomRows::legacy_head`].
fn room_row(c: &mut Columns) -> Result<(RoomRow, Vec<u8>, Seq), Corrupt> {
    let room = RoomRow {
        id: c.get()?,
        jid: address(c)?,
        instance: c.get()?,
        secret: c.get()?,
        object_uid: c.get()?,
        generation: c.get()?,
        config: c.get()?,
        subject_seq: c.get()?,
        low: c.get()?,
        head: Seq::max(c.get()?, c.get()?),
    };
    Ok((room, c.get()?, c.get()?))
}

/// Loads a room's rows and its `FederatedRoom` object from one snapshot, in two round trips.
fn load_room<D: Database>(db: &mut D, jid: &BareJid, window: LoadLimits) -> Result<QueryResult, D::Error> {
    let room = Statement::new(
        "SELECT id, domain, localpart, birth, secret, object_uid, generation, config, subject_seq, low, head, \
         (SELECT coalesce(max(seq), 0) FROM log WHERE log.room = room.id), vcard, \
         (SELECT coalesce(max(legacy_room.head), 0) FROM legacy_room WHERE legacy_room.room = room.id) \
         FROM room WHERE domain = ?1 AND localpart = ?2",
        [jid.domain().as_str().into(), localpart(jid).into()],
    );
    let declaration = Statement::new(format!("{OBJECT} WHERE {} = ?1", D::DECLARED_ROOM), [jid.value()]);
    let [_, room, declaration] = select(db, [plain(D::SNAPSHOT), room, declaration])?;
    let object = decode_first(declaration, object)?.map(Box::new);
    let Some((room, vcard, legacy_head)) = decode_first(room, room_row)? else {
        let [found, _] = select(db, [tombstone::select(jid), plain("COMMIT")])?;
        return Ok(QueryResult::Room {
            rows: None,
            object,
            tombstone: decode_first(found, tombstone::read)?.map(Box::new),
        });
    };
    let id = || room.id.value();
    let statements = [
        Statement::new(OccupantRow::select("ORDER BY join_seq, jid, nick"), [id()]),
        Statement::new(AffiliationRow::select("ORDER BY jid"), [id()]),
        Statement::new(PeeringRow::select("ORDER BY peer"), [id()]),
        Statement::new(RecordRow::select("ORDER BY key"), [id()]),
        // `kind <= 2` lets SQLite use the index that omits joins and leaves.
        Statement::new(
            LogRow::select(
                "AND kind <= 2 AND kind = 1 AND seq >= (SELECT min(seq) FROM (SELECT seq, sum(bytes) OVER (ORDER BY seq DESC) AS total \
                 FROM (SELECT seq, length(payload) AS bytes FROM log WHERE room = ?1 AND kind <= 2 AND kind = 1 \
                 ORDER BY seq DESC LIMIT ?2) AS newest) AS summed WHERE total <= ?3) ORDER BY seq",
            ),
            [id(), window.messages.into(), window.bytes.into()],
        ),
        Statement::new(LogRow::select("AND seq = ?2"), [id(), room.subject_seq.value()]),
        Statement::new(
            FmucKeyRow::select("ORDER BY seq DESC, origin DESC, id DESC, digest DESC LIMIT ?2"),
            [id(), window.keys.into()],
        ),
        Statement::new("SELECT source, n FROM routed WHERE room = ?1 ORDER BY source", [id()]),
        Statement::new("SELECT remote, seq FROM undelivered WHERE room = ?1 ORDER BY remote", [id()]),
        plain("COMMIT"),
    ];
    let [occupants, affiliations, peerings, records, history, subject, keys, routed, undelivered, _] =
        select(db, statements)?;
    let rows = RoomRows {
        vcard,
        legacy_head,
        occupants: decode_all(occupants, Table::read)?,
        affiliations: decode_all(affiliations, Table::read)?,
        peerings: decode_all(peerings, Table::read)?,
        records: decode_all(records, Table::read)?,
        history: decode_all(history, Table::read)?,
        subject: decode_first(subject, Table::read)?,
        fmuc_keys: decode_all(keys.into_iter().rev(), Table::read)?,
        routed: decode_all(routed, |c| Ok(Routed { source: c.get()?, n: c.get()? }))?,
        undelivered: decode_all(undelivered, |c| Ok(Undelivered { room: room.id, remote: c.get()?, from: c.get()? }))?,
        room,
    };
    Ok(QueryResult::Room { rows: Some(Box::new(rows)), object, tombstone: None })
}

pub fn page(room: RoomId, after: Seq, max: usize) -> Statement<'static> {
    let sql = LogRow::select(
        "AND seq > ?2 AND seq <= (SELECT max(seq) FROM (SELECT seq, sum(bytes) OVER (ORDER BY seq) - bytes AS before \
         FROM (SELECT seq, length(payload) AS bytes FROM log WHERE room = ?1 AND seq > ?2 ORDER BY seq LIMIT ?3) \
         AS next) AS summed WHERE before < ?4) ORDER BY seq",
    );
    Statement::new(sql, [room.0.into(), after.0.into(), max.into(), MAX_LOG_PAGE_BYTES.into()])
}

/// Every archive query and unread count looks up both ends of the log. They need no search, and share a statement.
fn find_all<D: Database>(db: &mut D, room: RoomId, marks: &[ArchiveRef]) -> Result<Vec<Option<Seq>>, D::Error> {
    const ENDS: &str = "SELECT low, coalesce((SELECT max(seq) FROM log WHERE room = ?1 AND seq >= low) + 1, low) \
                        FROM room WHERE id = ?1";
    let is_end = |mark: &ArchiveRef| matches!(mark, ArchiveRef::Since(UnixMs(0 | u64::MAX)));
    let mut statements: Vec<_> = marks.iter().filter(|mark| !is_end(mark)).map(|mark| find(room, mark)).collect();
    let needs_ends = statements.len() < marks.len();
    statements.extend(needs_ends.then(|| Statement::new(ENDS, [room.value()])));
    let mut results = db.select(statements)?;
    let ends = results.pop_if(|_| needs_ends).unwrap_or_default();
    let ends: Option<(Seq, Seq)> = decode_first(ends, |c| Ok((c.get()?, c.get()?)))?;
    let mut results = results.into_iter();
    let positions = marks.iter().map(|mark| match mark {
        ArchiveRef::Since(UnixMs(0)) => Ok(ends.map(|(start, _)| start)),
        ArchiveRef::Since(UnixMs(u64::MAX)) => Ok(ends.map(|(_, end)| end)),
        _ => decode_first(results.next().unwrap_or_default(), Columns::get),
    });
    Ok(positions.collect::<Result<_, _>>()?)
}

pub fn find(room: RoomId, mark: &ArchiveRef) -> Statement<'_> {
    match mark {
        ArchiveRef::Row(epoch, seq) => Statement::new(
            "SELECT seq FROM log WHERE room = ?1 AND seq = ?2 AND epoch = ?3 AND kind <= 2 \
             AND seq >= (SELECT low FROM room WHERE id = ?1)",
            [room.0.into(), seq.value(), epoch.value()],
        ),
        // `seq + 0` keeps the planner from scanning the room by position.
        ArchiveRef::Id(id) => Statement::new(
            "SELECT seq FROM log WHERE room = ?1 AND id = ?2 AND kind <= 2 \
             AND seq + 0 >= (SELECT low FROM room WHERE id = ?1) ORDER BY seq + 0 LIMIT 1",
            [room.0.into(), id.value()],
        ),
        // Timestamps increase with log positions, so this does a binary search over positions. An index on the
        // timestamp would slow down every write.
        ArchiveRef::Since(at) => Statement::new(
            "WITH RECURSIVE halves (low, high) AS ( \
             SELECT low, (SELECT coalesce(max(seq), 0) + 1 FROM log WHERE room = ?1) FROM room WHERE id = ?1 UNION ALL \
             SELECT CASE WHEN (SELECT at FROM log WHERE room = ?1 AND seq >= (low + high) / 2 ORDER BY seq LIMIT 1) < ?2 \
             THEN (low + high) / 2 + 1 ELSE low END, \
             CASE WHEN (SELECT at FROM log WHERE room = ?1 AND seq >= (low + high) / 2 ORDER BY seq LIMIT 1) < ?2 \
             THEN high ELSE (low + high) / 2 END FROM halves WHERE low < high) \
             SELECT low FROM halves ORDER BY low DESC LIMIT 1",
            [room.0.into(), at.value()],
        ),
    }
}

fn messages(room: RoomId, (after, before): (Seq, Seq), back: bool, max: usize) -> Statement<'static> {
    let (range, order) = if back {
        ("seq < ?3 AND seq >= (SELECT min(seq)", "seq DESC")
    } else {
        ("seq > ?2 AND seq <= (SELECT max(seq)", "seq")
    };
    let sql = LogRow::select(&format!(
        "AND kind <= 2 AND {range} FROM (SELECT seq, sum(bytes) OVER (ORDER BY {order}) - bytes AS before \
         FROM (SELECT seq, length(payload) AS bytes FROM log WHERE room = ?1 AND kind <= 2 AND seq > ?2 AND seq < ?3 \
         ORDER BY {order} LIMIT ?4) AS next) AS summed WHERE before < ?5) ORDER BY seq"
    ));
    Statement::new(sql, [room.0.into(), after.0.into(), before.0.into(), max.into(), MAX_LOG_PAGE_BYTES.into()])
}

fn row_sizes(room: RoomId, after: Seq, max: usize) -> Statement<'static> {
    Statement::new(
        "SELECT seq, CASE WHEN kind = 9 THEN payload END, kind, at, eff, kind = 1, kind = 1 AND nick <> '', \
         CASE WHEN kind IN (3, 4, 9) THEN 0 ELSE length(payload) + CAST(?4 AS int8) END, \
         EXISTS (SELECT 1 FROM batch WHERE batch.lane = log.lane AND batch.batch = log.batch) \
         OR seq >= (SELECT coalesce(min(seq), 9223372036854775807) FROM undelivered WHERE room = ?1) \
         FROM log WHERE room = ?1 AND seq > ?2 AND seq <> (SELECT subject_seq FROM room WHERE id = ?1) \
         ORDER BY seq LIMIT ?3",
        [room.0.into(), after.0.into(), max.into(), ROW_OVERHEAD_BYTES.into()],
    )
}

fn row_size(c: &mut Columns) -> Result<RowSize, Corrupt> {
    let seq = c.get()?;
    Ok(RowSize {
        seq,
        first: c.get::<Option<Vec<u8>>>()?.as_deref().and_then(LogRow::first_expired).unwrap_or(seq),
        kind: c.get()?,
        at: c.get()?,
        sent_at: c.get()?,
        message: c.get()?,
        is_by_user: c.get()?,
        bytes: c.get()?,
        undelivered: c.get()?,
    })
}

fn trimmed(room: RoomId) -> Statement<'static> {
    Statement::new(
        "SELECT low, (SELECT body FROM room_record WHERE room_record.room = ?1 AND key = ?2), \
         (SELECT at FROM log WHERE log.room = ?1 AND seq >= low ORDER BY seq LIMIT 1), \
         (SELECT body FROM room_record WHERE room_record.room = ?1 AND key = ?3) FROM room WHERE id = ?1",
        [room.0.into(), RecordRow::TRIMMED.into(), RecordRow::ALERTS_HELD.into()],
    )
}

fn read_trimmed(c: &mut Columns) -> Result<Trimmed, Corrupt> {
    Ok(Trimmed::from_stored(
        c.get()?,
        c.get::<Option<Vec<u8>>>()?.as_deref(),
        c.get()?,
        c.get::<Option<Vec<u8>>>()?.as_deref(),
    ))
}

fn old_keys(room: RoomId, keep: usize, max: usize) -> Statement<'static> {
    Statement::new(
        "SELECT coalesce(max(seq), 0) FROM (SELECT seq FROM fmuc_key WHERE room = ?1 ORDER BY seq \
         LIMIT (SELECT CASE WHEN surplus > ?3 THEN ?3 WHEN surplus > 0 THEN surplus ELSE 0 END \
         FROM (SELECT count(*) - ?2 AS surplus FROM fmuc_key WHERE room = ?1) AS counted)) AS oldest",
        [room.0.into(), keep.into(), max.into()],
    )
}

fn backlog<D: Database>(db: &mut D) -> Result<Backlog, D::Error> {
    let statements = [
        D::SNAPSHOT,
        LANES.as_str(),
        "SELECT lane, batch, touched FROM batch ORDER BY lane, batch",
        "SELECT lane, local, remote, batch FROM watermark ORDER BY lane, local, remote",
        "SELECT id, domain, localpart FROM room",
        "COMMIT",
    ];
    let [_, lanes, batches, watermarks, rooms, _] = select(db, statements.map(plain))?;
    let rooms: HashMap<RoomId, BareJid> = decode_all(rooms, |c| Ok((c.get()?, address(c)?)))?.into_iter().collect();
    let mut written = Vec::new();
    for mut c in batches {
        let (lane, batch, spans) = (c.get()?, c.get()?, c.get::<String>()?);
        let spans = spans_from_text(&spans).map_err(|error| Corrupt(format!("batch {batch}: {error}")))?;
        written.extend(spans.into_iter().filter_map(|Span { room: id, first, last }| {
            Some((lane, WrittenRange { room: rooms.get(&id)?.clone(), id, batch, first, last }))
        }));
    }
    Ok(Backlog {
        lanes: decode_all(lanes, |c| {
            Ok(LaneRow { lane: c.get()?, incarnation: c.get()?, epoch: c.get()?, batch: c.get()?, open: c.get()? })
        })?,
        written,
        watermarks: decode_all(watermarks, |c| Ok((c.get()?, Path { local: c.get()?, remote: c.get()? }, c.get()?)))?,
    })
}

fn rooms<'a, D: Database>(domain: &'a str, after: Option<&'a BareJid>, max: usize) -> Statement<'a> {
    let (operator, after) = after.map_or((">=", ""), |after| (">", localpart(after)));
    let sql = select_summaries::<D>(&format!("localpart {operator} ?2 ORDER BY localpart LIMIT ?3"));
    Statement::new(sql, [domain.into(), after.into(), max.into()])
}

/// Selects the rooms of the domain `?1` that meet `condition`.
fn select_summaries<D: Database>(condition: &str) -> String {
    format!(
        "SELECT id, domain, localpart, config, (SELECT {} FROM object \
         WHERE {} = CASE localpart WHEN '' THEN domain ELSE localpart || '@' || domain END) \
         FROM room WHERE domain = ?1 AND {condition}",
        D::DECLARED_RETENTION,
        D::DECLARED_ROOM,
    )
}

fn room_summary(c: &mut Columns) -> Result<RoomSummary, Corrupt> {
    let (id, jid, config) = (c.get()?, address(c)?, c.get()?);
    let declared = c.get::<Option<String>>()?.map(|text| serde_json::from_str(&text)).transpose();
    let declared = declared.map_err(|error| Corrupt(format!("the retention of {jid}: {error}")))?;
    Ok(RoomSummary { id, jid, config, declared })
}

fn object(c: &mut Columns) -> Result<Object, Corrupt> {
    let name = ObjectName { kind: c.get()?, namespace: c.get()?, name: c.get()? };
    let (uid, generation, digest) = (c.get()?, c.get()?, c.get()?);
    // The body may contain secrets, so the error must not include it.
    let body = serde_json::from_str(&c.get::<String>()?).map_err(|error| Corrupt(format!("{name}: {error}")))?;
    Ok(Object { name, uid, generation, digest, body })
}

fn objects<D: Database>(db: &mut D) -> Result<Vec<ObjectSummary>, D::Error> {
    select(db, [plain(D::SNAPSHOT)])?;
    let sql = |filter| format!("{OBJECT} {filter} ORDER BY kind, namespace, name LIMIT {OBJECTS_PER_PAGE}");
    let mut found: Vec<ObjectSummary> = Vec::new();
    loop {
        let next = match found.last() {
            None => Statement::new(sql(""), []),
            Some(last) => Statement::new(sql("WHERE (kind, namespace, name) > (?1, ?2, ?3)"), object_key(&last.name)),
        };
        let page = select_all(db, next, |c| object(c).map(ObjectSummary::from))?;
        let more = page.len() == OBJECTS_PER_PAGE;
        found.extend(page);
        if !more {
            select(db, [plain("COMMIT")])?;
            return Ok(found);
        }
    }
}
