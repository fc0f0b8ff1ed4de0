//! The record that temporarily prevents users from creating a new room at a destroyed room's address.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::UnixMs;

/// Marks the address of a deliberately destroyed room. Without it, the first client to rejoin automatically would create
/// a new room there and own it.
///
/// It outlasts that reservation, because a peer can return at any time with the room's messages or with an old offer.
/// The store therefore keeps it. It takes less space than one message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    /// The room's address.
    pub jid: BareJid,
    /// When the room was destroyed.
    pub destroyed_at: UnixMs,
    /// The alternate venue (XEP-0045 section 10.9).
    pub alternate: Option<BareJid>,
    /// A hash that identifies the owner who destroyed the room. That user may recreate the room at once. A hash is
    /// stored because a JID would remain here even after the user's data was erased. `None` if an administrator
    /// destroyed the room.
    ///
    /// A copy of another site's room has no owner. If it was withdrawn, this is the version of the withdrawal.
    pub owner_hash: Option<u64>,
    /// The hashes of the room's other owners, who may also recreate it.
    pub other_owners: Vec<u64>,
    /// Whether the room was members-only or had a password. Its address is then reserved for longer, and the accounts
    /// delete their bookmarks of it.
    pub is_private: bool,
}

impl Tombstone {
    /// How long the address of an open room stays reserved.
    pub const LIFETIME: Duration = Duration::from_hours(24);
    /// The same for a private room, whose members may be away for weeks and would then join a stranger's room.
    pub const PRIVATE_LIFETIME: Duration = Duration::from_hours(30 * 24);

    /// The end of the reservation.
    pub fn reserved_until(&self) -> UnixMs {
        self.destroyed_at.plus(if self.is_private { Self::PRIVATE_LIFETIME } else { Self::LIFETIME })
    }

    /// Whether the address is still reserved.
    pub fn is_active(&self, now: UnixMs) -> bool {
        now < self.reserved_until()
    }
}
