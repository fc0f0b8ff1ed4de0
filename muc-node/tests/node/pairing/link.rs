//! Tests of the link that pairing creates: its profile, its description and its daily budget.

use std::time::Duration;

use warren_testkit::direct::DirectClient;
use warren_testkit::peers::Mode;
use warren_testkit::site::{Fleet, HUB, Site};

use crate::common::retry;

const LINKS: &str = "urn:warren:links:0";

/// Waits until a client learns that its site's link has this attribute, and returns the value.
async fn link_attribute(client: &mut DirectClient, site: &Site, name: &str) -> String {
    let service = format!("rooms.{}", site.domain);
    retry(async || {
        let result = client.iq("get", Some(&service), &format!("<links xmlns='{LINKS}'/>")).await?;
        let value = result.get_child("links", LINKS).and_then(|links| links.get_child("site", LINKS)?.attr(name));
        value.map(str::to_owned).ok_or_else(|| anyhow::anyhow!("no link has the attribute {name}: {result:?}"))
    })
    .await
}

#[tokio::test]
async fn pairing_writes_auto_and_both_sites_describe_the_link() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    assert!(hub.read("peer-ship.lit.yaml").contains("profile: Auto"));
    assert!(ship.read("peer-hub.yaml").contains("profile: Auto"));
    for (site, check) in [(hub, "peer check ship.lit"), (ship, "peer check hub")] {
        site.wait_for(check, "fast, at least").await;
        assert!(site.wait_for("status", "fast, at least").await.contains(" today"));
        let mut client = site.login("alice").await.unwrap();
        assert_eq!(link_attribute(&mut client, site, "speed").await, "fast");
    }
}

#[tokio::test]
async fn main_link_stays_listed_during_an_outage() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let ship = &fleet.sites[1];
    let mut client = ship.say("ahoy").await;
    assert_eq!(link_attribute(&mut client, ship, "speed").await, "fast");
    fleet.cut(HUB, 1);
    assert_eq!(link_attribute(&mut client, ship, "unreachable").await, "true");
    fleet.heal(HUB, 1);
    assert_eq!(link_attribute(&mut client, ship, "speed").await, "fast");
}

#[tokio::test]
async fn a_budget_of_one_site_applies_on_both_and_a_tiny_one_is_refused() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    ship.edit("peer-hub.yaml", "profile: Auto", "profile: Auto\n  dailyBudgetBytes: 20");
    ship.assert_fails("reload", "write at least 1M").await;
    ship.edit("peer-hub.yaml", "dailyBudgetBytes: 20", "dailyBudgetBytes: 20M");
    ship.ok("reload").await;
    for site in [ship, hub] {
        site.wait_for("status", "of 20 MB today").await;
        let mut client = site.login("alice").await.unwrap();
        assert_eq!(link_attribute(&mut client, site, "budget").await, "20000000");
    }
}

#[tokio::test]
async fn a_site_that_has_never_reached_its_hub_is_not_healthy() {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    fleet.start().await;
    fleet.cut(0, 1);
    fleet.pair(0, 1, "--rooms ops").await;
    let ship = &fleet.sites[1];
    ship.wait_for_finding("status", "cannot connect to its hub").await;
    assert_eq!(ship.run("status").await.code, 1);
    fleet.heal(0, 1);
    ship.wait_until_shared().await;
    // The site still has a warning if the web client is not built.
    ship.wait_for("status", "✓ rooms.hq.lit is Connected").await;
    assert_eq!(ship.run("status").await.code, 0);
}

#[tokio::test]
async fn check_passes_if_its_request_is_lost_with_a_connection() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let link = &fleet.links[&(1, HUB)];
    link.set(Mode::BlackHole);
    let heal = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        link.heal();
    };
    let (report, ()) = tokio::join!(fleet.sites[1].run("peer check hub"), heal);
    assert!(report.out.contains("✓ connection"), "{}{}", report.out, report.err);
}
