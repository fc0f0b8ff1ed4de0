//! Fourth step: the children of services, and the calls of the pods.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};
use warren_control::{Answer, Refusal};
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::{Object, ObjectKind, ObjectName};

use crate::NAME;
use crate::api::WriteError;
use crate::build::{Details, Item, ServiceKey, Verdict};
use crate::certificates;
use crate::engine::Context;
use crate::stores::{Kept, Stores};
use crate::workload::{Child, public_name};

/// Whoever waits for the rollouts of others looks again after so long.
const TURN: Duration = Duration::from_secs(5);

/// What has become of an object in the pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Programmed {
    /// They have it: the one that decides has made it durable, and the others are told.
    Yes,
    /// Nobody can be asked.
    NoNodes,
    /// It is on its way; why, for people.
    Pending(String),
    /// They have refused it.
    Rejected(Refusal),
    /// It is not to be told.
    Not,
    /// An object of the wanted name belongs to somebody else.
    Foreign(String),
    /// The API server has refused something that is needed: its words.
    Failed(String),
}

/// Does what the plan says of an accepted object.
///
/// # Errors
/// [`WriteError::NotLeader`]; what else goes wrong is [`Programmed::Failed`].
pub async fn apply(ctx: &Context, item: &Item) -> Result<Programmed, WriteError> {
    let object = match &item.verdict {
        Verdict::Accepted(object) if !item.paused => object,
        _ => return keep_certificate(ctx, item).await,
    };
    if let Details::Service { children, .. } = &item.details {
        let made = make_all(ctx, item, children).await;
        ctx.note_stuck(item, !matches!(made, Ok(None)));
        match made {
            Ok(None) => {}
            Ok(Some(foreign)) => return Ok(Programmed::Foreign(foreign)),
            Err((_, WriteError::NotLeader)) => return Err(WriteError::NotLeader),
            Err((child, error)) => return Ok(Programmed::Failed(format!("{child}: {}", error.words()))),
        }
    }
    if let Some(missing) = awaited(ctx, item) {
        return Ok(Programmed::Pending(format!("the pods are told of {missing} first")));
    }
    for service in &item.services {
        match program(ctx, service, object).await {
            Programmed::Yes => {}
            other => return Ok(other),
        }
    }
    Ok(if item.services.is_empty() { Programmed::NoNodes } else { Programmed::Yes })
}

/// Pods that run need their certificate whatever becomes of their service's declaration.
async fn keep_certificate(ctx: &Context, item: &Item) -> Result<Programmed, WriteError> {
    let Details::Service { children, .. } = &item.details else { return Ok(Programmed::Not) };
    let key = ObjectRef::new(&item.name.name).within(&item.name.namespace);
    let runs = ctx.stores.deployments.get(&key).is_some_and(|deployment| is_ours(&*deployment, item));
    if let Some(child) = children.iter().find(|child| runs && child.kind == "Secret") {
        match certificates::ensure(ctx, item, child).await {
            Err(WriteError::NotLeader) => return Err(WriteError::NotLeader),
            Err(error) => return Ok(Programmed::Failed(format!("Secret {}: {}", child.name, error.words()))),
            Ok(_) => {}
        }
    }
    Ok(Programmed::Not)
}

/// What a room needs before it: its service, and the peers that it names.
fn awaited(ctx: &Context, item: &Item) -> Option<ObjectName> {
    let Details::Room { peers, .. } = &item.details else {
        // A pod knows nothing before its service.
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

/// The object of a service.
pub fn service_name((namespace, name): &ServiceKey) -> ObjectName {
    ObjectName { kind: ObjectKind::MucService, namespace: namespace.clone(), name: name.clone() }
}

fn not_current(ctx: &Context, service: &ServiceKey, name: &ObjectName) -> Option<ObjectName> {
    let item = ctx.item(name)?;
    let Verdict::Accepted(object) = &item.verdict else { return None };
    let view = ctx.pods.view(service, object);
    (view.nodes && !view.current).then(|| name.clone())
}

/// Has the pods of a service take an object, unless they have.
async fn program(ctx: &Context, service: &ServiceKey, object: &Object) -> Programmed {
    let view = ctx.pods.view(service, object);
    if view.current {
        return Programmed::Yes;
    }
    let Some(answer) = ctx.pods.apply(service, object).await else { return Programmed::NoNodes };
    ctx.metrics.called("apply");
    match answer {
        Ok(Answer::Done(_)) => Programmed::Yes,
        Ok(Answer::Refused(refusal)) => match &refusal.holder {
            // Left over from an object that is gone: its name and address are free for this one.
            Some((name, uid)) if is_gone(ctx, name, uid).await.unwrap_or_default() => {
                tracing::info!(%name, uid, "an object that is not declared any more is removed");
                ctx.metrics.called("remove");
                drop(ctx.pods.remove(service, name, uid).await);
                Programmed::Pending("an earlier object of that name or address is removed first".to_owned())
            }
            _ => Programmed::Rejected(refusal),
        },
        Err(failed) => {
            ctx.metrics.failed("apply");
            tracing::info!(object = %object.name, %failed, "the pods have not taken an object");
            Programmed::Pending("the pods were asked and have not acknowledged; they are asked again".to_owned())
        }
    }
}

/// Whether nobody declares an object any more. That the plan lacks it does not say so: a watch may be late, or look at some
/// namespaces only. A room may go with its history, so the API server itself is asked.
async fn is_gone(ctx: &Context, name: &ObjectName, uid: &str) -> Result<bool, WriteError> {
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

/// Whether what the API server has of a name is the object of that uid, and nobody has deleted it.
fn is_declared(found: Option<&ObjectMeta>, uid: &str) -> bool {
    found.is_some_and(|meta| meta.uid.as_deref() == Some(uid) && meta.deletion_timestamp.is_none())
}

/// Takes what nobody declares any more out of the pods that have it. `false`: it is to be tried again.
pub async fn remove(ctx: &Context, name: &ObjectName) -> bool {
    let mut done = true;
    for (service, uid) in ctx.pods.holders(name) {
        match is_gone(ctx, name, &uid).await {
            Ok(true) => {}
            Ok(false) => continue,
            Err(error) => {
                tracing::info!(%name, uid, %error, "nobody knows whether an object is declared still: the pods keep it");
                // In namespaces that are not ours this stays so.
                done &= error.is_forbidden();
                continue;
            }
        }
        tracing::info!(%name, uid, "the pods have an object that is not declared any more: it is removed");
        ctx.metrics.called("remove");
        // If nobody can be asked, it is found when somebody can.
        if let Some(Err(failed)) = ctx.pods.remove(&service, name, &uid).await {
            ctx.metrics.failed("remove");
            tracing::info!(object = %name, %failed, "the pods have not let go of an object");
            done = false;
        } else if name.kind == ObjectKind::MucService {
            ctx.pods.leave(&service);
        }
    }
    done
}

/// A kind of children.
trait Made:
    Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>
    + Clone
    + serde::de::DeserializeOwned
    + serde::Serialize
    + std::fmt::Debug
    + 'static
{
    fn store(stores: &Stores) -> &Kept<Self>;
}

macro_rules! made {
    ($($kind:ty: $store:ident),*) => {$(
        impl Made for $kind {
            fn store(stores: &Stores) -> &Kept<Self> {
                &stores.$store
            }
        }
    )*};
}
made!(Service: children, Deployment: deployments, NetworkPolicy: policies, PodDisruptionBudget: budgets);

type Named<T> = Result<T, (String, WriteError)>;

/// Makes the children what they should be, and deletes those that are not wanted any more. `Some`: this one belongs to
/// somebody else.
async fn make_all(ctx: &Context, item: &Item, children: &[Child]) -> Named<Option<String>> {
    for child in children {
        let made = match child.kind {
            "Secret" => certificates::ensure(ctx, item, child).await,
            "Service" => make::<Service>(ctx, item, child).await,
            "PodDisruptionBudget" => make::<PodDisruptionBudget>(ctx, item, child).await,
            "NetworkPolicy" => make::<NetworkPolicy>(ctx, item, child).await,
            _ => make::<Deployment>(ctx, item, child).await,
        };
        let name = format!("{} {}", child.kind, child.name);
        match made {
            Ok(true) => {}
            Ok(false) => return Ok(Some(name)),
            Err(error) => return Err((name, error)),
        }
    }
    unmake::<Deployment>(ctx, item, children).await?;
    unmake::<Service>(ctx, item, children).await?;
    unmake::<NetworkPolicy>(ctx, item, children).await?;
    unmake::<PodDisruptionBudget>(ctx, item, children).await?;
    Ok(None)
}

/// Whether an object is a child of this one.
pub fn is_ours<C: Resource>(child: &C, item: &Item) -> bool {
    child.owner_references().iter().any(|owner| owner.uid == item.uid && owner.controller == Some(true))
}

/// `false`: it is somebody else's.
async fn make<C: Made>(ctx: &Context, item: &Item, child: &Child) -> Result<bool, WriteError> {
    let namespace = &item.name.namespace;
    let cached = C::store(&ctx.stores).get(&ObjectRef::new(&child.name).within(namespace));
    let made = ctx.made(item, child);
    if let (Some(known), Some((body, version))) = (&cached, made)
        && body == child.body
        && version == fingerprint(&**known)
    {
        return Ok(true);
    }
    let is_deployment = child.kind == "Deployment";
    if is_deployment && cached.is_some() && ctx.waits_its_turn(item) {
        ctx.look_again(item, TURN);
        return Ok(true);
    }
    let mut body = child.body.clone();
    if let Some(known) = ctx.writer.read::<C>(namespace, &child.name).await? {
        if !is_ours(&known, item) {
            return Ok(false);
        }
        if is_deployment {
            keep_replicas(&mut body, &json!(known));
        }
    }
    let applied: C = ctx.writer.child(namespace, &child.name, &body).await?;
    ctx.make_note(item, child, child.body.clone(), fingerprint(&applied));
    Ok(true)
}

/// A field that server-side apply leaves out after having set it is deleted, and the API server's default is one pod. So the
/// number stays ours until somebody else (an autoscaler, `kubectl scale`) has set another one.
fn keep_replicas(body: &mut Value, known: &Value) {
    let managers = known["metadata"]["managedFields"].as_array().cloned().unwrap_or_default();
    let ours = |entry: &Value| entry["manager"] == NAME && !entry["fieldsV1"]["f:spec"]["f:replicas"].is_null();
    if body["spec"]["replicas"].is_null() && managers.iter().any(ours) {
        body["spec"]["replicas"] = known["spec"]["replicas"].clone();
        // Whoever scales between our reading and our writing is not overwritten: this is a conflict then.
        body["metadata"]["resourceVersion"] = known["metadata"]["resourceVersion"].clone();
    }
}

/// Deletes what is ours, has the service's own name and is not among the children.
async fn unmake<C: Made>(ctx: &Context, item: &Item, children: &[Child]) -> Named<()> {
    let kind = C::kind(&()).into_owned();
    let namespace = &item.name.namespace;
    let name = &if kind == "Service" { public_name(&item.name.name) } else { item.name.name.clone() };
    if children.iter().any(|child| child.kind == kind && child.name == *name) {
        return Ok(());
    }
    let found: Option<Arc<C>> = C::store(&ctx.stores).get(&ObjectRef::new(name).within(namespace));
    if found.is_some_and(|found| is_ours(&*found, item) && found.meta().deletion_timestamp.is_none()) {
        tracing::info!(kind, namespace, name, "deleted: the MucService does not want it any more");
        ctx.writer.delete::<C>(namespace, name).await.map_err(|error| (format!("{kind} {name}"), error))?;
    }
    Ok(())
}

/// What changes when somebody changes what we have said.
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
    fn only_what_was_deleted_or_made_anew_is_not_declared() {
        let meta = |text: Value| serde_json::from_value::<ObjectMeta>(text).unwrap();
        assert!(is_declared(Some(&meta(json!({"uid": "u"}))), "u"));
        assert!(!is_declared(None, "u"));
        assert!(!is_declared(Some(&meta(json!({"uid": "v"}))), "u"), "another one of the same name");
        let held = json!({"uid": "u", "deletionTimestamp": "2026-01-01T00:00:00Z"});
        assert!(!is_declared(Some(&meta(held)), "u"), "somebody's finalizer holds it");
    }

    fn deployment(manager: &str) -> Value {
        json!({"metadata": {"resourceVersion": "7", "managedFields": [
            {"manager": manager, "fieldsV1": {"f:spec": {"f:replicas": {}, "f:template": {}}}},
            {"manager": NAME, "fieldsV1": {"f:spec": {"f:template": {}}}},
        ]}, "spec": {"replicas": 3}})
    }

    #[test]
    fn a_field_that_is_left_out_does_not_scale_to_one() {
        let mut body = json!({"metadata": {}, "spec": {}});
        keep_replicas(&mut body, &deployment(NAME));
        assert_eq!(body, json!({"metadata": {"resourceVersion": "7"}, "spec": {"replicas": 3}}));
        let mut body = json!({"metadata": {}, "spec": {}});
        keep_replicas(&mut body, &deployment("kube-controller-manager"));
        assert_eq!(body, json!({"metadata": {}, "spec": {}}), "an autoscaler has it");
        let mut body = json!({"metadata": {}, "spec": {"replicas": 2}});
        keep_replicas(&mut body, &deployment(NAME));
        assert_eq!(body["spec"]["replicas"], 2);
    }
}
