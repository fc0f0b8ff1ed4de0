//! Derives a hub's [`Delegation`] to its standby, and enforces it there.
//!
//! The standby passes on the removals and bans that a ship has missed, ahead of any later message. Such a *restriction*
//! has the form of an offer, but the ship applies only the part that narrows access.

use std::time::Duration;

use jid::BareJid;
use warren_federation::sharing::terms::{self, Assembly};
use warren_federation::sharing::{Delegation, Part, SiteTerms, copy, element, id_of, presence};
use warren_federation::{CopyKind, Version, wire};
use warren_model::{Affiliation, RoomConfig, Seq};
use warren_xmpp::El;
use warren_xmpp::broadcast::PeerClass;

use super::access::{entries_of, with_service_bans};
use super::{Offer, Offers, Sharing};
use crate::feature::affiliation::{self, MAX_AFFILIATION_BYTES};
use crate::feature::{config, leave};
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
        let state = self.room.federation;
        let sites = self.offers_to_ships().filter_map(|(copy, offer)| {
            // A suspended site has no period.
            let since = state.access.period(copy.domain().as_str())?.since();
            let is_deliberate = state.predecessor.is_some() || state.access.has_ended_period(copy.domain().as_str());
            let terms =
                SiteTerms { requires: offer.narrowed_at, since, is_deliberate, remote: info.remote_policy(copy) };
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
            known
                .and_then(|known| known.sites.get(site))
                .is_none_or(|old| terms.since > old.since && (!is_new_session || terms.is_deliberate))
        };
        let admitted: Vec<_> =
            delegation.into_iter().flat_map(|it| &it.sites).filter(|(site, terms)| is_news(site, terms)).collect();
        if self.store_shares(|shares| shares.delegation = delegation.cloned()) {
            self.sender().update_disclosure(true);
            self.room.sender().update_access();
            let present = self.room.sender().permits().present();
            let room = &mut *self.room;
            for (site, terms) in admitted {
                let first = room.log.history().iter().find(|logged| logged.written_at() >= terms.since);
                let before = first.map(|logged| Seq(logged.row.seq.0.saturating_sub(1)));
                room.federation.access.adopt(site, terms.since, before, present);
            }
            room.federation.save_with_log(&room.info, &room.log, &mut room.outbox);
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

/// What the standby knows about one ship's copy.
#[derive(Debug, Default)]
pub(super) struct Restricted {
    /// The version that the copy has stated last.
    stored: Version,
    sent: Version,
    /// The monotonic time from which a further message repeats the restriction.
    repeat_at: Duration,
}

impl PeerFeature<'_, Offers> {
    pub(super) fn handle_enforced_version(&mut self, ship: &BareJid, stored: Version) {
        if self.room.info.policy().site_terms(ship.domain().as_str()).is_some()
            && ship.node() == self.room.info.jid().node()
        {
            self.state.restricted.insert(ship.domain().as_str().into(), Restricted { stored, ..Restricted::default() });
        }
    }

    /// The element that the standby's message for `ship` needs, if any. Sends the restriction first.
    pub(super) fn require_restriction(&mut self, ship: &BareJid) -> Option<El> {
        let required = self.room.info.policy().site_terms(ship.domain().as_str())?.requires;
        let retry = self.policy().peer_timers(ship).retry;
        let known = self.state.restricted.entry(ship.domain().as_str().into()).or_default();
        if known.stored >= required {
            return None;
        }
        if known.sent != required || known.repeat_at <= self.now.mono {
            known.sent = required;
            known.repeat_at = self.now.mono + retry;
            self.send_restriction(ship, required);
        }
        Some(element("requires").attr("offer", id_of(required)))
    }

    fn send_restriction(&mut self, ship: &BareJid, version: Version) {
        let info = self.room.info;
        let policy = self.policy();
        let belongs = |user: &BareJid| policy.may_vouch_in(ship, user.domain().as_str());
        let rows = self.room.affiliations.iter().filter(|row| match row.value {
            Affiliation::Outcast => row.managed,
            Affiliation::None => false,
            _ => row.managed && belongs(&row.jid),
        });
        let bans = info.shares().delegation().into_iter().flat_map(|it| &it.bans).filter(|user| belongs(user));
        let entries = with_service_bans(entries_of(rows, info.config()), bans);
        let settings = El::new("settings").attr_opt("members-only", info.config().members_only.then_some("true"));
        let items =
            std::iter::once(settings).chain(entries.iter().map(|(user, it)| terms::entry_element(user, it.value)));
        for part in terms::split(|| element("restrict"), items) {
            let stanza = presence(info.jid(), ship, Some(&id_of(version)), wire::control_element().child(part));
            self.outbox.send_to_peer_as(ship, PeerClass::Control, stanza);
        }
    }
}

impl Sharing<'_> {
    pub(super) fn handle_restriction(&mut self, peer: &BareJid, version: Version, part: &Part) {
        if self.room.info.standby() != Some(peer) {
            return;
        }
        let incoming = &mut self.room.federation.sharing.incoming_restriction;
        // Without a valid restriction, the copy accepts no message that requires it.
        let Ok(Some(terms)) = Assembly::extend(incoming.take(), &id_of(version), part) else { return };
        if !part.is_last {
            *incoming = Some(terms);
            return;
        }
        if version > self.room.info.shares().enforced_version() {
            self.store_shares(|shares| shares.restricted_at = version);
            self.narrow_access(&terms);
        }
        let stored = self.room.info.shares().enforced_element();
        self.room.offers().send_signal(peer, None, stored);
    }

    /// Called after a sync with the source, which has by then sent its current offer.
    pub(in crate::federation) fn forget_restriction(&mut self) {
        self.store_shares(|shares| shares.restricted_at = Version::NONE);
    }

    /// Applies the removals and the bans in `terms`, and nothing that would widen access.
    pub(super) fn narrow_access(&mut self, terms: &Assembly) {
        for (user, _) in terms.entries.iter().filter(|(_, value)| **value == Affiliation::Outcast) {
            let affiliations = &self.room.affiliations;
            // Restrictions lift no ban, so their sum needs a bound. A complete offer fits beside the previous one.
            let fits = affiliations.bytes(true) < 2 * MAX_AFFILIATION_BYTES;
            if affiliations.get(user).map_or(fits, |row| row.value != Affiliation::Outcast) {
                affiliation::set(self.room, user, Affiliation::Outcast, None, None, true);
            }
        }
        self.remove_offered_entries(|user, value| value != Affiliation::Outcast && !terms.entries.contains_key(user));
        if terms.is_members_only() && !self.room.info.config().members_only {
            let closed = RoomConfig { members_only: true, ..self.room.info.config().clone() };
            config::change(self.room, closed);
        }
    }
}
