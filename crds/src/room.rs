//! The `FederatedRoom` resource: a room's settings, affiliations and federation.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::bounded::{Count, DAY, Period, SECOND};
use crate::clients::{ApiSpec, GroupEntry, WebhookSpec};
use crate::k8s::KubeSchema;
use crate::peer::{RemoteKick, RemoteModeration};
use crate::service::ArchiveSpec;
use crate::status::FederatedRoomStatus;
use crate::types::{DOMAIN_OR_WILDCARD, LOCALPART, OBJECT_NAME, SecretKeyRef};

#[cfg(not(feature = "kube"))]
pub type FederatedRoom = crate::k8s::Object<FederatedRoomSpec, FederatedRoomStatus>;

/// The desired state of the room: its address, settings and federation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[cfg_attr(feature = "kube", derive(kube::CustomResource), kube(
    group = "warren.chat",
    version = "v1",
    kind = "FederatedRoom",
    plural = "federatedrooms",
    shortname = "froom",
    category = "muc",
    namespaced,
    derive = "PartialEq",
    selectable = ".spec.serviceRef.name",
    doc = "FederatedRoom declares a chat room of a MucService, and optionally federates it with rooms on other sites.",
    validation = Rule::new("self.metadata.name.size() <= 63")
        .message("metadata.name must be at most 63 characters long, because it is used in labels"),
    status = "FederatedRoomStatus",
    printcolumn(name = "JID", type_ = "string", json_path = ".status.jid"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Peers", type_ = "string", json_path = ".status.peerSummary"),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(
        name = "Federation", type_ = "string", json_path = r#".status.conditions[?(@.type=="Federated")].reason"#
    ),
    printcolumn(name = "Paging", type_ = "string", json_path = r#".status.conditions[?(@.type=="Paging")].reason"#),
    printcolumn(name = "On-Call", type_ = "string", json_path = ".status.onCall", priority = "1"),
    printcolumn(name = "Pageable", type_ = "integer", json_path = ".status.pageable", priority = "1"),
    printcolumn(name = "Service", type_ = "string", json_path = ".spec.serviceRef.name", priority = "1"),
    printcolumn(name = "Mode", type_ = "string", json_path = ".spec.federation.uplink.mode", priority = "1"),
    printcolumn(
        name = "Message", type_ = "string", priority = "1",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
))]
#[cfg_attr(feature = "kube", x_kube(
    validation = Rule::new("has(self.localpart) == has(oldSelf.localpart)")
        .message("localpart may not be added or removed later: delete and re-create"),
    validation = Rule::new(
        "!has(self.federation) || has(self.federation.jidExposure) || \
         (has(self.federation.equalSites) && self.federation.equalSites && size(self.federation.downlinks) == 0 && \
          !(has(self.federation.allSites) && self.federation.allSites)) || \
         (has(self.config) && has(self.config.anonymity) && self.config.anonymity == 'NonAnonymous')"
    ).message("a federated semi-anonymous room must set federation.jidExposure, which controls who may see real JIDs")
))]
#[serde(rename_all = "camelCase")]
pub struct FederatedRoomSpec {
    /// The MucService that hosts the room. Immutable.
    #[cfg_attr(feature = "kube", x_kube(
        validation = Rule::new("self == oldSelf").message("serviceRef is immutable: delete and re-create")
    ))]
    pub service_ref: ServiceRef,

    /// The part of the room's address before the @. 1 to 256 characters. Immutable. Default: metadata.name.
    #[schemars(length(min = 1, max = 256), regex(pattern = LOCALPART))]
    #[cfg_attr(feature = "kube", x_kube(
        validation = Rule::new("self == oldSelf").message("localpart is immutable: delete and re-create")
    ))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub localpart: Option<String>,

    /// The display name of the room. At most 256 characters. Default: empty.
    #[schemars(length(max = 256))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,

    /// A description of the room that clients display. At most 1024 characters. Default: empty.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,

    /// The room's access, moderation and history settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<RoomSettings>,

    /// Owners, admins, members and banned users.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affiliations: Option<AffiliationsSpec>,

    /// Further domains whose users may list, enter and read this room, like spec.clients.openTo of the MucService. A
    /// members-only room still admits only its members. At most 64 entries. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253), regex(pattern = DOMAIN_OR_WILDCARD)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub open_to: Vec<String>,

    /// Affiliations for the members of groups. They apply to the users who connect directly (spec.clients of the
    /// MucService). At most 64 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["name".into()])))]
    pub groups: Vec<GroupEntry>,

    /// Whether the room appears in the bookmarks of its members who connect directly, so that their clients join it
    /// automatically. This also applies to its copies. An open room with federation.allSites appears for every account.
    /// Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bookmark: Option<bool>,

    /// Like bookmark, but an open room appears for every account, on this site and on each site that has a copy. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bookmark_for_everybody: Option<bool>,

    /// HTTP endpoints that post messages to the room. They require spec.clients in the MucService. At most 16 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["name".into()])))]
    pub webhooks: Vec<WebhookSpec>,

    /// The room's HTTP API, whose token reads the alerts and all messages, and sets who is on call. It requires
    /// spec.clients in the MucService. Default: off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<ApiSpec>,

    /// The room's peerings with rooms on other sites. If unset, the room is not federated unless spec.rooms of a
    /// FederationPeer allows that peer to join it. In that case, a semi-anonymous room must still set jidExposure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub federation: Option<FederationSpec>,

    /// The room's archive and retention settings. Each omitted field is inherited from the MucService.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveSpec>,

    /// What happens to the room when this object is deleted. Retain (default): the room keeps its history and stays
    /// open to users, but loses its peers, groups and tokens. Destroy: the occupants are removed and all of the
    /// room's data is deleted.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// A reference to a MucService.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceRef {
    /// The name of the MucService.
    #[schemars(length(min = 1, max = 63), regex(pattern = OBJECT_NAME))]
    pub name: String,
    /// The namespace of the MucService. A service in another namespace must allow the room in spec.allowedRooms.
    /// Default: the room's namespace.
    #[schemars(length(min = 1, max = 63), regex(pattern = OBJECT_NAME))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// A room's access, moderation and history settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoomSettings {
    /// Whether only members, admins and owners may enter. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members_only: Option<bool>,
    /// Whether users without an affiliation join as visitors, who cannot send messages until they are granted voice.
    /// Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moderated: Option<bool>,
    /// Whether participants may change the subject. Moderators always may. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change_subject: Option<bool>,
    /// Whether members may invite others, who become members. If unset, the owners choose in their clients, and only
    /// admins may until they do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_invites: Option<bool>,
    /// Who can see the occupants' real JIDs. SemiAnonymous (default): only moderators. NonAnonymous: all occupants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anonymity: Option<AnonymitySpec>,
    /// The maximum number of occupants. Admins and owners count towards it, but may enter a full room. 1 to 10000.
    /// Default: limits.maxOccupants of the service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_occupants: Option<Count<1, 10_000>>,
    /// The Secret key that holds the room's password. Default: no password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<SecretKeyRef>,
    /// Set to false to confirm that an existing room loses its password. True requires passwordSecretRef.
    /// Default: true if passwordSecretRef is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_protected: Option<bool>,
    /// Limits on the join history: the recent messages that a client receives when it joins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<HistorySpec>,
    /// The roles whose presence is broadcast to the other occupants (muc#roomconfig_presencebroadcast). For a large
    /// audience, set moderated and list only Moderator and Participant. If unset, the owners choose in their clients,
    /// and all roles are broadcast until they do.
    #[schemars(length(max = 3))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub presence_broadcast: Option<Vec<RoleSpec>>,
    /// Whether the room announces that a federated site is unreachable or back, and how many messages arrived late. If
    /// unset, the owners choose in their clients, and the notices are on until they do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage_notices: Option<bool>,
    /// Who may send urgent messages, which pass the backlog between sites. If unset, the owners choose in their
    /// clients, and the defaults apply until they do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub urgent: Option<UrgentSpec>,
}

/// Who may send urgent messages, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct UrgentSpec {
    /// The users of this site who may send them. Participants (default): everyone with voice. Members: members and
    /// moderators. Moderators: only moderators. Nobody: no user. Each webhook has its own setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub senders: Option<UrgentSendersSpec>,
    /// Whether a message that starts with the word !urgent is urgent, so that any client can send one. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<bool>,
}

/// The users who may send urgent messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UrgentSendersSpec {
    #[default]
    Participants,
    Members,
    Moderators,
    Nobody,
}

/// The role of an occupant (XEP-0045 5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RoleSpec {
    Moderator,
    Participant,
    Visitor,
}

/// Who can see real JIDs. SemiAnonymous: only moderators. NonAnonymous: all occupants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AnonymitySpec {
    #[default]
    SemiAnonymous,
    NonAnonymous,
}

/// Limits on the join history. A client may request less, but not more.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistorySpec {
    /// The maximum number of messages; 0 disables history. 0 to 500. Default 50.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_messages: Option<Count<0, 500>>,
    /// Messages older than this duration are not shown, such as 1h30m or 30d. 1s to 3650d. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Period<SECOND, { 3650 * DAY }>>,
}

/// Owners, admins, members and banned users.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AffiliationsSpec {
    /// How entries are reconciled. Additive (default): the listed affiliations are applied, and others are kept.
    /// Authoritative: affiliations that are not listed are removed.
    #[serde(default)]
    pub policy: AffiliationPolicy,
    /// The affiliations, with one entry for each user or domain. At most 500 entries.
    #[serde(default)]
    #[schemars(length(max = 500))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["jid".into()])))]
    pub entries: Vec<AffiliationEntry>,
}

/// Additive: affiliations that are not listed are kept. Authoritative: they are removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AffiliationPolicy {
    #[default]
    Additive,
    Authoritative,
}

/// The affiliation of a user, or of all users of a domain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AffiliationEntry {
    /// The user's bare JID, user@domain. For Member and Outcast, a domain alone matches all its users; for Outcast, so
    /// does *@domain. There are no other wildcards.
    #[schemars(length(min = 1, max = 1024))]
    pub jid: String,
    /// Owner: has full control of the room. Admin: may ban users and grant membership. Member: may enter a members-only
    /// room. Outcast: is banned.
    pub affiliation: AffiliationSpec,
}

/// A user's lasting status in a room (XEP-0045 5.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AffiliationSpec {
    Owner,
    Admin,
    Member,
    Outcast,
}

/// A room's peerings with rooms on other sites.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[cfg_attr(feature = "kube", x_kube(validation = Rule::new(
    "self.required.all(r, self.downlinks.exists(d, d.peer == r) || \
     (has(self.uplink) && self.uplink.candidates.exists(c, c.peer == r)))"
).message("each peer in required must also be in uplink.candidates or downlinks")))]
#[serde(rename_all = "camelCase")]
pub struct FederationSpec {
    /// Consent to sharing the occupants' real JIDs with peers. Required for a semi-anonymous room, unless it is only
    /// on equal sites. Real: peers receive the JIDs, as XEP-0289 specifies, so their administrators and moderators can
    /// see them.
    #[schemars(with = "Option<String>", extend("enum" = ["Real", null]))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jid_exposure: Option<JidExposureSpec>,
    /// The upstream room that this room joins, with optional failover candidates. If unset, this room joins no other
    /// room, but other rooms may still join it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uplink: Option<UplinkSpec>,
    /// Peers whose rooms may join this room, in addition to those allowed by spec.rooms of a FederationPeer. At most 64
    /// entries.
    #[serde(default)]
    #[schemars(length(max = 64))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["peer".into()])))]
    pub downlinks: Vec<DownlinkSpec>,
    /// On a hub: whether the room is offered to every site that follows it, including those that are paired later. A
    /// room with a password is not offered. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all_sites: Option<bool>,
    /// Whether the room is one with the rooms of the same name and namespace on the equal sites of the MucService. Each
    /// site admits its own users, and gets the whole archive with its authors' JIDs. Other peers can join only through
    /// downlinks or allSites. Cannot be combined with uplink. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub equal_sites: Option<bool>,
    /// The names of FederationPeers that must be joined for the room to be Ready while it is occupied. Each must also
    /// appear in uplink or downlinks, so an equal site cannot be required. At most 64 entries. Default: none.
    #[serde(default)]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63), regex(pattern = OBJECT_NAME)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub required: Vec<String>,
    /// Which site decides whether remote users may enter a members-only room or send messages in a moderated one, and
    /// which role and affiliation they have. Listed (default): this room's affiliations apply as they do to local
    /// users, and an entry may name a whole domain. TrustPeer: the user's own site decides, but this room's bans still
    /// apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_members: Option<RemoteMembersSpec>,
}

/// Real: peers receive the occupants' real JIDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JidExposureSpec {
    Real,
    /// Only a stored object can have this value, and it is refused.
    Alias,
}

/// Listed: the affiliations of this room decide. TrustPeer: the users' own site decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RemoteMembersSpec {
    #[default]
    Listed,
    TrustPeer,
}

/// The upstream room that a room joins: the first candidate that responds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct UplinkSpec {
    /// The federation mode. PrimaryPrimary (default; master-master in XEP-0289): each site orders messages itself and
    /// keeps working during an outage. PrimaryReplica (master-slave): the upstream room is the primary. A message is
    /// shown here only after the primary has reflected it, so all sites see the same order. Only replicas may join a
    /// replica.
    #[serde(default)]
    pub mode: UplinkMode,
    /// When to join an upstream room on a Warren site. Always (default): also while this room is empty. WhenOccupied:
    /// only while it has occupants, so it neither delivers nor notifies in between. Other software is always joined
    /// WhenOccupied. The archive from before the first join is transferred only with sharesArchive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<JoinSpec>,
    /// How a replica handles messages while its primary is unreachable. Refuse (default): senders get an error and can
    /// retry later. Continue: messages are shown locally and forwarded to the primary after the outage, so their order
    /// may differ between sites. Requires mode: PrimaryReplica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when_cut: Option<WhenCutSpec>,
    /// The upstream rooms in order of preference. The room joins the first that responds, fails over to the next if
    /// that one is lost, and returns when a preferred one responds again. Each peer may appear only once, and its vouch
    /// must cover all users who may arrive through it.
    #[schemars(length(min = 1, max = 8))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["peer".into()])))]
    pub candidates: Vec<CandidateSpec>,
    /// How long the current candidate may be unreachable before the room fails over to the next. Failover is immediate
    /// if the candidate has not responded yet or was joined only briefly. If this exceeds peeringGrace of the
    /// FederationPeer, remote occupants appear to leave during a failover. 1s to 24h. Default 30s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_after: Option<Period<SECOND, DAY>>,
}

/// When a room joins its upstream room. WhenOccupied: while it has occupants. Always: also while it is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum JoinSpec {
    WhenOccupied,
    Always,
}

/// What a replica does with messages while its primary cannot be reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum WhenCutSpec {
    #[default]
    Refuse,
    Continue,
}

/// PrimaryPrimary: both sites keep working during an outage. PrimaryReplica: the upstream room orders all messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UplinkMode {
    #[default]
    PrimaryPrimary,
    PrimaryReplica,
}

/// A candidate for the upstream room.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CandidateSpec {
    /// The name of a FederationPeer in the namespace of the MucService.
    #[schemars(length(min = 1, max = 63), regex(pattern = OBJECT_NAME))]
    pub peer: String,
    /// The localpart of the room on the peer. Default: this room's localpart.
    #[schemars(length(min = 1, max = 256), regex(pattern = LOCALPART))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub room: Option<String>,
}

/// A peer whose rooms may join this one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DownlinkSpec {
    /// The name of a FederationPeer in the namespace of the MucService.
    #[schemars(length(min = 1, max = 63), regex(pattern = OBJECT_NAME))]
    pub peer: String,
    /// Overrides remoteKick of the FederationPeer for this room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_kick: Option<RemoteKick>,
    /// Overrides remoteModeration of the FederationPeer for this room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_moderation: Option<RemoteModeration>,
}

/// Retain: the room leaves its federation and keeps its history. Destroy: everything is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeletionPolicy {
    #[default]
    Retain,
    Destroy,
}
