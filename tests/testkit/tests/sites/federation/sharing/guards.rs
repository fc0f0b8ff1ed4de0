//! The limits on access that a node enforces, whichever resources it has received.

use jid::BareJid;
use warren_model::{
    Affiliation, Group, Groups, Pairing, PairingPolicy, PairingRole, PeerConfig, RoomConfig, UnixMs, Unset, Vouch,
};
use warren_node::Input;
use warren_node::admin::{Command, Response, RoomCommand};
use warren_room::conversation::addresses;
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, User, assert_has};
use crate::federation::world::domain;

const ANN: User = (1, "ann");

fn pair(ship: &mut PeerConfig) {
    ship.streams.pairing = Some(Pairing {
        code: "".into(),
        role: PairingRole::Invited { expires: UnixMs(0) },
        policy: PairingPolicy::default(),
    });
}

/// Runs an ad-hoc command as the service administrator of `site`.
fn administer(fleet: &mut Fleet, site: usize, node: &str, field: &str, value: &str) -> String {
    let form =
        format!("<x xmlns='jabber:x:data' type='submit'><field var='{field}'><value>{value}</value></field></x>");
    let command = format!("<command xmlns='{}' node='{node}'>{form}</command>", ns::COMMANDS);
    fleet.send((site, "root"), &format!("<iq type='set' id='q' to='{}'>{command}</iq>", domain(site)))
}

/// The name of the conversation between Ann and `other`.
fn conversation_with(other: &str) -> String {
    let users: [BareJid; 2] = ["ann@s1.lit", other].map(|user| user.parse().unwrap());
    addresses(users.each_ref(), "rooms.lit").next().unwrap().node().unwrap().to_string()
}

/// Ann starts a conversation with Bob of another ship, and stays in it.
fn fleet_with_conversation() -> (Fleet, String) {
    let mut fleet = Fleet::new(1);
    let name = conversation_with("bob@s2.lit");
    let request = format!("<conversation xmlns='{}' with='bob@s2.lit'/>", ns::WARREN_CONVERSATIONS);
    fleet.send(ANN, &format!("<message type='headline' to='{name}@rooms.s1.lit'>{request}</message>"));
    assert_has(&fleet.join(ANN, &name), "code='110'");
    fleet.wait(3);
    assert!(fleet.stored(HUB, &name).is_some());
    (fleet, name)
}

#[test]
fn room_that_withdraws_its_jid_exposure_is_no_longer_shared() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", RoomConfig::default());
    fleet.join(ANN, "ops");
    let unset = Unset { recorded: true, federation: true, ..Unset::default() };
    fleet.declare(HUB, "ops", RoomConfig { unset, ..RoomConfig::default() });
    fleet.join((HUB, "bob"), "ops");
    fleet.say((HUB, "bob"), "ops", "at dawn");
    assert_has(&fleet.join_as_site(1, "ops"), "<reject");
    assert!(!fleet.arrived(1).contains("bob@s0.lit"));
}

#[test]
fn paired_peer_gets_nothing_through_an_xmpp_server() {
    // A site with one node runs in component mode.
    let mut fleet = Fleet::new(1);
    fleet.set_peer(HUB, 1, pair);
    fleet.declare(HUB, "ops", RoomConfig::default());
    assert!(fleet.stored(1, "ops").is_none() && fleet.stored(2, "ops").is_some());
    assert_has(&fleet.join_as_site(1, "ops"), "<reject");
}

#[test]
fn home_domain_is_never_a_peer() {
    let mut fleet = Fleet::new(1);
    fleet.set_peer(HUB, 1, |ship| ship.domain = "s0.lit".into());
    let node = fleet.sites[HUB].nodes().next().unwrap();
    assert!(!node.site().peers.contains_key("s0.lit"));
}

#[test]
fn no_peer_speaks_for_the_users_of_a_paired_site() {
    for (entry, is_paired, expected) in [
        ("s1.lit", true, [false, false]),
        ("*.lit", true, [true, false]),
        ("*.s1.lit", true, [true, false]),
        ("s1.lit", false, [true, true]),
    ] {
        let mut fleet = Fleet::new(2);
        if is_paired {
            fleet.set_peer(HUB, 1, pair);
        }
        fleet.set_peer(HUB, 2, |ship| ship.vouch = Vouch::Domains(["s2.lit".into(), entry.into()].into()));
        for node in fleet.sites[HUB].nodes() {
            let vouches = |ship, users| node.site().peers[&*domain(ship)].vouch.covers(users);
            assert_eq!([vouches(1, "s1.lit"), vouches(2, "s1.lit")], expected, "{entry}");
            assert!(vouches(2, "s2.lit"));
        }
    }
}

#[test]
fn address_of_a_conversation_on_another_site_does_not_reveal_it() {
    let (mut fleet, existing) = fleet_with_conversation();
    let absent = conversation_with("bob@s3.lit");
    let query = format!("<query xmlns='{}'/>", ns::DISCO_INFO);
    for (user, suffix) in [
        ((1, "bob"), "@rooms.s0.lit"),
        ((1, "bob"), "%rooms.s0.lit@rooms.s2.lit"),
        ((HUB, "root"), "@rooms.s1.lit"),
        ((HUB, "root"), "@rooms.s2.lit"),
    ] {
        let [for_existing, for_absent] = [&existing, &absent].map(|name| {
            let info = fleet.send(user, &format!("<iq type='get' id='q' to='{name}{suffix}'>{query}</iq>"));
            (info + &fleet.join(user, &format!("{name}{suffix}"))).replace(name, "NAME")
        });
        assert_has(&for_absent, "not-allowed");
        assert_eq!(for_existing, for_absent);
    }
}

#[test]
fn announcement_reaches_a_conversation_without_counting_it() {
    let (mut fleet, _) = fleet_with_conversation();
    let result = administer(&mut fleet, 1, "http://jabber.org/protocol/admin#announce", "announcement", "Drill");
    assert_has(&result, "received the announcement: 0");
    assert_has(&fleet.read(ANN), "Drill");
}

#[test]
fn destroying_a_conversation_says_that_the_other_sites_keep_it() {
    let (mut fleet, name) = fleet_with_conversation();
    let command = Command::Room(format!("{name}@rooms.s1.lit").parse().unwrap(), RoomCommand::Destroy { reason: None });
    let Ok(Response::Done(impact)) = fleet.admin(1, command) else { panic!("refused") };
    assert_has(&impact.notes.concat(), "keep its messages and files");
}

#[test]
fn service_administrator_can_neither_list_nor_destroy_a_room_of_another_sites_user() {
    const COPY: &str = "plans%rooms.s1.lit";
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", RoomConfig::default());
    fleet.join(ANN, "plans");
    fleet.invite(ANN, "plans", "bob@s2.lit");
    fleet.wait(3);
    for site in [HUB, 2] {
        let list = administer(&mut fleet, site, "urn:warren:muc:0#rooms", "room", "");
        assert!(list.contains("Rooms: 1<") && list.contains("ops@") && !list.contains("plans"), "{list}");
        let room = format!("{COPY}@{}", domain(site));
        assert_has(&administer(&mut fleet, site, "urn:warren:muc:0#destroy", "room", &room), "there is no room");
        assert!(fleet.stored(site, COPY).is_some());
    }
    assert_has(&administer(&mut fleet, 1, "urn:warren:muc:0#rooms", "room", ""), "plans@");
}

#[test]
fn guest_link_of_a_copy_grants_no_membership() {
    const GUEST: User = (1, "bob");
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", RoomConfig::default());
    let mut groups = Groups::default();
    groups.insert(Group::GuestsOf(fleet.stored(1, "ops").unwrap().room.id), "bob@s1.lit".parse().unwrap());
    fleet.handle(1, Input::Groups(groups.into()));
    assert_has(&fleet.join(GUEST, "ops"), "code='110'");

    let closed = RoomConfig { members_only: true, ..RoomConfig::default() };
    let affiliations = [("ann@s1.lit".parse().unwrap(), Affiliation::Member)].into();
    fleet.declare(HUB, "ops", RoomConfig { affiliations, ..closed.clone() });
    assert_has(&fleet.read(GUEST), "code='322'");
    // Without a member on the ship, the hub withdraws the room. The copy keeps its archive.
    fleet.declare(HUB, "ops", closed);
    fleet.set_peer(1, HUB, |hub| hub.timers.retry *= 2);
    assert_has(&fleet.join(GUEST, "ops"), "registration-required");
}
