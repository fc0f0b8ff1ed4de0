//! The extensions that each side offers in `<peering/>` or `<resumed/>`, and that apply if both do.

use warren_model::UnixMs;
use warren_xmpp::{ChildRef, El};

use crate::Version;
use crate::archive::CheckId;

/// One side's offer.
#[expect(clippy::struct_excessive_bools, reason = "each is one attribute")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extensions {
    /// Only in a join: the sender accepts a total instead of the occupants.
    pub summary: Option<SummaryOffer>,
    /// The messages that may overtake a backlog on their way to the sender.
    pub early: Option<EarlyOffer>,
    /// The rooms exchange the delivery status.
    pub status: bool,
    /// Both directions catch up at once.
    pub duplex: bool,
    /// Private messages are confirmed.
    pub receipts: bool,
    /// Files travel with their messages.
    pub files: bool,
    /// Reports of gaps are relayed.
    pub gaps: bool,
    /// A message lists the accounts that it mentions.
    pub mentions: bool,
    /// A quiet peering outlasts an outage without a sync, and the rooms send `<waiting/>`.
    pub pause: bool,
    /// The sender's time, if it takes part in measuring the clocks.
    pub time: Option<UnixMs>,
    /// Announcements have versions, and the sender's are outdated up to this one.
    pub versions: Option<Version>,
    /// The rooms audit their archives, and this is the latest check that the sender has received.
    pub audit: Option<CheckId>,
}

impl Extensions {
    pub(super) fn read(element: &ChildRef<'_>) -> Self {
        let flag = |name| element.attr(name).is_some_and(|value| value == "true");
        Self {
            summary: element.attr("summary").and_then(|offer| SummaryOffer::parse(&offer)),
            early: element.attr("early").map(|offer| EarlyOffer::parse(&offer)),
            status: flag("status"),
            duplex: flag("duplex"),
            receipts: flag("receipts"),
            files: flag("files"),
            gaps: flag("gaps"),
            mentions: flag("mentions"),
            pause: flag("pause"),
            time: element.attr("t").and_then(|t| t.parse().ok()),
            versions: element.attr("versions").and_then(|floor| floor.parse().ok()),
            audit: element.attr("audit").and_then(|id| id.parse().ok()),
        }
    }

    pub fn add_to(self, element: El) -> El {
        element
            .attr_opt("summary", self.summary.map(SummaryOffer::as_str))
            .attr_opt("early", self.early.map(EarlyOffer::as_str))
            .attr_opt("status", self.status.then_some("true"))
            .attr_opt("duplex", self.duplex.then_some("true"))
            .attr_opt("receipts", self.receipts.then_some("true"))
            .attr_opt("files", self.files.then_some("true"))
            .attr_opt("gaps", self.gaps.then_some("true"))
            .attr_opt("mentions", self.mentions.then_some("true"))
            .attr_opt("pause", self.pause.then_some("true"))
            .attr_opt("t", self.time.map(|time| time.to_string()))
            .attr_opt("versions", self.versions.map(|floor| floor.to_string()))
            .attr_opt("audit", self.audit.map(|id| id.to_string()))
    }
}

/// The messages for which a room requests early copies in a join or its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlyOffer {
    Urgent,
    All,
}

impl EarlyOffer {
    /// Parses the attribute `early` of `<peering/>` or `<resumed/>`.
    pub(super) fn parse(text: &str) -> Self {
        if text == "all" { Self::All } else { Self::Urgent }
    }

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Urgent => "urgent",
            Self::All => "all",
        }
    }
}

/// The attribute `summary` of a downstream room's `<peering/>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SummaryOffer {
    /// The upstream site's configuration decides.
    Accepted,
    Requested,
}

impl SummaryOffer {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Accepted => "accept",
            Self::Requested => "request",
        }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        [Self::Accepted, Self::Requested].into_iter().find(|offer| offer.as_str() == text)
    }
}
