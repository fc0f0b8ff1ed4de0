//! The search index on SQLite.

use warren_model::RoomId;

use super::SqliteAccounts;
use crate::StoreError;
use crate::accounts::Connection as _;
use crate::search::{Connection, Dialect};

/// The migration step. Without `secure-delete`, FTS5 would keep deleted keys until it merges their segment. Removing
/// them is slow, so `log_deleted` leaves that to the indexer: retention deletes many entries in a group commit.
pub const TABLES: &str = "
CREATE TABLE IF NOT EXISTS search_block (
    id INTEGER PRIMARY KEY,
    room INTEGER NOT NULL,
    block INTEGER NOT NULL,
    stale INTEGER NOT NULL,
    postings BLOB,
    terms TEXT,
    UNIQUE (room, block)
);
CREATE INDEX IF NOT EXISTS search_block_id ON search_block (id, room, block);
CREATE INDEX IF NOT EXISTS search_block_stale ON search_block (room, block, stale) WHERE stale;
CREATE INDEX IF NOT EXISTS search_block_unindexed ON search_block (room, block) WHERE postings IS NULL;
CREATE VIRTUAL TABLE IF NOT EXISTS search_term
    USING fts5 (terms, content = '', tokenize = ascii, detail = none, columnsize = 0);
INSERT INTO search_term (search_term, rank) VALUES ('secure-delete', 1);
CREATE TRIGGER IF NOT EXISTS search_block_inserted AFTER INSERT ON search_block WHEN new.terms IS NOT NULL BEGIN
    INSERT INTO search_term (rowid, terms) VALUES (new.id, new.terms);
END;
CREATE TRIGGER IF NOT EXISTS search_block_cleared AFTER UPDATE OF terms ON search_block WHEN old.terms IS NOT NULL BEGIN
    INSERT INTO search_term (search_term, rowid, terms) VALUES ('delete', old.id, old.terms);
END;
CREATE TRIGGER IF NOT EXISTS search_block_deleted AFTER DELETE ON search_block WHEN old.terms IS NOT NULL BEGIN
    INSERT INTO search_term (search_term, rowid, terms) VALUES ('delete', old.id, old.terms);
END;
CREATE TRIGGER IF NOT EXISTS log_updated AFTER UPDATE ON log WHEN 1 IN (old.kind, new.kind) BEGIN
    UPDATE search_block SET stale = true, postings = NULL, terms = NULL
    WHERE room = old.room AND block = (old.seq - 1) / 64;
END;
CREATE TRIGGER IF NOT EXISTS log_deleted AFTER DELETE ON log BEGIN
    UPDATE search_block SET stale = true, postings = NULL
    WHERE room = old.room AND block = (old.seq - 1) / 64 AND NOT stale;
END;
";

/// The migration step. The default marks the existing blocks. Merging segments is FTS5's largest cost, and merging 16 at
/// a time instead of 4 reduces it. `crisismerge` must stay well above that, because such a merge is not incremental.
pub const OUTDATED: &str = "
ALTER TABLE search_block ADD COLUMN outdated INTEGER NOT NULL DEFAULT 1;
CREATE INDEX search_block_outdated ON search_block (room, block, outdated) WHERE outdated;
INSERT INTO search_term (search_term, rank) VALUES ('automerge', 16);
INSERT INTO search_term (search_term, rank) VALUES ('crisismerge', 64);
";

// The covering index avoids reading one page of `search_block` for each hit.
const MATCHING: &str = "SELECT room, block FROM search_term CROSS JOIN search_block INDEXED BY search_block_id \
                        ON id = search_term.rowid WHERE search_term MATCH ?5";

pub const DIALECT: &Dialect = &Dialect {
    setup: &[],
    with_all: MATCHING,
    with_any: MATCHING,
    without_postings: "search_block INDEXED BY search_block_unindexed",
    outdated: "search_block INDEXED BY search_block_outdated",
    terms: ("", ""),
    positions: "SELECT value FROM json_each(?2)",
    is_in: ("IN (", ")"),
};

impl Connection for SqliteAccounts {
    fn begin_indexing(&mut self, _: RoomId) -> Result<bool, StoreError> {
        self.begin_write().map(|()| true)
    }
}
