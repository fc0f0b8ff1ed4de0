//! The bytes on a ship's link while nothing changes. No metric counts a site's reports, so this watches the link.

use std::time::Duration;

use anyhow::Result;
use tokio::time::{Instant, sleep};

use super::fleet::{FAST_SHIP, Fleet, SLOW_SHIP};
use crate::{Bound, Limit};

/// Covers the first reports, which wait for `timers.retry`.
const SETTLE_TIME: Duration = Duration::from_secs(90);
const WINDOW: Duration = Duration::from_mins(3);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A TLS record with a keepalive or its acknowledgement. Any stanza makes it longer.
const KEEPALIVE_BYTES: u64 = 23;

/// Watches the links of a fleet without users. An `Auto` link also carries probes, so only its total is reported.
pub async fn bounds(fleet: &Fleet) -> Result<[Bound; 3]> {
    sleep(SETTLE_TIME).await;
    let fast = fleet.uplink(FAST_SHIP);
    let slow = fleet.uplink(SLOW_SHIP);
    let fast_before = fast.bytes();
    let slow_before = slow.bytes();
    let mut other_bytes = 0;
    let mut last = slow.bytes_each_way();
    let end = Instant::now() + WINDOW;
    while Instant::now() < end {
        sleep(SAMPLE_INTERVAL).await;
        let now = slow.bytes_each_way();
        let samples = [now[0] - last[0], now[1] - last[1]];
        other_bytes += samples.into_iter().filter(|bytes| *bytes != KEEPALIVE_BYTES).sum::<u64>();
        last = now;
    }
    let per_day = |label, bytes: u64, limit| {
        let ratio = f64::from(u32::try_from(bytes)?) * Duration::from_hours(24).div_duration_f64(WINDOW) / 1000.0;
        anyhow::Ok(Bound { label, ratio, limit, figures: format!("{bytes} bytes in {WINDOW:?}") })
    };
    Ok([
        per_day("kilobytes per idle day beyond keepalives, Slow", other_bytes, Limit::AtMost(1.0))?,
        per_day("kilobytes per idle day in all, Slow", slow.bytes() - slow_before, Limit::Informational)?,
        per_day("kilobytes per idle day in all, Auto", fast.bytes() - fast_before, Limit::Informational)?,
    ])
}
