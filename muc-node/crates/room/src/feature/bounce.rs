//! Errors that come back: who is gone, and who only cannot be reached now (XEP-0045 11.1 and 17.4).

use warren_xmpp::{Condition, Kind, MessageType, StanzaError, StanzaWriter};

use super::{Feature, Incoming};
use crate::payload::{Cause, Leave};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// Conditions by which an occupant's own server says that this session is no more.
/// Not `recipient-unavailable`: Prosody makes it itself for live users when a stream dies.
const GONE: &[Condition] = &[
    Condition::ServiceUnavailable,
    Condition::Gone { new_address: None },
    Condition::ItemNotFound,
    Condition::Redirect { new_address: None },
    Condition::JidMalformed,
];

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.stanza.head.type_.is_error() || incoming.kind() == Kind::Iq {
        return false;
    }
    // From here on the stanza is taken: an error is never answered (RFC 6120 8.3.1).
    let Some(error) = StanzaError::read(&incoming.stanza.content) else { return true };
    if incoming.kind() == Kind::Message && room.private_bounced(incoming, &error) {
        return true;
    }
    let Some(nick) = &incoming.sender else { return true };
    let by_us = error.by.as_ref().is_some_and(|by| by.domain().as_str() == &*room.site.domain);
    // Only an answer to a groupchat message proves anything: presence is never bounced by a server
    // that lives, and private messages and IQs bounce for other reasons.
    if incoming.kind() == Kind::Message && !by_us && GONE.contains(&error.condition) {
        let why = Leave { cause: Cause::Technical, ..Leave::default() };
        room.remove_session(nick, &incoming.from, &why);
    }
    true
}

impl Room {
    /// Whether this is the bounce of a private message: then it goes to the author.
    fn private_bounced(&mut self, incoming: &Incoming<'_>, error: &StanzaError) -> bool {
        let (Some(id), Some(nick)) = (&incoming.stanza.head.id, &incoming.nick) else { return false };
        let Some(at) = self
            .private
            .iter()
            .position(|sent| sent.to == incoming.from && sent.id == *id && sent.author_nick == *nick)
        else {
            return false;
        };
        let Some(sent) = self.private.remove(at) else { return true };
        let from = incoming.sender.as_ref().map_or_else(|| self.jid.to_string(), |nick| self.occupant_jid(nick));
        let bytes = StanzaWriter::new(MessageType::Error)
            .from(from)
            .id(Some(id))
            .el(error.redacted())
            .finish()
            .to(&sent.author);
        if self.occupants.nick_of(&sent.author).is_some() {
            self.send(&sent.author, bytes);
        }
        true
    }
}
