//! A relay that has lost its data cannot object to the offer of a restored source. Its copy still can, so the relay applies
//! the removals and bans in that objection, and reports them to the source.

use jid::BareJid;
use warren_federation::sharing::terms::{Assembly, MAX_INVITATIONS};
use warren_federation::sharing::{Header, Objection, Source, copy, element};
use warren_federation::{CopyKind, Version};
use warren_model::Affiliation;

use super::Sharing;
use super::invitations::next_site;
use crate::feature::affiliation;

impl Sharing<'_> {
    /// Stores the versions that the source may have lost, and applies to `offer` the removals and bans that the source has
    /// not acknowledged yet. `old` is the source before this offer.
    pub(super) fn allow_for_restore(&mut self, old: &Source, header: &Header, offer: &mut Assembly) {
        if old.kind != CopyKind::Invited {
            return;
        }
        // If no offer was ever confirmed, the source has no earlier member list that a restore could bring back.
        let unseen = header.unseen.filter(|(confirmed, _)| *confirmed != Version::NONE);
        let awaits_copy = self.room.peer_features.offers.by_copy.values().any(|it| !it.state.is_acknowledged());
        let is_invited =
            |user: &BareJid| offer.invitations.iter().any(|it| it.to == *user && it.serial > old.last_invitation);
        let mut forgotten = old.forgotten.clone();
        forgotten.retain(|user, _| old.is_same_room(header) && !is_invited(user));
        offer.entries.extend(forgotten.clone());
        offer.entries.retain(|_, value| *value != Affiliation::None);
        self.store_source(|source| {
            source.unseen = if awaits_copy { old.unseen.or(unseen) } else { unseen.or(old.unseen) };
            source.forgotten = forgotten;
        });
    }

    /// Returns true if the objection of `copy`, whose version is `stored`, has revealed something that the source has lost.
    /// The copy then gets a corrected offer, to which it objects again.
    pub(super) fn object_for(&mut self, copy: &BareJid, stored: Version, objection: &Objection) -> bool {
        let source = self.room.info.shares().active_source().filter(|it| it.kind == CopyKind::Invited);
        if !source.zip(objection.relayed).is_some_and(|(source, version)| source.may_have_lost(version)) {
            return false;
        }
        let lost = self.room.offers().lost_changes(copy, stored, objection).narrowed;
        for (user, value) in &lost {
            self.pass_on_forgotten(user, *value);
        }
        !lost.is_empty()
    }

    /// Applies a removal or a ban, and queues its report to the source. Returns false if that queue is full. The copy then
    /// gets no acknowledgement, and reports the entry again.
    fn pass_on_forgotten(&mut self, user: &BareJid, value: Affiliation) -> bool {
        if self.room.info.shares().active_source().is_none_or(|source| source.forgotten.len() >= MAX_INVITATIONS) {
            return false;
        }
        affiliation::set(self.room, user, value, None, None, true);
        self.change_source(|source| source.forgotten.extend([(user.clone(), value)]));
        self.room.federation.sharing.invalidate();
        true
    }

    /// As with an objection, the room only narrows the access of users who are reached through `relay`.
    pub(super) fn handle_forgotten(&mut self, relay: &BareJid, user: &BareJid, value: Affiliation) {
        let site = self.room.info.site();
        let is_accepted = self.room.peer_features.offers.by_copy.contains_key(relay)
            && copy::kind_at(relay, site) == CopyKind::Invited
            && next_site(site, user).is_some_and(|peer| *peer.domain == *relay.domain().as_str())
            && value < self.room.affiliations.listed(user).min(Affiliation::Member);
        if is_accepted && self.room.info.shares().is_invited_copy() {
            if !self.pass_on_forgotten(user, value) {
                return;
            }
        } else if is_accepted {
            self.adopt(&[(user.clone(), value)]);
            self.room.federation.sharing.invalidate();
            self.announce_restore(relay);
        }
        self.room.offers().send_signal(relay, None, element("noted").attr("jid", user.as_str()));
    }
}
