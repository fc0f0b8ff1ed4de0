//! The groups of fields that make up a peering.

use std::time::Duration;

use super::event::PeeringContext;

/// Tracks how long a peering has been down, and when to try to restore it.
#[derive(Clone, Debug, Default)]
pub(super) struct Reconnect {
    /// When the peering was lost. The peer's occupants stay in the room for a grace period from this time.
    pub lost_since: Option<Duration>,
    /// The end of the maintenance that the peer's site has announced, in monotonic time.
    pub away_until: Duration,
    pub retry_at: Option<Duration>,
    /// When the wait for `retry_at` began.
    pub retry_since: Duration,
    /// The number of attempts since the peering was last up.
    attempts: u32,
    /// How often the delay before the next attempt has been doubled.
    doublings: u32,
    /// Whether the peering had been up for at least the configured `peeringGrace` when it was lost. If so, this room
    /// waits longer before it fails over to another upstream room.
    pub was_stable: bool,
}

impl Reconnect {
    /// Limits the backoff to 16 times the initial delay.
    const MAX_DOUBLINGS: u32 = 4;
    /// The longest backoff of the default timers.
    const LATE_RETRY_DELAY: Duration = Duration::from_secs(80);

    pub(super) fn new(away_until: Duration) -> Self {
        Self { away_until, ..Self::default() }
    }

    fn delay(&self, context: &PeeringContext) -> Duration {
        context.timers.retry * 2_u32.pow(self.doublings)
    }

    /// Schedules the next attempt with exponential backoff.
    pub(super) fn schedule_retry(&mut self, context: &PeeringContext) {
        self.retry_at = Some(context.now.mono + self.delay(context));
        self.retry_since = context.now.mono;
        self.attempts = self.attempts.saturating_add(1);
        self.doublings = Self::MAX_DOUBLINGS.min(self.doublings + 1);
    }

    /// Schedules the next attempt without the short delays of the backoff. A slow link does not start with its longest
    /// delay, because the cause may be brief: a hub's copy of the room can appear just after a ship's first join.
    pub(super) fn schedule_late_retry(&mut self, context: &PeeringContext) {
        self.attempts = self.attempts.max(1);
        // A temporary error for a first join already causes one doubling.
        self.doublings = self.doublings.max(2);
        while self.doublings < Self::MAX_DOUBLINGS && self.delay(context) < Self::LATE_RETRY_DELAY {
            self.doublings += 1;
        }
        self.schedule_retry(context);
    }

    /// Whether an attempt has failed since the peering was last up.
    pub(super) fn has_failed(&self) -> bool {
        self.attempts > 1
    }

    /// Returns to the initial delay. Earlier attempts still count as failed.
    pub(super) fn reset_backoff(&mut self) {
        self.doublings = 0;
    }

    pub(super) fn forget_attempts(&mut self) {
        (self.attempts, self.doublings) = (0, 0);
    }
}

/// The circumstances of a downstream peer's join.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
#[derive(Clone, Debug, Default)]
pub(super) struct PeerOptions {
    /// The peer has joined as a replica.
    pub replica: bool,
    /// Upstream side: the peer stays joined while it has no occupants.
    pub always_joined: bool,
    /// Upstream side: the peer receives the whole archive, including the messages of its own users.
    pub wants_full_archive: bool,
    /// Upstream side: the peer was not joined before its latest join, so no backlog had been kept for it.
    pub joined_from_idle: bool,
    /// Upstream side: the peer prefers another upstream room.
    pub is_fallback: bool,
}
