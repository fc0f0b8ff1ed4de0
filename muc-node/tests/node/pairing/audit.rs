//! Sites find out that their archives differ, and repair that.

use anyhow::Result;
use warren_testkit::direct::relayed::send_urgent;
use warren_testkit::push::PushService;
use warren_testkit::site::{Fleet, HUB, Site};

use super::access::{marked, recover};
use super::site_loss::declare_identity;
use crate::common::{eventually, get};
use crate::web::urgent_push::{allow_push_origin, subscribe_alice};

const SHIP: usize = 1;
const TUG: usize = 2;
const DOMAINS: [&str; 3] = ["hq.lit", "ship.lit", "tug.lit"];

async fn rebuild(site: &mut Site) {
    site.ok("peer save-identity identity.yaml").await;
    declare_identity(site);
    site.lose_store().await;
}

pub(super) async fn expect_marked(site: &Site, body: &str) {
    let description = format!("{body} on {}", site.name());
    eventually(&description, async || marked(site, "ops").await.iter().any(|it| it == body)).await;
}

/// A hub and two ships, each of which has a message of each.
async fn fleet_in_use() -> Fleet<3> {
    let fleet = Fleet::paired(DOMAINS).await;
    for author in &fleet.sites {
        drop(author.say(&format!("#{}", author.name())).await);
        for site in &fleet.sites {
            expect_marked(site, author.name()).await;
        }
    }
    fleet
}

#[tokio::test]
async fn peer_check_notices_deleted_rows_and_the_messages_return() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    for (site, count) in [(&*hub, 130), (&*ship, 20)] {
        let mut client = site.enter(&site.room("ops")).await?;
        for number in 0..count {
            client.send_groupchat(&site.room("ops"), &format!("#{} {number}", site.name())).await?;
        }
        for receiver in [&*hub, &*ship] {
            expect_marked(receiver, &format!("{} {}", site.name(), count - 1)).await;
        }
    }
    ship.wait_for("peer check hub", "✓ archives: this site has the same messages as the peer in 1 room\n").await;
    ship.wait_for_finding("status", "archives found equal").await;

    ship.stop().await;
    let store = rusqlite::Connection::open(ship.path("rooms.db"))?;
    for (ingress, count) in [("IS NOT NULL", 95), ("IS NULL", 5)] {
        let rows = format!(
            "SELECT room, seq FROM log WHERE ingress {ingress} AND instr(payload, CAST('<body>#' AS BLOB)) > 0"
        );
        let delete = format!("DELETE FROM log WHERE (room, seq) IN ({rows} ORDER BY random() LIMIT {count})");
        assert_eq!(store.execute(&delete, [])?, count);
    }
    drop(store);
    ship.start().await;

    let report = ship.wait_for_finding("peer check hub", "archives:").await;
    assert!(report.contains("× archives: this site still lacks 5 messages"), "{report}");
    assert_eq!(marked(ship, "ops").await.len(), 145);
    ship.wait_for_finding("status", "RecoveryNeeded").await;
    hub.wait_for_finding("peer check ship.lit", "× archives: the peer lacks messages in 1 room").await;

    let metric = async |name: &str| {
        let metrics = get(ship.ports.admin.addr(), "/metrics").await.1;
        let prefix = format!("warren_peer_{name}{{peer=\"rooms.hq.lit\"}} ");
        metrics.lines().find_map(|line| line.strip_prefix(&prefix)?.parse::<u64>().ok())
    };
    for (name, value) in [("missing_messages", 5), ("repaired_messages_total", 95)] {
        eventually(name, async || metric(name).await == Some(value)).await;
    }

    ship.ok("recover --wait").await;
    assert_eq!(marked(ship, "ops").await, marked(hub, "ops").await);
    hub.wait_for("peer check ship.lit", "✓ archives").await;
    ship.wait_until("status", |status| status.contains("archives found equal") && !status.contains("RecoveryNeeded"))
        .await;
    Ok(())
}

#[tokio::test]
async fn ship_that_recovers_before_its_lost_hub_gets_its_own_messages_and_the_others_once_they_are_released() {
    let mut fleet = fleet_in_use().await;
    let [hub, ship, tug] = &mut fleet.sites;
    // More than the join history, which any site gets.
    let mut client = tug.enter(&tug.room("ops")).await.unwrap();
    for number in 0..60 {
        client.send_groupchat(&tug.room("ops"), &format!("#{number}")).await.unwrap();
    }
    expect_marked(hub, "59").await;
    drop(hub.say("#last").await);
    expect_marked(tug, "last").await;
    ship.stop().await;
    rebuild(hub).await;
    ship.start().await;
    rebuild(ship).await;
    recover(ship, "").await;
    recover(hub, "--trust tug.lit").await;
    expect_marked(ship, ship.name()).await;

    let status = hub.wait_for_finding("status", "HistoryWithheld").await;
    assert!(status.contains("recover --release") && status.matches("HistoryWithheld").count() == 1, "{status}");
    assert!(!marked(ship, "ops").await.contains(&hub.name().to_owned()));
    hub.wait_for_finding("peer check ship.lit", "archives: the peer may lack messages: ops@").await;
    hub.ok("recover --wait --release ship.lit").await;
    eventually("equal archives", async || marked(ship, "ops").await == marked(tug, "ops").await).await;
    hub.wait_until("status", |status| !status.contains("HistoryWithheld")).await;
}

#[tokio::test]
async fn message_of_a_ship_that_returns_after_the_hub_s_recovery_reaches_every_site() {
    let mut fleet = fleet_in_use().await;
    fleet.cut(HUB, SHIP);
    drop(fleet.sites[TUG].say("#only the tug has this").await);
    expect_marked(&fleet.sites[HUB], "only the tug has this").await;
    fleet.sites[TUG].wait_for(&format!("delivery {}", fleet.sites[TUG].room("ops")), "stored").await;
    fleet.cut(HUB, TUG);
    rebuild(&mut fleet.sites[HUB]).await;
    fleet.heal(HUB, SHIP);
    let [hub, ship, tug] = &fleet.sites;
    hub.ok("recover --trust ship.lit").await;
    expect_marked(hub, hub.name()).await;
    hub.ok("recover --end").await;

    fleet.heal(HUB, TUG);
    // The audit would follow by itself within five minutes.
    tug.wait_for("peer check hub", "✓ rooms").await;
    expect_marked(hub, "only the tug has this").await;
    // A hub without a standby withholds what its audit has fetched.
    hub.ok("recover --release ship.lit").await;
    expect_marked(ship, "only the tug has this").await;
}

#[tokio::test]
async fn released_ship_that_was_offline_shows_and_pages_a_message_that_the_lost_hub_had_acknowledged() -> Result<()> {
    let mut fleet = fleet_in_use().await;
    let service = PushService::start().await;
    allow_push_origin(&fleet.sites[TUG], &service.origin());
    fleet.sites[TUG].ok("reload").await;
    subscribe_alice(&fleet.sites[TUG], &service.subscription("alice").to_string()).await;
    let mut user = fleet.sites[TUG].enter(&fleet.sites[TUG].room("ops")).await?;
    fleet.cut(HUB, TUG);
    let room = fleet.sites[SHIP].room("ops");
    let mut sender = fleet.sites[SHIP].enter(&room).await?;
    send_urgent(&mut sender, &room, "#mayday").await?;
    expect_marked(&fleet.sites[HUB], "mayday").await;
    fleet.sites[SHIP].wait_for(&format!("delivery {}", fleet.sites[SHIP].room("ops")), "stored").await;
    // A ship that joins before the recovery sends its own messages as new ones, which the hub does not withhold.
    fleet.cut(HUB, SHIP);
    rebuild(&mut fleet.sites[HUB]).await;
    fleet.sites[HUB].ok("recover --trust ship.lit").await;
    fleet.heal(HUB, SHIP);
    expect_marked(&fleet.sites[HUB], "mayday").await;
    fleet.heal(HUB, TUG);
    fleet.sites[HUB].wait_for_finding("status", "HistoryWithheld").await;
    fleet.sites[HUB].ok("recover --trust ship.lit --release tug.lit").await;
    user.expect_body("#mayday").await?;
    let page = service.next().await.payload;
    assert!(page["text"] == "#mayday" && page["urgent"] == true, "{page}");
    Ok(())
}
