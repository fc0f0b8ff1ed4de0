//! The configuration of direct client access: the users' domain, login methods and limits, and each room's groups and
//! webhooks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Affiliation, NotificationsConfig, Redacted, UrgentPosts};
use crate::{DomainSet, IpNetwork, UnixMs};

/// `MucService.spec.clients`, with the defaults filled in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent field of the manifest")]
pub struct ClientsConfig {
    /// The domain of the users who connect directly. It is one of the service's home domains.
    pub domain: Box<str>,
    /// The further domains whose users may use the rooms. `None` if the service was stored without the field.
    #[serde(default)]
    pub open_to: Option<DomainSet>,
    /// The origin at which browsers reach the service, such as `https://chat.example.org`.
    pub public_url: Option<String>,
    /// The origins that may open WebSockets, in addition to `public_url`.
    pub allowed_origins: BTreeSet<String>,
    /// Clients must negotiate TLS before they authenticate.
    pub require_tls: bool,
    /// How a proxy in front of the listeners reports the client's address.
    pub proxy: ProxyConfig,
    /// The accounts that a Secret declares, by localpart.
    pub accounts: BTreeMap<Box<str>, DeclaredAccount>,
    /// The OpenID Connect provider, if users log in through one.
    pub oidc: Option<OidcConfig>,
    /// Whether users may log in without an account.
    pub guests: Guests,
    /// The group whose members are service administrators. Without it, the administration pages are off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admin_group: Option<String>,
    /// The sign-up link that creates the first administrator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_admin_link: Option<FirstAdminLink>,
    /// Users other than guests may search the accounts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub list_accounts: bool,
    /// The web client stores no messages in the browser.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub browser_cache_disabled: bool,
    /// Users can neither start private conversations nor write in them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conversations_disabled: bool,
    /// The push services.
    #[serde(default, skip_serializing_if = "NotificationsConfig::is_default")]
    pub notifications: NotificationsConfig,
    /// Size, count and rate limits.
    pub limits: ClientLimits,
    /// The time that a connection has to authenticate and bind a resource.
    pub login_timeout: Duration,
    /// How long a session can be resumed after its connection was lost (XEP-0198). Zero disables resumption.
    pub resume_timeout: Duration,
    /// How long a browser stays logged in after its last use.
    pub session_lifetime: Duration,
    /// How long a session stays in its rooms after its node has stopped or its connection was lost.
    pub reconnect_grace: Duration,
}

impl ClientsConfig {
    /// How long a browser session can last if an outage of the login provider extends it.
    pub fn max_session_lifetime(&self) -> Duration {
        self.session_lifetime
            + self.oidc.as_ref().map_or(Duration::ZERO, |oidc| oidc.refresh_interval + oidc.outage_grace)
    }

    /// The default configuration for the users of `domain`. It has no login method.
    pub fn new(domain: impl Into<Box<str>>) -> Self {
        Self {
            domain: domain.into(),
            open_to: Some(DomainSet::default()),
            public_url: None,
            allowed_origins: BTreeSet::new(),
            require_tls: true,
            proxy: ProxyConfig::default(),
            accounts: BTreeMap::new(),
            oidc: None,
            guests: Guests::Disabled,
            admin_group: None,
            first_admin_link: None,
            list_accounts: false,
            browser_cache_disabled: false,
            conversations_disabled: false,
            notifications: NotificationsConfig::default(),
            limits: ClientLimits::default(),
            login_timeout: Duration::from_secs(30),
            resume_timeout: Duration::from_mins(1),
            session_lifetime: Duration::from_hours(7 * 24),
            reconnect_grace: Duration::from_mins(1),
        }
    }
}

/// A sign-up link that the configuration declares, because it is made before the store exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstAdminLink {
    /// The SHA-256 hash of the link's token.
    pub token_hash: Vec<u8>,
    /// The time from which the link is invalid.
    pub expires_at: UnixMs,
}

/// The proxies in front of the client listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyConfig {
    /// Connections from `trusted_networks` start with a PROXY protocol header.
    pub protocol: bool,
    /// The networks whose PROXY protocol and `X-Forwarded-For` headers are trusted.
    pub trusted_networks: Vec<IpNetwork>,
}

/// Whether users may log in without an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Guests {
    /// Every user needs an account.
    #[default]
    Disabled,
    /// Guests need an invitation link.
    Invited,
    /// Guests need no invitation (SASL ANONYMOUS).
    Open,
}

/// A local account that a Secret declares. The password itself is not part of the configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclaredAccount {
    /// The groups that the account belongs to.
    pub groups: BTreeSet<Box<str>>,
    /// The verifiers of the password.
    pub scram: ScramCredentials,
}

/// The values that a server stores to verify a password with SCRAM (RFC 5802 section 3).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScramCredentials {
    /// The PBKDF2 salt.
    pub salt: Vec<u8>,
    /// The PBKDF2 iteration count.
    pub iterations: u32,
    /// The keys for SCRAM-SHA-1.
    pub sha1: ScramKeys,
    /// The keys for SCRAM-SHA-256.
    pub sha256: ScramKeys,
}

/// The SCRAM keys for one hash function. `Debug` redacts them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScramKeys {
    /// `StoredKey`, which verifies the client's proof.
    pub stored_key: Vec<u8>,
    /// `ServerKey`, which signs the server's response.
    pub server_key: Vec<u8>,
}

impl fmt::Debug for ScramKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Redacted.fmt(f)
    }
}

/// An OpenID Connect provider.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcConfig {
    /// The issuer URL, exactly as it appears in the provider's tokens.
    pub issuer: String,
    /// The client id that the provider assigned to this service.
    pub client_id: String,
    /// `None` for a public client.
    pub client_secret: Option<String>,
    /// The CA certificates (PEM) that verify the provider. `None` means the system's CAs.
    pub ca: Option<String>,
    /// The claim that holds the user's name.
    pub username_claim: String,
    /// The claim that lists the user's groups.
    pub groups_claim: String,
    /// The scopes to request. They always include `openid`.
    pub scopes: Vec<String>,
    /// Unless this is empty, only the members of one of these groups may log in.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub allowed_groups: BTreeSet<String>,
    /// Only users who have each of these claims, with the given value, may log in.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub required_claims: BTreeMap<String, String>,
    /// The manifest has chosen to admit all users of a provider at which anybody can register.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admit_anyone: bool,
    /// How often each user's account and groups are checked with the provider.
    pub refresh_interval: Duration,
    /// How long logins stay valid while the provider is unreachable.
    pub outage_grace: Duration,
}

impl OidcConfig {
    /// The default configuration for a public client.
    pub fn new(issuer: impl Into<String>, client_id: impl Into<String>) -> Self {
        Self {
            issuer: issuer.into(),
            client_id: client_id.into(),
            client_secret: None,
            ca: None,
            username_claim: "preferred_username".to_owned(),
            groups_claim: "groups".to_owned(),
            scopes: ["openid", "profile", "offline_access"].map(str::to_owned).into(),
            allowed_groups: BTreeSet::new(),
            required_claims: BTreeMap::new(),
            admit_anyone: false,
            refresh_interval: Duration::from_mins(5),
            outage_grace: Duration::from_hours(1),
        }
    }
}

/// Redacts the client secret.
impl fmt::Debug for OidcConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OidcConfig")
            .field("issuer", &self.issuer)
            .field("client_id", &self.client_id)
            .field("client_secret", &self.client_secret.as_ref().map(|_| Redacted))
            .field("ca", &self.ca)
            .field("username_claim", &self.username_claim)
            .field("groups_claim", &self.groups_claim)
            .field("scopes", &self.scopes)
            .field("allowed_groups", &self.allowed_groups)
            .field("required_claims", &self.required_claims)
            .field("admit_anyone", &self.admit_anyone)
            .field("refresh_interval", &self.refresh_interval)
            .field("outage_grace", &self.outage_grace)
            .finish()
    }
}

/// `MucService.spec.clients.limits`, with the defaults filled in. Each node counts separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientLimits {
    /// Maximum number of authenticated connections.
    pub max_connections: u32,
    /// Maximum number of connections that have not authenticated yet.
    pub max_unauthenticated: u32,
    /// Maximum number of those connections from one address.
    pub max_unauthenticated_per_address: u32,
    /// Maximum number of sessions of one account.
    pub max_sessions_per_account: u32,
    /// Maximum number of rooms that one session may have joined.
    pub max_rooms_per_session: u32,
    /// The rate at which the node reads from one connection.
    pub input_bytes_per_second: u32,
    /// Maximum size of the unsent and unacknowledged output of one session.
    pub output_queue_bytes: u32,
    /// The rate limit for failed logins, for each address and for each account.
    pub login_failures_per_minute: u32,
    /// Maximum size of one account's bookmarks, profile and other stored data.
    pub account_data_bytes: u32,
    /// Maximum number of invitations and mentions that are stored for an offline user.
    pub max_offline_messages: u32,
    /// Maximum size of the body of a webhook request.
    pub webhook_body_bytes: u32,
    /// The rate limit for one webhook.
    pub webhook_posts_per_minute: u32,
}

impl Default for ClientLimits {
    fn default() -> Self {
        Self {
            max_connections: 20_000,
            max_unauthenticated: 10_240,
            max_unauthenticated_per_address: 64,
            max_sessions_per_account: 16,
            max_rooms_per_session: 1000,
            input_bytes_per_second: 64 << 10,
            output_queue_bytes: 8 << 20,
            login_failures_per_minute: 10,
            account_data_bytes: 1 << 20,
            max_offline_messages: 100,
            webhook_body_bytes: 4 << 20,
            webhook_posts_per_minute: 60,
        }
    }
}

/// The settings of a `FederatedRoom` that need direct client access.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoomClients {
    /// Extends [`ClientsConfig::open_to`] for this room.
    #[serde(skip_serializing_if = "DomainSet::is_empty")]
    pub open_to: DomainSet,
    /// The affiliation that the members of each group have.
    pub groups: BTreeMap<Box<str>, Affiliation>,
    /// The room appears in the bookmarks of its members.
    pub bookmark: bool,
    /// Extends `bookmark` to every account, if the room is open.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub bookmark_for_everybody: bool,
    /// The room's webhooks, by name.
    pub webhooks: BTreeMap<Box<str>, Webhook>,
    /// The token of the room's HTTP API. Without it, the API is off for this room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_token: Option<ApiToken>,
}

impl RoomClients {
    /// Whether the room uses none of these settings.
    pub fn is_empty(&self) -> bool {
        self.open_to.is_empty()
            && self.groups.is_empty()
            && !self.bookmark
            && self.webhooks.is_empty()
            && self.api_token.is_none()
    }
}

/// The bearer token with which a team reads its room over HTTP, and sets who is on call.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiToken {
    /// The SHA-256 hash of the token.
    pub sha256: [u8; 32],
}

impl fmt::Debug for ApiToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Redacted.fmt(f)
    }
}

/// An HTTP endpoint that posts messages to a room.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// The nickname under which the messages appear.
    pub nick: Box<str>,
    /// The SHA-256 hash of the token.
    pub token_sha256: [u8; 32],
    /// The posts that are urgent, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub urgent: Option<UrgentPosts>,
    /// The alert that the sender repeats to show that it is alive, if the webhook expects one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<Heartbeat>,
}

/// An alert that always fires, so that its absence shows a failure of the sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The value of the alert's `alertname` label.
    pub alert: String,
    /// The time without the alert after which the heartbeat is missing.
    pub timeout: Duration,
}

impl Default for Heartbeat {
    fn default() -> Self {
        Self { alert: "Watchdog".to_owned(), timeout: Duration::from_mins(2) }
    }
}

/// A webhook that an administrator has created, and that no FederatedRoom declares. Its room stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatedWebhook {
    /// Its settings.
    pub webhook: Webhook,
    /// When it was created.
    pub created_at: UnixMs,
}

/// Redacts the token's hash.
impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Webhook")
            .field("nick", &self.nick)
            .field("token_sha256", &Redacted)
            .field("urgent", &self.urgent)
            .field("heartbeat", &self.heartbeat)
            .finish()
    }
}
