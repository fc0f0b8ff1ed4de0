//! Adds a room with a heartbeat to the equal sites, and measures its pages. Alice subscribes once, on the first site.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};
use warren_testkit::on_call::{RoomApi, Watchdog, post_alert, press_button};
use warren_testkit::poll::{LONG_TIMEOUT, retry};
use warren_testkit::real::ntfy::{Ntfy, Page, Subscriber};
use warren_testkit::site::Site;

use super::company::{Company, EAST, NORTH, WEST};
use super::site::{RateLimits, declare_service};
use super::{RUNS, median};
use crate::{Bound, Limit};

const ROOM: &str = "incidents";
const TOKEN: &str = "the-token-of-the-incident-room";
/// A site that has just started waits longer for the others, and a phone that has just rung waits for its next page.
const SETTLE_TIME: Duration = Duration::from_mins(1);
/// Each run waits longer by this time, so that the losses meet the pulses in different phases.
const PHASE_STEP: Duration = Duration::from_millis(600);
/// The other sites have dropped their deferred pages after this time, so only their reminders are left.
const TIME_BEFORE_PRESS: Duration = Duration::from_secs(20);
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// Stays within the API's rate limit until that timeout.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct Pager {
    phone: Subscriber,
    apis: Vec<RoomApi>,
    _watchdogs: Vec<Watchdog>,
    _ntfy: Ntfy,
}

impl Pager {
    /// Restarts the sites, so call this before any user connects.
    pub async fn start(company: &mut Company) -> Result<Self> {
        let ntfy = Ntfy::start_at(company.lan.addr()).await?;
        for site in &mut company.sites {
            declare(site, &ntfy);
            site.start().await;
        }
        let sites = &company.sites;
        let phone = ntfy.subscribe(&retry(async || sites[EAST].create_ntfy_topic("alice").await).await).await?;
        let api = |site: &Site| RoomApi { url: site.url(&format!("/api/rooms/{ROOM}")), token: TOKEN.to_owned() };
        let watchdogs = sites.iter().map(|site| Watchdog::start(webhook_url(site))).collect();
        Ok(Self { phone, apis: sites.iter().map(api).collect(), _watchdogs: watchdogs, _ntfy: ntfy })
    }

    pub async fn next_page(&mut self) -> Result<Page> {
        timeout(LONG_TIMEOUT, self.phone.next_page()).await.context("the phone does not ring")?
    }

    /// The most alerts that any site has had.
    pub async fn count_alerts(&self) -> Result<usize> {
        let timelines = try_join_all(self.apis.iter().map(|api| api.events("alert"))).await?;
        Ok(timelines.iter().map(Vec::len).max().unwrap_or_default())
    }

    async fn wait_for_states(&self, states: &[&str]) {
        for api in &self.apis {
            retry(async || api.check_states(states).await).await;
        }
    }

    /// Waits, and discards the pages of that time.
    async fn idle(&mut self, time: Duration) -> Result<()> {
        let discard = async {
            loop {
                self.phone.next_page().await?;
            }
        };
        timeout(time, discard).await.unwrap_or(Ok(()))
    }
}

fn declare(site: &Site, ntfy: &Ntfy) {
    let url = site.url("");
    let clients = format!("publicUrl: '{url}', notifications: {{ntfy: {{url: '{}', includeText: true}}}}", ntfy.url());
    declare_service(site, RateLimits::Default, &clients);
    site.declare_accounts(&["alice(on-call)"]);
    let head = "apiVersion: v1, kind: Secret, metadata: {name: token}";
    site.write("token.yaml", &format!("{{{head}, stringData: {{token: {TOKEN}}}}}"));
    let token = "tokenSecretRef: {name: token, key: token}";
    let spec = format!(
        "config: {{membersOnly: true, anonymity: NonAnonymous}}, groups: [{{name: on-call, affiliation: Member}}], \
         federation: {{equalSites: true}}, api: {{{token}}}, \
         webhooks: [{{name: alerts, {token}, urgentSeverities: [critical], heartbeat: {{}}}}]"
    );
    site.declare_room(ROOM, &spec);
}

fn webhook_url(site: &Site) -> String {
    site.url(&format!("/hooks/{ROOM}/alerts/{TOKEN}"))
}

/// Loses each site in turn, beginning with the one on which Alice has subscribed.
pub async fn measure_silence() -> Result<Bound> {
    let mut company = Company::on_lan().await?;
    let mut pager = Pager::start(&mut company).await?;
    let mut seconds = Vec::new();
    for (run, lost) in (0..).zip([EAST, WEST, NORTH].into_iter().cycle().take(RUNS)) {
        pager.wait_for_states(&[]).await;
        pager.idle(SETTLE_TIME + PHASE_STEP * run).await?;
        let lost_at = Instant::now();
        company.lose(lost).await?;
        let page = pager.next_page().await?;
        seconds.push(lost_at.elapsed().as_secs_f64());
        let name = company.sites[lost].name();
        ensure!(page.title.contains(name) && page.count() == 1, "the page for the loss of {name} is {page:?}");
        company.rebuild(lost).await?;
    }
    Ok(Bound {
        label: "seconds from a site's silent loss until a phone rings",
        ratio: median(&seconds),
        limit: Limit::AtMost(60.0),
        figures: format!("the runs took {seconds:.1?}"),
    })
}

pub async fn measure_button() -> Result<Bound> {
    let mut company = Company::on_lan().await?;
    let mut pager = Pager::start(&mut company).await?;
    company.connect().await?;
    let mut acknowledged = Vec::new();
    let mut seconds = Vec::new();
    for (run, site) in company.sites.iter().cycle().take(RUNS).enumerate() {
        post_alert(&webhook_url(site), &format!("DiskFull{run}"), "critical", "").await?;
        let page = pager.next_page().await?;
        pager.wait_for_states(&[&acknowledged[..], &["paging"]].concat()).await;
        pager.idle(TIME_BEFORE_PRESS).await?;
        acknowledged.push("acknowledged");
        let pressed = Instant::now();
        press_button(&page).await?;
        try_join_all(pager.apis.iter().map(|api| poll_states(api, &acknowledged))).await?;
        seconds.push(pressed.elapsed().as_secs_f64());
    }
    Ok(Bound {
        label: "seconds from the button until no site pages",
        ratio: median(&seconds),
        limit: Limit::AtMost(5.0),
        figures: format!("the runs took {seconds:.2?}"),
    })
}

async fn poll_states(api: &RoomApi, states: &[&str]) -> Result<()> {
    let deadline = Instant::now() + ACKNOWLEDGEMENT_TIMEOUT;
    loop {
        match api.check_states(states).await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}
