//! The search index on PostgreSQL.
//!
//! An advisory lock keeps the indexer from storing the terms of a message that a concurrent commit removes. The triggers
//! take it in shared mode. The indexer holds one lock at a time and never waits for it, so there is no deadlock. The
//! rooms share 256 locks, which bounds the use of the server's lock table.

use warren_model::RoomId;

use super::PostgresAccounts;
use super::session::Call;
use crate::StoreError;
use crate::accounts::Connection as _;
use crate::migration::Step;
use crate::search::{Connection, Dialect};
use crate::sql::read::decode_first;
use crate::sql::{Columns, Statement};

/// The indexer fills the new tables in the background.
///
/// Hashes do not compress. Storing a block's postings out of line keeps a merge from copying them. Joins and leaves
/// expire between messages, so deleting one invalidates only a block that no message would remove.
pub const REBUILD: Step = Step::new(
    "replace the search index",
    "
DROP FUNCTION IF EXISTS search_invalidate, search_entry_updated, search_entries_deleted, search_unmerge CASCADE;
DROP TABLE IF EXISTS search_block, search_page;
CREATE TABLE search_block (
    room int8 NOT NULL,
    block int8 NOT NULL,
    stale bool NOT NULL DEFAULT false,
    merged bool NOT NULL,
    postings bytea,
    PRIMARY KEY (room, block)
) WITH (toast_tuple_target = 128);
CREATE INDEX search_block_stale ON search_block (room, block) WHERE stale;
CREATE INDEX search_block_unmerged ON search_block (room, block) WHERE NOT merged;
CREATE TABLE search_page (room int8 NOT NULL, page int8 NOT NULL, postings bytea NOT NULL, PRIMARY KEY (room, page))
    WITH (toast_tuple_target = 8160);
ALTER TABLE search_block ALTER postings SET STORAGE EXTERNAL, ALTER postings SET STATISTICS 0;
ALTER TABLE search_page ALTER postings SET STORAGE EXTERNAL, ALTER postings SET STATISTICS 0;
CREATE FUNCTION search_invalidate(room_id int8, block_id int8, has_message bool) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(1467118190, (room_id % 256)::int4);
    UPDATE search_block SET stale = true, merged = false, postings = NULL
    WHERE room = room_id AND block = block_id AND NOT stale AND (has_message OR coalesce(length(postings), 0) = 0);
END $$;
CREATE FUNCTION search_entry_updated() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM search_invalidate(old.room, (old.seq - 1) / 64, true);
    RETURN NULL;
END $$;
CREATE FUNCTION search_entries_deleted() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM search_invalidate(room, (seq - 1) / 64, bool_or(kind = 1)) FROM old_rows GROUP BY room, (seq - 1) / 64;
    RETURN NULL;
END $$;
CREATE FUNCTION search_unmerge() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM search_page WHERE room = old.room AND page BETWEEN old.block / 64 * 256 AND old.block / 64 * 256 + 255;
    UPDATE search_block SET merged = false
    WHERE room = old.room AND block BETWEEN old.block / 64 * 64 AND old.block / 64 * 64 + 63 AND length(postings) > 0;
    RETURN NULL;
END $$;
CREATE TRIGGER log_updated AFTER UPDATE OF kind, jid, nick, payload ON log
    FOR EACH ROW WHEN (1 IN (old.kind, new.kind)) EXECUTE FUNCTION search_entry_updated();
CREATE TRIGGER log_deleted AFTER DELETE ON log REFERENCING OLD TABLE AS old_rows
    EXECUTE FUNCTION search_entries_deleted();
CREATE TRIGGER search_block_invalidated AFTER UPDATE OF stale ON search_block
    FOR EACH ROW WHEN (old.merged AND length(old.postings) > 0) EXECUTE FUNCTION search_unmerge();
",
);

const TRY_LOCK: &str = "SELECT pg_try_advisory_xact_lock(1467118190, (?1::int8 % 256)::int4)";

pub const DIALECT: &Dialect = &Dialect {
    // Planning each lookup would cost more than running it.
    setup: &["SET LOCAL plan_cache_mode = force_generic_plan"],
    positions: "SELECT json_array_elements_text(?2::text::json)::int8",
    elements: ("json_array_elements(", "::text::json)"),
    is_in: ("= ANY (ARRAY(", "))"),
};

impl Connection for PostgresAccounts {
    fn begin_indexing(&mut self, room: RoomId) -> Result<bool, StoreError> {
        self.begin(&[Call::plain("BEGIN"), Call::plain("SET LOCAL synchronous_commit = off")])?;
        Ok(decode_first(self.run(Statement::new(TRY_LOCK, [room.0.into()]))?, Columns::get)? == Some(true))
    }
}
