//! Connects the [`Flow`] of one connection to the rest of the node, and to the peer's view of the link.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use warren_compact::LinkState;
use warren_compact::flow::{Flow, History, Measurement};
use warren_model::Bearer;

use super::budget::Budgets;
use crate::link::s2s::Shared;
use crate::link::s2s::traffic::{CompactProgress, Estimate, Traffic};
use crate::link::s2s::tuning::{Constrained, LinkTimers, Liveness};

/// How often a connection with a budget looks for the start of a new day.
const BUDGET_POLL_INTERVAL: Duration = Duration::from_secs(2);
const LOADING_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Adaptation {
    pub flow: Flow,
    /// The origin of the flow's times. It stays the same for all connections to the peer.
    origin: Instant,
    shared: Arc<Shared>,
    link: &'static Constrained,
    traffic: Traffic,
    budgets: Budgets,
    is_auto: bool,
    has_standby: bool,
    has_announced: bool,
    announced: Option<Measurement>,
    /// The bearer that the core knows, and whether its files are paused.
    published: Option<(Option<Bearer>, bool)>,
}

impl Adaptation {
    pub fn new(shared: Arc<Shared>, link: &'static Constrained, traffic: Traffic) -> Self {
        let (history, origin) = traffic.history().unwrap_or_else(|| (History::default(), Instant::now()));
        let budgets = Budgets::new(traffic.clone());
        shared.usage.wake();
        Self {
            flow: Flow::new(link.segment_bytes, link.fast_timers.is_some(), history, origin.elapsed()),
            origin,
            shared,
            link,
            traffic,
            budgets,
            is_auto: false,
            has_standby: false,
            has_announced: false,
            announced: None,
            published: None,
        }
    }

    /// Applies the current FederationPeer.
    pub fn configure(&mut self, domain: &str) {
        let peers = &self.shared.peers;
        self.is_auto = peers.is_auto(domain);
        self.has_standby = peers.has_standby(domain);
        self.budgets.own = peers.daily_budget(domain);
    }

    /// Converts an instant to a time of the flow.
    pub fn time(&self, instant: Instant) -> Duration {
        instant.saturating_duration_since(self.origin)
    }

    pub fn instant(&self, time: Duration) -> Instant {
        self.origin + time
    }

    /// Whether the link counts as fast. With `Normal`, it does until it has been measured.
    pub fn is_fast(&self) -> bool {
        self.link.fast_timers.is_some() && self.flow.history().bearer().map_or(!self.is_auto, |bearer| !bearer.is_slow)
    }

    pub fn timers(&self) -> LinkTimers {
        self.link.fast_timers.filter(|_| self.is_fast()).unwrap_or(self.link.timers)
    }

    /// The shorter timers for a hub with a standby, if they apply.
    pub fn failover(&self) -> Option<Liveness> {
        if !self.has_standby {
            return None;
        }
        // The fastest keepalives alone would exceed a small budget.
        let has_budget = self.budgets.usage().budget_bytes.is_some();
        if has_budget { self.link.timers } else { self.timers() }.failover
    }

    /// When to call [`Self::take_announcement`] and [`Self::publish`] again, if nothing happens before.
    pub fn deadline(&self, now: Instant) -> Option<Instant> {
        let interval = if self.budgets.is_loading() { LOADING_POLL_INTERVAL } else { BUDGET_POLL_INTERVAL };
        let budget = self.budgets.own.map(|_| now + interval);
        budget.into_iter().chain(self.flow.deadline().map(|time| self.instant(time))).min()
    }

    pub fn on_peer_state(&mut self, state: LinkState, now: Instant) {
        self.flow.on_peer_state(state.measurement, self.time(now));
        self.budgets.set_peer(state.budget);
    }

    /// Keeps what the loss of the connection reveals, for the next one and for the status.
    pub fn on_lost(&mut self, domain: &str, was_receiving_bulk: bool, now: Instant) {
        if let Some(interval) = self.flow.on_lost(self.time(now)) {
            let seconds = interval.as_secs();
            tracing::warn!(
                domain,
                seconds,
                "a NAT or a firewall seems to end idle connections; sending keepalives sooner"
            );
        }
        self.traffic.set_history(&self.flow.history(), self.origin);
        if was_receiving_bulk || self.flow.has_much_in_transit() {
            self.traffic.record_interrupted_transfer();
        }
    }

    /// Returns this site's view of the link, if the peer lacks it.
    pub fn take_announcement(&mut self) -> Option<LinkState> {
        let measurement = self.flow.measurement();
        let is_news = measurement.is_some_and(|new| self.announced.is_none_or(|known| new.differs_from(known)));
        if self.has_announced && !is_news && !self.budgets.has_news() {
            return None;
        }
        self.has_announced = true;
        self.announced = measurement.or(self.announced);
        Some(LinkState { measurement, budget: self.budgets.announce() })
    }

    /// Stores the state for the event loop's next report. Returns whether that report cannot wait.
    pub fn publish(&mut self, progress: CompactProgress) -> bool {
        let window = self.flow.window();
        let usage = self.budgets.usage();
        let pauses_files = usage.is_spent || self.budgets.is_loading() || self.is_auto && self.flow.is_measuring();
        self.traffic.set_estimate(Estimate {
            round_trip: window.base_round_trip(),
            bytes_per_second: window.bytes_per_second(),
        });
        self.traffic.set_history(&self.flow.history(), self.origin);
        self.traffic.record_compact(CompactProgress { usage, pauses_files, ..progress });
        let state = (self.flow.history().bearer(), pauses_files);
        self.published.replace(state) != Some(state)
    }
}
