//! The table `log_amendment`, by which [`crate::Query::Related`] finds the amendments of a message.
//!
//! The store derives it from each payload that it writes, and triggers delete a row with its entry's content. It is
//! therefore exact after every commit. A column of the log would be simpler, but filling it rewrites the whole log.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde::Deserialize;
use serde_bytes::ByteBuf;
use warren_model::amendment::{Key, MAX_AMENDMENT_ROWS, Related};
use warren_model::{LogKind, LogRow, RoomId};
use warren_xmpp::Content;
use warren_xmpp::amendment::Amendment;

use crate::search::Dialect;
use crate::sql::read::{decode_all, find, plain};
use crate::sql::tables::{Table, names};
use crate::sql::{Columns, Corrupt, Database, Statement, Value, int};
use crate::{ArchiveRef, MAX_LOG_PAGE_BYTES};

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

/// Indexes those of the entries that are amendments or tombstones. It must follow the statement that writes them.
pub fn insert<'a>(
    dialect: &Dialect,
    entries: impl IntoIterator<Item = (RoomId, &'a LogRow)>,
) -> Option<Statement<'static>> {
    let values =
        |(room, row): (RoomId, &LogRow)| Some([room.0, row.seq.0, key_of(row)?.0, row.payload.len() as u64].map(int));
    let rows: Vec<_> = entries.into_iter().filter_map(values).collect();
    (!rows.is_empty()).then(|| {
        let sql = format!("INSERT INTO log_amendment (room, seq, amends, bytes) {}", dialect.select_numbers(4, 1));
        Statement::new(sql, [Value::Text(format!("{rows:?}").into())])
    })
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
        "SELECT (SELECT amends FROM log_amendment WHERE log_amendment.room = log.room AND log_amendment.seq = log.seq) \
         AS amends, {columns} FROM log WHERE room = ?1 AND seq {open}SELECT seq FROM ( \
         SELECT seq, sum(bytes) OVER (ORDER BY amends DESC, seq DESC) - bytes AS before FROM ( \
         SELECT amends, seq, bytes FROM log_amendment WHERE room = ?1 AND amends {open}{list}{close} \
         AND seq + 0 >= (SELECT low FROM room WHERE id = ?1) \
         ORDER BY amends DESC, seq DESC LIMIT {MAX_AMENDMENT_ROWS}) AS sized) AS summed \
         WHERE before < {MAX_LOG_PAGE_BYTES}{close} ORDER BY amends DESC, seq DESC",
        columns = names(LogRow::COLUMNS),
        list = dialect.positions,
    );
    let keys: Vec<u64> = keys.iter().map(|key| key.0).collect();
    Statement::new(sql, [room.0.into(), Value::Text(format!("{keys:?}").into())])
}

/// The part of a migration that indexes the existing entries. It reads them in the order in which they are stored, because
/// the rooms' entries are interleaved.
pub struct Backfill {
    pub dialect: &'static Dialect,
    /// Selects the next messages that have one of the [`MARKERS`], after the one with this cursor. A row consists of its
    /// cursor, its room and the [`LogRow::COLUMNS`].
    pub page: fn(i64) -> Statement<'static>,
    /// The statements that follow the last page.
    pub finish: &'static [&'static str],
    /// `None` after the last page.
    pub cursor: Option<i64>,
}

impl Backfill {
    pub fn queries(&self) -> Option<Vec<Statement<'static>>> {
        Some(vec![(self.page)(self.cursor?)])
    }

    pub fn convert(&mut self, results: Vec<Vec<Columns>>) -> Result<Vec<Statement<'static>>, Corrupt> {
        self.cursor = None;
        let mut entries = Vec::new();
        for mut columns in results.into_iter().flatten() {
            self.cursor = Some(columns.get()?);
            let room = columns.get()?;
            // A damaged row must not keep the store from opening.
            entries.extend(LogRow::read(&mut columns).ok().map(|row| (room, row)));
        }
        if self.cursor.is_none() {
            return Ok(self.finish.iter().copied().map(plain).collect());
        }
        Ok(Vec::from_iter(insert(self.dialect, entries.iter().map(|(room, row)| (*room, row)))))
    }
}
