//! The record that temporarily prevents users from creating a new room at a destroyed room's address.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::UnixMs;

/// Marks the address of a deliberately destroyed room. Without it, the first client to rejoin automatically would create
/// a new room there and own it.
///
/// It outlasts that reservation, because a peer can return at any time with the room's messages or with an old offer.
/// The store therefore keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    /// The room's address.
    pub jid: BareJid,
    /// When the room was destroyed, or 0 if only its withdrawal has reached this site.
    pub destroyed_at: UnixMs,
    /// The alternate venue (XEP-0045 section 10.9).
    pub alternate: Option<BareJid>,
    /// A hash that identifies the owner who destroyed the room. That user may recreate the room at once. A hash is
    /// stored because a JID would remain here even after the user's data was erased. `None` if an administrator
    /// destroyed the room.
    pub owner_hash: Option<u64>,
    /// The hashes of the room's other owners, who may also recreate it.
    pub other_owners: Vec<u64>,
    /// Whether the room was members-only or had a password. Its address is then reserved for longer, and the accounts
    /// delete their bookmarks of it.
    pub is_private: bool,
    /// For a copy of another site's room: the version of its withdrawal, so that no older offer creates it again.
    pub withdrawal: Option<u64>,
    /// What the next room at this address needs to recognise this one's copies and messages on other sites.
    pub remains: Option<Vec<u8>>,
}

impl Tombstone {
    /// How long the address of an open room stays reserved.
    pub const LIFETIME: Duration = Duration::from_hours(24);
    /// The same for a private room, whose members may be away for weeks and would then join a stranger's room.
    pub const PRIVATE_LIFETIME: Duration = Duration::from_hours(30 * 24);

    /// A tombstone for an address that has had no room. It reserves nothing.
    pub fn without_room(jid: BareJid) -> Self {
        Self {
            jid,
            destroyed_at: UnixMs(0),
            alternate: None,
            owner_hash: None,
            other_owners: Vec::new(),
            is_private: false,
            withdrawal: None,
            remains: None,
        }
    }

    /// Whether a room was destroyed at this address.
    pub fn follows_room(&self) -> bool {
        self.destroyed_at > UnixMs(0)
    }

    /// The end of the reservation.
    pub fn reserved_until(&self) -> UnixMs {
        self.destroyed_at.plus(if self.is_private { Self::PRIVATE_LIFETIME } else { Self::LIFETIME })
    }

    /// Whether the address is still reserved.
    pub fn is_active(&self, now: UnixMs) -> bool {
        self.follows_room() && now < self.reserved_until()
    }
}
