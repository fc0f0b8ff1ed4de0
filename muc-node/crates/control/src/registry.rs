//! The in-memory index of applied configuration objects.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Bound;
use std::sync::Arc;

use jid::BareJid;
use warren_model::defaults::UnstatedChange;
use warren_model::sharing::Shareability;
use warren_model::{
    Address, Body, BodySummary, ClientRoom, DeclaredMembers, Generation, Object, ObjectKind, ObjectName, ObjectSummary,
    PeerConfig, ServiceConfig,
};

/// The effect of an accepted request to create or update a configuration object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// No object with this uid was applied before.
    New,
    /// The object's generation has changed, or only the digest of its content has, as after a secret rotation. The
    /// caller must persist the object.
    Changed,
    /// The same version is already applied.
    Unchanged,
}

/// Why the registry refused to create or update an object. The message appears in logs and in the resource's
/// `Programmed` status condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The request is stale: a newer generation is already applied.
    #[error("{name}: generation {given} is older than the applied generation {stored}")]
    LowerGeneration {
        /// The refused object.
        name: ObjectName,
        /// The generation in the request.
        given: Generation,
        /// The applied generation.
        stored: Generation,
    },
    /// Another object already declares the same domain or room JID, and must be removed first.
    #[error("{name}: {address} belongs to {holder} (uid {uid})")]
    AddressTaken {
        /// The refused object.
        name: ObjectName,
        /// The requested address.
        address: Address,
        /// The object that holds the address.
        holder: Box<ObjectName>,
        /// The holder's uid. If `holder` equals `name`, the holder is an earlier object with the same name.
        uid: String,
    },
    /// The object was deleted and re-created, but its predecessor is still applied and must be removed first.
    #[error("{name}: an earlier object of that name is applied (uid {uid})")]
    NameTaken {
        /// The refused object.
        name: ObjectName,
        /// The earlier object's uid.
        uid: String,
    },
    /// The object changes the domain of a service or the JID of a room. These are immutable, because the history, the
    /// message ids and the federation with other sites depend on them.
    #[error(
        "{name}: the address is immutable: {stored} cannot become {given}; delete the object and re-create it \
         (in manifests: under another metadata.name)"
    )]
    AddressChanged {
        /// The refused object.
        name: ObjectName,
        /// The address in the request.
        given: Address,
        /// The applied address.
        stored: Address,
    },
    /// The body does not match the object's kind, which is a bug in the caller.
    #[error("{0}: the body does not match the object's kind")]
    WrongKind(ObjectName),
}

/// All configuration objects that are applied to this node. No two have the same name, uid or address (domain or room
/// JID).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Registry {
    names: BTreeMap<ObjectName, Arc<ObjectSummary>>,
    uids: BTreeMap<Box<str>, Arc<ObjectSummary>>,
    addresses: BTreeMap<Address, Arc<ObjectSummary>>,
    /// How often the rooms name each domain. See [`named_domains`].
    domains_of_rooms: BTreeMap<Box<str>, usize>,
    fingerprint: u64,
}

/// The domains that a room admits by name. A tenant's room has none, because its author is no administrator.
fn named_domains(object: &ObjectSummary) -> Vec<&str> {
    let BodySummary::Room { members, clients, usage: None, .. } = &object.body else { return Vec::new() };
    let open_to = clients.iter().flat_map(|room| &room.clients.open_to.0).map(|entry| &**entry);
    members.domains().chain(open_to).collect()
}

fn is_revoked_by_deletion(object: &ObjectSummary) -> bool {
    let BodySummary::Peer(peer) = &object.body else { return false };
    let pairing = peer.streams.pairing.as_ref();
    pairing.is_some_and(|pairing| !pairing.is_hub() && !pairing.policy.is_retained)
}

fn hash_of(object: &ObjectSummary) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((&object.uid, object.generation.0, &object.digest))
}

impl Registry {
    /// Adds or updates an object. A refused object leaves the registry unchanged.
    ///
    /// If the uid is known, a lower generation is refused. The same generation with a new content digest is accepted,
    /// because rotating a referenced secret changes the digest but not the generation.
    pub fn apply(&mut self, object: impl Into<ObjectSummary>) -> Result<Applied, Refused> {
        let object = object.into();
        let (name, address) = (&object.name, &object.address);
        let kind = match address {
            Address::Service(_) => ObjectKind::MucService,
            Address::Peer(_) => ObjectKind::FederationPeer,
            Address::Room(_) => ObjectKind::FederatedRoom,
        };
        if name.kind != kind {
            return Err(Refused::WrongKind(name.clone()));
        }
        let stored = self.get(&object.uid);
        if let Some(stored) = stored {
            if object.generation < stored.generation {
                let (given, stored) = (object.generation, stored.generation);
                return Err(Refused::LowerGeneration { name: name.clone(), given, stored });
            }
            if stored.address != *address && !matches!(address, Address::Peer(_)) {
                let (given, stored) = (address.clone(), stored.address.clone());
                return Err(Refused::AddressChanged { name: name.clone(), given, stored });
            }
            if object.generation == stored.generation && object.digest == stored.digest {
                return Ok(Applied::Unchanged);
            }
        }
        if let Some(other) = self.get_by_name(name).filter(|other| other.uid != object.uid) {
            return Err(Refused::NameTaken { name: name.clone(), uid: other.uid.clone() });
        }
        if let Some(holder) = self.holder(address).filter(|holder| holder.uid != object.uid) {
            let (holder, uid) = (Box::new(holder.name.clone()), holder.uid.clone());
            return Err(Refused::AddressTaken { name: name.clone(), address: address.clone(), holder, uid });
        }
        let applied = if stored.is_some() { Applied::Changed } else { Applied::New };
        self.remove_by_uid(&object.uid);
        self.fingerprint ^= hash_of(&object);
        for domain in named_domains(&object) {
            *self.domains_of_rooms.entry(domain.into()).or_default() += 1;
        }
        let object = Arc::new(object);
        self.names.insert(object.name.clone(), object.clone());
        self.uids.insert((*object.uid).into(), object.clone());
        self.addresses.insert(object.address.clone(), object);
        Ok(applied)
    }

    /// Like [`Self::apply`], but first removes the object with the uid `predecessor` if that has the same name and
    /// address. A peer whose deletion revokes its pairing stays, because only a removal has that effect.
    pub fn replace(&mut self, predecessor: &str, object: impl Into<ObjectSummary>) -> Result<Applied, Refused> {
        let object = object.into();
        let is_replaceable = |old: &ObjectSummary| {
            old.name == object.name && old.address == object.address && !is_revoked_by_deletion(old)
        };
        if self.get(&object.uid).is_none() && self.get(predecessor).is_some_and(is_replaceable) {
            self.remove_by_uid(predecessor);
        }
        self.apply(object)
    }

    /// Removes an object. Returns `None` if no object has this name and uid.
    pub fn remove(&mut self, name: &ObjectName, uid: &str) -> Option<Arc<ObjectSummary>> {
        let known = self.get(uid).is_some_and(|object| object.name == *name);
        if known { self.remove_by_uid(uid) } else { None }
    }

    fn remove_by_uid(&mut self, uid: &str) -> Option<Arc<ObjectSummary>> {
        let object = self.uids.remove(uid)?;
        self.fingerprint ^= hash_of(&object);
        for domain in named_domains(&object) {
            match self.domains_of_rooms.get_mut(domain) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.domains_of_rooms.remove(domain)),
            }
        }
        self.addresses.remove(&object.address);
        self.names.remove(&object.name);
        Some(object)
    }

    /// A hash of all objects, with which a caller detects a change without visiting them.
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Returns the number of applied objects.
    pub fn len(&self) -> usize {
        self.names.len()
    }

    /// Whether nothing is applied.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Returns all objects, sorted by kind, namespace and name.
    pub fn objects(&self) -> impl DoubleEndedIterator<Item = &ObjectSummary> {
        self.names.values().map(|object| &**object)
    }

    /// Returns the objects that sort after `after`, in the order of [`Self::objects`].
    pub fn objects_after(&self, after: Option<&ObjectName>) -> impl Iterator<Item = &ObjectSummary> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.names.range((from, Bound::Unbounded)).map(|(_, object)| &**object)
    }

    /// Returns the object with this uid.
    pub fn get(&self, uid: &str) -> Option<&ObjectSummary> {
        self.uids.get(uid).map(|object| &**object)
    }

    /// Returns the object with this name.
    pub fn get_by_name(&self, name: &ObjectName) -> Option<&ObjectSummary> {
        self.names.get(name).map(|object| &**object)
    }

    /// Returns the object that declares the domain or room JID `address`.
    pub fn holder(&self, address: &Address) -> Option<&ObjectSummary> {
        self.addresses.get(address).map(|object| &**object)
    }

    /// The restrictions of the applied service or peer that `object` would lift by omitting fields. Rooms need the
    /// store for that.
    pub fn unstated_changes(&self, object: &Object) -> Vec<UnstatedChange> {
        match (self.holder(&Address::of(object)).map(|applied| &applied.body), &object.body) {
            (Some(BodySummary::Service(applied)), Body::Service(declared)) => applied.unstated_changes(declared),
            (Some(BodySummary::Peer(applied)), Body::Peer(declared)) => applied.unstated_changes(declared),
            _ => Vec::new(),
        }
    }

    /// All services.
    pub fn services(&self) -> impl Iterator<Item = (&ObjectName, &ServiceConfig)> {
        self.objects().map_while(|object| match &object.body {
            BodySummary::Service(service) => Some((&object.name, &**service)),
            _ => None,
        })
    }

    /// Returns the service for `domain`.
    pub fn service(&self, domain: &str) -> Option<&ServiceConfig> {
        match &self.holder(&Address::Service(domain.into()))?.body {
            BodySummary::Service(service) => Some(service),
            _ => None,
        }
    }

    /// The configuration of every `FederationPeer`, including suspended ones.
    pub fn peers(&self) -> impl Iterator<Item = &PeerConfig> {
        let first = self.objects().take_while(|object| object.name.kind != ObjectKind::FederatedRoom);
        first.filter_map(|object| match &object.body {
            BodySummary::Peer(peer) => Some(&**peer),
            _ => None,
        })
    }

    /// Returns the JID and title of each room that a `FederatedRoom` object declares.
    pub fn rooms(&self) -> impl Iterator<Item = (&BareJid, &str)> {
        self.objects().filter_map(|object| match (&object.address, &object.body) {
            (Address::Room(jid), BodySummary::Room { title, is_reservation: false, .. }) => Some((jid, &**title)),
            _ => None,
        })
    }

    /// The affiliations of a declared room, and its groups and further domains if it has any.
    pub fn audience(&self, room: &BareJid) -> Option<(&DeclaredMembers, Option<&ClientRoom>)> {
        match &self.room(room)?.body {
            BodySummary::Room { members, clients, is_reservation: false, .. } => Some((members, clients.as_deref())),
            _ => None,
        }
    }

    /// The domains and suffixes that the rooms outside the tenants' namespaces admit by name, in order.
    pub fn domains_of_rooms(&self) -> impl Iterator<Item = &str> {
        self.domains_of_rooms.keys().map(|domain| &**domain)
    }

    /// Lists which local rooms are configured to join which remote rooms (XEP-0289). Each pair is (remote room, local
    /// room).
    pub fn uplinks(&self) -> impl Iterator<Item = (&BareJid, &BareJid)> {
        let rooms = self.objects().filter_map(|object| match (&object.address, &object.body) {
            (Address::Room(jid), BodySummary::Room { joins, .. }) => Some((jid, joins)),
            _ => None,
        });
        rooms.flat_map(|(jid, joins)| joins.iter().map(move |upstream| (upstream, jid)))
    }

    /// Returns the local rooms that are configured to join their remote room (XEP-0289) even while they have no
    /// occupants.
    pub fn always_joining(&self) -> impl Iterator<Item = &BareJid> {
        self.objects().filter_map(|object| match (&object.address, &object.body) {
            (Address::Room(jid), BodySummary::Room { joins_always: true, .. }) => Some(jid),
            _ => None,
        })
    }

    /// Whether the configuration lets `peer` join the local room `room`.
    pub fn admits(&self, peer: &PeerConfig, room: &BareJid) -> bool {
        match self.room(room).map(|object| &object.body) {
            Some(BodySummary::Room { downlinks, shareability, .. }) => {
                downlinks.contains(&peer.domain) || shareability.check(room, peer).is_ok()
            }
            _ => Shareability::default().check(room, peer).is_ok(),
        }
    }

    /// The declared rooms that have groups, a bookmark or webhooks, sorted by JID.
    pub fn client_rooms(&self) -> impl Iterator<Item = (&BareJid, &Arc<ClientRoom>)> {
        self.addresses.iter().filter_map(|(address, object)| match (address, &object.body) {
            (Address::Room(jid), BodySummary::Room { clients: Some(room), .. }) => Some((jid, room)),
            _ => None,
        })
    }

    /// Whether `object` is a room that the service does not, or no longer, allow its namespace to declare.
    pub fn exceeds_permission(&self, object: &ObjectSummary) -> bool {
        let (Address::Room(jid), BodySummary::Room { usage, .. }) = (&object.address, &object.body) else {
            return false;
        };
        let Some((service, ServiceConfig { tenants: Some(tenants), .. })) = self.services().next() else {
            return false;
        };
        // A room without a usage was accepted while the service allowed all namespaces.
        let is_permitted = tenants.get(&*object.name.namespace).zip(usage.as_ref()).is_some_and(|(tenant, usage)| {
            jid.node().is_some_and(|name| tenant.has_name(name.as_str())) && tenant.violations(usage).next().is_none()
        });
        object.name.namespace != service.namespace && !is_permitted
    }

    /// Whether the address `room` has one of a tenant's names.
    pub fn is_tenants_address(&self, room: &BareJid) -> bool {
        let mut tenants = self.services().filter_map(|(_, service)| service.tenants.as_ref()).flatten();
        room.node().is_some_and(|name| tenants.any(|(_, tenant)| tenant.has_name(name.as_str())))
    }

    /// The object that declares a room, or reserves its address.
    pub fn room(&self, jid: &BareJid) -> Option<&ObjectSummary> {
        self.holder(&Address::Room(jid.clone()))
    }
}
