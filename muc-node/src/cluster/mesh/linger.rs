//! Coalesces the frames that a busy node sends to other nodes.
//!
//! Each send wakes one thread on this node and two on the receiving node. That costs more than handling a frame, so a
//! busy node sends many frames at once. A quiet node adds no delay.

use std::time::Duration;

/// After this many frames in one period, further frames wait until the period ends.
const BUSY_FRAMES: usize = 8;
const LINGER_PERIOD: Duration = Duration::from_millis(10);
/// If at least this many frames are queued when a period starts, the period lasts twice as long.
const FLOOD_FRAMES: usize = 64;

/// The current coalescing period.
#[derive(Debug, Default)]
pub(crate) struct Linger {
    until: Duration,
    /// The number of frames sent in this period.
    sent: usize,
}

impl Linger {
    /// The end of the period, when delayed frames must be sent.
    pub(crate) fn until(&self) -> Duration {
        self.until
    }

    /// Returns whether `frames` queued frames may be sent now. If so, they count towards the current period.
    pub(crate) fn admit(&mut self, frames: usize, now: Duration) -> bool {
        if now >= self.until {
            *self =
                Self { until: now + if frames < FLOOD_FRAMES { LINGER_PERIOD } else { 2 * LINGER_PERIOD }, sent: 0 };
        }
        let admitted = self.sent < BUSY_FRAMES;
        if admitted {
            self.sent += frames;
        }
        admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a node that queues `frames` new frames every `interval_ms`. Returns the times at which it sends, in
    /// milliseconds.
    fn send_times(frames: usize, interval_ms: usize) -> Vec<u64> {
        let (mut linger, mut waiting) = (Linger::default(), 0);
        let is_sent = |ms: &u64| {
            waiting += frames;
            let is_sent = linger.admit(waiting, Duration::from_millis(*ms));
            waiting = if is_sent { 0 } else { waiting };
            is_sent
        };
        (0..60).step_by(interval_ms).filter(is_sent).collect()
    }

    #[test]
    fn quiet_node_sends_frames_immediately() {
        assert_eq!(send_times(1, 2), (0..60).step_by(2).collect::<Vec<_>>());
    }

    #[test]
    fn busy_node_delays_frames_by_at_most_10_ms() {
        assert_eq!(send_times(4, 1), [0, 1, 10, 20, 30, 40, 50]);
    }

    #[test]
    fn flooded_node_delays_frames_by_at_most_20_ms() {
        assert_eq!(send_times(1000, 1), [0, 20, 40]);
    }
}
