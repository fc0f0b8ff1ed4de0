//! Keeps the rooms of equal sites in one tree, although any of them may join any other
//! (docs/internals/design/0031-equal-sites.md).
//!
//! Each room also tells its neighbours which further sites it connects them to. A room therefore knows all sites in its
//! tree, and does not announce the outage of a link that a third site bridges.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_federation::{Announcement, Event, Fmuc, JoinRefusal, Loss, Policy};
use warren_model::{Direction, PeeringState, PeeringStatus};

use super::Joins;
use crate::federation::{FederationState, Peering, Topology};

/// The further equal sites' rooms on either side of one peering, as announced since its last sync.
#[derive(Clone, Debug, Default)]
pub(in crate::federation) struct Relayed {
    /// Includes the sites that this site's list lacks, because the peer does not repeat them when the list grows.
    by_peer: BTreeSet<BareJid>,
    by_this_room: Vec<BareJid>,
    /// The people whom the sites on the peer's side can page, and those on this room's side.
    pageable_by_peer: Option<BTreeSet<u64>>,
    pageable_by_this_room: Option<BTreeSet<u64>>,
}

impl Joins<'_> {
    /// Asks the other sites to join now. They would otherwise find a room that was absent only at their next attempt.
    pub(in crate::federation) fn invite_equal_sites(&mut self) {
        for peer in self.policy().equal_rooms().collect::<Vec<_>>() {
            self.invite_forgotten_peer(&peer);
        }
    }

    /// Called after each input.
    pub(in crate::federation) fn maintain_equal_sites(&mut self) {
        if !self.room.info.config().has_equal_sites() {
            return;
        }
        // A comparison brings a returning site what it has missed. Its old peering would keep this room from joining it.
        let has_left = |it: &Peering| it.direction() == Direction::Downlink && it.state() == PeeringState::Idle;
        for peer in self.equal_peers(has_left) {
            self.delete_peering(&peer);
            self.select_uplink();
        }
        // A join can turn an uplink into a downlink.
        self.sender().announce_path_to_root();
        let connected = self.equal_peers(|it| it.state() == PeeringState::Up);
        for peer in &connected {
            self.announce_relayed_sites(peer, &connected);
            self.announce_pageable(peer, &connected);
        }
        let relayed = self.room.federation.relayed_rooms(self.policy()).map(|(room, _)| room.clone());
        let tree = relayed.chain(connected).collect();
        self.room.sender().removal().announce_bans(tree);
    }

    /// Fails over from an equal site whose pulses have stopped. Its links stay up if only its database has failed.
    pub(crate) fn on_missing_pulses(&mut self, domain: &str) {
        let joined = self.equal_peers(|it| matches!(it.state(), PeeringState::Syncing | PeeringState::Up));
        for peer in joined.iter().filter(|peer| peer.domain().as_str() == domain) {
            self.drive_peering(peer, Event::Lost(Loss::Timeout));
        }
    }

    fn equal_peers(&self, filter: impl Fn(&Peering) -> bool) -> Vec<BareJid> {
        let peerings = self.room.federation.peerings();
        let matching = peerings.filter(|(peer, peering)| filter(peering) && self.policy().is_equal(peer));
        matching.map(|(peer, _)| peer.clone()).collect()
    }

    fn announce_relayed_sites(&mut self, peer: &BareJid, connected: &[BareJid]) {
        let state = &self.room.federation;
        let mut rooms = BTreeSet::new();
        for other in connected.iter().filter(|other| *other != peer) {
            rooms.insert(other);
            rooms.extend(state.peering(other).into_iter().flat_map(|it| &it.parts.relayed.by_peer));
        }
        rooms.remove(peer);
        if state.peering(peer).is_none_or(|it| it.parts.relayed.by_this_room.iter().eq(rooms.iter().copied())) {
            return;
        }
        let rooms: Vec<_> = rooms.into_iter().cloned().collect();
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.parts.relayed.by_this_room.clone_from(&rooms);
        }
        self.room.announcements().announce(peer, Announcement::Relayed(rooms));
    }

    fn announce_pageable(&mut self, peer: &BareJid, connected: &[BareJid]) {
        let Some(own) = self.room.features.push.pageable_keys() else { return };
        let others = connected.iter().filter(|other| *other != peer);
        let others = others.filter_map(|it| self.room.federation.peering(it)?.parts.relayed.pageable_by_peer.as_ref());
        let keys = others.fold(own.clone(), |all, more| &all | more);
        let keys: BTreeSet<_> = keys.into_iter().take(Announcement::MAX_PAGEABLE).collect();
        if let Some(peering) = self.room.federation.peering_mut(peer)
            && peering.parts.relayed.pageable_by_this_room.as_ref() != Some(&keys)
        {
            peering.parts.relayed.pageable_by_this_room = Some(keys.clone());
            self.room.announcements().announce(peer, Announcement::Pageable(keys));
        }
    }

    /// Handles `<pageable/>`.
    pub(in crate::federation) fn handle_pageable(&mut self, peer: &BareJid, keys: &BTreeSet<u64>) {
        if self.policy().is_equal(peer)
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.parts.relayed.pageable_by_peer = Some(keys.clone());
        }
    }

    /// Handles `<relaying/>`.
    pub(in crate::federation) fn handle_relayed_sites(&mut self, peer: &BareJid, rooms: &[BareJid]) {
        if self.policy().is_equal(peer)
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            let rooms = rooms.iter().filter(|room| room.node() == self.room.info.jid().node());
            peering.parts.relayed.by_peer = rooms.cloned().collect();
        }
    }
}

impl FederationState {
    /// Each connected room of an equal site, and the people whom its side can page, once it has announced them.
    pub(crate) fn equal_neighbours<'a>(
        &'a self,
        policy: Policy<'a>,
    ) -> impl Iterator<Item = (&'a BareJid, Option<&'a BTreeSet<u64>>)> {
        let connected =
            self.peerings().filter(move |(peer, it)| it.state() == PeeringState::Up && policy.is_equal(peer));
        connected.map(|(peer, peering)| (peer, peering.parts.relayed.pageable_by_peer.as_ref()))
    }

    /// The rooms of equal sites that take part through another one, each with the direction of that peering.
    pub(crate) fn relayed_rooms<'a>(&'a self, policy: Policy<'a>) -> impl Iterator<Item = (&'a BareJid, Direction)> {
        let connected = self.peerings.values().filter(|peering| peering.state() == PeeringState::Up);
        let rooms = connected.flat_map(|it| it.parts.relayed.by_peer.iter().map(|room| (room, it.direction())));
        rooms.filter(move |(room, _)| policy.is_equal(room))
    }
}

impl Topology<'_> {
    /// Whether `peer` is on an equal site, and a third one carries their messages.
    pub(in crate::federation) fn is_reached_through_equal_site(self, peer: &BareJid) -> bool {
        self.state.relayed_rooms(self.policy()).any(|(room, _)| room == peer)
    }

    /// Whether `peer` is on an equal site that does not have this room, which is no fault.
    pub(in crate::federation) fn is_absent_equal_room(self, peer: &BareJid) -> bool {
        let is_rejected = |peering: &Peering| peering.health(self.info.jid()).state == PeeringStatus::Rejected;
        self.policy().is_equal(peer) && self.state.peering(peer).is_some_and(is_rejected)
    }

    /// Each cluster has its own tenants, so the same name is the same room only in the same namespace.
    pub(super) fn check_namespace(self, peer: &BareJid, join: &Fmuc) -> Result<(), JoinRefusal> {
        let is_same_room = if self.policy().is_equal(peer) {
            join.namespace.as_deref() == self.info.config().namespace() && peer.node() == self.info.jid().node()
        } else {
            join.namespace.is_none()
        };
        if is_same_room { Ok(()) } else { Err(JoinRefusal::OtherRoom) }
    }
}
