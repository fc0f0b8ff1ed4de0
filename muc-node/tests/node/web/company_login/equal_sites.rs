//! A person logs in and subscribes once, and each of three equal sites pages that phone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use url::Url;
use warren_testkit::direct::files::Response;
use warren_testkit::push::{PushService, Received};
use warren_testkit::site::{SERVICE_FILE, Site};

use super::mock::{CLIENT_SECRET, Mock};
use super::profiles::DEX;
use crate::commands::alerts::{WEBHOOKS, alert, declare_token, notify};
use crate::common::{LONG_TIMEOUT, retry};
use crate::equal_sites::company::{ALL, Company, EAST, NORTH, ROOM, ROOM_FILE, WEST, others};

/// The time within which the posts of one page arrive.
const QUIET_PERIOD: Duration = Duration::from_secs(2);
const UNCONFIRMED: &str = "PhoneUnconfirmed";

/// The provider replaces a refresh token at each use, and the sites refresh every two seconds.
struct Team {
    company: Company,
    provider: Arc<Mock>,
    ntfy: PushService,
    /// The people by their topics.
    owners: BTreeMap<String, &'static str>,
    alerts: usize,
}

async fn submit(site: &Site, cookie: &str, form: &str) {
    let origin = site.url("");
    let headers = [("Origin", &*origin), ("Cookie", cookie), ("Content-Type", "application/x-www-form-urlencoded")];
    let response = site.request("POST", "/account", &headers, form.as_bytes()).await.unwrap();
    assert_eq!(response.status, 303, "{}", response.text());
}

async fn topic(site: &Site, cookie: &str) -> String {
    let page = site.request("GET", "/account", &[("Cookie", cookie)], &[]).await.unwrap().text();
    page.split_once("id=\"ntfy-topic\">").expect(&page).1.split('<').next().unwrap().to_owned()
}

fn cookie(response: &Response) -> String {
    assert_eq!(response.status, 303, "{}", response.text());
    response.header("set-cookie").split(';').next().unwrap().to_owned()
}

async fn await_no_problem(site: &Site, reason: &str) {
    retry(async || {
        let status = site.status().await.to_string();
        anyhow::ensure!(!status.contains(reason), "{status}");
        Ok(())
    })
    .await;
}

impl Team {
    async fn start() -> Self {
        let mut company = Company::new().await;
        let provider = Mock::start(DEX).await;
        let ntfy = PushService::start().await;
        let clients = format!(
            "notifications: {{ntfy: {{url: '{}', includeText: true}}}}, oidc: {{issuer: '{}', clientId: chat, {}, \
             clientSecretRef: {{name: oidc, key: secret}}, caSecretRef: {{name: oidc, key: ca}}, refreshInterval: 2s}}",
            ntfy.origin(),
            provider.issuer,
            DEX.settings
        );
        let values = json!({"secret": CLIENT_SECRET, "ca": provider.certificate});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "oidc"}, "stringData": values});
        for site in &mut company.fleet.sites {
            site.env.extend(["HTTPS_PROXY", "ALL_PROXY", "NO_PROXY"].map(|name| (name, "".into())));
            site.edit(SERVICE_FILE, "notifications: {webPush: true}", &clients);
            site.write("oidc.yaml", &secret.to_string());
            site.write(ROOM_FILE, &format!("{ROOM}  {WEBHOOKS}\n"));
            declare_token(site, "sre");
            site.start().await;
        }
        Self { company, provider, ntfy, owners: BTreeMap::new(), alerts: 0 }
    }

    fn set_user(&self, subject: &str, name: &str, groups: &[&str]) {
        let groups = groups.iter().map(ToString::to_string).collect();
        let user = super::mock::User { name: name.to_owned(), domain: "lit", groups };
        self.provider.state().users.insert(subject.to_owned(), user);
    }

    /// Returns the site's last response.
    async fn log_in(&self, site: usize, subject: &str) -> Response {
        let site = self.company.site(site);
        let mut response = site.request("GET", "/oidc/login", &[], &[]).await.unwrap();
        while let Ok(url) = Url::parse(response.header("location")) {
            let query = self.provider.authorize(&url.query_pairs().into_owned().collect(), subject);
            let path = format!("/oidc/callback?{query}");
            response = site.request("GET", &path, &[("Cookie", &cookie(&response))], &[]).await.unwrap();
        }
        response
    }

    /// Waits until all sites know the person.
    async fn subscribe(&mut self, site: usize, name: &'static str) {
        self.set_user(name, name, &["on-call"]);
        let cookie = cookie(&self.log_in(site, name).await);
        let site = self.company.site(site);
        submit(site, &cookie, "ntfy=on").await;
        self.owners.insert(topic(site, &cookie).await, name);
        for site in &self.company.fleet.sites {
            site.wait_for("account list", name).await;
        }
    }

    /// Fires and resolves an alert on `site`, and returns the people whom that site has paged, each once.
    async fn page(&mut self, site: usize) -> Vec<&'static str> {
        self.alerts += 1;
        let name = format!("Fault{}x", self.alerts);
        let site = self.company.site(site);
        retry(async || notify(site, "ops", &[alert(&name, "critical", "firing")]).await).await;
        let is_page = |post: &Received| {
            let field = |name: &str| post.payload[name].as_str().unwrap_or_default();
            field("title").starts_with(&name) && field("click").starts_with(&site.url("/"))
        };
        let mut people = Vec::new();
        while let Some(post) = self.ntfy.next_within(if people.is_empty() { LONG_TIMEOUT } else { QUIET_PERIOD }).await
        {
            people.extend(is_page(&post).then(|| self.owners[&post.recipient]));
        }
        notify(site, "ops", &[alert(&name, "critical", "resolved")]).await.unwrap();
        people.sort_unstable();
        people
    }

    /// Like [`Self::page`], while the site reaches no other.
    async fn page_alone(&mut self, site: usize) -> Vec<&'static str> {
        for other in others(site) {
            self.company.fleet.cut(site, other);
        }
        let people = self.page(site).await;
        for other in others(site) {
            self.company.fleet.heal(site, other);
        }
        people
    }

    async fn await_accounts(&self, site: usize, expected: impl Fn(&str) -> bool) {
        self.company.site(site).wait_until("account list", expected).await;
    }
}

#[tokio::test]
async fn one_subscription_survives_the_rebuild_of_each_site_in_turn() {
    let mut team = Team::start().await;
    team.subscribe(EAST, "tina").await;
    let subscribed = team.owners.clone();
    team.set_user("other", "tina", &["on-call"]);
    assert_eq!(team.log_in(WEST, "other").await.status, 409);
    assert!(team.company.site(WEST).login("tina").await.is_err());

    for site in ALL {
        team.company.fleet.sites[site].lose_store().await;
        team.await_accounts(site, |list| list.contains("tina")).await;
        assert_eq!(team.page_alone(site).await, ["tina"], "site {site}");
    }
    for site in &team.company.fleet.sites {
        assert!(site.wait_for_finding("status", UNCONFIRMED).await.contains("company login of tina"));
    }

    let cookie = cookie(&team.log_in(NORTH, "tina").await);
    assert!(subscribed.contains_key(&topic(team.company.site(NORTH), &cookie).await));
    for site in &team.company.fleet.sites {
        await_no_problem(site, UNCONFIRMED).await;
    }
}

#[tokio::test]
async fn status_names_a_group_in_the_wrong_letter_case() {
    let mut company = Company::new().await;
    company.site(EAST).edit(ROOM_FILE, "name: on-call", "name: On-Call");
    company.fleet.sites[EAST].start().await;
    let status = company.site(EAST).wait_for_finding("status", "UnknownGroup").await;
    assert!(status.contains("group On-Call, which ops@rooms.east.lit names; accounts have on-call"), "{status}");
}

mod system {
    use super::*;

    /// A restored site holds its pages for 5 s, so its links must connect within that time.
    #[tokio::test]
    async fn end_on_any_site_counts_on_all_and_after_the_restore_of_each() {
        let mut team = Team::start().await;
        for name in ["tina", "disabled", "deleted", "moved", "dismissed", "quitter"] {
            team.subscribe(EAST, name).await;
        }
        assert_eq!(team.page(EAST).await.len(), team.owners.len());
        for site in &team.company.fleet.sites {
            site.back_up().await;
        }

        team.set_user("moved", "moved", &["sales"]);
        team.provider.state().users.remove("dismissed");
        submit(team.company.site(NORTH), &cookie(&team.log_in(NORTH, "quitter").await), "ntfy=off").await;
        team.company.site(WEST).ok("account disable disabled").await;
        team.company.site(NORTH).ok("account delete deleted --yes").await;
        for site in ALL {
            team.company.site(site).wait_for_finding("status", "no longer pages dismissed").await;
            team.await_accounts(site, |list| list.contains("sales")).await;
        }
        // A site sends its changes in order, so each has the earlier ones once it knows these people.
        team.subscribe(WEST, "uma").await;
        team.subscribe(NORTH, "vera").await;
        let expected = ["tina", "uma", "vera"];
        for site in ALL {
            assert_eq!(team.page_alone(site).await, expected, "site {site}");
        }

        // The first site pages at once, and does not wait for the others to do so.
        team.company.fleet.sites[EAST].lose_store().await;
        let paged = BTreeSet::from_iter(team.page(EAST).await);
        assert!(paged.contains("tina") && paged.is_subset(&expected.into()), "{paged:?}");
        for site in ALL {
            if site != EAST {
                team.company.fleet.sites[site].lose_store().await;
            }
            team.await_accounts(site, |list| list.contains("uma") && list.contains("vera")).await;
            assert_eq!(team.page_alone(site).await, expected, "restored site {site}");
        }
    }

    /// libfaketime shifts the wall clock of the site that is left.
    #[tokio::test]
    async fn pages_end_seven_days_after_the_loss_of_the_login_and_the_person_is_asked_to_log_in() {
        let mut team = Team::start().await;
        team.subscribe(EAST, "tina").await;
        let declared = team.company.site(WEST).create_ntfy_topic("alice").await.unwrap();
        team.owners.insert(declared, "alice");
        for site in [EAST, NORTH] {
            team.company.fleet.sites[site].destroy().await;
        }
        assert!(team.company.site(WEST).wait_for_finding("status", UNCONFIRMED).await.contains("login of tina"));

        let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        assert!(std::path::Path::new(&library).is_file(), "{library} is missing: run `make deps`");
        let west = &mut team.company.fleet.sites[WEST];
        west.env.extend([("LD_PRELOAD", library.into()), ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into())]);
        west.env.push(("FAKETIME", "+167h".into()));
        west.start().await;
        let request = team.ntfy.next_within(LONG_TIMEOUT).await.unwrap();
        assert_eq!(team.owners[&request.recipient], "tina");
        assert_eq!(request.payload["title"], "Log in to keep getting pages");
        assert_eq!(team.page(WEST).await, ["alice", "tina"]);

        let west = &mut team.company.fleet.sites[WEST];
        west.env.last_mut().unwrap().1 = "+169h".into();
        west.start().await;
        west.wait_for_finding("status", "no longer pages tina").await;
        assert_eq!(team.page(WEST).await, ["alice"]);
    }
}
