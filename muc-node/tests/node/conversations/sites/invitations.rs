//! Tests a room that a user of one ship shares with a user of another.

use anyhow::{Result, ensure};

use super::start_fleet;
use crate::accounts::expect_text;

#[tokio::test]
async fn invitation_waits_for_an_absent_user_of_another_ship() -> Result<()> {
    const ROOM: &str = "plans@rooms.a.lit";
    const COPY: &str = "plans%rooms.a.lit@rooms.b.lit";
    let fleet = start_fleet().await;
    let [hub, a, b] = &fleet.sites;
    let mut alice = a.login("alice").await?;
    alice.join(ROOM, "Alice").await?;
    alice.send(&format!("<message to='hatter@b.lit'><x xmlns='jabber:x:conference' jid='{ROOM}'/></message>")).await?;
    alice.send_groupchat(ROOM, "Tea?").await?;
    b.wait_for(&format!("log {COPY}"), "Tea?").await;
    b.wait_for("rooms --output json", "\"Copy\"").await;

    let mut hatter = b.login("hatter").await?;
    hatter.send_initial_presence().await?;
    expect_text(&mut hatter, &format!("alice@a.lit invites you to the room {COPY}")).await?;
    let redirect = hatter.iq("get", Some(ROOM), "<query xmlns='http://jabber.org/protocol/disco#info'/>").await?;
    ensure!(String::from(&redirect).contains(COPY), "{redirect:?}");
    hatter.join(COPY, "Hatter").await?;
    hatter.send_groupchat(COPY, "Gladly").await?;
    alice.expect_body("Gladly").await?;
    ensure!(hub.login("hatter").await?.join("plans%rooms.a.lit@rooms.hub.lit", "Hatter").await.is_err());
    Ok(())
}

#[tokio::test]
async fn confirmed_erasure_ends_the_invitations_that_wait_on_that_site() -> Result<()> {
    const ROOM: &str = "plans@rooms.a.lit";
    let fleet = start_fleet().await;
    let [hub, a] = &fleet.sites;
    let mut inviters = Vec::new();
    for (name, room) in [("alice", ROOM), ("hare", "tea@rooms.a.lit")] {
        let mut client = a.login(name).await?;
        client.join(room, name).await?;
        let invitation = format!("<x xmlns='jabber:x:conference' jid='{room}'/>");
        client.send(&format!("<message to='hatter@hub.lit'>{invitation}</message>")).await?;
        client.send_groupchat(room, "Tea?").await?;
        hub.wait_for(&format!("log {}@rooms.hub.lit", room.replace('@', "%")), "Tea?").await;
        inviters.push(client);
    }
    a.ok("erase alice@a.lit --yes").await;
    a.wait_for("erase alice@a.lit", "Confirmed by: rooms.hub.lit").await;

    // Waiting messages are delivered oldest first.
    let mut hatter = hub.login("hatter").await?;
    hatter.send_initial_presence().await?;
    let first = String::from(&expect_text(&mut hatter, "invites you").await?);
    ensure!(first.contains("hare@a.lit"), "{first}");
    Ok(())
}
