//! The standby hub in a room (docs/internals/protocol-standby.md). A *ship* is any other site that follows the hub.
//!
//! - `failover`: when a ship's copy joins the standby, and when it returns
//! - `failback`: how the hub and the standby respond to a ship
//!
//! The standby's offer is in `sharing/delegation.rs`. `repair/standby.rs` decides what the sync after a move omits.

mod failback;
mod failover;

use std::time::Duration;

use jid::BareJid;
use warren_federation::StandbySignal;
use warren_model::{PeeringState, RecordRow};

use failback::Failback;
use failover::Failover;

use super::Joins;
use crate::federation::{FederationState, PeerEvent, Topology};

pub(super) use failover::PROBE_ID;

#[derive(Debug, Default)]
pub(in crate::federation) struct StandbyState {
    failover: Failover,
    failback: Failback,
}

impl StandbyState {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self { failover: Failover::restore(rows), failback: Failback::default() }
    }

    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.failover.deadline().into_iter().chain(self.failback.deadline()).min()
    }
}

impl Joins<'_> {
    /// Called after each input.
    pub(in crate::federation) fn maintain_standby(&mut self) {
        self.release_waiting_ships();
        if self.room.info.shares().is_copy() || self.room.federation.standby.failover.has_standby() {
            self.maintain_failover();
            self.maintain_served_ships();
        }
    }

    /// Called when the whole response of the upstream room `peer` has arrived.
    pub(in crate::federation) fn finish_upstream_response(&mut self, peer: &BareJid) {
        self.end_failover(peer);
        // A sync starts with the join history at most. Comparing equal archives costs one round trip.
        if self.room.info.primary() == Some(peer) {
            self.room.repair().pull_archive(peer);
        }
    }

    pub(in crate::federation) fn handle_standby_signal(&mut self, peer: &BareJid, signal: &StandbySignal) {
        match signal {
            StandbySignal::Probe => self.handle_probe(peer),
            StandbySignal::Ready { origin, follows_destruction } => {
                self.handle_ready(peer, origin.as_deref(), *follows_destruction);
            }
        }
    }

    pub(in crate::federation) fn notify_standby(&mut self, event: PeerEvent<'_>) {
        match event {
            PeerEvent::Reachable(site) => self.room.federation.standby.failover.on_reachable(site),
            PeerEvent::SyncStarted(peer, _) if self.policy().is_standby_pair(peer) => {
                self.room.federation.standby.failback.forget_served();
            }
            _ => {}
        }
    }
}

impl FederationState {
    /// Whether an entry with this ingress came from `peer`. To a ship, the hub and its standby are one source, because
    /// neither accepts other sites' messages from it.
    pub(in crate::federation) fn came_from(&self, ingress: Option<&BareJid>, peer: &BareJid) -> bool {
        let failover = &self.standby.failover;
        ingress.is_some_and(|ingress| ingress == peer || failover.is_upstream(ingress) && failover.is_upstream(peer))
    }
}

impl Topology<'_> {
    /// Whether the users need not know of an outage of this peering, because nobody takes part through it.
    pub(in crate::federation) fn is_unused_route(self, peer: &BareJid) -> bool {
        self.policy().is_own_standby(peer) && !self.occupants.any_of_peer(peer)
            || self.is_absent_equal_room(peer)
            || self.is_reached_through_equal_site(peer)
    }

    /// Whether this ship's copy is joined to the standby in place of `peer`.
    pub(super) fn is_served_by_standby(self, peer: &BareJid) -> bool {
        let state = self.info.standby().and_then(|standby| self.state.peering_state(standby));
        matches!(state, Some(PeeringState::Syncing | PeeringState::Up)) && self.info.shares().source() == Some(peer)
    }

    /// On the standby: whether `ship` has left for the hub, through which its occupants are about to appear.
    pub(super) fn is_returning_ship(self, ship: &BareJid) -> bool {
        self.state.peering_state(ship) == Some(PeeringState::Idle)
            && self.info.primary().is_some_and(|hub| self.state.is_up(hub))
    }

    /// Whether a third site carries the messages between this room and `peer`: an equal site, or the standby of a hub.
    pub(in crate::federation) fn is_reached_indirectly(self, peer: &BareJid) -> bool {
        if self.state.is_up(peer) {
            return false;
        }
        match self.info.standby() {
            _ if self.is_reached_through_equal_site(peer) => true,
            Some(standby) => {
                self.state.is_up(standby)
                    && self.state.peering(standby).is_some_and(|it| it.path_to_root().contains(peer))
            }
            None => self.state.standby.failback.standby_of(peer).is_some_and(|standby| self.state.is_up(standby)),
        }
    }
}
