//! "Am I still in the room?" (XEP-0410): answered from memory, by the room itself.

use warren_xmpp::{Condition, ErrorType, IqType, ns};

use super::{Feature, Incoming};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[ns::SELF_PING_OPT], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let Some(nick) = &incoming.nick else { return false };
    if !incoming.is_iq(IqType::Get, "ping", ns::PING) {
        return false;
    }
    match &incoming.sender {
        Some(own) if own == nick => {
            room.result(&incoming.stanza.head, None);
            true
        }
        // It may be the nick that he had before: his client is to know that he is in the room (XEP-0410 3.2).
        Some(_) if room.occupants.get(nick).is_none() => {
            room.refuse(
                &incoming.stanza.head,
                ErrorType::Cancel,
                Condition::ServiceUnavailable,
                "you are in the room, and nobody has this nick",
            );
            true
        }
        Some(_) => false,
        // An occupant of another site asks another one.
        None if room.sent_by_peer(&incoming.from).is_some() => false,
        None => {
            let text = "you are not in this room";
            room.refuse(&incoming.stanza.head, ErrorType::Cancel, Condition::NotAcceptable, text);
            true
        }
    }
}
