//! What a site has measured of its link to a peer, and the settings that follow those measurements.

use serde::{Deserialize, Serialize};

use crate::PeerTimers;

/// The network that carries a compact link at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// Whether rooms should save bandwidth. It changes with hysteresis.
    pub is_slow: bool,
    /// The rate of the slower direction, or 0 if only the round trip is known.
    pub bits_per_second: u64,
    /// No traffic has saturated the link, so it may be faster.
    pub is_lower_bound: bool,
    /// The largest file that arrives from the peer within about two minutes.
    pub quick_file_bytes: u64,
}

/// The traffic on a link during the current day in UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DailyUsage {
    /// The estimated IP bytes of both directions.
    pub bytes: u64,
    /// The smaller of the two sites' budgets.
    pub budget_bytes: Option<u64>,
    /// Whether a budget is used up, so that files wait for the next day.
    pub is_spent: bool,
}

/// The settings that replace those of a peer with the profile `Auto` while its bearer is fast.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FastSettings {
    /// See [`PeerConfig::timers`](crate::PeerConfig::timers).
    pub timers: PeerTimers,
    /// See [`PeerConfig::presence_summary`](crate::PeerConfig::presence_summary).
    pub presence_summary: bool,
    /// See [`PeerConfig::live_first`](crate::PeerConfig::live_first).
    pub live_first: bool,
}
