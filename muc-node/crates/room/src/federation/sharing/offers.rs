//! The offering side. A room derives what each site should have from its own state, and repeats that until the site has
//! confirmed its digest.

use std::collections::{BTreeSet, VecDeque};

use data_encoding::HEXLOWER;
use jid::BareJid;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, AffiliationRow};
use warren_xmpp::{Condition, El, ErrorType, Stanza, StanzaError};

use super::invitations::next_site;
use super::terms::{self, Invitation};
use super::{CopyKind, MAX_REASON_CHARS, Retry, copy, signal, truncate};
use crate::federation::records::Record;
use crate::federation::{Federation, JoinRefusal, PeeringEvent};
use crate::io::Effect;

/// What a room offers to one site.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Offer {
    /// A digest of the terms, without the invitations.
    version: Box<str>,
    is_confirmed: bool,
    is_withdrawn: bool,
    /// The invitations that the site has not confirmed.
    pub invitations: Vec<Invitation>,
    last_invitation: u64,
    /// Hashes of the latest invitees, oldest first. The record thus keeps no address of an erased user.
    invitees: VecDeque<Box<str>>,
    #[serde(skip)]
    pub retry: Retry,
}

impl Record for Offer {
    const KIND: &str = "offer";
}

impl Offer {
    /// The id of the offer's stanzas, which the response repeats.
    fn id(&self) -> String {
        match self.last_invitation {
            0 => self.version.to_string(),
            serial => format!("{}-{serial}", self.version),
        }
    }

    /// Forgets that `user` was invited. Returns false if there is no such invitation, so a site can fail only those that
    /// it was sent, and each only once.
    pub(super) fn take_invitee(&mut self, user: &BareJid) -> bool {
        let hash = invitee_hash(user);
        self.invitees.iter().position(|known| *known == hash).and_then(|at| self.invitees.remove(at)).is_some()
    }

    /// Queues an invitation. It replaces an earlier one for the same user.
    pub(super) fn invite(&mut self, invitation: Invitation) {
        self.last_invitation = invitation.serial.max(self.last_invitation + 1);
        if !self.take_invitee(&invitation.to) && self.invitees.len() == terms::MAX_INVITATIONS {
            self.invitees.pop_front();
        }
        self.invitees.push_back(invitee_hash(&invitation.to));
        self.invitations.retain(|earlier| earlier.to != invitation.to);
        self.invitations.push(Invitation { serial: self.last_invitation, ..invitation });
        self.is_confirmed = false;
    }
}

/// What a site should have.
enum Terms {
    /// A copy with these settings, bans and members.
    Offered(Vec<El>),
    /// No copy. The element says so.
    Withdrawn(El),
    /// An administrator has paused the sharing. The site keeps what it has.
    Paused,
}

impl Federation<'_> {
    /// The entries of the affiliation list that concern other sites.
    fn shared_entries(&self) -> Vec<&AffiliationRow> {
        let home = &self.room.info.site().home_domains;
        let is_shared = |row: &&AffiliationRow| match row.value {
            Affiliation::Outcast => true,
            Affiliation::None => false,
            _ => !home.contains(row.jid.domain().as_str()),
        };
        self.room.affiliations.iter().filter(is_shared).collect()
    }

    /// Whether the configuration offers this room to the site of `copy`.
    pub(super) fn is_offered_as(&self, copy: &BareJid) -> bool {
        let info = &self.room.info;
        let Some(peer) = info.site().peers.get(copy.domain().as_str()) else { return false };
        peer.offers_rooms
            && self.policy().is_shared_by_configuration(peer)
            && !self.policy().uplink_candidates().any(|room| room.domain() == copy.domain())
            && !info.is_locked()
            && !info.is_replica()
    }

    fn terms_for(&self, copy: &BareJid, entries: &[&AffiliationRow]) -> Terms {
        let info = &self.room.info;
        let site = info.site();
        let Some(peer) = site.peers.get(copy.domain().as_str()).filter(|peer| !peer.suspended) else {
            return Terms::Paused;
        };
        let is_invited = copy::kind_at(copy, site) == CopyKind::Invited;
        let is_shared =
            if is_invited { info.shares().invited.contains(&peer.domain) } else { self.is_offered_as(copy) };
        if !is_shared || info.config().password.is_some() {
            return Terms::Withdrawn(signal("withdraw"));
        }
        if is_invited && !peer.shares_user_rooms {
            return Terms::Paused;
        }
        let belongs = |user: &BareJid| {
            peer.vouch.covers(user.domain().as_str())
                && (!is_invited || next_site(site, user).is_some_and(|next| next.domain == peer.domain))
        };
        let entries: Vec<_> =
            entries.iter().filter(|row| row.value == Affiliation::Outcast || belongs(&row.jid)).collect();
        if info.config().members_only && entries.iter().all(|row| row.value == Affiliation::Outcast) {
            return Terms::Withdrawn(signal("withdraw").attr("members-only", "true"));
        }
        let entries = entries.iter().map(|row| terms::entry_element(&row.jid, row.value));
        Terms::Offered(std::iter::once(terms::settings_element(info.config())).chain(entries).collect())
    }

    /// Schedules each offer that has changed or is unconfirmed. Only a timer sends it, so a room that has just been
    /// loaded first applies its newest declaration.
    pub(super) fn update_offers(&mut self) {
        let info = &self.room.info;
        let subscribers = info.site().peers.values().filter(|peer| peer.offers_rooms);
        let copies: BTreeSet<_> = subscribers
            .filter_map(|peer| copy::address(info.jid(), CopyKind::Followed, &peer.domain, info.site()))
            .chain(self.room.federation.sharing.offers.keys().cloned())
            .collect();
        if copies.is_empty() || is_conversation(info.jid()) {
            return;
        }
        let entries = self.shared_entries();
        let version = |copy: &BareJid| match self.terms_for(copy, &entries) {
            Terms::Offered(items) => Some((digest(&items), false)),
            Terms::Withdrawn(element) => Some((digest(&[element]), true)),
            Terms::Paused => None,
        };
        let versions: Vec<_> = copies.iter().map(version).collect();
        for (copy, version) in copies.iter().zip(versions) {
            if !self.room.info.site().peers.contains_key(copy.domain().as_str()) {
                self.delete_offer(copy);
            }
            let offers = &mut self.room.federation.sharing.offers;
            let Some((version, is_withdrawn)) = version else { continue };
            if is_withdrawn && !offers.contains_key(copy) {
                continue;
            }
            let offer = offers.entry(copy.clone()).or_default();
            if offer.version != version {
                offer.version = version;
                offer.is_withdrawn = is_withdrawn;
                offer.is_confirmed = false;
                offer.retry.stop();
                offer.save(copy, &mut self.room.outbox);
            }
            if !offer.is_confirmed && offer.retry.deadline().is_none() {
                offer.retry.start(self.now.mono);
            }
        }
    }

    fn delete_offer(&mut self, copy: &BareJid) {
        self.room.federation.sharing.offers.remove(copy);
        Offer::delete(copy, &mut self.room.outbox);
    }

    pub(in crate::federation) fn send_due_offers(&mut self) {
        self.maintain_sharing();
        let now = self.now.mono;
        let offers = self.room.federation.sharing.offers.iter();
        let due = offers.filter(|(_, offer)| offer.retry.deadline().is_some_and(|at| at <= now));
        for copy in due.map(|(copy, _)| copy.clone()).collect::<Vec<_>>() {
            let terms = self.terms_for(&copy, &self.shared_entries());
            let timers = self.policy().peer_timers(&copy);
            let Some(offer) = self.room.federation.sharing.offers.get_mut(&copy) else { continue };
            offer.retry.poll(timers, now);
            let parts = match terms {
                Terms::Offered(items) => {
                    let items = items.into_iter().chain(offer.invitations.iter().map(Invitation::to_element));
                    terms::split(&self.room.info.instance().to_string(), items)
                }
                Terms::Withdrawn(element) => vec![element],
                Terms::Paused => {
                    offer.retry.stop();
                    continue;
                }
            };
            let id = offer.id();
            for part in parts {
                self.send_signal(&copy, Some(&id), part);
            }
        }
        self.send_due_delivery_reports();
    }

    /// Ends the backoff of everything that waits for the site `domain`, which has become reachable.
    pub(in crate::federation) fn hurry_offers(&mut self, domain: &str) {
        let sharing = &mut self.room.federation.sharing;
        let offers = sharing.offers.iter_mut().filter(|(copy, _)| copy.domain().as_str() == domain);
        for retry in offers.map(|(_, offer)| &mut offer.retry).chain([&mut sharing.reports]) {
            if retry.deadline().is_some() {
                retry.start(self.now.mono);
            }
        }
    }

    /// Handles the start of the site `domain`, which may have lost its copy or restored an older one.
    pub(super) fn check_copies_at(&mut self, domain: &str) {
        self.hurry_offers(domain);
        let offers = self.room.federation.sharing.offers.iter();
        let confirmed = offers.filter(|(copy, offer)| offer.is_confirmed && copy.domain().as_str() == domain);
        for copy in confirmed.map(|(copy, _)| copy.clone()).collect::<Vec<_>>() {
            self.send_signal(&copy, None, signal("check"));
        }
    }

    /// Sends a confirmed offer again, because the site no longer has it.
    pub(super) fn repeat_offer(&mut self, copy: &BareJid) {
        if let Some(offer) = self.room.federation.sharing.offers.get_mut(copy).filter(|offer| offer.is_confirmed) {
            offer.is_confirmed = false;
            offer.retry.start(self.now.mono);
            offer.save(copy, &mut self.room.outbox);
        }
    }

    pub(super) fn handle_acceptance(&mut self, copy: &BareJid, id: Option<&str>) {
        let Some(offer) = self.room.federation.sharing.offers.get_mut(copy) else {
            // A delayed offer or a restored backup has revived the copy. The response to this withdrawal has no id,
            // which ends the exchange.
            if id.is_some()
                && let Terms::Withdrawn(withdrawal) = self.terms_for(copy, &self.shared_entries())
            {
                self.send_signal(copy, None, withdrawal);
            }
            return;
        };
        if id != Some(&offer.id()) {
            self.repeat_offer(copy);
        } else if offer.is_withdrawn {
            self.delete_offer(copy);
        } else if !offer.is_confirmed {
            offer.is_confirmed = true;
            offer.invitations.clear();
            offer.retry.stop();
            offer.save(copy, &mut self.room.outbox);
        }
    }

    /// Returns true if the error responds to an offer.
    pub(super) fn handle_error_from_copy(&mut self, copy: &BareJid, stanza: &Stanza) -> bool {
        let Some(offer) = self.room.federation.sharing.offers.get_mut(copy) else { return false };
        let Some(error) = StanzaError::read(&stanza.content).filter(|error| is_final(error, copy)) else {
            return false;
        };
        if stanza.head.id.as_deref() != Some(&offer.id()) {
            if error.condition == Condition::ItemNotFound {
                self.repeat_offer(copy);
            }
            return false;
        }
        if offer.is_withdrawn {
            self.delete_offer(copy);
            return true;
        }
        let invitations = std::mem::take(&mut offer.invitations);
        if !invitations.is_empty() {
            offer.save(copy, &mut self.room.outbox);
        }
        let reason = match error.text {
            Some(text) if error.condition == Condition::NotAcceptable => truncate(&text, MAX_REASON_CHARS),
            _ => "the site needs a newer release of Warren".to_owned(),
        };
        for invitation in invitations {
            self.fail_invitation(&invitation.to, format!("{} refused the room: {reason}", copy.domain()));
        }
        if copy::kind_at(copy, self.room.info.site()) == CopyKind::Followed {
            let refusal = JoinRefusal::OfferRefusedByPeer(reason.into());
            self.room.outbox.push(Effect::Peering(copy.clone(), PeeringEvent::JoinRefused(refusal)));
        }
        true
    }

    /// Tells the copies that this room ends. One that misses this learns it from the response to its next join.
    pub(in crate::federation) fn withdraw_all_offers(&mut self) {
        for copy in std::mem::take(&mut self.room.federation.sharing.offers).into_keys() {
            if self.policy().is_allowed_peer(&copy) {
                self.send_signal(&copy, None, signal("withdraw"));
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

fn digest(items: &[El]) -> Box<str> {
    let hash = items.iter().fold(Sha256::new(), |hash, item| hash.chain_update(item.to_bytes()));
    HEXLOWER.encode(&hash.finalize()[..8]).into()
}
