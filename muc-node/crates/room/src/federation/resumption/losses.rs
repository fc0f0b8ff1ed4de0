//! Announces the losses that a join or its response reveals.

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::{Gap, GapCause, GapDirection, Record, Resumed};
use warren_model::UnixMs;

use super::{Positions, Resumption, ResumptionSender};
use crate::federation::lineage::Located;

/// When the room completed its first sync with any upstream room. It is 0 if there was no earlier message.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::federation) struct Arrival {
    pub joined_at: Option<UnixMs>,
}

impl Record for Arrival {
    const KIND: &str = "continuity";
}

impl Arrival {
    pub(in crate::federation) fn is_late(&self) -> bool {
        self.joined_at > Some(UnixMs(0))
    }
}

impl Resumption<'_> {
    /// Must be called before the response of the upstream room `peer` changes any peering.
    pub(in crate::federation) fn check_response(&mut self, peer: &BareJid, resumed: &Resumed) {
        let state = &self.room.federation;
        let is_repaired = state.conversation.is_some()
            || self.policy().is_equal(peer)
            || self.room.info.shares().follows_recovered_hub() && self.policy().is_in_standby_fleet();
        if !is_repaired
            && !resumed.follows_destruction
            && state.peering(peer).is_some_and(|peering| peering.has_lost_its_data(resumed.session))
        {
            let since = state.seen.last_arrival(self.room.info.jid());
            let period = since.map(|since| (since.min(self.now.wall), self.now.wall));
            self.handle_missing(peer, Gap { messages: 0, period, cause: GapCause::Rebuilt });
        }
    }

    /// A preferred upstream room may still supply what a fallback lacks.
    pub(in crate::federation) fn handle_missing(&mut self, peer: &BareJid, gap: Gap) {
        let has_better_source = self.room.federation.has_uplink_to(peer)
            && self.policy().candidates_preferred_over(peer).next().is_some()
            && !self.policy().is_equal(peer);
        if !has_better_source {
            self.record_gap(peer, GapDirection::Inbound, gap);
        }
    }

    /// Announces that this site's store has lost entries, if `h`, the last id that `peer` has from this room, is one.
    pub(in crate::federation) fn check_for_lost_entries(&mut self, peer: &BareJid, h: Option<&str>) {
        let located = h.and_then(|h| Positions::of(self.room, peer).locate(h));
        let room = &mut *self.room;
        if let Some(Located::LostAfter(cut)) = located
            && room.federation.lineage.is_new_cut(cut)
        {
            room.federation.save_with_log(&room.info, &room.log, &mut room.outbox);
            // The audit gets everything back from an equal site.
            if !self.policy().is_equal(peer) {
                self.room.outbox.push(crate::Effect::LossDetected);
                self.record_gap(peer, GapDirection::Inbound, Gap { cause: GapCause::Restored, ..Gap::default() });
            }
            self.room.repair().audit_after_restore();
        }
    }
}

impl ResumptionSender<'_> {
    /// Called when the whole response of an upstream room has arrived.
    pub(in crate::federation) fn on_caught_up(&mut self) {
        let has_history = self.room.federation.seen.last_arrival(self.room.info.jid()).is_some();
        let arrival = &mut self.room.federation.arrival;
        if arrival.joined_at.is_none() {
            arrival.joined_at = Some(if has_history { self.now.wall } else { UnixMs::default() });
            arrival.save(self.room.info.jid(), self.room.outbox);
        }
    }
}
