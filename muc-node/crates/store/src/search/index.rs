//! Writes the search index.

use std::borrow::Cow;
use std::path::PathBuf;

use warren_model::search::Term;
use warren_model::{LogRow, RoomId};

use super::{Connection, Dialect, block};
use crate::postgres::{self, PostgresAccounts, Workload};
use crate::sql::read::{decode_all, decode_first};
use crate::sql::tables::Table;
use crate::sql::{Columns, Field, Statement, Value};
use crate::sqlite::{self, SqliteAccounts};
use crate::{BulkSpace, DESTROYED_DOMAIN, Options, PostgresOptions, StoreError};

/// A group commit may have to wait for one transaction. It therefore ends after this many blocks or postings.
const MAX_BLOCKS_PER_TRANSACTION: usize = 8;
const MAX_POSTINGS_PER_TRANSACTION: usize = 16_384;
/// A block beyond either limit gets no postings, so lookups return all of its messages.
const MAX_BLOCK_BYTES: u64 = 1 << 20;
const MAX_BLOCK_POSTINGS: usize = 16_384;
/// The space that a posting takes, with its key in the database's index.
const POSTING_BYTES: usize = 24;
const ROOMS_PER_PAGE: usize = 1000;

/// Returns the terms by which a message is found. The store cannot read payloads itself.
pub type TermsOf = fn(&LogRow) -> Vec<Term>;

/// A row of `search_block` that is not written yet.
struct NewBlock {
    number: u64,
    postings: Value<'static>,
    keys: Value<'static>,
    extracted_terms: usize,
}

/// A connection that maintains the search index of an existing store. It needs no lane, because the index derives from
/// committed rows. Any number of nodes may use one at the same time. All methods block.
pub struct SearchIndex {
    connection: Box<dyn Connection>,
    dialect: &'static Dialect,
    terms_of: TermsOf,
    pub(super) is_remote: bool,
    space: BulkSpace,
}

impl SearchIndex {
    /// Uses the SQLite store at `path`.
    pub fn sqlite(path: impl Into<PathBuf>, options: Options, terms_of: TermsOf) -> Self {
        let connection = Box::new(SqliteAccounts::new(path.into(), options));
        Self { connection, dialect: sqlite::search::DIALECT, terms_of, is_remote: false, space: BulkSpace::default() }
    }

    /// Uses the PostgreSQL store at `dsn`.
    pub fn postgres(dsn: &str, options: PostgresOptions, terms_of: TermsOf) -> Result<Self, StoreError> {
        let connection = Box::new(PostgresAccounts::new(dsn, options, Workload::Background)?);
        Ok(Self {
            connection,
            dialect: postgres::search::DIALECT,
            terms_of,
            is_remote: true,
            space: BulkSpace::default(),
        })
    }

    /// Adds no blocks for which `space` does not suffice. Lookups then read those messages.
    #[must_use]
    pub fn within(self, space: BulkSpace) -> Self {
        Self { space, ..self }
    }

    /// Lists the rooms of `domain` that have a complete block that is not indexed yet.
    pub fn rooms_behind(&mut self, domain: &str) -> Result<Vec<RoomId>, StoreError> {
        let sql = "SELECT id, domain = ?2 AND (SELECT coalesce(max(seq), 0) FROM log WHERE log.room = room.id) >= \
                   ?3 * (SELECT coalesce(max(block) + 2, 1) FROM search_block WHERE search_block.room = room.id) \
                   FROM room WHERE id > ?1 ORDER BY id LIMIT ?4";
        let mut behind = Vec::new();
        let mut after = RoomId(0);
        loop {
            let params = [after.0.into(), domain.into(), block::POSITIONS.into(), ROOMS_PER_PAGE.into()];
            let page = self.read(Statement::new(sql, params))?;
            let page: Vec<(RoomId, bool)> = decode_all(page, |c| Ok((c.get()?, c.get()?)))?;
            behind.extend(page.iter().filter(|(_, is_behind)| *is_behind).map(|(room, _)| *room));
            let Some((last, _)) = page.get(ROOMS_PER_PAGE - 1) else { return Ok(behind) };
            after = *last;
        }
    }

    /// Lists the rooms in which indexed messages were replaced or deleted, or that have outdated blocks.
    pub fn stale_rooms(&mut self) -> Result<Vec<RoomId>, StoreError> {
        let outdated = self.dialect.outdated;
        let sql = format!("SELECT room FROM search_block WHERE stale UNION SELECT room FROM {outdated} WHERE outdated");
        let rooms = self.read(Statement::new(sql, []))?;
        Ok(decode_all(rooms, Columns::get)?)
    }

    /// Updates a part of the room's index in one short transaction. Returns whether more may remain to be done.
    pub fn advance(&mut self, room: RoomId) -> Result<bool, StoreError> {
        let result = self.connection.begin_indexing(room).and_then(|is_locked| {
            let has_more = !is_locked || self.update(room)?;
            // The work is repeated if a crash loses this commit, so it need not be durable.
            self.connection.commit(false)?;
            Ok(has_more)
        });
        if result.is_err() {
            self.connection.roll_back();
        }
        result
    }

    fn read(&mut self, statement: Statement<'_>) -> Result<Vec<Columns>, StoreError> {
        self.connection.begin_read()?;
        let result = self.connection.run(statement);
        self.connection.roll_back();
        result
    }

    /// Runs a query that yields at most one number, which may be null.
    fn number<const N: usize>(
        &mut self,
        sql: impl Into<Cow<'static, str>>,
        params: [Value<'_>; N],
    ) -> Result<Option<u64>, StoreError> {
        Ok(decode_first(self.connection.run(Statement::new(sql, params))?, Columns::get::<Option<u64>>)?.flatten())
    }

    fn update(&mut self, room: RoomId) -> Result<bool, StoreError> {
        let id = || room.value();
        let low =
            self.number("SELECT low FROM room WHERE id = ?1 AND domain <> ?2", [id(), DESTROYED_DOMAIN.into()])?;
        // All entries of a destroyed room count as deleted.
        let low = low.unwrap_or(u64::MAX);
        let mut stale = self.number("SELECT min(block) FROM search_block WHERE room = ?1 AND stale", [id()])?;
        if stale.is_none() {
            // Most searches start at the newest message.
            let sql = format!("SELECT max(block) FROM {} WHERE room = ?1 AND outdated", self.dialect.outdated);
            stale = self.number(sql, [id()])?;
        }
        if let Some(stale) = stale {
            let delete = "DELETE FROM search_block WHERE room = ?1 AND block = ?2";
            self.connection.run(Statement::new(delete, [id(), stale.into()]))?;
            if low <= block::last(stale) {
                let block = self.extract(room, stale, low)?;
                self.insert(room, vec![block])?;
            }
            return Ok(true);
        }
        let head = self.number("SELECT max(seq) FROM log WHERE room = ?1", [id()])?.unwrap_or(0);
        let mut indexed = self.number("SELECT max(block) FROM search_block WHERE room = ?1", [id()])?;
        let mut blocks = Vec::new();
        let mut postings = 0;
        let mut has_more = true;
        while blocks.len() < MAX_BLOCKS_PER_TRANSACTION && postings < MAX_POSTINGS_PER_TRANSACTION {
            let from = low.max(indexed.map_or(0, block::last) + 1);
            let next = self.number("SELECT min(seq) FROM log WHERE room = ?1 AND seq >= ?2", [id(), from.into()])?;
            let Some(next) = next.map(block::of).filter(|next| block::last(*next) <= head) else {
                has_more = false;
                break;
            };
            let block = self.extract(room, next, low)?;
            if !self.space.take((block.extracted_terms.min(MAX_BLOCK_POSTINGS) * POSTING_BYTES) as u64) {
                has_more = false;
                break;
            }
            postings += block.extracted_terms;
            blocks.push(block);
            indexed = Some(next);
        }
        self.insert(room, blocks)?;
        Ok(has_more)
    }

    fn extract(&mut self, room: RoomId, block: u64, low: u64) -> Result<NewBlock, StoreError> {
        let range = || [room.value(), block::first(block).into(), block::last(block).into()];
        let size = "SELECT sum(length(payload)) FROM log WHERE room = ?1 AND seq BETWEEN ?2 AND ?3 AND kind = 1";
        // Retention will soon invalidate a block again once it has begun to delete it.
        let is_readable = low <= block::first(block) && self.number(size, range())?.unwrap_or(0) <= MAX_BLOCK_BYTES;
        let mut terms = Vec::new();
        let mut postings = Vec::new();
        if is_readable {
            let select = Statement::new(LogRow::select("AND seq BETWEEN ?2 AND ?3 AND kind = 1"), range());
            for row in decode_all(self.connection.run(select)?, LogRow::read)? {
                for term in (self.terms_of)(&row) {
                    postings.extend_from_slice(&block::posting(term, row.seq.0));
                    terms.push(term);
                }
            }
        }
        let [postings, keys] = if is_readable && terms.len() <= MAX_BLOCK_POSTINGS {
            [Value::Bytes(postings.into()), Value::Text(block::keys(room, &terms, " ").into())]
        } else {
            [Value::Null, Value::Null]
        };
        Ok(NewBlock { number: block, postings, keys, extracted_terms: terms.len() })
    }

    /// Uses one statement for all blocks, because FTS5 writes a segment for each statement and later has to merge them.
    fn insert(&mut self, room: RoomId, blocks: Vec<NewBlock>) -> Result<(), StoreError> {
        if blocks.is_empty() {
            return Ok(());
        }
        let (open, close) = self.dialect.terms;
        let mut params = vec![room.value()];
        let mut rows = Vec::new();
        for block in blocks {
            let [number, postings, keys] = [1, 2, 3].map(|offset| params.len() + offset);
            rows.push(format!("(?1, ?{number}, false, false, ?{postings}, {open}?{keys}{close})"));
            params.extend([block.number.into(), block.postings, block.keys]);
        }
        let rows = rows.join(", ");
        let sql = format!("INSERT INTO search_block (room, block, stale, outdated, postings, terms) VALUES {rows}");
        self.connection.run(Statement { sql: sql.into(), params })?;
        Ok(())
    }
}
