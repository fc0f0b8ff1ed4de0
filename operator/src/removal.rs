//! Removes deleted resources from the pods.
//!
//! Re-created resources have new uids, so all objects in a restored database appear to be deleted. Their removal must not
//! destroy the rooms that have `deletionPolicy: Destroy`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use warren_control::{ApplyOutcome, RoomDeletion};
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::{Generation, Object, ObjectKind, ObjectName};

use crate::api::WriteError;
use crate::apply::service_name;
use crate::build::{Item, ServiceKey};
use crate::engine::Context;

/// Removes a deleted object from all pods that have it. Returns `false` if the removal must be retried.
pub async fn remove(ctx: &Context, name: &ObjectName) -> bool {
    let mut done = true;
    for (service, uid) in ctx.pods.holders(name) {
        match is_deleted(ctx, name, &uid).await {
            Ok(true) => {}
            Ok(false) => continue,
            Err(error) => {
                tracing::info!(%name, uid, %error, "cannot confirm that an object was deleted; the pods keep it");
                // Retrying cannot help in a namespace that the operator is not permitted to read.
                done &= error.is_forbidden();
                continue;
            }
        }
        if !remove_deleted(ctx, &service, name, &uid, None).await {
            done = false;
        } else if *name == service_name(&service) {
            ctx.pods.disconnect(&service);
        }
    }
    done
}

/// Removes an object whose deletion is confirmed from the pods of `service`. Returns `false` if that must be retried.
///
/// If possible, `successor` replaces it in one step. Other sites would otherwise lose the room or the link in between,
/// and never get the messages of that time.
pub async fn remove_deleted(
    ctx: &Context,
    service: &ServiceKey,
    name: &ObjectName,
    uid: &str,
    successor: Option<&Object>,
) -> bool {
    let is_restored = lacks_current_service(ctx, service);
    // A restored database is recognisable only until its MucService is replaced, so the rooms go first.
    if is_restored && name.kind == ObjectKind::MucService && !remove_orphaned_rooms(ctx, service).await {
        return false;
    }
    let is_leftover = (is_restored || ctx.item(name).is_some()) && !ctx.pods.has_witnessed(service, name, uid);
    if is_leftover && let Some(successor) = successor {
        ctx.metrics.record_call("apply");
        match ctx.pods.replace(service, Some(uid), successor).await {
            Some(Ok(ApplyOutcome::Done(_))) => {
                tracing::info!(%name, uid, "a re-created object has replaced its predecessor in the pods");
                return true;
            }
            Some(Ok(ApplyOutcome::Refused(_))) => {}
            Some(Err(failed)) => {
                ctx.metrics.record_failure("apply");
                tracing::info!(object = %name, %failed, "cannot apply an object to the pods");
                return false;
            }
            None => return false,
        }
    }
    let deletion = if is_leftover { RoomDeletion::Retain } else { RoomDeletion::AsDeclared };
    tracing::info!(%name, uid, ?deletion, "removing an object that is no longer declared from the pods");
    send(ctx, service, name, uid, deletion).await
}

/// Asks the pods of `service` to remove an object. Returns `false` if that must be retried.
pub async fn send(ctx: &Context, service: &ServiceKey, name: &ObjectName, uid: &str, deletion: RoomDeletion) -> bool {
    ctx.metrics.record_call("remove");
    // If no pod is reachable, the result is `None` and counts as done. The main loop queues the object again after the
    // operator reconnects to a pod.
    if let Some(Err(failed)) = ctx.pods.remove(service, name, uid, deletion).await {
        ctx.metrics.record_failure("remove");
        tracing::info!(object = %name, %failed, "cannot remove an object from the pods");
        return false;
    }
    true
}

/// Whether the pods have an earlier object of this name that may come from a restored database.
pub fn has_leftover(ctx: &Context, item: &Item) -> bool {
    let holders = ctx.pods.holders(&item.name);
    holders.iter().any(|(service, uid)| *uid != item.uid && !ctx.pods.has_witnessed(service, &item.name, uid))
}

/// Whether the MucService exists, but its pods have stored no version of it.
fn lacks_current_service(ctx: &Context, service: &ServiceKey) -> bool {
    let name = service_name(service);
    ctx.item(&name).is_some_and(|item| ctx.pods.lacks(service, &name, &item.uid, Generation(0)))
}

/// Removes the deleted rooms that have no successor of the same name. Returns `false` if that must be retried.
async fn remove_orphaned_rooms(ctx: &Context, service: &ServiceKey) -> bool {
    for (name, _) in ctx.pods.reported(service) {
        let is_orphan = name.kind == ObjectKind::FederatedRoom && ctx.item(&name).is_none();
        if is_orphan && !(Box::pin(remove(ctx, &name)).await && ctx.pods.reachable(service)) {
            return false;
        }
    }
    true
}

/// Whether the object with this name and uid has been deleted from Kubernetes.
///
/// The object's absence from the cached state (`ctx.plan()`) does not prove this, because a watch may lag or cover only
/// some namespaces. The function therefore asks the API server. A wrong answer would be costly, because removing a room
/// from the pods can destroy its archive.
pub async fn is_deleted(ctx: &Context, name: &ObjectName, uid: &str) -> Result<bool, WriteError> {
    if ctx.plan().has_uid(uid) {
        return Ok(false);
    }
    let (writer, namespace) = (&ctx.writer, &name.namespace);
    let found = match name.kind {
        ObjectKind::MucService => writer.metadata::<MucService>(namespace, &name.name).await,
        ObjectKind::FederationPeer => writer.metadata::<FederationPeer>(namespace, &name.name).await,
        ObjectKind::FederatedRoom => writer.metadata::<FederatedRoom>(namespace, &name.name).await,
    };
    Ok(!is_declared(found?.as_ref(), uid))
}

/// Whether `found` is the object with this uid and is not being deleted.
pub fn is_declared(found: Option<&ObjectMeta>, uid: &str) -> bool {
    found.is_some_and(|meta| meta.uid.as_deref() == Some(uid) && meta.deletion_timestamp.is_none())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn deleted_or_recreated_object_is_not_declared() {
        let meta = |text: Value| serde_json::from_value::<ObjectMeta>(text).unwrap();
        assert!(is_declared(Some(&meta(json!({"uid": "u"}))), "u"));
        assert!(!is_declared(None, "u"));
        assert!(!is_declared(Some(&meta(json!({"uid": "v"}))), "u"), "a different object with the same name");
        let held = json!({"uid": "u", "deletionTimestamp": "2026-01-01T00:00:00Z"});
        assert!(!is_declared(Some(&meta(held)), "u"), "deleted, but held by a finalizer");
    }
}
