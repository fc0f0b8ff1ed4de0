//! The table `log_digest`, which holds the [`DigestRow`]s of both databases.
//!
//! Triggers delete an outdated digest, so they also notice a statement of another program. An append needs none, because
//! a room stores only the digests of positions that it has already used.

use warren_model::digest::DigestRow;
use warren_model::{RoomId, Seq};

use crate::migration::Step;
use crate::sql::{Columns, Corrupt, Statement, Value};

const DESCRIPTION: &str = "add the digests of archives";

/// After the first row of a trim, the condition costs each further one a single lookup.
macro_rules! sqlite_trigger {
    ($name:literal, $event:literal) => {
        concat!(
            concat!("CREATE TRIGGER IF NOT EXISTS ", $name, " AFTER ", $event, " ON log "),
            "WHEN old.kind <= 2 AND EXISTS (SELECT 1 FROM log_digest WHERE room = old.room AND first_seq <= old.seq) BEGIN
                 DELETE FROM log_digest WHERE room = old.room AND first_seq = 0;
                 DELETE FROM log_digest WHERE room = old.room AND last_seq >= old.seq
                 AND first_seq = (SELECT max(first_seq) FROM log_digest WHERE room = old.room AND first_seq <= old.seq);
             END;"
        )
    };
}

pub const SQLITE_STEP: Step = Step::new(
    DESCRIPTION,
    concat!(
        "CREATE TABLE IF NOT EXISTS log_digest (
             room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
             first_seq INTEGER NOT NULL,
             last_seq INTEGER NOT NULL,
             body BLOB NOT NULL,
             PRIMARY KEY (room, first_seq)
         ) WITHOUT ROWID;",
        sqlite_trigger!("log_digest_updated", "UPDATE"),
        sqlite_trigger!("log_digest_deleted", "DELETE"),
    ),
);

pub const POSTGRES_STEP: Step = Step::new(
    DESCRIPTION,
    "CREATE TABLE IF NOT EXISTS log_digest (
         room int8 NOT NULL,
         first_seq int8 NOT NULL,
         last_seq int8 NOT NULL,
         body bytea NOT NULL,
         PRIMARY KEY (room, first_seq)
     );
     DROP FUNCTION IF EXISTS digest_invalidate CASCADE;
     CREATE FUNCTION digest_invalidate() RETURNS trigger LANGUAGE plpgsql AS $$
     DECLARE
         touched record;
     BEGIN
         FOR touched IN SELECT room, min(seq) AS seq,
             (SELECT max(first_seq) FROM log_digest WHERE room = old_rows.room AND first_seq <= old_rows.seq) AS first_seq
             FROM old_rows WHERE kind <= 2 GROUP BY 1, 3 ORDER BY 1, 3
         LOOP
             DELETE FROM log_digest
             WHERE room = touched.room AND first_seq IN (0, touched.first_seq) AND last_seq >= touched.seq;
         END LOOP;
         RETURN NULL;
     END $$;
     CREATE TRIGGER log_digest_updated AFTER UPDATE ON log
         REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION digest_invalidate();
     CREATE TRIGGER log_digest_deleted AFTER DELETE ON log
         REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION digest_invalidate();",
);

pub fn write(room: RoomId, digest: &DigestRow) -> Statement<'_> {
    Statement::new(
        "INSERT INTO log_digest (room, first_seq, last_seq, body) SELECT id, ?2, ?3, ?4 FROM room WHERE id = ?1 \
         ON CONFLICT (room, first_seq) DO UPDATE SET last_seq = excluded.last_seq, body = excluded.body",
        [room.0.into(), digest.first.0.into(), digest.last.0.into(), Value::Bytes(digest.body.as_slice().into())],
    )
}

/// Implements [`crate::Query::Digests`].
pub fn select(room: RoomId, from: Seq, max: usize) -> Statement<'static> {
    Statement::new(
        "SELECT first_seq, last_seq, body FROM log_digest WHERE room = ?1 AND first_seq >= ?2 ORDER BY first_seq LIMIT ?3",
        [room.0.into(), from.0.into(), max.into()],
    )
}

pub fn read(columns: &mut Columns) -> Result<DigestRow, Corrupt> {
    Ok(DigestRow { first: columns.get()?, last: columns.get()?, body: columns.get()? })
}
