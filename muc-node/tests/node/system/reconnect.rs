//! Tests the delay of an urgent message after a short cut of a slow link.

use std::time::Duration;

use anyhow::Result;
use warren_testkit::direct::relayed::RelayedSites;
use warren_testkit::figure;

/// Allows for a busy machine. The backlog takes more than a minute.
const MAX_DELAY: Duration = Duration::from_secs(15);

#[tokio::test]
async fn urgent_message_does_not_wait_for_the_opposite_backlog_after_a_short_cut() -> Result<()> {
    let delays = RelayedSites::start().await?.measure_short_cut().await?;
    figure!("{delays:.1?}");
    assert!(delays.against_backlog < MAX_DELAY, "{delays:.1?}");
    Ok(())
}
