//! Shared rooms on paired sites that lose their stores, are restored, or are paired again.

use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::time::sleep;
use warren_testkit::direct::DirectClient;
use warren_testkit::peers::Dns;
use warren_xmpp::ns;

use super::site::{HEADER, Site};
use super::two_sites;
use crate::accounts::expect_text;
use crate::common::TIMEOUT;

const ROOM: &str = "plans@rooms.a.lit";
const COPY: &str = "plans%rooms.a.lit@rooms.b.lit";
const OPS: &str = "ops@rooms.hq.lit";
const OPS_ABOARD: &str = "ops@rooms.ship.lit";

struct Fleet {
    hub: Site,
    a: Site,
    b: Site,
    _dns: Dns,
}

async fn pair(hub: &Site, ship: &Site, name: &str) {
    let code = hub.invite(&format!("{name} --replace")).await;
    ship.ok(&format!("peer join {code} --replace")).await;
    ship.wait_for("peer check hub", "✓ authentication").await;
}

impl Fleet {
    async fn start() -> Result<Self> {
        let dns = Dns::start().await?;
        let (hub, a, b) =
            tokio::join!(Site::start("hq.lit", &dns), Site::start("a.lit", &dns), Site::start("b.lit", &dns));
        for (ship, name) in [(&a, "a.lit"), (&b, "b.lit")] {
            ship.join(&hub.invite(name).await).await;
        }
        Ok(Self { hub, a, b, _dns: dns })
    }

    /// Shares a room of ship a with a user of ship b, and returns that user's client.
    async fn share(&self) -> Result<DirectClient> {
        let mut owner = self.a.enter(ROOM).await?;
        let invitation = format!("<x xmlns='{}'><invite to='alice@b.lit'/></x>", ns::MUC_USER);
        owner.send(&format!("<message to='{ROOM}'>{invitation}</message>")).await?;
        owner.send_groupchat(ROOM, "Tea?").await?;
        self.b.wait_for(&format!("log {COPY}"), "Tea?").await;
        let mut invitee = self.b.enter(COPY).await?;
        invitee.send_groupchat(COPY, "Gladly").await?;
        owner.expect_body("Gladly").await?;
        Ok(invitee)
    }
}

#[tokio::test]
async fn copies_outlive_the_store_of_their_source_until_an_administrator_destroys_them() -> Result<()> {
    let mut fleet = Fleet::start().await?;
    let mut invitee = fleet.share().await?;
    fleet.a.lose_store().await;
    pair(&fleet.hub, &fleet.a, "a.lit").await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    expect_text(&mut invitee, "no longer has this room").await?;
    let log = fleet.b.ok(&format!("log {COPY}")).await;
    assert!(["Tea?", "Gladly", "Anyone?"].iter().all(|text| log.contains(text)), "{log}");

    fleet.hub.wait_for("status", "CopyDetached").await;
    assert!(fleet.b.wait_for("status", "CopyDetached").await.contains(COPY));
    let rooms = fleet.b.ok("rooms").await;
    assert!(rooms.lines().any(|line| line.contains(COPY) && line.contains("detached")), "{rooms}");
    fleet.b.ok(&format!("destroy {COPY} --yes")).await;
    fleet.b.wait_for_log("an administrator destroyed it").await;
    assert!(!fleet.b.ok("rooms").await.contains(COPY));
    Ok(())
}

#[tokio::test]
async fn shared_room_reconnects_through_a_rebuilt_hub() -> Result<()> {
    let mut fleet = Fleet::start().await?;
    let mut invitee = fleet.share().await?;
    fleet.hub.lose_store().await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    pair(&fleet.hub, &fleet.b, "b.lit").await;
    pair(&fleet.hub, &fleet.a, "a.lit").await;
    fleet.a.wait_for(&format!("log {ROOM}"), "Anyone?").await;
    Ok(())
}

#[tokio::test]
async fn shared_room_heals_after_a_restore_of_the_hub() -> Result<()> {
    let mut fleet = Fleet::start().await?;
    fleet.hub.back_up().await;
    let mut invitee = fleet.share().await?;
    // The owner's site has nothing left to send that would reveal the loss.
    while fleet.a.ok("peers --output json").await.split("\"backlog\": ").skip(1).any(|rest| !rest.starts_with('0')) {
        sleep(Duration::from_millis(500)).await;
    }
    fleet.hub.lose_store().await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    fleet.a.wait_for(&format!("log {ROOM}"), "Anyone?").await;
    Ok(())
}

#[tokio::test]
async fn revoked_ship_keeps_its_copies_and_catches_up_after_a_new_pairing() -> Result<()> {
    let fleet = Fleet::start().await?;
    let mut invitee = fleet.share().await?;
    fleet.hub.ok("peer revoke b.lit --yes").await;
    fleet.b.wait_for("peer check hub", "the hub has no pairing with this site").await;
    invitee.send_groupchat(COPY, "Anyone?").await?;
    pair(&fleet.hub, &fleet.b, "b.lit").await;
    fleet.a.wait_for(&format!("log {ROOM}"), "Anyone?").await;
    Ok(())
}

/// Makes `ops` members-only, with two members on the ship. Returns the client of its owner.
async fn restrict_ops(hub: &Site) -> Result<DirectClient> {
    let spec = "{serviceRef: {name: chat}, federation: {jidExposure: Real}, config: {membersOnly: true}, \
                affiliations: {entries: [{jid: alice@hq.lit, affiliation: Owner}]}}";
    hub.write("ops.yaml", &format!("{{{HEADER}, kind: FederatedRoom, metadata: {{name: ops}}, spec: {spec}}}"));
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
    let (_dns, mut hub, ship) = two_sites().await;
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
    hub.wait_for_log("restored from a backup").await;
    Ok(())
}

async fn write(site: &Site, to: &str, body: &str) -> Result<DirectClient> {
    let mut client = site.login().await;
    client.send(&format!("<message type='chat' to='{to}'><body>{body}</body></message>")).await?;
    Ok(client)
}

/// Waits until a conversation of `site` has `text`, and returns its log.
async fn conversation_with(site: &Site, text: &str) -> String {
    let deadline = Instant::now() + TIMEOUT * 2;
    loop {
        let rooms = site.ok("rooms").await;
        for room in rooms.split_whitespace().filter(|word| word.starts_with("dm~")) {
            let log = site.ok(&format!("log {room}")).await;
            if log.contains(text) {
                return log;
            }
        }
        assert!(Instant::now() < deadline, "no conversation has {text:?}: {rooms}");
        sleep(Duration::from_millis(500)).await;
    }
}

#[tokio::test]
async fn first_messages_from_a_rebuilt_ship_reach_its_earlier_contacts() -> Result<()> {
    let mut fleet = Fleet::start().await?;
    // The user with the greater address has the upstream copy, so the two directions differ.
    let _first = write(&fleet.a, "alice@b.lit", "Before").await?;
    conversation_with(&fleet.b, "Before").await;
    fleet.a.lose_store().await;
    pair(&fleet.hub, &fleet.a, "a.lit").await;
    let _second = write(&fleet.a, "alice@b.lit", "New disk on a").await?;
    assert!(!conversation_with(&fleet.b, "New disk on a").await.contains("Before"));

    fleet.b.lose_store().await;
    let mut third = write(&fleet.b, "alice@a.lit", "New disk on b").await?;
    third.send("<message type='chat' to='alice@a.lit'><body>And more</body></message>").await?;
    conversation_with(&fleet.b, "And more").await;
    pair(&fleet.hub, &fleet.b, "b.lit").await;
    assert_eq!(conversation_with(&fleet.a, "And more").await.matches("New disk on").count(), 1);
    assert!(!conversation_with(&fleet.b, "continues as a new one").await.contains("Check the address"));
    Ok(())
}
