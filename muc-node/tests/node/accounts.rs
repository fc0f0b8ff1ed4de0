//! Tests the accounts of direct users from end to end: the commands, groups, account data and offline messages.

use anyhow::{Result, ensure};
use minidom::Element;
use tokio::process::Command;
use warren_testkit::direct::{DirectClient, DirectConfig, DirectNode, PASSWORD, ROOM};

use crate::common::output_of;

const OPS: &str = "ops@rooms.wonderland.lit";
const OPS_MANIFEST: &str = "\
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: ops}
spec:
  serviceRef: {name: rooms}
  config: {membersOnly: true}
  groups: [{name: sre, affiliation: Member}]
  bookmark: true
";
const VCARD: &str = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>YWJj</BINVAL></PHOTO></vCard>";

fn config() -> DirectConfig {
    DirectConfig { manifests: OPS_MANIFEST.to_owned(), ..DirectConfig::default() }
}

/// Runs a command with [`PASSWORD`] on standard input. Returns its standard output, or fails with its standard error.
pub async fn run(store: &str, line: &str) -> Result<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_muc-node"));
    command.args(line.split(' ')).args(["--store", store]);
    let output = output_of(&mut command, &format!("{PASSWORD}\n")).await;
    ensure!(output.code == 0, "{line}: {}", output.err);
    Ok(output.out)
}

pub fn store_of(node: &DirectNode) -> String {
    format!("sqlite:{}", node.store().display())
}

pub async fn expect_text(client: &mut DirectClient, text: &str) -> Result<Element> {
    client.expect(text, |stanza| String::from(stanza).contains(text)).await
}

/// Sends initial presence with capabilities that ask for the notifications of the avatar and the bookmarks.
pub async fn subscribe(client: &mut DirectClient) -> Result<()> {
    client.send("<presence><c xmlns='http://jabber.org/protocol/caps' node='test' ver='1'/></presence>").await?;
    let request = expect_text(client, "test#1").await?;
    let id = request.attr("id").unwrap();
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'><feature var='urn:xmpp:bookmarks:1+notify'/>\
                 <feature var='urn:xmpp:avatar:metadata+notify'/></query>";
    client.send(&format!("<iq type='result' id='{id}'>{query}</iq>")).await
}

/// Gives a new account a group, takes the group away, and disables the account. Its two clients use `nodes`.
async fn group_admits_and_commands_revoke(store: &str, nodes: [&DirectNode; 2]) -> Result<()> {
    ensure!(nodes[0].login("alice").await?.join(OPS, "Alice").await.is_err(), "a user outside the group was admitted");
    run(store, "account add dodo --groups sre").await?;
    let mut clients = [nodes[0].login("dodo").await?, nodes[1].login("dodo").await?];
    for client in &mut clients {
        subscribe(client).await?;
        let request = "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>";
        ensure!(String::from(&client.iq("get", None, request).await?).contains(OPS), "the room has no bookmark");
        client.join(OPS, "Dodo").await?;
    }
    clients[0].iq("set", None, VCARD).await?;
    expect_text(&mut clients[1], "urn:xmpp:avatar:metadata").await?;

    run(store, "account set-groups dodo --none").await?;
    for client in &mut clients {
        expect_text(client, "321").await?;
        expect_text(client, "<retract").await?;
    }
    run(store, "account disable dodo").await?;
    for client in &mut clients {
        assert_eq!(client.expect_stream_error().await?, "not-authorized");
    }
    ensure!(nodes[1].login("dodo").await.is_err_and(|error| format!("{error:#}").contains("account-disabled")));
    Ok(())
}

#[tokio::test]
async fn commands_manage_accounts_and_are_audited_without_secrets() -> Result<()> {
    let mut node =
        config().clients("guests: Invited").clients("publicUrl: https://chat.wonderland.lit").start().await?;
    let store = store_of(&node);
    group_admits_and_commands_revoke(&store, [&node, &node]).await?;
    let list = run(&store, "account list").await?;
    let columns =
        |name| list.lines().find(|line| line.starts_with(name)).unwrap().split_whitespace().collect::<Vec<_>>();
    assert_eq!(
        (&columns("alice@")[1..3], &columns("dodo@")[1..3]),
        (&["secret", "active"][..], &["local", "disabled"][..])
    );

    run(&store, "account enable dodo").await?;
    run(&store, "account set-password dodo").await?;
    node.login("dodo").await?;
    for (line, problem) in [
        ("account add dodo", "already exists"),
        ("account add guest-1", "not allowed"),
        ("account set-password alice", "Secret"),
        ("account disable nobody", "there is no account"),
        ("app-password create dodo laptop", "needs no app password"),
        ("guest-link create absent@rooms.wonderland.lit", "there is no room"),
    ] {
        let error = run(&store, line).await.unwrap_err().to_string();
        assert!(error.contains(problem), "{error}");
    }

    let url = run(&store, &format!("guest-link create {OPS} --max-uses 3")).await?;
    let token = url.trim().strip_prefix("https://chat.wonderland.lit/invite/").unwrap();
    let links: serde_json::Value = serde_json::from_str(&run(&store, "guest-link list -o json").await?)?;
    assert_eq!(links[0]["maxUses"], 3);
    run(&store, &format!("guest-link revoke {}", links[0]["id"])).await?;
    run(&store, "account delete dodo --yes").await?;
    ensure!(node.login("dodo").await.is_err());

    node.stop().await?;
    let log = node.child().log();
    assert!(log.lines().any(|line| line.contains("account disable") && line.contains("dodo")), "{log}");
    assert!([PASSWORD, token, "$scram$"].iter().all(|secret| !log.contains(secret)), "{log}");
    Ok(())
}

#[tokio::test]
async fn occupants_see_an_avatar_and_backup_and_erase_cover_it() -> Result<()> {
    let mut node = config().start().await?;
    let (mut alice, mut hatter) = (node.login("alice").await?, node.login("hatter").await?);
    alice.iq("set", None, VCARD).await?;
    hatter.join(ROOM, "Hatter").await?;
    alice.join(ROOM, "Alice").await?;
    expect_text(&mut hatter, "a9993e364706816aba3e25717850c26c9cd0d89d").await?;
    let vcard = hatter.iq("get", Some(&format!("{ROOM}/Alice")), "<vCard xmlns='vcard-temp'/>").await?;
    assert!(String::from(&vcard).contains("YWJj"), "{vcard:?}");

    let copy = node.store().with_extension("copy");
    run(&store_of(&node), &format!("backup {}", copy.display())).await?;
    // The first erasure goes through the node, and the second opens the copy directly.
    for store in [store_of(&node), format!("sqlite:{}", copy.display())] {
        let report = run(&store, "erase alice@wonderland.lit --yes").await?;
        assert!(report.contains("of the account: 3, which are erased"), "{report}");
        let report = run(&store, "erase alice@wonderland.lit").await?;
        assert!(report.contains("of the account: 0, which would be erased"), "{report}");
    }
    node.stop().await
}

#[tokio::test]
async fn invitation_and_mention_wait_for_an_offline_user_across_a_restart() -> Result<()> {
    let mut node = DirectConfig { accounts: vec!["alice(sre)".into(), "hare(sre)".into()], ..config() }.start().await?;
    let mut hare = node.login("hare").await?;
    hare.join(OPS, "Hare").await?;
    let mut alice = node.login("alice").await?;
    alice.join(OPS, "Alice").await?;
    hare.close().await?;
    alice.expect("the leave", |stanza| stanza.attr("type") == Some("unavailable")).await?;
    alice.join(ROOM, "Alice").await?;
    let invite = "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='hare@wonderland.lit'/></x>";
    alice.send(&format!("<message to='{ROOM}'>{invite}</message>")).await?;
    alice.send_groupchat(OPS, "Hare: tea?").await?;
    alice.expect_body("Hare: tea?").await?;
    node.stop().await?;
    node.start_again().await?;

    let mut hare = node.login("hare").await?;
    hare.send_initial_presence().await?;
    expect_text(&mut hare, "invites you to the room").await?;
    assert!(hare.expect_body("Alice: Hare: tea?").await?.has_child("delay", "urn:xmpp:delay"));
    Ok(())
}

#[tokio::test]
async fn nick_within_a_text_without_spaces_is_a_mention() -> Result<()> {
    let node = DirectConfig { accounts: vec!["alice(sre)".into(), "hare(sre)".into()], ..config() }.start().await?;
    let mut hare = node.login("hare").await?;
    hare.join(OPS, "田中").await?;
    let mut alice = node.login("alice").await?;
    alice.join(OPS, "Alice").await?;
    hare.close().await?;
    alice.expect("the leave", |stanza| stanza.attr("type") == Some("unavailable")).await?;
    for body in ["明日は田中さんと", "请Hare看", "Hares"] {
        alice.send_groupchat(OPS, body).await?;
        alice.expect_body(body).await?;
    }
    let mut hare = node.login("hare").await?;
    let request = "<unread xmlns='urn:warren:unread:0' nick='田中'><word>hare</word></unread>";
    let counts = hare.iq("get", Some(OPS), request).await?;
    assert_eq!(counts.children().find_map(|unread| unread.attr("mentions")), Some("2"));
    hare.send_initial_presence().await?;
    hare.expect_body("Alice: 明日は田中さんと").await?;
    Ok(())
}

#[tokio::test]
async fn retraction_and_erasure_reach_the_mentions_that_wait_for_a_user() -> Result<()> {
    let accounts = vec!["alice(sre)".into(), "hare(sre)".into(), "hatter(sre)".into()];
    let node = DirectConfig { accounts, ..config() }.start().await?;
    let mut hare = node.login("hare").await?;
    hare.join(OPS, "Hare").await?;
    let (mut alice, mut hatter) = (node.login("alice").await?, node.login("hatter").await?);
    alice.join(OPS, "Alice").await?;
    hatter.join(OPS, "Hatter").await?;
    hare.close().await?;
    alice.expect("the leave", |stanza| stanza.attr("type") == Some("unavailable")).await?;

    alice.send(&format!("<message type='groupchat' id='m' to='{OPS}'><body>Hare: retracted</body></message>")).await?;
    hatter.expect_body("Hare: retracted").await?;
    hatter.send_groupchat(OPS, "Hare: erased").await?;
    alice.expect_body("Hare: erased").await?;
    let retract = "<retract xmlns='urn:xmpp:message-retract:1' id='m'/>";
    alice.send(&format!("<message type='groupchat' id='r' to='{OPS}'>{retract}</message>")).await?;
    alice.send_groupchat(OPS, "Hare: kept").await?;
    alice.expect_body("Hare: kept").await?;
    run(&store_of(&node), "erase hatter@wonderland.lit --yes").await?;

    let mut hare = node.login("hare").await?;
    hare.send("<presence/>").await?;
    // Waiting messages arrive in order.
    let first = String::from(&expect_text(&mut hare, "Hare: ").await?);
    assert!(first.contains("Hare: kept"), "{first}");
    Ok(())
}

#[tokio::test]
async fn anonymous_guest_joins_open_rooms_but_creates_none() -> Result<()> {
    let node = config().clients("guests: Open").start().await?;
    let mut guest = node.connector()?.guest().await?;
    guest.join(ROOM, "Guest").await?;
    let new_room = "new@rooms.wonderland.lit";
    ensure!(guest.join(OPS, "Guest").await.is_err() && guest.join(new_room, "Guest").await.is_err());
    node.login("alice").await?.join(new_room, "Alice").await.map(drop)
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_test_postgres::{Durability, Server};

    use super::*;

    #[tokio::test]
    async fn groups_data_and_revocations_reach_every_node() -> Result<()> {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await?.unwrap();
        let url = postgres.database_url().unwrap();
        let first = config().shared_store(&url, "a", "30s").start().await?;
        let second = config().shared_store(&url, "b", "30s").start().await?;
        group_admits_and_commands_revoke(&url, [&first, &second]).await
    }
}
