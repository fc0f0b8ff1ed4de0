//! The receiving side: which offers a site accepts, and how a copy follows its source.

use std::collections::BTreeMap;

use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_model::{
    Affiliation, FederationConfig, OwnersConfig, PeeringState, RemoteMembers, RoomConfig, Uplink, UserCreated,
};
use warren_xmpp::{ChildRef, Condition, ErrorType, PresenceType, Stanza, StanzaError, ns};

use super::offers::is_final;
use super::terms::Assembly;
use super::{CopyKind, Source, signal, truncate};
use crate::feature::{affiliation, config, destroy};
use crate::federation::on_demand::{on_demand_upstream, split_on_demand_name};
use crate::federation::peering::Event;
use crate::federation::{Federation, JoinRefusal, PeeringEvent};
use crate::io::{Effect, Site};
use crate::notice::{self, NoticeKind};

const NAME_IN_USE: &str = "another room already has this name; destroy it, or rename one of the two";
const CHECK_ID: &str = "check";
/// The maximum stored length of a session or of an offer's id.
const MAX_ID_CHARS: usize = 64;

/// The kind of copy that an address can hold.
pub fn kind_at(copy: &BareJid, site: &Site) -> CopyKind {
    if split_on_demand_name(copy, site).is_some() { CopyKind::Invited } else { CopyKind::Followed }
}

/// The address of the copy of `room` on the site `domain`.
pub fn address(room: &BareJid, kind: CopyKind, domain: &str, site: &Site) -> Option<BareJid> {
    let name = room.node()?;
    match (kind_at(room, site), kind) {
        (CopyKind::Followed, CopyKind::Invited) => BareJid::new(&format!("{name}%{}@{domain}", room.domain())).ok(),
        (CopyKind::Invited, CopyKind::Followed) => None,
        _ => BareJid::new(&format!("{name}@{domain}")).ok(),
    }
}

/// Whether a stanza is an offer, or a part of one.
pub fn is_offer(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available
        && stanza.head.from.as_ref().is_some_and(Jid::is_bare)
        && stanza.content.find("fmuc", ns::FMUC).is_some_and(|fmuc| fmuc.children().has("offer", ns::WARREN_FMUC))
}

/// Checks that this site accepts a copy of `source` at the address `copy`. The error is the text for the other site.
pub fn authorize(copy: &BareJid, source: &BareJid, site: &Site) -> Result<CopyKind, &'static str> {
    let kind = kind_at(copy, site);
    let peer = site.peers.get(source.domain().as_str()).filter(|peer| !peer.suspended && kind.is_accepted_from(peer));
    let peer = peer.ok_or(match kind {
        CopyKind::Followed => "the FederationPeer for the hub does not set spec.subscribe",
        CopyKind::Invited => "its administrator has not allowed rooms of other sites' users (sharesUserRooms)",
    })?;
    if is_conversation(copy) || address(source, kind, &site.domain, site).as_ref() != Some(copy) {
        return Err("a copy cannot have this address");
    }
    if kind == CopyKind::Invited {
        // The name tells users where the room comes from, so a peer must not use the domain of an unrelated site.
        let origin = on_demand_upstream(copy, site).ok_or("a copy cannot have this address")?;
        let domain = origin.domain().as_str();
        let is_relayed = *domain != *site.domain
            && !site.peers.contains_key(domain)
            && with_parents(domain).any(|domain| peer.vouch.covers(domain));
        if origin != *source && !is_relayed {
            return Err("it does not accept that site's rooms by this route");
        }
    }
    Ok(kind)
}

/// A room domain and its parents, one of which is usually the domain of the site's users.
pub fn with_parents(domain: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(domain), |domain| Some(domain.split_once('.')?.1))
}

/// The configuration of a new copy. It admits no user, because the offer may not be complete yet.
pub fn initial_config(source: &BareJid, site: &Site) -> RoomConfig {
    let creation = UserCreated { inherits_retention: true, ..UserCreated::default() };
    RoomConfig {
        members_only: true,
        retention: site.retention.unwrap_or_default(),
        owners: OwnersConfig { user_created: Some(creation), hidden: true, ..OwnersConfig::default() },
        federation: Some(FederationConfig {
            uplink: Some(Uplink { always: true, ..Uplink::to(source.clone()) }),
            remote_members: Some(RemoteMembers::TrustPeer),
            ..FederationConfig::default()
        }),
        ..RoomConfig::default()
    }
}

impl Federation<'_> {
    /// Makes a new room a copy, if the stanza that has created it is an offer. No other room ever becomes one.
    pub(crate) fn start_copy(&mut self, stanza: &Stanza) {
        let Some(from) = stanza.head.from.as_ref().filter(|_| is_offer(stanza)) else { return };
        let Ok(kind) = authorize(self.room.info.jid(), &from.to_bare(), self.room.info.site()) else { return };
        let source = Source {
            room: from.to_bare(),
            kind,
            session: None,
            offer: None,
            is_withdrawn: false,
            last_invitation: 0,
            undelivered: BTreeMap::new(),
        };
        self.change_shares(|shares| shares.source = Some(source));
    }

    pub(super) fn handle_offer(&mut self, peer: &BareJid, stanza: &Stanza, part: &ChildRef<'_>) {
        let id = truncate(stanza.head.id.as_deref().unwrap_or_default(), MAX_ID_CHARS);
        match self.receive_offer(peer, &id, part) {
            Ok(false) => {}
            Ok(true) => self.send_signal(peer, Some(&id), signal("accepted")),
            Err(reason) => {
                self.room.outbox.refuse(&stanza.head, ErrorType::Cancel, Condition::NotAcceptable, reason);
                let refusal = JoinRefusal::OfferRefused(reason);
                self.room.outbox.push(Effect::Peering(peer.clone(), PeeringEvent::JoinRefused(refusal)));
            }
        }
    }

    /// Returns whether the offer is complete and needs a confirmation.
    fn receive_offer(&mut self, peer: &BareJid, id: &str, part: &ChildRef<'_>) -> Result<bool, &'static str> {
        let info = &self.room.info;
        let is_last = part.attr("more").is_none();
        if info.is_declared() && self.policy().is_uplink_candidate(peer) {
            // The administrator has already connected the two rooms, and keeps control of the settings.
            if part.children().has("invite", ns::WARREN_FMUC) {
                return Err("it manages its own copy, so a user of that site has to send the invitation");
            }
            return Ok(is_last);
        }
        let kind = authorize(info.jid(), peer, info.site())?;
        let source = info.shares().source.as_ref().filter(|source| source.room == *peer).ok_or(NAME_IN_USE)?;
        let session = truncate(&part.attr("session").unwrap_or_default(), MAX_ID_CHARS);
        // The members of a new room at the source's address must not inherit a private archive.
        if source.session.as_ref().is_some_and(|known| *known != session) && info.config().members_only {
            if kind == CopyKind::Followed {
                return Err(NAME_IN_USE);
            }
            self.end_copy(peer);
            return Ok(false);
        }
        let last_invitation = source.last_invitation;
        let Some(offer) = Assembly::extend(self.room.federation.sharing.incoming.take(), id, part)? else {
            return Ok(false);
        };
        if !is_last {
            self.room.federation.sharing.incoming = Some(offer);
            return Ok(false);
        }
        self.change_source(|source| {
            source.session = Some(session);
            source.offer = Some(id.to_owned());
            source.is_withdrawn = false;
            source.last_invitation = offer.invitations.iter().map(|it| it.serial).fold(last_invitation, u64::max);
        });
        self.apply_offer(peer, kind, &offer);
        for invitation in offer.invitations.into_iter().filter(|invitation| invitation.serial > last_invitation) {
            self.pass_on_invitation(peer, invitation);
        }
        if matches!(self.room.federation.peering_state(peer), Some(PeeringState::Rejected | PeeringState::Idle)) {
            self.drive_peering(peer, Event::RejoinRequested);
        }
        Ok(true)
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
        config.members_only |= kind == CopyKind::Invited;
        config.owners.hidden |= kind == CopyKind::Invited;
        config.history.max_age = config.history.max_age.into_iter().chain(config.retention.max_age).min();
        if let Some(creation) = &mut config.owners.user_created {
            creation.archive_disabled_by_service = site.archive_disabled && !config.archive_disabled;
        }
        config.archive_disabled |= site.archive_disabled;
        // Add members before the room closes and remove them after it opens, so that no occupant is removed needlessly.
        for (user, value) in &offer.entries {
            let is_kept = self.room.affiliations.get(user).is_some_and(|row| {
                if row.managed { row.value == *value } else { row.value == Affiliation::Outcast && row.value != *value }
            });
            if !is_kept {
                affiliation::set(self.room, user, *value, None, None, true);
            }
        }
        if config != *self.room.info.config() {
            config::change(self.room, config);
        }
        self.remove_offered_entries(|user, _| !offer.entries.contains_key(user));
    }

    fn remove_offered_entries(&mut self, is_removed: impl Fn(&BareJid, Affiliation) -> bool) {
        let offered = self.room.affiliations.iter().filter(|row| row.managed && !row.is_from_group());
        let removed: Vec<_> =
            offered.filter(|row| is_removed(&row.jid, row.value)).map(|row| row.jid.clone()).collect();
        for user in removed {
            affiliation::set(self.room, &user, Affiliation::None, None, None, false);
        }
    }

    /// Tells `peer` which of its offers this room has.
    pub(super) fn report_stored_offer(&mut self, peer: &BareJid) {
        let source = self.room.info.shares().active_source().filter(|source| source.room == *peer);
        let id = source.and_then(|source| source.offer.clone());
        self.send_signal(peer, id.as_deref(), signal("accepted"));
    }

    pub(super) fn handle_withdrawal(&mut self, peer: &BareJid, stanza: &Stanza, withdrawal: &ChildRef<'_>) {
        self.send_signal(peer, stanza.head.id.as_deref(), signal("accepted"));
        if self.room.info.shares().source() != Some(peer) {
            return;
        }
        if withdrawal.attr("members-only").is_some() {
            self.remove_offered_entries(|_, value| value == Affiliation::Member);
            let closed = RoomConfig { members_only: true, ..self.room.info.config().clone() };
            config::change(self.room, closed);
        }
        self.end_copy(peer);
    }

    /// Ends the copy if the error says that its source no longer exists. A room that exists sends `<reject/>` instead.
    pub(super) fn handle_error_from_source(&mut self, peer: &BareJid, stanza: &Stanza) -> bool {
        let means_absence = |condition: &Condition| match condition {
            Condition::NotAllowed => self.room.federation.peering_state(peer) == Some(PeeringState::Joining),
            Condition::ItemNotFound => stanza.head.id.as_deref() == Some(CHECK_ID),
            _ => false,
        };
        let is_gone = self.room.info.shares().source() == Some(peer)
            && !stanza.content.has("fmuc", ns::FMUC)
            && StanzaError::read(&stanza.content)
                .is_some_and(|error| is_final(&error, peer) && means_absence(&error.condition));
        if is_gone {
            self.end_copy(peer);
        }
        is_gone
    }

    /// Deletes a withdrawn copy of a user's room, once the sites beyond this one have confirmed their own withdrawals.
    pub(crate) fn destroy_ended_copy(&mut self) -> bool {
        let shares = self.room.info.shares();
        let is_due = shares.is_invited_copy() && !self.room.federation.sharing.keeps_loaded(shares);
        if is_due && !self.room.lifecycle.is_closed() {
            destroy::destroy_room(self.room, Some("the room is no longer shared with this site"), None, None);
        }
        is_due
    }

    /// Asks whether a user's room has survived an outage of `domain`. A destroyed room cannot repeat its withdrawal, and
    /// on a relaying site no user would notice.
    pub(in crate::federation) fn check_source_at(&mut self, domain: &str) {
        let shares = self.room.info.shares();
        if shares.is_invited_copy()
            && let Some(source) = shares.source().filter(|source| source.domain().as_str() == domain).cloned()
            && self.room.federation.is_up(&source)
        {
            self.send_signal(&source, Some(CHECK_ID), signal("check"));
        }
    }

    fn end_copy(&mut self, source: &BareJid) {
        let local = RoomConfig { federation: None, ..self.room.info.config().clone() };
        config::change(self.room, local);
        self.close_peering(source);
        self.change_source(|source| source.is_withdrawn = true);
        if self.room.info.shares().is_invited_copy() {
            if !self.destroy_ended_copy() {
                self.remove_offered_entries(|_, _| true);
                self.change_shares(|shares| shares.invited.clear());
            }
            return;
        }
        let text = format!(
            "{} no longer shares this room. Its earlier messages remain here, and new ones do not reach that site.",
            source.domain()
        );
        notice::post(self.room, NoticeKind::Closed, source, &text);
    }
}
