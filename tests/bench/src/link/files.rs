//! Measures the transfer of a file from a hub to a ship, and its effect on chat.

mod pair;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;
use warren_test_netns::Shape;
use warren_testkit::direct::files::{noise, photograph};

use self::pair::Pair;
use super::sites::Profile;
use super::{at_most, describe};
use crate::{Bound, Limit};

const FILE_BYTES: u32 = 1_000_000;
/// A message is sent each time that this much more of the file has arrived.
const BYTES_PER_MESSAGE: usize = 25_000;
const BYTES_PER_OUTAGE: u32 = 100_000;
const MIN_OUTAGE: Duration = Duration::from_secs(45);
/// Places a fault between two writes of the ship, so that received data is at risk.
const FAULT_DELAY: Duration = Duration::from_secs(4);

pub fn preview() -> Result<Vec<Bound>> {
    let picture = photograph(4000, 3000);
    run(Profile::Hf, Shape::HF, async |pair| {
        let file = pair.post("IMG_2041.jpg", &picture).await?;
        let bytes = pair.download(&file, "preview").await?.len();
        let traffic = pair.link.traffic().since(file.traffic_before);
        let figures = format!("{bytes} bytes for a photograph of {}, {}", picture.len(), describe(traffic));
        Ok(vec![at_most("300 bit/s: seconds for a preview", file.at.elapsed().as_secs_f64(), 120.0, figures)])
    })
}

pub fn rate_and_delay() -> Result<Vec<Bound>> {
    let size = file_bytes()?;
    let content = noise(size.try_into()?, 1);
    run(Profile::Slow, Shape::SATELLITE, async |pair| {
        let mut idle = Duration::MAX;
        for _ in 0..3 {
            idle = idle.min(pair.chat().await?);
        }
        let file = pair.post("survey.bin", &content).await?;
        let mut delays = Vec::new();
        for (offset, number) in (BYTES_PER_MESSAGE / 2..content.len()).step_by(BYTES_PER_MESSAGE).zip(0..) {
            pair.wait_for(&file, "original", offset.try_into()?).await?;
            // The messages meet the link's chunks in different phases.
            sleep(Duration::from_millis(number * 370 % 1000)).await;
            delays.push(pair.chat().await?.saturating_sub(idle));
        }
        ensure!(pair.download(&file, "original").await? == content, "the ship's copy differs");
        let time = file.at.elapsed();
        let traffic = pair.link.traffic().since(file.traffic_before);
        let share = Bound {
            label: "9,600 bit/s: a file's share of the link's rate",
            ratio: f64::from(size) * 8.0 / time.as_secs_f64() / f64::from(Shape::SATELLITE.bits_per_second),
            limit: Limit::AtLeast(0.75),
            figures: format!("{size} bytes in {time:.0?}, {}", describe(traffic)),
        };
        delays.sort();
        let slowest = delays.last().context("no message was sent")?.as_secs_f64();
        let figures =
            format!("{} messages, median {:.2?}, idle link {idle:.2?}", delays.len(), delays[delays.len() / 2]);
        Ok(vec![share, at_most("9,600 bit/s: extra seconds for chat during a file", slowest, 3.0, figures)])
    })
}

pub fn through_outages() -> Result<Vec<Bound>> {
    let size = file_bytes()?;
    let content = noise(size.try_into()?, 2);
    let outages = size / BYTES_PER_OUTAGE;
    run(Profile::Slow, Shape::SATELLITE, async |pair| {
        let file = pair.post("survey.bin", &content).await?;
        let mut pauses = Vec::new();
        for fault in 0..=outages {
            let offset = u64::from(size / (outages + 2) * (fault + 1));
            pair.wait_for(&file, "original", offset).await?;
            sleep(FAULT_DELAY).await;
            if fault == outages / 2 {
                pair.kill_and_restart_ship().await?;
            } else {
                pair.interrupt_link(MIN_OUTAGE).await?;
            }
            let restored_at = Instant::now();
            let stored = pair.wait_for(&file, "original", 0).await?;
            pair.wait_for(&file, "original", stored + 1).await?;
            pauses.push(restored_at.elapsed().as_secs());
        }
        ensure!(pair.download(&file, "original").await? == content, "the ship's copy differs");
        let traffic = pair.link.traffic().since(file.traffic_before);
        let ratio = f64::from(traffic.payload_bytes) / f64::from(size);
        let figures = format!("{outages} outages, resumed after {pauses:?} s, {}", describe(traffic));
        Ok(vec![at_most("payload through outages and a killed node : file", ratio, 1.2, figures)])
    })
}

/// The variable `FILE_BYTES` shortens a trial. The number of outages is proportional to it.
fn file_bytes() -> Result<u32> {
    let Ok(text) = std::env::var("FILE_BYTES") else { return Ok(FILE_BYTES) };
    let bytes = text.parse().ok().filter(|bytes| (20_000..=FILE_BYTES).contains(bytes));
    bytes.with_context(|| format!("FILE_BYTES must be a number from 20000 to {FILE_BYTES}"))
}

fn run(
    profile: Profile,
    shape: Shape,
    measure: impl AsyncFnOnce(&mut Pair) -> Result<Vec<Bound>>,
) -> Result<Vec<Bound>> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?.block_on(async {
        let mut pair = Pair::start(profile, shape).await?;
        measure(&mut pair).await.with_context(|| pair.report())
    })
}
