//! A room is destroyed and declared again, while stanzas are delayed or clocks are wrong.

use std::time::Duration;

use warren_model::query::MAX_FOREIGN_IDS;
use warren_model::{FederationConfig, RoomConfig, Uplink};

use super::fleet::{Fleet, HUB, User, assert_has};
use super::followed::open;

const SHIP: usize = 1;
const ON_HUB: User = (HUB, "ann");
const ON_SHIP: User = (SHIP, "ann");
const DAY: Duration = Duration::from_hours(24);

fn say(fleet: &mut Fleet, user: User, text: &str) {
    fleet.join(user, "ops");
    fleet.say(user, "ops", text);
}

#[test]
fn copy_of_the_destroyed_room_ends_whatever_the_clocks_show() {
    for [before, after] in [[DAY, Duration::ZERO], [Duration::ZERO, DAY]] {
        let mut fleet = Fleet::new(1);
        fleet.clock_offsets = vec![before];
        fleet.declare(HUB, "ops", open());
        say(&mut fleet, ON_HUB, "first room");
        fleet.cut_off(SHIP);
        say(&mut fleet, ON_SHIP, "first room, undelivered");
        fleet.clock_offsets = vec![after];
        fleet.restart(HUB);
        fleet.declare(HUB, "ops", None);
        fleet.declare(HUB, "ops", open());
        say(&mut fleet, ON_HUB, "second room");
        fleet.offline.clear();
        fleet.wait(600);
        for site in 0..4 {
            let log = fleet.log(site, "ops");
            assert!(log.contains("second room") && !log.contains("first room"), "site {site}, {before:?}: {log}");
            assert_eq!(fleet.problems(site), "");
        }
    }
}

#[test]
fn delayed_offer_of_the_destroyed_room_creates_no_copy() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    fleet.declare(HUB, "ops", None);
    fleet.offline.insert(SHIP);
    fleet.replay_offer(SHIP);
    assert!(fleet.stored(SHIP, "ops").is_none());

    fleet.offline.clear();
    fleet.declare(HUB, "ops", open());
    say(&mut fleet, ON_HUB, "second room");
    assert_has(&fleet.log(SHIP, "ops"), "second room");
}

#[test]
fn delayed_destruction_leaves_the_copy_of_the_next_room_alone() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    fleet.delay = Some("<withdraw");
    fleet.declare(HUB, "ops", None);
    fleet.delay = None;
    fleet.declare(HUB, "ops", open());
    fleet.wait(30);
    say(&mut fleet, ON_SHIP, "second room");
    fleet.release();
    let log = fleet.log(SHIP, "ops");
    assert!(log.contains("second room") && !log.contains("no longer"), "{log}");
}

#[test]
fn copy_follows_a_hub_that_is_restored_from_before_the_destruction() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    let backup = fleet.back_up(HUB);
    fleet.declare(HUB, "ops", None);
    fleet.restore(HUB, backup);
    fleet.wait(120);
    say(&mut fleet, ON_HUB, "back again");
    assert_has(&fleet.log(SHIP, "ops"), "back again");
}

/// The first room has more messages than its tombstone has keys.
#[test]
fn long_archive_of_a_declared_room_does_not_return() {
    let mut fleet = Fleet::new(1);
    (1..4).for_each(|ship| fleet.set_peer(HUB, ship, |peer| peer.offers_rooms = false));
    let uplink = Some(Uplink::to("ops@rooms.s0.lit".parse().unwrap()));
    let federation = Some(FederationConfig { uplink, ..FederationConfig::default() });
    fleet.declare(HUB, "ops", open());
    fleet.declare(SHIP, "ops", RoomConfig { federation, ..open() });
    say(&mut fleet, ON_SHIP, "first room");
    assert_has(&fleet.log(HUB, "ops"), "first room");
    fleet.join(ON_HUB, "ops");
    for number in 0..MAX_FOREIGN_IDS {
        fleet.say(ON_HUB, "ops", &format!("first room {number}"));
    }
    fleet.declare(HUB, "ops", None);
    fleet.declare(HUB, "ops", open());
    say(&mut fleet, ON_SHIP, "second room");
    fleet.wait(4000);
    let log = fleet.log(HUB, "ops");
    assert!(log.contains("second room") && !log.contains("first room"), "{log}");
    assert!(!fleet.sites[HUB].nodes().any(warren_node::Node::lacks_messages));
}
