//! Flow control for one connection, and the measurement of its bearer (docs/internals/design/0027-adapting-links.md).
//!
//! A [`Flow`] decides how much to send, when to probe, and when data is stuck behind a slower bearer. Its caller writes
//! the chunks, and reports the acknowledgements. Times count from any fixed instant.
//!
//! - `window`: how much data may be unacknowledged
//! - `gauge`: the rate and the round trip of this direction
//! - `classifier`: whether the bearer is fast or slow
//! - `keepalive`: how long a connection may be idle

mod classifier;
mod gauge;
mod keepalive;
mod window;

use std::time::Duration;

use warren_model::Bearer;

use self::classifier::Classifier;
use self::gauge::Gauge;
pub use self::gauge::{Measurement, Rate};
use self::keepalive::Keepalive;
pub use self::window::Window;

/// The most data in one chunk. With its header, it fills one TLS record.
pub const MAX_CHUNK_BYTES: usize = (16 << 10) - 3;
/// Less data crosses a radio link within 20 s, which is quicker than a new connection.
const MIN_STUCK_BYTES: usize = 6 << 10;
const MIN_STUCK_TIME: Duration = Duration::from_secs(4);
const STUCK_ROUND_TRIPS: u32 = 4;

/// What a site remembers of a link from one connection to the next.
#[derive(Clone, Copy, Debug, Default)]
pub struct History {
    gauge: Gauge,
    classifier: Classifier,
    keepalive: Keepalive,
}

impl History {
    /// The bearer, as last measured.
    pub fn bearer(&self) -> Option<Bearer> {
        self.classifier.bearer()
    }

    /// The round trip of an empty request, as last measured.
    pub fn round_trip(&self) -> Option<Duration> {
        self.gauge.round_trip()
    }
}

/// The sending side of one connection.
#[derive(Debug)]
pub struct Flow {
    window: Window,
    history: History,
    sends_probes: bool,
    /// The peer's measurement of the other direction.
    peer: Option<Measurement>,
    /// The peer reports promptly when it is too busy to read.
    has_prompt_heartbeats: bool,
    last_heartbeat: Duration,
    /// The data that has arrived while the oldest outstanding request was in transit.
    inbound_bytes: usize,
}

impl Flow {
    /// Creates the flow of a new connection with this TCP segment size. Without probes, only traffic measures the link.
    pub fn new(segment_bytes: u16, sends_probes: bool, mut history: History, now: Duration) -> Self {
        history.gauge.on_connected();
        history.keepalive.on_connected();
        Self {
            window: Window::new(segment_bytes, now),
            history,
            sends_probes,
            peer: None,
            has_prompt_heartbeats: false,
            last_heartbeat: now,
            inbound_bytes: 0,
        }
    }

    /// The window, which tells when a chunk may be sent, and its size.
    pub fn window(&self) -> &Window {
        &self.window
    }

    /// The state to pass to the next connection.
    pub fn history(&self) -> History {
        self.history
    }

    /// The measurement of this direction, for the peer.
    pub fn measurement(&self) -> Option<Measurement> {
        self.history.gauge.measurement().filter(|_| self.sends_probes)
    }

    /// Whether the bearer may have changed. Files must wait, because they would be sized for the previous one.
    pub fn is_measuring(&self) -> bool {
        self.sends_probes && self.history.gauge.is_measuring()
    }

    /// Applies the passage of time. Call it before each use of the window, and at the [`Self::deadline`].
    pub fn tick(&mut self, now: Duration) {
        self.window.expire(now);
        let History { gauge, classifier, .. } = &mut self.history;
        if let Some(round_trip) = gauge.round_trip() {
            let own = gauge.measurement().map(|it| it.rate);
            classifier.update(round_trip, own, self.peer.map(|it| it.rate), now);
        }
    }

    /// When a slow bearer will count as fast.
    pub fn deadline(&self) -> Option<Duration> {
        self.history.classifier.deadline()
    }

    /// Records a chunk with data. Returns whether it must request an acknowledgement.
    pub fn send(&mut self, bytes: usize, now: Duration) -> bool {
        self.window.send(bytes, now)
    }

    /// Records a request that only tests whether the peer responds.
    pub fn send_keepalive(&mut self, now: Duration) {
        self.window.request(None, now);
    }

    /// The idle time before a keepalive: the profile's `default`, or less behind a NAT.
    pub fn keepalive_interval(&self, default: Duration, now: Duration) -> Duration {
        self.history.keepalive.interval(default, now)
    }

    /// Records that the outstanding request ends an idle time of `interval`.
    pub fn on_idle_request(&mut self, interval: Duration) {
        self.history.keepalive.on_sent(interval);
    }

    /// Records the loss of the connection. Returns the new keepalive interval, if a NAT is the likely cause.
    pub fn on_lost(&mut self, now: Duration) -> Option<Duration> {
        self.history.keepalive.on_lost(now)
    }

    /// When to call [`Self::send_probe`], provided that no data is waiting.
    pub fn probe_at(&self) -> Option<Duration> {
        let may_send = self.sends_probes && self.window.is_open();
        self.history.gauge.probe_at(self.window.waiting_since().is_none()).filter(|_| may_send)
    }

    /// Whether the next probe has padding.
    pub fn is_probe_padded(&self) -> bool {
        self.history.gauge.is_probe_padded()
    }

    /// Records a probe, and returns the number of bytes of padding that must precede its request.
    pub fn send_probe(&mut self, now: Duration) -> usize {
        let padding = self.history.gauge.begin_probe();
        self.window.request(Some(padding), now);
        padding
    }

    /// Records that chunk data has arrived.
    pub fn on_data(&mut self, bytes: usize, now: Duration) {
        // A fixed profile sends no probes, so only these requests measure its round trip.
        if self.sends_probes {
            self.window.record_arrival(now);
        }
        if self.window.waiting_since().is_some() {
            self.inbound_bytes = self.inbound_bytes.saturating_add(bytes);
        }
    }

    /// Records that the peer is too busy to read.
    pub fn on_heartbeat(&mut self, now: Duration) {
        self.last_heartbeat = now;
    }

    /// Records the peer's [`LinkState`](crate::LinkState).
    pub fn on_peer_state(&mut self, measurement: Option<Measurement>, now: Duration) {
        self.has_prompt_heartbeats = true;
        if let Some(measurement) = measurement.filter(|it| Some(*it) != self.peer) {
            self.history.gauge.compare(measurement, now);
            self.peer = Some(measurement);
        }
    }

    /// Records an acknowledgement. Returns the data that it covers, or `None` if no request is outstanding.
    pub fn acknowledge(&mut self, now: Duration) -> Option<usize> {
        let competes = self.sends_probes && self.history.gauge.has_capacity();
        let sample = self.window.acknowledge(competes, self.inbound_bytes, now)?;
        self.history.keepalive.on_acknowledged();
        let gauge = &mut self.history.gauge;
        let before = gauge.measurement();
        let has_met_padding = self.last_heartbeat + sample.round_trip > now;
        gauge.record(&sample, self.inbound_bytes, has_met_padding, now);
        let is_news = gauge.measurement().is_some_and(|own| before.is_none_or(|before| own.differs_from(before)));
        if let Some(peer) = self.peer.filter(|_| is_news) {
            gauge.compare_rates(peer.rate, now);
        }
        if self.window.waiting_since().is_none() {
            self.inbound_bytes = 0;
            self.history.gauge.on_drained();
        }
        self.tick(now);
        Some(sample.bytes)
    }

    /// Whether the kernel would need long to deliver the unacknowledged data over a slow bearer.
    pub fn has_much_in_transit(&self) -> bool {
        self.window.requested_bytes() >= MIN_STUCK_BYTES
    }

    /// When to reset the connection, because data that was sent for a faster bearer blocks new messages. An outage looks
    /// the same, and the reset does no harm then.
    pub fn stuck_at(&self) -> Option<Duration> {
        let since = self.window.waiting_since()?.max(self.last_heartbeat);
        let patience = (self.window.expected_round_trip()? * STUCK_ROUND_TRIPS).max(MIN_STUCK_TIME);
        // After a burst of loss, the acknowledgements are late too, but they keep coming.
        let at = (since + patience).max(self.window.last_ack() + patience / STUCK_ROUND_TRIPS);
        (self.has_prompt_heartbeats && self.has_much_in_transit()).then_some(at)
    }
}
