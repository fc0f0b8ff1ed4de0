//! Derives from the room's state what each site should have, and gives each changed offer a new version.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_federation::sharing::{Delegation, Withdrawal, copy, element, terms};
use warren_federation::{CopyKind, Record, Version};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, AffiliationRow, PeerConfig, RoomConfig};
use warren_xmpp::El;

use super::access::{Entries, entries_of, key_of, with_service_bans};
use super::invitations::next_site;
use super::{Access, Offer, Offers};
use crate::federation::{PeerFeature, Topology};

/// What a site should have.
pub(super) struct Terms<'a> {
    /// The bans, and the members who are reached through the site.
    entries: Entries<'a>,
    is_members_only: bool,
    pub(super) withdrawal: Option<Withdrawal>,
    delegation: Option<Delegation>,
    /// Owners and admins may act from the copy.
    grants_ranks: bool,
}

impl Terms<'_> {
    pub(super) fn items(&self, config: &RoomConfig) -> Vec<El> {
        let settings = terms::settings_element(config, self.is_members_only);
        let entries = self.entries.iter().map(|(user, entry)| entry.to_element(user));
        let ranks = self.grants_ranks.then(|| El::new("remote-owners"));
        std::iter::once(settings)
            .chain(ranks)
            .chain(entries)
            .chain(self.delegation.iter().flat_map(Delegation::items))
            .collect()
    }
}

/// The result of comparing the room's state with one offer.
struct Update {
    digest: Box<str>,
    access: Access,
    is_withdrawn: bool,
    /// The site no longer leads to somebody who is still a member.
    has_lost_route: bool,
}

impl PeerFeature<'_, Offers> {
    /// The entries of the affiliation list that concern other sites.
    pub(super) fn shared_entries(&self) -> Vec<&AffiliationRow> {
        let home = &self.room.info.site().home_domains;
        let is_shared = |row: &&AffiliationRow| match row.value {
            Affiliation::Outcast => true,
            Affiliation::None => false,
            _ => !home.contains(row.jid.domain().as_str()),
        };
        self.room.affiliations.iter().filter(is_shared).collect()
    }

    /// Returns `None` if an administrator has paused the sharing. The site then keeps what it has.
    pub(super) fn terms_for<'a>(&'a self, copy: &BareJid, entries: &[&'a AffiliationRow]) -> Option<Terms<'a>> {
        let info = self.room.info;
        let site = info.site();
        let peer = site.peers.get(copy.domain().as_str()).filter(|peer| !peer.suspended)?;
        let is_invited = copy::kind_at(copy, site) == CopyKind::Invited;
        let is_shared = info.config().password.is_none()
            && if is_invited {
                info.shares().invited.contains(&peer.domain)
            } else {
                self.topology().is_offered_as(copy)
            };
        if is_shared && is_invited && !peer.shares_user_rooms {
            return None;
        }
        if self.needs_delegation(copy) {
            return Some(self.terms_for_standby(copy, peer));
        }
        let belongs = |user: &BareJid| {
            peer.vouch.covers(user.domain().as_str())
                && (!is_invited || next_site(site, user).is_some_and(|next| next.domain == peer.domain))
        };
        let entries: Vec<_> =
            entries.iter().copied().filter(|row| row.value == Affiliation::Outcast || belongs(&row.jid)).collect();
        let is_members_only =
            info.config().members_only || self.state.by_copy.get(copy).is_some_and(|offer| offer.is_members_only);
        let withdrawal = if is_shared {
            let has_member = entries.iter().any(|row| row.value != Affiliation::Outcast);
            (is_members_only && !has_member).then_some(Withdrawal::NoMember)
        } else {
            Some(Withdrawal::Unshared)
        };
        let bans = site.bans.as_slice().iter().map(|ban| &ban.jid).filter(|user| belongs(user));
        let entries = with_service_bans(entries_of(entries, info.config()), bans);
        Some(Terms { entries, is_members_only, withdrawal, delegation: None, grants_ranks: peer.remote_owners })
    }

    /// The standby gets every room that a ship has, with all members.
    fn terms_for_standby(&self, copy: &BareJid, peer: &PeerConfig) -> Terms<'_> {
        let info = self.room.info;
        let delegation = self.delegation_for(copy);
        let entries: Vec<_> = self.room.affiliations.iter().filter(|row| row.value != Affiliation::None).collect();
        let is_members_only =
            info.config().members_only || self.state.by_copy.get(copy).is_some_and(|offer| offer.is_members_only);
        let is_own_member = |row: &&AffiliationRow| {
            row.value >= Affiliation::Member && next_site(info.site(), &row.jid).is_some_and(PeerConfig::is_standby)
        };
        let withdrawal = if self.offers_to_ships().next().is_some() {
            None
        } else if !delegation.admits_users || info.config().password.is_some() {
            Some(Withdrawal::Unshared)
        } else {
            (is_members_only && !entries.iter().any(is_own_member)).then_some(Withdrawal::NoMember)
        };
        let entries = entries_of(entries, info.config());
        Terms { entries, is_members_only, withdrawal, delegation: Some(delegation), grants_ranks: peer.remote_owners }
    }

    /// Schedules each offer that has changed or is unconfirmed. It is not sent at once, so a room that has just been
    /// loaded first applies its newest declaration.
    ///
    /// Returns the copies on the standby, whose offers depend on the others. The caller must pass them to
    /// [`Self::update_offers_to`].
    pub(super) fn update_offers(&mut self) -> Vec<BareJid> {
        let info = self.room.info;
        let site = info.site();
        let subscribers = site.peers.values().filter(|peer| peer.offers_rooms);
        let followed = subscribers.map(|peer| (CopyKind::Followed, &peer.domain));
        let invited = info.shares().invited.iter().map(|domain| (CopyKind::Invited, domain));
        let copies: BTreeSet<_> = followed
            .chain(invited)
            .filter_map(|(kind, domain)| copy::address(info.jid(), kind, domain, site))
            .chain(self.state.by_copy.keys().cloned())
            .collect();
        if copies.is_empty() || is_conversation(info.jid()) {
            return Vec::new();
        }
        let (standbys, ships): (Vec<_>, Vec<_>) = copies.into_iter().partition(|copy| self.needs_delegation(copy));
        self.update_offers_to(&ships);
        standbys
    }

    pub(super) fn update_offers_to(&mut self, copies: &[BareJid]) {
        if copies.is_empty() {
            return;
        }
        let entries = self.shared_entries();
        let updates: Vec<_> = copies.iter().map(|copy| self.derive_offer(copy, &entries)).collect();
        for (copy, update) in copies.iter().zip(updates) {
            if let Some(update) = update {
                self.update_offer(copy, update);
            } else if !self.room.info.site().peers.contains_key(copy.domain().as_str()) {
                self.state.by_copy.remove(copy);
                Offer::delete(copy, self.outbox);
            }
        }
    }

    /// Returns `None` if the sharing is paused, or if there is nothing to withdraw.
    fn derive_offer(&self, copy: &BareJid, entries: &[&AffiliationRow]) -> Option<Update> {
        let info = self.room.info;
        let terms = self.terms_for(copy, entries)?;
        let access = Access::new(&terms.entries, terms.is_members_only).with_delegation(terms.delegation.as_ref());
        let Some(withdrawal) = terms.withdrawal else {
            let mut items = terms.items(info.config());
            items.extend(self.snapshot_items(copy));
            items.extend(info.shares().is_detached().then(|| element("detach")));
            return Some(Update { digest: digest(&items), access, is_withdrawn: false, has_lost_route: false });
        };
        let offer = self.state.by_copy.get(copy)?;
        // A change of the members is committed together with the offers, so it is never found only after loading.
        let was_offered = |row: &&AffiliationRow| {
            offer.access.as_ref().is_none_or(|access| access.get(key_of(&row.jid)) == Affiliation::Member)
        };
        let has_lost_route = !offer.is_withdrawn
            && copy::kind_at(copy, info.site()) == CopyKind::Invited
            && info.config().password.is_none()
            && entries.iter().any(|row| row.value != Affiliation::Outcast && was_offered(row));
        Some(Update { digest: digest(&[withdrawal.to_element()]), access, is_withdrawn: true, has_lost_route })
    }

    fn update_offer(&mut self, copy: &BareJid, update: Update) {
        let Update { digest, access, is_withdrawn, has_lost_route } = update;
        let has_joined = self.room.federation.peers().any(|peer| peer.domain() == copy.domain());
        let offer = self.state.by_copy.entry(copy.clone()).or_insert_with(|| Offer::new(!has_joined));
        if offer.state.version() == Version::NONE && self.room.info.shares().is_invited_copy() {
            // A relay's first offer repeats its source's, and is no decision that would override the copy's objection.
            offer.access = Some(access.clone());
        }
        let was_restricted = offer.is_members_only;
        offer.is_members_only &= !self.room.info.config().members_only;
        let has_changed =
            offer.update(copy::kind_at(copy, self.room.info.site()), digest, is_withdrawn, access, self.now);
        offer.keeps_copy = has_lost_route || offer.keeps_copy && !offer.is_accepted();
        if has_changed || offer.is_members_only != was_restricted {
            offer.save(copy, self.outbox);
        }
        self.check_until_joined(copy);
    }
}

impl Topology<'_> {
    /// Whether the configuration offers this room to the site of `copy`.
    pub(super) fn is_offered_as(self, copy: &BareJid) -> bool {
        let info = self.info;
        let Some(peer) = info.site().peers.get(copy.domain().as_str()) else { return false };
        peer.offers_rooms
            && self.policy().is_shared_by_configuration(peer)
            && !self.policy().uplink_candidates().any(|room| room.domain() == copy.domain())
            && !info.is_locked()
            && !info.is_replica()
    }
}

fn digest(items: &[El]) -> Box<str> {
    let hash = items.iter().fold(Sha256::new(), |hash, item| hash.chain_update(item.to_bytes()));
    HEXLOWER.encode(&hash.finalize()[..8]).into()
}
