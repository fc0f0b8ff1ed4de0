//! Tests a room that a user of one ship shares with a user of another.

use anyhow::{Result, ensure};

use super::{Fleet, await_output};
use crate::accounts::expect_text;

#[tokio::test]
async fn invitation_waits_for_an_absent_user_of_another_ship() -> Result<()> {
    const ROOM: &str = "plans@rooms.a.lit";
    const COPY: &str = "plans%rooms.a.lit@rooms.b.lit";
    let fleet = Fleet::start().await?;
    let [hub, a, b] = &fleet.nodes;
    let mut alice = a.login("alice").await?;
    alice.join(ROOM, "Alice").await?;
    alice.send(&format!("<message to='hatter@b.lit'><x xmlns='jabber:x:conference' jid='{ROOM}'/></message>")).await?;
    alice.send_groupchat(ROOM, "Tea?").await?;
    await_output(b, &format!("log {COPY}"), "Tea?").await?;
    await_output(b, "rooms --output json", "\"Copy\"").await?;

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
