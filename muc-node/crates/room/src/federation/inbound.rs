//! Appends a peer's messages to the room log. Messages are accepted in order, once each, and only from users that the
//! peer is allowed to speak for.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use serde_bytes::ByteBuf;
use warren_model::fault::injected;
use warren_model::{FmucKeyRow, LogKind, Now, PeeringState, Role, Row, Seq, UnixMs};
use warren_xmpp::{ChildRef, Content, El, MessageType, Stanza, ns};

use super::early::EarlySignal;
use super::peering::{Event, Peering, SequenceCheck};
use super::replica::reflection;
use super::wire::{self, Fmuc, Privileges};
use super::{Federation, Loss, admission, nicks};
use crate::attachment;
use crate::feature::{
    Moderation, is_reserved_element, is_transient_message, message, retract, sanitize_message, subject_only, transient,
    webhook,
};
use crate::ids::may_be_issued_by;
use crate::io::Effect;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, Entry, Nick, RoomInfo, RoomLog};

/// How far a peer's clock may be ahead of the local one.
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(2);

impl Federation<'_> {
    /// Checks that a stanza directly follows the last one received from the peer, and records its sequence id. The
    /// stanza names its predecessor in `fmuc.p`. A stanza without a sequence id always passes.
    ///
    /// Returns false for a duplicate. Also returns false if an earlier stanza is missing. The two rooms then reconnect
    /// and exchange the log entries that they missed.
    pub(super) fn accept_sequenced(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        let Some(id) = &fmuc.id else { return true };
        let Some(peering) = self.room.federation.peering_mut(peer) else { return false };
        match peering.accept(id, fmuc.p.as_deref()) {
            SequenceCheck::Next => {
                self.room.federation.save(peer, &mut self.room.outbox);
                self.schedule_ack(peer);
                true
            }
            SequenceCheck::Duplicate => false,
            SequenceCheck::Gap => {
                self.drive_peering(peer, Event::Lost(Loss::Gap));
                false
            }
        }
    }

    /// Schedules the acknowledgement of a stanza from the peer.
    pub(super) fn schedule_ack(&mut self, peer: &BareJid) {
        let (timers, now) = (self.policy().peer_timers(peer), self.now.mono);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.schedule_ack(timers, now);
        }
    }

    /// Records that the peer has acknowledged this room's log entries up to `fmuc.h`. If this room was resending
    /// missed entries and had paused to wait for acknowledgements, it now continues.
    pub(super) fn handle_peer_ack(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        let Some(h) = &fmuc.h else { return };
        let Some(seq) = acked_position(&self.room.info, &self.room.log, h) else { return };
        let now = self.now.mono;
        let has_advanced = self.room.federation.peering_mut(peer).is_some_and(|peering| peering.record_ack(seq, now));
        // Retention keeps the messages after the stored position. A sequenced stanza saves the peering in any case.
        if has_advanced && fmuc.id.is_none() {
            self.room.federation.save(peer, &mut self.room.outbox);
        }
        self.record_status_ack(peer, seq, fmuc);
        self.resume_peer_catchup(peer);
    }

    /// Handles a message stanza from a peer.
    pub(super) fn handle_peer_message(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc) {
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
            self.begin_plain_sync(peer);
        }
        let kind = if subject_only(&stanza.content) { LogKind::Subject } else { LogKind::Message };
        if kind == LogKind::Subject
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.set_in_surplus_response(false);
        }
        let state = self.room.federation.peering_state(peer);
        if !matches!(state, Some(PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving))
            || !self.accept_sequenced(peer, fmuc)
            || is_sequenced_copy && !(self.room.info.is_replica() && self.admits_early_copy(peer, stanza))
        {
            return;
        }
        if fmuc.id.is_some()
            && stanza.content.has("delay", ns::DELAY)
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.record_catch_up(self.now.mono);
        }
        if !stanza.content.has("delay", ns::DELAY) {
            self.check_clock(peer, fmuc);
        }
        let syncing = self.room.federation.peering(peer).is_some_and(Peering::is_receiving_response);
        if self.room.federation.is_forwarded_by_replica(peer, fmuc)
            && !is_transient_message(&sanitize_message(&stanza.content))
        {
            let id = wire::stanza_id(&stanza.content, peer).map(|(_, id)| id);
            if !self
                .room
                .federation
                .peering_mut(peer)
                .is_some_and(|peering| peering.accept_forwarded(id, fmuc.p.as_deref()))
            {
                return self.drive_peering(peer, Event::Lost(Loss::Gap));
            }
            if self.room.info.is_replica() {
                return self.forward_from_downstream_replica(peer, from, stanza, fmuc, kind);
            }
        }
        if kind == LogKind::Subject {
            let rejoined = syncing && self.room.federation.peering(peer).is_some_and(Peering::has_synced_as_plain);
            let local_subject = self.room.log.subject().cloned().filter(|_| rejoined);
            self.handle_peer_subject(peer, from, stanza, fmuc, syncing);
            if state == Some(PeeringState::Syncing) {
                self.with_bulk_transfer(peer, |this| this.end_upstream_sync(peer, fmuc));
            } else if syncing && let Some(peering) = self.room.federation.peering_mut(peer) {
                peering.end_backlog();
            } else {
                self.reannounce_to_openfire(peer);
            }
            if let Some(local_subject) = local_subject {
                self.resend_subject(peer, &local_subject, &stanza.content);
            }
            return;
        }
        if from.is_bare()
            && let Some(moderation) = Moderation::parse(&stanza.content)
        {
            if let Some(stanza) = self.handle_peer_moderation(peer, stanza, &moderation) {
                self.ingest_peer_message(peer, from, &stanza, fmuc, LogKind::Message, syncing);
            }
            return;
        }
        let content = sanitize_message(&stanza.content);
        if is_transient_message(&content) {
            let vouched = fmuc.from.as_ref().and_then(|user| self.room.occupants.by_peer_jid(peer, user));
            if let Some(nick) = vouched.filter(|o| !syncing && o.role >= Role::Participant).map(|o| o.nick.clone()) {
                transient::broadcast(self.room, &nick, &stanza.head, &content, Some(peer));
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
            self.send_message_to_peer(peer, local, message, false);
        }
    }

    /// Applies a subject from a peer. The newest subject wins, ordered by the time at which it was set and then by the
    /// address of its room. When this room first joins an upstream room, the upstream subject wins (XEP-0289 5.1).
    fn handle_peer_subject(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc, syncing: bool) {
        let text = stanza.content.find("subject", ns::CLIENT).map(|child| child.text()).unwrap_or_default();
        // A peer that has no subject ends its response to a join with an empty `<subject/>`. That must not replace this
        // room's subject. Ignore it even if this room is not waiting for a response, because one join can get two
        // responses.
        let never_set = text.is_empty() && from.is_bare() && wire::stanza_id(&stanza.content, peer).is_none();
        if never_set {
            return;
        }
        if let Some(local) = self.room.log.subject() {
            let is_first_join = self
                .room
                .federation
                .peering(peer)
                .is_some_and(|peering| peering.overrides_local_subject(local.row.seq));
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
                && !reflection::is_reordered_subject(self.topology(), self.room.view(), peer, stanza, fmuc)
            {
                return;
            }
        }
        self.ingest_peer_message(peer, from, stanza, fmuc, LogKind::Subject, syncing);
    }

    /// Returns the local nickname of a remote message's author, or `None` if the author may not send to this room.
    pub(super) fn resolve_remote_author(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
        kind: LogKind,
        syncing: bool,
    ) -> Option<Nick> {
        let author = fmuc.from.as_ref()?;
        let user = Some(author).filter(|user| user.to_bare() != *peer);
        if user.is_some_and(|user| !self.policy().may_vouch(peer, user)) {
            return None;
        }
        // This room may know the author as an occupant who joined through a different peer. In that case, accept the
        // message only if `peer` runs Warren. The author's site may just have switched to another upstream room, so
        // that its messages take a new route. If a message arrives by both routes, this room recognises the id and
        // drops the second copy.
        let other = user
            .and_then(|user| self.topology().occupant_via_other_peer(peer, user))
            .map(|occupant| occupant.nick.clone());
        if other.is_some() && !self.room.federation.is_warren(peer) {
            return None;
        }
        // Check that the author has voice. This also applies if the author is the peer room itself (`user` is `None`),
        // because a room's address can have an affiliation here.
        let privileges = admission::remote_privileges(self.room.view(), peer, author, Privileges::default());
        let privileges = privileges.ok().filter(|privileges| privileges.role >= Role::Participant)?;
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
                {
                    self.add_remote_occupant(peer, user, remote_nick, &Content::empty(), privileges);
                }
                Some(nicks::local_nick_for(self.room.view(), peer, user, remote_nick))
            }
            // Only a subject may lack an author. Any other such message would appear to come from this room.
            (None, None) => (kind == LogKind::Subject).then(Nick::default),
        }
    }

    /// Appends a peer's message or subject to the room log and publishes it, unless it is a duplicate.
    pub(super) fn ingest_peer_message(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
        kind: LogKind,
        syncing: bool,
    ) {
        let stanza_id = reflection::reflected_stanza_id(self.topology(), peer, stanza, fmuc)
            .or_else(|| wire::stanza_id(&stanza.content, peer));
        let is_reordered = kind == LogKind::Subject
            && reflection::is_reordered_subject(self.topology(), self.room.view(), peer, stanza, fmuc);
        if let Some((by, id)) = &stanza_id
            && *by == *self.room.info.jid()
            && !is_reordered
            && !reflection::is_reflected_or_restored(self.topology(), peer, id)
        {
            // One of this room's own messages has come back.
            if self.publish_if_accepted_elsewhere(id, fmuc) {
                return;
            }
            if !syncing && wire::delay_stamp(&stanza.content).is_none() && !self.topology().is_primary(peer) {
                self.handle_echo(peer);
            }
            return;
        }
        let is_plausible = |delay: &ChildRef<'_>| {
            delay.attr("stamp").and_then(|s| s.parse().ok()).is_some_and(|s| is_plausible_timestamp(self.now, s))
        };
        // Only a room can moderate a message, not an occupant.
        let moderation = Moderation::parse(&stanza.content).filter(|_| from.is_bare() && kind == LogKind::Message);
        // A webhook's message has a delay element even if it is new, and clients do not notify of delayed messages.
        // The entry's time still marks the message as delayed if it is late.
        let is_from_webhook = fmuc.from.as_ref().is_some_and(|user| webhook::is_webhook(&self.room.occupants, user));
        let content = normalize_delay(&stanza.content).filter(|child| {
            (moderation.is_some() || !is_reserved_element(child))
                && !matches!(child.ns, ns::FMUC | ns::OCCUPANT_ID | ns::MUC | ns::MUC_USER | ns::ADDRESSES)
                && !child.is("stanza-id", ns::SID)
                && (child.ns != ns::DELAY || !is_from_webhook && is_plausible(child))
        });
        let head_id = stanza.head.id.as_deref();
        // The digest identifies duplicates, so it must be equal on all sites. Each site rewrites the moderator's
        // nickname in a moderation notice. The digest of a notice therefore covers only the id of the moderated
        // message, not the whole content.
        let digest = match &moderation {
            Some(moderation) => {
                digest(head_id, &Content::from_iter([El::ns("retract", ns::RETRACT).attr("id", &moderation.id)]))
            }
            None => digest(head_id, &content),
        };
        if let Some((by, id)) = &stanza_id
            && (self.room.federation.seen.contains_message(id, by, digest) || self.take_turn(peer, by, id, digest))
            && !is_reordered
            && !injected(self.room.hooks.faults().dedup_off)
        {
            return;
        }
        if !self.admits_conversation_entry(kind) {
            return self.record_refusal(peer, stanza);
        }
        let file_source = reflection::file_source(self.topology(), peer, fmuc, stanza_id.as_ref());
        let reflected_author = stanza_id
            .as_ref()
            .filter(|_| moderation.is_none())
            .and_then(|(by, id)| self.resolve_reflection(peer, from.resource(), fmuc, (by, id)));
        let is_reflection = reflected_author.is_some();
        let (author, nick) = if moderation.is_some() {
            // `handle_peer_moderation` has already rewritten the stanza as coming from this room.
            (None, Nick::default())
        } else if let Some((user, nick)) = reflected_author {
            (Some(Cow::Owned(user)), nick)
        } else {
            let Some(nick) = self.resolve_remote_author(peer, from, stanza, fmuc, kind, syncing) else {
                if fmuc.early.is_some() {
                    // The message is held or dropped at its turn.
                    return;
                }
                return self.hold_or_drop(peer, from, stanza, fmuc, kind);
            };
            (fmuc.from.as_ref().filter(|user| user.to_bare() != *peer).map(Cow::Borrowed), nick)
        };
        let sent_at = origin_time(self.now, fmuc.t, wire::delay_stamp(&stanza.content));
        let full_archive = syncing && self.topology().requests_full_archive(peer);
        // Keep the message's original stanza-id only if the id is unused in this room and its claimed issuer (the `by`
        // attribute) is plausible. Otherwise this room assigns a new id.
        let is_valid_id = |by: &BareJid, id: &str| self.policy().may_relay_ids_of(peer, by) && may_be_issued_by(id, by);
        let is_in_use = |id: &str| {
            self.room.info.keys().decode(id).is_some()
                || self.room.federation.seen.contains_id(id)
                || self.room.federation.early.awaits_turn(id)
        };
        // A local user's subject that is logged again gets a new id, but keeps this room as its origin.
        let local_origin =
            stanza_id.as_ref().map(|(by, _)| by).filter(|by| is_reordered && *by == self.room.info.jid()).cloned();
        let stanza_id = stanza_id.filter(|(by, id)| {
            (is_reflection || is_valid_id(by, id)) && !is_in_use(id) || injected(self.room.hooks.faults().dedup_off)
        });
        let (origin, id) = stanza_id.map_or((local_origin, None), |(by, id)| (Some(by), Some(id)));
        let entry = Entry {
            kind,
            jid: author.as_deref(),
            nick: &nick,
            ingress: Some(peer),
            id: id.clone(),
            sent_at: Some(sent_at),
            payload: Payload::Message(Message {
                id: stanza.head.id.clone(),
                lang: stanza.head.lang.clone(),
                origin: origin.clone(),
                content: ByteBuf::from(content.bytes().to_vec()),
                retracted: None,
                early: fmuc.early.is_some(),
                // All sites must compare subjects by the same time.
                written_at: if kind == LogKind::Message { self.local_written_at(peer, fmuc) } else { None },
                files: file_source.files(self.room.info.site(), author.as_deref(), &content, kind),
            }),
        };
        let logged = self.room.append_as_of(entry, full_archive.then_some(sent_at));
        self.attach_files(&logged, &content, &file_source);
        self.record_arrival(&logged);
        if let (Some(origin), Some(id)) = (origin, id) {
            let row = FmucKeyRow { origin, id, digest, seq: logged.row.seq, at: logged.row.at };
            if fmuc.early.is_some() {
                self.record_early_arrival(peer, row);
            } else {
                self.room.federation.seen.insert(&row);
                self.room.outbox.persist(Row::FmucKey(row));
            }
        }
        self.withdraw_retracted(&content);
        if full_archive && fmuc.archive_only {
            // The peer is transferring its whole archive and has marked this message as old. Relay it to other peers,
            // but do not show it to occupants.
            self.federate_row(&logged);
            return retract::apply_retraction(self.room, &logged, &content);
        }
        // The history that a room receives when it joins is old by design, and says nothing about the peering's lag.
        let is_history = syncing && !self.room.federation.peering(peer).is_some_and(Peering::is_recovering);
        if kind == LogKind::Message && fmuc.t.is_some() && !is_history {
            self.room.outbox.push(Effect::PeerMessageLogged { sent_at: logged.written_at() });
        }
        if !is_reflection && moderation.is_none() {
            let is_resent = !is_from_webhook && wire::delay_stamp(&stanza.content).is_some();
            self.count_if_late(peer, &logged, &content, is_resent);
        }
        message::publish(self.room, &logged, &content);
    }
}

/// Decodes `h`, the id with which a peer acknowledges this room's log entries. Returns the log position up to which the
/// peer has processed all entries. Returns `None` if the id belongs to another room, to a destroyed room of the same
/// address, or to an entry that the store has lost.
pub(super) fn acked_position(info: &RoomInfo, log: &RoomLog, h: &str) -> Option<Seq> {
    // Some log entries, such as a nickname change, are sent as two stanzas. The id of the first stanza ends in a dash.
    // If `h` is such an id, the peer has only half of that entry, so it acknowledges only the earlier entries.
    let (epoch, seq) = info.keys().decode(h.trim_end_matches('-'))?;
    // A database failover can lose the newest log entries, and new entries then reuse their positions. This node wrote
    // every entry after `loaded_head` itself, in its current ownership epoch. So if an id names such a position with a
    // different epoch, it refers to a lost entry.
    if seq > log.head() || (seq > log.loaded_head() && epoch != info.epoch()) {
        return None;
    }
    Some(if h.ends_with('-') { Seq(seq.0.saturating_sub(1)) } else { seq })
}

/// The time at which a peer's message was first sent. `t` is the time that a Warren peer reports, and takes precedence
/// over `delayed`, the stamp of the `<delay/>` element. A missing or future timestamp is replaced by the current time.
pub(super) fn origin_time(now: Now, t: Option<UnixMs>, delayed: Option<UnixMs>) -> UnixMs {
    t.or(delayed).filter(|stamp| is_plausible_timestamp(now, *stamp)).unwrap_or(now.wall)
}

/// Whether a peer's timestamp is not in the future, allowing for clock skew.
pub(super) fn is_plausible_timestamp(now: Now, stamp: UnixMs) -> bool {
    stamp <= now.wall.plus(MAX_CLOCK_SKEW)
}

/// Converts a legacy delay element into the XEP-0203 form that clients expect. The listings in XEP-0289 combine the
/// namespace of XEP-0203 with the element name and stamp format of XEP-0091.
fn normalize_delay(content: &Content) -> Content {
    let is_legacy = |child: &ChildRef<'_>| child.is("x", ns::DELAY) || child.is("x", ns::LEGACY_DELAY);
    let Some(stamp) = content.iter().find(is_legacy).and_then(|x| x.attr("stamp")?.parse::<UnixMs>().ok()) else {
        return content.clone();
    };
    let from = content.iter().find(is_legacy).and_then(|x| x.attr("from").map(String::from));
    let rest = content.filter(|child| !is_legacy(child));
    rest.with(El::ns("delay", ns::DELAY).attr_opt("from", from).attr("stamp", stamp.to_string()))
}

/// Computes a digest that is equal for all copies of a message, whichever route they took. It is FNV-1a over the
/// stanza's `id` attribute and its child elements, except the delay elements that relaying rooms add and the base
/// URLs of files, which they replace for some peers.
pub fn digest(id: Option<&str>, content: &Content) -> u64 {
    let neutral = attachment::without_bases(content);
    let parts = neutral
        .as_ref()
        .unwrap_or(content)
        .iter()
        .filter(|child| !matches!(child.ns, ns::DELAY | ns::LEGACY_DELAY))
        .flat_map(|child| child.bytes.iter().copied());
    id.unwrap_or_default()
        .bytes()
        .chain([0])
        .chain(parts)
        .fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}
