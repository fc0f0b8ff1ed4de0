//! Writes the search index.

use std::path::PathBuf;

use warren_model::search::Term;
use warren_model::{LogRow, RoomId};

use super::Connection;
use super::layout::{self, BLOCK, BLOCKS_PER_MERGE, BLOCKS_PER_SEGMENT, SEGMENT};
use super::postings::{self, Key, Posting};
use crate::background::Deriving;
use crate::postgres::{PostgresAccounts, Workload};
use crate::sql::read::decode_all;
use crate::sql::tables::Table;
use crate::sql::{Columns, Field, Statement, Value};
use crate::sqlite::SqliteAccounts;
use crate::{BulkSpace, DESTROYED_DOMAIN, Options, PostgresOptions, StoreError};

/// A group commit may have to wait for one transaction. It therefore ends after this many blocks or postings.
const MAX_BLOCKS_PER_TRANSACTION: usize = 8;
const MAX_POSTINGS_PER_TRANSACTION: usize = 16_384;
/// Blocks that retention has emptied are cheaper.
const MAX_DELETED_BLOCKS: u64 = 256;
/// A block beyond either limit gets no postings, so lookups return all of its messages.
const MAX_BLOCK_BYTES: u64 = 1 << 20;
const MAX_BLOCK_POSTINGS: usize = 16_384;
/// A larger page is stored empty, so lookups return all messages of its segment. Only crafted words reach this size.
const MAX_PAGE_BYTES: usize = 32 << 10;
/// The space that a block or page takes besides its postings.
const ROW_BYTES: usize = 64;
/// Each number of rows needs its own prepared statement.
const MAX_PAGES_PER_STATEMENT: usize = 32;
/// The condition that a block has postings which the pages of its segment lack.
const MERGEABLE: &str = "NOT merged AND postings IS NOT NULL";

/// Returns the terms by which a message is found. The store cannot read payloads itself.
pub type TermsOf = fn(&LogRow) -> Vec<Term>;

/// A block or page that is not written yet.
struct NewRow {
    number: u64,
    postings: Option<Vec<u8>>,
}

impl NewRow {
    fn stored_bytes(&self) -> u64 {
        (ROW_BYTES + self.postings.as_ref().map_or(0, Vec::len)) as u64
    }
}

/// A connection that maintains the search index of an existing store. It needs no lane, because the index derives from
/// committed rows. Any number of nodes may use one at the same time. All methods block.
pub struct SearchIndex {
    connection: Box<dyn Connection>,
    terms_of: TermsOf,
    pub(super) is_remote: bool,
    space: BulkSpace,
}

impl SearchIndex {
    /// Uses the SQLite store at `path`.
    pub fn sqlite(path: impl Into<PathBuf>, options: Options, terms_of: TermsOf) -> Self {
        let connection = Box::new(SqliteAccounts::new(path.into(), options));
        Self { connection, terms_of, is_remote: false, space: BulkSpace::default() }
    }

    /// Uses the PostgreSQL store at `dsn`.
    pub fn postgres(dsn: &str, options: PostgresOptions, terms_of: TermsOf) -> Result<Self, StoreError> {
        let connection = Box::new(PostgresAccounts::new(dsn, options, Workload::Background)?);
        Ok(Self { connection, terms_of, is_remote: true, space: BulkSpace::default() })
    }

    /// Adds nothing for which `space` does not suffice. Lookups then read more.
    #[must_use]
    pub fn within(self, space: BulkSpace) -> Self {
        Self { space, ..self }
    }

    /// Lists the rooms of `domain` that have a complete block that is not indexed, or a complete segment that is not merged.
    pub fn rooms_behind(&mut self, domain: &str) -> Result<Vec<RoomId>, StoreError> {
        let indexed = "(SELECT coalesce(max(block) + 1, 0) FROM search_block WHERE search_block.room = room.id)";
        let (block, segment) = (BLOCK.positions, SEGMENT.positions);
        let is_behind = format!(
            "(SELECT coalesce(max(seq), 0) FROM log WHERE log.room = room.id) / {block} > {indexed} \
             OR coalesce((SELECT min(block) FROM search_block WHERE search_block.room = room.id AND {MERGEABLE} \
             AND block >= (low + {segment} - 2) / {segment} * {BLOCKS_PER_SEGMENT}) / {BLOCKS_PER_SEGMENT} < \
             {indexed} / {BLOCKS_PER_SEGMENT}, false)"
        );
        self.connection.rooms_where(domain, &is_behind)
    }

    /// Lists the rooms in which indexed messages were replaced or deleted.
    pub fn stale_rooms(&mut self) -> Result<Vec<RoomId>, StoreError> {
        let rooms =
            self.connection.read_alone(Statement::new("SELECT DISTINCT room FROM search_block WHERE stale", []))?;
        Ok(decode_all(rooms, Columns::get)?)
    }

    /// Updates a part of the room's index in one short transaction. Returns whether more may remain to be done.
    pub fn advance(&mut self, room: RoomId) -> Result<bool, StoreError> {
        let result = self.connection.begin_indexing(room).and_then(|is_locked| Ok(!is_locked || self.update(room)?));
        self.connection.finish(result)
    }

    fn execute<const N: usize>(&mut self, sql: &'static str, params: [Value<'_>; N]) -> Result<(), StoreError> {
        self.connection.run(Statement::new(sql, params)).map(drop)
    }

    fn update(&mut self, room: RoomId) -> Result<bool, StoreError> {
        let id = || room.value();
        let low = self
            .connection
            .number("SELECT low FROM room WHERE id = ?1 AND domain <> ?2", [id(), DESTROYED_DOMAIN.into()])?;
        // All entries of a destroyed room count as deleted.
        let low = low.unwrap_or(u64::MAX);
        if let Some(stale) =
            self.connection.number("SELECT min(block) FROM search_block WHERE room = ?1 AND stale", [id()])?
        {
            self.replace(room, stale, low)?;
            return Ok(true);
        }
        let indexed =
            self.connection.number("SELECT max(block) + 1 FROM search_block WHERE room = ?1", [id()])?.unwrap_or(0);
        // Retention would soon invalidate a segment again once it has begun to delete it.
        let first_whole = low.saturating_sub(1).div_ceil(SEGMENT.positions) * BLOCKS_PER_SEGMENT;
        let unmerged = format!("FROM search_block WHERE room = ?1 AND {MERGEABLE} AND block >= ?2");
        let oldest = self.connection.number(format!("SELECT min(block) {unmerged}"), [id(), first_whole.into()])?;
        let segment = oldest.map(|block| block / BLOCKS_PER_SEGMENT);
        if let Some(segment) = segment
            && segment < indexed / BLOCKS_PER_SEGMENT
        {
            return self.merge(room, segment);
        }
        if self.add_blocks(room, indexed, low)? {
            return Ok(true);
        }
        // The last segment is merged only now that the index has caught up, because each merge writes all of it.
        if let Some(segment) = segment
            && self.connection.number(format!("SELECT count(*) {unmerged}"), [id(), first_whole.into()])?
                >= Some(BLOCKS_PER_MERGE as u64)
        {
            self.merge(room, segment)?;
        }
        Ok(false)
    }

    /// Indexes a stale block again. If retention has deleted it, deletes all such blocks instead.
    fn replace(&mut self, room: RoomId, block: u64, low: u64) -> Result<(), StoreError> {
        let end = BLOCK.of(low).clamp(block + 1, block + MAX_DELETED_BLOCKS);
        self.execute("DELETE FROM search_block WHERE room = ?1 AND stale AND block < ?2", [room.value(), end.into()])?;
        // No trigger would ever remove a block without entries.
        if low <= BLOCK.last(block) && self.next_block(room, BLOCK.first(block))? == Some(block) {
            let (row, _) = self.extract(room, block, low)?;
            self.insert_blocks(room, &[row])?;
        }
        Ok(())
    }

    /// The block of the first entry at or after a position.
    fn next_block(&mut self, room: RoomId, from: u64) -> Result<Option<u64>, StoreError> {
        let next = self
            .connection
            .number("SELECT min(seq) FROM log WHERE room = ?1 AND seq >= ?2", [room.value(), from.into()])?;
        Ok(next.map(|position| BLOCK.of(position)))
    }

    /// Indexes some of the complete blocks, starting at number `first`. Returns whether there were any.
    fn add_blocks(&mut self, room: RoomId, first: u64, low: u64) -> Result<bool, StoreError> {
        let head = self.connection.number("SELECT max(seq) FROM log WHERE room = ?1", [room.value()])?.unwrap_or(0);
        let mut from = low.max(BLOCK.first(first));
        let mut rows = Vec::new();
        let mut postings = 0;
        while rows.len() < MAX_BLOCKS_PER_TRANSACTION && postings < MAX_POSTINGS_PER_TRANSACTION {
            let Some(block) = self.next_block(room, from)?.filter(|block| BLOCK.last(*block) <= head) else { break };
            let (row, extracted) = self.extract(room, block, low)?;
            if !self.space.take(row.stored_bytes()) {
                break;
            }
            rows.push(row);
            postings += extracted;
            from = BLOCK.last(block) + 1;
        }
        if !rows.is_empty() {
            self.insert_blocks(room, &rows)?;
        }
        Ok(!rows.is_empty())
    }

    /// Reads a block from the log. Also returns the number of postings that this has taken.
    fn extract(&mut self, room: RoomId, block: u64, low: u64) -> Result<(NewRow, usize), StoreError> {
        let first = BLOCK.first(block);
        let range = || [room.value(), first.into(), BLOCK.last(block).into()];
        let size = "SELECT sum(length(payload)) FROM log WHERE room = ?1 AND seq BETWEEN ?2 AND ?3 AND kind = 1";
        // Retention will soon invalidate a block again once it has begun to delete it.
        if low > first || self.connection.number(size, range())?.unwrap_or(0) > MAX_BLOCK_BYTES {
            return Ok((NewRow { number: block, postings: None }, 0));
        }
        let select = Statement::new(LogRow::select("AND seq BETWEEN ?2 AND ?3 AND kind = 1"), range());
        let mut list = Vec::new();
        for row in decode_all(self.connection.run(select)?, LogRow::read)? {
            list.extend((self.terms_of)(&row).into_iter().map(|term| Posting::new(Key::of(term), row.seq.0 - first)));
        }
        let postings = (list.len() <= MAX_BLOCK_POSTINGS).then(|| postings::encode(&mut list));
        Ok((NewRow { number: block, postings }, list.len()))
    }

    /// Replaces the pages of a segment with the postings of its blocks. Returns `false` if the space does not suffice.
    fn merge(&mut self, room: RoomId, segment: u64) -> Result<bool, StoreError> {
        let blocks = layout::blocks_of(segment);
        let range = || [room.value(), (*blocks.start()).into(), (*blocks.end()).into()];
        let select = "SELECT block, postings FROM search_block \
                      WHERE room = ?1 AND block BETWEEN ?2 AND ?3 AND postings IS NOT NULL";
        let mut buckets = vec![Vec::new(); 1 << u8::BITS];
        for mut row in self.connection.run(Statement::new(select, range()))? {
            let start = BLOCK.first(row.get()?) - SEGMENT.first(segment);
            let add = |key: Key, offset| {
                buckets[usize::from(key.bucket())].push(Posting::new(key, start + u64::from(offset)));
            };
            postings::decode(&row.get::<Vec<u8>>()?, BLOCK.positions, None, add)?;
        }
        let mut pages = Vec::new();
        for (bucket, mut list) in (0..=u8::MAX).zip(buckets).filter(|(_, list)| !list.is_empty()) {
            let mut postings = postings::encode(&mut list);
            if postings.len() > MAX_PAGE_BYTES {
                postings.clear();
            }
            pages.push(NewRow { number: layout::page(segment, bucket), postings: Some(postings) });
        }
        if !self.space.take(pages.iter().map(NewRow::stored_bytes).sum()) {
            return Ok(false);
        }
        let [first, last] = [0, u8::MAX].map(|bucket| layout::page(segment, bucket).into());
        self.execute(
            "DELETE FROM search_page WHERE room = ?1 AND page BETWEEN ?2 AND ?3",
            [room.value(), first, last],
        )?;
        for pages in pages.chunks(MAX_PAGES_PER_STATEMENT) {
            let rows = pages.iter().map(|page| [page.number.into(), page.postings.value()]);
            self.insert("search_page (room, page, postings)", room, rows)?;
        }
        let mark = format!(
            "UPDATE search_block SET merged = true WHERE room = ?1 AND {MERGEABLE} AND block BETWEEN ?2 AND ?3"
        );
        self.connection.run(Statement::new(mark, range()))?;
        Ok(true)
    }

    fn insert_blocks(&mut self, room: RoomId, blocks: &[NewRow]) -> Result<(), StoreError> {
        let rows = blocks.iter().map(|block| {
            // The pages of its segment lack nothing of a block without terms.
            let is_merged = block.postings.as_ref().is_some_and(Vec::is_empty);
            [block.number.into(), Value::Int(is_merged.into()), block.postings.value()]
        });
        self.insert("search_block (room, block, merged, postings)", room, rows)
    }

    /// `target` names the table and its columns, of which the first is the room.
    fn insert<'a, const N: usize>(
        &mut self,
        target: &str,
        room: RoomId,
        rows: impl Iterator<Item = [Value<'a>; N]>,
    ) -> Result<(), StoreError> {
        let mut params = vec![Value::from(room.0)];
        let mut tuples = Vec::new();
        for row in rows {
            let numbers: Vec<_> = (1..=N).map(|offset| format!("?{}", params.len() + offset)).collect();
            tuples.push(format!("(?1, {})", numbers.join(", ")));
            params.extend(row);
        }
        let sql = format!("INSERT INTO {target} VALUES {}", tuples.join(", "));
        self.connection.run(Statement { sql: sql.into(), params }).map(drop)
    }
}
