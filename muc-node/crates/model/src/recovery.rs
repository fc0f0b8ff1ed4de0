//! A site's recovery from its peers: the administrator's request, and its stored progress.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::UnixMs;

/// How long a recovery waits for its sources. Trusted peers can add history for that long.
pub const MAX_DURATION: Duration = Duration::from_hours(14 * 24);

/// An open recovery, as the rooms see it. Sites are named by their room domains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// See [`RecoveryRequest::id`].
    pub id: Box<str>,
    /// When the recovery began.
    pub started: UnixMs,
    /// The peers that may supply the entries of any site. The others supply only those of their own users.
    pub trusted: BTreeSet<Box<str>>,
    /// The peers that may have all recovered messages, where a room has lost the time of their admission.
    pub released: BTreeSet<Box<str>>,
    /// The lost hub whose rooms this site takes over.
    pub former_hub: Option<Box<str>>,
}

/// An administrator's request, from `spec.recovery` or the command `recover`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryRequest {
    /// A store runs each id once.
    pub id: Box<str>,
    /// The room domains of the peers to trust in addition to the site's hub and standby.
    pub trust: BTreeSet<Box<str>>,
    /// See [`Recovery::released`].
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub release: BTreeSet<Box<str>>,
    /// See [`Recovery::former_hub`].
    pub former_hub: Option<Box<str>>,
}

/// The stored state of one recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryRecord {
    /// What the administrator has asked for.
    pub request: RecoveryRequest,
    /// Orders the recoveries of a store. Only the last one can be open.
    pub serial: u64,
    /// When the recovery began.
    pub started: UnixMs,
    /// `None` while the recovery is open.
    pub ended: Option<UnixMs>,
    /// Whether an administrator has accepted the result, so that the status no longer warns about it.
    pub is_accepted: bool,
    /// The progress of each peer, by its room domain.
    pub sources: BTreeMap<Box<str>, SourceProgress>,
    /// The rooms that the peers may not have listed, because their declarations were removed meanwhile.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub undeclared: BTreeSet<BareJid>,
}

impl RecoveryRecord {
    /// The store ignores a write with a lower stage, so that a deposed leader cannot reopen a recovery.
    pub fn stage(&self) -> u64 {
        u64::from(self.ended.is_some()) + u64::from(self.is_accepted)
    }

    /// When the recovery stops waiting.
    pub fn deadline(&self) -> UnixMs {
        self.started.plus(MAX_DURATION)
    }

    /// Whether every peer has supplied everything that it holds.
    pub fn is_complete(&self) -> bool {
        self.sources.values().all(SourceProgress::is_complete)
    }
}

/// What one peer has supplied. The counts are the sums of the [`RoomProgress`] of its rooms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceProgress {
    /// How far the peer has got.
    pub state: SourceState,
    /// Whether the peer is in [`Recovery::trusted`].
    pub is_trusted: bool,
    /// The number of rooms that the peer has listed.
    pub rooms: u64,
    /// The number of those that have finished or failed.
    pub rooms_done: u64,
    /// See [`RoomProgress::messages`].
    pub messages: u64,
    /// See [`RoomProgress::files`].
    pub files: u64,
    /// See [`RoomProgress::untrusted`].
    pub untrusted: u64,
    /// See [`RoomProgress::lost_files`].
    pub lost_files: u64,
    /// The number of rooms that have failed.
    pub failed_rooms: u64,
    /// The first failures, each with its room.
    pub failures: Vec<String>,
}

impl SourceProgress {
    /// Whether the peer has supplied everything that it holds.
    pub fn is_complete(&self) -> bool {
        self.state == SourceState::Done && self.untrusted == 0 && self.lost_files == 0 && self.failed_rooms == 0
    }
}

/// The state of a [`SourceProgress`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceState {
    /// The peer has not responded.
    #[default]
    Waiting,
    /// The peer has rooms that are not finished.
    Running,
    /// All of the peer's rooms are finished.
    Done,
    /// The peer's software does not support recovery.
    Unable,
}

impl SourceState {
    /// Whether the recovery no longer waits for the peer.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Done | Self::Unable)
    }
}

/// What one room has recovered from one source since the recovery began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoomProgress {
    /// The number of messages that were added.
    pub messages: u64,
    /// The number of files that were fetched.
    pub files: u64,
    /// The number of other sites' entries that were left out, because the source is not trusted.
    pub untrusted: u64,
    /// The number of files that could not be fetched.
    pub lost_files: u64,
    /// Whether the room needs nothing more from the source.
    pub is_done: bool,
    /// Why the room has given up.
    pub failure: Option<String>,
}
