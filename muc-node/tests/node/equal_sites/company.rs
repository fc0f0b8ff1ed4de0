//! The three sites of a company, and the record of what Alice has written in the members-only room `ops` on each.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use anyhow::ensure;
use serde_json::Value;
use warren_testkit::direct::{files, read_archive};
use warren_testkit::peers::{Ca, Mode, Port, Proxy};
use warren_testkit::site::{Fleet, SERVICE_FILE, Site, manifest};

use super::user::{User, assert_no_gap, label};
use crate::common::{LONG_TIMEOUT, retry};

pub const EAST: usize = 0;
pub const WEST: usize = 1;
pub const NORTH: usize = 2;
pub const ALL: [usize; 3] = [EAST, WEST, NORTH];
pub const ROOM_FILE: &str = "ops.yaml";
/// The tenant's manifest.
pub const ROOM: &str = "apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: ops, namespace: sre}
spec:
  serviceRef: {name: chat, namespace: default}
  deletionPolicy: Destroy
  config: {membersOnly: true, anonymity: NonAnonymous}
  groups: [{name: on-call, affiliation: Member}]
  federation: {equalSites: true}
";
const DOMAINS: [&str; 3] = ["east.lit", "west.lit", "north.lit"];
const FILE_SUFFIX: &str = ".bin";

pub fn others(site: usize) -> [usize; 2] {
    [(site + 1) % ALL.len(), (site + 2) % ALL.len()]
}

/// Gives the site a certificate of `ca` from its next start.
pub fn certify(site: &mut Site, ca: &Ca) {
    site.use_certificate(&ca.issue(&[&format!("rooms.{}", site.domain)]).unwrap());
}

fn host(site: &Site) -> String {
    format!("s2s.{}", site.domain)
}

fn file_content(name: &str) -> Vec<u8> {
    name.repeat(1000).into_bytes()
}

/// The sorted labels in the site's archive.
pub async fn stored(site: &Site) -> Vec<String> {
    let log = site.log("ops").await;
    let bodies = log.iter().filter_map(|entry| entry["body"].as_str()).inspect(|body| assert_no_gap(body));
    let mut labels: Vec<_> = bodies.filter_map(label).map(str::to_owned).collect();
    labels.sort();
    labels
}

pub async fn expect_stored(site: &Site, labels: &[String]) {
    let mut expected = labels.to_vec();
    expected.sort();
    retry(async || {
        let stored = stored(site).await;
        ensure!(stored == expected, "{} has {stored:?} instead of {expected:?}", site.domain);
        Ok(())
    })
    .await;
}

pub async fn expect_clean_status(site: &Site) {
    let is_clean = |json: &str| serde_json::from_str::<Value>(json).unwrap()["problems"].as_array().unwrap().is_empty();
    site.wait_until("status --output=json", is_clean).await;
}

pub struct Company {
    pub fleet: Fleet<3>,
    /// The labels of all messages, oldest first.
    pub written: Vec<String>,
    users: BTreeMap<usize, User>,
}

impl Company {
    /// Prepares the sites. All list the same addresses, which each site's DNS resolves to that site's own relays.
    pub async fn new() -> Self {
        let mut sites = [Site::empty(DOMAINS[0]).await, Site::empty(DOMAINS[1]).await, Site::empty(DOMAINS[2]).await];
        let ca = Ca::new(&sites[EAST].path("ca")).unwrap();
        let secret =
            format!("{{apiVersion: v1, kind: Secret, metadata: {{name: ca}}, stringData: {{pem: {:?}}}}}", ca.pem());
        for site in &mut sites {
            // Restores the default, which the fixture shortens.
            site.flags.push("--reconnect-max=15s".to_owned());
            // Without a web client, the status has a warning.
            std::fs::write(site.path("sw.js"), "").unwrap();
            site.flags.push(format!("--web-client={}", site.dir.path().display()));
            certify(site, &ca);
            site.write("ca.yaml", &secret);
            site.write(ROOM_FILE, ROOM);
            site.declare_accounts(&["alice(on-call)", "bob(on-call)"]);
        }
        let mut links = BTreeMap::new();
        for from in ALL {
            for to in others(from) {
                let target = sites[to].ports.s2s.addr();
                let relay = SocketAddr::from(([127, 0, 2, u8::try_from(from).unwrap() + 1], target.port()));
                sites[from].dns.address(&host(&sites[to]), relay.ip()).await.unwrap();
                links.insert((from, to), Proxy::start_at(Port::reserve_addr(relay).unwrap(), target).unwrap());
            }
        }
        let company = Self { fleet: Fleet { sites, links }, written: Vec::new(), users: BTreeMap::new() };
        for site in ALL {
            company.declare_service(site, &ALL);
        }
        company
    }

    /// Starts the sites, and waits until each has a message of each.
    pub async fn running() -> Self {
        let mut company = Self::new().await;
        for site in ALL {
            company.start(site).await;
        }
        company.talk(&ALL).await;
        company
    }

    pub fn site(&self, index: usize) -> &Site {
        &self.fleet.sites[index]
    }

    /// Writes the MucService of a site, with `listed` as its equal sites.
    pub fn declare_service(&self, index: usize, listed: &[usize]) {
        let entry = |site: &Site| {
            let address = format!("{}:{}", host(site), site.ports.s2s.number());
            format!("{{name: {}, domain: rooms.{}, address: '{address}'}}", site.name(), site.domain)
        };
        let entries: Vec<_> = listed.iter().map(|listed| entry(self.site(*listed))).collect();
        let entries = entries.join(", ");
        let site = self.site(index);
        let domain = site.domain;
        let url = site.url("");
        let spec = format!(
            "domain: rooms.{domain}, homeDomains: [{domain}], transport: {{s2s: {{}}}}, files: {{enabled: true}}, \
             clients: {{domain: {domain}, publicUrl: '{url}', requireTls: false, notifications: {{webPush: true}}, \
             accountsSecretRef: {{name: accounts, key: all}}}}, \
             allowedRooms: {{tenants: [{{namespace: sre, rooms: [ops], equalSites: true}}]}}, \
             equalSites: {{caSecretRef: {{name: ca, key: pem}}, sites: [{entries}]}}"
        );
        site.write(SERVICE_FILE, &manifest("MucService", "chat", &spec));
    }

    pub async fn start(&mut self, site: usize) {
        self.fleet.sites[site].start().await;
        self.enter(site).await;
    }

    pub async fn enter(&mut self, index: usize) {
        let site = self.site(index);
        let client = site.enter(&site.room("ops")).await.unwrap();
        self.users.insert(index, User::new(client));
    }

    pub async fn leave(&mut self, site: usize) {
        self.users.remove(&site).unwrap().client.close().await.unwrap();
    }

    pub fn user(&mut self, site: usize) -> &mut User {
        self.users.get_mut(&site).expect("Alice is in the room")
    }

    /// Drops all traffic between two sites, without closing a connection.
    pub fn silence(&self, a: usize, b: usize) {
        for direction in [(a, b), (b, a)] {
            self.fleet.links[&direction].set(Mode::BlackHole);
        }
    }

    /// Ends a site so that the others notice only its silence.
    pub async fn lose(&mut self, site: usize) {
        for other in others(site) {
            self.silence(site, other);
        }
        self.user(site).drain().await;
        self.fleet.sites[site].kill().await;
    }

    /// Starts a lost site with its backup, or else with an empty store.
    pub async fn rebuild(&mut self, site: usize) {
        for other in others(site) {
            self.fleet.heal(site, other);
        }
        self.fleet.sites[site].lose_store().await;
        self.enter(site).await;
    }

    /// Writes a message and posts a file on each of the sites, and waits until Alice has seen them on all of these.
    pub async fn talk(&mut self, sites: &[usize]) {
        let first = self.written.len();
        for &site in sites {
            let room = self.site(site).room("ops");
            let text = format!("{}-{}", self.written.len(), self.site(site).name());
            let name = format!("{text}{FILE_SUFFIX}");
            let client = &mut self.user(site).client;
            client.send_groupchat(&room, &format!("#{text}")).await.unwrap();
            let url = client.upload(&name, &file_content(&name)).await.unwrap();
            client.post_file(&room, &url).await.unwrap();
            self.written.extend([text, name]);
        }
        self.hear(sites, first).await;
    }

    /// Waits until Alice has seen all messages from the index `first` on each of the sites.
    pub async fn hear(&mut self, sites: &[usize], first: usize) {
        let labels = self.written[first..].to_vec();
        for &site in sites {
            for label in &labels {
                self.user(site).hear(label).await;
            }
        }
    }

    /// Waits until each of the sites has every message once, and serves every file itself.
    pub async fn expect_archives(&self, sites: &[usize]) {
        for site in sites.iter().map(|site| self.site(*site)) {
            expect_stored(site, &self.written).await;
            let mut bob = site.login("bob").await.unwrap();
            let archive = read_archive(&mut bob, &site.room("ops"), None, &mut Vec::new()).await.unwrap();
            for name in self.written.iter().filter(|label| label.ends_with(FILE_SUFFIX)) {
                let (_, url) = archive.iter().find(|(_, body)| label(body) == Some(name)).expect(name);
                assert!(url.starts_with(&site.url("/files/")), "{} links to {url}", site.domain);
                assert!(files::download(url, LONG_TIMEOUT).await.unwrap() == file_content(name), "{url}");
            }
        }
    }

    /// Like [`Self::expect_archives`], and none of the sites reports a problem or has reported a gap.
    pub async fn expect_agreement(&mut self, sites: &[usize]) {
        self.expect_archives(sites).await;
        for &site in sites {
            expect_clean_status(self.site(site)).await;
            self.user(site).drain().await;
        }
    }
}
