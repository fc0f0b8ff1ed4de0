//! The control stanzas between rooms. Each is a presence whose `<fmuc/>` has one of these children.

use std::time::Duration;

use jid::Jid;
use warren_model::RoomInstance;
use warren_xmpp::broadcast::Precedence;
use warren_xmpp::{ChildRef, ns};

use super::announcement::{Announcement, Known};
use super::early::EarlyReceipt;
use super::erasure::EraseSignal;
use super::read_session;
use super::unheard::Unheard;
use crate::clock::ClockSignal;
use crate::files::signal::Signal as FileSignal;
use crate::gap::Missed;
use crate::sharing::signal::Signal as SharingSignal;
use crate::status::signal::Signal as StatusSignal;
use crate::versioned::Version;

/// The child of `<fmuc/>` that states the purpose of a control stanza.
#[derive(Clone, Debug, PartialEq)]
pub enum Control {
    /// The sender rejects the join, with this explanation, which may be empty.
    Reject(String),
    /// The upstream room has closed the peering.
    Left,
    /// The upstream room asks for a new join.
    Resync,
    Resumed(Resumed),
    /// The upstream room has listed its occupants, and the missed messages follow.
    Backlog,
    /// Ends the downstream room's part of a sync. `confirmed_user` is the user on whose behalf that room joined, if
    /// the user is still present.
    Synced {
        confirmed_user: Option<Jid>,
    },
    /// The downstream room is leaving, so the receiver must remove all occupants who joined through it.
    Gone,
    /// The sender cannot resend all log entries that the receiver missed, because some have been deleted.
    Truncated,
    Missed(Box<Missed>),
    /// The sender has messages that wait for a sync.
    Waiting(Precedence),
    Clock(ClockSignal),
    /// The sender has received the private message with this number.
    Receipt(u64),
    /// The version is missing if the sender has not negotiated versions.
    Announcement(Announcement, Option<Version>),
    Known(Known),
    Erase(EraseSignal),
    EarlyReceipt(EarlyReceipt),
    Status(Box<StatusSignal>),
    Unheard(Unheard),
    File(FileSignal),
    Standby(StandbySignal),
    Sharing(SharingSignal),
}

/// The `<resumed/>` element, which starts the response to a Warren peer's join.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Resumed {
    pub session: Option<RoomInstance>,
    /// The last id that the upstream room has accepted from the downstream room, if any.
    pub h: Option<Box<str>>,
    /// The sequence id after which the upstream room continues sending. `None` if it starts over.
    pub p: Option<Box<str>>,
    /// If it starts over, whether it sends all that the downstream room has missed. `None` if it cannot tell.
    pub is_complete: Option<bool>,
    /// The upstream room has synced with the downstream room before, but has none of its messages.
    pub has_nothing: bool,
    /// A standby that names no message of a room has received none for this long, or ever if it is `None`.
    pub remembers: Option<Duration>,
}

impl Control {
    /// Returns `None` for a malformed element, and for one that has another purpose or belongs to a later release.
    pub(super) fn parse(child: &ChildRef<'_>) -> Option<Self> {
        let text = |name: &str| child.attr(name).map(Box::from);
        Some(match (child.name, child.ns) {
            ("reject", ns::FMUC) => Self::Reject(child.text()),
            ("left", ns::FMUC) => Self::Left,
            ("presence-session", ns::PRESENCE_SESSION) if child.attr("type")? == "truncated" => Self::Truncated,
            ("resync", ns::WARREN_FMUC) => Self::Resync,
            ("resumed", ns::WARREN_FMUC) => {
                let is_complete = child.attr("complete").and_then(|value| value.parse().ok());
                let has_nothing = child.attr("none").is_some();
                Self::Resumed(Resumed {
                    session: read_session(child),
                    h: text("h"),
                    p: text("p"),
                    is_complete,
                    has_nothing,
                    remembers: child.attr("remembers").and_then(|value| value.parse().ok()).map(Duration::from_secs),
                })
            }
            ("missed", ns::WARREN_FMUC) => Self::Missed(Box::new(Missed::parse(child))),
            ("backlog", ns::WARREN_FMUC) => Self::Backlog,
            ("synced", ns::WARREN_FMUC) => {
                Self::Synced { confirmed_user: child.attr("with").and_then(|jid| Jid::new(&jid).ok()) }
            }
            ("gone", ns::WARREN_FMUC) => Self::Gone,
            ("waiting", ns::WARREN_FMUC) => Self::Waiting(parse_waiting(child)),
            ("clock", ns::WARREN_FMUC) => Self::Clock(ClockSignal::parse(child)?),
            ("received", ns::WARREN_FMUC) => Self::Receipt(child.attr("n")?.parse().ok()?),
            ("path" | "total" | "away" | "unreachable" | "serving" | "sites", ns::WARREN_FMUC) => {
                Self::Announcement(Announcement::parse(child)?, child.attr("v").and_then(|v| v.parse().ok()))
            }
            ("probe" | "ready", ns::WARREN_FMUC) => Self::Standby(StandbySignal::parse(child)?),
            ("known", ns::WARREN_FMUC) => Self::Known(Known::parse(child)?),
            ("erase" | "erased", ns::WARREN_FMUC) => Self::Erase(EraseSignal::parse(child)?),
            ("early", ns::WARREN_FMUC) => Self::EarlyReceipt(EarlyReceipt::parse(child)?),
            ("locate" | "located", ns::WARREN_FMUC) => Self::Status(Box::new(StatusSignal::parse(child)?)),
            ("unheard", ns::WARREN_FMUC) => Self::Unheard(Unheard::parse(child)?),
            (_, ns::WARREN_FILES) => Self::File(FileSignal::parse(child)?),
            (_, ns::WARREN_FMUC) => Self::Sharing(SharingSignal::parse(child)?),
            _ => return None,
        })
    }

    /// Whether XEP-0289 defines the element.
    pub(super) fn is_standard(&self) -> bool {
        matches!(self, Self::Reject(_) | Self::Left)
    }
}

/// The exchange that precedes a ship's move to another upstream room. It is far smaller than a join, and leaves no state.
#[derive(Clone, Debug, PartialEq)]
pub enum StandbySignal {
    Probe,
    /// A standby names the session of the original room.
    Ready {
        origin: Option<String>,
    },
}

impl StandbySignal {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        match element.name {
            "probe" => Some(Self::Probe),
            "ready" => Some(Self::Ready { origin: element.attr("origin").map(String::from) }),
            _ => None,
        }
    }
}

pub(crate) fn parse_waiting(element: &ChildRef<'_>) -> Precedence {
    if element.attr("urgent").is_some_and(|value| value == "true") { Precedence::Urgent } else { Precedence::Normal }
}
