//! Exponential backoff.

use std::time::Duration;

/// The number of attempts since the last success. The caller supplies the delays, which often depend on the peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backoff {
    attempts: u32,
}

impl Backoff {
    /// The delay before the next attempt: `first`, doubled for each earlier attempt, and at most `max`.
    pub fn delay(self, first: Duration, max: Duration) -> Duration {
        first.saturating_mul(2_u32.saturating_pow(self.attempts)).min(max)
    }

    /// Returns [`Self::delay`], and counts the attempt.
    pub fn advance(&mut self, first: Duration, max: Duration) -> Duration {
        let delay = self.delay(first, max);
        self.attempts = self.attempts.saturating_add(1);
        delay
    }

    /// The number of calls of [`Self::advance`] since the last reset.
    pub fn attempts(self) -> u32 {
        self.attempts
    }

    /// Returns to the first delay.
    pub fn reset(&mut self) {
        self.attempts = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_limit_and_stays_there() {
        let mut backoff = Backoff::default();
        let mut next = || backoff.advance(Duration::from_secs(5), Duration::from_secs(30)).as_secs();
        assert_eq!([next(), next(), next(), next()], [5, 10, 20, 30]);
        assert!((0..100).all(|_| next() == 30));
        backoff.reset();
        assert_eq!(backoff.delay(Duration::from_secs(5), Duration::from_secs(30)).as_secs(), 5);
    }
}
