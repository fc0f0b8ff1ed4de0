//! The search index on SQLite.

use warren_model::RoomId;

use super::SqliteAccounts;
use crate::StoreError;
use crate::accounts::Connection as _;
use crate::migration::Step;
use crate::search::{Connection, Dialect};

/// The indexer fills the new tables in the background.
///
/// Joins and leaves expire between messages, so deleting one invalidates only a block that no message would remove.
pub const REBUILD: Step = Step::new(
    "replace the search index",
    "
DROP TRIGGER IF EXISTS log_updated;
DROP TRIGGER IF EXISTS log_deleted;
DROP TABLE IF EXISTS search_block;
DROP TABLE IF EXISTS search_term;
DROP TABLE IF EXISTS search_page;
CREATE TABLE search_block (
    room INTEGER NOT NULL,
    block INTEGER NOT NULL,
    stale INTEGER NOT NULL DEFAULT false,
    merged INTEGER NOT NULL,
    postings BLOB,
    PRIMARY KEY (room, block)
);
CREATE INDEX search_block_stale ON search_block (room, block, stale) WHERE stale;
CREATE INDEX search_block_unmerged ON search_block (room, block) WHERE NOT merged;
CREATE TABLE search_page (
    room INTEGER NOT NULL,
    page INTEGER NOT NULL,
    postings BLOB NOT NULL,
    PRIMARY KEY (room, page)
);
CREATE TRIGGER log_updated AFTER UPDATE OF kind, jid, nick, payload ON log WHEN 1 IN (old.kind, new.kind) BEGIN
    UPDATE search_block SET stale = true, merged = false, postings = NULL
    WHERE room = old.room AND block = (old.seq - 1) / 64 AND NOT stale;
END;
CREATE TRIGGER log_deleted AFTER DELETE ON log BEGIN
    UPDATE search_block SET stale = true, merged = false, postings = NULL
    WHERE room = old.room AND block = (old.seq - 1) / 64 AND NOT stale
    AND (old.kind = 1 OR coalesce(length(postings), 0) = 0);
END;
CREATE TRIGGER search_block_invalidated AFTER UPDATE OF stale ON search_block
WHEN old.merged AND length(old.postings) > 0 BEGIN
    DELETE FROM search_page WHERE room = old.room AND page BETWEEN old.block / 64 * 256 AND old.block / 64 * 256 + 255;
    UPDATE search_block SET merged = false
    WHERE room = old.room AND block BETWEEN old.block / 64 * 64 AND old.block / 64 * 64 + 63 AND length(postings) > 0;
END;
",
);

pub const DIALECT: &Dialect = &Dialect {
    setup: &[],
    positions: "SELECT value FROM json_each(?2)",
    elements: ("json_each(", ")"),
    is_in: ("IN (", ")"),
};

impl Connection for SqliteAccounts {
    fn begin_indexing(&mut self, _: RoomId) -> Result<bool, StoreError> {
        self.begin_write().map(|()| true)
    }
}
