//! Step 1 of reconciliation: reads the MucServices, FederationPeers and FederatedRooms from the watch caches, and
//! watches the Secrets that they reference.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use warren_crds::{Declared, FederatedRoom, FederationPeer, MucService};
use warren_model::{ObjectKind, ObjectName};

use crate::build::{Item, object_name, unreadable_item};
use crate::secrets::{SecretName, SecretWatches};
use crate::stores::{Parsed, Stores};
use crate::workload::certificate_name;

/// Provides the current objects. The implementation for a cluster is [`Caches`].
pub trait Source {
    /// Returns all MucServices.
    fn services(&self) -> Vec<Arc<Parsed<MucService>>>;
    /// Returns all FederationPeers.
    fn peers(&self) -> Vec<Arc<Parsed<FederationPeer>>>;
    /// Looks up one FederatedRoom.
    fn room(&self, name: &ObjectName) -> Option<Arc<Parsed<FederatedRoom>>>;
    /// Returns a watched Secret: `None` if it has not been read yet, and `Some(None)` if it does not exist.
    fn secret(&self, name: &SecretName) -> Option<Option<Arc<Secret>>>;
    /// Starts or stops watching a Secret.
    fn set_watched(&self, name: &SecretName, watched: bool);
}

/// The watch caches of a cluster.
pub struct Caches<'a>(pub &'a Stores, pub &'a SecretWatches);

impl Source for Caches<'_> {
    fn services(&self) -> Vec<Arc<Parsed<MucService>>> {
        self.0.services.state()
    }

    fn peers(&self) -> Vec<Arc<Parsed<FederationPeer>>> {
        self.0.peers.state()
    }

    fn room(&self, name: &ObjectName) -> Option<Arc<Parsed<FederatedRoom>>> {
        self.0.rooms.get(&ObjectRef::new(&name.name).within(&name.namespace))
    }

    fn secret(&self, name: &SecretName) -> Option<Option<Arc<Secret>>> {
        self.1.get(name)
    }

    fn set_watched(&self, name: &SecretName, watched: bool) {
        if watched { self.1.watch(name) } else { self.1.unwatch(name) }
    }
}

/// A certificate, its private key and the trusted CAs, in PEM format.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    /// `tls.crt`.
    pub cert: Vec<u8>,
    /// `tls.key`.
    pub key: Vec<u8>,
    /// `ca.crt`.
    pub ca: Vec<u8>,
}

impl Pem {
    /// Reads the three keys of a Secret. Returns `None` if one is missing.
    pub fn from_secret(secret: &Secret) -> Option<Self> {
        let data = |key: &str| Some(secret.data.as_ref()?.get(key)?.0.clone());
        Some(Self { cert: data("tls.crt")?, key: data("tls.key")?, ca: data("ca.crt")? })
    }
}

/// Omits the contents, which include a private key.
impl std::fmt::Debug for Pem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pem")
    }
}

/// A copy of all services and peers, and of the Secrets that any object references.
#[derive(Default)]
pub struct Snapshot {
    /// The services and peers that were deserialised and are not being deleted, sorted by namespace and name.
    declared: Declared,
    unreadable: Vec<Item>,
    pending: HashSet<SecretName>,
    secrets: HashMap<SecretName, Arc<Secret>>,
    /// The Secrets of each object that references any.
    references: BTreeMap<ObjectName, BTreeSet<SecretName>>,
    /// The inverse of `references`. Exactly these Secrets are watched.
    users: HashMap<SecretName, BTreeSet<ObjectName>>,
}

impl Snapshot {
    /// The services, peers and Secrets. The list of rooms is empty.
    pub fn declared(&self) -> &Declared {
        &self.declared
    }

    /// The services and peers that failed to deserialise.
    pub fn unreadable(&self) -> &[Item] {
        &self.unreadable
    }

    /// Whether a Secret has not been read yet. Objects that reference it are then neither accepted nor refused.
    pub fn is_pending(&self, secret: &SecretName) -> bool {
        self.pending.contains(secret)
    }

    /// Looks up a referenced Secret.
    pub fn secret(&self, name: &SecretName) -> Option<&Secret> {
        self.secrets.get(name).map(Arc::as_ref)
    }

    /// Returns the services in `namespace`.
    pub fn services_in(&self, namespace: &str) -> &[MucService] {
        let all = &self.declared.services;
        let from = &all[all.partition_point(|service| sort_key(service).0 < Some(namespace))..];
        &from[..from.partition_point(|service| sort_key(service).0 == Some(namespace))]
    }

    /// Looks up a peer.
    pub fn peer(&self, namespace: &str, name: &str) -> Option<&FederationPeer> {
        let peers = &self.declared.peers;
        peers.get(peers.binary_search_by_key(&(Some(namespace), Some(name)), sort_key).ok()?)
    }

    /// Copies all services and peers from `source`.
    pub fn refresh_sites(&mut self, source: &impl Source) {
        self.unreadable.clear();
        self.declared.services = readable_objects(source.services(), ObjectKind::MucService, &mut self.unreadable);
        self.declared.peers = readable_objects(source.peers(), ObjectKind::FederationPeer, &mut self.unreadable);
        // Rooms sort last. Objects that have disappeared keep the empty set.
        let known = self.references.keys().take_while(|name| name.kind != ObjectKind::FederatedRoom);
        let mut references: BTreeMap<_, BTreeSet<_>> = known.map(|name| (name.clone(), BTreeSet::new())).collect();
        for service in &self.declared.services {
            references.insert(object_name(ObjectKind::MucService, service.meta()), service_secrets(service));
        }
        for peer in &self.declared.peers {
            references.insert(object_name(ObjectKind::FederationPeer, peer.meta()), peer_secrets(peer));
        }
        for (name, secrets) in references {
            self.set_references(source, &name, secrets);
        }
    }

    /// Records the Secrets that `object` references, and starts and stops watches accordingly.
    pub fn set_references(&mut self, source: &impl Source, object: &ObjectName, secrets: BTreeSet<SecretName>) {
        let before = self.references.remove(object).unwrap_or_default();
        for secret in secrets.difference(&before) {
            let users = self.users.entry(secret.clone()).or_default();
            users.insert(object.clone());
            if users.len() == 1 {
                source.set_watched(secret, true);
                self.refresh_secret(source, secret);
            }
        }
        for secret in before.difference(&secrets) {
            if self.users.get_mut(secret).is_some_and(|users| users.remove(object) && users.is_empty()) {
                self.users.remove(secret);
                source.set_watched(secret, false);
                self.forget_secret(secret);
            }
        }
        if !secrets.is_empty() {
            self.references.insert(object.clone(), secrets);
        }
    }

    /// Copies a Secret from `source`, and returns the objects that reference it.
    pub fn refresh_secret(&mut self, source: &impl Source, name: &SecretName) -> BTreeSet<ObjectName> {
        let Some(users) = self.users.get(name).cloned() else { return BTreeSet::new() };
        self.forget_secret(name);
        match source.secret(name) {
            None => drop(self.pending.insert(name.clone())),
            Some(None) => {}
            Some(Some(secret)) => {
                self.declared.secrets.add(&secret);
                self.secrets.insert(name.clone(), secret);
            }
        }
        users
    }

    fn forget_secret(&mut self, name: &SecretName) {
        self.pending.remove(name);
        self.secrets.remove(name);
        self.declared.secrets.remove(&name.0, &name.1);
    }
}

fn sort_key<K: Resource>(object: &K) -> (Option<&str>, Option<&str>) {
    (object.meta().namespace.as_deref(), object.meta().name.as_deref())
}

/// Returns the objects that were deserialised, and appends the others to `unreadable`.
fn readable_objects<K: Resource + Clone>(
    all: Vec<Arc<Parsed<K>>>,
    kind: ObjectKind,
    unreadable: &mut Vec<Item>,
) -> Vec<K> {
    let mut objects = Vec::with_capacity(all.len());
    // An object counts as deleted even while another controller's finalizer delays its removal.
    for object in all.into_iter().filter(|object| object.meta().deletion_timestamp.is_none()) {
        match &object.0 {
            Ok(object) => objects.push(object.clone()),
            Err(invalid) => unreadable.push(unreadable_item(object_name(kind, &invalid.metadata), invalid)),
        }
    }
    objects.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
    objects
}

/// The Secrets that a service refers to.
pub fn service_secrets(service: &MucService) -> BTreeSet<SecretName> {
    let spec = &service.spec;
    let component = spec.transport.component.as_ref().map(|c| &c.secret_ref.name);
    let postgres = spec.store.as_ref().and_then(|store| store.postgres.as_ref());
    let has_pods = spec.store.is_some();
    let s2s = spec.transport.s2s.as_ref().filter(|_| has_pods);
    let clients = spec.clients.as_ref();
    let oidc = clients.and_then(|clients| clients.oidc.as_ref());
    let push = clients.and_then(|clients| clients.notifications.as_ref());
    let namespace = service.metadata.namespace.clone().unwrap_or_default();
    let given = [
        component,
        spec.equal_sites.as_ref().map(|equal| &equal.ca_secret_ref.name),
        spec.identity_secret_ref.as_ref().map(|identity| &identity.name),
        postgres.map(|postgres| &postgres.dsn_secret_ref.name),
        postgres.and_then(|postgres| Some(&postgres.ca_secret_ref.as_ref()?.name)),
        s2s.and_then(|s2s| Some(&s2s.tls.as_ref()?.secret_name)),
        s2s.and_then(|s2s| Some(&s2s.ca_secret_ref.as_ref()?.name)),
        clients.and_then(|clients| Some(&clients.accounts_secret_ref.as_ref()?.name)),
        oidc.and_then(|oidc| Some(&oidc.client_secret_ref.as_ref()?.name)),
        oidc.and_then(|oidc| Some(&oidc.ca_secret_ref.as_ref()?.name)),
        push.and_then(|push| Some(&push.ca_secret_ref.as_ref()?.name)),
        push.and_then(|push| Some(&push.ntfy.as_ref()?.token_secret_ref.as_ref()?.name)),
        clients.filter(|_| has_pods).and_then(|clients| Some(&clients.tls.as_ref()?.secret_name)),
        oidc.filter(|_| has_pods).and_then(|oidc| Some(&oidc.token_key_secret_ref.as_ref()?.name)),
    ];
    let given = given.into_iter().flatten().cloned();
    given.chain(certificate_name(service)).map(|name| (namespace.clone(), name)).collect()
}

/// The Secrets that a peer refers to.
pub fn peer_secrets(peer: &FederationPeer) -> BTreeSet<SecretName> {
    let Some(auth) = &peer.spec.auth else { return BTreeSet::new() };
    let pairing = auth.pairing.as_ref().and_then(|pairing| pairing.secret_ref.as_ref());
    let namespace = peer.metadata.namespace.clone().unwrap_or_default();
    auth.ca_bundle_ref.iter().chain(pairing).map(|reference| (namespace.clone(), reference.name.clone())).collect()
}

/// The Secrets that a room refers to.
pub fn room_secrets(room: &FederatedRoom) -> BTreeSet<SecretName> {
    let password = room.spec.config.as_ref().and_then(|config| config.password_secret_ref.as_ref());
    let tokens = room.spec.webhooks.iter().map(|webhook| webhook.token(&room.name_any()));
    let tokens = tokens.chain(room.spec.api.as_ref().map(|api| api.token(&room.name_any())));
    let namespace = room.metadata.namespace.clone().unwrap_or_default();
    password.cloned().into_iter().chain(tokens).map(|reference| (namespace.clone(), reference.name)).collect()
}
