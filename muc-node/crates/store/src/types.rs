//! Arguments and results of store operations, other than the rows in `warren_model`.

use std::collections::HashMap;

use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{Batch, Epoch, Incarnation, Lane, RoomId, Seq, UnixMs};

/// What a node needs in order to write after it has become the sole owner of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ownership {
    /// The ownership epoch, which all further writes carry as their fencing token.
    pub epoch: Epoch,
    /// Identifies the node's sequence of commits. The node must pass it with every commit.
    pub lane: Lane,
    /// The number of the last commit on `lane`, which is 0 for a new lane.
    pub batch: Batch,
}

/// The range of log positions, from `first` to `last` inclusive, that one commit wrote in one room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The room.
    pub room: RoomId,
    /// Lowest position.
    pub first: Seq,
    /// Highest position.
    pub last: Seq,
}

/// Narrows the exclusive bounds of a [`crate::Query::Messages`] to at most [`MAX_SCAN_POSITIONS`] log positions. A
/// backward query keeps the newest positions, and a forward query keeps the oldest.
pub(crate) fn scan_range(after: Seq, before: Seq, back: bool) -> (Seq, Seq) {
    if back {
        (after.max(Seq(before.0.saturating_sub(MAX_SCAN_POSITIONS + 1))), before)
    } else {
        (after, before.min(Seq(after.0.saturating_add(MAX_SCAN_POSITIONS + 1))))
    }
}

/// The estimated size of a log row without its payload: the other columns and the index entry.
pub const ROW_OVERHEAD_BYTES: usize = 200;

/// The size with which a log entry counts against the retention limits.
pub(crate) fn counted_bytes(row: &warren_model::LogRow) -> u64 {
    if row.kind.is_visit() { 0 } else { (row.payload.len() + ROW_OVERHEAD_BYTES) as u64 }
}

/// The outcome of a commit whose response was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolved {
    /// The commit succeeded with this sequence number.
    Done(Batch),
    /// The commit was not applied and never will be.
    NotDone,
    /// The caller no longer owns its rooms: another node process has replaced it, or the store's last commit number is
    /// not the expected one.
    Fenced,
}

/// Returns the id for a new [`Lane`] (one node process's sequence of commits), given the last id that the store
/// assigned. The upper half is a 31-bit counter. The lower half is a 32-bit hash of `incarnation`, the random id of the
/// process.
///
/// A counter alone would repeat after the store loses commits (a failover to a lagging standby, or a restored backup).
/// A new node could then get the same id as a node that is still writing. Neither would fence the other, and the old
/// node's delivery confirmations would be applied to the new node's log entries. A timestamp would require monotonic,
/// synchronised clocks. With the hash, two ids with the same counter value collide with a probability of 2⁻³².
pub(crate) fn lane_after(last: u64, incarnation: Incarnation) -> Lane {
    Lane((((last >> 32) + 1) << 32) | incarnation_hash(incarnation))
}

/// Folds the 128-bit id of a node process into 32 bits, which form the lower half of its [`Lane`] ids.
pub(crate) fn incarnation_hash(incarnation: Incarnation) -> u64 {
    let folded = (0..4).fold(0, |bits, word| bits ^ (incarnation.0 >> (32 * word)));
    u64::from(u32::try_from(folded & u128::from(u32::MAX)).unwrap_or_default())
}

/// Returns an ownership epoch above `old` for the node process `owner`. PostgreSQL has the same formula in `next_epoch!`.
///
/// A message's id encodes its epoch, so a restored store must not repeat one. The Unix time in seconds separates the
/// epochs if the clock is right, and a random step if it is not. The step takes a small share of the remaining range,
/// about 9,000 in 2027, so that millions of restarts do not exhaust it.
pub(crate) fn next_epoch(old: Epoch, now: UnixMs, owner: Incarnation) -> Epoch {
    let lowest = old.0.saturating_add(1).max(u32::try_from(now.0 / 1000).unwrap_or(u32::MAX));
    let random = u32::try_from(owner.0 >> 100).unwrap_or_default();
    Epoch(lowest + random % (((u32::MAX - lowest) >> 18) + 1))
}

/// The log range that one group commit wrote in each room, in the order in which the rooms were first written.
#[derive(Debug, Default)]
pub(crate) struct Spans {
    list: Vec<Span>,
    index_by_room: HashMap<RoomId, usize>,
}

impl Spans {
    /// Extends the room's span to include `seq`.
    pub(crate) fn extend(&mut self, room: RoomId, seq: Seq) {
        let index = *self.index_by_room.entry(room).or_insert(self.list.len());
        match self.list.get_mut(index) {
            Some(span) => {
                span.first = span.first.min(seq);
                span.last = span.last.max(seq);
            }
            None => self.list.push(Span { room, first: seq, last: seq }),
        }
    }

    pub(crate) fn list(&self) -> &[Span] {
        &self.list
    }
}

/// Encodes spans as JSON for the `batch` table: `[[room, first, last], …]`.
pub(crate) fn spans_to_text(spans: &[Span]) -> String {
    let triples: Vec<_> = spans.iter().map(|s| (s.room.0, s.first.0, s.last.0)).collect();
    // Serialising arrays of numbers cannot fail.
    serde_json::to_string(&triples).unwrap_or_default()
}

/// Decodes the output of [`spans_to_text`].
pub(crate) fn spans_from_text(text: &str) -> serde_json::Result<Vec<Span>> {
    let triples: Vec<(u64, u64, u64)> = serde_json::from_str(text)?;
    Ok(triples.into_iter().map(|(r, f, l)| Span { room: RoomId(r), first: Seq(f), last: Seq(l) }).collect())
}
