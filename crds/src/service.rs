//! `MucService`: the deployment and its domain.
#![allow(clippy::struct_field_names, reason = "names are those of the YAML; the derive repeats the structs")]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deprecated::LabelsSpec;
pub use crate::deprecated::{ServiceDeletion, StatusDetail};
use crate::status::MucServiceStatus;
use crate::types::{DOMAIN, DurationText, OBJECT_NAME, SecretKeyRef};
use crate::units;
use crate::workload::{NetworkingSpec, PodTemplate, ResourcesSpec, StoreSpec, TlsSpec};

/// What the service is called, whose users are ours, and how it attaches to the users' server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "warren.chat",
    version = "v1alpha1",
    kind = "MucService",
    plural = "mucservices",
    shortname = "mucs",
    category = "muc",
    namespaced,
    derive = "PartialEq",
    doc = "MucService is one chat room service: its domain, its users' domains and its link to their XMPP server. \
           The FederationPeers of its namespace are its peers.",
    status = "MucServiceStatus",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    validation = Rule::new("self.metadata.name.size() <= 63")
        .message("metadata.name may have 63 characters at most: it is used in labels"),
    printcolumn(name = "Domain", type_ = "string", json_path = ".spec.domain"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Pods", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Rooms", type_ = "integer", json_path = ".status.rooms.programmed"),
    printcolumn(name = "Server", type_ = "string", json_path = ".spec.transport.component.host", priority = "1"),
    printcolumn(
        name = "Message", type_ = "string", priority = "1",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[cfg_attr(test, kube(cel))]
#[x_kube(
    validation = Rule::new(
        "!has(self.store) || !has(self.store.sqlite) || !has(self.replicas) || self.replicas <= 1"
    ).message("a service on SQLite has one pod at most: write replicas: 1, or store.postgres"),
)]
#[serde(rename_all = "camelCase")]
pub struct MucServiceSpec {
    /// The domain of the rooms: a room is localpart@domain. Lower-case, A-label form. Immutable, because every
    /// room's address ends in it: delete and re-create.
    #[schemars(length(min = 1, max = 253), regex(pattern = DOMAIN))]
    #[x_kube(validation = Rule::new("self == oldSelf").message("domain is immutable: delete and re-create"))]
    pub domain: String,

    /// Domains of our own users. No FederationPeer may ever vouch for a user of one of them. At least one,
    /// 64 at most.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 253), regex(pattern = DOMAIN)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub home_domains: Vec<String>,

    /// How the service reaches the XMPP world.
    pub transport: Transport,

    /// Which namespaces may put rooms into this service. Default: only its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_rooms: Option<AllowedRooms>,

    /// Waiting times. The defaults suit servers on the internet; shorter ones find faults sooner and take slow
    /// servers for broken ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timers: Option<ServiceTimersSpec>,

    /// The service may be away until then, for maintenance: other Warren sites keep its people in shared rooms, marked as away,
    /// instead of showing that they leave, for 24 hours at most. Set it shortly before: from then on any loss of the service counts
    /// as this maintenance. A time that has passed calls it off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_until: Option<Time>,

    /// Who may make rooms that no FederatedRoom declares, by joining them. HomeUsers: users of homeDomains (default).
    /// Anybody: users of all servers. Nobody: all rooms are declared.
    #[schemars(extend("default" = "HomeUsers"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub room_creation: Option<RoomCreation>,

    /// Bare JIDs of people who run the service: owners of every room, with commands for all of them in their clients. 64 at
    /// most.
    #[serde(default)]
    #[schemars(length(max = 64), inner(length(min = 1, max = 1024)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub admins: Vec<String>,

    /// Whom users and people of other servers can write to. Clients show it (XEP-0157).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contacts: Option<ContactsSpec>,

    /// Size and rate limits for users and other servers. Sizes in bytes may be quantities, such as 256Ki.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<ServiceLimitsSpec>,

    /// How much of what was said is kept, for rooms that do not say. Default: 10000 messages and 32 MiB of each room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveSpec>,

    /// Where the pods keep everything. Default: the operator runs no pods, and configures those that stand behind
    /// the service's control Service, whoever runs them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreSpec>,

    /// Certificates between the operator and the pods, and between pods. Default: with store the operator makes and renews
    /// them; without it pods are reached at loopback addresses only, and if the operator allows that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsSpec>,

    /// Number of pods, 0 to 1000. With transport.s2s they share the rooms; with transport.component one serves and the others stand by.
    /// Default: one, unless an autoscaler says otherwise.
    #[schemars(range(min = 0, max = 1000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,

    /// Image of the pods. Default: the operator's.
    #[schemars(length(min = 1, max = 512))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// Processor time and memory of each pod. Default: 100m and 128Mi are requested, and there are no bounds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourcesSpec>,

    /// What else pods need: tolerations, image pull secrets, environment variables and more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<PodTemplate>,

    /// How other servers reach a service with transport.s2s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub networking: Option<NetworkingSpec>,

    /// Deprecated: use the metrics of the nodes. Transitions has no effect, and Sampled is refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_detail: Option<StatusDetail>,

    /// Deprecated: use spec.deletionPolicy of each FederatedRoom. Deleting a MucService always leaves its
    /// FederatedRooms in place, as Orphan did. Cascade is refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<ServiceDeletion>,
}

/// Who may make rooms that no FederatedRoom declares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RoomCreation {
    Nobody,
    #[default]
    HomeUsers,
    Anybody,
}

/// What users and other servers may do at most. Each field is one of `warren_model::ServiceLimits`, by the same name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceLimitsSpec {
    /// Bytes of one stanza. 10000 to 458752 (Prosody takes 524288 from a component, and rooms
    /// add to what they pass on). Default 262144.
    #[schemars(range(min = 10_000, max = 458_752), transform = units::bytes_schema)]
    #[serde(default, deserialize_with = "units::optional_bytes", skip_serializing_if = "Option::is_none")]
    pub max_stanza_bytes: Option<i32>,
    /// Levels of elements in one stanza. 16 to 240. Default 64.
    #[schemars(range(min = 16, max = 240))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_stanza_depth: Option<i32>,
    /// Occupants of a room that does not say how many it takes. 1 to 10000. Default 10000.
    #[schemars(range(min = 1, max = 10_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_occupants: Option<i32>,
    /// Bytes of the messages that a room keeps in memory for newcomers, and that one newcomer is sent. 0 to 16777216.
    /// Default 262144.
    #[schemars(range(min = 0, max = 16_777_216), transform = units::bytes_schema)]
    #[serde(default, deserialize_with = "units::optional_bytes", skip_serializing_if = "Option::is_none")]
    pub max_history_bytes: Option<i32>,
    /// Clients of one user that are in one room at the same time. 1 to 1000. Default 20.
    #[schemars(range(min = 1, max = 1000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_sessions_per_user: Option<i32>,
    /// Stanzas of one user a second, whatever they are; of this and the next two limits 15 seconds' worth may come at
    /// once. 1 to 1000000. Default 200.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stanzas_per_second: Option<i32>,
    /// Bytes in the stanzas of one user a second. 1 to 1000000000. Default 131072.
    #[schemars(range(min = 1, max = 1_000_000_000), transform = units::bytes_schema)]
    #[serde(default, deserialize_with = "units::optional_bytes", skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<i32>,
    /// Messages of one user a second, chat states and markers included. 1 to 1000000. Default 20.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_per_second: Option<i32>,
    /// Presences of one user a minute that are no leaves: joins, changes of nick and status. Of what counts by the
    /// minute, a minute's worth may come at once. 1 to 1000000. Default 1200.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub presences_per_minute: Option<i32>,
    /// Bytes of the stanzas of one user a second, times all who are sent them by a room. 65536 to 2000000000. Default 2097152.
    #[schemars(range(min = 65_536, max = 2_000_000_000), transform = units::bytes_schema)]
    #[serde(default, deserialize_with = "units::optional_bytes", skip_serializing_if = "Option::is_none")]
    pub sent_bytes_per_second: Option<i32>,
    /// Changes of nick by one user in one room a minute. 1 to 1000000. Default 10.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nicks_per_minute: Option<i32>,
    /// Notifications that one room sends in a minute. 1 to 1000000. Default 20000.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications_per_minute: Option<i32>,
    /// Changes of subjects by one user a minute. 1 to 1000000. Default 10.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subjects_per_minute: Option<i32>,
    /// Invitations by one user a minute. 1 to 1000000. Default 60.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invitations_per_minute: Option<i32>,
    /// Queries of archives by one user a minute, all rooms together. 1 to 1000000. Default 1200.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_queries_per_minute: Option<i32>,
    /// A domain that is not one of homeDomains may do as a whole what so many users may. Peers are not counted. 1 to 1000000. Default 50.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users_per_domain: Option<i32>,
    /// Rooms that one user has made and that still exist. 0 to 1000000. Default 100.
    #[schemars(range(min = 0, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms_per_user: Option<i32>,
    /// Rooms that users have made and that still exist, altogether. Each takes some hundred bytes of memory in every
    /// node. 0 to 1000000. Default 10000.
    #[schemars(range(min = 0, max = 1_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms_of_users: Option<i32>,
    /// Deprecated and refused: use roomsOfUsers.
    #[schemars(range(min = 1, max = 10_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_rooms: Option<i32>,
}

/// The former name of [`ServiceLimitsSpec`].
pub type ServiceLimits = ServiceLimitsSpec;

/// Addresses by what they are for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ContactsSpec {
    /// For complaints. 8 URIs at most, such as mailto:abuse@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub abuse: Vec<String>,
    /// For whoever runs the service. 8 URIs at most, such as mailto:abuse@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub admin: Vec<String>,
    /// For praise and ideas. 8 URIs at most, such as mailto:abuse@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub feedback: Vec<String>,
    /// For offers. 8 URIs at most, such as mailto:abuse@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub sales: Vec<String>,
    /// For holes in its security. 8 URIs at most, such as mailto:abuse@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub security: Vec<String>,
    /// For help. 8 URIs at most, such as mailto:abuse@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub support: Vec<String>,
}

/// The archive of what was said, and how much of it is kept. One value at a time: a room's own, else its service's, else
/// the default. 0 everywhere keeps everything.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveSpec {
    /// Whether whoever may enter a room may read what was said there (XEP-0313). Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Messages older than this duration are deleted, such as 30d or 1h30m. 1h to 3650d, or 0 for no limit. Default 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age: Option<DurationText>,
    /// The newest messages of each room that are kept; older ones are deleted. 1 to 100000000, or 0 for no bound.
    /// Default 10000.
    #[schemars(range(min = 0, max = 100_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_messages: Option<i32>,
    /// The approximate size of each room in the store beyond which the oldest messages are deleted, in bytes or as a
    /// quantity such as 10Mi. 100000 to 2000000000, or 0 for no limit. Default 33554432 (32Mi).
    #[schemars(range(min = 0, max = 2_000_000_000), transform = units::bytes_schema)]
    #[serde(default, deserialize_with = "units::optional_bytes", skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<i32>,
}

/// How the service reaches the XMPP world: exactly one of the two.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.component) != has(self.s2s)")
    .message("say exactly one of component and s2s"))]
pub struct Transport {
    /// As a component (XEP-0114) of one XMPP server, which then speaks to all other servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub component: Option<ComponentSpec>,
    /// As a server of its own, with streams to all other servers (RFC 6120).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s2s: Option<S2sSpec>,
}

/// Streams to other servers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct S2sSpec {
    /// Whether streams without TLS are refused. Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub require_tls: Option<bool>,
    /// How servers may prove who they are. Default: both.
    #[serde(default)]
    #[schemars(length(max = 2))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub mechanisms: Vec<Mechanism>,
    /// Domains that nothing is taken from and nothing is sent to. 1000 at most.
    #[serde(default)]
    #[schemars(length(max = 1000), inner(length(min = 1, max = 253), regex(pattern = DOMAIN)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub blocked: Vec<String>,
    /// Networks, in CIDR notation, that the service never connects to when another server's DNS records point there. The
    /// endpoints of a FederationPeer are exempt. A list replaces the default, and an empty list denies nothing. Default: the
    /// link-local networks 169.254.0.0/16 and fe80::/10.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub denied_networks: Option<Vec<String>>,
    /// The certificate that other servers are shown. Needed with store, unless requireTls is false; nodes that you run yourself
    /// are told by --s2s-cert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<ServerTlsSpec>,
}

/// The certificate that other servers are shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServerTlsSpec {
    /// Name of a Secret in the same namespace with tls.crt and tls.key for the service's domain, as cert-manager makes it.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub secret_name: String,
}

/// External: by certificate (XEP-0178). Dialback: by asking back (XEP-0220).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Mechanism {
    External,
    Dialback,
}

/// The link to the XMPP server whose component the service is (XEP-0114).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentSpec {
    /// Host name or IP address of the server.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// Port of the server's component listener, 1 to 65535. Customary: 5347 (Prosody), 8888 (ejabberd).
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// The secret that the server knows for this component.
    pub secret_ref: SecretKeyRef,
}

/// Which rooms a service takes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AllowedRooms {
    /// Namespaces of FederatedRooms. Default: the service's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<RoomNamespaces>,
}

/// Namespaces of FederatedRooms that a service takes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoomNamespaces {
    /// Same: the service's own namespace (default). All: every namespace. Selector is deprecated and refused.
    #[serde(default)]
    pub from: NamespacesFrom,
    /// Deprecated and refused: use from: Same or All.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelsSpec>,
}

/// Same: the service's own namespace. All: every namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum NamespacesFrom {
    #[default]
    Same,
    All,
    Selector,
}

/// Timeouts for other servers, as durations such as 500ms, 35s or 1m30s.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTimersSpec {
    /// Pings of a busy path come no closer together than this. Default 1s; 100ms to 1m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping_interval: Option<DurationText>,
    /// An idle path is pinged once, so long after its last stanza. Default 2s; 100ms to 10m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping_idle: Option<DurationText>,
    /// A ping that is unanswered for so long makes its path Suspect. Default 35s; 1s to 10m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspect_after: Option<DurationText>,
    /// Occupants behind a path that is Down stay for so long. Default 10m; 0s to 24h.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain_grace: Option<DurationText>,
    /// Silence of the component link after which it is probed; unanswered for as long again, it counts as lost.
    /// Default 30s; 100ms to 10m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub liveness: Option<DurationText>,
}
