//! `FederationPeer`: one allow-listed remote domain.

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deprecated::LabelsSpec;
pub use crate::deprecated::PeerDirection;
use crate::room::JidExposureSpec;
use crate::service::{Mechanism, RoomNamespaces};
use crate::status::FederationPeerStatus;
use crate::types::{DOMAIN, DurationText, LOCALPART, SecretKeyRef};
use crate::units;

/// Which remote room service is a peer, whose users it may speak for, and which of our rooms it may join.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "warren.chat",
    version = "v1alpha1",
    kind = "FederationPeer",
    plural = "federationpeers",
    shortname = "fpeer",
    category = "muc",
    namespaced,
    derive = "PartialEq",
    doc = "FederationPeer allow-lists one remote room service for the MucServices of its namespace. Without one, \
           no remote room may join ours and none of ours joins a remote one.",
    status = "FederationPeerStatus",
    validation = Rule::new("self.metadata.name.size() <= 63")
        .message("metadata.name may have 63 characters at most: it is used in labels"),
    printcolumn(name = "Domain", type_ = "string", json_path = ".spec.domain"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Suspended", type_ = "boolean", json_path = ".spec.suspended"),
    printcolumn(name = "Flavour", type_ = "string", json_path = ".spec.flavour", priority = "1"),
    printcolumn(
        name = "Message", type_ = "string", priority = "1",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[cfg_attr(test, kube(cel))]
#[serde(rename_all = "camelCase")]
pub struct FederationPeerSpec {
    /// Domain of the remote room service (of its rooms, not of its users). Lower-case, A-label form.
    #[schemars(length(min = 1, max = 253), regex(pattern = DOMAIN))]
    #[x_kube(validation = Rule::new("self == self.lowerAscii()").message("domains are written in lower case"))]
    pub domain: String,

    /// Whose JIDs the peer's rooms may vouch for: exactly one of domains and any. Users of our own homeDomains
    /// never.
    pub vouch: VouchSpec,

    /// Which of our rooms the peer's rooms may join: exactly one of localparts and all. Default: none but those
    /// that list the peer under federation.downlinks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms: Option<PeerRoomsSpec>,

    /// Which of the peer's rooms our users may enter by way of our own service, without a FederatedRoom: NAME%DOMAIN is the room
    /// NAME of the peer DOMAIN. With the first one who joins it, a room is made here that joins it there; it goes when
    /// nobody has been in it for a day. Users of homeDomains, if they may make rooms (roomCreation). The peer must admit our rooms. Exactly
    /// one of localparts and all. Default: none.
    #[schemars(transform = without_deprecated_fields)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub their_rooms: Option<PeerRoomsSpec>,

    /// What the remote node speaks. Auto: found out by what it sends (default). Warren: Warren's own extension.
    /// Openfire: Openfire 4.6 or later. Xep: XEP-0289 as it is written.
    #[serde(default)]
    pub flavour: FlavourSpec,

    /// What the link to the peer is like. Normal (default). Slow: a radio or satellite of a few kilobits a second. Then only who comes and
    /// goes and what is said goes there: no show and status, no typing, no pictures. Timers that are not given are longer. Say it on
    /// both sites.
    #[serde(default)]
    pub profile: LinkProfile,

    /// Waiting times of peerings with this peer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timers: Option<PeerTimersSpec>,

    /// Whether the two sites keep one archive. true: rooms of the peer that join ours always (uplink.join) get all that was ever said there,
    /// with everybody's address; and a room of ours that joins the peer's always, and has lost its log, takes what the peer says of it,
    /// also about our own users. Only for a site that is trusted like this one. Default false.
    #[serde(default)]
    pub shares_archive: bool,

    /// The kill switch: true closes all peerings with this peer and refuses its joins. Default false.
    #[serde(default)]
    pub suspended: bool,

    /// How the peer must prove who it is on streams of our own (transport.s2s). Default: as transport.s2s says for everybody.
    /// Behind a component this is refused as AuthNotEnforceable: there the proof is the XMPP server's business.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<PeerAuth>,

    /// Where our own streams (transport.s2s) reach the peer, tried in this order, instead of what DNS says. 8 at most.
    /// Behind a component this is refused as EndpointsNotUsed: there the XMPP server looks for the peer.
    #[serde(default)]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["host".into(), "port".into()]))]
    pub endpoints: Vec<PeerEndpoint>,

    /// What happens to one of our users whom the peer kicks or bans. Honour: the user leaves here too (default). Ignore: the
    /// user stays; after a ban people here are told that the user is not heard there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_kick: Option<RemoteKick>,

    /// What happens here to a message that a moderator of the peer takes down (XEP-0425), whoever wrote it. Honour: it is
    /// deleted. Hide: nobody is shown it any more, and the room's log keeps it (default). Ignore: it stays, and the peer's
    /// moderators are told so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_moderation: Option<RemoteModeration>,

    /// What is taken from all rooms of the peer together. Default: no bounds of its own. What is beyond them is not heard,
    /// and peerings get it by a resync when the peer sends less.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<PeerLimits>,

    /// Deprecated: use rooms, and federation.uplink of each FederatedRoom. Both has no effect, and the other values are
    /// refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direction: Option<PeerDirection>,

    /// Deprecated and refused: use federation.jidExposure of each FederatedRoom.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jid_exposure: Option<JidExposureSpec>,
}

/// Normal: as between servers on the internet. Slow: a few kilobits a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LinkProfile {
    #[default]
    Normal,
    Slow,
}

/// How a peer must prove who it is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerAuth {
    /// External: by certificate only. Dialback: by asking back only. Default: either, as far as transport.s2s takes it;
    /// External where caBundleRef or pinnedSha256 is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mechanism: Option<Mechanism>,
    /// true: streams without TLS are refused, even where transport.s2s allows them. Default false.
    #[serde(default)]
    pub require_tls: bool,
    /// Certificate authorities that may vouch for the peer, as PEM, and no others. Default: those of all servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_bundle_ref: Option<SecretKeyRef>,
    /// SHA-256 of the public keys that the peer may have, in hexadecimal. A certificate with one of them is good, whoever has
    /// signed it, and no other is. 8 at most. Default: any key.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 64, max = 64), regex(pattern = "^[0-9a-f]+$")))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub pinned_sha256: Vec<String>,
}

/// One address of a peer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerEndpoint {
    /// Host name or IP address.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// Port, 1 to 65535.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// Whether TLS begins with the connection (XEP-0368). Default false: STARTTLS.
    #[serde(default)]
    pub direct_tls: bool,
}

/// Honour: the user leaves. Ignore: the user stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RemoteKick {
    Honour,
    Ignore,
}

/// Honour: the message is deleted. Hide: only the log keeps it. Ignore: it stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RemoteModeration {
    Honour,
    Hide,
    Ignore,
}

/// What is taken from a peer at most.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerLimits {
    /// Stanzas a second; 15 seconds' worth may come at once, which must hold all occupants that the peer has in one room.
    /// 1 to 1000000.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stanzas_per_second: Option<i32>,
    /// Bytes in the stanzas a second; the same. 1000 to 1000000000.
    #[schemars(range(min = 1000, max = 1_000_000_000), transform = units::bytes_schema)]
    #[serde(default, deserialize_with = "units::optional_bytes", skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<i32>,
    /// Rooms that its rooms may join, of those that one node has. 1 to 1000000.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_rooms: Option<i32>,
}

/// Whose JIDs a peer may vouch for: exactly one of the two fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.domains) != (has(self.any) && self.any)")
    .message("say exactly one of domains and any: true"))]
pub struct VouchSpec {
    /// Users of these domains. 1 to 64, lower-case, A-label form.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 253), regex(pattern = DOMAIN)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domains: Option<Vec<String>>,
    /// true: anybody but our own users. Only for peers that are trusted with every name in the world.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any: Option<bool>,
}

/// Rooms that are joined by the other side: exactly one of the two fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.localparts) != (has(self.all) && self.all)")
    .message("say exactly one of localparts and all: true"))]
pub struct PeerRoomsSpec {
    /// Localparts of rooms. 1 to 500.
    #[schemars(length(min = 1, max = 500), inner(length(min = 1, max = 256), regex(pattern = LOCALPART)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub localparts: Option<Vec<String>>,
    /// true: all rooms; of our own all that are declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all: Option<bool>,
    /// Deprecated and refused: use localparts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelsSpec>,
    /// Deprecated and refused: use localparts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<RoomNamespaces>,
    /// Deprecated: use theirRooms on the joining site. false has no effect, and true is refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_demand: Option<bool>,
}

/// `theirRooms` shares its type with `rooms`, but never had the deprecated fields.
fn without_deprecated_fields(schema: &mut schemars::Schema) {
    if let Some(properties) = schema.get_mut("properties").and_then(serde_json::Value::as_object_mut) {
        properties.retain(|name, _| matches!(name.as_str(), "localparts" | "all"));
    }
}

/// Auto: found out by what it sends. Warren: Warren's own extension. Openfire: Openfire 4.6 or later. Xep: XEP-0289 as it
/// is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FlavourSpec {
    #[default]
    Auto,
    Warren,
    Openfire,
    Xep,
}

/// Timeouts of a peering, as durations such as 500ms, 35s or 1m30s.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerTimersSpec {
    /// A stanza that the peer leaves unacknowledged for so long makes the peering Suspect. Default 10s, with profile Slow 60s; 100ms to 10m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack_timeout: Option<DurationText>,
    /// Occupants behind a lost peering stay for so long. Default 60s, with profile Slow 10m; 0s to 24h.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peering_grace: Option<DurationText>,
    /// An unanswered join or resync is tried again after so long at first; doubles up to 16 times that.
    /// Default 5s, with profile Slow 60s; 100ms to 10m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<DurationText>,
}
