//! What a ship has after its hub has withdrawn or destroyed a room.

use anyhow::Result;
use warren_testkit::site::{Fleet, HUB, SHAREABLE, Site};

use super::access::marked;
use super::all_sites::add_to_all_lists;

const SHIP: usize = 1;
const TUG: usize = 2;

async fn expect_deleted(site: &Site, room: &str) {
    site.wait_until("rooms", |rooms| !rooms.contains(&site.room(room))).await;
}

#[tokio::test]
async fn messages_of_a_withdrawal_stay_on_the_hub() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    hub.say("#before").await;
    ship.expect_once("ops", &["#before"]).await;
    let share = async |old, new| {
        hub.edit("peer-ship.lit.yaml", old, new);
        hub.ok("reload").await;
    };
    share("ops", "board").await;
    ship.wait_for(&format!("log {}", ship.room("ops")), "no longer shares").await;
    hub.say("#withdrawn").await;
    share("board", "ops").await;
    hub.say("#after").await;
    ship.expect_once("ops", &["#after"]).await;
    ship.wait_for_finding("peer check hub", "archives: th").await;
    assert_eq!(marked(ship, "ops").await, ["after", "before"]);
    assert!(!hub.node().log().contains("members-only on the peer"), "the hub has refused a new copy");
}

#[tokio::test]
async fn deleting_a_room_for_all_sites_deletes_its_copies_and_their_files() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let [hub, ship, tug] = &fleet.sites;
    let room = hub.room("mess");
    let mut owner = hub.enter(&room).await?;
    add_to_all_lists(&mut owner, &room).await?;
    owner.send_groupchat(&room, "#soup").await?;
    for site in [ship, tug] {
        site.wait_for("rooms", "mess@").await;
        site.expect_once("mess", &["#soup"]).await;
    }
    let mut cook = ship.enter(&ship.room("mess")).await?;
    let url = ship.upload(&mut cook, "menu.txt", b"soup").await?;
    cook.post_file(&ship.room("mess"), &url).await?;
    hub.wait_for(&format!("log {room}"), "menu.txt").await;
    let browser = ship.web_login("alice").await?;
    assert_eq!(browser.request("GET", &url).await?.status, 200);

    fleet.sites[TUG].stop().await;
    fleet.sites[HUB].ok(&format!("destroy {room} --yes")).await;
    cook.skip_to("deleted for all sites").await;
    expect_deleted(&fleet.sites[SHIP], "mess").await;
    assert_ne!(browser.request("GET", &url).await?.status, 200);
    fleet.sites[TUG].start().await;
    expect_deleted(&fleet.sites[TUG], "mess").await;
    Ok(())
}

#[tokio::test]
async fn ship_that_missed_a_destruction_has_only_the_next_room_at_that_address() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let hub = &fleet.sites[HUB];
    hub.declare_room("ops", &format!("deletionPolicy: Destroy, {SHAREABLE}"));
    hub.ok("reload").await;
    hub.say("#destroyed").await;
    fleet.sites[SHIP].expect_once("ops", &["#destroyed"]).await;

    fleet.sites[SHIP].stop().await;
    let hub = &fleet.sites[HUB];
    let manifest = hub.remove("ops.yaml").await;
    hub.write("ops.yaml", &manifest);
    hub.ok("reload").await;
    hub.say("#next").await;
    fleet.sites[SHIP].start().await;
    fleet.sites[SHIP].expect_once("ops", &["#next"]).await;
    assert_eq!(marked(&fleet.sites[SHIP], "ops").await, ["next"]);
}
