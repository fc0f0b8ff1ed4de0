//! Suspends a room's peerings while its FederatedRoom is deleted.
//!
//! GitOps tools and restores delete a resource and apply it again. The peers see an ordinary departure, but the room keeps
//! their stored positions, so that each backlog still arrives afterwards. The time between lies in no period
//! of the room's access, like that of any other withdrawal.

use warren_federation::{Event, PeeringEvent, PeeringReason};
use warren_model::{Direction, PeeringState, PeeringStatus, RecordRow, Row};

use super::Joins;
use crate::federation::PeerEvent;
use crate::io::Effect;

impl Joins<'_> {
    /// Suspends or resumes the peerings, as the configuration requires.
    pub(in crate::federation) fn review_suspension(&mut self) {
        // The owners of a retained room can share it again, like any user's room.
        let has_left = self.room.info.config().is_retained() && self.policy().permitted_sites().next().is_none();
        let state = &self.room.federation;
        if !has_left {
            self.resume_suspended_peerings();
        } else if state.suspended.is_none() && (state.has_peers() || state.access.periods().next().is_some()) {
            self.suspend_peerings();
        }
    }

    fn suspend_peerings(&mut self) {
        let peers: Vec<_> = self.room.federation.peers().cloned().collect();
        for peer in &peers {
            match self.room.federation.peering(peer).map(|peering| (peering.direction(), peering.state())) {
                None | Some((_, PeeringState::Idle)) => {}
                Some((Direction::Downlink, _)) => self.sender().send_left(peer),
                Some((Direction::Uplink, _)) => self.sender().send_gone(peer),
            }
            self.drive_peering(peer, Event::Suspended);
        }
        self.room.federation.set_peerings_aside();
        for peer in peers {
            self.room.federation().notify_features(PeerEvent::Removed(&peer));
            let closed = PeeringEvent::Changed(PeeringStatus::Idle, PeeringReason::Closed);
            self.room.outbox.push(Effect::Peering(peer, closed));
        }
        // A replica's unconfirmed messages belong to the backlog.
        self.room.sequence().publish_pending_locally();
        let body = self.room.log.head().0.to_be_bytes().into();
        self.room.outbox.persist(Row::Record(RecordRow { key: RecordRow::SUSPENDED.into(), body }));
    }

    fn resume_suspended_peerings(&mut self) {
        let Some(peerings) = self.room.federation.suspended.take() else { return };
        self.room.federation.peerings.extend(peerings);
        self.room.outbox.persist(Row::RecordGone(RecordRow::SUSPENDED.into()));
        self.drive_all_peerings(Event::Loaded);
        // No earlier upstream room's position may decide where a new one starts.
        let uplinks = self.room.federation.uplinks().map(|peering| &peering.row().peer);
        for peer in uplinks.filter(|peer| !self.policy().is_uplink_candidate(peer)).cloned().collect::<Vec<_>>() {
            self.close_peering(&peer);
        }
    }
}
