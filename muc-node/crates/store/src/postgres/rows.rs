//! Builds the SQL statements for one [`Segment`]: a run of changes within a group commit that can be written in bulk.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use warren_model::{AffiliationRow, FmucKeyRow, Lane, LogRow, OccupantRow, PeeringRow, RecordRow, RoomId};

use super::group::{Change, Key, RoomChange, Segment, session_key};
use super::session::{Call, Param};
use crate::amendments;
use crate::sql::tables::{Column, Table, names};
use crate::sql::{Field, Value, destroy, files, int, service_ban, site_recovery, tombstone, write};

/// Fails unless all the given rooms exist. The failure is a division by zero, because there is no portable `ASSERT`.
pub const ASSERT_ROOMS_EXIST: &str = "SELECT 1 / (CASE WHEN EXISTS (SELECT 1 FROM unnest($1::int8[]) AS w(id) \
                      WHERE NOT EXISTS (SELECT 1 FROM room WHERE room.id = w.id)) THEN 0 ELSE 1 END)";

const DELETE_OCCUPANTS: &str = "DELETE FROM occupant USING unnest($1::int8[], $2::bytea[]) AS w(room, key) \
    WHERE occupant.room = w.room AND occupant.key = w.key";

const PRESENCE: &str = "UPDATE occupant SET presence = w.presence \
    FROM unnest($1::int8[], $2::bytea[], $3::bytea[]) AS w(room, key, presence) \
    WHERE occupant.room = w.room AND occupant.key = w.key";

const DELETE_AFFILIATIONS: &str = "DELETE FROM affiliation USING unnest($1::int8[], $2::text[]) AS w(room, jid) \
    WHERE affiliation.room = w.room AND affiliation.jid = w.jid";

const DELETE_PEERINGS: &str = "DELETE FROM peering USING unnest($1::int8[], $2::text[]) AS w(room, peer) \
    WHERE peering.room = w.room AND peering.peer = w.peer";

const DELETE_RECORDS: &str = "DELETE FROM room_record USING unnest($1::int8[], $2::text[]) AS w(room, key) \
    WHERE room_record.room = w.room AND room_record.key = w.key";

const DELIVERED: &str = "DELETE FROM undelivered USING unnest($1::int8[], $2::text[]) AS w(room, remote) \
    WHERE undelivered.room = w.room AND undelivered.remote = w.remote";

const WATERMARK: &str = "INSERT INTO watermark (lane, local, remote, batch) \
    SELECT lane.id, w.local, w.remote, w.batch \
    FROM unnest($1::int8[], $2::text[], $3::text[], $4::int8[]) AS w(lane, local, remote, batch) \
    JOIN lane ON lane.id = w.lane \
    ON CONFLICT (lane, local, remote) DO UPDATE SET batch = greatest(watermark.batch, excluded.batch)";

const ROUTED: &str = "INSERT INTO routed (room, source, n) \
    SELECT * FROM unnest($1::int8[], $2::text[], $3::int8[]) \
    ON CONFLICT (room, source) DO UPDATE SET n = greatest(routed.n, excluded.n)";

const ROOM: Column = ("room", "int8");
const KEY: Column = ("key", "bytea");

type Sql = LazyLock<String>;

static OCCUPANT: Sql =
    Sql::new(|| insert::<OccupantRow>(&[ROOM, KEY, ("domain", "text")]) + &OccupantRow::or_replace("room, key"));
static AFFILIATION: Sql = Sql::new(|| insert::<AffiliationRow>(&[ROOM]) + &AffiliationRow::or_replace("room, jid"));
static PEERING: Sql = Sql::new(|| insert::<PeeringRow>(&[ROOM]) + &PeeringRow::or_replace("room, peer"));
static RECORD: Sql = Sql::new(|| insert::<RecordRow>(&[ROOM]) + &RecordRow::or_replace("room, key"));
static FMUC_KEY: Sql = Sql::new(|| insert::<FmucKeyRow>(&[ROOM, KEY]) + "ON CONFLICT DO NOTHING");
/// Appends room log entries, each labelled with the number of the commit that wrote it (`batch`). The statement reads
/// that number from the writing node's row in the `lane` table, where this transaction has already incremented it. The
/// last parameter is that row's id.
static LOG: Sql = Sql::new(|| {
    let columns = [&[ROOM], LogRow::COLUMNS].concat();
    let (names, rows, lane) = (names(&columns), unnest(&columns), columns.len() + 1);
    format!(
        "INSERT INTO log ({names}, lane, batch) SELECT w.*, lane.id, lane.batch FROM {rows} AS w, lane WHERE lane.id = ${lane} "
    )
});
static PAST: Sql = Sql::new(|| LOG.clone() + &LogRow::or_replace("room, seq"));

/// Builds a bulk `INSERT`. `leading` lists the extra columns that precede the rows' fields.
fn insert<T: Table>(leading: &[Column]) -> String {
    let columns = [leading, T::COLUMNS].concat();
    format!("INSERT INTO {} ({}) SELECT * FROM {} ", T::NAME, names(&columns), unnest(&columns))
}

fn unnest(columns: &[Column]) -> String {
    let arrays: Vec<String> = (1..).zip(columns).map(|(n, (_, type_))| format!("${n}::{type_}[]")).collect();
    format!("unnest({})", arrays.join(", "))
}

/// Binds the rows to a statement as one array per column. Returns `None` if there are no rows.
fn bind_arrays<'a>(
    sql: &'static str,
    mut rows: impl Iterator<Item: IntoIterator<Item = Value<'a>>>,
) -> Option<Call<'a>> {
    let mut columns: Vec<Vec<Value<'a>>> = rows.next()?.into_iter().map(|value| vec![value]).collect();
    for column in &mut columns {
        column.reserve(rows.size_hint().0);
    }
    for row in rows {
        columns.iter_mut().zip(row).for_each(|(column, value)| column.push(value));
    }
    Some(Call { sql: sql.into(), params: columns.into_iter().map(|column| Box::new(column) as Param<'a>).collect() })
}

fn row<'a, const N: usize>(leading: [Value<'a>; N], row: &'a impl Table) -> impl Iterator<Item = Value<'a>> {
    leading.into_iter().chain(row.values())
}

fn key<'a>(key: Key) -> Value<'a> {
    Value::Bytes(key.to_vec().into())
}

fn written<K: Copy, T: Copy>(changes: &BTreeMap<K, Change<T>>) -> impl Iterator<Item = (K, T)> {
    changes.iter().filter_map(|(key, change)| if let Change::Write(row) = change { Some((*key, *row)) } else { None })
}

fn deleted<K: Copy, T>(changes: &BTreeMap<K, Change<T>>) -> impl Iterator<Item = K> {
    changes.iter().filter(|(_, change)| matches!(change, Change::Delete)).map(|(key, _)| *key)
}

/// Appends the segment's statements to `out`, in execution order.
pub fn push_calls<'a>(lane: Lane, segment: &'a Segment<'a>, out: &mut Vec<Call<'a>>) -> Result<(), String> {
    for change in &segment.rooms {
        match change {
            RoomChange::Write(shard, room) => out.push(write::room(*shard, room).into()),
            RoomChange::Destroy(id) => out.extend(destroy::destroy(*id).into_iter().map(Call::from)),
            RoomChange::Purge(id) => out.extend(destroy::purge(*id).into_iter().map(Call::from)),
            RoomChange::Tombstone(shard, row) => out.push(tombstone::write(*shard, row).into()),
            RoomChange::Digest(id, digest) => out.push(crate::digests::write(*id, digest).into()),
            RoomChange::Vcard(id, vcard) => out.push(write::vcard(*id, vcard).into()),
        }
    }
    for (room, log, keys, newest) in &segment.trims {
        out.extend(write::trim(*room, *log, *keys, *newest).into_iter().map(Call::from));
    }
    for (room, runs) in &segment.expired_visits {
        out.extend(write::expire_visits(*room, runs).into_iter().map(Call::from));
    }
    out.extend(bind_arrays(ASSERT_ROOMS_EXIST, segment.required_rooms.iter().map(|room| [room.value()])));
    push_occupants(segment, out);
    push_by_address(&segment.affiliations, DELETE_AFFILIATIONS, &AFFILIATION, out);
    push_by_address(&segment.peerings, DELETE_PEERINGS, &PEERING, out);
    push_by_address(&segment.records, DELETE_RECORDS, &RECORD, out);
    push_log(&LOG, lane, segment.log.iter().copied(), out);
    out.extend(fill_gaps(lane, segment));
    push_log(&PAST, lane, segment.past.iter().map(|((room, _), entry)| (*room, *entry)), out);
    for (room, id, change) in &segment.files {
        out.extend(files::change(*room, id, change).into_iter().map(Call::from));
    }
    let keys = segment.keys.iter().map(|((room, digest, _), id)| row([room.value(), key(*digest)], *id));
    out.extend(bind_arrays(&FMUC_KEY, keys));
    out.extend(bind_arrays(DELIVERED, segment.delivered.iter().map(|(room, remote)| [room.value(), (*remote).into()])));
    let routed = segment.routed.iter().map(|((room, source), n)| [room.value(), source.value(), (*n).into()]);
    out.extend(bind_arrays(ROUTED, routed));
    let marks = segment.watermarks.iter();
    let marks =
        marks.map(|((lane, path), batch)| [lane.value(), path.local.value(), path.remote.value(), batch.value()]);
    out.extend(bind_arrays(WATERMARK, marks));
    for (name, change) in &segment.objects {
        out.push(match change {
            Change::Write(object) => write::object(object)?.into(),
            Change::Delete => write::delete_object(name).into(),
        });
    }
    for record in &segment.recoveries {
        out.push(site_recovery::write(record).into());
    }
    for (jid, change) in &segment.service_bans {
        out.push(match change {
            Change::Write(ban) => service_ban::write(ban).into(),
            Change::Delete => service_ban::delete(jid).into(),
        });
    }
    Ok(())
}

fn push_occupants<'a>(segment: &Segment<'a>, out: &mut Vec<Call<'a>>) {
    let session = |(room, jid, nick): (RoomId, &str, &str)| [room.0.into(), key(session_key(jid, nick))];
    out.extend(bind_arrays(DELETE_OCCUPANTS, deleted(&segment.occupants).map(session)));
    let occupants = written(&segment.occupants)
        .map(|(id, occupant)| session(id).into_iter().chain(row([occupant.jid.domain().as_str().into()], occupant)));
    out.extend(bind_arrays(&OCCUPANT, occupants));
    let presences = segment.presences.iter();
    let presences = presences.map(|(id, presence)| session(*id).into_iter().chain([Value::Bytes((*presence).into())]));
    out.extend(bind_arrays(PRESENCE, presences));
}

/// Appends the statements for a table that is keyed by room and one text, such as an address.
fn push_by_address<'a>(
    changes: &BTreeMap<(RoomId, &'a str), Change<&'a impl Table>>,
    delete: &'static str,
    insert: &'static str,
    out: &mut Vec<Call<'a>>,
) {
    out.extend(bind_arrays(delete, deleted(changes).map(|(room, address)| [room.0.into(), address.into()])));
    out.extend(bind_arrays(insert, written(changes).map(|((room, _), fields)| row([room.0.into()], fields))));
}

fn fill_gaps<'a>(lane: Lane, segment: &'a Segment<'a>) -> Option<Call<'a>> {
    let positions = segment.past.keys().map(|(room, seq)| [room.value(), seq.value()]);
    let mut call = bind_arrays(super::archive::FILL_GAPS, positions)?;
    call.params.push(Box::new(int(lane.0)));
    Some(call)
}

fn push_log<'a>(
    sql: &'static str,
    lane: Lane,
    entries: impl Iterator<Item = (RoomId, &'a LogRow)> + Clone,
    out: &mut Vec<Call<'a>>,
) {
    let Some(mut call) = bind_arrays(sql, entries.clone().map(|(room, entry)| row([room.0.into()], entry))) else {
        return;
    };
    call.params.push(Box::new(int(lane.0)));
    out.push(call);
    out.extend(amendments::insert(super::search::DIALECT, entries).map(Call::from));
}
