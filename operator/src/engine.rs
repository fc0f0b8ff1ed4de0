//! The steps, put together: a plan whenever something has changed, and workers who carry it out object by object.

use std::collections::{BTreeSet, HashMap};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::runtime::reflector::{Lookup, ObjectRef};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::{ObjectKind, ObjectName};

use crate::admin::Ready;
use crate::api::{WriteError, Writer};
use crate::apply::{self, Programmed};
use crate::build::{Details, Item, Plan, ServiceKey, Verdict, build};
use crate::conditions::{get, names::AVAILABLE};
use crate::dereference::dereference;
use crate::finalizer;
use crate::guests::guests;
use crate::metrics::Metrics;
use crate::pods::{PodEvent, Pods, Security, View, endpoints};
use crate::queue::{self, Queue};
use crate::report::{Current, DEBOUNCE, Kind, Observed, found, now, report};
use crate::rollout;
use crate::secrets::{SecretName, SecretWatches};
use crate::stores::{self, Stores, Watching};
use crate::trouble::{Trouble, trouble};
use crate::validate::validate;
use crate::workload::Child;

/// Changes that come together make one plan.
const CHANGES_DEBOUNCE: Duration = Duration::from_millis(100);
/// Something that needs another object first is looked at again so soon.
const SOON: Duration = Duration::from_millis(300);
/// And is reported when it has waited for so long.
const LONG: Duration = Duration::from_secs(5);
/// A service's counts are brought up to date so often at most.
const COUNTS: Duration = Duration::from_secs(10);

/// 0 to 1: for waiting times that should differ.
pub fn random() -> f64 {
    let mut bytes = [0; 4];
    // Without randomness the times are the same, which is no harm.
    let _ = getrandom::fill(&mut bytes);
    f64::from(u32::from_le_bytes(bytes)) / f64::from(u32::MAX)
}

/// Settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Image of pods of services that name none.
    pub image: String,
    /// Control may be spoken in the clear, on loopback.
    pub plaintext: bool,
}

/// A status that we have written, until the watch has it.
struct Written {
    uid: String,
    version: Option<String>,
    status: Value,
}

/// What was said of a child when it was made last, and its fingerprint then.
pub type Made = (Value, Value);

/// What everybody needs.
pub struct Context {
    /// Writes.
    pub writer: Writer,
    /// What the API server holds.
    pub stores: Stores,
    /// The pods.
    pub pods: Pods,
    /// Counters.
    pub metrics: Metrics,
    settings: Settings,
    secrets: SecretWatches,
    plan: RwLock<Arc<Plan>>,
    queue: Queue<ObjectName>,
    written: Mutex<HashMap<ObjectName, Written>>,
    made: Mutex<HashMap<(String, &'static str, String), Made>>,
    stuck: Mutex<BTreeSet<ObjectName>>,
    waiting: Mutex<HashMap<ObjectName, Instant>>,
}

/// Why an object is looked at again.
enum Again {
    /// Something failed.
    Failed(String),
    /// Something else comes first.
    Soon,
}

impl From<WriteError> for Again {
    fn from(error: WriteError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl Context {
    /// The plan that is in force.
    pub fn plan(&self) -> Arc<Plan> {
        self.plan.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// One object of it.
    pub fn item(&self, name: &ObjectName) -> Option<Arc<Item>> {
        self.plan().items.get(name).cloned()
    }

    /// What was said of a child when it was made last, and its fingerprint then.
    pub fn made(&self, item: &Item, child: &Child) -> Option<Made> {
        let made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        made.get(&(item.uid.clone(), child.kind, child.name.clone())).cloned()
    }

    /// A Secret that is referred to; `None`: nobody knows yet whether there is one.
    pub fn secret(&self, name: &SecretName) -> Option<Option<Arc<Secret>>> {
        self.secrets.get(name)
    }

    /// Has an object looked at again.
    pub fn look_again(&self, item: &Item, delay: Duration) {
        self.queue.add(item.name.clone(), delay);
    }

    /// A child was made.
    pub fn make_note(&self, item: &Item, child: &Child, body: Value, fingerprint: Value) {
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        made.insert((item.uid.clone(), child.kind, child.name.clone()), (body, fingerprint));
    }

    /// Whether a service cannot get its pods: their objects are refused, or belong to somebody else.
    pub fn note_stuck(&self, item: &Item, stuck: bool) {
        let mut all = self.stuck.lock().unwrap_or_else(PoisonError::into_inner);
        if stuck {
            all.insert(item.name.clone())
        } else {
            all.remove(&item.name)
        };
    }

    /// A status was written.
    pub fn written<S: serde::Serialize>(&self, name: &ObjectName, uid: &str, version: Option<String>, status: &S) {
        let status = serde_json::to_value(status).unwrap_or_default();
        let written = Written { uid: uid.to_owned(), version, status };
        self.written.lock().unwrap_or_else(PoisonError::into_inner).insert(name.clone(), written);
    }

    /// The object as it is: as the watch has it, or with the status that we have written since.
    fn found<K: Kind>(&self, item: &Item) -> Option<Current<K::Status>>
    where
        stores::Read<K>: Lookup<DynamicType = ()>,
    {
        let key = ObjectRef::new(&item.name.name).within(&item.name.namespace);
        let read = K::store(&self.stores).get(&key)?;
        let mut it = match &read.0 {
            Ok(object) => found(object.meta(), object.status().cloned()),
            Err(invalid) => found(&invalid.metadata, None),
        };
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(ours) = written.get(&item.name) {
            let number = |version: &Option<String>| version.as_ref().and_then(|v| v.parse::<u64>().ok());
            // One that cannot be read has no other status than this.
            if ours.uid == item.uid && (read.0.is_err() || number(&ours.version) > number(&it.version)) {
                it.status = serde_json::from_value(ours.status.clone()).unwrap_or_default();
            } else {
                written.remove(&item.name);
            }
        }
        Some(it)
    }

    /// Steps one to three.
    fn replan(&self) {
        let snapshot = dereference(&self.stores, &self.secrets);
        let (validated, judged) = validate(&snapshot);
        let refused = judged.refusals.len();
        let plan = build(&snapshot, &validated, judged, &self.settings.image);
        let changed = plan.changed(&self.plan());
        self.pods.sync(self.reachable(&plan));
        let accepted = plan.items.len().saturating_sub(refused);
        *self.plan.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(plan);
        for name in changed.into_iter().chain(finalizer::holders(&self.stores)) {
            self.queue.add(name, Duration::ZERO);
        }
        self.metrics.planned(accepted, refused);
    }

    /// Services that should have pods, and whose status says that nobody can talk there.
    fn unavailable(&self) -> usize {
        let down = |service: &MucService| {
            let conditions = service.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
            service.spec.replicas != Some(0) && get(conditions, AVAILABLE).is_some_and(|c| c.status == "False")
        };
        self.stores.services.state().iter().filter(|read| read.0.as_ref().is_ok_and(down)).count()
    }

    fn reachable(&self, plan: &Plan) -> HashMap<ServiceKey, (BTreeSet<crate::pods::Endpoint>, Security)> {
        let slices = self.stores.slices.state();
        let mut all = HashMap::new();
        for item in plan.items.values() {
            let Details::Service { tls, wants_tls, .. } = &item.details else { continue };
            let key = (item.name.namespace.clone(), item.name.name.clone());
            let security = match tls {
                Some(pem) => Security::Mutual(pem.clone()),
                None if !wants_tls && self.settings.plaintext => Security::Plain,
                None => continue,
            };
            all.insert(key.clone(), (endpoints(slices.iter().map(|s| &**s), &key), security));
        }
        all
    }

    /// Steps four and five, of one object.
    async fn reconcile<K: Kind>(&self, item: &Item) -> Result<(), Again>
    where
        stores::Read<K>: Lookup<DynamicType = ()>,
    {
        let Some(found) = self.found::<K>(item) else { return Ok(()) };
        let programmed = apply::apply(self, item).await?;
        let waits = matches!(programmed, Programmed::Pending(_)) || item.verdict == Verdict::Waiting;
        if waits && self.waits(&item.name) < LONG {
            return Err(Again::Soon);
        }
        let view = match (&item.verdict, item.services.first()) {
            (Verdict::Accepted(object), Some(service)) => self.pods.view(service, object),
            _ => View::default(),
        };
        let known = Observed {
            item,
            guests: guests(&self.plan(), item, view.report.as_ref()),
            programmed: programmed.clone(),
            view,
            reach: item.services.first().map(|service| self.pods.reach(service)).unwrap_or_default(),
            trouble: self.trouble(item),
            programmed_rooms: self.programmed_rooms(item),
            replicas: self.replicas(item),
            waits: self.waits_its_turn(item),
            now: now(),
        };
        report::<K>(self, &known, &found).await?;
        match programmed {
            Programmed::Pending(why) | Programmed::Failed(why) => Err(Again::Failed(why)),
            Programmed::Rejected(refusal) => Err(Again::Failed(refusal.message)),
            _ if item.verdict == Verdict::Waiting => Err(Again::Failed("a Secret has not been read yet".to_owned())),
            Programmed::Yes => {
                self.waiting.lock().unwrap_or_else(PoisonError::into_inner).remove(&item.name);
                self.tell_service(item);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Why the pods that we make for a service do not run.
    fn trouble(&self, item: &Item) -> Option<Trouble> {
        let Details::Service { selector: Some(_), .. } = &item.details else { return None };
        let key = (item.name.namespace.clone(), item.name.name.clone());
        let deployment = self.stores.deployments.get(&ObjectRef::new(&key.1).within(&key.0));
        let mut pods = self.stores.pods.state();
        pods.retain(|pod| stores::instance(&**pod).as_ref() == Some(&key));
        trouble(deployment.as_deref(), &pods)
    }

    /// Whether a service keeps its pods of the last release until others have theirs of the new one.
    pub fn waits_its_turn(&self, item: &Item) -> bool {
        let Details::Service { children, .. } = &item.details else { return false };
        let deployment = children.iter().find(|child| child.kind == "Deployment");
        deployment.is_some_and(|child| {
            let stuck = self.stuck.lock().unwrap_or_else(PoisonError::into_inner);
            rollout::waits(&self.plan(), &stuck, self.stores.deployments.state(), child, &item.name.namespace)
        })
    }

    /// For how long an object has waited for another.
    fn waits(&self, name: &ObjectName) -> Duration {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.entry(name.clone()).or_insert_with(Instant::now).elapsed()
    }

    /// A service counts its rooms.
    fn tell_service(&self, item: &Item) {
        if item.name.kind == ObjectKind::FederatedRoom {
            for (namespace, name) in item.services.clone() {
                self.queue.add(ObjectName { kind: ObjectKind::MucService, namespace, name }, COUNTS);
            }
        }
    }

    fn programmed_rooms(&self, item: &Item) -> usize {
        let Details::Service { rooms, .. } = &item.details else { return 0 };
        let plan = self.plan();
        let key = (item.name.namespace.clone(), item.name.name.clone());
        let current = |name: &&ObjectName| match plan.items.get(*name).map(|i| &i.verdict) {
            Some(Verdict::Accepted(object)) => self.pods.view(&key, object).current,
            _ => false,
        };
        rooms.iter().filter(current).count()
    }

    fn replicas(&self, item: &Item) -> Option<[i32; 3]> {
        let key = ObjectRef::new(&item.name.name).within(&item.name.namespace);
        let status = self.stores.deployments.get(&key)?.status.clone()?;
        let count = |n: Option<i32>| n.unwrap_or_default();
        Some([count(status.replicas), count(status.ready_replicas), count(status.updated_replicas)])
    }

    async fn work(&self, name: ObjectName) {
        self.queue.started(&name);
        // A failure here is retried, but must not keep the object from being reconciled.
        let released = finalizer::remove(&self.stores, &self.writer, &name).await.inspect_err(|error| {
            tracing::warn!(object = %name, %error, "cannot remove an obsolete finalizer; check the operator's RBAC rules");
        });
        let result = match self.item(&name) {
            // Deleted: the pods let go of it, now or when they can be asked. No finalizer waits for that, so nothing hangs when
            // the operator is gone.
            None => {
                self.written.lock().unwrap_or_else(PoisonError::into_inner).remove(&name);
                self.waiting.lock().unwrap_or_else(PoisonError::into_inner).remove(&name);
                self.stuck.lock().unwrap_or_else(PoisonError::into_inner).remove(&name);
                let removed = apply::remove(self, &name).await;
                removed.then_some(()).ok_or_else(|| Again::Failed("the pods have not let go of it".to_owned()))
            }
            Some(item) => match name.kind {
                ObjectKind::MucService => self.reconcile::<MucService>(&item).await,
                ObjectKind::FederationPeer => self.reconcile::<FederationPeer>(&item).await,
                ObjectKind::FederatedRoom => self.reconcile::<FederatedRoom>(&item).await,
            },
        };
        match result.and(released.map_err(Again::from)) {
            Ok(()) => self.queue.done(&name),
            Err(Again::Soon) => {
                self.queue.done(&name);
                self.queue.add(name, SOON);
            }
            Err(Again::Failed(why)) => {
                let delay = self.queue.failed(&name, random());
                self.metrics.failed("reconcile");
                tracing::info!(object = %name, why, ?delay, "tried again later");
            }
        }
    }

    /// What pods say leads to another look.
    fn on_pod_event(&self, event: PodEvent) {
        let plan = self.plan();
        match event {
            PodEvent::Changed(name) if name.kind == ObjectKind::MucService => {
                self.queue.add(name, Duration::from_secs(1));
            }
            PodEvent::Changed(name) => self.queue.add(name, DEBOUNCE),
            PodEvent::Silent(key) => self.queue.add(apply::service_name(&key), Duration::ZERO),
            PodEvent::Connected(key) => {
                self.remove_orphans(&key);
                for item in plan.of_service(&key) {
                    self.queue.add(item.name.clone(), Duration::ZERO);
                }
            }
            PodEvent::Rooms(key) => {
                for item in plan.of_service(&key) {
                    self.queue.add(item.name.clone(), Duration::ZERO);
                }
            }
        }
    }

    /// Objects that the pods have and nobody declares: they were deleted while nobody could be asked, or nobody looked.
    fn remove_orphans(&self, service: &ServiceKey) {
        let plan = self.plan();
        for (name, uid) in self.pods.reported(service) {
            if !plan.items.contains_key(&name) && !plan.has_uid(&uid) {
                self.queue.add(name, Duration::ZERO);
            }
        }
    }
}

/// Carries everything out until it is dropped. Only the leader calls this.
pub async fn run(writer: Writer, watching: Watching, ready: Ready, metrics: Metrics, settings: Settings) {
    let Watching { stores, changed, touched, .. } = watching;
    let (events, mut pod_events) = mpsc::unbounded_channel();
    let (queue, requests) = Queue::new();
    let ctx = Arc::new(Context {
        secrets: SecretWatches::new(writer.client().clone(), changed.clone()),
        writer,
        stores,
        pods: Pods::new(events),
        metrics,
        settings,
        plan: RwLock::default(),
        queue,
        written: Mutex::default(),
        made: Mutex::default(),
        stuck: Mutex::default(),
        waiting: Mutex::default(),
    });
    let mut working = pin!(queue::run(requests, |name| {
        let ctx = ctx.clone();
        async move { ctx.work(name).await }
    }));
    ctx.replan();
    let mut sweep = tokio::time::interval(Duration::from_secs(1));
    loop {
        tokio::select! {
            () = changed.notified() => {
                sleep(CHANGES_DEBOUNCE).await;
                ctx.replan();
            }
            services = touched.next() => {
                for service in services {
                    ctx.queue.add(apply::service_name(&service), SOON);
                }
            }
            Some(event) = pod_events.recv() => ctx.on_pod_event(event),
            _ = sweep.tick() => {
                ctx.pods.sweep();
                ctx.metrics.unavailable(ctx.unavailable());
                ctx.metrics.queued(ctx.queue.waiting());
                ready.turned();
            }
            () = &mut working => return,
        }
    }
}
