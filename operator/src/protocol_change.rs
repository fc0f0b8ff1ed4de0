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

use crate::build::Item;
use crate::engine::Context;
use crate::pods::readiness;
use crate::workload::{Workload, recreate};

/// Returns the Deployment to apply instead of `wanted`, while a new pod waits for the old ones.
pub async fn pending(ctx: &Context, item: &Item, wanted: &Workload) -> Option<Workload> {
    if !readiness::awaits_other_protocol(unready_new_pod(ctx, item, wanted)?).await {
        return None;
    }
    let mut interim = wanted.clone();
    interim.deployment.spec.as_mut()?.strategy = Some(recreate());
    Some(interim)
}

/// Returns the admin address of a running but unready pod that has the template of `wanted`. A pod of any other
/// template proves nothing about the pods that would replace the old ones.
fn unready_new_pod(ctx: &Context, item: &Item, wanted: &Workload) -> Option<SocketAddr> {
    let (applied, generation) = ctx.objects.last_applied(item, &wanted.deployment)?;
    let cached = ctx.stores.deployment_of(&item.name)?;
    if applied["spec"]["template"] != wanted.body()["spec"]["template"]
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
