//! The fields that a manifest omits. A default is the same for every store, and never replaces a stricter setting.

mod safeguards;

use serde::{Deserialize, Serialize};

pub use self::safeguards::UnstatedChange;

/// The fields that the manifest of a service or room omits. The node uses these flags to refuse a manifest that would
/// widen access merely by omitting a field (see [`crate::RoomConfig::unstated_changes`]).
#[expect(clippy::struct_excessive_bools, reason = "one independent flag for each manifest field")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unset {
    /// `archive.enabled`
    pub archive_enabled: bool,
    /// `archive.maxMessages`
    pub max_messages: bool,
    /// `archive.maxBytes`
    pub max_bytes: bool,
    /// All three limits of `archive`, in the room's own manifest and in its tenant's entry. `None` unless a room's
    /// manifest has produced the configuration.
    pub own_retention: Option<bool>,
    /// `roomCreation`; always false for a room.
    pub room_creation: bool,
    /// Whether the flags below are valid, because they were derived from a manifest. False for user-created rooms.
    pub recorded: bool,
    /// `config.membersOnly`
    pub members_only: bool,
    /// Both `config.passwordSecretRef` and `config.passwordProtected`
    pub password: bool,
    /// `config.moderated`
    pub moderated: bool,
    /// `config.maxOccupants`
    pub max_occupants: bool,
    /// `config.history.maxMessages`
    pub history_max_messages: bool,
    /// `config.history.maxAge`
    pub history_max_age: bool,
    /// `affiliations`
    pub affiliations: bool,
    /// `federation`
    pub federation: bool,
    /// `federation.remoteMembers`
    pub remote_members: bool,
}
