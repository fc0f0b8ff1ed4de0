//! Semantic and cross-object validation of declared resources.
//!
//! Validation reports every problem instead of stopping at the first. It returns the valid objects with their
//! references resolved, so `build` cannot fail.

mod accounts;
#[cfg(feature = "kube")]
pub(crate) mod admission;
mod clients;
mod common;
mod equal_sites;
mod files;
mod grants;
mod link;
mod notifications;
mod pairing;
mod peer;
mod recovery;
pub(crate) mod removed;
mod room;
mod room_list;
mod service;
mod standby;
mod tenants;
#[cfg(test)]
#[allow(clippy::needless_pass_by_value, reason = "callers pass json! literals")]
mod tests;
mod tokens;
mod users;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::tenancy::AddressClaim;
use warren_model::{PeerConfig, RoomConfig, ServiceConfig};

use crate::k8s::ObjectMeta;
use crate::peer::FederationPeer;
use crate::problem::{Findings, Problem, Reason, Resource};
use crate::room::FederatedRoom;
use crate::secrets::Secrets;
use crate::service::MucService;

pub use accounts::{account_line, is_group_name};
pub use clients::public_url;
pub use grants::{room_grants, service_grants};
pub use room_list::{Localparts, RoomListCheck};
pub use service::database;
pub(crate) use service::kubernetes_only_fields;

/// All declared resources, read from an API server or from manifests.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Declared {
    /// All `MucService`s.
    pub services: Vec<MucService>,
    /// All `FederationPeer`s.
    pub peers: Vec<FederationPeer>,
    /// All `FederatedRoom`s.
    pub rooms: Vec<FederatedRoom>,
    /// The Secrets that these resources refer to.
    pub secrets: Secrets,
}

/// The result of validation: the valid objects in declaration order, and the problems of the others.
#[derive(Debug, Default)]
pub struct Validated<'a> {
    /// The valid services.
    pub services: Vec<Accepted<'a, ServiceConfig>>,
    /// The valid peers.
    pub peers: Vec<Accepted<'a, PeerConfig>>,
    /// The valid rooms.
    pub rooms: Vec<Accepted<'a, AcceptedRoom>>,
    /// All errors, ordered by kind: services, then peers, then rooms.
    pub problems: Vec<Problem>,
    /// The warnings about ineffective fields and entries, ordered like `problems`. They do not prevent an
    /// object from being accepted.
    pub warnings: Vec<Problem>,
}

/// An object that passed validation.
#[derive(Debug)]
pub struct Accepted<'a, T> {
    /// The object's kind, namespace and name.
    pub resource: Resource,
    /// The object's metadata, which provides its uid and generation.
    pub meta: &'a ObjectMeta,
    /// The object's configuration, with references resolved.
    pub body: T,
}

/// A room that passed validation.
#[derive(Debug)]
pub struct AcceptedRoom {
    /// The room's address.
    pub jid: BareJid,
    /// The room's configuration.
    pub config: RoomConfig,
    /// Whether `deletionPolicy` is `Destroy`.
    pub destroy_on_delete: bool,
}

/// Objects of one kind, by namespace and name. The index includes invalid objects, so that an error about a reference
/// can say "is invalid" instead of "does not exist".
struct Index<'a, T> {
    all: BTreeMap<(&'a str, &'a str), &'a T>,
    refused: BTreeSet<Resource>,
}

/// The other objects that a check may consult.
struct ValidationContext<'a> {
    services: Index<'a, MucService>,
    peers: Index<'a, FederationPeer>,
    secrets: &'a Secrets,
    /// True for manifest files, whose author controls every namespace. On Kubernetes, a user may have access to only
    /// one, so error messages must not name objects in the others.
    has_one_author: bool,
}

pub(crate) fn namespace(meta: &ObjectMeta) -> &str {
    meta.namespace.as_deref().unwrap_or("default")
}

pub(crate) fn name(meta: &ObjectMeta) -> &str {
    meta.name.as_deref().unwrap_or_default()
}

fn resource(kind: &str, meta: &ObjectMeta) -> Resource {
    Resource::new(kind, namespace(meta), name(meta))
}

impl<'a, T> Index<'a, T> {
    fn new(objects: &'a [T], meta: impl Fn(&T) -> &ObjectMeta) -> Self {
        let all = objects.iter().map(|o| ((namespace(meta(o)), name(meta(o))), o)).collect();
        Self { all, refused: BTreeSet::new() }
    }

    fn get(&self, namespace: &str, name: &str) -> Option<&'a T> {
        self.all.get(&(namespace, name)).copied()
    }

    fn in_namespace<'s>(&'s self, namespace: &'s str) -> impl Iterator<Item = &'a T> {
        self.entries_in(namespace).map(|(_, object)| object)
    }

    fn entries_in<'s>(&'s self, namespace: &'s str) -> impl Iterator<Item = (&'s str, &'a T)> {
        let all: &'s BTreeMap<(&'s str, &'s str), &'a T> = &self.all;
        all.range((namespace, "")..).take_while(move |((ns, _), _)| *ns == namespace).map(|((_, name), o)| (*name, *o))
    }

    /// Returns the name in `namespace` that is most similar to `name`.
    fn closest_name<'s>(&'s self, namespace: &'s str, name: &str) -> Option<&'s str> {
        crate::suggest::closest(name, self.entries_in(namespace).map(|(name, _)| name))
    }
}

impl<'a> ValidationContext<'a> {
    fn new(declared: &'a Declared, has_one_author: bool) -> Self {
        Self {
            services: Index::new(&declared.services, |o| &o.metadata),
            peers: Index::new(&declared.peers, |o| &o.metadata),
            secrets: &declared.secrets,
            has_one_author,
        }
    }
}

/// Validates all resources in `declared`. The result is deterministic.
pub fn validate(declared: &Declared) -> Validated<'_> {
    check_all(declared, namespace, false)
}

/// Like [`validate`], for resources from manifest files. One node process then serves the resources of all namespaces,
/// so a FederationPeer's domain must be unique across namespaces.
pub(crate) fn validate_site(declared: &Declared) -> Validated<'_> {
    check_all(declared, |_| "", true)
}

/// Validates only the services and peers in `declared`. Together with [`RoomValidator`] and [`RoomListCheck`], this gives
/// the same results as [`validate`].
pub fn validate_services_and_peers(declared: &Declared) -> Validated<'_> {
    check_services_and_peers(declared, &mut ValidationContext::new(declared, false), namespace)
}

/// Validates some of the rooms against services and peers that have been validated before.
pub struct RoomValidator<'a>(ValidationContext<'a>);

impl<'a> RoomValidator<'a> {
    /// Uses the services, peers and Secrets in `declared`. `refused` is the result of [`unusable_by_rooms`].
    pub fn new(declared: &'a Declared, refused: &BTreeSet<Resource>) -> Self {
        let mut context = ValidationContext::new(declared, false);
        (context.services.refused, context.peers.refused) = (refused.clone(), refused.clone());
        Self(context)
    }

    /// Returns the address that a room claims, even if the room is invalid for another reason.
    pub fn address(&self, room: &FederatedRoom) -> Option<BareJid> {
        room::address(room, &self.0)
    }

    /// Validates `rooms`. An address conflict is detected only if they include each namespace's oldest claim.
    pub fn validate<'r>(&self, rooms: impl IntoIterator<Item = &'r FederatedRoom>) -> Validated<'r> {
        let (mut validated, mut addresses) = (Validated::default(), BTreeMap::<_, Vec<_>>::new());
        let mut oldest: BTreeMap<BareJid, &ObjectMeta> = BTreeMap::new();
        for object in rooms {
            let mut finding = Findings::new(resource("FederatedRoom", &object.metadata));
            if let Some(jid) = self.address(object) {
                let meta = &object.metadata;
                let scope = if self.0.has_one_author { "" } else { namespace(meta) };
                addresses.entry(scope).or_default().push((meta, "FederatedRoom", jid.to_string()));
                let first = oldest.entry(jid).or_insert(meta);
                *first = std::cmp::min_by_key(*first, meta, |meta| (&meta.creation_timestamp, &meta.namespace));
            }
            let body = room::check(object, &self.0, &mut finding);
            validated.warnings.append(&mut finding.warnings);
            keep_if_valid(&mut validated.rooms, &mut validated.problems, finding, &object.metadata, body);
        }
        let unique = UniqueField { field: "spec.localpart", what: "address", reason: Reason::JidConflict };
        for addresses in addresses.values() {
            reject_conflicts(&mut validated.rooms, &mut validated.problems, addresses, &unique, self.0.has_one_author);
        }
        // Between namespaces, age decides only who may create the room. The nodes know who owns an existing one.
        for Accepted { meta, body, .. } in &mut validated.rooms {
            let is_contested = oldest.get(&body.jid).is_some_and(|first| first.namespace != meta.namespace);
            if is_contested && body.config.claim == AddressClaim::NewOrOwn {
                body.config.claim = AddressClaim::Own;
            }
        }
        validated
    }

    /// Compares the room list of each peer with all `declared` rooms.
    fn room_list_warnings(&self, declared: &Declared) -> Vec<Problem> {
        let mut localparts: BTreeMap<&str, Localparts> = BTreeMap::new();
        let peers = || declared.peers.iter().filter(|peer| peer.spec.rooms.is_some());
        localparts.extend(peers().map(|peer| (namespace(&peer.metadata), Localparts::default())));
        for room in &declared.rooms {
            let site = room.spec.service_ref.namespace.as_deref().unwrap_or_else(|| namespace(&room.metadata));
            if let Some(localparts) = localparts.get_mut(site)
                && let Some(localpart) = self.address(room).as_ref().and_then(|jid| jid.node())
            {
                localparts.insert(localpart.as_str());
            }
        }
        let warnings = |peer: &FederationPeer| {
            let mut check = RoomListCheck::default();
            check.update(peer, &localparts[namespace(&peer.metadata)], &BTreeSet::new());
            check.warnings(peer, declared)
        };
        peers().flat_map(warnings).collect()
    }
}

/// Runs all checks. `scope` maps a FederationPeer to a key, such as its namespace. Peers with the same key must have
/// different domains.
fn check_all(declared: &Declared, scope: fn(&ObjectMeta) -> &str, has_one_author: bool) -> Validated<'_> {
    let mut context = ValidationContext::new(declared, has_one_author);
    let mut validated = check_services_and_peers(declared, &mut context, scope);
    let validator = RoomValidator(context);
    validated.warnings.extend(validator.room_list_warnings(declared));
    let Validated { rooms, problems, warnings, .. } = validator.validate(&declared.rooms);
    validated.rooms = rooms;
    validated.problems.extend(problems);
    validated.warnings.extend(warnings);
    validated
}

/// Checks the services and then the peers, and records the invalid ones in `context`.
fn check_services_and_peers<'a>(
    declared: &'a Declared,
    context: &mut ValidationContext<'a>,
    scope: fn(&ObjectMeta) -> &str,
) -> Validated<'a> {
    let has_one_author = context.has_one_author;
    let (mut problems, mut warnings) = (Vec::new(), Vec::new());

    let mut services = Vec::new();
    for object in &declared.services {
        let mut finding = Findings::new(resource("MucService", &object.metadata));
        let body = service::check(object, context, &mut finding);
        warnings.append(&mut finding.warnings);
        keep_if_valid(&mut services, &mut problems, finding, &object.metadata, body);
    }
    let domains: Vec<_> =
        declared.services.iter().map(|o| (&o.metadata, "MucService", o.spec.domain.clone())).collect();
    let unique = UniqueField { field: "spec.domain", what: "domain", reason: Reason::JidConflict };
    reject_conflicts(&mut services, &mut problems, &domains, &unique, has_one_author);
    let databases = declared.services.iter().filter_map(|o| {
        let database_id = database(o, declared)?;
        Some((&o.metadata, "MucService", database_id))
    });
    // Two services must not use the same database. Only services in the same namespace are compared, because a short
    // host name resolves differently in each namespace. If this check misses a conflict, the nodes detect it when they
    // open the database.
    let mut by_namespace: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for one in databases {
        by_namespace.entry(namespace(one.0)).or_default().push(one);
    }
    let unique = UniqueField { field: "spec.store", what: "database", reason: Reason::DatabaseInUse };
    for databases in by_namespace.values() {
        reject_conflicts(&mut services, &mut problems, databases, &unique, has_one_author);
    }
    context.services.refused = unusable_by_rooms(&problems);

    let mut peers = Vec::new();
    for object in &declared.peers {
        let mut finding = Findings::new(resource("FederationPeer", &object.metadata));
        let body = peer::check(object, context, &mut finding);
        warnings.append(&mut finding.warnings);
        keep_if_valid(&mut peers, &mut problems, finding, &object.metadata, body);
    }
    // Services in different namespaces may each declare a peer for the same domain.
    let mut by_scope: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for o in &declared.peers {
        by_scope.entry(scope(&o.metadata)).or_default().push((&o.metadata, "FederationPeer", o.spec.domain.clone()));
    }
    for domains in by_scope.into_values() {
        let unique = UniqueField { field: "spec.domain", what: "domain", reason: Reason::JidConflict };
        reject_conflicts(&mut peers, &mut problems, &domains, &unique, has_one_author);
    }
    context.peers.refused = unusable_by_rooms(&problems);
    Validated { services, peers, rooms: Vec::new(), problems, warnings }
}

/// Adds an object to `accepted` if it is valid, and otherwise adds its errors to `problems`.
fn keep_if_valid<'a, T>(
    accepted: &mut Vec<Accepted<'a, T>>,
    problems: &mut Vec<Problem>,
    finding: Findings,
    meta: &'a ObjectMeta,
    body: Option<T>,
) {
    match body {
        Some(body) if finding.problems.is_empty() => {
            accepted.push(Accepted { resource: finding.resource, meta, body });
        }
        _ => problems.extend(finding.problems),
    }
}

/// Returns the services and peers whose errors also make their rooms invalid.
///
/// The nodes keep running on the last valid version of a service or a peer. An error in a field that rooms do not depend
/// on, such as a reference to a missing Secret, must therefore not hold back a change to a room, which may be a ban.
pub fn unusable_by_rooms(problems: &[Problem]) -> BTreeSet<Resource> {
    const SERVICE_FIELDS_OF_ROOMS: [&str; 4] = ["spec.domain", "spec.homeDomains", "spec.archive", "spec.allowedRooms"];
    let affects_rooms = |problem: &&Problem| {
        if problem.resource.kind == "MucService" {
            SERVICE_FIELDS_OF_ROOMS.iter().any(|field| problem.field.starts_with(field))
        } else {
            !problem.field.starts_with("spec.auth.caBundleRef")
        }
    };
    problems.iter().filter(affects_rooms).map(|problem| problem.resource.clone()).collect()
}

/// Describes a value that must be unique among objects, for use in conflict messages.
struct UniqueField {
    field: &'static str,
    what: &'static str,
    reason: Reason,
}

/// Rejects objects that claim the same unique value, such as a room address. `keys` holds each object's metadata, kind
/// and claimed value.
///
/// If the objects come from an API server, the oldest one stays valid, so that a new object cannot take over an
/// address. Objects from manifest files have no creation time, so all conflicting objects are rejected.
fn reject_conflicts<T>(
    accepted: &mut Vec<Accepted<'_, T>>,
    problems: &mut Vec<Problem>,
    keys: &[(&ObjectMeta, &str, String)],
    UniqueField { field, what, reason }: &UniqueField,
    has_one_author: bool,
) {
    let mut holders: BTreeMap<&str, Vec<(&ObjectMeta, &str)>> = BTreeMap::new();
    for (meta, kind, key) in keys {
        holders.entry(key).or_default().push((meta, kind));
    }
    let mut rejected = BTreeSet::new();
    for (key, mut metas) in holders.into_iter().filter(|(_, m)| m.len() > 1) {
        let oldest_keeps = metas.iter().all(|(m, _)| m.creation_timestamp.is_some());
        if oldest_keeps {
            metas.sort_by_key(|(m, _)| (m.creation_timestamp.clone(), m.namespace.clone(), m.name.clone()));
        }
        for (at, (meta, kind)) in metas.iter().enumerate().skip(usize::from(oldest_keeps)) {
            let this = resource(kind, meta);
            let describe = |kind: &str, other: &ObjectMeta| {
                if has_one_author || namespace(other) == namespace(meta) {
                    resource(kind, other).to_string()
                } else {
                    format!("a {kind} in another namespace")
                }
            };
            let others: Vec<_> = if oldest_keeps {
                vec![describe(metas[0].1, metas[0].0)]
            } else {
                let rest = metas.iter().enumerate().filter(|(other, _)| *other != at);
                rest.map(|(_, (m, k))| describe(k, m)).collect()
            };
            let mut finding = Findings::new(this.clone());
            finding.refuse(
                *field,
                *reason,
                format!("the {what} {key} is also declared by {}", others.join(", ")),
                format!("give one of them another {what}, or delete it"),
            );
            rejected.insert(this);
            problems.extend(finding.problems);
        }
    }
    if !rejected.is_empty() {
        accepted.retain(|object| !rejected.contains(&object.resource));
    }
}
