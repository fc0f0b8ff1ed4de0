//! Messages that a room's webhooks post.
//!
//! A webhook is never an occupant, so a post causes no presence. Its nick is reserved, and its messages are logged
//! under an address in the users' domain, for which this site vouches to its peers.
//!
//! A FederatedRoom declares a webhook, or an administrator creates it. The room stores a created one, so it ends with the
//! room and never posts to a later room at the same address.

use jid::{BareJid, Jid, ResourcePart};
use warren_model::conversation::is_conversation;
use warren_model::{CreatedWebhook, LogKind, RecordRow, Row, Webhook};
use warren_xmpp::{Content, El, Head, MessageType, Stanza};

use super::{alert, message, nick, urgent};
use crate::command::{Error, Impact, Post, PostOutcome};
use crate::confusables::{is_visible, skeletons};
use crate::payload::Payload;
use crate::room::{Parts, Room};
use crate::state::{Nick, Occupants, RoomInfo};

/// The start of a webhook's localpart. No account's name contains `#`.
const LOCALPART_PREFIX: &str = "webhook#";
const MAX_CREATED_WEBHOOKS: usize = 32;
/// These two limits are those of a declared webhook.
const MAX_NAME_BYTES: usize = 63;
const MAX_NICK_CHARS: usize = 64;

/// Whether `user` is a webhook of this site or of a peer. A user of another server can have such an address too, but
/// must be an occupant to speak.
pub(crate) fn is_webhook(occupants: &Occupants, user: &Jid) -> bool {
    user.node().is_some_and(|localpart| localpart.as_str().starts_with(LOCALPART_PREFIX))
        && occupants.of_account(&user.to_bare()).next().is_none()
}

/// The room's webhook that a local author's address names.
pub(super) fn of_author<'a>(info: &'a RoomInfo, author: &Jid) -> Option<&'a Webhook> {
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
    let nick = ResourcePart::new(&webhook.nick).map(|nick| nick.as_str().trim().to_owned()).unwrap_or_default();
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

/// Logs and broadcasts a post. A replica forwards it to the primary room instead.
pub(super) fn post(room: &mut Room, post: &Post) -> Result<PostOutcome, Error> {
    let Some(webhook) = room.info.webhook(&post.webhook) else {
        return Err(Error::NotFound(format!("{} has no webhook {}", room.info.jid(), post.webhook)));
    };
    let nick = Nick::from(&*webhook.nick);
    let author = Jid::new(&format!("{LOCALPART_PREFIX}{}@{}/webhook", post.webhook, post.domain))
        .map_err(|error| Error::Invalid(format!("the webhook has no valid address: {error}")))?;
    let parts = split(post);
    // All parts are committed together, and the last one stays in the history for longest.
    if parts.last().is_some_and(|last| is_in_history(room, &author, &last.id)) {
        return Ok(PostOutcome::Stored);
    }
    if room.info.is_replica() && room.topology().refuses_new_messages() {
        return Ok(PostOutcome::PrimaryUnreachable);
    }
    rename_lookalikes(room, &nick);

    let outcomes: Vec<_> = parts.iter().map(|part| post_part(room, part, &author, &nick)).collect();
    Ok(outcomes.into_iter().next().unwrap_or(PostOutcome::Stored))
}

/// Divides a post into messages, at line breaks where possible. Only the first has the post's id, urgency and alerts.
fn split(post: &Post) -> Vec<Post> {
    let mut parts = Vec::new();
    let mut rest = post.text.as_str();
    while !rest.is_empty() {
        let (text, remainder) = match rest.char_indices().nth(Post::MAX_MESSAGE_CHARS) {
            Some((end, _)) => match rest[..end].rfind('\n').filter(|at| *at > end / 2) {
                Some(line_break) => (&rest[..line_break], &rest[line_break + 1..]),
                None => rest.split_at(end),
            },
            None => (rest, ""),
        };
        let is_first = parts.is_empty();
        parts.push(Post {
            webhook: post.webhook.clone(),
            domain: post.domain.clone(),
            id: if is_first { post.id.clone() } else { format!("{}-{}", post.id, parts.len() + 1) },
            text: text.to_owned(),
            urgent: is_first && post.urgent,
            alerts: if is_first { post.alerts.clone() } else { Vec::new() },
        });
        rest = remainder;
    }
    parts
}

fn post_part(room: &mut Room, post: &Post, author: &Jid, nick: &Nick) -> PostOutcome {
    let head = Head { id: Some(post.id.as_str().into()), ..Head::new(MessageType::Groupchat) };
    let (content, is_downgraded) = compose(room, &author.to_bare(), post);
    if room.info.is_replica() {
        room.federation().sequence().forward_to_primary(Stanza::new(head, content), author, nick, LogKind::Message);
        if !is_in_history(room, author, &post.id) {
            return if is_downgraded { PostOutcome::ForwardedNotUrgent } else { PostOutcome::Forwarded };
        }
    } else {
        let known = message::Precomputed::default();
        let logged = message::log_local_message(room, (&head, &content), author, nick, LogKind::Message, known);
        message::publish(room, &logged, &content);
    }
    if is_downgraded { PostOutcome::StoredNotUrgent } else { PostOutcome::Stored }
}

/// Updates the incidents. Returns the message, and whether the rate limit has kept it from being urgent.
fn compose(room: &mut Room, author: &BareJid, post: &Post) -> (Content, bool) {
    let Parts { view, features, outbox, .. } = room.split();
    let resolved = features.incidents.resolve(author, post, outbox);
    let due = features.incidents.due(author, post, view.now.wall);
    let is_requested = post.urgent && (post.alerts.is_empty() || !due.is_empty());
    let is_urgent = is_requested && features.urgent_rates.admit(author, view.now.mono);
    let mut children = if is_urgent && !due.is_empty() {
        features.incidents.open(author, &post.id, &due, view.info, outbox);
        vec![El::new("body").text(&alert::keep_names_of(&due, post)), alert::firing_element()]
    } else {
        vec![El::new("body").text(&post.text)]
    };
    children.extend(resolved.iter().map(|id| alert::resolved_element(id)));
    let content = Content::from_iter(children);
    if is_urgent { (urgent::with_header(&content), false) } else { (content, is_requested) }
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
