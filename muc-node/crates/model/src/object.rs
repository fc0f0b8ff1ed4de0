//! Configuration objects: the validated form of a `MucService`, `FederationPeer` or `FederatedRoom` resource.
//! `crds::build` produces them, and the `control` crate delivers them to a node, which stores them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::config::{Affiliation, ClientsConfig, Retention, RoomClients, RoomConfig, ServiceConfig, Uplink};
use crate::ids::{Generation, Shard};
use crate::peer::PeerConfig;
use crate::sharing::Shareability;
use crate::tenancy::{AddressClaim, Usage};

/// The resource kind of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    /// `MucService`
    MucService,
    /// `FederationPeer`
    FederationPeer,
    /// `FederatedRoom`
    FederatedRoom,
}

impl Kind {
    /// The value of the resource's `kind` field.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MucService => "MucService",
            Self::FederationPeer => "FederationPeer",
            Self::FederatedRoom => "FederatedRoom",
        }
    }
}

/// An object's kind, namespace and name. A name can be reused after a deletion, so only [`Object::uid`] is unique over
/// time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectName {
    /// The resource kind.
    pub kind: Kind,
    /// Kubernetes namespace.
    pub namespace: String,
    /// Kubernetes name.
    pub name: String,
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind.as_str(), self.namespace, self.name)
    }
}

/// One validated resource, as `crds::build` produces it. Secret references are replaced by their values, and it
/// contains no Kubernetes types.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The kind, namespace and name.
    pub name: ObjectName,
    /// The unique id. An object that is recreated under the same name gets a new one.
    pub uid: String,
    /// The resource's `metadata.generation`, which increases with each change of its spec.
    pub generation: Generation,
    /// A hash of the body. Rotating a referenced Secret changes this hash, although `generation` stays the same.
    pub digest: String,
    /// The configuration.
    pub body: Body,
}

impl Object {
    /// The object that keeps the address `jid` unused for a FederatedRoom that cannot be applied yet. Every version of
    /// the resource has a higher generation, and replaces it. After a rollback, it declares a room without members.
    pub fn reservation(name: ObjectName, uid: String, jid: BareJid) -> Self {
        let closed = RoomConfig::placeholder(Retention::default());
        let config = RoomConfig { claim: AddressClaim::Reservation, usage: Some(Box::default()), ..closed };
        let body = Body::Room { jid, config, destroy_on_delete: false };
        Self { name, uid, generation: Generation(0), digest: "reservation".to_owned(), body }
    }

    /// The beginning of the digest of a version that [`Grants`](crate::grants::Grants) have restricted. No resource has
    /// such a digest, so its next valid version always replaces that one.
    pub const RESTRICTED_PREFIX: &str = "restricted-";

    /// Whether this is a stored version from which only access has been removed.
    pub fn is_restricted(&self) -> bool {
        self.digest.starts_with(Self::RESTRICTED_PREFIX)
    }

    /// Whether [`Self::reservation`] has made this object.
    pub fn is_reservation(&self) -> bool {
        matches!(&self.body, Body::Room { config, .. } if config.claim == AddressClaim::Reservation)
    }
}

/// The configuration that an object contains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "objects are short-lived, and the registry does not keep a room's body")]
pub enum Body {
    /// The service and its domain.
    Service(ServiceConfig),
    /// One allow-listed remote domain.
    Peer(PeerConfig),
    /// One room with its address.
    Room {
        /// Address of the room.
        jid: BareJid,
        /// The room's configuration.
        config: RoomConfig,
        /// Whether deleting the object also destroys the room and its stored data.
        destroy_on_delete: bool,
    },
}

/// The address that an object declares. No two objects may declare the same one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Address {
    /// The domain of a service.
    Service(Box<str>),
    /// The domain of a peer.
    Peer(Box<str>),
    /// The address of a room.
    Room(BareJid),
}

impl Address {
    /// The address that `object` declares.
    pub fn of(object: &Object) -> Self {
        match &object.body {
            Body::Service(service) => Self::Service(service.domain.clone()),
            Body::Peer(peer) => Self::Peer(peer.domain.clone()),
            Body::Room { jid, .. } => Self::Room(jid.clone()),
        }
    }

    /// The shard that this address hashes to. The node that owns this shard applies and removes the object.
    pub fn shard(&self) -> Shard {
        match self {
            Self::Service(domain) | Self::Peer(domain) => BareJid::new(domain).map_or(Shard(0), |jid| Shard::of(&jid)),
            Self::Room(jid) => Shard::of(jid),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(domain) | Self::Peer(domain) => f.write_str(domain),
            Self::Room(jid) => f.write_str(jid.as_str()),
        }
    }
}

/// The part of a configuration [`Object`] that a node keeps in memory after applying it. It omits a room's
/// configuration, which is read from the store when the room is loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectSummary {
    /// The kind, namespace and name.
    pub name: ObjectName,
    /// See [`Object::uid`].
    pub uid: String,
    /// The applied generation.
    pub generation: Generation,
    /// The hash of the applied body. It depends on secrets, so it must not be shown to users.
    pub digest: String,
    /// The address that the object declares.
    pub address: Address,
    /// The summarised configuration.
    pub body: BodySummary,
}

/// The in-memory summary of a [`Body`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BodySummary {
    /// The service and its domain.
    Service(Box<ServiceConfig>),
    /// One allow-listed remote domain.
    Peer(Box<PeerConfig>),
    /// One room.
    Room {
        /// The room's display name.
        title: Box<str>,
        /// The rooms on other sites that this room may join, in order of preference.
        joins: Box<[BareJid]>,
        /// Whether deleting the object also destroys the room and its stored data.
        destroy_on_delete: bool,
        /// Whether this room stays joined to one of the rooms in `joins` even while it has no local occupants.
        joins_always: bool,
        /// The peer domains that the room itself allows to join.
        downlinks: Box<[Box<str>]>,
        /// Decides which other peers may join.
        shareability: Shareability,
        /// The room's groups, bookmark and webhooks, if it has any.
        clients: Option<Arc<ClientRoom>>,
        /// Decides for whom the room is listed.
        members: crate::DeclaredMembers,
        /// See [`RoomConfig::usage`].
        usage: Option<Box<Usage>>,
        /// The object only keeps the address unused, and declares no room.
        is_reservation: bool,
    },
}

/// The configuration of a service that accepts direct clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSettings {
    /// The whole service.
    pub service: ServiceConfig,
    /// The value of `service.clients`.
    pub clients: ClientsConfig,
    /// The declared rooms that have groups, a bookmark or webhooks.
    pub rooms: crate::ClientRooms,
    /// The other sites, by the domain of their rooms.
    pub peers: BTreeMap<Box<str>, PeerConfig>,
}

/// The settings of a declared room that the gateway needs even while the room is not loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRoom {
    /// The room's display name.
    pub title: Box<str>,
    /// The room's groups, bookmark and webhooks.
    pub clients: RoomClients,
    /// The declared affiliations if the room bookmarks itself for its members, and otherwise empty.
    pub affiliations: BTreeMap<BareJid, Affiliation>,
    /// Whether the room needs neither a membership nor a password.
    pub open: bool,
    /// Whether the room also bookmarks itself for the accounts that are not members.
    pub is_for_everybody: bool,
}

impl From<&RoomConfig> for ClientRoom {
    fn from(config: &RoomConfig) -> Self {
        let affiliations = if config.clients.bookmark { config.affiliations.clone() } else { BTreeMap::new() };
        let open = !config.members_only && config.password.is_none();
        let is_for_everybody = config.bookmark() == Some(crate::BookmarkFor::Everybody);
        Self { title: (*config.title).into(), clients: config.clients.clone(), affiliations, open, is_for_everybody }
    }
}

impl From<&Object> for ObjectSummary {
    fn from(object: &Object) -> Self {
        let body = match &object.body {
            Body::Service(service) => BodySummary::Service(Box::new(service.clone())),
            Body::Peer(peer) => BodySummary::Peer(Box::new(peer.clone())),
            Body::Room { config, destroy_on_delete, .. } => BodySummary::Room {
                title: (*config.title).into(),
                joins: config.uplink().into_iter().flat_map(Uplink::candidates).cloned().collect(),
                destroy_on_delete: *destroy_on_delete,
                joins_always: config.joins_always(),
                downlinks: config.federation.iter().flat_map(|federation| &federation.downlinks).cloned().collect(),
                shareability: config.into(),
                members: config.into(),
                usage: config.usage.clone(),
                is_reservation: object.is_reservation(),
                clients: (!config.clients.is_empty()).then(|| Arc::new(ClientRoom::from(config))),
            },
        };
        Self {
            name: object.name.clone(),
            uid: object.uid.clone(),
            generation: object.generation,
            digest: object.digest.clone(),
            address: Address::of(object),
            body,
        }
    }
}

impl From<Object> for ObjectSummary {
    fn from(object: Object) -> Self {
        Self::from(&object)
    }
}
