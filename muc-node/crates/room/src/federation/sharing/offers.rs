//! The stored offer for each site, which the room repeats until that site has confirmed it.
//! Afterwards, the room checks that the site still has its copy.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use data_encoding::HEXLOWER;
use jid::BareJid;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_federation::sharing::terms::{self, Invitation, MAX_INVITATIONS};
use warren_federation::sharing::{
    Header, MAX_REASON_CHARS, Source, Withdrawal, copy, element, id_of, presence, truncate, version_of,
};
use warren_federation::{
    CopyKind, JoinRefusal, PeeringEvent, Published, Record, Report, Retry, Version, protocol, wire,
};
use warren_model::{Affiliation, Now, PeeringState, RecordRow};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{Condition, ErrorType, Stanza, StanzaError};

use super::access::key_of;
use super::delegation::Restricted;
use super::restore::Decisions;
use super::state_recovery::StateRecovery;
use super::{Access, Sharing};
use crate::federation::{PeerEvent, PeerFeature};
use crate::io::Effect;
use crate::state::RoomInfo;

/// What a room offers to other sites.
#[derive(Debug, Default)]
pub(crate) struct Offers {
    pub(super) by_copy: BTreeMap<BareJid, Offer>,
    pub(super) state_recovery: StateRecovery,
    /// On a standby, by the domain of each ship.
    pub(super) restricted: BTreeMap<Box<str>, Restricted>,
}

impl Offers {
    /// Whether the site `domain` takes part through a copy, and the room has withdrawn its offer.
    pub(in crate::federation) fn is_withdrawn_from(&self, domain: &str) -> bool {
        let mut offers = self.by_copy.iter().filter(|(copy, _)| copy.domain().as_str() == domain);
        offers.any(|(_, offer)| offer.is_followed) && self.copy_at(domain).is_none()
    }

    /// Whether `peer` is a copy, which takes its members from this room.
    pub(in crate::federation) fn is_followed_by(&self, peer: &BareJid) -> bool {
        self.by_copy.get(peer).is_some_and(|offer| offer.is_followed)
    }

    /// Whether no offer or withdrawal waits for the confirmation of `peer`.
    pub(in crate::federation) fn is_settled_with(&self, peer: &BareJid) -> bool {
        self.by_copy.get(peer).is_none_or(|offer| offer.state.is_acknowledged())
    }

    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self {
            by_copy: Offer::restore(rows).collect(),
            state_recovery: StateRecovery::restore(rows),
            ..Self::default()
        }
    }

    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.by_copy.values().flat_map(|offer| [offer.state.deadline(), offer.check.deadline()]).flatten().min()
    }

    /// The domains to which the room offers itself.
    pub(crate) fn domains(&self) -> impl Iterator<Item = &str> {
        self.by_copy.keys().map(|copy| copy.domain().as_str())
    }

    /// The address under which the room is offered to the site `domain`.
    pub(in crate::federation) fn copy_at(&self, domain: &str) -> Option<&BareJid> {
        let current = self.by_copy.iter().filter(|(_, offer)| !offer.is_withdrawn);
        current.map(|(copy, _)| copy).find(|copy| copy.domain().as_str() == domain)
    }

    /// Whether the room must stay loaded. It has to notice changes of the peers, and each load costs a resync per site.
    pub(crate) fn keeps_loaded(&self, info: &RoomInfo) -> bool {
        info.shares().source().is_some()
            || info.config().owners.all_sites
            || !self.by_copy.values().all(Offer::has_ended)
    }
}

/// What a room offers to one site. A confirmed withdrawal is kept, because the site may be restored from a backup.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Offer {
    /// The value is [`Self::digest`] and [`Self::last_invitation`].
    pub state: Published<(Box<str>, u64)>,
    /// A digest of the terms, without the invitations.
    #[serde(rename = "version")]
    digest: Box<str>,
    pub(super) is_withdrawn: bool,
    /// The site takes part as a copy, or has never joined. A withdrawal does not affect a site that declares the room itself.
    is_followed: bool,
    /// The copy may have members who were lost in a restore or became unroutable, so a withdrawal only detaches it.
    /// Offers carry this as `incomplete`, so that a relay also keeps the copies of those members.
    pub keeps_copy: bool,
    /// The copy stays members-only although the room is open, because a restore has lost that setting.
    pub is_members_only: bool,
    /// The latest version that has taken access from somebody.
    pub narrowed_at: Version,
    pub decisions: Decisions,
    /// The invitations that the site has not confirmed.
    pub invitations: Vec<Invitation>,
    last_invitation: u64,
    /// Hashes of the latest invitees, oldest first. The record thus keeps no address of an erased user.
    invitees: VecDeque<Box<str>>,
    /// The entries of the current version. `None` until the room has derived them after loading.
    #[serde(skip)]
    pub(super) access: Option<Access>,
    /// Asks the copy which version it has, until it responds.
    #[serde(skip)]
    pub check: Retry,
}

impl Record for Offer {
    const KIND: &str = "offer";
}

impl Offer {
    /// Whether the site has confirmed a withdrawal.
    pub fn has_ended(&self) -> bool {
        self.is_withdrawn && self.state.is_acknowledged()
    }

    pub(super) fn new(is_followed: bool) -> Self {
        Self { is_followed, ..Self::default() }
    }

    pub(super) fn is_current(&self) -> bool {
        !self.is_withdrawn
    }

    pub(super) fn is_accepted(&self) -> bool {
        !self.is_withdrawn && self.state.is_acknowledged()
    }

    /// The version that the copy must apply before any further message, unless it has confirmed that one.
    pub(super) fn unconfirmed_narrowing(&self) -> Option<Version> {
        (self.state.acknowledged() < self.narrowed_at).then_some(self.narrowed_at)
    }

    /// A version after the copy's, if a restore has erased the one that the copy has. That one may grant more access.
    pub(super) fn after_erased_version(&self) -> Option<Version> {
        let version = self.state.version();
        let stored = self.state.acknowledged();
        let header = Header { unseen: self.decisions.unseen(version), ..Header::default() };
        header.may_predate(version, stored).then(|| Version(stored.0.saturating_add(1)))
    }

    /// Replaces the version `stored`, which the copy has and a restore has erased.
    pub(super) fn supersede(&mut self, stored: Version, now: Now) {
        self.state.overtake(stored, now);
        self.narrowed_at = self.state.version();
    }

    /// Gives changed terms a new version. Returns whether the record has changed.
    pub(super) fn update(
        &mut self,
        kind: CopyKind,
        digest: Box<str>,
        is_withdrawn: bool,
        access: Access,
        now: Now,
    ) -> bool {
        let version = self.state.version().next(now.wall);
        let is_first = self.state.version() == Version::NONE;
        // The entries may have changed in any way if the site's configuration did while the room was not loaded.
        let is_unexplained = is_first || self.access.is_none() && self.digest != digest;
        // A restore may have erased earlier invitations together with this record. Their copy must be able to object.
        if is_unexplained && !(is_first && kind == CopyKind::Invited) {
            self.decisions.override_between(self.state.version(), version);
            self.decisions.settle(version);
        }
        let previous = self.access.take().or_else(|| is_unexplained.then(Access::default));
        let mut narrows = is_withdrawn || is_unexplained;
        let mut has_changed = false;
        for (key, old, new) in previous.iter().flat_map(|previous| previous.changes(&access)) {
            narrows |= new < old;
            if old == Affiliation::Member || new != Affiliation::Outcast {
                self.decisions.record(key, version);
                has_changed = true;
            }
        }
        self.access = Some(access);
        if self.state.set((digest.clone(), self.last_invitation), now) {
            self.decisions.on_issued(version);
            self.digest = digest;
            self.is_withdrawn = is_withdrawn;
            if narrows {
                self.narrowed_at = version;
            }
            has_changed = true;
        }
        self.state.resume(now);
        has_changed
    }

    /// Forgets that `user` was invited. Returns false if there is no such invitation, so a site can fail only those that
    /// it was sent, and each only once.
    pub(super) fn take_invitee(&mut self, user: &BareJid) -> bool {
        let hash = invitee_hash(user);
        self.invitees.iter().position(|known| *known == hash).and_then(|at| self.invitees.remove(at)).is_some()
    }

    /// Queues an invitation. It replaces an earlier one for the same user.
    pub(super) fn invite(&mut self, invitation: Invitation, now: Now) {
        self.decisions.record(key_of(&invitation.to), self.state.version().next(now.wall));
        self.last_invitation = invitation.serial.max(self.last_invitation + 1);
        if !self.take_invitee(&invitation.to) && self.invitees.len() == MAX_INVITATIONS {
            self.invitees.pop_front();
        }
        self.invitees.push_back(invitee_hash(&invitation.to));
        self.invitations.retain(|earlier| earlier.to != invitation.to);
        self.invitations.push(Invitation { serial: self.last_invitation, ..invitation });
    }
}

impl Sharing<'_> {
    /// Returns true if the error responds to an offer.
    pub(super) fn handle_error_from_copy(&mut self, copy: &BareJid, stanza: &Stanza) -> bool {
        let Some(error) = StanzaError::read(&stanza.content).filter(|error| is_final(error, copy)) else {
            return false;
        };
        let refused = stanza.head.id.as_deref().and_then(version_of);
        if refused.is_some() && error.condition == Condition::ItemNotFound {
            self.do_without_state_of(copy);
        }
        let Some(offer) = self.room.peer_features.offers.by_copy.get_mut(copy) else { return false };
        offer.check.stop();
        let version = offer.state.version();
        if refused != Some(version) {
            if error.condition == Condition::ItemNotFound {
                self.room.offers().handle_missing_copy(copy);
            }
            return false;
        }
        if offer.is_withdrawn {
            self.room.offers().handle_report(copy, version);
            return true;
        }
        let invitations = std::mem::take(&mut offer.invitations);
        if !invitations.is_empty() {
            offer.save(copy, &mut self.room.outbox);
        }
        let reason = match error.text {
            Some(text) if error.condition == Condition::NotAcceptable => truncate(&text, MAX_REASON_CHARS),
            _ => "it gave no reason".to_owned(),
        };
        for invitation in invitations {
            self.fail_invitation(&invitation.to, format!("{} refused the room: {reason}", copy.domain()));
        }
        if self.room.info.shares().is_detached() {
            // The site keeps no detached copy. The offer gets a new version when the original room returns.
            self.room.offers().handle_report(copy, version);
        } else if copy::kind_at(copy, self.room.info.site()) == CopyKind::Followed {
            let refusal = JoinRefusal::OfferRefusedByPeer(reason.into());
            self.room.outbox.push(Effect::Peering(copy.clone(), PeeringEvent::JoinRefused(refusal)));
        }
        true
    }
}

impl PeerFeature<'_, Offers> {
    pub(in crate::federation) fn on_peer_event(&mut self, event: PeerEvent<'_>) {
        match event {
            PeerEvent::Reachable(site) => {
                self.hurry_offers(site);
                self.check_invited_copy_at(site);
            }
            PeerEvent::Removed(copy) => self.renew_offer(copy),
            PeerEvent::SyncStarted(copy, ..) => {
                if let Some(offer) = self.state.by_copy.get_mut(copy) {
                    // The join has stated the copy's version.
                    offer.check.stop();
                }
            }
            PeerEvent::Disconnected(_) | PeerEvent::Resumed | PeerEvent::Interrupted(_) => {}
        }
    }

    pub(super) fn send_due_offers(&mut self) {
        let offers = self.state.by_copy.iter();
        let due = offers.filter(|(_, offer)| offer.state.deadline().is_some_and(|at| at <= self.now.mono));
        for copy in due.map(|(copy, _)| copy.clone()).collect::<Vec<_>>() {
            let timers = self.policy().peer_timers(&copy);
            if self.state.by_copy.get_mut(&copy).is_some_and(|it| it.state.poll(timers, self.now)) {
                self.send_offer(&copy);
            }
        }
    }

    /// The attributes that identify this room.
    pub(super) fn header(&self) -> Header {
        let origin = self.room.info.shares().source.as_ref().and_then(Source::original).cloned();
        let session = Some(self.room.info.instance().to_string());
        Header { session, origin, replaces: self.destroyed_sessions().to_vec(), ..Header::default() }
    }

    pub(super) fn send_offer(&mut self, copy: &BareJid) {
        let Some(offer) = self.state.by_copy.get(copy) else { return };
        let Some(terms) = self.terms_for(copy, &self.shared_entries()) else {
            return self.state.by_copy.entry(copy.clone()).or_default().state.pause();
        };
        let version = offer.state.version();
        let header = self.header_for(copy);
        let mut class = PeerClass::Ordered;
        let parts = match terms.withdrawal {
            // The room has changed during the current input, and will publish a new version after it.
            withdrawal if withdrawal.is_some() != offer.is_withdrawn => Vec::new(),
            Some(_) if offer.keeps_copy => vec![header.add_to(Withdrawal::Detach.to_element())],
            Some(withdrawal) => vec![header.add_to(withdrawal.to_element())],
            None => {
                // Urgent messages pass the backlog, and the copy would have to refuse them.
                if offer.state.acknowledged() != Version::NONE && offer.unconfirmed_narrowing().is_some() {
                    class = PeerClass::Control;
                }
                let detached = self.room.info.shares().is_detached().then_some("true");
                let is_joined = self.room.federation.peering_state(copy).is_some_and(|it| it != PeeringState::Idle);
                let join = (!is_joined).then_some("true");
                let items = terms.items(self.room.info.config());
                let items = items
                    .into_iter()
                    .chain(self.snapshot_items(copy))
                    .chain(offer.invitations.iter().map(Invitation::to_element));
                let incomplete = offer.keeps_copy.then_some("true");
                let start =
                    || header.add_to(protocol::opening("offer")).attr_opt("detached", detached).attr_opt("join", join);
                terms::split(|| start().attr_opt("incomplete", incomplete), items)
            }
        };
        for part in parts {
            let stanza =
                presence(self.room.info.jid(), copy, Some(&id_of(version)), wire::control_element().child(part));
            self.outbox.send_to_peer_as(copy, class, stanza);
        }
    }

    /// Prevents the next change of the members from deleting a copy.
    pub(super) fn keep_copies(&mut self) {
        for offer in self.state.by_copy.values_mut().filter(|offer| !offer.is_withdrawn) {
            offer.keeps_copy = true;
        }
    }

    pub(super) fn hurry_offers(&mut self, domain: &str) {
        let offers = self.state.by_copy.iter_mut();
        for (_, offer) in offers.filter(|(copy, _)| copy.domain().as_str() == domain) {
            offer.state.hurry(self.now);
        }
    }

    /// Records whether `peer` takes part as a copy. Returns whether that is news.
    pub(super) fn record_follower(&mut self, peer: &BareJid, is_followed: bool) -> bool {
        let offers = self.state.by_copy.iter_mut().filter(|(copy, _)| copy.domain() == peer.domain());
        let mut is_news = false;
        for (copy, offer) in offers.filter(|(_, offer)| offer.is_followed != is_followed) {
            offer.is_followed = is_followed;
            offer.save(copy, self.outbox);
            is_news = true;
        }
        is_news
    }

    /// Handles the copy's statement of the version that it has. A copy that is ahead objects to the repeated offer.
    pub(super) fn handle_report(&mut self, copy: &BareJid, stored: Version) {
        let Some(offer) = self.state.by_copy.get_mut(copy) else { return };
        if stored != offer.state.acknowledged() {
            if offer.state.on_report(stored, self.now) == Report::Current {
                offer.invitations.clear();
                offer.keeps_copy &= offer.is_withdrawn;
                offer.decisions.settle(stored);
                offer.decisions.overridden = None;
            }
            offer.save(copy, self.outbox);
        }
        if !self.check_until_joined(copy)
            && let Some(offer) = self.state.by_copy.get_mut(copy)
        {
            offer.check.stop();
        }
    }

    /// Repeats an offer, because the site has no copy or has stopped joining.
    pub(super) fn handle_missing_copy(&mut self, copy: &BareJid) {
        if self.state.by_copy.get(copy).is_some_and(|offer| !offer.is_withdrawn) {
            self.handle_report(copy, Version::NONE);
        }
    }

    /// Gives the offer a new version after the peering with `copy` was deleted. If the copy misses `<left/>`, only the
    /// offer makes it join again.
    pub(super) fn renew_offer(&mut self, copy: &BareJid) {
        if let Some(offer) = self.state.by_copy.get_mut(copy).filter(|offer| !offer.is_withdrawn) {
            offer.state.overtake(Version::NONE, self.now);
            offer.save(copy, self.outbox);
        }
    }

    /// Tells the copies that this room ends. One that misses this learns it from the room's tombstone.
    pub(in crate::federation) fn withdraw_all_offers(&mut self) {
        let header = self.header();
        let withdrawal =
            if self.room.info.shares().is_active_relay() { Withdrawal::Detach } else { Withdrawal::Destroyed };
        for (copy, offer) in std::mem::take(&mut self.state.by_copy) {
            if !offer.has_ended() && self.policy().is_allowed_peer(&copy) {
                let id = id_of(offer.state.version().next(self.now.wall));
                self.send_signal(&copy, Some(&id), header.add_to(withdrawal.to_element()));
            }
        }
    }
}

/// Whether the site of `room` has decided on this error, so that it is not the result of an outage.
pub(super) fn is_final(error: &StanzaError, room: &BareJid) -> bool {
    error.type_ == Some(ErrorType::Cancel) && error.by.as_ref().is_some_and(|by| by == room)
}

fn invitee_hash(user: &BareJid) -> Box<str> {
    HEXLOWER.encode(&Sha256::digest(user.as_str())[..8]).into()
}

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
