//! Writes the summary.

use std::collections::BTreeMap;
use std::path::PathBuf;

use warren_model::log_summary::{Tag, TagsOf};
use warren_model::{LogKind, LogRow, RoomId, Seq, UnixMs};

use super::{BLOCK_POSITIONS, STALE, authorless_tag, block_of};
use crate::accounts::Connection;
use crate::background::Deriving;
use crate::postgres::{self, PostgresAccounts, Workload};
use crate::search::Dialect;
use crate::sql::read::{decode_all, decode_first, page};
use crate::sql::tables::Table;
use crate::sql::{Columns, Field, Statement, Value};
use crate::sqlite::SqliteAccounts;
use crate::types::counted_bytes;
use crate::{BulkSpace, Options, PostgresOptions, StoreError};

/// A group commit may have to wait for one transaction, which therefore ends after reading this much.
const MAX_BYTES_PER_TRANSACTION: u64 = 256 << 10;
/// What a block counts against that limit besides its entries, so that empty blocks count too.
const BYTES_PER_BLOCK: u64 = 16 << 10;
/// The space that a row of `log_tag` takes, with its indexes.
const STORED_TAG_BYTES: u64 = 150;

/// A connection that maintains the summaries of an existing store. It needs no lane, because they derive from committed
/// rows. Any number of nodes may use one at the same time. All methods block.
pub struct LogSummary {
    connection: Box<dyn Connection>,
    dialect: &'static Dialect,
    tags_of: TagsOf,
    space: BulkSpace,
}

/// The summary of one block.
#[derive(Default)]
struct Block {
    ranges: BTreeMap<Tag, (Seq, Seq)>,
    /// The first and the last entry without an author, and the latest time at which one was sent.
    authorless: Option<(Seq, Seq, UnixMs)>,
    last: Seq,
    /// The size of the entries that the totals lack.
    new_messages: u64,
    new_bytes: u64,
    read_bytes: u64,
}

impl Block {
    fn add(&mut self, row: &LogRow, tags: Vec<Tag>, counted: Seq) {
        for tag in tags.into_iter().chain(Tag::of_kind(row.kind)) {
            self.ranges.entry(tag).or_insert((row.seq, row.seq)).1 = row.seq;
        }
        if row.is_local_without_author() {
            let (first, _, latest) = self.authorless.unwrap_or((row.seq, row.seq, row.sent_at));
            self.authorless = Some((first, row.seq, latest.max(row.sent_at)));
        }
        if row.seq > counted {
            self.new_messages += u64::from(row.kind == LogKind::Message);
            self.new_bytes += counted_bytes(row);
        }
        self.last = row.seq;
        self.read_bytes += (row.payload.len() + crate::ROW_OVERHEAD_BYTES) as u64;
    }

    fn tag_rows(&self) -> Vec<[u64; 3]> {
        let authorless = self.authorless.map(|(first, last, latest)| [authorless_tag(latest).0, first.0, last.0]);
        self.ranges.iter().map(|(tag, (first, last))| [tag.0, first.0, last.0]).chain(authorless).collect()
    }
}

impl LogSummary {
    /// Uses the SQLite store at `path`.
    pub fn sqlite(path: impl Into<PathBuf>, options: Options, tags_of: TagsOf) -> Self {
        let connection = Box::new(SqliteAccounts::new(path.into(), options));
        Self { connection, dialect: crate::sqlite::search::DIALECT, tags_of, space: BulkSpace::default() }
    }

    /// Uses the PostgreSQL store at `dsn`.
    pub fn postgres(dsn: &str, options: PostgresOptions, tags_of: TagsOf) -> Result<Self, StoreError> {
        let connection = Box::new(PostgresAccounts::new(dsn, options, Workload::Background)?);
        Ok(Self { connection, dialect: postgres::search::DIALECT, tags_of, space: BulkSpace::default() })
    }

    /// Adds no blocks for which `space` does not suffice. Readers then scan those entries.
    #[must_use]
    pub fn within(self, space: BulkSpace) -> Self {
        Self { space, ..self }
    }

    pub(super) fn is_remote(&self) -> bool {
        self.connection.is_shared()
    }

    /// Summarises the rooms of `domain` completely, without a pause.
    pub fn catch_up(&mut self, domain: &str) -> Result<(), StoreError> {
        for room in self.rooms_behind(domain)? {
            while self.advance(room)? {}
        }
        Ok(())
    }

    /// Lists the rooms of `domain` that have new entries, and all rooms with stale blocks. Those include destroyed ones.
    pub fn rooms_behind(&mut self, domain: &str) -> Result<Vec<RoomId>, StoreError> {
        let stale =
            self.connection.read_alone(Statement::new("SELECT DISTINCT room FROM log_tag WHERE tag = 0", []))?;
        let mut behind: Vec<RoomId> = decode_all(stale, Columns::get)?;
        let has_new_entries = "(SELECT coalesce(max(seq), 0) FROM log WHERE log.room = room.id) > \
                               coalesce((SELECT through FROM log_total WHERE log_total.room = room.id), 0)";
        behind.extend(self.connection.rooms_where(domain, has_new_entries)?);
        behind.sort_unstable();
        behind.dedup();
        Ok(behind)
    }

    /// Updates a part of the room's summary in one short transaction. Returns whether more may remain to be done.
    pub fn advance(&mut self, room: RoomId) -> Result<bool, StoreError> {
        let result = self.begin(room).and_then(|is_locked| Ok(!is_locked || self.update(room)?));
        self.connection.finish(result)
    }

    /// Begins a transaction during which no other commit replaces or deletes entries of the room's log. Returns `false`
    /// if the room is busy.
    fn begin(&mut self, room: RoomId) -> Result<bool, StoreError> {
        self.connection.begin_concurrent_write()?;
        if !self.is_remote() {
            return Ok(true);
        }
        let locked = self.connection.run(Statement::new(postgres::archive::TRY_LOCK, [room.value()]))?;
        Ok(decode_first(locked, Columns::get)? == Some(true))
    }

    fn update(&mut self, room: RoomId) -> Result<bool, StoreError> {
        let id = || room.value();
        let head = self.connection.number("SELECT max(seq) FROM log WHERE room = ?1", [id()])?.map_or_default(Seq);
        // A log that has lost its newest entries assigns their positions again.
        let stored = self.connection.number("SELECT through FROM log_total WHERE room = ?1", [id()])?.map(Seq);
        let mut through = stored.unwrap_or_default().min(head);
        let mut messages = 0;
        let mut bytes = 0;
        let mut read_bytes = 0;
        while read_bytes < MAX_BYTES_PER_TRANSACTION {
            let Some(number) = self.next_block(room, through, head)? else { break };
            let block = self.extract(room, number, through)?;
            let tags = block.tag_rows();
            if !self.space.take(tags.len() as u64 * STORED_TAG_BYTES) {
                break;
            }
            self.replace_tags(room, number, &tags)?;
            through = through.max(block.last);
            messages += block.new_messages;
            bytes += block.new_bytes;
            read_bytes += BYTES_PER_BLOCK + block.read_bytes;
        }
        self.connection.run(if through == Seq(0) {
            Statement::new("DELETE FROM log_total WHERE room = ?1", [id()])
        } else {
            Statement::new(
                "INSERT INTO log_total (room, through, messages, bytes) VALUES (?1, ?2, ?3, ?4) \
                 ON CONFLICT (room) DO UPDATE SET through = excluded.through, \
                 messages = log_total.messages + excluded.messages, bytes = log_total.bytes + excluded.bytes",
                [id(), through.value(), messages.into(), bytes.into()],
            )
        })?;
        Ok(read_bytes >= MAX_BYTES_PER_TRANSACTION)
    }

    /// The oldest block that is stale or has entries after `through`. Taking the oldest leaves no gap in the totals.
    fn next_block(&mut self, room: RoomId, through: Seq, head: Seq) -> Result<Option<u64>, StoreError> {
        let stale = "SELECT last_seq FROM log_tag WHERE room = ?1 AND tag = ?2 ORDER BY last_seq LIMIT 1";
        let stale = self.connection.number(stale, [room.value(), STALE.0.into()])?.map(Seq);
        let new = "SELECT min(seq) FROM log WHERE room = ?1 AND seq > ?2 AND seq <= ?3";
        let new = self.connection.number(new, [room.value(), through.value(), head.value()])?.map(Seq);
        Ok(stale.into_iter().chain(new).map(block_of).min())
    }

    fn extract(&mut self, room: RoomId, number: u64, counted: Seq) -> Result<Block, StoreError> {
        let mut block = Block::default();
        let mut after = Seq(number * BLOCK_POSITIONS);
        let end = Seq(after.0 + BLOCK_POSITIONS);
        let count = "SELECT count(*) FROM log WHERE room = ?1 AND seq > ?2 AND seq <= ?3";
        let count = self.connection.run(Statement::new(count, [room.value(), after.value(), end.value()]))?;
        let mut remaining = usize::try_from(decode_first(count, Columns::get::<u64>)?.unwrap_or(0)).unwrap_or(0);
        // A page has a limit in bytes, which a whole block of large messages would exceed.
        while remaining > 0 {
            let rows = decode_all(self.connection.run(page(room, after, remaining))?, LogRow::read)?;
            let Some(last) = rows.last() else { break };
            after = last.seq;
            remaining -= rows.len();
            for row in rows.iter().filter(|row| row.seq <= end) {
                block.add(row, (self.tags_of)(row), counted);
            }
        }
        Ok(block)
    }

    fn replace_tags(&mut self, room: RoomId, block: u64, tags: &[[u64; 3]]) -> Result<(), StoreError> {
        let delete = "DELETE FROM log_tag WHERE room = ?1 AND block = ?2";
        self.connection.run(Statement::new(delete, [room.value(), block.into()]))?;
        let insert = format!(
            "INSERT INTO log_tag (room, block, tag, first_seq, last_seq) \
             SELECT CAST(?1 AS int8), CAST(?2 AS int8), listed.* FROM ({}) AS listed",
            self.dialect.select_numbers(3, 3)
        );
        let tags = Value::Text(format!("{tags:?}").into());
        self.connection.run(Statement::new(insert, [room.value(), block.into(), tags]))?;
        Ok(())
    }
}
