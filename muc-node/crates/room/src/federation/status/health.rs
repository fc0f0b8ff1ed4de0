//! Reports the health of a room's peerings to the node, for its status, its metrics and its log.

use std::ops::RangeBounds;

use jid::{BareJid, Jid};
use warren_federation::peering::{Roster, Surroundings};

use super::HealthSender;
use crate::io::Effect;
use crate::state::Occupants;

impl Roster for Occupants {
    fn has_user(&self, user: &Jid, via: Option<&BareJid>) -> bool {
        via.map_or_else(|| self.by_jid(user), |peer| self.by_peer_jid(peer, user)).is_some()
    }

    fn any_of_peer(&self, peer: &BareJid) -> bool {
        Occupants::any_of_peer(self, peer)
    }

    fn has_only_local_users_of(&self, matches: &dyn Fn(&str) -> bool) -> bool {
        self.any_local() && self.local().all(|occupant| matches(occupant.sessions[0].jid.domain().as_str()))
    }
}

impl HealthSender<'_> {
    /// Updates the health of all peerings after the room has handled an input, and reports the changes. A state that
    /// begins and ends within one input is not reported. `mark` is the index of the input's first effect in the outbox.
    pub(crate) fn update_health(&mut self, mark: usize) {
        let room = &mut self.room;
        if !room.federation.has_peers() {
            return;
        }
        for (peer, bytes) in room.outbox.peer_stanzas_since(mark) {
            if let Some(peering) = room.federation.peering_mut(peer) {
                peering.health.count_sent(bytes);
            }
        }
        self.update_health_in(..);
    }

    pub(in crate::federation) fn update_health_of(&mut self, peer: &BareJid) {
        self.update_health_in(peer..=peer);
    }

    fn update_health_in(&mut self, peers: impl RangeBounds<BareJid>) {
        let room = &mut self.room;
        let held = room.federation.held.of_standby(room.info.policy());
        for (peer, peering) in room.federation.peerings_in_mut(peers) {
            let surroundings = Surroundings {
                peer,
                policy: room.info.policy(),
                occupants: room.occupants,
                is_reachable: room.delivery.path_is_up(peer.domain().as_str()),
                is_catching_up: room.delivery.is_syncing(peer),
                held_domain: held.as_ref().filter(|(standby, _)| standby == peer).map(|(_, domain)| &**domain),
                head: room.log.head(),
                now: self.now,
            };
            if let Some(event) = peering.update_health(&surroundings) {
                room.outbox.push(Effect::Peering(peer.clone(), event));
            }
        }
    }

    /// Remembers that this room has refused `user`, if the cause is the `vouch` setting. That setting lists the users
    /// whom the peer may relay.
    pub(in crate::federation) fn record_unvouched_user(&mut self, peer: &BareJid, user: &Jid) {
        if self.policy().lacks_vouch(peer, user)
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.health.refused_here().insert(user, Some(peer));
        }
    }

    /// Remembers that `peer` has refused a user whom this room relays from another site.
    pub(in crate::federation) fn record_refused_relay(&mut self, peer: &BareJid, user: &Jid) {
        // While a tree changes, a site can be offered its own users, whom it rightly refuses.
        let is_peers_own =
            peer.domain().as_str().split_once('.').is_some_and(|(_, parent)| parent == user.domain().as_str());
        if !is_peers_own
            && let Some((via, _)) = self.topology().route_via_other_peer(peer, user)
            && let Some(peering) = self.room.federation.peering_mut(peer).filter(|peering| peering.is_warren())
        {
            peering.health.refused_by_peer().insert(user, Some(&via));
        }
    }
}
