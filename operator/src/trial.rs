//! Tries a new image before it replaces the only pod of a service on SQLite.
//!
//! Two pods cannot share that store, so the old one stops before the new one starts. To keep a mistyped image from
//! stopping it, the Deployment first gets a rolling update to a pod without the volume, which only prints its version.
//! That pod never becomes ready, so the old one stays.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::build::Item;
use crate::engine::Context;
use crate::workload::{DATA_VOLUME, Workload, image_of, recreate, rolling_update};

/// Marks a trial pod. The value is the image, which an admission controller may rewrite in the pod's spec.
const ANNOTATION: &str = "warren.chat/trial";

/// Returns the Deployment to apply instead of `wanted`, while its image has not been seen to run.
pub fn pending(ctx: &Context, item: &Item, wanted: &Workload) -> Option<Workload> {
    let mut trial = wanted.clone();
    let spec = trial.deployment.spec.as_mut().filter(|spec| spec.strategy == Some(recreate()))?;
    let cached = ctx.stores.deployment_of(&item.name)?;
    let has_pods = cached.status.as_ref()?.replicas > Some(0) && spec.replicas != Some(0);
    // The cache can lag behind the operator's own write.
    let applied = ctx.objects.last_applied(item, &wanted.deployment);
    let applied: Option<Deployment> = applied.and_then(|(body, _)| serde_json::from_value(body).ok());
    let running = applied.as_ref().unwrap_or(&*cached);
    let image = image_of(&wanted.deployment)?;
    let is_rolled_out = image_of(running) == Some(image) && !is_trial(running);
    if !has_pods || is_rolled_out || ctx.stores.pods_of(&item.name).iter().any(|pod| has_run(pod, image)) {
        return None;
    }
    spec.strategy = Some(rolling_update());
    spec.template.metadata.as_mut()?.annotations.as_mut()?.insert(ANNOTATION.to_owned(), image.to_owned());
    let pod = spec.template.spec.as_mut()?;
    pod.volumes.as_mut()?.retain(|volume| volume.name != DATA_VOLUME);
    let container = pod.containers.first_mut()?;
    container.args = Some(vec!["--version".to_owned()]);
    container.volume_mounts.as_mut()?.retain(|mount| mount.name != DATA_VOLUME);
    Some(trial)
}

fn is_trial(deployment: &Deployment) -> bool {
    let annotations = deployment.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref()?.annotations.as_ref());
    annotations.is_some_and(|annotations| annotations.contains_key(ANNOTATION))
}

/// Whether `pod` is a trial of `image` that has succeeded.
fn has_run(pod: &Pod, image: &str) -> bool {
    let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let states = containers.filter(|container| container.name == "muc-node").flat_map(|it| [&it.state, &it.last_state]);
    let mut exits = states.filter_map(|state| state.as_ref()?.terminated.as_ref());
    pod.annotations().get(ANNOTATION).is_some_and(|tried| image == tried) && exits.any(|exit| exit.exit_code == 0)
}
