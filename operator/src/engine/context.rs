//! The state that the main loop and all workers share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Secret;
use tokio::sync::mpsc;
use warren_model::{ObjectKind, ObjectName};

use super::Settings;
use super::objects::Objects;
use crate::api::Writer;
use crate::apply::service_name;
use crate::build::{Item, Plan, ServiceKey};
use crate::dereference::Caches;
use crate::metrics::Metrics;
use crate::node_health::NodeHealth;
use crate::pods::{PodEvent, Pods};
use crate::queue::{Priority, Queue, Workers};
use crate::rollout;
use crate::secrets::{SecretName, SecretWatches};
use crate::stores::{Stores, Watches};
use crate::tokens::SecretIndex;
use crate::workload::image_of;

/// The limits on concurrent calls that apply objects to pods. A node stores concurrent calls in one commit.
const APPLY_WORKERS: Workers = Workers { total: 64, per_namespace: 16 };
/// The delay before a service's room counts are updated, so that many room changes cause one status write.
const ROOM_COUNTS_DEBOUNCE: Duration = Duration::from_secs(10);
/// The delay before rooms are reconciled after a change of a peer, so that many new peers cause one status write.
const SHARING_DEBOUNCE: Duration = Duration::from_secs(2);

/// The state that the main loop and all workers share.
pub struct Context {
    /// The client for writes to the API server.
    pub writer: Writer,
    /// The caches of the watched objects.
    pub stores: Stores,
    /// The control connections to the pods.
    pub pods: Pods,
    /// The operator's metrics.
    pub metrics: Metrics,
    /// The results of earlier reconciliations.
    pub(crate) objects: Objects,
    pub(crate) node_health: NodeHealth,
    pub(crate) token_secrets: SecretIndex,
    pub(super) settings: Settings,
    /// The objects to apply.
    pub(super) applies: Queue,
    /// The objects whose status may need a write. The queue is separate, so that the rate limit on status writes never
    /// delays a change on its way to the pods.
    pub(super) statuses: Queue,
    secrets: SecretWatches,
    plan: RwLock<Plan>,
}

/// Returns the worker limits for a rate limit of `rate` status writes per second.
///
/// Workers pass the rate limiter in the order in which they started. Their number is kept low, so that the status of an
/// edited object waits at most about a second behind the workers that process a backlog.
fn status_workers(rate: u32) -> Workers {
    let per_namespace = (rate as usize / 4).clamp(1, APPLY_WORKERS.per_namespace);
    Workers { total: 2 * per_namespace, per_namespace }
}

impl Context {
    pub(super) fn new(
        writer: Writer,
        watching: Watches,
        events: mpsc::UnboundedSender<PodEvent>,
        metrics: Metrics,
        settings: Settings,
    ) -> Self {
        Self {
            secrets: SecretWatches::new(writer.client().clone(), watching.changes),
            applies: Queue::new(APPLY_WORKERS),
            statuses: Queue::new(status_workers(writer.status_rate())),
            writer,
            stores: watching.stores,
            node_health: NodeHealth::new(events.clone()),
            pods: Pods::new(events),
            metrics,
            objects: Objects::default(),
            token_secrets: SecretIndex::default(),
            settings,
            plan: RwLock::default(),
        }
    }

    /// Returns the desired state of all objects, under a read lock. Do not call this again while holding the guard:
    /// that deadlocks if a writer is waiting.
    pub fn plan(&self) -> RwLockReadGuard<'_, Plan> {
        self.plan.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks up an object in the plan.
    pub fn item(&self, name: &ObjectName) -> Option<Arc<Item>> {
        self.plan().items().get(name).cloned()
    }

    /// Updates the plan with `items`, where `None` removes an object. Returns the names of the objects that have
    /// changed.
    pub(super) fn update_plan(&self, items: BTreeMap<ObjectName, Option<Item>>) -> Vec<ObjectName> {
        let (mut changed, mut recount) = (Vec::new(), BTreeSet::new());
        let mut with_changed_peers = BTreeSet::new();
        let mut plan = self.plan.write().unwrap_or_else(PoisonError::into_inner);
        for (name, item) in items {
            if plan.items().get(&name).map(Arc::as_ref) == item.as_ref() {
                continue;
            }
            let (before, after) = (plan.remove(&name), item.map(Arc::new));
            if name.kind == ObjectKind::FederatedRoom {
                for service in before.iter().chain(&after).flat_map(|item| &item.services) {
                    self.pods.invalidate(service, &name);
                    recount.insert(service.clone());
                }
            }
            // Compare the verdicts, because a peer's warnings can change with each new room.
            if name.kind == ObjectKind::FederationPeer
                && before.as_ref().map(|item| &item.verdict) != after.as_ref().map(|item| &item.verdict)
            {
                with_changed_peers.extend(before.iter().chain(&after).flat_map(|item| item.services.clone()));
            }
            if let Some(item) = after {
                plan.insert(item);
            }
            changed.push(name);
        }
        // A peer can share rooms that do not name it, and their status lists it.
        for name in with_changed_peers.iter().flat_map(|service| plan.members(service)) {
            self.enqueue(name, SHARING_DEBOUNCE);
        }
        for service in &recount {
            self.recount_rooms(service);
        }
        changed
    }

    pub(super) fn caches(&self) -> Caches<'_> {
        Caches(&self.stores, &self.secrets)
    }

    /// Returns a referenced Secret: `None` if it has not been read yet, and `Some(None)` if it does not exist.
    pub fn secret(&self, name: &SecretName) -> Option<Option<Arc<Secret>>> {
        self.secrets.get(name)
    }

    pub(super) fn priority(&self, name: &ObjectName) -> Priority {
        let is_edit = name.kind != ObjectKind::FederatedRoom || self.objects.is_edited(name);
        if is_edit { Priority::Edit } else { Priority::Bulk }
    }

    /// Reconciles an object after `delay`.
    pub(super) fn enqueue(&self, name: &ObjectName, delay: Duration) {
        self.applies.add(name, self.priority(name), delay);
    }

    /// Reconciles an object again after `delay`.
    pub fn requeue(&self, item: &Item, delay: Duration) {
        self.enqueue(&item.name, delay);
    }

    /// Schedules an update of the room counts in a service's status.
    pub(super) fn recount_rooms(&self, service: &ServiceKey) {
        self.enqueue(&service_name(service), ROOM_COUNTS_DEBOUNCE);
    }

    /// Remembers a status that the operator has just written, so that it is used until the watch cache catches up.
    pub fn record_status<S: serde::Serialize>(
        &self,
        name: &ObjectName,
        uid: &str,
        version: Option<String>,
        status: &S,
    ) {
        self.objects.record_status(name, uid, version, status);
    }

    /// Whether the Deployment `wanted` must wait, because it has a new image that would cut off a peer.
    pub fn holds_back(&self, item: &Item, wanted: &Deployment) -> bool {
        let running = self.stores.deployment_of(&item.name);
        running.is_some_and(|it| image_of(&it) != image_of(wanted) && rollout::is_held_back(&self.plan(), &it))
    }

    /// Whether a service must delay its rollout of a new release until other services have completed theirs.
    pub fn awaits_rollout_turn(&self, item: &Item) -> bool {
        item.workload().is_some_and(|workload| {
            let (stuck, deployments) = (self.objects.stuck(), self.stores.deployments.state());
            rollout::awaits_turn(&self.plan(), &stuck, deployments, &workload.deployment)
        })
    }
}
