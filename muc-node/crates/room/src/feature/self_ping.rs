//! Self-ping (XEP-0410), with which a client checks that it is still joined. The room answers without forwarding the
//! ping.

use warren_xmpp::{Condition, ErrorType, IqType, ns};

use super::{Feature, Incoming, iq};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[ns::SELF_PING_OPT], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let Some(nick) = &incoming.nick else { return false };
    if !incoming.is_iq(IqType::Get, "ping", ns::PING) {
        return false;
    }
    match &incoming.sender {
        Some(own) if own == nick => {
            room.outbox.send_result(&incoming.stanza.head, None);
            true
        }
        // The client may have pinged a nick that it no longer has. Under XEP-0410 3.2, a client takes
        // `service-unavailable` to mean that it is still joined.
        Some(_) if room.occupants.get(nick).is_none_or(|it| room.info.conceals(it)) => {
            room.outbox.refuse(
                &incoming.stanza.head,
                ErrorType::Cancel,
                Condition::ServiceUnavailable,
                "you are in the room, but no occupant has this nick",
            );
            true
        }
        Some(_) => false,
        // A ping from an occupant on another site is not a self-ping. Leave it to the `iq` feature, which forwards it.
        None if iq::resolve_remote_sender(&room.occupants, &room.federation, &incoming.from).is_some() => false,
        None => {
            let text = "you are not in this room";
            room.outbox.refuse(&incoming.stanza.head, ErrorType::Cancel, Condition::NotAcceptable, text);
            true
        }
    }
}
