//! Control connections: the gRPC connections over which the operator configures the pods of each MucService. This
//! module also records the state that the pods have reported or acknowledged.

mod endpoint;
mod inventory;
pub mod readiness;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use warren_control::grpc::tls::ClientSide;
use warren_control::grpc::{Client, NodeReport};
use warren_control::{ApplyOutcome, CallError, ObjectReport};
use warren_model::{Generation, Object, ObjectKind, ObjectName};

use crate::build::ServiceKey;
use crate::dereference::Pem;
use crate::engine;
use crate::workload::control_host;

use endpoint::choose;
pub use endpoint::{Endpoint, endpoints, resolve};
use inventory::Inventory;

/// The initial and the maximum back-off after all pods of a service have been tried.
const RECONNECT_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));
/// The timeout for opening the gRPC stream on which a pod reports the state of its objects.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for each message of the initial sync, in which a newly connected pod reports all objects of its service.
/// This timeout must exceed the 2 s that the pod may spend waiting for reports from the service's other pods.
const INITIAL_REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a call that applies or removes an object. The connected pod forwards the call to the pod that is
/// responsible for the object, and waits up to 10 s for the response. This timeout must be longer than that.
const CALL_TIMEOUT: Duration = Duration::from_secs(13);
/// A service is reported as unavailable after none of its pods has been reachable for this long.
pub const UNAVAILABLE_AFTER: Duration = Duration::from_secs(10);
/// A room is reported as not hosted after an outage of this length. The delay keeps a rolling update from rewriting the
/// status of every room.
pub const UNHOSTED_AFTER: Duration = Duration::from_mins(1);

/// How the operator's connections to the pods are secured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Security {
    /// No encryption or authentication. Allowed only for loopback addresses.
    Plain,
    /// Mutual TLS with these credentials.
    Mutual(Pem),
}

/// An event that may change the status of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodEvent {
    /// The operator has connected to a pod of the service and has received the state of all its objects. The pod now
    /// accepts calls.
    Connected(ServiceKey),
    /// A pod reported a change in the object's state.
    Changed(ObjectName),
    /// No pod of the service has been reachable for [`UNAVAILABLE_AFTER`].
    Unreachable(ServiceKey),
    /// The service's rooms may have become available or unavailable. This is sent after the service connects to the
    /// XMPP server. It is also sent after the pods have been unreachable, or disconnected from the XMPP server, for
    /// [`UNHOSTED_AFTER`].
    HostingChanged(ServiceKey),
    /// A problem that the service's nodes report has started, changed or ended.
    ProblemsChanged(ServiceKey),
}

/// The state of an object in the pods of its service.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// Whether a pod is reachable.
    pub reachable: bool,
    /// How long no pod has been reachable.
    pub unreachable_for: Duration,
    /// Whether the pods have durably stored this version of the object.
    pub current: bool,
    /// The latest state of the object that the pods have reported.
    pub report: Option<ObjectReport>,
}

/// The state of a service's connection to the XMPP server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connectivity {
    /// Whether a pod is connected.
    pub connected: bool,
    /// How long no pod has been connected.
    pub disconnected_for: Duration,
    /// The error of the last connection attempt, or an empty string.
    pub last_error: String,
}

/// The operator's connection to one pod of a MucService, and the state received over it.
struct Connection {
    security: Option<Security>,
    endpoints: BTreeSet<Endpoint>,
    /// The pod that is connected or being tried.
    current: Option<Endpoint>,
    /// The client for `current`. Set only after that pod has reported all of its objects (the initial sync).
    client: Option<Client>,
    /// Identifies one run of the connected pod's process. The value changes after a restart or a failover to another
    /// pod.
    incarnation: u64,
    /// The task that runs [`Pods::maintain_connection`].
    task: Option<AbortOnDrop>,
    /// Wakes the task after `endpoints` or `current` has changed.
    wake: Arc<Notify>,
    inventory: Inventory,
    unreachable_since: Option<Instant>,
    /// How many events have been sent about the current outage of the pods. The first is sent after
    /// [`UNAVAILABLE_AFTER`], and the second after [`UNHOSTED_AFTER`].
    thresholds_reported: u8,
    /// The time since which no pod has reported a connection to the XMPP server.
    xmpp_down_since: Option<Instant>,
    /// Whether [`PodEvent::HostingChanged`] has been sent because the connection to the XMPP server has been down for
    /// [`UNHOSTED_AFTER`].
    xmpp_outage_reported: bool,
}

impl Default for Connection {
    fn default() -> Self {
        Self {
            security: None,
            endpoints: BTreeSet::new(),
            current: None,
            client: None,
            incarnation: 0,
            task: None,
            wake: Arc::default(),
            inventory: Inventory::default(),
            unreachable_since: None,
            thresholds_reported: 0,
            xmpp_down_since: Some(Instant::now()),
            xmpp_outage_reported: false,
        }
    }
}

struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The operator's gRPC connections to the pods of all MucServices.
///
/// For each service, the operator connects to only one pod, and uses it for as long as it responds. Any pod will do,
/// because the connected pod forwards each call to the pod that is responsible for the object. The connected pod also
/// collects the state of the rooms from the pods that host them, and reports that state to the operator.
#[derive(Clone)]
pub struct Pods {
    connections: Arc<Mutex<HashMap<ServiceKey, Connection>>>,
    events: mpsc::UnboundedSender<PodEvent>,
}

impl Pods {
    /// Creates an empty set of connections that sends its events to `events`.
    pub fn new(events: mpsc::UnboundedSender<PodEvent>) -> Self {
        Self { connections: Arc::default(), events }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<ServiceKey, Connection>> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the connections so that each service in `wanted` is connected to one of its endpoints.
    pub fn sync(&self, wanted: HashMap<ServiceKey, (BTreeSet<Endpoint>, Security)>) {
        let mut connections = self.lock();
        // A deleted MucService is not in `wanted`. Keep its connection if a pod is still connected, because the
        // operator must still remove the service's configuration from the pods. [`Pods::disconnect`] drops the
        // connection afterwards.
        connections.retain(|service, connection| wanted.contains_key(service) || connection.client.is_some());
        for (service, (endpoints, security)) in wanted {
            let connection = connections.entry(service.clone()).or_default();
            if connection.security.as_ref() != Some(&security) {
                connection.deselect();
                // Replace the task. The old task may run briefly before it is aborted. It stops without changing the
                // connection, because `connection.wake` is no longer the `Notify` that it was given.
                connection.wake = Arc::default();
                let task = self.clone().maintain_connection(service, security.clone(), connection.wake.clone());
                connection.task = Some(AbortOnDrop(tokio::spawn(task)));
                connection.security = Some(security);
            }
            if connection.endpoints != endpoints {
                connection.endpoints = endpoints;
                if connection.current.as_ref().is_some_and(|current| !connection.endpoints.contains(current)) {
                    connection.deselect();
                }
                connection.wake.notify_one();
            }
            connection.update_outage_timer();
        }
    }

    /// Keeps one pod of the service connected, and fails over to the next one when the connection ends.
    async fn maintain_connection(self, service: ServiceKey, security: Security, wake: Arc<Notify>) {
        let mut backoff = RECONNECT_BACKOFF.0;
        // The endpoints tried in this round. A round ends with a back-off after every endpoint has been tried.
        let mut tried = BTreeSet::new();
        // The previously used endpoint. While there is none, `choose` picks at random, which spreads the connections
        // over the pods.
        let mut last = None;
        loop {
            let next = {
                let mut connections = self.lock();
                let Some(connection) =
                    connections.get_mut(&service).filter(|connection| Arc::ptr_eq(&connection.wake, &wake))
                else {
                    return;
                };
                let next = choose(&connection.endpoints, &tried, last.as_ref());
                connection.current.clone_from(&next);
                next
            };
            let Some(endpoint) = next else {
                // All endpoints have been tried. Back off, but try a new endpoint as soon as it appears.
                let pause = sleep(backoff.mul_f64(0.75 + 0.5 * engine::random()));
                tokio::select! {
                    () = pause => {
                        tried.clear();
                        backoff = (backoff * 2).min(RECONNECT_BACKOFF.1);
                    }
                    () = wake.notified() => {}
                }
                continue;
            };
            let result = tokio::select! {
                result = self.watch_reports(&service, &endpoint, &security) => result,
                () = self.wait_until_deselected(&service, &endpoint, &wake) => Err(WatchError::Deselected),
            };
            match result {
                Err(WatchError::Failed(why)) => {
                    tracing::debug!(?service, ?endpoint, why, "cannot connect to a pod");
                    tried.insert(endpoint.clone());
                }
                result => {
                    if let Err(WatchError::Interrupted(failed)) = result {
                        tracing::info!(?service, ?endpoint, %failed, "lost the connection to a pod; trying another");
                    }
                    // The connection did not fail during setup, so reset the back-off. Try all other endpoints before
                    // returning to this one.
                    tried = BTreeSet::from([endpoint.clone()]);
                    backoff = RECONNECT_BACKOFF.0;
                }
            }
            last = Some(endpoint);
            if let Some(connection) =
                self.lock().get_mut(&service).filter(|connection| Arc::ptr_eq(&connection.wake, &wake))
            {
                connection.deselect();
                connection.update_outage_timer();
            }
        }
    }

    /// Waits until `endpoint` is no longer the service's current endpoint.
    async fn wait_until_deselected(&self, service: &ServiceKey, endpoint: &Endpoint, wake: &Notify) {
        loop {
            wake.notified().await;
            if self.lock().get(service).is_none_or(|connection| connection.current.as_ref() != Some(endpoint)) {
                return;
            }
        }
    }

    /// Connects to a pod and processes its reports until the stream ends.
    async fn watch_reports(
        &self,
        service: &ServiceKey,
        endpoint: &Endpoint,
        security: &Security,
    ) -> Result<(), WatchError> {
        let addr = resolve(endpoint).await.map_err(WatchError::Failed)?;
        let side = match security {
            Security::Plain => ClientSide::plaintext(addr),
            Security::Mutual(Pem { cert, key, ca }) => {
                ClientSide::from_pem(cert, key, ca, &control_host(&service.0, &service.1))
            }
        };
        let client = Client::new(addr, side.map_err(|e| WatchError::Failed(e.to_string()))?);
        let mut reports = match timeout(CONNECT_TIMEOUT, client.watch()).await {
            Ok(reports) => Box::pin(reports.map_err(|e| WatchError::Failed(e.to_string()))?),
            Err(_) => return Err(WatchError::Failed(format!("no response within {} s", CONNECT_TIMEOUT.as_secs()))),
        };
        let mut initial_objects: BTreeSet<ObjectName> = BTreeSet::new();
        let mut complete = false;
        loop {
            let next = match timeout(if complete { Duration::MAX } else { INITIAL_REPORT_TIMEOUT }, reports.next())
                .await
            {
                Ok(Some(report)) => report,
                Ok(None) => return Ok(()),
                Err(_) => {
                    return Err(WatchError::Failed(format!("no report within {} s", INITIAL_REPORT_TIMEOUT.as_secs())));
                }
            };
            let report = next.map_err(|failed| {
                if complete { WatchError::Interrupted(failed) } else { WatchError::Failed(failed.to_string()) }
            })?;
            let completes_sync = report.complete && !complete;
            if !complete {
                initial_objects.extend(report.objects.iter().map(|o| o.name.clone()));
            }
            complete |= report.complete;
            self.handle_report(service, endpoint, report, completes_sync.then_some((&client, &initial_objects)));
        }
    }

    /// Records a report from the pod at `endpoint`. A new connection starts with an initial sync, a series of reports
    /// that covers all objects. For the last report of that series, `synced` holds the pod's client and the names of
    /// all those objects.
    fn handle_report(
        &self,
        service: &ServiceKey,
        endpoint: &Endpoint,
        report: NodeReport,
        synced: Option<(&Client, &BTreeSet<ObjectName>)>,
    ) {
        let mut connections = self.lock();
        let Some(connection) =
            connections.get_mut(service).filter(|connection| connection.current.as_ref() == Some(endpoint))
        else {
            return;
        };
        for object in report.objects {
            let name = object.name.clone();
            if name.kind == ObjectKind::MucService && object.connected == connection.xmpp_down_since.is_some() {
                connection.xmpp_down_since = (!object.connected).then(Instant::now);
                connection.xmpp_outage_reported = false;
                if object.connected {
                    // The service has connected to the XMPP server, so rooms with the status `NotConnected` need an
                    // update.
                    let _ = self.events.send(PodEvent::HostingChanged(service.clone()));
                }
            }
            if connection.inventory.record_report(object) {
                // The receiver is dropped only during shutdown.
                let _ = self.events.send(PodEvent::Changed(name));
            }
        }
        for name in report.removed {
            connection.inventory.remove(&name);
        }
        let Some((client, initial_objects)) = synced else { return };
        connection.inventory.retain_reports(initial_objects);
        if connection.incarnation != report.incarnation {
            // The operator has reached another pod, or the same pod after a restart, and that pod may use a different
            // database. Forget which objects were acknowledged earlier, and rely only on what this pod reports.
            connection.inventory.forget_acks();
            connection.incarnation = report.incarnation;
        }
        connection.client = Some(client.clone());
        tracing::info!(?service, ?endpoint, pod = report.node, "connected to a pod");
        connection.update_outage_timer();
        let _ = self.events.send(PodEvent::Connected(service.clone()));
    }

    /// Whether the operator is connected to a pod of the service and can send calls to it.
    pub fn reachable(&self, service: &ServiceKey) -> bool {
        self.lock().get(service).is_some_and(|connection| connection.client.is_some())
    }

    /// Sends an object's configuration to the service's pods. Returns their response, or `None` if no pod is reachable.
    pub async fn apply(&self, service: &ServiceKey, object: &Object) -> Option<Result<ApplyOutcome, CallError>> {
        let response = self.call(service, async |client| client.apply(object).await).await?;
        if let Ok(ApplyOutcome::Done(_)) = response {
            self.record_ack(service, &object.name, Some(object));
        }
        Some(response)
    }

    /// Removes an object from the pods. Returns `None` if no pod is reachable.
    pub async fn remove(&self, service: &ServiceKey, name: &ObjectName, uid: &str) -> Option<Result<bool, CallError>> {
        let response = self.call(service, async |client| client.remove(name, uid).await).await?;
        if response.is_ok() {
            self.record_ack(service, name, None);
        }
        Some(response)
    }

    async fn call<T>(
        &self,
        service: &ServiceKey,
        call: impl AsyncFnOnce(&Client) -> Result<T, CallError>,
    ) -> Option<Result<T, CallError>> {
        let (client, endpoint) = {
            let connections = self.lock();
            let connection = connections.get(service)?;
            (connection.client.clone()?, connection.current.clone()?)
        };
        Some(if let Ok(response) = timeout(CALL_TIMEOUT, call(&client)).await {
            response
        } else {
            // The call timed out, so the pod is hung. A healthy pod responds in time, even if it has to forward the
            // call and the other pod does not respond.
            if let Some(connection) =
                self.lock().get_mut(service).filter(|connection| connection.current.as_ref() == Some(&endpoint))
            {
                tracing::info!(?service, ?endpoint, "a call to a pod timed out; trying another pod");
                connection.deselect();
                connection.update_outage_timer();
                connection.wake.notify_one();
            }
            Err(CallError::Unavailable(format!("no response within {} s", CALL_TIMEOUT.as_secs())))
        })
    }

    /// Records that the pods have stored `object`, or have removed `name` if `object` is `None`.
    fn record_ack(&self, service: &ServiceKey, name: &ObjectName, object: Option<&Object>) {
        let mut connections = self.lock();
        let Some(connection) = connections.get_mut(service) else { return };
        match object {
            Some(object) => connection.inventory.record_ack(object),
            None => connection.inventory.remove(name),
        }
    }

    /// Returns the state of an object in the pods of `service`.
    pub fn view(&self, service: &ServiceKey, object: &Object) -> View {
        let connections = self.lock();
        let Some(connection) = connections.get(service) else { return View::default() };
        View {
            reachable: connection.client.is_some(),
            unreachable_for: connection.unreachable_since.map_or(Duration::ZERO, |since| since.elapsed()),
            current: connection.inventory.is_current(object),
            report: connection.inventory.report(object).cloned(),
        }
    }

    /// Records that the pods of `service` have `object` while it is declared.
    pub fn witness(&self, service: &ServiceKey, object: &Object) {
        if let Some(connection) = self.lock().get_mut(service) {
            connection.inventory.witness(object);
        }
    }

    /// Returns the pods' generation of a deleted room, unless it was deleted during the current connection to them.
    pub fn leftover_generation(&self, service: &ServiceKey, name: &ObjectName, uid: &str) -> Option<Generation> {
        let connections = self.lock();
        let inventory = &connections.get(service)?.inventory;
        if inventory.has_witnessed(name, uid) {
            return None;
        }
        // If the report is still missing, the pods refuse this generation as too low.
        Some(inventory.generation(name, uid).unwrap_or(Generation(0)))
    }

    /// Records that the desired state of an object has changed, for [`Pods::count_current_rooms`].
    pub fn invalidate(&self, service: &ServiceKey, name: &ObjectName) {
        if let Some(connection) = self.lock().get_mut(service) {
            connection.inventory.invalidate(name);
        }
    }

    /// Counts the rooms whose `desired` version the pods of `service` have stored.
    pub fn count_current_rooms<'a>(
        &self,
        service: &ServiceKey,
        desired: impl FnMut(&ObjectName) -> Option<&'a Object>,
    ) -> usize {
        self.lock().get_mut(service).map_or(0, |connection| connection.inventory.count_current_rooms(desired))
    }

    /// Returns the services whose pods have an object of this name, each with the uid of that object.
    pub fn holders(&self, name: &ObjectName) -> Vec<(ServiceKey, String)> {
        let connections = self.lock();
        connections
            .iter()
            .filter_map(|(key, connection)| Some((key.clone(), connection.inventory.uid(name)?.clone())))
            .collect()
    }

    /// Whether the pods of `service` are reachable, but have no version of an object from the generation `oldest` on.
    pub fn lacks(&self, service: &ServiceKey, name: &ObjectName, uid: &str, oldest: Generation) -> bool {
        self.lock().get(service).is_some_and(|connection| {
            connection.client.is_some() && connection.inventory.generation(name, uid).is_none_or(|held| held < oldest)
        })
    }

    /// Closes the connection to a service and discards its state.
    pub fn disconnect(&self, service: &ServiceKey) {
        self.lock().remove(service);
    }

    /// Returns the state of the service's connection to the XMPP server.
    pub fn connectivity(&self, service: &ServiceKey) -> Connectivity {
        let connections = self.lock();
        let Some(connection) = connections.get(service) else { return Connectivity::default() };
        let mut reports = connection.inventory.service_reports();
        let last_error =
            reports.find(|report| !report.connection_error.is_empty()).map(|report| report.connection_error.clone());
        let disconnected_for = connection.xmpp_down_since.map_or(Duration::ZERO, |since| since.elapsed());
        Connectivity {
            connected: connection.xmpp_down_since.is_none(),
            disconnected_for,
            last_error: last_error.unwrap_or_default(),
        }
    }

    /// Returns the name and uid of each object that the pods of a service have reported.
    pub fn reported(&self, service: &ServiceKey) -> Vec<(ObjectName, String)> {
        let connections = self.lock();
        let all = connections.get(service).into_iter().flat_map(|connection| connection.inventory.reports());
        all.map(|report| (report.name.clone(), report.uid.clone())).collect()
    }

    /// Emits a [`PodEvent`] for each outage whose duration has reached [`UNAVAILABLE_AFTER`] or [`UNHOSTED_AFTER`]
    /// since the last call.
    pub fn report_outages(&self) {
        for (service, connection) in self.lock().iter_mut() {
            let outage = connection.unreachable_since.map_or(Duration::ZERO, |since| since.elapsed());
            if outage >= UNAVAILABLE_AFTER && connection.thresholds_reported < 1 {
                connection.thresholds_reported = 1;
                let _ = self.events.send(PodEvent::Unreachable(service.clone()));
            }
            if outage >= UNHOSTED_AFTER && connection.thresholds_reported < 2 {
                connection.thresholds_reported = 2;
                let _ = self.events.send(PodEvent::HostingChanged(service.clone()));
            }
            if !connection.xmpp_outage_reported
                && connection.xmpp_down_since.is_some_and(|since| since.elapsed() >= UNHOSTED_AFTER)
            {
                connection.xmpp_outage_reported = true;
                let _ = self.events.send(PodEvent::HostingChanged(service.clone()));
            }
        }
    }
}

impl Connection {
    /// Drops the current endpoint and its client.
    fn deselect(&mut self) {
        self.current = None;
        self.client = None;
    }

    /// Starts or resets the outage timer, depending on whether a pod is connected.
    fn update_outage_timer(&mut self) {
        if self.client.is_some() {
            self.unreachable_since = None;
            self.thresholds_reported = 0;
        } else if self.unreachable_since.is_none() {
            self.unreachable_since = Some(Instant::now());
        }
    }
}

/// The reason why a pod's report stream ended.
enum WatchError {
    /// The connection failed before the pod had reported all of its objects (the initial sync).
    Failed(String),
    /// The stream failed after the initial sync.
    Interrupted(CallError),
    /// The pod was removed from the endpoints, or a call to it timed out.
    Deselected,
}

#[cfg(test)]
mod tests;
