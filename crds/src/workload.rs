//! The fields of `MucService` that say how its pods are run. Without Kubernetes there is nobody to act on them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::types::{OBJECT_NAME, SecretKeyRef, labels};
use crate::units;

/// Where the pods keep everything: exactly one of the two.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.sqlite) != has(self.postgres)")
    .message("say exactly one of sqlite and postgres"))]
pub struct StoreSpec {
    /// A file on a volume, for a service of one pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sqlite: Option<SqliteSpec>,
    /// A PostgreSQL database, for a service of any number of pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub postgres: Option<PostgresSpec>,
}

/// A file on a volume.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct SqliteSpec {
    /// Name of the PersistentVolumeClaim that holds the file, in the same namespace. It is not made and not deleted
    /// for you.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub claim_name: String,
}

/// A PostgreSQL database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PostgresSpec {
    /// How it is reached: postgres://user:password@host/database?sslmode=verify-full.
    pub dsn_secret_ref: SecretKeyRef,
}

/// Certificates between the operator and the pods, and between pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsSpec {
    /// Name of a Secret in the same namespace with tls.crt, tls.key and ca.crt, as cert-manager makes it. The
    /// certificate names the host NAME-control.NAMESPACE.svc and is for servers and clients.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub secret_name: String,
}

/// Processor time and memory of each pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResourcesSpec {
    /// What a pod is promised.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<Amounts>,
    /// What a pod may use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<Amounts>,
}

/// Processor time and memory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Amounts {
    /// Processors, such as 500m or 2.
    #[schemars(transform = units::quantity_schema)]
    #[serde(default, deserialize_with = "units::optional_text", skip_serializing_if = "Option::is_none")]
    pub cpu: Option<String>,
    /// Bytes, such as 512Mi or 2Gi.
    #[schemars(transform = units::quantity_schema)]
    #[serde(default, deserialize_with = "units::optional_text", skip_serializing_if = "Option::is_none")]
    pub memory: Option<String>,
}

/// What pods need beside what the operator says of them; each field is as Deployments have it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodTemplate {
    /// Annotations of the pods. 16 at most.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub annotations: BTreeMap<String, String>,
    /// Environment variables of muc-node, such as WARREN_LOG, WARREN_TTL or WARREN_RECONNECT_MAX; those that the
    /// operator sets are refused. 32 at most.
    #[serde(default)]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub env: Vec<EnvVar>,
    /// Labels that a machine must have. 16 at most.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints of machines that do not matter. 32 at most.
    #[serde(default)]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// Which machines, and which neighbours, are preferred or needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// Secrets of the same namespace with which the image is pulled. 8 at most.
    #[serde(default)]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub image_pull_secrets: Vec<SecretName>,
    /// Name of the PriorityClass.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
}

/// Variables that the operator sets itself.
pub const ENV: [&str; 17] = [
    "POD_IP",
    "WARREN_ADMIN",
    "WARREN_CONTROL",
    "WARREN_CONTROL_PLAINTEXT",
    "WARREN_DOMAIN",
    "WARREN_MANIFESTS",
    "WARREN_MESH",
    "WARREN_MESH_ADDRESS",
    "WARREN_MESH_NAME",
    "WARREN_MESH_PLAINTEXT",
    "WARREN_NAME",
    "WARREN_S2S_CERT",
    "WARREN_S2S_KEY",
    "WARREN_STORE",
    "WARREN_TLS_CA",
    "WARREN_TLS_CERT",
    "WARREN_TLS_KEY",
];

/// An environment variable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct EnvVar {
    /// Its name.
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[A-Za-z_][A-Za-z0-9_]*$"))]
    pub name: String,
    /// Its value. Whoever may read the MucService reads it.
    #[schemars(length(max = 4096))]
    pub value: String,
}

/// A Secret by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct SecretName {
    /// Its name.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub name: String,
}

/// A taint that does not matter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Toleration {
    /// Key of the taint. Default: any.
    #[schemars(length(max = 317))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Equal (default) or Exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<TolerationOperator>,
    /// Value of the taint.
    #[schemars(length(max = 63))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// NoSchedule, PreferNoSchedule or NoExecute. Default: any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<TaintEffect>,
    /// With NoExecute: seconds until the pod is evicted all the same. Default: never.
    #[schemars(range(min = 0, max = 2_000_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<i32>,
}

/// How a taint is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TolerationOperator {
    Equal,
    Exists,
}

/// What a taint does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TaintEffect {
    NoSchedule,
    PreferNoSchedule,
    NoExecute,
}

/// The affinity of a pod, which Kubernetes checks when the Deployment is made.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Affinity(pub BTreeMap<String, serde_json::Value>);

impl JsonSchema for Affinity {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Affinity".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
    }
}

/// How other servers reach the service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkingSpec {
    /// ClusterIP: from inside the cluster (default). LoadBalancer: from outside.
    #[serde(default)]
    pub service_type: ServiceType,
    /// With LoadBalancer. Cluster: any node takes connections (default). Local: nodes with a pod, which then sees where they
    /// come from.
    #[serde(default)]
    pub external_traffic_policy: TrafficPolicy,
    /// Annotations of the Service, such as those of external-dns. 16 at most.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub annotations: BTreeMap<String, String>,
    /// SingleStack (default), PreferDualStack, RequireDualStack.
    #[serde(default)]
    pub ip_family_policy: IpFamilyPolicy,
    /// Deprecated: use externalTrafficPolicy: Local to preserve source addresses. false has no effect, and true is
    /// refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy_protocol: Option<bool>,
}

/// ClusterIP: from inside the cluster. LoadBalancer: from outside.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    #[default]
    ClusterIP,
    LoadBalancer,
}

/// Cluster: any node takes connections. Local: nodes with a pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TrafficPolicy {
    #[default]
    Cluster,
    Local,
}

/// Whether the Service has addresses of one family or of both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IpFamilyPolicy {
    #[default]
    SingleStack,
    PreferDualStack,
    RequireDualStack,
}
