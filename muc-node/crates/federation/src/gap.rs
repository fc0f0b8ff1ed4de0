//! *Gaps*: messages that a room will not or may not receive.

use std::collections::BTreeSet;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Now, UnixMs};
use warren_xmpp::{ChildRef, El, ns};

use crate::{is_plausible_timestamp, wire};

/// A peer's report of a larger gap is treated as one of unknown size.
const MAX_REPORTED_MESSAGES: u64 = 100_000_000;

/// Messages that one room of a peering lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The number of messages, or 0 if it is unknown.
    pub messages: u64,
    /// When the first and the last of them were sent, if that is known.
    pub period: Option<(UnixMs, UnixMs)>,
    /// Why the messages are missing.
    #[serde(default)]
    pub cause: GapCause,
}

/// The cause of a [`Gap`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GapCause {
    /// The sender's retention has deleted the messages, under unknown or several limits.
    #[default]
    Retention,
    /// They were older than the sender's `archive.maxAge`.
    ArchiveAge,
    /// They exceeded the sender's archive, and the receiver was not joined, so no backlog was kept.
    ArchiveSize,
    /// They exceeded the sender's backlog limits.
    Backlog,
    /// The sender never received them.
    Relayed,
    /// A standby cannot continue where this room stopped, but the preferred upstream room is expected to.
    Pending,
    /// The sender cannot continue where this room stopped.
    Unsupplied,
    /// The sender may lack them itself.
    Inherited,
    /// The upstream room has lost its data during an outage.
    Rebuilt,
    /// This site's store has lost entries that a peer had received.
    Restored,
}

impl GapCause {
    const ALL: [Self; 10] = [
        Self::Retention,
        Self::ArchiveAge,
        Self::ArchiveSize,
        Self::Backlog,
        Self::Relayed,
        Self::Pending,
        Self::Unsupplied,
        Self::Inherited,
        Self::Rebuilt,
        Self::Restored,
    ];

    /// The value of the attribute `cause`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Retention => "retention",
            Self::ArchiveAge => "age",
            Self::ArchiveSize => "archive",
            Self::Backlog => "backlog",
            Self::Relayed => "relayed",
            Self::Pending => "pending",
            Self::Unsupplied => "unsupplied",
            Self::Inherited => "inherited",
            Self::Rebuilt => "rebuilt",
            Self::Restored => "restored",
        }
    }

    /// Whether retention has deleted messages. With any other cause, it is only possible that some are missing.
    pub fn is_certain(self) -> bool {
        !matches!(self, Self::Pending | Self::Unsupplied | Self::Inherited | Self::Rebuilt | Self::Restored)
    }
}

/// The gaps of a peering, as the node's status shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapStatus {
    /// This room waits for its preferred upstream room to supply what the peer lacks.
    Pending,
    /// The direction of the latest final gap, and when it was announced.
    Final(GapDirection, UnixMs),
}

/// Which room of a peering lacks the messages of a [`Gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GapDirection {
    /// This room lacks the peer's messages.
    Inbound,
    /// The peer lacks this room's messages.
    Outbound,
}

impl GapDirection {
    /// Both directions, in the order of their discriminants.
    pub const ALL: [Self; 2] = [Self::Inbound, Self::Outbound];

    /// The value of the metric label and of the log field.
    pub fn name(self) -> &'static str {
        match self {
            Self::Inbound => "inbound",
            Self::Outbound => "outbound",
        }
    }
}

impl Gap {
    /// The sum of two gaps.
    pub(super) fn merge(self, other: Self) -> Self {
        let cause = match (self.cause, other.cause) {
            (a, b) if a == b => a,
            (a, b) if a.is_certain() && b.is_certain() => GapCause::Retention,
            _ => GapCause::Unsupplied,
        };
        Self {
            messages: self.messages.saturating_add(other.messages),
            period: self.period.zip(other.period).map(|(a, b)| (a.0.min(b.0), a.1.max(b.1))),
            cause,
        }
    }

    /// Removes the figures of a peer's report that are implausible.
    #[must_use]
    pub fn plausible(self, now: Now) -> Self {
        Self {
            messages: if self.messages <= MAX_REPORTED_MESSAGES { self.messages } else { 0 },
            period: self.period.filter(|(_, last)| is_plausible_timestamp(now, *last)),
            cause: self.cause,
        }
    }

    /// Parses the attributes of `<gap/>` or `<missed/>`.
    pub(super) fn read(element: &ChildRef<'_>) -> Option<Self> {
        let time = |name| element.attr(name)?.parse::<UnixMs>().ok();
        let messages = element.attr("messages")?.parse::<u32>().ok()?.into();
        let period = time("first").zip(time("last")).filter(|(first, last)| first <= last);
        let cause = GapCause::ALL.into_iter().find(|cause| element.attr("cause").as_deref() == Some(cause.name()));
        Some(Self { messages, period, cause: cause.unwrap_or_default() })
    }

    pub fn add_to(self, element: El) -> El {
        element
            .attr("messages", self.messages.to_string())
            .attr_opt("first", self.period.map(|(first, _)| first.to_string()))
            .attr_opt("last", self.period.map(|(_, last)| last.to_string()))
            .attr("cause", self.cause.name())
    }
}

/// The maximum number of rooms that one report names.
pub(crate) const MAX_UNREACHED_ROOMS: usize = 32;

/// The `<missed/>` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missed {
    pub gap: Gap,
    /// The rooms that will not get the messages. It is empty if the sender itself lacks them.
    pub unreached: BTreeSet<BareJid>,
}

impl Missed {
    pub fn parse(element: &ChildRef<'_>) -> Self {
        let unreached = wire::parse_rooms(&element.text(), MAX_UNREACHED_ROOMS).into_iter().collect();
        Self { gap: Gap::read(element).unwrap_or_default(), unreached }
    }

    /// An upstream room that cannot supply messages does not know whether another room will. Their authors therefore
    /// learn of a final gap from the room that has it.
    pub fn is_news_to_source(&self) -> bool {
        self.gap.cause == GapCause::Unsupplied && self.unreached.is_empty()
    }

    pub fn to_element(&self) -> El {
        let rooms: Vec<_> = self.unreached.iter().map(|room| room.as_str()).collect();
        self.gap.add_to(El::ns("missed", ns::WARREN_FMUC).text(&rooms.join(" ")))
    }
}
