//! Measures sites that are paired without a profile, on slow and changing bearers.

use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, anyhow, ensure};
use tokio::time::sleep;
use warren_test_netns::Shape;
use warren_testkit::direct::files::{noise, photograph};

use super::at_most;
use super::paired::{HUB, Pair, SHIP, Setup, TIMEOUT, User};
use super::reconnect::block_on;
use super::users::SENTENCES;
use crate::Bound;

pub const RUNS: usize = 3;
/// About two minutes of a transfer on satellite.
const ORIGINAL_BYTES_BESIDE_CHAT: u64 = 100_000;
pub const CHAT_PAUSE: Duration = Duration::from_secs(3);
/// The time in which the sites acknowledge everything, measure the link, and exchange their first status.
pub const SETTLE_TIME: Duration = Duration::from_secs(80);
/// Includes one of the half-hourly probes.
const IDLE_TIME: Duration = Duration::from_mins(30);
pub const DAY: Duration = Duration::from_hours(24);
const LARGE_FILE_BYTES: usize = 20_000_000;
/// The bearer changes after this much traffic, when TCP's window has grown.
const BYTES_BEFORE_FALL: u32 = 2_000_000;
const BUDGET_BYTES: u32 = 2_000_000;
const BEARER_CHANGES: usize = 20;

pub fn pairing_on_hf() -> Vec<Bound> {
    median("HF: seconds from peer join to the first message", 240.0, Setup::Default, Shape::HF, first_message)
}

pub fn pairing_on_hf_with_normal() -> Vec<Bound> {
    median("HF, profile Normal: the same", 480.0, Setup::Profile("normal"), Shape::HF, first_message)
}

pub fn pairing_on_lossy_radio() -> Vec<Bound> {
    let shape = Shape { loss_per_mille: 50, turnaround: Some(Duration::from_secs(2)), ..Shape::RADIO };
    median("Half-duplex radio, 5 % loss: the same", 120.0, Setup::Default, shape, first_message)
}

async fn first_message(pair: &mut Pair) -> Result<f64> {
    let mut ship = pair.join(SHIP, 0).await?;
    let mut hub = pair.join(HUB, 0).await?;
    let id = ship.post("<body>Radio check</body>").await?;
    hub.wait_for_id(&id).await?;
    Ok(pair.joined_at.elapsed().as_secs_f64())
}

pub fn catch_up(label: &'static str, setup: Setup) -> Vec<Bound> {
    const MESSAGES: usize = 200;
    let runs = Runs::measure(setup, Shape::RADIO, async |pair| {
        let [mut hub, mut ship] = pair.connect().await?;
        let earlier = ship.ordinary_from(&hub);
        pair.link.cut();
        let last = hub.post_backlog(MESSAGES).await?;
        sleep(Duration::from_secs(30)).await;
        pair.link.restore();
        let start = Instant::now();
        ship.wait_for_id(&last).await?;
        // The newest messages may overtake the others.
        while ship.ordinary_from(&hub) < earlier + MESSAGES {
            ensure!(start.elapsed() < TIMEOUT, "{} messages have arrived", ship.ordinary_from(&hub) - earlier);
            sleep(Duration::from_millis(200)).await;
        }
        Ok(start.elapsed().as_secs_f64())
    });
    vec![at_most(label, runs.sorted[RUNS - 1], 110.0, runs.figures)]
}

pub fn chat_beside_photograph() -> Vec<Bound> {
    let picture = photograph(4000, 3000);
    median("Satellite: slowest message beside a photograph", 5.0, Setup::Default, Shape::SATELLITE, async |pair| {
        let mut users = pair.connect().await?;
        let path = pair.request_file(HUB, &mut users, "IMG_2041.jpg", &picture).await?;
        let start = Instant::now();
        let mut slowest = Duration::ZERO;
        for text in SENTENCES.iter().cycle() {
            sleep(CHAT_PAUSE).await;
            slowest = slowest.max(say(&mut users, HUB, text).await?);
            // The smaller versions come first.
            pair.request_original(SHIP, &path).await?;
            if pair.received_bytes(SHIP, &path).await? > ORIGINAL_BYTES_BESIDE_CHAT {
                break;
            }
            ensure!(start.elapsed() < TIMEOUT, "the original has not arrived; slowest message {slowest:.0?}");
        }
        Ok(slowest.as_secs_f64())
    })
}

/// Returns the time in which a message reaches the other site.
pub async fn say(users: &mut [User; 2], from: usize, text: &str) -> Result<Duration> {
    let start = Instant::now();
    let id = users[from].post(&format!("<body>{text}</body>")).await?;
    users[1 - from].wait_for_id(&id).await?;
    Ok(start.elapsed())
}

/// The bearer falls from fast to radio during a file of the site `from`. Measures until an urgent message has crossed in
/// each direction.
pub fn urgent_after_fall(label: &'static str, from: usize, queue_bytes: usize, limit: f64) -> Vec<Bound> {
    let content = noise(LARGE_FILE_BYTES, 1);
    median(label, limit, Setup::Default, Shape { queue_bytes, ..Shape::FAST }, async |pair| {
        let mut users = pair.connect().await?;
        let path = pair.request_file(from, &mut users, "survey.bin", &content).await?;
        let requested_at = Instant::now();
        while pair.link.traffic().ip_bytes < BYTES_BEFORE_FALL {
            ensure!(requested_at.elapsed() < TIMEOUT, "the transfer has not started");
            sleep(Duration::from_millis(50)).await;
        }
        pair.link.set_shape(Shape { queue_bytes, ..Shape::RADIO });
        sleep(Duration::from_secs(2)).await;
        ensure!(
            pair.received_bytes(1 - from, &path).await? < content.len().try_into()?,
            "the file has arrived before the fall"
        );
        let start = Instant::now();
        let to_ship = users[HUB].send_urgent("Change course to avoid the storm").await?;
        let to_hub = users[SHIP].send_urgent("The brake of winch 2 has failed").await?;
        users[SHIP].wait_for_id(&to_ship).await?;
        users[HUB].wait_for_id(&to_hub).await?;
        Ok(start.elapsed().as_secs_f64())
    })
}

/// The ship must fetch the file without a request from a user.
pub fn file_after_rise() -> Vec<Bound> {
    let content = noise(LARGE_FILE_BYTES, 2);
    median("Rise from radio to fast: seconds for a file of 20 MB", 60.0, Setup::Default, Shape::RADIO, async |pair| {
        let [mut hub, mut ship] = pair.connect().await?;
        sleep(SETTLE_TIME).await;
        pair.link.set_shape(Shape::FAST);
        let (id, path) = pair.post_file(HUB, &mut hub, "survey.bin", &content).await?;
        let start = Instant::now();
        ship.wait_for_id(&id).await?;
        pair.wait_for_file(SHIP, &path, &content).await?;
        Ok(start.elapsed().as_secs_f64())
    })
}

/// The address changes just after a keepalive, which is the worst case.
pub fn urgent_after_new_address() -> Vec<Bound> {
    median("New ship address: seconds for an urgent message", 45.0, Setup::Default, Shape::FAST, async |pair| {
        let [mut hub, mut ship] = pair.connect().await?;
        sleep(SETTLE_TIME).await;
        let quiet = pair.link.traffic();
        while pair.link.traffic() == quiet {
            sleep(Duration::from_millis(100)).await;
        }
        sleep(Duration::from_secs(1)).await;
        pair.link.change_public_addr();
        let start = Instant::now();
        let id = hub.send_urgent("Change course to avoid the storm").await?;
        ship.wait_for_id(&id).await?;
        Ok(start.elapsed().as_secs_f64())
    })
}

pub fn return_to_first_address() -> Vec<Bound> {
    median(
        "Seconds until the link returns to the first address",
        300.0,
        Setup::TwoAddresses,
        Shape::FAST,
        async |pair| {
            let mut users = pair.connect().await?;
            pair.link.block(pair.link.addr(HUB));
            say(&mut users, SHIP, "Over the second address").await?;
            pair.link.unblock(pair.link.addr(HUB));
            let start = Instant::now();
            while !pair.has_logged(SHIP, "returning to a preferred address") {
                ensure!(start.elapsed() < TIMEOUT, "the link has not returned");
                sleep(Duration::from_secs(1)).await;
            }
            let elapsed = start.elapsed();
            pair.link.block(pair.link.second_addr());
            let delay = say(&mut users, SHIP, "Over the first address").await?;
            ensure!(delay < Duration::from_secs(10), "the link has stayed on the second address");
            Ok(elapsed.as_secs_f64())
        },
    )
}

pub fn idle_bytes(label: &'static str, shape: Shape, max_megabytes: f64) -> Vec<Bound> {
    median(label, max_megabytes, Setup::Default, shape, async |pair| {
        let mut users = pair.connect().await?;
        sleep(SETTLE_TIME).await;
        let before = pair.link.traffic();
        sleep(IDLE_TIME).await;
        let bytes = pair.link.traffic().since(before).ip_bytes;
        // A link that had been closed meanwhile would also be silent.
        ensure!(say(&mut users, HUB, "Still there?").await? < Duration::from_secs(5), "the idle link was closed");
        Ok(f64::from(bytes) * DAY.div_duration_f64(IDLE_TIME) / 1e6)
    })
}

/// The ship has the budget, and restarts when it is spent. The sites' clocks reach midnight a little later.
pub fn budget() -> Result<Vec<Bound>> {
    const TIME_TO_MIDNIGHT: Duration = Duration::from_mins(4);
    let midnight = Instant::now() + TIME_TO_MIDNIGHT;
    let seconds = (SystemTime::UNIX_EPOCH.elapsed()? + TIME_TO_MIDNIGHT).as_secs();
    let setup = Setup::ClocksAhead(Duration::from_secs(DAY.as_secs() - seconds % DAY.as_secs()));
    let content = noise(3_000_000, 3);
    Ok(median("Budget of 2 MB: deviation of the IP bytes in percent", 10.0, setup, Shape::FAST, async |pair| {
        pair.set_budget("2M").await;
        let mut users = pair.connect().await?;
        let path = pair.request_file(HUB, &mut users, "survey.bin", &content).await?;
        sleep(Duration::from_secs(30)).await;
        let received = pair.received_bytes(SHIP, &path).await?;
        pair.restart(SHIP).await;
        users[SHIP] = pair.join(SHIP, 0).await?;
        for site in [SHIP, HUB] {
            say(&mut users, site, "Chat continues").await?;
        }
        sleep(Duration::from_secs(15)).await;
        for site in [SHIP, HUB] {
            let link = pair.link_status(site).await;
            ensure!(link["today"]["spent"] == true, "the status does not show the spent budget: {link}");
        }
        ensure!(pair.received_bytes(SHIP, &path).await? == received, "the file has continued after the restart");
        let bytes = pair.link.traffic().ip_bytes;
        sleep(midnight.checked_duration_since(Instant::now()).context("the machine was too slow for this test")?).await;
        pair.wait_for_file(SHIP, &path, &content).await?;
        Ok(f64::from(bytes.abs_diff(BUDGET_BYTES)) * 100.0 / f64::from(BUDGET_BYTES))
    }))
}

/// Returns the number of messages that have not arrived exactly once. A file that differs is an error.
pub fn random_changes() -> Vec<Bound> {
    let runs = Runs::measure(Setup::Default, Shape::FAST, async |pair| {
        let seed = SystemTime::UNIX_EPOCH.elapsed()?.subsec_nanos().into();
        let mut users = pair.connect().await?;
        let mut messages = Vec::new();
        let mut files = Vec::new();
        for (step, draw) in noise(3 * BEARER_CHANGES, seed).chunks(3).enumerate() {
            let bearers = [Shape::FAST, Shape::SATELLITE, Shape::RADIO, Shape::HF];
            match bearers.get(usize::from(draw[0]) % (bearers.len() + 1)) {
                Some(shape) => {
                    pair.link.set_shape(*shape);
                    pair.link.restore();
                }
                None => pair.link.cut(),
            }
            let from = step % 2;
            let content = noise(usize::from(draw[1]).pow(2) * 50 + 1000, seed + u64::try_from(step)?);
            let (id, path) = pair.post_file(from, &mut users[from], "sounding.bin", &content).await?;
            messages.push((from, id));
            files.push((from, path, content));
            for (index, text) in SENTENCES.iter().cycle().take(3 + usize::from(draw[2] % 12)).enumerate() {
                messages.push((index % 2, users[index % 2].post(&format!("<body>{text}</body>")).await?));
                sleep(CHAT_PAUSE).await;
            }
        }
        pair.link.set_shape(Shape::FAST);
        pair.link.restore();
        for (from, id) in &messages {
            users[1 - from].wait_for_id(id).await.with_context(|| format!("seed {seed}"))?;
        }
        for (from, path, content) in &files {
            pair.wait_for_file(1 - from, path, content).await.with_context(|| format!("seed {seed}"))?;
        }
        let faults = messages.iter().filter(|(from, id)| users[1 - from].copies_of(id) != 1).count();
        Ok(u32::try_from(faults)?.into())
    });
    vec![at_most("20 random changes: lost or doubled messages", runs.sorted[RUNS - 1], 0.0, runs.figures)]
}

/// The results of several pairs of sites side by side.
struct Runs {
    /// A run that fails or times out counts as infinite.
    sorted: [f64; RUNS],
    figures: String,
}

impl Runs {
    fn measure(setup: Setup, shape: Shape, measure: impl AsyncFn(&mut Pair) -> Result<f64> + Sync) -> Self {
        let results = side_by_side(setup, shape, measure);
        let mut sorted = results.each_ref().map(|result| result.as_ref().copied().unwrap_or(f64::INFINITY));
        sorted.sort_by(f64::total_cmp);
        let figures =
            results.map(|result| result.map_or_else(|error| format!("{error:#}"), |value| format!("{value:.2}")));
        Self { sorted, figures: figures.join("; ") }
    }
}

pub fn side_by_side<T: Send>(
    setup: Setup,
    shape: Shape,
    measure: impl AsyncFn(&mut Pair) -> Result<T> + Sync,
) -> [Result<T>; RUNS] {
    let run = || {
        block_on(async {
            let mut pair = Pair::start(setup, shape).await?;
            measure(&mut pair).await.inspect_err(|error| eprintln!("{error:#}\n{}", pair.report()))
        })
    };
    thread::scope(|scope| {
        let threads = [(); RUNS].map(|()| scope.spawn(run));
        threads.map(|thread| thread.join().unwrap_or_else(|_| Err(anyhow!("the run has panicked"))))
    })
}

pub fn median(
    label: &'static str,
    limit: f64,
    setup: Setup,
    shape: Shape,
    measure: impl AsyncFn(&mut Pair) -> Result<f64> + Sync,
) -> Vec<Bound> {
    let runs = Runs::measure(setup, shape, measure);
    vec![at_most(label, runs.sorted[RUNS / 2], limit, runs.figures)]
}
