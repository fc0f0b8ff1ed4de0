//! Upgrade tests of the features that release f0494a09 lacks: push notifications, identities, recovery and the standby.

use anyhow::{Context, Result, ensure};
use warren_test_postgres::Server;
use warren_testkit::node::binary;
use warren_testkit::site::{Fleet, HUB, SERVICE_FILE, Site};

use super::previous_binary;
use super::since_f0494a09::{SHIP, SHIP_MANIFEST};
use crate::web::urgent_push;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of f0494a09 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=f0494a09`"]
async fn previous_release_runs_a_room_with_a_pending_urgent_notification() -> Result<()> {
    let mut site = Site::new("hq.example").await;
    site.store = Server::shared().database_url()?;
    let mut fixture = urgent_push::Fixture::start(site).await;
    fixture.post("r0").await;
    fixture.kill().await;
    let site = &mut fixture.site;
    let service = site.read(SERVICE_FILE);
    site.use_release(previous_binary()).await;
    site.start().await;
    let mut alice = site.enter(&site.room("r0")).await?;
    alice.send_groupchat(&site.room("r0"), "rolled back").await?;
    site.expect_once("r0", &["brake failed", "rolled back"]).await;
    // The stored service now has notifications off. The next node would load an occupied room with that setting, and
    // end its reminders.
    alice.close().await?;
    site.wait_for(&format!("log {} --format json", site.room("r0")), "\"leave\"").await;

    site.binary = binary()?;
    site.write(SERVICE_FILE, &service);
    site.start().await;
    // The previous release has removed the mark that makes a node load the room.
    let _alice = site.enter(&site.room("r0")).await?;
    fixture.expect_notification("r0").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of f0494a09 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=f0494a09`"]
async fn new_commands_pair_previous_nodes_and_the_upgraded_hub_can_be_rebuilt() -> Result<()> {
    let mut fleet = Fleet::new(["hq.fleet.example", "ship.fleet.example"]).await;
    for site in &mut fleet.sites {
        site.use_release(previous_binary()).await;
        site.start().await;
        site.binary = binary()?;
    }
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    fleet.sites[HUB].ok("peer revoke ship.fleet.example --yes").await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    let [hub, ship] = &mut fleet.sites;
    ship.wait_until_shared().await;
    hub.assert_fails("peer save-identity identity.yaml", "upgrade it").await;
    hub.assert_fails("recover", "upgrade it").await;

    hub.edit(SHIP_MANIFEST, "pairing:\n", "pairing:\n      deletionPolicy: Retain\n");
    hub.start().await;
    hub.ok("peer save-identity identity.yaml").await;
    hub.lose_store().await;
    hub.ok("peer restore-identity identity.yaml").await;
    drop(ship.say("ahoy").await);
    hub.expect_once("ops", &["ahoy"]).await;
    hub.ok("recover").await;
    hub.wait_for_finding("status", "rooms.ship.fleet.example: does not support recovery").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of f0494a09 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=f0494a09`"]
async fn previous_hub_ignores_a_request_for_only_its_site_list() -> Result<()> {
    let mut fleet = Fleet::new(["hq.fleet.example", "ship.fleet.example"]).await;
    fleet.sites[HUB].use_release(previous_binary()).await;
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    let [hub, ship] = &fleet.sites;
    ship.wait_until_shared().await;
    let room = ship.room("ops");
    let mut reader = hub.enter(&hub.room("ops")).await?;
    let mut author = ship.enter(&room).await?;
    for body in ["first", "second"] {
        author.send_groupchat(&room, body).await?;
        reader.expect_body(body).await?;
        let reply = author.iq("get", Some(&room), "<sites xmlns='urn:warren:sites:0'/>").await?;
        let sites = reply.children().next().context("the result is empty")?;
        let states: Vec<_> = sites.children().filter_map(|site| site.attr("state")).collect();
        ensure!(sites.attr("partial") == Some("true") && states == ["reachable"], "{reply:?}");
    }
    hub.expect_once("ops", &["first", "second"]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of f0494a09 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=f0494a09`"]
async fn previous_ship_works_beside_a_standby_and_uses_it_after_an_upgrade_and_one_field() -> Result<()> {
    let mut fleet = Fleet::new(["hq.fleet.example", "ship.fleet.example", "standby.fleet.example"]).await;
    fleet.sites[SHIP].use_release(previous_binary()).await;
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    fleet.add_standby(2).await;
    let [hub, ship, standby] = &mut fleet.sites;
    ship.wait_until_shared().await;
    drop(ship.say("before").await);
    standby.expect_once("ops", &["before"]).await;

    ship.binary = binary()?;
    ship.edit("peer-hub.yaml", "spec:\n", "spec:\n  acceptsStandby: true\n");
    ship.start().await;
    ship.wait_for("peers", "the hub's standby").await;
    ship.wait_until_shared().await;
    hub.kill().await;
    drop(ship.say("during").await);
    standby.expect_once("ops", &["before", "during"]).await;
    Ok(())
}
