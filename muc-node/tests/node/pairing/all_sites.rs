//! Rooms for all sites and remote owners, with the settings that pairing writes.

use std::time::Duration;

use anyhow::Result;
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, HUB, Site};
use warren_xmpp::ns;

const SITES: [&str; 3] = ["hq.lit", "ship.lit", "tug.lit"];
const BOOKMARKS: &str =
    "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:bookmarks:1'/></pubsub>";

/// Waits until Alice's bookmarks hold exactly these rooms.
async fn expect_bookmarks(site: &Site, rooms: &[&str]) -> Result<()> {
    let mut client = site.login("alice").await?;
    let mut list = String::new();
    for _ in 0..300 {
        list = String::from(&client.iq("get", None, BOOKMARKS).await?);
        if list.matches("<conference").count() == rooms.len() && rooms.iter().all(|it| list.contains(&site.room(it))) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    anyhow::bail!("{} lists {list} instead of {rooms:?}", site.name())
}

pub async fn add_to_all_lists(owner: &mut DirectClient, room: &str) -> Result<()> {
    let fields = ["all-sites", "bookmark"]
        .map(|it| format!("<field var='{{{}}}{it}'><value>1</value></field>", ns::WARREN_FMUC));
    let form = format!(
        "<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{}</x></query>",
        ns::MUC_OWNER,
        fields.concat()
    );
    assert_eq!(owner.iq("set", Some(room), &form).await?.attr("type"), Some("result"));
    Ok(())
}

async fn share_rooms(mut fleet: Fleet<3>) -> Result<()> {
    let declared = "bookmark: true, federation: {jidExposure: Real, allSites: true}";
    fleet.sites[HUB].declare_room("news", declared);
    fleet.start().await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    let [hub, ship, tug] = &fleet.sites;
    let room = ship.room("mess");
    let mut owner = ship.enter(&room).await?;
    add_to_all_lists(&mut owner, &room).await?;
    owner.send_groupchat(&room, "soup").await?;
    hub.wait_for("rooms", "mess@").await;
    hub.expect_once("mess", &["soup"]).await;

    fleet.pair(HUB, 2, "--rooms ops --no-remote-owners").await;
    assert!(tug.read("peer-hub.yaml").contains("remoteOwners: false"));
    for site in &fleet.sites {
        expect_bookmarks(site, &["mess", "news"]).await?;
    }
    let ban = format!("<query xmlns='{}'><item jid='tug.lit' affiliation='outcast'/></query>", ns::MUC_ADMIN);
    assert_eq!(owner.iq("set", Some(&room), &ban).await?.attr("type"), Some("result"));
    expect_bookmarks(tug, &["news"]).await?;
    hub.ok(&format!("destroy {} --yes", hub.room("mess"))).await;
    expect_bookmarks(hub, &["news"]).await?;
    expect_bookmarks(ship, &["news"]).await?;

    let item = format!("<retract node='urn:xmpp:bookmarks:1'><item id='{}'/></retract>", ship.room("news"));
    owner.iq("set", None, &format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{item}</pubsub>")).await?;
    owner.close().await?;
    expect_bookmarks(ship, &[]).await
}

#[tokio::test]
async fn rooms_for_all_sites_appear_in_the_bookmarks_on_a_later_ship() -> Result<()> {
    share_rooms(Fleet::new(SITES).await).await
}

#[tokio::test]
async fn status_names_the_room_that_exceeds_everybodys_list() -> Result<()> {
    let mut hub = Site::hub("hq.lit").await;
    hub.start().await;
    hub.ok(&format!("peer invite ship.lit --rooms ops --address {}", hub.ports.s2s.addr())).await;
    let mut owner = hub.login("alice").await?;
    let names: Vec<_> = (0..31).map(|n| format!("deck{n}")).collect();
    for name in &names {
        owner.join(&hub.room(name), "Alice").await?;
        add_to_all_lists(&mut owner, &hub.room(name)).await?;
    }
    let status = hub.wait_for_finding("status", "TooManyBookmarks").await;
    let listed: Vec<_> = names.iter().map(String::as_str).filter(|name| !status.contains(&hub.room(name))).collect();
    assert_eq!(listed.len(), 30, "{status}");
    expect_bookmarks(&hub, &listed).await?;
    hub.ok(&format!("destroy {} --yes", hub.room(listed[0]))).await;
    hub.wait_until("status", |status| !status.contains("TooManyBookmarks")).await;
    Ok(())
}

mod system {
    use warren_test_postgres::Server;

    use super::*;

    #[tokio::test]
    async fn hub_on_postgres_hosts_rooms_for_all_sites() -> Result<()> {
        let mut fleet = Fleet::new(SITES).await;
        fleet.sites[HUB].store = tokio::task::spawn_blocking(|| Server::shared().database_url()).await?.unwrap();
        share_rooms(fleet).await
    }
}
