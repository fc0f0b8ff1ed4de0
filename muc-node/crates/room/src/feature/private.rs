//! Private messages (XEP-0045 7.5), which are delivered at most once and never logged.

use std::collections::VecDeque;

use jid::Jid;
use warren_model::{PrivateMessages, Role};
use warren_xmpp::{Condition, Content, El, ErrorType, Head, Kind, MessageType, StanzaError, StanzaWriter, ns};

use super::blocking::{self, Blocked};
use super::message::sanitize_message;
use super::settings::{ControlledBy, Kind as Values, Setting};
use super::{Feature, Incoming};
use crate::attachment;
use crate::room::Room;
use crate::state::{Nick, Occupants, Outbox, Refusal, RoomInfo};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// The number of delivered private messages that are remembered in order to recognise their bounces.
const MAX_RECENT_PRIVATE_MESSAGES: usize = 256;

pub(crate) const NOT_ALLOWED: &str = "you may not send private messages in this room";

pub(super) const SETTINGS: &[Setting] = &[Setting {
    var: "muc#roomconfig_allowpm",
    label: "Who may send private messages",
    kind: Values::OneOf(&[
        ("anyone", "Anyone"),
        ("participants", "Occupants with voice"),
        ("moderators", "Moderators"),
        ("none", "Nobody"),
    ]),
    controlled_by: ControlledBy::Owners,
    get: |config| {
        let value = match config.owners.private_messages {
            PrivateMessages::Anyone => "anyone",
            PrivateMessages::Participants => "participants",
            PrivateMessages::Moderators => "moderators",
            PrivateMessages::Nobody => "none",
        };
        value.to_owned()
    },
    set: |config, value| {
        config.owners.private_messages = match value {
            "participants" => PrivateMessages::Participants,
            "moderators" => PrivateMessages::Moderators,
            "none" => PrivateMessages::Nobody,
            _ => PrivateMessages::Anyone,
        };
        Ok(())
    },
}];

/// A private message from a local or remote occupant to the occupant `to`.
#[derive(Clone, Copy)]
pub(crate) struct PrivateMessage<'a> {
    pub author: &'a Jid,
    pub author_nick: &'a Nick,
    pub to: &'a str,
    pub head: &'a Head,
    /// The sanitised content.
    pub content: &'a Content,
}

/// A recently delivered private message, remembered in order to recognise an error that comes back for it. The room
/// forwards such an error to the author. Otherwise it would mistake the error for the bounce of a groupchat message,
/// which can remove the recipient from the room.
#[derive(Clone, Debug)]
struct SentPrivate {
    to: Jid,
    id: Box<str>,
    author: Jid,
    author_nick: Nick,
}

/// Delivers private messages to local occupants. Remembers the newest messages, so that errors returned for them reach
/// their authors.
#[derive(Debug, Default)]
pub(crate) struct PrivateMessenger {
    recent: VecDeque<SentPrivate>,
}

impl PrivateMessenger {
    /// Forwards the bounce of a private message to its author. Returns false if the error is not such a bounce.
    pub(super) fn forward_bounce(
        &mut self,
        incoming: &Incoming<'_>,
        error: &StanzaError,
        info: &RoomInfo,
        occupants: &Occupants,
        outbox: &mut Outbox,
    ) -> bool {
        let (Some(id), Some(nick)) = (&incoming.stanza.head.id, &incoming.nick) else { return false };
        let Some(at) =
            self.recent.iter().position(|sent| sent.to == incoming.from && sent.id == *id && sent.author_nick == *nick)
        else {
            return false;
        };
        let Some(sent) = self.recent.remove(at) else { return true };
        let from = incoming.sender.as_ref().map_or_else(|| info.jid().to_string(), |nick| info.occupant_jid(nick));
        let bytes = StanzaWriter::new(MessageType::Error)
            .from(from)
            .id(Some(id))
            .el(error.redacted())
            .finish()
            .to(&sent.author);
        if occupants.nick_of(&sent.author).is_some() {
            outbox.send(&sent.author, bytes);
        }
        true
    }

    /// Delivers a private message to all sessions of a local occupant.
    fn deliver(&mut self, message: PrivateMessage<'_>, info: &RoomInfo, occupants: &Occupants, outbox: &mut Outbox) {
        let PrivateMessage { author, author_nick, to, head, content } = message;
        let Some(target) = occupants.get(to) else { return };

        let occupant_id = occupants.get(author_nick).map(|author| &*author.occupant_id);
        let text = StanzaWriter::from_head(head)
            .from(info.occupant_jid(author_nick))
            .raw(content.bytes())
            .el(El::ns("x", ns::MUC_USER))
            .leaf("occupant-id", ns::OCCUPANT_ID, &[("id", occupant_id.unwrap_or_default())])
            .finish();
        for jid in target.sessions.iter().map(|session| &session.jid) {
            outbox.send(jid, text.to(jid));
            if let Some(id) = head.id.clone() {
                self.recent.push_back(SentPrivate {
                    to: jid.clone(),
                    id,
                    author: author.clone(),
                    author_nick: author_nick.clone(),
                });
            }
        }
        while self.recent.len() > MAX_RECENT_PRIVATE_MESSAGES {
            self.recent.pop_front();
        }
    }
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.kind() != Kind::Message || incoming.stanza.head.type_.is_error() {
        return false;
    }
    let Some(to) = &incoming.nick else { return false };
    let head = &incoming.stanza.head;
    let Some(sender) = &incoming.sender else {
        room.outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::NotAcceptable,
            "only occupants may send private messages: join first",
        );
        return true;
    };
    if incoming.is(MessageType::Groupchat) {
        room.outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::BadRequest,
            "a private message must not have type='groupchat'",
        );
        return true;
    }
    if !may_send_private(&room.info, &room.occupants, sender) {
        room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, NOT_ALLOWED);
        return true;
    }
    let content = sanitize_message(&incoming.stanza.content);
    let message = PrivateMessage { author: &incoming.from, author_nick: sender, to, head, content: &content };
    let checked = attachment::check_uploads(room.view(), &incoming.from, &content, None);
    if let Err((kind, condition, text)) = checked.and_then(|()| route(room, message)) {
        room.outbox.refuse(head, kind, condition, text);
    }
    true
}

/// Delivers a private message, or sends it towards the recipient's site (XEP-0289 5.6).
pub(crate) fn route(room: &mut Room, message: PrivateMessage<'_>) -> Result<(), Refusal> {
    let Some(target) = room.occupants.get(message.to) else {
        return Err((ErrorType::Cancel, Condition::ItemNotFound, "no occupant has this nick"));
    };
    match blocking::check(&room.info, &room.occupants, (message.author, message.author_nick), target) {
        Ok(()) => {}
        Err(Blocked::Openly(refusal)) => return Err(refusal),
        Err(Blocked::Silently) => return Ok(()),
    }
    if !target.is_local() {
        return room.federation().sender().sequence().send_private_to_peer(message);
    }
    if target.sessions.iter().any(|s| !room.delivery.path_is_up(s.jid.domain().as_str())) {
        // Private messages are not resent after an outage, so return an error instead of losing this one silently.
        return Err((ErrorType::Wait, Condition::RecipientUnavailable, "this occupant's server cannot be reached now"));
    }
    room.features.private_messages.deliver(message, &room.info, &room.occupants, &mut room.outbox);
    super::push::on_private_message(room, message);
    Ok(())
}

/// Whether the occupant's role permits private messages.
pub(crate) fn may_send_private(info: &RoomInfo, occupants: &Occupants, nick: &str) -> bool {
    let role = occupants.get(nick).map_or_default(|occupant| occupant.role);
    match info.config().owners.private_messages {
        PrivateMessages::Anyone => true,
        PrivateMessages::Participants => role >= Role::Participant,
        PrivateMessages::Moderators => role >= Role::Moderator,
        PrivateMessages::Nobody => false,
    }
}
