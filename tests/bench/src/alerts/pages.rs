//! What Alice's phone gets from three equal sites. Each figure is that of the worst site.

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
/// The outage of each further site is longer by this time, so that the returns meet the retries in different phases.
const PHASE_STEP: Duration = Duration::from_millis(3300);

async fn fire(site: &Site, name: &str) -> Result<()> {
    Sender::new(site).post(WEBHOOKS[0], &notification(name, "critical", 1).to_string()).await
}

pub async fn in_storm() -> Result<[Bound; 2]> {
    let mut company = Company::start().await?;
    let expected: Vec<_> = (0..GROUPS).map(|group| (format!("Critical{group}"), "paging")).collect();
    let start = Instant::now();
    let last_post = start + POST_INTERVAL * u32::try_from(GROUPS - 1)?;
    let site = &company.sites[0];
    let posts = (0..).zip(&expected).map(|(number, (name, _))| async move {
        sleep_until(start + POST_INTERVAL * number).await;
        fire(site, name).await
    });
    let phones = company.phones.iter_mut().map(|phone| watch_storm(phone, last_post));
    let (_, coverages) = tokio::try_join!(try_join_all(posts), try_join_all(phones))?;
    let seconds = start.elapsed().as_secs_f64();
    company.check_lists(&expected).await?;

    let covered = coverages.iter().map(|coverage| coverage.alerts).min().unwrap_or_default();
    let pages: Vec<_> = coverages.iter().map(|coverage| &coverage.pages).collect();
    Ok([
        Bound {
            label: "critical groups of 1,000 in a minute, open and paged",
            ratio: figure(covered),
            limit: Limit::AtLeast(figure(GROUPS)),
            figures: format!("on all three sites, {seconds:.1} s after the first post"),
        },
        Bound {
            label: "pages for one person in that storm",
            ratio: figure(pages.iter().map(|pages| pages.len()).max().unwrap_or_default()),
            limit: Limit::AtMost(10.0),
            figures: format!("the pages of each site stood for {pages:?} alerts"),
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
    let site = &company.sites[0];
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
            let pages = company.phones[1..].iter_mut().map(|phone| wait_for_page(phone, &name));
            tokio::try_join!(fire(site, &name), try_join_all(pages))?;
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
    let mut company = Company::start().await?;
    for relay in &company.relays {
        relay.set(Mode::Refuse);
    }
    let start = Instant::now();
    fire(&company.sites[0], OUTAGE_ALERT).await?;
    let sites = (0..).zip(company.relays.iter().zip(&mut company.phones));
    let outages =
        sites.map(|(number, (relay, phone))| end_outage(relay, phone, start + OUTAGE_TIME + PHASE_STEP * number));
    let delays = try_join_all(outages).await?;
    company.check_lists(&[(OUTAGE_ALERT.to_owned(), "paging")]).await?;
    Ok(Bound {
        label: "seconds to the page after two minutes without ntfy",
        ratio: slowest_seconds(&delays),
        limit: Limit::AtMost(15.0),
        figures: format!("the slowest of {delays:.2?}"),
    })
}

/// Lets a site reach ntfy again at `end`, and returns the time from then until the page.
async fn end_outage(relay: &Proxy, phone: &mut Subscriber, end: Instant) -> Result<Duration> {
    let early = timeout_at(end, phone.next_page()).await;
    ensure!(early.is_err(), "ntfy was reachable during its outage: {early:?}");
    let returned = Instant::now();
    relay.heal();
    wait_for_page(phone, OUTAGE_ALERT).await?;
    Ok(returned.elapsed())
}

async fn wait_for_page(phone: &mut Subscriber, name: &str) -> Result<()> {
    let page = next_page(phone).await?;
    ensure!(page.text.contains(name), "expected the page for {name}, but got {page:?}");
    Ok(())
}

fn slowest_seconds(delays: &[Duration]) -> f64 {
    delays.iter().max().map_or(f64::INFINITY, Duration::as_secs_f64)
}
