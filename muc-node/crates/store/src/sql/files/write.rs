//! The statements for a [`FileChange`]. Each carries its own condition, because a group commit reads no results.

use warren_model::RoomId;
use warren_model::files::{FileChange, FileId, FileState, MIN_CHARGED_BYTES};

use crate::sql::{Field, Statement, Value};

/// Serialises the reservations of all nodes. Later statements of the transaction see the current counters.
pub const LOCK_USAGE: &str = "UPDATE file_usage SET bytes = bytes WHERE owner = ''";
/// The start of a query for an owner's counter.
pub const USED_BYTES: &str = "SELECT coalesce(max(bytes), 0) FROM file_usage WHERE file_usage.owner =";

/// Selects the file `?1` if a peer has announced it to the room `?2`.
const ANNOUNCED: &str = "id = ?1 AND room = ?2 AND source IS NOT NULL AND NOT ended";
/// A file without a log entry would never end.
const IS_LOGGED: &str = "EXISTS (SELECT 1 FROM log WHERE log.room = ?2 AND log.seq = ?3)";

pub fn change<'a>(room: RoomId, id: &'a FileId, change: &'a FileChange) -> Vec<Statement<'a>> {
    let statement = |sql: String, rest: &[Value<'a>]| Statement {
        sql: sql.into(),
        params: [id.value(), room.0.into()].into_iter().chain(rest.iter().cloned()).collect(),
    };
    let is_variant = format!("file = ?1 AND variant = ?3 AND EXISTS (SELECT 1 FROM file WHERE {ANNOUNCED})");
    match change {
        FileChange::Attach { uploader, seq } => vec![statement(
            format!(
                "UPDATE file SET room = ?2, seq = ?3 WHERE id = ?1 AND owner = ?4 AND seq IS NULL \
                 AND NOT ended AND {IS_LOGGED}"
            ),
            &[seq.value(), uploader.value()],
        )],
        FileChange::Announce { source, seq } => vec![statement(
            format!(
                "INSERT INTO file (id, room, seq, owner, source, state) SELECT ?1, CAST(?2 AS int8), CAST(?3 AS int8), \
                 ?4, ?5, CAST(?6 AS int2) WHERE {IS_LOGGED} ON CONFLICT DO NOTHING"
            ),
            &[seq.value(), source.domain().as_str().into(), source.value(), FileState::Waiting.value()],
        )],
        FileChange::Supplier(source) => vec![statement(
            "UPDATE file SET source = ?3 WHERE id = ?1 AND room = ?2 AND source IS NULL AND NOT ended".to_owned(),
            &[source.value()],
        )],
        FileChange::Manifest(manifest) => vec![statement(
            format!("UPDATE file SET manifest = ?3 WHERE {ANNOUNCED} AND manifest IS NULL"),
            &[manifest.value()],
        )],
        FileChange::Reserve { variant, size, quota } => {
            // The subtractions cannot overflow, whatever size a peer claims.
            let sql = format!(
                "INSERT INTO file_variant (file, owner, variant, size, charged) \
                 SELECT id, owner, CAST(?3 AS int2), CAST(?4 AS int8), CAST(?5 AS int8) FROM file WHERE {ANNOUNCED} \
                 AND ?5 <= ?6 - ({USED_BYTES} file.owner) AND ?5 <= ?7 - ({USED_BYTES} '') ON CONFLICT DO NOTHING"
            );
            let charged = MIN_CHARGED_BYTES.max(*size);
            let params =
                [variant.value(), (*size).into(), charged.into(), quota.owner_bytes.into(), quota.site_bytes.into()];
            vec![Statement::new(LOCK_USAGE, []), statement(sql, &params)]
        }
        FileChange::Chunk { data, .. } if data.is_empty() => Vec::new(),
        FileChange::Chunk { variant, offset, data, checkpoint } => {
            let fits = format!("{is_variant} AND received = ?4 AND size >= ?5");
            let range = [variant.value(), (*offset).into(), offset.saturating_add(data.len() as u64).into()];
            let with = |last: Value<'a>| [&range[..], &[last]].concat();
            // `Restart` leaves the old chunks to be replaced here, so that no commit has to delete a whole file.
            let delete = format!(
                "DELETE FROM file_chunk WHERE file = ?1 AND variant = ?3 AND start >= ?4 AND start < ?5 \
                 AND EXISTS (SELECT 1 FROM file_variant WHERE {fits})"
            );
            let insert = format!(
                "INSERT INTO file_chunk (file, variant, start, data) \
                 SELECT file, variant, received, ?6 FROM file_variant WHERE {fits}"
            );
            let advance = format!("UPDATE file_variant SET received = ?5, checkpoint = ?6 WHERE {fits}");
            vec![
                statement(delete, &range),
                statement(insert, &with(data.value())),
                statement(advance, &with(checkpoint.value())),
            ]
        }
        FileChange::Restart(variant) => vec![statement(
            format!("UPDATE file_variant SET received = 0, checkpoint = NULL WHERE {is_variant}"),
            &[variant.value()],
        )],
        FileChange::State(state) => {
            vec![statement(format!("UPDATE file SET state = ?3 WHERE {ANNOUNCED}"), &[state.value()])]
        }
    }
}
