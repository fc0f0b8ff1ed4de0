//! Federation with a site that runs the previous release, whose protocol number is lower.

use warren_testkit::node::binary;
use warren_testkit::poll::eventually;
use warren_testkit::site::{Fleet, HUB, Site};

const SHIP: usize = 1;
const DOMAINS: [&str; 2] = ["hq.lit", "ship.lit"];

/// Prepares two sites of the previous release. They are paired, or else declare each other and use standard S2S.
async fn previous_fleet(is_paired: bool) -> Fleet<2> {
    let previous = std::env::var("WARREN_PREVIOUS_BINARY").expect("set WARREN_PREVIOUS_BINARY").leak();
    let mut fleet = if is_paired { Fleet::new(DOMAINS).await } else { Fleet::with_certificates(DOMAINS).await };
    for site in &mut fleet.sites {
        site.use_release(previous).await;
    }
    if is_paired {
        fleet.start().await;
        fleet.pair(HUB, SHIP, "--rooms ops").await;
        fleet.sites[SHIP].wait_until_shared().await;
    } else {
        fleet.declare_peer(HUB, SHIP, "vouch: {domains: [ship.lit]}");
        fleet.declare_peer(SHIP, HUB, "vouch: {domains: [hq.lit]}");
        let uplink = "federation: {jidExposure: Real, uplink: {candidates: [{peer: hq.lit}]}}";
        fleet.sites[SHIP].declare_room("ops", uplink);
        fleet.start().await;
    }
    fleet
}

async fn upgrade(site: &mut Site) {
    site.stop().await;
    site.binary = binary().unwrap();
    site.start().await;
}

fn has_stored_number(site: &Site) -> bool {
    let store = rusqlite::Connection::open(site.path("rooms.db")).unwrap();
    store.query_row("SELECT count(*) > 0 FROM peer_protocol", [], |row| row.get(0)).unwrap()
}

async fn bodies(site: &Site) -> Vec<String> {
    let log = site.log("ops").await;
    let bodies = log.iter().filter_map(|entry| entry["body"].as_str());
    bodies.filter(|body| body.starts_with('#')).map(str::to_owned).collect()
}

async fn upgrade_in_turn(is_paired: bool, [first, second]: [usize; 2]) {
    let mut fleet = previous_fleet(is_paired).await;
    let before = [fleet.sites[HUB].say("#hub").await, fleet.sites[SHIP].say("#ship").await];
    fleet.sites[HUB].expect_once("ops", &["#ship"]).await;
    fleet.sites[SHIP].expect_once("ops", &["#hub"]).await;
    drop(before);

    let older = format!("rooms.{}", DOMAINS[second]);
    let check = format!("check manifests --store {}", fleet.sites[first].store);
    fleet.sites[first].binary = binary().unwrap();
    let report = fleet.sites[first].ok(&check).await;
    assert!(report.contains(&format!("cannot federate with {older} until")), "{report}");

    upgrade(&mut fleet.sites[first]).await;
    let _old_user = fleet.sites[second].say("#old").await;
    let advice = format!("upgrade {older}: {older} uses federation protocol 0");
    fleet.sites[first].wait_for_finding("status", &advice).await;
    fleet.sites[first].say("#new 1").await;
    // The newer site must remember the cause while the other is unreachable.
    eventually("the number is stored", async || has_stored_number(&fleet.sites[first])).await;
    fleet.cut(HUB, SHIP);
    fleet.sites[first].start().await;
    fleet.sites[first].say("#new 2").await;
    let status = fleet.sites[first].wait_for_finding("status", &advice).await;
    assert!(!status.contains("PeerUnreachable") && !status.contains("CopyDetached"), "{status}");
    fleet.heal(HUB, SHIP);
    // An empty declared room of the previous release has left its hub, which therefore misses nothing.
    if is_paired || second == SHIP {
        fleet.sites[second].wait_for_finding("status", "PeerUnreachable").await;
    }
    assert!(!bodies(&fleet.sites[first]).await.contains(&"#old".to_owned()));
    assert!(!bodies(&fleet.sites[second]).await.iter().any(|body| body.starts_with("#new")));
    assert!(!fleet.sites[second].run("status").await.out.contains("CopyDetached"));

    upgrade(&mut fleet.sites[second]).await;
    for site in &fleet.sites {
        site.expect_once("ops", &["#old"]).await;
        site.expect_once("ops", &["#new 1", "#new 2"]).await;
        assert_eq!(bodies(site).await.len(), 5, "{}", site.domain);
        site.wait_until("status", |status| !status.contains("UpgradeNeeded")).await;
        let check = format!("check manifests --store {}", site.store);
        site.wait_until(&check, |report| !report.contains("cannot federate")).await;
    }
}

#[tokio::test]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn paired_ship_of_the_previous_release_waits_for_its_upgrade() {
    upgrade_in_turn(true, [HUB, SHIP]).await;
}

#[tokio::test]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn paired_hub_of_the_previous_release_waits_for_its_upgrade() {
    upgrade_in_turn(true, [SHIP, HUB]).await;
}

#[tokio::test]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn declared_ship_of_the_previous_release_waits_for_its_upgrade() {
    upgrade_in_turn(false, [HUB, SHIP]).await;
}

#[tokio::test]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn declared_hub_of_the_previous_release_waits_for_its_upgrade() {
    upgrade_in_turn(false, [SHIP, HUB]).await;
}
