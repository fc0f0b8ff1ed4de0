//! The steps in which a part of a site or a link fails. Bob is on call.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_testkit::figure;

use super::{
    SITES, cluster,
    pages::{REMAINING, press},
    phone::Ring,
    story::{Story, soon},
};

/// The heartbeat's default timeout, less twice the guide's interval.
const MIN_HEARTBEAT_SILENCE: Duration = Duration::from_secs(90);
const MAX_HEARTBEAT_SILENCE: Duration = Duration::from_mins(3);
/// Much longer than the silence after which a site counts as lost.
const CUT_TIME: Duration = Duration::from_secs(45);
/// Allows for a busy machine. A benchmark checks the time.
const DETECTION_TIMEOUT: Duration = Duration::from_mins(2);
/// The other two sites must not wait for the failed one. This allows for a busy machine.
const MAX_ACKNOWLEDGEMENT_DELAY: Duration = Duration::from_secs(15);
/// An alert that a fault has caused reaches every site within this time.
const SETTLE_TIME: Duration = Duration::from_secs(3);

pub async fn stop_alertmanager(story: &mut Story) -> Result<()> {
    story.hand_over("west", Some("bob")).await?;
    story.dismiss_pages(&REMAINING)?;
    story.site_mut("north")?.stop_alertmanager();
    story.stopped_since = Some(Instant::now());
    Ok(())
}

pub async fn rolling_update(story: &mut Story) -> Result<()> {
    cluster::roll(&story.site("east")?.cluster, &story.company).await?;
    ensure_no_false_alert(story).await
}

pub async fn cut_link(story: &mut Story) -> Result<()> {
    cut(story, "east", "west").await?;
    sleep(CUT_TIME).await;
    let problems = cluster::problems(&story.site("west")?.cluster).await?;
    ensure!(problems.iter().any(|reason| reason == "PeerUnreachable"), "west has not noticed the cut: {problems:?}");
    restore_links(story).await?;
    ensure_no_false_alert(story).await
}

/// Fails if a site has ever had an alert about a site, other than the one for the stopped Alertmanager.
async fn ensure_no_false_alert(story: &Story) -> Result<()> {
    sleep(SETTLE_TIME).await;
    let stopped = story.stopped_since.context("no Alertmanager was stopped")?;
    for site in &story.sites {
        let alerts = soon("the timeline", async || site.api.alerts_about_sites().await).await?;
        let is_due = stopped.elapsed() > MIN_HEARTBEAT_SILENCE;
        let is_expected = alerts.is_empty() || (is_due && alerts == ["north"]);
        ensure!(is_expected, "{} has had alerts about {alerts:?}", site.name);
    }
    Ok(())
}

pub async fn missing_heartbeat(story: &mut Story) -> Result<()> {
    let stopped = story.stopped_since.context("no Alertmanager was stopped")?;
    let limit = MAX_HEARTBEAT_SILENCE.saturating_sub(stopped.elapsed());
    let outage = Outage { site: "north", earlier_alerts: vec![Vec::new(); 2] };
    let ring = outage.expect_alert_within(story, "bob", limit).await;
    let north = story.sites.iter_mut().find(|site| site.name == "north").context("north does not exist")?;
    north.start_alertmanager(&story.company).await?;
    let delay = ring?.at - stopped;
    figure!("equal sites on pods: a phone rings {delay:.0?} after an Alertmanager has stopped");
    ensure!(delay > MIN_HEARTBEAT_SILENCE, "the alert has opened before the heartbeat's timeout");
    outage.expect_end(story).await
}

pub async fn stop_database(story: &mut Story) -> Result<()> {
    let outage = Outage::prepare(story, "east").await?;
    cluster::scale_database(&story.site("east")?.cluster, 0).await?;
    let stopped = Instant::now();
    let ring = outage.expect_alert(story, "bob").await?;
    figure!("equal sites on pods: a phone rings {:.0?} after a database has stopped", ring.at - stopped);
    cluster::scale_database(&story.site("east")?.cluster, 1).await?;
    outage.expect_end(story).await
}

pub async fn hand_over_in_partition(story: &mut Story) -> Result<()> {
    for other in ["east", "north"] {
        cut(story, "west", other).await?;
    }
    let [east, west, north] = [story.site("east")?, story.site("west")?, story.site("north")?];
    west.api.set_on_call(Some("ann")).await?;
    east.api.set_on_call(Some("cara")).await?;
    soon("the hand-over on north", async || north.api.check_on_call(Some("cara")).await).await?;
    sleep(SETTLE_TIME).await;
    east.api.check_on_call(Some("cara")).await?;
    west.api.check_on_call(Some("ann")).await?;

    restore_links(story).await?;
    let person = soon("the same person on all sites", async || {
        let people = [east.api.on_call().await?, west.api.on_call().await?, north.api.on_call().await?];
        ensure!(people.iter().all(|person| *person == people[0]), "{people:?}");
        people[0].clone().context("nobody is on call")
    })
    .await?;
    ensure!(["ann", "cara"].contains(&person.as_str()), "{person} is on call");
    story.expect_alerts(&[]).await?;
    story.on_each_site("a clean status", async |site| site.check_health(&[]).await).await
}

async fn cut(story: &Story, first: &str, second: &str) -> Result<()> {
    cluster::block_site(&story.site(first)?.cluster, second).await?;
    cluster::block_site(&story.site(second)?.cluster, first).await
}

async fn restore_links(story: &Story) -> Result<()> {
    for site in &story.sites {
        cluster::unblock_sites(&site.cluster).await?;
    }
    Ok(())
}

/// A failure of one site, for which the other two must open one alert.
#[derive(Clone)]
pub struct Outage {
    site: &'static str,
    /// The sites about which each of the other two has had alerts before.
    earlier_alerts: Vec<Vec<String>>,
}

impl Outage {
    /// Call this just before `site` fails.
    pub async fn prepare(story: &mut Story, site: &'static str) -> Result<Self> {
        story.expect_alerts(&[]).await?;
        story.dismiss_pages(&REMAINING)?;
        let mut outage = Self { site, earlier_alerts: Vec::new() };
        outage.earlier_alerts = outage.read_alerts(story).await?;
        Ok(outage)
    }

    /// Waits for the alert and for its page to `person`, and acknowledges it.
    pub async fn expect_alert(&self, story: &mut Story, person: &str) -> Result<Ring> {
        self.expect_alert_within(story, person, DETECTION_TIMEOUT).await
    }

    async fn expect_alert_within(&self, story: &mut Story, person: &str, limit: Duration) -> Result<Ring> {
        let ring = story.phone(person)?.expect_within(limit, "").await?;
        ensure!(ring.page.count() == 1 && ring.page.title.contains(self.site), "{:?}", ring.page);
        self.expect_state(story, "paging").await?;
        press(story, ring.button()?).await?;
        let pressed = Instant::now();
        self.expect_state(story, "acknowledged").await?;
        let delay = pressed.elapsed();
        ensure!(delay < MAX_ACKNOWLEDGEMENT_DELAY, "a site has paged for {delay:.0?} after the button");
        Ok(ring)
    }

    async fn expect_state(&self, story: &Story, state: &str) -> Result<()> {
        for watcher in self.watchers() {
            soon(&format!("one {state} alert about {} on {watcher}", self.site), async || {
                let alerts = story.site(watcher)?.api.critical_alerts().await?;
                let is_expected = matches!(&alerts[..], [alert] if alert.state == state && alert.is_about(self.site));
                ensure!(is_expected, "{alerts:?}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Waits until the alert has ended on all sites. Fails if the outage has opened any other.
    pub async fn expect_end(&self, story: &Story) -> Result<()> {
        story.expect_alerts(&[]).await?;
        for (alerts, earlier) in self.read_alerts(story).await?.iter().zip(&self.earlier_alerts) {
            let new = alerts.get(earlier.len()..).unwrap_or_default();
            ensure!(new == [self.site], "the outage of {} has opened alerts about {new:?}", self.site);
        }
        Ok(())
    }

    async fn read_alerts(&self, story: &Story) -> Result<Vec<Vec<String>>> {
        let mut alerts = Vec::new();
        for watcher in self.watchers() {
            alerts.push(story.site(watcher)?.api.alerts_about_sites().await?);
        }
        Ok(alerts)
    }

    fn watchers(&self) -> impl Iterator<Item = &'static str> {
        SITES.into_iter().filter(|name| *name != self.site)
    }
}
