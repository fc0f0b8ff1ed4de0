//! The fields for direct client access: `MucService.spec.clients`, and the groups, webhooks and HTTP API of a
//! `FederatedRoom`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::bounded::{Count, DAY, Grace, MINUTE, Period, SECOND, Size};
use crate::k8s::{KubeSchema, Time};
use crate::types::{DOMAIN, DOMAIN_OR_WILDCARD, SecretKeyRef, labels};
use crate::workload::{ClientNetworkingSpec, ClientTlsSpec};

/// The pattern for the name of a webhook, which is part of its URL.
const WEBHOOK_NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";

/// Direct client access: the nodes accept XMPP clients and browsers themselves.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientsSpec {
    /// The domain of the users' addresses. It must be one of homeDomains, and no other XMPP server may serve it.
    #[schemars(length(min = 1, max = 253), regex(pattern = DOMAIN))]
    pub domain: String,
    /// Further domains whose users may list, enter and read the rooms that are not members-only. `*.example.org` covers
    /// all domains below example.org, and `*` every domain. At most 64 entries. Default: only the users of homeDomains,
    /// those who arrive through a peer, and addresses with an affiliation in the room.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253), regex(pattern = DOMAIN_OR_WILDCARD)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub open_to: Vec<String>,
    /// The address at which browsers reach the service, without a path, such as `https://chat.example.org`. It is the
    /// base of the web client, the WebSocket endpoint, the OIDC redirect, the webhooks and the URLs of files. Required
    /// with oidc or files.
    #[schemars(length(min = 1, max = 512))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_url: Option<String>,
    /// The origins of other websites that may open WebSockets, such as `https://intranet.example.org`. At most 64
    /// entries. Default: only publicUrl may.
    #[serde(default)]
    #[schemars(length(max = 64), inner(length(min = 1, max = 512)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub allowed_origins: Vec<String>,
    /// Whether clients must negotiate TLS before they log in. Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub require_tls: Option<bool>,
    /// The load balancers and reverse proxies that report the address of each client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<ProxySpec>,
    /// The Secret key that lists local accounts, one on each line, as name:password or name(group,group):password. At
    /// most 500 accounts. Only salted hashes of the passwords are stored in the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounts_secret_ref: Option<SecretKeyRef>,
    /// The OpenID Connect provider through which users log in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcSpec>,
    /// Who may log in without an account. Disabled (default): no guests. Invited: guests who have a guest link. Open:
    /// any client that can reach the service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guests: Option<GuestsSpec>,
    /// The group whose members are service administrators, like the users in spec.admins. It also turns on the pages at
    /// /admin, where all service administrators can create accounts and reset passwords. Default: no group and no pages.
    #[schemars(length(min = 1, max = 256))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_group: Option<String>,
    /// The sign-up link that `muc-node init` has printed. It creates one member of adminGroup, unless the site already
    /// has an administrator's account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_admin_link: Option<FirstAdminLinkSpec>,
    /// Whether users may search the names and addresses of all accounts, to invite them. Guests never may, and are not
    /// listed. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub list_accounts: Option<bool>,
    /// Whether the web client keeps recent and unsent messages in the browser, so that it works offline. Set it to
    /// false for shared computers. Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub browser_cache: Option<bool>,
    /// Whether users may start private conversations and write in them. With false, existing conversations stay
    /// readable. Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversations: Option<bool>,
    /// Push notifications, which reach users who have no client open. They need publicUrl. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications: Option<NotificationsSpec>,
    /// Limits for connections, accounts and webhooks. Sizes in bytes may be quantities, such as 256Ki.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<ClientLimitsSpec>,
    /// The time that a connection has to log in, without the time that it waits for the node. 1s to 10m. Default 30s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login_timeout: Option<Period<SECOND, { 10 * MINUTE }>>,
    /// How long a client can resume its session after losing the connection (XEP-0198). 0s to 24h, where 0s disables
    /// resumption. Default 60s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resume_timeout: Option<Grace>,
    /// How long a browser stays logged in after its last use. 1m to 365d. Default 7d.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_lifetime: Option<Period<MINUTE, { 365 * DAY }>>,
    /// How long users remain in their rooms after their node has stopped, or their connection was lost and cannot be
    /// resumed. A user who rejoins within this time is not seen to leave. 0s to 24h. Default 60s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reconnect_grace: Option<Grace>,
    /// The certificate that the pods present to clients. Without it, clients can connect only by WebSocket through a
    /// proxy that terminates TLS, unless requireTls is false. Kubernetes only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<ClientTlsSpec>,
    /// The Kubernetes Services through which clients connect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub networking: Option<ClientNetworkingSpec>,
}

/// The push services through which the nodes notify users.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NotificationsSpec {
    /// Whether browsers may subscribe to Web Push. The nodes then post encrypted notifications to the push services of
    /// Apple, Google, Microsoft and Mozilla. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub web_push: Option<bool>,
    /// Further Web Push services that browsers may use, such as `https://push.example.org`. Users can make the nodes
    /// post to any path there. At most 16 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 512)))]
    pub push_origins: Vec<String>,
    /// The address at which a Web Push service can reach you, such as mailto:ops@example.org or https://example.org.
    /// Apple refuses private names. Default: https://warren.chat.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub contact: Option<String>,
    /// The Secret key that holds the CA certificates (PEM) for verifying ntfy and pushOrigins. Default: the public CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<SecretKeyRef>,
    /// The ntfy server that users may subscribe to. It needs no Internet access.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ntfy: Option<NtfySpec>,
}

/// An ntfy server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NtfySpec {
    /// The address to which the nodes post, without a topic, such as `https://ntfy.example.org`.
    #[schemars(length(min = 1, max = 512))]
    pub url: String,
    /// The address at which phones reach the server. Default: url.
    #[schemars(length(min = 1, max = 512))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_url: Option<String>,
    /// The Secret key that holds an access token with write access to the topics `warren-*`. Default: the nodes post
    /// anonymously.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_secret_ref: Option<SecretKeyRef>,
    /// Whether notifications contain the message's text, which the server can then read. They always name the author
    /// and the room. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub include_text: Option<bool>,
}

/// The sign-up link of the first administrator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FirstAdminLinkSpec {
    /// The hash of the link's last path segment. It is not secret.
    #[schemars(length(min = 64, max = 64), regex(pattern = "^[0-9a-f]+$"))]
    pub token_sha256: String,
    /// The time from which the link is invalid.
    pub expires: Time,
}

/// The load balancers and reverse proxies in front of the client listeners.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxySpec {
    /// Whether connections from trustedNetworks start with a PROXY protocol header. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<bool>,
    /// The networks of the proxies, in CIDR notation. The PROXY protocol and X-Forwarded-For are accepted only from
    /// them. At most 256 entries.
    #[serde(default)]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub trusted_networks: Vec<String>,
}

/// An OpenID Connect provider. Register publicUrl followed by /oidc/callback as the redirect URI.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcSpec {
    /// The issuer URL, exactly as it appears in the provider's tokens. It must use HTTPS, except on a loopback address.
    #[schemars(length(min = 1, max = 1024))]
    pub issuer: String,
    /// The client id that the provider assigned to this service.
    #[schemars(length(min = 1, max = 512))]
    pub client_id: String,
    /// The Secret key that holds the client secret. Default: the service is a public client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret_ref: Option<SecretKeyRef>,
    /// The Secret key that holds the CA certificates (PEM) for verifying the provider. Default: the public CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<SecretKeyRef>,
    /// The claim that holds the user's name. Default `preferred_username`, or email if the provider has no such claim.
    #[schemars(length(min = 1, max = 256))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username_claim: Option<String>,
    /// The claim that lists the user's groups. Default groups.
    #[schemars(length(min = 1, max = 256))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups_claim: Option<String>,
    /// The scopes to request, in addition to openid. At most 32 entries. A list replaces the default: profile and
    /// `offline_access`. The latter is omitted for a provider that does not support it.
    #[schemars(length(max = 32), inner(length(min = 1, max = 256)))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Only the members of one of these groups may log in, and stay logged in. At most 64 entries. Default: users need
    /// no group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 256)))]
    pub allowed_groups: Vec<String>,
    /// Only users who have all of these claims may log in, and stay logged in, such as `hd: example.org` for Google. A
    /// claim must equal the value, or be a list that contains it. At most 16 entries.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    pub required_claims: BTreeMap<String, String>,
    /// Admits all users of a provider at which anybody can register, such as Google or gitlab.com. Such a provider needs
    /// this field, `allowedGroups` or `requiredClaims`. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admit_anyone: Option<bool>,
    /// How often each user's account and groups are checked with the provider. 1s to 24h. Default 5m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refresh_interval: Option<Period<SECOND, DAY>>,
    /// How long logins and browser sessions stay valid while the provider is unreachable. A rejected refresh token is
    /// retried for the same time, but at most 24h. 0s to 365d. Default 1h.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage_grace: Option<Period<0, { 365 * DAY }>>,
    /// The Secret key that holds at least 32 random bytes, with which the pods encrypt refresh tokens. A change restarts
    /// the pods, and users must log in again. Default: a key in the database. Kubernetes only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_key_secret_ref: Option<SecretKeyRef>,
}

/// Who may log in without an account. Disabled: no guests. Invited: guests who have a guest link. Open: any client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum GuestsSpec {
    #[default]
    Disabled,
    Invited,
    Open,
}

/// Limits for direct clients. Each node counts separately. Each field maps to the field of the same name in
/// `warren_model::ClientLimits`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientLimitsSpec {
    /// The maximum number of authenticated connections on one node. 1 to 1000000. Default 20000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_connections: Option<Count<1, 1_000_000>>,
    /// The maximum number of connections on one node that have not logged in yet. 1 to 1000000. Default 10240.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_unauthenticated: Option<Count<1, 1_000_000>>,
    /// The maximum number of those connections from one address. 1 to 1000000. Default 64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_unauthenticated_per_address: Option<Count<1, 1_000_000>>,
    /// The maximum number of sessions of one account on one node. 1 to 1000. Default 16.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_sessions_per_account: Option<Count<1, 1000>>,
    /// The maximum number of rooms that one session may be in. 1 to 100000. Default 1000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_rooms_per_session: Option<Count<1, 100_000>>,
    /// The rate at which a node reads from one connection. 1024 to 1000000000. Default 65536.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub input_bytes_per_second: Option<Size<1024, 1_000_000_000>>,
    /// The maximum size of the output that a client has not read or acknowledged. A client that exceeds it is
    /// disconnected. 65536 to 1000000000. Default 8388608 (8Mi).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_queue_bytes: Option<Size<65_536, 1_000_000_000>>,
    /// The rate limit for failed logins, for each address and for each account. 1 to 1000000. Default 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login_failures_per_minute: Option<Count<1, 1_000_000>>,
    /// The maximum size of one account's bookmarks, profile and other stored data. 1024 to 16777216. Default 1048576
    /// (1Mi).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_data_bytes: Option<Size<1024, 16_777_216>>,
    /// The maximum number of invitations and mentions that are stored for an offline user. 1 to 10000. Default 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_offline_messages: Option<Count<1, 10_000>>,
    /// The maximum size of the body of a webhook request. 1024 to 16777216. Default 4194304 (4Mi).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook_body_bytes: Option<Size<1024, 16_777_216>>,
    /// The rate limit for one webhook on one node. Notifications of Alertmanager and Grafana are exempt. 1 to 1000000.
    /// Default 60.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook_posts_per_minute: Option<Count<1, 1_000_000>>,
}

/// The affiliation that the members of a group have in a room.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupEntry {
    /// The name of the group, as the OIDC provider or the local account lists it. 1 to 256 characters.
    #[schemars(length(min = 1, max = 256))]
    pub name: String,
    /// Owner: has full control of the room. Admin: may ban users and grant membership. Member: may enter a members-only
    /// room.
    pub affiliation: GroupAffiliation,
}

/// An affiliation that a group can grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum GroupAffiliation {
    Owner,
    Admin,
    Member,
}

/// An HTTP endpoint that posts messages to a room.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WebhookSpec {
    /// The last part of the webhook's URL, /hooks/ROOM/NAME. 1 to 63 lower-case letters, digits and hyphens.
    #[schemars(length(min = 1, max = 63), regex(pattern = WEBHOOK_NAME))]
    pub name: String,
    /// The nickname under which the messages appear. 1 to 64 characters. Default: the name.
    #[schemars(length(min = 1, max = 64))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nick: Option<String>,
    /// The Secret key that holds the token that callers must present: at least 16 random characters. Only a hash of it
    /// is stored in the database. Set either this field or generateSecret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_secret_ref: Option<SecretKeyRef>,
    /// Whether the operator generates the token. It writes the keys token, url and urlWithoutToken to the Secret
    /// RESOURCE-webhook-NAME, which outlives the room. Delete that Secret to replace the token. Requires
    /// spec.clients.publicUrl in the MucService. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generate_secret: Option<bool>,
    /// Whether every post is urgent and every alert is critical, so that it pages people and passes the backlog between
    /// sites. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub urgent: Option<bool>,
    /// An alert of Alertmanager or Grafana is critical if its severity label has one of these values, such as critical.
    /// Cannot be combined with urgent. At most 16 entries. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub urgent_severities: Vec<String>,
    /// An alert that the sender repeats to show that it is alive. It posts no message. When it stops, or this site
    /// does, the equal sites open an alert. Write {} for the defaults. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<HeartbeatSpec>,
}

/// An alert that always fires, so that its absence shows a failure of the sender.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeartbeatSpec {
    /// The alert's name. 1 to 256 characters. Default Watchdog.
    #[schemars(length(min = 1, max = 256))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert: Option<String>,
    /// The time without the alert after which it is missing. Allow for two repetitions. 1s to 24h. Default 2m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Period<SECOND, DAY>>,
}

impl WebhookSpec {
    /// The Secret key that holds the token. `room` is the name of the FederatedRoom.
    pub fn token(&self, room: &str) -> SecretKeyRef {
        let generated = || SecretKeyRef { name: format!("{room}-webhook-{}", self.name), key: "token".to_owned() };
        self.token_secret_ref.clone().unwrap_or_else(generated)
    }
}

/// The token of a room's HTTP API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiSpec {
    /// The Secret key that holds the token, as for a webhook. Set either this field or generateSecret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_secret_ref: Option<SecretKeyRef>,
    /// Whether the operator generates the token, as for a webhook. It writes the keys token and url to the Secret
    /// RESOURCE-api. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generate_secret: Option<bool>,
}

impl ApiSpec {
    /// The Secret key that holds the token. `room` is the name of the FederatedRoom.
    pub fn token(&self, room: &str) -> SecretKeyRef {
        let generated = || SecretKeyRef { name: format!("{room}-api"), key: "token".to_owned() };
        self.token_secret_ref.clone().unwrap_or_else(generated)
    }
}
