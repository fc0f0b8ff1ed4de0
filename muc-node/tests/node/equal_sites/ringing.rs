//! Three sites share Alice's phone, and ring it once.

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};
use warren_testkit::peers::{Mode, Proxy};
use warren_testkit::push::PushService;
use warren_testkit::site::SERVICE_FILE;

use super::company::{ALL, Company, EAST, NORTH, ROOM, ROOM_FILE, WEST, expect_clean_status};
use crate::commands::alerts::{alert, declare_token, list, notify};
use crate::common::retry;
use crate::web::client::http;

/// Longer than the last site waits for its turn.
const ALL_TURNS: Duration = Duration::from_secs(14);

struct Team {
    company: Company,
    ntfy: PushService,
    /// Each site's route to it.
    routes: [Proxy; 3],
}

impl Team {
    async fn start() -> Self {
        let mut company = Company::new().await;
        let ntfy = PushService::start().await;
        let addr = ntfy.origin().trim_start_matches("http://").parse().unwrap();
        let routes = ALL.map(|_| Proxy::start(addr).unwrap());
        let webhook = "{name: alerts, tokenSecretRef: {name: hooks, key: token}, urgentSeverities: [critical]}";
        for (site, route) in company.fleet.sites.iter().zip(&routes) {
            let urls = format!("url: 'http://{}', publicUrl: '{}'", route.addr(), ntfy.origin());
            site.edit(SERVICE_FILE, "{webPush: true}", &format!("{{ntfy: {{{urls}, includeText: true}}}}"));
            declare_token(site, "sre");
            site.write(ROOM_FILE, &format!("{ROOM}  webhooks: [{webhook}]\n"));
        }
        for site in ALL {
            company.start(site).await;
        }
        company.talk(&ALL).await;
        Self { company, ntfy, routes }
    }

    async fn report(&self, site: usize, name: &str, status: &str) {
        notify(self.company.site(site), "ops", &[alert(name, "critical", status)]).await.unwrap();
    }

    /// The next request, which must be a page for this alert. Returns the site that has sent it, and its sequence id.
    async fn next_page(&self, name: &str) -> (usize, Value) {
        let mut page = self.ntfy.next().await.payload;
        assert!(page["title"].as_str().is_some_and(|title| title.starts_with(name)), "{page}");
        let is_sender = |site: &usize| page["click"].as_str().unwrap().starts_with(&self.company.site(*site).url("/"));
        (ALL.into_iter().find(is_sender).unwrap(), page["sequence_id"].take())
    }

    async fn expect_silence(&self) {
        let request = self.ntfy.next_within(ALL_TURNS).await;
        assert!(request.is_none(), "{request:?}");
    }

    /// Alice's nick on each site is its domain.
    async fn expect_paged(&self, site: usize, by: usize) {
        let nick = self.company.site(by).domain;
        retry(async || {
            let rows = list(self.company.site(site), "ops").await?;
            ensure!(rows.len() == 1 && rows[0]["paged"] == json!([nick]), "site {site} has {rows:?}");
            Ok(())
        })
        .await;
    }
}

#[tokio::test]
async fn page_that_reaches_nobody_shows_and_then_rings_the_first_phone_once_until_its_end() {
    let team = Team::start().await;
    team.report(WEST, "DiskFull", "firing").await;
    for site in ALL {
        team.company.site(site).wait_for("status", "NobodyToPage").await;
        team.company.site(site).wait_for(&format!("log {}", team.company.site(site).room("ops")), "paged nobody").await;
    }

    team.company.site(EAST).create_ntfy_topic("alice").await.unwrap();
    let (_, sequence) = team.next_page("DiskFull").await;
    for site in ALL {
        team.expect_paged(site, EAST).await;
    }
    team.report(WEST, "DiskFull", "resolved").await;
    assert_eq!(team.ntfy.next().await.payload["clear"], sequence);
    team.expect_silence().await;
    for site in ALL {
        expect_clean_status(team.company.site(site)).await;
    }

    team.report(NORTH, "ApiDown", "firing").await;
    assert_eq!(team.next_page("ApiDown").await.0, EAST);
    team.expect_silence().await;
}

#[tokio::test]
async fn next_site_rings_for_one_that_cannot_and_a_rebuilt_site_does_not_ring_again() {
    let mut team = Team::start().await;
    let topic = team.company.site(WEST).create_ntfy_topic("alice").await.unwrap();
    for site in ALL {
        let site = team.company.site(site);
        let url = site.url("");
        let headers = [("Origin", &*url), ("Content-Type", "application/x-www-form-urlencoded")];
        let form = format!("username=alice&password={}", site.password);
        let addr = site.ports.http.addr();
        let host = addr.to_string();
        let login = http(addr, "POST /login", &[("Host", &host), headers[0], headers[1]], &form).await;
        retry(async || {
            let page = http(addr, "GET /account", &[("Host", &host), ("Cookie", login.cookie())], "").await;
            ensure!(page.body.contains(&topic), "{} lacks the phone", site.domain);
            Ok(())
        })
        .await;
    }
    team.routes[EAST].set(Mode::Refuse);
    team.report(EAST, "DiskFull", "firing").await;
    let (site, sequence) = team.next_page("DiskFull").await;
    assert_eq!(site, NORTH, "the sites after the first follow by address");
    team.expect_paged(EAST, NORTH).await;
    team.routes[EAST].heal();

    team.company.lose(EAST).await;
    team.company.rebuild(EAST).await;
    team.expect_paged(EAST, NORTH).await;
    // The first reminder may be due by now.
    let mut rung = vec![sequence.clone()];
    while let Some(mut request) = team.ntfy.next_within(ALL_TURNS).await {
        assert!(!rung.contains(&request.payload["sequence_id"]), "{request:?}");
        rung.push(request.payload["sequence_id"].take());
    }
    team.report(EAST, "DiskFull", "resolved").await;
    while team.ntfy.next().await.payload["clear"] != sequence {}
}
