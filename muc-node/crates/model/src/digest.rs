//! The stored digests of a room log (`docs/internals/protocol-recovery.md`).

use serde::{Deserialize, Serialize};

use crate::ids::Seq;

/// What a room has derived from the messages and subjects at some positions of its log.
///
/// The database deletes the row as soon as one of them is changed or deleted, whichever program does that. The digests
/// of a room must not overlap, apart from [`Self::seal`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestRow {
    /// The first position, which is also the key.
    pub first: Seq,
    /// The last position.
    pub last: Seq,
    /// It is opaque to the store.
    pub body: Vec<u8>,
}

impl DigestRow {
    /// Covers all present and future positions. It exists until any message or subject is changed or deleted.
    pub fn seal() -> Self {
        Self { first: Seq(0), last: Seq(i64::MAX.unsigned_abs()), body: Vec::new() }
    }
}
