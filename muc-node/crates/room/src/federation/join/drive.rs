//! Passes events to the state machine of each peering, and performs the actions that it returns.

use std::time::Duration;

use jid::BareJid;
use warren_federation::peering::{Action, PeeringContext};
use warren_federation::{Event, JoinRefusal, Loss};
use warren_model::{Direction, PeeringState};
use warren_xmpp::broadcast::{LinkActivity, PathState};

use super::{Joins, throttle};
use crate::federation::{PeerEvent, Peering};
use crate::payload::Cause;
use crate::state::Target;

impl Joins<'_> {
    /// Closes the peerings that are no longer allowed, and joins an upstream room if necessary.
    pub(in crate::federation) fn review_peerings(&mut self) {
        let lapsed: Vec<_> = self
            .room
            .federation
            .peerings()
            .filter(|(peer, peering)| match peering.direction() {
                Direction::Uplink => !self.policy().is_uplink_candidate(peer) || !self.policy().is_allowed_peer(peer),
                Direction::Downlink => !self.policy().allows_downlink_from(peer),
            })
            .filter(|(_, peering)| peering.state() != PeeringState::Idle)
            .map(|(peer, _)| peer.clone())
            .collect();
        for peer in lapsed {
            self.close_peering(&peer);
        }
        // Notify the upstream rooms to which this room no longer needs to stay joined. Normally, an upstream room ends
        // the peering by itself when it sees this room's last occupant leave. But the previous configuration may have
        // kept this room joined while it was empty, and then no occupant is left to leave.
        let unneeded = |peer: &&BareJid| {
            self.room.federation.has_uplink_to(peer)
                && !self.topology().needs_uplink_to(peer)
                && self.room.federation.is_up(peer)
        };
        for peer in self.room.federation.peers().filter(unneeded).cloned().collect::<Vec<_>>() {
            self.sender().send_gone(&peer);
        }
        self.leave_unneeded_uplinks();
        self.select_uplink();
    }

    /// Disconnects the downstream rooms that the configuration permits, but with which the room is no longer shared. They
    /// would otherwise still get the presences and the messages that are not logged.
    pub(in crate::federation) fn end_unshared_downlinks(&mut self) {
        let state = &mut self.room.federation;
        if !state.access.take_ended_period() || state.conversation.is_some() {
            return;
        }
        let unshared = state.peerings().filter(|(peer, peering)| {
            peering.direction() == Direction::Downlink
                && peering.state() == PeeringState::Up
                && state.access.period(peer.domain().as_str()).is_none()
        });
        for peer in unshared.map(|(peer, _)| peer.clone()).collect::<Vec<_>>() {
            // A copy gets a withdrawal instead.
            if !self.room.peer_features.offers.is_withdrawn_from(peer.domain().as_str()) {
                self.room.sender().presence().reject_peer(&peer, JoinRefusal::NoMember);
            }
            self.drive_peering(&peer, Event::DownstreamEmpty);
        }
    }

    /// Closes all peerings because the room is ending.
    pub(crate) fn close_all(&mut self) {
        self.room.offers().withdraw_all_offers();
        let peers: Vec<_> = self.room.federation.peers().cloned().collect();
        for peer in peers {
            self.close_peering(&peer);
        }
    }

    /// Passes an event to a peering and performs the resulting actions.
    pub(in crate::federation) fn drive_peering(&mut self, peer: &BareJid, event: Event) {
        let Some((direction, before)) =
            self.room.federation.peering(peer).map(|known| (known.direction(), known.state()))
        else {
            return;
        };
        let allowed = match direction {
            Direction::Uplink => self.topology().is_eligible_upstream(peer),
            Direction::Downlink => self.policy().is_uplink_candidate(peer) || self.policy().allows_downlink_from(peer),
        };
        let context = PeeringContext {
            now: self.now,
            timers: self.policy().peer_timers(peer),
            allowed,
            needed: self.topology().needs_uplink_to(peer),
            sent_through: self.room.delivery.sent_to_peer_through(peer).unwrap_or(self.room.log.head()),
            next_transfer_at: throttle::next_transfer_at(&self.room.outbox, peer),
        };
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        for action in peering.handle(event, &context) {
            match action {
                Action::Save => self.room.federation.save(peer, &mut self.room.outbox),
                Action::Join => self.with_bulk_transfer(peer, |this| this.send_join_to_peer(peer)),
                Action::RequestRejoin => self.send_resync_request(peer),
                Action::Resume => self.with_bulk_transfer(peer, |this| this.sender().resume_plain_peer(peer)),
                Action::SendDeferred => self.send_deferred_response(peer),
                Action::Acknowledge => self.room.sender().sequence().send_ack_to_peer(peer),
                // Openfire gets an unavailable presence for each occupant instead of `<left/>`. If one of its users
                // joins just before a `<left/>` arrives, Openfire stops federating and never joins again.
                Action::SendLeft if self.topology().is_openfire(peer) => self.sender().flush_pending_leaves(peer, true),
                Action::SendLeft => self.sender().send_left(peer),
                Action::StopCatchUp => self.room.delivery.stop_catchup(&Target::Peer(peer.clone())),
                Action::ContinueCatchUp => self.room.sender().sequence().resume_peer_catchup(peer),
                Action::MeasureClock => self.sender().send_clock(peer, None, false),
                Action::PostGapNotices => self.room.resumption().post_gap_notices(peer),
                Action::ShowAway => self.show_peer_occupants_away(peer),
                Action::RemoveOccupants | Action::ExpireOccupants if self.topology().is_returning_ship(peer) => {}
                Action::RemoveOccupants => self.room.presence().remove_peer_occupants(peer, Cause::Left),
                Action::ExpireOccupants => self.room.presence().remove_peer_occupants(peer, Cause::Technical),
                Action::Close => self.close_peering(peer),
            }
        }
        if before == PeeringState::Up
            && let Some(peering) = self.room.federation.peering(peer).filter(|peering| peering.state() != before)
        {
            peering.save_rows_in_transit(&mut self.room.outbox);
            self.room.federation().notify_features(PeerEvent::Disconnected(peer));
        }
        let has_changed = self.room.federation.peering_state(peer) != Some(before);
        if has_changed {
            self.room.peer_features.transfers.invalidate();
        }
        let has_changed_sides = direction == Direction::Downlink && self.room.federation.has_uplink_to(peer);
        if has_changed_sides && !self.topology().needs_uplink_to(peer) {
            // The peer's occupants counted as a reason to join only while the peer was downstream.
            self.sender().send_gone(peer);
            self.drive_peering(peer, Event::LastOccupantLeft);
        }
        if direction == Direction::Uplink && has_changed {
            self.select_uplink();
            self.sender().announce_path_to_root();
            self.room.sender().presence().schedule_totals();
        }
    }

    pub(in crate::federation) fn drive_all_peerings(&mut self, event: Event) {
        let peers: Vec<_> = self.room.federation.peers().cloned().collect();
        for peer in peers {
            self.drive_peering(&peer, event);
        }
    }

    /// Called when this room becomes a replica, or stops being one. A replica lets its upstream room order all
    /// messages. This room joins the upstream room again to announce the new mode. If it has become a replica, it also
    /// disconnects the downstream rooms that are not replicas.
    pub(in crate::federation) fn apply_mode(&mut self) {
        if !self.room.info.is_replica() {
            self.room.sequence().publish_pending_locally();
        }
        let peers: Vec<_> = self.room.federation.peers().cloned().collect();
        for peer in peers {
            if self.room.federation.has_uplink_to(&peer) {
                self.drive_peering(&peer, Event::RejoinRequested);
            } else if self.room.info.is_replica()
                && !self.room.federation.peering(&peer).is_some_and(Peering::is_replica)
            {
                self.close_peering(&peer);
            }
        }
    }

    /// Notifies the peerings with rooms on the domain `remote` that this domain has become reachable or unreachable.
    pub(crate) fn on_path_change(&mut self, remote: &str, state: PathState) {
        let event = match state {
            PathState::Up => {
                self.room.federation().notify_features(PeerEvent::Reachable(remote));
                self.resume_paused_peerings(remote);
                Event::Reachable
            }
            // A standby must not offer its ships a route to the hub that has probably failed.
            PathState::Suspect if self.room.info.primary().is_none_or(|hub| hub.domain().as_str() != remote) => return,
            PathState::Suspect | PathState::Down => {
                self.pause_quiet_peerings(remote);
                Event::Lost(Loss::DomainUnreachable)
            }
        };
        // A domain that becomes reachable normally triggers an immediate retry. Skip that for upstream rooms if this
        // room is already joined to one. Otherwise a flapping connection would make this room switch its upstream room
        // again and again. A ship only probes its hub.
        let keeps_backoff = |peer: &BareJid| {
            state == PathState::Up
                && self.room.federation.has_uplink_to(peer)
                && !self.topology().path_to_root().is_empty()
                && self.room.info.standby().is_none()
        };
        let on_path =
            self.room.federation.peers().filter(|peer| peer.domain().as_str() == remote && !keeps_backoff(peer));
        let peers: Vec<_> = on_path.cloned().collect();
        for peer in peers {
            self.drive_peering(&peer, event);
        }
    }

    /// Called after an occupant has left. If the downstream room of a peering now has no occupants, that peering
    /// becomes idle (XEP-0289 listing 10). `ingress` is the peer through which the occupant had joined, or `None` for a
    /// local occupant.
    pub(crate) fn on_leave(&mut self, ingress: Option<&BareJid>) {
        if let Some(peer) = ingress {
            if self.room.federation.has_uplink_to(peer) {
                return;
            }
            // A peer whose users this room refuses is not empty. If this room ended the peering, that peer would rejoin.
            let has_refused_users = self.room.federation.peering(peer).is_some_and(Peering::has_unvouched_users);
            if !self.room.occupants.any_of_peer(peer) && !has_refused_users {
                self.drive_peering(peer, Event::LastOccupantLeft);
            }
        }
        self.leave_unneeded_uplinks();
    }

    /// Records the delays on the links to peers, which postpone the timeouts of their peerings.
    pub(crate) fn on_link_activity(&mut self, links: Vec<(BareJid, LinkActivity)>) {
        for (peer, activity) in links {
            if let Some(peering) = self.room.federation.peering_mut(&peer) {
                peering.record_link_activity(activity);
            }
        }
    }

    /// Handles the loss of all stanzas for the domain `remote` since `last_write`. A Warren peer reports what it lacks.
    /// Any other peer does not, so this room treats the messages of that period as bounced, and resends them later.
    pub(crate) fn on_link_unsent(&mut self, remote: &str, last_write: Duration) {
        let peerings = self.room.federation.peerings().filter(|(peer, _)| peer.domain().as_str() == remote);
        let affected: Vec<_> =
            peerings.filter_map(|(peer, peering)| Some((peer.clone(), peering.unsent_since(last_write)?))).collect();
        for (peer, since) in affected {
            let period = self.now.mono.saturating_sub(since);
            let history = self.room.log.history();
            let first = history.iter().find(|logged| self.now.wall.since(logged.row.at) < period);
            let Some(first) = first.map(|logged| logged.row.seq) else { continue };
            self.drive_peering(&peer, Event::Lost(Loss::DomainUnreachable));
            if let Some(peering) = self.room.federation.peering_mut(&peer) {
                peering.record_bounce(first);
                self.room.federation.save(&peer, &mut self.room.outbox);
            }
        }
    }

    /// Handles the end of a connection to the domain `remote`, which may have lost the stanzas in transit.
    pub(crate) fn on_link_interrupted(&mut self, remote: &str) {
        self.room.federation().notify_features(PeerEvent::Interrupted(remote));
        let peers: Vec<BareJid> =
            self.room.federation.peers().filter(|peer| peer.domain().as_str() == remote).cloned().collect();
        for peer in peers {
            // A quiet room must fail over too, and cannot wait until the attempts to reconnect have timed out.
            let is_lost = self.policy().is_equal(&peer) && self.room.federation.is_up(&peer);
            self.drive_peering(&peer, if is_lost { Event::Lost(Loss::DomainUnreachable) } else { Event::Interrupted });
        }
    }
}
