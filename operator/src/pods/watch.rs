//! The task that keeps one pod of a service connected, and records its reports.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use warren_control::CallError;
use warren_control::grpc::tls::ClientSide;
use warren_control::grpc::{Client, NodeReport};
use warren_model::backoff::Backoff;
use warren_model::cluster::NODE_PROTOCOL;
use warren_model::{ObjectKind, ObjectName};

use super::endpoint::{Endpoint, choose, resolve};
use super::{PodEvent, Pods, Security};
use crate::build::ServiceKey;
use crate::dereference::Pem;
use crate::engine;
use crate::workload::control_host;

/// The initial and the maximum back-off after all pods of a service have been tried.
const RECONNECT_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));
/// The timeout for opening the gRPC stream on which a pod reports the state of its objects.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for each message of the initial sync, in which a newly connected pod reports all objects of its service.
/// This timeout must exceed the 2 s that the pod may spend waiting for reports from the service's other pods.
const INITIAL_REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a pod's report stream ended.
enum WatchError {
    /// The connection failed before the pod had reported all of its objects (the initial sync).
    Failed(String),
    /// The pod has this protocol number, so it could misread any call.
    OtherProtocol(u32),
    /// The stream failed after the initial sync.
    Interrupted(CallError),
    /// The pod was removed from the endpoints, or a call to it timed out.
    Deselected,
}

impl Pods {
    /// Keeps one pod of the service connected, and fails over to the next one when the connection ends.
    pub(super) async fn maintain_connection(self, service: ServiceKey, security: Security, wake: Arc<Notify>) {
        let (first, max) = RECONNECT_BACKOFF;
        let mut backoff = Backoff::default();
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
                let pause = sleep(backoff.delay(first, max).mul_f64(0.75 + 0.5 * engine::random()));
                tokio::select! {
                    () = pause => {
                        tried.clear();
                        backoff.advance(first, max);
                    }
                    () = wake.notified() => {}
                }
                continue;
            };
            let result = tokio::select! {
                result = self.watch_reports(&service, &endpoint, &security) => result,
                () = self.wait_until_deselected(&service, &endpoint, &wake) => Err(WatchError::Deselected),
            };
            let other_protocol = if let Err(WatchError::OtherProtocol(number)) = result { Some(number) } else { None };
            match result {
                Err(WatchError::OtherProtocol(_)) => drop(tried.insert(endpoint.clone())),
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
                    backoff.reset();
                }
            }
            if let Some(connection) =
                self.lock().get_mut(&service).filter(|connection| Arc::ptr_eq(&connection.wake, &wake))
            {
                connection.deselect();
                connection.update_outage_timer();
                let before = connection.other_protocol();
                connection.other_protocols.remove(&endpoint);
                connection.other_protocols.extend(other_protocol.map(|number| (endpoint.clone(), number)));
                if connection.other_protocol() != before {
                    let _ = self.events.send(PodEvent::HostingChanged(service.clone()));
                }
            }
            last = Some(endpoint);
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
            if report.protocol != NODE_PROTOCOL {
                return Err(WatchError::OtherProtocol(report.protocol));
            }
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
        connection.other_protocols.clear();
        tracing::info!(?service, ?endpoint, pod = report.node, "connected to a pod");
        connection.update_outage_timer();
        let _ = self.events.send(PodEvent::Connected(service.clone()));
    }
}
