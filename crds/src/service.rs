//! The `MucService` resource: a chat service's domain, transport, limits and deployment.
#![allow(clippy::struct_field_names, reason = "names match the YAML keys, and the derive copies the structs")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use warren_model::people::MAX_NAME_CHARS;

use crate::bounded::{ArchiveSize, Count, DAY, Grace, HOUR, MINUTE, Period, SECOND, Size, Timeout};
use crate::clients::ClientsSpec;
use crate::equal_sites::EqualSitesSpec;
use crate::files::FilesSpec;
use crate::k8s::{KubeSchema, Time};
use crate::status::MucServiceStatus;
use crate::tenants::{HandoverSpec, TenantSpec};
use crate::types::{DOMAIN, LabelsSpec, OBJECT_NAME, SecretKeyRef};
use crate::workload::{NetworkingSpec, PodTemplate, ResourcesSpec, StoreSpec, TlsSpec};

#[cfg(not(feature = "kube"))]
pub type MucService = crate::k8s::Object<MucServiceSpec, MucServiceStatus>;

/// The desired state of the service: its domain, its users' domains and its connection to the XMPP network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[cfg_attr(feature = "kube", derive(kube::CustomResource), kube(
    group = "warren.chat",
    version = "v1",
    kind = "MucService",
    plural = "mucservices",
    shortname = "mucs",
    category = "muc",
    namespaced,
    derive = "PartialEq",
    doc = "MucService describes an XMPP group chat service: its domain, its transport and its pods. \
           It may federate with the FederationPeers in its namespace.",
    status = "MucServiceStatus",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    validation = Rule::new("self.metadata.name.size() <= 63")
        .message("metadata.name must be at most 63 characters long, because it is used in labels"),
    printcolumn(name = "Domain", type_ = "string", json_path = ".spec.domain"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Pods", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Rooms", type_ = "integer", json_path = ".status.rooms.programmed"),
    printcolumn(name = "Copies", type_ = "integer", json_path = ".status.copies"),
    printcolumn(name = "Degraded", type_ = "string", json_path = r#".status.conditions[?(@.type=="Degraded")].status"#),
    printcolumn(name = "Server", type_ = "string", json_path = ".spec.transport.component.host", priority = "1"),
    printcolumn(
        name = "Message", type_ = "string", priority = "1",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
))]
#[cfg_attr(feature = "kube", x_kube(
    validation = Rule::new(
        "!has(self.store) || !has(self.store.sqlite) || !has(self.replicas) || self.replicas <= 1"
    ).message("SQLite supports only one pod: set replicas: 1, or use store.postgres"),
    validation = Rule::new("has(self.transport) || has(self.clients)").message("set transport, clients or both"),
    validation = Rule::new("!has(self.clients) || self.clients.domain in self.homeDomains")
        .message("clients.domain must be one of homeDomains"),
))]
#[serde(rename_all = "camelCase")]
pub struct MucServiceSpec {
    /// The domain of the rooms, whose addresses have the form localpart@domain. Must be in lower case, with
    /// internationalised labels as A-labels (xn--). Immutable: to change it, delete and re-create the service.
    #[schemars(length(min = 1, max = 253), regex(pattern = DOMAIN))]
    #[cfg_attr(feature = "kube", x_kube(
        validation = Rule::new("self == oldSelf").message("domain is immutable: delete and re-create")
    ))]
    pub domain: String,

    /// The site's name for the users of all sites, such as RV Aurora. At most 64 characters. Default: they see its domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = MAX_NAME_CHARS))]
    pub display_name: Option<String>,

    /// The domains of this site's own users. No FederationPeer may vouch for users of these domains. 1 to 64 entries.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 253), regex(pattern = DOMAIN)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub home_domains: Vec<String>,

    /// How the service connects to the XMPP network. Set exactly one of component and s2s. Required unless clients is
    /// set. Without a transport, the service neither federates nor serves the users of other servers.
    #[serde(default, skip_serializing_if = "Transport::is_unset")]
    pub transport: Transport,

    /// Lets users connect to the service directly, with a browser or an XMPP client, so that they need no account on
    /// another server. Default: the service accepts no clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientsSpec>,

    /// Lets users share files and pictures, which the site stores in its database. Sizes may be quantities, such as
    /// 100Mi. Default: the site stores no files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<FilesSpec>,

    /// Restricts which FederatedRooms may use this service. Default: only those in the service's namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_rooms: Option<AllowedRooms>,

    /// Sites that trust each other fully, and share each room that sets federation.equalSites. The list is the same on
    /// every site, and replaces their FederationPeers. Requires transport.s2s. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub equal_sites: Option<EqualSitesSpec>,
    /// Timeouts for connections to other servers. The defaults suit servers on the internet. Shorter values detect
    /// failures sooner, but may treat a slow server as unreachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timers: Option<ServiceTimersSpec>,

    /// The end of a planned maintenance window. If the service becomes unreachable before this time, other Warren sites
    /// show its occupants as away instead of removing them from federated rooms, for at most 24 hours. Set it shortly
    /// before the maintenance, because any outage counts as maintenance from then on. A time in the past cancels the
    /// window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_until: Option<Time>,

    /// Who may create a room by joining an address that no FederatedRoom declares. HomeUsers (default): users of
    /// homeDomains. Anybody: users of any server. Nobody: users cannot create rooms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub room_creation: Option<RoomCreation>,

    /// The bare JIDs of the service administrators. They are owners of every room, and can run service-wide commands
    /// from their clients. At most 64 entries.
    #[serde(default)]
    #[schemars(length(max = 64), inner(length(min = 1, max = 1024)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub admins: Vec<String>,

    /// Contact addresses that the service publishes to clients and other servers (XEP-0157).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contacts: Option<ContactsSpec>,

    /// Size and rate limits for users and other servers. Sizes in bytes may be quantities, such as 256Ki.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<ServiceLimitsSpec>,

    /// The archive and retention settings for rooms that do not set their own. Default: all messages are retained.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveSpec>,

    /// The database of the service. If unset, the operator creates no pods, and only configures the externally managed
    /// nodes behind the service's control Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreSpec>,

    /// Makes the nodes report a backup that is overdue. This field schedules no backups. Default: no report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSpec>,

    /// The Secret key that holds the site's identity, from the command peer save-identity. A node with an empty store
    /// adopts it, so that paired sites recognise the site again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity_secret_ref: Option<SecretKeyRef>,

    /// Gets back the rooms, messages and files that the peers hold for this site, after a rebuild or a restore. A store
    /// runs each id once, so the field can stay. Deleting it does not end a recovery: run the command recover --end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoverySpec>,

    /// The certificate for mutual TLS between the operator and the pods, and among the pods. If unset and store is set,
    /// the operator issues and renews the certificates. If both are unset, the operator connects only to loopback
    /// addresses, and only if it is configured to allow that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsSpec>,

    /// The number of pods, 0 to 1000. With transport.s2s, the pods share the rooms. With transport.component, one pod
    /// hosts all rooms and the others are standbys. If unset, the operator leaves the number to an autoscaler that
    /// targets the Deployment. A new service then starts with one pod.
    #[schemars(range(min = 0, max = 1000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,

    /// The container image of the pods. Default: the image configured in the operator.
    #[schemars(length(min = 1, max = 512))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// The CPU and memory of each pod. Default: requests of 100m and 128Mi, and no limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourcesSpec>,

    /// Additional pod settings, such as tolerations, image pull secrets and environment variables.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<PodTemplate>,

    /// The Kubernetes Service through which other servers connect. Requires transport.s2s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub networking: Option<NetworkingSpec>,
}

/// A request to recover from the peers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoverySpec {
    /// A name for the request, of 1 to 64 letters, digits, dots, dashes and underscores. A backup contains the ids that
    /// have run, so choose a new one after a restore.
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[A-Za-z0-9._-]+$"))]
    pub id: String,
    /// The room domains of further peers that may supply other sites' messages, and could thus forge them. The site's
    /// hub and standby always may. Other peers supply only their own users' messages. At most 256 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 253), regex(pattern = DOMAIN)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub trust: Vec<String>,
    /// The room domain of a lost hub that a hub with another name replaces.
    #[schemars(length(min = 1, max = 253), regex(pattern = DOMAIN))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former_hub: Option<String>,
}

/// How recent the last backup of the store must be.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupSpec {
    /// The status has the problem BackupTooOld if no backup has succeeded for this long, such as 26h for daily backups.
    /// 1s to 365d.
    pub max_age: Period<SECOND, { 365 * DAY }>,
}

/// Who may create rooms that no FederatedRoom declares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RoomCreation {
    Nobody,
    #[default]
    HomeUsers,
    Anybody,
}

/// Size and rate limits for users and other servers. Each field maps to the field of the same name in
/// `warren_model::ServiceLimits`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceLimitsSpec {
    /// The maximum size of a stanza, in bytes. 10000 to 458752: Prosody accepts 524288 bytes from a component, and
    /// rooms add elements to the stanzas that they relay. Default 262144.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_stanza_bytes: Option<Size<10_000, 458_752>>,
    /// The maximum nesting depth of the elements in a stanza. 16 to 240. Default 64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_stanza_depth: Option<Count<16, 240>>,
    /// The occupant limit for rooms that do not set config.maxOccupants. 1 to 10000. Default 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_occupants: Option<Count<1, 10_000>>,
    /// The maximum size of the join history, in bytes, that a room holds in memory and sends to a joining client. 0 to
    /// 16777216. Default 262144.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_history_bytes: Option<Size<0, 16_777_216>>,
    /// The maximum number of a user's clients in one room at the same time. 1 to 1000. Default 20.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_sessions_per_user: Option<Count<1, 1000>>,
    /// The rate limit for a user's stanzas of any type, with a burst of 15 seconds' worth. 1 to 1000000. Default 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stanzas_per_second: Option<Count<1, 1_000_000>>,
    /// The rate limit for the bytes in a user's stanzas, with a burst of 15 seconds' worth. 1 to 1000000000. Default
    /// 131072.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<Size<1, 1_000_000_000>>,
    /// The rate limit for a user's messages, including chat states and markers, with a burst of 15 seconds' worth. 1 to
    /// 1000000. Default 20.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_per_second: Option<Count<1, 1_000_000>>,
    /// The rate limit for a user's joins, nickname changes and status changes. Leaves are not counted. Like every
    /// per-minute limit, it allows a burst of one minute's worth. 1 to 1000000. Default 1200.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub presences_per_minute: Option<Count<1, 1_000_000>>,
    /// The rate limit for a user's fan-out: the size of each stanza in bytes times the number of its recipients. 65536
    /// to 2000000000. Default 2097152.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_bytes_per_second: Option<Size<65_536, 2_000_000_000>>,
    /// The rate limit for a user's nickname changes in one room. 1 to 1000000. Default 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nicks_per_minute: Option<Count<1, 1_000_000>>,
    /// The rate limit for the notifications that a room sends to absent users. 1 to 1000000. Default 20000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications_per_minute: Option<Count<1, 1_000_000>>,
    /// The rate limit for a user's subject changes. 1 to 1000000. Default 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subjects_per_minute: Option<Count<1, 1_000_000>>,
    /// The rate limit for a user's invitations. 1 to 1000000. Default 60.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invitations_per_minute: Option<Count<1, 1_000_000>>,
    /// The rate limit for a user's archive queries across all rooms. 1 to 1000000. Default 1200.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_queries_per_minute: Option<Count<1, 1_000_000>>,
    /// The combined rate limit for each domain outside homeDomains, as a multiple of the per-user rate limits. It does
    /// not apply to peers. 1 to 1000000. Default 50.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users_per_domain: Option<Count<1, 1_000_000>>,
    /// The maximum number of existing rooms created by one user. 0 to 1000000. Default 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms_per_user: Option<Count<0, 1_000_000>>,
    /// The maximum total number of user-created rooms. Each takes a few hundred bytes of memory on every node. 0 to
    /// 1000000. Default 10000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms_of_users: Option<Count<0, 1_000_000>>,
    /// The size that the database can reach, such as 8Gi. The nodes warn at 70 % of it, and then refuse more and more
    /// writers. Set it for PostgreSQL, whose free space they cannot see. 0 to 1Pi, where 0 states no size. Default 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store_bytes: Option<Size<0, { 1 << 50 }>>,
    /// Removed: use roomsOfUsers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_rooms: Option<Count<1, 10_000_000>>,
}

/// Contact addresses by purpose (XEP-0157).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ContactsSpec {
    /// Addresses for abuse reports. At most 8 URIs, such as mailto:abuse@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub abuse: Vec<String>,
    /// Addresses of the service's administrators. At most 8 URIs, such as mailto:admin@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub admin: Vec<String>,
    /// Addresses for feedback. At most 8 URIs, such as mailto:feedback@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub feedback: Vec<String>,
    /// Addresses for sales enquiries. At most 8 URIs, such as mailto:sales@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub sales: Vec<String>,
    /// Addresses for vulnerability reports. At most 8 URIs, such as mailto:security@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub security: Vec<String>,
    /// Addresses for user support. At most 8 URIs, such as mailto:support@example.org.
    #[serde(default)]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub support: Vec<String>,
}

/// Archive access and retention. Each field is taken from the room, else from its service, else from the default. By
/// default, all messages are retained.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveSpec {
    /// Whether users who may enter a room may also query its archive (XEP-0313). Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Messages older than this duration are deleted, such as 30d or 1h30m. 1h to 3650d, or 0 for no limit. Default 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age: Option<Period<HOUR, { 3650 * DAY }, true>>,
    /// The number of messages retained for each room. Older messages are deleted. 1 to 100000000, or 0 for no limit.
    /// Default 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_messages: Option<Count<0, 100_000_000>>,
    /// The approximate size of each room in the store beyond which the oldest messages are deleted, in bytes or as a
    /// quantity such as 10Mi. 100000 to 2000000000, or 0 for no limit. Default 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<ArchiveSize>,
}

/// How the service connects to the XMPP network. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "kube", x_kube(
    validation = Rule::new("has(self.component) != has(self.s2s)")
        .message("set exactly one of component and s2s")
))]
pub struct Transport {
    /// Component mode: the service connects to one XMPP server (XEP-0114), which routes its traffic to all other
    /// servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub component: Option<ComponentSpec>,
    /// S2S mode: the service has its own server-to-server streams to all other servers (RFC 6120).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s2s: Option<S2sSpec>,
}

impl Transport {
    /// Whether the manifest omits the transport.
    pub fn is_unset(&self) -> bool {
        self.component.is_none() && self.s2s.is_none()
    }
}

/// Settings for server-to-server streams.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct S2sSpec {
    /// Whether streams without TLS are refused. Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub require_tls: Option<bool>,
    /// The mechanisms with which other servers may authenticate: External (by certificate, XEP-0178) and Dialback
    /// (XEP-0220). Default: both.
    #[serde(default)]
    #[schemars(length(max = 2))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub mechanisms: Vec<Mechanism>,
    /// Domains with which the service exchanges no stanzas. At most 1000 entries.
    #[serde(default)]
    #[schemars(length(max = 1000), inner(length(min = 1, max = 253), regex(pattern = DOMAIN)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub blocked: Vec<String>,
    /// Networks, in CIDR notation, that the service never connects to when another server's DNS records point there. The
    /// endpoints of a FederationPeer are exempt. A list replaces the default, and an empty list denies nothing. Default: the
    /// link-local networks, and for domains that no manifest names also the private and loopback networks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub denied_networks: Option<Vec<String>>,
    /// The certificate that the service presents to other servers. Default: a generated key, which only paired sites
    /// can verify. Externally managed nodes use the --s2s-cert flag instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<ServerTlsSpec>,
    /// The Secret key that holds the CA certificates (PEM) for verifying other servers. They replace the public CAs in
    /// the image. To trust a CA for only one peer, use auth.caBundleRef of its FederationPeer. Externally managed nodes
    /// use the --s2s-ca flag instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<SecretKeyRef>,
}

impl S2sSpec {
    /// Whether other servers may authenticate with `mechanism`.
    pub fn allows(&self, mechanism: Mechanism) -> bool {
        self.mechanisms.is_empty() || self.mechanisms.contains(&mechanism)
    }
}

/// The certificate that the service presents to other servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServerTlsSpec {
    /// The name of a Secret in the same namespace that contains tls.crt and tls.key for the service's domain, such as
    /// one issued by cert-manager.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub secret_name: String,
}

/// How a server authenticates. External: by certificate (XEP-0178). Dialback: by server dialback (XEP-0220).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Mechanism {
    External,
    Dialback,
}

/// The component connection to the XMPP server (XEP-0114).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentSpec {
    /// The host name or IP address of the XMPP server.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// The port of the server's component listener, 1 to 65535. Usually 5347 for Prosody and 8888 for ejabberd.
    pub port: Count<1, 65535>,
    /// The shared secret that is configured for this component in the XMPP server.
    pub secret_ref: SecretKeyRef,
}

/// Restricts which FederatedRooms may use a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AllowedRooms {
    /// The namespaces whose FederatedRooms may use the service. Default: the service's own namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<RoomNamespaces>,
    /// Further namespaces that may use the service, each with its room names and permissions. Cannot be combined with
    /// namespaces.from: All. At most 1000 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["namespace".into()])))]
    pub tenants: Vec<TenantSpec>,
    /// Existing rooms that another namespace may declare. Otherwise it gets only new rooms, and those that it has
    /// declared last. An entry can be deleted once the FederatedRoom is Ready. At most 1000 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Map(vec!["room".into()])))]
    pub handovers: Vec<HandoverSpec>,
}

/// The namespaces whose FederatedRooms may use a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoomNamespaces {
    /// Same (default): only the service's own namespace, and the tenants. All: every namespace, with any unused name
    /// and any peer.
    #[serde(default)]
    pub from: NamespacesFrom,
    /// Removed: use tenants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelsSpec>,
}

/// Same: the service's own namespace. All: every namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum NamespacesFrom {
    #[default]
    Same,
    All,
    /// Only a stored object can have this value, and it is refused.
    #[schemars(skip)]
    Selector,
}

/// Timeouts for other servers, as durations such as 500ms, 35s or 1m30s.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTimersSpec {
    /// The minimum interval between the pings that confirm delivery to a busy domain. 100ms to 1m. Default 1s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping_interval: Option<Period<100, MINUTE>>,
    /// The delay between the last stanza to a domain and the final ping that confirms its delivery. 100ms to 10m.
    /// Default 2s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping_idle: Option<Timeout>,
    /// How long to wait for a ping response before the path to a domain becomes Suspect. 1s to 10m. Default 35s.
    #[serde(skip_serializing_if = "Option::is_none")]
    // With less than a second, a pause of the remote server's garbage collector would look like an outage.
    pub suspect_after: Option<Period<SECOND, { 10 * MINUTE }>>,
    /// How long occupants remain in their rooms while the path to their domain is Down. 0s to 24h. Default 10m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain_grace: Option<Grace>,
    /// How long the component connection may be silent before it is probed. The connection counts as lost if the probe
    /// gets no response within the same time. 100ms to 10m. Default 30s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub liveness: Option<Timeout>,
}
