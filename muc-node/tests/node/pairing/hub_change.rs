//! Rooms and conversations of paired sites after a site was replaced.

use anyhow::Result;
use warren_testkit::site::{Fleet, HUB};

use super::survival::{COPY, ROOM, conversation_with, share, write};
use crate::common::TIMEOUT;

#[tokio::test]
async fn copies_conversations_and_users_rooms_move_to_a_hub_with_another_name() -> Result<()> {
    const NEW_HUB: usize = 3;
    let mut fleet = Fleet::new(["hq.lit", "a.lit", "b.lit", "new.lit"]).await;
    fleet.sites[NEW_HUB].declare_room("ops", warren_testkit::site::SHAREABLE);
    fleet.start().await;
    for ship in [1, 2] {
        fleet.pair(HUB, ship, "--rooms ops").await;
        fleet.sites[ship].wait_until_shared().await;
    }
    let mut invitee = share(&fleet).await?;
    let [hub, a, b, _] = &mut fleet.sites;
    drop(hub.say("from the old hub").await);
    a.expect_once("ops", &["from the old hub"]).await;
    let _first = write(a, "alice@b.lit", "Before").await?;
    conversation_with(b, "Before").await;
    let _with_hub = write(a, "alice@hq.lit", "Ashore").await?;
    conversation_with(hub, "Ashore").await;
    hub.kill().await;
    drop(b.say("meanwhile").await);
    let _second = write(b, "alice@a.lit", "Meanwhile").await?;
    invitee.send_groupchat(COPY, "Anyone?").await?;

    for ship in [1, 2] {
        fleet.pair(NEW_HUB, ship, "--rooms ops").await;
        fleet.sites[ship].assert_fails("recover --former-hub hg.lit", "have lost the hub rooms.hq.lit").await;
        fleet.sites[ship].ok("recover --former-hub hq.lit").await;
    }
    let [_, a, b, hub] = &fleet.sites;
    assert!(hub.ok("recover --former-hub hq.lit --trust a.lit").await.contains("check its spelling"));
    for site in [a, b, hub] {
        // A recovered message can arrive after a newer one that a sync has delivered.
        site.expect_once("ops", &["from the old hub"]).await;
        site.expect_once("ops", &["meanwhile"]).await;
    }
    a.wait_for(&format!("log {ROOM}"), "Anyone?").await;
    conversation_with(a, "Meanwhile").await;
    let _third = write(a, "alice@b.lit", "After").await?;
    assert_eq!(conversation_with(b, "After").await.matches("Before").count(), 1);
    assert!(conversation_with(a, "This conversation has ended").await.contains("Ashore"));
    a.wait_until("status", |status| !status.contains("PeerUnreachable")).await;
    Ok(())
}

#[tokio::test]
async fn room_that_is_restored_at_the_address_of_a_copy_becomes_the_copy() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    drop(hub.say("ashore").await);
    drop(ship.say("aboard").await);
    hub.expect_once("ops", &["ashore", "aboard"]).await;
    ship.stop().await;
    std::fs::remove_file(ship.path("rooms.db")).unwrap();
    let export = hub.ok("export ops@rooms.hq.lit --store sqlite:rooms.db").await;
    std::fs::write(ship.path("ops.json"), export).unwrap();
    ship.ok("restore ops ops.json --manifests manifests --store sqlite:rooms.db").await;
    ship.start().await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    fleet.sites[1].wait_until_shared().await;
    drop(fleet.sites[1].say("again").await);
    for site in &fleet.sites {
        site.expect_once("ops", &["ashore", "aboard", "again"]).await;
    }
}

#[tokio::test]
async fn conversation_returns_to_a_declared_account_but_not_to_a_new_one() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    ship.ok("account add dodo").await;
    let _first = write(ship, "alice@hq.lit", "Question").await?;
    let _second = write(hub, "alice@ship.lit", "Answer").await?;
    let _third = write(hub, "dodo@ship.lit", "Secret").await?;
    conversation_with(hub, "Question").await;
    conversation_with(ship, "Answer").await;
    conversation_with(ship, "Secret").await;
    ship.lose_store().await;
    ship.ok("account add dodo").await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    let [hub, ship] = &fleet.sites;
    ship.ok("recover").await;
    conversation_with(ship, "Answer").await;
    assert_eq!(conversation_with(ship, "Question").await.matches("Answer").count(), 1);
    ship.wait_for_finding("status", "its account on this site is a new one").await;
    // The conversation has now ended on both sites, as it may before the hub lists its rooms for the first time.
    ship.ok("recover --end").await;
    ship.ok("recover").await;
    ship.wait_for_finding("status", "3 of 3 rooms").await;
    for room in ship.ok("rooms").await.split_whitespace().filter(|word| word.starts_with("dm~")) {
        assert!(!ship.ok(&format!("log {room}")).await.contains("Secret"));
    }
    let _fourth = write(ship, "alice@hq.lit", "Back").await?;
    assert!(conversation_with(hub, "Back").await.contains("Question"));
    Ok(())
}

/// Site 1 loses its store, and its user ends a conversation with the site `other` by writing before the recovery.
/// Returns the localpart of the conversation once its history has returned.
async fn recover_ended_conversation<const SITES: usize>(fleet: &mut Fleet<SITES>, other: usize) -> Result<String> {
    let partner = format!("alice@{}", fleet.sites[other].domain);
    let mut author = write(&fleet.sites[1], &partner, "Question").await?;
    let url = author.upload("plan.txt", b"plan").await?;
    let _file = write(&fleet.sites[1], &partner, &url).await?;
    let _answer = write(&fleet.sites[other], "alice@ship.lit", "Answer").await?;
    fleet.sites[other].web_login("alice").await?.download(&url, TIMEOUT).await?;
    conversation_with(&fleet.sites[1], "Answer").await;
    let rooms = fleet.sites[1].ok("rooms").await;
    let localpart = rooms[rooms.find("dm~").unwrap()..].split('@').next().unwrap();
    fleet.sites[1].lose_store().await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    let ship = &fleet.sites[1];
    let _early = write(ship, &partner, "Early").await?;
    conversation_with(&fleet.sites[other], "Early").await;
    assert!(!conversation_with(ship, "continues as a new one").await.contains("Answer"));
    ship.ok("recover").await;
    ship.wait_for_finding("status", "completed").await;
    assert!(conversation_with(ship, "Answer").await.contains("Question"));
    assert!(!conversation_with(&fleet.sites[other], "Early").await.contains("Question"));
    assert_eq!(ship.web_login("alice").await?.download(&url, TIMEOUT).await?, b"plan");
    Ok(localpart.to_owned())
}

#[tokio::test]
async fn ended_conversation_returns_with_its_files_and_follows_erasures_in_both_directions() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let localpart = recover_ended_conversation(&mut fleet, 2).await?;
    for (home, other, text) in [(2, 1, "Answer"), (1, 2, "Question")] {
        let erase = format!("erase alice@{}", fleet.sites[home].domain);
        let other = &fleet.sites[other];
        let log = format!("log {}", other.room(&localpart));
        assert!(other.ok(&log).await.contains(text));
        fleet.sites[home].ok(&format!("{erase} --yes")).await;
        other.wait_until(&log, |log| !log.contains(text)).await;
        fleet.sites[home].wait_for(&erase, &format!("Confirmed by: rooms.hq.lit, rooms.{}", other.domain)).await;
    }
    Ok(())
}

#[tokio::test]
async fn offline_erasure_reaches_an_ended_conversation_that_has_returned() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let localpart = recover_ended_conversation(&mut fleet, HUB).await?;
    let [hub, ship] = &mut fleet.sites;
    hub.stop().await;
    hub.ok("erase alice@hq.lit --yes --store sqlite:rooms.db").await;
    hub.start().await;
    ship.start().await;
    let log = ship.wait_until(&format!("log {}", ship.room(&localpart)), |log| !log.contains("Answer")).await;
    assert!(log.contains("Question"), "{log}");
    Ok(())
}
