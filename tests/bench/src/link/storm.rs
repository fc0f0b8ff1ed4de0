//! Measures a person's urgent message while a storm of critical alerts fills the link, and the bytes of that storm.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;
use warren_test_netns::Shape;

use super::paired::{HUB, Pair, SHIP, Setup, TIMEOUT};
use super::reconnect::block_on;
use super::users::SENTENCES;
use super::{SETTLE_TIME, at_most, describe};
use crate::Bound;
use crate::alerts::notification;

const ALERTS: u16 = 1000;
const STORM_TIME: Duration = Duration::from_mins(1);
const SAMPLES: usize = 7;
/// Keeps the samples within the sender's rate of urgent messages.
const PAUSE: Duration = Duration::from_secs(13);
const POLL_INTERVAL: Duration = Duration::from_secs(10);

pub fn urgent_message() -> Result<Vec<Bound>> {
    block_on(async {
        let pair = Pair::start(Setup::Profile("hf"), Shape::new(1200, Duration::from_secs(2))).await?;
        measure(&pair).await.with_context(|| pair.report())
    })
}

async fn measure(pair: &Pair) -> Result<Vec<Bound>> {
    let [mut sender, mut watch] = pair.connect().await?;
    let webhook = pair.create_webhook().await?;
    sleep(SETTLE_TIME).await;
    let before = pair.link.traffic();
    let start = Instant::now();
    for group in 0..ALERTS {
        pair.post_to_webhook(&webhook, &notification(&format!("DiskFull{group}"), "critical", 1)).await?;
        sleep(STORM_TIME / u32::from(ALERTS)).await;
    }
    let mut delays = Vec::new();
    for text in &SENTENCES[..SAMPLES] {
        let sent_at = Instant::now();
        let id = sender.send_urgent(text).await?;
        watch.wait_for_id(&id).await?;
        delays.push(sent_at.elapsed().as_secs_f64());
        sleep(PAUSE).await;
    }
    ensure!(pair.open_alerts(HUB).await? == usize::from(ALERTS), "the hub lacks alerts");
    ensure!(pair.open_alerts(SHIP).await? < usize::from(ALERTS), "the storm ended during the measurement");
    while pair.open_alerts(SHIP).await? < usize::from(ALERTS) {
        ensure!(start.elapsed() < 3 * TIMEOUT, "the ship lacks alerts");
        sleep(POLL_INTERVAL).await;
    }
    let figures = format!("{delays:.1?}, all alerts after {:.0?}", start.elapsed());
    // This message follows whatever the sequence still has.
    let last = sender.post("<body>Radio check</body>").await?;
    watch.wait_for_id(&last).await?;
    let traffic = pair.link.traffic().since(before);
    let slowest = delays.into_iter().fold(0.0, f64::max);
    let bytes = f64::from(traffic.payload_bytes) / f64::from(ALERTS);
    Ok(vec![
        at_most("1,200 bit/s: seconds for an urgent message in a storm", slowest, 30.0, figures),
        at_most("1,200 bit/s: bytes for each of its 1,000 alerts", bytes, 200.0, describe(traffic)),
    ])
}
