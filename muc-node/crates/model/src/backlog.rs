//! The messages that a room owes to a federated room, which is called its *backlog* for that peer.
//!
//! A message is *owed* if it follows the peer's last acknowledgement in the room log, has an author, and did not come
//! from that peer.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::Seq;
use crate::time::UnixMs;

/// With a log position, the key of the room record for a message that has overtaken others. Such a message stays owed
/// while the record exists.
pub const EARLY_RECORD_PREFIX: &str = "early ";

/// `FederationPeer.spec.backlog`: how much each room retains for the peer, even beyond the room's own limits on the
/// number and size of messages. A shorter `maxAge` of the room still applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BacklogLimits {
    /// Older messages are no longer retained for the peer.
    pub max_age: Duration,
    /// Maximum number of owed messages.
    pub max_messages: u64,
    /// Their maximum size in the store.
    pub max_bytes: u64,
}

impl Default for BacklogLimits {
    fn default() -> Self {
        Self { max_age: Duration::from_hours(30 * 24), max_messages: 1_000_000, max_bytes: 1 << 30 }
    }
}

/// The amount of owed messages in a part of the room log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Owed {
    /// The number of messages.
    pub messages: u64,
    /// Their approximate size on disk.
    pub bytes: u64,
}

/// The owed messages that retention has deleted. The store records them in the transaction that deletes them. It starts
/// a new record after the peer has acknowledged a position beyond the old one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedBacklog {
    /// The number of messages.
    pub messages: u64,
    /// The log position of the first message.
    pub first_seq: Seq,
    /// The log position of the last message.
    pub last_seq: Seq,
    /// When the first message was sent.
    pub first_at: UnixMs,
    /// When the last message was sent.
    pub last_at: UnixMs,
}
