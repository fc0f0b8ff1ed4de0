//! Marks a room that has work pending for another site, or an urgent notification. A node loads such a room after a
//! restart or a takeover, even if it has no occupants.

use warren_federation::wire::Announcement;
use warren_model::{RecordRow, Row};

use super::Federation;

pub(super) fn row() -> Row {
    Row::Record(RecordRow { key: RecordRow::AWAKE.into(), body: Vec::new() })
}

impl Federation<'_> {
    /// Continues the work that does not depend on occupants. Called after each input.
    pub(crate) fn continue_background_work(&mut self) {
        self.end_overflowing_peerings();
        self.maintain_conversation();
        self.maintain_sharing();
        self.maintain_standby();
        self.continue_erasures();
        self.continue_recovery();
        self.forget_early_arrivals();
        self.files().continue_transfers();
        let progressed = self.room.peer_features.transfers.take_progressed();
        self.status().maintain_status(&progressed);
        for peer in self.room.peer_features.status.take_outdated_peers() {
            if self.room.peer_features.announcements.is_reliable(&peer) {
                self.announcements().announce(&peer, Announcement::Sites);
            }
        }
        self.update_awake();
    }

    fn update_awake(&mut self) {
        let is_awake = self.room.peer_features.is_busy()
            || self.is_conversation_busy()
            || self.room.features.push.has_urgent_messages()
            || self.room.federation.sharing.has_unstored_bans
            || self.room.peer_features.offers.keeps_loaded(&self.room.info);
        if std::mem::replace(&mut self.room.federation.is_awake, is_awake) != is_awake {
            self.room.outbox.persist(if is_awake { row() } else { Row::RecordGone(RecordRow::AWAKE.into()) });
        }
    }
}
