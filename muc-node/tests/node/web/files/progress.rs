//! The URL of a file that is still on another site.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::sleep;
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::files::{self, noise};
use warren_testkit::peers::Throttle;
use warren_testkit::peers::xml::body_of;
use warren_testkit::site::Fleet;
use warren_xmpp::ns;

use super::{assert_contains, assert_refused};
use crate::common::{TIMEOUT, eventually};

const DOMAINS: [&str; 2] = ["hub.lit", "ship.lit"];
const DINO: &[(&str, &str)] = &[("User-Agent", "Dino/0.5")];

/// A hub and a ship, with a user of each in a shared room.
struct Pair {
    users: Vec<DirectClient>,
    fleet: Fleet<2>,
}

impl Pair {
    async fn start() -> Result<Self> {
        let mut fleet = Fleet::with_certificates(DOMAINS).await;
        for (peer, domain) in DOMAINS.into_iter().enumerate() {
            fleet.declare_peer(
                1 - peer,
                peer,
                &format!("vouch: {{domains: [{domain}]}}, files: {{autoFetchBytes: 10Ki}}"),
            );
        }
        fleet.sites[1].declare_room("ops", "federation: {jidExposure: Real, uplink: {candidates: [{peer: hub.lit}]}}");
        fleet.start().await;
        let mut users = Vec::new();
        for site in &fleet.sites {
            users.push(site.enter(&site.room("ops")).await?);
        }
        users[0].expect("the ship's user", |stanza| stanza.attr("from") == Some("ops@rooms.hub.lit/ship.lit")).await?;
        Ok(Self { users, fleet })
    }

    /// Posts a file at the hub. Returns its URL on the ship, and the id of its message.
    async fn share(&mut self, content: &[u8]) -> Result<(String, String)> {
        let url = self.users[0].upload("chart.bin", content).await?;
        self.users[0].post_file("ops@rooms.hub.lit", &url).await?;
        let message = self.users[1].expect("the file", |stanza| stanza.has_child("x", ns::OOB)).await?;
        let id = message.get_child("stanza-id", ns::SID).and_then(|id| id.attr("id")).context("no id")?;
        Ok((body_of(&message).context("the message has no body")?, id.to_owned()))
    }

    fn throttle(&self, bytes_per_second: u32) {
        for proxy in self.fleet.links.values() {
            proxy.throttle(Throttle::new(bytes_per_second), Throttle::new(bytes_per_second));
        }
    }
}

async fn await_state(url: &str, state: &str) {
    let url = format!("{url}?status");
    eventually(state, async || files::get(&url).await.unwrap().json().unwrap()["state"] == state).await;
}

#[tokio::test]
async fn small_file_opens_at_once_and_a_large_one_on_request() -> Result<()> {
    let mut pair = Pair::start().await?;
    let (url, _) = pair.share(b"tea").await?;
    assert_contains(&url, &[&pair.fleet.sites[1].url("")]);
    assert_eq!(files::request("GET", &url, &[], &[]).await?.text(), "tea");

    let content = noise(50 << 10, 1);
    let (url, _) = pair.share(&content).await?;
    await_state(&url, "onRequest").await;
    assert_refused(&files::get(&url).await?, 503, "only on request");
    assert_contains(&files::get(&url).await?.text(), &["chart.bin", "50.0 KiB", "Fetch the file"]);
    assert_eq!(files::request("POST", &url, &[], &[]).await?.header("location"), "?progress");
    assert!(files::download(&url, TIMEOUT).await? == content);
    assert_contains(&files::get(&format!("{url}?progress")).await?.text(), &["Open the file"]);
    Ok(())
}

#[tokio::test]
async fn request_during_an_automatic_transfer_outlasts_a_lower_limit() -> Result<()> {
    let mut pair = Pair::start().await?;
    let ship = &pair.fleet.sites[1];
    ship.edit("peer-hub.lit.yaml", "10Ki", "1Mi");
    ship.ok("reload").await;
    pair.throttle(150_000);
    let content = noise(900_000, 1);
    let (url, _) = pair.share(&content).await?;
    let status = files::request("POST", &format!("{url}?status"), &[], &[]).await?.json()?;
    assert_eq!(status["state"], "transferring");
    let ship = &pair.fleet.sites[1];
    ship.edit("peer-hub.lit.yaml", "1Mi", "10Ki");
    ship.ok("reload").await;
    await_state(&url, "complete").await;
    Ok(())
}

#[tokio::test]
async fn spent_budget_is_named_on_the_page_of_a_file_and_in_the_check() -> Result<()> {
    let fleet = Fleet::paired(DOMAINS).await;
    let [hub, ship] = &fleet.sites;
    ship.edit("peer-hub.yaml", "profile: Auto", "profile: Auto\n  dailyBudgetBytes: 1M");
    ship.ok("reload").await;
    hub.wait_for("status", " MB today").await;
    let users = vec![hub.enter(&hub.room("ops")).await?, ship.enter(&ship.room("ops")).await?];
    let mut pair = Pair { users, fleet };
    let (url, _) = pair.share(&noise(8_000_000, 1)).await?;
    let page = async || files::get(&format!("{url}?progress")).await.unwrap().text();
    eventually("the explanation", async || page().await.contains("has used its daily budget")).await;
    assert_contains(&pair.fleet.sites[1].run("peer check hub").await.out, &["the comparison waits until midnight"]);
    Ok(())
}

#[tokio::test]
async fn desktop_client_gets_the_size_and_then_the_whole_of_a_large_file() -> Result<()> {
    let mut pair = Pair::start().await?;
    pair.throttle(200_000);
    let content = noise(300_000, 1);
    let (url, _) = pair.share(&content).await?;
    let head = files::request("HEAD", &url, DINO, &[]).await?;
    assert_eq!((head.status, head.header("content-length")), (200, "300000"));
    await_state(&url, "onRequest").await;
    let response = files::request("GET", &url, &[DINO[0], ("Range", "bytes=9-")], &[]).await?;
    assert!(response.status == 200 && response.body == content, "{}: {} bytes", response.status, response.body.len());
    Ok(())
}

#[tokio::test]
async fn download_breaks_if_the_file_ends_and_never_yields_an_error_text_to_dino() -> Result<()> {
    let mut pair = Pair::start().await?;
    pair.throttle(20_000);
    let (url, id) = pair.share(&noise(2_000_000, 1)).await?;
    await_state(&url, "onRequest").await;
    let retract = async {
        await_state(&url, "transferring").await;
        sleep(Duration::from_secs(1)).await;
        let retract = format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT);
        pair.users[0].send(&format!("<message type='groupchat' to='ops@rooms.hub.lit'>{retract}</message>")).await
    };
    let (response, ()) = tokio::try_join!(files::request("GET", &url, DINO, &[]), retract)?;
    assert!(response.header("content-length") == "2000000" && response.body.len() < 2_000_000);

    let head = files::request("HEAD", &url, DINO, &[]).await?;
    assert_eq!((head.status, head.header("content-length")), (404, ""));
    // A complete chunked body would end with a chunk of length zero.
    let received = files::request("GET", &url, DINO, &[]).await.map_or_default(|response| response.text());
    assert_eq!(received, "");
    assert_refused(&files::request("GET", &url, &[], &[]).await?, 404, "no such file");
    Ok(())
}
