//! Decides whether a bearer is fast or slow. A fall counts at once. A rise waits, and longer if the bearer flaps.

use std::cmp::min_by_key;
use std::time::Duration;

use warren_model::Bearer;

use super::gauge::Rate;

/// A bearer becomes fast at this rate, and slow below half of it.
pub(super) const FAST_BYTES_PER_SECOND: u64 = 16_000;
/// A bearer with this round trip is slow at any rate.
pub(super) const SLOW_ROUND_TRIP: Duration = Duration::from_millis(1500);
const MAX_FAST_ROUND_TRIP: Duration = Duration::from_millis(1200);
/// The time after a fall during which the bearer stays slow. It doubles with each fall that follows a rise within
/// [`MAX_HOLD_TIME`].
const MIN_HOLD_TIME: Duration = Duration::from_secs(20);
const MAX_HOLD_TIME: Duration = Duration::from_mins(10);
const QUICK_FILE_SECONDS: u64 = 120;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Classifier {
    /// `None` until the first measurement.
    is_slow: Option<bool>,
    /// The rate of the slower direction, and that of the direction towards this site. Both ignore small changes.
    rates: Option<[Rate; 2]>,
    fell_at: Duration,
    rose_at: Option<Duration>,
    hold_time: Duration,
    is_held: bool,
}

impl Classifier {
    /// `outbound` is `None` while a new bearer is being measured, and `inbound` if the peer does not report it.
    pub fn update(&mut self, round_trip: Duration, outbound: Option<Rate>, inbound: Option<Rate>, now: Duration) {
        let has_long_delay = round_trip >= SLOW_ROUND_TRIP;
        self.is_held = false;
        let Some(outbound) = outbound else {
            if has_long_delay && self.is_slow != Some(true) {
                self.fall(now);
                self.rates = None;
            }
            return;
        };
        let inbound = inbound.unwrap_or(outbound);
        // If both rates are slow, prefer an exact one to a lower bound.
        let slower = min_by_key(inbound, outbound, |rate| {
            (rate.is_fast(), rate.is_lower_bound && !rate.is_fast(), rate.bytes_per_second)
        });
        if self.rates.is_none_or(|[first, second]| first.differs_from(slower) || second.differs_from(inbound)) {
            self.rates = Some([slower, inbound]);
        }
        let is_fast = slower.is_fast() && round_trip < MAX_FAST_ROUND_TRIP;
        match self.is_slow {
            None => self.is_slow = Some(!is_fast),
            Some(false) if has_long_delay || slower.bytes_per_second < FAST_BYTES_PER_SECOND / 2 => self.fall(now),
            Some(true) if is_fast && now < self.fell_at + self.hold_time => self.is_held = true,
            Some(true) if is_fast => {
                self.is_slow = Some(false);
                self.rose_at = Some(now);
            }
            Some(_) => {}
        }
    }

    fn fall(&mut self, now: Duration) {
        let is_flapping = self.rose_at.is_some_and(|at| now < at + MAX_HOLD_TIME);
        let hold_time = if is_flapping { self.hold_time * 2 } else { Duration::ZERO };
        self.hold_time = hold_time.clamp(MIN_HOLD_TIME, MAX_HOLD_TIME);
        self.fell_at = now;
        self.is_slow = Some(true);
    }

    pub fn deadline(&self) -> Option<Duration> {
        self.is_held.then_some(self.fell_at + self.hold_time)
    }

    pub fn bearer(&self) -> Option<Bearer> {
        let is_slow = self.is_slow?;
        let Some([slower, inbound]) = self.rates else {
            return Some(Bearer { is_slow, bits_per_second: 0, is_lower_bound: true, quick_file_bytes: 0 });
        };
        // Only a transfer can measure a fast bearer. It stops if the rest would take too long.
        let is_unlimited = inbound.is_lower_bound && inbound.is_fast();
        let quick_bytes = inbound.bytes_per_second.saturating_mul(QUICK_FILE_SECONDS);
        Some(Bearer {
            is_slow,
            bits_per_second: slower.bytes_per_second.saturating_mul(8),
            is_lower_bound: slower.is_lower_bound,
            quick_file_bytes: if is_unlimited { u64::MAX } else { quick_bytes },
        })
    }
}
