//! Deletes a room in bounded portions.
//!
//! A room can have millions of rows, and a transaction that deleted them all would time out and stall every other
//! room. So the destroying transaction only moves the room to [`DESTROYED_DOMAIN`], which frees its address, and
//! deletes one portion. That is enough for most rooms. The [`crate::Purger`] deletes the remaining portions.
//!
//! The room's row under that placeholder domain is the only record of the pending deletion. It is stored by the
//! destroying transaction, so the purge resumes after a crash. The remaining rows are keyed by the random room id and
//! not by the address, so a new room at the same address never sees them.

use warren_model::RoomId;

use super::Statement;

/// The placeholder domain to which a destroyed room is moved until all its rows are deleted. `.invalid` is reserved by
/// RFC 2606, so no real service has this domain.
pub const DESTROYED_DOMAIN: &str = "destroyed.invalid";

/// Maximum number of log entries that one transaction deletes from a destroyed room. The same limit applies to the
/// room's deduplication records (the ids of messages from other sites).
pub const PURGE_ROWS: usize = 500;

/// The tables from which one statement can delete all of a room's rows. A room has few rows in them, because it has a
/// limited number of occupants, affiliations and peers, and one digest covers thousands of log entries.
const BOUNDED_TABLES: [&str; 8] =
    ["occupant", "affiliation", "peering", "room_record", "routed", "undelivered", "legacy_room", "log_digest"];
/// Tables that grow with the archive. Both have an index on `(room, seq)`.
const ARCHIVE_TABLES: [&str; 2] = ["log", "fmuc_key"];

/// Returns the statements that destroy a room. They free its address, erase its settings and run the first [`purge`].
pub fn destroy(room: RoomId) -> Vec<Statement<'static>> {
    let detach = Statement::new(
        "UPDATE room SET domain = ?2, localpart = CAST(id AS text), object_uid = '', config = ?3, vcard = ?3, \
         subject_seq = 0 WHERE id = ?1",
        [room.0.into(), DESTROYED_DOMAIN.into(), super::Value::Bytes(Vec::new().into())],
    );
    std::iter::once(detach).chain(purge(room)).collect()
}

/// Returns the statements that delete up to [`PURGE_ROWS`] rows of a destroyed room from each archive table. Once none
/// remain, they delete the room's own row too. They do nothing to a live room.
pub fn purge(room: RoomId) -> Vec<Statement<'static>> {
    let destroyed =
        format!("room = ?1 AND EXISTS (SELECT 1 FROM room WHERE id = ?1 AND domain = '{DESTROYED_DOMAIN}')");
    let bounded = BOUNDED_TABLES.map(|table| format!("DELETE FROM {table} WHERE {destroyed}"));
    let archive = ARCHIVE_TABLES.map(|table| {
        format!(
            "DELETE FROM {table} WHERE {destroyed} AND seq <= (SELECT max(seq) FROM \
             (SELECT seq FROM {table} WHERE room = ?1 ORDER BY seq LIMIT {PURGE_ROWS}) AS portion)"
        )
    });
    // `min` rather than EXISTS: PostgreSQL answers the latter with a table scan if the room fills most of the table.
    let last = format!(
        "DELETE FROM room WHERE id = ?1 AND domain = '{DESTROYED_DOMAIN}' \
         AND (SELECT min(seq) FROM log WHERE room = ?1) IS NULL AND (SELECT min(seq) FROM fmuc_key WHERE room = ?1) IS NULL"
    );
    bounded.into_iter().chain(archive).chain([last]).map(|sql| Statement::new(sql, [room.0.into()])).collect()
}
