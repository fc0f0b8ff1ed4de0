//! Finds the peers that share a room although the room's spec does not list them: through `spec.rooms` of the
//! FederationPeer, through `allSites`, or as the site's standby.

use std::collections::{HashMap, HashSet};

use warren_control::ObjectReport;
use warren_crds::status::LinkDirection;
use warren_model::sharing::Shareability;
use warren_model::{Body, Direction, ObjectKind, ObjectName, PeerConfig};

use crate::build::{Details, Item, PeerOfRoom, Plan, Verdict};

/// Returns the peers that may join a room, or are connected to it according to the pods' `report`, but that the room's
/// spec does not list.
pub fn find_unlisted_peers(plan: &Plan, room: &Item, report: Option<&ObjectReport>) -> Vec<PeerOfRoom> {
    let (Details::Room { peers: listed, .. }, Some((namespace, _))) = (&room.details, room.services.first()) else {
        return Vec::new();
    };
    let peers = accepted_peers(plan, namespace);
    let admitted = admitted_domains(room, &peers);
    let peerings = report.into_iter().flat_map(|report| &report.peerings);
    let connected: HashMap<_, _> =
        peerings.map(|peering| (peering.peer.domain().as_str(), peering.direction)).collect();
    let unlisted = peers.iter().filter(|(name, _)| listed.iter().all(|known| known.name != *name));
    let describe = |&(name, peer): &(&str, &PeerConfig)| {
        let direction = match connected.get(&*peer.domain) {
            Some(Direction::Uplink) => LinkDirection::Uplink,
            None if !admitted.contains(&*peer.domain) => return None,
            _ => LinkDirection::Downlink,
        };
        let domain = peer.domain.to_string();
        Some(PeerOfRoom { name: name.to_owned(), domain, direction, required: false, is_equal: false })
    };
    unlisted.filter_map(describe).collect()
}

/// Returns the domains of the peers with which the configuration shares a room. A suspended peer counts as offline.
fn admitted_domains<'a>(room: &Item, peers: &[(&str, &'a PeerConfig)]) -> HashSet<&'a str> {
    let Verdict::Accepted(object) = &room.verdict else { return HashSet::new() };
    let Body::Room { jid, config, .. } = &object.body else { return HashSet::new() };
    // A standby has FederationPeers for the sites of its hub, but shares none of its own rooms with them.
    let stands_by = peers.iter().any(|(_, peer)| peer.is_primary());
    let usable = peers.iter().map(|(_, peer)| *peer).filter(|peer| {
        peer.streams.pairing.as_ref().is_none_or(|it| !it.policy.is_revoked && (it.is_hub() || !stands_by))
    });
    let shareability = Shareability::from(config);
    let is_shared = |peer: &PeerConfig| {
        shareability.check(jid, peer).is_ok() || config.federation.iter().any(|it| it.downlinks.contains(&peer.domain))
    };
    let is_offered = config.password.is_none() && usable.clone().any(|peer| peer.offers_rooms && is_shared(peer));
    usable.filter(|peer| is_shared(peer) || peer.is_standby() && is_offered).map(|peer| &*peer.domain).collect()
}

/// Returns the name and the configuration of each accepted `FederationPeer` in `namespace`.
fn accepted_peers<'a>(plan: &'a Plan, namespace: &str) -> Vec<(&'a str, &'a PeerConfig)> {
    let kind = ObjectKind::FederationPeer;
    let first = ObjectName { kind, namespace: namespace.to_owned(), name: String::new() };
    let peers = plan.items().range(first..).take_while(|(name, _)| name.kind == kind && name.namespace == namespace);
    let accepted = peers.filter_map(|(name, item)| match &item.verdict {
        Verdict::Accepted(object) if let Body::Peer(peer) = &object.body => Some((name.name.as_str(), peer)),
        _ => None,
    });
    accepted.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use warren_control::PeeringReport;
    use warren_model::{Generation, Object, PeerRooms, PeeringStatus, Shard, StandbyRole};

    use super::*;
    use crate::planner::fixture::Cluster;

    fn peer(name: &str, config: PeerConfig) -> Item {
        let domain = format!("rooms.{name}.lit");
        let name = ObjectName { kind: ObjectKind::FederationPeer, namespace: "chat".to_owned(), name: name.to_owned() };
        let object = Object {
            name: name.clone(),
            uid: "u".to_owned(),
            generation: Generation(1),
            digest: "d".to_owned(),
            body: Body::Peer(PeerConfig { domain: domain.into(), ..config }),
        };
        Item {
            name,
            uid: "u".to_owned(),
            generation: Generation(1),
            paused: false,
            services: vec![("chat".to_owned(), "rooms".to_owned())],
            verdict: Verdict::Accepted(Box::new(object)),
            warnings: String::new(),
            grants: None,
            details: Details::Peer,
        }
    }

    #[test]
    fn offline_peer_is_found_however_it_shares_the_room() {
        let standby = Some(StandbyRole::Standby { addresses: Vec::new() });
        let plan = Plan::from_iter([
            peer("all", PeerConfig { rooms: PeerRooms::All, ..PeerConfig::default() }),
            peer("ship", PeerConfig { offers_rooms: true, ..PeerConfig::default() }),
            peer("standby", PeerConfig { standby, ..PeerConfig::default() }),
            peer("unrelated", PeerConfig::default()),
        ]);
        let sharing = |federation: Value| {
            let mut cluster = Cluster::new();
            cluster.add_service("chat");
            let spec = json!({"serviceRef": {"name": "rooms"}, "federation": federation});
            cluster.apply(ObjectKind::FederatedRoom, "chat/tea", spec);
            find_unlisted_peers(&plan, &cluster.item("tea"), None).into_iter().map(|it| it.name).collect::<Vec<_>>()
        };
        assert_eq!(sharing(Value::Null), [""; 0]);
        assert_eq!(sharing(json!({"jidExposure": "Real"})), ["all"]);
        assert_eq!(sharing(json!({"jidExposure": "Real", "allSites": true})), ["all", "ship", "standby"]);
    }

    #[test]
    fn joined_peer_that_the_spec_omits_is_found() {
        let [ship, base] = ["ship", "base"].map(|name| peer(name, PeerConfig::default()));
        let named = PeerOfRoom {
            name: "base".to_owned(),
            domain: "rooms.base.lit".to_owned(),
            direction: LinkDirection::Uplink,
            required: false,
            is_equal: false,
        };
        let room = Item {
            details: Details::Room {
                jid: None,
                url: None,
                reservation: None,
                token_secrets: Vec::new(),
                used_secrets: None,
                peers: vec![named],
            },
            ..ship.clone()
        };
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
            paging: None,
            exceeds_permission: false,
            shard: Shard(0),
        };
        let plan = Plan::from_iter([base, ship]);
        let found: Vec<_> =
            find_unlisted_peers(&plan, &room, Some(&report)).into_iter().map(|p| (p.name, p.direction)).collect();
        assert_eq!(found, [("ship".to_owned(), LinkDirection::Downlink)]);
        assert!(find_unlisted_peers(&plan, &room, None).is_empty());
    }
}
