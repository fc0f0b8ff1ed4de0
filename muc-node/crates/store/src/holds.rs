//! Determines which log entries the trimmer must retain for a room's peers (see [`warren_model::backlog`]).
//!
//! The result depends only on stored rows, so it also holds for unloaded rooms, after a restart and on another node.

use warren_model::archive_order::ArchiveOrder;
use warren_model::backlog::{BacklogLimits, EARLY_RECORD_PREFIX, Owed};
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{Direction, PeeringRow, PeeringState, RecordRow, RoomId, RoomRows, Seq, UnixMs};

use crate::types::ROW_OVERHEAD_BYTES;
use crate::{LoadLimits, Reader, RoomSummary, RowSize, StoreError};

/// Returns the backlog limits of a peer's domain, or `None` if this site no longer federates with that domain.
pub type BacklogLookup = Box<dyn Fn(&str) -> Option<BacklogLimits> + Send>;

/// The log positions that the first search for an owed message covers. During an outage, it finds one at once.
const FIRST_SCAN_POSITIONS: u64 = 256;

/// The extent of a room's log, as far as the trimmer has counted it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogExtent {
    /// The entries up to this position are deleted.
    pub trimmed: Seq,
    /// The newest position, or `None` while the count is incomplete.
    pub head: Option<Seq>,
    /// The totals of all retained entries, which no peer's backlog can exceed.
    pub total: Owed,
}

/// The entries that one peer needs: those after a log position that are not older than a time.
#[derive(Clone, Copy, Debug)]
struct Hold {
    after: Seq,
    since: UnixMs,
}

/// The entries that all peers of one room need. They are read at most once in each of the trimmer's passes. The peers'
/// acknowledgements only advance, so an outdated value retains too much and never too little.
#[derive(Debug)]
pub(crate) struct Holds {
    peers: Vec<Hold>,
    /// The last position that suspended peerings need. Later entries stay on this site.
    through: Option<Seq>,
    order: ArchiveOrder,
}

impl Holds {
    pub(crate) fn read(
        reader: &mut dyn Reader,
        room: &RoomSummary,
        log: LogExtent,
        lookup: &BacklogLookup,
        now: UnixMs,
    ) -> Result<Self, StoreError> {
        let mut holds = Vec::new();
        let peerings = reader.peerings(room.id)?;
        let rows = if peerings.is_empty() {
            None
        } else {
            reader.load_room(&room.jid, LoadLimits { messages: 0, bytes: 0, keys: 0 })?
        };
        let through = rows.as_ref().and_then(suspended_at);
        let records = rows.map_or_default(|rows| rows.records);
        let before_early = if peerings.len() > 1 { position_before_early_copies(&records) } else { None };
        for peering in peerings.iter().filter(|peering| is_owed_messages(peering)) {
            let Some(limits) = lookup(peering.peer.domain().as_str()) else { continue };
            let acked = peering.tx_acked.min(before_early.unwrap_or(peering.tx_acked)).max(log.trimmed);
            let mut owed = |after: u64, through: u64| reader.owed(room.id, &peering.peer, Seq(after), Seq(through));
            let after = match log.head {
                Some(head) if !has_owed(&mut owed, acked.0, head.0)? => continue,
                Some(head) if exceeds(log.total, limits) => Seq(last_excess(&mut owed, acked.0, head.0, limits)?),
                _ => acked,
            };
            holds.push(Hold { after, since: now.minus(limits.max_age) });
        }
        Ok(Self { peers: holds, through, order: ArchiveOrder::from_records(&records, log.trimmed) })
    }

    /// The joins and leaves that the peers have not acknowledged. They are held even if no message is owed, because a
    /// catch-up also resends some leaves.
    pub(crate) fn for_visits(
        reader: &mut dyn Reader,
        room: RoomId,
        lookup: &BacklogLookup,
        now: UnixMs,
    ) -> Result<Self, StoreError> {
        let hold = |peering: &PeeringRow| {
            let limits = lookup(peering.peer.domain().as_str())?;
            Some(Hold { after: peering.tx_acked, since: now.minus(limits.max_age) })
        };
        let peers =
            reader.peerings(room)?.iter().filter(|peering| is_owed_messages(peering)).filter_map(hold).collect();
        Ok(Self { peers, through: None, order: ArchiveOrder::default() })
    }

    /// The recovered entries that follow `row` in the log, but are older. They must not displace it.
    pub(crate) fn older_after(&self, row: &RowSize) -> Owed {
        self.order.overtaking(row.seq).fold(Owed::default(), |sum, run| Owed {
            messages: sum.messages + run.entries(),
            bytes: sum.bytes + run.bytes + run.entries() * ROW_OVERHEAD_BYTES as u64,
        })
    }

    pub(crate) fn contains(&self, row: &RowSize) -> bool {
        self.through.is_none_or(|through| row.seq <= through)
            && self.peers.iter().any(|hold| row.seq > hold.after && row.at >= hold.since)
    }
}

fn suspended_at(rows: &RoomRows) -> Option<Seq> {
    let record = rows.records.iter().find(|record| *record.key == *RecordRow::SUSPENDED)?;
    let position = Seq(u64::from_be_bytes(record.body.as_slice().try_into().ok()?));
    // The record does not apply to a room that is declared again.
    rows.room.object_uid.is_empty().then_some(position)
}

/// A room relays a message that has overtaken others only after those, so a peer may acknowledge its position and still
/// need it.
fn position_before_early_copies(records: &[RecordRow]) -> Option<Seq> {
    let oldest =
        records.iter().filter_map(|record| record.key.strip_prefix(EARLY_RECORD_PREFIX)?.parse::<u64>().ok()).min();
    oldest.map(|position| Seq(position.saturating_sub(1)))
}

/// A downstream room that has left is owed nothing. An idle upstream room is, because this room's last occupant may
/// have left during an outage.
fn is_owed_messages(peering: &PeeringRow) -> bool {
    peering.direction == Direction::Uplink || peering.state != PeeringState::Idle
}

fn exceeds(owed: Owed, limits: BacklogLimits) -> bool {
    owed.messages > limits.max_messages || owed.bytes > limits.max_bytes
}

/// Whether any message in the positions `after + 1..=head` is owed. None is if only the peer's own users are talking.
fn has_owed<E>(owed: &mut impl FnMut(u64, u64) -> Result<Owed, E>, mut after: u64, head: u64) -> Result<bool, E> {
    let mut step = FIRST_SCAN_POSITIONS;
    while after < head {
        if owed(after, head.min(after + step))?.messages > 0 {
            return Ok(true);
        }
        (after, step) = (after + step, MAX_SCAN_POSITIONS);
    }
    Ok(false)
}

/// The position of the newest owed message that exceeds the limits, or `acked` if the whole backlog fits. The search
/// runs backwards in bounded steps, and halves the step in which the limit is reached.
fn last_excess<E>(
    owed: &mut impl FnMut(u64, u64) -> Result<Owed, E>,
    acked: u64,
    head: u64,
    limits: BacklogLimits,
) -> Result<u64, E> {
    let (mut kept, mut through, mut step) = (Owed::default(), head, MAX_SCAN_POSITIONS);
    while through > acked && step > 0 {
        let after = through.saturating_sub(step).max(acked);
        let part = owed(after, through)?;
        let sum = Owed { messages: kept.messages + part.messages, bytes: kept.bytes + part.bytes };
        if exceeds(sum, limits) {
            step = (through - after) / 2;
        } else {
            (kept, through) = (sum, after);
        }
    }
    Ok(through)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    #[test]
    fn limits_apply_exactly_to_the_owed_messages() {
        // Every third position holds an owed message of 10 bytes.
        let mut owed = |after: u64, through: u64| {
            assert!(through - after <= MAX_SCAN_POSITIONS);
            let messages = through / 3 - after / 3;
            Ok::<_, Infallible>(Owed { messages, bytes: 10 * messages })
        };
        for (max_messages, max_bytes, expected) in
            [(99_990, u64::MAX, 30), (99_989, u64::MAX, 33), (1, u64::MAX, 299_997), (u64::MAX, 25, 299_994)]
        {
            let limits = BacklogLimits { max_messages, max_bytes, ..BacklogLimits::default() };
            assert_eq!(last_excess(&mut owed, 30, 300_001, limits), Ok(expected), "{limits:?}");
        }
        assert_eq!((has_owed(&mut owed, 30, 32), has_owed(&mut owed, 30, 33)), (Ok(false), Ok(true)));
    }
}
