//! State of which a peer should have the latest value (docs/internals/protocol.md).
//!
//! The sender keeps a [`Published`] value for each key, such as a peer room, and repeats it with its [`Version`] until
//! the receiver reports that version. The receiver keeps a [`Received`] value. It ignores an older version, and always
//! responds with the version that it has. Lost, repeated and reordered stanzas therefore need no other handling.

use std::cmp::Ordering;
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_model::backoff::Backoff;
use warren_model::{Now, PeerTimers, UnixMs};

/// The longest delay between two attempts, as a multiple of `timers.retry`.
const MAX_DELAY_FACTOR: u32 = 16;

/// Orders the values of one key. It is a hybrid logical clock: the time in Unix milliseconds, unless that would not
/// exceed the previous version. A sender that has lost its state therefore does not reuse a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(pub u64);

impl Version {
    /// Precedes all versions. A receiver without a value reports it.
    pub const NONE: Self = Self(0);

    /// The version that follows this one at the time `now`.
    #[must_use]
    pub fn next(self, now: UnixMs) -> Self {
        Self(now.0.max(self.0.saturating_add(1)))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Version {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

/// The sender's side of one key. The owner stores it whenever the version or the acknowledgement changes, and calls
/// [`Self::resume`] after loading it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Published<V> {
    value: V,
    version: Version,
    /// The version that the receiver has reported last.
    acknowledged: Version,
    #[serde(skip)]
    retry: Retry,
}

/// How the version that a receiver reports compares with the sender's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    /// The receiver lacks the value, which is repeated.
    Behind,
    /// The receiver has the value.
    Current,
    /// The sender has lost later changes, for example in a restore. It must first adopt those that it cannot derive
    /// again, and then call [`Published::overtake`].
    Ahead,
}

impl<V: PartialEq> Published<V> {
    /// Gives a first or changed value a new version, and schedules it. Returns false if nothing has changed.
    pub fn set(&mut self, value: V, now: Now) -> bool {
        let is_changed = self.version == Version::NONE || value != self.value;
        if is_changed {
            self.value = value;
            self.overtake(self.version, now);
        }
        is_changed
    }
}

impl<V> Published<V> {
    /// The latest value.
    pub fn value(&self) -> &V {
        &self.value
    }

    /// The version of the latest value.
    pub fn version(&self) -> Version {
        self.version
    }

    /// The version that the receiver has reported last.
    pub fn acknowledged(&self) -> Version {
        self.acknowledged
    }

    /// Whether the receiver has the latest value.
    pub fn is_acknowledged(&self) -> bool {
        self.acknowledged == self.version
    }

    /// Gives the value a version after `other`, and schedules it.
    pub fn overtake(&mut self, other: Version, now: Now) {
        self.version = self.version.max(other).next(now.wall);
        self.retry.start(now.mono);
    }

    /// Handles the receiver's statement of the version that it has.
    pub fn on_report(&mut self, stored: Version, now: Now) -> Report {
        self.acknowledged = stored;
        self.resume(now);
        match stored.cmp(&self.version) {
            Ordering::Less => Report::Behind,
            Ordering::Equal => Report::Current,
            Ordering::Greater => Report::Ahead,
        }
    }

    /// Schedules an unacknowledged value, unless it is already being repeated.
    pub fn resume(&mut self, now: Now) {
        if self.is_acknowledged() {
            self.retry.stop();
        } else if self.retry.deadline().is_none() {
            self.retry.start(now.mono);
        }
    }

    /// Stops repeating the value until [`Self::resume`] or a change.
    pub fn pause(&mut self) {
        self.retry.stop();
    }

    /// Ends the backoff, because the receiver has reconnected.
    pub fn hurry(&mut self, now: Now) {
        self.retry.hurry(now.mono);
    }

    /// Returns true if the value must be sent now, and schedules the repetition.
    pub fn poll(&mut self, timers: PeerTimers, now: Now) -> bool {
        self.retry.poll(timers, now.mono)
    }

    /// Like [`Self::poll`], but a first attempt does not wait for further changes. For a value that must precede
    /// another stanza.
    pub fn flush(&mut self, timers: PeerTimers, now: Now) -> bool {
        if self.retry.backoff.attempts() == 0 {
            self.retry.due = self.retry.due.min(Some(now.mono));
        }
        self.poll(timers, now)
    }

    /// When [`Self::poll`] next returns true.
    pub fn deadline(&self) -> Option<Duration> {
        self.retry.deadline()
    }
}

/// The receiver's side of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received<V> {
    value: V,
    version: Version,
}

impl<V> Received<V> {
    /// Stores `value` and returns true if it is newer. The caller then reports [`Self::version`] in either case.
    pub fn update(&mut self, value: V, version: Version) -> bool {
        let is_newer = version > self.version;
        if is_newer {
            *self = Self { value, version };
        }
        is_newer
    }

    /// The newest value that has arrived.
    pub fn value(&self) -> &V {
        &self.value
    }

    /// The version of that value.
    pub fn version(&self) -> Version {
        self.version
    }
}

/// The timer of a stanza that is repeated until it gets a response. The times are monotonic.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retry {
    due: Option<Duration>,
    /// Changes within a short time of the last attempt share the next one.
    not_before: Duration,
    backoff: Backoff,
}

impl Retry {
    /// Schedules an attempt as soon as possible, and resets the backoff.
    pub fn start(&mut self, now: Duration) {
        self.due = Some(now.max(self.not_before));
        self.backoff.reset();
    }

    /// Like [`Self::start`], but leaves a stopped timer alone.
    pub fn hurry(&mut self, now: Duration) {
        if self.due.is_some() {
            self.start(now);
        }
    }

    /// Cancels further attempts.
    pub fn stop(&mut self) {
        self.due = None;
    }

    /// When the next attempt is due.
    pub fn deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Returns true if an attempt is due, and schedules the next one.
    pub fn poll(&mut self, timers: PeerTimers, now: Duration) -> bool {
        self.poll_with_max_delay(timers, timers.retry * MAX_DELAY_FACTOR, now)
    }

    /// Like [`Self::poll`], with another limit on the backoff.
    pub fn poll_with_max_delay(&mut self, timers: PeerTimers, max_delay: Duration, now: Duration) -> bool {
        if self.due.is_none_or(|at| now < at) {
            return false;
        }
        self.due = Some(now + self.backoff.advance(timers.retry, max_delay));
        self.not_before = now + timers.ack_timeout / 10;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Now {
        Now { mono: Duration::from_secs(seconds), wall: UnixMs(1_000_000 + seconds * 1000) }
    }

    fn attempts(sender: &mut Published<&str>, seconds: std::ops::Range<u64>) -> Vec<u64> {
        seconds.filter(|second| sender.poll(PeerTimers::default(), at(*second))).collect()
    }

    #[test]
    fn value_is_repeated_with_backoff_until_its_version_is_reported() {
        let mut sender = Published::default();
        sender.set("old", at(0));
        let old = sender.version();
        assert!(sender.set("new", at(0)) && !sender.set("new", at(0)));
        assert_eq!(attempts(&mut sender, 0..20), [0, 5, 15]);
        assert_eq!(sender.on_report(old, at(20)), Report::Behind);
        sender.hurry(at(22));
        assert_eq!(attempts(&mut sender, 22..30), [22, 27]);
        assert_eq!(sender.on_report(sender.version(), at(30)), Report::Current);
        sender.hurry(at(30));
        assert_eq!(sender.deadline(), None);

        sender.on_report(Version::NONE, at(40));
        assert_eq!(attempts(&mut sender, 40..41), [40], "the receiver has lost its state");
    }

    #[test]
    fn flush_sends_a_change_at_once_and_only_once() {
        let mut sender = Published::default();
        sender.set("old", at(0));
        assert_eq!(attempts(&mut sender, 0..1), [0]);
        sender.set("new", at(0));
        assert!(!sender.poll(PeerTimers::default(), at(0)));
        assert_eq!([(); 2].map(|()| sender.flush(PeerTimers::default(), at(0))), [true, false]);
    }

    #[test]
    fn sender_that_lost_its_state_overtakes_a_version_from_a_faster_clock() {
        let mut receiver = Received::default();
        receiver.update("lost", Version::NONE.next(at(500).wall));
        let mut sender = Published::default();
        sender.set("current", at(0));
        assert!(!receiver.update(*sender.value(), sender.version()));
        assert_eq!(sender.on_report(receiver.version(), at(1)), Report::Ahead);
        sender.overtake(receiver.version(), at(1));
        assert!(receiver.update(*sender.value(), sender.version()));
        assert_eq!(*receiver.value(), "current");
    }
}
