//! The statements for the messages that rooms owe to their peers (see [`warren_model::backlog`]).

use jid::BareJid;
use warren_model::backlog::{DeletedBacklog, Owed};
use warren_model::{RoomId, Seq};

use super::{Columns, Corrupt, Field, Statement};
use crate::types::ROW_OVERHEAD_BYTES;

pub fn owed(room: RoomId, peer: &BareJid, after: Seq, through: Seq) -> Statement<'_> {
    Statement::new(
        "SELECT count(*), CAST(coalesce(sum(length(payload) + CAST(?5 AS int8)), 0) AS int8) FROM log \
         WHERE room = ?1 AND seq > ?3 AND seq <= ?4 AND kind = 1 AND nick <> '' AND coalesce(ingress, '') <> ?2",
        [room.0.into(), peer.value(), after.0.into(), through.0.into(), ROW_OVERHEAD_BYTES.into()],
    )
}

pub fn read_owed(c: &mut Columns) -> Result<Owed, Corrupt> {
    Ok(Owed { messages: c.get()?, bytes: c.get()? })
}

pub fn deleted(room: RoomId, peer: &BareJid) -> Statement<'_> {
    Statement::new(
        "SELECT gap_messages, gap_first_seq, gap_last_seq, gap_first_at, gap_last_at FROM peering \
         WHERE room = ?1 AND peer = ?2 AND gap_messages > 0",
        [room.0.into(), peer.value()],
    )
}

pub fn read_deleted(c: &mut Columns) -> Result<DeletedBacklog, Corrupt> {
    Ok(DeletedBacklog {
        messages: c.get()?,
        first_seq: c.get()?,
        last_seq: c.get()?,
        first_at: c.get()?,
        last_at: c.get()?,
    })
}

/// Adds the owed messages among the room's oldest `max` log entries up to position `through` to the record of each
/// peering. The deletion of those entries must follow in the same transaction.
pub fn record_deletion(room: RoomId, through: Seq, max: usize) -> Statement<'static> {
    const DELETED: &str = "FROM log WHERE log.room = ?1 AND seq > tx_acked AND seq <= (SELECT max(seq) FROM \
        (SELECT seq FROM log WHERE log.room = ?1 AND seq <= ?2 ORDER BY seq LIMIT ?3) AS oldest) \
        AND kind = 1 AND nick <> '' AND coalesce(ingress, '') <> peer";
    let sql = format!(
        "UPDATE peering SET (gap_messages, gap_first_seq, gap_last_seq, gap_first_at, gap_last_at) = (SELECT \
         count(*) + CASE WHEN gap_last_seq > tx_acked THEN gap_messages ELSE 0 END, \
         CASE WHEN gap_last_seq > tx_acked THEN gap_first_seq ELSE min(seq) END, max(seq), \
         CASE WHEN gap_last_seq > tx_acked THEN gap_first_at ELSE min(eff) END, max(eff) {DELETED}) \
         WHERE room = ?1 AND EXISTS (SELECT 1 {DELETED})"
    );
    Statement::new(sql, [room.0.into(), through.0.into(), max.into()])
}
