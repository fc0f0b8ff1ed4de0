//! Decides which extensions this room offers in a join or in its response, and applies the result.

use jid::BareJid;
use warren_federation::wire::Extensions;

use super::attachments::offers_files;
use super::sender::Sender;

impl Sender<'_> {
    /// What this room offers in a join of `peer`.
    pub(super) fn offered_extensions(&self, peer: &BareJid) -> Extensions {
        // A replica's messages would time out behind the backlog, and an archive transfer lists the occupants last.
        let duplex = !self.room.info.is_replica() && !self.topology().requests_full_archive(peer);
        Extensions {
            summary: self.topology().summary_offer(peer),
            early: self.early_offer(peer),
            status: true,
            duplex,
            receipts: true,
            files: offers_files(self.room.info.site()),
            gaps: true,
            mentions: true,
            pause: self.offers_pause(peer),
            time: Some(self.now.wall),
            versions: Some(self.room.peer_features.announcements.floor_for(peer, self.now)),
        }
    }

    /// What this room offers in its response to a join with these extensions.
    pub(super) fn accepted_extensions(&self, peer: &BareJid, join: Extensions) -> Extensions {
        Extensions {
            summary: None,
            early: join.early.and(self.early_offer(peer)),
            files: join.files && offers_files(self.room.info.site()),
            pause: join.pause && self.offers_pause(peer),
            time: join.time.and(Some(self.now.wall)),
            versions: join.versions.map(|_| self.room.peer_features.announcements.floor_for(peer, self.now)),
            ..join
        }
    }

    /// Applies the extensions of the peer's join, or of its response to a join.
    pub(super) fn adopt_extensions(&mut self, peer: &BareJid, extensions: Extensions) {
        // In a conversation, each acknowledgement also carries the latest delivery state.
        let has_priority_acks =
            extensions.duplex && self.room.info.has_slow_link(peer) && self.room.federation.conversation.is_none();
        let pause = extensions.pause && self.offers_pause(peer);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.parts.precedence.on_sync_started(pause);
            peering.extensions =
                Extensions { files: extensions.files && offers_files(self.room.info.site()), pause, ..extensions };
            peering.set_priority_acks(has_priority_acks);
        }
    }
}
