//! Detects jumps of the wall clock, so that a wrong clock deletes nothing (docs/internals/design/0022-clock-jumps.md).
//!
//! A site stores the last time that it trusted. A node adds the time for which it has run since then, which the
//! monotonic clock measures. If the wall clock differs from that sum, deletion by age pauses.

use std::time::Duration;

use crate::{Now, UnixMs};

/// The largest difference that is not a jump. It covers a restart, and the offsets between the nodes of a site.
pub const TOLERANCE: Duration = Duration::from_hours(1);
/// A jump is accepted after a pause of this fraction of its size, because the site may have been switched off.
const JUMP_PER_PAUSE: u32 = 10;
/// Only an administrator can accept a larger jump.
const MAX_UNCONFIRMED_JUMP: Duration = Duration::from_hours(90 * 24);

/// What a site stores about its clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SiteTime {
    /// The last reading of a clock that had not jumped.
    pub trusted: UnixMs,
    /// How long the site has run since that reading.
    pub paused_for: Duration,
}

impl SiteTime {
    /// The state of a site whose clock is known to show the right time, `now`.
    pub fn at(now: UnixMs) -> Self {
        Self { trusted: now, paused_for: Duration::ZERO }
    }

    /// The current time, if the site has never been switched off. The real time is no earlier.
    fn expected(self) -> UnixMs {
        self.trusted.plus(self.paused_for)
    }
}

/// A pause of deletion by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    /// The last trusted time before the pause.
    pub since: UnixMs,
    /// The distance between the clock and the expected time.
    pub jump: Duration,
    /// Whether the clock is ahead of the expected time.
    pub is_ahead: bool,
}

impl Pause {
    /// The total length of the pause without `confirm-clock`. `None` if it does not end by itself.
    pub fn length(&self) -> Option<Duration> {
        (self.jump <= MAX_UNCONFIRMED_JUMP).then(|| self.jump / JUMP_PER_PAUSE)
    }
}

/// A checked reading of the clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The time for new timestamps. After a jump backwards it is the expected time, because entries with the clock's
    /// time would expire as soon as the clock is corrected.
    pub now: Now,
    /// The time at which to measure ages for deletion. It stands still during a pause.
    pub expiry_time: UnixMs,
    /// `None` while the clock is trusted.
    pub pause: Option<Pause>,
}

impl Reading {
    /// Accepts the clocks as they are.
    pub fn trusted(now: Now) -> Self {
        Self { now, expiry_time: now.wall, pause: None }
    }
}

/// One node's view of the site's time.
#[derive(Clone, Debug)]
pub struct ClockGuard {
    time: SiteTime,
    /// The monotonic time up to which `time` is current.
    read_at: Duration,
    /// The trusted time that the store had at the last access.
    stored: Option<UnixMs>,
    paused_since: Option<UnixMs>,
}

impl ClockGuard {
    /// Starts from the stored time. A site that has none trusts its clock.
    pub fn new(stored: Option<SiteTime>, now: Now) -> Self {
        Self {
            time: stored.unwrap_or(SiteTime::at(now.wall)),
            read_at: now.mono,
            stored: stored.map(|stored| stored.trusted),
            paused_since: None,
        }
    }

    /// Checks a reading of the clocks. Call it before each use of the wall clock.
    pub fn read(&mut self, now: Now) -> Reading {
        self.time.paused_for += now.mono.saturating_sub(self.read_at);
        self.read_at = now.mono;
        let expected = self.time.expected();
        let pause = Pause {
            since: self.paused_since.unwrap_or(self.time.trusted),
            jump: Duration::from_millis(now.wall.0.abs_diff(expected.0)),
            is_ahead: now.wall > expected,
        };
        if pause.jump <= TOLERANCE || pause.length().is_some_and(|length| self.time.paused_for >= length) {
            self.time = SiteTime::at(now.wall);
            self.paused_since = None;
            return Reading::trusted(now);
        }
        self.paused_since = Some(pause.since);
        Reading {
            now: Now { wall: now.wall.max(expected), ..now },
            expiry_time: now.wall.min(pause.since),
            pause: Some(pause),
        }
    }

    /// Takes the time that the store has now, and returns the time to store in the same transaction.
    ///
    /// A time that another node or an administrator has stored replaces this node's. A node with a wrong clock
    /// therefore never completes its pause while another node runs with the right one.
    pub fn merge(&mut self, stored: Option<SiteTime>, now: Now) -> SiteTime {
        if let Some(stored) = stored.filter(|stored| Some(stored.trusted) != self.stored) {
            self.time = stored;
            self.read_at = now.mono;
            self.stored = Some(stored.trusted);
        }
        self.read(now);
        self.time
    }

    /// Records that the result of [`Self::merge`] has been committed.
    pub fn mark_stored(&mut self, time: SiteTime) {
        self.stored = Some(time.trusted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_HOUR: u64 = 500_000;

    fn hour(hour: u64) -> UnixMs {
        UnixMs(0).plus(Duration::from_hours(START_HOUR + hour))
    }

    /// The clocks after `hours` of running, if the wall clock is wrong by `days`.
    fn clocks(hours: u64, days: i64) -> Now {
        Now { mono: Duration::from_hours(hours), wall: UnixMs(hour(hours).0.saturating_add_signed(days * 86_400_000)) }
    }

    fn sync(guard: &mut ClockGuard, stored: &mut SiteTime, now: Now) -> Reading {
        *stored = guard.merge(Some(*stored), now);
        guard.mark_stored(*stored);
        guard.read(now)
    }

    #[test]
    fn expiry_stands_still_until_the_clock_returns() {
        for days in [730, -730] {
            let mut guard = ClockGuard::new(None, clocks(0, 0));
            assert_eq!(guard.read(clocks(5000, 0)), Reading::trusted(clocks(5000, 0)));
            for hours in [5001, 9000] {
                let reading = guard.read(clocks(hours, days));
                assert!(reading.expiry_time <= hour(5000) && reading.pause.is_some(), "{reading:?}");
                assert_eq!(reading.now, clocks(hours, days.max(0)));
            }
            assert_eq!(guard.read(clocks(9001, 0)), Reading::trusted(clocks(9001, 0)));
        }
    }

    #[test]
    fn site_that_was_off_for_weeks_resumes_after_a_tenth_of_that_time_despite_restarts() {
        let mut stored = SiteTime::at(hour(0));
        let mut guard = ClockGuard::new(Some(stored), clocks(0, 20));
        assert_eq!(sync(&mut guard, &mut stored, clocks(30, 20)).expiry_time, hour(0));
        let mut guard = ClockGuard::new(Some(stored), clocks(30, 20));
        assert_eq!(guard.read(clocks(47, 20)).expiry_time, hour(0));
        assert_eq!(guard.read(clocks(48, 20)), Reading::trusted(clocks(48, 20)));
    }

    #[test]
    fn wrong_node_stays_paused_while_another_one_runs() {
        let mut stored = SiteTime::at(hour(0));
        let mut right = ClockGuard::new(Some(stored), clocks(0, 0));
        let mut wrong = ClockGuard::new(Some(stored), clocks(0, 20));
        for hours in 0..100 {
            assert_eq!(sync(&mut right, &mut stored, clocks(hours, 0)).pause, None);
            assert_eq!(sync(&mut wrong, &mut stored, clocks(hours, 20)).expiry_time, hour(0));
        }
    }

    #[test]
    fn confirmation_resumes_the_nodes_that_agree_and_pauses_the_others() {
        for (days, is_paused) in [(400, false), (0, true)] {
            let mut guard = ClockGuard::new(Some(SiteTime::at(hour(0))), clocks(0, days));
            let mut confirmed = SiteTime::at(clocks(1, 400).wall);
            assert_eq!(sync(&mut guard, &mut confirmed, clocks(1, days)).pause.is_some(), is_paused);
        }
    }

    #[test]
    fn outage_of_the_store_is_not_a_jump() {
        let stored = SiteTime::at(hour(0));
        let mut guard = ClockGuard::new(Some(stored), clocks(0, 0));
        for hours in [10, 20] {
            assert_eq!(guard.merge(Some(stored), clocks(hours, 0)), SiteTime::at(hour(hours)));
        }
    }
}
