//! A ship that fails over to a standby hub, on real nodes.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use minidom::Element;
use tokio::time::sleep;
use warren_faults::compact::TIMEOUT;
use warren_testkit::direct::{DirectClient, DirectConfig, DirectNode};
use warren_testkit::node::{log, s2s_args};
use warren_testkit::peers::{Ca, Dns, Mode, Port, Proxy};
use warren_xmpp::ns;

const DOMAINS: [&str; 3] = ["hub.lit", "standby.lit", "ship.lit"];
const UPLINKS: [&str; 3] = [
    "",
    ", uplink: {candidates: [{peer: site0}]}",
    ", uplink: {failoverAfter: 1s, candidates: [{peer: site0}, {peer: site1}]}",
];
const HUB: usize = 0;
const STANDBY: usize = 1;
const SHIP: usize = 2;
/// Four times the join history.
const MISSED_MESSAGES: usize = 200;
const GAP_PROBLEM: &str = r#"warren_problems{reason="MessagesMissing",severity="warning"}"#;

/// The relay for the connections from one site to another.
type Proxies = BTreeMap<(usize, usize), Proxy>;

fn room(site: usize) -> String {
    format!("ops@rooms.{}", DOMAINS[site])
}

fn others(site: usize) -> impl Iterator<Item = usize> {
    (0..DOMAINS.len()).filter(move |other| *other != site)
}

fn manifests(site: usize, proxies: &Proxies) -> Result<String> {
    let mut text = format!(
        "apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec:
  serviceRef: {{name: rooms}}
  federation: {{jidExposure: Real{}}}
",
        UPLINKS[site]
    );
    let vouched: Vec<_> = others(site).map(|other| DOMAINS[other]).collect();
    for peer in others(site) {
        writeln!(
            text,
            "---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {{name: site{peer}}}
spec:
  domain: rooms.{}
  vouch: {{domains: [{}]}}
  rooms: {{localparts: [ops]}}
  endpoints: [{{host: 127.0.0.1, port: {}, directTls: true}}]
  timers: {{ackTimeout: 3s, peeringGrace: 1s, retry: 500ms}}",
            DOMAINS[peer],
            vouched.join(", "),
            proxies[&(site, peer)].port(),
        )?;
    }
    Ok(text)
}

struct Fleet {
    users: BTreeMap<usize, DirectClient>,
    nodes: Vec<DirectNode>,
    proxies: Proxies,
    _resources: (Vec<Port>, Dns, tempfile::TempDir),
}

impl Fleet {
    /// Starts the sites with a user on each of `occupied`. Only the hub's user writes.
    async fn start(occupied: &[usize]) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let ca = Ca::new(&dir.path().join("ca"))?;
        let dns = Dns::start().await?;
        let ports = DOMAINS.iter().map(|_| Port::reserve()).collect::<Result<Vec<_>>>()?;
        let mut proxies = Proxies::new();
        for (to, port) in ports.iter().enumerate() {
            for from in others(to) {
                proxies.insert((from, to), Proxy::start(port.addr())?);
            }
        }
        let mut nodes = Vec::new();
        for (site, domain) in DOMAINS.into_iter().enumerate() {
            let config = DirectConfig {
                domain,
                accounts: vec!["alice".to_owned()],
                manifests: manifests(site, &proxies)?,
                args: s2s_args(ports[site].addr(), dns.addr(), Some(&ca), &format!("rooms.{domain}"))?,
                ..DirectConfig::default()
            };
            nodes.push(config.service("transport: {s2s: {}}").start().await?);
        }
        let mut fleet = Self { users: BTreeMap::new(), nodes, proxies, _resources: (ports, dns, dir) };
        // A slow start must not make the ship join the standby, which would then know it.
        fleet.set_link(STANDBY, Mode::Refuse);
        for &site in occupied {
            let mut user = fleet.nodes[site].login("alice").await?;
            user.join(&room(site), DOMAINS[site]).await?;
            fleet.users.insert(site, user);
        }
        fleet.post(0..1).await?;
        for &site in &occupied[1..] {
            fleet.user(site)?.expect_body("m0").await?;
        }
        Ok(fleet)
    }

    fn user(&mut self, site: usize) -> Result<&mut DirectClient> {
        self.users.get_mut(&site).context("the site has no user")
    }

    /// Sets the state of the ship's link to `site`.
    fn set_link(&self, site: usize, mode: Mode) {
        self.proxies[&(SHIP, site)].set(mode);
        self.proxies[&(site, SHIP)].set(mode);
    }

    async fn post(&mut self, numbers: Range<usize>) -> Result<()> {
        for n in numbers.clone() {
            self.user(HUB)?.send_groupchat(&room(HUB), &format!("m{n}")).await?;
        }
        self.user(HUB)?.expect_body(&format!("m{}", numbers.end - 1)).await?;
        Ok(())
    }

    /// Cuts the ship off while the hub's user writes, and lets it reach only the standby afterwards.
    async fn fail_over(&mut self) -> Result<()> {
        self.set_link(HUB, Mode::Refuse);
        self.post(1..MISSED_MESSAGES + 1).await?;
        let ship_user = format!("{}/{}", room(HUB), DOMAINS[SHIP]);
        let has_left =
            |stanza: &Element| stanza.attr("from") == Some(&ship_user) && stanza.attr("type") == Some("unavailable");
        self.user(HUB)?.expect("the end of the grace period", has_left).await?;
        self.set_link(STANDBY, Mode::Pass);
        // The ship notices the outage as soon as it has something to send.
        self.user(SHIP)?.send_groupchat(&room(SHIP), "anybody?").await?;
        self.user(SHIP)?.expect_body(&format!("m{MISSED_MESSAGES}")).await?;
        Ok(())
    }

    async fn return_to_hub(&mut self) -> Result<()> {
        self.set_link(HUB, Mode::Pass);
        self.set_link(STANDBY, Mode::Refuse);
        self.user(HUB)?.send_groupchat(&room(HUB), "welcome back").await?;
        self.user(SHIP)?.expect_body("welcome back").await?;
        Ok(())
    }

    /// The number of the hub's numbered messages in the ship's store.
    async fn stored_on_ship(&self) -> Result<usize> {
        let entries = log(&room(SHIP), &format!("sqlite:{}", self.nodes[SHIP].store().display())).await?;
        Ok(entries.iter().filter(|entry| entry.body.as_deref().is_some_and(|body| body.starts_with('m'))).count())
    }

    async fn await_gap_problems(&self, count: u64) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        while self.nodes[SHIP].metric(GAP_PROBLEM).await? != count {
            assert!(Instant::now() < deadline, "{}", self.nodes[SHIP].report());
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reading_ship_gets_every_missed_message_from_the_standby() -> Result<()> {
    let mut fleet = Fleet::start(&[HUB, STANDBY, SHIP]).await?;
    fleet.fail_over().await?;
    let after_failover = fleet.stored_on_ship().await?;
    fleet.return_to_hub().await?;
    assert_eq!([after_failover, fleet.stored_on_ship().await?], [MISSED_MESSAGES + 1; 2]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ship_reports_what_the_standby_lacks_until_the_hub_supplies_it() -> Result<()> {
    let mut fleet = Fleet::start(&[HUB, SHIP]).await?;
    fleet.fail_over().await?;
    let is_gap = |stanza: &Element| {
        stanza.get_child("notice", ns::WARREN_FMUC).is_some_and(|notice| notice.attr("type") == Some("gap"))
    };
    fleet.user(SHIP)?.expect("the notice about the gap", is_gap).await?;
    fleet.await_gap_problems(1).await?;
    fleet.return_to_hub().await?;
    assert_eq!(fleet.stored_on_ship().await?, MISSED_MESSAGES + 1);
    fleet.await_gap_problems(0).await
}
