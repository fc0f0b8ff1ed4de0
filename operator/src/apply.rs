//! Step 4 of reconciliation: applies the Kubernetes objects that each MucService owns (its children), and sends the
//! configuration of services, peers and rooms to the pods.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};
use warren_control::{ApplyOutcome, Refusal};
use warren_model::{Body, Generation, Object, ObjectKind, ObjectName, PeerConfig, Vouch};

use crate::NAME;
use crate::api::WriteError;
use crate::build::{Details, Item, ServiceKey, Verdict};
use crate::certificates;
use crate::engine::Context;
use crate::removal;
use crate::stores::{Cache, Stores};
use crate::workload::{Child, optional_service_names};

/// How often a MucService checks whether it is its turn to upgrade its pods to a new Warren release. Services upgrade
/// one at a time.
const ROLLOUT_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The result of applying an object, which determines its `Programmed` condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Programmed {
    /// One of the service's pods has stored the object durably, and the other pods are notified.
    Yes,
    /// No pod is reachable.
    NoNodes,
    /// The object is not applied yet. Contains the reason, for the condition's message.
    Pending(String),
    /// The pods rejected the object.
    Rejected(Refusal),
    /// The object is not sent to the pods, because it is paused or not accepted.
    Skipped,
    /// The MucService needs to create a Kubernetes object, but an object with that name exists and has another owner.
    /// Contains the kind and name of that object.
    Foreign(String),
    /// A request for a child object failed. Contains the child's kind and name, and the error message.
    Failed(String),
}

/// Brings one resource to its desired state `item` by sending its configuration to the pods. For a MucService, first
/// applies the Kubernetes objects that it owns. If the resource is paused or has not passed validation, nothing is
/// applied, but a MucService's certificate is still renewed.
///
/// # Errors
/// Only [`WriteError::NotLeader`]. Other API errors are returned as [`Programmed::Failed`].
pub async fn apply(ctx: &Context, item: &Item) -> Result<Programmed, WriteError> {
    let object = match &item.verdict {
        Verdict::Accepted(object) if !item.paused => object,
        _ => return maintain_certificate(ctx, item).await,
    };
    if let Details::Service { children, .. } = &item.details {
        let applied = sync_children(ctx, item, children).await;
        ctx.objects.set_stuck(&item.name, !matches!(applied, Ok(None)));
        match applied {
            Ok(None) => {}
            Ok(Some(foreign)) => return Ok(Programmed::Foreign(foreign)),
            Err((_, WriteError::NotLeader)) => return Err(WriteError::NotLeader),
            Err((child, error)) => return Ok(Programmed::Failed(format!("{child}: {}", error.user_message()))),
        }
    }
    if let Some(missing) = pending_dependency(ctx, item) {
        return Ok(Programmed::Pending(format!("waiting for {missing} to be applied to the pods")));
    }
    for service in &item.services {
        match program(ctx, service, object).await {
            Programmed::Yes => {}
            other => return Ok(other),
        }
    }
    Ok(if item.services.is_empty() { Programmed::NoNodes } else { Programmed::Yes })
}

/// Renews the certificate of a service that is paused or has not passed validation, because its running pods still need
/// the certificate.
async fn maintain_certificate(ctx: &Context, item: &Item) -> Result<Programmed, WriteError> {
    let Details::Service { children, .. } = &item.details else { return Ok(Programmed::Skipped) };
    let key = ObjectRef::new(&item.name.name).within(&item.name.namespace);
    let has_deployment = ctx.stores.deployments.get(&key).is_some_and(|deployment| is_owned_by(&*deployment, item));
    if let Some(child) = children.iter().find(|child| has_deployment && child.kind == "Secret") {
        match certificates::ensure(ctx, item, child).await {
            Err(WriteError::NotLeader) => return Err(WriteError::NotLeader),
            Err(error) => return Ok(Programmed::Failed(format!("Secret {}: {}", child.name, error.user_message()))),
            Ok(_) => {}
        }
    }
    Ok(Programmed::Skipped)
}

/// Returns the first object that must reach the pods before `item` and has not done so yet. A room depends on its
/// service and on the peers that it names.
fn pending_dependency(ctx: &Context, item: &Item) -> Option<ObjectName> {
    let Details::Room { peers, .. } = &item.details else {
        // A peer depends on the service, which must be the first object that a pod receives.
        return item
            .services
            .iter()
            .filter(|_| item.name.kind == ObjectKind::FederationPeer)
            .find_map(|service| not_current(ctx, service, &service_name(service)));
    };
    let service = item.services.first()?;
    let names = peers.iter().map(|peer| ObjectName {
        kind: ObjectKind::FederationPeer,
        namespace: service.0.clone(),
        name: peer.name.clone(),
    });
    [service_name(service)].into_iter().chain(names).find_map(|name| not_current(ctx, service, &name))
}

/// Returns the object name of a MucService.
pub fn service_name((namespace, name): &ServiceKey) -> ObjectName {
    ObjectName { kind: ObjectKind::MucService, namespace: namespace.clone(), name: name.clone() }
}

/// Returns `name` if the pods of `service` are reachable but lack a usable version of the object `name`.
fn not_current(ctx: &Context, service: &ServiceKey, name: &ObjectName) -> Option<ObjectName> {
    let item = ctx.item(name)?;
    let is_missing = match &item.verdict {
        Verdict::Accepted(object) => {
            let view = ctx.pods.view(service, object);
            view.reachable && !view.current
        }
        // The pods keep the last valid version. An edit of a peer may have changed its domain, which the room's
        // configuration contains, whereas the domain of a service is immutable.
        Verdict::Refused(_) | Verdict::Waiting => {
            let oldest_usable = if name.kind == ObjectKind::MucService { Generation(0) } else { item.generation };
            ctx.pods.lacks(service, name, &item.uid, oldest_usable)
        }
    };
    is_missing.then(|| name.clone())
}

/// Sends an object to the pods of a service, unless they already have its current version.
async fn program(ctx: &Context, service: &ServiceKey, object: &Object) -> Programmed {
    let view = ctx.pods.view(service, object);
    if view.current {
        ctx.pods.witness(service, object);
        return Programmed::Yes;
    }
    let requirement = match recovery_field(object) {
        Some(field) => Some((field, ctx.node_health.supports_recovery(service))),
        None => recent_field(object).map(|field| (field, ctx.node_health.supports_fleets(service))),
    };
    if view.reachable
        && let Some((field, is_supported)) = requirement
    {
        match is_supported {
            Some(true) => {}
            Some(false) => {
                return Programmed::Pending(format!(
                    "{field}: a node of MucService {} runs an earlier release, which would ignore this setting; finish \
                     the upgrade, and check that spec.image pins no earlier release",
                    service.1
                ));
            }
            None => return Programmed::Pending(format!("waiting for all nodes to confirm that they support {field}")),
        }
    }
    let Some(answer) = ctx.pods.apply(service, object).await else { return Programmed::NoNodes };
    ctx.metrics.record_call("apply");
    match answer {
        Ok(ApplyOutcome::Done(_)) => Programmed::Yes,
        Ok(ApplyOutcome::Refused(refusal)) => match &refusal.holder {
            // The pods refused because they have another object with the same name or address. That other object has
            // been deleted from Kubernetes, so remove it from the pods too.
            Some((name, uid)) if removal::is_deleted(ctx, name, uid).await.unwrap_or_default() => {
                removal::remove_deleted(ctx, service, name, uid).await;
                Programmed::Pending(
                    "waiting for the removal of a deleted object with the same name or address".to_owned(),
                )
            }
            _ => Programmed::Rejected(refusal),
        },
        Err(failed) => {
            ctx.metrics.record_failure("apply");
            tracing::info!(object = %object.name, %failed, "cannot apply an object to the pods");
            Programmed::Pending("the pods have not acknowledged the change; retrying".to_owned())
        }
    }
}

/// Returns a field that a node of an earlier release would ignore. Such a node stores the object's digest
/// without the unknown fields, so they would stay lost after its upgrade.
fn recent_field(object: &Object) -> Option<&'static str> {
    match &object.body {
        Body::Service(service) if service.files.is_some() => Some("spec.files"),
        Body::Peer(peer) => recent_peer_field(peer),
        Body::Room { config, .. } if config.urgent.is_some() => Some("spec.config.urgent"),
        Body::Room { config, .. } if config.clients.webhooks.values().any(|webhook| webhook.urgent.is_some()) => {
            Some("urgent posts in spec.webhooks")
        }
        _ => None,
    }
}

/// Like [`recent_field`], for the fields that release 0.2.0 would ignore too.
fn recovery_field(object: &Object) -> Option<&'static str> {
    match &object.body {
        Body::Service(service) if service.identity.is_some() => Some("spec.identitySecretRef"),
        Body::Service(service) if service.backup_max_age.is_some() => Some("spec.backup"),
        Body::Service(service) if service.recovery.is_some() => Some("spec.recovery"),
        Body::Service(service) if service.display_name.is_some() => Some("spec.displayName"),
        Body::Service(service) if service.clients.as_ref().is_some_and(|clients| clients.admin_group.is_some()) => {
            Some("spec.clients.adminGroup")
        }
        Body::Service(service)
            if service.clients.as_ref().is_some_and(|clients| clients.notifications.is_enabled()) =>
        {
            Some("spec.clients.notifications")
        }
        Body::Peer(peer) if peer.is_standby() => Some("spec.standby"),
        Body::Peer(peer) if peer.is_primary() => Some("spec.standsBy"),
        Body::Peer(peer) if peer.accepts_standby => Some("spec.acceptsStandby"),
        Body::Peer(peer) if peer.streams.compact => Some("spec.compactLink"),
        Body::Peer(peer) if peer.streams.pairing.as_ref().is_some_and(|pairing| !pairing.policy.is_unset()) => {
            Some("deletionPolicy, revoked or rebuildId in spec.auth.pairing")
        }
        Body::Peer(peer) if peer.remote_owners => Some("spec.remoteOwners"),
        Body::Peer(peer) if peer.shares_public_rooms => Some("spec.sharesPublicRooms"),
        Body::Room { config, .. } if config.is_for_all_sites() => Some("spec.federation.allSites"),
        Body::Peer(peer) if peer.shares_people => Some("spec.sharesPeople"),
        _ => None,
    }
}

fn recent_peer_field(peer: &PeerConfig) -> Option<&'static str> {
    let has_suffix = matches!(&peer.vouch, Vouch::Domains(all) if all.iter().any(|domain| domain.starts_with('*')));
    let fields = [
        ("spec.auth.pairing", peer.streams.pairing.is_some()),
        ("spec.subscribe", peer.subscribe),
        ("spec.offersRooms", peer.offers_rooms),
        ("spec.sharesUserRooms", peer.shares_user_rooms),
        ("spec.presence", peer.presence_summary),
        ("spec.catchUp", peer.live_first),
        ("spec.files", !peer.files.is_unset()),
        ("spec.vouch.domains", has_suffix),
    ];
    fields.into_iter().find_map(|(field, is_set)| is_set.then_some(field))
}

/// A kind of Kubernetes object that a MucService owns and that the operator caches.
trait ChildKind:
    Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>
    + Clone
    + serde::de::DeserializeOwned
    + serde::Serialize
    + std::fmt::Debug
    + 'static
{
    fn store(stores: &Stores) -> &Cache<Self>;
}

macro_rules! impl_child_kind {
    ($($kind:ty: $store:ident),*) => {$(
        impl ChildKind for $kind {
            fn store(stores: &Stores) -> &Cache<Self> {
                &stores.$store
            }
        }
    )*};
}
impl_child_kind!(Service: child_services, Deployment: deployments, NetworkPolicy: policies, PodDisruptionBudget: budgets);

/// A result whose error includes the kind and name of the child object.
type ChildResult<T> = Result<T, (String, WriteError)>;

/// Applies the Kubernetes objects that a MucService owns (`children`), and deletes those that it no longer needs. If an
/// existing object has a child's name but another owner, stops and returns that object's kind and name.
async fn sync_children(ctx: &Context, item: &Item, children: &[Child]) -> ChildResult<Option<String>> {
    for child in children {
        let applied = match child.kind {
            "Secret" => certificates::ensure(ctx, item, child).await,
            "Service" => sync_child::<Service>(ctx, item, child).await,
            "PodDisruptionBudget" => sync_child::<PodDisruptionBudget>(ctx, item, child).await,
            "NetworkPolicy" => sync_child::<NetworkPolicy>(ctx, item, child).await,
            _ => sync_child::<Deployment>(ctx, item, child).await,
        };
        let name = format!("{} {}", child.kind, child.name);
        match applied {
            Ok(true) => {}
            Ok(false) => return Ok(Some(name)),
            Err(error) => return Err((name, error)),
        }
    }
    let name = &item.name.name;
    prune_child::<Deployment>(ctx, item, name, children).await?;
    for service in optional_service_names(name) {
        prune_child::<Service>(ctx, item, &service, children).await?;
    }
    prune_child::<NetworkPolicy>(ctx, item, name, children).await?;
    prune_child::<PodDisruptionBudget>(ctx, item, name, children).await?;
    Ok(None)
}

/// Whether `item` is the controlling owner of `child`.
pub fn is_owned_by<C: Resource>(child: &C, item: &Item) -> bool {
    child.owner_references().iter().any(|owner| owner.uid == item.uid && owner.controller == Some(true))
}

/// Applies one child unless it is up to date. Returns `false` if an object of that name has another owner.
async fn sync_child<C: ChildKind>(ctx: &Context, item: &Item, child: &Child) -> Result<bool, WriteError> {
    let namespace = &item.name.namespace;
    let cached = C::store(&ctx.stores).get(&ObjectRef::new(&child.name).within(namespace));
    let last_applied = ctx.objects.last_applied(item, child);
    if let (Some(existing), Some((body, version))) = (&cached, last_applied)
        && body == child.body
        && version == fingerprint(&**existing)
    {
        return Ok(true);
    }
    let is_deployment = child.kind == "Deployment";
    if is_deployment && cached.is_some() && ctx.awaits_rollout_turn(item) {
        ctx.requeue(item, ROLLOUT_POLL_INTERVAL);
        return Ok(true);
    }
    let mut body = child.body.clone();
    if let Some(existing) = ctx.writer.read::<C>(namespace, &child.name).await? {
        if !is_owned_by(&existing, item) {
            return Ok(false);
        }
        if is_deployment {
            preserve_replicas(&mut body, &json!(existing));
        }
    }
    let applied: C = ctx.writer.apply_child(namespace, &child.name, &body).await?;
    ctx.objects.record_applied(item, child, fingerprint(&applied));
    Ok(true)
}

/// Keeps the current replica count after `spec.replicas` is removed from the MucService.
///
/// Server-side apply deletes a field that its manager stops sending, and the Deployment would then default to one
/// replica. The operator therefore sends the current count until another manager (an autoscaler, `kubectl scale`) takes
/// over the field.
fn preserve_replicas(body: &mut Value, existing: &Value) {
    let managers = existing["metadata"]["managedFields"].as_array().cloned().unwrap_or_default();
    let manages_replicas =
        |entry: &Value| entry["manager"] == NAME && !entry["fieldsV1"]["f:spec"]["f:replicas"].is_null();
    if body["spec"]["replicas"].is_null() && managers.iter().any(manages_replicas) {
        body["spec"]["replicas"] = existing["spec"]["replicas"].clone();
        // The resource version makes the write fail with a conflict instead of overwriting a concurrent scaling.
        body["metadata"]["resourceVersion"] = existing["metadata"]["resourceVersion"].clone();
    }
}

/// Deletes the object `name` of kind `C`, unless `children` still lists it. An object with another owner is left alone.
async fn prune_child<C: ChildKind>(ctx: &Context, item: &Item, name: &str, children: &[Child]) -> ChildResult<()> {
    let kind = C::kind(&()).into_owned();
    let namespace = &item.name.namespace;
    if children.iter().any(|child| child.kind == kind && child.name == name) {
        return Ok(());
    }
    let found: Option<Arc<C>> = C::store(&ctx.stores).get(&ObjectRef::new(name).within(namespace));
    if found.is_some_and(|found| is_owned_by(&*found, item) && found.meta().deletion_timestamp.is_none()) {
        tracing::info!(kind, namespace, name, "deleting an object that the MucService no longer needs");
        ctx.writer.delete::<C>(namespace, name).await.map_err(|error| (format!("{kind} {name}"), error))?;
    }
    Ok(())
}

/// Returns a value that changes when the child is edited: its generation, or its resource version if the kind has no
/// generation.
fn fingerprint<C: Resource>(child: &C) -> Value {
    let meta = child.meta();
    match meta.generation {
        Some(generation) => generation.into(),
        None => meta.resource_version.clone().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The gated fields of a service, a peer and a room whose specs have these further entries.
    fn recent_fields(specs: [&str; 3]) -> Vec<&'static str> {
        recent_fields_with_clients("", specs)
    }

    fn recent_fields_with_clients(clients: &str, [service, peer, room]: [&str; 3]) -> Vec<&'static str> {
        let clients = format!("clients: {{domain: a.lit, publicUrl: 'https://a.lit', {clients}}}");
        let documents = [
            ("MucService", format!("domain: rooms.a.lit, homeDomains: [a.lit], {clients}, {service}")),
            ("FederationPeer", format!("domain: rooms.b.lit, vouch: {{any: true}}, {peer}")),
            ("FederatedRoom", format!("serviceRef: {{name: a}}, {room}")),
        ];
        let documents = documents.map(|(kind, spec)| {
            format!("---\napiVersion: warren.chat/v1alpha1\nkind: {kind}\nmetadata: {{name: a}}\nspec: {{{spec}}}\n")
        });
        let manifests = warren_crds::manifests::parse(&[("site.yaml".into(), documents.concat().into_bytes())]);
        manifests
            .into_objects()
            .unwrap()
            .iter()
            .filter_map(|object| recovery_field(object).or(recent_field(object)))
            .collect()
    }

    #[test]
    fn only_settings_that_an_earlier_release_would_ignore_are_gated() {
        assert!(recent_fields(["files: {enabled: false}", "profile: HF, catchUp: InOrder", "config: {}"]).is_empty());
        assert_eq!(
            recent_fields(["files: {enabled: true}", "catchUp: LiveFirst", "config: {urgent: {}}"]),
            ["spec.files", "spec.catchUp", "spec.config.urgent"]
        );
        assert_eq!(recent_fields(["", "files: {autoFetchBytes: 0}", ""]), ["spec.files"]);
        assert_eq!(recent_fields(["recovery: {id: one}", "", ""]), ["spec.recovery"]);
        assert_eq!(
            recent_fields_with_clients("notifications: {webPush: true}", [""; 3]),
            ["spec.clients.notifications"]
        );
    }

    fn deployment(manager: &str) -> Value {
        json!({"metadata": {"resourceVersion": "7", "managedFields": [
            {"manager": manager, "fieldsV1": {"f:spec": {"f:replicas": {}, "f:template": {}}}},
            {"manager": NAME, "fieldsV1": {"f:spec": {"f:template": {}}}},
        ]}, "spec": {"replicas": 3}})
    }

    #[test]
    fn omitting_replicas_preserves_the_current_count() {
        let mut body = json!({"metadata": {}, "spec": {}});
        preserve_replicas(&mut body, &deployment(NAME));
        assert_eq!(body, json!({"metadata": {"resourceVersion": "7"}, "spec": {"replicas": 3}}));
        let mut body = json!({"metadata": {}, "spec": {}});
        preserve_replicas(&mut body, &deployment("kube-controller-manager"));
        assert_eq!(body, json!({"metadata": {}, "spec": {}}), "an autoscaler manages the field");
        let mut body = json!({"metadata": {}, "spec": {"replicas": 2}});
        preserve_replicas(&mut body, &deployment(NAME));
        assert_eq!(body["spec"]["replicas"], 2);
    }
}
