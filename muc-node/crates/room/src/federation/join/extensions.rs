//! Decides which extensions this room offers in a join or in its response, and applies the result.

use jid::BareJid;
use warren_federation::archive::CheckId;
use warren_federation::{Event, Extensions, Site};
use warren_model::PeeringState;

use super::{JoinSender, Joins, Relayed};

impl JoinSender<'_> {
    /// What this room offers in a join of `peer`.
    pub(super) fn offered_extensions(&self, peer: &BareJid) -> Extensions {
        // A replica's messages would time out behind the backlog, and an archive transfer lists the occupants last.
        let duplex = !self.room.info.is_replica() && !self.topology().requests_full_archive(peer);
        Extensions {
            summary: self.topology().summary_offer(peer),
            early: self.topology().early_offer(peer),
            duplex,
            files: self.room.info.site().files.is_some(),
            pause: self.offers_pause(peer),
            time: Some(self.now.wall),
            versions: self.room.peer_features.announcements.floor_for(peer, self.now),
            audit: self.audit_offer(peer),
        }
    }

    /// A replica follows its primary room, and a conversation resends everything by itself. An on-demand room and the
    /// peering of a ship with the standby do not last.
    fn audit_offer(&self, peer: &BareJid) -> Option<CheckId> {
        let is_exempt = self.room.info.is_replica()
            || self.room.info.is_on_demand()
            || self.room.federation.conversation.is_some()
            || self.policy().is_reserve(peer);
        (!is_exempt).then(|| self.room.peer_features.repairs.received_check(peer))
    }

    /// What this room offers in its response to a join with these extensions.
    pub(super) fn accepted_extensions(&self, peer: &BareJid, join: Extensions) -> Extensions {
        Extensions {
            summary: None,
            early: join.early.and(self.topology().early_offer(peer)),
            files: join.files && self.room.info.site().files.is_some(),
            pause: join.pause && self.offers_pause(peer),
            time: Some(self.now.wall),
            versions: self.room.peer_features.announcements.floor_for(peer, self.now),
            audit: join.audit.and(self.audit_offer(peer)),
            duplex: join.duplex,
        }
    }

    /// Applies the extensions of the peer's join, or of its response to a join.
    pub(in crate::federation) fn adopt_extensions(&mut self, peer: &BareJid, extensions: Extensions) {
        // In a conversation, each acknowledgement also carries the latest delivery state.
        let has_priority_acks =
            extensions.duplex && self.room.info.has_slow_link(peer) && self.room.federation.conversation.is_none();
        let pause = extensions.pause && self.offers_pause(peer);
        let audit = self.audit_offer(peer).and(extensions.audit);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.parts.precedence.on_sync_started(pause);
            peering.parts.relayed = Relayed::default();
            peering.extensions = Extensions {
                files: extensions.files && self.room.info.site().files.is_some(),
                pause,
                audit,
                ..extensions
            };
            peering.receive.set_priority_acks(has_priority_acks);
        }
    }
}

impl Joins<'_> {
    /// Joins again if the response may refer to an offer that no longer applies.
    pub(super) fn replace_outdated_offer(&mut self, peer: &BareJid, response: Extensions) {
        let site = self.room.info.site();
        let has_fast_bearer = site.peers.get(peer.domain().as_str()).is_some_and(|it| it.auto.is_some() && !it.slow);
        if self.room.federation.peering_mut(peer).is_some_and(|peering| std::mem::take(&mut peering.has_outdated_offer))
            && (response.files != site.files.is_some() || has_fast_bearer)
        {
            self.drive_peering(peer, Event::RejoinRequested);
        }
    }

    /// Repeats the joins when this site starts or stops offering files, and when a bearer becomes fast. After a fall, the
    /// terms change only at the next sync, because the link cannot afford one for each room.
    pub(in crate::federation) fn renegotiate_extensions(&mut self, old: &Site) {
        let info = &self.room.info;
        let concerns_all = old.files.is_some() != info.site().files.is_some();
        let is_outdated =
            |peer: &&BareJid| concerns_all || info.site().has_changed_bearer(old, peer) && !info.has_slow_link(peer);
        for peer in self.room.federation.peers().filter(is_outdated).cloned().collect::<Vec<_>>() {
            let Some(peering) = self.room.federation.peering_mut(&peer) else { continue };
            peering.has_outdated_offer = peering.state() == PeeringState::Joining;
            if !peering.is_warren() || !matches!(peering.state(), PeeringState::Syncing | PeeringState::Up) {
                continue;
            }
            if self.room.federation.has_uplink_to(&peer) {
                self.drive_peering(&peer, Event::RejoinRequested);
            } else {
                self.send_resync_request(&peer);
            }
        }
    }
}
