//! Asks a site whether it still has the copy that it has confirmed.

use jid::BareJid;
use warren_federation::sharing::{CopyKind, copy, element};

use super::offers::{Offer, Offers};
use crate::federation::PeerFeature;

impl PeerFeature<'_, Offers> {
    pub(super) fn send_due_checks(&mut self) {
        let offers = self.state.by_copy.iter();
        let due = offers.filter(|(_, offer)| offer.check.deadline().is_some_and(|at| at <= self.now.mono));
        for copy in due.map(|(copy, _)| copy.clone()).collect::<Vec<_>>() {
            let (timers, is_allowed) = (self.policy().peer_timers(&copy), self.policy().is_allowed_peer(&copy));
            let Some(offer) = self.state.by_copy.get_mut(&copy) else { continue };
            if !is_allowed || !offer.is_accepted() {
                offer.check.stop();
            } else if offer.check.poll(timers, self.now.mono) {
                self.send_signal(&copy, None, element("check"));
            }
        }
    }

    /// Handles the start of the site `domain`, which may have lost its copy or restored an older one.
    pub(super) fn check_copies_at(&mut self, domain: &str) {
        self.hurry_offers(domain);
        for (_, offer) in self.state.by_copy.iter_mut().filter(|(copy, _)| copy.domain().as_str() == domain) {
            offer.check.start(self.now.mono);
        }
    }

    /// Asks whether the copy of a quiet user's room has survived an outage of `domain`. The sites beyond a relay that has
    /// lost its copy cannot reach this room.
    pub(super) fn check_invited_copy_at(&mut self, domain: &str) {
        for (copy, offer) in self.state.by_copy.iter_mut().filter(|(copy, _)| copy.domain().as_str() == domain) {
            if copy::kind_at(copy, self.room.info.site()) == CopyKind::Invited && self.room.federation.is_up(copy) {
                offer.check.start(self.now.mono);
            }
        }
    }

    /// A copy for an invitation joins at once. Until it has, no peering would reveal its loss, so the room keeps checking.
    /// Returns whether that applies to `copy`.
    pub(super) fn check_until_joined(&mut self, copy: &BareJid) -> bool {
        let timers = self.policy().peer_timers(copy);
        let awaits_join = copy::kind_at(copy, self.room.info.site()) == CopyKind::Invited
            && self.room.federation.peering_state(copy).is_none();
        let offer = self.state.by_copy.get_mut(copy).filter(|offer| awaits_join && offer.is_accepted());
        let Some(Offer { check, .. }) = offer else { return false };
        if check.deadline().is_none() {
            // The join is probably on its way, so the first attempt is skipped.
            check.start(self.now.mono);
            check.poll(timers, self.now.mono);
        }
        true
    }
}
