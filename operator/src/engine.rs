//! The main loop of the leading operator replica. It keeps the [`Plan`](crate::build::Plan) up to date, and queues the
//! objects that have changed for the workers.

mod context;
mod objects;
mod reconcile;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use warren_crds::MucService;
use warren_crds::status::GatewayRef;
use warren_model::{ObjectKind, ObjectName};

pub use self::context::Context;
use crate::admin::Health;
use crate::api::Writer;
use crate::apply::service_name;
use crate::build::{Details, ServiceKey};
use crate::changes::Batch;
use crate::conditions::{get, names::AVAILABLE};
use crate::metrics::Metrics;
use crate::migration;
use crate::planner::Planner;
use crate::pods::{Endpoint, PodEvent, Security, endpoints};
use crate::report::STATUS_DEBOUNCE;
use crate::stores::Watches;
use crate::workload::PodDefaults;

/// The delay before changes are validated, so that a burst of them is validated together.
const CHANGES_DEBOUNCE: Duration = Duration::from_millis(100);
/// The delay before a MucService is reconciled after one of its pods or owned objects has changed.
const WORKLOAD_DEBOUNCE: Duration = Duration::from_millis(300);

/// Returns a random number from 0 to 1, for jitter.
pub fn random() -> f64 {
    let mut bytes = [0; 4];
    // A failure only disables the jitter, which is harmless.
    let _ = getrandom::fill(&mut bytes);
    f64::from(u32::from_le_bytes(bytes)) / f64::from(u32::MAX)
}

/// The command-line options that affect reconciliation.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The namespaces to watch. Empty for all.
    pub namespaces: Vec<String>,
    /// The settings for the pods of all services.
    pub pods: PodDefaults,
    /// Whether the operator may connect to pods without TLS. This applies only to loopback addresses.
    pub plaintext: bool,
    /// The Service through which `kubectl warren` reaches this operator.
    pub gateway: Option<GatewayRef>,
}

/// Runs the main loop until the future is dropped or a worker panics. Only the leader calls this.
pub async fn run(writer: Writer, watching: Watches, health: Health, metrics: Metrics, settings: Settings) {
    let changes = watching.changes.clone();
    let (events, mut pod_events) = mpsc::unbounded_channel();
    let mut planner = Planner::new(settings.pods.clone());
    let ctx = Arc::new(Context::new(writer, watching, events, metrics, settings));
    let mut workers = JoinSet::new();
    workers.spawn(reconcile::run_appliers(ctx.clone()));
    workers.spawn(reconcile::run_reporters(ctx.clone()));
    let migrating = ctx.clone();
    workers.spawn(async move {
        Box::pin(migration::run(&migrating.writer, &migrating.settings.namespaces)).await;
        // The end of a worker would end the operator.
        std::future::pending::<()>().await;
    });

    changes.start();
    on_changes(&ctx, &mut planner, &Batch { objects: ctx.stores.object_names().collect(), ..Batch::default() });
    let mut sweep = tokio::time::interval(Duration::from_secs(1));
    let mut changes_due = None;
    loop {
        tokio::select! {
            () = changes.notified(), if changes_due.is_none() => changes_due = Some(Instant::now() + CHANGES_DEBOUNCE),
            () = sleep_until(changes_due.unwrap_or_else(Instant::now)), if changes_due.is_some() => {
                changes_due = None;
                on_changes(&ctx, &mut planner, &changes.take());
            }
            Some(event) = pod_events.recv() => on_pod_event(&ctx, event),
            _ = sweep.tick() => {
                ctx.pods.report_outages();
                ctx.writer.prune_events().await;
                ctx.metrics.set_unavailable(count_unavailable(&ctx));
                ctx.metrics.set_queued(ctx.applies.waiting(), ctx.statuses.waiting());
                health.record_tick();
            }
            _ = workers.join_next() => return,
        }
    }
}

/// Updates the plan and the connections to the pods, and queues the objects that need work.
fn on_changes(ctx: &Context, planner: &mut Planner, batch: &Batch) {
    let changed =
        if batch.objects.is_empty() && batch.secrets.is_empty() { Vec::new() } else { replan(ctx, planner, batch) };
    if batch.endpoints || changed.iter().any(|name| name.kind == ObjectKind::MucService) {
        let targets = control_targets(ctx);
        ctx.node_health.sync(&targets);
        ctx.pods.sync(targets);
    }
    for name in &changed {
        ctx.enqueue(name, Duration::ZERO);
    }
    for service in &batch.workloads {
        ctx.enqueue(&service_name(service), WORKLOAD_DEBOUNCE);
    }
}

/// Updates the plan, and returns the objects that must be reconciled as a result.
fn replan(ctx: &Context, planner: &mut Planner, batch: &Batch) -> Vec<ObjectName> {
    let _span = tracing::info_span!("plan", objects = batch.objects.len(), secrets = batch.secrets.len()).entered();
    let update = planner.update(&ctx.caches(), batch);
    let validated = update.items.values().flatten().count();
    let mut changed = ctx.update_plan(update.items);
    for name in changed.iter().filter(|name| update.edited_rooms.contains(name)) {
        if let Some(item) = ctx.item(name) {
            ctx.objects.mark_edited(&item);
        }
    }
    let (total, refused) = {
        let plan = ctx.plan();
        (plan.items().len(), plan.refused())
    };
    ctx.metrics.record_plan(validated, total - refused, refused);
    tracing::debug!(validated, changed = changed.len(), "updated the plan");
    // A certificate or a token's Secret is generated once it is known to be missing, which need not change the plan.
    changed.extend(update.secret_users);
    changed
}

/// Returns, for each MucService, the addresses at which the operator can configure its pods, and how to secure the
/// connections. A service without a certificate is omitted, unless plaintext is allowed for it.
fn control_targets(ctx: &Context) -> HashMap<ServiceKey, (BTreeSet<Endpoint>, Security)> {
    let slices = ctx.stores.slices.state();
    let mut by_namespace: HashMap<_, Vec<_>> = HashMap::new();
    for slice in &slices {
        by_namespace.entry(slice.metadata.namespace.as_deref().unwrap_or_default()).or_default().push(&**slice);
    }
    let mut all = HashMap::new();
    for item in ctx.plan().of_kind(ObjectKind::MucService) {
        let Details::Service { tls, requires_tls, .. } = &item.details else { continue };
        let key = (item.name.namespace.clone(), item.name.name.clone());
        let security = match tls {
            Some(pem) => Security::Mutual(pem.clone()),
            None if !requires_tls && ctx.settings.plaintext => Security::Plain,
            None => continue,
        };
        let endpoints = endpoints(by_namespace.get(key.0.as_str()).into_iter().flatten().copied(), &key);
        all.insert(key, (endpoints, security));
    }
    all
}

/// Queues each object whose status may change as a result of `event`.
fn on_pod_event(ctx: &Context, event: PodEvent) {
    match event {
        PodEvent::Changed(name) if name.kind == ObjectKind::MucService => ctx.enqueue(&name, Duration::from_secs(1)),
        PodEvent::Changed(name) if exceeds_permission(ctx, &name) => ctx.enqueue(&name, Duration::ZERO),
        PodEvent::Changed(name) => ctx.enqueue(&name, STATUS_DEBOUNCE),
        PodEvent::Unreachable(service) => ctx.enqueue(&service_name(&service), Duration::ZERO),
        PodEvent::Connected(service) => {
            enqueue_orphans(ctx, &service);
            enqueue_members(ctx, &service);
        }
        PodEvent::HostingChanged(service) => enqueue_members(ctx, &service),
        PodEvent::ProblemsChanged(service) => {
            for name in ctx.plan().members(&service).filter(|name| name.kind != ObjectKind::FederatedRoom) {
                ctx.enqueue(name, Duration::ZERO);
            }
        }
    }
}

fn exceeds_permission(ctx: &Context, name: &ObjectName) -> bool {
    ctx.pods.holders(name).iter().any(|(service, _)| ctx.pods.exceeds_permission(service, name))
}

fn enqueue_members(ctx: &Context, service: &ServiceKey) {
    for name in ctx.plan().members(service) {
        ctx.enqueue(name, Duration::ZERO);
    }
}

/// Queues the removal of objects that the pods of `service` still have but that no longer exist in Kubernetes. Such
/// objects were deleted while the pods were unreachable or the operator was down.
fn enqueue_orphans(ctx: &Context, service: &ServiceKey) {
    let reported = ctx.pods.reported(service);
    let plan = ctx.plan();
    for (name, _) in reported.iter().filter(|(name, uid)| !plan.items().contains_key(name) && !plan.has_uid(uid)) {
        ctx.enqueue(name, Duration::ZERO);
    }
}

/// Counts the services that have `Available=False` and are not scaled to zero.
fn count_unavailable(ctx: &Context) -> usize {
    let down = |service: &MucService| {
        let conditions = service.status.as_ref().map_or_default(|status| status.conditions.as_slice());
        service.spec.replicas != Some(0) && get(conditions, AVAILABLE).is_some_and(|c| c.status == "False")
    };
    ctx.stores.services.state().iter().filter(|read| read.0.as_ref().is_ok_and(down)).count()
}
