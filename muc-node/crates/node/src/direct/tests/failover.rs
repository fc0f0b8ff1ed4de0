//! Delivery and occupancy while nodes and mesh sessions fail.

use std::time::Duration;

use warren_model::Transport;
use warren_xmpp::direct::Delivery;

use super::site::{GRACE, Site};

/// Long enough for the delivery of all output to be confirmed and stored.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// The nodes that have told their clients to reconnect.
fn resynced(site: &Site) -> Vec<usize> {
    site.notifications
        .iter()
        .filter(|(_, delivery)| matches!(delivery, Delivery::Resync))
        .map(|(node, _)| *node)
        .collect()
}

#[test]
fn survivors_get_each_message_once_when_the_owner_dies() {
    let mut site = Site::new(Transport::None);
    let (alice, bob) = (site.join("alice", 1), site.join("bob", 2));
    site.wait(SETTLE_TIME);
    site.send_groupchat(&alice, "reaches both");
    site.black_hole(0, 2);
    site.send_groupchat(&alice, "reaches only alice");
    site.send_groupchat(&bob, "does not reach the owner");
    site.kill(0, 1);
    site.send_groupchat(&alice, "new");
    for client in [alice, bob] {
        assert_eq!(site.screen(&client), ["reaches both", "reaches only alice", "does not reach the owner", "new"]);
    }
    assert!(resynced(&site).is_empty());
}

#[test]
fn unacknowledged_output_is_not_recorded_as_delivered() {
    let mut site = Site::new(Transport::None);
    let (alice, bob) = (site.join("alice", 1), site.join("bob", 2));
    site.wait(SETTLE_TIME);
    site.black_hole(0, 2);
    site.send_groupchat(&alice, "lost");
    site.wait(SETTLE_TIME);
    site.kill(0, 1);
    assert_eq!([alice, bob].map(|client| site.screen(&client)), [["lost"], ["lost"]]);
}

#[test]
fn confirmed_output_is_not_resent() {
    let mut site = Site::new(Transport::None);
    let (alice, _) = (site.join("alice", 1), site.join("bob", 2));
    site.send_groupchat(&alice, "confirmed");
    site.wait(SETTLE_TIME);
    site.kill(0, 1);
    assert_eq!(site.node(1).egress().stats().deliveries, 0);
}

#[test]
fn short_mesh_outage_loses_nothing() {
    let mut site = Site::new(Transport::None);
    let (alice, bob) = (site.join("alice", 1), site.join("bob", 2));
    site.send_groupchat(&alice, "1");
    site.black_hole(0, 2);
    site.send_groupchat(&alice, "2");
    site.partition(0, 2);
    site.send_groupchat(&alice, "3");
    site.wait(SETTLE_TIME);
    site.heal(0, 2);
    assert_eq!(site.screen(&bob), ["1", "2", "3"]);
    assert!(resynced(&site).is_empty());
}

#[test]
fn long_mesh_outage_disconnects_only_the_clients_that_missed_output() {
    for owner_dies in [false, true] {
        let mut site = Site::new(Transport::None);
        let (alice, _) = (site.join("alice", 1), site.join("bob", 2));
        site.partition(0, 2);
        for _ in 0..20 {
            site.send_groupchat(&alice, "x");
            assert_eq!(site.screen(&alice), ["x"]);
            site.wait(SETTLE_TIME);
        }
        site.wait(GRACE);
        if owner_dies {
            site.kill(0, 1);
        } else {
            site.heal(0, 2);
        }
        assert_eq!(resynced(&site), [2]);
    }
}

#[test]
fn first_entry_of_a_new_owner_disconnects_the_clients_that_missed_output() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 1);
    site.join("bob", 2);
    site.partition(0, 2);
    site.send_groupchat(&alice, "abandoned");
    site.wait(GRACE);
    site.take_over(0, 1);
    site.read_view(1);
    site.send_groupchat(&alice, "after the gap");
    assert_eq!(resynced(&site), [2]);
}

#[test]
fn end_of_an_owner_that_never_connected_disconnects_the_clients_that_missed_output() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 1);
    let bob = site.join("bob", 2);
    site.start(3);
    site.black_hole(2, 3);
    site.kill(0, 3);
    site.heal(1, 3);
    site.send_groupchat(&alice, "abandoned");
    site.wait(GRACE);
    assert_eq!(site.screen(&alice), ["abandoned"]);
    assert!(site.screen(&bob).is_empty());
    site.kill(3, 1);
    assert_eq!(resynced(&site), [2]);
}

/// The events of the mesh and the cluster views reach a node through separate queues.
#[test]
fn session_that_is_reported_after_its_node_has_stopped_disconnects_no_client() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 1);
    site.join("bob", 2);
    site.kill(0, 1);
    site.open_one_end(2, 0);
    site.partition(2, 0);
    site.wait(GRACE);
    site.send_groupchat(&alice, "after the stop");
    site.read_view(2);
    assert!(resynced(&site).is_empty());
}

#[test]
fn users_of_a_dead_node_leave_only_if_they_do_not_return_within_the_grace() {
    for dead in [0, 2] {
        let mut site = Site::new(Transport::None);
        let alice = site.join("alice", 1);
        site.join("bob", dead);
        site.join("carol", dead);
        site.kill(dead, 1);
        site.wait(GRACE / 2);
        let bob = site.join("bob", 1);
        assert!(site.screen(&alice).is_empty());
        assert_eq!(site.sessions(), 4);
        site.wait(GRACE);
        assert_eq!([alice, bob].map(|client| site.screen(&client)), [["carol left"], ["carol left"]]);
        assert_eq!(site.sessions(), 2);
    }
}

#[test]
fn leave_that_found_no_owner_is_repeated_when_the_room_is_loaded() {
    let mut site = Site::new(Transport::None);
    let (alice, bob) = (site.join("alice", 1), site.join("bob", 2));
    site.partition(0, 2);
    site.close(&bob, false);
    site.wait(Duration::from_secs(13));
    assert_eq!(site.sessions(), 2);
    site.kill(0, 1);
    assert_eq!(site.screen(&alice), ["bob left"]);
}

#[test]
fn leave_waits_until_the_owner_of_the_room_is_reachable() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 0);
    let bob = site.join("bob", 1);
    site.take(&alice);
    site.partition(0, 1);
    site.close(&bob, false);
    site.wait(GRACE / 2);
    site.heal(0, 1);
    site.wait(SETTLE_TIME);
    assert_eq!(site.screen(&alice), ["bob left"]);
}
