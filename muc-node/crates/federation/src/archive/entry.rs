//! What a comparison knows of a message or a subject, and the order in which it sees them.

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_model::{LogKind, Seq, UnixMs};

use crate::access::Arrival;
use crate::ids::long_form;

/// Stands for a stanza id.
pub type Key = u64;
/// The place of an entry in an order that all sites share: the time at its origin, and then its key.
pub type Point = (UnixMs, Key);

/// The points from the first, inclusively, to the second, exclusively.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range(pub Point, pub Point);

impl Range {
    /// Has no end, because an entry has the time of its origin, whose clock may have been ahead of all others.
    pub const ALL: Self = Self((UnixMs(0), 0), (UnixMs(u64::MAX), 0));

    /// Includes both times.
    pub fn of_times(first: UnixMs, last: UnixMs) -> Self {
        Self((first, 0), (UnixMs(last.0.saturating_add(1)), 0))
    }

    pub fn contains(self, point: Point) -> bool {
        (self.0..self.1).contains(&point)
    }

    pub fn includes(self, other: Self) -> bool {
        self.0 <= other.0 && other.1 <= self.1
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.0 < other.1 && other.0 < self.1
    }

    #[must_use]
    pub fn union(self, other: Option<Self>) -> Self {
        other.map_or(self, |other| Self(self.0.min(other.0), self.1.max(other.1)))
    }
}

/// How much of an entry is left. It only ever increases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum State {
    Intact,
    /// Retracted or moderated.
    Removed,
    /// The author is gone too.
    Erased,
}

#[derive(Clone, Copy, Debug)]
pub struct Item {
    pub seq: Seq,
    pub state: State,
    pub kind: LogKind,
    /// The [`site_hash`] of the room that has issued the id.
    pub site: u64,
    /// The [`authored`] hash of the id that the client chose. It identifies a message whose stanza id a site replaced.
    pub alias: u64,
    pub arrival: Arrival,
    pub is_from_upstream: bool,
}

impl Item {
    pub fn is_recovered(&self) -> bool {
        matches!(self.arrival, Arrival::Recovered(_))
    }
}

/// The first 64 bits of the SHA-256 of the parts, each followed by a zero byte.
pub(super) fn hash(parts: &[&[u8]]) -> u64 {
    let digest = parts.iter().fold(Sha256::new(), |sum, part| sum.chain_update(part).chain_update([0])).finalize();
    digest.iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

pub fn key_of(id: &str, by: &BareJid) -> Key {
    hash(&[long_form(id, by).as_deref().unwrap_or(id).as_bytes()])
}

pub fn site_hash(room: &BareJid) -> u64 {
    hash(&[room.domain().as_str().as_bytes()])
}

pub fn authored(id: &str, author: Option<&Jid>) -> u64 {
    let author = author.map(Jid::to_bare);
    hash(&[id.as_bytes(), author.as_ref().map_or("", |author| author.as_str()).as_bytes()])
}

/// The digest and the number of some entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sum(pub u64, pub usize);

impl Sum {
    pub fn of(key: Key, state: State) -> Self {
        Self(key.rotate_left(21 * state as u32), 1)
    }

    pub fn digest(self) -> u64 {
        self.0
    }

    pub fn count(self) -> usize {
        self.1
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0), self.1.saturating_add(other.1))
    }
}
