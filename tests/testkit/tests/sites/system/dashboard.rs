//! Tests `muc-node dashboard` in Chromium, on one of two federated sites. `tests/browser/dashboard.mjs` has the
//! assertions about the page, and saves screenshots in Cargo's temporary directory.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::{Instant, sleep};
use warren_testkit::node::{Node, program};
use warren_testkit::peers::{Child, Mode, Site, World, body_of};

use super::browser::Browser;

const TIMEOUT: Duration = Duration::from_secs(30);
/// Enough rooms for several pages of the table.
const EXTRA_ROOMS: usize = 100;
const HOSTILE_TITLE: &str = "</bdi><img src=x onerror=alert(1)><script>alert(2)</script>";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dashboard_follows_an_outage_and_the_recovery() -> Result<()> {
    let world = World::builder().tls(false).start().await?;
    let mut node = Node::config(&world, Site::Wonderland)?.with("extra.yaml", extra_rooms()).start().await?;
    let mut peer = Node::start(&world, Site::Denmark).await?;
    let mut alice = world.user(Site::Wonderland, "alice").await?;
    let mut hamlet = world.user(Site::Denmark, "hamlet").await?;
    alice.join(node.room(), "Alice", TIMEOUT).await?;
    hamlet.join(peer.room(), "Hamlet", TIMEOUT).await?;

    let store = format!("sqlite:{}", node.store().display());
    let mut dashboard = Child::start(program("muc-node", ["dashboard", "--store", &store])?)?;
    let mut browser = start_browser(&address_of(&mut dashboard).await?)?;
    for step in ["without-token", "healthy", "rooms"] {
        browser.expect(step).await?;
    }

    world.proxies().set(Mode::Refuse);
    for body in ["one", "two", "three"] {
        alice.send(&format!("<message type='groupchat' to='{}'><body>{body}</body></message>", node.room())).await?;
    }
    browser.expect("outage").await?;
    browser.expect("fleet").await?;
    world.proxies().heal();
    browser.expect("recovered").await?;
    hamlet.expect("the backlog", TIMEOUT, |stanza| body_of(stanza).as_deref() == Some("three")).await?;

    node.kill9().await?;
    browser.expect("service-lost").await?;
    node.start_again().await?;
    browser.expect("service-back").await?;

    dashboard.signal("INT")?;
    ensure!(dashboard.wait(TIMEOUT).await?.success(), "{}", dashboard.report());
    browser.expect("command-ended").await?;
    browser.close().await?;
    node.stop().await?;
    peer.stop().await?;
    world.stop().await
}

async fn address_of(dashboard: &mut Child) -> Result<String> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(address) = dashboard.line_with("#token=") {
            return Ok(address);
        }
        ensure!(dashboard.is_alive() && Instant::now() < deadline, "{}", dashboard.report());
        sleep(Duration::from_millis(20)).await;
    }
}

fn extra_rooms() -> String {
    let mut yaml = String::new();
    for number in 1..=EXTRA_ROOMS {
        let title = if number == EXTRA_ROOMS { HOSTILE_TITLE.to_owned() } else { format!("Team {number}") };
        let room = serde_json::json!({
            "apiVersion": "warren.chat/v1alpha1",
            "kind": "FederatedRoom",
            "metadata": {"name": format!("team-{number:03}")},
            "spec": {"serviceRef": {"name": "rooms"}, "title": title},
        });
        let _ = writeln!(yaml, "---\n{room}");
    }
    yaml
}

fn start_browser(url: &str) -> Result<Browser> {
    let args = serde_json::json!({
        "url": url,
        "peer": Site::Denmark.rooms(),
        "title": HOSTILE_TITLE,
        "rooms": EXTRA_ROOMS + 1,
        "screenshots": env!("CARGO_TARGET_TMPDIR"),
    });
    Browser::start("dashboard.mjs", &args)
}
