//! The terms that each side states in `<peering/>` or `<resumed/>`. An option applies if both offer it.

use warren_model::UnixMs;
use warren_xmpp::{ChildRef, El};

use crate::Version;
use crate::archive::CheckId;

/// One side's offer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extensions {
    /// Only in a join: the sender accepts a total instead of the occupants.
    pub summary: Option<SummaryOffer>,
    /// The messages that may overtake a backlog on their way to the sender.
    pub early: Option<EarlyOffer>,
    /// Both directions catch up at once.
    pub duplex: bool,
    /// Files travel with their messages.
    pub files: bool,
    /// A quiet peering outlasts an outage without a sync, and the rooms send `<waiting/>`.
    pub pause: bool,
    /// The sender's time. Other software states none.
    pub time: Option<UnixMs>,
    /// The sender's announcements are outdated up to this version.
    pub versions: Version,
    /// The rooms audit their archives, and this is the latest check that the sender has received.
    pub audit: Option<CheckId>,
}

impl Extensions {
    pub(super) fn read(element: &ChildRef<'_>) -> Self {
        let flag = |name| element.attr(name).is_some_and(|value| value == "true");
        Self {
            summary: element.attr("summary").and_then(|offer| SummaryOffer::parse(&offer)),
            early: element.attr("early").map(|offer| EarlyOffer::parse(&offer)),
            duplex: flag("duplex"),
            files: flag("files"),
            pause: flag("pause"),
            time: element.attr("t").and_then(|t| t.parse().ok()),
            versions: element.attr("versions").and_then(|floor| floor.parse().ok()).unwrap_or_default(),
            audit: element.attr("audit").and_then(|id| id.parse().ok()),
        }
    }

    pub fn add_to(self, element: El) -> El {
        element
            .attr_opt("summary", self.summary.map(SummaryOffer::as_str))
            .attr_opt("early", self.early.map(EarlyOffer::as_str))
            .attr_opt("duplex", self.duplex.then_some("true"))
            .attr_opt("files", self.files.then_some("true"))
            .attr_opt("pause", self.pause.then_some("true"))
            .attr_opt("t", self.time.map(|time| time.to_string()))
            .attr("versions", self.versions.to_string())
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
