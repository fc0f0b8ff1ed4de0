//! Measures an urgent message on its way to a person without a client, and the acknowledgement on its way back.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::time::{sleep, timeout};
use warren_test_netns::Shape;
use warren_testkit::real::ntfy::Subscriber;

use super::paired::{HUB, Pair, SHIP, Setup, TIMEOUT, User};
use super::reconnect::block_on;
use super::users::{CASTS, SENTENCES};
use super::{SETTLE_TIME, at_most, describe, information};
use crate::Bound;

const BACKLOG: usize = 10_000;
const SAMPLES: u32 = 7;
/// Before each sample, the backlogs have the link to themselves for this long.
const PAUSE: Duration = Duration::from_secs(15);
/// Lengthens the pause, so that the samples meet the link in different phases.
const PHASE_STEP: Duration = Duration::from_millis(900);
const MAX_SECONDS: f64 = 25.0;

pub fn delays() -> Result<Vec<Bound>> {
    block_on(async {
        let pair = Pair::start(Setup::Paging, Shape::HF).await?;
        measure_delays(&pair).await.with_context(|| pair.report())
    })
}

async fn measure_delays(pair: &Pair) -> Result<Vec<Bound>> {
    let mut subscriber = pair.subscribe(SHIP, 1).await?;
    drop(pair.join(SHIP, 1).await?);
    let [mut sender, mut watch] = pair.connect().await?;
    for user in [&mut sender, &mut watch] {
        user.post_backlog(BACKLOG).await?;
    }
    sleep(SETTLE_TIME).await;
    let before = [sender.ordinary_from(&watch), watch.ordinary_from(&sender)];
    let mut pages = Vec::new();
    let mut answers = Vec::new();
    let mut id = String::new();
    for number in 0..SAMPLES {
        sleep(PAUSE + PHASE_STEP * number).await;
        let start = Instant::now();
        id = sender.send_urgent(&page_text(SHIP, pages.len())).await?;
        wait_for_notification(&mut subscriber, &id).await?;
        pages.push(start.elapsed());

        sleep(PAUSE + PHASE_STEP * number).await;
        let mut recipient = pair.join(SHIP, 1).await?;
        let start = Instant::now();
        recipient.acknowledge(&id)?;
        sender.wait_for_acknowledgement(&id, &recipient).await?;
        answers.push(start.elapsed());
    }
    let after = [sender.ordinary_from(&watch), watch.ordinary_from(&sender)];
    let progress = format!("the backlogs advanced from {before:?} to {after:?}");
    ensure!(before.iter().zip(after).all(|(before, after)| *before < after && after < BACKLOG), "{progress}");

    let mut crew = pair.join_all(SHIP, 2).await?;
    for user in &mut crew {
        user.acknowledge(&id)?;
    }
    sleep(PAUSE).await;
    let start = Instant::now();
    let last = watch.send_urgent(&page_text(HUB, 0)).await?;
    sender.wait_for_id(&last).await?;
    let contested = start.elapsed().as_secs_f64();
    for user in &crew {
        sender.wait_for_acknowledgement(&id, user).await?;
    }
    let figures = format!("all {} took {:.0?}; {progress}", crew.len(), start.elapsed() + PAUSE);
    Ok(vec![
        median("300 bit/s: median seconds from an urgent message to ntfy", pages),
        median("300 bit/s: median seconds for its acknowledgement", answers),
        information("300 bit/s: seconds for an urgent message among acknowledgements", contested, figures),
    ])
}

fn page_text(site: usize, number: usize) -> String {
    format!("@{} {}", CASTS[site].nicks[1].to_lowercase(), SENTENCES[number])
}

async fn wait_for_notification(subscriber: &mut Subscriber, id: &str) -> Result<()> {
    loop {
        let event = timeout(TIMEOUT, subscriber.next()).await.context("ntfy has no notification")??;
        if event["click"].as_str().is_some_and(|url| url.contains(id)) {
            return Ok(());
        }
    }
}

fn median(label: &'static str, mut delays: Vec<Duration>) -> Bound {
    let figures = format!("{delays:.1?}");
    delays.sort();
    at_most(label, delays[delays.len() / 2].as_secs_f64(), MAX_SECONDS, figures)
}

/// Twenty people acknowledge five messages each. A ship gets only a summary of the hub's people, so the directions differ.
pub fn bytes() -> Result<Vec<Bound>> {
    block_on(async {
        let pair = Pair::start(Setup::Paging, Shape::FAST).await?;
        let [hub_user, ship_user] = pair.connect().await.with_context(|| pair.report())?;
        let mut hub = pair.join_all(HUB, 1).await?;
        hub.push(hub_user);
        let mut ship = pair.join_all(SHIP, 1).await?;
        ship.push(ship_user);
        let second = Duration::from_secs(1);
        Ok(vec![
            measure_bytes("HF: bytes for 100 acknowledgements, one a second", &pair, &mut hub[0], &mut ship, second)
                .await?,
            measure_bytes("HF: the same, from the hub", &pair, &mut ship[0], &mut hub, second).await?,
            measure_bytes("HF: the same, all at once", &pair, &mut hub[1], &mut ship, Duration::ZERO).await?,
        ])
    })
}

async fn measure_bytes(
    label: &'static str,
    pair: &Pair,
    sender: &mut User,
    crew: &mut [User],
    interval: Duration,
) -> Result<Bound> {
    let mut ids = Vec::new();
    for text in &SENTENCES[..100 / crew.len()] {
        let id = sender.send_urgent(text).await?;
        crew[0].wait_for_id(&id).await?;
        ids.push(id);
    }
    sleep(SETTLE_TIME).await;
    let before = pair.link.traffic();
    for id in &ids {
        for user in &mut *crew {
            user.acknowledge(id)?;
            sleep(interval).await;
        }
    }
    for id in &ids {
        for user in &*crew {
            sender.wait_for_acknowledgement(id, user).await?;
        }
    }
    sleep(SETTLE_TIME).await;
    let traffic = pair.link.traffic().since(before);
    Ok(at_most(label, traffic.payload_bytes.into(), 10_000.0, describe(traffic)))
}
