//! Logs and publishes a peer's message once, if the room admits it.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use serde_bytes::ByteBuf;
use warren_federation::archive::key_of;
use warren_federation::ids::may_be_issued_by;
use warren_federation::{Fmuc, Refusal, is_plausible_timestamp, origin_time, wire};
use warren_model::conversation::is_conversation;
use warren_model::fault::injected;
use warren_model::{FmucKeyRow, LogKind, Now, PeeringState, Row, UnixMs};
use warren_xmpp::{ChildRef, Content, El, Stanza, ns};

use super::inbound::advanced_subject_time;
use super::{Sequence, replica};
use crate::attachment;
use crate::feature::{Moderation, alert, is_reserved_element, message, retract, webhook};
use crate::federation::Peering;
use crate::federation::admission::{self, Candidate, Kind, Route};
use crate::federation::attachments::attach_files;
use crate::io::Effect;
use crate::mention::{self, Source};
use crate::payload::{Message, Payload};
use crate::render::delay;
use crate::state::{DecodedRow, Entry, Nick};

/// Older history of a first join causes no notification. Newer history may be that of a room that was created during an
/// outage.
const MAX_NOTIFIED_HISTORY_AGE: Duration = Duration::from_hours(24);

/// A peer's message or subject.
struct Received<'a> {
    peer: &'a BareJid,
    from: &'a Jid,
    stanza: &'a Stanza,
    fmuc: &'a Fmuc,
    kind: LogKind,
    /// The stanza is part of the response to this room's join.
    syncing: bool,
    /// The room that has issued the message's id, and that id.
    stanza_id: Option<(BareJid, Box<str>)>,
    /// The primary room has ordered a known subject after a later one, so this replica logs it again.
    is_reordered: bool,
    moderation: Option<Moderation>,
    is_from_webhook: bool,
}

impl Received<'_> {
    fn delay_stamp(&self) -> Option<UnixMs> {
        wire::delay_stamp(&self.stanza.content)
    }

    /// The time under which the peer's archive has the message, even if this site's clock takes it for a future one.
    fn time_at_peer(&self, now: Now) -> UnixMs {
        self.fmuc.t.or_else(|| self.delay_stamp()).unwrap_or(now.wall)
    }

    /// Identifies duplicates, so it must be equal on all sites. Each site rewrites the moderator's nickname in a
    /// moderation notice, so the digest of a notice covers only the id of the moderated message.
    fn digest(&self, content: &Content) -> u64 {
        let head_id = self.stanza.head.id.as_deref();
        match &self.moderation {
            Some(moderation) => {
                digest(head_id, &Content::from_iter([El::ns("retract", ns::RETRACT).attr("id", &moderation.id)]))
            }
            None => digest(head_id, content),
        }
    }
}

/// The author of a message, as this room logs it.
#[derive(Default)]
struct Author<'a> {
    /// `None` for a room.
    jid: Option<Cow<'a, Jid>>,
    nick: Nick,
    /// This replica has forwarded the message, and its primary room has sent it back.
    is_reflected: bool,
}

impl Sequence<'_> {
    /// Logs and publishes a peer's message or subject. Drops a duplicate, and refuses what the room does not admit.
    pub(super) fn ingest_peer_message(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
        kind: LogKind,
        syncing: bool,
    ) {
        let received = Received {
            peer,
            from,
            stanza,
            fmuc,
            kind,
            syncing,
            stanza_id: replica::reflected_stanza_id(self.topology(), peer, stanza, fmuc)
                .or_else(|| wire::stanza_id(&stanza.content, peer)),
            is_reordered: kind == LogKind::Subject
                && replica::is_reordered_subject(self.topology(), self.room.view(), peer, stanza, fmuc),
            // Only a room can moderate a message, not an occupant.
            moderation: Moderation::parse(&stanza.content).filter(|_| from.is_bare() && kind == LogKind::Message),
            is_from_webhook: fmuc.from.as_ref().is_some_and(|user| webhook::is_webhook(&self.room.occupants, user)),
        };
        if self.handle_own_message(&received) {
            return;
        }
        let content = self.content_to_log(&received);
        let digest = received.digest(&content);
        if self.handle_duplicate(&received, digest) {
            return self.room.files().on_files_repeated(peer, &fmuc.attachments);
        }
        let sent_at = origin_time(self.now, fmuc.t, received.delay_stamp());
        if self.is_forgotten_duplicate(&received, sent_at) {
            return self.room.repair().audit_message_at(peer, received.time_at_peer(self.now));
        }
        // The digest covers the stamps, because other software also returns the messages of Warren sites.
        let content = if self.may_stamp(peer) { content } else { content.filter(|child| !is_stamp(child)) };
        let file_source = replica::file_source(self.topology(), peer, fmuc, received.stanza_id.as_ref());
        let (author, content) = match self.admit_received(&received, content, sent_at) {
            Ok(admitted) => admitted,
            Err(reason) => return self.handle_refusal(&received, reason),
        };
        let full_archive = syncing && self.topology().requests_full_archive(peer);
        let (origin, id) = self.id_to_keep(&received, &author);
        let decided =
            if injected(self.room.hooks.faults().peer_mentions_ignored) { &[] } else { fmuc.mentions.as_slice() };
        let source = Source { author: author.jid.as_deref(), peer: Some(peer), decided };
        let entry = Entry {
            kind,
            jid: author.jid.as_deref(),
            nick: &author.nick,
            ingress: Some(peer),
            id: id.clone(),
            sent_at: Some(self.time_to_log(&received, sent_at)),
            digest: None,
            payload: Payload::Message(Message {
                id: stanza.head.id.clone(),
                lang: stanza.head.lang.clone(),
                origin: origin.clone(),
                content: ByteBuf::from(content.bytes().to_vec()),
                retracted: None,
                corrected: None,
                hidden_until: None,
                recovered: false,
                late: false,
                anonymous: fmuc.anonymous,
                early: fmuc.early.is_some(),
                // All sites must compare subjects by the same time.
                written_at: if kind == LogKind::Message {
                    self.topology().local_written_at(peer, fmuc, self.now.wall)
                } else {
                    None
                },
                files: file_source.files(self.room.info.site(), author.jid.as_deref(), &content, kind),
                mentions: mention::decide(self.room.view(), source, &content, kind),
            }),
        };
        if fmuc.has_ended {
            alert::overtaking::announce_end(self.room);
        }
        let logged = self.room.append_as_of(entry, full_archive.then_some(sent_at));
        attach_files(self.room, &logged, &file_source);
        self.room.status().record_arrival(&logged);
        if let (Some(origin), Some(id)) = (origin, id) {
            self.room.repair().stop_missing(key_of(&id, &origin));
            self.remember_id(&received, FmucKeyRow { origin, id, digest, seq: logged.row.seq, at: logged.row.at });
        }
        self.stop_expecting_removed(&content);
        if full_archive && fmuc.archive_only {
            // The peer is transferring its whole archive and has marked this message as old. Relay it to other peers,
            // but do not show it to occupants.
            self.federate_row(&logged);
            return retract::apply_retraction(self.room, &logged, &content);
        }
        self.record_lateness(&received, &author, &logged, &content);
        if self.is_old_history(&received, &logged) {
            message::broadcast_message(self.room, &logged);
            return retract::apply_retraction(self.room, &logged, &content);
        }
        message::publish(self.room, &logged, &content);
    }

    /// An early copy can precede the response that reveals a new peer as a Warren site.
    fn may_stamp(&self, peer: &BareJid) -> bool {
        self.room.federation.peering(peer).is_some_and(|it| it.is_warren() || it.state() == PeeringState::Joining)
    }

    /// Records that the room acknowledges a peer's message without logging it.
    pub(super) fn refuse(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        self.room.status().record_refusal(peer, stanza);
        if let Some((by, id)) = wire::stanza_id(&stanza.content, peer) {
            let sent_at = origin_time(self.now, fmuc.t, wire::delay_stamp(&stanza.content));
            self.room.repair().store_refusal(peer, (sent_at, key_of(&id, &by)));
        }
    }

    /// A new subject from a downstream replica is dated like a local user's.
    fn time_to_log(&self, received: &Received<'_>, sent_at: UnixMs) -> UnixMs {
        if self.topology().is_primary(received.peer)
            || received.delay_stamp().is_some()
            || !self.room.federation.is_forwarded_by_replica(received.peer, received.fmuc)
        {
            return sent_at;
        }
        advanced_subject_time(self.room.view(), received.kind, Some(sent_at)).unwrap_or(sent_at)
    }

    /// Whether the message has probably arrived by another route before the recent ids begin. An audit checks the guess.
    fn is_forgotten_duplicate(&mut self, received: &Received<'_>, sent_at: UnixMs) -> bool {
        let Received { peer, stanza_id: Some((origin, _)), kind: LogKind::Message, .. } = received else {
            return false;
        };
        self.room.federation.seen.is_full()
            && received.delay_stamp().is_some()
            && received.fmuc.early.is_none()
            && self.room.federation.watermarks.covers(origin, peer, sent_at)
            && self.room.repair().is_audited_with(peer)
    }

    fn is_old_history(&self, received: &Received<'_>, logged: &DecodedRow) -> bool {
        received.syncing
            && received.kind == LogKind::Message
            && self.now.wall.since(logged.written_at()) > MAX_NOTIFIED_HISTORY_AGE
            && !self.room.federation.peering(received.peer).is_some_and(|peering| peering.roster.is_resync())
            && !is_conversation(self.room.info.jid())
    }

    /// Handles one of this room's own messages that has come back. Returns false for any other message.
    fn handle_own_message(&mut self, received: &Received<'_>) -> bool {
        let Some((by, id)) = &received.stanza_id else { return false };
        if by != self.room.info.jid()
            || received.is_reordered
            || replica::is_reflected_or_restored(self.topology(), received.peer, id)
        {
            return false;
        }
        self.room.repair().pull_if_lost(received.peer, id, received.time_at_peer(self.now));
        if !self.publish_if_accepted_elsewhere(id, received.fmuc)
            && !received.syncing
            && received.delay_stamp().is_none()
            && !self.topology().is_primary(received.peer)
        {
            self.room.joins().handle_echo(received.peer);
        }
        true
    }

    /// The message without the elements that only a room may add.
    fn content_to_log(&self, received: &Received<'_>) -> Content {
        // A webhook's message has a delay element even if it is new, and clients do not notify of delayed messages.
        // The entry's time still marks the message as delayed if it is late.
        let keeps_delay = |delay: &ChildRef<'_>| {
            let stamp = delay.attr("stamp").and_then(|stamp| stamp.parse().ok());
            !received.is_from_webhook && stamp.is_some_and(|stamp| is_plausible_timestamp(self.now, stamp))
        };
        let content = normalize_delay(&message::disambiguate(&received.stanza.content)).filter(|child| {
            (received.moderation.is_some() || !is_reserved_element(child))
                && !matches!(child.ns, ns::FMUC | ns::OCCUPANT_ID | ns::MUC | ns::MUC_USER | ns::ADDRESSES)
                && !child.is("stanza-id", ns::SID)
                && (child.ns != ns::DELAY || keeps_delay(child))
        });
        // Further sites take the author of a message without a delay for an occupant, and would never get a leave.
        let is_absent = |user| self.room.occupants.by_peer_jid(received.peer, user).is_none();
        if !received.is_from_webhook
            && received.delay_stamp().is_some_and(|stamp| !is_plausible_timestamp(self.now, stamp))
            && received.fmuc.from.as_ref().is_some_and(is_absent)
        {
            return content.with(delay(received.peer.as_str(), self.now.wall));
        }
        content
    }

    /// Returns whether the log already has the message. If it has an early copy, this logs the message's turn.
    fn handle_duplicate(&mut self, received: &Received<'_>, digest: u64) -> bool {
        let Some((by, id)) = &received.stanza_id else { return false };
        (self.room.federation.seen.contains_message(id, by, digest)
            || self.take_turn(received.peer, by, id, digest)
            || self.room.repair().has_recovered(id, by))
            && !received.is_reordered
            && !injected(self.room.hooks.faults().dedup_off)
    }

    /// Returns the author and the content to log.
    fn admit_received<'a>(
        &mut self,
        received: &Received<'a>,
        content: Content,
        sent_at: UnixMs,
    ) -> Result<(Author<'a>, Content), Refusal> {
        let Received { peer, from, stanza, fmuc, kind, syncing, .. } = *received;
        let stanza_id = received.stanza_id.as_ref().map(|(by, id)| (by, &**id));
        let user = fmuc.from.as_ref().filter(|_| received.moderation.is_none());
        let content = self.room.conversation().admit_conversation_entry(kind, user, content);
        let reflected = stanza_id.filter(|_| received.moderation.is_none());
        let reflected = reflected.and_then(|id| self.sender().resolve_reflection(peer, from.resource(), fmuc, id));
        let user = user.filter(|user| user.to_bare() != *peer);
        let live = Route::Live { is_declined: content.is_none() };
        let candidate = Candidate {
            peer,
            route: if reflected.is_some() { Route::Reflection } else { live },
            kind: match &received.moderation {
                Some(moderation) => Kind::Moderation(moderation),
                None if kind == LogKind::Subject => Kind::Subject,
                None => Kind::Message,
            },
            stanza_id,
            client_id: stanza.head.id.as_deref(),
            author: reflected.as_ref().map(|(user, _)| user).or(user),
            sent_at,
            content: content.as_ref().unwrap_or(&stanza.content),
        };
        admission::admit(self.room, &candidate)?;
        let author = match reflected {
            Some((user, nick)) => Author { jid: Some(Cow::Owned(user)), nick, is_reflected: true },
            // `as_own_moderation` has already rewritten the stanza as coming from this room.
            None if received.moderation.is_some() => Author::default(),
            None => {
                let nick = self.resolve_remote_author(peer, from, stanza, fmuc, kind, syncing);
                Author { jid: user.map(Cow::Borrowed), nick: nick.ok_or(Refusal::Malformed)?, is_reflected: false }
            }
        };
        Ok((author, content.ok_or(Refusal::Declined)?))
    }

    fn handle_refusal(&mut self, received: &Received<'_>, reason: Refusal) {
        let Received { peer, from, stanza, fmuc, kind, .. } = *received;
        match reason {
            Refusal::ModerationIgnored => {
                self.room.sender().removal().send_removal_ignored(peer, wire::user_element(&Jid::from(peer.clone())));
            }
            Refusal::Removed => {
                if let Some(user) = &fmuc.from {
                    retract::remember_refusal(self.room, user, stanza);
                }
                self.refuse(peer, stanza, fmuc);
            }
            Refusal::Destroyed | Refusal::Erased | Refusal::Declined => self.refuse(peer, stanza, fmuc),
            // An early copy is held or dropped at its turn.
            _ if fmuc.early.is_some() => return,
            _ => self.hold_or_drop(peer, from, stanza, fmuc, kind),
        }
        admission::report(&mut self.room.outbox, peer, reason);
    }

    /// The origin and the id of the new entry. The message keeps its stanza-id only if the id is unused in this room
    /// and its claimed issuer is plausible. Otherwise this room assigns a new one.
    fn id_to_keep(&self, received: &Received<'_>, author: &Author<'_>) -> (Option<BareJid>, Option<Box<str>>) {
        let Some((by, id)) = &received.stanza_id else { return (None, None) };
        let is_plausible =
            author.is_reflected || self.policy().may_relay_ids_of(received.peer, by) && may_be_issued_by(id, by);
        let is_in_use = self.room.info.keys().decode(id).is_some()
            || self.room.federation.seen.contains_id(id)
            || self.room.federation.early.awaits_turn(id);
        if is_plausible && !is_in_use || injected(self.room.hooks.faults().dedup_off) {
            (Some(by.clone()), Some(id.clone()))
        } else if received.is_reordered && by == self.room.info.jid() {
            // A local user's subject that is logged again keeps this room as its origin.
            (Some(by.clone()), None)
        } else {
            (None, None)
        }
    }

    fn remember_id(&mut self, received: &Received<'_>, row: FmucKeyRow) {
        if received.fmuc.early.is_some() {
            self.record_early_arrival(received.peer, row);
        } else {
            self.room.federation.seen.0.insert(&row);
            self.room.outbox.persist(Row::FmucKey(row));
        }
    }

    /// Reports the message's delay to the node's metrics and to the outage notices.
    fn record_lateness(
        &mut self,
        received: &Received<'_>,
        author: &Author<'_>,
        logged: &Arc<DecodedRow>,
        content: &Content,
    ) {
        // The history that a room receives when it joins is old by design, and says nothing about the peering's lag.
        let is_history =
            received.syncing && !self.room.federation.peering(received.peer).is_some_and(Peering::is_recovering);
        if received.kind == LogKind::Message && received.fmuc.t.is_some() && !is_history {
            self.room.outbox.push(Effect::PeerMessageLogged { sent_at: logged.written_at() });
        }
        if !author.is_reflected && received.moderation.is_none() {
            let is_resent = !received.is_from_webhook && received.delay_stamp().is_some();
            self.room.health().count_if_late(received.peer, logged, content, is_resent);
        }
    }
}

/// Whether only a Warren room may write this element about alerts. Other software passes on whatever its users write,
/// such as a mark on all future alerts.
fn is_stamp(child: &ChildRef<'_>) -> bool {
    child.ns == ns::WARREN_ALERTS
        && (matches!(child.name, "urgent" | "on-call") || child.attr("scope").is_some() || !child.children().is_empty())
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
/// URLs and signatures of files, which they replace for some peers.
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
