//! Which sites have a copy of this room, and on what terms? (docs/internals/protocol-fleets.md)
//!
//! A room *offers* itself to another site, which then keeps a *copy* that stays joined. [`Sharing`] applies offers to
//! the configuration and the affiliations, so it may change the whole room. The offering side is a [`PeerFeature`] that
//! changes only the [`Offers`], and [`SharingSender`] updates the [`Disclosure`]. The part also owns the
//! [`SharingState`], and is the only one that changes the room's [`Shares`].
//!
//! - `derivation`: what each site should have
//! - `offers`: repeats each offer until its site has stored it
//! - `follow`: the creation of a copy, and how it follows its *source*
//! - `access`: the order of a loss of access and the later messages
//! - `ending`: withdrawn and detached copies
//! - `destruction`: what a tombstone, or the next room at its address, tells a copy or a source
//! - `restore`: what a restored source adopts from its copies
//! - `delegation`: the offer to a standby hub, and what that passes on to the ships
//! - `snapshot`, `state_recovery`, `adoption`: how a recovering source gets its identity, members and settings back
//! - `hub_change`: copies that move to another hub, or become the original room
//! - `invitations`: invitations for users of other sites, and the routes to them
//! - `all_sites`, `move_to_hub`: users' rooms for all sites
//! - `remote_owners`: owners who use a copy
//! - `on_demand`: local rooms that are created to join a peer's room
//! - `disclosure`, `form_fields`: show users with which sites the room is shared

mod access;
mod adoption;
mod all_sites;
mod delegation;
mod derivation;
mod destruction;
mod disclosure;
mod ending;
mod follow;
mod form_fields;
mod hub_change;
mod invitations;
mod lost_relay;
mod move_to_hub;
mod offers;
mod on_demand;
mod remote_owners;
mod restore;
mod snapshot;
mod state_recovery;

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::sharing::terms::Assembly;
use warren_federation::sharing::{MAX_ID_CHARS, Signal, Source, presence, truncate, version_of};
use warren_federation::{Control, Fmuc, Record, Retry, Shares, Version, wire};
use warren_model::RecordRow;
use warren_model::conversation::is_conversation;
use warren_xmpp::{El, Kind, Stanza};

use access::{Access, Key};
use offers::Offer;
use snapshot::SavedSnapshot;

use super::{PeerFeature, Topology};

pub(crate) use all_sites::{ALL_SITES_SETTINGS, IS_MOVING, omits_setting, review_all_sites_form};
pub use destruction::response_from_tombstone;
pub(super) use disclosure::Disclosure;
pub(crate) use disclosure::{description_with_sites, without_statement};
pub(super) use follow::report_of_absence;
pub(crate) use form_fields::{UPLINK_SETTINGS, check_uplink_change, shared_rooms_field};
pub(crate) use move_to_hub::authorize_move;
pub use move_to_hub::is_move_request;
pub(super) use offers::Offers;
pub use on_demand::{EMPTY_ROOM_TTL, on_demand_address, on_demand_disco_info};
pub(crate) use on_demand::{check_on_demand_access, check_upstream_access, on_demand_config};
pub(crate) use remote_owners::has_site_ban;

part!(sharing: struct Sharing, struct SharingSender);

/// The progress of the offers that a room receives.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct SharingState {
    /// Whether the offers reflect the room's settings, its affiliations and the site's peers.
    is_current: bool,
    /// The parts of the source's offer that have arrived so far.
    incoming: Option<Assembly>,
    incoming_restriction: Option<Assembly>,
    /// Repeats [`Source::undelivered`].
    reports: Retry,
    /// Asks for a new offer while the source is lost.
    probes: Retry,
    /// Repeats [`Source::queued_bans`].
    ban_requests: Retry,
    move_request: Retry,
    /// Whether the source has confirmed this copy's offer since the room was loaded, so that no restore lies between.
    has_heard_source: bool,
    /// The latest offer from the source's address was that of another room.
    has_refused_source: bool,
    has_announced_restore: bool,
    /// A recovering source ignores this copy's joins until its next offer.
    has_sent_state: bool,
    /// Whether the node still lacks service-wide bans that this room has recovered.
    has_unstored_bans: bool,
    saved: Option<Box<SavedSnapshot>>,
}

impl SharingState {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        Self { saved: SavedSnapshot::restore(rows).next().map(|(_, saved)| Box::new(saved)), ..Self::default() }
    }

    /// The source of the saved snapshot. For an original room, that is the hub which this site has replaced.
    pub(super) fn former_source(&self) -> Option<&BareJid> {
        self.saved.as_ref().map(|saved| &saved.source)
    }

    pub(super) fn has_unstored_bans(&self) -> bool {
        self.has_unstored_bans
    }

    /// Makes the room compare its offers with its state after the current input.
    pub(crate) fn invalidate(&mut self) {
        self.is_current = false;
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        [&self.reports, &self.probes, &self.ban_requests, &self.move_request]
            .into_iter()
            .filter_map(Retry::deadline)
            .min()
    }
}

impl Sharing<'_> {
    /// Returns true if the stanza is an error that responds to an offer, or reveals the loss of this copy's source.
    /// Such an error can come from a room with which there is no peering.
    pub(super) fn handle_sharing_error(&mut self, stanza: &Stanza, from: &Jid) -> bool {
        if stanza.head.kind() != Kind::Presence
            || !stanza.head.type_.is_error()
            || !self.topology().may_share_with(from)
        {
            return false;
        }
        let peer = from.to_bare();
        self.handle_move_error(&peer, stanza)
            || self.handle_error_from_copy(&peer, stanza)
            || self.handle_error_from_source(&peer, stanza)
    }

    /// Sees each other stanza of a peer first. Returns true if the stanza needs no further handling.
    pub(super) fn intercept_for_sharing(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) -> bool {
        if stanza.head.kind() == Kind::Message {
            // An early copy needs no sync, and the peer may not know yet that this room has changed.
            return self.room.federation.restrictions.mismatch(self.policy(), peer).is_some()
                || !self.admits_message_of(peer, fmuc.required_offer);
        }
        if !self.topology().may_share_with(peer) {
            return false;
        }
        if let Some(stored) = fmuc.stored_offer {
            if self.room.offers().defers_to_recovery(peer, stored) {
                return true;
            }
            self.room.offers().handle_enforced_version(peer, stored);
            self.room.offers().handle_report(peer, stored);
            if self.room.offers().suspects_destroyed_source(peer, stored, fmuc.h.as_deref()) {
                return true;
            }
        }
        match &fmuc.control {
            Some(Control::Sharing(signal)) => {
                self.handle_signal(peer, stanza, signal);
                return true;
            }
            Some(Control::Resumed(resumed)) => return !self.admits_sync_with(peer, resumed.session),
            // The source may not know that this copy exists.
            Some(Control::Reject(_)) if self.room.info.shares().source() == Some(peer) => {
                self.report_stored_offer(peer);
            }
            // The service may have given up on this copy while the original room's site was offline.
            Some(Control::Synced { .. })
                if self.room.info.shares().is_invited_copy()
                    && self.room.peer_features.repairs.is_recovering_from(self.room.info.site(), peer) =>
            {
                self.room.repair().pull_archive(peer);
            }
            Some(Control::Gone) => self.room.offers().handle_missing_copy(peer),
            None if fmuc.peering => return !self.admits_join_of(peer, fmuc),
            _ => {}
        }
        false
    }

    /// Returns false for the join of a copy that has missed its withdrawal. It gets that instead of a refusal.
    fn admits_join_of(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        if self.room.offers().record_follower(peer, fmuc.stored_offer.is_some()) {
            self.room.sender().update_access();
        }
        if fmuc.h.is_some() || fmuc.stored_offer.is_some() {
            self.room.offers().prepare_sync_with(peer);
        }
        !self.room.peer_features.offers.is_withdrawn_from(peer.domain().as_str())
    }

    fn handle_signal(&mut self, peer: &BareJid, stanza: &Stanza, signal: &Signal) {
        let id = stanza.head.id.as_deref().map(|id| truncate(id, MAX_ID_CHARS));
        let id = id.as_deref();
        let version = id.and_then(version_of).unwrap_or(Version::NONE);
        match signal {
            Signal::Subscribe => self.room.offers().check_copies_at(peer.domain().as_str()),
            Signal::Check => self.report_stored_offer(peer),
            Signal::Offer(part) if self.ends_for_successor(peer, id, &part.header) => {}
            Signal::Withdraw(header, _) | Signal::Describe(header) | Signal::Unknown(header)
                if self.ends_for_successor(peer, id, header) => {}
            Signal::Offer(part) => self.handle_offer(peer, stanza, id.unwrap_or_default(), part),
            Signal::Withdraw(header, kind) => self.handle_withdrawal(peer, id, header, *kind),
            Signal::Describe(header) => self.send_state(peer, id, header),
            Signal::State(part) => self.handle_state(peer, id.unwrap_or_default(), part),
            Signal::Accepted { .. } if id.is_some() && self.room.offers().defers_to_recovery(peer, version) => {}
            Signal::Accepted { .. } if !self.room.peer_features.offers.by_copy.contains_key(peer) => {
                if id.is_some() {
                    self.room.offers().send_unknown(peer, id);
                }
            }
            Signal::Accepted { is_applied } => {
                // A new copy sends its first join before it has stored the offer.
                if *is_applied && self.room.offers().record_follower(peer, true) {
                    self.room.sender().update_access();
                }
                self.room.offers().handle_report(peer, version);
            }
            Signal::Newer(objection) => self.handle_objection(peer, version, objection),
            Signal::Restrict(part) => self.handle_restriction(peer, version, part),
            Signal::Move(part) => self.handle_move_request(peer, stanza, part),
            Signal::Unknown(_) => self.handle_unknown(peer, id),
            Signal::Undelivered { invitee, reason } => self.handle_undelivered(peer, invitee, reason),
            Signal::Forgotten(user, value) => self.handle_forgotten(peer, user, *value),
            Signal::Noted(invitee) => self.handle_noted(peer, invitee),
        }
    }

    /// Brings the offers up to date. Called after each input.
    pub(crate) fn maintain_sharing(&mut self) {
        if self.room.federation.sharing.is_current {
            return;
        }
        if self.room.info.is_declared() {
            // A FederatedRoom has taken over the address, and alone decides with whom the room is shared.
            self.change_shares(|shares| *shares = Shares::default());
        }
        self.store_journal();
        self.expire_snapshot();
        self.maintain_hub_change();
        self.hand_over_service_bans();
        self.maintain_detachment();
        self.maintain_move();
        self.maintain_remote_owners();
        self.update_routes();
        let standbys = self.room.offers().update_offers();
        self.room.sender().update_access();
        self.room.offers().update_offers_to(&standbys);
        if self.room.info.shares().active_source().is_some_and(Source::has_reports) {
            self.room.federation.sharing.reports.start(self.now.mono);
        }
        self.room.federation.sharing.is_current = true;
    }

    pub(super) fn send_due_signals(&mut self) {
        self.maintain_sharing();
        self.room.offers().send_due_offers();
        self.room.offers().send_due_checks();
        self.send_due_delivery_reports();
        self.send_due_probe();
        self.send_due_move_request();
        self.send_due_bans();
    }

    /// Ends the backoff of what a copy sends to its source on the site `domain`, which has become reachable.
    pub(super) fn resume_sharing_with(&mut self, domain: &str) {
        self.check_source_at(domain);
        if self.room.info.shares().source().is_some_and(|source| source.domain().as_str() == domain) {
            self.room.federation.sharing.reports.hurry(self.now.mono);
            self.room.federation.sharing.probes.hurry(self.now.mono);
            self.room.federation.sharing.ban_requests.hurry(self.now.mono);
        }
        if self.room.info.policy().destination() == Some(domain) {
            self.room.federation.sharing.move_request.hurry(self.now.mono);
        }
    }

    /// Returns whether anything has changed.
    fn store_shares(&mut self, change: impl FnOnce(&mut Shares)) -> bool {
        let mut shares = self.room.info.shares().clone();
        change(&mut shares);
        let has_changed = shares != *self.room.info.shares();
        if has_changed {
            shares.save(self.room.info.jid(), &mut self.room.outbox);
            self.room.info.set_shares(shares);
        }
        has_changed
    }

    fn store_source(&mut self, change: impl FnOnce(&mut Source)) -> bool {
        self.store_shares(|shares| {
            if let Some(source) = &mut shares.source {
                change(source);
            }
        })
    }

    /// Like [`Self::store_shares`], and applies the consequences for the peerings.
    fn change_shares(&mut self, change: impl FnOnce(&mut Shares)) {
        if self.store_shares(change) {
            self.room.federation().apply_policy();
        }
    }

    fn change_source(&mut self, change: impl FnOnce(&mut Source)) {
        if self.store_source(change) {
            self.room.federation().apply_policy();
        }
    }
}

impl PeerFeature<'_, Offers> {
    fn send_signal(&mut self, peer: &BareJid, id: Option<&str>, signal: El) {
        let stanza = presence(self.room.info.jid(), peer, id, wire::control_element().child(signal));
        self.outbox.send_to_peer(peer, stanza);
    }
}

impl Topology<'_> {
    fn may_share_with(self, peer: &Jid) -> bool {
        self.info.site().peers.get(peer.domain().as_str()).is_some_and(|peer| !peer.suspended)
            && !is_conversation(self.info.jid())
    }
}
