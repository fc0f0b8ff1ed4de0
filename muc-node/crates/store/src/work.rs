//! What a group commit consists of.

use warren_model::{Batch, Epoch, Lane, Object, ObjectName, Path, RoomId, RoomWrite, Routed, Row, Seq, Shard, WriteId};

/// One indivisible piece of a group commit.
///
/// | row | effect | rejected when |
/// | --- | --- | --- |
/// | `Room` | inserts or replaces; `low` never falls | its id is not the work's room; the address belongs to another room |
/// | `RoomGone` | frees the address and deletes the room; a large archive is left to [`Work::Purge`] | never |
/// | `Tombstone` | inserts or replaces by address, and prunes the shard's tombstones | never |
/// | `Occupant`, `Affiliation`, `Peering` | inserts or replaces by key | the room is not stored |
/// | `…Gone` | deletes, if it is there | never |
/// | `Presence` | replaces the bytes, if the session is there | never |
/// | `Vcard` | replaces the bytes, if the room is there | never |
/// | `Log` | appends | the room is not stored; the position is taken or 0 |
/// | `Past` | inserts or replaces, and is owed to nobody | the room is not stored; the position is 0 |
/// | `Delivered` | forgets what was undelivered to that domain | never |
/// | `FmucKey` | inserts, unless it is there (key: origin, id, digest) | the room is not stored |
///
/// A room's number of a source is kept with the room: a work with `routed` is rejected when the room is not stored
/// after its rows, unless one of them has removed it; then there is nothing left that a repeat could change.
///
/// Numbers are kept as signed 64-bit integers, so a work with a position, room id or time of 2⁶³ or more is
/// rejected too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// Rows of one room.
    Room(RoomWrite),
    /// Deletes the old end of a room's log. What is not there any more is no mistake. No completion.
    Trim {
        /// The room.
        room: RoomId,
        /// Where it lives.
        shard: Shard,
        /// As of [`RoomWrite`]: only the owner of the shard trims.
        epoch: Epoch,
        /// Log rows up to here go, except that of the subject; it is a position that was given out, so that the room's
        /// `head` rises to it and `low` to the one behind it. 0: none.
        log: Seq,
        /// Foreign ids that were stored up to here go; 0: none.
        keys: Seq,
    },
    /// Deletes one portion of the rows of a destroyed room. Idempotent, and without effect on a live room, so it needs no
    /// shard ownership. No completion.
    Purge {
        /// The destroyed room.
        room: RoomId,
    },
    /// A path has everything of a lane up to a batch. Never falls; nothing happens if the lane is gone.
    /// No completion.
    Watermark {
        /// Lane of the batch, often one that is closed.
        lane: Lane,
        /// Who has it.
        path: Path,
        /// Up to here.
        batch: Batch,
    },
    /// Inserts or replaces a declared object (key: its name).
    Object {
        /// Named in the completion.
        write_id: WriteId,
        /// What is declared.
        object: Box<Object>,
    },
    /// Removes a declared object, if it is there.
    ObjectGone {
        /// Named in the completion.
        write_id: WriteId,
        /// Which one.
        name: ObjectName,
    },
}

impl Work {
    /// The id that its completion names; trims and watermarks have none.
    pub fn write_id(&self) -> Option<WriteId> {
        match self {
            Self::Room(RoomWrite { write_id, .. })
            | Self::Object { write_id, .. }
            | Self::ObjectGone { write_id, .. } => Some(*write_id),
            Self::Trim { .. } | Self::Purge { .. } | Self::Watermark { .. } => None,
        }
    }

    /// The room that it changes.
    pub fn room(&self) -> Option<RoomId> {
        match self {
            Self::Room(RoomWrite { room, .. }) => Some(*room),
            _ => None,
        }
    }

    /// The shard that must be the writer's, and since when.
    pub(crate) fn owned(&self) -> Option<(RoomId, Shard, Epoch)> {
        match self {
            Self::Room(RoomWrite { room, shard, epoch, .. }) | Self::Trim { room, shard, epoch, .. } => {
                Some((*room, *shard, *epoch))
            }
            _ => None,
        }
    }

    /// The number that is kept with the room once the rows are written; none if they end with its removal.
    pub(crate) fn kept(&self) -> Option<Routed> {
        let Self::Room(RoomWrite { routed, rows, .. }) = self else { return None };
        let last = rows.iter().rev().find(|row| matches!(row, Row::Room(_) | Row::RoomGone));
        routed.filter(|_| last != Some(&Row::RoomGone))
    }

    /// Roughly how many bytes it takes in memory and in the store.
    pub fn weight(&self) -> usize {
        match self {
            Self::Room(RoomWrite { rows, .. }) => 64 + rows.iter().map(row_weight).sum::<usize>(),
            Self::Trim { .. } | Self::Purge { .. } | Self::Watermark { .. } | Self::ObjectGone { .. } => 128,
            Self::Object { .. } => 1024,
        }
    }

    /// The rules that need no look into the store: the same for every backend. The error says what is wrong.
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
                        return Err(format!("a row of room {} among those of room {id}", r.id));
                    }
                    [r.subject_seq, r.low, r.head].into_iter().try_for_each(|s| fits("position", s.0))?;
                }
                Row::Occupant(o) => fits("position", o.join_seq.0).and(fits("position", o.seq.0))?,
                Row::Peering(p) => fits("position", p.tx_acked.0).and(fits("time", p.since.0))?,
                Row::Log(l) | Row::Past(l) => {
                    if l.seq == Seq(0) {
                        return Err(format!("room {id}: log position 0 means \"before everything\""));
                    }
                    fits("position", l.seq.0).and(fits("time", l.at.0)).and(fits("time", l.sent_at.0))?;
                }
                // The digest may use all 64 bits: it is only compared.
                Row::FmucKey(k) => fits("position", k.seq.0).and(fits("time", k.at.0))?,
                Row::Tombstone(t) => fits("time", t.destroyed_at.0)?,
                Row::RoomGone
                | Row::OccupantGone { .. }
                | Row::Presence { .. }
                | Row::Vcard(_)
                | Row::Affiliation(_)
                | Row::AffiliationGone(_)
                | Row::PeeringGone(_)
                | Row::Delivered(_) => {}
            }
        }
        Ok(())
    }
}

fn row_weight(row: &Row) -> usize {
    96 + match row {
        Row::Room(r) => r.config.len() + 128,
        Row::Occupant(o) => o.presence.len() + 96,
        Row::Presence { presence, .. } => presence.len() + 64,
        Row::Log(l) | Row::Past(l) => l.payload.len() + 96,
        Row::Vcard(vcard) => vcard.len(),
        _ => 32,
    }
}
