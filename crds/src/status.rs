//! The status types of the three kinds. A status omits values that change all the time, such as periodic measurements,
//! the current time or the pod that hosts a room. The operator therefore writes a status only when the object's state
//! changes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use warren_model::PeeringStatus;

use crate::k8s::{Condition, KubeSchema, Time};

/// The observed state of a MucService.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MucServiceStatus {
    /// The generation of the spec that this status reflects.
    #[schemars(range(min = 0))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The total number of pods.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// The number of ready pods.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_replicas: Option<i32>,
    /// The number of pods that run the latest pod template.
    #[schemars(range(min = 0, max = 100_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_replicas: Option<i32>,
    /// The label selector of the pods, for use by autoscalers.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Identifies the database: the volume for SQLite, or an opaque hash of the server and database name for
    /// PostgreSQL.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The identity of the store that holds the service's data. A backup keeps it. If the pods report another identity,
    /// the status has the problem StoreReplaced.
    #[schemars(length(max = MucServiceStatus::MAX_STORE_ID_CHARS))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store_id: Option<String>,
    /// The number of FederatedRooms in each state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms: Option<RoomCounts>,
    /// The number of copies of other sites' rooms, which have no FederatedRoom. Absent if there are none.
    #[schemars(range(min = 0, max = 100_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copies: Option<i32>,
    /// The latest recovery from the peers. The problems name what is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    /// The current problems: first those of the pods and the spec, then those that the nodes report, by severity.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MucServiceStatus::MAX_PROBLEMS))]
    pub problems: Vec<ServiceProblem>,
    /// The Service through which kubectl warren reaches the operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewayRef>,
    /// The conditions Accepted, Programmed, Available, Degraded and Ready. Reconciling, Stalled and Paused are
    /// present only while they are true.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["type".into()])))]
    pub conditions: Vec<Condition>,
}

impl MucServiceStatus {
    /// The maximum length of `problems`.
    pub const MAX_PROBLEMS: usize = 16;
    /// The maximum length of `store_id`.
    pub const MAX_STORE_ID_CHARS: usize = 64;
}

/// The progress of a recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryStatus {
    /// The id from spec.recovery, or the one that the command recover has chosen.
    #[schemars(length(max = 64))]
    pub id: String,
    /// Running, Complete or Incomplete.
    #[schemars(length(max = 64))]
    pub state: String,
    /// The number of peers that are asked.
    #[schemars(range(min = 0, max = 100_000))]
    pub sources: i32,
    /// The number of those that have finished.
    #[schemars(range(min = 0, max = 100_000))]
    pub sources_done: i32,
}

/// A fault that affects users, or soon will.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceProblem {
    /// A machine-readable reason, such as StoreUnavailable.
    #[schemars(length(max = ServiceProblem::MAX_REASON_CHARS))]
    pub reason: String,
    /// Error: users are affected. Warning: users are not affected yet.
    pub severity: ProblemSeverity,
    /// The affected part, such as the store or a peer's domain.
    #[schemars(length(max = ServiceProblem::MAX_SUBJECT_CHARS))]
    pub subject: String,
    /// The cause and the remedy.
    #[schemars(length(max = 1024))]
    pub message: String,
}

impl ServiceProblem {
    /// The maximum length of `reason`.
    pub const MAX_REASON_CHARS: usize = 64;
    /// The maximum length of `subject`.
    pub const MAX_SUBJECT_CHARS: usize = 253;
}

/// The severity of a problem, in descending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum ProblemSeverity {
    Error,
    Warning,
}

/// A reference to the Service of an operator's gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayRef {
    /// The namespace of the Service.
    #[schemars(length(max = 63), regex(pattern = "^[a-z0-9-]+$"))]
    pub namespace: String,
    /// The name of the Service.
    #[schemars(length(max = 63), regex(pattern = "^[a-z0-9-]+$"))]
    pub name: String,
}

/// The number of FederatedRooms in each state. Updated at most every 10 seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoomCounts {
    /// The number of FederatedRooms that refer to the service.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub total: i32,
    /// The number of rooms that passed validation.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub accepted: i32,
    /// The number of rooms that are applied on the pods.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub programmed: i32,
}

/// The observed state of a FederationPeer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederationPeerStatus {
    /// The generation of the spec that this status reflects.
    #[schemars(range(min = 0))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The state of the peer, and what it has reported about itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<SiteStatus>,
    /// The conditions Accepted, Programmed, Degraded and Ready. Reconciling, Stalled and Paused are
    /// present only while they are true.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["type".into()])))]
    pub conditions: Vec<Condition>,
}

/// The state of a peer site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct SiteStatus {
    /// Connected, Offline, Invited, Expired, Revoked, Refused, Suspended, Idle or Untested.
    #[schemars(length(max = 32))]
    pub state: String,
    /// The expiry of the pairing code, in the states Invited and Expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
    /// When the peer was last connected. Absent while it is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_contact: Option<Time>,
    /// When an audit last found that both sites have the same messages. Absent while they differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archives_equal_at: Option<Time>,
    /// The release that the peer has last reported, if this site is its hub.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The reasons of the problems that the peer has last reported, separated by commas, the most severe first.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem_summary: Option<String>,
}

/// The observed state of a FederatedRoom.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederatedRoomStatus {
    /// The generation of the spec that this status reflects.
    #[schemars(range(min = 0))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The room's address.
    #[schemars(length(max = 2048))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jid: Option<String>,
    /// The room's link in the web client, if the service has spec.clients.publicUrl.
    #[schemars(length(max = 8192))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The latest generation that the node hosting the room has acknowledged.
    #[schemars(length(max = 64))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_version: Option<String>,
    /// The number of joined peers out of all peers, such as 2/3.
    #[schemars(length(max = 16))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_summary: Option<String>,
    /// The peers listed in uplink and downlinks, and any other peers that share the room. Those that need
    /// attention come first. At most 128 entries.
    #[serde(default)]
    #[schemars(length(max = FederatedRoomStatus::MAX_PEERS))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["peer".into()])))]
    pub peers: Vec<RoomPeer>,
    /// The number of people whom the room can page, on all of its sites. Present only if a webhook can page.
    #[schemars(range(min = 0, max = 100_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pageable: Option<i32>,
    /// The name of the person on call.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_call: Option<String>,
    /// The conditions Accepted, Programmed, Hosted, Federated, Paging and Ready. Reconciling, Stalled and Paused are
    /// present only while they are true.
    #[serde(default)]
    #[schemars(length(max = 16))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["type".into()])))]
    pub conditions: Vec<Condition>,
}

impl FederatedRoomStatus {
    /// The maximum length of `peers`.
    pub const MAX_PEERS: usize = 128;
}

/// The state of a room's peering with one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoomPeer {
    /// The name of the FederationPeer, or of the equal site.
    #[schemars(length(max = 63))]
    pub peer: String,
    /// Uplink: this room joins the peer's room. Downlink: the peer's room joins this room. An equal site is an Uplink if
    /// the MucService lists it before this site.
    pub direction: LinkDirection,
    /// The state of the peering. Idle: the room has no local occupants, or an equal site does not take part.
    /// Connecting: the join has no response yet. Joined: the peering works, or a third equal site relays it. Degraded:
    /// the peering is resynchronising or may be lost. Unreachable: the peering is lost. Rejected: one of the two sites
    /// refused the join.
    pub state: PeeringStatus,
    /// The time of the last state change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}

/// Uplink: the local room joins the peer's room. Downlink: the peer's room joins the local room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LinkDirection {
    #[default]
    Uplink,
    Downlink,
}
