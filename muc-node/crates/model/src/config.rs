//! Validated room and service configuration, as `crds::build` produces it. It contains no Kubernetes types.

use std::fmt;

mod clients;
mod equal_sites;
mod federation;
mod files;
mod notifications;
mod public_providers;
mod room;
mod service;
mod urgent;

pub use clients::{
    ApiToken, ClientLimits, ClientsConfig, CreatedWebhook, DeclaredAccount, FirstAdminLink, Guests, Heartbeat,
    OidcConfig, ProxyConfig, RoomClients, ScramCredentials, ScramKeys, Webhook,
};
pub use equal_sites::{EqualSite, EqualSites};
pub use federation::{FederationConfig, OutagePolicy, RemoteMembers, Uplink};
pub use files::{FilesConfig, PeerFiles};
pub use notifications::{NotificationsConfig, NtfyConfig};
pub use room::{
    Affiliation, Anonymity, BookmarkFor, Hat, History, OccupantIdSalt, OwnersConfig, PrivateMessages, Retention,
    RoomConfig, UserCreated,
};
pub use service::{ComponentConfig, Contacts, RoomCreation, S2sConfig, ServiceConfig, ServiceTimers, Staff, Transport};
pub use urgent::{UrgentPolicy, UrgentPosts, UrgentSenders};

/// Printed instead of a secret.
struct Redacted;

impl fmt::Debug for Redacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}
