//! Decides when the node reconnects to the XMPP server as a component (XEP-0114), and makes the TCP connection.
//! While the server accepts no connections, the node retries frequently. That costs a restarting server nothing, and
//! lets the node reconnect before the server's clients do. If the server accepts the connection and then closes it, the
//! node backs off exponentially.

use std::io::{self, ErrorKind};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{interval, timeout};
use warren_model::backoff::Backoff;
use warren_stream::jitter;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which further attempts start while the earlier ones have had no response.
const PARALLEL_ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long an unreachable server is assumed to be restarting. Attempts back off only afterwards.
const FAST_RETRY_PERIOD: Duration = Duration::from_mins(10);
/// Only a connection that lasts this long resets the backoff. The server keeps only one connection per component, so
/// two competing nodes would otherwise disconnect each other many times a second.
const MIN_STABLE_UPTIME: Duration = Duration::from_secs(10);
/// The minimum interval between warnings about failed attempts.
const WARNING_INTERVAL: Duration = Duration::from_secs(15);

/// The delays between connection attempts. All times are monotonic.
pub(super) struct RetrySchedule {
    backoff: Backoff,
    max_delay: Duration,
    seed: u64,
    /// The time of the first failed attempt since the server last accepted a connection.
    unreachable_since: Option<Duration>,
    last_warning: Option<Duration>,
}

impl RetrySchedule {
    /// Creates a schedule whose delays do not exceed `max_delay`. `seed` determines the jitter.
    pub fn new(max_delay: Duration, seed: u64) -> Self {
        Self { backoff: Backoff::default(), max_delay, seed, unreachable_since: None, last_warning: None }
    }

    /// Returns the delay after an attempt that did not establish a TCP connection.
    pub fn after_connect_failure(&mut self, now: Duration) -> Duration {
        self.seed = self.seed.wrapping_add(1);
        let since = *self.unreachable_since.get_or_insert(now);
        let delay = if now < since + FAST_RETRY_PERIOD {
            INITIAL_RETRY_DELAY.min(self.max_delay)
        } else {
            self.backoff.advance(INITIAL_RETRY_DELAY, self.max_delay)
        };
        jitter(delay, self.seed)
    }

    /// Returns the delay after a connection has ended. `uptime` is the time since its handshake, if that completed.
    pub fn after_close(&mut self, uptime: Option<Duration>) -> Duration {
        self.seed = self.seed.wrapping_add(1);
        (self.unreachable_since, self.last_warning) = (None, None);
        if uptime.is_some_and(|uptime| uptime >= MIN_STABLE_UPTIME) {
            self.backoff.reset();
        }
        jitter(self.backoff.advance(INITIAL_RETRY_DELAY, self.max_delay), self.seed)
    }

    /// Whether to log a failed attempt at `now`.
    pub fn should_warn(&mut self, now: Duration) -> bool {
        let is_due = self.last_warning.is_none_or(|last| now >= last + WARNING_INTERVAL);
        if is_due {
            self.last_warning = Some(now);
        }
        is_due
    }
}

/// Starts an `attempt` every second, and returns the first result.
///
/// A restarted server may have a new address, and packets to the old one are often dropped silently. Without parallel
/// attempts, the node would wait for the whole timeout before it tried the new address. Earlier attempts keep running,
/// so that connecting over a slow network still succeeds.
pub(super) async fn connect<T, F: Future<Output = io::Result<T>>>(mut attempt: impl FnMut() -> F) -> io::Result<T> {
    let mut attempts = FuturesUnordered::new();
    let mut ticks = interval(PARALLEL_ATTEMPT_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let first_result = async {
        loop {
            tokio::select! {
                biased;
                Some(result) = attempts.next() => return result,
                _ = ticks.tick() => attempts.push(attempt()),
            }
        }
    };
    timeout(CONNECT_TIMEOUT, first_result).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    const MAX_DELAY: Duration = Duration::from_secs(15);

    #[test]
    fn unreachable_server_is_retried_quickly_before_backing_off() {
        let mut schedule = RetrySchedule::new(MAX_DELAY, 1);
        let (mut now, mut warnings) = (Duration::ZERO, 0);
        while now < FAST_RETRY_PERIOD {
            let delay = schedule.after_connect_failure(now);
            assert!(delay <= INITIAL_RETRY_DELAY, "{delay:?} at {now:?}");
            warnings += u64::from(schedule.should_warn(now));
            now += delay;
        }
        assert!((1..=FAST_RETRY_PERIOD.as_secs() / WARNING_INTERVAL.as_secs()).contains(&warnings), "{warnings}");
        let later: Vec<_> = (0..8).map(|_| schedule.after_connect_failure(now)).collect();
        assert!(later[7] >= MAX_DELAY / 2, "{later:?}");
        assert!(schedule.after_close(Some(MIN_STABLE_UPTIME)) <= INITIAL_RETRY_DELAY);
        assert!(schedule.after_connect_failure(now) <= INITIAL_RETRY_DELAY, "a new outage starts a new period");
    }

    #[test]
    fn short_lived_connections_back_off() {
        for uptime in [None, Some(Duration::from_secs(1))] {
            let mut schedule = RetrySchedule::new(MAX_DELAY, 1);
            let delays: Vec<_> = (0..8).map(|_| schedule.after_close(uptime)).collect();
            assert!(delays[7] >= MAX_DELAY / 2, "{delays:?}");
        }
    }

    /// Returns the result of connecting, and the seconds that it took, if attempt number `n` takes `seconds(n)`.
    async fn connect_with(seconds: impl Fn(u32) -> u64) -> (Result<u32, ErrorKind>, u64) {
        let (start, mut count) = (Instant::now(), 0);
        let result = connect(|| {
            count += 1;
            let (number, delay) = (count, sleep(Duration::from_secs(seconds(count))));
            async move {
                delay.await;
                Ok(number)
            }
        });
        (result.await.map_err(|error| error.kind()), start.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn unanswered_attempt_does_not_delay_the_next_one() {
        assert_eq!(connect_with(|n| if n < 3 { 100 } else { 0 }).await, (Ok(3), 2));
        assert_eq!(connect_with(|_| 4).await, (Ok(1), 4), "a slow network");
        assert_eq!(connect_with(|_| 100).await, (Err(ErrorKind::TimedOut), 10));
    }
}
