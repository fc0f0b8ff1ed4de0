//! Tests conversations and erasure between the ships of a hub. Each site is a process.

mod invitations;

use anyhow::Result;
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, HUB};

use super::{assert_excluded, bookmarks, condition, count_messages, next_error};
use crate::accounts::expect_text;

/// The user domains of the hub and the ships. Every site has the same account names.
const DOMAINS: [&str; 4] = ["hub.lit", "a.lit", "b.lit", "c.lit"];

async fn start_fleet<const SITES: usize>() -> Fleet<SITES> {
    let mut fleet = Fleet::with_certificates(std::array::from_fn(|site| DOMAINS[site])).await;
    let sharing = "sharesUserRooms: true, timers: {retry: 1s}";
    for (index, site) in fleet.sites.iter().enumerate() {
        site.declare_accounts(&["alice", "hatter", "hare"]);
        if index != HUB {
            fleet.declare_peer(HUB, index, &format!("vouch: {{domains: [{}]}}, {sharing}", site.domain));
            fleet.declare_peer(index, HUB, &format!("vouch: {{any: true}}, {sharing}"));
            site.declare_room("ops", "federation: {jidExposure: Real, uplink: {candidates: [{peer: hub.lit}]}}");
        }
    }
    fleet.start().await;
    fleet
}

/// Returns the address of the conversation, or the condition of the error.
async fn start(client: &mut DirectClient, with: &str) -> Result<String> {
    let reply =
        client.iq("set", None, &format!("<conversation xmlns='urn:warren:conversations:0' with='{with}'/>")).await?;
    Ok(reply.children().find_map(|child| child.attr("room")).unwrap_or(condition(&reply)).to_owned())
}

/// Writes without joining, and waits until the message is stored. Returns the address of the conversation.
async fn write(client: &mut DirectClient, to: &str, body: &str) -> Result<String> {
    client.send(&format!("<message type='chat' to='{to}'><body>{body}</body></message>")).await?;
    let room = start(client, to).await?;
    count_messages(client, &room).await?;
    Ok(room)
}

fn copy_at(room: &str, domain: &str) -> String {
    format!("{}@rooms.{domain}", room.split('@').next().unwrap())
}

#[tokio::test]
async fn messages_between_offline_ships_arrive_once_and_only_for_the_two_users() -> Result<()> {
    let mut fleet = start_fleet().await;
    let [hub, a, b, c] = &mut fleet.sites;
    hub.kill().await;
    let mutual = write(&mut a.login("alice").await?, "hatter@b.lit", "Tea?").await?;
    assert_eq!(write(&mut b.login("hatter").await?, "alice@a.lit", "Cake?").await?, copy_at(&mutual, "b.lit"));
    let one_way = write(&mut a.login("hatter").await?, "hare@b.lit", "Butter?").await?;
    a.kill().await;
    b.kill().await;

    // The ships are never online together, and no user is connected.
    hub.start().await;
    a.start().await;
    hub.wait_for(&format!("log {}", copy_at(&mutual, "hub.lit")), "Tea?").await;
    hub.wait_for(&format!("log {}", copy_at(&one_way, "hub.lit")), "Butter?").await;
    a.kill().await;
    hub.kill().await;
    b.start().await;
    hub.start().await;
    let log = b.wait_for(&format!("log {}", copy_at(&one_way, "b.lit")), "Butter?").await;
    assert_eq!(log.matches("Butter?").count(), 1, "{log}");
    let list = bookmarks(&mut b.login("hare").await?).await?;
    assert!(list.contains(&copy_at(&one_way, "b.lit")) && list.contains("hatter@a.lit"), "{list}");

    a.start().await;
    a.wait_for(&format!("log {mutual}"), "Cake?").await;
    write(&mut a.login("alice").await?, "hatter@b.lit", "Both!").await?;
    for (node, domain) in [(&*a, "a.lit"), (&*b, "b.lit")] {
        let log = node.wait_for(&format!("log {}", copy_at(&mutual, domain)), "Both!").await;
        assert_eq!(["Tea?", "Cake?"].map(|body| log.matches(body).count()), [1, 1], "{log}");
    }
    for (node, domain) in [(&*hub, "hub.lit"), (&*b, "b.lit"), (&*c, "c.lit")] {
        assert_excluded(&mut node.login("alice").await?, &copy_at(&mutual, domain)).await?;
    }
    assert!(!c.ok("rooms").await.contains("dm~"));
    let rooms = hub.ok("rooms").await;
    assert!(rooms.lines().any(|line| line.starts_with("dm~") && line.contains(" conversation ")), "{rooms}");
    Ok(())
}

#[tokio::test]
async fn blocked_conversation_passes_only_retractions_between_the_sites() -> Result<()> {
    let fleet = start_fleet().await;
    let [_, a, b] = &fleet.sites;
    // One blocker is at the upstream end of the chain, and one at the downstream end.
    for (name, own_site, other_site) in [("alice", a, b), ("hatter", b, a)] {
        let mut blocker = own_site.login(name).await?;
        let mut blocked = other_site.login(name).await?;
        let own_room = start(&mut blocker, blocked.bare()).await?;
        let other_room = start(&mut blocked, blocker.bare()).await?;
        super::blocking::check_conversation(&mut blocker, &mut blocked, [&own_room, &other_room]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn sender_learns_of_a_block_a_replaced_account_and_a_wrong_address() -> Result<()> {
    let fleet = start_fleet().await;
    let [hub, a, b] = &fleet.sites;
    b.ok("account add dodo").await;
    let mut alice = a.login("alice").await?;
    let mut dodo = b.login("dodo").await?;
    dodo.iq("set", None, "<block xmlns='urn:xmpp:blocking'><item jid='alice@a.lit'/></block>").await?;
    let old = start(&mut alice, "dodo@b.lit").await?;
    alice.join(&old, "Alice").await?;
    alice.send_groupchat(&old, "Unwanted").await?;
    expect_text(&mut alice, "were not delivered").await?;
    assert!(!bookmarks(&mut dodo).await?.contains("dm~"));
    dodo.iq("set", None, "<unblock xmlns='urn:xmpp:blocking'/>").await?;
    alice.send_groupchat(&old, "A secret").await?;
    assert!(!b.wait_for(&format!("log {}", copy_at(&old, "b.lit")), "A secret").await.contains("Unwanted"));

    b.ok("account delete dodo --yes").await;
    b.ok("account release dodo --force").await;
    b.ok("account add dodo").await;
    alice.send_groupchat(&old, "Another secret").await?;
    expect_text(&mut alice, "has ended").await?;
    alice.send_groupchat(&old, "Hello?").await?;
    assert_eq!(next_error(&mut alice).await?, "gone");
    let mut dodo = b.login("dodo").await?;
    assert_excluded(&mut dodo, &copy_at(&old, "b.lit")).await?;
    let new = copy_at(&write(&mut alice, "dodo@b.lit", "Welcome").await?, "b.lit");
    assert_eq!(start(&mut dodo, "alice@a.lit").await?, new);
    assert!(!b.wait_for(&format!("log {new}"), "Welcome").await.contains("secret"));

    assert_eq!(start(&mut hub.login("alice").await?, "dodo@nowhere.lit").await?, "not-allowed");
    for address in ["nobody@b.lit", "dodo@nowhere.lit"] {
        let room = start(&mut alice, address).await?;
        alice.send_groupchat(&room, "Anybody?").await?;
        a.wait_for(&format!("log {room}"), "has ended").await;
    }
    Ok(())
}

#[tokio::test]
async fn erasure_passes_the_hub_and_is_confirmed_by_an_offline_ship_when_it_returns() -> Result<()> {
    let mut fleet = start_fleet().await;
    let [hub, a, b] = &mut fleet.sites;
    let mut hatter = b.login("hatter").await?;
    hatter.join("ops@rooms.b.lit", "Hatter").await?;
    hatter.send_groupchat("ops@rooms.b.lit", "A riddle").await?;
    let mut alice = a.login("alice").await?;
    alice.join("ops@rooms.a.lit", "Alice").await?;
    alice.expect_body("A riddle").await?;
    alice.send_groupchat("ops@rooms.a.lit", "An open secret").await?;
    hatter.expect_body("An open secret").await?;
    let private = write(&mut alice, "hatter@b.lit", "A secret").await?;
    b.wait_for(&format!("log {}", copy_at(&private, "b.lit")), "A secret").await;
    b.kill().await;

    let first = a.ok("erase alice@a.lit --yes").await;
    assert!(first.contains("Not confirmed yet: "), "{first}");
    let partial = a.wait_for("erase alice@a.lit", "Confirmed by: rooms.hub.lit\n").await;
    assert!(partial.contains("Not confirmed yet: rooms.b.lit."), "{partial}");
    let foreign = a.ok("erase hatter@b.lit --yes").await;
    assert!(foreign.contains("contact the operators of ops@rooms.hub.lit"), "{foreign}");
    hub.kill().await;
    b.start().await;
    hub.start().await;
    a.wait_for("erase alice@a.lit", "Confirmed by: rooms.b.lit, rooms.hub.lit\n").await;

    for (node, domain) in [(&*hub, "hub.lit"), (&*b, "b.lit")] {
        let logs = node.wait_for(&format!("log ops@rooms.{domain}"), "A riddle").await
            + &node.ok(&format!("log {}", copy_at(&private, domain))).await;
        assert!(!logs.contains("secret") && !logs.to_lowercase().contains("alice"), "{logs}");
    }
    let list = bookmarks(&mut b.login("hatter").await?).await?;
    assert!(list.contains("dm~") && !list.contains("alice"), "{list}");
    Ok(())
}
