//! Passes each input to the parts that it concerns. This file recognises and routes the stanzas of peer rooms, and
//! `events` handles all other inputs.

mod events;

use jid::{BareJid, Jid};
use warren_federation::wire::{is_ack_only, is_join};
use warren_federation::{Announcement, BanSignal, Control, Event, Fmuc, JoinRefusal, Version, received_bytes};
use warren_model::PeeringState;
use warren_xmpp::{Kind, PresenceType, Stanza};

use super::conversation::Conversation;
use super::files::Transfers;
use super::join::{self, Joins};
use super::presence::Presence;
use super::removal::{Erasures, Removal};
use super::repair::Repair;
use super::sequence::Sequence;
use super::sharing::Sharing;
use super::status::{DeliveryStatus, Health};
use super::{PeerFeature, Sender};
use crate::room::Room;

pub(super) use events::awake_row;

/// Passes a room's inputs to the parts of federation, and decides nothing itself. It is returned by
/// [`Room::federation`], through which the room's features also reach the parts.
pub(crate) struct Federation<'a> {
    room: &'a mut Room,
}

impl<'a> Federation<'a> {
    pub(crate) fn new(room: &'a mut Room) -> Self {
        Self { room }
    }

    pub(crate) fn joins(self) -> Joins<'a> {
        self.room.joins()
    }

    pub(crate) fn sequence(self) -> Sequence<'a> {
        self.room.sequence()
    }

    pub(crate) fn repair(self) -> Repair<'a> {
        self.room.repair()
    }

    pub(crate) fn sharing(self) -> Sharing<'a> {
        self.room.sharing()
    }

    pub(crate) fn conversation(self) -> Conversation<'a> {
        self.room.conversation()
    }

    pub(crate) fn presence(self) -> Presence<'a> {
        self.room.presence()
    }

    pub(crate) fn removal(self) -> Removal<'a> {
        self.room.removal()
    }

    pub(crate) fn health(self) -> Health<'a> {
        self.room.health()
    }

    pub(crate) fn status(self) -> PeerFeature<'a, DeliveryStatus> {
        self.room.status()
    }

    pub(crate) fn files(self) -> PeerFeature<'a, Transfers> {
        self.room.files()
    }

    pub(crate) fn erasures(self) -> PeerFeature<'a, Erasures> {
        self.room.erasures()
    }

    pub(crate) fn sender(self) -> Sender<'a> {
        self.room.sender()
    }

    /// Offers a stanza to the parts that handle it even without a peering, and then handles it if it is from a peer.
    /// Returns false if it is a user's stanza.
    pub(crate) fn intercept(&mut self, stanza: &Stanza, from: &Jid) -> bool {
        self.room.removal().note_missing_room(stanza, from);
        if self.room.repair().intercept_for_repair(stanza, from)
            || self.room.conversation().intercept_for_conversation(stanza, from)
            || self.room.sharing().handle_sharing_error(stanza, from)
        {
            return true;
        }
        let is_from_peer = self.room.topology().is_federation_stanza(stanza, from);
        if is_from_peer {
            self.handle_stanza(stanza, from);
        }
        is_from_peer
    }

    /// Handles a stanza from a room on another site.
    fn handle_stanza(&mut self, stanza: &Stanza, from: &Jid) {
        let peer = from.to_bare();
        self.dispatch(&peer, stanza, from);
        self.room.joins().sync_if_paused(&peer);
        // An acknowledgement states whether messages were refused, so it must follow that decision.
        if self.room.federation.peering(&peer).is_some_and(|peering| peering.receive.owes_ack_now()) {
            self.room.sender().sequence().send_ack_to_peer(&peer);
        }
        // Count the stanza afterwards, because a join creates the peering.
        if let Some(peering) = self.room.federation.peering_mut(&peer) {
            peering.health.count_received(received_bytes(stanza));
        }
    }

    /// Handles a stanza that only acknowledges live traffic, and returns false for any other. Every peer acknowledges
    /// every message, so a review of all peerings after each of these would make a message's cost quadratic.
    pub(crate) fn handle_routine_ack(&mut self, stanza: &Stanza) -> bool {
        let Some(from) = &stanza.head.from else { return false };
        let Err(peer) = from.try_as_full() else { return false };
        let state = &self.room.federation;
        let is_routine = stanza.head.type_ == PresenceType::Available
            && state.is_up(peer)
            && state.is_warren(peer)
            && !state.outages.awaits_synced(peer)
            && !self.room.delivery.is_syncing(peer)
            // A conversation stays awake until its last acknowledgement.
            && state.conversation.is_none()
            && is_ack_only(&stanza.content);
        if is_routine {
            self.handle_stanza(stanza, from);
            self.room.sender().health().update_health_of(peer);
        }
        is_routine
    }

    fn dispatch(&mut self, peer: &BareJid, stanza: &Stanza, from: &Jid) {
        if stanza.head.type_.is_error() {
            return self.room.joins().handle_peer_error(peer, stanza);
        }
        if stanza.head.kind() == Kind::Iq {
            return self.room.joins().handle_openfire_occupants(peer, stanza);
        }
        let Some(mut fmuc) = Fmuc::read(&stanza.content) else {
            return self.room.joins().handle_non_fmuc_stanza(peer, stanza);
        };
        if !self.room.info.policy().may_be_warren(peer) {
            fmuc = fmuc.without_extensions();
        }
        if self.room.sharing().intercept_for_sharing(peer, stanza, &fmuc) {
            return;
        }
        if !self.room.info.policy().is_allowed_peer(peer) {
            if is_join(stanza) {
                self.room.sender().presence().reject_peer(peer, JoinRefusal::SiteNotAllowed);
            }
            return;
        }
        // File data is no sign of progress for the peering's own timeouts.
        if let Some(Control::File(signal)) = fmuc.control {
            return self.room.files().handle_file_signal(peer, signal);
        }

        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.record_received(self.room.outbox.now().mono);
        }
        self.room.sender().joins().detect_openfire(peer, stanza, &fmuc);
        let peering = self.room.federation.peering(peer);
        if peering.is_some_and(|peering| peering.is_plain_downlink() && peering.state() == PeeringState::Down) {
            self.room.joins().drive_peering(peer, Event::Reachable);
        }
        match stanza.head.kind() {
            Kind::Presence => self.handle_peer_presence(peer, from, stanza, &fmuc),
            Kind::Message => self.room.sequence().handle_peer_message(peer, from, stanza, &fmuc),
            Kind::Iq => {}
        }
    }

    fn handle_peer_presence(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc) {
        if self.handle_peer_control(peer, fmuc) {
            return;
        }
        let occupant = if self.room.topology().is_openfire(peer) {
            join::openfire_presence_target(self.room.topology(), peer, from, stanza, fmuc)
        } else {
            fmuc.from.clone().zip(from.resource().map(ToOwned::to_owned))
        };
        if is_join(stanza) && fmuc.peering && fmuc.from.is_none() {
            return self.room.joins().handle_peer_join(peer, None, stanza, fmuc);
        }
        let Some((user, nick)) = occupant else { return };
        if self.room.removal().handle_remote_kick(peer, &user, stanza, fmuc) {
            return;
        }
        if is_join(stanza) && (fmuc.peering || self.room.topology().is_plain_join(peer, stanza, fmuc)) {
            return self.room.joins().handle_peer_join(peer, Some((&user, &nick)), stanza, fmuc);
        }
        if let (Some(people), Some(peering)) = (&fmuc.sketch, self.room.federation.peering_mut(peer)) {
            peering.store_sketch(people.clone());
        }
        self.room.presence().handle_remote_presence(peer, &user, &nick, stanza, fmuc);
        if is_join(stanza) {
            self.room.sender().joins().repeat_openfire_join_response(peer);
        }
    }

    /// Handles the children of `<fmuc/>` that control the peering itself: `<reject/>`, `<left/>` and Warren's
    /// extensions such as `<resync/>`. Returns true if the stanza needs no further handling.
    fn handle_peer_control(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        if let (Some(_), Some(path)) = (fmuc.resumed(), &fmuc.path)
            && !self.room.federation.is_other_sync(peer, fmuc)
        {
            self.room.joins().handle_upstream_path(peer, path);
        }
        self.room.sequence().handle_peer_ack(peer, fmuc);
        let Some(control) = &fmuc.control else {
            let Some(signal) = fmuc.ban.as_ref().filter(|_| fmuc.from.is_none()) else {
                return fmuc.from.is_none() && !fmuc.peering;
            };
            if let BanSignal::Imposed(user, reason) = signal {
                self.room.removal().handle_imposed_ban(peer, user, reason.as_deref());
            } else {
                self.room.sender().removal().handle_ban_signal(peer, signal);
            }
            return true;
        };
        match control {
            Control::Reject(_) if let Some(stated) = fmuc.restriction => {
                self.room.joins().handle_mismatch(peer, stated);
            }
            Control::Reject(explanation) => self.room.joins().handle_rejection(peer, explanation),
            Control::Left => self.room.joins().drive_peering(peer, Event::Left),
            Control::Resync => self.room.joins().handle_resync_request(peer, fmuc.sync),
            Control::Resumed(resumed) => self.room.joins().handle_resumed(peer, resumed, fmuc),
            Control::Backlog => self.room.joins().handle_backlog(peer, fmuc),
            Control::Synced { confirmed_user } => self.room.joins().handle_synced(peer, confirmed_user.as_ref(), fmuc),
            Control::Gone
                if self.room.federation.peering(peer).is_some_and(|it| it.numbering.is_other_sync(fmuc.sync)) => {}
            Control::Gone => self.room.joins().drive_peering(peer, Event::DownstreamEmpty),
            Control::Truncated => self.room.resumption().handle_truncated(peer, fmuc),
            Control::Missed(missed) => self.room.resumption().handle_missed(peer, missed, fmuc),
            Control::Waiting(precedence) => self.room.sender().joins().handle_waiting(peer, *precedence),
            Control::Clock(signal) => self.room.sender().joins().handle_clock(peer, *signal),
            Control::Receipt(number) => self.room.federation.receipts.confirm(peer, *number),
            Control::Announcement(announcement, version) => self.handle_announcement(peer, announcement, *version),
            Control::Standby(signal) => self.room.joins().handle_standby_signal(peer, signal),
            Control::Known(known) => self.room.announcements().handle_known(peer, *known),
            Control::Erase(signal) => self.room.erasures().handle_erase_signal(peer, signal, fmuc.p.as_deref()),
            Control::Departure(signal) => self.room.removal().handle_departure_signal(peer, signal),
            Control::EarlyReceipt(receipt) => {
                self.room.sender().sequence().handle_early_receipt(peer, &receipt.id, receipt.is_stored);
            }
            Control::Status(signal) => self.room.status().handle_status_signal(peer, signal),
            Control::Unheard(report) => self.room.sender().sequence().handle_unheard(peer, report),
            // `dispatch` has already handled these.
            Control::File(_) | Control::Sharing(_) => {}
        }
        true
    }

    fn handle_announcement(&mut self, peer: &BareJid, announcement: &Announcement, version: Version) {
        if !self.room.federation.is_peer(peer) && self.room.info.policy().is_uplink_candidate(peer) {
            // A restore has erased the join, and the peer would repeat its announcement without end.
            return self.room.sender().joins().send_gone_from(peer, None);
        }
        if !self.room.announcements().accept(peer, announcement, version) {
            return;
        }
        match announcement {
            Announcement::Path(path) => self.room.joins().handle_upstream_path(peer, path),
            Announcement::Total(total) => self.room.sender().presence().handle_total(peer, Some(*total)),
            Announcement::Serving(ships) => self.room.joins().handle_serving(peer, ships),
            Announcement::Pageable(keys) => self.room.joins().handle_pageable(peer, keys),
            Announcement::Relayed(rooms) => self.room.joins().handle_relayed_sites(peer, rooms),
            Announcement::OnCall(hand_over) => crate::feature::on_call::merge(self.room, hand_over),
            Announcement::Sites => self.room.status().handle_outdated_sites(peer),
            Announcement::Away(until) => self.room.sender().joins().handle_peer_maintenance(peer, *until),
            Announcement::Unreachable(rooms) => self.room.health().handle_outage_report(peer, rooms),
        }
    }
}
