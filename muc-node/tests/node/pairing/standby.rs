//! A hub with a standby: who connects to whom, and what each site reports.

use warren_testkit::site::{Fleet, HUB, Site};

use super::USED;
use super::identity::twin_of;
use super::site_loss::declare_identity;

const STANDBY: usize = 1;
const TRIO: [&str; 3] = ["hq.lit", "standby.lit", "ship.lit"];
const QUARTET: [&str; 4] = ["hq.lit", "standby.lit", "ship.lit", "tug.lit"];
const CHECK: &str = "peer check standby";
const ACCEPTED: &str = "✓ authentication: paired";
const NAMED: &str = "the hub's standby";
const REVOKED: &str = "its pairing was revoked";
const HUB_FILE: &str = "peer-hub.yaml";
const SHIP_FILE: &str = "peer-ship.lit.yaml";
const STANDBY_FILE: &str = "peer-standby.lit.yaml";

/// Pairs the ships, and then adds the standby.
async fn connect<const SITES: usize>(mut fleet: Fleet<SITES>) -> Fleet<SITES> {
    fleet.start().await;
    for ship in STANDBY + 1..SITES {
        fleet.pair(HUB, ship, "--rooms ops").await;
        fleet.sites[ship].wait_until_shared().await;
    }
    fleet.add_standby(STANDBY).await;
    fleet.sites[STANDBY].wait_until_shared().await;
    for ship in &fleet.sites[STANDBY + 1..] {
        ship.wait_for("peers", NAMED).await;
    }
    fleet
}

async fn wait_until_unnamed(ship: &Site) {
    ship.wait_until("peers", |out| out.contains("rooms.hq.lit") && !out.contains("standby")).await;
}

#[tokio::test]
async fn ships_talk_through_the_standby_and_return_to_the_hub() {
    let mut fleet = connect(Fleet::new(QUARTET).await).await;
    let [hub, standby, ship, tug] = &mut fleet.sites;
    ship.edit(HUB_FILE, "spec:\n", "spec:\n  timers: {ackTimeout: 1s, retry: 500ms}\n");
    drop(hub.say("before").await);
    for site in [&*standby, ship, tug] {
        site.expect_once("ops", &["before"]).await;
    }
    assert_eq!(fleet.links[&(HUB, STANDBY)].counters().passed_up, 0);

    hub.kill().await;
    ship.start().await;
    drop(ship.say("during").await);
    tug.expect_once("ops", &["before", "during"]).await;
    ship.wait_for_finding("status", "StandbyInUse").await;

    hub.start().await;
    hub.expect_once("ops", &["during"]).await;
    ship.wait_until_shared().await;
    drop(ship.say("after").await);
    for site in [&*hub, standby, ship, tug] {
        site.expect_once("ops", &["before", "during", "after"]).await;
        site.wait_until("status", |out| {
            !out.contains("! Standby") && !out.contains("! Peer") && !out.contains("is down")
        })
        .await;
    }
    ship.wait_for("status", "rooms.standby.lit is Idle").await;
    standby.wait_for("status", "rooms.ship.lit is Idle").await;
}

#[tokio::test]
async fn hub_holds_and_reports_what_a_removed_ship_wrote_through_the_standby() {
    let mut fleet = connect(Fleet::new(QUARTET).await).await;
    let [hub, standby, ship, tug] = &mut fleet.sites;
    tug.kill().await;
    hub.kill().await;
    drop(ship.say("last words").await);
    standby.expect_once("ops", &["last words"]).await;
    ship.kill().await;
    std::fs::remove_file(hub.path("manifests").join(SHIP_FILE)).unwrap();
    hub.start().await;
    hub.wait_for_finding("status", "UsersNotVouched").await;
    hub.edit(STANDBY_FILE, "- standby.lit", "- standby.lit\n    - ship.lit");
    hub.ok("reload").await;
    hub.expect_once("ops", &["last words"]).await;
}

#[tokio::test]
async fn standby_and_rebuilt_hub_refuse_a_revoked_ship_and_a_replaced_key() {
    let mut fleet = connect(Fleet::new(QUARTET).await).await;
    let [hub, standby, ship, tug] = &mut fleet.sites;
    hub.ok("peer save-identity identity.yaml").await;
    declare_identity(hub);
    let mut old_tug = twin_of(tug).await;
    tug.ok(&format!("backup {}", old_tug.path("rooms.db").display())).await;
    ship.wait_for_finding(CHECK, ACCEPTED).await;
    hub.node().wait_for_log(&tug.rotate_key().await).await;
    tug.kill().await;
    let manifest = hub.read(SHIP_FILE);
    let revoked = hub.run("peer revoke ship.lit --yes").await;
    assert!(revoked.err.contains("rooms.standby.lit has confirmed"), "{}", revoked.err);

    hub.kill().await;
    old_tug.start().await;
    ship.wait_for_finding(CHECK, REVOKED).await;
    old_tug.wait_for_finding(CHECK, "it does not have the key that the hub has stated").await;

    hub.write(SHIP_FILE, &manifest);
    hub.lose_store().await;
    tokio::join!(ship.wait_for_finding("peer check hub", REVOKED), old_tug.wait_for_finding("peer check hub", USED));
    standby.wait_for_finding("peer check hub", ACCEPTED).await;
    tug.start().await;
    tokio::join!(tug.wait_for_finding(CHECK, ACCEPTED), tug.wait_for_finding("peer check hub", ACCEPTED));
}

#[tokio::test]
async fn ship_that_has_missed_every_rotation_reaches_the_standby_and_the_rebuilt_hub() {
    let mut fleet = connect(Fleet::new(TRIO).await).await;
    fleet.cut(HUB, 2);
    let [hub, standby, ship] = &mut fleet.sites;
    standby.node().wait_for_log(&hub.rotate_key().await).await;
    hub.ok("peer save-identity identity.yaml").await;
    declare_identity(hub);
    hub.node().wait_for_log(&standby.rotate_key().await).await;
    hub.kill().await;
    let key = ship.rotate_key().await;
    ship.wait_for_finding(CHECK, ACCEPTED).await;

    hub.lose_store().await;
    fleet.links[&(2, HUB)].heal();
    standby.node().wait_for_log(&key).await;
    tokio::join!(ship.wait_for_finding(CHECK, ACCEPTED), ship.wait_for_finding("peer check hub", ACCEPTED));
}

#[tokio::test]
async fn ship_follows_the_address_and_the_removal_of_the_standby_and_can_refuse_it() {
    let fleet = connect(Fleet::new(TRIO).await).await;
    let [hub, standby, ship] = &fleet.sites;
    hub.edit(STANDBY_FILE, &fleet.links[&(HUB, STANDBY)].addr().to_string(), &standby.ports.s2s.addr().to_string());
    hub.ok("reload").await;
    ship.wait_for(CHECK, &format!("port {}", standby.ports.s2s.number())).await;
    for (site, file, on, off) in [
        (ship, HUB_FILE, "acceptsStandby: true", "acceptsStandby: false"),
        (hub, STANDBY_FILE, "spec:\n", "spec:\n  suspended: true\n"),
    ] {
        site.edit(file, on, off);
        site.ok("reload").await;
        wait_until_unnamed(ship).await;
        site.edit(file, off, on);
        site.ok("reload").await;
        ship.wait_for("peers", NAMED).await;
    }
    hub.ok("peer revoke standby.lit --yes").await;
    wait_until_unnamed(ship).await;
}

#[tokio::test]
async fn mistakes_and_a_standby_that_is_not_ready_are_reported() {
    let fleet = connect(Fleet::new(TRIO).await).await;
    let [hub, standby, ship] = &fleet.sites;
    standby.assert_fails(&standby.invitation("tug.lit"), "this site is the standby of rooms.hq.lit").await;
    let second = format!("peer invite spare.lit --standby {}", standby.ports.s2s.addr());
    hub.assert_fails(&second, "a hub has only one").await;
    for (file, old, new, error) in [
        (SHIP_FILE, "spec:\n", "spec:\n  standsBy: true\n", "not this site's paired hub"),
        (SHIP_FILE, "spec:\n", "spec:\n  standby: {addresses: ['ship.lit:5269']}\n", "only one peer"),
        (STANDBY_FILE, "127.0.0.1:", "no-port-", "not a host and a port"),
    ] {
        hub.edit(file, old, new);
        hub.assert_fails("reload", error).await;
        hub.edit(file, new, old);
    }
    standby.remove(SHIP_FILE).await;
    ship.wait_for_finding(CHECK, "the standby has no pairing with this site").await;

    fleet.cut(HUB, STANDBY);
    let revoked = hub.run("peer revoke ship.lit --yes").await;
    assert!(revoked.code == 0 && revoked.err.contains("has not confirmed"), "{}", revoked.err);
    hub.wait_for_finding("status", "StandbyNotReady").await;
    standby.wait_for_finding("status", "no current FederationPeer for rooms.ship.lit\n").await;
    fleet.heal(HUB, STANDBY);
    for site in [hub, standby] {
        site.wait_until("status", |out| !out.contains("StandbyNotReady")).await;
    }
}

mod system {
    use std::time::{Duration, Instant};

    use warren_test_postgres::Server;
    use warren_testkit::peers::Mode;

    use super::*;

    /// The tug only reads, so nothing but its keepalives can reveal the outage.
    #[tokio::test]
    async fn ships_on_several_nodes_leave_a_silent_hub_within_45_seconds() {
        let mut fleet = Fleet::new(QUARTET).await;
        fleet.sites[3].store = tokio::task::spawn_blocking(|| Server::shared().database_url()).await.unwrap().unwrap();
        let mut fleet = connect(fleet).await;
        let [_, _, ship, tug] = &mut fleet.sites;
        tug.add_node(tug.binary).await;
        drop(ship.say("before").await);
        tug.expect_once("ops", &["before"]).await;
        tokio::time::sleep(Duration::from_secs(3)).await;

        let start = Instant::now();
        for site in 1..QUARTET.len() {
            fleet.links[&(site, HUB)].set(Mode::BlackHole);
        }
        drop(ship.say("during").await);
        while !tug.log("ops").await.iter().any(|entry| entry["body"] == "during") {
            assert!(start.elapsed() < Duration::from_secs(45), "{}", tug.run("status").await.out);
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        println!("the ships talk again after {:?}", start.elapsed());
    }
}
