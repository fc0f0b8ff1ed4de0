//! How the hub and the standby receive the ships that move between them.
//!
//! The hub takes a ship back only after it has the standby's backlog. It would otherwise relay that backlog to every
//! ship, although they have it.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use warren_federation::outage::MAX_REPORTED_ROOMS;
use warren_federation::{Announcement, Event, Loss, wire};
use warren_model::{Direction, PeeringState};
use warren_xmpp::{El, ns};

use crate::federation::join::Joins;

/// How long the hub lets a ship wait for a standby that has not joined.
const MAX_WAIT_FOR_STANDBY: Duration = Duration::from_mins(1);
/// How long the standby keeps the occupants of a ship that has left for the hub. The whole fleet returns at once, and each
/// ship would otherwise see the users of all others leave and join again.
const OCCUPANT_GRACE: Duration = Duration::from_secs(30);

/// The times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Failback {
    /// On the hub: the copies that have probed, at most one for each peer.
    waiting: BTreeSet<BareJid>,
    waiting_since: Duration,
    /// The copies that are joined to the standby, as last announced.
    served: Vec<BareJid>,
    /// On the hub: the room that has announced `served`.
    standby: Option<BareJid>,
    deadline: Option<Duration>,
}

impl Failback {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    pub(super) fn forget_served(&mut self) {
        self.served.clear();
    }

    /// The standby's room, if `ship` is joined to it.
    pub fn standby_of(&self, ship: &BareJid) -> Option<&BareJid> {
        if self.served.contains(ship) { self.standby.as_ref() } else { None }
    }
}

impl Joins<'_> {
    fn failback(&mut self) -> &mut Failback {
        &mut self.room.federation.standby.failback
    }

    pub(super) fn handle_probe(&mut self, ship: &BareJid) {
        if ship.node() != self.room.info.jid().node() || !self.policy().allows_downlink_from(ship) {
            return;
        }
        if self.room.info.primary().is_some() {
            let shares = self.room.info.shares();
            let ready = El::ns("ready", ns::WARREN_FMUC)
                .attr_opt("origin", shares.original_session())
                .attr_opt("destroyed", shares.follows_destruction().then_some("true"));
            return self.room.sender().send_control(ship, wire::control_element().child(ready));
        }
        if self.room.federation.is_up(ship) {
            self.drive_peering(ship, Event::Lost(Loss::Gap));
        }
        if self.failback().waiting.is_empty() {
            self.failback().waiting_since = self.now.mono;
        }
        self.failback().waiting.insert(ship.clone());
    }

    pub(super) fn release_waiting_ships(&mut self) {
        self.failback().deadline = None;
        if self.failback().waiting.is_empty() {
            return;
        }
        self.failback().deadline = self.awaits_standby_until().filter(|until| *until > self.now.mono);
        if self.failback().deadline.is_none() {
            for ship in std::mem::take(&mut self.failback().waiting) {
                self.room.sender().send_control(&ship, wire::control_element().child(El::ns("ready", ns::WARREN_FMUC)));
            }
        }
    }

    /// The time until which the hub expects older messages from its standby.
    fn awaits_standby_until(&self) -> Option<Duration> {
        let state = &self.room.federation;
        let config = self.room.info.site().peers.values().find(|peer| peer.is_standby() && !peer.suspended)?;
        let joined = state.peerings().find(|(peer, _)| self.policy().is_own_standby(peer) && state.is_up(peer));
        match joined {
            None => Some(state.standby.failback.waiting_since + MAX_WAIT_FOR_STANDBY),
            Some((standby, _))
                if self.room.peer_features.repairs.is_recovering_from(self.room.info.site(), standby) =>
            {
                Some(self.now.mono + MAX_WAIT_FOR_STANDBY)
            }
            // `<synced/>` can be lost, so a pause also ends the backlog.
            Some((standby, peering)) => {
                state.outages.awaits_synced(standby).then(|| peering.last_catch_up_at() + config.timers.ack_timeout * 2)
            }
        }
    }

    /// On the standby: forgets the ships that have left, and tells the hub about the others.
    pub(super) fn maintain_served_ships(&mut self) {
        let Some(hub) = self.room.info.primary().cloned() else { return };
        let is_hub_up = self.room.federation.is_up(&hub);
        let mut departed = Vec::new();
        let mut served = Vec::new();
        let mut grace_ends = Vec::new();
        for (ship, peering) in self.room.federation.peerings().filter(|(_, it)| it.direction() == Direction::Downlink) {
            match peering.state() {
                PeeringState::Up => served.push(ship),
                PeeringState::Idle => {
                    let until = peering.state_entered_at() + OCCUPANT_GRACE;
                    if is_hub_up && self.now.mono < until && self.room.occupants.any_of_peer(ship) {
                        grace_ends.push(until);
                    } else {
                        departed.push(ship.clone());
                    }
                }
                // The standby cannot dial a ship whose `<gone/>` was lost. The hub keeps the backlog.
                _ if is_hub_up && peering.has_outlasted_grace(self.policy().peer_timers(ship), self.now.mono) => {
                    departed.push(ship.clone());
                }
                _ => {}
            }
        }
        served.truncate(MAX_REPORTED_ROOMS);
        if is_hub_up && !self.room.federation.standby.failback.served.iter().eq(served.iter().copied()) {
            let served: Vec<_> = served.into_iter().cloned().collect();
            self.failback().served.clone_from(&served);
            self.room.announcements().announce(&hub, Announcement::Serving(served));
        }
        self.failback().deadline = grace_ends.into_iter().min();
        for ship in departed {
            self.close_peering(&ship);
        }
    }

    pub(in crate::federation) fn handle_serving(&mut self, peer: &BareJid, ships: &[BareJid]) {
        if self.policy().is_own_standby(peer) {
            self.failback().served = ships.to_vec();
            self.failback().standby = Some(peer.clone());
        }
    }
}
