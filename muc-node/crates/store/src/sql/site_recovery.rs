//! SQL for the recovery of a site from its peers.

use warren_model::recovery::RecoveryRecord;

use super::{Columns, Corrupt, Statement, Value};

/// The migration step, for both databases.
pub const TABLE: &str =
    "CREATE TABLE IF NOT EXISTS recovery (id text PRIMARY KEY, stage int8 NOT NULL, body text NOT NULL)";

pub fn write(record: &RecoveryRecord) -> Statement<'_> {
    // Serialising plain data with string keys cannot fail.
    let body = serde_json::to_string(record).unwrap_or_default();
    Statement::new(
        "INSERT INTO recovery (id, stage, body) VALUES (?1, ?2, ?3) \
         ON CONFLICT (id) DO UPDATE SET stage = excluded.stage, body = excluded.body \
         WHERE recovery.stage <= excluded.stage",
        [(&*record.request.id).into(), record.stage().into(), Value::Text(body.into())],
    )
}

pub fn select() -> Statement<'static> {
    Statement::new("SELECT body FROM recovery", [])
}

pub fn read(c: &mut Columns) -> Result<RecoveryRecord, Corrupt> {
    serde_json::from_str(&c.get::<String>()?).map_err(|error| Corrupt(format!("a recovery: {error}")))
}

/// See [`crate::Query::SharedRooms`].
pub fn shared_rooms<'a>(domain: &'a str, sites: &[Box<str>; 2], after: &'a str, max: usize) -> Statement<'a> {
    let [first, second] = sites.each_ref().map(|site| Value::Text(format!("%@{site}").into()));
    Statement::new(
        "SELECT domain, localpart FROM room WHERE domain = ?1 AND localpart > ?2 \
         AND (EXISTS (SELECT 1 FROM peering WHERE peering.room = room.id AND (peer LIKE ?3 OR peer LIKE ?4)) \
         OR EXISTS (SELECT 1 FROM room_record WHERE room_record.room = room.id \
         AND (room_record.key LIKE ?3 OR room_record.key LIKE ?4 OR room_record.key LIKE 'shares %' \
         OR room_record.key LIKE 'conversation %'))) \
         ORDER BY localpart LIMIT ?5",
        [domain.into(), after.into(), first, second, max.into()],
    )
}
