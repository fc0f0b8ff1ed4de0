//! Shortens the keepalive interval behind a NAT that forgets idle connections.
//!
//! Such a NAT ends each connection at its first keepalive. An outage or a new address is far more likely to end it at a
//! later one.

use std::time::Duration;

/// RFC 5382 asks a NAT for two hours, and hardly any allows less than 30 s.
const MIN_INTERVAL: Duration = Duration::from_secs(15);
/// After this time, the profile's interval is tried again. If the NAT is still there, that costs one connection.
const LIMIT_LIFETIME: Duration = Duration::from_hours(24);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Keepalive {
    /// The longest interval, and when it expires.
    limit: Option<(Duration, Duration)>,
    /// The longest interval that the current connection has survived.
    survived: Duration,
    /// The interval before the unanswered keepalive.
    pending: Option<Duration>,
}

impl Keepalive {
    pub fn interval(&self, default: Duration, now: Duration) -> Duration {
        self.limit.filter(|(_, until)| now < *until).map_or(default, |(limit, _)| limit.min(default))
    }

    pub fn on_connected(&mut self) {
        *self = Self { limit: self.limit, ..Self::default() };
    }

    pub fn on_sent(&mut self, interval: Duration) {
        self.pending = Some(interval);
    }

    pub fn on_acknowledged(&mut self) {
        self.survived = self.survived.max(self.pending.take().unwrap_or_default());
    }

    /// Returns the new interval, if the loss of the connection has shortened it.
    pub fn on_lost(&mut self, now: Duration) -> Option<Duration> {
        let failed = self.pending.take().filter(|interval| *interval > self.survived.max(MIN_INTERVAL))?;
        let limit = (failed / 2).max(MIN_INTERVAL);
        self.limit = Some((limit, now + LIMIT_LIFETIME));
        Some(limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULT: Duration = Duration::from_secs(100);

    /// The connections that a NAT with this timeout ends in `time`, and the last interval in seconds.
    fn behind_nat(timeout_seconds: u64, time: Duration) -> (u32, u64) {
        let mut keepalive = Keepalive::default();
        let mut now = Duration::ZERO;
        let mut losses = 0;
        while now < time {
            let interval = keepalive.interval(DEFAULT, now);
            now += interval;
            keepalive.on_sent(interval);
            if interval.as_secs() < timeout_seconds {
                keepalive.on_acknowledged();
            } else {
                losses += 1;
                keepalive.on_lost(now);
                keepalive.on_connected();
            }
        }
        (losses, keepalive.interval(DEFAULT, now).as_secs())
    }

    #[test]
    fn interval_falls_below_the_timeout_of_a_nat_and_is_tested_again_daily() {
        let hour = Duration::from_hours(1);
        assert_eq!([300, 60, 30, 20].map(|timeout| behind_nat(timeout, hour)), [(0, 100), (1, 50), (2, 25), (3, 15)]);
        assert_eq!(behind_nat(60, hour * 60), (3, 50));
    }

    #[test]
    fn loss_at_a_later_keepalive_changes_nothing() {
        let mut keepalive = Keepalive::default();
        keepalive.on_sent(DEFAULT);
        keepalive.on_acknowledged();
        keepalive.on_sent(DEFAULT);
        assert_eq!(keepalive.on_lost(DEFAULT * 2), None);
    }
}
