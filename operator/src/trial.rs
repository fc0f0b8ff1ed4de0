//! Tries a new image before it replaces the only pod of a service on SQLite.
//!
//! Two pods cannot share that store, so the old one stops before the new one starts. To keep a mistyped image from
//! stopping it, the Deployment first gets a rolling update to a pod without the volume, which only prints its version.
//! That pod never becomes ready, so the old one stays.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use serde_json::{Value, json};

use crate::build::Item;
use crate::engine::Context;
use crate::workload::{Child, DATA_VOLUME, rolling_update};

/// Marks a trial pod. The value is the image, which an admission controller may rewrite in the pod's spec.
const ANNOTATION: &str = "warren.chat/trial";

/// Returns the Deployment to apply instead of `deployment`, while its image has not been seen to run.
pub fn pending(ctx: &Context, item: &Item, deployment: &Child) -> Option<Child> {
    if deployment.body["spec"]["strategy"]["type"] != "Recreate" {
        return None;
    }
    let cached = ctx.stores.deployments.get(&ObjectRef::new(&deployment.name).within(&item.name.namespace))?;
    let has_pods = cached.status.as_ref()?.replicas > Some(0) && deployment.body["spec"]["replicas"] != 0;
    // The cache can lag behind the operator's own write.
    let applied = ctx.objects.last_applied(item, deployment).map_or_else(|| json!(*cached), |(body, _)| body);
    let image = image_of(&deployment.body);
    let is_rolled_out =
        image_of(&applied) == image && applied["spec"]["template"]["metadata"]["annotations"][ANNOTATION].is_null();
    if !has_pods || is_rolled_out || ctx.stores.pods_of(&item.name).iter().any(|pod| has_run(pod, image)) {
        return None;
    }
    let mut trial = deployment.clone();
    trial.body["spec"]["strategy"] = rolling_update();
    let template = &mut trial.body["spec"]["template"];
    template["metadata"]["annotations"][ANNOTATION] = image.clone();
    template["spec"]["containers"][0]["args"] = json!(["--version"]);
    for list in ["/spec/volumes", "/spec/containers/0/volumeMounts"] {
        if let Some(entries) = template.pointer_mut(list).and_then(Value::as_array_mut) {
            entries.retain(|entry| entry["name"] != DATA_VOLUME);
        }
    }
    Some(trial)
}

fn image_of(deployment: &Value) -> &Value {
    &deployment["spec"]["template"]["spec"]["containers"][0]["image"]
}

/// Whether `pod` is a trial of `image` that has succeeded.
fn has_run(pod: &Pod, image: &Value) -> bool {
    let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let states = containers.filter(|container| container.name == "muc-node").flat_map(|it| [&it.state, &it.last_state]);
    let mut exits = states.filter_map(|state| state.as_ref()?.terminated.as_ref());
    pod.annotations().get(ANNOTATION).is_some_and(|tried| image == tried) && exits.any(|exit| exit.exit_code == 0)
}
