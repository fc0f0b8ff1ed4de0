//! The values that a room announces to a connected peer, and their confirmation.

use std::collections::BTreeSet;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::UnixMs;
use warren_model::people::clean_name;
use warren_xmpp::{ChildRef, El, ns};

use super::{MAX_PATH_ROOMS, parse_rooms};
use crate::Version;
use crate::outage::MAX_REPORTED_ROOMS;

/// The kind of an [`Announcement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    Path,
    Total,
    Away,
    Unreachable,
    Serving,
    Sites,
    Relayed,
    OnCall,
    Pageable,
}

impl Topic {
    /// The name of the element.
    fn name(self) -> &'static str {
        match self {
            Self::Path => "path",
            Self::Total => "total",
            Self::Away => "away",
            Self::Unreachable => "unreachable",
            Self::Serving => "serving",
            Self::Sites => "sites",
            Self::Relayed => "relaying",
            Self::OnCall => "on-call",
            Self::Pageable => "pageable",
        }
    }

    fn parse(name: &str) -> Option<Self> {
        [
            Self::Path,
            Self::Total,
            Self::Away,
            Self::Unreachable,
            Self::Serving,
            Self::Sites,
            Self::Relayed,
            Self::OnCall,
            Self::Pageable,
        ]
        .into_iter()
        .find(|topic| topic.name() == name)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Announcement {
    /// The sender's chain of upstream rooms up to the root of the federation tree, nearest first.
    Path(Vec<BareJid>),
    /// The number of people in the room, except those who take part through the receiver.
    Total(u32),
    /// The sender's site is in maintenance until this time.
    Away(UnixMs),
    /// The rooms that the sender cannot reach, directly or through its other peers.
    Unreachable(Vec<BareJid>),
    /// The rooms that are joined to the sender, which is the receiver's standby.
    Serving(Vec<BareJid>),
    /// The site list in the sender's answers about the delivery status may lack a site.
    Sites,
    /// The rooms of further equal sites to which the sender connects the receiver.
    Relayed(Vec<BareJid>),
    /// The newest hand-over that the sender knows.
    OnCall(HandOver),
    /// A digest of the user name of each person whom the sender, or an equal site behind it, can page.
    Pageable(BTreeSet<u64>),
}

/// Puts a person on call. Of a room's hand-overs, the greatest counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HandOver {
    /// The time on the author's site, raised above the version that it replaces.
    pub version: UnixMs,
    /// `None` for nobody.
    pub user: Option<BareJid>,
    /// The name that the room shows for `user`.
    pub name: String,
    /// The version at which the duty began. A confirmation of the same person keeps it.
    pub since: UnixMs,
}

impl Announcement {
    /// The people in one [`Self::Pageable`]. The receiver counts further ones only if it can page them itself.
    pub const MAX_PAGEABLE: usize = 500;

    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        Some(match Topic::parse(element.name)? {
            Topic::Path => Self::Path(parse_rooms(&element.text(), MAX_PATH_ROOMS)),
            Topic::Total => Self::Total(element.attr("n")?.parse().ok()?),
            Topic::Away => Self::Away(element.attr("until")?.parse().ok()?),
            Topic::Sites => Self::Sites,
            Topic::Pageable => {
                let text = element.text();
                let keys = text.split(' ').filter_map(|key| u64::from_str_radix(key, 16).ok());
                Self::Pageable(keys.take(Self::MAX_PAGEABLE).collect())
            }
            Topic::OnCall => Self::OnCall(HandOver {
                version: UnixMs(element.attr("at")?.parse().ok()?),
                user: element.attr("jid").map(|user| BareJid::new(&user)).transpose().ok()?,
                since: UnixMs(element.attr("since")?.parse().ok()?),
                name: clean_name(&element.text()),
            }),
            Topic::Relayed => Self::Relayed(parse_rooms(&element.text(), MAX_PATH_ROOMS)),
            Topic::Serving => Self::Serving(parse_rooms(&element.text(), MAX_REPORTED_ROOMS)),
            Topic::Unreachable => Self::Unreachable(parse_rooms(&element.text(), MAX_REPORTED_ROOMS)),
        })
    }

    pub fn topic(&self) -> Topic {
        match self {
            Self::Path(_) => Topic::Path,
            Self::Total(_) => Topic::Total,
            Self::Away(_) => Topic::Away,
            Self::Unreachable(_) => Topic::Unreachable,
            Self::Serving(_) => Topic::Serving,
            Self::Sites => Topic::Sites,
            Self::Relayed(_) => Topic::Relayed,
            Self::OnCall(_) => Topic::OnCall,
            Self::Pageable(_) => Topic::Pageable,
        }
    }

    /// Builds the element. It has no version as a part of the response to a join.
    pub fn to_element(&self, version: Option<Version>) -> El {
        let element = El::ns(self.topic().name(), ns::WARREN_FMUC).attr_opt("v", version.map(|it| it.to_string()));
        let list = |rooms: &[BareJid]| rooms.iter().map(|room| room.as_str()).collect::<Vec<_>>().join(" ");
        match self {
            Self::Path(rooms) => element.text(&list(&rooms[..rooms.len().min(MAX_PATH_ROOMS)])),
            Self::Total(total) => element.attr("n", total.to_string()),
            Self::Away(until) => element.attr("until", until.to_string()),
            Self::Unreachable(rooms) | Self::Serving(rooms) | Self::Relayed(rooms) => element.text(&list(rooms)),
            Self::Sites => element,
            Self::Pageable(keys) => {
                element.text(&keys.iter().map(|key| format!("{key:x}")).collect::<Vec<_>>().join(" "))
            }
            Self::OnCall(HandOver { version, user, name, since }) => element
                .attr("at", version.0.to_string())
                .attr("since", since.0.to_string())
                .attr_opt("jid", user.as_ref().map(|it| it.as_str()))
                .text(name),
        }
    }
}

/// The `<known/>` element: the version of a topic that the sender has.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Known {
    pub topic: Topic,
    pub version: Version,
}

impl Known {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        Some(Self { topic: Topic::parse(&element.attr("type")?)?, version: element.attr("v")?.parse().ok()? })
    }

    pub fn to_element(self) -> El {
        El::ns("known", ns::WARREN_FMUC).attr("type", self.topic.name()).attr("v", self.version.to_string())
    }
}
