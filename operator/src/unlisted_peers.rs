//! Finds the peers that have joined a room although the room's spec does not list them. `spec.rooms` of a
//! FederationPeer allows such joins.

use warren_control::ObjectReport;
use warren_crds::status::LinkDirection;
use warren_model::{Body, Direction, ObjectKind, ObjectName};

use crate::build::{Details, Item, PeerOfRoom, Plan, Verdict};

/// Returns the peers that are connected to a room according to the pods' `report`, but that the room's spec does not
/// list.
pub fn find_unlisted_peers(plan: &Plan, room: &Item, report: Option<&ObjectReport>) -> Vec<PeerOfRoom> {
    let (Details::Room { peers, .. }, Some((namespace, _))) = (&room.details, room.services.first()) else {
        return Vec::new();
    };
    let mut unlisted: Vec<PeerOfRoom> = Vec::new();
    for peering in report.into_iter().flat_map(|report| &report.peerings) {
        let domain = peering.peer.domain().as_str();
        if peers.iter().chain(&unlisted).any(|known| known.domain == domain) {
            continue;
        }
        unlisted.extend(peer_name(plan, namespace, domain).map(|name| PeerOfRoom {
            name: name.to_owned(),
            domain: domain.to_owned(),
            direction: match peering.direction {
                Direction::Uplink => LinkDirection::Uplink,
                Direction::Downlink => LinkDirection::Downlink,
            },
            required: false,
        }));
    }
    unlisted
}

/// Returns the name of the accepted `FederationPeer` for `domain`.
fn peer_name<'a>(plan: &'a Plan, namespace: &str, domain: &str) -> Option<&'a str> {
    let kind = ObjectKind::FederationPeer;
    let first = ObjectName { kind, namespace: namespace.to_owned(), name: String::new() };
    let peers = plan.items().range(first..).take_while(|(name, _)| name.kind == kind && name.namespace == namespace);
    let mut found = peers.filter(|(_, item)| match &item.verdict {
        Verdict::Accepted(object) => matches!(&object.body, Body::Peer(peer) if *peer.domain == *domain),
        _ => false,
    });
    found.next().map(|(name, _)| name.name.as_str())
}

#[cfg(test)]
mod tests {
    use warren_control::PeeringReport;
    use warren_model::{Generation, Object, PeerConfig, PeeringStatus, Shard};

    use super::*;

    fn peer(name: &str, domain: &str) -> Item {
        let name = ObjectName { kind: ObjectKind::FederationPeer, namespace: "chat".to_owned(), name: name.to_owned() };
        let object = Object {
            name: name.clone(),
            uid: "u".to_owned(),
            generation: Generation(1),
            digest: "d".to_owned(),
            body: Body::Peer(PeerConfig { domain: domain.into(), ..PeerConfig::default() }),
        };
        Item {
            name,
            uid: "u".to_owned(),
            generation: Generation(1),
            paused: false,
            services: vec![("chat".to_owned(), "rooms".to_owned())],
            verdict: Verdict::Accepted(Box::new(object)),
            warnings: String::new(),
            details: Details::Peer,
        }
    }

    #[test]
    fn joined_peer_that_the_spec_omits_is_found() {
        let (ship, base) = (peer("ship", "rooms.ship.lit"), peer("base", "rooms.base.lit"));
        let named = PeerOfRoom {
            name: "base".to_owned(),
            domain: "rooms.base.lit".to_owned(),
            direction: LinkDirection::Uplink,
            required: false,
        };
        let room = Item { details: Details::Room { jid: None, peers: vec![named] }, ..ship.clone() };
        let peering = |peer: &str| PeeringReport {
            peer: peer.parse().unwrap(),
            direction: Direction::Downlink,
            state: PeeringStatus::Joined,
            reason: String::new(),
        };
        let report = ObjectReport {
            name: room.name.clone(),
            uid: "u".to_owned(),
            generation: Generation(1),
            digest: "d".to_owned(),
            peerings: ["a@rooms.ship.lit", "b@rooms.ship.lit", "a@rooms.base.lit", "a@gone.lit"].map(peering).into(),
            occupied: true,
            connected: true,
            connection_error: String::new(),
            undeclared_owners: None,
            shard: Shard(0),
        };
        let plan = Plan::from_iter([base, ship]);
        let found: Vec<_> =
            find_unlisted_peers(&plan, &room, Some(&report)).into_iter().map(|p| (p.name, p.direction)).collect();
        assert_eq!(found, [("ship".to_owned(), LinkDirection::Downlink)]);
        assert!(find_unlisted_peers(&plan, &room, None).is_empty());
    }
}
