//! Measures sites that are paired without a profile, on links with the faults of real satellite services.

mod traffic;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::time::{sleep, sleep_until, timeout_at};
use warren_test_netns::Shape;
use warren_testkit::direct::files::noise;

use super::at_most;
use super::auto::{CHAT_PAUSE, DAY, RUNS, SETTLE_TIME, median, say, side_by_side};
use super::paired::{HUB, SHIP, Setup, User};
use super::users::SENTENCES;
use crate::{Bound, Limit};

const MAX_CHAT_SECONDS: f64 = 5.0;
/// Lets the sites measure the link.
const START_TIME: Duration = Duration::from_secs(20);

pub fn long_round_trip() -> Vec<Bound> {
    // A queue of 80 ms.
    let shape = Shape { queue_bytes: 500_000, ..Shape::new(50_000_000, Duration::from_millis(600)) };
    file_rate("50 Mbit/s, 600 ms: a file's rate against TCP's", shape, 100_000_000, 0.25, Sharing::Alone)
}

pub fn bursts_of_loss() -> Vec<Bound> {
    file_rate("10 Mbit/s, bursts of loss: the same", Shape::LOW_ORBIT, 20_000_000, 0.3, Sharing::Alone)
}

pub fn beside_download() -> Vec<Bound> {
    let shape = Shape::new(512_000, Duration::from_millis(700));
    file_rate("512 kbit/s beside a download: the same", shape, 1_500_000, 0.3, Sharing::WithDownload)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sharing {
    Alone,
    WithDownload,
}

/// The hub sends a file that no user requests, and then the same bytes over a plain connection.
fn file_rate(label: &'static str, shape: Shape, bytes: usize, min_ratio: f64, sharing: Sharing) -> Vec<Bound> {
    let content = noise(bytes, 4);
    let runs = side_by_side(Setup::Default, shape, async |pair| {
        let mut users = pair.connect().await?;
        let download = if sharing == Sharing::WithDownload { Some(traffic::start_download(pair).await?) } else { None };
        sleep(START_TIME).await;
        let (id, path) = pair.post_file(HUB, &mut users[HUB], "survey.bin", &content).await?;
        let start = Instant::now();
        users[SHIP].wait_for_id(&id).await?;
        let slowest = chat_during(&mut users, pair.wait_for_file(SHIP, &path, &content)).await?;
        let time = start.elapsed();
        let plain_time = traffic::transfer(pair, &content).await?;
        ensure!(download.is_none_or(|mut tasks| tasks.try_join_next().is_none()), "the download has ended");
        Ok([plain_time.div_duration_f64(time), slowest.as_secs_f64(), time.as_secs_f64()])
    });
    let column = |index: usize, failed: f64| {
        let mut values = runs.each_ref().map(|run| run.as_ref().map_or(failed, |figures| figures[index]));
        values.sort_by(f64::total_cmp);
        values
    };
    let [ratios, delays, times] = [column(0, 0.0), column(1, f64::INFINITY), column(2, f64::INFINITY)];
    let figures = format!("{ratios:.2?}, the file in {times:.0?} s");
    vec![
        Bound { label, ratio: ratios[RUNS / 2], limit: Limit::AtLeast(min_ratio), figures },
        at_most("  seconds for the slowest message", delays[RUNS / 2], MAX_CHAT_SECONDS, format!("{delays:.1?}")),
    ]
}

/// Returns the delay of the slowest message. The sites take turns.
async fn chat_during(users: &mut [User; 2], work: impl Future<Output = Result<()>>) -> Result<Duration> {
    let mut slowest = Duration::ZERO;
    let chat = async {
        for (text, from) in SENTENCES.iter().cycle().zip([HUB, SHIP].into_iter().cycle()) {
            sleep(CHAT_PAUSE).await;
            slowest = slowest.max(say(users, from, text).await?);
        }
        Ok(())
    };
    tokio::select! {
        result = work => result?,
        result = chat => return result.map(|()| Duration::MAX),
    }
    Ok(slowest)
}

/// Users request both files as soon as they see them. The slower one needs at least 182 s.
pub fn file_each_way() -> Vec<Bound> {
    let shape = Shape { return_bits_per_second: Some(22_000), ..Shape::new(88_000, Duration::from_millis(700)) };
    let files = [noise(1_500_000, 5), noise(500_000, 6)];
    median("88 and 22 kbit/s: seconds for a file each way", 450.0, Setup::Default, shape, async |pair| {
        let mut users = pair.connect().await?;
        let start = Instant::now();
        let to_ship = pair.request_file(HUB, &mut users, "chart.bin", &files[HUB]).await?;
        let to_hub = pair.request_file(SHIP, &mut users, "survey.bin", &files[SHIP]).await?;
        pair.wait_for_file(SHIP, &to_ship, &files[HUB]).await?;
        pair.wait_for_file(HUB, &to_hub, &files[SHIP]).await?;
        Ok(start.elapsed().as_secs_f64())
    })
}

/// Each site writes a message during each outage. The outages differ in length, to vary the phase of the attempts.
pub fn short_windows() -> Vec<Bound> {
    const WINDOW: Duration = Duration::from_secs(40);
    const OUTAGE_SECONDS: [u64; 6] = [260, 253, 267, 257, 263, 260];
    median("Radio: windows of 40 s that deliver nothing, of six", 0.0, Setup::Default, Shape::RADIO, async |pair| {
        let mut users = pair.connect().await?;
        sleep(SETTLE_TIME).await;
        let mut misses = 0;
        for seconds in OUTAGE_SECONDS {
            pair.link.cut();
            let body = format!("<body>{}</body>", SENTENCES[0]);
            let ids = [users[HUB].post(&body).await?, users[SHIP].post(&body).await?];
            sleep(Duration::from_secs(seconds)).await;
            pair.link.restore();
            let end = tokio::time::Instant::now() + WINDOW;
            let arrivals = async {
                users[SHIP].wait_for_id(&ids[HUB]).await?;
                users[HUB].wait_for_id(&ids[SHIP]).await
            };
            misses += u8::from(!matches!(timeout_at(end, arrivals).await, Ok(Ok(()))));
            sleep_until(end).await;
        }
        Ok(misses.into())
    })
}

/// The time includes the connection that the NAT ends, so the figure is higher than that of a whole day.
pub fn idle_behind_nat() -> Vec<Bound> {
    const IDLE_TIME: Duration = Duration::from_mins(20);
    median(
        "Satellite, NAT timeout of 60 s: idle megabytes a day",
        1.0,
        Setup::Default,
        Shape::SATELLITE,
        async |pair| {
            pair.link.set_nat_timeout(Duration::from_mins(1));
            let mut users = pair.connect().await?;
            sleep(SETTLE_TIME).await;
            let before = pair.link.traffic();
            sleep(IDLE_TIME).await;
            let bytes = pair.link.traffic().since(before).ip_bytes;
            ensure!(say(&mut users, HUB, "Still there?").await? < Duration::from_secs(5), "the idle link was closed");
            Ok(f64::from(bytes) * DAY.div_duration_f64(IDLE_TIME) / 1e6)
        },
    )
}

pub fn outage_behind_proxy() -> Vec<Bound> {
    const OUTAGE: Duration = Duration::from_mins(3);
    median(
        "Behind a proxy: seconds from the end of an outage to a message",
        20.0,
        Setup::Proxied,
        Shape::FAST,
        async |pair| {
            let is_down = Arc::new(AtomicBool::new(false));
            let _proxy = traffic::start_proxy(pair, is_down.clone())?;
            let mut users = pair.connect().await?;
            pair.link.cut();
            is_down.store(true, Ordering::Relaxed);
            let id = users[SHIP].post("<body>Radio check</body>").await?;
            sleep(OUTAGE).await;
            // The first connection would otherwise deliver the message.
            pair.link.change_public_addr();
            pair.link.restore();
            is_down.store(false, Ordering::Relaxed);
            let start = Instant::now();
            users[HUB].wait_for_id(&id).await?;
            Ok(start.elapsed().as_secs_f64())
        },
    )
}
