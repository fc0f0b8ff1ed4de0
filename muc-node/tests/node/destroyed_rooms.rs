//! The address and the bookmarks of a destroyed room.

use anyhow::{Result, ensure};
use jid::BareJid;
use warren_model::Shard;
use warren_testkit::direct::DirectClient;
use warren_testkit::site::Site;

use crate::common::retry;

const OWNER: &str = "http://jabber.org/protocol/muc#owner";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
const HOUR_MS: u32 = 3_600_000;

async fn start() -> Site {
    let mut site = Site::empty("hq.lit").await;
    site.init_with_accounts("", &["alice", "bob", "eve"]).await;
    site.start().await;
    site
}

/// Returns the response to a join.
async fn join(client: &mut DirectClient, room: &str) -> Result<String> {
    let occupant = format!("{room}/{}", client.bare().replace('@', "-"));
    client.send(&format!("<presence to='{occupant}'><x xmlns='http://jabber.org/protocol/muc'/></presence>")).await?;
    let is_response = |stanza: &_| {
        let text = String::from(stanza);
        text.contains(&occupant) && !text.contains("unavailable")
    };
    Ok(String::from(&client.expect("the response to a join", is_response).await?))
}

/// Creates a room with Bob as a further owner.
async fn create(owner: &mut DirectClient, room: &str, settings: &[(&str, u8)]) -> Result<()> {
    ensure!(join(owner, room).await?.contains("201"));
    let fields =
        settings.iter().map(|(name, on)| format!("<field var='muc#roomconfig_{name}'><value>{on}</value></field>"));
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{}</x>", fields.collect::<Vec<_>>().concat());
    let item =
        "<query xmlns='http://jabber.org/protocol/muc#admin'><item jid='bob@hq.lit' affiliation='owner'/></query>";
    for request in [format!("<query xmlns='{OWNER}'>{form}</query>").as_str(), item] {
        ensure!(owner.iq("set", Some(room), request).await?.attr("type") == Some("result"), "{request}");
    }
    Ok(())
}

async fn destroy(owner: &mut DirectClient, room: &str) -> Result<()> {
    let response = owner.iq("set", Some(room), &format!("<query xmlns='{OWNER}'><destroy/></query>")).await?;
    ensure!(response.attr("type") == Some("result"));
    Ok(())
}

async fn age_tombstones(site: &mut Site, hours: u32) -> Result<()> {
    site.stop().await;
    let sql = "UPDATE tombstone SET destroyed_at = destroyed_at - ?1 * ?2";
    rusqlite::Connection::open(site.path("rooms.db"))?.execute(sql, [hours, HOUR_MS])?;
    site.start().await;
    Ok(())
}

#[tokio::test]
async fn private_room_reserves_its_address_for_30_days() -> Result<()> {
    let mut site = start().await;
    let [private, temporary, open, locked] = ["private", "temporary", "open", "locked"].map(|name| site.room(name));
    let mut alice = site.login("alice").await?;
    create(&mut alice, &private, &[("membersonly", 1), ("persistentroom", 1)]).await?;
    create(&mut alice, &temporary, &[("membersonly", 1), ("persistentroom", 0)]).await?;
    create(&mut alice, &open, &[("membersonly", 0)]).await?;
    join(&mut alice, &locked).await?;
    alice.send(&format!("<presence to='{temporary}/alice-hq.lit' type='unavailable'/>")).await?;
    for room in [&private, &open, &locked] {
        destroy(&mut alice, room).await?;
    }
    assert!(join(&mut site.login("eve").await?, &locked).await?.contains("201"));

    age_tombstones(&mut site, 29 * 24).await?;
    let mut eve = site.login("eve").await?;
    for (room, expected) in [(&private, "<gone"), (&temporary, "<gone"), (&open, "201")] {
        let response = join(&mut eve, room).await?;
        assert!(response.contains(expected), "{response}");
    }
    age_tombstones(&mut site, 25).await?;
    assert!(join(&mut site.login("eve").await?, &private).await?.contains("201"));
    Ok(())
}

#[tokio::test]
async fn bookmarks_of_a_private_room_go_and_any_owner_may_create_it_again() -> Result<()> {
    let site = start().await;
    let [private, open] = ["private", "open"].map(|name| site.room(name));
    let mut alice = site.login("alice").await?;
    for (room, members_only) in [(&open, 0), (&private, 1)] {
        create(&mut alice, room, &[("membersonly", members_only), ("persistentroom", 1)]).await?;
        let item = format!("<item id='{room}'><conference xmlns='{BOOKMARKS}' autojoin='true'/></item>");
        alice
            .iq("set", None, &format!("<pubsub xmlns='{PUBSUB}'><publish node='{BOOKMARKS}'>{item}</publish></pubsub>"))
            .await?;
        destroy(&mut alice, room).await?;
    }
    retry(async || {
        let list =
            alice.ask("get", None, &format!("<pubsub xmlns='{PUBSUB}'><items node='{BOOKMARKS}'/></pubsub>")).await;
        ensure!(list.contains(&open) && !list.contains(&private), "{list}");
        Ok(())
    })
    .await;
    assert!(join(&mut site.login("bob").await?, &private).await?.contains("201"));
    Ok(())
}

#[tokio::test]
async fn later_destructions_displace_no_reservation() -> Result<()> {
    let mut site = start().await;
    let private = site.room("private");
    let mut alice = site.login("alice").await?;
    create(&mut alice, &private, &[("membersonly", 1), ("persistentroom", 1)]).await?;
    destroy(&mut alice, &private).await?;
    let shard = |room: &str| Shard::of(&BareJid::new(room).unwrap());
    let wanted = shard(&private);
    let mut eve = site.login("eve").await?;
    for room in (0..).map(|n| site.room(&format!("r{n}"))).filter(|room| shard(room) == wanted).take(65) {
        create(&mut eve, &room, &[]).await?;
        destroy(&mut eve, &room).await?;
    }
    site.start().await;
    let response = join(&mut site.login("eve").await?, &private).await?;
    assert!(response.contains("<gone"), "{response}");
    Ok(())
}
