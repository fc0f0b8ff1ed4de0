//! Message moderation (XEP-0425): a moderator removes a message, and the room announces the moderator and the reason.

use std::sync::Arc;

use jid::{BareJid, Jid};
use serde_bytes::ByteBuf;
use warren_model::{LogKind, Role};
use warren_xmpp::form::exceeds_chars;
use warren_xmpp::{Condition, Content, El, ErrorType, Head, IqType, ns};

use super::admin::{FORBIDDEN, MAX_REASON_CHARS};
use super::retract::{self, LookupPurpose};
use super::{Feature, Incoming, message};
use crate::payload::{Message, Payload};
use crate::room::Room;
use crate::state::{DecodedRow, Entry, Occupants, Refusal};

/// The room also supports version 0.2 of XEP-0425 (`MODERATE_0`), because older clients such as Gajim before 1.9 need
/// it.
pub(super) const FEATURE: Feature =
    Feature { vars: &[ns::MODERATE, ns::MODERATE_0, ns::RETRACT, ns::RETRACT_TOMBSTONE], handle };

/// No occupant id that a room computes has a colon.
const FOREIGN_ID_PREFIX: &str = "peer:";
const MAX_FOREIGN_ID_BYTES: usize = 64;

/// A moderator's request to remove a message.
#[derive(Debug)]
pub(crate) struct Request {
    pub head: Head,
    id: String,
    reason: Option<String>,
}

/// A room's announcement that a message was moderated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moderation {
    /// The message's stanza-id.
    pub id: String,
    /// The moderator's occupant JID.
    pub by: Option<Jid>,
    /// The reason that the moderator gave.
    pub reason: Option<String>,
}

impl Moderation {
    /// Parses the announcement from a message's content. Returns `None` if the message is not one.
    pub fn parse(content: &Content) -> Option<Self> {
        let retract = content.find("retract", ns::RETRACT)?;
        let inner = retract.children();
        let by = inner.find("moderated", ns::MODERATE)?.attr("by").and_then(|by| Jid::new(&by).ok());
        Some(Self { id: retract.attr("id")?.into(), by, reason: reason(&inner) })
    }
}

/// The occupant id in the moderation or the tombstone `content`, as [`foreign_occupant_id`] returns it.
pub(crate) fn foreign_moderator_id(content: &Content) -> Option<Box<str>> {
    let removal = content.find("retract", ns::RETRACT).or_else(|| content.find("retracted", ns::RETRACT))?.children();
    let details = removal.find("moderated", ns::MODERATE)?.children();
    foreign_occupant_id(&details.find("occupant-id", ns::OCCUPANT_ID)?.attr("id")?)
}

/// Marks an occupant id of another site's room, so that the site cannot name one of this room's occupants with it.
pub(crate) fn foreign_occupant_id(id: &str) -> Option<Box<str>> {
    let id = id.strip_prefix(FOREIGN_ID_PREFIX).unwrap_or(id);
    (id.len() <= MAX_FOREIGN_ID_BYTES).then(|| format!("{FOREIGN_ID_PREFIX}{id}").into())
}

fn reason(content: &Content) -> Option<String> {
    content.iter().find(|child| child.name == "reason").map(|child| child.text()).filter(|text| !text.is_empty())
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is_request() {
        return false;
    }
    let content = &incoming.stanza.content;
    let (id, children) = if let Some(moderate) = content.find("moderate", ns::MODERATE) {
        (moderate.attr("id").map(String::from), moderate.children())
    } else if let Some(apply) = content.find("apply-to", ns::FASTEN) {
        let inner = apply.children();
        let Some(moderate) = inner.find("moderate", ns::MODERATE_0) else { return false };
        (apply.attr("id").map(String::from), moderate.children())
    } else {
        return false;
    };
    let head = &incoming.stanza.head;
    let checked = may_moderate(&room.occupants, &incoming.from).map(drop).and_then(|()| match id {
        Some(id) if incoming.is(IqType::Set) && children.iter().any(|child| child.name == "retract") => Ok(id),
        _ => Err((
            ErrorType::Modify,
            Condition::BadRequest,
            "a moderation request must be an IQ set with a message id and <retract/>",
        )),
    });
    let reason = reason(&children);
    match checked {
        Err((kind, condition, text)) => room.outbox.refuse(head, kind, condition, text),
        Ok(_) if reason.as_ref().is_some_and(|reason| exceeds_chars(reason, MAX_REASON_CHARS)) => {
            room.outbox.refuse(
                head,
                ErrorType::Modify,
                Condition::PolicyViolation,
                "a reason may have at most 1,024 characters",
            );
        }
        Ok(id) => {
            let request = Request { head: head.clone(), id: id.clone(), reason };
            retract::find_message(room, &id, LookupPurpose::Moderation(Box::new(request)));
        }
    }
    true
}

/// Checks that the sender is a moderator, and returns their nick and occupant id.
fn may_moderate(occupants: &Occupants, from: &Jid) -> Result<(Box<str>, Box<str>), Refusal> {
    let moderator = occupants.by_jid(from).filter(|occupant| occupant.role == Role::Moderator);
    moderator.map(|occupant| (Box::from(&*occupant.nick), occupant.occupant_id.clone())).ok_or(FORBIDDEN)
}

/// Completes a moderation request after the room has searched for the target message, in memory or in the store.
/// `message` is that message, or `None` if it was not found. `rows` holds the message and those that follow it. Any
/// corrections of the message in `rows` are removed too.
pub(super) fn complete_moderation(
    room: &mut Room,
    request: &Request,
    message: Option<&Arc<DecodedRow>>,
    rows: &[Arc<DecodedRow>],
) {
    let moderator = request.head.from.as_ref().map_or(Err(FORBIDDEN), |from| may_moderate(&room.occupants, from));
    let checked = moderator.and_then(|moderator| match message {
        None => Err((ErrorType::Cancel, Condition::ItemNotFound, "the message does not exist or was already removed")),
        Some(subject) if room.log.is_current_subject(subject) => Err((
            ErrorType::Cancel,
            Condition::NotAllowed,
            "the current subject cannot be moderated: set a new subject instead",
        )),
        Some(message) => Ok((moderator, message)),
    });
    match checked {
        Err((kind, condition, text)) => room.outbox.refuse(&request.head, kind, condition, text),
        Ok(((nick, occupant_id), message)) => {
            room.outbox.send_result(&request.head, None);
            let content = moderation_notice(
                room.info.jid(),
                &request.id,
                Some((&nick, Some(&occupant_id))),
                request.reason.as_deref(),
            );
            let logged = publish_room_message(room, &content);
            retract::tombstone_message(room, message, rows, &logged);
        }
    }
}

/// Logs and broadcasts a message from the room itself.
fn publish_room_message(room: &mut Room, content: &Content) -> Arc<DecodedRow> {
    let logged = room.append(Entry::new(
        LogKind::Message,
        Payload::Message(Message {
            id: Some(room.log.generate_message_id(&room.info)),
            content: ByteBuf::from(content.bytes().to_vec()),
            ..Message::default()
        }),
    ));
    message::broadcast_message(room, &logged);
    logged
}

/// The content of a moderation announcement, in the formats of both version 0.3 and version 0.2 of XEP-0425. `by` is
/// the moderator's nick and, if known, occupant id.
pub fn moderation_notice(room: &BareJid, id: &str, by: Option<(&str, Option<&str>)>, reason: Option<&str>) -> Content {
    let moderator = by.map_or_else(|| room.to_string(), |(nick, _)| format!("{room}/{nick}"));
    let occupant_id = by.and_then(|(_, id)| Some(El::ns("occupant-id", ns::OCCUPANT_ID).attr("id", id?)));
    let reason_element = || reason.map(|reason| El::new("reason").text(reason));
    let moderated = El::ns("moderated", ns::MODERATE).attr("by", &moderator).children(occupant_id);
    let legacy = El::ns("moderated", ns::MODERATE_0).attr("by", &moderator).child(El::ns("retract", ns::RETRACT_0));
    Content::from_iter([
        El::ns("retract", ns::RETRACT).attr("id", id).child(moderated).children(reason_element()),
        El::ns("apply-to", ns::FASTEN).attr("id", id).child(legacy.children(reason_element())),
    ])
}
