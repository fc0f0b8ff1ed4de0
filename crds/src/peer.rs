//! The `FederationPeer` resource: a remote site that may federate with this one.
#![allow(clippy::struct_field_names, reason = "names match the YAML keys, and the derive copies the structs")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::bounded::{Count, DAY, Grace, HOUR, Period, Size, Timeout};
use crate::files::PeerFilesSpec;
use crate::k8s::{KubeSchema, Time};
use crate::service::{Mechanism, RoomNamespaces};
use crate::status::FederationPeerStatus;
use crate::types::{DOMAIN, DOMAIN_OR_SUFFIX, LOCALPART, LabelsSpec, SecretKeyRef};
use crate::units;

#[cfg(not(feature = "kube"))]
pub type FederationPeer = crate::k8s::Object<FederationPeerSpec, FederationPeerStatus>;

/// The desired state of the peer: its domain, the users that it may relay and the rooms that it may join.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[cfg_attr(feature = "kube", derive(kube::CustomResource), kube(
    group = "warren.chat",
    version = "v1",
    kind = "FederationPeer",
    plural = "federationpeers",
    shortname = "fpeer",
    category = "muc",
    namespaced,
    derive = "PartialEq",
    doc = "FederationPeer allows a remote chat service to federate with the MucServices in its namespace. \
           Without one, no room is federated with that service in either direction.",
    status = "FederationPeerStatus",
    validation = Rule::new("self.metadata.name.size() <= 63")
        .message("metadata.name must be at most 63 characters long, because it is used in labels"),
    printcolumn(name = "Domain", type_ = "string", json_path = ".spec.domain"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Suspended", type_ = "boolean", json_path = ".spec.suspended"),
    printcolumn(name = "Degraded", type_ = "string", json_path = r#".status.conditions[?(@.type=="Degraded")].status"#),
    printcolumn(name = "State", type_ = "string", json_path = ".status.site.state"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.site.version"),
    printcolumn(name = "Last-Contact", type_ = "date", json_path = ".status.site.lastContact"),
    printcolumn(name = "Problems", type_ = "string", json_path = ".status.site.problemSummary"),
    printcolumn(name = "Flavour", type_ = "string", json_path = ".spec.flavour", priority = "1"),
    printcolumn(
        name = "Message", type_ = "string", priority = "1",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
))]
#[serde(rename_all = "camelCase")]
pub struct FederationPeerSpec {
    /// The domain of the peer's rooms, not of its users. Must be in lower case, with internationalised labels as
    /// A-labels (xn--).
    #[schemars(length(min = 1, max = 253), regex(pattern = DOMAIN))]
    #[cfg_attr(feature = "kube", x_kube(
        validation = Rule::new("self == self.lowerAscii()").message("domain must be in lower case")
    ))]
    pub domain: String,

    /// The users whose stanzas the peer may relay. Set exactly one of domains and any. A peer can never vouch for users
    /// of this site's homeDomains.
    pub vouch: VouchSpec,

    /// The local rooms that the peer's rooms may join. Set exactly one of localparts and all. Default: only rooms that
    /// list the peer in federation.downlinks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms: Option<PeerRoomsSpec>,

    /// The peer's rooms that local users may join on demand, without a FederatedRoom. The local room NAME%DOMAIN stands
    /// for the room NAME of the peer DOMAIN. The first join creates it, and it is deleted after it has been empty for a
    /// day. Only users of homeDomains can create such a room, and only if roomCreation permits it. The peer must allow
    /// this site to join. Set exactly one of localparts and all. Default: none.
    #[schemars(transform = without_tombstones)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub their_rooms: Option<PeerRoomsSpec>,

    /// The peer's dialect of the federation protocol. Auto (default): detected from its stanzas. Warren: XEP-0289 with
    /// Warren's extensions. Openfire: Openfire 4.6 or later. Xep: plain XEP-0289.
    #[serde(default)]
    pub flavour: FlavourSpec,

    /// The type of network link to the peer. Auto, which pairing writes: the sites measure the link, from 300 bit/s
    /// upwards, and behave as with Normal or Slow. It needs two Warren sites in S2S mode. Normal (default): an ordinary
    /// internet connection. Slow: a radio or satellite link of a few kilobits per second. HF: a radio link of 75 to 2,400
    /// bit/s, with round trips of up to 30s. Slow and HF links carry only joins, leaves and messages, without presence
    /// show and status, typing notifications or avatars, and their timers have longer defaults. Two Warren sites in S2S
    /// mode use a compact encoding on them instead of XML. Set the same profile on both sites.
    #[serde(default)]
    pub profile: LinkProfile,

    /// The estimated IP bytes of both directions that the compact link may carry per day in UTC, such as 20M. Beyond
    /// it, files wait for the next day, and chat continues. It is enough to set it on one site. At least 1M with the
    /// profile Auto, 4M with Normal, and otherwise 300k, which the keepalives need. Default: no limit.
    #[schemars(with = "Option<i64>", range(min = 0), transform = units::bytes_schema)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daily_budget_bytes: Option<Size<0, { u64::MAX }>>,

    /// Uses the compact link with the profile Normal too. One connection then carries both directions, so with
    /// certificates only one site needs an open port. Set it on both sites, which must run Warren in S2S mode. Paired
    /// sites and the other profiles always use that link. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compact_link: Option<bool>,

    /// What the downstream site learns about the occupants of other sites. Full (default): every join and leave.
    /// Summary: their total, at most once a minute, and each occupant who writes; the others are listed on request.
    /// Summary applies if either of two Warren sites sets it. The upstream site always learns of all occupants.
    /// With the profile Auto, the default is Summary while the link is slow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub presence: Option<PeerPresence>,

    /// The order of messages while a backlog crosses the link. InOrder (default): only urgent messages pass the
    /// backlog. LiveFirst: every new message does, and the backlog arrives behind it, marked as late. LiveFirst applies
    /// if either of two Warren sites sets it. With the profile Auto, the default is LiveFirst while the link is slow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub catch_up: Option<CatchUp>,

    /// Timeouts for the peerings with this peer. With the profile Auto, the defaults are those of Slow while the link is
    /// slow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timers: Option<PeerTimersSpec>,

    /// Whether the two sites share their archives. This applies to rooms with uplink.join: Always. Such a room on the
    /// peer receives the local room's archive, including the authors' JIDs. Such a local room recovers a lost archive
    /// from the peer, including messages attributed to local users. Enable it only for a fully trusted site. Default
    /// false.
    #[serde(default)]
    pub shares_archive: bool,

    /// Whether this site is the peer's hub, and offers it each room that `rooms` or `downlinks` lets it join. The peer
    /// must set `subscribe`. Default true for a site that this one has invited with a pairing code, and otherwise false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offers_rooms: Option<bool>,

    /// Whether the peer is this site's hub. Each room that it offers then appears here under the same name, with the
    /// hub's settings, and stays joined. Cannot be combined with `theirRooms`. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscribe: Option<bool>,

    /// Whether invitations to user-created rooms, and private conversations, may cross the link to this peer. Both
    /// sites must allow it. Each site on the route stores the messages. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shares_user_rooms: Option<bool>,

    /// Whether users may create rooms for all sites. On a hub: the peer is offered such rooms. If both sites also set
    /// `remoteOwners`, the hub hosts those that the other site's users create. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shares_public_rooms: Option<bool>,

    /// Whether the owners and admins of a room may moderate and manage it from a copy across the link to this peer.
    /// Both sites must allow it. Each site is then trusted to act for its own users. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_owners: Option<bool>,

    /// Whether lists of people may cross the link to this peer: the addresses and names of this site's accounts, if
    /// `clients.listAccounts` is set, and the lists from its other peers. Both sites must allow it. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shares_people: Option<bool>,

    /// On a hub: makes this invited site its standby. The standby keeps a copy of every room that the hub offers to any
    /// site, may relay the users of those sites, and connects them while the hub is away. A hub has at most one. The
    /// command peer invite --standby writes this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbySpec>,

    /// On a standby: whether the peer is the hub for which this site stands by. The site then admits the invited sites
    /// among its FederationPeers by that hub's statements, and redeems no pairing code. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stands_by: Option<bool>,

    /// Whether the peer, which is this site's paired hub, may name a standby. While the hub is away, this site then
    /// connects to the standby, and trusts it like the hub. The command peer join writes true. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepts_standby: Option<bool>,

    /// Whether federation with this peer is suspended. If true, all its peerings are closed and its joins are refused.
    /// Default false.
    #[serde(default)]
    pub suspended: bool,

    /// How the peer must authenticate in S2S mode. In component mode, the XMPP server authenticates peers, so this
    /// field is refused with the reason AuthNotEnforceable. Required in S2S mode, unless transport.s2s of the MucService
    /// lists only one mechanism.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<PeerAuth>,

    /// Addresses that replace the peer's DNS records in S2S mode, tried in order. At most 8 entries. In component mode,
    /// the XMPP server locates the peer, so this field is refused.
    #[serde(default)]
    #[schemars(length(max = 8))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["host".into(), "port".into()])))]
    pub endpoints: Vec<PeerEndpoint>,

    /// What happens when the peer kicks or bans a local user. Honour (default): the user is also removed from the local
    /// room. Ignore: the user stays. After an ignored ban, local occupants are notified that the user's messages do not
    /// reach the peer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_kick: Option<RemoteKick>,

    /// What happens to the local copy of a message that a moderator on the peer removes (XEP-0425), regardless of its
    /// author. Honour: it is deleted. Hide: it is hidden from users and its files are deleted, but its text remains in
    /// the room log for six to seven days. Ignore: it stays visible, and the peer's moderators are notified of that.
    /// Default Honour with auth.pairing, and otherwise Hide.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_moderation: Option<RemoteModeration>,

    /// Limits on the combined traffic from all of the peer's rooms. Stanzas beyond a rate limit are dropped, and a
    /// resync recovers the messages at the permitted rate. Default: no peer-specific limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<PeerLimits>,

    /// Limits on the messages that each room retains until the peer has received them, such as during an outage. Within
    /// these limits, the room's archive.maxMessages and archive.maxBytes do not delete such messages. A shorter
    /// archive.maxAge of the room still applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backlog: Option<BacklogSpec>,

    /// Limits on the files that this site fetches from the peer. Sizes may be quantities, such as 256Ki.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<PeerFilesSpec>,

    /// Removed: use rooms, and federation.uplink of each FederatedRoom.
    #[schemars(length(max = 8))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direction: Option<String>,

    /// Removed: use federation.jidExposure of each FederatedRoom.
    #[schemars(length(max = 8))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jid_exposure: Option<String>,
}

/// Normal: an ordinary internet connection. Slow: a link of a few kilobits per second. HF: 75 to 2,400 bit/s. Auto:
/// measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LinkProfile {
    #[default]
    Normal,
    Slow,
    HF,
    Auto,
}

/// Full: every join and leave crosses the link. Summary: a total, and only the occupants who write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PeerPresence {
    Full,
    Summary,
}

/// InOrder: new messages wait behind the backlog, unless they are urgent. LiveFirst: they pass it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CatchUp {
    InOrder,
    LiveFirst,
}

/// The standby of a hub.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandbySpec {
    /// The addresses at which the other sites reach the standby, each as HOST:PORT, tried in order. 1 to 4 entries.
    #[schemars(length(min = 1, max = 4), inner(length(min = 3, max = 259)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Atomic))]
    pub addresses: Vec<String>,
}

/// How a peer must authenticate.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerAuth {
    /// The required mechanism. External: a certificate. Dialback: whoever answers at the peer's address counts as the
    /// peer. Default: External if caBundleRef or pinnedSha256 is set, and otherwise the only mechanism that transport.s2s
    /// lists. If that allows both, the peer is refused with the reason AuthUndecided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mechanism: Option<Mechanism>,
    /// Whether to refuse streams without TLS even if transport.s2s allows them. Default false.
    #[serde(default)]
    pub require_tls: bool,
    /// The Secret key that holds the only CA certificates, in PEM format, that are trusted for this peer. Default: the
    /// CAs that are trusted for all servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_bundle_ref: Option<SecretKeyRef>,
    /// The SHA-256 hashes of the peer's permitted public keys, in hexadecimal. A certificate is accepted if and only if
    /// it has one of these keys, regardless of its issuer. At most 8 entries. Default: any key.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 64, max = 64), regex(pattern = "^[0-9a-f]+$")))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub pinned_sha256: Vec<String>,
    /// Authenticates the peer by its site key, which this site learns on the first connection. The commands peer invite
    /// and peer join write this field. It excludes mechanism, caBundleRef and pinnedSha256.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pairing: Option<PairingSpec>,
}

/// One side of a pairing. The hub sets codeSha256 and expires, and the joining site sets hubKeySha256 and secretRef.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PairingSpec {
    /// On the hub: the hash that identifies the pairing code. It is not secret.
    #[schemars(length(min = 64, max = 64), regex(pattern = "^[0-9a-f]+$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code_sha256: Option<String>,
    /// On the hub: the time until which the site may connect for the first time. It does not end a pairing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
    /// On the joining site: the hash of the hub's site key in the pairing code. Keep it when the hub rotates its key.
    #[schemars(length(min = 64, max = 64), regex(pattern = "^[0-9a-f]+$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hub_key_sha256: Option<String>,
    /// On the joining site: the Secret key that holds the secret of the pairing code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretKeyRef>,
    /// On the hub: what deleting this FederationPeer does, besides closing the link. Retain, which peer invite writes:
    /// the site reconnects if the same manifest returns. Revoke (default): the pairing ends permanently.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<PairingDeletionPolicy>,
    /// Ends the pairing permanently, like the command peer revoke. Removing the field does not undo that. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked: Option<bool>,
    /// On a hub that was rebuilt from its saved identity: confirms that the code was not used before that rebuild. The
    /// command peer invite writes it, and status shows the value when the hub refuses an older code.
    #[schemars(length(min = 16, max = 16), regex(pattern = "^rebuild-[0-9a-f]+$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rebuild_id: Option<String>,
}

/// What deleting a FederationPeer does to its pairing. Retain: it can resume. Revoke: it ends permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PairingDeletionPolicy {
    Retain,
    Revoke,
}

/// A network address of a peer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerEndpoint {
    /// The host name or IP address.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// The TCP port, 1 to 65535.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// Whether to use direct TLS (XEP-0368) instead of STARTTLS. Default false.
    #[serde(default)]
    pub direct_tls: bool,
}

/// How a peer's kick or ban affects a local user. Honour: the user is removed. Ignore: the user stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RemoteKick {
    Honour,
    Ignore,
}

/// How a peer's moderation affects a message. Honour: it is deleted. Hide: it remains only in the room log, for up to a
/// week. Ignore: it stays visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RemoteModeration {
    Honour,
    Hide,
    Ignore,
}

/// Limits on the combined traffic from a peer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerLimits {
    /// The rate limit for the peer's stanzas, with a burst of 15 seconds' worth. The burst must be large enough for the
    /// presences of all of the peer's occupants in one room. 1 to 1000000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stanzas_per_second: Option<Count<1, 1_000_000>>,
    /// The rate limit for the bytes in the peer's stanzas, with a burst of 15 seconds' worth. The burst must be large
    /// enough for the presences of all of the peer's occupants in one room. 1000 to 1000000000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<Size<1000, 1_000_000_000>>,
    /// The maximum number of local rooms on each node that the peer may join. 1 to 1000000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_rooms: Option<Count<1, 1_000_000>>,
}

/// The users whose stanzas a peer may relay. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "kube", x_kube(
    validation = Rule::new("has(self.domains) != (has(self.any) && self.any)")
        .message("set exactly one of domains and any: true")
))]
pub struct VouchSpec {
    /// The domains of the users that the peer may relay, in lower case and A-label form. An entry such as
    /// `*.fleet.example` covers all domains below fleet.example, except this site's own. 1 to 64 entries.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 253), regex(pattern = DOMAIN_OR_SUFFIX)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domains: Option<Vec<String>>,
    /// If true, the peer may relay any user outside homeDomains. This lets the peer impersonate any remote user, so set
    /// it only for a fully trusted site.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any: Option<bool>,
}

/// A selection of rooms that may be joined across sites. Set exactly one of localparts and all.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "kube", x_kube(
    validation = Rule::new("has(self.localparts) != (has(self.all) && self.all)")
        .message("set exactly one of localparts and all: true")
))]
pub struct PeerRoomsSpec {
    /// The localparts of the selected rooms. 1 to 500 entries.
    #[schemars(length(min = 1, max = 500), inner(length(min = 1, max = 256), regex(pattern = LOCALPART)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub localparts: Option<Vec<String>>,
    /// If true, selects all rooms. In spec.rooms, this includes only rooms that a FederatedRoom declares, and for a
    /// paired peer only those without a password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all: Option<bool>,
    /// Removed: use localparts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelsSpec>,
    /// Removed: use localparts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<RoomNamespaces>,
}

/// `theirRooms` shares [`PeerRoomsSpec`] with `rooms`, but never had its removed fields.
fn without_tombstones(schema: &mut schemars::Schema) {
    if let Some(properties) = schema.get_mut("properties").and_then(serde_json::Value::as_object_mut) {
        properties.retain(|name, _| matches!(name.as_str(), "localparts" | "all"));
    }
}

/// A peer's dialect of the federation protocol. Auto: detected from its stanzas. Warren: XEP-0289 with Warren's
/// extensions. Openfire: Openfire 4.6 or later. Xep: plain XEP-0289.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FlavourSpec {
    #[default]
    Auto,
    Warren,
    Openfire,
    Xep,
}

/// Limits on the messages that a room retains for a peer. The first limit that is reached applies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BacklogSpec {
    /// How long a message is retained for the peer, such as 7d. 1h to 3650d. Default 30d.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Period<HOUR, { 3650 * DAY }>>,
    /// The number of messages that each room retains for the peer. 1 to 100000000. Default 1000000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_messages: Option<Count<1, 100_000_000>>,
    /// The approximate size of those messages in the store, in bytes or as a quantity such as 100Mi. 100000 to
    /// 2000000000. Default 1073741824 (1Gi).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<Size<100_000, 2_000_000_000>>,
}

/// Timeouts of a peering, as durations such as 500ms, 35s or 1m30s.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerTimersSpec {
    /// How long to wait for the peer to acknowledge a stanza before the peering becomes Suspect. 100ms to 10m. Default
    /// 10s, or 60s with profile Slow, or 5m with HF.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack_timeout: Option<Timeout>,
    /// How long remote occupants remain in a room after the peering is lost. 0s to 24h. Default 60s, or 10m with
    /// profile Slow, or 30m with HF.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peering_grace: Option<Grace>,
    /// The initial delay before a join or resync without a response is retried. The delay doubles with each retry, up
    /// to 16 times this value. 100ms to 10m. Default 5s, or 60s with profile Slow, or 3m with HF.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<Timeout>,
}
