//! Makes a reconnection cost what has changed (`docs/internals/protocol-reconnect.md`).
//!
//! On a slow link, a peering with nothing in transit *pauses* during an outage. When the link returns, it is simply up
//! again, like one that never noticed the outage. The nodes then compare the *fingerprints* of such peerings in bulk,
//! and only those without a match sync.
//!
//! - `fingerprint`: what the two sides of a peering must agree on
//! - `precedence`: the order in which the rooms that do sync get the link
//! - `outdated`: the removal of queued stanzas that a sync replaces

mod fingerprint;
mod outdated;
mod precedence;

use jid::BareJid;
use warren_federation::{Event, Loss, Site};
use warren_model::PeeringState;

use super::{JoinSender, Joins};
use crate::federation::{PeerEvent, Peering, Topology};
use crate::payload::{Payload, Unlisting};
use crate::room::Room;
use crate::state::DecodedRow;

pub use fingerprint::{Fingerprint, matching_peerings, unconfirmed_peerings};
pub(in crate::federation) use precedence::SyncPrecedence;
pub use precedence::precedence_at;

/// Whether the room has a paused peering with a room of the site `remote`.
pub fn is_paused_at(room: &Room, remote: &str) -> bool {
    peerings_at(room, remote).any(|(_, peering)| peering.is_paused())
}

fn peerings_at<'a>(room: &'a Room, remote: &str) -> impl Iterator<Item = (&'a BareJid, &'a Peering)> {
    room.federation.peerings().filter(move |(peer, _)| peer.domain().as_str() == remote)
}

/// Whether a sync with `peer` would change nothing, as far as this room knows.
fn is_quiet(room: &Room, peer: &BareJid, peering: &Peering) -> bool {
    peering.is_at_rest(room.outbox.now().mono)
        && !room.delivery.is_syncing(peer)
        && !room.federation.outages.awaits_synced(peer)
        // The stanzas of a sync repeat the state of a conversation, which has no acknowledgement.
        && room.federation.conversation_delivery(peer).is_none()
}

impl Joins<'_> {
    /// Called when the site `remote` has become unreachable.
    pub(super) fn pause_quiet_peerings(&mut self, remote: &str) {
        let quiet = peerings_at(self.room, remote).filter(|(peer, peering)| is_quiet(self.room, peer, peering));
        for peer in quiet.map(|(peer, _)| peer.clone()).collect::<Vec<_>>() {
            self.drive_peering(&peer, Event::Pause);
        }
    }

    /// Called when the site `remote` has become reachable. No peering with it stays paused.
    pub(super) fn resume_paused_peerings(&mut self, remote: &str) {
        let paused = peerings_at(self.room, remote).filter(|(_, peering)| peering.is_paused());
        for peer in paused.map(|(peer, _)| peer.clone()).collect::<Vec<_>>() {
            if self.topology().has_tried_another_uplink(&peer) {
                self.sender().cancel_pause(&peer);
                continue;
            }
            self.drive_peering(&peer, Event::Resume);
            self.room.federation().notify_features(PeerEvent::Resumed);
            self.sender().announce_path_to_root();
            self.room.sender().presence().schedule_totals();
        }
    }

    /// Handles the result of the comparison of fingerprints.
    pub(crate) fn on_peering_checked(&mut self, peer: &BareJid, is_match: bool) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        if is_match {
            peering.confirm_resumption();
        } else if peering.unconfirmed_since().is_some() {
            self.drive_peering(peer, Event::Lost(Loss::Gap));
        }
    }

    /// Called after a stanza from `peer`. If the peering is still paused, the room has ignored that stanza.
    pub(in crate::federation) fn sync_if_paused(&mut self, peer: &BareJid) {
        if self.room.federation.peering(peer).is_some_and(Peering::is_paused) {
            self.sender().cancel_pause(peer);
            self.drive_peering(peer, Event::Reachable);
        }
    }
}

impl JoinSender<'_> {
    /// The value of the attribute `pause` in a join of `peer`, or in the response to its join. An ordinary link also
    /// carries changes of presence, whose loss only a sync repairs.
    pub(super) fn offers_pause(&self, peer: &BareJid) -> bool {
        self.room.info.has_slow_link(peer) && !self.room.info.is_replica()
    }

    fn cancel_pause(&mut self, peer: &BareJid) {
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.cancel_pause();
        }
    }

    /// Cancels the pause of each peering that a new log entry concerns.
    pub(in crate::federation) fn cancel_pauses_for(&mut self, logged: &DecodedRow) {
        let state = &*self.room.federation;
        let is_presence = matches!(logged.payload, Payload::Join(_) | Payload::Leave(_) | Payload::Nick(_))
            && logged.payload.unlisting() != Some(Unlisting::Introduced);
        let is_withheld = |peer: &BareJid| {
            is_presence
                && logged.row.ingress.as_ref() != Some(peer)
                && logged.row.jid.as_ref().is_some_and(|user| state.withholds(peer, user))
        };
        let concerned = state.peerings().filter(|(peer, peering)| peering.is_paused() && !is_withheld(peer));
        for peer in concerned.map(|(peer, _)| peer.clone()).collect::<Vec<_>>() {
            self.cancel_pause(&peer);
        }
    }

    /// Rules out a pause until the next sync for each peering whose terms have changed. The stanza that renegotiates
    /// them may be lost, and none is sent while the peering is down.
    pub(in crate::federation) fn forbid_pauses_after_change(&mut self, old: &Site) {
        let site = self.room.info.site();
        let concerns_all =
            old.maintenance_until != site.maintenance_until || old.files.is_some() != site.files.is_some();
        for (peer, peering) in self.room.federation.peerings_mut() {
            let domain = peer.domain().as_str();
            if concerns_all || old.peers.get(domain) != site.peers.get(domain) {
                peering.extensions.pause = false;
                peering.cancel_pause();
            }
        }
    }

    /// Called after each input. `mark` is the index of its first effect in the outbox.
    pub(crate) fn review_reconnections(&mut self, mark: usize) {
        let is_affected = |peering: &Peering| {
            peering.parts.precedence.is_in_use() || !matches!(peering.state(), PeeringState::Up | PeeringState::Idle)
        };
        let affected = self.room.federation.peerings().filter(|(peer, peering)| {
            is_affected(peering) && peering.is_warren() && self.room.info.has_slow_link(peer)
        });
        for peer in affected.map(|(peer, _)| peer.clone()).collect::<Vec<_>>() {
            let has_output = self.room.outbox.peer_stanzas_since(mark).any(|(to, _)| *to == peer);
            if has_output {
                // The outage may lose the stanza, and a sync may be what repeats it.
                self.cancel_pause(&peer);
            }
            if self.topology().is_served_by_standby(&peer) || self.topology().is_reached_indirectly(&peer) {
                // No message waits for this peering.
                continue;
            }
            self.update_precedence(&peer, has_output);
            if self.room.federation.peering(&peer).is_some_and(|it| it.state() != PeeringState::Up) {
                self.room.sequence().send_early_copies(&peer);
            }
        }
    }
}

impl Topology<'_> {
    /// Only a sync moves a room from one upstream room to another.
    fn has_tried_another_uplink(self, peer: &BareJid) -> bool {
        let is_in_use = |other: &Peering| other.row().peer != *peer && other.state() != PeeringState::Idle;
        self.state.has_uplink_to(peer) && self.state.uplinks().any(is_in_use)
    }
}
