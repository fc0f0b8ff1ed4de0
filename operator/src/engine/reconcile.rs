//! The workers. An *applier* brings one object to its desired state, and a *reporter* then writes the object's status.

use std::sync::Arc;
use std::time::Duration;

use kube::Resource;
use kube::runtime::reflector::{Lookup, ObjectRef};
use tokio::time::Instant;
use tracing::{Instrument, Span};
use warren_crds::status::RoomCounts;
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::{Body, Generation, ObjectKind, ObjectName};

use super::objects::Outcome;
use super::{Context, random};
use crate::api::WriteError;
use crate::apply::{self, Programmed};
use crate::build::{Details, Item, Verdict};
use crate::diagnosis::{PodFailure, diagnose};
use crate::error::ReconcileError;
use crate::pods::{View, readiness};
use crate::queue::{Job, Queue};
use crate::reason::Validation;
use crate::removal;
use crate::report::{CurrentStatus, Kind, Observed, cached_status, now, report};
use crate::rollout::Rollout;
use crate::stores::Parsed;
use crate::unlisted_peers::find_unlisted_peers;
use crate::validate::Refusal;
use crate::{tokens, unapplied};

/// The delay before an object is applied again while it waits for a dependency.
const DEPENDENCY_POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How long an object may wait for a dependency before its status reports the wait.
const DEPENDENCY_GRACE_PERIOD: Duration = Duration::from_secs(5);
/// How long a re-created FederatedRoom may wait for a dependency while the pods keep its restored predecessor.
const RESTORE_GRACE_PERIOD: Duration = Duration::from_secs(30);
/// How often a service checks why one of its running pods is not ready.
const READINESS_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Applies queued objects until a worker panics.
pub(super) async fn run_appliers(ctx: Arc<Context>) {
    let work = |job: Job| {
        let ctx = ctx.clone();
        async move {
            ctx.metrics.record_queue_wait("apply", &job);
            let (item, start) = (ctx.item(&job.name), Instant::now());
            let span = span("apply", &job.name, item.as_deref());
            let result = apply_object(&ctx, &job.name, item).instrument(span.clone()).await;
            ctx.metrics.record_reconcile(job.name.kind, start.elapsed());
            span.in_scope(|| finish(&ctx, &ctx.applies, &job, result));
        }
    };
    ctx.applies.run(work).await;
}

/// Writes queued statuses until a worker panics.
pub(super) async fn run_reporters(ctx: Arc<Context>) {
    let work = |job: Job| {
        let ctx = ctx.clone();
        async move {
            ctx.metrics.record_queue_wait("status", &job);
            let Some(outcome) = ctx.objects.outcome(&job.name) else { return ctx.statuses.succeeded(&job.name) };
            let span = span("report", &job.name, Some(&outcome.item));
            let result = report_outcome(&ctx, &outcome).instrument(span.clone()).await;
            span.in_scope(|| finish(&ctx, &ctx.statuses, &job, result.map_err(ReconcileError::Api)));
        }
    };
    ctx.statuses.run(work).await;
}

fn span(step: &str, name: &ObjectName, item: Option<&Item>) -> Span {
    let (room, peer) = match item.map(|item| &item.verdict) {
        Some(Verdict::Accepted(object)) => match &object.body {
            Body::Room { jid, .. } => (Some(jid.as_str()), None),
            Body::Peer(peer) => (None, Some(&*peer.domain)),
            Body::Service(_) => (None, None),
        },
        _ => (None, None),
    };
    tracing::info_span!("reconcile", step, object = %name, room, peer)
}

/// Records the result of a job. If the job failed, the queue retries it with back-off.
fn finish(ctx: &Context, queue: &Queue, job: &Job, result: Result<(), ReconcileError>) {
    let Err(error) = result else { return queue.succeeded(&job.name) };
    let delay = queue.failed(job, random());
    ctx.metrics.record_error(&error);
    tracing::info!(why = %error, ?delay, "reconciliation failed; will retry");
}

async fn apply_object(ctx: &Context, name: &ObjectName, item: Option<Arc<Item>>) -> Result<(), ReconcileError> {
    if let Some(item) = item {
        let applied = apply_item(ctx, item).await;
        // The resource may have replaced a deleted one, whose grants must end even if this one is refused.
        let keeps_predecessor = matches!(applied, Ok(Predecessor::Keep));
        if name.kind == ObjectKind::FederatedRoom && !keeps_predecessor && !removal::remove(ctx, name).await {
            return Err(ReconcileError::Removal);
        }
        applied?;
    } else {
        // The object was deleted from Kubernetes. Remove it from the pods now, or when they are next reachable. The
        // operator uses no finalizer for this, so that objects can be deleted while the operator is down.
        ctx.objects.forget(name);
        // Instead, it may be in a namespace that the operator no longer watches.
        unapplied::withdraw_unpermitted(ctx, name, false).await?;
        if !removal::remove(ctx, name).await {
            return Err(ReconcileError::Removal);
        }
    }
    Ok(())
}

/// What to do with a deleted FederatedRoom of the same name that the pods still have.
enum Predecessor {
    Remove,
    /// It may come from a restored database. Other sites would lose the room until its successor can be applied.
    Keep,
}

/// Applies an object that is in the plan, and queues an update of its status.
async fn apply_item(ctx: &Context, item: Arc<Item>) -> Result<Predecessor, ReconcileError> {
    let secrets = tokens::ensure(ctx, &item).await;
    let item = refused_for(item, secrets.clone().err());
    let programmed = apply::apply(ctx, &item).await?;
    let is_waiting = matches!(programmed, Programmed::Pending(_)) || item.verdict == Verdict::Waiting;
    let (grace, predecessor) =
        if is_waiting && item.name.kind == ObjectKind::FederatedRoom && removal::has_leftover(ctx, &item) {
            (RESTORE_GRACE_PERIOD, Predecessor::Keep)
        } else {
            (DEPENDENCY_GRACE_PERIOD, Predecessor::Remove)
        };
    if is_waiting && ctx.objects.time_waiting(&item) < grace {
        ctx.requeue(&item, DEPENDENCY_POLL_INTERVAL);
        return Ok(predecessor);
    }
    let maintained = if programmed == Programmed::Yes {
        Ok(())
    } else if item.verdict.is_refused_as(Validation::SecretNotFound)
        && item.name.kind == ObjectKind::MucService
        && ctx.objects.time_waiting(&item) < DEPENDENCY_GRACE_PERIOD
    {
        // The accounts' Secret may have been deleted only to be created again. An ended account loses its logins and
        // its notifications.
        ctx.requeue(&item, DEPENDENCY_GRACE_PERIOD);
        Ok(())
    } else {
        unapplied::maintain(ctx, &item).await
    };
    let conflict = unapplied::address_conflict(&item, &programmed);
    let outcome = Outcome {
        programmed: if conflict.is_some() { Programmed::Skipped } else { programmed.clone() },
        pod_failure: pod_failure(ctx, &item).await,
        item: refused_for(item.clone(), conflict),
    };
    ctx.objects.record_outcome(outcome);
    ctx.statuses.add(&item.name, ctx.priority(&item.name), Duration::ZERO);
    maintained?;
    secrets.map_err(|refusal| ReconcileError::Child(refusal.message))?;
    match programmed {
        Programmed::Pending(wait) => Err(wait.into()),
        Programmed::Failed(cause) => Err(ReconcileError::Child(cause)),
        Programmed::Rejected(refusal) => Err(ReconcileError::Rejected(refusal.message)),
        _ if item.verdict == Verdict::Waiting => Err(ReconcileError::SecretUnread),
        Programmed::Yes if item.name.kind == ObjectKind::FederatedRoom => {
            item.services.iter().for_each(|service| ctx.recount_rooms(service));
            Ok(Predecessor::Remove)
        }
        // A pod that connects at this moment must get the successor, and not a removal.
        Programmed::NoNodes
            if ctx.pods.holders(&item.name).iter().all(|(service, _)| item.services.contains(service)) =>
        {
            Ok(Predecessor::Keep)
        }
        _ => Ok(Predecessor::Remove),
    }
}

/// Adds a refusal that validation cannot find by itself.
fn refused_for(item: Arc<Item>, refusal: Option<Refusal>) -> Arc<Item> {
    match refusal {
        Some(refusal) => Arc::new(Item { verdict: Verdict::Refused(refusal), ..Item::clone(&item) }),
        None => item,
    }
}

/// Diagnoses why a service's pods do not run, if the operator manages them.
async fn pod_failure(ctx: &Context, item: &Item) -> Option<PodFailure> {
    let Details::Service { selector: Some(_), .. } = &item.details else { return None };
    let pods = ctx.stores.pods_of(&item.name);
    // First check whether a pod is waiting for its database. That cause takes precedence over what `diagnose` would
    // report, such as an earlier container exit or an exceeded progress deadline.
    if let Some(address) = readiness::newest_unready(pods.iter().map(Arc::as_ref)) {
        ctx.requeue(item, READINESS_POLL_INTERVAL);
        if let Some(failure) = readiness::database_wait(address).await {
            return Some(failure);
        }
    }
    diagnose(ctx.stores.deployment_of(&item.name).as_deref(), &pods)
}

async fn report_outcome(ctx: &Context, outcome: &Outcome) -> Result<(), WriteError> {
    match outcome.item.name.kind {
        ObjectKind::MucService => report_as::<MucService>(ctx, outcome).await?,
        ObjectKind::FederationPeer => report_as::<FederationPeer>(ctx, outcome).await?,
        ObjectKind::FederatedRoom => report_as::<FederatedRoom>(ctx, outcome).await?,
    }
    ctx.objects.record_reported(outcome);
    Ok(())
}

async fn report_as<K: Kind>(ctx: &Context, outcome: &Outcome) -> Result<(), WriteError>
where
    Parsed<K>: Lookup<DynamicType = ()>,
{
    let item = &*outcome.item;
    let Some(current) = current_status::<K>(ctx, item) else { return Ok(()) };
    let view = match (&item.verdict, item.services.first()) {
        (Verdict::Accepted(object), Some(service)) => ctx.pods.view(service, object),
        (_, Some(service)) if item.name.kind == ObjectKind::FederatedRoom => {
            // The status describes the last valid version, unless the pods are known to have none.
            View { reachable: ctx.pods.lacks(service, &item.name, &item.uid, Generation(1)), ..View::default() }
        }
        _ => View::default(),
    };
    let unlisted_peers = find_unlisted_peers(&ctx.plan(), item, view.report.as_ref());
    let service = item.services.first().filter(|_| item.name.kind == ObjectKind::MucService);
    let health = service.and_then(|service| ctx.node_health.of(service)).unwrap_or_default();
    let observed = Observed {
        item,
        unlisted_peers,
        programmed: outcome.programmed.clone(),
        view,
        connectivity: item.services.first().map_or_default(|service| ctx.pods.connectivity(service)),
        pod_failure: outcome.pod_failure.clone(),
        room_counts: room_counts(ctx, item),
        replicas: replicas(ctx, item),
        rollout: rollout(ctx, outcome),
        problems: match item.details {
            Details::Room { .. } => None,
            _ => ctx.node_health.problems(&item.services),
        },
        store_id: health.store_id,
        recovery: health.recovery,
        copies: health.copies,
        site: match &item.verdict {
            Verdict::Accepted(object) if let Body::Peer(peer) = &object.body => {
                ctx.node_health.site(&item.services, &peer.domain)
            }
            _ => None,
        },
        gateway: ctx.settings.gateway.as_ref(),
        now: now(),
    };
    report::<K>(ctx, &observed, &current).await
}

/// Returns an object's latest known status: the cached one, or a newer one that the operator has written. Returns `None`
/// if the object no longer exists.
fn current_status<K: Kind>(ctx: &Context, item: &Item) -> Option<CurrentStatus<K::Status>>
where
    Parsed<K>: Lookup<DynamicType = ()>,
{
    let cached = K::store(&ctx.stores).get(&ObjectRef::new(&item.name.name).within(&item.name.namespace))?;
    if cached.meta().uid.as_ref() != Some(&item.uid) {
        return None;
    }
    let mut current = cached_status(cached.meta(), cached.0.as_ref().ok().and_then(|object| object.status().cloned()));
    // The cache has no status for an object that failed to deserialise.
    let cached_version = current.version.as_deref().filter(|_| cached.0.is_ok());
    if let Some(written) = ctx.objects.newer_status(&item.name, cached_version) {
        current.status = written;
    }
    Some(current)
}

fn room_counts(ctx: &Context, item: &Item) -> RoomCounts {
    let (Details::Service { .. }, [service]) = (&item.details, &item.services[..]) else {
        return RoomCounts::default();
    };
    let plan = ctx.plan();
    let desired =
        |name: &ObjectName| match &plan.items().get(name).filter(|room| room.services.contains(service))?.verdict {
            Verdict::Accepted(object) => Some(&**object),
            _ => None,
        };
    let ((total, accepted), programmed) = (plan.room_counts(service), ctx.pods.count_current_rooms(service, desired));
    let count = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
    RoomCounts { total: count(total), accepted: count(accepted), programmed: count(programmed) }
}

fn rollout(ctx: &Context, outcome: &Outcome) -> Rollout {
    let item = &*outcome.item;
    let Some(workload) = item.workload() else { return Rollout::Complete };
    if outcome.programmed == Programmed::Skipped {
        return Rollout::Complete;
    }
    if ctx.holds_back(item, &workload.deployment) {
        return Rollout::HeldBack;
    }
    if ctx.awaits_rollout_turn(item) {
        return Rollout::AwaitingTurn;
    }
    let applied = ctx.objects.last_applied(item, &workload.deployment).filter(|(body, _)| *body == workload.body());
    let cached = ctx.stores.deployment_of(&item.name);
    match (cached, applied.and_then(|(_, generation)| generation.as_i64())) {
        (Some(deployment), Some(generation)) => Rollout::of(&deployment, generation),
        _ => Rollout::InProgress,
    }
}

/// Returns the total, ready and updated replica counts of a service's Deployment.
fn replicas(ctx: &Context, item: &Item) -> Option<[i32; 3]> {
    let status = ctx.stores.deployment_of(&item.name)?.status.clone()?;
    let count = |n: Option<i32>| n.unwrap_or_default();
    Some([count(status.replicas), count(status.ready_replicas), count(status.updated_replicas)])
}
