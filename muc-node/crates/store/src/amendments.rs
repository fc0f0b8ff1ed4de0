//! The column `log.amends`, by which [`crate::Query::Related`] finds the amendments of a message.
//!
//! The store derives it from each payload that it writes. It is therefore exact after every commit, whoever writes the
//! row, and it ends with the row's content.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde::Deserialize;
use serde_bytes::ByteBuf;
use warren_model::amendment::{Key, MAX_AMENDMENT_ROWS, Related};
use warren_model::{LogKind, LogRow, RoomId, Seq};
use warren_xmpp::Content;
use warren_xmpp::amendment::Amendment;

use crate::search::Dialect;
use crate::sql::read::{decode_all, find, plain};
use crate::sql::tables::{Table, names};
use crate::sql::{Columns, Corrupt, Database, Statement, Value};
use crate::{ArchiveRef, MAX_LOG_PAGE_BYTES};

const BACKFILL_PAGE_ROWS: usize = 256;

/// A payload without any of these is no amendment, and need not be decoded. Both migration steps repeat them.
static MARKERS: LazyLock<[Finder<'_>; 3]> = LazyLock::new(|| ["<replace", "<reactions", "retract"].map(Finder::new));

/// The part of the room's payload that decides the key.
#[derive(Deserialize)]
enum Payload {
    Message {
        content: ByteBuf,
        #[serde(default)]
        retracted: Option<ByteBuf>,
    },
}

/// Returns `None` unless the row is an amendment or a tombstone.
pub fn key_of(row: &LogRow) -> Option<Key> {
    if row.kind != LogKind::Message || !MARKERS.iter().any(|marker| marker.find(&row.payload).is_some()) {
        return None;
    }
    let Payload::Message { content, retracted } = ciborium::from_reader(&row.payload[..]).ok()?;
    match retracted {
        // An erased message has no author, and nothing may relate it to the others of its author.
        Some(_) if row.nick.is_empty() => None,
        Some(tombstone) => Some(Key::of_tombstone(row, &tombstone)),
        None => Some(Amendment::of(&Content::from_canonical(&content)?)?.key(row)),
    }
}

/// The value of the column.
pub fn column(row: &LogRow) -> Value<'static> {
    key_of(row).map_or(Value::Null, |key| key.0.into())
}

/// Builds the result from the amendments, which are ordered and limited, and the referenced messages.
pub fn related(amendments: Vec<(Key, LogRow)>, referenced: Vec<LogRow>) -> Related {
    let bytes: usize = amendments.iter().map(|(_, row)| row.payload.len()).sum();
    let is_cut = amendments.len() >= MAX_AMENDMENT_ROWS || bytes >= MAX_LOG_PAGE_BYTES;
    let cut_at = if is_cut { amendments.last().map(|(key, _)| *key) } else { None };
    Related { rows: amendments.into_iter().map(|(_, row)| row).chain(referenced).collect(), cut_at }
}

/// Implements [`crate::Query::Related`] for both databases.
pub fn read<D: Database>(db: &mut D, room: RoomId, keys: &[Key], refs: &[ArchiveRef]) -> Result<Related, D::Error> {
    let mut statements = vec![plain(D::SNAPSHOT), with_keys(D::SEARCH, room, keys)];
    statements.extend(refs.iter().map(|reference| {
        let Statement { sql, params } = find(room, reference);
        Statement { sql: LogRow::select(&format!("AND kind <= 2 AND seq = ({sql})")).into(), params }
    }));
    statements.push(plain("COMMIT"));
    let mut results = db.select(statements)?.into_iter().skip(1);
    let amendments = decode_all(results.next().unwrap_or_default(), |c| Ok((Key(c.get()?), LogRow::read(c)?)))?;
    Ok(related(amendments, decode_all(results.flatten(), LogRow::read)?))
}

fn with_keys(dialect: &Dialect, room: RoomId, keys: &[Key]) -> Statement<'static> {
    let (open, close) = dialect.is_in;
    // `seq + 0` keeps the planner from scanning the room by its primary key.
    let sql = format!(
        "SELECT amends, {columns} FROM log WHERE room = ?1 AND seq {open}SELECT seq FROM ( \
         SELECT seq, sum(bytes) OVER (ORDER BY amends DESC, seq DESC) - bytes AS before FROM ( \
         SELECT amends, seq, length(payload) AS bytes FROM log \
         WHERE room = ?1 AND amends IS NOT NULL AND amends {open}{list}{close} \
         AND seq + 0 >= (SELECT low FROM room WHERE id = ?1) \
         ORDER BY amends DESC, seq DESC LIMIT {MAX_AMENDMENT_ROWS}) AS sized) AS summed \
         WHERE before < {MAX_LOG_PAGE_BYTES}{close} ORDER BY amends DESC, seq DESC",
        columns = names(LogRow::COLUMNS),
        list = dialect.positions,
    );
    let keys: Vec<u64> = keys.iter().map(|key| key.0).collect();
    Statement::new(sql, [room.0.into(), Value::Text(format!("{keys:?}").into())])
}

/// The part of a migration that fills the column in the existing rows. Repeating it is harmless.
#[derive(Debug)]
pub struct Backfill {
    /// The SQL condition that `payload` has one of the [`MARKERS`].
    has_marker: &'static str,
    /// The statement that follows the last page.
    finish: Option<&'static str>,
    /// The last row that was read. `None` after the last page.
    after: Option<(RoomId, Seq)>,
}

impl Backfill {
    pub fn start(has_marker: &'static str, finish: Option<&'static str>) -> Self {
        Self { has_marker, finish, after: Some((RoomId(0), Seq(0))) }
    }

    pub fn queries(&self) -> Option<Vec<Statement<'static>>> {
        let (room, seq) = self.after?;
        let sql = format!(
            "SELECT room, seq AS last_read, {} FROM log WHERE (room, seq) > (?1, ?2) AND kind = 1 AND ({}) \
             ORDER BY room, seq LIMIT {BACKFILL_PAGE_ROWS}",
            names(LogRow::COLUMNS),
            self.has_marker,
        );
        Some(vec![Statement::new(sql, [room.0.into(), seq.0.into()])])
    }

    pub fn convert(&mut self, results: Vec<Vec<Columns>>) -> Result<Vec<Statement<'static>>, Corrupt> {
        self.after = None;
        let mut writes = Vec::new();
        for mut columns in results.into_iter().flatten() {
            let room: RoomId = columns.get()?;
            let seq: Seq = columns.get()?;
            self.after = Some((room, seq));
            // A damaged row must not keep the store from opening.
            if let Some(key) = LogRow::read(&mut columns).ok().as_ref().and_then(key_of) {
                let sql = "UPDATE log SET amends = ?3 WHERE room = ?1 AND seq = ?2";
                writes.push(Statement::new(sql, [room.0.into(), seq.0.into(), key.0.into()]));
            }
        }
        if self.after.is_none() {
            writes.extend(self.finish.map(plain));
        }
        Ok(writes)
    }
}
