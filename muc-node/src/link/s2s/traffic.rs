//! Counts the bytes on the connections to each peer, and holds the measurements of the link to that peer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;
use warren_admin::Authentication;
use warren_compact::flow::History;
use warren_model::DailyUsage;
use warren_node::LinkReport;
use warren_room::Site;

use super::lock;
use super::usage::DailyCount;

/// A router's queue of 64 KiB takes almost four minutes at 2,400 bit/s.
const MAX_BLOCKED_TIME: Duration = Duration::from_mins(5);

/// The [`Traffic`] of each peer.
#[derive(Clone, Debug, Default)]
pub(super) struct TrafficTable(Arc<Mutex<BTreeMap<Box<str>, Traffic>>>);

impl TrafficTable {
    /// Adds the peers of `site`, and forgets all other domains.
    pub fn set_peers(&self, site: &Site) {
        let mut table = lock(&self.0);
        table.retain(|domain, _| site.peers.contains_key(domain));
        for domain in site.peers.keys() {
            table.entry(domain.clone()).or_default();
        }
    }

    /// Records how a domain has authenticated, if it is a peer.
    pub fn set_authentication(&self, domain: &str, method: Option<Authentication>) {
        if let Some(traffic) = self.get(domain) {
            lock(&traffic.0).authentication = method;
        }
    }

    pub fn all(&self) -> Vec<(Box<str>, Traffic)> {
        lock(&self.0).iter().map(|(domain, traffic)| (domain.clone(), traffic.clone())).collect()
    }

    /// `None` if the domain is not a peer.
    pub fn get(&self, domain: &str) -> Option<Traffic> {
        lock(&self.0).get(domain).cloned()
    }
}

/// The traffic with one peer. The connections update it, and the event loop polls it.
#[derive(Clone, Debug, Default)]
pub(super) struct Traffic(Arc<Mutex<TrafficState>>);

#[derive(Debug, Default)]
struct TrafficState {
    totals: Totals,
    authentication: Option<Authentication>,
    estimate: Estimate,
    /// Bytes have crossed one of the peer's connections since the last report.
    has_moved: bool,
    compact: CompactProgress,
    /// What the last compact connection has measured, and the origin of its times.
    history: Option<(History, Instant)>,
    today: DailyCount,
    /// The start of the first of the attempts that have failed in a row.
    failing_since: Option<Instant>,
    /// When the last connection was lost, if much data was in transit then.
    interrupted_at: Option<Instant>,
    /// The returns to a preferred address that have followed each other closely, and the time of the last.
    returns: Option<(u32, Instant)>,
}

/// The bytes of all connections, including TLS handshakes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    /// TCP payload.
    pub sent: u64,
    pub received: u64,
    /// An estimate for both directions.
    pub ip_bytes: u64,
}

/// The measured properties of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Estimate {
    pub round_trip: Option<Duration>,
    /// A lower bound, until the link has been saturated.
    pub bytes_per_second: Option<u64>,
}

/// The state of the stanzas on a compact link. The fields correspond to those of [`LinkReport`].
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CompactProgress {
    pub pending_bytes: usize,
    pub receiving: bool,
    pub moved: bool,
    pub usage: DailyUsage,
    pub pauses_files: bool,
}

impl Traffic {
    pub fn totals(&self) -> Totals {
        lock(&self.0).totals
    }

    pub fn authentication(&self) -> Option<Authentication> {
        lock(&self.0).authentication
    }

    pub fn estimate(&self) -> Estimate {
        lock(&self.0).estimate
    }

    pub fn set_estimate(&self, estimate: Estimate) {
        lock(&self.0).estimate = estimate;
    }

    pub fn history(&self) -> Option<(History, Instant)> {
        lock(&self.0).history
    }

    pub fn set_history(&self, history: &History, origin: Instant) {
        lock(&self.0).history = Some((*history, origin));
    }

    pub fn with_today<T>(&self, access: impl FnOnce(&mut DailyCount) -> T) -> T {
        access(&mut lock(&self.0).today)
    }

    /// The time since the first of the attempts that have failed in a row.
    pub fn failing_for(&self) -> Duration {
        lock(&self.0).failing_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub fn record_failed_attempt(&self, started_at: Instant) {
        lock(&self.0).failing_since.get_or_insert(started_at);
    }

    pub fn record_connection(&self) {
        let mut state = lock(&self.0);
        state.failing_since = None;
        state.interrupted_at = None;
    }

    pub fn record_interrupted_transfer(&self) {
        lock(&self.0).interrupted_at = Some(Instant::now());
    }

    /// Whether the data of the last connection may still fill a queue on the link.
    pub fn may_be_blocked(&self) -> bool {
        lock(&self.0).interrupted_at.is_some_and(|at| at.elapsed() < MAX_BLOCKED_TIME)
    }

    /// The number of returns to a preferred address in a row, unless the last is older than `max_age`.
    pub fn recent_returns(&self, max_age: Duration) -> u32 {
        lock(&self.0).returns.filter(|(_, at)| at.elapsed() < max_age).map_or(0, |(count, _)| count)
    }

    pub fn record_return(&self, count: u32) {
        lock(&self.0).returns = Some((count, Instant::now()));
    }

    pub fn record_compact(&self, progress: CompactProgress) {
        let compact = &mut lock(&self.0).compact;
        *compact = CompactProgress { moved: compact.moved || progress.moved, ..progress };
    }

    /// Returns the progress since the last call, of the compact link or else of the XML streams.
    pub fn take_report(&self, compact: bool) -> LinkReport {
        let mut state = lock(&self.0);
        let round_trip = state.estimate.round_trip.unwrap_or_default();
        let (progress, has_moved) = (state.compact, state.has_moved);
        (state.compact.moved, state.has_moved) = (false, false);
        if compact {
            let CompactProgress { pending_bytes, receiving, moved, usage, pauses_files } = progress;
            let bearer = state.history.and_then(|(history, _)| history.bearer());
            LinkReport { compact, round_trip, pending_bytes, receiving, moved, bearer, usage, pauses_files }
        } else {
            LinkReport { round_trip, moved: has_moved, ..LinkReport::default() }
        }
    }

    pub fn add(&self, bytes: Totals, has_moved: bool) {
        let mut state = lock(&self.0);
        state.totals.sent += bytes.sent;
        state.totals.received += bytes.received;
        state.totals.ip_bytes += bytes.ip_bytes;
        state.today.add(bytes.ip_bytes);
        state.has_moved |= has_moved;
    }
}
