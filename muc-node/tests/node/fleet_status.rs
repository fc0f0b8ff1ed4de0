//! Tests of what a hub shows about its sites, and a site about its hub.

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};
use warren_testkit::site::{Fleet, HUB, Site};

use crate::common::{get, retry};

const SHIP: usize = 1;
const VERSION: &str = env!("CARGO_PKG_VERSION");

async fn status(site: &Site) -> Value {
    serde_json::from_str(&site.run("status --output json").await.out).unwrap()
}

/// Waits until the hub shows its first peer in `state`, with a report that has or lacks `ReloadFailed`.
pub async fn wait_for_report(hub: &Site, state: &str, has_reload_failed: bool) -> Value {
    retry(async || {
        let site = status(hub).await["peers"][0]["site"].clone();
        ensure!(site["state"] == state && site["report"]["version"] == VERSION, "{site}");
        ensure!(site["report"]["problems"].to_string().contains("ReloadFailed") == has_reload_failed, "{site}");
        Ok(site)
    })
    .await
}

/// Gives the site the problem `ReloadFailed` until its next reload or start.
async fn fail_reload(site: &Site) {
    site.write("broken.yaml", "kind: [");
    site.assert_fails("reload", "broken.yaml").await;
    std::fs::remove_file(site.path("manifests/broken.yaml")).unwrap();
}

#[tokio::test]
async fn invited_offline_and_revoked_sites_have_their_own_states_and_remedies() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    for invitation in ["tug.lit", "yawl.lit --expires 1s"] {
        hub.ok(&format!("peer invite {invitation} --rooms ops --address {}", hub.ports.s2s.addr())).await;
    }
    wait_for_report(hub, "Connected", false).await;
    fleet.cut(HUB, SHIP);
    // The invited sites have been absent for longer by then.
    for (site, peer) in [(hub, "ship"), (ship, "hq")] {
        let text = site.wait_for_finding("status", &format!("PeerUnreachable: no stream to rooms.{peer}.lit")).await;
        assert!(text.contains(&format!("× rooms.{peer}.lit is Unreachable, last connected ")), "{text}");
        assert!(text.matches('×').count() == 1 && !text.contains("peer join"), "{text}");
    }
    let text = hub.run("status").await.out;
    assert!(text.contains("✓ rooms.tug.lit is Invited: its code expires on 2"), "{text}");
    assert_eq!(text.matches("rooms.tug.lit").count(), 1, "{text}");
    assert!(text.contains("! InvitationExpired (rooms.yawl.lit)"), "{text}");
    assert_eq!(text.matches("PeerUnreachable").count(), 1, "{text}");

    hub.edit("peer-ship.lit.yaml", "deletionPolicy: Retain", "revoked: true");
    hub.ok("reload").await;
    fleet.heal(HUB, SHIP);
    let text = ship.wait_for_finding("status", "× PeerRevoked (rooms.hq.lit)").await;
    assert!(text.contains("rooms.hq.lit is Revoked") && text.contains("peer join --replace"), "{text}");
    hub.wait_for("status", "rooms.ship.lit is Revoked").await;
    hub.ok("peer revoke ship.lit --yes").await;
    ship.wait_for_finding("status", "rooms.hq.lit is Refused").await;

    let ship = &mut fleet.sites[SHIP];
    assert_eq!(status(ship).await["nodes"][0]["copies"], 1);
    ship.stop().await;
    ship.wait_for("rooms", "ops@rooms.ship.lit\tcopy\n").await;
}

#[tokio::test]
async fn hub_shows_the_version_and_problems_of_a_ship_across_restarts() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    hub.back_up().await;
    fail_reload(ship).await;
    wait_for_report(hub, "Connected", true).await;
    let peers = hub.ok("peers").await;
    assert!(peers.contains(VERSION) && peers.contains("reports ReloadFailed"), "{peers}");
    let (_, metrics) = get(hub.ports.admin.addr(), "/metrics").await;
    for series in [
        r#"warren_peer_state{peer="rooms.ship.lit",state="connected"} 1"#,
        r#"warren_peer_problems{peer="rooms.ship.lit",reason="ReloadFailed",severity="warning"} 1"#,
        r#"warren_peer_last_contact_timestamp_seconds{peer="rooms.ship.lit"} "#,
        &format!(r#"warren_peer_info{{peer="rooms.ship.lit",version="{VERSION}"}} 1"#),
    ] {
        assert!(metrics.contains(series), "{series}\n{metrics}");
    }
    assert_eq!(status(ship).await["peers"][0]["site"]["report"], json!(null), "a hub does not report to its sites");

    hub.lose_store().await;
    wait_for_report(hub, "Connected", true).await;

    ship.kill().await;
    wait_for_report(hub, "Offline", true).await;
    hub.start().await;
    assert!(wait_for_report(hub, "Offline", true).await["lastContact"].is_string());
    ship.start().await;
    wait_for_report(hub, "Connected", false).await;
}

mod system {
    use tokio::time::sleep;
    use warren_test_postgres::Server;

    use super::*;

    #[tokio::test]
    async fn slow_link_carries_no_byte_while_nothing_changes_and_few_for_a_change() {
        let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
        fleet.start().await;
        fleet.pair(HUB, SHIP, "--rooms ops --profile slow").await;
        let [hub, ship] = &fleet.sites;
        // With these timers, a repetition would fall into the measured time.
        for (site, file) in [(hub, "peer-ship.lit.yaml"), (ship, "peer-hub.yaml")] {
            site.edit(file, "profile: Slow", "profile: Slow\n  timers: {retry: 1s, ackTimeout: 5s}");
            site.ok("reload").await;
        }
        wait_for_report(hub, "Connected", false).await;
        let bytes = || {
            let counters = fleet.links[&(SHIP, HUB)].counters();
            counters.passed_up + counters.passed_down
        };
        let idle = retry(async || {
            let before = bytes();
            sleep(Duration::from_secs(6)).await;
            ensure!(bytes() == before, "the idle link has carried {} bytes", bytes() - before);
            Ok(before)
        })
        .await;
        fail_reload(ship).await;
        wait_for_report(hub, "Connected", true).await;
        let cost = bytes() - idle;
        warren_testkit::figure!("a changed report costs {cost} bytes, after {idle} for the pairing and one room");
        assert!(cost <= 400, "{cost}");
    }

    /// The link ends at the hub's second node, and each site then loses its first one.
    #[tokio::test]
    async fn sites_with_two_nodes_report_and_collect_as_one() {
        let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
        let mut second_nodes = Vec::new();
        for site in &mut fleet.sites {
            site.store = tokio::task::spawn_blocking(|| Server::shared().database_url()).await.unwrap().unwrap();
            site.start().await;
            second_nodes.push(site.add_node(site.binary).await);
        }
        let [hub, ship] = &mut fleet.sites;
        let code = hub.ok(&format!("peer invite ship.lit --rooms ops --address {}", second_nodes[HUB])).await;
        ship.ok(&format!("peer join {code}")).await;
        wait_for_report(hub, "Connected", false).await;
        fail_reload(ship).await;
        wait_for_report(hub, "Connected", true).await;
        hub.start().await;
        wait_for_report(hub, "Connected", true).await;
        ship.start().await;
        wait_for_report(hub, "Connected", false).await;
    }
}
