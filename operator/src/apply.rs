//! Step 4 of reconciliation: applies the Kubernetes objects that each MucService owns (its children), and sends the
//! configuration of services, peers and rooms to the pods.

use warren_control::{ApplyOutcome, Refusal};
use warren_model::{Generation, Object, ObjectKind, ObjectName};

use crate::api::WriteError;
use crate::build::{Details, Item, ServiceKey, Verdict};
use crate::children::{about, is_owned_by, sync_children};
use crate::engine::Context;
use crate::error::Wait;
use crate::{certificates, removal};

/// How many deleted objects can conflict with a new one: one with its name, and another with its address.
const MAX_HOLDERS: usize = 2;

/// The result of applying an object, which determines its `Programmed` condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Programmed {
    /// One of the service's pods has stored the object durably, and the other pods are notified.
    Yes,
    /// No pod is reachable.
    NoNodes,
    /// The object is not applied yet.
    Pending(Wait),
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
        ctx.objects.set_stuck(&item.name, applied.is_err());
        if let Err(failure) = applied {
            return failed(failure);
        }
    }
    // An object that the pods have stays ready while an edit of its service or peer is held back.
    let is_current = item.services.iter().all(|service| ctx.pods.view(service, object).current);
    if !is_current && let Some(missing) = pending_dependency(ctx, item) {
        return Ok(Programmed::Pending(Wait::Dependency(missing)));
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
    let has_deployment = ctx.stores.deployment_of(&item.name).is_some_and(|deployment| is_owned_by(&*deployment, item));
    let Some(secret) = children.certificate.as_ref().filter(|_| has_deployment) else { return Ok(Programmed::Skipped) };
    match about(secret, certificates::ensure(ctx, item, secret).await) {
        Ok(()) | Err((_, WriteError::Foreign)) => Ok(Programmed::Skipped),
        Err(failure) => failed(failure),
    }
}

fn failed((child, error): (String, WriteError)) -> Result<Programmed, WriteError> {
    match error {
        WriteError::NotLeader => Err(error),
        WriteError::Foreign => Ok(Programmed::Foreign(child)),
        error => Ok(Programmed::Failed(format!("{child}: {}", error.user_message()))),
    }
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

/// Sends an object to the pods of a service, unless they have its current version.
pub(crate) async fn program(ctx: &Context, service: &ServiceKey, object: &Object) -> Programmed {
    if ctx.pods.view(service, object).current {
        ctx.pods.witness(service, object);
        return Programmed::Yes;
    }
    for _ in 0..=MAX_HOLDERS {
        let Some(answer) = ctx.pods.apply(service, object).await else { return Programmed::NoNodes };
        ctx.metrics.record_call("apply");
        let refusal = match answer {
            Ok(ApplyOutcome::Done(_)) => return Programmed::Yes,
            Ok(ApplyOutcome::Refused(refusal)) => refusal,
            Err(failed) => {
                ctx.metrics.record_failure("apply");
                tracing::info!(object = %object.name, %failed, "cannot apply an object to the pods");
                return Programmed::Pending(Wait::Acknowledgement);
            }
        };
        match &refusal.holder {
            // The pods have a deleted object with the same name or address.
            Some((name, uid)) if removal::is_deleted(ctx, name, uid).await.unwrap_or_default() => {
                let successor = (*name == object.name).then_some(object);
                if !removal::remove_deleted(ctx, service, name, uid, successor).await {
                    break;
                }
            }
            _ => return Programmed::Rejected(refusal),
        }
    }
    Programmed::Pending(Wait::Removal)
}
