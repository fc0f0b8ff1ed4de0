//! The search index on PostgreSQL.
//!
//! An advisory lock keeps the indexer from storing the terms of a message that a concurrent commit removes. The trigger
//! takes it in shared mode. The indexer holds one lock at a time and never waits for it, so there is no deadlock. The
//! rooms share 256 locks, which bounds the use of the server's lock table.

use warren_model::RoomId;

use super::PostgresAccounts;
use super::session::Call;
use crate::StoreError;
use crate::accounts::Connection as _;
use crate::search::{Connection, Dialect};
use crate::sql::read::decode_first;
use crate::sql::{Columns, Statement};

/// The migration step. `fastupdate` is off, because every lookup would scan the pending list. Hashes do not compress,
/// and storing them out of line keeps the heap small.
pub const TABLES: &str = "
CREATE TABLE IF NOT EXISTS search_block (
    room int8 NOT NULL,
    block int8 NOT NULL,
    stale bool NOT NULL,
    postings bytea,
    terms int4[],
    PRIMARY KEY (room, block)
) WITH (toast_tuple_target = 128);
ALTER TABLE search_block ALTER postings SET STORAGE EXTERNAL, ALTER terms SET STORAGE EXTERNAL,
    ALTER postings SET STATISTICS 0, ALTER terms SET STATISTICS 0;
CREATE INDEX IF NOT EXISTS search_block_stale ON search_block (room, block) WHERE stale;
CREATE INDEX IF NOT EXISTS search_block_unindexed ON search_block (room, block) WHERE postings IS NULL;
CREATE INDEX IF NOT EXISTS search_term ON search_block USING gin (terms) WITH (fastupdate = off);
DROP FUNCTION IF EXISTS search_invalidate CASCADE;
CREATE FUNCTION search_invalidate() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    touched record;
BEGIN
    FOR touched IN SELECT DISTINCT room, (seq - 1) / 64 AS block FROM old_rows ORDER BY 1, 2 LOOP
        PERFORM pg_advisory_xact_lock_shared(1467118190, (touched.room % 256)::int4);
        UPDATE search_block SET stale = true, postings = NULL, terms = NULL
        WHERE room = touched.room AND block = touched.block AND NOT stale;
    END LOOP;
    RETURN NULL;
END $$;
CREATE TRIGGER log_updated AFTER UPDATE ON log REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION search_invalidate();
CREATE TRIGGER log_deleted AFTER DELETE ON log REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION search_invalidate();
";

/// The migration step.
pub const OUTDATED: &str = "
ALTER TABLE search_block ADD COLUMN IF NOT EXISTS outdated bool NOT NULL DEFAULT true;
CREATE INDEX IF NOT EXISTS search_block_outdated ON search_block (room, block) WHERE outdated;
";

const TRY_LOCK: &str = "SELECT pg_try_advisory_xact_lock(1467118190, (?1::int8 % 256)::int4)";

pub const DIALECT: &Dialect = &Dialect {
    // GIN supports only bitmap scans, which the session disables. Planning each lookup would cost more than running it.
    setup: &[
        "SELECT set_config('enable_bitmapscan', 'on', true), set_config('plan_cache_mode', 'force_generic_plan', true)",
    ],
    with_all: "SELECT room, block FROM search_block WHERE terms @> string_to_array(?5, ' ')::int4[]",
    with_any: "SELECT room, block FROM search_block WHERE terms && string_to_array(?5, ' OR ')::int4[]",
    without_postings: "search_block",
    outdated: "search_block",
    terms: ("string_to_array(", ", ' ')::int4[]"),
    positions: "SELECT json_array_elements_text(?2::text::json)::int8",
    is_in: ("= ANY (ARRAY(", "))"),
};

impl Connection for PostgresAccounts {
    fn begin_indexing(&mut self, room: RoomId) -> Result<bool, StoreError> {
        self.begin(&[Call::plain("BEGIN"), Call::plain("SET LOCAL synchronous_commit = off")])?;
        Ok(decode_first(self.run(Statement::new(TRY_LOCK, [room.0.into()]))?, Columns::get)? == Some(true))
    }
}
