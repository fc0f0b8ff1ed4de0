//! The control stanzas between rooms, each a presence whose `<fmuc/>` has a [`Control`] as its child, and the small
//! elements that they share with other stanzas.

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::RoomInstance;
use warren_xmpp::broadcast::Precedence;
use warren_xmpp::{ChildRef, El, ns};

use super::announcement::{Announcement, Known};
use super::departure::DepartureSignal;
use super::erasure::EraseSignal;
use super::read_session;
use crate::files::Signal as FileSignal;
use crate::sharing::Signal as SharingSignal;
use crate::status::Signal as StatusSignal;
use crate::{ClockSignal, Missed, Version};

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
    Announcement(Announcement, Version),
    Known(Known),
    Erase(EraseSignal),
    Departure(DepartureSignal),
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
    /// An earlier room at the upstream room's address was destroyed on purpose, so a new session is no sign of a loss.
    pub follows_destruction: bool,
    /// A standby that names no message of a room has received none for this long, or ever if it is `None`.
    pub remembers: Option<Duration>,
}

impl Control {
    /// Returns `None` for a malformed element, and for one that has another purpose or is unknown.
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
                    follows_destruction: child.attr("destroyed").is_some(),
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
            (
                "path" | "total" | "away" | "unreachable" | "serving" | "sites" | "relaying" | "on-call" | "pageable",
                ns::WARREN_FMUC,
            ) => Self::Announcement(Announcement::parse(child)?, child.attr("v")?.parse().ok()?),
            ("probe" | "ready", ns::WARREN_FMUC) => Self::Standby(StandbySignal::parse(child)?),
            ("known", ns::WARREN_FMUC) => Self::Known(Known::parse(child)?),
            ("erase" | "erased", ns::WARREN_FMUC) => Self::Erase(EraseSignal::parse(child)?),
            ("depart" | "departed", ns::WARREN_FMUC) => Self::Departure(DepartureSignal::parse(child)?),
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
        /// An earlier room at its address was destroyed.
        follows_destruction: bool,
    },
}

impl StandbySignal {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        match element.name {
            "probe" => Some(Self::Probe),
            "ready" => Some(Self::Ready {
                origin: element.attr("origin").map(String::from),
                follows_destruction: element.attr("destroyed").is_some(),
            }),
            _ => None,
        }
    }
}

pub(crate) fn parse_waiting(element: &ChildRef<'_>) -> Precedence {
    if element.attr("urgent").is_some_and(|value| value == "true") { Precedence::Urgent } else { Precedence::Normal }
}

/// The `type` of a `<ban/>` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BanSignal {
    /// The stanza bans a user, and its sender will report the end of the ban.
    Tracked,
    /// The sender asks whether this user is still banned. Only a ban that has ended gets a response.
    Query(BareJid),
    /// The ban of this user or domain has ended.
    Lifted(BareJid),
    /// An equal site has banned this person, with this reason, and will report the end of the ban.
    Imposed(BareJid, Option<Box<str>>),
}

impl BanSignal {
    pub(super) fn parse(type_: Option<&str>, jid: Option<BareJid>, reason: Option<Box<str>>) -> Option<Self> {
        match type_? {
            "tracked" => Some(Self::Tracked),
            "query" => jid.map(Self::Query),
            "lifted" => jid.map(Self::Lifted),
            "imposed" => jid.map(|jid| Self::Imposed(jid, reason)),
            _ => None,
        }
    }

    pub fn to_element(&self) -> El {
        let (type_, jid) = match self {
            Self::Tracked => ("tracked", None),
            Self::Query(jid) => ("query", Some(jid.as_str())),
            Self::Lifted(jid) => ("lifted", Some(jid.as_str())),
            Self::Imposed(jid, _) => ("imposed", Some(jid.as_str())),
        };
        let reason = if let Self::Imposed(_, reason) = self { reason.as_deref() } else { None };
        El::ns("ban", ns::WARREN_FMUC).attr("type", type_).attr_opt("jid", jid).attr_opt("reason", reason)
    }
}

/// The response to an early copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlyReceipt {
    /// The stanza id of the message.
    pub id: Box<str>,
    pub is_stored: bool,
}

impl EarlyReceipt {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let is_stored = match &*element.attr("type")? {
            "stored" => true,
            "refused" => false,
            _ => return None,
        };
        Some(Self { id: element.attr("id")?.into(), is_stored })
    }

    pub fn to_element(&self) -> El {
        let outcome = if self.is_stored { "stored" } else { "refused" };
        El::ns("early", ns::WARREN_FMUC).attr("type", outcome).attr("id", &self.id)
    }
}

/// The `<early/>` element in a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EarlySignal {
    /// An early copy. Only a replica gets it in the sequence, at its position in the primary's log.
    Copy,
    /// Replaces a message in the sequence, because the receiver has stored its early copy.
    Turn,
    /// Replaces a retracted message in the sequence, because it was queued or the receiver may have its early copy.
    Withdrawn,
}

impl EarlySignal {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        match element.attr("type").as_deref() {
            None => Some(Self::Copy),
            Some("turn") => Some(Self::Turn),
            Some("withdrawn") => Some(Self::Withdrawn),
            Some(_) => None,
        }
    }

    pub fn to_element(&self) -> El {
        let early = El::ns("early", ns::WARREN_FMUC);
        match self {
            Self::Copy => early,
            Self::Turn => early.attr("type", "turn"),
            Self::Withdrawn => early.attr("type", "withdrawn"),
        }
    }
}

/// What the refusing room has done with a user's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// It holds them until its `vouch` setting covers the user.
    Held,
    Dropped,
    /// It has published the messages that it held.
    Published,
}

impl Outcome {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Dropped => "dropped",
            Self::Published => "published",
        }
    }
}

/// A parsed `<unheard/>` element.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Unheard {
    pub user: Jid,
    /// The refusing room.
    pub by: BareJid,
    pub outcome: Outcome,
}

impl Unheard {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let type_ = element.attr("type")?;
        let outcome =
            [Outcome::Held, Outcome::Dropped, Outcome::Published].into_iter().find(|o| o.as_str() == type_)?;
        Some(Self {
            user: Jid::new(&element.attr("jid")?).ok()?,
            by: BareJid::new(&element.attr("by")?).ok()?,
            outcome,
        })
    }

    pub fn to_element(&self) -> El {
        let element = El::ns("unheard", ns::WARREN_FMUC).attr("type", self.outcome.as_str());
        element.attr("jid", self.user.as_str()).attr("by", self.by.as_str())
    }
}
