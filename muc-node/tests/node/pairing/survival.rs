//! Shared rooms on paired sites that lose their stores, are restored, or are paired again.

use anyhow::{Result, bail};
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, HUB, Site};
use warren_xmpp::ns;

use super::two_sites;
use crate::accounts::expect_text;
use crate::common::retry;

const DOMAINS: [&str; 3] = ["hq.lit", "a.lit", "b.lit"];
const A: usize = 1;
const B: usize = 2;
pub(super) const ROOM: &str = "plans@rooms.a.lit";
pub(super) const COPY: &str = "plans%rooms.a.lit@rooms.b.lit";
const OPS: &str = "ops@rooms.hq.lit";
const OPS_ABOARD: &str = "ops@rooms.ship.lit";

async fn pair_again(fleet: &Fleet<3>, ship: usize) {
    fleet.pair(HUB, ship, "--rooms ops").await;
    fleet.sites[ship].wait_for_finding("peer check hub", "✓ authentication").await;
}

/// Shares a room of ship a with a user of ship b, and returns that user's client.
pub(super) async fn share<const SITES: usize>(fleet: &Fleet<SITES>) -> Result<DirectClient> {
    let mut owner = fleet.sites[A].enter(ROOM).await?;
    let invitation = format!("<x xmlns='{}'><invite to='alice@b.lit'/></x>", ns::MUC_USER);
    owner.send(&format!("<message to='{ROOM}'>{invitation}</message>")).await?;
    owner.send_groupchat(ROOM, "Tea?").await?;
    fleet.sites[B].wait_for(&format!("log {COPY}"), "Tea?").await;
    let mut invitee = fleet.sites[B].enter(COPY).await?;
    invitee.send_groupchat(COPY, "Gladly").await?;
    owner.expect_body("Gladly").await?;
    Ok(invitee)
}

#[tokio::test]
async fn copies_outlive_the_store_of_their_source_until_an_administrator_destroys_them() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    let mut invitee = share(&fleet).await?;
    fleet.sites[A].lose_store().await;
    pair_again(&fleet, A).await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    expect_text(&mut invitee, "no longer has this room").await?;
    let log = fleet.sites[B].ok(&format!("log {COPY}")).await;
    assert!(["Tea?", "Gladly", "Anyone?"].iter().all(|text| log.contains(text)), "{log}");

    fleet.sites[HUB].wait_for_finding("status", "CopyDetached").await;
    assert!(fleet.sites[B].wait_for_finding("status", "CopyDetached").await.contains(COPY));
    let rooms = fleet.sites[B].ok("rooms").await;
    assert!(rooms.lines().any(|line| line.contains(COPY) && line.contains("detached")), "{rooms}");
    fleet.sites[B].ok(&format!("destroy {COPY} --yes")).await;
    fleet.sites[B].node().wait_for_log("an administrator destroyed it").await;
    assert!(!fleet.sites[B].ok("rooms").await.contains(COPY));
    Ok(())
}

#[tokio::test]
async fn shared_room_reconnects_through_a_rebuilt_hub() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    let mut invitee = share(&fleet).await?;
    fleet.sites[HUB].lose_store().await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    pair_again(&fleet, B).await;
    pair_again(&fleet, A).await;
    fleet.sites[A].wait_for(&format!("log {ROOM}"), "Anyone?").await;
    Ok(())
}

#[tokio::test]
async fn shared_room_heals_after_a_restore_of_the_hub() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    fleet.sites[HUB].back_up().await;
    let mut invitee = share(&fleet).await?;
    // The owner's site has nothing left to send that would reveal the loss.
    let is_drained = |peers: &str| peers.split("\"backlog\": ").skip(1).all(|rest| rest.starts_with('0'));
    fleet.sites[A].wait_until("peers --output json", is_drained).await;
    fleet.sites[HUB].lose_store().await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    fleet.sites[A].wait_for(&format!("log {ROOM}"), "Anyone?").await;
    Ok(())
}

#[tokio::test]
async fn revoked_ship_keeps_its_copies_and_catches_up_after_a_new_pairing() -> Result<()> {
    let fleet = Fleet::paired(DOMAINS).await;
    let mut invitee = share(&fleet).await?;
    fleet.sites[HUB].ok("peer revoke b.lit --yes").await;
    fleet.sites[B].wait_for_finding("peer check hub", "the hub has no pairing with this site").await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    pair_again(&fleet, B).await;
    fleet.sites[A].wait_for(&format!("log {ROOM}"), "Anyone?").await;
    Ok(())
}

/// Makes `ops` members-only, with two members on the ship. Returns the client of its owner.
async fn restrict_ops(hub: &Site) -> Result<DirectClient> {
    let spec = "federation: {jidExposure: Real}, config: {membersOnly: true}, \
                affiliations: {entries: [{jid: alice@hq.lit, affiliation: Owner}]}";
    hub.declare_room("ops", spec);
    hub.ok("reload").await;
    let mut owner = hub.enter(OPS).await?;
    for user in ["alice@ship.lit", "bob@ship.lit"] {
        set_affiliation(&mut owner, user, "member").await?;
    }
    Ok(owner)
}

async fn set_affiliation(owner: &mut DirectClient, user: &str, affiliation: &str) -> Result<()> {
    let query = format!("<query xmlns='{}'><item jid='{user}' affiliation='{affiliation}'/></query>", ns::MUC_ADMIN);
    assert_eq!(owner.iq("set", Some(OPS), &query).await?.attr("type"), Some("result"));
    Ok(())
}

#[tokio::test]
async fn removed_member_stays_out_after_a_restore_of_the_hub() -> Result<()> {
    let [mut hub, ship] = two_sites().await;
    let mut owner = restrict_ops(&hub).await?;
    ship.join(&hub.invite("ship.lit").await).await;
    let mut member = ship.enter(OPS_ABOARD).await?;
    hub.back_up().await;
    set_affiliation(&mut owner, "alice@ship.lit", "none").await?;
    expect_text(&mut member, "code='321'").await?;
    hub.lose_store().await;
    let mut owner = hub.enter(OPS).await?;
    // A later change of the list does not concern the removed member.
    set_affiliation(&mut owner, "mallory@ship.lit", "outcast").await?;
    ship.wait_for(&format!("bans --room {OPS_ABOARD}"), "mallory").await;
    assert!(ship.enter(OPS_ABOARD).await.is_err());
    hub.node().wait_for_log("restored from a backup").await;
    Ok(())
}

pub async fn write(site: &Site, to: &str, body: &str) -> Result<DirectClient> {
    let mut client = site.login("alice").await?;
    client.send(&format!("<message type='chat' to='{to}'><body>{body}</body></message>")).await?;
    Ok(client)
}

/// Waits until a conversation of `site` has `text`, and returns its log.
pub async fn conversation_with(site: &Site, text: &str) -> String {
    retry(async || {
        let rooms = site.ok("rooms").await;
        for room in rooms.split_whitespace().filter(|word| word.starts_with("dm~")) {
            let log = site.ok(&format!("log {room}")).await;
            if log.contains(text) {
                return Ok(log);
            }
        }
        bail!("no conversation has {text:?}: {rooms}")
    })
    .await
}

#[tokio::test]
async fn first_messages_from_a_rebuilt_ship_reach_its_earlier_contacts() -> Result<()> {
    let mut fleet = Fleet::paired(DOMAINS).await;
    // The user with the greater address has the upstream copy, so the two directions differ.
    let _first = write(&fleet.sites[A], "alice@b.lit", "Before").await?;
    conversation_with(&fleet.sites[B], "Before").await;
    fleet.sites[A].lose_store().await;
    pair_again(&fleet, A).await;
    let _second = write(&fleet.sites[A], "alice@b.lit", "New disk on a").await?;
    assert!(!conversation_with(&fleet.sites[B], "New disk on a").await.contains("Before"));

    fleet.sites[B].lose_store().await;
    let mut third = write(&fleet.sites[B], "alice@a.lit", "New disk on b").await?;
    third.send("<message type='chat' to='alice@a.lit'><body>And more</body></message>").await?;
    conversation_with(&fleet.sites[B], "And more").await;
    pair_again(&fleet, B).await;
    // Each message may pass through a different number of ended conversations, so either can arrive first.
    conversation_with(&fleet.sites[A], "New disk on b").await;
    assert_eq!(conversation_with(&fleet.sites[A], "And more").await.matches("New disk on").count(), 1);
    assert!(!conversation_with(&fleet.sites[B], "continues as a new one").await.contains("Check the address"));
    Ok(())
}

#[tokio::test]
async fn occupied_room_sends_no_earlier_message_to_its_first_uplink() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    fleet.sites[A].declare_room("ops", "");
    fleet.start().await;
    fleet.pair(HUB, A, "--rooms ops").await;
    let [hub, ship] = &fleet.sites;
    let mut occupant = ship.say("Confidential").await;
    // Only the uplink changes, because a visible change would log an entry after the message.
    ship.declare_room("ops", "federation: {jidExposure: Real, uplink: {candidates: [{peer: hub}]}}");
    ship.ok("reload").await;
    occupant.send_groupchat(OPS_ABOARD, "Ahoy").await?;
    let log = hub.wait_for(&format!("log {OPS}"), "Ahoy").await;
    assert!(!log.contains("Confidential"), "{log}");
    Ok(())
}
