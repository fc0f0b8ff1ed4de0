//! The index of amendments on SQLite (see [`crate::amendments`]).

use warren_model::LogRow;

use crate::amendments::Backfill;
use crate::migration::{Conversion, Step};
use crate::sql::tables::{Table, names};
use crate::sql::{Statement, Value};

pub const STEP: Step = Step {
    conversion: Some(|| {
        Conversion::Amendments(Backfill { dialect: super::search::DIALECT, page, finish: &[INDEX], cursor: Some(0) })
    }),
    ..Step::new("index corrections, reactions and removals", TABLE)
};

const TABLE: &str = "
DROP TABLE IF EXISTS log_amendment;
CREATE TABLE log_amendment (
    room INTEGER NOT NULL,
    seq INTEGER NOT NULL,
    amends INTEGER NOT NULL,
    bytes INTEGER NOT NULL,
    PRIMARY KEY (room, seq)
) WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS amendment_updated AFTER UPDATE ON log WHEN old.kind = 1 BEGIN
    DELETE FROM log_amendment WHERE room = old.room AND seq = old.seq;
END;
CREATE TRIGGER IF NOT EXISTS amendment_deleted AFTER DELETE ON log WHEN old.kind = 1 BEGIN
    DELETE FROM log_amendment WHERE room = old.room AND seq = old.seq;
END;
";
const INDEX: &str = "CREATE INDEX log_amends ON log_amendment (room, amends, seq, bytes)";

fn page(after: i64) -> Statement<'static> {
    let sql = format!(
        "SELECT rowid, room, {} FROM log WHERE rowid > ?1 AND kind = 1 AND (instr(payload, CAST('<reactions' AS BLOB)) \
         OR instr(payload, CAST('<replace' AS BLOB)) OR instr(payload, CAST('retract' AS BLOB))) ORDER BY rowid LIMIT 256",
        names(LogRow::COLUMNS),
    );
    Statement::new(sql, [Value::Int(after)])
}
