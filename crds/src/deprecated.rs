//! Types of deprecated fields. The earlier release 83d0614 (a commit id) defined these fields.
//!
//! The fields stay in the CRD schemas because an API server prunes unknown fields. Some of their values restrict
//! access, such as `direction: Inbound`, and Warren rejects those values because it does not enforce them. If the field
//! were pruned, the object would be accepted without the restriction that its author intended.
//!
//! Each type is re-exported from the module that originally defined it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::k8s::{KubeSchema, Time};
use crate::types::labels;

/// The values of `MucService.spec.statusDetail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum StatusDetail {
    #[default]
    Transitions,
    Sampled,
}

/// The values of `MucService.spec.deletionPolicy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceDeletion {
    Orphan,
    Cascade,
}

/// The values of `FederationPeer.spec.direction`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PeerDirection {
    #[default]
    Both,
    Inbound,
    Outbound,
}

/// The values of `FederatedRoom.spec.federation.collision`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CollisionSpec {
    #[default]
    Alias,
    Strict,
}

/// The values of `FederatedRoom.spec.federation.uplink.sync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SyncSpec {
    WhenOccupied,
    Mirrored,
}

/// The values of `FederatedRoom.spec.federation.uplink.profile`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "UplinkProfile")]
pub enum LinkProfile {
    #[default]
    Normal,
    Slow,
    HF,
}

/// A label selector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct LabelsSpec {
    /// Labels that an object must have. At most 16.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub match_labels: BTreeMap<String, String>,
}

/// `MucService.status.shards`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ShardCounts {
    /// All shards.
    #[schemars(range(min = 0, max = 4096))]
    pub total: i32,
    /// Shards with an owner.
    #[schemars(range(min = 0, max = 4096))]
    pub owned: i32,
    /// Shards without an owner.
    #[schemars(range(min = 0, max = 4096))]
    pub unowned: i32,
}

/// `FederationPeer.status.link`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct LinkStatus {
    /// The TLS version, or empty.
    #[schemars(length(max = 16))]
    pub tls: String,
    /// The authentication mechanism.
    #[schemars(length(max = 16))]
    pub auth: String,
    /// The side that opened the stream.
    #[schemars(length(max = 16))]
    pub direction: String,
}

/// `FederationPeer.status.certificate`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateStatus {
    /// The expiry time.
    pub not_after: Time,
    /// The SHA-256 fingerprint in hexadecimal.
    #[schemars(length(max = 64))]
    pub fingerprint: String,
}

/// `FederationPeer.status.lastError` and `FederatedRoom.status.peers[].error`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct PeerError {
    /// A machine-readable reason.
    #[schemars(length(max = 64))]
    pub reason: String,
    /// A human-readable message.
    #[schemars(length(max = 256))]
    pub message: String,
}

/// `FederatedRoom.status.occupants`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Occupants {
    /// All occupants.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub total: i32,
    /// Occupants at this site.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub local: i32,
    /// Occupants at other sites.
    #[schemars(range(min = 0, max = 100_000_000))]
    pub remote: i32,
    /// The time of the sample.
    pub sampled_at: Time,
}

/// The states of a peering in the schema: those of `warren_model::PeeringStatus`, and `Denied`, which no release reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum PeerState {
    #[default]
    Idle,
    Connecting,
    Joined,
    Degraded,
    Unreachable,
    Denied,
    Rejected,
}
