//! Who may read a room. Each site lets its own users read what it receives, so two Warren rooms federate only if they
//! have the same restriction.

use std::fmt;

use serde::{Deserialize, Serialize};
use warren_model::RoomConfig;
use warren_xmpp::{ChildRef, El};

use crate::Record;

const ATTRIBUTE: &str = "restriction";

/// The strongest condition that a room's readers must meet. The record is a peer's latest statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Restriction {
    Open,
    Password,
    MembersOnly,
}

impl Record for Restriction {
    const KIND: &str = "restriction";
}

impl Restriction {
    pub fn of(config: &RoomConfig) -> Self {
        if config.members_only {
            Self::MembersOnly
        } else if config.password.is_some() {
            Self::Password
        } else {
            Self::Open
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Password => "password-protected",
            Self::MembersOnly => "members-only",
        }
    }

    pub(crate) fn read(element: &ChildRef<'_>) -> Option<Self> {
        let text = element.attr(ATTRIBUTE)?;
        [Self::Open, Self::Password, Self::MembersOnly].into_iter().find(|it| it.as_str() == text)
    }

    /// Adds the statement `own` to an element.
    pub fn state(own: Option<Self>, element: El) -> El {
        element.attr_opt(ATTRIBUTE, own.map(Self::as_str))
    }
}

impl fmt::Display for Restriction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The different restrictions of a room and its peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mismatch {
    pub own: Restriction,
    pub peer: Restriction,
}
