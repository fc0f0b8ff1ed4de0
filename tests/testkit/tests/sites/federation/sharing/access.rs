//! The order of changes of access and messages, and the restrictions of a withdrawn copy.

use warren_model::Affiliation::{Member, Outcast};
use warren_model::{PeerRooms, RoomConfig, UrgentPolicy, UrgentSenders};

use super::fleet::{Fleet, HUB, User, assert_has};
use super::followed::{JOINED, members_only, open};
use super::invited::{ANN, BOB, COPY, fleet_with_shared_room};

const WRITER: User = (HUB, "root");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Outage,
    LostOffer,
    DelayedOffers,
}

const FAULTS: [Fault; 3] = [Fault::Outage, Fault::LostOffer, Fault::DelayedOffers];

/// Disturbs the stanzas for `ship` while `change` runs, and for another 12 s.
fn disturb(fleet: &mut Fleet, fault: Fault, ship: usize, change: impl FnOnce(&mut Fleet)) {
    match fault {
        Fault::Outage => drop(fleet.offline.insert(ship)),
        Fault::LostOffer => fleet.lose = Some("<offer"),
        Fault::DelayedOffers => fleet.delay = Some("<offer"),
    }
    change(fleet);
    fleet.wait(12);
    fleet.offline.clear();
    fleet.delay = None;
    fleet.wait(100);
}

#[test]
fn user_who_lost_access_is_shown_no_later_message() {
    let both = members_only(&[("ann@s1.lit", Member), ("bob@s1.lit", Member)]);
    let only_ann = members_only(&[("ann@s1.lit", Member)]);
    let banned = RoomConfig { members_only: false, ..members_only(&[("bob@s1.lit", Outcast)]) };
    for (before, after) in [(both, only_ann.clone()), (open(), only_ann), (open(), banned)] {
        for fault in FAULTS {
            let urgent = Some(UrgentPolicy { senders: UrgentSenders::default(), prefix: true });
            let mut fleet = Fleet::new(1);
            fleet.offline.extend([2, 3]);
            fleet.declare(HUB, "ops", RoomConfig { urgent, ..before.clone() });
            for user in [WRITER, (1, "ann"), (1, "bob")] {
                assert_has(&fleet.join(user, "ops"), JOINED);
            }
            disturb(&mut fleet, fault, 1, |fleet| {
                fleet.declare(HUB, "ops", RoomConfig { urgent, ..after.clone() });
                (0..5).for_each(|n| fleet.say(WRITER, "ops", &format!("secret {n}")));
                fleet.say(WRITER, "ops", "!urgent secret 5");
            });
            let received = fleet.read((1, "bob"));
            assert!(!received.contains("secret"), "{fault:?}: {received}");
            assert_eq!(fleet.read((1, "ann")).matches("secret").count(), 6, "{fault:?}");
        }
    }
}

#[test]
fn removal_precedes_later_messages_through_a_relay() {
    for (fault, ship) in FAULTS.map(|fault| (fault, 2)).into_iter().chain([(Fault::Outage, 1)]) {
        let mut fleet = fleet_with_shared_room();
        fleet.invite(ANN, "plans", "ann@s2.lit");
        fleet.wait(10);
        disturb(&mut fleet, fault, ship, |fleet| {
            fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
            fleet.say(ANN, "plans", "secret");
        });
        let received = fleet.read(BOB);
        assert!(!received.contains("secret"), "{fault:?} of site {ship}: {received}");
        assert_has(&fleet.archive((2, "ann"), COPY), "secret");
    }
}

#[test]
fn last_member_of_a_site_is_shown_nothing_after_a_lost_withdrawal() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", members_only(&[("bob@s1.lit", Member)]));
    fleet.join(WRITER, "ops");
    fleet.join((1, "bob"), "ops");
    fleet.delay = Some("<withdraw");
    fleet.declare(HUB, "ops", members_only(&[]));
    fleet.say(WRITER, "ops", "secret");
    assert!(!fleet.read((1, "bob")).contains("secret"));
}

#[test]
fn restored_ship_removes_a_member_again_before_it_shows_later_messages() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", members_only(&[("ann@s1.lit", Member), ("bob@s1.lit", Member)]));
    fleet.wait(5);
    let backup = fleet.back_up(1);
    fleet.declare(HUB, "ops", members_only(&[("ann@s1.lit", Member)]));
    fleet.join(WRITER, "ops");
    fleet.say(WRITER, "ops", "secret");
    fleet.delay = Some("<offer");
    fleet.restore(1, backup);
    fleet.wait(3);
    assert!(!fleet.join((1, "bob"), "ops").contains("secret"));
    fleet.delay = None;
    fleet.wait(30);
    assert_has(&fleet.archive((1, "ann"), "ops"), "secret");
}

fn withdraw(fleet: &mut Fleet) {
    fleet.set_peer(HUB, 1, |ship| ship.rooms = PeerRooms::Listed);
    fleet.wait(5);
}

fn offer_again(fleet: &mut Fleet) {
    fleet.set_peer(HUB, 1, |_| {});
    fleet.wait(90);
}

#[test]
fn offer_does_not_lift_a_local_restriction() {
    const ADMIN: User = (1, "root");
    for (field, on, off) in [("membersonly", "1", "0"), ("roomsecret", "sesame", "")] {
        let mut fleet = Fleet::new(1);
        fleet.declare(HUB, "ops", open());
        withdraw(&mut fleet);
        fleet.join(ADMIN, "ops");
        fleet.configure(ADMIN, "ops", field, on);
        fleet.say(ADMIN, "ops", "secret");
        offer_again(&mut fleet);
        let archive = fleet.archive((1, "bob"), "ops");
        assert!(!archive.contains("secret"), "{archive}");
        assert_has(&fleet.problems(1), "restricted");
        assert_has(&fleet.problems(HUB), "restricted");

        fleet.configure(ADMIN, "ops", field, off);
        fleet.join(WRITER, "ops");
        fleet.say(WRITER, "ops", "welcome back");
        fleet.wait(90);
        assert_has(&fleet.archive((1, "bob"), "ops"), "welcome back");
    }
}

#[test]
fn offer_does_not_open_what_the_members_of_a_withdrawn_copy_wrote() {
    for has_written in [false, true] {
        let mut fleet = Fleet::new(1);
        fleet.declare(HUB, "ops", members_only(&[("ann@s1.lit", Member)]));
        withdraw(&mut fleet);
        fleet.join((1, "ann"), "ops");
        if has_written {
            fleet.say((1, "ann"), "ops", "secret");
        }
        fleet.declare(HUB, "ops", members_only(&[("ann@s1.lit", Member), ("bob@s1.lit", Member)]));
        offer_again(&mut fleet);
        assert_has(&fleet.join((1, "bob"), "ops"), if has_written { "registration-required" } else { JOINED });
    }
}

#[test]
fn members_that_a_withdrawn_copy_added_do_not_enter_the_hubs_room() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", members_only(&[("ann@s1.lit", Member)]));
    withdraw(&mut fleet);
    fleet.set_affiliation((1, "root"), "ops", "bob@s1.lit", "member");
    offer_again(&mut fleet);
    assert_has(&fleet.join((1, "bob"), "ops"), "registration-required");
}
