//! Lookups in the search index.
//!
//! The index only narrows down the messages that a search has to read. The requester checks each candidate's text, so
//! the results are the same whether the index is complete, outdated or absent.

use crate::{LogRow, RoomId, Seq};

/// The hash of a word, or of another property by which a message can be found. The hash function is part of the stored
/// format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term(pub u32);

impl Term {
    /// Hashes the concatenation of `parts` with FNV-1a.
    pub fn of(parts: &[&str]) -> Self {
        let mut hash = 0x811c_9dc5_u32;
        for part in parts {
            for byte in part.as_bytes() {
                hash = (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
            }
        }
        // The index keeps only the low bits, which FNV mixes least.
        Self(hash ^ (hash >> 16))
    }
}

/// How many of a lookup's terms a message must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Match {
    /// Every term.
    All,
    /// At least one term.
    Any,
}

/// A request for the messages of a room that may have certain terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// The room.
    pub room: RoomId,
    /// At least one term.
    pub terms: Vec<Term>,
    /// How the terms combine.
    pub mode: Match,
    /// The exclusive lower bound.
    pub after: Seq,
    /// The exclusive upper bound.
    pub before: Seq,
    /// Starts at the upper bound.
    pub backwards: bool,
    /// The number of likely matches after which the store may stop.
    pub wanted: usize,
}

/// The result of a [`Lookup`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidates {
    /// A superset of the matching messages in the examined part of the range, in the direction of the lookup.
    pub rows: Vec<LogRow>,
    /// The last examined position, unless the lookup has reached the end of its range.
    pub resume: Option<Seq>,
    /// The index ends before this position. From here on, `rows` has every examined message, whatever its terms.
    pub unindexed_from: Seq,
}
