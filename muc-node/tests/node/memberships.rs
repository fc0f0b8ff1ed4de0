//! A member finds the room in the bookmarks of every device.

use anyhow::{Result, ensure};
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, Site};

use crate::accounts::subscribe;
use crate::common::retry;
use crate::deleted_accounts::{create_private_room, invite, set_affiliation};

async fn pubsub(client: &mut DirectClient, type_: &str, action: &str) -> String {
    client.ask(type_, None, &format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{action}</pubsub>")).await
}

/// Ann's bookmarks, as a new device sees them.
async fn bookmarks(site: &Site) -> Result<String> {
    Ok(pubsub(&mut site.login("ann").await?, "get", "<items node='urn:xmpp:bookmarks:1'/>").await)
}

#[tokio::test]
async fn invited_or_added_member_has_a_bookmark_until_she_declines_or_is_removed() -> Result<()> {
    let mut site = Site::hub("hq.lit").await;
    site.start().await;
    site.ok("account add ann").await;
    let mut tab = site.login("ann").await?;
    subscribe(&mut tab).await?;
    let mut alice = site.login("alice").await?;
    let [invited, added, declined] = ["invited", "added", "declined"].map(|name| site.room(name));
    for room in [&invited, &added, &declined] {
        create_private_room(&mut alice, room).await?;
    }
    for room in [&invited, &declined] {
        invite(&mut alice, room, "ann@hq.lit").await?;
        tab.skip_to("invites you").await;
    }
    set_affiliation(&mut alice, &added, "ann@hq.lit", "member").await?;
    let list = bookmarks(&site).await?;
    assert!([&invited, &added, &declined].iter().all(|room| list.contains(*room)), "{list}");
    assert_eq!(list.matches("<member ").count(), 3, "{list}");
    assert!(tab.skip_to(&added).await.contains("autojoin='false'"));

    let item = format!("<item id='{invited}'><conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'/></item>");
    pubsub(&mut tab, "set", &format!("<publish node='urn:xmpp:bookmarks:1'>{item}</publish>")).await;
    pubsub(&mut tab, "set", &format!("<retract node='urn:xmpp:bookmarks:1'><item id='{declined}'/></retract>")).await;
    set_affiliation(&mut alice, &added, "ann@hq.lit", "none").await?;
    let list = bookmarks(&site).await?;
    assert!(list.contains(&invited) && !list.contains(&added) && !list.contains(&declined), "{list}");
    assert!(!list.contains("<member "), "{list}");
    Ok(())
}

async fn await_bookmark(site: &Site, room: &str, is_listed: bool) {
    retry(async || {
        let list = bookmarks(site).await?;
        ensure!(list.contains(room) == is_listed, "{list}");
        Ok(())
    })
    .await;
}

async fn decline(site: &Site, room: &str) -> Result<()> {
    let retract = format!("<retract node='urn:xmpp:bookmarks:1'><item id='{room}'/></retract>");
    pubsub(&mut site.login("ann").await?, "set", &retract).await;
    await_bookmark(site, room, false).await;
    Ok(())
}

#[tokio::test]
async fn member_who_has_declined_finds_the_room_when_she_is_added_or_invited_again() -> Result<()> {
    let mut site = Site::hub("hq.lit").await;
    site.start().await;
    site.ok("account add ann").await;
    let room = site.room("plans");
    let mut alice = site.login("alice").await?;
    create_private_room(&mut alice, &room).await?;
    set_affiliation(&mut alice, &room, "ann@hq.lit", "member").await?;
    await_bookmark(&site, &room, true).await;
    decline(&site, &room).await?;
    for value in ["none", "member"] {
        set_affiliation(&mut alice, &room, "ann@hq.lit", value).await?;
    }
    await_bookmark(&site, &room, true).await;
    decline(&site, &room).await?;
    invite(&mut alice, &room, "ann@hq.lit").await?;
    await_bookmark(&site, &room, true).await;
    Ok(())
}

#[tokio::test]
async fn invitation_to_an_open_room_reaches_every_device_while_that_room_is_open() -> Result<()> {
    let mut site = Site::hub("hq.lit").await;
    site.start().await;
    site.ok("account add ann").await;
    let mut tab = site.login("ann").await?;
    tab.send_initial_presence().await?;
    let room = site.room("lunch");
    let mut alice = site.enter(&room).await?;
    invite(&mut alice, &room, "ann@hq.lit").await?;
    tab.skip_to("invites you").await;
    await_bookmark(&site, &room, true).await;
    decline(&site, &room).await?;
    invite(&mut alice, &room, "ann@hq.lit").await?;
    await_bookmark(&site, &room, true).await;

    let field = "<field var='muc#roomconfig_membersonly'><value>1</value></field>";
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
    alice.ask("set", Some(&room), &format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>")).await;
    await_bookmark(&site, &room, false).await;
    Ok(())
}

#[tokio::test]
async fn member_on_another_site_has_a_bookmark_of_the_copy() -> Result<()> {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    ship.ok("account add ann").await;
    let mut tab = ship.login("ann").await?;
    tab.send_initial_presence().await?;
    let mut alice = hub.login("alice").await?;
    for name in ["invited", "added"] {
        create_private_room(&mut alice, &hub.room(name)).await?;
    }
    invite(&mut alice, &hub.room("invited"), "ann@ship.lit").await?;
    set_affiliation(&mut alice, &hub.room("added"), "ann@ship.lit", "member").await?;
    retry(async || {
        let list = bookmarks(ship).await?;
        ensure!(list.contains("invited%rooms.hq.lit@") && list.contains("added%rooms.hq.lit@"), "{list}");
        Ok(())
    })
    .await;
    Ok(())
}
