//! The settings for urgent messages, which pass the backlog on the links between sites.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Who may send urgent messages in a room, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UrgentPolicy {
    /// The local users who may send them.
    pub senders: UrgentSenders,
    /// Whether a text prefix marks a message as urgent, for clients that cannot set the header.
    pub prefix: bool,
}

impl UrgentPolicy {
    /// Whether both settings have their defaults.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The users who may send urgent messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UrgentSenders {
    /// Occupants with voice.
    #[default]
    Participants,
    /// Moderators, and users whose affiliation is at least member.
    Members,
    /// Moderators.
    Moderators,
    /// No user. A webhook follows its own setting.
    Nobody,
}

impl UrgentSenders {
    /// The value in the configuration form and in an offer.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Participants => "participants",
            Self::Members => "members",
            Self::Moderators => "moderators",
            Self::Nobody => "none",
        }
    }

    /// The inverse of [`Self::as_str`]. An unknown value permits nobody.
    pub fn from_name(name: &str) -> Self {
        match name {
            "participants" => Self::Participants,
            "members" => Self::Members,
            "moderators" => Self::Moderators,
            _ => Self::Nobody,
        }
    }
}

/// The posts of a webhook that are urgent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UrgentPosts {
    /// Every post.
    All,
    /// Alertmanager notifications in which a firing alert has one of these values in its `severity` label.
    Severities(BTreeSet<String>),
}
