//! Configuration as nodes know it: the output of `crds::build`, free of Kubernetes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::defaults::legacy;
use crate::{IpNetwork, RemotePolicy, Role, ServiceLimits, UnixMs, Unset};

/// Long-lived relation of a user to a room (XEP-0045 5.2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Affiliation {
    /// Banned.
    Outcast,
    /// No relation.
    #[default]
    None,
    /// May enter a members-only room.
    Member,
    /// May ban and grant membership.
    Admin,
    /// May do everything.
    Owner,
}

impl Affiliation {
    /// The value on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Outcast => "outcast",
            Self::None => "none",
            Self::Member => "member",
            Self::Admin => "admin",
            Self::Owner => "owner",
        }
    }

    /// From the value on the wire.
    pub fn parse(s: &str) -> Option<Self> {
        Some(match s {
            "outcast" => Self::Outcast,
            "none" => Self::None,
            "member" => Self::Member,
            "admin" => Self::Admin,
            "owner" => Self::Owner,
            _ => return None,
        })
    }
}

/// Who sees real JIDs (XEP-0045 4.2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Anonymity {
    /// Moderators only.
    #[default]
    SemiAnonymous,
    /// Everybody.
    NonAnonymous,
}

/// Bounds of what a newcomer is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Messages at most; 0 switches history off.
    pub max_messages: u32,
    /// Older messages are not shown.
    pub max_age: Option<Duration>,
}

impl Default for History {
    fn default() -> Self {
        Self { max_messages: 50, max_age: None }
    }
}

/// How much of a room's log is kept. `None`: no bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Older entries are deleted.
    pub max_age: Option<Duration>,
    /// The newest messages that are kept, with what happened since the first of them.
    pub max_messages: Option<u32>,
    /// Bytes on the disk, roughly.
    pub max_bytes: Option<u64>,
}

impl Default for Retention {
    fn default() -> Self {
        Self { max_age: None, max_messages: Some(10_000), max_bytes: Some(32 << 20) }
    }
}

/// One room, as declared.
#[expect(clippy::struct_excessive_bools, reason = "each is a switch of its own in XEP-0045's form")]
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomConfig {
    /// Name for people (`muc#roomconfig_roomname`).
    #[serde(default)]
    pub title: String,
    /// Longer text for people (`muc#roomconfig_roomdesc`).
    #[serde(default)]
    pub description: String,
    /// Only members, admins and owners may enter.
    #[serde(default)]
    pub members_only: bool,
    /// Newcomers are visitors and have no voice.
    #[serde(default)]
    pub moderated: bool,
    /// Participants, not only moderators, may set the subject.
    #[serde(default)]
    pub participants_may_set_subject: bool,
    /// Who sees real JIDs.
    #[serde(default)]
    pub anonymity: Anonymity,
    /// Occupants at most, admins and owners not counted; without it as many as the service says.
    #[serde(default)]
    pub max_occupants: Option<u32>,
    /// Needed to enter, if any.
    #[serde(default)]
    pub password: Option<String>,
    /// What newcomers are shown.
    #[serde(default)]
    pub history: History,
    /// Retention limits of the room log.
    #[serde(default = "legacy::retention")]
    pub retention: Retention,
    /// Archive queries (XEP-0313) are refused.
    #[serde(default = "legacy::archive_disabled")]
    pub archive_disabled: bool,
    /// The fields that follow the store's defaults.
    #[serde(default)]
    pub unset: Unset,
    /// The roles whose presence is broadcast, if the declaration sets them. It overrides `owners.shown_roles`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub presence_broadcast: Option<BTreeSet<Role>>,
    /// Affiliations that the configuration ensures.
    #[serde(default)]
    pub affiliations: BTreeMap<BareJid, Affiliation>,
    /// Other affiliations are removed when this is set (`policy: Authoritative`).
    #[serde(default)]
    pub affiliations_authoritative: bool,
    /// Federation; `None`: no `FederatedRoom.spec.federation`, but peers may still join if they are admitted.
    #[serde(default)]
    pub federation: Option<FederationConfig>,
    /// What owners set in their clients, also when an object declares the rest.
    #[serde(default)]
    pub owners: OwnersConfig,
    /// `namespace/name` of the declaring resource, for messages to users. The node fills it in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<Box<str>>,
}

impl RoomConfig {
    /// The roles whose presence is broadcast to the other occupants. `None` means all roles.
    pub fn broadcast_roles(&self) -> Option<&BTreeSet<Role>> {
        self.presence_broadcast.as_ref().or(self.owners.shown_roles.as_ref())
    }

    /// The rooms of other sites that this one may join.
    pub fn uplink(&self) -> Option<&Uplink> {
        self.federation.as_ref()?.uplink.as_ref()
    }

    /// Whether the room joins another one also while nobody is in it.
    pub fn joins_always(&self) -> bool {
        self.uplink().is_some_and(|uplink| uplink.always)
    }
}

/// The part of a room's configuration that no `FederatedRoom` has fields for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnersConfig {
    /// How the room came about, if no object declares it.
    pub made: Option<Made>,
    /// Lists of rooms leave it out.
    pub hidden: bool,
    /// Members of a members-only room may invite others, who become members.
    pub members_may_invite: bool,
    /// Who may send private messages.
    pub private_messages: PrivateMessages,
    /// Occupants of which roles may read the list of members, where everybody sees real JIDs. `None`: all, and members who are away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member_list: Option<BTreeSet<Role>>,
    /// The owners' choice of roles whose presence is broadcast. Read it through [`RoomConfig::broadcast_roles`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown_roles: Option<BTreeSet<Role>>,
    /// The language that is spoken (`xml:lang`).
    pub language: String,
    /// Titles that admins give to people (XEP-0317), by URI.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub hats: BTreeMap<Box<str>, Hat>,
    /// Set in rooms imported from Prosody, so that their occupant ids (XEP-0421) stay the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub occupant_id_salt: Option<OccupantIdSalt>,
}

/// The secret from which Prosody derives a room's occupant ids. With it, an id can be linked to a JID.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OccupantIdSalt(pub Box<str>);

impl fmt::Debug for OccupantIdSalt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Hidden.fmt(f)
    }
}

/// A title that is shown beside the nick of whoever has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Hat {
    /// What people read.
    pub title: String,
    /// Its colour, as an angle (XEP-0392).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hue: Option<String>,
    /// Who has it, here or not.
    pub given_to: BTreeSet<BareJid>,
}

/// A room that no object declares.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Made {
    /// Who made it by joining; `None`: an object declared it once.
    pub by: Option<BareJid>,
    /// It ends when the last occupant leaves.
    pub temporary: bool,
    /// Since when it has waited for its first configuration. Nobody else may enter before that.
    pub locked: Option<UnixMs>,
    /// It stands for a room of another site, and is nothing without that one.
    pub on_demand: bool,
    /// Since when nobody has been in such a room.
    pub empty_since: Option<UnixMs>,
}

/// Who may send private messages (`muc#roomconfig_allowpm`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrivateMessages {
    /// All occupants.
    #[default]
    Anyone,
    /// Those who have a voice.
    Participants,
    /// Moderators.
    Moderators,
    /// Nobody.
    Nobody,
}

/// All but the password.
impl fmt::Debug for RoomConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoomConfig")
            .field("title", &self.title)
            .field("description", &self.description)
            .field("members_only", &self.members_only)
            .field("moderated", &self.moderated)
            .field("participants_may_set_subject", &self.participants_may_set_subject)
            .field("anonymity", &self.anonymity)
            .field("max_occupants", &self.max_occupants)
            .field("password", &self.password.as_ref().map(|_| Hidden))
            .field("history", &self.history)
            .field("retention", &self.retention)
            .field("archive_disabled", &self.archive_disabled)
            .field("unset", &self.unset)
            .field("presence_broadcast", &self.presence_broadcast)
            .field("affiliations", &self.affiliations)
            .field("affiliations_authoritative", &self.affiliations_authoritative)
            .field("federation", &self.federation)
            .field("owners", &self.owners)
            .field("resource", &self.resource)
            .finish()
    }
}

/// Printed in the place of a secret.
struct Hidden;

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// `FederatedRoom.spec.federation`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FederationConfig {
    /// The node that this room joins; absent: it is only joined.
    #[serde(default)]
    pub uplink: Option<Uplink>,
    /// Domains whose rooms may join beyond what the `FederationPeer`s admit.
    #[serde(default)]
    pub downlinks: BTreeSet<Box<str>>,
    /// What moderators of some of them may do here, if it is not what the `FederationPeer`s say.
    #[serde(default)]
    pub remote: BTreeMap<Box<str>, RemotePolicy>,
    /// The site that decides the membership and role of a peer's users. If unset, a room that release 83d0614 used keeps
    /// trusting the peer, and any other room uses its own lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_members: Option<RemoteMembers>,
}

/// Who says which users of a peer are members and have a voice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteMembers {
    /// The affiliations of this room, as for everybody.
    #[default]
    Listed,
    /// Their own site. Bans hold all the same.
    TrustPeer,
}

/// The node that a room joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uplink {
    /// Address of the room at the peer.
    pub room: BareJid,
    /// Rooms that are joined while those before them cannot be, the best first.
    #[serde(default)]
    pub standby: Vec<BareJid>,
    /// A room that was joined and is lost for so long is given up for the next one.
    #[serde(default = "failover_after")]
    pub failover_after: Duration,
    /// This room is a replica: what is said here is shown when it has come back from there. What it does meanwhile if that
    /// cannot be reached.
    #[serde(default)]
    pub replica: Option<WhenCut>,
    /// It is joined also while nobody is here.
    #[serde(default)]
    pub always: bool,
}

/// What a replica does with messages while it cannot reach its primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WhenCut {
    /// Their senders are told to try again later.
    #[default]
    Refuse,
    /// They are shown here, and brought to the primary afterwards.
    Continue,
}

impl Uplink {
    /// To that room, and no other.
    pub fn to(room: BareJid) -> Self {
        Self { room, standby: Vec::new(), failover_after: failover_after(), replica: None, always: false }
    }

    /// All rooms that may be joined, the best first.
    pub fn candidates(&self) -> impl Iterator<Item = &BareJid> {
        std::iter::once(&self.room).chain(&self.standby)
    }
}

/// Shorter than the grace time of a lost peer's occupants: nobody is seen to leave.
const fn failover_after() -> Duration {
    Duration::from_secs(30)
}

/// Name of a peer in a room's configuration, resolved to its domain.
pub type PeerRef = Box<str>;

/// The room service of this site (`MucService`), as far as rooms need it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceConfig {
    /// The domain of the rooms.
    pub domain: Box<str>,
    /// Our users' domains: no peer may ever vouch for them.
    pub home_domains: BTreeSet<Box<str>>,
    /// How the service reaches the XMPP world. Stored under the name from when there were only components.
    #[serde(rename = "component")]
    pub transport: Transport,
    /// Waiting times towards servers.
    #[serde(default)]
    pub timers: ServiceTimers,
    /// What strangers may do at most.
    #[serde(default)]
    pub limits: ServiceLimits,
    /// The users who may create a room by joining it.
    #[serde(default = "legacy::room_creation")]
    pub room_creation: RoomCreation,
    /// Retention limits of user-created rooms.
    #[serde(default = "legacy::retention")]
    pub retention: Retention,
    /// User-created rooms refuse archive queries.
    #[serde(default = "legacy::archive_disabled")]
    pub archive_disabled: bool,
    /// The fields that follow the store's defaults.
    #[serde(default)]
    pub unset: Unset,
    /// Who runs the service.
    #[serde(default)]
    pub staff: Staff,
    /// Until when it may be away for maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_until: Option<UnixMs>,
}

/// The people who run a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Staff {
    /// They are owners of every room.
    pub admins: BTreeSet<BareJid>,
    /// Where they can be reached.
    pub contacts: Contacts,
}

/// URIs by what they are for (XEP-0157).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Contacts {
    /// Complaints.
    pub abuse: Vec<String>,
    /// Whoever runs the service.
    pub admin: Vec<String>,
    /// Praise and ideas.
    pub feedback: Vec<String>,
    /// Offers.
    pub sales: Vec<String>,
    /// Security holes.
    pub security: Vec<String>,
    /// Help.
    pub support: Vec<String>,
}

/// Who may make rooms that no object declares (XEP-0045 10.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoomCreation {
    /// All rooms are declared.
    Nobody,
    /// Users of our own domains.
    #[default]
    HomeUsers,
    /// Users of all servers.
    Anybody,
}

/// How a service reaches the XMPP world.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Transport {
    /// As a component of one server, which speaks to all others.
    Component(ComponentConfig),
    /// By streams of its own to every server.
    S2s(S2sConfig),
}

/// What is asked of other servers' streams (RFC 6120).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S2sConfig {
    /// Nothing passes without TLS.
    pub require_tls: bool,
    /// A certificate proves a domain (XEP-0178).
    pub external: bool,
    /// So does an answer of the domain itself (XEP-0220).
    pub dialback: bool,
    /// Domains that nothing is taken from and nothing is sent to.
    pub blocked: BTreeSet<Box<str>>,
    /// Networks that DNS records may not direct the node to. `None` means the link-local networks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied_networks: Option<Vec<IpNetwork>>,
}

/// How the service attaches to its server (XEP-0114).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComponentConfig {
    /// Host name or address of the server.
    pub host: String,
    /// Port of the server's component listener.
    pub port: u16,
    /// Shared secret, resolved.
    pub secret: String,
}

/// All but the secret.
impl fmt::Debug for ComponentConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, secret: _ } = self;
        f.debug_struct("ComponentConfig").field("host", host).field("port", port).field("secret", &Hidden).finish()
    }
}

/// Waiting times of paths (`egress`) and of occupants behind them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceTimers {
    /// Pings of a busy path come no closer together than this.
    pub ping_interval: Duration,
    /// An idle path is pinged once, so long after its last stanza.
    pub ping_idle: Duration,
    /// A ping unanswered for so long makes its path Suspect.
    pub suspect_after: Duration,
    /// Occupants of a Down path stay for so long.
    pub domain_grace: Duration,
    /// Silence of the component link after which it is probed; unanswered for as long again: it is lost.
    pub liveness: Duration,
}

impl Default for ServiceTimers {
    fn default() -> Self {
        Self {
            ping_interval: Duration::from_secs(1),
            ping_idle: Duration::from_secs(2),
            suspect_after: Duration::from_secs(35),
            domain_grace: Duration::from_mins(10),
            liveness: Duration::from_secs(30),
        }
    }
}
