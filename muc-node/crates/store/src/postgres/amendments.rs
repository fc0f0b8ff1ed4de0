//! The index of amendments on PostgreSQL (see [`crate::amendments`]).

use crate::amendments::Backfill;
use crate::migration::{Conversion, Step};
use crate::sql::Statement;
use crate::sql::read::plain;

pub const STEP: Step = Step {
    conversion: Some(|| {
        Conversion::Amendments(Backfill { dialect: super::search::DIALECT, page, finish: FINISH, cursor: Some(0) })
    }),
    ..Step::new("index corrections, reactions and removals", TABLE)
};

// The two indexes begin with different columns, so that the planner tells them apart without statistics.
const TABLE: &str = "
DROP FUNCTION IF EXISTS amendment_forget CASCADE;
DROP TABLE IF EXISTS log_amendment;
CREATE TABLE log_amendment (room int8 NOT NULL, seq int8 NOT NULL, amends int8 NOT NULL, bytes int8 NOT NULL);
CREATE FUNCTION amendment_forget() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    touched record;
BEGIN
    FOR touched IN SELECT room, array_agg(seq) AS positions FROM old_rows WHERE kind = 1 GROUP BY room LOOP
        DELETE FROM log_amendment WHERE seq = ANY (touched.positions) AND room = touched.room;
    END LOOP;
    RETURN NULL;
END $$;
CREATE TRIGGER amendment_updated AFTER UPDATE ON log REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION amendment_forget();
CREATE TRIGGER amendment_deleted AFTER DELETE ON log REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION amendment_forget();
DECLARE amendments NO SCROLL CURSOR FOR SELECT 0::int8, room, seq, epoch, kind, at, eff, jid, nick, ingress, id, payload
FROM log WHERE kind = 1 AND (position('<reactions'::bytea IN payload) > 0
    OR position('<replace'::bytea IN payload) > 0 OR position('retract'::bytea IN payload) > 0);
";
const FINISH: &[&str] = &[
    "CLOSE amendments",
    "ALTER TABLE log_amendment ADD PRIMARY KEY (seq, room)",
    "CREATE INDEX log_amends ON log_amendment (room, amends, seq) INCLUDE (bytes)",
];

/// The server keeps the position.
fn page(_: i64) -> Statement<'static> {
    plain("FETCH 256 FROM amendments")
}
