//! What the service itself tells a room, because an admin of the service wants it (`commands`).

use warren_xmpp::{MessageType, StanzaWriter, ns};

use super::{Feature, Incoming};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    // Its server vouches that nobody else has this address.
    if !incoming.stanza.head.type_.is_normal_message() || *incoming.from.as_str() != *room.site.domain {
        return false;
    }
    let content = &incoming.stanza.content;
    if let Some(destroy) = content.find("destroy", ns::MUC_OWNER) {
        // It may have been declared a moment ago.
        if !room.is_declared() {
            let reason = Some(destroy.text()).filter(|reason| !reason.is_empty());
            room.reserve_address(None, None);
            room.destroy(reason.as_deref(), None, None);
        }
        return true;
    }
    // Shown once, and in no log.
    let text = StanzaWriter::new(MessageType::Groupchat).from(room.jid.as_str()).raw(content.bytes()).finish();
    room.broadcast(None, text);
    true
}
