//! A picture on the real nodes of a hub and its ships.

use std::time::Instant;

use anyhow::{Context, Result};
use minidom::Element;
use warren_faults::compact::TIMEOUT;
use warren_testkit::direct::{DirectClient, files};
use warren_testkit::site::{Fleet, HUB, SERVICE_FILE};
use warren_xmpp::ns;

const DOMAINS: [&str; 4] = ["hub.lit", "origin.lit", "hiding.lit", "ignoring.lit"];
const MODERATION: [&str; 4] = ["Honour", "Honour", "Hide", "Ignore"];
const ORIGIN: usize = 1;
const HIDING: usize = 2;
const IGNORING: usize = 3;

fn room(site: usize) -> String {
    format!("ops@rooms.{}", DOMAINS[site])
}

fn declare_room_and_peers(fleet: &Fleet<4>, site: usize) {
    let uplink = if site == HUB { "" } else { ", uplink: {candidates: [{peer: hub.lit}]}" };
    let owner = "affiliations: {entries: [{jid: alice@hub.lit, affiliation: Owner}]}";
    fleet.sites[site].declare_room("ops", &format!("{owner}, federation: {{jidExposure: Real{uplink}}}"));
    for peer in (0..DOMAINS.len()).filter(|peer| (*peer == HUB) != (site == HUB)) {
        let vouched = (0..DOMAINS.len()).filter(|other| *other == peer || peer == HUB && *other != site);
        let vouched: Vec<_> = vouched.map(|other| format!("{0}, rooms.{0}", DOMAINS[other])).collect();
        let spec = format!("vouch: {{domains: [{}]}}, remoteModeration: {}", vouched.join(", "), MODERATION[site]);
        fleet.declare_peer(site, peer, &spec);
    }
}

struct Scenario {
    users: Vec<DirectClient>,
    fleet: Fleet<4>,
}

impl Scenario {
    async fn start() -> Result<Self> {
        let mut fleet = Fleet::with_certificates(DOMAINS).await;
        fleet.sites[HIDING].edit(SERVICE_FILE, "maxFileBytes: 100Mi", "maxFileBytes: 1Mi");
        let mut users = Vec::new();
        for (site, domain) in DOMAINS.into_iter().enumerate() {
            declare_room_and_peers(&fleet, site);
            fleet.sites[site].start().await;
            users.push(fleet.sites[site].enter(&room(site)).await?);
            users[site].send_groupchat(&room(site), domain).await?;
            users[HUB].expect_body(domain).await?;
        }
        Ok(Self { users, fleet })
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
        status.await?;
        Ok((id, links))
    }

    fn is_served_by(&self, site: usize, link: &str) -> bool {
        link.contains(&self.fleet.sites[site].url("/files/"))
    }

    fn link_bytes(&self, ship: usize) -> u64 {
        let links = [(ship, HUB), (HUB, ship)].map(|link| self.fleet.links[&link].counters());
        links.iter().map(|counters| counters.passed_up + counters.passed_down).sum()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn picture_costs_no_link_bytes_per_reader_and_outlives_its_origin_and_the_hub() -> Result<()> {
    let mut scenario = Scenario::start().await?;
    let picture = files::photograph(320, 240);
    let (_, links) = scenario.post(&picture).await?;
    assert!(links.iter().enumerate().all(|(site, link)| scenario.is_served_by(site, link)), "{links:?}");

    // Pings and acknowledgements share the link, so wait for a round that fits between two of them.
    let mut growth = Vec::new();
    while growth.last() != Some(&0) {
        assert!(growth.len() < 400, "the link carried {growth:?} bytes");
        let before = scenario.link_bytes(HIDING);
        for _ in 0..5 {
            assert!(files::get(&links[HIDING]).await?.body == picture);
        }
        growth.push(scenario.link_bytes(HIDING) - before);
    }

    for site in [ORIGIN, HUB] {
        scenario.fleet.sites[site].stop().await;
    }
    assert!(files::get(&links[IGNORING]).await?.body == picture, "the first reader on a ship needs no other site");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moderation_ends_a_file_on_every_site_that_does_not_ignore_it() -> Result<()> {
    let mut scenario = Scenario::start().await?;
    let (id, links) = scenario.post(&files::photograph(320, 240)).await?;
    for link in &links {
        assert_eq!(files::get(link).await?.status, 200, "{link}");
    }
    let request = format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    scenario.users[HUB].iq("set", Some(&room(HUB)), &request).await?;
    scenario.users[HUB].send_groupchat(&room(HUB), "moderated").await?;
    for (site, link) in links.iter().enumerate() {
        scenario.users[site].expect_body("moderated").await?;
        for query in ["", "?variant=preview", "?status"] {
            let status = files::get(&format!("{link}{query}")).await?.status;
            assert_eq!(status, if site == IGNORING { 200 } else { 404 }, "{}{query}", DOMAINS[site]);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_above_a_ships_limit_is_logged_without_its_id_and_retries_are_limited() -> Result<()> {
    let mut scenario = Scenario::start().await?;
    let url = scenario.users[ORIGIN].upload("chart.bin", &files::noise((1 << 20) + 1, 1)).await?;
    scenario.users[ORIGIN].post_file(&room(ORIGIN), &url).await?;
    let message = scenario.users[HIDING].expect("the file", |stanza| stanza.has_child("x", ns::OOB)).await?;
    let link = message.get_child("body", ns::CLIENT).context("no body")?.text();
    let node = scenario.fleet.sites[HIDING].node();
    node.wait_for_log("it has 1048577 bytes, and the limit is 1048576").await;
    assert!(!node.log().contains(link.rsplit('/').nth(2).context("no id")?));
    assert_eq!(files::get(&format!("{link}?status")).await?.json()?["state"], "unavailable");

    let deadline = Instant::now() + TIMEOUT;
    while files::request("POST", &link, &[], &[]).await?.status != 429 {
        assert!(Instant::now() < deadline, "the node accepted every retry");
    }
    Ok(())
}
