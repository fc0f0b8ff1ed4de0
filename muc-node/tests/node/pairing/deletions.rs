//! The audit neither fetches nor misses what a site has deleted on purpose.

use std::time::Duration;

use anyhow::Result;
use warren_testkit::direct::relayed::send_urgent;
use warren_testkit::push::PushService;
use warren_testkit::site::{Fleet, HUB, SERVICE_FILE, SHAREABLE, Site};

use super::access::{marked, recover};
use super::audit::expect_marked;
use crate::common::{eventually, get};
use crate::web::urgent_push::{allow_push_origin, subscribe_alice};

const SHIP: usize = 1;
const TUG: usize = 2;

/// Writes the messages `#PREFIX00`, `#PREFIX01` and so on.
async fn write(site: &Site, prefix: &str, count: usize) -> Result<()> {
    let mut client = site.enter(&site.room("ops")).await?;
    for number in 0..count {
        client.send_groupchat(&site.room("ops"), &format!("#{prefix}{number:02}")).await?;
    }
    client.expect_body(&format!("#{prefix}{:02}", count - 1)).await?;
    Ok(())
}

async fn expect_trimmed(site: &Site, count: usize) {
    eventually("a pass of the trimmer", async || marked(site, "ops").await.len() <= count).await;
}

/// Runs `peer check` until it has a result, which must be that nothing is missing.
async fn expect_clean_check(site: &Site, peer: &str) {
    let report = site.wait_for_finding(&format!("peer check {peer}"), "archives: th").await;
    assert!(report.contains("✓ archives") && !report.contains("after fetching"), "{report}");
    let status = site.run("status").await.out;
    assert!(!status.contains("RecoveryNeeded") && !status.contains("MessagesMissing"), "{status}");
}

#[tokio::test]
async fn destroyed_archive_returns_from_no_copy() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit", "tug.lit", "ferry.lit"]).await;
    fleet.sites[HUB].declare_room("ops", &format!("deletionPolicy: Destroy, {SHAREABLE}"));
    fleet.start().await;
    for ship in [SHIP, TUG] {
        fleet.pair(HUB, ship, "--rooms ops").await;
        fleet.sites[ship].wait_until_shared().await;
    }
    for site in &fleet.sites[..=TUG] {
        write(site, site.name(), 1).await?;
        for receiver in &fleet.sites[..=TUG] {
            expect_marked(receiver, &format!("{}00", site.name())).await;
        }
    }
    fleet.sites[HUB].wait_for("peer check ship.lit", "✓ archives").await;
    // The tug misses the withdrawal.
    fleet.sites[TUG].stop().await;
    let hub = &fleet.sites[HUB];
    let manifest = hub.remove("ops.yaml").await;
    fleet.sites[SHIP].wait_until("rooms", |rooms| !rooms.contains("ops@")).await;
    hub.write("ops.yaml", &manifest);
    hub.ok("reload").await;
    fleet.sites[HUB].start().await;
    fleet.sites[TUG].start().await;
    fleet.pair(HUB, 3, "--rooms ops").await;

    let [hub, ship, tug, ferry] = &fleet.sites;
    ferry.wait_until_shared().await;
    write(hub, "new", 1).await?;
    for site in [ship, tug, ferry] {
        site.expect_once("ops", &["#new00"]).await;
        expect_clean_check(site, "hub").await;
        expect_clean_check(hub, site.domain).await;
    }
    recover(hub, "--trust ship.lit --trust tug.lit").await;
    for site in &fleet.sites {
        assert_eq!(marked(site, "ops").await, ["new00"]);
    }
    Ok(())
}

#[tokio::test]
async fn messages_that_a_backlog_has_displaced_neither_return_nor_page_again() -> Result<()> {
    let fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let service = PushService::start().await;
    let hub = &fleet.sites[HUB];
    allow_push_origin(hub, &service.origin());
    let member = "affiliations: {entries: [{jid: alice@hq.lit, affiliation: Member}]}";
    hub.declare_room("ops", &format!("archive: {{maxMessages: 10}}, {member}, {SHAREABLE}"));
    hub.ok("reload").await;
    subscribe_alice(hub, &service.subscription("alice").to_string()).await;
    fleet.cut(HUB, SHIP);
    let [hub, ship, tug] = &fleet.sites;
    write(ship, "backlog", 12).await?;
    write(tug, "displaced", 2).await?;
    send_urgent(&mut tug.enter(&tug.room("ops")).await?, &tug.room("ops"), "#mayday").await?;
    assert_eq!(service.next().await.payload["text"], "#mayday");
    // Retention spares an urgent message until it is acknowledged.
    let mut alice = hub.enter(&hub.room("ops")).await?;
    let open = alice.open_alerts(&hub.room("ops")).await?;
    alice.mark_alert(&hub.room("ops"), "acknowledged", &open[0].scope).await?;
    hub.wait_until("alerts ops", str::is_empty).await;
    alice.close().await?;
    ship.wait_for_finding("status", "PeerUnreachable").await;
    fleet.heal(HUB, SHIP);
    expect_marked(hub, "backlog11").await;
    expect_trimmed(hub, 10).await;

    let kept = marked(hub, "ops").await;
    expect_clean_check(hub, "tug.lit").await;
    recover(hub, "").await;
    assert_eq!(marked(hub, "ops").await, kept);
    while let Some(push) = service.next_within(Duration::from_secs(2)).await {
        assert!(push.payload["attempt"] != 1 && push.payload["urgent"] != true, "{}", push.payload);
    }
    let metrics = get(hub.ports.admin.addr(), "/metrics").await.1;
    assert!(
        metrics.contains("warren_peer_refused_messages_total{peer=\"rooms.tug.lit\",reason=\"expired\"}"),
        "{metrics}"
    );
    hub.node().wait_for_log("refused a message, because it is older").await;
    Ok(())
}

#[tokio::test]
async fn sites_with_the_same_retention_miss_nothing_after_an_outage() -> Result<()> {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    for site in [hub, ship] {
        site.add_to_service("  archive: {maxMessages: 20}");
        site.ok("reload").await;
    }
    fleet.cut(HUB, SHIP);
    write(hub, "ashore", 25).await?;
    write(ship, "aboard", 6).await?;
    write(hub, "later", 5).await?;
    fleet.heal(HUB, SHIP);
    expect_marked(ship, "later04").await;
    expect_marked(hub, "aboard05").await;
    tokio::join!(expect_trimmed(hub, 20), expect_trimmed(ship, 20));
    expect_clean_check(ship, "hub").await;
    expect_clean_check(hub, "ship.lit").await;
    assert!(ship.ok("peer check hub").await.contains("the ids of the messages since 20"));
    Ok(())
}

#[tokio::test]
async fn deleted_messages_stay_deleted_when_the_limit_is_raised() -> Result<()> {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    hub.add_to_service("  archive: {maxMessages: 5}");
    hub.ok("reload").await;
    write(ship, "aboard", 12).await?;
    expect_marked(hub, "aboard11").await;
    expect_trimmed(hub, 5).await;
    let kept = marked(hub, "ops").await;
    hub.edit(SERVICE_FILE, "maxMessages: 5", "maxMessages: 1000");
    hub.ok("reload").await;
    expect_clean_check(hub, "ship.lit").await;
    recover(hub, "--trust ship.lit").await;
    assert_eq!(marked(hub, "ops").await, kept);
    Ok(())
}
