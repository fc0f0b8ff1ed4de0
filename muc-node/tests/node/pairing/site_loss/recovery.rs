//! Follows the page's procedures that recover rooms, messages and files from the peers.

mod system;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use warren_testkit::direct::{files, read_archive};
use warren_testkit::site::{Fleet, HUB, SERVICE_FILE, Site};

use super::{DOMAINS, RECOVER, RESTORE, SAVE, SHIP, block, commands, follow, pair_again, talk};
use crate::common::TIMEOUT;

const FILE_BYTES: usize = 6000;

/// The id and the body of each archived message. The tests mark theirs with the word `from`.
async fn archive(site: &Site, room: &str) -> Result<Vec<(String, String)>> {
    let mut messages = read_archive(&mut site.login("alice").await?, &site.room(room), None, &mut Vec::new()).await?;
    messages.retain(|(_, body)| body.split(' ').nth(1) == Some("from"));
    Ok(messages)
}

/// Waits for the end of the recovery, and returns its part of the status.
async fn result(site: &Site, state: &str) -> Result<Value> {
    let status = site.wait_for_finding("status -o json", "\"ended\"").await;
    let recovery = serde_json::from_str::<Value>(&status)?["recovery"].take();
    ensure!(recovery["state"] == state, "{recovery}");
    Ok(recovery)
}

fn declare_recovery(site: &Site) {
    site.edit(SERVICE_FILE, "spec:\n", block("recovery: {").strip_prefix("kind: MucService\n").unwrap());
}

/// Posts a file in `ops`, and returns its link on `from` and on `to` once both have it.
async fn share_file(from: &Site, to: &Site) -> Result<[String; 2]> {
    let mut reader = to.enter(&to.room("ops")).await?;
    let mut author = from.enter(&from.room("ops")).await?;
    let url = author.upload("chart.bin", &files::noise(FILE_BYTES, 1)).await?;
    author.post_file(&from.room("ops"), &url).await?;
    let message = reader.expect("the file", |stanza| stanza.has_child("x", warren_xmpp::ns::OOB)).await?;
    let link = message.get_child("body", warren_xmpp::ns::CLIENT).context("no body")?.text();
    files::download(&link, TIMEOUT).await?;
    Ok([url, link])
}

/// The key of the signatures is lost with the store, so this logs in.
async fn check_file(site: &Site, url: &str) -> Result<()> {
    let response = site.web_login("alice").await?.request("GET", url).await?;
    ensure!(response.body == files::noise(FILE_BYTES, 1), "{url}: {}", response.status);
    Ok(())
}

#[tokio::test]
async fn rebuilt_hub_gets_its_own_users_messages_only_from_a_trusted_ship() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    talk(&fleet.sites, "before").await;
    let [hub, ship] = &mut fleet.sites;
    let [url, _] = share_file(hub, ship).await?;
    let before = archive(hub, "ops").await?;
    assert_eq!(before.len(), 2);
    follow(hub, SAVE).await;
    hub.lose_store().await;
    follow(hub, RESTORE).await;
    hub.wait_for_finding("status", "RecoveryNeeded").await;

    follow(hub, RECOVER).await;
    hub.wait_for_finding("status", "recover --trust SITE").await;
    assert_eq!(archive(hub, "ops").await?, before[1..]);
    hub.wait_for_finding("peer check ship.example", "archives: the recovery is incomplete").await;

    hub.ok(&commands("recover --trust")[0]).await;
    let status = hub.wait_for_finding("status", "completed").await;
    for line in block("Recovery\n").lines() {
        assert!(status.contains(line.rsplit(" ago").next().unwrap()), "{line}: {status}");
    }
    assert_eq!(archive(hub, "ops").await?, before);
    assert_eq!(archive(ship, "ops").await?, before);
    check_file(hub, &url).await?;
    hub.node().wait_for_log("recovery source").await;
    ship.wait_until("status", |status| !status.contains("MessagesMissing")).await;
    assert!(!status.contains("! Recovery"), "{status}");
    talk(&fleet.sites, "after").await;
    Ok(())
}

#[tokio::test]
async fn rebuilt_hub_without_its_peers_says_so_and_recovers_once_they_are_applied() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    talk(&fleet.sites, "before").await;
    let hub = &mut fleet.sites[HUB];
    follow(hub, SAVE).await;
    hub.destroy().await;
    let file = format!("peer-{}.yaml", DOMAINS[SHIP]);
    let peer = hub.read(&file);
    std::fs::remove_file(hub.path("manifests").join(&file))?;
    hub.start().await;
    follow(hub, RESTORE).await;
    declare_recovery(hub);
    hub.ok("reload").await;
    hub.wait_for_finding("status", "has no peer to recover from").await;

    hub.write(&file, &peer);
    hub.ok("reload").await;
    result(hub, "Complete").await?;
    assert_eq!(archive(hub, "ops").await?.len(), 2);
    Ok(())
}

#[tokio::test]
async fn script_can_wait_for_the_result_of_a_recovery() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    fleet.sites[HUB].back_up().await;
    talk(&fleet.sites, "before").await;
    let hub = &mut fleet.sites[HUB];
    hub.lose_store().await;
    hub.assert_fails("recover --wait", "the recovery is incomplete").await;
    assert!(hub.ok("recover --wait --trust ship.example").await.contains("1 of 1 site finished"));
    assert_eq!(archive(hub, "ops").await?.len(), 2);
    Ok(())
}

#[tokio::test]
async fn restored_hub_recovers_by_its_manifest_once() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    talk(&fleet.sites, "early").await;
    fleet.sites[HUB].back_up().await;
    talk(&fleet.sites, "late").await;
    let hub = &mut fleet.sites[HUB];
    let before = archive(hub, "ops").await?;
    hub.lose_store().await;
    hub.wait_for_finding("status", "RecoveryNeeded").await;
    hub.invite("unused.example").await;
    declare_recovery(hub);
    hub.ok("reload").await;
    let recovery = result(hub, "Complete").await?;
    assert_eq!(archive(hub, "ops").await?, before);
    hub.start().await;
    assert_eq!(result(hub, "Complete").await?, recovery);
    talk(&fleet.sites, "after").await;
    Ok(())
}

#[tokio::test]
async fn hub_recovers_from_its_standby_while_a_ship_stays_at_sea() -> Result<()> {
    let mut fleet = Fleet::new([DOMAINS[HUB], DOMAINS[SHIP], "standby.example"]).await;
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    fleet.add_standby(2).await;
    let [hub, ship, standby] = &mut fleet.sites;
    ship.wait_until_shared().await;
    hub.ok("ban mallory@ship.example --all-rooms").await;
    hub.ok("ban eve@ship.example --room ops").await;
    for site in [&*hub, &*ship] {
        let body = format!("before from {}", site.name());
        drop(site.say(&body).await);
        standby.expect_once("ops", &[&body]).await;
    }
    standby.wait_for("bans --room ops", "eve@ship.example").await;
    let before = archive(hub, "ops").await?;
    ship.stop().await;
    follow(hub, SAVE).await;
    hub.lose_store().await;
    follow(hub, RESTORE).await;
    follow(hub, RECOVER).await;
    hub.kill().await;
    hub.start().await;

    let status = hub.wait_for_finding("status", "1 of 2 sites finished").await;
    assert!(status.contains("rooms.ship.example: has not responded") && status.contains("RecoveryRunning"), "{status}");
    assert_eq!(archive(hub, "ops").await?, before);
    assert!(hub.ok("bans --room ops").await.contains("eve@ship.example"));
    hub.wait_for("bans", "mallory@ship.example").await;
    follow(hub, "recover --end").await;
    result(hub, "Incomplete").await?;
    let status = hub.run("status").await.out;
    assert!(!status.contains("RecoveryRunning") && !status.contains("RecoveryIncomplete"), "{status}");
    Ok(())
}

#[tokio::test]
async fn copy_moves_to_a_hub_with_another_name() -> Result<()> {
    let mut fleet =
        Fleet::of([Site::hub(DOMAINS[HUB]).await, Site::new(DOMAINS[SHIP]).await, Site::hub("new.example").await]);
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    let [old, ship, _] = &mut fleet.sites;
    ship.wait_until_shared().await;
    drop(old.say("before from hq").await);
    ship.expect_once("ops", &["before from hq"]).await;
    old.kill().await;
    drop(ship.say("meanwhile from ship").await);

    pair_again(&fleet, 2).await;
    let [_, ship, new] = &fleet.sites;
    let recover = &commands("--former-hub")[0];
    ship.ok(recover).await;
    new.ok(&format!("{recover} --trust ship.example")).await;
    result(new, "Complete").await?;
    result(ship, "Complete").await?;
    drop(new.say("after from new").await);
    ship.expect_once("ops", &["before from hq", "meanwhile from ship", "after from new"]).await;
    assert_eq!(archive(new, "ops").await?, archive(ship, "ops").await?);
    Ok(())
}

#[tokio::test]
async fn ship_becomes_the_hub() -> Result<()> {
    let mut fleet = Fleet::paired([DOMAINS[HUB], DOMAINS[SHIP], "flagship.example"]).await;
    let [old, ship, new] = &mut fleet.sites;
    drop(old.say("before from hq").await);
    for site in [&*ship, &*new] {
        site.expect_once("ops", &["before from hq"]).await;
    }
    old.kill().await;
    drop(ship.say("meanwhile from ship").await);

    let recover = &commands("--former-hub")[0];
    new.ok("peer revoke hub --yes").await;
    new.write("ops.yaml", &old.read("ops.yaml"));
    new.ok("reload").await;
    new.assert_fails("recover --former-hub hg.example", "have lost the hub rooms.hq.example").await;
    new.ok(recover).await;
    pair_again(&fleet, 2).await;
    let [_, ship, new] = &fleet.sites;
    ship.ok(recover).await;
    new.ok(recover).await;
    new.expect_once("ops", &["before from hq", "meanwhile from ship"]).await;
    result(new, "Complete").await?;
    drop(new.say("after from flagship").await);
    ship.expect_once("ops", &["before from hq", "meanwhile from ship", "after from flagship"]).await;
    Ok(())
}

#[tokio::test]
async fn invalid_requests_name_their_remedy() {
    let mut hub = Site::hub(DOMAINS[HUB]).await;
    hub.start().await;
    hub.assert_fails("recover", "apply its FederationPeers first").await;
    hub.invite("ship.example").await;
    hub.assert_fails("recover --trust stranger.example", "`peers` lists the sites").await;
    hub.assert_fails("recover --former-hub rooms.hq.example", "omit the flag").await;
    hub.assert_fails("recover --former-hub a@b/c", "is not a domain").await;
    hub.assert_fails("recover --end", "has had no recovery").await;
    declare_recovery(&hub);
    hub.edit(SERVICE_FILE, "id: first", "id: two words");
    hub.assert_fails("reload", "spec.recovery.id").await;
}
