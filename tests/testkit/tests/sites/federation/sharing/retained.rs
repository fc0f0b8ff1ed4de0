//! Rooms whose FederatedRoom is deleted, and applied again.

use warren_model::{FederationConfig, OutagePolicy, PeerRooms, RoomConfig, Uplink};
use warren_node::admin::{Command, Response};
use warren_room::command::{EraseStep, RoomCommand};

use super::fleet::{Fleet, HUB};
use super::followed::open;
use crate::federation::world::domain;

const SHIP: usize = 1;
/// More than the join history.
const BACKLOG: usize = 60;

/// What shares the room. The resource of the hub is deleted, or that of the ship for an uplink.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Grant {
    Downlink,
    PeerList,
    Offer,
    Uplink,
    Replica,
}

const GRANTS: [Grant; 5] = [Grant::Downlink, Grant::PeerList, Grant::Offer, Grant::Uplink, Grant::Replica];

/// Returns the fleet, the site whose resource is to be deleted, the other site, and that resource.
fn shared_by(grant: Grant) -> (Fleet, usize, usize, RoomConfig) {
    let mut fleet = Fleet::new(1);
    let listed = (grant == Grant::PeerList).then(|| "ops".into());
    for ship in 1..=3 {
        fleet.set_peer(HUB, ship, |peer| {
            peer.offers_rooms = grant == Grant::Offer;
            peer.rooms = PeerRooms::Only(listed.iter().cloned().collect());
        });
    }
    let federated = |federation| RoomConfig { federation: Some(federation), ..open() };
    let downlinks = listed.is_none().then(|| domain(SHIP).into()).into_iter().collect();
    let upstream = federated(FederationConfig { downlinks, ..FederationConfig::default() });
    let replica = (grant == Grant::Replica).then_some(OutagePolicy::Continue);
    let uplink = Uplink { replica, ..Uplink::to(format!("ops@{}", domain(HUB)).parse().unwrap()) };
    let downstream = federated(FederationConfig { uplink: Some(uplink), ..FederationConfig::default() });
    fleet.declare(HUB, "ops", upstream.clone());
    if grant != Grant::Offer {
        fleet.declare(SHIP, "ops", downstream.clone());
    }
    for site in [HUB, SHIP] {
        fleet.join((site, "ann"), "ops");
        fleet.say((site, "ann"), "ops", "hello");
    }
    assert_eq!([HUB, SHIP].map(|site| fleet.log(site, "ops").matches("hello").count()), [2, 2], "{grant:?}");
    match grant {
        Grant::Uplink | Grant::Replica => (fleet, SHIP, HUB, downstream),
        _ => (fleet, HUB, SHIP, upstream),
    }
}

#[test]
fn deletion_ends_the_sharing_in_both_directions_also_after_a_restart() {
    for grant in GRANTS {
        let (mut fleet, site, peer, _) = shared_by(grant);
        fleet.retain(site, "ops");
        for _ in 0..2 {
            fleet.say((site, "ann"), "ops", "stays here");
            fleet.say((peer, "ann"), "ops", "stays there");
            fleet.wait(120);
            assert!(!fleet.arrived(peer).contains("stays here"), "{grant:?}");
            assert!(!fleet.log(site, "ops").contains("stays there"), "{grant:?}");
            fleet.restart(site);
            assert_eq!(fleet.join((site, "ann"), "ops").matches("hello").count(), 2, "{grant:?}");
        }
    }
}

#[test]
fn backlogs_arrive_after_the_resource_is_applied_again() {
    for (grant, has_seen_deletion) in GRANTS.into_iter().flat_map(|grant| [(grant, false), (grant, true)]) {
        let case = format!("{grant:?}, {has_seen_deletion}");
        let (mut fleet, site, peer, resource) = shared_by(grant);
        fleet.cut_off(SHIP);
        fleet.wait(120);
        for _ in 0..BACKLOG {
            fleet.say((site, "ann"), "ops", "outbound");
            fleet.say((peer, "ann"), "ops", "inbound");
        }
        fleet.retain(site, "ops");
        fleet.say((site, "ann"), "ops", "in between");
        // A downstream site gets the join history, as after any withdrawal.
        for _ in 0..open().history.max_messages {
            fleet.say((site, "ann"), "ops", "recent");
        }
        if has_seen_deletion {
            fleet.restart(site);
            fleet.join((site, "ann"), "ops");
            fleet.offline.clear();
            fleet.wait(120);
            assert!(!fleet.arrived(peer).contains("outbound"), "{case}");
            assert!(!fleet.problems(peer).contains("does not respond"), "{case}");
        }
        fleet.declare(site, "ops", resource);
        fleet.offline.clear();
        fleet.wait(if has_seen_deletion { 5 } else { 120 });
        fleet.say((site, "ann"), "ops", "afterwards");

        assert_eq!(fleet.log(peer, "ops").matches("outbound").count(), BACKLOG, "{case}");
        assert_eq!(fleet.log(site, "ops").matches("inbound").count(), BACKLOG, "{case}");
        assert_eq!(fleet.log(peer, "ops").matches("afterwards").count(), 1, "{case}");
        // The first audit follows within this time.
        fleet.wait(900);
        assert!(!fleet.arrived(peer).contains("in between"), "{case}");
        assert_eq!(fleet.problems(site) + &fleet.problems(peer), "", "{case}");
    }
}

#[test]
fn erasure_between_deletion_and_reapply_reaches_the_peer() {
    for grant in GRANTS {
        let (mut fleet, site, peer, resource) = shared_by(grant);
        fleet.retain(site, "ops");
        let mut step = Box::new(EraseStep::first(format!("ann@s{site}.lit").parse().unwrap()));
        let erase = |step| Command::Room(format!("ops@{}", domain(site)).parse().unwrap(), RoomCommand::Erase(step));
        while let Response::Erasing(next) = fleet.admin(site, erase(step)).unwrap() {
            step = next;
        }
        fleet.declare(site, "ops", resource);
        fleet.wait(60);
        assert_eq!(fleet.log(peer, "ops").matches("hello").count(), 1, "{grant:?}");
    }
}
