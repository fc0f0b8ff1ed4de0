//! The progress of a site's recovery from its peers.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A site's latest recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Recovery {
    /// The id from `spec.recovery`, or the one that the command has chosen.
    pub id: String,
    /// Whether it has ended, and with which result.
    pub state: RecoveryState,
    /// When it began.
    pub started: Option<Timestamp>,
    /// When it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<Timestamp>,
    /// When it stops waiting for its sources.
    pub deadline: Option<Timestamp>,
    /// The peers, in the order of their domains.
    pub sources: Vec<RecoverySource>,
}

impl Recovery {
    /// The number of sources in `state`.
    pub fn count(&self, state: SourceState) -> usize {
        self.sources.iter().filter(|source| source.state == state).count()
    }

    /// The sum of one count over all sources.
    pub fn total(&self, count: impl Fn(&RecoverySource) -> u64) -> u64 {
        self.sources.iter().map(count).fold(0, u64::saturating_add)
    }
}

/// The state of a [`Recovery`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryState {
    /// Some peers have not finished.
    Running,
    /// Every peer has supplied everything that it holds.
    Complete,
    /// The recovery has ended, and something may be missing.
    Incomplete,
    /// A value that this build does not know.
    #[default]
    #[serde(other)]
    Unknown,
}

/// What one peer has supplied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RecoverySource {
    /// The peer's room domain.
    pub domain: String,
    /// Whether the peer may supply other sites' messages.
    pub trusted: bool,
    /// How far the peer has got.
    pub state: SourceState,
    /// The number of rooms that the peer has listed.
    pub rooms: u64,
    /// The number of those that have finished or failed.
    pub rooms_done: u64,
    /// The number of messages that were added.
    pub messages: u64,
    /// The number of files that were fetched.
    pub files: u64,
    /// The number of other sites' messages that were left out, because the peer is not trusted.
    pub untrusted: u64,
    /// The number of files that could not be fetched.
    pub lost_files: u64,
    /// The number of rooms that have failed.
    pub failed_rooms: u64,
    /// The first failures. They may quote text from the peer, so escape them for display.
    pub failures: Vec<String>,
}

/// The state of a [`RecoverySource`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceState {
    /// The peer has not responded.
    Waiting,
    /// The peer has rooms that are not finished.
    Running,
    /// All of the peer's rooms are finished.
    Done,
    /// The peer's software does not support recovery.
    Unable,
    /// A value that this build does not know.
    #[default]
    #[serde(other)]
    Unknown,
}
