//! Measures the round trip and the rate of one direction.
//!
//! The shortest round trip identifies the bearer, and every acknowledgement checks it. After a change, padded requests of
//! growing size measure the rate, until one takes noticeably longer than an empty request (variable packet size probing).
//! Traffic that saturates the link measures the rate too.
//!
//! A burst of loss and other flows make single samples too low. A lower rate therefore counts only if a second sample
//! confirms it.

use std::time::Duration;

use super::classifier::{FAST_BYTES_PER_SECOND, SLOW_ROUND_TRIP};
use super::window::Sample;

const FIRST_PROBE_BYTES: usize = 300;
/// The largest probe fits in TCP's initial congestion window, and shows that a bearer is fast.
const LAST_PROBE_BYTES: usize = 4800;
const PROBE_GROWTH: usize = 4;
/// A shorter delay may be jitter.
const MIN_DELAY: Duration = Duration::from_millis(200);
/// Reveals a new rate if the round trip has not changed.
const CHECK_INTERVAL: Duration = Duration::from_mins(30);
/// The first delay before a doubtful result is checked. It doubles each time.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Few slow bearers have a shorter round trip, so a busy machine is the likelier cause of a slow probe.
const MIN_PLAUSIBLE_ROUND_TRIP: Duration = Duration::from_millis(100);
/// A longer round trip restarts the measurement at most once in this many round trips, because it varies on a lossy link.
const RESTART_ROUND_TRIPS: u32 = 50;
/// More data, in either direction, may have delayed a probe.
const MAX_QUIET_BYTES: usize = 100;
/// The shortest saturation that measures the rate.
const MIN_SATURATION_TIME: Duration = Duration::from_secs(4);
const SATURATION_ROUND_TRIPS: u32 = 4;
/// A longer delay is not the queue of another flow, and a larger probe could block the link for minutes.
const MAX_FOREIGN_DELAY: Duration = Duration::from_secs(3);
/// A lower rate is a new bearer, and not a share of a fast one.
const MIN_SHARE_BYTES_PER_SECOND: u64 = FAST_BYTES_PER_SECOND / 4;

/// The rate of chunk data in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// The value.
    pub bytes_per_second: u64,
    /// Nothing has saturated the link, so it may be faster.
    pub is_lower_bound: bool,
}

impl Rate {
    fn of(bytes: usize, time: Duration, is_lower_bound: bool) -> Self {
        let rate = bytes as u128 * 1_000_000 / time.as_micros().max(1);
        Self { bytes_per_second: u64::try_from(rate).unwrap_or(u64::MAX).max(1), is_lower_bound }
    }

    fn of_probe(bytes: usize, delay: Duration, is_quiet: bool) -> Self {
        let rate = Self::of(bytes, delay, false);
        // TCP's congestion window or other traffic may have caused the delay.
        Self { is_lower_bound: rate.is_fast() || !is_quiet, ..rate }
    }

    pub(super) fn is_fast(self) -> bool {
        self.bytes_per_second >= FAST_BYTES_PER_SECOND
    }

    fn is_far_below(self, other: Self) -> bool {
        self.bytes_per_second < other.bytes_per_second / 2
    }

    /// Whether the difference is worth reporting.
    pub fn differs_from(self, other: Self) -> bool {
        let low = self.bytes_per_second.min(other.bytes_per_second);
        self.is_lower_bound != other.is_lower_bound
            || self.is_fast() != other.is_fast()
            || self.bytes_per_second.abs_diff(other.bytes_per_second) > low / 3
    }
}

/// The properties of one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measurement {
    /// The round trip of an empty request.
    pub round_trip: Duration,
    /// The rate towards the other site.
    pub rate: Rate,
}

impl Measurement {
    /// Whether the difference is worth reporting.
    pub fn differs_from(self, other: Self) -> bool {
        self.rate.differs_from(other.rate) || is_other_bearer(self.round_trip, other.round_trip)
    }
}

fn is_much_shorter(sample: Duration, base: Duration) -> bool {
    sample + Duration::from_millis(50) < base * 2 / 3
}

fn is_much_longer(sample: Duration, base: Duration) -> bool {
    sample > base * 2 + MIN_DELAY
}

fn is_other_bearer(first: Duration, second: Duration) -> bool {
    is_much_longer(first, second) || is_much_longer(second, first)
}

/// The next request that the gauge needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    /// An empty request, which is the first of a connection.
    #[default]
    Connect,
    /// An empty request that is alone on the link.
    Confirm,
    /// A padded request. `first_result` is set if it repeats the previous one.
    Probe { bytes: usize, first_result: Option<Rate> },
    /// An empty request, which shows whether the padding of the previous one has caused its `delay`.
    Control { bytes: usize, delay: Duration, is_quiet: bool },
    /// None before the next check.
    Idle,
}

const FIRST_PROBE: Step = Step::Probe { bytes: FIRST_PROBE_BYTES, first_result: None };

/// The acknowledgements since a request has waited in a queue.
#[derive(Clone, Copy, Debug)]
struct Saturation {
    since: Duration,
    /// The count of inbound data at that time.
    inbound_bytes: usize,
    bytes: usize,
    queued_bytes: usize,
    samples: u32,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Gauge {
    round_trip: Option<Duration>,
    /// `None` while a new bearer is being measured.
    rate: Option<Rate>,
    step: Step,
    awaits_probe: bool,
    saturation: Option<Saturation>,
    restarted_at: Duration,
    check_at: Duration,
    doubtful_results: u32,
    /// The last saturated rate, if it was much lower than `rate`.
    unconfirmed_fall: Option<Rate>,
    /// `rate` is the result of a fall that no probe has checked yet.
    has_fallen: bool,
    has_capacity: bool,
}

impl Gauge {
    pub fn on_connected(&mut self) {
        self.step = Step::Connect;
        self.awaits_probe = false;
        self.saturation = None;
    }

    pub fn on_drained(&mut self) {
        self.saturation = None;
    }

    pub fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    pub fn measurement(&self) -> Option<Measurement> {
        Some(Measurement { round_trip: self.round_trip?, rate: self.rate? })
    }

    /// Whether the bearer has been fast. Its rate may since have fallen to a share of it.
    pub fn has_capacity(&self) -> bool {
        self.has_capacity
    }

    pub fn is_measuring(&self) -> bool {
        self.rate.is_none() || matches!(self.step, Step::Connect | Step::Confirm)
    }

    /// `is_alone` tells whether no request is outstanding.
    pub fn probe_at(&self, is_alone: bool) -> Option<Duration> {
        match self.step {
            _ if self.awaits_probe => None,
            Step::Connect | Step::Confirm => is_alone.then_some(Duration::ZERO),
            _ if self.saturation.is_some() => None,
            Step::Probe { .. } | Step::Control { .. } => Some(Duration::ZERO),
            Step::Idle => Some(self.check_at),
        }
    }

    pub fn is_probe_padded(&self) -> bool {
        matches!(self.step, Step::Probe { .. } | Step::Idle)
    }

    /// Returns the padding.
    pub fn begin_probe(&mut self) -> usize {
        self.awaits_probe = true;
        if self.step == Step::Idle {
            self.step = FIRST_PROBE;
        }
        if let Step::Probe { bytes, .. } = self.step { bytes } else { 0 }
    }

    /// Checks this direction if the peer has found a different bearer.
    /// An idle acceptor sends no requests, so it has no samples.
    pub fn compare(&mut self, peer: Measurement, now: Duration) {
        let Some(own) = self.round_trip.filter(|_| self.step == Step::Idle) else { return };
        if is_much_shorter(peer.round_trip, own) || is_much_longer(peer.round_trip, own) {
            self.step = Step::Confirm;
        }
        self.compare_rates(peer.rate, now);
    }

    /// Brings the next check forward if the peer's rate casts doubt on this one.
    pub fn compare_rates(&mut self, peer: Rate, now: Duration) {
        let Some(own) = self.rate else { return };
        let is_outdone = !own.is_fast() && peer.bytes_per_second / 2 > own.bytes_per_second;
        if peer.is_fast() != own.is_fast() || is_outdone {
            self.check_at = self.check_at.min(now + RETRY_DELAY);
        }
    }

    /// `inbound_bytes` is the data that has arrived since no request was last outstanding. `has_met_padding` tells
    /// whether a probe of the peer has arrived during the round trip.
    pub fn record(&mut self, sample: &Sample, inbound_bytes: usize, has_met_padding: bool, now: Duration) {
        self.awaits_probe &= sample.probe_bytes.is_none();
        if self.is_from_new_bearer(sample, inbound_bytes) {
            self.restart(sample, now);
            return;
        }
        let base = self.round_trip.unwrap_or(sample.round_trip).min(sample.round_trip);
        self.round_trip = Some(base);
        match (self.step, sample.probe_bytes) {
            (Step::Connect | Step::Confirm, Some(0)) => {
                self.step = if self.rate.is_some() { Step::Idle } else { FIRST_PROBE };
            }
            (Step::Probe { bytes, first_result }, Some(padding)) if padding == bytes => {
                let is_quiet = sample.bytes_ahead + inbound_bytes <= MAX_QUIET_BYTES;
                self.record_probe(bytes, sample.round_trip.saturating_sub(base), first_result, is_quiet, now);
            }
            (Step::Control { bytes, delay, is_quiet }, Some(0)) => {
                let own_delay = delay.saturating_sub(sample.round_trip.saturating_sub(base));
                let was_alone = sample.is_alone && inbound_bytes == 0 && !has_met_padding;
                if was_alone && own_delay < MIN_DELAY.min(delay / 2) && delay <= MAX_FOREIGN_DELAY {
                    self.record_probe(bytes, own_delay, None, is_quiet, now);
                } else {
                    self.step = Step::Probe { bytes, first_result: Some(Rate::of_probe(bytes, delay, is_quiet)) };
                }
            }
            (Step::Idle, _)
                if self.is_late(sample, inbound_bytes) && now >= self.restarted_at + base * RESTART_ROUND_TRIPS =>
            {
                self.step = Step::Confirm;
            }
            _ => {}
        }
        if sample.bytes > 0 {
            self.record_delivery(sample, base, inbound_bytes, now);
        }
        if let Some(rate) = self.rate {
            self.has_capacity =
                rate.is_fast() || self.has_capacity && rate.bytes_per_second >= MIN_SHARE_BYTES_PER_SECOND;
        }
    }

    fn is_from_new_bearer(&self, sample: &Sample, inbound_bytes: usize) -> bool {
        let Some(base) = self.round_trip else { return true };
        let confirms_delay = matches!(self.step, Step::Connect | Step::Confirm) && sample.probe_bytes.is_some();
        is_much_shorter(sample.round_trip, base) || confirms_delay && self.is_late(sample, inbound_bytes)
    }

    /// Whether a request that had the link to itself took much longer than its size and the inbound data explain.
    fn is_late(&self, sample: &Sample, inbound_bytes: usize) -> bool {
        // The opposite direction may be slower.
        let bytes = sample.bytes + sample.probe_bytes.unwrap_or(0) + inbound_bytes * 2;
        let millis = self.rate.map_or(0, |rate| bytes as u64 * 1000 / rate.bytes_per_second);
        let delay = sample.round_trip.saturating_sub(Duration::from_millis(millis));
        sample.is_alone && self.round_trip.is_some_and(|base| is_much_longer(delay, base))
    }

    fn restart(&mut self, sample: &Sample, now: Duration) {
        *self = Self {
            round_trip: Some(sample.round_trip),
            step: if sample.probe_bytes == Some(0) { FIRST_PROBE } else { Step::Confirm },
            awaits_probe: self.awaits_probe,
            restarted_at: now,
            ..Self::default()
        };
    }

    /// `delay` is the time by which the padding has lengthened the round trip.
    fn record_probe(&mut self, bytes: usize, delay: Duration, first: Option<Rate>, is_quiet: bool, now: Duration) {
        if delay < MIN_DELAY {
            let is_confirmed = self.rate.is_some_and(Rate::is_fast) && !self.has_fallen;
            if bytes < LAST_PROBE_BYTES && !is_confirmed {
                self.step = Step::Probe { bytes: bytes * PROBE_GROWTH, first_result: None };
                return;
            }
            if !is_confirmed {
                self.rate = Some(Rate::of(bytes, delay.max(MIN_DELAY / 2), true));
            }
            return self.finish_check(false, now);
        }
        let rate = Rate::of_probe(bytes, delay, is_quiet);
        let is_doubtful = !is_quiet || self.round_trip < Some(MIN_PLAUSIBLE_ROUND_TRIP);
        let is_news = self.rate.is_none_or(|known| known.differs_from(rate));
        if is_news && first.is_none() && self.round_trip < Some(SLOW_ROUND_TRIP) {
            self.step = Step::Control { bytes, delay, is_quiet };
            return;
        }
        // Other traffic and a busy machine can only delay a probe.
        let best = first.filter(|first| first.bytes_per_second > rate.bytes_per_second).unwrap_or(rate);
        if !is_doubtful || self.rate.is_none_or(|known| known.bytes_per_second < best.bytes_per_second) {
            self.rate = Some(best);
        } else if let Some(known) = self.rate.as_mut().filter(|_| !is_quiet) {
            // The bearer may have become faster unnoticed.
            known.is_lower_bound = true;
        }
        self.finish_check(is_doubtful, now);
        // A longer route may have caused the delay.
        if self.round_trip.is_some_and(|base| is_much_longer(base + delay, base)) {
            self.step = Step::Confirm;
        }
    }

    fn finish_check(&mut self, is_doubtful: bool, now: Duration) {
        let backoff = RETRY_DELAY.saturating_mul(2_u32.saturating_pow(self.doubtful_results));
        // A probe on a very slow bearer takes seconds.
        let retry_delay = backoff.max(self.round_trip.unwrap_or_default() * 10);
        self.check_at = now + if is_doubtful { retry_delay.min(CHECK_INTERVAL) } else { CHECK_INTERVAL };
        self.doubtful_results = if is_doubtful { self.doubtful_results.saturating_add(1) } else { 0 };
        self.has_fallen &= is_doubtful;
        self.step = Step::Idle;
    }

    fn record_delivery(&mut self, sample: &Sample, base: Duration, inbound_bytes: usize, now: Duration) {
        let bound = Rate { bytes_per_second: sample.bytes_per_second, is_lower_bound: true };
        if self.rate.is_some_and(|known| !bound.is_far_below(known)) {
            self.unconfirmed_fall = None;
        }
        let is_news = match self.rate {
            None => bound.is_fast(),
            Some(known) if known.is_lower_bound => bound.bytes_per_second > known.bytes_per_second,
            Some(known) => bound.bytes_per_second > known.bytes_per_second.saturating_mul(3) / 2,
        };
        if is_news {
            // A faster bearer has a shorter round trip, which the queue of a running transfer would hide.
            if self.step == Step::Idle && self.rate.is_some_and(|known| !known.is_lower_bound && !known.is_fast()) {
                self.step = Step::Confirm;
            }
            self.rate = Some(bound);
        }
        let is_queued = sample.is_backlogged && sample.round_trip >= base + (base / 4).max(MIN_DELAY * 3 / 4);
        let Some(saturation) = &mut self.saturation else {
            self.saturation =
                is_queued.then_some(Saturation { since: now, inbound_bytes, bytes: 0, queued_bytes: 0, samples: 0 });
            return;
        };
        saturation.samples = saturation.samples.saturating_add(1);
        saturation.bytes += sample.bytes;
        saturation.queued_bytes += if is_queued { sample.bytes } else { 0 };
        let time = now.saturating_sub(saturation.since);
        if saturation.samples < 3 || time < MIN_SATURATION_TIME.max(base * SATURATION_ROUND_TRIPS) {
            return;
        }
        let rate = Rate::of(saturation.bytes, time, false);
        let is_still_growing = sample.bytes_per_second > rate.bytes_per_second.saturating_mul(3) / 2;
        if saturation.queued_bytes >= saturation.bytes / 2 && !is_still_growing {
            // A busier opposite direction delays the acknowledgements, and so explains a lower rate than its own.
            let inbound = Rate::of(inbound_bytes.saturating_sub(saturation.inbound_bytes), time, false);
            let is_asymmetric = inbound.is_fast() && self.rate.is_some_and(|known| !known.is_fast());
            let is_explained = inbound.bytes_per_second > rate.bytes_per_second && !is_asymmetric;
            self.record_saturated_rate(if is_explained { inbound } else { rate }, now);
        }
        self.saturation = None;
    }

    fn record_saturated_rate(&mut self, mut rate: Rate, now: Duration) {
        let first = self.unconfirmed_fall.take();
        // A busy peer or a short outage also lowers the rate, so a probe follows the traffic.
        let has_fallen = self.rate.is_none_or(|known| rate.is_far_below(known));
        let is_check_pending = self.check_at < now + RETRY_DELAY * 2;
        self.check_at = now + if has_fallen || is_check_pending { RETRY_DELAY } else { CHECK_INTERVAL };
        if has_fallen && self.rate.is_some() {
            let Some(first) = first else { return self.unconfirmed_fall = Some(rate) };
            rate.bytes_per_second = rate.bytes_per_second.max(first.bytes_per_second);
            self.has_fallen = true;
        }
        self.rate = Some(rate);
    }
}
