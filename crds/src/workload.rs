//! The fields of `MucService` that describe its pods. They have no effect outside Kubernetes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::k8s::KubeSchema;
use crate::types::{OBJECT_NAME, SecretKeyRef, labels};
use crate::units;

/// The database of a service. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "kube", x_kube(
    validation = Rule::new("has(self.sqlite) != has(self.postgres)")
        .message("set exactly one of sqlite and postgres")
))]
pub struct StoreSpec {
    /// An SQLite database on a persistent volume. It supports only one pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sqlite: Option<SqliteSpec>,
    /// A PostgreSQL database. It supports any number of pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub postgres: Option<PostgresSpec>,
}

/// An SQLite database on a persistent volume.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct SqliteSpec {
    /// The name of the PersistentVolumeClaim, in the same namespace, that holds the database file. The operator neither
    /// creates nor deletes the claim.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub claim_name: String,
}

/// A PostgreSQL database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PostgresSpec {
    /// The Secret key that holds the connection string, such as
    /// postgres://user:password@host/database?sslmode=verify-full.
    pub dsn_secret_ref: SecretKeyRef,
    /// The Secret key that holds the CA certificates (PEM) for verifying the database server. The pods then require TLS,
    /// and sslmode defaults to verify-full. Default: the TLS settings in the connection string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<SecretKeyRef>,
}

/// The certificate for mutual TLS between the operator and the pods, and among the pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsSpec {
    /// The name of a Secret in the same namespace that contains tls.crt, tls.key and ca.crt, such as one issued by
    /// cert-manager. The certificate must be valid for the host NAME-control.NAMESPACE.svc, and for both server and
    /// client authentication.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub secret_name: String,
}

/// The CPU and memory of each pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResourcesSpec {
    /// The resources that are reserved for each pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<Amounts>,
    /// The maximum resources that each pod may use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<Amounts>,
}

/// Quantities of CPU and memory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Amounts {
    /// CPU in cores, such as 500m or 2.
    #[schemars(transform = units::quantity_schema)]
    #[serde(default, deserialize_with = "units::optional_text", skip_serializing_if = "Option::is_none")]
    pub cpu: Option<String>,
    /// Memory in bytes, such as 512Mi or 2Gi.
    #[schemars(transform = units::quantity_schema)]
    #[serde(default, deserialize_with = "units::optional_text", skip_serializing_if = "Option::is_none")]
    pub memory: Option<String>,
}

/// Additional pod settings. Each field has the same meaning as in a Deployment's pod template.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodTemplate {
    /// Labels to add to the pods. They cannot replace app.kubernetes.io/name or app.kubernetes.io/instance. At most 16
    /// entries.
    // The operator hashes this type to detect edits, so a new field must be omitted while it is empty.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub labels: BTreeMap<String, String>,
    /// Annotations to add to the pods. At most 16 entries.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub annotations: BTreeMap<String, String>,
    /// Environment variables for muc-node, such as WARREN_LOG, WARREN_TTL or WARREN_RECONNECT_MAX. Variables that the
    /// operator sets are refused. At most 32 entries.
    #[serde(default)]
    #[schemars(length(max = 32))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["name".into()])))]
    pub env: Vec<EnvVar>,
    /// Labels that a Kubernetes node must have to run the pods. At most 16 entries.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub node_selector: BTreeMap<String, String>,
    /// The node taints that the pods tolerate. At most 32 entries.
    #[serde(default)]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// The node affinity, pod affinity and pod anti-affinity of the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<PodField>,
    /// How the pods spread over zones or other domains. A constraint without labelSelector applies to the service's
    /// pods. The pods also prefer different Kubernetes nodes, unless a constraint has the key kubernetes.io/hostname. At
    /// most 8 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub topology_spread_constraints: Vec<PodField>,
    /// The name of the pods' ServiceAccount. Its token is not mounted, because the nodes do not use the Kubernetes API.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Secrets in the same namespace that are used to pull the image. At most 8 entries.
    #[serde(default)]
    #[schemars(length(max = 8))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["name".into()])))]
    pub image_pull_secrets: Vec<SecretName>,
    /// The name of the pods' PriorityClass.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// If true, the pods set no runAsUser, runAsGroup or fsGroup, so that a platform such as OpenShift can assign them.
    /// The pods still run as a non-root user. Default: the operator's --omit-fixed-ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omit_fixed_ids: Option<bool>,
}

/// The environment variables that the operator sets, which `podTemplate.env` must not override.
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

/// The environment variables that the operator also sets if `store.postgres.caSecretRef` is set: the path of the CA
/// file, and the TLS mode.
pub const DATABASE_CA_ENV: [&str; 2] = ["PGSSLROOTCERT", "PGSSLMODE"];
/// The environment variable that the operator also sets if `transport.s2s.caSecretRef` is set.
pub const SERVER_CA_ENV: &str = "WARREN_S2S_CA";
/// The environment variables that the operator also sets if `clients` is set.
pub const CLIENT_ENV: [&str; 7] = [
    "WARREN_C2S",
    "WARREN_C2S_CERT",
    "WARREN_C2S_KEY",
    "WARREN_C2S_TLS",
    "WARREN_HTTP",
    "WARREN_HTTPS",
    "WARREN_TOKEN_KEY",
];

/// An environment variable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct EnvVar {
    /// The name of the variable.
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[A-Za-z_][A-Za-z0-9_]*$"))]
    pub name: String,
    /// The value of the variable. It is visible to anyone who can read the MucService.
    #[schemars(length(max = 4096))]
    pub value: String,
}

/// A reference to a Secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct SecretName {
    /// The name of the Secret.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub name: String,
}

/// A toleration of a node taint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Toleration {
    /// The taint key to match. Default: all keys.
    #[schemars(length(max = 317))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// How the taint's value is matched: Equal (default) or Exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<TolerationOperator>,
    /// The taint value to match.
    #[schemars(length(max = 63))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The taint effect to match: NoSchedule, PreferNoSchedule or NoExecute. Default: all effects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<TaintEffect>,
    /// How many seconds the pod tolerates a NoExecute taint before it is evicted. Default: indefinitely.
    #[schemars(range(min = 0, max = 2_000_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<i32>,
}

/// How a toleration matches a taint's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TolerationOperator {
    Equal,
    Exists,
}

/// The effect of a taint on pods that do not tolerate it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TaintEffect {
    NoSchedule,
    PreferNoSchedule,
    NoExecute,
}

/// An object in a pod's spec, such as its affinity. Kubernetes validates it when the Deployment is created.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodField(pub BTreeMap<String, serde_json::Value>);

impl JsonSchema for PodField {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "PodField".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
    }
}

/// The Kubernetes Service through which other servers connect.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkingSpec {
    /// The type of the Service. ClusterIP (default): reachable only inside the cluster. NodePort: also reachable on a
    /// port of every Kubernetes node. LoadBalancer: also reachable through a load balancer.
    #[serde(default)]
    pub service_type: ServiceType,
    /// The port on the Kubernetes nodes, for NodePort and LoadBalancer. It must be in the cluster's node port range.
    /// Default: Kubernetes chooses one.
    #[schemars(range(min = 1, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_port: Option<i32>,
    /// How a NodePort or LoadBalancer Service routes connections. Cluster (default): through any Kubernetes node. Local:
    /// only through nodes that run a pod, which preserves source addresses.
    #[serde(default)]
    pub external_traffic_policy: TrafficPolicy,
    /// The implementation of a LoadBalancer Service, such as service.k8s.aws/nlb. Kubernetes cannot change it, so delete
    /// the Service after a change, and the operator creates it again. Default: the cluster's own.
    #[schemars(length(min = 1, max = 317))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer_class: Option<String>,
    /// The networks, in CIDR notation, that may connect to a LoadBalancer Service, if its implementation supports that.
    /// At most 256 entries. Default: any source may connect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub load_balancer_source_ranges: Vec<String>,
    /// Annotations to add to the Service, for example for external-dns. At most 16 entries.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub annotations: BTreeMap<String, String>,
    /// The IP family policy of the Service: SingleStack (default), PreferDualStack or RequireDualStack.
    #[serde(default)]
    pub ip_family_policy: IpFamilyPolicy,
}

/// The certificate for direct clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientTlsSpec {
    /// The name of a Secret in the same namespace that contains tls.crt and tls.key, such as one issued by cert-manager.
    /// The certificate must be valid for clients.domain, and also for the host of publicUrl if browsers connect to the
    /// pods without a proxy. The pods reload it after a renewal.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub secret_name: String,
}

/// The Kubernetes Services for direct clients: NAME-clients for XMPP and HTTPS, and NAME-web for an Ingress or a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientNetworkingSpec {
    /// The type of the Service NAME-clients. ClusterIP (default): reachable only inside the cluster. NodePort: also
    /// reachable on ports of every Kubernetes node. LoadBalancer: also reachable through a load balancer.
    #[serde(default)]
    pub service_type: ServiceType,
    /// The ports on the Kubernetes nodes, for NodePort and LoadBalancer. They must be in the cluster's node port range.
    /// Default: Kubernetes chooses them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_ports: Option<ClientNodePorts>,
    /// How a NodePort or LoadBalancer Service routes connections. Cluster (default): through any Kubernetes node, so
    /// clients share the limits of that node's address. Local: only through nodes that run a pod, which preserves source
    /// addresses.
    #[serde(default)]
    pub external_traffic_policy: TrafficPolicy,
    /// The implementation of a LoadBalancer Service, such as service.k8s.aws/nlb. Kubernetes cannot change it, so delete
    /// the Service after a change, and the operator creates it again. Default: the cluster's own.
    #[schemars(length(min = 1, max = 317))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer_class: Option<String>,
    /// The networks, in CIDR notation, that may connect to a LoadBalancer Service, if its implementation supports that.
    /// At most 256 entries. Default: any source may connect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub load_balancer_source_ranges: Vec<String>,
    /// Annotations to add to the Service NAME-clients, for example for external-dns. At most 16 entries.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub annotations: BTreeMap<String, String>,
    /// The IP family policy of both Services: SingleStack (default), PreferDualStack or RequireDualStack.
    #[serde(default)]
    pub ip_family_policy: IpFamilyPolicy,
    /// The ClusterIP Service NAME-web, which serves plain HTTP on port 80 to a proxy that terminates TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub web: Option<WebServiceSpec>,
}

/// The node port for each port of the Service for direct clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientNodePorts {
    /// The node port for port 5222, XMPP with STARTTLS.
    #[schemars(range(min = 1, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub xmpp: Option<i32>,
    /// The node port for port 5223, XMPP with direct TLS.
    #[schemars(range(min = 1, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub xmpps: Option<i32>,
    /// The node port for port 80, which exists only if requireTls is false.
    #[schemars(range(min = 1, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<i32>,
    /// The node port for port 443.
    #[schemars(range(min = 1, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub https: Option<i32>,
}

/// The Service behind an Ingress or a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WebServiceSpec {
    /// Annotations to add to the Service, for example for an ingress controller. At most 16 entries.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub annotations: BTreeMap<String, String>,
    /// The namespaces whose pods the NetworkPolicy lets connect with plain HTTP, such as those of the ingress controller
    /// and of Alertmanager. At most 32 entries. Default: any source may connect.
    #[serde(default)]
    #[schemars(length(max = 32), inner(length(min = 1, max = 63), regex(pattern = OBJECT_NAME)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub allowed_namespaces: Vec<String>,
}

/// ClusterIP: reachable only inside the cluster. NodePort and LoadBalancer: also reachable from outside.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    #[default]
    ClusterIP,
    NodePort,
    LoadBalancer,
}

/// Cluster: any Kubernetes node accepts connections. Local: only nodes that run a pod do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TrafficPolicy {
    #[default]
    Cluster,
    Local,
}

/// Whether the Service is single-stack or dual-stack (IPv4 and IPv6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IpFamilyPolicy {
    #[default]
    SingleStack,
    PreferDualStack,
    RequireDualStack,
}
