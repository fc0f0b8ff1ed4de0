//! What equal sites share in order to page a person (`docs/internals/protocol-people.md#phones`).
//!
//! Each field of a [`Phone`] is a register in which the greater value wins, so the order of fields and variants in these
//! types is part of the protocol. The registers are separate, so that no routine change can undo an end.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::UnixMs;

/// How long a person is paged after the last check with the login provider.
pub const GRACE_PERIOD: Duration = Duration::from_hours(7 * 24);

/// The phones by a hash of the user name, so that an ended one does not name its owner.
pub type Phones = BTreeMap<String, Phone>;

/// The shared state of one user name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phone {
    /// Some site has disabled or deleted the account.
    pub barred: Flag,
    /// The person has silenced even pages.
    pub quiet: Flag,
    /// The latest topic.
    pub topic: Option<Topic>,
}

impl Phone {
    /// Combines two states. The result depends on neither order nor repetition.
    #[must_use]
    pub fn merged(&self, other: &Self) -> Self {
        Self {
            barred: self.barred.max(other.barred),
            quiet: self.quiet.max(other.quiet),
            topic: self.topic.as_ref().max(other.topic.as_ref()).cloned(),
        }
    }

    /// The topic, unless it has ended.
    pub fn subscription(&self) -> Option<&Subscription> {
        match &self.topic.as_ref()?.state {
            TopicState::Live(subscription) => Some(subscription),
            TopicState::Ended | TopicState::Revoked => None,
        }
    }

    /// The last check of a topic that has not ended.
    pub fn check(&self) -> Option<&Check> {
        self.subscription()?.check.as_ref()
    }

    /// Like [`Self::check`].
    pub fn check_mut(&mut self) -> Option<&mut Check> {
        match &mut self.topic.as_mut()?.state {
            TopicState::Live(subscription) => subscription.check.as_mut(),
            TopicState::Ended | TopicState::Revoked => None,
        }
    }
}

/// A boolean for which the last writer wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Flag {
    version: UnixMs,
    is_set: bool,
}

impl Flag {
    /// The value.
    pub fn is_set(self) -> bool {
        self.is_set
    }

    /// Overrides every value that was written before `now`, or that this site knows.
    pub fn set(&mut self, is_set: bool, now: UnixMs) {
        *self = Self { version: next_version(self.version, now), is_set };
    }
}

/// A version above `known`. It follows the clock, because a rebuilt site knows none.
pub fn next_version(known: UnixMs, now: UnixMs) -> UnixMs {
    now.max(known.plus(Duration::from_millis(1)))
}

/// An ntfy topic, or its end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Topic {
    /// An end keeps the version, so that a restored site cannot end a later topic.
    pub version: UnixMs,
    /// Whether the topic is in use.
    pub state: TopicState,
    /// A hash of the ntfy server and of the person's identity. A site uses the topic only if it computes the same.
    pub scope: String,
}

/// Whether a [`Topic`] is in use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TopicState {
    /// It gets pages.
    Live(Box<Subscription>),
    /// It has ended without the person's choice.
    Revoked,
    /// The person has turned it off.
    Ended,
}

/// A topic that is in use. `Debug` omits the topic, which is a secret.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subscription {
    /// The user name.
    pub user: String,
    /// The topic's name.
    pub topic: String,
    /// Whether the topic is older than its sharing. The person may then still use another one on another site.
    pub is_adopted: bool,
    /// `None` for an account that each site declares.
    pub check: Option<Check>,
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("user", &self.user).field("check", &self.check).finish_non_exhaustive()
    }
}

/// What the login provider has last said about a person.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Check {
    /// The time of the check, which is also its version.
    pub at: UnixMs,
    /// The provider no longer accepts the person.
    pub is_rejected: bool,
    /// Without a further check by this time, the login counts as lost. Any site may bring it forward.
    pub due: Reverse<UnixMs>,
    /// When a site last asked the person to log in.
    pub asked_at: Option<UnixMs>,
    /// The room domain of the site that has checked.
    pub site: String,
    /// The provider's `sub` claim.
    pub subject: String,
    /// The person's full name.
    pub display_name: Option<String>,
    /// The person's groups.
    pub groups: BTreeSet<String>,
    /// The groups that the person has left. A site with its own login of the person ends those at once.
    pub former_groups: BTreeSet<String>,
}

impl Check {
    /// The end of the [`GRACE_PERIOD`].
    pub fn expires_at(&self) -> UnixMs {
        self.at.plus(GRACE_PERIOD)
    }
}
