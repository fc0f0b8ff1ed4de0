//! When frames go to other nodes. Waking a thread here and two at the other node costs more than a frame does, so a busy node lets
//! them gather. Nothing waits on a quiet node.

use std::time::Duration;

/// Once so many frames have gone within [`LINGER`], the next ones gather until its end.
const BUSY_FRAMES: usize = 8;
const LINGER: Duration = Duration::from_millis(10);
/// After so many frames at once the next ones gather for twice as long.
const FLOOD: usize = 64;

/// The current period of [`LINGER`].
#[derive(Debug, Default)]
pub(crate) struct Linger {
    until: Duration,
    /// Frames that have gone within it.
    sent: usize,
}

impl Linger {
    /// When frames that wait go at the latest.
    pub(crate) fn until(&self) -> Duration {
        self.until
    }

    /// Whether so many frames go now; then they are counted.
    pub(crate) fn lets_go(&mut self, frames: usize, now: Duration) -> bool {
        if now >= self.until {
            *self = Self { until: now + if frames < FLOOD { LINGER } else { 2 * LINGER }, sent: 0 };
        }
        let goes = self.sent < BUSY_FRAMES;
        if goes {
            self.sent += frames;
        }
        goes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The milliseconds at which frames go, if so many come every so many milliseconds.
    fn sends(frames: usize, every: usize) -> Vec<u64> {
        let (mut linger, mut waiting) = (Linger::default(), 0);
        let goes = |ms: &u64| {
            waiting += frames;
            let goes = linger.lets_go(waiting, Duration::from_millis(*ms));
            waiting = if goes { 0 } else { waiting };
            goes
        };
        (0..60).step_by(every).filter(goes).collect()
    }

    #[test]
    fn nothing_waits_on_a_quiet_node() {
        assert_eq!(sends(1, 2), (0..60).step_by(2).collect::<Vec<_>>());
    }

    #[test]
    fn frames_of_a_busy_node_wait_for_ten_milliseconds_at_most() {
        assert_eq!(sends(4, 1), [0, 1, 10, 20, 30, 40, 50]);
    }

    #[test]
    fn those_of_a_flood_for_twenty() {
        assert_eq!(sends(1000, 1), [0, 20, 40]);
    }
}
