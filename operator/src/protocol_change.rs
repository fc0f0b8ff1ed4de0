//! Stops all old pods of a service once a new pod has reported another protocol number.
//!
//! The new pod cannot become ready while they serve its store, so a rolling update would never end. For as long as it
//! waits, the Deployment has the strategy `Recreate`. Kubernetes then scales the old ReplicaSets to zero, and keeps the
//! new pod. An image that does not start reports nothing, and therefore stops nothing.

use std::net::SocketAddr;
use std::sync::Arc;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use serde_json::json;

use crate::build::Item;
use crate::engine::Context;
use crate::pods::readiness;
use crate::workload::Child;

/// Returns the Deployment to apply instead of `deployment`, while a new pod waits for the old ones.
pub async fn pending(ctx: &Context, item: &Item, deployment: &Child) -> Option<Child> {
    if !readiness::awaits_other_protocol(unready_new_pod(ctx, item, deployment)?).await {
        return None;
    }
    let mut deployment = deployment.clone();
    deployment.body["spec"]["strategy"] = json!({"type": "Recreate"});
    Some(deployment)
}

/// Returns the admin address of a running but unready pod that has the template of `deployment`. A pod of any other
/// template proves nothing about the pods that would replace the old ones.
fn unready_new_pod(ctx: &Context, item: &Item, deployment: &Child) -> Option<SocketAddr> {
    let (applied, generation) = ctx.objects.last_applied(item, deployment)?;
    let cached = ctx.stores.deployments.get(&ObjectRef::new(&deployment.name).within(&item.name.namespace))?;
    if applied["spec"]["template"] != deployment.body["spec"]["template"]
        || !has_updated_pod(&cached, generation.as_i64()?)
    {
        return None;
    }
    let pods = ctx.stores.pods_of(&item.name);
    let revision = |pod: &Pod| pod.labels().get("pod-template-hash").cloned();
    let newest = revision(pods.iter().max_by_key(|pod| pod.creation_timestamp())?);
    readiness::newest_unready(pods.iter().map(Arc::as_ref).filter(|pod| revision(pod) == newest))
}

fn has_updated_pod(deployment: &Deployment, applied_generation: i64) -> bool {
    deployment.status.as_ref().is_some_and(|status| {
        status.observed_generation >= Some(applied_generation) && status.updated_replicas > Some(0)
    })
}
