//! Checks the order of a peer's messages, and passes them to `ingest`.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::peering::SequenceCheck;
use warren_federation::{EarlySignal, Event, Fmuc, Loss, Privileges, is_plausible_timestamp, origin_time, wire};
use warren_model::{LogKind, PeeringState, Role, UnixMs};
use warren_xmpp::{Content, MessageType, Stanza, ns};

use super::{Sequence, replica};
use crate::feature::{Moderation, is_transient_message, message, sanitize_message, subject_only, transient};
use crate::federation::{Peering, presence};
use crate::payload::Payload;
use crate::state::{DecodedRow, Nick, RoomView};

impl Sequence<'_> {
    /// Checks that a stanza directly follows the last one received from the peer, and records its sequence id. The
    /// stanza names its predecessor in `fmuc.p`. A stanza without a sequence id always passes.
    ///
    /// Returns false for a duplicate. Also returns false if an earlier stanza is missing. The two rooms then reconnect
    /// and exchange the log entries that they missed.
    pub(in crate::federation) fn accept_sequenced(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        let Some(id) = &fmuc.id else { return true };
        let Some(peering) = self.room.federation.peering_mut(peer) else { return false };
        match peering.accept(id, fmuc.p.as_deref()) {
            SequenceCheck::Next => {
                let has_refused = peering.receive.record_refusals(fmuc.proof.refused);
                self.room.federation.save(peer, &mut self.room.outbox);
                if has_refused {
                    // A standby does not pass on what it refuses, but the preferred upstream room may.
                    self.room.resumption().handle_missing(peer, None);
                }
                self.schedule_ack(peer);
                true
            }
            SequenceCheck::Duplicate => {
                // The peer waits for an acknowledgement of this stanza too.
                self.schedule_ack(peer);
                false
            }
            SequenceCheck::Gap => {
                self.room.joins().drive_peering(peer, Event::Lost(Loss::Gap));
                false
            }
        }
    }

    /// Schedules the acknowledgement of a stanza from the peer.
    pub(in crate::federation) fn schedule_ack(&mut self, peer: &BareJid) {
        let (timers, now) = (self.policy().peer_timers(peer), self.now.mono);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.receive.schedule_ack(timers, now);
        }
    }

    /// Records that the peer has acknowledged this room's log entries up to `fmuc.h`. If this room was resending
    /// missed entries and had paused to wait for acknowledgements, it now continues.
    pub(in crate::federation) fn handle_peer_ack(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        let Some(h) = &fmuc.h else { return };
        let Some(seq) = self.room.federation.lineage.acked_position(&self.room.info, &self.room.log, h) else { return };
        let now = self.now.mono;
        let has_advanced = self.room.federation.peering_mut(peer).is_some_and(|peering| {
            peering.gap_ledger().prepare_first_ack(seq, &mut self.room.outbox);
            peering.record_ack(seq, now)
        });
        // Retention keeps the messages after the stored position. A sequenced stanza saves the peering in any case.
        if has_advanced && fmuc.id.is_none() {
            self.room.federation.save(peer, &mut self.room.outbox);
        }
        self.room.status().record_status_ack(peer, seq, fmuc);
        self.sender().resume_peer_catchup(peer);
    }

    /// Handles a message stanza from a peer.
    pub(in crate::federation) fn handle_peer_message(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) {
        if stanza.head.type_ != MessageType::Groupchat {
            return self.handle_peer_private_message(peer, stanza, fmuc);
        }
        self.handle_peer_ack(peer, fmuc);
        let is_sequenced_copy = fmuc.early == Some(EarlySignal::Copy) && fmuc.id.is_some();
        if fmuc.early.is_some() && !is_sequenced_copy {
            return self.handle_early_message(peer, from, stanza, fmuc);
        }
        let plain = fmuc.id.is_none() && !self.room.federation.is_warren(peer);
        if self.room.federation.peering_state(peer) == Some(PeeringState::Joining)
            && plain
            && !self.policy().expects_warren(peer)
        {
            // This peer lacks Warren's extensions, so nothing marks the start of its response to this room's join.
            // Treat this message as the start. Presences normally come first, but an empty Openfire room sends none,
            // because Openfire does not echo the joining user's presence.
            self.room.joins().begin_plain_sync(peer);
        }
        let kind = if subject_only(&stanza.content) { LogKind::Subject } else { LogKind::Message };
        let state = self.room.federation.peering_state(peer);
        if !matches!(state, Some(PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving))
            || !self.accept_sequenced(peer, fmuc)
            || is_sequenced_copy && !(self.room.info.is_replica() && self.topology().admits_early_copy(peer, stanza))
        {
            return;
        }
        if fmuc.id.is_some()
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            if stanza.content.has("delay", ns::DELAY) {
                peering.receive.record_catch_up(self.now.mono);
            } else {
                peering.roster.record_live_message(self.now.mono);
            }
        }
        if !stanza.content.has("delay", ns::DELAY) {
            self.room.sender().joins().check_clock(peer, fmuc);
        }
        let syncing = self.room.federation.peering(peer).is_some_and(Peering::is_receiving_response);
        if self.room.federation.is_forwarded_by_replica(peer, fmuc)
            && !is_transient_message(&sanitize_message(&stanza.content))
        {
            if let Some(peering) = self.room.federation.peering_mut(peer) {
                peering.roster.record_live_message(self.now.mono);
            }
            let id = wire::stanza_id(&stanza.content, peer).map(|(_, id)| id);
            let peering = self.room.federation.peering_mut(peer);
            if !peering.is_some_and(|peering| peering.receive.accept_forwarded(id, fmuc.p.as_deref())) {
                return self.room.joins().drive_peering(peer, Event::Lost(Loss::Gap));
            }
            if self.room.info.is_replica() {
                return self.forward_from_downstream_replica(peer, from, stanza, fmuc, kind);
            }
        }
        if kind == LogKind::Subject {
            let rejoined = syncing && self.room.federation.peering(peer).is_some_and(Peering::has_synced_as_plain);
            let local_subject = self.room.log.subject().cloned().filter(|_| rejoined);
            self.handle_peer_subject(peer, from, stanza, fmuc, syncing);
            if syncing {
                self.room.sender().resumption().on_caught_up(peer);
                self.room.joins().finish_upstream_response(peer);
            }
            if state == Some(PeeringState::Syncing) {
                self.room.joins().with_bulk_transfer(peer, |this| this.handle_end_of_sync(peer, fmuc));
            } else if syncing && let Some(peering) = self.room.federation.peering_mut(peer) {
                peering.roster.end_backlog();
            } else {
                self.room.sender().joins().reannounce_to_openfire(peer);
            }
            if let Some(local_subject) = local_subject {
                self.resend_subject(peer, &local_subject, &stanza.content);
            }
            return;
        }
        if from.is_bare()
            && let Some(moderation) = Moderation::parse(&stanza.content)
        {
            let notice = self.room.sender().removal().as_own_moderation(peer, stanza, &moderation);
            return self.ingest_peer_message(peer, from, &notice, fmuc, LogKind::Message, syncing);
        }
        let content = sanitize_message(&stanza.content);
        if is_transient_message(&content) {
            let vouched = fmuc.from.as_ref().and_then(|user| self.room.occupants.by_peer_jid(peer, user));
            if let Some(nick) = vouched.filter(|o| !syncing && o.role >= Role::Participant).map(|o| o.nick.clone()) {
                transient::broadcast(self.room, &nick, &stanza.head, &message::disambiguate(&content), Some(peer));
            }
            return;
        }
        self.ingest_peer_message(peer, from, stanza, fmuc, LogKind::Message, syncing);
    }

    /// Resends this room's subject after rejoining a peer without Warren's extensions, if that peer sent an older
    /// subject or none. The subject's author must still be present, because such a peer accepts messages only from
    /// occupants.
    fn resend_subject(&mut self, peer: &BareJid, local: &Arc<DecodedRow>, remote: &Content) {
        let Payload::Message(message) = &local.payload else { return };
        let text = |content: &Content| content.find("subject", ns::CLIENT).map(|subject| subject.text());
        let is_current = self.room.log.subject().is_some_and(|current| current.row.seq == local.row.seq);
        let differs = Content::parse(&message.content).is_ok_and(|content| text(&content) != text(remote));
        if is_current
            && differs
            && self.room.federation.is_up(peer)
            && self.room.occupants.get(&local.row.nick).is_some()
        {
            self.sender().send_message_to_peer(peer, local, message, false);
        }
    }

    /// Applies a subject from a peer. The newest subject wins, ordered by the time at which it was set and then by the
    /// address of its room. When this room first joins an upstream room, the upstream subject wins (XEP-0289 5.1).
    fn handle_peer_subject(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc, syncing: bool) {
        let text = stanza.content.find("subject", ns::CLIENT).map_or_default(|child| child.text());
        // A peer that has no subject ends its response to a join with an empty `<subject/>`. That must not replace this
        // room's subject. Ignore it even if this room is not waiting for a response, because one join can get two
        // responses.
        let never_set = text.is_empty() && from.is_bare() && wire::stanza_id(&stanza.content, peer).is_none();
        if never_set {
            return;
        }
        if let Some(local) = self.room.log.subject() {
            let peering = self.room.federation.peering(peer);
            let is_first_join = peering.is_some_and(|peering| peering.overrides_local_subject(local.row.seq));
            let sent_at = origin_time(self.now, fmuc.t, wire::delay_stamp(&stanza.content));
            let Payload::Message(message) = &local.payload else { return };
            let by = |origin: Option<&BareJid>| origin.unwrap_or(self.room.info.jid()).to_string();
            let remote_origin = wire::stanza_id(&stanza.content, peer).map(|(origin, _)| origin);
            // If both time and room are equal, the incoming subject is the later one, because peers send in order.
            let newer = (sent_at, by(remote_origin.as_ref().or(Some(peer))))
                >= (local.row.sent_at, by(message.origin.as_ref()));
            // If the peer is a replica, it lets this room decide the order of its messages. A new subject from that
            // peer therefore always wins, whatever its timestamp.
            let is_live_from_replica = self.room.federation.is_forwarded_by_replica(peer, fmuc)
                && wire::delay_stamp(&stanza.content).is_none();
            if !newer
                && !is_first_join
                && !is_live_from_replica
                && !self.topology().primary_overrides_subject(peer, syncing)
                && !replica::is_reordered_subject(self.topology(), self.room.view(), peer, stanza, fmuc)
            {
                return;
            }
        }
        self.ingest_peer_message(peer, from, stanza, fmuc, LogKind::Subject, syncing);
    }

    /// Returns the local nickname of an admitted message's author, or `None` if the stanza names none.
    pub(super) fn resolve_remote_author(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
        kind: LogKind,
        syncing: bool,
    ) -> Option<Nick> {
        let user = Some(fmuc.from.as_ref()?).filter(|user| user.to_bare() != *peer);
        let other = user
            .and_then(|user| self.topology().occupant_via_other_peer(peer, user))
            .map(|occupant| occupant.nick.clone());
        let known =
            user.and_then(|user| self.room.occupants.by_peer_jid(peer, user)).map(|occupant| occupant.nick.clone());
        match (known.or(other), from.resource()) {
            (Some(nick), _) => Some(nick),
            (None, Some(remote_nick)) => {
                // A message that is not delayed implies that its author is present, even if the author's join never
                // arrived. In a conversation, members also write without joining. An early copy may arrive after its
                // author's leave.
                if let Some(user) = user.filter(|_| !syncing && wire::delay_stamp(&stanza.content).is_none())
                    && self.room.federation.conversation.is_none()
                    && fmuc.early.is_none()
                    && let Ok(privileges) =
                        presence::remote_privileges(self.room.view(), peer, user, Privileges::default())
                {
                    self.room.presence().add_remote_occupant(peer, user, remote_nick, &Content::empty(), privileges);
                }
                Some(presence::local_nick_for(self.room.view(), peer, user, remote_nick))
            }
            // Only a subject may lack an author. Any other such message would appear to come from this room.
            (None, None) => (kind == LogKind::Subject).then(Nick::default),
        }
    }
}

/// The time for a subject that a replica logs without its primary, if the current subject is dated after `set_at`
/// (default: now). The primary's clock may be ahead, and the replaced subject would then win after the outage.
pub(crate) fn advanced_subject_time(view: RoomView<'_>, kind: LogKind, set_at: Option<UnixMs>) -> Option<UnixMs> {
    if kind != LogKind::Subject || !view.info.is_replica() {
        return None;
    }
    let current = view.log.subject()?.row.sent_at;
    let next = current.plus(Duration::from_millis(1));
    (set_at.unwrap_or(view.now.wall) < current && is_plausible_timestamp(view.now, next)).then_some(next)
}
