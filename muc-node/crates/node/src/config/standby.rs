//! Adapts the peers of a hub, a standby or a ship to its part in a fleet with a standby hub.

use std::collections::BTreeMap;

use warren_model::{
    NamedStandby, Pairing, PairingRole, PeerConfig, PeerRooms, PeerStreams, ServiceConfig, StandbyRole, Vouch,
};

use super::peers::{is_invited, is_own_domain};

type Peers = BTreeMap<Box<str>, PeerConfig>;

pub(super) fn apply(peers: &mut Peers, service: Option<&ServiceConfig>, named: &[NamedStandby]) {
    for peer in peers.values_mut().filter(|peer| is_revoked(peer)) {
        peer.standby = None;
    }
    if peers.values().any(PeerConfig::is_primary) {
        for ship in peers.values_mut().filter(|peer| is_invited(peer)) {
            ship.standby = Some(StandbyRole::Ship);
            ship.offers_rooms = false;
            ship.shares_user_rooms = false;
        }
    }
    vouch_for_ships(peers);
    // A hub cannot change the terms of a declared peer, or name this site.
    for standby in named.iter().filter(|standby| !is_own_domain(service, &standby.domain)) {
        if let Some(derived) = peers.get(&standby.hub).and_then(|hub| derive(hub, standby)) {
            peers.entry(standby.domain.clone()).or_insert(derived);
        }
    }
}

fn is_revoked(peer: &PeerConfig) -> bool {
    peer.streams.pairing.as_ref().is_some_and(|pairing| pairing.policy.is_revoked)
}

/// The standby brings the hub what the ships' users have written in its absence.
fn vouch_for_ships(peers: &mut Peers) {
    let mut users = Vec::new();
    for ship in peers.values().filter(|peer| (is_invited(peer) || peer.offers_rooms) && !is_revoked(peer)) {
        if let Vouch::Domains(domains) = &ship.vouch {
            users.extend(domains.iter().cloned());
        }
    }
    for standby in peers.values_mut().filter(|peer| peer.is_standby()) {
        if let Vouch::Domains(domains) = &mut standby.vouch {
            domains.extend(users.iter().cloned());
        }
    }
}

/// The standby gets the hub's trust and limits, but none of this site's rooms.
fn derive(hub: &PeerConfig, standby: &NamedStandby) -> Option<PeerConfig> {
    let pairing = hub.streams.pairing.as_ref()?;
    if !hub.accepts_standby || hub.is_primary() || pairing.code != standby.code {
        return None;
    }
    let pairing = Pairing { role: PairingRole::StandbyOf { hub: hub.domain.clone() }, ..pairing.clone() };
    Some(PeerConfig {
        domain: standby.domain.clone(),
        rooms: PeerRooms::Listed,
        their_rooms: PeerRooms::Listed,
        offers_rooms: false,
        subscribe: false,
        shares_user_rooms: false,
        shares_archive: false,
        streams: PeerStreams { endpoints: standby.endpoints.clone(), pairing: Some(pairing), ..hub.streams.clone() },
        standby: Some(StandbyRole::StandbyOf { hub: hub.domain.clone() }),
        accepts_standby: false,
        ..hub.clone()
    })
}
