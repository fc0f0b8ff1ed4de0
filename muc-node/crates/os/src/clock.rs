//! The monotonic clock and the wall clock of a node.

use std::time::{Duration, SystemTime};

use rustix::time::{ClockId, Timespec, clock_gettime};
use warren_model::{Now, UnixMs};

/// Reads both clocks. Deadlines use the boot-time clock, which cannot be set and keeps running during suspend.
/// Timestamps use the wall clock.
pub fn now() -> Now {
    Now { mono: boot(), wall: wall() }
}

/// The monotonic time since the machine booted.
pub fn boot() -> Duration {
    duration(clock_gettime(ClockId::Boottime))
}

/// The Unix time, or zero if the clock is set before 1970. It is read through the C library, where tests can shift it.
#[expect(clippy::disallowed_methods, reason = "this is the source of the time that the other crates take")]
pub fn wall() -> UnixMs {
    UnixMs(0).plus(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())
}

fn duration(time: Timespec) -> Duration {
    Duration::new(u64::try_from(time.tv_sec).unwrap_or_default(), u32::try_from(time.tv_nsec).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_clocks_return_plausible_times() {
        let (first, second) = (now(), now());
        assert!(first.mono <= second.mono && first.mono > Duration::ZERO);
        assert!(first.wall > UnixMs(1_700_000_000_000), "{}", first.wall);
    }
}
