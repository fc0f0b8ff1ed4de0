//! A picture on the real nodes of a hub and its ships.

use std::fmt::Write;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use minidom::Element;
use tokio::time::sleep;
use warren_faults::compact::TIMEOUT;
use warren_testkit::direct::{DirectClient, DirectConfig, DirectNode, files};
use warren_testkit::node::s2s_args;
use warren_testkit::peers::{Ca, Dns, Port, Proxy};
use warren_xmpp::ns;

const DOMAINS: [&str; 4] = ["hub.lit", "origin.lit", "hiding.lit", "ignoring.lit"];
const MODERATION: [&str; 4] = ["Honour", "Honour", "Hide", "Ignore"];
const HUB: usize = 0;
const ORIGIN: usize = 1;
const HIDING: usize = 2;
const IGNORING: usize = 3;

fn room(site: usize) -> String {
    format!("ops@rooms.{}", DOMAINS[site])
}

fn manifests(site: usize, proxies: &[Proxy]) -> Result<String> {
    let uplink = if site == HUB { "" } else { ", uplink: {candidates: [{peer: site0}]}" };
    let mut text = format!(
        "apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec:
  serviceRef: {{name: rooms}}
  affiliations: {{entries: [{{jid: alice@hub.lit, affiliation: Owner}}]}}
  federation: {{jidExposure: Real{uplink}}}
"
    );
    for peer in (0..DOMAINS.len()).filter(|peer| (*peer == HUB) != (site == HUB)) {
        let vouched = (0..DOMAINS.len()).filter(|other| *other == peer || peer == HUB && *other != site);
        let vouched: Vec<_> = vouched.map(|other| format!("{0}, rooms.{0}", DOMAINS[other])).collect();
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
  remoteModeration: {}",
            DOMAINS[peer],
            vouched.join(", "),
            proxies[peer].port(),
            MODERATION[site]
        )?;
    }
    Ok(text)
}

struct Fleet {
    users: Vec<DirectClient>,
    nodes: Vec<DirectNode>,
    proxies: Vec<Proxy>,
    web_ports: Vec<Port>,
    _resources: (Vec<Port>, Dns, tempfile::TempDir),
}

impl Fleet {
    /// The last ship runs `old_binary`, if that is given.
    async fn start(old_binary: Option<&'static str>) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let ca = Ca::new(&dir.path().join("ca"))?;
        let dns = Dns::start().await?;
        let reserve = || DOMAINS.iter().map(|_| Port::reserve()).collect::<Result<Vec<_>, _>>();
        let ports = reserve()?;
        let web_ports = reserve()?;
        let proxies = ports.iter().map(|port| Proxy::start(port.addr())).collect::<Result<Vec<_>>>()?;
        let mut nodes = Vec::new();
        let mut users = Vec::new();
        for (site, domain) in DOMAINS.into_iter().enumerate() {
            let config = DirectConfig {
                binary: if site == IGNORING { old_binary } else { None },
                domain,
                accounts: vec!["alice".to_owned()],
                manifests: manifests(site, &proxies)?,
                args: s2s_args(ports[site].addr(), dns.addr(), Some(&ca), &format!("rooms.{domain}"))?,
                ..DirectConfig::default()
            };
            let limits = if site == HIDING { "maxFileBytes: 1Mi" } else { "" };
            let config = if config.binary.is_some() { config } else { config.uploads(&web_ports[site], limits) };
            nodes.push(config.service("transport: {s2s: {}}").start().await?);
            users.push(nodes[site].login("alice").await?);
            users[site].join(&room(site), domain).await?;
            users[site].send_groupchat(&room(site), domain).await?;
            users[HUB].expect_body(domain).await?;
        }
        Ok(Self { users, nodes, proxies, web_ports, _resources: (ports, dns, dir) })
    }

    /// Returns the message's id and the link that each site shows, once the picture is stored wherever it will be.
    async fn post(&mut self, picture: &[u8]) -> Result<(String, Vec<String>)> {
        let url = self.users[ORIGIN].upload("deck plan.jpg", picture).await?;
        self.users[ORIGIN].post_file(&room(ORIGIN), &url).await?;
        let mut links = Vec::new();
        let mut id = String::new();
        for user in &mut self.users {
            let message = user.expect("the picture", |stanza| stanza.has_child("x", ns::OOB)).await?;
            links.push(message.get_child("body", ns::CLIENT).context("no body")?.text());
            id = message.get_child("stanza-id", ns::SID).and_then(|id| id.attr("id")).context("no id")?.into();
        }
        let request = format!("<delivery xmlns='urn:warren:delivery:0'><item id='{id}'/></delivery>");
        self.users[ORIGIN].iq("get", Some(&room(ORIGIN)), &request).await?;
        let status = self.users[ORIGIN].expect("the final delivery status", |stanza| {
            let sites = stanza.children().filter(|child| child.name() == "delivery").flat_map(Element::children);
            let done = sites
                .filter(|site| matches!((site.attr("state"), site.attr("file")), (Some("stored" | "unknown"), None)));
            done.count() == DOMAINS.len() - 1
        });
        status.await.with_context(|| self.nodes.iter().map(|node| node.report()).collect::<String>())?;
        Ok((id, links))
    }

    fn is_served_by(&self, site: usize, link: &str) -> bool {
        link.contains(&format!(":{}/files/", self.web_ports[site].addr().port()))
    }

    fn link_bytes(&self) -> u64 {
        self.proxies.iter().map(Proxy::counters).map(|counters| counters.passed_up + counters.passed_down).sum()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn picture_costs_no_link_bytes_per_reader_and_outlives_its_origin_and_the_hub() -> Result<()> {
    let mut fleet = Fleet::start(None).await?;
    let picture = files::photograph(320, 240);
    let (_, links) = fleet.post(&picture).await?;
    assert!(links.iter().enumerate().all(|(site, link)| fleet.is_served_by(site, link)), "{links:?}");

    // Pings and acknowledgements share the links, so wait for a round without any.
    let mut growth = Vec::new();
    while growth.last() != Some(&0) {
        assert!(growth.len() < 20, "the links carried {growth:?} bytes");
        let before = fleet.link_bytes();
        for _ in 0..100 {
            assert!(files::get(&links[HIDING]).await?.body == picture);
        }
        growth.push(fleet.link_bytes() - before);
    }

    for site in [ORIGIN, HUB] {
        fleet.nodes[site].stop().await?;
    }
    assert!(files::get(&links[IGNORING]).await?.body == picture, "the first reader on a ship needs no other site");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moderation_ends_a_file_on_every_site_that_does_not_ignore_it() -> Result<()> {
    let mut fleet = Fleet::start(None).await?;
    let (id, links) = fleet.post(&files::photograph(320, 240)).await?;
    for link in &links {
        assert_eq!(files::get(link).await?.status, 200, "{link}");
    }
    let request = format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    fleet.users[HUB].iq("set", Some(&room(HUB)), &request).await?;
    fleet.users[HUB].send_groupchat(&room(HUB), "moderated").await?;
    for (site, link) in links.iter().enumerate() {
        fleet.users[site].expect_body("moderated").await?;
        for query in ["", "?variant=preview", "?status"] {
            let status = files::get(&format!("{link}{query}")).await?.status;
            assert_eq!(status, if site == IGNORING { 200 } else { 404 }, "{}{query}", DOMAINS[site]);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_above_a_ships_limit_is_logged_without_its_id_and_retries_are_limited() -> Result<()> {
    let mut fleet = Fleet::start(None).await?;
    let url = fleet.users[ORIGIN].upload("chart.bin", &files::noise((1 << 20) + 1, 1)).await?;
    fleet.users[ORIGIN].post_file(&room(ORIGIN), &url).await?;
    let message = fleet.users[HIDING].expect("the file", |stanza| stanza.has_child("x", ns::OOB)).await?;
    let link = message.get_child("body", ns::CLIENT).context("no body")?.text();
    let deadline = Instant::now() + TIMEOUT;
    while !fleet.nodes[HIDING].report().contains("it has 1048577 bytes, and the limit is 1048576") {
        assert!(Instant::now() < deadline, "{}", fleet.nodes[HIDING].report());
        sleep(Duration::from_millis(50)).await;
    }
    assert!(!fleet.nodes[HIDING].report().contains(link.rsplit('/').nth(1).context("no id")?));
    assert_eq!(files::get(&format!("{link}?status")).await?.json()?["state"], "unavailable");

    let deadline = Instant::now() + TIMEOUT;
    while files::request("POST", &link, &[], &[]).await?.status != 429 {
        assert!(Instant::now() < deadline, "the node accepted every retry");
    }
    Ok(())
}

/// Checks that a ship that runs `old_binary` can open the hub's copy.
pub async fn check_link_for(old_binary: &'static str) -> Result<()> {
    let mut fleet = Fleet::start(Some(old_binary)).await?;
    let picture = files::photograph(320, 240);
    let (_, links) = fleet.post(&picture).await?;
    assert!(fleet.is_served_by(HUB, &links[IGNORING]), "{links:?}");
    fleet.nodes[ORIGIN].stop().await?;
    assert!(files::download(&links[IGNORING], TIMEOUT).await? == picture);
    Ok(())
}
