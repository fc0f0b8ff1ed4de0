//! Numbered syncs: a response names the join that it answers.

use std::collections::VecDeque;
use std::time::Duration;

use warren_xmpp::Stanza;

use crate::federation::world::{World, message_number, user};

const HUB: usize = 0;
const SHIP: usize = 1;
const STEP: Duration = Duration::from_millis(10);

fn joins(world: &World) -> usize {
    world.sent_to_room(HUB).iter().filter(|stanza| stanza.contains("<peering ")).count()
}

/// A ship that has missed nine messages. The tenth has revealed that, and the ship has just joined again.
fn returning_ship() -> World {
    let mut world = World::new(1, &[&[], &[HUB]], None);
    world.join(HUB, 0);
    world.join(HUB, 1);
    world.join(SHIP, 0);
    world.advance(Duration::from_mins(1));
    (0..9).for_each(|_| world.send_message(HUB, 0));
    world.route_output();
    world.wires.clear();
    world.send_message(HUB, 0);
    world.clear_traffic();
    while joins(&world) == 0 {
        world.advance(STEP);
    }
    world
}

/// Takes all that the hub sends until the ship has sent `count` joins and the hub has responded to them.
fn hold_responses(world: &mut World, count: usize) -> VecDeque<(Duration, Stanza)> {
    let mut held = VecDeque::new();
    let responses = |world: &World| world.sent_to_room(SHIP).iter().filter(|it| it.contains("<resumed ")).count();
    while responses(world) < count {
        world.advance(STEP);
        held.extend(world.wires.remove(&(HUB, SHIP)).unwrap_or_default());
    }
    held
}

fn assert_in_sync(world: &mut World, absent: &str) {
    let (log, occupants) = world.log(SHIP);
    assert_eq!(log.iter().filter_map(message_number).collect::<Vec<_>>(), (0..10).collect::<Vec<_>>());
    assert!(occupants == world.log(HUB).1 && !occupants.contains(absent), "{occupants:?}");
}

#[test]
fn late_response_to_a_repeated_join_causes_no_further_sync() {
    let mut world = returning_ship();
    let mut held = hold_responses(&mut world, 1);
    world.leave(HUB, 1);
    held.extend(hold_responses(&mut world, 2));
    world.wires.insert((HUB, SHIP), held);
    world.advance(Duration::from_mins(2));
    assert_in_sync(&mut world, &user(HUB, 1));
    assert_eq!(joins(&world), 2);
}

#[test]
fn response_that_arrives_after_a_newer_one_restores_no_occupant() {
    let mut world = returning_ship();
    world.join(HUB, 2);
    let first = hold_responses(&mut world, 1);
    world.leave(HUB, 2);
    let mut held = hold_responses(&mut world, 2);
    held.extend(first);
    world.wires.insert((HUB, SHIP), held);
    world.advance(Duration::from_mins(2));
    assert_in_sync(&mut world, &user(HUB, 2));
}

#[test]
fn ship_joins_again_if_only_its_outdated_join_is_answered() {
    let mut world = returning_ship();
    let first = hold_responses(&mut world, 1);
    while joins(&world) < 2 {
        world.advance(STEP);
    }
    world.wires.remove(&(SHIP, HUB));
    world.wires.insert((HUB, SHIP), first);
    world.advance(Duration::from_secs(30));
    assert_in_sync(&mut world, &user(HUB, 2));
}
