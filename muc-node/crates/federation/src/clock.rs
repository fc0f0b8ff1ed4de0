//! The offset of a peer's clock, and the timestamps that a room accepts from it.

use std::time::Duration;

use warren_model::{Now, PeerTimers, UnixMs};
use warren_xmpp::ChildRef;

/// A message that is delivered more than this long after it was sent gets a `<delay/>` (XEP-0203).
pub const DELAY_THRESHOLD: Duration = Duration::from_secs(10);

/// How far a peer's clock may be ahead of the local one.
pub const MAX_CLOCK_SKEW: Duration = Duration::from_mins(2);

/// A smaller offset counts as none.
const MIN_OFFSET_MS: u64 = 2000;
/// A timestamp that deviates by more than this, beyond the link's delay, starts a measurement.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5);
/// The interval at which a known offset is measured again, in multiples of `ackTimeout`.
const REPEAT_INTERVAL_TIMEOUTS: u32 = 30;

/// A parsed `<clock/>` element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockSignal {
    pub time: UnixMs,
    /// The receiver's time in the stanza to which this one responds.
    pub echo: Option<UnixMs>,
    pub is_last: bool,
}

impl ClockSignal {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let time = |name| element.attr(name)?.parse::<UnixMs>().ok();
        let is_last = element.attr("last").is_some_and(|value| value == "true");
        Some(Self { time: time("t")?, echo: time("echo"), is_last })
    }
}

/// What this room knows about one peer's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeerClock {
    pub offset_ms: i64,
    pub signalled_at: Option<Duration>,
}

impl PeerClock {
    /// How far the peer's clock is ahead.
    pub(super) fn offset_ms(self) -> i64 {
        self.offset_ms
    }

    /// When to check whether the clock has been corrected.
    pub(super) fn deadline(self, timers: PeerTimers) -> Option<Duration> {
        let since = self.signalled_at.unwrap_or_default();
        (self.offset_ms != 0).then_some(since + timers.ack_timeout * REPEAT_INTERVAL_TIMEOUTS)
    }

    pub fn to_local(self, time: UnixMs) -> UnixMs {
        UnixMs(time.0.saturating_add_signed(-self.offset_ms))
    }

    /// Whether the known offset and an ordinary delay explain the peer's time in a new stanza.
    pub fn explains(self, time: UnixMs, timers: PeerTimers, now: UnixMs) -> bool {
        let time = self.to_local(time);
        time.since(now) <= CLOCK_TOLERANCE && now.since(time) <= timers.ack_timeout.max(DELAY_THRESHOLD)
    }

    /// Records that the peer's clock showed `time` between the local times `sent` and `now`. The result is the smallest
    /// offset that fits, so a delay is never mistaken for an offset.
    pub fn measure(&mut self, sent: UnixMs, time: UnixMs, now: UnixMs, timers: PeerTimers) {
        let lowest = time.0.cast_signed() - now.0.cast_signed();
        let highest = time.0.cast_signed() - sent.0.cast_signed();
        let adds_nothing = now.since(sent) > timers.ack_timeout && (lowest..=highest).contains(&self.offset_ms);
        if sent <= now && !adds_nothing {
            let offset = 0_i64.clamp(lowest, highest);
            self.offset_ms = if offset.unsigned_abs() < MIN_OFFSET_MS { 0 } else { offset };
        }
    }
}

/// The time at which a peer's message was first sent. `t` is the time that a Warren peer reports, and takes precedence
/// over `delayed`, the stamp of the `<delay/>` element. A missing or future timestamp is replaced by the current time.
pub fn origin_time(now: Now, t: Option<UnixMs>, delayed: Option<UnixMs>) -> UnixMs {
    t.or(delayed).filter(|stamp| is_plausible_timestamp(now, *stamp)).unwrap_or(now.wall)
}

/// Whether a peer's timestamp is not in the future, allowing for clock skew.
pub fn is_plausible_timestamp(now: Now, stamp: UnixMs) -> bool {
    stamp <= now.wall.plus(MAX_CLOCK_SKEW)
}
