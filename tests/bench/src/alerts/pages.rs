//! What Alice's phone gets from three equal sites.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use warren_testkit::peers::{Mode, Proxy};
use warren_testkit::real::ntfy::Subscriber;
use warren_testkit::site::Site;

use super::figure;
use super::sender::{Sender, notification};
use super::sites::{Company, WEBHOOKS, next_page};
use crate::{Bound, Limit};

/// The site that gets the posts. Its alerts cross a link, because the first site pages.
const SOURCE: usize = 2;
const GROUPS: usize = 1000;
/// Spreads the groups over a minute.
const POST_INTERVAL: Duration = Duration::from_millis(60);
/// An alert counts as covered if its page comes at most this long after the storm.
const COVERAGE_TIME: Duration = Duration::from_mins(1);
const WARNINGS_PER_GROUP: usize = 2;
/// Alertmanager posts all groups at once. This many exceed what a node handles at once.
const WARNING_SENDERS: usize = 100;
/// A critical alert is posted when the site has taken each of these numbers of groups.
const SAMPLE_POINTS: [usize; 3] = [GROUPS / 10, GROUPS / 2, GROUPS];
const OUTAGE_ALERT: &str = "CriticalInTheOutage";
const OUTAGE_TIME: Duration = Duration::from_mins(2);
const OUTAGE_RUNS: u32 = 3;
/// Each further outage is longer by this time, so that the returns meet the retries in different phases.
const PHASE_STEP: Duration = Duration::from_millis(3300);

async fn fire(site: &Site, name: &str) -> Result<()> {
    Sender::new(site).post(WEBHOOKS[0], &notification(name, "critical", 1).to_string()).await
}

pub async fn in_storm() -> Result<[Bound; 2]> {
    let mut company = Company::start().await?;
    let expected: Vec<_> = (0..GROUPS).map(|group| (format!("Critical{group}"), "paging")).collect();
    let start = Instant::now();
    let last_post = start + POST_INTERVAL * u32::try_from(GROUPS - 1)?;
    let site = &company.sites[SOURCE];
    let posts = (0..).zip(&expected).map(|(number, (name, _))| async move {
        sleep_until(start + POST_INTERVAL * number).await;
        fire(site, name).await
    });
    let (_, coverage) = tokio::try_join!(try_join_all(posts), watch_storm(&mut company.phone, last_post))?;
    let seconds = start.elapsed().as_secs_f64();
    company.check_lists(&expected).await?;

    Ok([
        Bound {
            label: "critical groups of 1,000 in a minute, open and paged",
            ratio: figure(coverage.alerts),
            limit: Limit::AtLeast(figure(GROUPS)),
            figures: format!("{seconds:.1} s after the first post"),
        },
        Bound {
            label: "pages for one person in that storm",
            ratio: figure(coverage.pages.len()),
            limit: Limit::AtMost(10.0),
            figures: format!("they stood for {:?} alerts", coverage.pages),
        },
    ])
}

#[derive(Default)]
struct Coverage {
    /// The number of alerts that each page stands for.
    pages: Vec<usize>,
    alerts: usize,
}

/// Receives pages until they cover the storm. A reminder counts an alert again, so the sum of the counts proves nothing
/// about the alerts that were posted after the last page.
async fn watch_storm(phone: &mut Subscriber, last_post: Instant) -> Result<Coverage> {
    let mut coverage = Coverage::default();
    while coverage.alerts < GROUPS {
        let Ok(page) = timeout_at(last_post + COVERAGE_TIME, phone.next_page()).await else { break };
        coverage.pages.push(page?.count());
        let time_left = last_post.saturating_duration_since(Instant::now());
        let unposted = usize::try_from(time_left.as_micros().div_ceil(POST_INTERVAL.as_micros()))?;
        coverage.alerts = coverage.pages.iter().sum::<usize>().min(GROUPS - unposted);
    }
    Ok(coverage)
}

pub async fn beside_warnings() -> Result<Bound> {
    let mut company = Company::start().await?;
    let site = &company.sites[SOURCE];
    let warnings: Vec<_> = (0..GROUPS).map(|group| format!("Warning{group}")).collect();
    let (taken, mut progress) = watch::channel(0);
    let flood = (0..WARNING_SENDERS).map(async |first| {
        let mut sender = Sender::new(site);
        for name in warnings.iter().skip(first).step_by(WARNING_SENDERS) {
            sender.post(WEBHOOKS[0], &notification(name, "warning", WARNINGS_PER_GROUP).to_string()).await?;
            taken.send_modify(|groups| *groups += 1);
        }
        anyhow::Ok(())
    });
    let mut expected = Vec::new();
    let samples = async {
        let mut delays = Vec::new();
        for point in SAMPLE_POINTS {
            progress.wait_for(|groups| *groups >= point).await?;
            let name = format!("CriticalAfter{point}Groups");
            let start = Instant::now();
            tokio::try_join!(fire(site, &name), wait_for_page(&mut company.phone, &name))?;
            delays.push(start.elapsed());
            expected.push((name, "paging"));
        }
        Ok(delays)
    };
    let (_, delays) = tokio::try_join!(try_join_all(flood), samples)?;
    for name in warnings {
        expected.extend(vec![(name, "quiet"); WARNINGS_PER_GROUP]);
    }
    company.check_lists(&expected).await?;
    Ok(Bound {
        label: "seconds to another site's page, beside 2,000 warnings",
        ratio: slowest_seconds(&delays),
        limit: Limit::AtMost(10.0),
        figures: format!("the slowest of {delays:.2?}"),
    })
}

pub async fn after_outage() -> Result<Bound> {
    let delays = try_join_all((0..OUTAGE_RUNS).map(|run| outage(OUTAGE_TIME + PHASE_STEP * run))).await?;
    Ok(Bound {
        label: "seconds to the page after two minutes without ntfy",
        ratio: slowest_seconds(&delays),
        limit: Limit::AtMost(15.0),
        figures: format!("the slowest of {delays:.2?}"),
    })
}

/// Keeps all sites from ntfy for `length`, and returns the time from then until the page.
async fn outage(length: Duration) -> Result<Duration> {
    let mut company = Company::start().await?;
    for relay in &company.relays {
        relay.set(Mode::Refuse);
    }
    let end = Instant::now() + length;
    fire(&company.sites[SOURCE], OUTAGE_ALERT).await?;
    let early = timeout_at(end, company.phone.next_page()).await;
    ensure!(early.is_err(), "ntfy was reachable during its outage: {early:?}");
    let returned = Instant::now();
    company.relays.iter().for_each(Proxy::heal);
    wait_for_page(&mut company.phone, OUTAGE_ALERT).await?;
    let delay = returned.elapsed();
    company.check_lists(&[(OUTAGE_ALERT.to_owned(), "paging")]).await?;
    Ok(delay)
}

async fn wait_for_page(phone: &mut Subscriber, name: &str) -> Result<()> {
    let page = next_page(phone).await?;
    ensure!(page.text.contains(name), "expected the page for {name}, but got {page:?}");
    Ok(())
}

fn slowest_seconds(delays: &[Duration]) -> f64 {
    delays.iter().max().map_or(f64::INFINITY, Duration::as_secs_f64)
}
