//! Plain data types shared by Warren's crates: ids, configuration, store rows and queries. Also the GCRA rate limiter.
//!
//! `crds` builds the configuration, `control` distributes it, `room` produces the rows and `store` persists them. This
//! crate depends on no other Warren crate and performs no I/O.

pub mod amendment;
pub mod archive_order;
mod audience;
pub mod backlog;
pub mod backoff;
pub mod ban;
pub mod blocking;
pub mod capacity;
mod client_rooms;
pub mod clock_guard;
pub mod cluster;
pub mod config;
pub mod conversation;
pub mod defaults;
pub mod digest;
pub mod fault;
pub mod files;
pub mod gcra;
pub mod grants;
pub mod groups;
pub mod ids;
pub mod limits;
mod link;
pub mod log_summary;
pub mod network;
pub mod notification;
pub mod object;
mod paging;
pub mod peer;
pub mod people;
pub mod phone;
pub mod push;
pub mod query;
pub mod recovery;
pub mod rows;
pub mod search;
pub mod sharing;
pub mod tenancy;
pub mod time;
pub mod write;

pub use audience::{DeclaredMembers, DomainSet};
pub use ban::{Ban, ServiceBans};
pub use blocking::{Blocklist, Blocklists};
pub use client_rooms::ClientRooms;
pub use cluster::{Assignment, Claim, ClusterView, NodeRow, NodeState, Owner};
pub use config::{
    Affiliation, Anonymity, ApiToken, BookmarkFor, ClientLimits, ClientsConfig, ComponentConfig, Contacts,
    CreatedWebhook, DeclaredAccount, EqualSite, EqualSites, FederationConfig, FilesConfig, FirstAdminLink, Guests, Hat,
    Heartbeat, History, NotificationsConfig, NtfyConfig, OidcConfig, OutagePolicy, OwnersConfig, PeerFiles,
    PrivateMessages, ProxyConfig, RemoteMembers, Retention, RoomClients, RoomConfig, RoomCreation, S2sConfig,
    ScramCredentials, ScramKeys, ServiceConfig, ServiceTimers, Staff, Transport, Uplink, UrgentPolicy, UrgentPosts,
    UrgentSenders, UserCreated, Webhook,
};
pub use defaults::Unset;
pub use groups::{GUEST_PREFIX, Group, Groups};
pub use ids::{Batch, Epoch, Generation, Incarnation, Lane, Path, RoomId, RoomInstance, Secret, Seq, Shard, WriteId};
pub use limits::{PeerLimits, ServiceLimits};
pub use link::{Bearer, DailyUsage, FastSettings};
pub use network::IpNetwork;
pub use object::{
    Address, Body, BodySummary, ClientRoom, ClientSettings, Kind as ObjectKind, Object, ObjectName, ObjectSummary,
};
pub use paging::PagingStatus;
pub use peer::{
    AuthMethod, Endpoint, FlavourHint, LinkProfile, NamedStandby, Pairing, PairingPolicy, PairingRole, PeerConfig,
    PeerRooms, PeerStreams, PeerTimers, RemoteKick, RemoteModeration, RemotePolicy, SavedIdentity, StandbyRole, Vouch,
};
pub use query::{ArchiveRef, Backlog, LaneRow, LoadLimits, Query, QueryResult, RoomSummary, RowSize, WrittenRange};
pub use recovery::{Recovery, RecoveryRequest};
pub use rows::{
    AffiliationRow, Direction, Flavour, FmucKeyRow, LogKind, LogRow, Notify, OccupantRow, PeeringRow, PeeringState,
    PeeringStatus, RecordRow, Role, RoomRow, RoomRows, Routed, Row, Undelivered,
};
pub use time::{Now, UnixMs};
pub use write::{Completion, RoomWrite};
