//! Estimates a room's message rate from the timestamps of its newest messages.

use std::collections::VecDeque;
use std::sync::LazyLock;
use std::time::Duration;

use memchr::memmem::Finder;
use warren_model::UnixMs;
use warren_xmpp::ns;

use super::{DecodedRow, content_len};
use crate::payload::Payload;

/// The number of message timestamps that are kept.
const MAX_SAMPLES: usize = 250;

/// Messages older than this do not count towards the rate.
const MAX_WINDOW: Duration = Duration::from_hours(24);

/// The rate is averaged over at least this period, so that a burst does not inflate it.
const MIN_WINDOW: Duration = Duration::from_hours(1);

static BODY: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new("<body"));

static CORRECTION: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(ns::CORRECT));

/// The send times of the newest messages, oldest first.
#[derive(Debug, Default)]
pub(super) struct Activity(VecDeque<UnixMs>);

impl Activity {
    /// Records a message if an occupant sent it, it has a body and it is not a correction. Returns whether it was recorded.
    pub(super) fn record(&mut self, logged: &DecodedRow) -> bool {
        let Payload::Message(message) = &logged.payload else { return false };
        let contains = |finder: &Finder<'_>| finder.find(&message.content).is_some();
        if logged.row.nick.is_empty() || content_len(logged) == 0 || !contains(&BODY) || contains(&CORRECTION) {
            return false;
        }
        if self.0.len() == MAX_SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back(logged.row.sent_at);
        true
    }

    /// The estimated number of messages per hour.
    pub(super) fn messages_per_hour(&self, now: UnixMs) -> f64 {
        let ages = self.0.iter().map(|sent| now.since(*sent)).filter(|age| *age < MAX_WINDOW);
        let (count, oldest) = ages.fold((0_u32, MIN_WINDOW), |(count, oldest), age| (count + 1, oldest.max(age)));
        // If the buffer is full of recent samples, it may have dropped other messages from within `MAX_WINDOW`. In that
        // case, average only over the period that the samples cover.
        let time = if count as usize == MAX_SAMPLES { oldest } else { MAX_WINDOW };
        f64::from(count) / time.div_duration_f64(MIN_WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rate_for_ages_in_minutes(ages: impl Iterator<Item = u64>) -> f64 {
        let now = UnixMs(1 << 40);
        let mut activity = Activity::default();
        for age in ages {
            activity.0.push_back(UnixMs(now.0 - age * 60_000));
        }
        activity.messages_per_hour(now)
    }

    #[test]
    fn rate_distinguishes_busy_from_quiet_rooms() {
        let close = |rate: f64, expected: f64| assert!((rate - expected).abs() < 0.01, "{rate}, not {expected}");
        close(rate_for_ages_in_minutes(std::iter::empty()), 0.0);
        close(rate_for_ages_in_minutes((0..24).map(|n| n * 60)), 1.0);
        // Three days of silence.
        close(rate_for_ages_in_minutes((0..MAX_SAMPLES as u64).map(|n| 4320 + n)), 0.0);
        // One message per minute, of which only the newest are sampled.
        close(rate_for_ages_in_minutes((1..=MAX_SAMPLES as u64).rev()), 60.0);
        // A burst is averaged over one hour.
        close(rate_for_ages_in_minutes((0..MAX_SAMPLES).map(|_| 0)), 250.0);
    }
}
