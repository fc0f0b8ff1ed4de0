//! The record that temporarily prevents users from creating a new room at a destroyed room's address.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::UnixMs;

/// Marks the address of a deliberately destroyed room. Without it, the first client to rejoin automatically would create
/// a new room there and own it.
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
    /// Maximum number of tombstones per shard for rooms that their owners destroyed. The oldest are dropped first.
    pub const MAX_FROM_OWNERS_PER_SHARD: usize = 64;
    /// The same for withdrawn copies. Those do not expire, because their source may be restored from any backup.
    pub const MAX_COPIES_PER_SHARD: usize = 1024;

    /// Whether the room was a withdrawn copy, whose name has the form `NAME%DOMAIN`.
    pub fn is_copy(&self) -> bool {
        self.owner_hash.is_some() && self.jid.as_str().contains('%')
    }

    /// Whether the address is still reserved.
    pub fn is_active(&self, now: UnixMs) -> bool {
        now < self.destroyed_at.plus(Self::LIFETIME)
    }
}
