//! Tests private conversations from end to end.

mod blocking;
mod dino;
mod phones;
mod sites;

use anyhow::{Context, Result, ensure};
use minidom::Element;
use warren_testkit::direct::{DOMAIN, DirectClient, DirectConfig, DirectNode, ROOM, SERVICE};

use crate::accounts::{expect_text, run, store_of, subscribe};

const BOOKMARKS: &str =
    "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:bookmarks:1'/></pubsub>";
const ARCHIVE: &str = "<query xmlns='urn:xmpp:mam:2'/>";
const INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
/// The first address of Alice and the Hatter. Releases and sites must agree on it.
pub const FIRST_ADDRESS: &str = "dm~ubyxmzignsieo34ytus2ljbfdr@rooms.wonderland.lit";

/// The condition of an error, or an empty string.
fn condition(stanza: &Element) -> &str {
    let error = stanza.children().find(|child| child.name() == "error");
    error.and_then(|error| error.children().next()).map_or("", Element::name)
}

/// Returns the address of the conversation, or the condition of the error.
pub async fn start(client: &mut DirectClient, name: &str) -> Result<String> {
    let request = format!("<conversation xmlns='urn:warren:conversations:0' with='{name}@{DOMAIN}'/>");
    let reply = client.iq("set", None, &request).await?;
    Ok(reply.children().find_map(|child| child.attr("room")).unwrap_or(condition(&reply)).to_owned())
}

async fn chat(client: &mut DirectClient, name: &str, body: &str) -> Result<()> {
    let content = format!("<body>{body}</body><origin-id xmlns='urn:xmpp:sid:0' id='{body}'/>");
    client.send(&format!("<message type='chat' to='{name}@{DOMAIN}'>{content}</message>")).await
}

async fn next_error(client: &mut DirectClient) -> Result<String> {
    Ok(condition(&client.expect("an error", |stanza| stanza.attr("type") == Some("error")).await?).to_owned())
}

async fn bookmarks(client: &mut DirectClient) -> Result<String> {
    Ok(String::from(&client.iq("get", None, BOOKMARKS).await?))
}

async fn count_messages(client: &mut DirectClient, room: &str) -> Result<usize> {
    let reply = String::from(&client.iq("set", Some(room), ARCHIVE).await?);
    let count = reply.split("<count>").nth(1).and_then(|rest| rest.split('<').next());
    Ok(count.with_context(|| reply.clone())?.parse()?)
}

async fn assert_excluded(client: &mut DirectClient, room: &str) -> Result<()> {
    ensure!(client.join(room, "Visitor").await.is_err(), "{} has entered", client.jid());
    for (type_, request) in [("set", ARCHIVE), ("get", INFO), ("get", "<unread xmlns='urn:warren:unread:0'/>")] {
        assert_eq!(condition(&client.iq(type_, Some(room), request).await?), "forbidden", "{request}");
    }
    client.send_groupchat(room, "Hello").await?;
    assert_eq!(next_error(client).await?, "forbidden");
    Ok(())
}

#[tokio::test]
async fn headline_with_text_arrives_or_gets_an_error() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut alice = node.login("alice").await?;
    let mut hatter = node.login("hatter").await?;
    let room = start(&mut hatter, "alice").await?;
    hatter.join(&room, "Hatter").await?;
    let headline = |to: &str| format!("<message type='headline' to='{to}'><body>Disk full</body></message>");
    alice.send(&headline(hatter.bare())).await?;
    hatter.expect_body("Disk full").await?;
    for to in [ROOM, "nobody@wonderland.lit", "bob@elsewhere.lit"] {
        alice.send(&headline(to)).await?;
        next_error(&mut alice).await.context(to)?;
    }
    Ok(())
}

#[tokio::test]
async fn message_to_a_user_who_has_just_disconnected_is_stored_once_and_searchable() -> Result<()> {
    let mut node = DirectConfig::default().service("roomCreation: Nobody").start().await?;
    let mut alice = node.login("alice").await?;
    let mut hatter = node.login("hatter").await?;
    hatter.enable_resumption().await?;
    drop(hatter);
    alice.enable_resumption().await?;
    for body in ["More tea?", "More tea?", "Or cake?"] {
        chat(&mut alice, "hatter", body).await?;
    }
    alice.send("<r xmlns='urn:xmpp:sm:3'/>").await?;
    alice.expect("the acknowledgement", |element| element.attr("h") == Some("3")).await?;
    node.kill9().await?;
    node.start_again().await?;

    let mut hatter = node.login("hatter").await?;
    let list = bookmarks(&mut hatter).await?;
    assert!(list.contains(FIRST_ADDRESS) && list.contains("alice@wonderland.lit"), "{list}");
    let search = "<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
                  <field var='withtext'><value>cake</value></field></x></query>";
    hatter.iq("set", Some(FIRST_ADDRESS), search).await?;
    let found = String::from(&expect_text(&mut hatter, "<forwarded").await?);
    assert!(found.contains("Or cake?") && found.contains("/alice"), "{found}");
    assert_eq!(count_messages(&mut hatter, FIRST_ADDRESS).await?, 2);
    Ok(())
}

#[tokio::test]
async fn message_bookmarks_the_conversation_for_its_recipient_also_after_it_was_closed() -> Result<()> {
    let node = DirectConfig::default().clients("limits: {maxRoomsPerSession: 1}").start().await?;
    let mut alice = node.login("alice").await?;
    let mut hatter = node.login("hatter").await?;
    subscribe(&mut hatter).await?;
    let mut without_pushes = node.login("hatter").await?;
    without_pushes.send_initial_presence().await?;
    let room = start(&mut alice, "hatter").await?;
    alice.join(&room, "Alice").await?;
    let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
    for _ in 0..2 {
        alice.send(&format!("<message type='groupchat' to='{room}'>{typing}</message>")).await?;
        expect_text(&mut alice, "<composing").await?;
        assert!(!bookmarks(&mut hatter).await?.contains(&room));
        alice.send_groupchat(&room, "Tea?").await?;
        expect_text(&mut hatter, "<conversation").await?;
        assert!(String::from(&expect_text(&mut without_pushes, "jabber:x:conference").await?).contains(&room));
        let retract = format!("<retract node='urn:xmpp:bookmarks:1'><item id='{room}'/></retract>");
        hatter
            .iq("set", None, &format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{retract}</pubsub>"))
            .await?;
    }
    hatter.join(&room, "Hatter").await?;
    hatter.join(ROOM, "Hatter").await?;
    chat(&mut without_pushes, "alice", "Goodbye").await?;
    without_pushes.close().await?;
    assert_eq!(alice.expect_body("Goodbye").await?.attr("from"), Some(&*format!("{room}/Hatter")));
    Ok(())
}

#[tokio::test]
async fn client_that_joins_writes_and_closes_at_once_leaves_its_message_and_no_occupant() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut alice = node.login("alice").await?;
    let room = start(&mut alice, "hatter").await?;
    alice.join(&room, "Alice").await?;
    let mut hatter = node.login("hatter").await?;
    let join = format!("<presence to='{room}/Hatter'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let message = format!("<message type='groupchat' to='{room}'><body>Late!</body></message>");
    hatter.send(&format!("{join}{message}</stream:stream>")).await?;
    alice.expect_body("Late!").await?;
    if run(&store_of(&node), &format!("occupants {room}")).await?.contains("hatter") {
        alice.expect("the leave", |stanza| stanza.attr("type") == Some("unavailable")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn gajim_is_invited_back_to_a_conversation_that_it_has_left() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut gajim = node.login("hatter").await?;
    gajim
        .send("<presence><c xmlns='http://jabber.org/protocol/caps' node='https://gajim.org' ver='1'/></presence>")
        .await?;
    let features = INFO.replace("/>", "><feature var='urn:xmpp:bookmarks:1+notify'/></query>");
    gajim.send(&format!("<iq type='result' id='caps-1'>{features}</iq>")).await?;
    let room = start(&mut gajim, "alice").await?;
    let leave = format!(
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'><item id='{room}'>\
         <conference xmlns='urn:xmpp:bookmarks:1' autojoin='false'><nick>H</nick></conference></item></publish></pubsub>"
    );
    gajim.iq("set", None, &leave).await?;
    assert!(!bookmarks(&mut gajim).await?.contains(&room));
    chat(&mut node.login("alice").await?, "hatter", "Come back").await?;
    expect_text(&mut gajim, "jabber:x:conference").await.map(drop)
}

#[tokio::test]
async fn only_the_two_members_have_access_and_neither_can_widen_it() -> Result<()> {
    let config = DirectConfig::default().service("admins: [alice@wonderland.lit, hare@wonderland.lit]");
    let mut node = config.clients("guests: Open").clients("publicUrl: https://chat.wonderland.lit").start().await?;
    let mut alice = node.login("alice").await?;
    let mut hare = node.login("hare").await?;
    assert_excluded(&mut hare, FIRST_ADDRESS).await?;
    let room = start(&mut alice, "hatter").await?;
    alice.join(&room, "Alice").await?;
    let muc = "http://jabber.org/protocol/muc";
    for (type_, request) in [
        ("get", format!("<query xmlns='{muc}#owner'/>")),
        ("set", format!("<query xmlns='{muc}#owner'><destroy/></query>")),
        ("set", format!("<query xmlns='{muc}#admin'><item jid='hare@{DOMAIN}' affiliation='member'/></query>")),
    ] {
        assert_eq!(condition(&alice.iq(type_, Some(&room), &request).await?), "forbidden", "{request}");
    }
    alice
        .send(&format!("<message to='{room}'><x xmlns='{muc}#user'><invite to='hare@{DOMAIN}'/></x></message>"))
        .await?;
    assert_eq!(next_error(&mut alice).await?, "not-allowed");
    let link = run(&store_of(&node), &format!("guest-link create {room}")).await.unwrap_err().to_string();
    assert!(link.contains("admits no guests"), "{link}");

    assert_excluded(&mut hare, &room).await?;
    let command = "<command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#rooms'>\
                   <x xmlns='jabber:x:data' type='submit'/></command>";
    for (type_, request) in [("set", command), ("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>")] {
        let list = String::from(&hare.iq(type_, Some(SERVICE), request).await?);
        assert!(list.contains(ROOM) && !list.contains(&room), "{list}");
    }
    let mut guest = node.connector()?.guest().await?;
    assert_excluded(&mut guest, &room).await?;
    assert_eq!(start(&mut guest, "alice").await?, "forbidden");

    run(&store_of(&node), &format!("occupants {room}")).await?;
    node.stop().await?;
    assert!(node.child().log().lines().any(|line| line.contains("administration call") && line.contains(&room)));
    Ok(())
}

/// Alice uses the first node, and the Dodo the second.
async fn check_replaced_account(store: &str, nodes: [&DirectNode; 2]) -> Result<()> {
    run(store, "account add dodo").await?;
    let mut alice = nodes[0].login("alice").await?;
    let mut dodo = nodes[1].login("dodo").await?;
    let (old, same) = tokio::try_join!(start(&mut alice, "dodo"), start(&mut dodo, "alice"))?;
    assert_eq!(old, same);
    dodo.join(&old, "Dodo").await?;
    chat(&mut alice, "dodo", "A secret").await?;
    dodo.expect_body("A secret").await?;

    run(store, "account delete dodo --yes").await?;
    run(store, "account release dodo --force").await?;
    run(store, "account add dodo").await?;
    let mut dodo = nodes[1].login("dodo").await?;
    assert!(!bookmarks(&mut dodo).await?.contains(&old));
    assert_excluded(&mut dodo, &old).await?;
    alice.send_groupchat(&old, "Another secret").await?;
    assert_eq!(next_error(&mut alice).await?, "gone");
    let new = start(&mut dodo, "alice").await?;
    assert_eq!(count_messages(&mut dodo, &new).await?, 0);
    assert_eq!(start(&mut alice, "dodo").await?, new);

    run(store, "erase dodo@wonderland.lit --yes").await?;
    let list = bookmarks(&mut alice).await?;
    assert!(list.contains(&old) && !list.contains("dodo"), "{list}");
    assert_eq!(count_messages(&mut alice, &old).await?, 1);
    Ok(())
}

#[tokio::test]
async fn new_account_of_the_same_name_starts_empty() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    check_replaced_account(&store_of(&node), [&node, &node]).await
}

#[tokio::test]
async fn block_stops_messages_in_both_directions_until_it_is_lifted() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut alice = node.login("alice").await?;
    let mut hatter = node.login("hatter").await?;
    alice.send_initial_presence().await?;
    let room = start(&mut hatter, "alice").await?;
    hatter.join(&room, "Hatter").await?;
    let block = |jid| format!("<block xmlns='urn:xmpp:blocking'><item jid='{jid}'/></block>");
    assert_eq!(condition(&alice.iq("set", None, &block("@")).await?), "bad-request");
    alice.iq("set", None, &block("hatter@wonderland.lit")).await?;
    expect_text(&mut alice, "<block").await?;
    let list = "<blocklist xmlns='urn:xmpp:blocking'/>";
    assert!(String::from(&alice.iq("get", None, list).await?).contains("hatter@"));
    assert_eq!(condition(&node.login("hare").await?.iq("get", Some(alice.bare()), list).await?), "forbidden");

    hatter.send_groupchat(&room, "In the room").await?;
    chat(&mut hatter, "alice", "To the account").await?;
    for _ in 0..2 {
        assert_eq!(next_error(&mut hatter).await?, "service-unavailable");
    }
    chat(&mut alice, "hatter", "The last word").await?;
    expect_text(&mut alice, "urn:xmpp:blocking:errors").await?;
    assert!(!bookmarks(&mut alice).await?.contains(&room));
    alice.iq("set", None, &block(DOMAIN)).await?;
    assert_eq!(start(&mut node.login("hare").await?, "alice").await?, "service-unavailable");

    alice.iq("set", None, "<unblock xmlns='urn:xmpp:blocking'/>").await?;
    expect_text(&mut alice, "<unblock").await?;
    hatter.send_groupchat(&room, "Sorry").await?;
    assert_eq!(count_messages(&mut hatter, &room).await?, 1);
    Ok(())
}

#[tokio::test]
async fn limit_on_new_conversations_affects_only_the_sender() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut alice = node.login("alice").await?;
    assert_eq!(start(&mut alice, "alice").await?, "bad-request");
    assert_eq!(start(&mut alice, "@").await?, "bad-request");
    for _ in 0..60 {
        assert_eq!(start(&mut alice, "nobody").await?, "item-not-found");
    }
    assert_eq!(start(&mut alice, "hatter").await?, "resource-constraint");
    assert_eq!(start(&mut node.login("hatter").await?, "alice").await?, FIRST_ADDRESS);
    assert_eq!(start(&mut alice, "hatter").await?, FIRST_ADDRESS);
    Ok(())
}

#[tokio::test]
async fn administrator_can_ban_a_sender_empty_a_conversation_and_switch_writing_off() -> Result<()> {
    let mut node = DirectConfig::default().start().await?;
    let store = store_of(&node);
    run(&store, "ban hare@wonderland.lit --all-rooms").await?;
    assert_eq!(start(&mut node.login("hare").await?, "alice").await?, "forbidden");
    let mut alice = node.login("alice").await?;
    chat(&mut alice, "hatter", "Destroyed").await?;
    assert_eq!(count_messages(&mut alice, FIRST_ADDRESS).await?, 1);
    run(&store, &format!("destroy {FIRST_ADDRESS} --yes")).await?;
    chat(&mut alice, "hatter", "Kept").await?;
    assert_eq!(count_messages(&mut alice, FIRST_ADDRESS).await?, 1);

    node.reconfigure(|config| config.clients.push("conversations: false".to_owned()))?;
    node.stop().await?;
    node.start_again().await?;
    let mut alice = node.login("alice").await?;
    assert_eq!(start(&mut alice, "hare").await?, "not-allowed");
    alice.send_groupchat(FIRST_ADDRESS, "Refused").await?;
    assert_eq!(next_error(&mut alice).await?, "not-allowed");
    assert_eq!(count_messages(&mut alice, FIRST_ADDRESS).await?, 1);
    Ok(())
}

#[tokio::test]
async fn manifest_cannot_declare_a_reserved_address() {
    let localpart = FIRST_ADDRESS.split('@').next().unwrap();
    let manifests = format!(
        "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: tea}}\n\
         spec: {{serviceRef: {{name: rooms}}, localpart: '{localpart}'}}"
    );
    let error = format!("{:#}", DirectConfig { manifests, ..DirectConfig::default() }.start().await.unwrap_err());
    assert!(error.contains("reserved for a private conversation"), "{error}");
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_test_postgres::{Durability, Server};

    use super::*;

    #[tokio::test]
    async fn conversation_works_across_nodes_and_ends_with_the_account() -> Result<()> {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await?.unwrap();
        let url = postgres.database_url().unwrap();
        let first = DirectConfig::default().shared_store(&url, "a", "30s").start().await?;
        let second = DirectConfig::default().shared_store(&url, "b", "30s").start().await?;
        check_replaced_account(&url, [&first, &second]).await
    }
}
