//! Counts the needless failovers and the false alerts on links between continents. The runs mostly wait, so they run at
//! the same time.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};
use warren_test_netns::Shape;

use super::company::{Company, NAMES, NORTH, WEST};
use super::pager::Pager;
use super::{RUNS, SETTLE_TIME, median};
use crate::{Bound, Limit};

const SHAPE: Shape = Shape { loss_per_mille: 10, round_trip: Duration::from_millis(150), ..Shape::FAST };
/// Longer than the keepalive interval, so that the links are also idle at times.
const MESSAGE_INTERVAL: Duration = Duration::from_secs(2);

pub async fn bounds(minutes: usize) -> Result<[Bound; 3]> {
    let mut companies = Vec::new();
    let mut pagers = Vec::new();
    for _ in 0..RUNS {
        let mut company = Company::on_links(SHAPE).await?;
        pagers.push(Pager::start(&mut company).await?);
        company.connect().await?;
        companies.push(company);
    }
    sleep(SETTLE_TIME).await;
    let time = Duration::from_mins(minutes.try_into()?);
    let runs = try_join_all(companies.iter_mut().map(|company| run(company, time))).await?;
    let mut alerts = Vec::new();
    for pager in &pagers {
        alerts.push(f64::from(u32::try_from(pager.count_alerts().await?)?));
    }
    try_join_all(companies.iter_mut().zip(&mut pagers).map(|(company, pager)| check_detection(company, pager))).await?;
    let (failovers, ended_links): (Vec<_>, Vec<_>) = runs.into_iter().unzip();
    Ok([
        Bound {
            label: "failovers at a round trip of 150 ms and 1 % loss",
            ratio: median(&failovers),
            limit: Limit::AtMost(0.0),
            figures: format!("in {minutes} min; the runs had {failovers:?}"),
        },
        Bound {
            label: "false alerts about a site meanwhile",
            ratio: median(&alerts),
            limit: Limit::AtMost(0.0),
            figures: format!("the runs had {alerts:?}"),
        },
        Bound {
            label: "connections that a site has seen end meanwhile",
            ratio: median(&ended_links),
            limit: Limit::Informational,
            figures: format!("the runs had {ended_links:?}"),
        },
    ])
}

/// Returns the failovers, and the connections that have ended.
async fn run(company: &mut Company, time: Duration) -> Result<(f64, f64)> {
    let first = company.written;
    let ended_before = ended_links(company)?;
    let end = Instant::now() + time;
    let mut changes = fallback_changes(company);
    let mut was_in_use = false;
    let mut failovers = 0_u32;
    while Instant::now() < end {
        company.say(company.written % NAMES.len())?;
        sleep(MESSAGE_INTERVAL).await;
        let before = std::mem::replace(&mut changes, fallback_changes(company));
        let is_in_use = changes > before;
        failovers += u32::from(is_in_use && !was_in_use);
        was_in_use = is_in_use;
    }
    company.wait_for_delivery(first).await?;
    Ok((failovers.into(), (ended_links(company)? - ended_before).into()))
}

/// The peerings between the later two sites change only when one of them tries to fail over.
fn fallback_changes(company: &Company) -> usize {
    let west = &company.sites[WEST];
    let north = &company.sites[NORTH];
    super::site::peering_changes(west, north) + super::site::peering_changes(north, west)
}

fn ended_links(company: &Company) -> Result<u32> {
    let count: usize = company.sites.iter().map(|site| site.node().log().matches("compact link ended").count()).sum();
    Ok(count.try_into()?)
}

/// Causes a failover and then an alert, to show that counts of zero are meaningful.
async fn check_detection(company: &mut Company, pager: &mut Pager) -> Result<()> {
    let changes = fallback_changes(company);
    let ended = ended_links(company)?;
    company.links[0].cut();
    company.talk_in_every_room(&[WEST]).await?;
    let is_detected = fallback_changes(company) > changes && ended_links(company)? > ended;
    ensure!(is_detected, "the benchmark has not noticed a failover that it caused");

    let alerts = pager.count_alerts().await?;
    company.links[1].cut();
    pager.next_page().await?;
    ensure!(pager.count_alerts().await? > alerts, "the benchmark has not noticed an alert that it caused");
    Ok(())
}
