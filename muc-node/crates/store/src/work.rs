//! The work items that make up a group commit.

use jid::BareJid;
use warren_model::files::FileChange;
use warren_model::query::DeletedTimes;
use warren_model::recovery::RecoveryRecord;
use warren_model::{
    Ban, Batch, Epoch, Lane, Object, ObjectName, Path, RoomId, RoomWrite, Routed, Row, Seq, Shard, WriteId,
};

/// Consecutive joins and leaves that expire. One entry of the kind [`warren_model::LogKind::ExpiredVisits`] replaces them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VisitRun {
    /// The first position that the replacement covers.
    pub first: Seq,
    /// The first position that still has an entry. It bounds the work of extending a long run.
    pub stored_from: Seq,
    /// The last position, which the replacement gets.
    pub last: Seq,
}

impl VisitRun {
    pub(crate) fn payload(self) -> Vec<u8> {
        self.first.0.to_be_bytes().into()
    }
}

/// A work item: one atomic part of a group commit.
///
/// | [`Row`] variant | effect | rejected when |
/// | --- | --- | --- |
/// | `Room` | inserts or replaces; `low` never decreases | its id is not the item's room; the address belongs to another room |
/// | `RoomGone` | frees the address and deletes the room; a large archive is left to [`Work::Purge`] | never |
/// | `Tombstone` | inserts or replaces by address | never |
/// | `Occupant`, `Affiliation`, `Peering`, `Record` | inserts or replaces by key | the room is not stored |
/// | `…Gone` | deletes, if present | never |
/// | `Presence` | replaces the bytes, if the session exists | never |
/// | `Vcard` | replaces the bytes, if the room exists | never |
/// | `Log` | appends | the room is not stored; the position is taken or 0 |
/// | `UpsertLog` | inserts or replaces, without requiring delivery | the room is not stored; the position is 0 |
/// | `Delivered` | clears the undelivered position for that domain | never |
/// | `Digest` | inserts or replaces, if the room exists | never |
/// | `File` | see [`FileChange`] | never |
/// | `FmucKey` | inserts, unless present (key: origin, id, digest) | the room is not stored |
///
/// Nodes number the stanzas that they forward to each other. If a forwarded stanza caused an item,
/// [`RoomWrite::routed`] holds its number, and the store saves that number with the room to detect duplicates. The
/// store therefore rejects the item if the room does not exist after the item's rows are applied. An item that destroys
/// the room is exempt: its number is not saved, because a duplicate stanza cannot change a destroyed room.
///
/// Numbers are stored as signed 64-bit integers, so an item with a position, room id or time of 2⁶³ or more is rejected
/// too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// Writes rows of one room.
    Room(RoomWrite),
    /// Deletes the oldest entries of a room's log. Idempotent. The writer does not report its outcome.
    Trim {
        /// The room.
        room: RoomId,
        /// The room's shard.
        shard: Shard,
        /// The shard's ownership epoch, as in [`RoomWrite::epoch`]. Only the shard's owner may trim.
        epoch: Epoch,
        /// The last log position to delete, or 0 for none. The entry with the current subject is retained. Do not pass
        /// a position beyond the end of the log: the room's next entry would be numbered after it, leaving a gap.
        log: Seq,
        /// The log position up to which deduplication records (the ids of messages from other sites) are deleted, or 0
        /// for none.
        keys: Seq,
        /// Replaces [`warren_model::query::Trimmed::newest`], unless `log` is 0.
        newest: DeletedTimes,
    },
    /// Deletes joins and leaves, and never an entry of another kind. Idempotent. The writer does not report its outcome.
    ExpireVisits {
        /// The room.
        room: RoomId,
        /// The room's shard.
        shard: Shard,
        /// The shard's ownership epoch, as in [`RoomWrite::epoch`].
        epoch: Epoch,
        /// The entries to delete.
        runs: Vec<VisitRun>,
    },
    /// Deletes a bounded number of the remaining rows of a destroyed room. It is idempotent and has no effect on a live
    /// room, so the writer need not own the room's shard. The writer does not report its outcome.
    Purge {
        /// The destroyed room.
        room: RoomId,
    },
    /// Records that a remote domain has received all log entries that one node committed, up to commit number `batch`.
    /// The stored number (the watermark) never decreases. The item is ignored if the store no longer has a record of
    /// `lane`. The writer does not report its outcome.
    Watermark {
        /// The sequence of commits that `batch` belongs to. It may be that of a node that has since been fenced.
        lane: Lane,
        /// The route to the remote domain that confirmed delivery.
        path: Path,
        /// The number of the last commit whose delivery is confirmed.
        batch: Batch,
    },
    /// Inserts or replaces a configuration object by name.
    Object {
        /// Identifies this write when its outcome is reported.
        write_id: WriteId,
        /// The object to store.
        object: Box<Object>,
    },
    /// Deletes a configuration object if it exists.
    ObjectGone {
        /// Identifies this write when its outcome is reported.
        write_id: WriteId,
        /// The object to delete.
        name: ObjectName,
    },
    /// Inserts or replaces a recovery, unless the stored one has a higher [`RecoveryRecord::stage`].
    Recovery {
        /// Identifies this write when its outcome is reported.
        write_id: WriteId,
        /// The recovery to store.
        record: Box<RecoveryRecord>,
    },
    /// Inserts or replaces a ban that applies to all rooms.
    ServiceBan {
        /// Identifies this write when its outcome is reported.
        write_id: WriteId,
        /// The ban to store.
        ban: Ban,
    },
    /// Deletes a ban that applies to all rooms, if it exists.
    ServiceBanGone {
        /// Identifies this write when its outcome is reported.
        write_id: WriteId,
        /// The banned user or domain.
        jid: BareJid,
    },
}

impl Work {
    /// Returns the id under which the item's outcome is reported. Trims, purges and watermarks have none.
    pub fn write_id(&self) -> Option<WriteId> {
        match self {
            Self::Room(RoomWrite { write_id, .. })
            | Self::Object { write_id, .. }
            | Self::ObjectGone { write_id, .. }
            | Self::Recovery { write_id, .. }
            | Self::ServiceBan { write_id, .. }
            | Self::ServiceBanGone { write_id, .. } => Some(*write_id),
            Self::Trim { .. } | Self::ExpireVisits { .. } | Self::Purge { .. } | Self::Watermark { .. } => None,
        }
    }

    /// Returns the room of a [`Work::Room`] item.
    pub fn room(&self) -> Option<RoomId> {
        match self {
            Self::Room(RoomWrite { room, .. }) => Some(*room),
            _ => None,
        }
    }

    /// Returns the item's room, its shard, and the ownership epoch under which the writer must own that shard. Returns
    /// `None` if the item requires no ownership.
    pub(crate) fn required_ownership(&self) -> Option<(RoomId, Shard, Epoch)> {
        match self {
            Self::Room(RoomWrite { room, shard, epoch, .. })
            | Self::Trim { room, shard, epoch, .. }
            | Self::ExpireVisits { room, shard, epoch, .. } => Some((*room, *shard, *epoch)),
            _ => None,
        }
    }

    /// Returns the sequence number of the forwarded stanza that caused this write, if any. Nodes number the stanzas
    /// that they forward to each other, and the store saves the last number with the room to detect duplicates. A write
    /// that destroys the room leaves nowhere to save the number, so it returns `None`.
    pub(crate) fn routed_to_store(&self) -> Option<Routed> {
        let Self::Room(RoomWrite { routed, rows, .. }) = self else { return None };
        let last = rows.iter().rev().find(|row| matches!(row, Row::Room(_) | Row::RoomGone));
        routed.filter(|_| last != Some(&Row::RoomGone))
    }

    /// Estimates the item's size in bytes, in memory and in the store.
    pub fn estimated_bytes(&self) -> usize {
        match self {
            Self::Room(RoomWrite { rows, .. }) => 64 + rows.iter().map(estimated_row_bytes).sum::<usize>(),
            Self::ExpireVisits { runs, .. } => 128 * runs.len(),
            Self::Trim { .. }
            | Self::Purge { .. }
            | Self::Watermark { .. }
            | Self::ObjectGone { .. }
            | Self::ServiceBanGone { .. } => 128,
            Self::Object { .. } | Self::Recovery { .. } | Self::ServiceBan { .. } => 1024,
        }
    }

    /// Checks the constraints that do not depend on stored data and are the same for every backend.
    pub fn check(&self) -> Result<(), String> {
        let fits = |what: &str, n: u64| match i64::try_from(n) {
            Ok(_) => Ok(()),
            Err(_) => Err(format!("{what} {n} is out of range")),
        };
        let Self::Room(RoomWrite { room: id, routed, rows, .. }) = self else {
            return match self {
                Self::Watermark { lane, batch, .. } => fits("lane", lane.0).and(fits("batch", batch.0)),
                Self::Trim { room, log, keys, .. } => {
                    fits("room", room.0).and(fits("position", log.0)).and(fits("position", keys.0))
                }
                _ => Ok(()),
            };
        };
        fits("room", id.0)?;
        if let Some(routed) = routed {
            fits("number", routed.n)?;
        }
        for row in rows {
            match row {
                Row::Room(r) => {
                    if r.id != *id {
                        return Err(format!("a row of room {} is in a write for room {id}", r.id));
                    }
                    [r.subject_seq, r.low, r.head].into_iter().try_for_each(|s| fits("position", s.0))?;
                }
                Row::Occupant(o) => fits("position", o.join_seq.0).and(fits("position", o.seq.0))?,
                Row::Peering(p) => fits("position", p.tx_acked.0).and(fits("time", p.since.0))?,
                Row::Log(l) | Row::UpsertLog(l) => {
                    if l.seq == Seq(0) {
                        return Err(format!("room {id}: log positions start at 1"));
                    }
                    fits("position", l.seq.0).and(fits("time", l.at.0)).and(fits("time", l.sent_at.0))?;
                }
                // The digest may use all 64 bits, because it is only compared for equality.
                Row::FmucKey(k) => fits("position", k.seq.0).and(fits("time", k.at.0))?,
                Row::Digest(d) => fits("position", d.first.0).and(fits("position", d.last.0))?,
                Row::Tombstone(t) => fits("time", t.destroyed_at.0)?,
                Row::RoomGone
                | Row::OccupantGone { .. }
                | Row::Presence { .. }
                | Row::Vcard(_)
                | Row::Affiliation(_)
                | Row::AffiliationGone(_)
                | Row::PeeringGone(_)
                | Row::Record(_)
                | Row::RecordGone(_)
                | Row::File(..)
                | Row::Delivered(_) => {}
            }
        }
        Ok(())
    }
}

/// Estimates a row's size in bytes, in memory and in the store.
pub fn estimated_row_bytes(row: &Row) -> usize {
    96 + match row {
        Row::Room(r) => r.config.len() + 128,
        Row::Occupant(o) => o.presence.len() + 96,
        Row::Presence { presence, .. } => presence.len() + 64,
        Row::Log(l) | Row::UpsertLog(l) => l.payload.len() + 96,
        Row::Vcard(vcard) => vcard.len(),
        Row::Digest(d) => d.body.len(),
        Row::Tombstone(t) => t.jid.as_str().len() + 8 * t.other_owners.len() + t.remains.as_ref().map_or(0, Vec::len),
        Row::Record(r) => r.key.len() + r.body.len(),
        Row::File(_, FileChange::Chunk { data, checkpoint, .. }) => data.len() + checkpoint.len(),
        _ => 32,
    }
}
