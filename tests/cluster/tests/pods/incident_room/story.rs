//! The state that the steps share. A run takes long, so it continues after a failed step, and fails at its end.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use warren_testkit::{
    figure,
    real::alertmanager::{firing, resolved},
};

use super::{SITES, chat::Chat, cluster, company::Company, outages::Outage, phone::Phone, site::Site};

/// Allows for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Stays within the rate limit of the room's API.
const POLL_INTERVAL: Duration = Duration::from_millis(600);

pub struct Story {
    /// The sites that exist.
    pub sites: Vec<Site>,
    pub phones: BTreeMap<&'static str, Phone>,
    pub chat: Chat,
    /// When the other team's alert was fired.
    pub ignored_since: Option<Instant>,
    /// When an Alertmanager was stopped.
    pub stopped_since: Option<Instant>,
    /// The loss of a cluster that is not yet rebuilt.
    pub loss: Option<Outage>,
    /// The critical alerts that fire, each with the site of its Alertmanager.
    firing: Vec<(&'static str, Value)>,
    failures: Vec<String>,
    begin: Instant,
    // Declared last, because the clusters are on its network.
    pub company: Company,
}

impl Story {
    pub async fn start() -> Result<Self> {
        let begin = Instant::now();
        let company = Company::start().await?;
        let sites = try_join_all(SITES.map(|name| Box::pin(Site::start(&company, name)))).await?;
        figure!("equal sites on pods: three sites run after {:.0?}", begin.elapsed());
        Ok(Self {
            sites,
            phones: BTreeMap::new(),
            chat: Chat::default(),
            ignored_since: None,
            stopped_since: None,
            loss: None,
            firing: Vec::new(),
            failures: Vec::new(),
            begin,
            company,
        })
    }

    /// Runs a step, and records its failure. Fails only if the story cannot continue.
    pub async fn step(&mut self, name: &str, run: impl AsyncFnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let begin = Instant::now();
        let result = Box::pin(run(self)).await;
        let outcome = if result.is_ok() { "ok" } else { "FAILED" };
        figure!("step {outcome} in {:.0?}, at {:.0?}: {name}", begin.elapsed(), self.begin.elapsed());
        let Err(error) = result else { return Ok(()) };
        println!("{error:#}");
        self.failures.push(format!("{name}: {error:#}"));
        for site in &self.sites {
            println!("=== {}", site.name);
            cluster::print_state(&site.cluster).await;
        }
        self.end_faults().await.with_context(|| self.failures.join("\n"))
    }

    pub fn finish(self) -> Result<()> {
        ensure!(self.failures.is_empty(), "these steps have failed:\n{}", self.failures.join("\n"));
        Ok(())
    }

    /// Undoes what a failed step may have left behind.
    async fn end_faults(&mut self) -> Result<()> {
        for site in &self.sites {
            cluster::unblock_sites(&site.cluster).await?;
            cluster::scale_database(&site.cluster, 1).await?;
        }
        self.report_resolutions().await
    }

    pub fn site(&self, name: &str) -> Result<&Site> {
        self.sites.iter().find(|site| site.name == name).with_context(|| format!("{name} does not exist"))
    }

    pub fn site_mut(&mut self, name: &str) -> Result<&mut Site> {
        self.sites.iter_mut().find(|site| site.name == name).with_context(|| format!("{name} does not exist"))
    }

    pub fn phone(&mut self, person: &str) -> Result<&mut Phone> {
        self.phones.get_mut(person).with_context(|| format!("{person} has not subscribed"))
    }

    /// Forgets the pages that these people have had so far.
    pub fn dismiss_pages(&mut self, people: &[&str]) -> Result<()> {
        people.iter().try_for_each(|person| self.phone(person).map(|phone| drop(phone.take())))
    }

    pub fn ensure_silent(&mut self, people: &[&str]) -> Result<()> {
        people.iter().try_for_each(|person| self.phone(person)?.ensure_silent())
    }

    /// Reports a critical alert to a site's Alertmanager.
    pub async fn fire(&mut self, site: &'static str, name: &str) -> Result<()> {
        let alert = firing(name, "critical");
        self.site(site)?.alertmanager()?.report(std::slice::from_ref(&alert)).await?;
        self.firing.push((site, alert));
        Ok(())
    }

    /// Resolves the alerts of [`Self::fire`], and waits until no site has a critical alert.
    pub async fn resolve_all(&mut self) -> Result<()> {
        self.report_resolutions().await?;
        self.expect_alerts(&[]).await
    }

    pub async fn report_resolutions(&mut self) -> Result<()> {
        for (site, alert) in std::mem::take(&mut self.firing) {
            self.site(site)?.alertmanager()?.report(&[resolved(&alert)]).await?;
        }
        Ok(())
    }

    /// Waits until each site lists exactly these critical alerts, by name and state.
    pub async fn expect_alerts(&self, expected: &[(&str, &str)]) -> Result<()> {
        self.on_each_site("the list of alerts", async |site| {
            let alerts = site.api.critical_alerts().await?;
            let is_listed =
                |(name, state): &(&str, &str)| alerts.iter().any(|alert| alert.name == *name && alert.state == *state);
            ensure!(alerts.len() == expected.len() && expected.iter().all(is_listed), "{alerts:?} for {expected:?}");
            Ok(())
        })
        .await
    }

    /// Sets the person on call through one site, and waits until all agree.
    pub async fn hand_over(&self, site: &str, person: Option<&str>) -> Result<()> {
        self.site(site)?.api.set_on_call(person).await?;
        self.expect_on_call(person).await
    }

    pub async fn expect_on_call(&self, person: Option<&str>) -> Result<()> {
        self.on_each_site("the person on call", async |site| site.api.check_on_call(person).await).await
    }

    /// Waits until `check` passes for each site.
    pub async fn on_each_site(&self, what: &str, check: impl AsyncFn(&Site) -> Result<()>) -> Result<()> {
        for site in &self.sites {
            soon(&format!("{what} on {}", site.name), async || check(site).await).await?;
        }
        Ok(())
    }
}

/// Repeats `attempt` until it succeeds, for at most [`TIMEOUT`].
pub async fn soon<T>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            result => return result.with_context(|| format!("waited {TIMEOUT:?} for {what}")),
        }
    }
}
