//! Derives a hub's [`Delegation`] to its standby, and enforces it there.

use jid::BareJid;
use warren_federation::sharing::{CopyKind, Delegation, SiteTerms, copy};
use warren_model::Affiliation;

use super::Sharing;
use super::offers::{Offer, Offers};
use crate::feature::leave;
use crate::federation::PeerFeature;
use crate::payload::{Cause, Leave};

impl PeerFeature<'_, Offers> {
    /// Whether `copy` is the standby's copy of one of this hub's rooms.
    pub(super) fn needs_delegation(&self, copy: &BareJid) -> bool {
        self.policy().is_own_standby(copy) && copy::kind_at(copy, self.room.info.site()) == CopyKind::Followed
    }

    pub(super) fn offers_to_ships(&self) -> impl Iterator<Item = (&BareJid, &Offer)> {
        self.state.by_copy.iter().filter(|(copy, offer)| {
            offer.is_current()
                && !self.policy().is_own_standby(copy)
                && copy::kind_at(copy, self.room.info.site()) == CopyKind::Followed
        })
    }

    pub(super) fn delegation_for(&self, standby: &BareJid) -> Delegation {
        let info = self.room.info;
        let sites = self.offers_to_ships().filter_map(|(copy, offer)| {
            // A suspended site has no admission.
            let since = self.room.federation.lineage.admission(copy)?.since();
            let terms = SiteTerms { requires: offer.narrowed_at, since, remote: info.remote_policy(copy) };
            Some((copy.domain().as_str().into(), terms))
        });
        Delegation {
            sites: sites.collect(),
            bans: info.site().bans.as_slice().iter().map(|ban| ban.jid.clone()).collect(),
            trusts_sites: info.trusts_peers() && info.shares().source().is_none(),
            admits_users: self.topology().is_offered_as(standby),
        }
    }
}

impl Sharing<'_> {
    /// Stores the delegation of an offer, before its other terms are applied.
    pub(super) fn store_delegation(&mut self, delegation: Option<&Delegation>, is_new_session: bool) {
        let known = self.room.info.shares().delegation();
        // A rebuilt hub has forgotten when it first admitted each site.
        let is_news = |site: &str, terms: &SiteTerms| {
            known.and_then(|known| known.sites.get(site)).is_none_or(|old| !is_new_session && terms.since > old.since)
        };
        let admitted: Vec<_> =
            delegation.into_iter().flat_map(|it| &it.sites).filter(|(site, terms)| is_news(site, terms)).collect();
        if self.store_shares(|shares| shares.delegation = delegation.cloned()) {
            self.sender().update_disclosure(true);
            let room = &mut *self.room;
            for (site, terms) in admitted {
                room.federation.lineage.adopt_admission(site, terms.since, &room.log);
            }
            room.federation.lineage.on_append(&room.info, &room.log, &mut room.outbox);
        }
    }

    /// Removes the occupants whom the delegation excludes, after the other terms of its offer were applied.
    pub(super) fn enforce_delegation(&mut self) {
        if self.room.info.shares().delegation().is_none() {
            return;
        }
        self.room.presence().recheck_remote_occupants();
        let room = &*self.room;
        let excluded =
            room.occupants.local().filter(|it| room.affiliation(&it.sessions[0].jid.to_bare()) == Affiliation::Outcast);
        for nick in excluded.map(|occupant| occupant.nick.clone()).collect::<Vec<_>>() {
            leave::remove_occupant(self.room, &nick, &Leave { cause: Cause::Affiliation, ..Leave::default() });
        }
    }
}
