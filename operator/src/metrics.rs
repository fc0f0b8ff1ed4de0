//! The operator's Prometheus metrics. No label contains the name of an object.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use warren_model::ObjectKind;

use crate::error::ReconcileError;
use crate::queue::{Job, Priority};

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Labels {
    what: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct KindLabels {
    kind: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct QueueLabels {
    queue: &'static str,
    priority: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct ErrorLabels {
    error: &'static str,
}

type Histograms<L> = Family<L, Histogram, fn() -> Histogram>;

/// A handle to the operator's metrics. Clones share the same values.
#[derive(Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
    writes: Family<Labels, Counter>,
    calls: Family<Labels, Counter>,
    failures: Family<Labels, Counter>,
    errors: Family<ErrorLabels, Counter>,
    plans: Counter<u64, AtomicU64>,
    validations: Counter<u64, AtomicU64>,
    queued: Gauge<i64, AtomicI64>,
    queued_statuses: Gauge<i64, AtomicI64>,
    reconcile_durations: Histograms<KindLabels>,
    queue_durations: Histograms<QueueLabels>,
    objects: Family<Labels, Gauge>,
    leads: Gauge<i64, AtomicI64>,
    unavailable: Gauge<i64, AtomicI64>,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::default();
        let (writes, calls, failures, objects) =
            (Family::default(), Family::default(), Family::default(), Family::<Labels, Gauge>::default());
        let (plans, leads, unavailable) = (Counter::default(), Gauge::default(), Gauge::default());
        registry.register("warren_operator_writes", "Writes to the API server", Family::clone(&writes));
        registry.register("warren_operator_calls", "Control calls to pods", Family::clone(&calls));
        registry.register("warren_operator_failures", "Failed operations, which are retried", Family::clone(&failures));
        let errors = Family::default();
        registry.register(
            "warren_operator_reconcile_errors",
            "Failed reconciliations by cause",
            Family::clone(&errors),
        );
        registry.register("warren_operator_plans", "Validation passes over changed objects", plans.clone());
        let queued = Gauge::default();
        registry.register("warren_operator_queued", "Objects waiting to be reconciled", queued.clone());
        registry.register("warren_operator_objects", "Objects by state", objects.clone());
        registry.register("warren_operator_leads", "1 if this process is the leader", leads.clone());
        registry.register(
            "warren_operator_unavailable_services",
            "MucServices that are unavailable and not scaled to 0",
            unavailable.clone(),
        );
        let (validations, queued_statuses) = (Counter::default(), Gauge::default());
        registry.register("warren_operator_validations", "Objects validated", validations.clone());
        registry.register("warren_operator_queued_statuses", "Statuses waiting to be written", queued_statuses.clone());
        // From 1 ms to 16 s, which exceeds the timeout of a call.
        let reconcile_durations =
            Histograms::new_with_constructor(|| Histogram::new(exponential_buckets(0.001, 2.0, 15)));
        let help = "Time to apply one object to the API server and the pods";
        registry.register_with_unit(
            "warren_operator_reconcile_duration",
            help,
            Unit::Seconds,
            reconcile_durations.clone(),
        );
        // From 1 ms to 17 minutes.
        let queue_durations = Histograms::new_with_constructor(|| Histogram::new(exponential_buckets(0.001, 4.0, 11)));
        let help = "Time that an object waited for a worker";
        registry.register_with_unit("warren_operator_queue_duration", help, Unit::Seconds, queue_durations.clone());
        let build = Family::<[(&str, &str); 2], Gauge>::default();
        build
            .get_or_create(&[("version", env!("CARGO_PKG_VERSION")), ("commit", warren_admin_cli::build::commit())])
            .set(1);
        registry.register("warren_operator_build_info", "1, with the program's version and commit as labels", build);
        let registry = Arc::new(registry);
        let metrics = Self {
            registry,
            writes,
            calls,
            failures,
            errors,
            plans,
            validations,
            queued,
            queued_statuses,
            reconcile_durations,
            queue_durations,
            objects,
            leads,
            unavailable,
        };
        metrics.expose_zeros();
        metrics
    }
}

impl Metrics {
    /// Creates every labelled series with the value 0. If a counter first appeared with the value 1, Prometheus's
    /// `rate()` would miss that increment.
    fn expose_zeros(&self) {
        for (family, values) in [
            (&self.writes, &["child", "event", "lease", "migration", "status"][..]),
            (&self.calls, &["apply", "remove", "restrict"]),
            (&self.failures, &["apply", "reconcile", "remove", "restrict"]),
        ] {
            for what in values {
                drop(family.get_or_create(&Labels { what }));
            }
        }
        for error in ReconcileError::LABELS {
            drop(self.errors.get_or_create(&ErrorLabels { error }));
        }
        for what in ["accepted", "refused"] {
            drop(self.objects.get_or_create(&Labels { what }));
        }
        for kind in [ObjectKind::MucService, ObjectKind::FederationPeer, ObjectKind::FederatedRoom] {
            drop(self.reconcile_durations.get_or_create(&KindLabels { kind: kind.as_str() }));
        }
        for queue in ["apply", "status"] {
            for priority in Priority::ALL.map(Priority::as_str) {
                drop(self.queue_durations.get_or_create(&QueueLabels { queue, priority }));
            }
        }
    }

    /// Counts a write to the API server.
    pub fn record_write(&self, what: &'static str) {
        self.writes.get_or_create(&Labels { what }).inc();
    }

    /// Counts a gRPC call that applies an object to a pod or removes one from it.
    pub fn record_call(&self, what: &'static str) {
        self.calls.get_or_create(&Labels { what }).inc();
    }

    /// Counts a failed operation.
    pub fn record_failure(&self, what: &'static str) {
        self.failures.get_or_create(&Labels { what }).inc();
    }

    /// Counts a failed reconciliation.
    pub fn record_error(&self, error: &ReconcileError) {
        self.record_failure("reconcile");
        self.errors.get_or_create(&ErrorLabels { error: error.label() }).inc();
    }

    /// Counts one pass that validated `validated` objects, and sets the total numbers of accepted and refused objects.
    pub fn record_plan(&self, validated: usize, accepted: usize, refused: usize) {
        self.plans.inc();
        self.validations.inc_by(validated as u64);
        let set = |what, n| {
            self.objects.get_or_create(&Labels { what }).set(i64::try_from(n).unwrap_or(i64::MAX));
        };
        set("accepted", accepted);
        set("refused", refused);
    }

    /// Records how long it took to apply an object.
    pub fn record_reconcile(&self, kind: ObjectKind, duration: Duration) {
        self.reconcile_durations.get_or_create(&KindLabels { kind: kind.as_str() }).observe(duration.as_secs_f64());
    }

    /// Records how long `job` waited in `queue`.
    pub fn record_queue_wait(&self, queue: &'static str, job: &Job) {
        let labels = QueueLabels { queue, priority: job.priority.as_str() };
        self.queue_durations.get_or_create(&labels).observe(job.waited.as_secs_f64());
    }

    /// Sets the numbers of objects that wait to be applied, and of statuses that wait to be written.
    pub fn set_queued(&self, objects: usize, statuses: usize) {
        self.queued.set(i64::try_from(objects).unwrap_or(i64::MAX));
        self.queued_statuses.set(i64::try_from(statuses).unwrap_or(i64::MAX));
    }

    /// Sets whether this process is the leader.
    pub fn set_leader(&self, is_leader: bool) {
        self.leads.set(is_leader.into());
    }

    /// Sets the number of services that are unavailable and not scaled to zero.
    pub fn set_unavailable(&self, services: usize) {
        self.unavailable.set(i64::try_from(services).unwrap_or(i64::MAX));
    }

    /// Renders all metrics in the OpenMetrics text format.
    pub fn render(&self) -> String {
        let mut text = String::new();
        // Writing to a string does not fail.
        let _ = encode(&mut text, &self.registry);
        text
    }
}
