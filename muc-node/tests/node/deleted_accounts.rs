//! A new account with a deleted one's name gets none of its memberships, on any site.

use anyhow::{Result, ensure};
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, HUB, SHAREABLE, Site};
use warren_xmpp::ns;

use crate::common::retry;
use crate::pairing::all_sites::add_to_all_lists;

const SHIP: usize = 1;
const SHIPS_ANN: &str = "ann@ship.lit";

pub async fn create_private_room(owner: &mut DirectClient, room: &str) -> Result<()> {
    owner.join(room, "Owner").await?;
    let fields = ["membersonly", "persistentroom"];
    let fields = fields.map(|it| format!("<field var='muc#roomconfig_{it}'><value>1</value></field>")).concat();
    let form = format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{fields}</x></query>", ns::MUC_OWNER);
    ensure!(owner.iq("set", Some(room), &form).await?.attr("type") == Some("result"));
    Ok(())
}

pub async fn set_affiliation(owner: &mut DirectClient, room: &str, user: &str, value: &str) -> Result<()> {
    let query = format!("<query xmlns='{}'><item jid='{user}' affiliation='{value}'/></query>", ns::MUC_ADMIN);
    let reply = owner.iq("set", Some(room), &query).await?;
    ensure!(reply.attr("type") == Some("result"), "{reply:?}");
    Ok(())
}

pub async fn invite(owner: &mut DirectClient, room: &str, user: &str) -> Result<()> {
    owner.send(&format!("<message to='{room}'><x xmlns='{}'><invite to='{user}'/></x></message>", ns::MUC_USER)).await
}

/// The room's members and owners, as XML.
pub async fn members(owner: &mut DirectClient, room: &str) -> String {
    let mut lists = String::new();
    for value in ["member", "owner"] {
        let query = format!("<query xmlns='{}'><item affiliation='{value}'/></query>", ns::MUC_ADMIN);
        lists += &owner.ask("get", Some(room), &query).await;
    }
    lists
}

async fn await_entry(site: &Site, room: &str) {
    retry(async || site.login("ann").await?.join(room, "Ann").await.map(drop)).await;
}

#[tokio::test]
async fn newcomer_gets_neither_the_name_nor_after_its_release_the_rooms() -> Result<()> {
    let mut site = Site::hub("hq.lit").await;
    site.start().await;
    site.ok("account add ann").await;
    let [own, shared] = ["own", "shared"].map(|name| site.room(name));
    let mut ann = site.login("ann").await?;
    let mut alice = site.login("alice").await?;
    create_private_room(&mut ann, &own).await?;
    create_private_room(&mut alice, &shared).await?;
    invite(&mut alice, &shared, "ann@hq.lit").await?;
    await_entry(&site, &shared).await;

    site.ok("account delete ann --yes").await;
    assert!(!members(&mut alice, &shared).await.contains("ann@"));
    site.start().await;
    for command in ["account add ann", "account add ANN@hq.lit", "account invite ann"] {
        site.assert_fails(command, "account release ann").await;
    }
    site.assert_fails("account release alice", "not reserved").await;
    site.ok("account release ann").await;
    site.ok("account add ann").await;
    for room in [&own, &shared] {
        let refusal = site.login("ann").await?.join(room, "Ann").await.unwrap_err();
        assert!(refusal.to_string().contains("registration-required"), "{refusal}");
    }
    Ok(())
}

#[tokio::test]
async fn name_stays_reserved_until_its_messages_are_erased() -> Result<()> {
    let mut site = Site::hub("hq.lit").await;
    site.start().await;
    site.ok("account add ann").await;
    let mut ann = site.login("ann").await?;
    ann.join(&site.room("ops"), "Ann").await?;
    ann.send_groupchat(&site.room("ops"), "My opinion").await?;
    ann.expect_body("My opinion").await?;
    site.ok("account delete ann --yes").await;
    site.assert_fails("account release ann", "erase ann@hq.lit").await;
    site.assert_fails("account add ann", "reserved").await;
    site.ok("erase ann@hq.lit --yes").await;
    site.ok("account release ann").await;
    Ok(())
}

#[tokio::test]
async fn memberships_on_paired_sites_end_after_an_outage_and_the_release_waits_for_that() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit", "tug.lit"]).await;
    let owner = "affiliations: {entries: [{jid: alice@hq.lit, affiliation: Owner}";
    let declared = |entries| format!("config: {{membersOnly: true}}, {owner}{entries}]}}, {SHAREABLE}");
    fleet.sites[HUB].declare_room("board", &declared(""));
    fleet.sites[HUB].declare_room("named", &declared(", {jid: ann@ship.lit, affiliation: Member}"));
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops,board,named").await;
    fleet.pair(HUB, 2, "--rooms ops").await;
    let [hub, ship, tug] = &fleet.sites;
    ship.ok("account add ann").await;
    let mut ashore = hub.enter(&hub.room("board")).await?;
    set_affiliation(&mut ashore, &hub.room("board"), SHIPS_ANN, "member").await?;
    ashore.join(&hub.room("named"), "Alice").await?;
    // A join that precedes the offer would create a local room at the copy's address.
    for copy in ["board@", "named@"] {
        ship.wait_for("rooms", copy).await;
    }
    let mut towing = tug.login("alice").await?;
    create_private_room(&mut towing, &tug.room("plans")).await?;
    invite(&mut towing, &tug.room("plans"), SHIPS_ANN).await?;
    let mut ann = ship.login("ann").await?;
    ann.join(&ship.room("mess"), "Ann").await?;
    add_to_all_lists(&mut ann, &ship.room("mess")).await?;
    hub.wait_for("rooms", "mess@").await;
    let rooms = ["board", "plans%rooms.tug.lit"].map(|name| ship.room(name));
    for room in rooms.iter().chain([&ship.room("named")]) {
        await_entry(ship, room).await;
    }

    fleet.cut(HUB, SHIP);
    fleet.sites[SHIP].ok("account delete ann --yes").await;
    fleet.sites[SHIP].start().await;
    fleet.heal(HUB, SHIP);
    let [hub, ship, tug] = &fleet.sites;
    retry(async || {
        let lists = members(&mut hub.login("alice").await?, &hub.room("board")).await
            + &members(&mut tug.login("alice").await?, &tug.room("plans")).await;
        ensure!(!lists.contains(SHIPS_ANN), "{lists}");
        Ok(())
    })
    .await;

    fleet.cut(HUB, SHIP);
    ship.assert_fails("account release ann", "rooms.hq.lit").await;
    ship.assert_fails("account add ann", "reserved").await;
    fleet.heal(HUB, SHIP);
    retry(async || {
        let output = ship.run("account release ann").await;
        ensure!(output.code == 0, "{}", output.err);
        Ok(())
    })
    .await;
    ship.ok("account add ann").await;
    for room in &rooms {
        assert!(ship.login("ann").await?.join(room, "Ann").await.is_err(), "{room}");
    }
    let presence = String::from(&ship.login("ann").await?.join(&ship.room("mess"), "Ann").await?);
    assert!(presence.contains("affiliation='none'"), "{presence}");
    ship.login("ann").await?.join(&ship.room("named"), "Ann").await?;
    Ok(())
}

#[tokio::test]
async fn erasure_on_another_site_spares_a_moderator_who_had_the_same_nick_during_an_outage() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    let admins = "[{jid: ann@hq.lit, affiliation: Admin}, {jid: bob@hq.lit, affiliation: Admin}]";
    fleet.sites[HUB].declare_room("ops", &format!("affiliations: {{entries: {admins}}}, {SHAREABLE}"));
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    let [hub, ship] = &fleet.sites;
    let room = hub.room("ops");
    let mut alice = hub.enter(&room).await?;
    let leave = format!("<presence to='{room}/Duty' type='unavailable'/>");
    let mut moderators = Vec::new();
    for name in ["ann", "bob"] {
        hub.ok(&format!("account add {name}")).await;
        let mut moderator = hub.login(name).await?;
        moderator.join(&room, "Duty").await?;
        let body = format!("Posted by {name}");
        moderator.send_groupchat(&room, &format!("Hello from {name}")).await?;
        alice.send_groupchat(&room, &body).await?;
        let message = moderator.expect_body(&body).await?;
        let id = message.get_child("stanza-id", ns::SID).and_then(|it| it.attr("id")).unwrap().to_owned();
        moderator.send(&leave).await?;
        moderator.skip_to("unavailable").await;
        ship.wait_for("log ops", &body).await;
        moderators.push((moderator, id, name));
    }
    fleet.cut(HUB, SHIP);
    for (moderator, id, name) in &mut moderators {
        moderator.join(&room, "Duty").await?;
        let removal = format!("<retract xmlns='{}'/><reason>Reason of {name}</reason>", ns::RETRACT);
        let request = format!("<moderate xmlns='{}' id='{id}'>{removal}</moderate>", ns::MODERATE);
        moderator.ask("set", Some(&room), &request).await;
        moderator.send(&leave).await?;
        moderator.skip_to("unavailable").await;
    }
    // The ship then gets the moderations from the log, without the visits.
    fleet.sites[SHIP].start().await;
    fleet.heal(HUB, SHIP);
    let [hub, ship] = &fleet.sites;
    ship.wait_for("log ops --format json", "Reason of bob").await;
    hub.ok("erase ann@hq.lit --yes").await;
    let log = ship.wait_until("log ops --format json", |log| !log.contains("Reason of ann")).await;
    assert!(log.contains("Reason of bob"), "{log}");
    Ok(())
}
