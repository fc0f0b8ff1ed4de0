//! Sites with one private room, its webhooks, and Alice, who is on call.

use anyhow::{Context, Result};
use futures::future::try_join_all;
use serde_json::json;
use tokio::time::timeout;
use warren_testkit::peers::{Ca, Proxy};
use warren_testkit::poll::{LONG_TIMEOUT, retry};
use warren_testkit::real::ntfy::{Ntfy, Page, Subscriber};
use warren_testkit::site::{SERVICE_FILE, Site, manifest};

pub const ROOM: &str = "ops";
pub const TOKEN: &str = "the-token-of-the-webhooks";
pub const WEBHOOKS: [&str; 3] = ["alerts", "platform", "network"];
const DOMAINS: [&str; 3] = ["east.lit", "west.lit", "north.lit"];
const USER: &str = "alice";

/// Three equal sites, each with a relay to the same ntfy. Alice has one topic, and is not in the room.
pub struct Company {
    pub sites: Vec<Site>,
    pub phone: Subscriber,
    pub relays: Vec<Proxy>,
    _ntfy: Ntfy,
}

impl Company {
    pub async fn start() -> Result<Self> {
        let ntfy = Ntfy::start().await?;
        let mut sites = Vec::new();
        for domain in DOMAINS {
            sites.push(Site::empty(domain).await.for_benchmark());
        }
        let ca = Ca::new(&sites[0].path("ca"))?;
        let entry = |site: &Site| json!({"name": site.name(), "domain": format!("rooms.{}", site.domain), "address": site.ports.s2s.addr()});
        let list: Vec<_> = sites.iter().map(entry).collect();
        let equal_sites = json!({"caSecretRef": {"name": "ca", "key": "pem"}, "sites": list});
        let mut relays = Vec::new();
        for site in &mut sites {
            let relay = Proxy::start(ntfy.addr())?;
            site.use_certificate(&ca.issue(&[&format!("rooms.{}", site.domain)])?);
            declare_secret(site, "ca", "pem", ca.pem());
            let urls = format!("url: 'http://{}', publicUrl: '{}'", relay.addr(), ntfy.url());
            let notifications = format!("notifications: {{ntfy: {{{urls}, includeText: true}}}}");
            declare_service(site, &notifications, &format!("transport: {{s2s: {{}}}}, equalSites: {equal_sites}"));
            declare_room(site, "federation: {equalSites: true}");
            site.start().await;
            relays.push(relay);
        }
        let phone = ntfy.subscribe(&sites[0].create_ntfy_topic(USER).await?).await?;
        wait_until_joined(&sites).await?;
        Ok(Self { sites, phone, relays, _ntfy: ntfy })
    }

    /// Waits until each site lists exactly these names and states.
    pub async fn check_lists(&self, expected: &[(String, &str)]) -> Result<()> {
        try_join_all(self.sites.iter().map(|site| check_list(site, expected))).await.map(drop)
    }
}

pub async fn start_single_site() -> Site {
    let mut site = Site::empty(DOMAINS[0]).await.for_benchmark();
    declare_service(&site, "", "");
    declare_room(&site, "");
    site.start().await;
    site
}

/// Waits until the site lists exactly these names and states.
pub async fn check_list(site: &Site, expected: &[(String, &str)]) -> Result<()> {
    let mut client = site.login(USER).await?;
    retry(async || client.check_alerts(&site.room(ROOM), expected).await).await;
    Ok(())
}

pub async fn next_page(phone: &mut Subscriber) -> Result<Page> {
    timeout(LONG_TIMEOUT, phone.next_page()).await.context("ntfy has no page")?
}

/// Returns when each site has a message of each.
async fn wait_until_joined(sites: &[Site]) -> Result<()> {
    let mut clients = Vec::new();
    for site in sites {
        let mut client = site.enter(&site.room(ROOM)).await?;
        client.send_groupchat(&site.room(ROOM), &greeting(site)).await?;
        clients.push(client);
    }
    for site in sites {
        for author in sites {
            site.wait_for(&format!("log {}", site.room(ROOM)), &greeting(author)).await;
        }
    }
    for client in clients {
        client.close().await?;
    }
    Ok(())
}

fn greeting(site: &Site) -> String {
    format!("Hello from {}", site.name())
}

/// `clients` and `entries` hold further entries of `spec.clients` and of `spec`.
fn declare_service(site: &Site, clients: &str, entries: &str) {
    let domain = site.domain;
    let url = site.url("");
    let spec = format!(
        "domain: rooms.{domain}, homeDomains: [{domain}], clients: {{domain: {domain}, publicUrl: '{url}', \
         requireTls: false, accountsSecretRef: {{name: accounts, key: all}}, {clients}}}, {entries}"
    );
    site.write(SERVICE_FILE, &manifest("MucService", "chat", &spec));
    site.declare_accounts(&[format!("{USER}(on-call)")]);
}

fn declare_room(site: &Site, entries: &str) {
    let token = json!({"name": "webhooks", "key": "token"});
    let webhooks =
        json!(WEBHOOKS.map(|name| json!({"name": name, "tokenSecretRef": token, "urgentSeverities": ["critical"]})));
    let spec = format!(
        "config: {{membersOnly: true, anonymity: NonAnonymous}}, groups: [{{name: on-call, affiliation: Member}}], \
         webhooks: {webhooks}, {entries}"
    );
    site.declare_room(ROOM, &spec);
    declare_secret(site, "webhooks", "token", TOKEN);
}

fn declare_secret(site: &Site, name: &str, key: &str, value: &str) {
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {key: value}});
    site.write(&format!("{name}.yaml"), &secret.to_string());
}
