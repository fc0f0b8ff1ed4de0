//! A members-only room is listed for its members, and tells nobody else its title or description.

use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, HUB, SHAREABLE, Site};
use warren_xmpp::ns;

use crate::common::eventually;

const PRIVATE: &str = "title: Takeover, description: Takeover of Verona, config: {membersOnly: true}";

async fn list(site: &Site, name: &str) -> String {
    let query = format!("<query xmlns='{}'/>", ns::DISCO_ITEMS);
    let list = site.login(name).await.unwrap().ask("get", Some(&format!("rooms.{}", site.domain)), &query).await;
    assert!(!list.contains("<error"), "{list}");
    list
}

/// The accounts for which the room is listed.
async fn finders(site: &Site) -> Vec<&'static str> {
    let mut finders = Vec::new();
    for name in ["alice", "bob", "carol", "dave"] {
        if list(site, name).await.contains("Takeover") {
            finders.push(name);
        }
    }
    finders
}

async fn site() -> Site {
    let site = Site::empty("hq.lit").await;
    site.init_with_accounts("", &["alice", "bob(board)", "carol", "dave"]).await;
    site
}

fn members(entries: &[(&str, &str)]) -> String {
    let entries: Vec<_> = entries.iter().map(|(jid, value)| format!("{{jid: {jid}, affiliation: {value}}}")).collect();
    format!("affiliations: {{entries: [{}]}}", entries.join(", "))
}

async fn set_affiliation(owner: &mut DirectClient, room: &str, jid: &str, value: &str) {
    let query = format!("<query xmlns='{}'><item jid='{jid}' affiliation='{value}'/></query>", ns::MUC_ADMIN);
    let response = owner.ask("set", Some(room), &query).await;
    assert!(!response.contains("<error"), "{response}");
}

#[tokio::test]
async fn declared_room_is_listed_for_its_members_while_it_is_not_loaded() {
    let mut site = site().await;
    let groups = "groups: [{name: board, affiliation: Member}]";
    let owner = ("alice@hq.lit", "Owner");
    site.declare_room("x", &format!("{PRIVATE}, {groups}, {}", members(&[owner, ("dave@hq.lit", "Member")])));
    site.start().await;
    assert_eq!(finders(&site).await, ["alice", "bob", "dave"]);

    let mut alice = site.login("alice").await.unwrap();
    set_affiliation(&mut alice, &site.room("x"), "carol@hq.lit", "member").await;
    site.start().await;
    assert_eq!(finders(&site).await, ["alice", "bob", "carol", "dave"]);

    // The stored room still has the entries of Bob and Dave.
    site.declare_room("x", &format!("{PRIVATE}, {}", members(&[owner])));
    site.ok("reload").await;
    assert_eq!(finders(&site).await, ["alice", "carol"]);

    site.declare_room("x", &format!("{PRIVATE}, {groups}, {}", members(&[owner, ("hq.lit", "Member")])));
    site.ok("reload").await;
    let mut alice = site.login("alice").await.unwrap();
    set_affiliation(&mut alice, &site.room("x"), "bob@hq.lit", "outcast").await;
    assert_eq!(finders(&site).await, ["alice", "carol", "dave"]);
}

#[tokio::test]
async fn room_is_not_listed_for_a_removed_member_of_its_group() {
    let mut site = site().await;
    let groups = "groups: [{name: board, affiliation: Member}]";
    site.declare_room("x", &format!("{PRIVATE}, {groups}, {}", members(&[("alice@hq.lit", "Owner")])));
    site.start().await;
    let mut alice = site.login("alice").await.unwrap();
    for (affiliation, expected) in [("none", &["alice"][..]), ("member", &["alice", "bob"])] {
        set_affiliation(&mut alice, &site.room("x"), "bob@hq.lit", affiliation).await;
        assert_eq!(finders(&site).await, expected);
    }
}

#[tokio::test]
async fn users_private_room_is_listed_for_its_members_and_tells_others_nothing() {
    let mut site = site().await;
    site.start().await;
    let room = site.room("x");
    let mut alice = site.enter(&room).await.unwrap();
    let fields = [
        ("roomname", "Takeover"),
        ("roomdesc", "Takeover of Verona"),
        ("membersonly", "1"),
        ("publicroom", "0"),
        ("persistentroom", "1"),
    ];
    let fields =
        fields.map(|(name, value)| format!("<field var='muc#roomconfig_{name}'><value>{value}</value></field>"));
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{}</x>", fields.concat());
    alice.ask("set", Some(&room), &format!("<query xmlns='{}'>{form}</query>", ns::MUC_OWNER)).await;
    alice.ask("set", Some(&room), &format!("<vCard xmlns='{}'><FN>Takeover</FN></vCard>", ns::VCARD)).await;
    set_affiliation(&mut alice, &room, "bob@hq.lit", "member").await;

    let mut bob = site.login("bob").await.unwrap();
    let mut carol = site.login("carol").await.unwrap();
    for query in [format!("<query xmlns='{}'/>", ns::DISCO_INFO), format!("<vCard xmlns='{}'/>", ns::VCARD)] {
        assert!(bob.ask("get", Some(&room), &query).await.contains("Takeover"), "{query}");
        let response = carol.ask("get", Some(&room), &query).await;
        assert!(!response.contains("Takeover") && !response.contains("occupants"), "{response}");
    }
    let refusal = format!("{:#}", carol.join(&room, "Carol").await.unwrap_err());
    assert!(refusal.contains("registration-required"), "{refusal}");

    assert_eq!(finders(&site).await, ["alice", "bob"]);
    set_affiliation(&mut alice, &room, "bob@hq.lit", "none").await;
    site.start().await;
    assert_eq!(finders(&site).await, ["alice"]);
}

#[tokio::test]
async fn copy_is_listed_for_the_members_on_its_site() {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    fleet.sites[HUB]
        .declare_room("ops", &format!("{PRIVATE}, {SHAREABLE}, {}", members(&[("bob@ship.lit", "Member")])));
    fleet.sites[1].declare_accounts(&["alice", "bob", "carol", "dave"]);
    fleet.start().await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    let ship = &fleet.sites[1];
    eventually("the copy is listed", async || list(ship, "bob").await.contains("Takeover")).await;
    assert_eq!(finders(ship).await, ["bob"]);
    let query = format!("<query xmlns='{}'/>", ns::DISCO_INFO);
    let info = ship.login("carol").await.unwrap().ask("get", Some(&ship.room("ops")), &query).await;
    assert!(info.contains("muc_membersonly") && !info.contains("Takeover"), "{info}");
}
