//! Groupchat messages (XEP-0045 7.4), with stanza ids that are the same on every site (XEP-0359).

use std::sync::Arc;

use jid::Jid;
use serde_bytes::ByteBuf;
use warren_model::fault::injected;
use warren_model::{LogKind, Role, UnixMs};
use warren_xmpp::{Condition, Content, ErrorType, Head, MessageType, Stanza, ns};

use super::{
    Feature, Incoming, alert, create, is_reserved_element, is_transient_message, mention_all, outsiders, push, repeats,
    retract, subject, transient, urgent,
};
use crate::attachment;
use crate::federation::sequence::advanced_subject_time;
use crate::ids::MessageDigest;
use crate::mention::{self, Source};
use crate::payload::{Message, Payload};
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, Entry};

pub(super) const FEATURE: Feature = Feature { vars: &[ns::SID, ns::STABLE_ID, ns::OCCUPANT_ID, ns::SHIM], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.is(MessageType::Groupchat) || incoming.nick.is_some() {
        return false;
    }
    handle_groupchat(room, incoming, LogKind::Message);
    true
}

/// Handles a message or a subject change from a local user.
pub(super) fn handle_groupchat(room: &mut Room, incoming: &Incoming<'_>, kind: LogKind) {
    let head = &incoming.stanza.head;
    let Some(nick) = &incoming.sender else {
        return room.outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::NotAcceptable,
            "only occupants may speak: join first",
        );
    };
    let content = disambiguate(&sanitize_message(&incoming.stanza.content));
    let digest = repeats::digest(room, &incoming.from, head, &content);
    if digest.is_some_and(|digest| repeats::answer_if_logged(room, digest, (head, &content), &incoming.from, kind)) {
        return;
    }
    let Some(occupant) = room.occupants.get(nick) else { return };
    if kind == LogKind::Message
        && occupant.role < Role::Participant
        && !alert::needs_no_voice(room, &incoming.from, &content)
    {
        return room.outbox.refuse(
            head,
            ErrorType::Auth,
            Condition::Forbidden,
            "you do not have voice in this room: ask a moderator for it",
        );
    }
    if retract::corrects_removed_message(room, &incoming.from, &content) {
        return room.outbox.refuse(head, ErrorType::Cancel, Condition::ItemNotFound, retract::CORRECTION_REFUSED);
    }
    let is_transient = kind == LogKind::Message && is_transient_message(&content);
    let logged_as = (!is_transient).then_some(kind);
    if let Err((type_, condition, text)) = attachment::check_uploads(room.view(), &incoming.from, &content, logged_as) {
        return room.outbox.refuse(head, type_, condition, text);
    }
    let nick = room
        .occupants
        .iter()
        .next()
        .filter(|_| injected(room.hooks.faults().wrong_nick))
        .map_or(nick, |first| &first.nick);
    let nick = nick.clone();
    let role = occupant.role;
    // A replica merges a repeat into its waiting original, whose urgency is already decided.
    let is_waiting = digest.is_some_and(|digest| room.federation.awaits_primary(digest));
    let content = if is_waiting { content } else { urgent::apply_policy(room, &incoming.from, role, content) };
    let content = match alert::stamp(room, &incoming.from, content, kind) {
        Ok(content) => content,
        Err((type_, condition, text)) => return room.outbox.refuse(head, type_, condition, text),
    };
    if kind == LogKind::Message && is_transient_message(&content) {
        return transient::broadcast(room, &nick, head, &content, None);
    }
    create::unlock(room);
    if room.info.is_replica() {
        mention_all::apply_policy(room, &incoming.from, &content, &mut Vec::new());
        let stanza = Stanza::new(head.clone(), content);
        return room.federation().sequence().forward_to_primary(stanza, &incoming.from, &nick, kind);
    }
    let known = Precomputed { digest, ..Precomputed::default() };
    let logged = log_local_message(room, (head, &content), &incoming.from, &nick, kind, known);
    publish(room, &logged, &content);
    outsiders::send_hint(room, &incoming.from, &logged, &content);
}

/// The properties of a message that are known before it is logged. The room computes the others.
#[derive(Default)]
pub(crate) struct Precomputed {
    pub stanza_id: Option<Box<str>>,
    pub sent_at: Option<UnixMs>,
    pub digest: Option<MessageDigest>,
}

/// Appends a local occupant's message or subject to the log.
pub(crate) fn log_local_message(
    room: &mut Room,
    (head, content): (&Head, &Content),
    user: &Jid,
    nick: &str,
    kind: LogKind,
    known: Precomputed,
) -> Arc<DecodedRow> {
    let source = Source { author: Some(user), peer: None, decided: &[] };
    let mut mentions = mention::decide(room.view(), source, content, kind);
    if let Some(mentions) = &mut mentions {
        mention_all::apply_policy(room, user, content, mentions);
    }
    let sent_at = advanced_subject_time(room.view(), kind, known.sent_at).or(known.sent_at);
    let logged = room.append(Entry {
        jid: Some(user),
        nick,
        id: known.stanza_id,
        sent_at,
        digest: known.digest,
        ..Entry::new(
            kind,
            Payload::Message(Message {
                // If the sender gave no `id`, generate one, so that all recipients see the same `id` (XEP-0045 7.4).
                id: Some(head.id.clone().unwrap_or_else(|| room.log.generate_message_id(&room.info))),
                lang: head.lang.clone(),
                origin: None,
                content: ByteBuf::from(content.bytes().to_vec()),
                retracted: None,
                corrected: None,
                hidden_until: None,
                early: false,
                recovered: false,
                late: false,
                anonymous: false,
                written_at: None,
                files: attachment::uploads(room.info.site(), user, content, kind),
                mentions,
            }),
        )
    });
    attachment::attach_uploads(room, &logged);
    logged
}

/// Broadcasts a logged message or subject. For a message, also applies any retraction in it and notifies users.
pub(crate) fn publish(room: &mut Room, logged: &Arc<DecodedRow>, content: &Content) {
    broadcast_message(room, logged);
    if logged.row.kind == LogKind::Message {
        retract::apply_retraction(room, logged, content);
        let Parts { view, federation, features, outbox } = room.split();
        features.notifier.notify_absent_users(logged, content, view, federation, &features.pending_joins, outbox);
        alert::on_publish(room, logged, content);
        push::on_message(room, logged, content);
    }
}

/// Sends a logged message or subject to the local occupants and the federated rooms.
pub(crate) fn broadcast_message(room: &mut Room, logged: &Arc<DecodedRow>) {
    if logged.row.kind == LogKind::Subject {
        room.info.persist(&room.log, &mut room.outbox);
    }
    if let Payload::Message(message) = &logged.payload {
        let text = room.view().render_message(logged, message, false);
        room.broadcast(Some(logged.row.seq), text);
    }
    // A peer pulls the recovered messages that it lacks.
    if !logged.is_recovered() {
        room.federation().sequence().federate_row(logged);
    }
}

/// Removes the elements that only a room may add to a message, and any `<delay/>`, which could forge the send time or
/// the sender (XEP-0045 17.3, XEP-0203).
pub(crate) fn sanitize_message(content: &Content) -> Content {
    content.filter(|child| !is_reserved_element(child) && !matches!(child.ns, ns::DELAY | ns::LEGACY_DELAY))
}

/// Rewrites a groupchat message so that clients read its subject and its urgency as the room does. The function is
/// idempotent, so all sites arrive at the same content.
pub(crate) fn disambiguate(content: &Content) -> Content {
    urgent::normalize(subject::remove_lookalikes(content))
}
