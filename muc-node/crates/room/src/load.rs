//! The inputs from which a room is created or loaded.

use std::sync::Arc;

use jid::BareJid;
use warren_model::{Generation, RoomConfig, RoomInstance, RoomRow, Secret, Seq};

/// The parameters for creating a room.
#[derive(Clone, Debug)]
pub struct NewRoom {
    /// The room's address.
    pub jid: BareJid,
    /// 128 fresh random bits that distinguish the room from earlier ones with the same address.
    pub instance: RoomInstance,
    /// 256 fresh random bits from which the room derives its keys.
    pub secret: Secret,
    /// The uid of the FederatedRoom. Empty for a user-created room.
    pub uid: String,
    /// The generation of the FederatedRoom.
    pub generation: Generation,
    /// The initial configuration.
    pub config: Arc<RoomConfig>,
    /// The tombstone at this address.
    pub predecessor: Option<Box<warren_model::rows::Tombstone>>,
}

impl NewRoom {
    /// The room's record for the store, before its first configuration is applied.
    pub(crate) fn initial_row(&self) -> RoomRow {
        RoomRow {
            id: self.instance.room_id(),
            jid: self.jid.clone(),
            instance: self.instance,
            secret: self.secret.clone(),
            object_uid: self.uid.clone(),
            generation: 0,
            config: Vec::new(),
            subject_seq: Seq(0),
            low: Seq(0),
            head: Seq(0),
        }
    }
}

/// Decodes the configuration from a room's stored record. Returns `None` if it is unreadable.
pub fn stored_config(row: &[u8]) -> Option<RoomConfig> {
    ciborium::from_reader(row).ok()
}
