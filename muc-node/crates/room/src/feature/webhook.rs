//! Messages that a room's webhooks post.
//!
//! A webhook is never an occupant, so a post causes no presence. Its nick is reserved, and its messages are logged
//! under an address in the users' domain, for which this site vouches to its peers.
//!
//! A FederatedRoom declares a webhook, or an administrator creates it. The room stores a created one, so it ends with the
//! room and never posts to a later room at the same address.

use jid::{Jid, ResourcePart};
use warren_alerts::Batch;
use warren_model::conversation::is_conversation;
use warren_model::{CreatedWebhook, LogKind, RecordRow, Row, Webhook};
use warren_xmpp::{Content, El, Head, MessageType, Stanza};

use super::{alert, heartbeat, message, nick, urgent};
use crate::command::{Error, Impact, Post, PostOutcome};
use crate::confusables::{is_visible, skeletons};
use crate::payload::Payload;
use crate::room::Room;
use crate::state::{DecodedRow, Nick, Occupants, RoomInfo};

/// The start of a webhook's localpart. No account's name contains `#`.
pub(super) const LOCALPART_PREFIX: &str = "webhook#";
const RESOURCE: &str = "webhook";
const MAX_CREATED_WEBHOOKS: usize = 32;
/// These two limits are those of a declared webhook.
const MAX_NAME_BYTES: usize = 63;
const MAX_NICK_CHARS: usize = 64;

/// Whether `user` is a webhook of this site or of a peer. A user of another server can have such an address too, but
/// must be an occupant to speak.
pub(crate) fn is_webhook(occupants: &Occupants, user: &Jid) -> bool {
    has_webhook_address(user) && occupants.of_account(&user.to_bare()).next().is_none()
}

pub(super) fn has_webhook_address(user: &Jid) -> bool {
    user.node().is_some_and(|localpart| localpart.as_str().starts_with(LOCALPART_PREFIX))
}

/// The author of a webhook's messages. `domain` is that of the site's users.
pub(super) fn address(name: &str, domain: &str) -> Result<Jid, jid::Error> {
    Jid::new(&format!("{LOCALPART_PREFIX}{name}@{domain}/{RESOURCE}"))
}

/// The room's webhook that a local author's address names.
fn of_author<'a>(info: &'a RoomInfo, author: &Jid) -> Option<&'a Webhook> {
    info.webhook(author.node()?.as_str().strip_prefix(LOCALPART_PREFIX)?)
}

/// Whether `author` is one of the room's webhooks, and some of its posts are urgent.
pub(super) fn may_post_urgently(info: &RoomInfo, author: &Jid) -> bool {
    of_author(info, author).is_some_and(|webhook| webhook.urgent.is_some())
}

/// Whether `nick` is, or looks like, the nick of one of the room's webhooks.
pub(crate) fn reserves_nick(info: &RoomInfo, nick: &str) -> bool {
    info.webhooks().any(|webhook| {
        let reserved = skeletons(&webhook.nick);
        skeletons(nick).iter().any(|skeleton| reserved.contains(skeleton))
    })
}

pub(super) fn add(room: &mut Room, name: &str, webhook: &Webhook) -> Result<Impact, Error> {
    let is_name = (1..=MAX_NAME_BYTES).contains(&name.len())
        && name.trim_matches('-') == name
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    let nick = ResourcePart::new(&webhook.nick).map_or_default(|nick| nick.as_str().trim().to_owned());
    let address = room.info.jid().clone();
    let is_full = room.info.created_webhooks_mut().len() >= MAX_CREATED_WEBHOOKS;
    let refusal = match room.info.webhook(name) {
        // A node repeats a command if the room's owner dies before it responds.
        Some(known) if known.token_sha256 == webhook.token_sha256 => return Ok(Impact::on_room(true, 0)),
        _ if is_conversation(&address) || room.info.shares().is_invited_copy() => {
            format!("this site's administrators do not manage {address}: choose another room")
        }
        Some(_) => format!("{address} already has the webhook {name}: choose another name"),
        None if !is_name => format!("write a name of 1 to {MAX_NAME_BYTES} lower-case letters, digits and hyphens"),
        None if !is_visible(&nick) || nick.chars().count() > MAX_NICK_CHARS => {
            format!("write a sender's name of 1 to {MAX_NICK_CHARS} characters, in one writing direction")
        }
        None if is_full => {
            format!("{address} has {MAX_CREATED_WEBHOOKS} webhooks: revoke one first")
        }
        None => {
            let webhook = Webhook { nick: nick.into(), ..webhook.clone() };
            let created = CreatedWebhook { webhook, created_at: room.outbox.now().wall };
            room.info.created_webhooks_mut().insert(name.into(), created);
            return Ok(store(room));
        }
    };
    Err(Error::Invalid(refusal))
}

pub(super) fn revoke(room: &mut Room, name: &str) -> Result<Impact, Error> {
    if room.info.created_webhooks_mut().remove(name).is_some() {
        return Ok(store(room));
    }
    let address = room.info.jid();
    Err(match room.info.webhook(name) {
        Some(_) => {
            Error::Invalid(format!("the configuration declares {name}: remove it from spec.webhooks of {address}"))
        }
        None => Error::NotFound(format!("{address} has no webhook {name}: `webhook list` shows the names")),
    })
}

fn store(room: &mut Room) -> Impact {
    let webhooks = room.info.created_webhooks_mut();
    let key = RecordRow::WEBHOOKS.into();
    let mut body = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(webhooks, &mut body);
    room.outbox.persist(if webhooks.is_empty() { Row::RecordGone(key) } else { Row::Record(RecordRow { key, body }) });
    Impact::on_room(true, 0)
}

/// Logs and broadcasts a post, or passes its alerts to the intake. A replica forwards messages to the primary room.
pub(super) fn post(room: &mut Room, post: &Post) -> Result<PostOutcome, Error> {
    let Some(webhook) = room.info.webhook(&post.webhook) else {
        return Err(Error::NotFound(format!("{} has no webhook {}", room.info.jid(), post.webhook)));
    };
    let nick = Nick::from(&*webhook.nick);
    let author = address(&post.webhook, &post.domain)
        .map_err(|error| Error::Invalid(format!("the webhook has no valid address: {error}")))?;
    let rest = heartbeat::take_from(room, post);
    let post = rest.as_ref().unwrap_or(post);
    let parts = split(&post.id, &post.text);
    // All parts are committed together, and the last one stays in the history for longest.
    if parts.last().is_some_and(|(id, _)| is_in_history(room, &author, id)) {
        return Ok(PostOutcome::Stored);
    }
    if refuses_messages(room) {
        return Ok(PostOutcome::PrimaryUnreachable);
    }
    if let Some(notification) = &post.notification {
        if !alert::accept(room, post, notification, &author, &nick) {
            return Ok(PostOutcome::AlertsFull);
        }
        return Ok(if room.info.is_replica() { PostOutcome::Forwarded } else { PostOutcome::Stored });
    }
    let first =
        if post.urgent { urgent::with_header(&alert::urgent_stamp(room, &author, &post.id)) } else { Content::empty() };
    send_text(room, parts, &first, &author, &nick);
    let is_stored = !room.info.is_replica() || is_in_history(room, &author, &post.id);
    Ok(if is_stored { PostOutcome::Stored } else { PostOutcome::Forwarded })
}

pub(super) fn refuses_messages(room: &Room) -> bool {
    room.info.is_replica() && room.topology().refuses_new_messages()
}

/// Logs the alerts that the intake releases.
pub(crate) fn log_due_alerts(room: &mut Room) {
    for batch in alert::take_due_batches(room) {
        log_batch(room, batch);
    }
}

/// The text comes last, so that a joining client gets it as history.
pub(super) fn log_batch(room: &mut Room, batch: Batch) {
    let Ok(author) = batch.source.author.jid.with_resource_str(RESOURCE).map(Jid::from) else { return };
    let nick = Nick::from(&*batch.source.nick);
    let parts = split(&batch.id, batch.text.as_deref().unwrap_or_default());
    let (shown, hidden) = alert::to_contents(&batch, parts.first().map(|(_, text)| text.len()));
    // Folding the messages builds these entries again.
    drop(batch.entries);
    for (count, content) in hidden.into_iter().filter(|content| !content.is_empty()).enumerate() {
        send(room, &format!("{}+{count}", batch.id), content, &author, &nick);
    }
    send_text(room, parts, &if batch.pages { urgent::with_header(&shown) } else { shown }, &author, &nick);
}

/// Logs the ends of alerts in a message of the room's own webhook again, because that message is being removed. A site
/// that has yet to get it would otherwise page for ever.
pub(super) fn repeat_ends(room: &mut Room, removed: &DecodedRow) {
    if let (Payload::Message(message), Some(author), None) = (&removed.payload, &removed.row.jid, &removed.row.ingress)
        && has_webhook_address(author)
        && let Ok(content) = Content::parse(&message.content)
        && let ends = alert::only_ends(&content)
        && !ends.is_empty()
    {
        send(room, &format!("ends-{}", room.info.id_of(&removed.row)), ends, author, &Nick::from(&*removed.row.nick));
    }
}

/// Divides a text into messages, at line breaks where possible, and gives each an id.
fn split<'a>(id: &str, text: &'a str) -> Vec<(String, &'a str)> {
    let mut parts = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (text, remainder) = match rest.char_indices().nth(Post::MAX_MESSAGE_CHARS) {
            Some((end, _)) => match rest[..end].rfind('\n').filter(|at| *at > end / 2) {
                Some(line_break) => (&rest[..line_break], &rest[line_break + 1..]),
                None => rest.split_at(end),
            },
            None => (rest, ""),
        };
        parts.push((if parts.is_empty() { id.to_owned() } else { format!("{id}-{}", parts.len() + 1) }, text));
        rest = remainder;
    }
    parts
}

/// Only the first part gets the elements in `first`.
fn send_text(room: &mut Room, parts: Vec<(String, &str)>, first: &Content, author: &Jid, nick: &Nick) {
    let mut elements = first.clone();
    for (id, text) in parts {
        let content = Content::from_iter([El::new("body").text(text)]).concat(&elements);
        elements = alert::continuation(&content);
        rename_lookalikes(room, nick);
        send(room, &id, content, author, nick);
    }
}

fn send(room: &mut Room, id: &str, content: Content, author: &Jid, nick: &Nick) {
    let head = Head { id: Some(id.into()), ..Head::new(MessageType::Groupchat) };
    if room.info.is_replica() {
        alert::on_forward(room, &content, author, nick);
        room.federation().sequence().forward_to_primary(Stanza::new(head, content), author, nick, LogKind::Message);
    } else {
        let known = message::Precomputed::default();
        let logged = message::log_local_message(room, (&head, &content), author, nick, LogKind::Message, known);
        message::publish(room, &logged, &content);
    }
}

/// Whether the post is among the newest messages. A node repeats a post if the room's owner dies before it responds.
fn is_in_history(room: &Room, author: &Jid, id: &str) -> bool {
    room.log.history().iter().rev().any(|logged| {
        matches!(&logged.payload, Payload::Message(message) if message.id.as_deref() == Some(id))
            && logged.row.jid.as_ref() == Some(author)
    })
}

/// Renames the occupants who took the webhook's nick, or a similar one, before the webhook existed.
fn rename_lookalikes(room: &mut Room, reserved: &str) {
    let mut lookalikes: Vec<_> =
        room.occupants.confusable_with(reserved).map(|occupant| (occupant.nick.clone(), occupant.bare())).collect();
    lookalikes.sort();
    lookalikes.dedup();
    for (old, user) in lookalikes {
        let is_free = |candidate: &String| {
            room.occupants.get(candidate).is_none() && nick::check_nick_available(room.view(), &user, candidate).is_ok()
        };
        if let Some(new) = (1..u32::MAX).map(|n| format!("User {n}")).find(is_free) {
            nick::change_nick(room, &old, &Nick::from(new));
        }
    }
}
