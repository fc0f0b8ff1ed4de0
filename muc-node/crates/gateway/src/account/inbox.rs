//! Selects the messages that are stored for an offline user (XEP-0160): invitations, and notifications from rooms.

use bytes::Bytes;
use jid::BareJid;
use warren_model::UnixMs;
use warren_xmpp::{El, MessageType, Stanza, ns};

/// A message that is ready to be stored.
#[derive(Debug)]
pub struct OfflineMessage {
    /// The recipient.
    pub account: BareJid,
    /// Whether the message invites the recipient to a room.
    pub is_invitation: bool,
    /// Identifies what the message is about. It is equal for two invitations to one room, and for a message that a room
    /// has sent twice.
    pub topic: Vec<u8>,
    /// The complete stanza, with the time at which it was first stored (XEP-0203).
    pub stanza: Bytes,
}

impl OfflineMessage {
    /// Returns `None` for a stanza that has no meaning later.
    pub fn new(message: &Stanza, now: UnixMs) -> Option<Self> {
        let (from, account) = (message.head.from.as_ref()?, message.head.to.as_ref()?.to_bare());
        let muc = message.content.find("x", ns::MUC_USER).map_or_default(|x| x.children());
        let is_invitation = muc.has("invite", ns::MUC_USER);
        let has_meaning = is_invitation || muc.has("decline", ns::MUC_USER) || message.content.has("body", ns::CLIENT);
        if !has_meaning || !message.head.type_.is_normal_message() && message.head.type_ != MessageType::Chat {
            return None;
        }
        let undated = message.content.filter(|child| !child.is("delay", ns::DELAY));
        let subject = match &message.head.id {
            _ if is_invitation => &[][..],
            Some(id) => id.as_bytes(),
            None => undated.bytes(),
        };
        let topic = [from.as_str().as_bytes(), b"\0", subject].concat();
        let mut stored = Stanza::new(message.head.clone(), message.content.clone());
        stored.head.to = Some(account.clone().into());
        if !stored.content.has("delay", ns::DELAY) {
            let delay = El::ns("delay", ns::DELAY).attr("from", account.domain().as_str());
            stored.content.push(delay.attr("stamp", now.to_string()));
        }
        Some(Self { account, is_invitation, topic, stanza: stored.to_bytes() })
    }
}
