//! The receiving side: how a copy starts, and how it follows its source.

use std::collections::BTreeMap;

use bytes::Bytes;
use jid::BareJid;
use warren_federation::sharing::copy::{authorize, initial_config, is_offer, on_demand_upstream};
use warren_federation::sharing::terms::Assembly;
use warren_federation::sharing::{
    self, Detachment, MAX_REPLACED_SESSIONS, Notes, Objection, Part, Source, element, id_of, version_of,
};
use warren_federation::{CopyKind, Event, JoinRefusal, PeeringEvent, wire};
use warren_model::{Affiliation, AffiliationRow, PeeringState, Seq};
use warren_xmpp::{Condition, El, ErrorType, Stanza, ns};

use super::{Sharing, move_to_hub};
use crate::feature::{affiliation, config};
use crate::federation::{Topology, repair};
use crate::io::Effect;

const NAME_IN_USE: &str = "another room already has this name; destroy it, or rename one of the two";
const OTHER_ORIGIN: &str = "another room already has this name: the copy of an earlier room, which may hold its only \
                            archive; to continue that room, run `recover` on the offering site, and `recover \
                            --former-hub OLD` on both sites if the hub has a new name";
const RESTRICTED: &str = "the withdrawn copy is restricted to fewer people than the offer admits; lift that \
                          restriction, or destroy the copy";

/// Tells `source` that this site has none of its offers for `copy`.
pub(in crate::federation) fn report_of_absence(copy: &BareJid, source: &BareJid) -> Bytes {
    sharing::presence(copy, source, None, wire::control_element().child(sharing::accepted()))
}

impl Sharing<'_> {
    /// Gives a new room the role that follows from the stanza that has created it. An offer makes it a copy.
    pub(crate) fn start_copy(&mut self, stanza: &Stanza) {
        if repair::recreator(stanza, self.room.info.site()).is_some() {
            return self.store_identity(|identity| identity.is_recreated = true);
        }
        if move_to_hub::is_move_request(stanza)
            && let Some(from) = &stanza.head.from
        {
            return self.start_hosting(from.to_bare());
        }
        let Some(from) = stanza.head.from.as_ref().filter(|_| is_offer(stanza)) else { return };
        let Ok(kind) = authorize(self.room.info.jid(), &from.to_bare(), self.room.info.site()) else { return };
        self.become_copy(from.to_bare(), kind);
    }

    pub(super) fn become_copy(&mut self, room: BareJid, kind: CopyKind) {
        let source = Source {
            room,
            kind,
            session: None,
            origin: None,
            lost: Vec::new(),
            follows_destruction: false,
            offer: None,
            is_withdrawn: false,
            local_access: None,
            detachment: None,
            confirmed_through: None,
            last_invitation: 0,
            undelivered: BTreeMap::new(),
            notes: Notes::default(),
            overrides_after: None,
            former: None,
            queued_bans: BTreeMap::new(),
            relayed: None,
            unseen: None,
            forgotten: BTreeMap::new(),
        };
        self.room.federation.access.keep_local(Seq(0));
        self.change_shares(|shares| shares.source = Some(source));
    }

    pub(super) fn handle_offer(&mut self, peer: &BareJid, stanza: &Stanza, id: &str, part: &Part) {
        if let Err(reason) = self.receive_offer(peer, id, part) {
            self.room.outbox.refuse(&stanza.head, ErrorType::Cancel, Condition::NotAcceptable, reason);
            let refusal = JoinRefusal::OfferRefused(reason);
            self.room.outbox.push(Effect::Peering(peer.clone(), PeeringEvent::JoinRefused(refusal)));
        }
    }

    fn receive_offer(&mut self, peer: &BareJid, id: &str, part: &Part) -> Result<(), &'static str> {
        let info = &self.room.info;
        if info.is_declared() && self.policy().is_uplink_candidate(peer) {
            // The administrator has already connected the two rooms, and keeps control of the settings.
            if part.items.has("invite", ns::WARREN_FMUC) {
                return Err("it manages its own copy, so a user of that site has to send the invitation");
            }
            if part.is_last {
                self.room.offers().send_signal(peer, Some(id), sharing::accepted());
            }
            return Ok(());
        }
        let kind = authorize(info.jid(), peer, info.site())?;
        if self.is_restored_from(peer) {
            let config = initial_config(peer, info.site());
            config::change(self.room, config);
            self.become_copy(peer.clone(), kind);
        }
        self.finish_move(peer, &part.header);
        self.follow_new_hub(peer, &part.header);
        let source = self.room.info.shares().source.clone().ok_or(NAME_IN_USE)?;
        let is_same_room = source.is_same_room(&part.header);
        let is_new_relay = source.room != *peer;
        let may_change_relay = kind == CopyKind::Invited && source.detachment.is_some() && !part.is_detached;
        if is_new_relay && !(may_change_relay && is_same_room) {
            return Err(OTHER_ORIGIN);
        }
        let Some(offer) = Assembly::extend(self.room.federation.sharing.incoming.take(), id, part)? else {
            return Ok(());
        };
        if !part.is_last {
            self.room.federation.sharing.incoming = Some(offer);
            return Ok(());
        }
        if !is_new_relay && self.informs_recovering_source(peer, Some(id), &part.header) {
            return Ok(());
        }
        if !is_new_relay && version_of(id).is_some_and(|version| part.header.may_predate(version, source.version())) {
            self.object(peer, is_same_room.then_some(&offer.entries));
            return Ok(());
        }
        // The members of a new room at the source's address must not inherit a private archive, and a user who chooses
        // that address must not become the owner of an open one.
        if !is_same_room && (self.room.info.config().members_only || offer.is_for_all_sites()) {
            self.detach(Detachment::Lost);
            self.room.federation.sharing.has_refused_source = true;
            return Err(OTHER_ORIGIN);
        }
        if self.lifts_local_restriction(&source, &offer) {
            return Err(RESTRICTED);
        }
        self.accept_offer(peer, id, part, &source, offer);
        Ok(())
    }

    /// `old` is the source before this offer.
    fn accept_offer(&mut self, peer: &BareJid, id: &str, part: &Part, old: &Source, mut offer: Assembly) {
        let header = &part.header;
        self.allow_for_restore(old, header, &mut offer);
        let is_new_session = old.session.is_some() && old.session != header.session;
        if old.is_replaced_by(header) {
            self.save_snapshot();
        }
        if old.is_destroyed_before(header) {
            // Only a withdrawn copy has outlived that destruction.
            self.record_destruction();
        }
        let is_new_hub = old.former.as_ref().is_some_and(|former| former != peer);
        if !old.is_withdrawn && (is_new_hub || !old.is_same_room(header)) {
            self.keep_forgotten_bans(&offer.entries);
        }
        if is_new_session && old.kind == CopyKind::Invited && !old.is_withdrawn {
            self.leave_lost_relay(&old.room, peer);
        }
        self.store_source(|source| {
            source.room = peer.clone();
            if header.origin.is_some() || is_new_session {
                source.origin.clone_from(&header.origin);
            }
            source.session = Some(header.session.clone().unwrap_or_default());
            source.follows_destruction =
                !header.replaces.is_empty() || old.follows_destruction && old.is_same_room(header);
            source.offer = Some(id.to_owned());
            source.is_withdrawn = false;
            source.local_access = None;
            source.notes.clone_from(&offer.notes);
            source.overrides_after = header.overrides.map(|(after, _)| after);
            source.relayed = header.relayed;
            source.former = None;
            if !old.is_same_room(header) {
                // A source that has forgotten its owners would refuse their bans, which therefore stay on this site.
                source.queued_bans.clear();
                source.lost =
                    old.original().into_iter().chain(&old.lost).take(MAX_REPLACED_SESSIONS).cloned().collect();
                source.lost.retain(|_| !old.is_destroyed_before(header));
            }
            source.last_invitation = offer.invitations.iter().map(|it| it.serial).fold(old.last_invitation, u64::max);
        });
        self.room.federation.sharing.has_heard_source = true;
        self.room.federation.sharing.has_refused_source = false;
        self.room.offers().send_signal(peer, Some(id), sharing::accepted().attr("applied", "true"));
        if part.is_incomplete {
            self.room.offers().keep_copies();
            self.room.federation.sharing.invalidate();
        }
        self.store_delegation(offer.delegation.as_ref(), is_new_session);
        if !is_new_session && version_of(id).is_some_and(|version| version < self.room.info.shares().restricted_at) {
            // The standby has already passed on the removals of a later offer.
            self.narrow_access(&offer);
        } else {
            self.apply_offer(peer, old.kind, &offer);
        }
        self.enforce_delegation();
        if old.is_withdrawn || old.session.is_none() && header.moved.is_some() {
            self.remove_entries(|row| !row.managed && row.value >= Affiliation::Member);
        }
        self.set_detachment(part.is_detached.then_some(Detachment::Upstream));
        self.room.federation().apply_policy();
        for invitation in offer.invitations.into_iter().filter(|invitation| invitation.serial > old.last_invitation) {
            self.pass_on_invitation(peer, invitation);
        }
        if old.room != *peer || is_new_hub {
            // Either room may have messages that the old hub had not passed on.
            self.room.repair().pull_archive(peer);
            self.room.repair().announce_archive();
        }
        let state = self.room.federation.peering_state(peer);
        let is_one_sided = part.needs_join && state == Some(PeeringState::Up);
        let is_ignored =
            std::mem::take(&mut self.room.federation.sharing.has_sent_state) && state == Some(PeeringState::Joining);
        if is_one_sided
            || is_ignored
            || matches!(state, Some(PeeringState::Rejected | PeeringState::Idle | PeeringState::Down))
        {
            self.room.joins().drive_peering(peer, Event::RejoinRequested);
        } else {
            self.room.joins().probe_after_offer(peer);
        }
    }

    /// Deletes the peering with a relay that `new` replaces, so that the next join states which messages the copy has.
    fn leave_lost_relay(&mut self, old: &BareJid, new: &BareJid) {
        self.room.joins().close_peering(old);
        self.room.joins().close_peering(new);
        if old == new {
            // The relay may have confirmed the latest messages without passing them on.
            let history = self.room.log.position_before_history(&self.room.info, self.now);
            self.store_source(|source| source.confirmed_through = source.confirmed_through.min(Some(history)));
        }
    }

    /// Reports that the copy has a newer version. Only the same room learns how that differs from the entries `offered`.
    pub(super) fn object(&mut self, peer: &BareJid, offered: Option<&BTreeMap<BareJid, Affiliation>>) {
        let Some(source) = &self.room.info.shares().source else { return };
        let id = id_of(source.version());
        let objection = offered.map_or_else(Objection::default, |offered| self.objection_to(offered));
        self.room.offers().send_signal(peer, Some(&id), objection.to_element());
    }

    fn apply_offer(&mut self, source: &BareJid, kind: CopyKind, offer: &Assembly) {
        let site = self.room.info.site();
        let mut config = initial_config(source, site);
        offer.apply_settings(&mut config);
        if config.title.is_empty()
            && let Some(origin) = on_demand_upstream(self.room.info.jid(), site)
        {
            config.title = crate::display_name(&origin, "").into_owned();
        }
        if kind == CopyKind::Invited || self.room.info.shares().is_closed_to_users() {
            config.owners.hidden = true;
            config.owners.all_sites = false;
            config.owners.bookmark = None;
        }
        config.members_only |= kind == CopyKind::Invited;
        config.history.max_age = config.history.max_age.into_iter().chain(config.retention.max_age).min();
        if let Some(creation) = &mut config.owners.user_created {
            creation.archive_disabled_by_service = site.archive_disabled && !config.archive_disabled;
            creation.detached = self.room.info.creation().is_some_and(|old| old.detached);
        }
        config.archive_disabled |= site.archive_disabled;
        // Add members before the room closes and remove them after it opens, so that no occupant is removed needlessly.
        for (user, value) in &offer.entries {
            let value = self.ranked(user, *value);
            let is_kept = self.room.affiliations.get(user).is_some_and(|row| {
                if row.managed { row.value == value } else { row.value == Affiliation::Outcast && row.value != value }
            });
            if !is_kept {
                affiliation::set(self.room, user, value, None, None, true);
            }
        }
        if config != *self.room.info.config() {
            config::change(self.room, config);
        }
        self.remove_offered_entries(|user, _| !offer.entries.contains_key(user));
    }

    /// The entries of the affiliation list that come from the source.
    pub(super) fn offered_entries(&self) -> impl Iterator<Item = &AffiliationRow> {
        self.room.affiliations.iter().filter(|row| is_offered(row))
    }

    pub(super) fn remove_offered_entries(&mut self, is_removed: impl Fn(&BareJid, Affiliation) -> bool) {
        self.remove_entries(|row| is_offered(row) && is_removed(&row.jid, row.value));
    }

    fn remove_entries(&mut self, is_removed: impl Fn(&AffiliationRow) -> bool) {
        let removed: Vec<_> =
            self.room.affiliations.iter().filter(|row| is_removed(row)).map(|row| row.jid.clone()).collect();
        for user in removed {
            affiliation::set(self.room, &user, Affiliation::None, None, None, false);
        }
    }

    /// Tells `peer` which of its offers this room has.
    pub(super) fn report_stored_offer(&mut self, peer: &BareJid) {
        let id = self.topology().stored_offer(peer).map(str::to_owned);
        self.room.offers().send_signal(peer, id.as_deref(), sharing::accepted());
    }
}

impl<'a> Topology<'a> {
    /// The id of the offer or withdrawal from `peer` that is in effect.
    fn stored_offer(self, peer: &BareJid) -> Option<&'a str> {
        let source = self.info.shares().active_source().filter(|source| source.room == *peer)?;
        source.offer.as_deref().filter(|_| source.detachment != Some(Detachment::Lost))
    }

    /// The element with which a join tells the source which offer this room has. A restore may have changed that.
    pub(in crate::federation) fn stored_offer_element(self, peer: &BareJid) -> Option<El> {
        Some(element("copy").attr("offer", self.stored_offer(peer)?))
    }
}

fn is_offered(row: &AffiliationRow) -> bool {
    row.managed && !row.is_from_group()
}
