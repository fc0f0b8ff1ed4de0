//! Timestamps. The node's deterministic logic never reads a clock: callers pass the time as an argument.

use std::fmt;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use serde::{Deserialize, Serialize};

/// Milliseconds since 1970-01-01T00:00:00Z, for timestamps that users and peers see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct UnixMs(pub u64);

/// The current time, which the caller passes to the node's deterministic logic with each input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time since an arbitrary origin. It is used only for deadlines.
    pub mono: Duration,
    /// Wall-clock time. It is used only for timestamps.
    pub wall: UnixMs,
}

impl UnixMs {
    /// This time plus `by`, saturating.
    #[must_use]
    pub fn plus(self, by: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(by.as_millis()).unwrap_or(u64::MAX)))
    }

    /// The time `by` earlier, or the epoch if that is earlier still.
    #[must_use]
    pub fn minus(self, by: Duration) -> Self {
        Self(self.0.saturating_sub(u64::try_from(by.as_millis()).unwrap_or(u64::MAX)))
    }

    /// The time elapsed since `earlier`, or zero if `earlier` is the later time.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

/// The Unix epoch, as a civil date-time in UTC. `jiff::Timestamp` is not used, because it cannot represent the end of
/// the year 9999.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

impl fmt::Display for UnixMs {
    /// An XEP-0082 date-time in UTC. Milliseconds are omitted when they are zero.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let utc = EPOCH.saturating_add(Duration::from_millis(self.0));
        if utc.millisecond() == 0 { write!(f, "{utc:.0}Z") } else { write!(f, "{utc:.3}Z") }
    }
}

impl std::str::FromStr for UnixMs {
    type Err = InvalidStamp;

    /// Parses an XEP-0082 date-time (`2012-04-19T16:00:44.5+02:00`) or the legacy form of XEP-0091
    /// (`20120419T16:00:44`). Like Prosody, it takes a missing zone as UTC and accepts the offsets `+0200` and `+02`.
    /// A time before 1970 is clamped to the Unix epoch.
    fn from_str(s: &str) -> Result<Self, InvalidStamp> {
        parse(s.trim()).ok_or(InvalidStamp)
    }
}

/// A timestamp that follows neither XEP-0082 nor XEP-0091.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidStamp;

impl fmt::Display for InvalidStamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not an XEP-0082 date-time, such as 2024-05-01T12:00:00Z")
    }
}

impl std::error::Error for InvalidStamp {}

// The parser of `jiff` is unsuitable: it accepts ISO 8601 forms that XML Schema forbids, and rejects `24:00:00`, which
// XML Schema allows. So this function splits the fields itself, and uses `jiff` only to validate them.
fn parse(s: &str) -> Option<UnixMs> {
    let (date, time) = s.split_once('T')?;
    let (time, zone) = time.split_at(time.find(['Z', '+', '-']).unwrap_or(time.len()));
    let midnight = parse_date(date)?.to_datetime(Time::midnight()).duration_since(EPOCH);
    let since_epoch = midnight + parse_time(time)? - parse_offset(zone)?;
    Some(UnixMs(u64::try_from(since_epoch.as_millis()).unwrap_or(0)))
}

fn two_digits(tens: u8, ones: u8) -> Option<i8> {
    let digit = |byte: u8| i8::try_from(char::from(byte).to_digit(10)?).ok();
    Some(digit(tens)? * 10 + digit(ones)?)
}

fn parse_date(date: &str) -> Option<Date> {
    let (&[c1, c2, y1, y2, b'-', m1, m2, b'-', d1, d2] | &[c1, c2, y1, y2, m1, m2, d1, d2]) = date.as_bytes() else {
        return None;
    };
    let year = i16::from(two_digits(c1, c2)?) * 100 + i16::from(two_digits(y1, y2)?);
    Date::new(year, two_digits(m1, m2)?, two_digits(d1, d2)?).ok()
}

/// The time since midnight, truncated to milliseconds.
fn parse_time(time: &str) -> Option<SignedDuration> {
    let (whole, fraction) = time.split_once('.').unwrap_or((time, ""));
    let &[h1, h2, b':', m1, m2, b':', s1, s2] = whole.as_bytes() else { return None };
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let millis = fraction.bytes().chain(*b"000").take(3).fold(0, |sum, byte| sum * 10 + i64::from(byte - b'0'));
    let whole = match (two_digits(h1, h2)?, two_digits(m1, m2)?, two_digits(s1, s2)?) {
        (24, 0, 0) if fraction.bytes().all(|byte| byte == b'0') => SignedDuration::from_hours(24),
        // A leap second.
        (hour, minute, 60) => {
            Time::new(hour, minute, 59, 0).ok()?.duration_since(Time::midnight()) + SignedDuration::from_secs(1)
        }
        (hour, minute, second) => Time::new(hour, minute, second, 0).ok()?.duration_since(Time::midnight()),
    };
    Some(whole + SignedDuration::from_millis(millis))
}

/// The offset from UTC. XML Schema limits it to 14 hours.
fn parse_offset(zone: &str) -> Option<SignedDuration> {
    let (sign, hours, minutes) = match *zone.as_bytes() {
        [] | [b'Z'] => return Some(SignedDuration::ZERO),
        [sign, h1, h2] => (sign, two_digits(h1, h2)?, 0),
        [sign, h1, h2, b':', m1, m2] | [sign, h1, h2, m1, m2] => (sign, two_digits(h1, h2)?, two_digits(m1, m2)?),
        _ => return None,
    };
    let offset = Time::new(hours, minutes, 0, 0).ok()?.duration_since(Time::midnight());
    match sign {
        _ if offset > SignedDuration::from_hours(14) => None,
        b'+' => Some(offset),
        b'-' => Some(-offset),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_round_trip() {
        for (millis, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400_120, "2000-02-29T00:00:00.120Z"),
            (1_334_851_244_000, "2012-04-19T16:00:44Z"),
            (253_402_300_799_999, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(UnixMs(millis).to_string(), text);
            assert_eq!(text.parse(), Ok(UnixMs(millis)));
        }
        assert_eq!(UnixMs(u64::MAX).to_string(), "9999-12-31T23:59:59.999Z");
    }

    #[test]
    fn equivalent_notations_are_the_same_instant() {
        for text in [
            "20120420T00:00:00",
            "2012-04-20T00:00:00",
            " 2012-04-20T00:00:00Z\n",
            "2012-04-20T00:00:00.000999999999999Z",
            "2012-04-20T02:00:00.000+02:00",
            "2012-04-20T05:45:00+0545",
            "2012-04-20T14:00:00+14",
            "2012-04-19T14:30:00-09:30",
            "2012-04-19T24:00:00Z",
            "2012-04-19T23:59:60Z",
        ] {
            assert_eq!(text.parse(), Ok(UnixMs(1_334_880_000_000)), "{text}");
        }
    }

    #[test]
    fn times_before_1970_become_the_epoch() {
        for text in ["1970-01-01T00:00:00+01:00", "1969-07-21T02:56:15Z", "0001-01-01T00:00:00Z"] {
            assert_eq!(text.parse(), Ok(UnixMs(0)), "{text}");
        }
        assert_eq!("1969-12-31T23:30:00-01:00".parse(), Ok(UnixMs(1_800_000)));
    }

    #[test]
    fn invalid_timestamps_are_refused() {
        let dates = ["2001-02-29", "1900-02-29", "2012-13-01", "2012-04-00", "é012-04-19", "12012-04-19", ""];
        let times = ["24:00:01", "24:30:00", "24:00:00.1", "16:60:00", "16:00:61", "16:00", "16:00:00.x"];
        let zones = ["+2", "+14:01", "+01:60", "-999999999999999999:00", "Z01", "Z+01:00", "+01:00:00", "+", "z"];
        let all = (dates.map(|date| format!("{date}T16:00:44Z")).into_iter())
            .chain(times.map(|time| format!("2012-04-19T{time}Z")))
            .chain(zones.map(|zone| format!("2012-04-19T16:00:44{zone}")))
            .chain(["", "T", "2012-04-19"].map(String::from));
        for text in all {
            assert_eq!(text.parse::<UnixMs>(), Err(InvalidStamp), "{text}");
        }
    }
}
