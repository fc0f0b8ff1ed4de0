//! Limits what a downstream site can add by announcing changes. Compressed pages would otherwise bypass its rate limits.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_model::UnixMs;

const PERIOD: Duration = Duration::from_hours(24);
const MAX_PULLS: u32 = 16;
const MAX_BYTES: usize = 1 << 20;
/// Stands for the size of an entry apart from its content.
const ENTRY_BYTES: usize = 512;

/// What one source has used in the current period. The rest of its changes wait for the next one.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Allowance {
    since: UnixMs,
    pulls: u32,
    bytes: usize,
}

impl Allowance {
    /// How long the source has to wait, if at all.
    pub fn delay(&mut self, now: UnixMs) -> Option<Duration> {
        if now.since(self.since) >= PERIOD || now < self.since {
            *self = Self { since: now, ..Self::default() };
        }
        (self.pulls >= MAX_PULLS || self.bytes >= MAX_BYTES).then(|| self.since.plus(PERIOD).since(now))
    }

    pub fn count_pull(&mut self) {
        self.pulls = self.pulls.saturating_add(1);
    }

    pub fn count_entry(&mut self, content_bytes: usize) {
        self.bytes = self.bytes.saturating_add(ENTRY_BYTES + content_bytes);
    }
}
