//! Ensures that federated rooms form a tree, by detecting and breaking cycles. Also moves occupants from one peer to
//! another when their site switches to a different upstream room.

use jid::{BareJid, Jid, ResourceRef};
use warren_federation::peering::Numbering;
use warren_federation::wire::{self, is_join};
use warren_federation::{Announcement, Fmuc, MucUser, PeeringReason};
use warren_model::{Direction, PeeringState};
use warren_xmpp::{El, PresenceType, Stanza, ns};

use super::{JoinSender, Joins};
use crate::federation::Peering;
use crate::payload::Cause;

impl Joins<'_> {
    /// Handles the `<path/>` in which an upstream room lists its own chain of upstream rooms. If this room is in the
    /// list, the rooms form a cycle.
    pub(in crate::federation) fn handle_upstream_path(&mut self, peer: &BareJid, path: &[BareJid]) {
        if !self.room.federation.has_uplink_to(peer)
            || !self.room.federation.peering_mut(peer).is_some_and(|peering| peering.set_path_to_root(path))
        {
            return;
        }
        // Simultaneous joins can form a cycle before any room can detect and refuse it. The room with the smallest
        // address breaks the cycle by leaving its upstream room.
        let is_cycle = path.contains(self.room.info.jid());
        if is_cycle && path.iter().chain([peer]).all(|room| self.room.info.jid().as_str() <= room.as_str()) {
            return self.break_cycle(peer);
        }
        self.sender().announce_path_to_root();
    }

    /// Handles one of this room's own messages that a peer sent back as a new message. If that happens repeatedly, the
    /// rooms form a cycle.
    pub(in crate::federation) fn handle_echo(&mut self, peer: &BareJid) {
        let now = self.now.mono;
        if self.room.federation.peering_mut(peer).is_some_and(|peering| peering.record_echo(now)) {
            self.break_cycle(peer);
        }
    }

    /// Breaks a cycle by ending the peering with `peer`. If `peer` is upstream, this room tries to join it again only
    /// after a long backoff.
    fn break_cycle(&mut self, peer: &BareJid) {
        if !self.room.federation.has_uplink_to(peer) {
            return self.close_peering(peer);
        }
        self.sender().send_gone(peer);
        self.back_off(peer, PeeringReason::Cycle);
        self.room.presence().remove_peer_occupants(peer, Cause::Left);
    }

    /// Returns whether to accept this presence about `user` from `peer`. The user may already be an occupant, locally
    /// or through another peer. That happens briefly while the user's site switches to another upstream room.
    ///
    /// In that case, a join from a downstream peer is accepted, and the occupant is reassigned to that peer. An
    /// unavailable presence is ignored, because the user is still present by the other route. This room then sends the
    /// user's presence to the peer, so that the peer lists the user again.
    pub(in crate::federation) fn resolve_occupant_route(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        remote_nick: &ResourceRef,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) -> bool {
        let is_leave = stanza.head.type_ == PresenceType::Unavailable;
        if self.topology().has_joined_both_sites(peer, user, remote_nick, is_leave || fmuc.relayed) {
            return true;
        }
        let known = self.room.occupants.by_jid(user).or_else(|| self.topology().occupant_via_other_peer(peer, user));
        let Some(known) = known else { return true };
        let (nick, previous_peer, join_seq) = (known.nick.clone(), known.peer().cloned(), known.first_join_seq);
        if !self.room.federation.is_warren(peer) {
            return false;
        }
        if self.room.info.primary() == Some(peer)
            && previous_peer.as_ref().is_some_and(|ship| self.topology().is_returning_ship(ship))
        {
            self.room.occupants.move_to_peer(&nick, peer, remote_nick.as_str());
            self.room.occupants.persist(&nick, &mut self.room.outbox);
            return true;
        }
        if is_leave {
            if !MucUser::read(&stanza.content).codes.contains(&303) {
                let as_join = self.room.federation.has_uplink_to(peer);
                self.room.sender().sequence().announce_occupant(peer, &nick, as_join);
            }
            return false;
        }
        // The user is already an occupant here by another route. Reassign the user to `peer` only if `peer` knew of
        // that join when it sent this presence. Otherwise the presence may be outdated.
        // Only the presence's own acknowledgement shows that, because a separate one may have overtaken it.
        let lineage = &self.room.federation.lineage;
        let acked = fmuc.h.as_deref().and_then(|h| lineage.acked_position(&self.room.info, &self.room.log, h));
        let informed = fmuc.id.is_none() || acked >= Some(join_seq);
        let moves = informed
            && is_join(stanza)
            && !self.room.federation.has_uplink_to(peer)
            && self.policy().may_vouch(peer, user);
        let Some(previous_peer) = previous_peer.filter(|_| moves) else {
            // The peer announces the user again when it learns of the leave by the other route.
            self.room.federation.record_listed(peer, user);
            return false;
        };
        self.room.federation.record_unlisted(peer, user);
        self.room.sender().presence().schedule_totals();
        self.room.occupants.move_to_peer(&nick, peer, remote_nick.as_str());
        self.room.occupants.persist(&nick, &mut self.room.outbox);
        if self.room.federation.is_up(&previous_peer) && self.room.federation.is_warren(&previous_peer) {
            let as_join = self.room.federation.has_uplink_to(&previous_peer);
            self.room.sender().sequence().announce_occupant(&previous_peer, &nick, as_join);
        }
        true
    }
}

impl JoinSender<'_> {
    /// Sends this room's chain of upstream rooms (`<path/>`) to each downstream Warren peer that does not have the
    /// current one. Peers use it to detect cycles.
    pub(super) fn announce_path_to_root(&mut self) {
        let path = self.topology().path_to_root();
        let downlinks = self.room.federation.peerings_mut().filter(|(_, peering)| {
            peering.direction() == Direction::Downlink && peering.is_warren() && peering.state() == PeeringState::Up
        });
        let outdated: Vec<_> =
            downlinks.filter_map(|(peer, peering)| peering.set_path_to_root(&path).then(|| peer.clone())).collect();
        for peer in outdated {
            self.room.announcements().announce(&peer, Announcement::Path(path.clone()));
        }
    }

    /// Notifies an upstream peer that it must remove this room's occupants. A Warren peer gets `<gone/>`, and any other
    /// peer gets one unavailable presence per occupant.
    pub(in crate::federation) fn send_gone(&mut self, peer: &BareJid) {
        if self.room.federation.is_warren(peer) || self.room.info.standby() == Some(peer) {
            self.send_gone_from(peer, self.room.federation.peering(peer).and_then(Peering::answered_number));
        } else {
            self.announce_all_leaves(peer);
        }
    }

    /// Sends `<gone/>`, which the peer ignores unless `sync` is `None` or the number of its current sync.
    pub(in crate::federation) fn send_gone_from(&mut self, peer: &BareJid, sync: Option<u64>) {
        let gone = wire::control_element().child(El::ns("gone", ns::WARREN_FMUC));
        self.room.send_control(peer, gone.children(sync.map(Numbering::number_element)));
    }

    pub(super) fn announce_all_leaves(&mut self, peer: &BareJid) {
        let others = self.room.occupants.iter().filter(|occupant| occupant.peer() != Some(peer));
        let nicks: Vec<_> = others.map(|occupant| occupant.nick.clone()).collect();
        for nick in nicks {
            self.room.sequence().announce_leave(peer, &nick);
        }
    }
}
