//! The Prometheus metrics of client connections.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use warren_gateway::EndReason;

type ByLabel = Family<[(&'static str, &'static str); 1], Counter>;

/// The limits whose series start at 0, so that Prometheus sees their first increase.
const LIMITS: [&str; 6] = [
    "maxConnections",
    "maxUnauthenticated",
    "maxUnauthenticatedPerAddress",
    "loginTimeout",
    "maxSessionsPerAccount",
    "maxStanzaBytes",
];

/// The counters and gauges that the login runtime and the workers update. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct ClientMetrics {
    pub(super) unauthenticated: Gauge,
    pub(super) connections: Gauge,
    pub(super) sessions: Gauge,
    pub(super) queue_memory: Gauge,
    pub(super) writes: Counter,
    logins: ByLabel,
    ended: ByLabel,
    refused: ByLabel,
}

impl ClientMetrics {
    /// Adds the metrics to a registry.
    pub fn register(&self, to: &mut Registry) {
        let results = ["success", "failure"].map(|result| (&self.logins, "result", result));
        let reasons = EndReason::ALL.map(|reason| (&self.ended, "reason", reason.name()));
        let limits = LIMITS.map(|limit| (&self.refused, "limit", limit));
        for (family, label, value) in results.into_iter().chain(reasons).chain(limits) {
            drop(family.get_or_create(&[(label, value)]));
        }
        to.register("client_unauthenticated", "Client connections that are logging in", self.unauthenticated.clone());
        to.register("client_connections", "Authenticated client connections", self.connections.clone());
        to.register("client_sessions", "Client sessions, including resumable ones", self.sessions.clone());
        let help = "Memory of the clients' output queues";
        to.register_with_unit("client_queue", help, Unit::Bytes, self.queue_memory.clone());
        to.register("client_writes", "Batches of stanzas written to client connections", self.writes.clone());
        to.register("client_logins", "SASL attempts of clients, by result", self.logins.clone());
        to.register("client_sessions_ended", "Client sessions that ended, by reason", self.ended.clone());
        to.register("client_refused", "Client connections and stanzas refused, by limit", self.refused.clone());
    }

    pub(super) fn count_login(&self, succeeded: bool) {
        self.logins.get_or_create(&[("result", if succeeded { "success" } else { "failure" })]).inc();
    }

    pub(super) fn count_ended(&self, reason: EndReason) {
        self.ended.get_or_create(&[("reason", reason.name())]).inc();
    }

    pub(super) fn count_refused(&self, limit: &'static str) {
        self.refused.get_or_create(&[("limit", limit)]).inc();
    }

    /// Counts an authenticated connection until the result is dropped. Returns `None` if there are `max` already.
    pub(super) fn acquire_connection(&self, max: u32) -> Option<ConnectionPermit> {
        let others = self.connections.inc();
        let permit = ConnectionPermit(self.connections.clone());
        (others < i64::from(max)).then_some(permit)
    }
}

/// One of the node's `maxConnections`.
pub(super) struct ConnectionPermit(Gauge);

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// One worker's part of a gauge that all workers add to.
pub(super) struct GaugeShare {
    gauge: Gauge,
    value: i64,
}

impl GaugeShare {
    pub fn of(gauge: &Gauge) -> Self {
        Self { gauge: gauge.clone(), value: 0 }
    }

    pub fn set(&mut self, value: usize) {
        let value = i64::try_from(value).unwrap_or_default();
        self.gauge.inc_by(value - std::mem::replace(&mut self.value, value));
    }
}
