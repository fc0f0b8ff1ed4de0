//! Measures how long a login has waited for its client.
//!
//! After a restart, thousands of logins queue for the store. Closing one for that delay would only send it to the back
//! of the queue, so the node's own time does not count.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Beyond this total, the node's time counts too.
const MAX_PAUSE: Duration = Duration::from_mins(5);
const MIN_SLEEP: Duration = Duration::from_millis(100);

pub(super) struct LoginClock {
    started_at: Instant,
    pauses: Mutex<Pauses>,
}

#[derive(Default)]
struct Pauses {
    ended: Duration,
    current: Option<Instant>,
}

impl LoginClock {
    pub fn start() -> Self {
        Self { started_at: Instant::now(), pauses: Mutex::default() }
    }

    fn pauses(&self) -> MutexGuard<'_, Pauses> {
        self.pauses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub async fn pause_during<T>(&self, work: impl Future<Output = T>) -> T {
        let since = Instant::now();
        self.pauses().current = Some(since);
        let result = work.await;
        let mut pauses = self.pauses();
        *pauses = Pauses { ended: pauses.ended + since.elapsed(), current: None };
        result
    }

    fn elapsed(&self) -> Duration {
        let pauses = self.pauses();
        let paused = pauses.ended + pauses.current.map_or(Duration::ZERO, |since| since.elapsed());
        self.started_at.elapsed().saturating_sub(paused.min(MAX_PAUSE))
    }

    /// Returns once the clock has advanced by `duration`.
    pub async fn sleep(&self, duration: Duration) {
        let end = self.elapsed() + duration;
        while let Some(rest) = end.checked_sub(self.elapsed()).filter(|rest| !rest.is_zero()) {
            sleep(rest.max(MIN_SLEEP)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn time_in_the_queue_does_not_count_up_to_a_limit() {
        for (queued, expected) in [(0, 30), (100, 130), (1000, 330)] {
            let clock = LoginClock::start();
            let work = clock.pause_during(sleep(Duration::from_secs(queued)));
            let timeout = async {
                clock.sleep(Duration::from_secs(30)).await;
                clock.started_at.elapsed().as_secs()
            };
            assert_eq!(tokio::join!(work, timeout).1, expected);
        }
    }
}
