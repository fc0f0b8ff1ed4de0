//! How many people are in the rooms of other nodes. A user is paced where his stanzas come in (`admission`), by what they become in
//! the room, so each node tells the others the sizes of its large rooms.

use std::collections::BTreeMap;

use jid::BareJid;
use warren_model::{Incarnation, Shard};

use crate::{Frame, Node};

/// Smaller rooms are left out: with the default limits `bytesPerSecond` is reached there before `sentBytesPerSecond`.
const LARGE: usize = 16;

/// Sessions, by room.
pub type RoomSizes = BTreeMap<BareJid, usize>;

#[derive(Debug, Default)]
pub(crate) struct Sizes {
    /// What the others were told last.
    pub ours: RoomSizes,
    pub theirs: BTreeMap<Incarnation, RoomSizes>,
}

impl Node {
    /// Sessions in a room, wherever it is; a checkpoint old if it is another node's.
    pub(super) fn sessions_in(&self, room: &BareJid) -> usize {
        let elsewhere = || self.sizes.theirs.get(&self.table.shard(Shard::of(room)).who?)?.get(room).copied();
        self.host.room(room).map(warren_room::Room::sessions).or_else(elsewhere).unwrap_or(0)
    }

    /// Tells all nodes, if something has changed.
    pub(super) fn share_sizes(&mut self) {
        if self.sessions.is_empty() || !self.speaks_to_all() {
            return;
        }
        let large = self.host.rooms().filter(|room| room.sessions() >= LARGE);
        let sizes: RoomSizes = large.map(|room| (room.jid().clone(), room.sessions())).collect();
        if sizes != self.sizes.ours {
            self.tell_all(&Frame::Sizes(sizes.clone()));
            self.sizes.ours = sizes;
        }
    }
}
