//! Why a peering is in its current state, and why a room refuses a join. Administrators read these texts.

use std::fmt;
use std::sync::Arc;

use jid::BareJid;

use crate::restriction::Mismatch;

/// The maximum length of the text with which a peer explains a rejection. Longer text is truncated.
const MAX_QUOTED_CHARS: usize = 160;

/// Ends the explanation of a rejection whose cause is a cycle.
const CYCLE_SUFFIX: &str = "(circular federation)";

/// The cause of a peering's state. Its text never names a user, but it may quote the peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PeeringReason {
    /// The peering works. The text is empty.
    Healthy,
    /// The peering is not needed, because the joining room has no occupants.
    #[default]
    NoOccupants,
    /// The peering is not needed, because the joining room prefers another upstream room.
    Fallback,
    /// This room has sent a join, and the response is not complete yet.
    AwaitingResponse,
    /// The rooms exchange the entries that they have missed.
    Resynchronising,
    /// This room has ended the peering.
    Closed,
    /// The upstream room has ended the peering, although this room still needs it.
    ClosedByPeer,
    /// This room is a copy whose source has vanished, or no longer knows it.
    Detached,
    /// The peering was lost.
    Lost(Loss),
    /// The peering was lost during a maintenance window that the peer has announced.
    Maintenance,
    /// This room has left its upstream room in order to break a cycle.
    Cycle,
    /// The peer has rejected this room's join, with this explanation.
    RejectedByPeer(Arc<str>),
    /// This site has refused the peer's join.
    Refused(JoinRefusal),
    /// This site refuses the users of this domain, because its `vouch` setting does not allow the peer to relay them.
    NotVouchedHere(Arc<str>),
    /// The peer refuses the users of this domain, because its `vouch` setting does not allow this site to relay them.
    NotVouchedByPeer(Arc<str>),
}

impl PeeringReason {
    /// A rejection with the peer's explanation, which is truncated.
    pub fn rejected_by_peer(explanation: &str) -> Self {
        Self::RejectedByPeer(explanation.trim().chars().take(MAX_QUOTED_CHARS).collect::<String>().into())
    }

    /// Whether this room or a Warren peer has refused the peering because the rooms are already connected.
    pub fn is_cycle(&self) -> bool {
        matches!(self, Self::Cycle) || matches!(self, Self::RejectedByPeer(text) if text.ends_with(CYCLE_SUFFIX))
    }

    /// Whether either room has refused the other, because their restrictions differ.
    pub fn is_restriction(&self) -> bool {
        matches!(self, Self::Refused(JoinRefusal::Restriction(_)))
    }

    /// Whether the peering works or is not needed.
    pub fn is_healthy(&self) -> bool {
        matches!(self, Self::Healthy | Self::NoOccupants | Self::Fallback)
    }
}

impl fmt::Display for PeeringReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Healthy => Ok(()),
            Self::NoOccupants => f.write_str("the joining room has no occupants"),
            Self::Fallback => f.write_str("the joining room uses this one only while its preferred candidate is away"),
            Self::AwaitingResponse => f.write_str("waiting for the response to the join"),
            Self::Resynchronising => f.write_str("exchanging missed messages"),
            Self::Closed => f.write_str("this site closed the peering"),
            Self::ClosedByPeer => f.write_str("the peer closed the peering"),
            Self::Detached => f.write_str("the copy is detached, because the peer no longer has or shares the room"),
            Self::Lost(loss) => loss.fmt(f),
            Self::Maintenance => f.write_str("the peer is down for announced maintenance"),
            Self::Cycle => f.write_str("this room left the peer, because the rooms form a cycle"),
            Self::RejectedByPeer(text) if text.is_empty() => f.write_str("the peer rejected the join without a reason"),
            Self::RejectedByPeer(text) => write!(f, "the peer rejected the join: \"{text}\""),
            Self::Refused(
                refusal @ (JoinRefusal::OfferRefused(_)
                | JoinRefusal::OfferRefusedByPeer(_)
                | JoinRefusal::Restriction(_)),
            ) => refusal.fmt(f),
            Self::Refused(refusal) => write!(f, "this site refused the join: {refusal}"),
            Self::NotVouchedHere(domain) => {
                write!(
                    f,
                    "this site refuses the users of {domain}: spec.vouch of the FederationPeer does not cover them"
                )
            }
            Self::NotVouchedByPeer(domain) => {
                write!(f, "the peer refuses the users of {domain}: its spec.vouch for this site does not cover them")
            }
        }
    }
}

/// How a room found that a peering was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The peer's domain does not respond to pings.
    DomainUnreachable,
    /// A server returned a stanza for the peer with a transport error.
    Bounced,
    /// The peer did not acknowledge a stanza or finish a response in time.
    Timeout,
    /// The peer does not respond to joins, or to requests to join again.
    NoResponse,
    /// The peer's sequence of stanzas has a gap, so a stanza was lost in transit.
    Gap,
    /// The connection to the peer's site ended while a response was outstanding.
    Interrupted,
    /// Too many stanzas are unacknowledged.
    Overflow,
    /// The room was loaded from the store, so stanzas may have been lost.
    Reloaded,
    /// The `vouch` setting now allows users whom this room had refused, so the rooms exchange their occupants again.
    VouchChanged,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DomainUnreachable => "the peer's domain is unreachable",
            Self::Bounced => "a stanza for the peer bounced",
            Self::Timeout => "the peer did not respond within timers.ackTimeout",
            Self::NoResponse => "the peer does not respond",
            Self::Gap => "a stanza was lost in transit",
            Self::Interrupted => "the connection to the peer was interrupted",
            Self::Overflow => "the peer has too many stanzas to acknowledge",
            Self::Reloaded => "the room was reloaded, and is reconnecting",
            Self::VouchChanged => "spec.vouch has changed, and the room is reconnecting",
        })
    }
}

/// Why this site refuses the join of a remote room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinRefusal {
    /// No FederationPeer names the remote domain, or that FederationPeer is suspended.
    SiteNotAllowed,
    /// The joined room does not exist.
    NoSuchRoom,
    /// The configuration does not share the room with the peer.
    RoomNotShared,
    /// The peer's `spec.rooms` selects a semi-anonymous room that has not agreed to reveal real JIDs.
    JidExposureUndecided,
    /// The room has a password, and only `rooms.all` of a paired peer selects it.
    HasPassword,
    /// Only one of the two rooms is on the equal sites, or their FederatedRooms are in different namespaces.
    OtherRoom,
    /// One of the two rooms is more private than the other.
    Restriction(Mismatch),
    /// The two rooms join each other.
    MutualJoin,
    /// The join would form a cycle, because this room has already joined the remote room indirectly. The field is this
    /// room's direct upstream room.
    Cycle(BareJid),
    /// The room is a replica, and the remote room is not.
    ReplicasOnly,
    /// The `vouch` setting does not allow the peer to relay the joining user. The field is that user's domain.
    NotVouched(Arc<str>),
    /// The room does not admit the joining user.
    UserNotAdmitted,
    /// The room admits none of the peer's users who are present.
    NoUserAdmitted,
    /// The room is members-only, and the `vouch` setting does not allow the peer to relay any of its members.
    NoMember,
    /// The peer has exceeded its rate limit for joins.
    TooFrequent,
    /// The room has its maximum number of peerings with the peer's site.
    TooManyPeerings,
    /// The peer has reached `limits.maxRooms`.
    TooManyRooms,
    /// This site keeps no copy of a room that the peer offers, for this reason.
    OfferRefused(&'static str),
    /// The peer keeps no copy of a room that this site offers, with this explanation.
    OfferRefusedByPeer(Arc<str>),
}

impl JoinRefusal {
    /// The explanation for the other site. Unlike the `Display` text, it reveals nothing of this site's configuration.
    pub fn text_for_peer(&self) -> String {
        let text = match self {
            Self::SiteNotAllowed => "this site does not federate with yours",
            Self::NoSuchRoom | Self::OtherRoom => "there is no such room",
            Self::RoomNotShared | Self::JidExposureUndecided | Self::HasPassword => {
                "this room does not allow federation with yours"
            }
            Self::Restriction(Mismatch { own, peer }) => return format!("this room is {own}, but yours is {peer}"),
            Self::MutualJoin => return format!("this room is already joining yours {CYCLE_SUFFIX}"),
            Self::Cycle(via) => {
                return format!("this room has already joined yours through {via} {CYCLE_SUFFIX}");
            }
            Self::ReplicasOnly => "this room is a replica, and only replicas may join it: join its primary",
            Self::NotVouched(_) | Self::UserNotAdmitted => "this user is not allowed to join the room",
            Self::NoUserAdmitted => "none of your users is allowed to join this room",
            Self::NoMember => "this room is members-only, and none of your users is a member",
            Self::TooFrequent => "your room is joining too often: try again in a minute",
            Self::TooManyPeerings => "this room has reached its limit of ten peerings with rooms of your site",
            Self::OfferRefused(reason) => reason,
            Self::OfferRefusedByPeer(reason) => reason,
            Self::TooManyRooms => "your site has reached its limit of joined rooms on this service",
        };
        text.to_owned()
    }
}

impl fmt::Display for JoinRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SiteNotAllowed => "the site has no FederationPeer, or its FederationPeer is suspended",
            Self::NoSuchRoom => "the room does not exist",
            Self::RoomNotShared => {
                "spec.rooms of the FederationPeer and spec.federation of the room do not share the room with the peer"
            }
            Self::JidExposureUndecided => "the room is semi-anonymous, and does not set spec.federation.jidExposure",
            Self::HasPassword => {
                "the room has a password, so rooms.all does not cover it; list the peer in the room's downlinks"
            }
            Self::OtherRoom => "the two FederatedRooms differ in their namespace or in spec.federation.equalSites",
            Self::Restriction(Mismatch { own, peer }) => {
                return write!(f, "the room is {own} on this site, but {peer} on the peer");
            }
            Self::MutualJoin => "each of the two rooms has an uplink to the other",
            Self::Cycle(via) => return write!(f, "the join would form a cycle through {via}"),
            Self::ReplicasOnly => "the room is a replica, and only replicas may join it",
            Self::NotVouched(domain) => {
                return write!(f, "spec.vouch of the FederationPeer does not cover the users of {domain}");
            }
            Self::UserNotAdmitted => "the joining user is banned or is not a member",
            Self::NoUserAdmitted => "all of the peer's occupants are banned or are not members",
            Self::NoMember => "the room is members-only, and spec.vouch of the FederationPeer covers no member",
            Self::TooFrequent => "the peer joins too often",
            Self::TooManyPeerings => "the room has reached its limit of ten peerings with that site",
            Self::OfferRefused(reason) => return write!(f, "this site refused the offered room: {reason}"),
            Self::OfferRefusedByPeer(reason) => return write!(f, "the peer refused the offered room: \"{reason}\""),
            Self::TooManyRooms => "the peer has reached spec.limits.maxRooms of its FederationPeer",
        })
    }
}
