//! What a site and its users must not get, by any route.

use anyhow::{Result, ensure};
use warren_testkit::direct::read_archive;
use warren_testkit::site::{Fleet, HUB, SHAREABLE, Site};

use super::all_sites::add_to_all_lists;
use super::site_loss::declare_identity;
use crate::common::retry;

const SHIP: usize = 1;

pub(super) async fn recover(site: &Site, flags: &str) {
    site.ok(&format!("recover {flags}")).await;
    site.wait_for_finding("status -o json", "\"ended\"").await;
}

/// The bodies in the room's log that start with `#`.
pub async fn marked(site: &Site, room: &str) -> Vec<String> {
    let log = site.log(room).await;
    let bodies = log.iter().filter_map(|entry| entry["body"].as_str()?.strip_prefix('#'));
    let mut bodies: Vec<_> = bodies.map(str::to_owned).collect();
    bodies.sort();
    bodies
}

#[tokio::test]
async fn service_wide_ban_on_the_hub_closes_the_copy_to_an_absent_member_until_it_is_lifted() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    let members = "config: {membersOnly: true}, affiliations: {entries: [{jid: alice@ship.lit, affiliation: Member}, \
                   {jid: alice@hq.lit, affiliation: Owner}]}";
    fleet.sites[HUB].declare_room("ops", &format!("{members}, {SHAREABLE}"));
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    let [hub, ship] = &fleet.sites;
    ship.wait_until_shared().await;
    let read = async || read_archive(&mut ship.login("alice").await?, &ship.room("ops"), None, &mut Vec::new()).await;

    for banned in ["alice@ship.lit", "ship.lit"] {
        let body = format!("without {banned}");
        hub.ok(&format!("ban {banned} --all-rooms")).await;
        drop(hub.say(&body).await);
        if banned.contains('@') {
            ship.expect_once("ops", &[&body]).await;
        } else {
            ship.wait_for("bans --room ops", "alice@ship.lit").await;
        }
        let archive = read().await;
        assert!(archive.is_err(), "{archive:?}");

        hub.ok(&format!("unban {banned} --all-rooms")).await;
        retry(async || {
            ensure!(read().await?.iter().any(|(_, text)| text == "without alice@ship.lit"));
            Ok(())
        })
        .await;
    }
    Ok(())
}

#[tokio::test]
async fn messages_from_before_a_room_was_shared_stay_on_their_site_in_a_recovery() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    let room = ship.room("mess");
    let mut owner = ship.enter(&room).await?;
    owner.send_groupchat(&room, "#private").await?;
    add_to_all_lists(&mut owner, &room).await?;
    owner.send_groupchat(&room, "#shared").await?;
    hub.wait_for("rooms", "mess@").await;
    hub.expect_once("mess", &["#shared"]).await;
    recover(hub, "").await;
    assert_eq!(marked(hub, "mess").await, ["shared"]);

    hub.ok("peer save-identity identity.yaml").await;
    declare_identity(hub);
    ship.start().await;
    hub.lose_store().await;
    recover(hub, "--trust ship.lit").await;
    assert_eq!(marked(hub, "mess").await, ["shared"]);
    assert_eq!(marked(ship, "mess").await, ["private", "shared"]);
    Ok(())
}

#[tokio::test]
async fn ship_gets_nothing_from_the_time_in_which_it_had_no_member() -> Result<()> {
    for archive in ["archive: {enabled: true}", "archive: {enabled: false}"] {
        let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
        let declare = |hub: &Site, member: &str| {
            let entries = format!("{{jid: alice@hq.lit, affiliation: Owner}}, {{jid: {member}, affiliation: Member}}");
            let config = "config: {membersOnly: true, history: {maxMessages: 2}}";
            hub.declare_room(
                "ops",
                &format!("{config}, affiliations: {{entries: [{entries}]}}, {archive}, {SHAREABLE}"),
            );
        };
        declare(&fleet.sites[HUB], "alice@ship.lit");
        fleet.start().await;
        fleet.pair(HUB, SHIP, "--rooms ops").await;
        let [hub, ship] = &fleet.sites;
        ship.wait_until_shared().await;
        drop(hub.say("#0").await);
        ship.expect_once("ops", &["#0"]).await;

        declare(hub, "bob@hq.lit");
        hub.ok("reload").await;
        ship.wait_for(&format!("log {}", ship.room("ops")), "no longer shares").await;
        for n in 1..=6 {
            drop(hub.say(&format!("#{n}")).await);
        }
        declare(hub, "bob@ship.lit");
        hub.ok("reload").await;
        drop(hub.say("#7").await);
        ship.expect_once("ops", &["#7"]).await;
        ship.wait_for("peer check hub", "✓ archives").await;
        recover(ship, "").await;
        assert_eq!(marked(ship, "ops").await, ["0", "7"], "{archive}");
        assert!(!ship.run("status").await.out.contains("MessagesMissing"));
    }
    Ok(())
}

async fn withdraw_and_rebuild_hub(has_standby: bool) {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit", "tug.lit", "standby.lit"]).await;
    fleet.sites[HUB].declare_room("ops", &format!("config: {{history: {{maxMessages: 2}}}}, {SHAREABLE}"));
    fleet.start().await;
    for ship in [SHIP, 2] {
        fleet.pair(HUB, ship, "--rooms ops").await;
        fleet.sites[ship].wait_until_shared().await;
    }
    if has_standby {
        fleet.add_standby(3).await;
    }
    let [hub, ship, tug, standby] = &mut fleet.sites;
    let witness = if has_standby { &*standby } else { &*tug };
    drop(ship.say("#0").await);
    hub.expect_once("ops", &["#0"]).await;

    hub.edit("peer-ship.lit.yaml", "- ops", "- board");
    hub.ok("reload").await;
    ship.wait_for("peer check hub", "1 joined (board)").await;
    for n in 1..=8 {
        drop(hub.say(&format!("#{n}")).await);
    }
    witness.expect_once("ops", &["#8"]).await;
    hub.edit("peer-ship.lit.yaml", "- board", "- ops");
    hub.ok("reload").await;
    ship.wait_until_shared().await;
    drop(hub.say("#9").await);
    for site in [&*ship, witness] {
        site.expect_once("ops", &["#9"]).await;
    }

    hub.ok("peer save-identity identity.yaml").await;
    declare_identity(hub);
    hub.lose_store().await;
    recover(hub, if has_standby { "" } else { "--trust tug.lit" }).await;
    assert_eq!(marked(hub, "ops").await.len(), 10);
    recover(ship, "").await;
    assert_eq!(marked(ship, "ops").await, ["0", "9"]);
}

#[tokio::test]
async fn hub_that_recovers_from_its_standby_still_withholds_the_period_of_a_withdrawal() {
    withdraw_and_rebuild_hub(true).await;
}

#[tokio::test]
async fn hub_that_recovers_from_a_ship_still_withholds_the_period_of_a_withdrawal() {
    withdraw_and_rebuild_hub(false).await;
}
