//! Tests blocking (XEP-0191) beyond the messages of a conversation.

use std::time::Duration;

use anyhow::Result;
use warren_testkit::direct::{DOMAIN, DirectClient, DirectConfig, ROOM, SERVICE};

use super::{INFO, condition, next_error, start};
use crate::accounts::{expect_text, run, store_of};

/// `action` is `block` or `unblock`.
async fn change(client: &mut DirectClient, action: &str, jid: &str) -> Result<()> {
    let request = format!("<{action} xmlns='urn:xmpp:blocking'><item jid='{jid}'/></{action}>");
    assert_eq!(condition(&client.iq("set", None, &request).await?), "", "{request}");
    Ok(())
}

async fn expect_presence(client: &mut DirectClient, from: &str, type_: Option<&str>) -> Result<()> {
    let description = format!("a presence of type {type_:?} from {from}");
    let wanted =
        |it: &minidom::Element| it.name() == "presence" && it.attr("from") == Some(from) && it.attr("type") == type_;
    client.expect(&description, wanted).await.map(drop)
}

/// Checks the stanzas that the client has read and no step has expected.
async fn assert_nothing_unwanted(client: &mut DirectClient) -> Result<()> {
    let received: String = client.collect(Duration::ZERO).await?.iter().map(String::from).collect();
    assert!(!received.contains("Unwanted"), "{received}");
    Ok(())
}

async fn whisper(client: &mut DirectClient, nick: &str, body: &str) -> Result<()> {
    client.send(&format!("<message type='chat' to='{ROOM}/{nick}'><body>{body}</body></message>")).await
}

/// Changes the status and the nickname, leaves, and joins again as `nick`.
async fn use_presence(client: &mut DirectClient, room: &str, nick: &str) -> Result<()> {
    let other = format!("{room}/Unwanted {nick}");
    client.send(&format!("<presence to='{room}/{nick}'><status>Unwanted</status></presence>")).await?;
    client.send(&format!("<presence to='{other}'/>")).await?;
    client.send(&format!("<presence to='{other}' type='unavailable'><status>Unwanted</status></presence>")).await?;
    client.expect("the leave", |it| it.attr("from") == Some(&other) && it.attr("type").is_some()).await?;
    for stanza in client.collect(Duration::ZERO).await? {
        let text = String::from(&stanza);
        assert!(stanza.attr("from").is_some_and(|from| from.ends_with(nick)) || !text.contains("Unwanted"), "{text}");
    }
    client.join(room, nick).await.map(drop)
}

/// `rooms` are the addresses of their conversation for the two users. Neither has joined it.
pub(super) async fn check_conversation(
    blocker: &mut DirectClient,
    blocked: &mut DirectClient,
    [own_room, other_room]: [&str; 2],
) -> Result<()> {
    let (blocker_there, blocked_here) = (format!("{other_room}/Blocker"), format!("{own_room}/Blocked"));
    blocker.join(own_room, "Blocker").await?;
    blocked.join(other_room, "Blocked").await?;
    blocked.send(&format!("<message to='{other_room}' type='groupchat' id='m'><body>Regret</body></message>")).await?;
    blocker.expect_body("Regret").await?;
    expect_presence(blocker, &blocked_here, None).await?;
    expect_presence(blocked, &blocker_there, None).await?;

    change(blocker, "block", blocked.bare()).await?;
    expect_presence(blocker, &blocked_here, Some("unavailable")).await?;
    expect_presence(blocked, &blocker_there, Some("unavailable")).await?;
    assert_eq!(condition(&blocked.iq("get", Some(&blocker_there), INFO).await?), "item-not-found");
    use_presence(blocked, other_room, "Blocked").await?;
    use_presence(blocker, own_room, "Blocker").await?;

    let retraction = "<retract xmlns='urn:xmpp:message-retract:1' id='m'/><body>Unwanted</body>";
    blocked.send(&format!("<message to='{other_room}' type='groupchat'>{retraction}</message>")).await?;
    assert!(!String::from(&expect_text(blocker, "<retract").await?).contains("Unwanted"));
    // The other site cannot know of the block, and reflects the text.
    expect_text(blocked, "<retract").await?;
    blocker.iq("set", Some(own_room), super::ARCHIVE).await?;
    expect_text(blocker, "<retracted").await?;

    change(blocker, "unblock", blocked.bare()).await?;
    expect_presence(blocker, &blocked_here, None).await?;
    expect_presence(blocked, &blocker_there, None).await?;
    assert_nothing_unwanted(blocker).await?;
    assert_nothing_unwanted(blocked).await
}

#[tokio::test]
async fn blocked_conversation_passes_no_presence_or_query_but_a_retraction() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut alice = node.login("alice").await?;
    let room = start(&mut alice, "hatter").await?;
    check_conversation(&mut alice, &mut node.login("hatter").await?, [&room, &room]).await
}

#[tokio::test]
async fn blocked_user_cannot_address_the_blocker_through_a_room() -> Result<()> {
    let mut node = DirectConfig::default().start().await?;
    change(&mut node.login("alice").await?, "block", "hatter@wonderland.lit").await?;
    node.stop().await?;
    node.start_again().await?;
    let mut alice = node.login("alice").await?;
    let mut hatter = node.login("hatter").await?;
    alice.send_initial_presence().await?;
    alice.join(ROOM, "Alice").await?;
    hatter.join(ROOM, "Hatter").await?;

    whisper(&mut hatter, "Alice", "Unwanted").await?;
    let invitation = "<x xmlns='http://jabber.org/protocol/muc#user'>\
                      <invite to='alice@wonderland.lit'><reason>Unwanted</reason></invite></x>";
    hatter.send(&format!("<message to='{ROOM}'>{invitation}</message>")).await?;
    hatter.send_groupchat(ROOM, "For everybody").await?;
    alice.expect_body("For everybody").await?;
    assert_nothing_unwanted(&mut alice).await?;
    assert_eq!(next_error(&mut hatter).await?, "service-unavailable");
    let reply = hatter.iq("get", Some("alice@wonderland.lit"), "<vCard xmlns='vcard-temp'/>").await?;
    assert_eq!(condition(&reply), "service-unavailable");

    change(&mut alice, "unblock", "hatter@wonderland.lit").await?;
    whisper(&mut hatter, "Alice", "Sorry").await?;
    alice.expect_body("Sorry").await.map(drop)
}

#[tokio::test]
async fn block_stops_a_query_only_where_its_sender_sees_the_address() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let room = format!("masks@{SERVICE}");
    let mut alice = node.login("alice").await?;
    let mut hatter = node.login("hatter").await?;
    let mut hare = node.login("hare").await?;
    hare.join(&room, "Owner").await?;
    hare.send_groupchat(&room, "Welcome").await?;
    hare.expect_body("Welcome").await?;
    alice.join(&room, "First").await?;
    hatter.join(&room, "Second").await?;
    let profile = "<vCard xmlns='vcard-temp'/>";
    let first = format!("{room}/First");
    assert_eq!(condition(&alice.iq("set", None, "<vCard xmlns='vcard-temp'><FN>A</FN></vCard>").await?), "");
    for blocked in ["hatter@wonderland.lit", "hare@wonderland.lit"] {
        change(&mut alice, "block", blocked).await?;
    }
    assert_eq!(condition(&hatter.iq("get", Some(&first), profile).await?), "");
    assert_eq!(condition(&hare.iq("get", Some(&first), profile).await?), "service-unavailable");
    Ok(())
}

#[tokio::test]
async fn full_address_blocks_one_occupant_or_one_session() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut alice = node.login("alice").await?;
    let mut hatter = node.login("hatter").await?;
    let mut hare = node.login("hare").await?;
    for (client, nick) in [(&mut alice, "Alice"), (&mut hatter, "Hatter"), (&mut hare, "Hare")] {
        client.join(ROOM, nick).await?;
    }
    let occupant = format!("{ROOM}/Hatter");
    change(&mut alice, "block", &occupant).await?;
    hatter.send_groupchat(ROOM, "Unwanted").await?;
    whisper(&mut hatter, "Alice", "Unwanted").await?;
    assert_eq!(condition(&hatter.iq("get", Some(&format!("{ROOM}/Alice")), INFO).await?), "service-unavailable");
    whisper(&mut alice, "Hatter", "The last word").await?;
    expect_text(&mut alice, "urn:xmpp:blocking:errors").await?;

    // A join ends with the subject, whoever has set it.
    let own = format!("hare@{SERVICE}");
    hare.join(&own, "Hare").await?;
    hare.send(&format!("<message to='{own}' type='groupchat'><subject>Of the blocked occupant</subject></message>"))
        .await?;
    expect_text(&mut hare, "Of the blocked occupant").await?;
    change(&mut hatter, "block", &format!("{own}/Hare")).await?;
    hatter.join(&own, "Hatter").await?;
    expect_text(&mut hatter, "Of the blocked occupant").await?;

    change(&mut alice, "block", hare.jid()).await?;
    super::chat(&mut hare, "alice", "Unwanted").await?;
    assert_eq!(next_error(&mut hare).await?, "service-unavailable");
    let mut second = node.login("hare").await?;
    second.join(ROOM, "Hare").await?;
    whisper(&mut second, "Alice", "From the other client").await?;
    alice.expect_body("From the other client").await?;
    assert_nothing_unwanted(&mut alice).await
}

#[tokio::test]
async fn waiting_invitation_ends_with_a_block_or_a_ban() -> Result<()> {
    let accounts = ["alice", "hatter", "hare", "dodo"].map(str::to_owned).into();
    let node = DirectConfig { accounts, ..DirectConfig::default() }.start().await?;
    let mut inviters = Vec::new();
    for name in ["hatter", "hare", "dodo"] {
        let mut client = node.login(name).await?;
        let room = format!("{name}@{SERVICE}");
        client.join(&room, name).await?;
        client
            .send(&format!("<message to='alice@{DOMAIN}'><x xmlns='jabber:x:conference' jid='{room}'/></message>"))
            .await?;
        client.send_groupchat(&room, "Sent").await?;
        client.expect_body("Sent").await?;
        // The room must outlast the ban of its owner.
        let mut guest = node.login("dodo").await?;
        guest.join(&room, "dodo").await?;
        inviters.extend([client, guest]);
    }
    run(&store_of(&node), "ban hare@wonderland.lit --all-rooms").await?;
    let mut alice = node.login("alice").await?;
    change(&mut alice, "block", "hatter@wonderland.lit").await?;
    alice.send_initial_presence().await?;
    // Waiting messages are delivered oldest first.
    let first = String::from(&expect_text(&mut alice, "invites you").await?);
    assert!(first.contains("dodo@wonderland.lit"), "{first}");
    Ok(())
}
