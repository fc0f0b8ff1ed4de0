//! What senders are told when no room answers them.

use bytes::Bytes;
use jid::BareJid;
use warren_model::Routed;
use warren_xmpp::{Condition, ErrorType, Kind, PresenceType, Stanza, error_reply, ns};

use crate::io::Out;
use crate::item::{InputKind, QueuedInput};

/// One of the answers below.
type Answer = fn(&BareJid, &Stanza) -> Option<Bytes>;

/// Answers whoever sent this, and whoever routed it.
pub(crate) fn refuse(room: &BareJid, item: &QueuedInput, answer: Answer, out: &mut Vec<Out>) {
    let answer = match &item.kind {
        InputKind::Stanza(stanza) => answer(room, stanza),
        _ => None,
    };
    reply(answer, item.routed, out);
}

/// Whoever routed it also answers, when nothing is left to do: until then the next owner of the room may still take it.
pub(crate) fn reply(answer: Option<Bytes>, routed: Option<Routed>, out: &mut Vec<Out>) {
    match (answer, routed) {
        (Some(answer), Some(routed)) => out.push(Out::Answered(routed, answer)),
        (answer, routed) => {
            out.extend(answer.map(Out::Reply));
            handled(routed, out);
        }
    }
}

/// Tells a source that nothing of its stanza is left to do.
pub(crate) fn handled(routed: Option<Routed>, out: &mut Vec<Out>) {
    out.extend(routed.map(Out::Handled));
}

fn error(room: &BareJid, stanza: &Stanza, kind: ErrorType, condition: Condition, text: &str) -> Option<Bytes> {
    error_reply(&stanza.head, Some(room.as_str()), kind, condition, Some(text))
}

/// The room could not be loaded in time. Clients stay in a room that answers so (XEP-0410), and no peer
/// concludes anything but that the path is bad.
pub(crate) fn parked_too_long(room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
    error(room, stanza, ErrorType::Wait, Condition::RemoteServerTimeout, "the room is not reachable at the moment")
}

/// Too much waits for this room.
pub(crate) fn queue_full(room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
    try_later(room, stanza, "too much is waiting in this room: try later")
}

/// The store did not take it, twice; so it is known that it did not happen.
pub(crate) fn not_stored(room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
    try_later(room, stanza, "this could not be stored: try again later")
}

/// A leave is not answered: there is nothing that its sender could do.
fn try_later(room: &BareJid, stanza: &Stanza, text: &str) -> Option<Bytes> {
    let leaves = stanza.head.type_ == PresenceType::Unavailable;
    (!leaves).then(|| error(room, stanza, ErrorType::Wait, Condition::ResourceConstraint, text)).flatten()
}

/// There is no such room; `why` tells whoever wanted to join why he has not made it (XEP-0045 7.2.11, 10.1.1).
pub(crate) fn absent(room: &BareJid, item: &QueuedInput, why: &str, out: &mut Vec<Out>) {
    let answer = if let InputKind::Stanza(stanza) = &item.kind {
        let join = stanza.content.has("x", ns::MUC);
        let available = stanza.head.type_ == PresenceType::Available;
        match stanza.head.kind() {
            Kind::Presence if !available => None,
            Kind::Presence if join => error(room, stanza, ErrorType::Cancel, Condition::NotAllowed, why),
            // Who asks from inside, as a self-ping does, may not have been told that the room was destroyed: a node may die
            // before that. "Not found" would mean to his client that he is still in it (XEP-0410 3.2).
            Kind::Iq if stanza.head.to.as_ref().is_some_and(|to| to.resource().is_some()) => {
                let (kind, condition) = warren_room::non_occupant_error(stanza);
                error(room, stanza, kind, condition, "there is no such room")
            }
            // Whoever believes to be in the room learns that it is not there.
            Kind::Presence | Kind::Message | Kind::Iq => {
                error(room, stanza, ErrorType::Cancel, Condition::ItemNotFound, "there is no such room")
            }
        }
    } else {
        None
    };
    reply(answer, item.routed, out);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use warren_model::Incarnation;

    use super::*;

    #[test]
    fn whoever_routed_a_stanza_answers_its_sender() {
        let room = BareJid::new("room@rooms.lit").unwrap();
        let message = Stanza::parse(b"<message from='a@a.lit/x' to='room@rooms.lit' id='1'/>").unwrap();
        let refused = |routed| {
            let item = QueuedInput::routed(InputKind::Stanza(Arc::new(message.clone())), routed, Duration::ZERO);
            let mut out = Vec::new();
            refuse(&room, &item, not_stored, &mut out);
            out
        };
        let routed = Routed { source: Incarnation(7), n: 3 };
        assert!(matches!(&refused(Some(routed))[..], [Out::Answered(Routed { n: 3, .. }, _)]), "and nobody else");
        assert!(matches!(&refused(None)[..], [Out::Reply(_)]));
    }
}
