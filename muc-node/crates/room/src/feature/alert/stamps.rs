//! Writes into a local user's message what it means for the set. A *stamp* is such an element.
//!
//! Only this room knows which alerts the user has seen under a stanza id. With the stamp, no other site needs the
//! message to which a reaction or a correction refers.

use jid::Jid;
use warren_alerts::{Id, Kind, MarkKind, Scope};
use warren_model::LogKind;
use warren_xmpp::ns::WARREN_ALERTS as NS;
use warren_xmpp::{Condition, Content, El, ErrorType, ns};

use super::person;
use super::wire::{self, MAX_MARKS, mark_element, urgent_element};
use crate::feature::acknowledgement::{MAX_ACKNOWLEDGEMENT_BYTES, reaction_target, reactions};
use crate::feature::is_transient_message;
use crate::feature::urgent::{is_guest_of_any_site, is_urgent};
use crate::feature::webhook::has_webhook_address;
use crate::mention;
use crate::room::Room;
use crate::state::DecodedRow;

type Refusal = (ErrorType, Condition, &'static str);

/// The stamp of a new urgent message.
pub(in crate::feature) fn urgent_stamp(room: &Room, author: &Jid, post_id: &str) -> Content {
    Content::from_iter([urgent_element(new_id(room, author, post_id))])
}

/// `distinction` tells apart the simultaneous messages of a replica, whose log does not grow while it forwards them.
fn new_id(room: &Room, author: &Jid, distinction: &str) -> Id {
    let place = room.info.keys().encode(room.info.epoch(), room.log.head());
    Id::of(&[&place, author.as_str(), &room.outbox.now().wall.to_string(), distinction])
}

/// The scope of the urgent message to which its author refers by `id`.
fn own_message(room: &Room, author: &Jid, id: &str) -> Option<Scope> {
    let alerts = &room.features.alerts;
    let scope = alerts.messages.scope_of_own(&room.info, &author.to_bare(), id)?;
    alerts.set.get(scope.id).is_some_and(|alert| alert.details.kind != Kind::Alert).then_some(scope)
}

fn reaction_scope(room: &Room, content: &Content) -> Option<Scope> {
    room.features.alerts.messages.scope_of(&reaction_target(content)?)
}

/// The ids in the `<resolved/>` elements with which a bot ends its own urgent messages.
fn resolved_ids(content: &Content) -> impl Iterator<Item = std::borrow::Cow<'_, str>> {
    content.iter().filter(|child| child.is("resolved", NS)).filter_map(|child| child.attr("id")).take(MAX_MARKS)
}

/// The stamps that follow from a message's other elements. `logged` is given for a message of another site, so that all
/// rooms derive the same.
pub(super) fn implied(room: &Room, author: &Jid, content: &Content, logged: Option<&DecodedRow>) -> Vec<El> {
    let set = &room.features.alerts.set;
    let mut stamps = Vec::new();
    if is_guest_of_any_site(author) {
        return stamps;
    }
    let person = || person(&room.info, &author.to_bare()).id;
    let version =
        || logged.map_or_else(|| set.next_mark_version(person(), room.outbox.now().wall), |it| it.row.sent_at);
    if let Some(corrected) = mention::corrected_id(content) {
        stamps.extend(own_message(room, author, &corrected).map(|scope| urgent_element(scope.id)));
    } else if is_urgent(content)
        && let Some(text) = crate::body::visible(content)
        && (logged.is_none() || !has_webhook_address(author))
    {
        let id = logged.map_or_else(|| new_id(room, author, &text), |it| Id::of(&[&room.info.id_of(&it.row)]));
        stamps.push(urgent_element(id));
    }
    if let Some(scope) = reaction_scope(room, content) {
        if reactions(content).contains(&true) {
            stamps.push(mark_element(MarkKind::Acknowledged, scope, version()));
        } else if set.has_reacted(scope, person()) {
            stamps.push(mark_element(MarkKind::Withdrawn, scope, version()));
        }
    }
    if content.has_ns(NS) {
        let resolved = resolved_ids(content).filter_map(|id| own_message(room, author, &id));
        stamps.extend(resolved.map(|scope| mark_element(MarkKind::Closed, scope, version())));
    }
    stamps
}

/// The marks that a client asks for.
fn requested(room: &Room, author: &Jid, content: &Content) -> Result<Vec<El>, Refusal> {
    let count = wire::marks(content).count();
    if count == 0 {
        return Ok(Vec::new());
    } else if is_guest_of_any_site(author) {
        return Err((ErrorType::Auth, Condition::Forbidden, "guests cannot acknowledge or close alerts: log in first"));
    } else if count > MAX_MARKS {
        return Err((
            ErrorType::Modify,
            Condition::PolicyViolation,
            "a message may name at most 100 alerts: send several",
        ));
    }
    let set = &room.features.alerts.set;
    let version = set.next_mark_version(person(&room.info, &author.to_bare()).id, room.outbox.now().wall);
    let mark = |(kind, scope, _): (_, Option<Scope>, _)| Some(mark_element(kind, set.clamp(scope?)?, version));
    let marks: Option<Vec<_>> = wire::marks(content).map(mark).collect();
    marks.ok_or((ErrorType::Cancel, Condition::ItemNotFound, "the room does not have this alert: reload the list"))
}

/// Replaces the user's elements of the namespace by the room's. The urgency of `content` must be decided.
pub(in crate::feature) fn stamp(
    room: &Room,
    author: &Jid,
    content: Content,
    kind: LogKind,
) -> Result<Content, Refusal> {
    if kind != LogKind::Message || is_transient_message(&content) {
        return Ok(wire::without_stamps(&content));
    }
    let mut elements = implied(room, author, &content, None);
    if !content.has_ns(NS) {
        return Ok(elements.into_iter().fold(content, Content::with));
    }
    elements.extend(requested(room, author, &content)?);
    elements.extend(wire::is_firing(&content).then(|| El::ns("firing", NS)));
    elements.extend(resolved_ids(&content).map(|id| El::ns("resolved", NS).attr("id", id)));
    Ok(elements.into_iter().fold(wire::without_stamps(&content), Content::with))
}

/// Whether a sanitised message has no text, and only acknowledges alerts or takes that back. A user without voice is
/// paged like any other, and may therefore send it.
pub(crate) fn needs_no_voice(room: &Room, author: &Jid, content: &Content) -> bool {
    if content.bytes().len() > MAX_ACKNOWLEDGEMENT_BYTES
        || is_transient_message(content)
        || is_guest_of_any_site(author)
    {
        return false;
    }
    let payloads = content.iter().filter(|child| !matches!(child.ns, ns::SID | ns::HINTS | ns::CHAT_STATES)).count();
    let marks = wire::marks(content).filter(|(kind, ..)| *kind != MarkKind::Closed).count();
    let emojis = reactions(content);
    let has_reaction = content.has("reactions", ns::REACTIONS) && matches!(emojis[..], [] | [true]);
    let set = &room.features.alerts.set;
    let person = person(&room.info, &author.to_bare()).id;
    let is_change = |scope| if emojis.is_empty() { set.has_reacted(scope, person) } else { set.awaits(scope, person) };
    // A peer's mark can arrive before the entries to which it refers, so the set has no say about a mark.
    payloads == marks + usize::from(has_reaction) && (marks > 0 || reaction_scope(room, content).is_some_and(is_change))
}
