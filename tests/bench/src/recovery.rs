//! A fleet loses its hub with the store, continues through the standby, and rebuilds the hub from its manifests and
//! identity. Every site is a real node with default timers, and its users write throughout.

mod audit;
mod chat;
mod fleet;
mod idle;
mod uplink;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_testkit::peers::Mode;

use crate::{Bound, Limit};
use chat::Chat;
use fleet::{FAST_SHIP, Fleet, HUB, ROOMS, SLOW_SHIP};
use uplink::Profile;

const DEFAULT_SHIPS: u8 = 30;
/// Each site writes in the hub's rooms at least once in this time, and those on fast links in its first half.
const MAX_ROUND: Duration = Duration::from_mins(1);
/// The duration of the undisturbed chat before the loss, and after the recovery.
const STEADY_TIME: Duration = Duration::from_secs(30);
/// The chat counts towards the bytes of the recovery, so its rate must not depend on the number of ships.
const RECOVERY_MESSAGE_INTERVAL: Duration = Duration::from_secs(3);
const PHASE_TIMEOUT: Duration = Duration::from_mins(4);
/// Covers the acknowledgements that a `Slow` link delays.
const SETTLE_TIME: Duration = Duration::from_secs(20);

/// Runs the benchmark with the number of ships in the environment variable `SHIPS`.
pub fn bounds() -> Result<Vec<Bound>> {
    let parse = |text: String| text.parse().ok().filter(|ships| (4..=200).contains(ships));
    let ships = std::env::var("SHIPS").map_or(Some(DEFAULT_SHIPS), parse).context("SHIPS must be from 4 to 200")?;
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?.block_on(measure(ships))
}

async fn measure(ships: u8) -> Result<Vec<Bound>> {
    let idle_fleet = Fleet::start(2).await?;
    let mut fleet = Fleet::start(ships).await?;
    let result = futures::try_join!(lose_hub(&mut fleet), idle::bounds(&idle_fleet));
    let result = result.map(|(bounds, idle)| bounds.into_iter().chain(idle).collect::<Vec<_>>());
    if !result.as_ref().is_ok_and(|bounds| bounds.iter().all(Bound::holds)) {
        fleet.keep_evidence().await?;
    }
    result
}

async fn lose_hub(fleet: &mut Fleet) -> Result<Vec<Bound>> {
    let mut chat = Chat::start(fleet).await?;
    chat.set_interval((MAX_ROUND / u32::try_from(fleet.sites.len())?).min(Duration::from_secs(1)));
    chat.post_files(fleet, &[HUB, FAST_SHIP, SLOW_SHIP]).await?;
    chat.talk_privately()?;
    chat.talk_for(STEADY_TIME).await?;
    wait_for_delivery(fleet, &mut chat).await.context("before the loss")?;

    let lost_at = destroy_hub(fleet, &mut chat).await?;
    let mut bounds = measure_failover(fleet, &mut chat, lost_at).await?;
    chat.post_files(fleet, &[FAST_SHIP, SLOW_SHIP]).await?;
    chat.talk_privately()?;
    wait_for_delivery(fleet, &mut chat).await.context("through the standby")?;

    let recovery = measure_recovery(fleet, &mut chat).await;
    if recovery.is_ok() {
        chat.post_files(fleet, &[HUB, SLOW_SHIP]).await?;
        chat.talk_privately()?;
        chat.talk_on_every_site()?;
    }
    // The audit names what is missing, which also helps if the recovery has not finished.
    bounds.extend(audit::bounds(fleet, &chat).await?);
    bounds.extend(recovery?);
    Ok(bounds)
}

/// Keeps the chat going until `obstacle` reports nothing.
async fn talk_until(chat: &mut Chat, mut obstacle: impl AsyncFnMut(&Chat) -> Result<Option<String>>) -> Result<()> {
    let deadline = Instant::now() + PHASE_TIMEOUT;
    while let Some(obstacle) = obstacle(chat).await? {
        ensure!(Instant::now() < deadline, "after {PHASE_TIMEOUT:?}, {obstacle}");
        chat.talk_for(Duration::from_secs(1)).await?;
    }
    Ok(())
}

/// Waits until the ships have everything that has been written in the hub's rooms so far.
async fn wait_for_delivery(fleet: &Fleet, chat: &mut Chat) -> Result<()> {
    let count = chat.messages.len();
    talk_until(chat, async |chat| {
        Ok(fleet.ships().find_map(|ship| {
            let lacks = |number: &usize| chat.messages[*number].room < ROOMS.len() && !chat.has_received(ship, *number);
            let number = (0..count).find(lacks)?;
            Some(format!("the user of {} lacks {}", fleet.sites[ship].name(), chat.describe(fleet, number)))
        }))
    })
    .await?;
    for site in &fleet.sites[fleet.ships()] {
        talk_until(chat, async |chat| Ok(audit::missing_files(fleet, chat, site).await?.pop())).await?;
    }
    Ok(())
}

/// Destroys the hub while a file and two messages are on their way to the slow ships. One message is by the hub's user.
/// The other is from a ship, and has reached another ship but not the standby.
async fn destroy_hub(fleet: &mut Fleet, chat: &mut Chat) -> Result<Instant> {
    chat.post_files(fleet, &[FAST_SHIP]).await?;
    let witness = FAST_SHIP + 2;
    for author in [HUB, FAST_SHIP] {
        let number = chat.say(author, 0)?;
        let deadline = Instant::now() + PHASE_TIMEOUT;
        while !chat.has_received(witness, number) {
            ensure!(Instant::now() < deadline, "the hub has not relayed {}", chat.describe(fleet, number));
            sleep(Duration::from_millis(10)).await;
        }
        fleet.standby_link.set(Mode::BlackHole);
    }
    let lost_at = Instant::now();
    fleet.destroy_hub().await;
    chat.disconnect(HUB);
    fleet.announce(&format!("the hub is lost, after {} messages", chat.messages.len()));
    Ok(lost_at)
}

/// A ship talks again once its user has read a new message of another ship in every room, and has been read elsewhere.
async fn measure_failover(fleet: &Fleet, chat: &mut Chat, lost_at: Instant) -> Result<Vec<Bound>> {
    let first = chat.messages.len();
    let talks = |chat: &Chat, ship| {
        let new = || chat.messages.iter().enumerate().skip(first);
        let reads = |room| {
            new().any(|(number, sent)| sent.room == room && sent.author != ship && chat.has_received(ship, number))
        };
        let is_read = |number| fleet.ships().any(|other| other != ship && chat.has_received(other, number));
        (0..ROOMS.len()).all(reads) && new().any(|(number, sent)| sent.author == ship && is_read(number))
    };
    let mut waiting: Vec<_> = fleet.ships().collect();
    let mut times = Vec::new();
    talk_until(chat, async |chat| {
        let back = waiting.extract_if(.., |ship| talks(chat, *ship));
        times.extend(back.map(|ship| (fleet.uplink(ship).profile, lost_at.elapsed())));
        let names: Vec<_> = waiting.iter().map(|ship| fleet.sites[*ship].name()).collect();
        Ok((!names.is_empty()).then(|| format!("these ships do not talk through the standby: {}", names.join(", "))))
    })
    .await?;
    fleet.announce("all ships talk through the standby");
    let bound = |label, profile, limit| {
        let times: Vec<_> = times.iter().filter(|(other, _)| *other == profile).map(|(_, time)| *time).collect();
        Bound {
            label,
            ratio: times[times.len() - 1].as_secs_f64(),
            limit: Limit::AtMost(limit),
            figures: format!("the last of {} ships; the first after {:.0?}", times.len(), times[0]),
        }
    };
    Ok(vec![
        bound("seconds until the ships talk again, Auto", Profile::Auto, 90.0),
        bound("seconds until the ships talk again, Slow", Profile::Slow, 180.0),
    ])
}

fn extremes(values: impl Iterator<Item = f64>) -> [f64; 2] {
    values.fold([f64::MAX, f64::MIN], |[least, most], value| [least.min(value), most.max(value)])
}

/// Counts all bytes of each ship, from the start of the new hub until it has recovered and the ships have returned.
async fn measure_recovery(fleet: &mut Fleet, chat: &mut Chat) -> Result<[Bound; 3]> {
    chat.set_interval(RECOVERY_MESSAGE_INTERVAL);
    let first = chat.messages.len();
    let before = fleet.link_bytes();
    let started = Instant::now();
    fleet.rebuild_hub().await?;
    fleet.announce("the hub is rebuilt");
    chat.connect(fleet, HUB).await?;
    talk_until(chat, async |_| fleet.unfinished_recovery().await).await?;
    let elapsed = started.elapsed();
    fleet.announce("the recovery is complete");
    talk_until(chat, async |_| Ok(fleet.unjoined_rooms().await)).await?;
    let returned = started.elapsed();
    fleet.announce("all ships are back at the hub");
    chat.talk_for(SETTLE_TIME).await?;
    let bytes = fleet.link_bytes_since(&before)?;
    let window = started.elapsed();
    let messages = chat.messages.len() - first;

    let before = fleet.link_bytes();
    chat.talk_for(STEADY_TIME).await?;
    let steady = fleet.link_bytes_since(&before)?;
    let net = bytes.iter().zip(steady).map(|(all, steady)| all - steady * window.div_duration_f64(STEADY_TIME));
    let [least_net, most_net] = extremes(net);
    let [least, most] = extremes(bytes.into_iter());
    Ok([
        Bound {
            label: "kilobytes on the busiest ship's link during the recovery",
            ratio: most / 1000.0,
            limit: Limit::AtMost(50.0),
            figures: format!("{least} to {most} bytes in {window:.0?}, including {messages} live messages"),
        },
        Bound {
            label: "the same, less what that chat takes after the recovery",
            ratio: most_net / 1000.0,
            limit: Limit::Informational,
            figures: format!("{least_net:.0} to {most_net:.0} bytes"),
        },
        Bound {
            label: "seconds until the recovery is complete",
            ratio: elapsed.as_secs_f64(),
            limit: Limit::Informational,
            figures: format!("all ships are back at the hub after {returned:.0?}"),
        },
    ])
}
