//! The subject (XEP-0045 8.1): a message with `<subject/>` and neither body nor thread.

use warren_model::{LogKind, Role};
use warren_xmpp::form::is_true;
use warren_xmpp::{ChildRef, Condition, Content, ErrorType, MessageType, ns};

use super::settings::{ControlledBy, Kind, Setting, flag};
use super::{Feature, Incoming, message};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

pub(super) const SETTINGS: &[Setting] = &[Setting {
    var: "muc#roomconfig_changesubject",
    label: "Occupants with voice may change the subject",
    kind: Kind::Boolean,
    controlled_by: ControlledBy::Declaration,
    get: |config| flag(config.participants_may_set_subject),
    set: |config, value| {
        config.participants_may_set_subject = is_true(value);
        Ok(())
    },
}];

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.is(MessageType::Groupchat) || incoming.nick.is_some() || !is_subject(&incoming.stanza.content) {
        return false;
    }
    let needed = if room.info.config().participants_may_set_subject { Role::Participant } else { Role::Moderator };
    let role = incoming.sender.as_ref().and_then(|nick| room.occupants.get(nick)).map(|occupant| occupant.role);
    if role.is_some_and(|role| role < needed) {
        let text = match needed {
            Role::Moderator => "only moderators may change the subject of this room",
            _ => "you do not have voice in this room: ask a moderator for it",
        };
        room.outbox.refuse(&incoming.stanza.head, ErrorType::Auth, Condition::Forbidden, text);
    } else {
        message::handle_groupchat(room, incoming, LogKind::Subject);
    }
    true
}

/// Whether a message sets the subject; with a body or a thread it is an ordinary message.
pub(crate) fn is_subject(content: &Content) -> bool {
    content.has("subject", ns::CLIENT) && !content.has("body", ns::CLIENT) && !content.has("thread", ns::CLIENT)
}

/// Removes each `<subject/>` that does not set the subject, unless a body with text tells clients so. Many clients
/// ignore namespaces, threads and empty bodies, and would show a subject that its sender had no right to set.
pub(super) fn remove_lookalikes(content: &Content) -> Content {
    if !content.iter().any(|child| child.name == "subject") {
        return content.clone();
    }
    let has_text = |body: ChildRef<'_>| body.text().chars().any(|c| !c.is_whitespace() && c != '\u{feff}');
    let is_unambiguous = is_subject(content)
        || content.has("body", ns::CLIENT) && content.iter().filter(|child| child.name == "body").all(has_text);
    content.filter(|child| child.name != "subject" || is_unambiguous && child.ns == ns::CLIENT)
}
