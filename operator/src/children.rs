//! Applies, adopts and deletes the Kubernetes objects that a MucService owns: its children.

use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};
use warren_crds::MucService;

use crate::api::{Namespaced, WriteError};
use crate::build::Item;
use crate::engine::Context;
use crate::removal::is_declared;
use crate::stores::{Cache, Stores};
use crate::workload::{Children, Workload, optional_service_names};
use crate::{NAME, certificates, protocol_change, trial};

/// How often a MucService checks whether it is its turn to upgrade its pods to a new Warren release. Services upgrade
/// one at a time.
const ROLLOUT_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A kind of Kubernetes object that a MucService owns and that the operator caches.
trait ChildKind: Namespaced + serde::Serialize {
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
pub type ChildResult = Result<(), (String, WriteError)>;

/// Adds the kind and name of `child` to an error.
pub fn about<C: Resource<DynamicType = ()>>(child: &C, result: Result<(), WriteError>) -> ChildResult {
    result.map_err(|error| (format!("{} {}", C::kind(&()), child.name_any()), error))
}

/// Applies the Kubernetes objects that a MucService owns, and deletes those that it no longer needs. Stops at the first
/// error.
pub async fn sync_children(ctx: &Context, item: &Item, children: &Children) -> ChildResult {
    let Children { certificate, services, workload, policy, budget } = children;
    if let Some(secret) = certificate {
        about(secret, certificates::ensure(ctx, item, secret).await)?;
    }
    sync_all(ctx, item, services).await?;
    if let Some(workload) = workload {
        about(&workload.deployment, sync_workload(ctx, item, workload).await)?;
    }
    sync_all(ctx, item, policy.as_slice()).await?;
    sync_all(ctx, item, budget.as_slice()).await?;

    let name = &item.name.name;
    prune(ctx, item, name, workload.as_ref().map(|workload| &workload.deployment)).await?;
    for name in optional_service_names(name) {
        let wanted = services.iter().find(|service| service.name_any() == name);
        prune(ctx, item, &name, wanted).await?;
    }
    prune(ctx, item, name, policy.as_ref()).await?;
    prune(ctx, item, name, budget.as_ref()).await
}

/// Whether `item` is the controlling owner of `child`.
pub fn is_owned_by<C: Resource>(child: &C, item: &Item) -> bool {
    child.owner_references().iter().any(|owner| owner.uid == item.uid && owner.controller == Some(true))
}

/// Whether the MucService `item` may become the owner of `child`.
pub async fn may_adopt<C: Resource>(ctx: &Context, child: &C, item: &Item) -> Result<bool, WriteError> {
    if !is_orphan_of(child, &item.name.name) {
        return Ok(false);
    }
    // The plan may not show yet that this MucService is being deleted. If it took back its orphans, the garbage
    // collector would delete them.
    let service = ctx.writer.metadata::<MucService>(&item.name.namespace, &item.name.name).await?;
    Ok(is_declared(service.as_ref(), &item.uid))
}

/// Whether the operator has created `child` for a MucService named `service`, and nothing owns it now.
fn is_orphan_of<C: Resource>(child: &C, service: &str) -> bool {
    let has_label = |key: &str, value: &str| child.labels().get(key).is_some_and(|found| found == value);
    child.owner_references().is_empty()
        && has_label("app.kubernetes.io/managed-by", NAME)
        && has_label("app.kubernetes.io/instance", service)
}

async fn sync_all<C: ChildKind>(ctx: &Context, item: &Item, children: &[C]) -> ChildResult {
    for child in children {
        about(child, sync_child(ctx, item, child, json!(child)).await)?;
    }
    Ok(())
}

async fn sync_workload(ctx: &Context, item: &Item, workload: &Workload) -> Result<(), WriteError> {
    if ctx.holds_back(item, &workload.deployment) || ctx.awaits_rollout_turn(item) {
        ctx.requeue(item, ROLLOUT_POLL_INTERVAL);
        return Ok(());
    }
    let interim = match trial::pending(ctx, item, workload) {
        None => protocol_change::pending(ctx, item, workload).await,
        trial => trial,
    };
    sync_child(ctx, item, &workload.deployment, interim.as_ref().unwrap_or(workload).body()).await
}

/// Applies `wanted`, the body of `child`, unless the object is up to date.
async fn sync_child<C: ChildKind>(ctx: &Context, item: &Item, child: &C, wanted: Value) -> Result<(), WriteError> {
    let namespace = &item.name.namespace;
    let name = child.name_any();
    if let Some(cached) = C::store(&ctx.stores).get(&ObjectRef::new(&name).within(namespace))
        && let Some((body, version)) = ctx.objects.last_applied(item, child)
        && body == wanted
        && version == fingerprint(&*cached)
    {
        return Ok(());
    }
    let mut body = wanted.clone();
    if let Some(existing) = ctx.writer.read::<C>(namespace, &name).await? {
        if !is_owned_by(&existing, item) {
            if !may_adopt(ctx, &existing, item).await? {
                return Err(WriteError::Foreign);
            }
            // The write must fail if the object has gained an owner since it was read.
            body["metadata"]["resourceVersion"] = json!(existing.resource_version());
        }
        preserve_replicas(&mut body, &json!(existing));
    }
    let applied: C = ctx.writer.apply_child(namespace, &name, &body).await?;
    ctx.objects.record_applied(item, child, (wanted, fingerprint(&applied)));
    Ok(())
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

/// Deletes the object `name`, unless it is `wanted` or has another owner.
async fn prune<C: ChildKind>(ctx: &Context, item: &Item, name: &str, wanted: Option<&C>) -> ChildResult {
    let namespace = &item.name.namespace;
    let Some(found) = C::store(&ctx.stores).get(&ObjectRef::new(name).within(namespace)) else { return Ok(()) };
    if wanted.is_some() || !is_owned_by(&*found, item) || found.meta().deletion_timestamp.is_some() {
        return Ok(());
    }
    tracing::info!(kind = %C::kind(&()), namespace, name, "deleting an object that the MucService no longer needs");
    about(&*found, ctx.writer.delete::<C>(namespace, name).await)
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

    #[test]
    fn only_an_ownerless_object_with_the_labels_of_the_service_is_its_orphan() {
        let is_orphan = |manager: &str, instance: &str, owners: Value| {
            let labels = json!({"app.kubernetes.io/managed-by": manager, "app.kubernetes.io/instance": instance});
            let child = json!({"metadata": {"labels": labels, "ownerReferences": owners}});
            is_orphan_of(&serde_json::from_value::<Service>(child).unwrap(), "chat")
        };
        assert!(is_orphan(NAME, "chat", json!([])));
        assert!(!is_orphan("Helm", "chat", json!([])));
        assert!(!is_orphan(NAME, "chat-web", json!([])));
        assert!(!is_orphan(NAME, "chat", json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "a", "uid": "u"}])));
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
