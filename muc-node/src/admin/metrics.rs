//! The Prometheus metrics. No label may identify a room or a user, because their cardinality is unbounded.

mod collector;

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

use self::collector::StatusCollector;
use super::health::Health;
use super::status::Sample;
use crate::c2s::ClientMetrics;
use crate::link::Link;
use crate::store::Store;
use warren_model::ServiceLimits;
use warren_node::Node;
use warren_web::WebMetrics;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Limit {
    limit: Cow<'static, str>,
}

/// The counters and gauges that the event loop updates. Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    stanzas_in: Counter,
    refused: Family<Limit, Counter>,
    delayed: Family<Limit, Counter>,
    waiting: Gauge,
    deliveries: Counter,
    pings: Counter,
    breaks: Counter,
    overflows: Counter,
    too_large: Counter,
    connects: Counter,
    deleted_messages: Counter,
    deleted_bytes: Counter,
    online: Gauge,
    output: Gauge,
    uncommitted: Gauge,
    backlog: Gauge,
    rooms: Gauge,
    shards: Gauge,
    occupants: Gauge,
    clients: ClientMetrics,
    web: WebMetrics,
}

impl Metrics {
    /// Registers these metrics, and those that follow from `health`, for the admin listener.
    pub fn exporter(&self, health: Arc<Health>) -> Exporter {
        let mut registry = Registry::with_prefix("warren");
        let to = &mut registry;
        // Start every series at 0. Prometheus misses the first increase of a counter that appears only with its first
        // event.
        let limits =
            serde_json::to_value(ServiceLimits { store_bytes: 1, ..ServiceLimits::default() }).unwrap_or_default();
        for limit in limits.as_object().into_iter().flat_map(|limits| limits.keys()) {
            drop(self.refused.get_or_create(&Limit { limit: limit.clone().into() }));
            drop(self.delayed.get_or_create(&Limit { limit: limit.clone().into() }));
        }
        to.register("stanzas_in", "Stanzas received over the link", self.stanzas_in.clone());
        to.register("stanzas_refused", "Stanzas refused, by the limit that they exceeded", self.refused.clone());
        to.register("stanzas_delayed", "Stanzas that a rate limit delayed, by limit", self.delayed.clone());
        to.register("deliveries", "Stanzas written for occupants and peers", self.deliveries.clone());
        to.register("path_pings", "Pings sent to confirm delivery", self.pings.clone());
        to.register("path_breaks", "Replays caused by a possible loss of stanzas on a path", self.breaks.clone());
        to.register("path_overflows", "Times that the queued output exceeded its limit", self.overflows.clone());
        to.register("too_large", "Stanzas dropped because they exceed a server's size limit", self.too_large.clone());
        to.register("link_connects", "Streams that the XMPP server has accepted", self.connects.clone());
        to.register("retention_deleted_messages", "Messages deleted by retention", self.deleted_messages.clone());
        let help = "Size of the room log entries deleted by retention";
        to.register_with_unit("retention_deleted", help, Unit::Bytes, self.deleted_bytes.clone());
        to.register("link_online", "1 while the link is up on this node", self.online.clone());
        let bytes = |to: &mut Registry, name, help, gauge: &Gauge| {
            to.register_with_unit(name, help, Unit::Bytes, gauge.clone());
        };
        bytes(to, "output", "Output queued for the link", &self.output);
        bytes(to, "uncommitted", "Stanzas received but not yet committed", &self.uncommitted);
        bytes(to, "waiting", "Stanzas that wait for a rate limit or for output to drain", &self.waiting);
        bytes(to, "store_backlog", "Writes queued for the store", &self.backlog);
        to.register("shards_owned", "Shards that this node owns, out of 4096", self.shards.clone());
        to.register("rooms_loaded", "Rooms in memory", self.rooms.clone());
        to.register("occupants", "Sessions in the rooms in memory", self.occupants.clone());
        self.clients.register(to);
        self.web.register(to);
        to.register_collector(Box::new(StatusCollector(health)));
        Exporter(registry)
    }

    /// The metrics of direct clients.
    pub fn clients(&self) -> ClientMetrics {
        self.clients.clone()
    }

    /// The metrics of the HTTP listeners.
    pub(crate) fn web(&self) -> WebMetrics {
        self.web.clone()
    }

    /// Counts a received stanza.
    pub fn count_stanza(&self) {
        self.stanzas_in.inc();
    }

    /// Records whether this node's link (its connection to the XMPP network) is up.
    pub fn set_link_online(&self, online: bool) {
        self.online.set(online.into());
    }

    /// Counts a stanza that was refused for exceeding `limit`.
    pub fn count_refused(&self, limit: &'static str) {
        self.refused.get_or_create(&Limit { limit: limit.into() }).inc();
    }

    /// Copies the statistics of the node, its XMPP connection and the store into the metrics.
    pub(crate) fn update(&self, sample: &Sample, node: &Node, link: Option<&Link>, store: &Store) {
        let stats = node.egress().stats();
        let raise = |counter: &Counter, to: u64| {
            counter.inc_by(to.saturating_sub(counter.get()));
        };
        raise(&self.deliveries, stats.deliveries);
        raise(&self.pings, stats.pings);
        raise(&self.breaks, stats.chain_breaks);
        raise(&self.overflows, stats.overflows);
        raise(&self.too_large, stats.too_large);
        raise(&self.connects, link.map_or(0, Link::connect_count));
        raise(&self.deleted_messages, store.deletions().messages.load(Ordering::Relaxed));
        raise(&self.deleted_bytes, store.deletions().bytes.load(Ordering::Relaxed));
        for (&limit, &refused) in node.refused() {
            raise(&self.refused.get_or_create(&Limit { limit: limit.into() }), refused);
        }
        for (&limit, &delayed) in node.delayed() {
            raise(&self.delayed.get_or_create(&Limit { limit: limit.into() }), delayed);
        }
        let set = |gauge: &Gauge, to: usize| {
            gauge.set(i64::try_from(to).unwrap_or(i64::MAX));
        };
        set(&self.online, usize::from(link.is_some_and(Link::is_online)));
        set(&self.output, node.egress().queued_bytes());
        set(&self.uncommitted, node.uncommitted_bytes());
        set(&self.waiting, node.delayed_bytes() + node.deferred_bytes());
        set(&self.backlog, sample.store_backlog_bytes);
        set(&self.shards, sample.shards);
        set(&self.rooms, sample.rooms);
        set(&self.occupants, sample.sessions);
    }
}

/// The Prometheus registry that `/metrics` serves.
#[derive(Debug)]
pub struct Exporter(Registry);

impl Exporter {
    /// Encodes the metrics in the OpenMetrics text format.
    pub fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a `String` cannot fail.
        let _ = encode(&mut text, &self.0);
        text
    }
}
