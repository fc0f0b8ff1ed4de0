//! Keeps a private room apart from a peer's room that more people may read (see [`warren_federation::restriction`]).
//!
//! The room stores what each peer has stated. A change of its own restriction therefore takes effect before the next
//! message, even during an outage. The site's period does not end, so the backlog follows when the two agree again.

use std::collections::BTreeMap;

use jid::BareJid;
use warren_federation::restriction::Mismatch;
use warren_federation::{Event, JoinRefusal, PeeringReason, Policy, Record, Restriction};
use warren_model::{Direction, PeeringState, RecordRow, RoomConfig};

use super::Joins;
use crate::federation::Peering;
use crate::payload::Cause;

/// The latest statement of each room with which this one has had a peering.
#[derive(Debug, Default)]
pub(in crate::federation) struct Restrictions(BTreeMap<BareJid, Restriction>);

impl Restrictions {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self(Restriction::restore(rows).collect())
    }

    pub(in crate::federation) fn mismatch(&self, policy: Policy<'_>, peer: &BareJid) -> Option<Mismatch> {
        policy.mismatch_with(peer, self.0.get(peer).copied())
    }
}

impl Joins<'_> {
    pub(super) fn record_restriction(&mut self, peer: &BareJid, stated: Option<Restriction>) {
        let known = &mut self.room.federation.restrictions.0;
        match stated {
            Some(stated) if known.insert(peer.clone(), stated) != Some(stated) => {
                stated.save(peer, &mut self.room.outbox);
            }
            None if known.remove(peer).is_some() => Restriction::delete(peer, &mut self.room.outbox),
            _ => {}
        }
    }

    /// Called when a peering is deleted. A mismatch outlasts it, because some files need no peering.
    pub(super) fn forget_matching_restriction(&mut self, peer: &BareJid) {
        if self.room.federation.restrictions.mismatch(self.policy(), peer).is_none() {
            self.record_restriction(peer, None);
        }
    }

    /// Handles the statement in a request for the archive. An equal site that was refused may since have joined
    /// another.
    pub(in crate::federation) fn lift_mismatch(&mut self, peer: &BareJid, stated: Option<Restriction>) {
        if self.room.federation.restrictions.mismatch(self.policy(), peer).is_some()
            && self.policy().mismatch_with(peer, stated).is_none()
        {
            self.record_restriction(peer, stated);
        }
    }

    /// Upstream side: rejects the join of `peer`, or ends its peering.
    pub(super) fn refuse_restriction(&mut self, peer: &BareJid, mismatch: Mismatch) {
        self.room.sender().presence().reject_peer(peer, JoinRefusal::Restriction(mismatch));
        match self.room.federation.peering(peer).map(Peering::direction) {
            Some(Direction::Downlink) => {
                self.record_restriction(peer, Some(mismatch.peer));
                self.drive_peering(peer, Event::DownstreamEmpty);
            }
            // The two rooms are each other's candidates.
            Some(Direction::Uplink) => self.leave_for_restriction(peer, mismatch),
            None => {}
        }
    }

    /// Downstream side: stops using `peer` until a later join finds that the restrictions agree.
    pub(super) fn leave_for_restriction(&mut self, peer: &BareJid, mismatch: Mismatch) {
        self.record_restriction(peer, Some(mismatch.peer));
        self.back_off(peer, PeeringReason::Refused(JoinRefusal::Restriction(mismatch)));
        self.room.presence().remove_peer_occupants(peer, Cause::Left);
    }

    /// Handles `<reject/>` with the upstream room's restriction.
    pub(in crate::federation) fn handle_mismatch(&mut self, peer: &BareJid, stated: Restriction) {
        if !self.room.federation.has_uplink_to(peer) {
            return;
        }
        if let Some(mismatch) = self.policy().mismatch_with(peer, Some(stated)) {
            self.leave_for_restriction(peer, mismatch);
        } else {
            // This room has changed since its join.
            self.drive_peering(peer, Event::RejoinRequested);
        }
    }

    /// Called after a change of the room's configuration.
    pub(in crate::federation) fn review_restrictions(&mut self, old: &RoomConfig) {
        if Restriction::of(old) == Restriction::of(self.room.info.config()) {
            return;
        }
        for peer in self.room.federation.restrictions.0.keys().cloned().collect::<Vec<_>>() {
            let Some(peering) = self.room.federation.peering(&peer) else { continue };
            let is_idle = peering.state() == PeeringState::Idle;
            match (peering.direction(), self.room.federation.restrictions.mismatch(self.policy(), &peer)) {
                (Direction::Uplink, _) if is_idle => {}
                // The join tells the upstream room, which then rejects or accepts it.
                (Direction::Uplink, _) => self.drive_peering(&peer, Event::RejoinRequested),
                (Direction::Downlink, Some(mismatch)) if !is_idle => self.refuse_restriction(&peer, mismatch),
                // The peer would otherwise wait for the end of its backoff.
                (Direction::Downlink, None) if is_idle => self.send_resync_request(&peer),
                (Direction::Downlink, _) => {}
            }
        }
    }
}
