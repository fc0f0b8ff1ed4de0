//! `peer check` and `recover` find what a store has lost or reverted.

use std::time::Duration;

use anyhow::Result;
use warren_testkit::direct::files::noise;
use warren_testkit::site::{Fleet, HUB, Site};

use super::access::marked;
use super::audit::expect_marked;
use crate::common::{eventually, retry};

const SHIP: usize = 1;

/// A hub that has written three messages, and a ship that has only read them. An audit has covered them.
async fn audited_sites() -> Fleet<2> {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    for body in ["#first", "#second", "#third"] {
        drop(hub.say(body).await);
    }
    expect_marked(ship, "third").await;
    hub.wait_for("peer check ship.lit", "✓ archives").await;
    fleet
}

/// Changes the store of a stopped site.
async fn damage(site: &mut Site, sql: &str) -> Result<()> {
    site.stop().await;
    assert_ne!(rusqlite::Connection::open(site.path("rooms.db"))?.execute(sql, [])?, 0);
    site.start().await;
    Ok(())
}

fn has_body(body: &str) -> String {
    format!("instr(payload, CAST('<body>{body}' AS BLOB)) > 0")
}

#[tokio::test]
async fn check_on_the_hub_finds_the_rows_that_a_ship_has_lost() -> Result<()> {
    let mut fleet = audited_sites().await;
    let [hub, ship] = &mut fleet.sites;
    damage(ship, &format!("DELETE FROM log WHERE {}", has_body("#second"))).await?;
    hub.wait_for("peer check ship.lit", "✓ archives").await;
    assert_eq!(marked(ship, "ops").await, ["first", "second", "third"]);
    Ok(())
}

#[tokio::test]
async fn unreadable_row_counts_as_lost() -> Result<()> {
    let mut fleet = audited_sites().await;
    let ship = &mut fleet.sites[1];
    let overwrite = format!("UPDATE log SET payload = zeroblob(length(payload)) WHERE {}", has_body("#second"));
    damage(ship, &overwrite).await?;
    let report = ship.wait_for("peer check hub", "✓ archives").await;
    assert!(report.contains("after fetching 1 message") && report.contains("Not compared: their text"), "{report}");
    Ok(())
}

#[tokio::test]
async fn oldest_rows_count_as_lost_unless_retention_has_deleted_them() -> Result<()> {
    let mut fleet = audited_sites().await;
    let ship = &mut fleet.sites[1];
    let oldest = format!("DELETE FROM log WHERE seq <= (SELECT seq FROM log WHERE {})", has_body("#second"));
    damage(ship, &oldest).await?;
    ship.wait_for("peer check hub", "✓ archives").await;
    assert_eq!(marked(ship, "ops").await, ["first", "second", "third"]);
    Ok(())
}

#[tokio::test]
async fn file_without_its_data_is_fetched_again() -> Result<()> {
    let mut fleet = audited_sites().await;
    let [hub, ship] = &mut fleet.sites;
    let content = noise(200_000, 1);
    let mut urls = Vec::new();
    for site in [&*hub, &*ship] {
        let mut client = site.enter(&site.room("ops")).await?;
        let url = client.upload("chart.bin", &content).await?;
        client.post_file(&site.room("ops"), &url).await?;
        for reader in [&*hub, &*ship] {
            let browser = reader.web_login("alice").await?;
            retry(async || browser.download(&url, Duration::from_secs(5)).await).await;
        }
        urls.push(url);
    }
    let browser = ship.web_login("alice").await?;
    for command in ["recover --wait", "peer check hub"] {
        damage(ship, "DELETE FROM file_chunk").await?;
        ship.wait_for("peers", "Connected").await;
        ship.ok(command).await;
        for url in &urls {
            assert!(retry(async || browser.download(url, Duration::from_secs(5)).await).await == content, "{command}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn restored_ship_erases_a_user_again_at_its_first_sync() -> Result<()> {
    for is_audited_since in [false, true] {
        let mut fleet = audited_sites().await;
        let [hub, ship] = &fleet.sites;
        ship.back_up().await;
        hub.ok("erase alice@hq.lit --yes").await;
        eventually("the erasure", async || marked(ship, "ops").await.is_empty()).await;
        if is_audited_since {
            hub.wait_for("peer check ship.lit", "✓ archives").await;
        }
        fleet.cut(HUB, SHIP);
        fleet.sites[SHIP].lose_store().await;
        let ship = &fleet.sites[SHIP];
        assert_eq!(marked(ship, "ops").await.len(), 3);
        fleet.heal(HUB, SHIP);
        eventually("the second erasure", async || marked(ship, "ops").await.is_empty()).await;
    }
    Ok(())
}
