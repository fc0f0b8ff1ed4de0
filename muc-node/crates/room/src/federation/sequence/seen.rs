//! The ids of the recent messages.

use warren_federation::SeenMessages;
use warren_model::FmucKeyRow;

use crate::federation::FederationState;
use crate::payload::Payload;
use crate::state::{DecodedRow, RoomInfo};

/// The ids of recently logged messages, for deduplication. Other parts can only read them.
#[derive(Debug, Default)]
pub(in crate::federation) struct RecentIds(pub(super) SeenMessages);

impl RecentIds {
    pub(in crate::federation) fn restore(rows: &[FmucKeyRow]) -> Self {
        let mut seen = SeenMessages::default();
        for row in rows {
            seen.insert(row);
        }
        Self(seen)
    }
}

impl std::ops::Deref for RecentIds {
    type Target = SeenMessages;

    fn deref(&self) -> &SeenMessages {
        &self.0
    }
}

impl FederationState {
    /// Adds the id of a message that originated in this room to the recent ids. Peers may name that id when they report
    /// which messages they have.
    pub(super) fn record_own_message_id(&mut self, logged: &DecodedRow, info: &RoomInfo) {
        if let Payload::Message(message) = &logged.payload
            && message.origin.is_none()
        {
            if !self.has_peers() {
                return;
            }
            let (id, row) = (info.id_of(&logged.row), &logged.row);
            self.seen.0.insert(&FmucKeyRow { origin: info.jid().clone(), id, digest: 0, seq: row.seq, at: row.at });
        }
    }
}
