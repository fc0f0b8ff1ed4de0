//! Identifier types. Each is a newtype, so that the compiler rejects one kind of number where another is expected.

use std::fmt;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};

/// The number of shards that a site's rooms are hashed into. Stored data depends on it, so it must never change.
pub const SHARDS: u32 = 4096;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// A room's primary key in the store. It is the upper 63 bits of the room's random [`RoomInstance`], so it fits a
    /// signed 64-bit column and can be assigned without a shared counter.
    RoomId(u64)
}
number! {
    /// A position in a room's log of messages and other events. The first entry is at 1, and 0 precedes all entries.
    Seq(u64)
}
number! {
    /// The ownership epoch: a fencing token that increases whenever a shard, or the whole store, gets a new owner. A
    /// new epoch is `max(old + 1, Unix time in seconds)` plus a random step, so that restoring a backup does not repeat
    /// one. An epoch that the restore has lost can therefore be higher than those after it.
    Epoch(u32)
}
number! {
    /// One of the [`SHARDS`] groups of rooms. Each shard is owned by one node at a time.
    Shard(u32)
}
number! {
    /// Identifies a lane. Each run of a node process has one lane, which is the ordered sequence of its transactions.
    /// Marking the lane as closed in the store fences that process, so it can commit nothing more.
    ///
    /// This is the key of the store's `lane` table.
    Lane(u64)
}
number! {
    /// The sequence number of one group commit (a transaction that combines several writes) within its [`Lane`],
    /// starting at 1.
    Batch(u64)
}
number! {
    /// Identifies one write that is submitted to the store, so that its outcome can be matched to it. It is never
    /// reused within one run of a node process.
    WriteId(u64)
}
number! {
    /// The `metadata.generation` of a configuration object.
    Generation(i64)
}

/// Identifies one run of a node process. It consists of 128 random bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Incarnation(pub u128);

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl Seq {
    /// The next position.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Shard {
    /// The shard of a room: the FNV-1a hash of its address, modulo [`SHARDS`]. The store records this mapping as
    /// `shard_scheme` 1.
    ///
    /// Stored data depends on this mapping, so it must never change.
    pub fn of(room: &BareJid) -> Self {
        let hash = room
            .as_str()
            .bytes()
            .fold(0xcbf2_9ce4_8422_2325_u64, |h, b| (h ^ u64::from(b)).wrapping_mul(0x0100_0000_01b3));
        // `SHARDS` is a power of two, so this keeps the low bits, which FNV mixes well.
        Self(u32::try_from(hash % u64::from(SHARDS)).unwrap_or_default())
    }
}

/// 128 random bits that distinguish a room from earlier rooms at the same address. It is the `session` of XEP-0311.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RoomInstance(pub u128);

impl RoomInstance {
    /// The key of the room in the store.
    pub fn room_id(self) -> RoomId {
        RoomId((self.0 >> 65) as u64)
    }
}

impl fmt::Display for RoomInstance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl std::str::FromStr for RoomInstance {
    type Err = std::num::ParseIntError;
    fn from_str(s: &str) -> Result<Self, Self::Err> {
        u128::from_str_radix(s, 16).map(Self)
    }
}

/// A room's 256-bit secret. The room derives keys from it, and uses those keys to generate message ids and occupant
/// ids. `Debug` redacts it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret(pub [u8; 32]);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// The route from a local domain to a remote domain. Stanza order, reachability and confirmed delivery are tracked
/// separately for each path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Path {
    /// A domain that this site serves.
    pub local: Box<str>,
    /// The domain at the other end.
    pub remote: Box<str>,
}

impl Path {
    /// The path from `local` to `remote`.
    pub fn new(local: impl Into<Box<str>>, remote: impl Into<Box<str>>) -> Self {
        Self { local: local.into(), remote: remote.into() }
    }

    /// The path that a stanza from `from` to `to` takes.
    pub fn between(from: &Jid, to: &Jid) -> Self {
        Self::new(from.domain().as_str(), to.domain().as_str())
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} -> {}", self.local, self.remote)
    }
}
