//! The delivery status of one message.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use warren_model::files::FileId;

use super::signal::States;

/// The state of a message on one site. If several routes lead to the site, the greatest state counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum State {
    /// The site does not report what it stores, or cannot be asked at present.
    Unknown,
    /// The message waits until a user of the site enters the room.
    Idle,
    /// The message waits until the site is reachable.
    Unreachable,
    /// The site lacks the message, and will not get it.
    Missing,
    /// The message waits behind a backlog, for about this many seconds.
    Queued(u32),
    /// The message or its confirmation is on its way.
    InTransit,
    /// The site has received the message, but does not show it.
    Withheld,
    /// The site has committed the message to its room log.
    Stored,
    /// Replaces `Stored` for a message with files.
    WithFiles(FileStatus),
}

impl State {
    /// The name that clients and administrators see.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Idle | Self::Unreachable | Self::Queued(_) | Self::InTransit => "waiting",
            Self::Missing => "missing",
            Self::Withheld => "withheld",
            Self::Stored | Self::WithFiles(_) => "stored",
        }
    }

    /// Whether the site has the message, whatever the state of its files.
    pub fn is_stored(self) -> bool {
        matches!(self, Self::Stored | Self::WithFiles(_))
    }

    /// Whether the site has everything that it will get.
    pub(super) fn is_complete(self) -> bool {
        matches!(self, Self::Stored | Self::WithFiles(FileStatus::Stored | FileStatus::Link))
    }

    /// Why a site that has stored the message lacks its files.
    pub fn file(self) -> Option<&'static str> {
        let Self::WithFiles(status) = self else { return None };
        match status {
            FileStatus::Unreported | FileStatus::Waiting => Some("waiting"),
            FileStatus::OnRequest => Some("on-request"),
            FileStatus::Missing => Some("missing"),
            FileStatus::Link => Some("link"),
            FileStatus::Stored => None,
        }
    }

    /// Interprets another site's state. A site that got only a link does not know that the message has files.
    #[must_use]
    pub fn relative_to(self, files: &[FileId]) -> Self {
        match self {
            Self::WithFiles(_) if files.is_empty() => Self::Stored,
            Self::Stored if !files.is_empty() => Self::WithFiles(FileStatus::Link),
            state => state,
        }
    }

    /// The state of the link, if it keeps the message from being sent.
    pub fn link(self) -> Option<&'static str> {
        match self {
            Self::Idle => Some("idle"),
            Self::Unreachable => Some("unreachable"),
            _ => None,
        }
    }

    /// The estimated wait.
    pub fn wait_seconds(self) -> Option<u32> {
        if let Self::Queued(seconds) = self { Some(seconds) } else { None }
    }
}

/// The delivery status of one message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Report {
    /// The state on this site. Unless the message is stored here, no other site is listed.
    pub local: State,
    /// The other sites, by the domain of their room service.
    pub sites: BTreeMap<Arc<str>, State>,
    /// Whether there may be further sites behind a peer.
    pub is_partial: bool,
}

impl Report {
    /// Whether every site has stored the message and its files.
    pub fn is_complete(&self) -> bool {
        self.local.is_complete() && !self.is_partial && self.sites.values().all(|state| state.is_complete())
    }

    /// Whether more is likely to be known in a moment.
    pub fn is_provisional(&self) -> bool {
        self.is_partial
            || self
                .sites
                .values()
                .any(|state| matches!(state, State::InTransit | State::WithFiles(FileStatus::Unreported)))
    }

    pub fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }

    /// Encodes the states for a peer that has this site list.
    pub fn to_states(&self, list: &[Arc<str>]) -> States {
        let behind = list.iter().map(|site| self.sites.get(site).copied().unwrap_or(State::Unknown));
        States::new([self.local].into_iter().chain(behind), self.is_partial || self.sites.len() > list.len())
    }

    pub fn add(&mut self, site: &Arc<str>, state: State) {
        let known = self.sites.entry(site.clone()).or_insert(state);
        *known = state.max(*known);
    }
}

/// The state of a message's files on one site. Of several files, the least state counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FileStatus {
    /// The site is being asked.
    Unreported,
    /// The site has only a link to another site's copy.
    Link,
    /// The site has no space for the file, or cannot get it.
    Missing,
    /// The file or its confirmation is on its way.
    Waiting,
    /// The site fetches the original when a user asks for it.
    OnRequest,
    /// The site has the whole file.
    Stored,
}
