//! Three equal sites and a real ntfy. Bob has one phone for all of them, and Alice acknowledges and closes.

use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::timeout;
use warren_testkit::direct::ListedAlert;
use warren_testkit::real::alertmanager::{Alertmanager, firing};
use warren_testkit::real::ntfy::{Ntfy, Page, Subscriber};
use warren_testkit::site::SERVICE_FILE;

use crate::common::{LONG_TIMEOUT, retry};
use crate::equal_sites::company::{ALL, Company, EAST, ROOM, ROOM_FILE, expect_clean_status};

pub const NO_ALERTS: &[(&str, &str)] = &[];
const TOKEN: &str = "the-token-of-the-webhook";
const WEBHOOK: &str =
    "webhooks: [{name: alerts, tokenSecretRef: {name: webhook, key: token}, urgentSeverities: [critical]}]";
/// A page that a site has already sent reaches the phone within this time.
const TRANSIT_TIME: Duration = Duration::from_secs(2);

pub struct OnCall {
    pub company: Company,
    phone: Subscriber,
    _ntfy: Ntfy,
}

impl OnCall {
    pub async fn start() -> Self {
        let ntfy = Ntfy::start().await.unwrap();
        let mut company = Company::new().await;
        let notifications = format!("{{ntfy: {{url: '{}', includeText: true}}}}", ntfy.url());
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "webhook", "namespace": "sre"},
            "stringData": {"token": TOKEN},
        });
        for index in ALL {
            let site = company.site(index);
            site.edit(SERVICE_FILE, "{webPush: true}", &notifications);
            site.write(ROOM_FILE, &format!("{ROOM}  {WEBHOOK}\n---\n{secret}\n"));
            company.start(index).await;
        }
        company.talk(&ALL).await;
        let topic = company.site(EAST).create_ntfy_topic("bob").await.unwrap();
        let phone = ntfy.subscribe(&topic).await.unwrap();
        Self { company, phone, _ntfy: ntfy }
    }

    /// Lets an Alertmanager group alerts by their name, and post them to each of these sites.
    pub fn config(&self, sites: &[usize], group_interval: &str) -> Value {
        let url = |site: &usize| json!({"url": self.company.site(*site).url(&format!("/hooks/ops/alerts/{TOKEN}"))});
        json!({
            "route": {"receiver": "ops", "group_by": ["alertname"], "group_wait": "0s", "group_interval": group_interval},
            "receivers": [{"name": "ops", "webhook_configs": sites.iter().map(url).collect::<Value>()}],
        })
    }

    pub async fn start_alertmanager(&self, site: usize, group_interval: &str) -> Alertmanager {
        Alertmanager::start(&self.config(&[site], group_interval)).await.unwrap()
    }

    /// Waits until a site lists exactly these names and states, and returns its rows.
    pub async fn expect_list(&self, site: usize, expected: &[(impl AsRef<str>, &str)]) -> Vec<ListedAlert> {
        let site = self.company.site(site);
        let mut bob = site.login("bob").await.unwrap();
        retry(async || bob.check_alerts(&site.room("ops"), expected).await).await
    }

    /// Like [`Self::expect_list`], for all sites.
    pub async fn expect_lists(&self, expected: &[(impl AsRef<str>, &str)]) -> Vec<ListedAlert> {
        join_all(ALL.map(|site| self.expect_list(site, expected))).await.concat()
    }

    /// Lets Alice mark each of a site's rows with this name.
    pub async fn mark(&mut self, site: usize, mark: &str, name: &str) {
        // Her earlier client may have been disconnected, because it reads nothing.
        self.company.enter(site).await;
        let room = self.company.site(site).room("ops");
        let alice = &mut self.company.user(site).client;
        for alert in alice.open_alerts(&room).await.unwrap().iter().filter(|alert| alert.name == name) {
            alice.mark_alert(&room, mark, &alert.scope).await.unwrap();
        }
    }

    pub async fn next_page(&mut self) -> Page {
        timeout(LONG_TIMEOUT, self.phone.next_page()).await.expect("a page").unwrap()
    }

    /// Asserts that the next page is for this alert alone, and returns it.
    pub async fn expect_page(&mut self, name: &str) -> Page {
        let page = self.next_page().await;
        let is_named = page.title.contains(name) || page.text.contains(name);
        assert!(is_named && page.count() == 1, "expected {name}, but got {page:?}");
        page
    }

    /// Discards the pages that the sites have sent so far.
    pub async fn clear_phone(&mut self) {
        while let Ok(page) = timeout(TRANSIT_TIME, self.phone.next_page()).await {
            page.unwrap();
        }
    }

    /// Asserts that no earlier alert pages any more. Its reminder would come before that of a new alert, or with it.
    pub async fn expect_no_reminders(&mut self, alertmanager: &Alertmanager) {
        alertmanager.report(&[firing("Canary", "critical")]).await.unwrap();
        for is_reminder in [false, true] {
            let page = self.expect_page("Canary").await;
            assert_eq!(page.is_reminder(), is_reminder, "{page:?}");
        }
    }

    pub async fn expect_clean_status(&self) {
        for site in ALL {
            expect_clean_status(self.company.site(site)).await;
        }
    }
}
