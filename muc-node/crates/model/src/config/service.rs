//! The configuration of the chat service and of its connection to the XMPP network.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use super::{ClientsConfig, EqualSites, FilesConfig, Redacted, Retention};
use crate::tenancy::Tenants;
use crate::{IpNetwork, RecoveryRequest, SavedIdentity, ServiceLimits, UnixMs, Unset};

/// The configuration of this site's chat service (`MucService`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceConfig {
    /// The domain of the rooms.
    pub domain: Box<str>,
    /// The site's name for users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<Box<str>>,
    /// The domains of this site's own users. No peer site may relay stanzas on behalf of users of these domains.
    pub home_domains: BTreeSet<Box<str>>,
    /// How the service connects to the XMPP network. The stored key is `component`, for compatibility with existing
    /// stores.
    #[serde(rename = "component")]
    pub transport: Transport,
    /// Ping intervals and timeouts for remote servers.
    #[serde(default)]
    pub timers: ServiceTimers,
    /// Size and rate limits for users.
    #[serde(default)]
    pub limits: ServiceLimits,
    /// The users who may create a room by joining it.
    #[serde(default)]
    pub room_creation: RoomCreation,
    /// Retention limits of user-created rooms.
    #[serde(default)]
    pub retention: Retention,
    /// User-created rooms refuse archive queries.
    #[serde(default)]
    pub archive_disabled: bool,
    /// The fields that the service's manifest omitted.
    #[serde(default)]
    pub unset: Unset,
    /// The service's administrators and contact addresses.
    #[serde(default)]
    pub staff: Staff,
    /// The end of the announced maintenance window, during which the service may be unavailable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_until: Option<UnixMs>,
    /// Direct client access, if the nodes accept clients themselves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientsConfig>,
    /// The limits for files, if the site stores any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<FilesConfig>,
    /// The identity that an empty store adopts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SavedIdentity>,
    /// The age at which the status reports the last backup, if the site expects backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_max_age: Option<Duration>,
    /// A recovery from the peers, which starts unless the store has already run it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryRequest>,
    /// The other namespaces that may declare rooms. `None` restricts no namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenants: Option<Tenants>,
    /// The sites with which rooms can be shared without a `FederationPeer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub equal_sites: Option<EqualSites>,
}

/// The administrators and contact addresses of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Staff {
    /// The service administrators, who are owners of every room.
    pub admins: BTreeSet<BareJid>,
    /// The contact addresses that the service publishes.
    pub contacts: Contacts,
}

/// Contact URIs by purpose (XEP-0157).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Contacts {
    /// For abuse reports.
    pub abuse: Vec<String>,
    /// For the service's administrators.
    pub admin: Vec<String>,
    /// For feedback.
    pub feedback: Vec<String>,
    /// For sales enquiries.
    pub sales: Vec<String>,
    /// For vulnerability reports.
    pub security: Vec<String>,
    /// For user support.
    pub support: Vec<String>,
}

/// The users who may create a room by joining it (XEP-0045 section 10.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoomCreation {
    /// Users cannot create rooms. Every room needs a `FederatedRoom`.
    Nobody,
    /// Users of this site's own domains ([`ServiceConfig::home_domains`]).
    #[default]
    HomeUsers,
    /// Users of any domain.
    Anybody,
}

/// How a service connects to the XMPP network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Transport {
    /// Component mode: one XMPP server relays all traffic.
    Component(ComponentConfig),
    /// S2S mode: the service has server-to-server streams with every remote server.
    S2s(S2sConfig),
    /// The service serves only its direct clients, and exchanges no stanzas with other servers.
    None,
}

/// The security policy for server-to-server streams (RFC 6120).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S2sConfig {
    /// Streams without TLS are refused.
    pub require_tls: bool,
    /// Allows authentication by certificate, with SASL EXTERNAL (XEP-0178).
    pub external: bool,
    /// Allows authentication by server dialback (XEP-0220).
    pub dialback: bool,
    /// Domains that are blocked in both directions.
    pub blocked: BTreeSet<Box<str>>,
    /// IP networks that the node refuses to connect to when a remote domain's DNS records point there. `None` means the
    /// link-local networks, and for a domain that no manifest names also the private ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied_networks: Option<Vec<IpNetwork>>,
}

/// The component connection to the XMPP server (XEP-0114).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComponentConfig {
    /// Host name or address of the server.
    pub host: String,
    /// Port of the server's component listener.
    pub port: u16,
    /// The value of the shared secret.
    pub secret: String,
}

/// Redacts the secret.
impl fmt::Debug for ComponentConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, secret: _ } = self;
        f.debug_struct("ComponentConfig").field("host", host).field("port", port).field("secret", &Redacted).finish()
    }
}

/// Intervals and timeouts for monitoring the connection to the XMPP network and the reachability of each remote domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceTimers {
    /// The minimum interval between pings to a remote domain while stanzas are being sent to it.
    pub ping_interval: Duration,
    /// The delay between the last stanza to a remote domain and a final ping. The response to that ping confirms that
    /// the stanza was delivered.
    pub ping_idle: Duration,
    /// A remote domain is suspected to be unreachable (state Suspect) if a ping to it has no response within this time.
    pub suspect_after: Duration,
    /// How long occupants stay in their rooms after their domain is declared unreachable (state Down).
    pub domain_grace: Duration,
    /// The interval between liveness pings on the component connection. It is also their timeout: the connection counts
    /// as lost if a ping has no response by then.
    pub liveness: Duration,
}

impl Default for ServiceTimers {
    fn default() -> Self {
        Self {
            ping_interval: Duration::from_secs(1),
            ping_idle: Duration::from_secs(2),
            suspect_after: Duration::from_secs(35),
            domain_grace: Duration::from_mins(10),
            liveness: Duration::from_secs(30),
        }
    }
}
