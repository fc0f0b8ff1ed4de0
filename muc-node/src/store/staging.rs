//! Writes an imported or restored room atomically.
//!
//! The room is built in several transactions under an unreachable address. The last transaction moves it to its real address.

use anyhow::Context;
use jid::BareJid;
use warren_model::files::FileChange;
use warren_model::{LogRow, RoomConfig, RoomId, RoomInstance, RoomRow, Row, Secret, Seq, UnixMs};
use warren_room::store_tools;

use super::offline::{Offline, Target};
use super::queries::rooms;
use crate::{clock, entropy};

/// The domain under which a room is stored while it is being imported or restored. RFC 2606 reserves `.invalid`, so no
/// stanza can reach such a room.
pub const STAGING_DOMAIN: &str = "import.invalid";
const MAX_TRANSACTION_ROWS: usize = 1000;
const MAX_TRANSACTION_BYTES: usize = 4 << 20;

/// Deletes the partly written rooms that an interrupted import or restore left behind.
pub fn remove_abandoned(store: &mut Target) -> anyhow::Result<()> {
    for room in rooms(store.reader(), STAGING_DOMAIN)? {
        store.write(room.id, &room.jid, vec![Row::RoomGone])?;
    }
    Ok(())
}

/// A room that stays invisible until [`StagedRoom::commit`].
pub struct StagedRoom<'a> {
    store: &'a mut Offline,
    /// The final address.
    jid: BareJid,
    room: RoomRow,
    /// The time of the last appended room log entry. Archive queries require that these times never decrease.
    last_at: UnixMs,
    pending: Vec<Row>,
    pending_bytes: usize,
}

impl<'a> StagedRoom<'a> {
    /// Creates an empty room that will have the address `jid`.
    pub fn begin(store: &'a mut Offline, jid: &BareJid, config: &RoomConfig) -> anyhow::Result<Self> {
        let instance = RoomInstance(u128::from_be_bytes(entropy::bytes()?));
        let room = RoomRow {
            id: instance.room_id(),
            jid: BareJid::new(&format!("{instance}@{STAGING_DOMAIN}")).context("invalid staging address")?,
            instance,
            secret: Secret(entropy::bytes()?),
            object_uid: String::new(),
            generation: 0,
            config: store_tools::config_to_store(config),
            subject_seq: Seq(0),
            low: Seq(0),
            head: Seq(0),
        };
        store.write(room.id, jid, vec![Row::Room(room.clone())])?;
        Ok(Self { store, jid: jid.clone(), room, last_at: UnixMs(0), pending: Vec::new(), pending_bytes: 0 })
    }

    /// Appends an entry to the room log and returns its position. Times in the future are replaced with the current time.
    pub fn append(&mut self, mut row: LogRow) -> anyhow::Result<Seq> {
        let now = clock::wall();
        self.last_at = self.last_at.max(row.at.min(now));
        self.room.head = self.room.head.next();
        (row.seq, row.epoch, row.at) = (self.room.head, self.store.epoch(), self.last_at);
        row.sent_at = row.sent_at.min(now);
        self.pending_bytes += row.payload.len();
        self.add(Row::UpsertLog(row))?;
        Ok(self.room.head)
    }

    /// Adds a row that is not part of the room log.
    pub fn add(&mut self, row: Row) -> anyhow::Result<()> {
        if let Row::File(_, FileChange::Chunk { data, .. }) = &row {
            self.pending_bytes += data.len();
        }
        self.pending.push(row);
        if self.pending.len() >= MAX_TRANSACTION_ROWS || self.pending_bytes >= MAX_TRANSACTION_BYTES {
            self.pending_bytes = 0;
            self.store.write(self.room.id, &self.jid, std::mem::take(&mut self.pending))?;
        }
        Ok(())
    }

    /// Makes the room log entry `seq` the room's current subject.
    pub fn set_subject(&mut self, seq: Seq) {
        self.room.subject_seq = seq;
    }

    /// Makes the room visible by moving it to its final address. If `replaced` is set, that room is deleted in the same
    /// transaction.
    pub fn commit(mut self, replaced: Option<RoomId>) -> anyhow::Result<()> {
        let id = self.room.id;
        self.pending.push(Row::Room(RoomRow { jid: self.jid.clone(), ..self.room }));
        let deletion = replaced.map(|room| (room, vec![Row::RoomGone]));
        self.store.write_rooms(&self.jid, deletion.into_iter().chain([(id, self.pending)]))
    }
}
