//! Measures sites that are paired without a profile, on slow and changing bearers.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use tokio::time::sleep;
use warren_test_netns::Shape;
use warren_testkit::direct::files::{noise, photograph};

use super::at_most;
use super::paired::{HUB, Pair, SHIP, Setup, TIMEOUT};
use super::reconnect::block_on;
use super::users::SENTENCES;
use crate::Bound;

const RUNS: usize = 3;
const CHAT_TIME: Duration = Duration::from_mins(2);
const CHAT_PAUSE: Duration = Duration::from_secs(3);
const LARGE_FILE_BYTES: usize = 20_000_000;
/// The bearer changes after this much traffic, when TCP's window has grown.
const BYTES_BEFORE_FALL: u32 = 2_000_000;

pub fn pairing_on_hf() -> Vec<Bound> {
    median("HF: seconds from peer join to the first message", 240.0, Shape::HF, first_message)
}

pub fn pairing_on_lossy_radio() -> Vec<Bound> {
    let shape = Shape { loss_percent: 5, turnaround: Some(Duration::from_secs(2)), ..Shape::RADIO };
    median("Half-duplex radio, 5 % loss: the same", 120.0, shape, first_message)
}

pub fn chat_beside_photograph() -> Vec<Bound> {
    let picture = photograph(4000, 3000);
    median("Satellite: slowest message beside a photograph", 5.0, Shape::SATELLITE, async |pair| {
        let mut users = pair.connect().await?;
        let path = pair.request_file(&mut users, "IMG_2041.jpg", &picture).await?;
        let start = Instant::now();
        let mut slowest = Duration::ZERO;
        for text in SENTENCES.iter().cycle() {
            sleep(CHAT_PAUSE).await;
            let sent_at = Instant::now();
            let id = users[HUB].post(&format!("<body>{text}</body>")).await?;
            users[SHIP].wait_for_id(&id).await?;
            slowest = slowest.max(sent_at.elapsed());
            // The smaller versions come first.
            if start.elapsed() > CHAT_TIME && pair.received_bytes(&path).await? > 0 {
                break;
            }
            ensure!(start.elapsed() < TIMEOUT, "the original has not started; slowest message {slowest:.0?}");
        }
        Ok(slowest)
    })
}

pub fn fall_with_small_queue() -> Vec<Bound> {
    urgent_after_fall("Fall to radio, queue of 8 KiB: seconds for urgent messages", 60.0, 8 << 10)
}

pub fn fall_with_large_queue() -> Vec<Bound> {
    urgent_after_fall("Fall to radio, queue of 64 KiB: the same", 120.0, 64 << 10)
}

async fn first_message(pair: &Pair) -> Result<Duration> {
    let mut ship = pair.join(SHIP, 0).await?;
    let mut hub = pair.join(HUB, 0).await?;
    let id = ship.post("<body>Radio check</body>").await?;
    hub.wait_for_id(&id).await?;
    Ok(pair.joined_at.elapsed())
}

/// The bearer falls from fast to radio during a file. Measures until an urgent message has crossed in each direction.
fn urgent_after_fall(label: &'static str, limit: f64, queue_bytes: usize) -> Vec<Bound> {
    let content = noise(LARGE_FILE_BYTES, 1);
    median(label, limit, Shape { queue_bytes, ..Shape::FAST }, async |pair| {
        let mut users = pair.connect().await?;
        let path = pair.request_file(&mut users, "survey.bin", &content).await?;
        let requested_at = Instant::now();
        while pair.link.traffic().ip_bytes < BYTES_BEFORE_FALL {
            ensure!(requested_at.elapsed() < TIMEOUT, "the transfer has not started");
            sleep(Duration::from_millis(50)).await;
        }
        pair.link.set_shape(Shape { queue_bytes, ..Shape::RADIO });
        sleep(Duration::from_secs(2)).await;
        ensure!(pair.received_bytes(&path).await? < content.len().try_into()?, "the file has arrived before the fall");
        let start = Instant::now();
        let to_ship = users[HUB].send_urgent("Change course to avoid the storm").await?;
        let to_hub = users[SHIP].send_urgent("The brake of winch 2 has failed").await?;
        users[SHIP].wait_for_id(&to_ship).await?;
        users[HUB].wait_for_id(&to_hub).await?;
        Ok(start.elapsed())
    })
}

/// Measures on several pairs of sites side by side. A run that fails or times out counts as infinitely slow.
fn median(
    label: &'static str,
    max_seconds: f64,
    shape: Shape,
    measure: impl AsyncFn(&Pair) -> Result<Duration> + Sync,
) -> Vec<Bound> {
    let run = || block_on(async { measure(&Pair::start(Setup::Default, shape).await?).await });
    let results = thread::scope(|scope| {
        let threads = [(); RUNS].map(|()| scope.spawn(run));
        threads.map(|thread| thread.join().unwrap_or_else(|_| Err(anyhow!("the run has panicked"))))
    });
    let mut seconds = results.each_ref().map(|result| result.as_ref().map_or(f64::INFINITY, Duration::as_secs_f64));
    seconds.sort_by(f64::total_cmp);
    let figures = results.map(|result| result.map_or_else(|error| format!("{error:#}"), |time| format!("{time:.1?}")));
    vec![at_most(label, seconds[RUNS / 2], max_seconds, figures.join("; "))]
}
