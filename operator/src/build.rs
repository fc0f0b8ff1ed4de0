//! Step 3 of reconciliation, without I/O: builds the [`Plan`]. For each resource, the plan holds either the
//! configuration to send to the pods, or the reason why there is none.

mod plan;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, DomainPart};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::core::error_boundary::InvalidObject;
use kube::{Resource, ResourceExt};
use warren_crds::status::LinkDirection;
use warren_crds::validate::{room_grants, service_grants};
use warren_crds::{FederatedRoom, MucService, Validated};
use warren_model::grants::{Grants, ServiceGrants};
use warren_model::{Body, Generation, Object, ObjectKind, ObjectName};

use crate::dereference::{Pem, Snapshot, room_secrets};
use crate::reason::{Reason, Validation};
use crate::tokens::{self, TokenSecret};
use crate::validate::{Findings, Refusal, sanitise_message};
use crate::workload::{Children, PodDefaults, SecretHashes, Workload, certificate_name, children, selector_text};
use crate::{ACCEPT_STORE_ANNOTATION, PAUSED_ANNOTATION};

pub use plan::Plan;

/// The namespace and name of a `MucService`.
pub type ServiceKey = (String, String);

/// The desired state of one MucService, FederationPeer or FederatedRoom. It is derived without contacting the pods.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The object's kind, namespace and name.
    pub name: ObjectName,
    /// The Kubernetes uid, which distinguishes a recreated object from its predecessor.
    pub uid: String,
    /// The object's `metadata.generation`.
    pub generation: Generation,
    /// Whether the annotation `warren.chat/paused` is set. The pods then keep the object's previous configuration.
    pub paused: bool,
    /// The services whose pods receive the object. Empty if no such service exists.
    pub services: Vec<ServiceKey>,
    /// The result of validation.
    pub verdict: Verdict,
    /// The validation warnings, one per line. Empty if there are none.
    pub warnings: String,
    /// The access that a service or a room grants, whatever its verdict. `None` if it failed to deserialise.
    pub grants: Option<Box<Grants>>,
    /// The data that is specific to the object's kind.
    pub details: Details,
}

impl Item {
    /// The Deployment of a service whose pods the operator manages.
    pub fn workload(&self) -> Option<&Workload> {
        let Details::Service { children, .. } = &self.details else { return None };
        children.workload.as_ref()
    }
}

/// The result of validating an object.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// The object is valid, and this configuration is sent to the pods.
    Accepted(Box<Object>),
    /// The object is invalid and is not sent to the pods.
    Refused(Refusal),
    /// The object cannot be validated yet, because it depends on a Secret that the operator has not read.
    Waiting,
}

impl Verdict {
    /// Whether the validator has refused the object for `reason`.
    pub fn is_refused_as(&self, reason: Validation) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.reason == Reason::Invalid(reason))
    }
}

/// The part of an [`Item`] that is specific to its kind.
#[derive(Clone, Debug, PartialEq)]
pub enum Details {
    /// A `MucService`.
    Service {
        /// The Kubernetes objects that the service owns.
        children: Box<Children>,
        /// Identifies the database or volume, for `status.database`. For PostgreSQL, it is a salted hash.
        database: Option<String>,
        /// The value of the annotation `warren.chat/accept-store`.
        accepted_store: Option<String>,
        /// The label selector of the service's pods, or `None` if the operator does not manage them.
        selector: Option<String>,
        /// The certificate, key and CA for the operator's connections to the pods, if their Secret is available.
        tls: Option<Pem>,
        /// Whether the operator's connections to the pods require TLS. If this is true and `tls` is `None`, the
        /// certificate is not available yet, and the operator does not connect.
        requires_tls: bool,
    },
    /// A `FederationPeer`.
    Peer,
    /// A `FederatedRoom`.
    Room {
        /// The room's address, if the room is accepted.
        jid: Option<String>,
        /// The peers that the room's spec names.
        peers: Vec<PeerOfRoom>,
        /// The room's link in the web client, if it has one.
        url: Option<String>,
        /// The address to reserve while the room cannot be applied, if the room has the oldest claim to it.
        reservation: Option<BareJid>,
        /// The Secrets to generate.
        token_secrets: Vec<TokenSecret>,
        /// The names of all Secrets that the spec uses. `None` if the room failed to deserialise.
        used_secrets: Option<BTreeSet<String>>,
    },
}

/// A remote site that a room federates with. The room's spec need not name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerOfRoom {
    /// Name of the `FederationPeer` or of the equal site.
    pub name: String,
    /// The peer's domain.
    pub domain: String,
    /// `Uplink` if the local room joins the peer's room, and `Downlink` if the peer's room joins the local one.
    pub direction: LinkDirection,
    /// Whether the room's `Ready` condition depends on this peer.
    pub required: bool,
    /// Whether this is an equal site, which need not have the room.
    pub is_equal: bool,
}

/// Turns the results of one validation into items.
struct Verdicts {
    objects: BTreeMap<ObjectName, Object>,
    findings: Findings,
}

impl Verdicts {
    fn new(validated: &Validated<'_>, findings: Findings) -> Self {
        Self { objects: warren_crds::build(validated).into_iter().map(|o| (o.name.clone(), o)).collect(), findings }
    }

    /// Returns an object's item, which has no services and no details yet.
    fn take(&mut self, kind: ObjectKind, meta: &ObjectMeta) -> Item {
        let name = object_name(kind, meta);
        let verdict = match (self.objects.remove(&name), self.findings.refusals.remove(&name)) {
            _ if self.findings.waiting.contains(&name) => Verdict::Waiting,
            (Some(object), None) => Verdict::Accepted(Box::new(object)),
            (_, Some(refusal)) => Verdict::Refused(refusal),
            (None, None) => Verdict::Waiting,
        };
        let warnings = self.findings.warnings.remove(&name).unwrap_or_default();
        Item { warnings, ..item(name, meta, verdict) }
    }
}

/// Builds the items of all services and peers.
pub fn build_sites(
    snapshot: &Snapshot,
    validated: &Validated<'_>,
    findings: Findings,
    defaults: &PodDefaults,
) -> Vec<Item> {
    let (declared, mut verdicts) = (snapshot.declared(), Verdicts::new(validated, findings));
    let mut items = snapshot.unreadable().to_vec();
    for peer in &declared.peers {
        let item = verdicts.take(ObjectKind::FederationPeer, peer.meta());
        items.push(Item { services: services_in(snapshot, &item.name.namespace).collect(), ..item });
    }
    for service in &declared.services {
        let mut item = verdicts.take(ObjectKind::MucService, service.meta());
        let key = service_key(service.meta());
        let certificate = certificate_name(service).map(|name| (key.0.clone(), name));
        let tls = certificate.as_ref().and_then(|secret| snapshot.secret(secret)).and_then(Pem::from_secret);
        // A missing certificate is an error only if `spec.tls` names its Secret. Without `spec.tls`, the operator
        // issues the certificate later.
        if service.spec.tls.is_some() && tls.is_none() && matches!(item.verdict, Verdict::Accepted(_)) {
            let unknown = certificate.as_ref().is_some_and(|secret| snapshot.is_pending(secret));
            item.verdict = if unknown { Verdict::Waiting } else { Verdict::Refused(missing_tls_secret(service)) };
        }
        let postgres = service.spec.store.as_ref().and_then(|store| store.postgres.as_ref());
        let seal = |text: &[u8]| declared.secrets.seal(&key.0, &postgres?.dsn_secret_ref.name, text);
        let dsn = postgres.and_then(|postgres| declared.secrets.get(&key.0, &postgres.dsn_secret_ref)).and_then(seal);
        let oidc = service.spec.clients.as_ref().and_then(|clients| clients.oidc.as_ref());
        let token_key = oidc.and_then(|oidc| {
            let reference = oidc.token_key_secret_ref.as_ref()?;
            declared.secrets.seal(&key.0, &reference.name, declared.secrets.get(&key.0, reference)?)
        });
        let hashes = SecretHashes { dsn: dsn.as_deref(), token_key: token_key.as_deref() };
        let location = warren_crds::validate::database(service, declared);
        let details = Details::Service {
            children: Box::new(children(service, defaults, hashes)),
            database: if postgres.is_some() {
                location.and_then(|location| seal(location.as_bytes()))
            } else {
                location
            },
            accepted_store: service.annotations().get(ACCEPT_STORE_ANNOTATION).cloned(),
            selector: service.spec.store.as_ref().map(|_| selector_text(service)),
            tls,
            requires_tls: certificate.is_some(),
        };
        let grants = match &item.verdict {
            // This avoids hashing the accounts' passwords a second time.
            Verdict::Accepted(object) if let Body::Service(config) = &object.body => {
                Grants::Service(ServiceGrants::of(config))
            }
            _ => service_grants(service, &declared.secrets, is_unread(snapshot, &key.0)),
        };
        items.push(Item { services: vec![key], grants: Some(Box::new(grants)), details, ..item });
    }
    items
}

/// Builds the items of `rooms`. `claim` returns a room's address, and whether its claim is the oldest.
pub fn build_rooms<'a>(
    snapshot: &Snapshot,
    rooms: &[&FederatedRoom],
    validated: &Validated<'_>,
    findings: Findings,
    claim: impl Fn(&ObjectName) -> Option<(&'a BareJid, bool)>,
) -> Vec<Item> {
    let mut verdicts = Verdicts::new(validated, findings);
    let build = |room: &&FederatedRoom| {
        let mut item = verdicts.take(ObjectKind::FederatedRoom, room.meta());
        let key = service_of(room);
        let service = snapshot.services_in(&key.0).iter().find(|service| service_key(service.meta()) == key);
        let claim = claim(&item.name);
        // The status of a refused room must not show which peers exist.
        let is_permitted = claim.is_some() && !item.verdict.is_refused_as(Validation::NotPermitted);
        let web = claim.map(|(address, _)| address).zip(service.and_then(warren_crds::validate::public_url));
        let token_secrets = match &web {
            Some((address, base)) if is_permitted && !item.paused => tokens::secrets(room, address, base),
            _ => Vec::new(),
        };
        let secrets = &snapshot.declared().secrets;
        let has_token = |wanted: &TokenSecret| {
            let found = snapshot.secret(&(item.name.namespace.clone(), wanted.token.name.clone()));
            found.is_some_and(|found| wanted.token_in(found).is_some())
        };
        if !token_secrets.iter().all(has_token) {
            item.verdict = Verdict::Waiting;
        }
        let details = Details::Room {
            jid: jid(&item.verdict),
            peers: if is_permitted { peers(room, &key.0, service, snapshot) } else { Vec::new() },
            url: web.map(|(address, base)| format!("{base}/chat#room={}", tokens::escaped(address.as_str()))),
            reservation: claim.and_then(|(address, is_oldest)| is_oldest.then(|| address.clone())),
            token_secrets,
            used_secrets: Some(room_secrets(room).into_iter().map(|(_, name)| name).collect()),
        };
        let grants = Some(Box::new(room_grants(room, secrets, is_unread(snapshot, &item.name.namespace))));
        Item { services: service.map(|_| key).into_iter().collect(), grants, details, ..item }
    };
    rooms.iter().map(build).collect()
}

/// Builds the item of an object that failed to deserialise.
pub fn unreadable_item(name: ObjectName, invalid: &InvalidObject) -> Item {
    let message = format!("cannot parse the object: {}; correct it, or upgrade the operator", invalid.error);
    let refusal = Refusal { reason: Reason::Invalid(Validation::InvalidObject), message: sanitise_message(&message) };
    let details = match name.kind {
        ObjectKind::FederatedRoom => Details::Room {
            jid: None,
            peers: Vec::new(),
            url: None,
            reservation: None,
            token_secrets: Vec::new(),
            used_secrets: None,
        },
        _ => Details::Peer,
    };
    Item { details, ..item(name, &invalid.metadata, Verdict::Refused(refusal)) }
}

fn is_unread(snapshot: &Snapshot, namespace: &str) -> impl Fn(&str) -> bool {
    move |secret| snapshot.is_pending(&(namespace.to_owned(), secret.to_owned()))
}

fn services_in(snapshot: &Snapshot, namespace: &str) -> impl Iterator<Item = ServiceKey> {
    snapshot.services_in(namespace).iter().map(|service| service_key(service.meta()))
}

fn missing_tls_secret(service: &MucService) -> Refusal {
    let secret = service.spec.tls.as_ref().map_or_default(|t| t.secret_name.as_str());
    Refusal {
        reason: Reason::Invalid(Validation::SecretNotFound),
        message: format!(
            "spec.tls.secretName: there is no Secret {secret:?} with tls.crt, tls.key and ca.crt; create it, \
             for example with a cert-manager Certificate"
        ),
    }
}

fn item(name: ObjectName, meta: &ObjectMeta, verdict: Verdict) -> Item {
    Item {
        name,
        uid: meta.uid.clone().unwrap_or_default(),
        generation: Generation(meta.generation.unwrap_or(1)),
        paused: meta.annotations.as_ref().is_some_and(|a| a.get(PAUSED_ANNOTATION).is_some_and(|v| v == "true")),
        services: Vec::new(),
        verdict,
        warnings: String::new(),
        grants: None,
        details: Details::Peer,
    }
}

/// Returns the name of the object of `kind` that has the metadata `meta`.
pub fn object_name(kind: ObjectKind, meta: &ObjectMeta) -> ObjectName {
    let (namespace, name) = service_key(meta);
    ObjectName { kind, namespace, name }
}

fn service_key(meta: &ObjectMeta) -> ServiceKey {
    (meta.namespace.clone().unwrap_or_else(|| "default".to_owned()), meta.name.clone().unwrap_or_default())
}

/// Returns the service that a room references.
pub fn service_of(room: &FederatedRoom) -> ServiceKey {
    let reference = &room.spec.service_ref;
    let namespace = reference.namespace.clone().or_else(|| room.metadata.namespace.clone());
    (namespace.unwrap_or_else(|| "default".to_owned()), reference.name.clone())
}

fn jid(verdict: &Verdict) -> Option<String> {
    match verdict {
        Verdict::Accepted(object) => match &object.body {
            Body::Room { jid, .. } => Some(jid.to_string()),
            _ => None,
        },
        _ => None,
    }
}

fn peers(room: &FederatedRoom, namespace: &str, service: Option<&MucService>, snapshot: &Snapshot) -> Vec<PeerOfRoom> {
    let Some(federation) = &room.spec.federation else { return Vec::new() };
    let uplinks = federation.uplink.iter().flat_map(|u| &u.candidates).map(|c| (&c.peer, LinkDirection::Uplink));
    let downlinks = federation.downlinks.iter().map(|d| (&d.peer, LinkDirection::Downlink));
    let mut all: Vec<PeerOfRoom> = Vec::new();
    for (peer, direction) in uplinks.chain(downlinks) {
        let Some(found) = snapshot.peer(namespace, peer) else { continue };
        // The room's status lists each peer once. A peer that is in both `uplink` and `downlinks` is listed as an
        // uplink.
        if all.iter().all(|p| p.name != *peer) {
            all.push(PeerOfRoom {
                name: peer.clone(),
                domain: unicode_domain(&found.spec.domain),
                direction,
                required: federation.required.contains(peer),
                is_equal: false,
            });
        }
    }
    if federation.equal_sites == Some(true) {
        for site in service.into_iter().flat_map(equal_sites) {
            // The API server refuses a status that lists a name twice.
            if all.iter().all(|p| p.name != site.name) {
                all.push(site);
            }
        }
    }
    all
}

/// The other equal sites of `service`. A room prefers to join the earlier ones.
pub fn equal_sites(service: &MucService) -> Vec<PeerOfRoom> {
    let mut direction = LinkDirection::Uplink;
    let mut peers = Vec::new();
    for site in service.spec.equal_sites.iter().flat_map(|equal| &equal.sites) {
        if site.domain == service.spec.domain {
            direction = LinkDirection::Downlink;
        } else {
            let domain = unicode_domain(&site.domain);
            peers.push(PeerOfRoom { name: site.name.clone(), domain, direction, required: false, is_equal: true });
        }
    }
    peers
}

fn unicode_domain(domain: &str) -> String {
    DomainPart::new(domain).map_or_else(|_| domain.to_owned(), |domain| domain.to_string())
}
