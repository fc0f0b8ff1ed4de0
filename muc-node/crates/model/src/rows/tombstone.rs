//! The record that temporarily prevents users from creating a new room at a destroyed room's address.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::UnixMs;

/// Marks the address of a deliberately destroyed room. Without it, the first client to rejoin automatically would create
/// a new room there and own it.
///
/// It outlasts that reservation, because a peer can return at any time with the room's messages or with an old offer.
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
}

impl Tombstone {
    /// How long the address stays reserved.
    pub const LIFETIME: Duration = Duration::from_hours(24);

    /// The class whose limit applies to this tombstone.
    pub fn class(&self) -> TombstoneClass {
        match self.owner_hash {
            None => TombstoneClass::Administrator,
            Some(_) if self.jid.as_str().contains('%') => TombstoneClass::Source,
            Some(_) => TombstoneClass::Owner,
        }
    }

    /// Whether the address is still reserved.
    pub fn is_active(&self, now: UnixMs) -> bool {
        now < self.destroyed_at.plus(Self::LIFETIME)
    }
}

/// The cause of a destruction. The store limits each class separately, so that none displaces another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TombstoneClass {
    /// An administrator, or the deletion of a `FederatedRoom`.
    Administrator,
    /// One of the room's owners.
    Owner,
    /// The source of a copy, by a withdrawal. The name of such a copy has the form `NAME%DOMAIN`.
    Source,
}

impl TombstoneClass {
    /// The store keeps this many of the newest tombstones in each shard.
    pub fn max_per_shard(self) -> usize {
        if self == Self::Owner { 64 } else { 1024 }
    }
}
