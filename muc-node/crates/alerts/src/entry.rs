//! What a log entry says about alerts.
//!
//! A *version* orders the entries of one author. It is the time on the author's site, raised above the author's
//! previous version. A webhook's is also raised to its sender's times, because a rebuilt site may have a wrong clock.

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::UnixMs;

use crate::{Id, Scope};

/// One statement. A message can hold many.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    /// An alert fires, or still does.
    Fired(Firing),
    /// A webhook reports the end of an alert.
    Ended(End),
    /// A person responds to alerts.
    Marked(Mark),
}

impl Entry {
    /// Whether it can start or stop a page.
    pub fn is_critical(&self) -> bool {
        match self {
            Self::Fired(Firing { pages, .. }) | Self::Ended(End { pages, .. }) => *pages,
            Self::Marked(_) => true,
        }
    }
}

/// A user or a webhook.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Person {
    /// Equal for the accounts that one person has on equal sites.
    pub id: Id,
    /// One of those accounts.
    pub jid: BareJid,
}

impl Person {
    /// Names the account as the source of alerts. Unlike [`Self::id`], it differs between sites.
    pub fn source(&self) -> Id {
        Id::of(&[self.jid.as_str()])
    }
}

/// Where an alert comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// A monitoring system, which also reports its end.
    Alert,
    /// An urgent message. It ends when it is acknowledged, and its text is only in the log.
    Message {
        /// Each named person must acknowledge it. Otherwise anybody may, as for [`Self::Alert`].
        needs_each: bool,
        /// It has `@all`, so its names do not narrow the page.
        is_for_all: bool,
    },
}

/// The description of an alert. The one with the highest version counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Details {
    /// The version of the entry.
    pub version: UnixMs,
    /// Where the alert comes from.
    pub kind: Kind,
    /// The author of the entry.
    pub author: Person,
    /// The author's nick.
    pub nick: String,
    /// When the alert began, by the sender's clock.
    pub start: UnixMs,
    /// The name of the alerting rule.
    pub name: String,
    /// What distinguishes the alert from the others of its rule.
    pub summary: String,
    /// The people whom it addresses as `@name`.
    pub named: Vec<Person>,
}

/// See [`Entry::Fired`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Firing {
    /// Equal on all sites whose webhooks have the same name, and report the same fingerprint and start.
    pub id: Id,
    /// The fingerprint. The entry ends whatever its author has fired under this key before.
    pub key: Id,
    /// The group that has listed the alert.
    pub group: Option<Id>,
    /// The combined message that reports the alert.
    pub message: Option<Id>,
    /// Whether the alert is critical.
    pub pages: bool,
    /// The description.
    pub details: Details,
    /// The `@name`s of a webhook's alert. Each room looks them up for [`Details::named`] when it logs the entry.
    #[serde(default)]
    pub names: Vec<String>,
}

/// See [`Entry::Ended`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The [`Person::source`] of the webhook.
    pub source: Id,
    /// See [`Firing::key`].
    pub key: Id,
    /// The version of the entry.
    pub version: UnixMs,
    /// When the alert ended, by the sender's clock.
    pub at: UnixMs,
    /// Whether the alert may be a critical one. It only decides how the entry travels.
    pub pages: bool,
}

/// See [`Entry::Marked`]. Of a person's marks on an alert, the greatest counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Mark {
    /// The version of the entry.
    pub version: UnixMs,
    /// The response.
    pub kind: MarkKind,
    /// The alerts.
    pub scope: Scope,
    /// The [`Person::id`] of the author.
    pub person: Id,
    /// The author's nick. Empty after an erasure.
    pub nick: String,
    /// The mark belongs to a reaction, so removing that reaction withdraws it.
    pub is_reaction: bool,
    /// The id that the author has while their site is not an equal one. The list of those sites can change between an
    /// acknowledgement and its withdrawal.
    #[serde(default)]
    pub account: Id,
}

/// A person's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MarkKind {
    /// Stops the pages.
    Acknowledged,
    /// Takes the person's acknowledgement back.
    Withdrawn,
    /// Ends the alert. It cannot be taken back.
    Closed,
}
