//! Copies whose source has vanished or has forgotten them.

use warren_model::Vouch;
use warren_node::admin::Command;
use warren_room::command::RoomCommand;
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, assert_has};
use super::followed::open;
use super::invited::{ANN, BOB, COPY, fleet_with_room, fleet_with_shared_room};

const DETACHED: &str = "is detached";

/// Destroys a site's copy as its administrator, and checks that it does not return.
fn destroy_copy(fleet: &mut Fleet, site: usize) {
    let room = format!("{COPY}@rooms.s{site}.lit").parse().unwrap();
    let command = Command::Room(room, RoomCommand::Destroy { reason: None });
    fleet.admin(site, command).unwrap();
    fleet.wait(100);
    assert!(fleet.stored(site, COPY).is_none());
}

#[test]
fn copies_stay_readable_when_their_source_loses_its_store() {
    let mut fleet = fleet_with_shared_room();
    fleet.reinstall(1);
    fleet.say(BOB, COPY, "anyone?");
    fleet.wait(100);
    assert_has(&fleet.read(BOB), "no longer has this room");
    fleet.restart(HUB);
    fleet.restart(2);
    fleet.wait(20);
    let archive = fleet.archive(BOB, COPY);
    assert!(archive.contains("at dawn") && archive.contains("anyone?"), "{archive}");
    assert_has(&fleet.archive((2, "ann"), COPY), "forbidden");
    for site in [HUB, 2] {
        assert_has(&fleet.problems(site), DETACHED);
    }
    destroy_copy(&mut fleet, 2);
    assert!(fleet.stored(HUB, COPY).is_some());
}

#[test]
fn new_room_of_the_same_name_neither_inherits_nor_deletes_a_detached_copy() {
    let mut fleet = fleet_with_shared_room();
    fleet.offline.insert(1);
    fleet.reinstall(1);
    fleet.say(BOB, COPY, "for the old room");
    fleet.join(ANN, "plans");
    fleet.say(ANN, "plans", "for the new room");
    fleet.invite(ANN, "plans", "bob@s2.lit");
    fleet.offline.clear();
    fleet.wait(100);
    let archive = fleet.archive(ANN, "plans");
    assert_has(&archive, "another room already has this name");
    assert!(!archive.contains("for the old room"));
    fleet.query(ANN, "plans", ns::MUC_OWNER, "<destroy/>");
    fleet.reconnect(1);
    let archive = fleet.archive(BOB, COPY);
    assert!(archive.contains("for the old room") && !archive.contains("for the new room"), "{archive}");
}

#[test]
fn room_heals_through_a_rebuilt_or_restored_hub() {
    for has_backup in [false, true] {
        let mut fleet = fleet_with_room(1);
        let backup = fleet.back_up(HUB);
        fleet.invite(ANN, "plans", "bob@s2.lit");
        fleet.wait(10);
        fleet.join(BOB, COPY);
        fleet.offline.extend([1, 2]);
        if has_backup {
            fleet.restore(HUB, backup);
        } else {
            fleet.reinstall(HUB);
        }
        for n in 0..60 {
            fleet.say(BOB, COPY, &format!("from bob {n}"));
        }
        fleet.reconnect(2);
        fleet.wait(60);
        assert_has(&fleet.problems(2), DETACHED);
        fleet.restart(2);
        for n in 0..60 {
            fleet.say(ANN, "plans", &format!("from ann {n}"));
        }
        fleet.reconnect(1);
        fleet.wait(60);
        for (site, room) in [(1, "plans"), (2, COPY)] {
            let log = fleet.log(site, room);
            assert_eq!(["from ann", "from bob", "at dawn"].map(|text| log.matches(text).count()), [60, 60, 1]);
        }
        assert_eq!(fleet.problems(2), "");
    }
}

#[test]
fn quiet_source_notices_that_the_hub_has_lost_its_copy() {
    let mut fleet = fleet_with_shared_room();
    fleet.wait(10);
    fleet.reinstall(HUB);
    fleet.say(BOB, COPY, "anyone?");
    fleet.reconnect(1);
    fleet.wait(30);
    assert_has(&fleet.archive(ANN, "plans"), "anyone?");
}

#[test]
fn change_of_a_route_deletes_nothing() {
    let mut fleet = fleet_with_shared_room();
    fleet.set_peer(HUB, 2, |ship| ship.vouch = Vouch::Domains(["elsewhere.lit".into()].into()));
    fleet.wait(30);
    fleet.say(BOB, COPY, "anyone?");
    fleet.set_peer(HUB, 2, |_| {});
    fleet.wait(30);
    assert_has(&fleet.archive(ANN, "plans"), "anyone?");
}

#[test]
fn suspension_of_the_hub_skips_no_message() {
    let mut fleet = fleet_with_shared_room();
    fleet.set_peer(2, HUB, |hub| hub.suspended = true);
    fleet.say(BOB, COPY, "one");
    fleet.say(BOB, COPY, "another");
    fleet.set_peer(2, HUB, |_| {});
    fleet.wait(30);
    let archive = fleet.archive(ANN, "plans");
    assert!(archive.contains(">one<") && archive.contains("another"), "{archive}");
}

#[test]
fn administrator_of_a_relay_destroys_only_its_own_copy() {
    let mut fleet = fleet_with_shared_room();
    fleet.offline.insert(1);
    destroy_copy(&mut fleet, HUB);
    assert_has(&fleet.archive(BOB, COPY), "at dawn");
}

#[test]
fn followed_copy_delivers_what_was_written_while_the_hub_lacked_the_room() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    fleet.join((1, "ann"), "ops");
    fleet.reinstall(HUB);
    fleet.say((1, "ann"), "ops", "one");
    fleet.wait(100);
    fleet.say((1, "ann"), "ops", "another");
    fleet.declare(HUB, "ops", open());
    fleet.wait(10);
    let archive = fleet.archive((HUB, "ann"), "ops");
    assert!(archive.contains(">one<") && archive.contains("another"), "{archive}");
}

#[test]
fn source_that_has_forgotten_a_member_does_not_delete_his_copy() {
    for (is_backup_shared, is_offer_lost) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut fleet = fleet_with_room(1);
        let field = "<field var='muc#roomconfig_persistentroom'><value>1</value></field>";
        fleet.query(ANN, "plans", ns::MUC_OWNER, &format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>"));
        if is_backup_shared {
            fleet.invite(ANN, "plans", "bob@s0.lit");
            fleet.wait(10);
        }
        let backup = fleet.back_up(1);
        fleet.invite(ANN, "plans", "bob@s2.lit");
        fleet.wait(10);
        fleet.join(BOB, COPY);
        fleet.offline.insert(1);
        fleet.say(BOB, COPY, "only here");
        fleet.restore(1, backup);
        fleet.offline.clear();
        fleet.wait(60);
        fleet.join(ANN, "plans");
        fleet.delay = is_offer_lost.then_some("<offer");
        fleet.invite(ANN, "plans", "ann@s0.lit");
        fleet.wait(10);
        assert!(fleet.stored(2, COPY).is_some(), "after the invitation: {is_backup_shared} {is_offer_lost}");
        for user in ["ann@s0.lit", "bob@s0.lit"] {
            fleet.set_affiliation(ANN, "plans", user, "none");
        }
        fleet.wait(60);
        assert!(fleet.stored(2, COPY).is_some(), "after the removal: {is_backup_shared} {is_offer_lost}");
        assert_has(&fleet.log(2, COPY), "only here");
    }
}

#[test]
fn source_notices_the_loss_of_a_copy_that_has_never_joined() {
    let mut fleet = fleet_with_room(1);
    fleet.delay = Some("<peering");
    fleet.invite(ANN, "plans", "bob@s0.lit");
    fleet.wait(10);
    fleet.delay = None;
    fleet.reinstall(HUB);
    fleet.wait(120);
    assert!(fleet.stored(HUB, COPY).is_some());
}

#[test]
fn site_that_stops_sharing_rooms_of_users_deletes_nothing() {
    for (site, other) in [(2, HUB), (HUB, 2)] {
        let mut fleet = fleet_with_shared_room();
        fleet.set_peer(site, other, |peer| peer.shares_user_rooms = false);
        fleet.wait(30);
        fleet.say(BOB, COPY, "anyone?");
        assert_has(&fleet.archive(BOB, COPY), "at dawn");
        fleet.set_peer(site, other, |_| {});
        fleet.wait(200);
        assert_has(&fleet.archive(ANN, "plans"), "anyone?");
    }
}

#[test]
fn withdrawal_from_another_room_than_the_source_deletes_nothing() {
    let mut fleet = fleet_with_shared_room();
    let withdrawal = format!("<fmuc xmlns='{}'><withdraw xmlns='{}'/></fmuc>", ns::FMUC, ns::WARREN_FMUC);
    let head = format!("from='{COPY}@rooms.s2.lit' to='{COPY}@rooms.s0.lit' id='v{}'", u64::MAX);
    fleet.inject(HUB, &format!("<presence {head}>{withdrawal}</presence>"));
    assert_has(&fleet.arrived(2), &format!("id='v{}'", u64::MAX));
    fleet.say(BOB, COPY, "anyone?");
    fleet.wait(30);
    assert_has(&fleet.archive(ANN, "plans"), "anyone?");
}
