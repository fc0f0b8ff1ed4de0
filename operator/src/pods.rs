//! Control connections: the gRPC connections over which the operator configures the pods of each MucService.

mod endpoint;
mod inventory;
pub mod readiness;
mod state;
mod watch;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use warren_control::grpc::Client;
use warren_control::{ApplyOutcome, CallError, RoomDeletion};
use warren_model::grants::Grants;
use warren_model::{Object, ObjectName};

use crate::build::ServiceKey;
use crate::dereference::Pem;

pub use endpoint::{Endpoint, endpoints, resolve};
use inventory::Inventory;
pub use state::{Connectivity, View};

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
    /// [`UNHOSTED_AFTER`], and when they turn out to have another protocol number.
    HostingChanged(ServiceKey),
    /// A problem that the service's nodes report has started, changed or ended.
    ProblemsChanged(ServiceKey),
}

/// The operator's connection to one pod of a MucService, and the state received over it.
struct Connection {
    security: Option<Security>,
    endpoints: BTreeSet<Endpoint>,
    /// The pods that have another protocol number, which they reported at the last attempt to connect.
    other_protocols: BTreeMap<Endpoint, u32>,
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
            other_protocols: BTreeMap::new(),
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
                connection.other_protocols.retain(|endpoint, _| endpoints.contains(endpoint));
                connection.endpoints = endpoints;
                if connection.current.as_ref().is_some_and(|current| !connection.endpoints.contains(current)) {
                    connection.deselect();
                }
                connection.wake.notify_one();
            }
            connection.update_outage_timer();
        }
    }

    /// Whether the operator is connected to a pod of the service and can send calls to it.
    pub fn reachable(&self, service: &ServiceKey) -> bool {
        self.lock().get(service).is_some_and(|connection| connection.client.is_some())
    }

    /// Sends an object's configuration to the service's pods. Returns their response, or `None` if no pod is reachable.
    pub async fn apply(&self, service: &ServiceKey, object: &Object) -> Option<Result<ApplyOutcome, CallError>> {
        self.replace(service, None, object).await
    }

    /// Like [`Self::apply`], but the object takes the place of the one with the uid `predecessor`.
    pub async fn replace(
        &self,
        service: &ServiceKey,
        predecessor: Option<&str>,
        object: &Object,
    ) -> Option<Result<ApplyOutcome, CallError>> {
        let response = self.call(service, async |client| client.replace(predecessor, object).await).await?;
        if let Ok(ApplyOutcome::Done(_)) = response {
            self.record_ack(service, &object.name, Some(object));
        }
        Some(response)
    }

    /// Removes an object from the pods. Returns `None` if no pod is reachable.
    pub async fn remove(
        &self,
        service: &ServiceKey,
        name: &ObjectName,
        uid: &str,
        deletion: RoomDeletion,
    ) -> Option<Result<bool, CallError>> {
        let response = self.call(service, async |client| client.remove(name, uid, deletion).await).await?;
        if response.is_ok() {
            self.record_ack(service, name, None);
        }
        Some(response)
    }

    /// Restricts the pods' version of an object to `grants`. Returns `None` if no pod is reachable.
    pub async fn restrict(
        &self,
        service: &ServiceKey,
        name: &ObjectName,
        grants: &Grants,
    ) -> Option<Result<bool, CallError>> {
        let response = self.call(service, async |client| client.restrict(name, grants).await).await?;
        if response != Ok(false)
            && let Some(connection) = self.lock().get_mut(service)
        {
            connection.inventory.record_restriction(name);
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

    /// Closes the connection to a service and discards its state.
    pub fn disconnect(&self, service: &ServiceKey) {
        self.lock().remove(service);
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

    /// The protocol number of the service's pods, if that is why none is connected.
    fn other_protocol(&self) -> Option<u32> {
        if self.client.is_some() { None } else { self.other_protocols.values().copied().next() }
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

#[cfg(test)]
mod tests;
