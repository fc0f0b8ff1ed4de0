//! Writes that are rare enough to use one statement each, instead of being merged into bulk statements.

use crate::{DESTROYED_DOMAIN, VisitRun};
use jid::BareJid;
use warren_model::query::DeletedTimes;
use warren_model::{Object, ObjectName, RecordRow, RoomId, RoomRow, Seq, Shard};

use super::{Field, Statement, Value, backlog};

/// Maximum number of log entries that one retention trim deletes. A trim normally covers far fewer. But each trim
/// starts at the beginning of the log, so it also covers the entries that failed trims left behind. Without this limit,
/// such a trim could time out, and each retry would be larger still. Later trims delete the rest.
const MAX_TRIMMED_ROWS: usize = 10_000;

/// Returns the room's localpart, which is empty for a room at the bare domain.
pub fn localpart(room: &BareJid) -> &str {
    room.node().map_or("", |node| node.as_str())
}

/// Upserts a room, and fails if another room has its address. SQLite's `REPLACE` is not used, because it would delete
/// the rows that refer to the room.
pub fn room(shard: Shard, room: &RoomRow) -> Statement<'_> {
    Statement::new(
        "INSERT INTO room (id, shard, domain, localpart, birth, secret, object_uid, generation, config, \
         subject_seq, low, head) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12) \
         ON CONFLICT (id) DO UPDATE SET shard = excluded.shard, domain = excluded.domain, \
         localpart = excluded.localpart, birth = excluded.birth, secret = excluded.secret, \
         object_uid = excluded.object_uid, generation = excluded.generation, config = excluded.config, \
         subject_seq = excluded.subject_seq, head = excluded.head, \
         low = CASE WHEN excluded.low > room.low THEN excluded.low ELSE room.low END",
        [
            room.id.value(),
            Value::Int(shard.0.into()),
            room.jid.domain().as_str().into(),
            localpart(&room.jid).into(),
            room.instance.value(),
            room.secret.value(),
            room.object_uid.value(),
            room.generation.value(),
            room.config.value(),
            room.subject_seq.value(),
            room.low.value(),
            room.head.value(),
        ],
    )
}

pub fn vcard(room: RoomId, vcard: &[u8]) -> Statement<'_> {
    Statement::new("UPDATE room SET vcard = ?2 WHERE id = ?1", [room.0.into(), Value::Bytes(vcard.into())])
}

/// Deletes a room's log entries up to position `log`, except for the current subject. Also deletes the room's
/// deduplication records (the ids of messages from other sites) up to position `keys`.
pub fn trim(room: RoomId, log: Seq, keys: Seq, newest: DeletedTimes) -> Vec<Statement<'static>> {
    let mut statements = Vec::new();
    if log > Seq(0) {
        statements.push(backlog::record_deletion(room, log, MAX_TRIMMED_ROWS));
        statements.push(Statement::new(
            "DELETE FROM log WHERE room = ?1 AND seq <> (SELECT subject_seq FROM room WHERE id = ?1) AND seq <= (SELECT \
             max(seq) FROM (SELECT seq FROM log WHERE room = ?1 AND seq <= ?2 ORDER BY seq LIMIT ?3) AS oldest)",
            [room.0.into(), log.0.into(), MAX_TRIMMED_ROWS.into()],
        ));
        // Raise `head`, the last assigned log position. If the log becomes empty, nothing else records that position.
        statements.push(Statement::new(
            "UPDATE room SET head = CASE WHEN head < ?2 THEN ?2 ELSE head END, \
             low = CASE WHEN low < ?3 THEN ?3 ELSE low END WHERE id = ?1",
            [room.0.into(), log.0.into(), log.next().0.into()],
        ));
        statements.push(Statement::new(
            "INSERT INTO room_record (room, key, body) SELECT id, ?2, ?3 FROM room WHERE id = ?1 AND domain <> ?4 \
             ON CONFLICT (room, key) DO UPDATE SET body = excluded.body",
            [room.0.into(), RecordRow::TRIMMED.into(), Value::Bytes(newest.encode().into()), DESTROYED_DOMAIN.into()],
        ));
    }
    if keys > Seq(0) {
        let sql = "DELETE FROM fmuc_key WHERE room = ?1 AND seq <= ?2";
        statements.push(Statement::new(sql, [room.0.into(), keys.0.into()]));
    }
    statements
}

/// See [`crate::Work::ExpireVisits`].
pub fn expire_visits(room: RoomId, runs: &[VisitRun]) -> Vec<Statement<'static>> {
    let statements = runs.iter().flat_map(|run| {
        [
            Statement::new(
                "DELETE FROM log WHERE room = ?1 AND seq >= ?2 AND seq < ?3 AND kind IN (3, 4, 9)",
                [room.0.into(), run.stored_from.0.into(), run.last.0.into()],
            ),
            Statement::new(
                "UPDATE log SET kind = 9, jid = NULL, nick = '', ingress = NULL, id = NULL, payload = ?3 \
                 WHERE room = ?1 AND seq = ?2 AND kind IN (3, 4, 9)",
                [room.0.into(), run.last.0.into(), Value::Bytes(run.payload().into())],
            ),
        ]
    });
    statements.collect()
}

pub(super) fn object_key(name: &ObjectName) -> [Value<'_>; 3] {
    [name.kind.value(), name.namespace.value(), name.name.value()]
}

pub fn object(object: &Object) -> Result<Statement<'_>, String> {
    let body = serde_json::to_string(&object.body).map_err(|error| format!("{}: {error}", object.name))?;
    let [kind, namespace, name] = object_key(&object.name);
    let Object { uid, generation, digest, .. } = object;
    Ok(Statement::new(
        "INSERT INTO object (kind, namespace, name, uid, generation, digest, body) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7) \
         ON CONFLICT (kind, namespace, name) DO UPDATE SET uid = excluded.uid, generation = excluded.generation, \
         digest = excluded.digest, body = excluded.body",
        [kind, namespace, name, uid.value(), generation.value(), digest.value(), Value::Text(body.into())],
    ))
}

pub fn delete_object(name: &ObjectName) -> Statement<'_> {
    Statement::new("DELETE FROM object WHERE kind = ?1 AND namespace = ?2 AND name = ?3", object_key(name))
}
