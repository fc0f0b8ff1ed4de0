//! Rooms that users share by invitation.

use warren_model::{PeerRooms, RoomConfig, Row};
use warren_node::admin::{Command, Response};
use warren_room::command::{EraseStep, RoomCommand};
use warren_room::erasure::{Erasure, request_rows, stored_site_states};
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, User, assert_has};

pub const ANN: User = (1, "ann");
pub const BOB: User = (2, "bob");
/// The name of Ann's room on the other sites.
pub const COPY: &str = "plans%rooms.s1.lit";

pub fn fleet_with_room(nodes: usize) -> Fleet {
    let mut fleet = Fleet::new(nodes);
    fleet.join(ANN, "plans");
    fleet.say(ANN, "plans", "at dawn");
    fleet
}

pub fn fleet_with_shared_room() -> Fleet {
    let mut fleet = fleet_with_room(1);
    fleet.invite(ANN, "plans", "bob@s2.lit");
    fleet.wait(3);
    assert_has(&fleet.join(BOB, COPY), "at dawn");
    fleet
}

#[test]
fn invitation_arrives_once_although_the_ships_are_never_online_together() {
    for nodes in [1, 3] {
        let mut fleet = fleet_with_room(nodes);
        fleet.offline = [1, 2].into();
        fleet.invite(ANN, "plans", "bob@s2.lit");
        fleet.leave(ANN, "plans");
        fleet.restart(1);
        fleet.offline = [2].into();
        fleet.wait(20);
        fleet.restart(HUB);
        fleet.offline = [1].into();
        fleet.lose = Some("<accepted");
        fleet.wait(20);
        let expected = format!("ann@s1.lit invites you to the room {COPY}@rooms.s2.lit: Tea?");
        assert_eq!(fleet.read(BOB).matches(&expected).count(), 1);
        assert_eq!(fleet.join(BOB, COPY).matches("at dawn").count(), 1);
        fleet.say(BOB, COPY, "agreed");
        fleet.offline.clear();
        fleet.wait(30);
        assert_eq!(fleet.join(ANN, "plans").matches("agreed").count(), 1);
    }
}

#[test]
fn only_invitees_gain_access() {
    let mut fleet = fleet_with_shared_room();
    for user in [(HUB, "bob"), (HUB, "root"), (2, "ann"), (2, "root")] {
        assert_has(&fleet.join(user, COPY), "registration-required");
        assert_has(&fleet.query(user, COPY, ns::MAM, ""), "forbidden");
        assert!(!fleet.room_list(user).contains("plans"));
    }
    assert_has(&fleet.invite(BOB, COPY, "ann@s2.lit"), "type='error'");
    fleet.set_peer(HUB, 3, |ship| ship.rooms = PeerRooms::Only([COPY.into()].into()));
    assert_has(&fleet.join_as_site(3, COPY), "<reject");
    assert!(!fleet.arrived(3).contains("at dawn"));
    assert_has(&fleet.join(BOB, "plans@rooms.s1.lit"), "xmpp:plans%25rooms.s1.lit@rooms.s2.lit?join");
}

#[test]
fn copies_end_with_the_last_membership_or_with_the_room() {
    for (namespace, request) in
        [(ns::MUC_ADMIN, "<item jid='bob@s2.lit' affiliation='none'/>"), (ns::MUC_OWNER, "<destroy/>")]
    {
        let mut fleet = fleet_with_shared_room();
        fleet.query(ANN, "plans", namespace, request);
        fleet.wait(3);
        assert_has(&fleet.read(BOB), "no longer shared");
        assert!(fleet.stored(HUB, COPY).is_none() && fleet.stored(2, COPY).is_none());
    }
}

#[test]
fn inviter_learns_which_site_refuses() {
    for (site, peer, invitee, reason) in [
        (1, HUB, "bob@s2.lit", "of rooms.s1.lit has not allowed users to share rooms with rooms.s0.lit"),
        (HUB, 1, "bob@s2.lit", "rooms.s0.lit refused the room: its administrator has not allowed"),
        (HUB, 2, "bob@s2.lit", "of rooms.s0.lit has not allowed users to share rooms with rooms.s2.lit"),
        (2, HUB, "bob@s2.lit", "rooms.s2.lit refused the room: its administrator has not allowed"),
        (3, HUB, "bob@typo.lit", "rooms.s0.lit knows no site for typo.lit"),
    ] {
        let mut fleet = fleet_with_room(1);
        fleet.set_peer(site, peer, |peer| peer.shares_user_rooms = false);
        fleet.lose = Some("<undelivered");
        let mut received = fleet.invite(ANN, "plans", invitee);
        fleet.wait(15);
        received += &fleet.read(ANN);
        let text: String = received.split('<').filter_map(|tag| Some(tag.split_once('>')?.1)).collect();
        assert_eq!(text.matches(reason).count(), 1, "{reason}: {received}");
        assert!(fleet.stored(HUB, COPY).is_none() && fleet.stored(2, COPY).is_none(), "{reason}");
    }
}

#[test]
fn only_admins_share_a_room_and_never_a_declared_one() {
    let mut fleet = fleet_with_room(1);
    fleet.join((1, "bob"), "plans");
    assert_has(&fleet.invite((1, "bob"), "plans", "bob@s2.lit"), "admins may share it");
    fleet.declare(1, "crew", RoomConfig::default());
    fleet.join((1, "root"), "crew");
    assert_has(&fleet.invite((1, "root"), "crew", "bob@s2.lit"), "administrators decide");
    assert!(!fleet.arrived(HUB).contains("<offer"));
}

#[test]
fn invitation_to_a_room_of_the_hub_names_the_local_copy() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", RoomConfig { members_only: true, ..RoomConfig::default() });
    fleet.join((HUB, "root"), "ops");
    fleet.invite((HUB, "root"), "ops", "bob@s2.lit");
    assert_has(&fleet.read(BOB), "invites you to the room ops@rooms.s2.lit");
    assert_has(&fleet.join(BOB, "ops"), "code='110'");
}

#[test]
fn hub_refuses_offers_under_foreign_names_and_beyond_the_limit() {
    let mut fleet = Fleet::new(1);
    fleet.set_peer(HUB, 3, |ship| ship.limits.max_rooms = Some(1));
    fleet.offline.insert(3);
    let offer = format!(
        "<fmuc xmlns='{}'><offer xmlns='{}' protocol='1' session='1'><settings/></offer></fmuc>",
        ns::FMUC,
        ns::WARREN_FMUC
    );
    for (from, to, is_accepted) in [
        ("ops", "ops", false),
        ("plans", COPY, false),
        (COPY, COPY, false),
        ("one", "one%rooms.s3.lit", true),
        ("two", "two%rooms.s3.lit", false),
    ] {
        fleet.inject(
            HUB,
            &format!("<presence id='1' from='{from}@rooms.s3.lit' to='{to}@rooms.s0.lit'>{offer}</presence>"),
        );
        assert_eq!(fleet.stored(HUB, to).is_some(), is_accepted, "{from} as {to}");
    }
}

#[test]
fn peers_room_list_omits_the_rooms_that_it_cannot_join() {
    let mut fleet = Fleet::new(1);
    fleet.set_peer(HUB, 1, |ship| ship.offers_rooms = false);
    fleet.declare(HUB, "ops", RoomConfig::default());
    fleet.join((HUB, "ann"), "plans");
    fleet.say((HUB, "ann"), "plans", "hello");
    fleet.set_peer(1, HUB, |hub| {
        hub.subscribe = false;
        hub.their_rooms = PeerRooms::All;
    });
    fleet.wait(3);
    let list = fleet.room_list(ANN);
    assert!(list.contains("ops%rooms.s0.lit") && !list.contains("plans"), "{list}");
}

#[test]
fn hub_keeps_its_copy_until_an_offline_ship_has_confirmed_the_withdrawal() {
    let mut fleet = fleet_with_shared_room();
    fleet.wait(10);
    fleet.offline.insert(2);
    fleet.query(ANN, "plans", ns::MUC_OWNER, "<destroy/>");
    fleet.restart(HUB);
    assert_has(&fleet.join((HUB, "root"), COPY), "registration-required");
    fleet.offline.clear();
    fleet.wait(20);
    assert!(fleet.stored(HUB, COPY).is_none() && fleet.stored(2, COPY).is_none());
}

#[test]
fn copies_end_after_an_outage_during_which_the_room_was_destroyed() {
    let mut fleet = fleet_with_shared_room();
    fleet.wait(10);
    fleet.offline.insert(1);
    fleet.query(ANN, "plans", ns::MUC_OWNER, "<destroy/>");
    fleet.restart(1);
    fleet.probe(HUB, 1);
    fleet.wait(10);
    fleet.offline.clear();
    fleet.wait(20);
    assert!(fleet.stored(HUB, COPY).is_none() && fleet.stored(2, COPY).is_none());
}

#[test]
fn offer_that_arrives_after_its_withdrawal_leaves_no_copy() {
    for site in [HUB, 2] {
        for lost in [None, Some("<accepted"), Some("<withdraw")] {
            let mut fleet = fleet_with_shared_room();
            fleet.query(ANN, "plans", ns::MUC_ADMIN, "<item jid='bob@s2.lit' affiliation='none'/>");
            fleet.wait(3);
            fleet.lose = lost;
            fleet.replay_offer(site);
            fleet.wait(30);
            assert!(fleet.stored(HUB, COPY).is_none() && fleet.stored(2, COPY).is_none(), "site {site}, {lost:?}");
        }
    }
}

#[test]
fn erasure_of_the_invitee_deletes_the_waiting_invitation() {
    let mut fleet = fleet_with_shared_room();
    fleet.offline.insert(1);
    fleet.invite(ANN, "plans", "ann@s2.lit");
    let has_invitation = |fleet: &mut Fleet| {
        let records = fleet.stored(1, "plans").unwrap().records;
        records.iter().any(|record| String::from_utf8_lossy(&record.body).contains("ann@s2.lit"))
    };
    assert!(has_invitation(&mut fleet));
    let mut step = Box::new(EraseStep::first("ann@s2.lit".parse().unwrap()));
    loop {
        let command = Command::Room("plans@rooms.s1.lit".parse().unwrap(), RoomCommand::Erase(step));
        match fleet.admin(1, command).unwrap() {
            Response::Erasing(next) => step = next,
            _ => break,
        }
    }
    assert!(!has_invitation(&mut fleet));
}

#[test]
fn offline_erasure_makes_the_room_ask_its_peers() {
    let mut fleet = fleet_with_shared_room();
    let mut rows = fleet.stored(1, "plans").unwrap();
    let erasure = Erasure::new("ann@s1.lit".parse().unwrap());
    assert!(stored_site_states(&rows, erasure.user()).is_empty());
    for row in request_rows(&rows, &erasure, true, fleet.now(1).wall) {
        if let Row::Record(record) = row {
            rows.records.push(record);
        }
    }
    assert_eq!(stored_site_states(&rows, erasure.user()).len(), 1);
}
