//! The bytes that the delivery status adds to a ship's link. Two fleets have the same conversation, and the authors of
//! one request the status of each message, as the web client does.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::{interval, sleep};

use super::{Fleet, ROOMS, Ship, wait_until};
use crate::{Bound, Limit};

pub const NAME: &str = "link-status";
const SHIPS: u32 = 30;
const MINUTES: u32 = 10;
/// Covers the last acknowledgements and answers.
const SETTLE_TIME: Duration = Duration::from_secs(45);

/// The environment variables `SHIPS` and `MINUTES` select a smaller run, to which the limit does not apply.
pub fn bound() -> Result<Bound> {
    let setting = |name: &str, default| {
        let value = std::env::var(name).map_or(Some(default), |text| text.parse().ok().filter(|n| *n > 0));
        value.with_context(|| format!("{name} must be a positive number"))
    };
    let measurement = measure(setting("SHIPS", SHIPS)?, setting("MINUTES", MINUTES)?);
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?.block_on(measurement)
}

async fn measure(ships: u32, minutes: u32) -> Result<Bound> {
    let plain = Fleet::start(ships).await?;
    let asking = Fleet::start(ships).await?;
    let authors = || asking.ships.iter().map(|ship| (&ship.users[0], ship.site.room(ROOMS[0])));
    authors().for_each(|(author, room)| author.request_status_in(room));
    // The totals of occupants follow the last join within a minute.
    sleep(Duration::from_secs(65)).await;
    let (without, with) = futures::try_join!(bytes_per_link(&plain, minutes), bytes_per_link(&asking, minutes))?;
    let has_all = async || Ok(authors().all(|(author, _)| author.stored_everywhere() == minutes));
    wait_until("each author knows that all sites have stored its messages", has_all).await?;
    Ok(Bound {
        label: "extra bytes for delivery status on a ship's link, %",
        ratio: (f64::from(with) / f64::from(without) - 1.0) * 100.0,
        limit: if (ships, minutes) == (SHIPS, MINUTES) { Limit::AtMost(10.0) } else { Limit::Informational },
        figures: format!("{with} instead of {without} bytes, {ships} ships, {minutes} min"),
    })
}

/// Lets each ship write once a minute. Returns the mean traffic of a link, in both directions.
async fn bytes_per_link(fleet: &Fleet, minutes: u32) -> Result<u32> {
    let ships = u32::try_from(fleet.ships.len())?;
    let total = || fleet.ships.iter().map(Ship::link_bytes).sum::<Result<u32>>();
    let before = total()?;
    let mut ticks = interval(Duration::from_mins(1) / ships);
    for (number, Ship { site, users, .. }) in (0..minutes).flat_map(|_| &fleet.ships).enumerate() {
        ticks.tick().await;
        users[0].say(&site.room(ROOMS[0]), number)?;
    }
    sleep(SETTLE_TIME).await;
    Ok((total()? - before) / ships)
}
