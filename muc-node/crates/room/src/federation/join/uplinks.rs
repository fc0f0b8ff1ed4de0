//! Selection of the upstream room, and failover.
//!
//! The room joins the first configured upstream room (*candidate*) that responds. If that one stays unreachable, the
//! room joins the next candidate and keeps retrying the preferred one. When the preferred one responds, the room leaves
//! the other, so it has only one upstream room at a time.

use jid::BareJid;
use warren_federation::Event;
use warren_model::{Direction, PeeringState};

use super::Joins;
use crate::federation::Peering;

impl Joins<'_> {
    /// Leaves the upstream rooms if no local or downstream occupant remains. Skips an upstream room if the
    /// configuration keeps this room joined to it while empty.
    pub(in crate::federation) fn leave_unneeded_uplinks(&mut self) {
        let peers = self.room.federation.peers();
        let unneeded: Vec<_> = peers
            .filter(|peer| self.room.federation.has_uplink_to(peer) && !self.topology().needs_uplink_to(peer))
            .cloned()
            .collect();
        for peer in unneeded {
            match self.room.federation.peering_state(&peer) {
                Some(PeeringState::Up) => self.sender().flush_pending_leaves(&peer, false),
                // The upstream room is still responding to the join, but no occupant is left to receive the response.
                Some(PeeringState::Syncing) => self.sender().send_gone(&peer),
                _ => {}
            }
            self.drive_peering(&peer, Event::LastOccupantLeft);
        }
    }

    /// Called after a local user's join. A room that was declared before its upstream room has been rejected while it
    /// was empty, and its first user should not wait for the end of that backoff.
    pub(in crate::federation) fn retry_rejected_uplinks(&mut self) {
        if self.room.occupants.local_len() > 1 || !self.topology().path_to_root().is_empty() {
            return;
        }
        let is_rejected = |peer: &&BareJid| {
            self.room.federation.peering_state(peer) == Some(PeeringState::Rejected)
                && self.room.federation.has_uplink_to(peer)
                && self.topology().is_eligible_upstream(peer)
                && !self.policy().is_equal(peer)
                && !self.policy().follows(peer)
        };
        for peer in self.room.federation.peers().filter(is_rejected).cloned().collect::<Vec<_>>() {
            self.drive_peering(&peer, Event::RejoinRequested);
        }
    }

    /// If this room needs an upstream room, joins the most preferred configured one that has not failed.
    pub(in crate::federation) fn select_uplink(&mut self) {
        let failover_after = self.room.info.config().uplink().map_or_default(|uplink| uplink.failover_after);
        // A fleet's standby is joined only after it has responded to a probe.
        let wanted = |room: &&BareJid| {
            self.room.info.standby() != Some(*room)
                && self.topology().needs_uplink_to(room)
                && self.policy().is_allowed_peer(room)
        };
        let rooms: Vec<_> = self.policy().uplink_candidates().filter(wanted).cloned().collect();
        for room in rooms {
            let (resync_after, now, flavour) = (
                self.topology().upstream_confirmed_position(&self.room.log),
                self.now,
                self.topology().plain_flavour(&room),
            );
            let fresh = || Peering::new(&room, Direction::Uplink, flavour, resync_after, now);
            self.room.federation.peering_or_insert(&room, fresh);
            self.drive_peering(&room, Event::JoinNeeded);
            // Move on to the next configured upstream room if this one has failed. Also move on if it has itself joined
            // this room, because two rooms need only one peering.
            let should_skip = |peering: &Peering| {
                peering.direction() == Direction::Downlink || peering.should_fail_over(failover_after, now.mono)
            };
            if !self.room.federation.peering(&room).is_some_and(should_skip) {
                return;
            }
        }
    }

    /// Makes `peer`, which has responded to a join, the upstream room. Occupants known through other upstream rooms are
    /// reassigned to `peer`, and are removed later if `peer` does not list them. Peerings with less preferred upstream
    /// rooms are closed.
    pub(super) fn switch_uplink(&mut self, peer: &BareJid) {
        let peers = self.room.federation.peers();
        let others: Vec<_> =
            peers.filter(|other| *other != peer && self.room.federation.has_uplink_to(other)).cloned().collect();
        for other in others {
            let occupants = self.room.occupants.of_peer(&other);
            let nicks: Vec<_> =
                occupants.map(|occupant| (occupant.nick.clone(), occupant.home_nick().clone())).collect();
            for (nick, remote_nick) in nicks {
                self.room.occupants.move_to_peer(&nick, peer, &remote_nick);
                self.room.occupants.persist(&nick, &mut self.room.outbox);
            }
            if !self.policy().candidates_preferred_over(peer).any(|room| *room == other) {
                self.close_peering(&other);
            }
        }
    }
}
