//! Formats sizes, durations and counts for people.

use std::fmt::{self, Display};
use std::time::Duration;

use jiff::Timestamp;
pub use warren_admin::ByteSize as Bytes;

/// Displays bits per second in the largest decimal unit that they reach, such as `2.4 kbit/s`.
pub struct BitRate(pub u64);

impl Display for BitRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (unit, tenth) in [("Mbit/s", 100_000), ("kbit/s", 100)] {
            if let tenths @ 10.. = self.0 / tenth {
                return write!(f, "{}.{} {unit}", tenths / 10, tenths % 10);
            }
        }
        write!(f, "{} bit/s", self.0)
    }
}

/// Displays a duration in its two largest units, such as `3h4m`.
pub struct Age(pub Duration);

impl Age {
    /// The time from `start` to `end`. It is zero if clock skew makes `start` the later one.
    pub fn between(start: Timestamp, end: Timestamp) -> Self {
        Self(Duration::from_secs(end.duration_since(start).as_secs().try_into().unwrap_or_default()))
    }

    pub fn from_millis(millis: u64) -> Self {
        Self(Duration::from_millis(millis))
    }
}

impl Display for Age {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.as_secs();
        let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
        match seconds {
            0 if !self.0.is_zero() => write!(f, "{}ms", self.0.as_millis()),
            0..60 => write!(f, "{seconds}s"),
            60..3600 => write!(f, "{minutes}m{}s", seconds % 60),
            3600..86_400 => write!(f, "{hours}h{}m", minutes % 60),
            _ => write!(f, "{days}d{}h", hours % 24),
        }
    }
}

/// Formats a count with a noun that has a regular plural: "1 room", "2 rooms".
pub fn counted<N: Copy + Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    let suffix = if count == N::from(1) { "" } else { "s" };
    format!("{count} {noun}{suffix}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_use_the_largest_unit() {
        let sizes = [0, 1023, 1024, 1536, 5 << 20, 3 << 40].map(|bytes| Bytes(bytes).to_string());
        assert_eq!(sizes, ["0 B", "1023 B", "1.0 KiB", "1.5 KiB", "5.0 MiB", "3.0 TiB"]);
    }

    #[test]
    fn rates_use_decimal_units() {
        let rates = [75, 999, 2_400, 12_500_000].map(|rate| BitRate(rate).to_string());
        assert_eq!(rates, ["75 bit/s", "999 bit/s", "2.4 kbit/s", "12.5 Mbit/s"]);
    }

    #[test]
    fn ages_use_two_units_and_are_never_negative() {
        let ages = [0, 250, 59_999, 61_000, 3_660_000, 90_000_000].map(|millis| Age::from_millis(millis).to_string());
        assert_eq!(ages, ["0s", "250ms", "59s", "1m1s", "1h1m", "1d1h"]);
        assert_eq!(Age::between(Timestamp::MAX, Timestamp::UNIX_EPOCH).to_string(), "0s");
    }
}
