//! What the operator says of the three kinds. Written when its meaning changes and at no other time: no clock, no
//! sample, no owner pod is in it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use warren_model::PeeringStatus;

pub use crate::deprecated::{CertificateStatus, LinkStatus, Occupants, PeerError, PeerState, ShardCounts};

/// What the operator says of a MucService.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MucServiceStatus {
    /// Generation of the spec that this status is about.
    #[schemars(range(min = 0))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Pods that there are.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// Pods that are ready.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_replicas: Option<i32>,
    /// Pods of the newest template.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_replicas: Option<i32>,
    /// Labels of the pods, as autoscalers read them.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Where the rooms are kept: a volume, or digits that are others when the database is another one.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// How many rooms there are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms: Option<RoomCounts>,
    /// Deprecated and never set: use the metric warren_shards_owned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shards: Option<ShardCounts>,
    /// Deprecated and never set: use status.peers of each FederatedRoom.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peers_connected: Option<i32>,
    /// Deprecated and never set: use the condition Available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store_reachable: Option<bool>,
    /// Accepted, Programmed, Available, Degraded, Ready, and Paused while it is.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// How many rooms there are. Rewritten every 10 s at most.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoomCounts {
    /// FederatedRooms that name the service.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub total: i32,
    /// Those that are accepted.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub accepted: i32,
    /// Those that the pods have.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub programmed: i32,
}

/// What the operator says of a FederationPeer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederationPeerStatus {
    /// Generation of the spec that this status is about.
    #[schemars(range(min = 0))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Deprecated and never set: use status.peers[].state of each FederatedRoom.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<PeerState>,
    /// Deprecated and never set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<LinkStatus>,
    /// Deprecated and never set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<CertificateStatus>,
    /// Deprecated and never set: use status.peers of each FederatedRoom.
    #[schemars(range(min = 0, max = 100_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms: Option<i32>,
    /// Deprecated and never set: use status.peers[].since of each FederatedRoom.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_connected: Option<Time>,
    /// Deprecated and never set: use the condition Federated of each FederatedRoom.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<PeerError>,
    /// Accepted, Programmed, Ready, and Paused while it is.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// What the operator says of a FederatedRoom.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederatedRoomStatus {
    /// Generation of the spec that this status is about.
    #[schemars(range(min = 0))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The room's address.
    #[schemars(length(max = 2048))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jid: Option<String>,
    /// Generation of what the room's owner has acknowledged last.
    #[schemars(length(max = 64))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_version: Option<String>,
    /// Deprecated and never set: use the metric warren_occupants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub occupants: Option<Occupants>,
    /// Peers that are joined, of all that are listed: 2/3.
    #[schemars(length(max = 16))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_summary: Option<String>,
    /// The peers that uplink and downlinks name, and those that have joined the room without that.
    #[serde(default)]
    #[schemars(length(max = 128))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["peer".into()]))]
    pub peers: Vec<RoomPeer>,
    /// Accepted, Programmed, Hosted, Federated, Ready, and Paused while it is.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// One peer of a room.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoomPeer {
    /// Name of the FederationPeer.
    #[schemars(length(max = 63))]
    pub peer: String,
    /// Uplink: we join it. Downlink: it joins us.
    pub direction: LinkDirection,
    /// Idle: the room has no local occupants. Connecting: the join is unanswered. Joined. Degraded: joined, but
    /// suspected to be lost or resynchronising. Unreachable: lost. Rejected: the peer refused the join.
    #[schemars(with = "PeerState")]
    pub state: PeeringStatus,
    /// Last change of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Deprecated and never set: use since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_sync: Option<Time>,
    /// Deprecated and never set.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rtt_millis: Option<i32>,
    /// Deprecated and never set.
    #[schemars(range(min = 0, max = 100_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_occupants: Option<i32>,
    /// Deprecated and never set: use the condition Federated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<PeerError>,
}

/// Uplink: we join it. Downlink: it joins us.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LinkDirection {
    #[default]
    Uplink,
    Downlink,
}
