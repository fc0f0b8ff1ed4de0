//! The federation settings of one room: the rooms that it joins, and the peers that may join it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::RemotePolicy;

/// `FederatedRoom.spec.federation`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FederationConfig {
    /// The room on another site that this room joins (its upstream room), with any fallbacks. If `None`, this room
    /// joins no other room, but rooms of other sites may still join it.
    #[serde(default)]
    pub uplink: Option<Uplink>,
    /// The peer domains that may join this room. A peer that is not listed may also join if its `FederationPeer` allows
    /// this room.
    #[serde(default)]
    pub downlinks: BTreeSet<Box<str>>,
    /// Every peer to which this site offers rooms may join.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_sites: bool,
    /// The room is on the service's equal sites, which `uplink` and `downlinks` list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub equal_sites: bool,
    /// For each peer domain, how kicks, bans and message moderation by that peer's moderators affect this room. An
    /// entry overrides the policy in the peer's `FederationPeer`.
    #[serde(default)]
    pub remote: BTreeMap<Box<str>, RemotePolicy>,
    /// Which site decides whether a peer's users are members and have voice. If unset, this room's affiliation lists
    /// decide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_members: Option<RemoteMembers>,
}

/// The site that decides whether a peer's user is a member and has voice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteMembers {
    /// This room's affiliations decide, as they do for local users.
    #[default]
    Listed,
    /// The user's own site decides. This room's bans still apply.
    TrustPeer,
}

/// The room on another site that a local room joins (its upstream room), and the rooms to fail over to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uplink {
    /// The address of the preferred upstream room.
    pub room: BareJid,
    /// Fallback rooms in order of preference. Each is joined only while the earlier candidates are unavailable.
    #[serde(default)]
    pub standby: Vec<BareJid>,
    /// How long a joined upstream room may be unreachable before this room fails over to the next candidate.
    #[serde(default = "failover_after")]
    pub failover_after: Duration,
    /// Set if this room is a replica: the upstream room (the primary) orders all messages, and this room shows a local
    /// user's message only after the primary has sent it back. The value determines what happens to messages while the
    /// primary is unreachable.
    #[serde(default)]
    pub replica: Option<OutagePolicy>,
    /// The upstream room is joined even while this room has no local occupants.
    #[serde(default)]
    pub always: bool,
}

/// What a replica room does with its users' messages while it cannot reach its primary, the upstream room that orders
/// all messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutagePolicy {
    /// Rejects each message with an error that tells the sender to retry later.
    #[default]
    Refuse,
    /// Delivers messages locally, and sends them to the primary after the outage.
    Continue,
}

impl Uplink {
    /// An uplink to `room` with default settings and no fallback.
    pub fn to(room: BareJid) -> Self {
        Self { room, standby: Vec::new(), failover_after: failover_after(), replica: None, always: false }
    }

    /// All upstream candidates in order of preference.
    pub fn candidates(&self) -> impl Iterator<Item = &BareJid> {
        std::iter::once(&self.room).chain(&self.standby)
    }
}

/// The default for [`Uplink::failover_after`]. It is shorter than the default of [`crate::PeerTimers::peering_grace`],
/// after which a room removes the occupants of an unreachable site. The failover therefore starts before local users
/// see those occupants leave.
const fn failover_after() -> Duration {
    Duration::from_secs(30)
}
