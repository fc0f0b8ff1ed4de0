//! Error responses for stanzas that the host rejects on a room's behalf.

use std::collections::VecDeque;

use bytes::Bytes;
use jid::BareJid;
use warren_room::{Site, conversation};
use warren_store::StoreError;
use warren_xmpp::{Condition, ErrorType, Kind, PresenceType, Stanza, error_reply, ns};

use crate::host::hosted::HostedRoom;
use crate::host::io::Out;
use crate::host::queued_input::{InputKind, QueuedInput};

impl HostedRoom {
    /// Rejects an input with the error that `build_error` returns. It returns `None` if the stanza must not be answered.
    pub(super) fn refuse(
        &mut self,
        item: &QueuedInput,
        build_error: impl FnOnce(&BareJid, &Stanza) -> Option<Bytes>,
        out: &mut VecDeque<Out>,
    ) {
        if let Some(routed) = item.routed {
            self.dedup.mark_decided(routed);
            if item.is_chat_message() {
                self.dedup.mark_refused(routed);
            }
        }
        finish(item, item.stanza().and_then(|stanza| build_error(&self.jid, stanza)), out);
    }
}

/// Acknowledges an input to the node that forwarded it, or to the stream that carried it.
///
/// The reply to a forwarded stanza goes to the forwarding node together with the acknowledgement. Until that node has
/// the acknowledgement, it may resend the stanza to the room's next owner. An error sent directly to the user could
/// therefore concern a stanza that later succeeds.
pub(super) fn finish(item: &QueuedInput, reply: Option<Bytes>, out: &mut VecDeque<Out>) {
    // A reply to the site's own service would leave through the link.
    let addresses = item.stanza().and_then(|stanza| stanza.head.from.as_ref().zip(stanza.head.to.as_ref()));
    let reply = if addresses.is_some_and(|(from, to)| from.as_str() == to.domain().as_str()) { None } else { reply };
    let ack = item.stanza().map(|stanza| &stanza.ack).filter(|ack| ack.is_awaited());
    out.extend(match (item.routed, ack, reply) {
        (Some(routed), _, Some(reply)) => Some(Out::HandledWithReply(routed, reply)),
        (Some(routed), _, None) => Some(Out::Handled(routed)),
        (None, Some(ack), reply) => Some(Out::Finished(ack.share(), reply)),
        (None, None, reply) => reply.map(Out::Reply),
    });
}

fn error(room: &BareJid, stanza: &Stanza, kind: ErrorType, condition: Condition, text: &str) -> Option<Bytes> {
    error_reply(&stanza.head, Some(room.as_str()), kind, condition, Some(text))
}

/// The room could not be loaded in time. This error does not make a client leave the room (XEP-0410), and a federated
/// room treats it as a temporary outage.
pub(super) fn parked_too_long(room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
    error(room, stanza, ErrorType::Wait, Condition::RemoteServerTimeout, "the room is temporarily unavailable")
}

/// The room's input queue is full.
pub(super) fn queue_full(room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
    try_later(room, stanza, "the room is overloaded: try again later")
}

/// The store keeps its remaining space for other writers. A presence update gets no error, which would end its session.
pub(super) fn store_too_full(room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
    if stanza.head.kind() == Kind::Presence && !stanza.content.has("x", ns::MUC) {
        return None;
    }
    try_later(room, stanza, "this was not stored, because the service's store is too full: tell its administrator")
}

/// The stanza was refused before, and the error may not have reached its sender.
pub(super) fn refused_before(room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
    try_later(room, stanza, "this was not accepted: try again")
}

/// All attempts to write the stanza's rows failed, so it is certain that the stanza had no effect.
pub(super) fn not_stored(room: &BareJid, stanza: &Stanza, why: &str) -> Option<Bytes> {
    try_later(room, stanza, &format!("this could not be stored, because {}", store_failure(why)))
}

/// Answers the archive queries of a room whose state is about to be discarded. `cause` is for the user.
pub(super) fn interrupted_queries(hosted: &HostedRoom, cause: &str, out: &mut VecDeque<Out>) {
    let Some(room) = hosted.room() else { return };
    let text = format!("the query was interrupted, because {cause}");
    for query in hosted.barrier.interrupted_queries(room) {
        let by = Some(hosted.jid.as_str());
        let error = error_reply(query, by, ErrorType::Wait, Condition::ResourceConstraint, Some(&text));
        out.extend(error.map(Out::Reply));
    }
}

/// The cause and the remedy for a user. The store's own text is for the log, because it can name servers and files.
pub(super) fn store_failure(why: &str) -> &'static str {
    if StoreError::describes_full_store(why) {
        "the service's store is full: tell its administrator"
    } else {
        "the service's store has failed: try again later"
    }
}

/// Builds a temporary error. Returns `None` for an unavailable presence, because a user who has left cannot act on the
/// error.
fn try_later(room: &BareJid, stanza: &Stanza, text: &str) -> Option<Bytes> {
    let leaves = stanza.head.type_ == PresenceType::Unavailable;
    (!leaves).then(|| error(room, stanza, ErrorType::Wait, Condition::ResourceConstraint, text)).flatten()
}

/// Rejects an input for a room that does not exist. `why` explains to a joining user why the room was not created
/// (XEP-0045 7.2.11, 10.1.1).
pub(super) fn absent(room: &BareJid, item: &QueuedInput, why: &str, site: &Site, out: &mut VecDeque<Out>) {
    let call = item.stanza().and_then(|stanza| warren_room::recovery_call::Call::read(stanza, site));
    out.extend(call.and_then(|call| warren_room::request_for_offer(room, &call)).map(Out::Reply));
    let answer = if let InputKind::Stanza(stanza) = &item.kind {
        let join = stanza.content.has("x", ns::MUC);
        let available = stanza.head.type_ == PresenceType::Available;
        match stanza.head.kind() {
            _ if conversation::is_between_copies(stanza, site) => conversation::refusal_without_copy(stanza, site),
            Kind::Presence if !available => None,
            Kind::Presence if warren_room::copy::is_offer(stanza) || warren_room::is_move_request(stanza) => {
                error(room, stanza, ErrorType::Cancel, Condition::NotAcceptable, why)
            }
            Kind::Presence if join => error(room, stanza, ErrorType::Cancel, Condition::NotAllowed, why),
            // This may be a self-ping from a client that missed the room's destruction because the node crashed. Avoid
            // `item-not-found`, which would tell the client that it is still joined (XEP-0410 3.2).
            Kind::Iq if stanza.head.to.as_ref().is_some_and(|to| to.resource().is_some()) => {
                let (kind, condition) = warren_room::non_occupant_error(stanza);
                error(room, stanza, kind, condition, "there is no such room")
            }
            // This informs a client that still considers itself an occupant that the room is gone.
            Kind::Presence | Kind::Message | Kind::Iq => {
                error(room, stanza, ErrorType::Cancel, Condition::ItemNotFound, "there is no such room")
            }
        }
    } else {
        None
    };
    finish(item, answer, out);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use warren_model::{Incarnation, Routed};

    use super::*;

    #[test]
    fn error_for_routed_stanza_is_sent_by_its_source() {
        let room = BareJid::new("room@rooms.lit").unwrap();
        let message = Stanza::parse(b"<message from='a@a.lit/x' to='room@rooms.lit' id='1'/>").unwrap();
        let refused = |routed| {
            let item = QueuedInput::routed(InputKind::Stanza(Arc::new(message.clone())), routed, Duration::ZERO);
            let mut out = VecDeque::new();
            finish(&item, queue_full(&room, &message), &mut out);
            Vec::from(out)
        };
        let routed = Routed { source: Incarnation(7), n: 3 };
        assert!(
            matches!(&refused(Some(routed))[..], [Out::HandledWithReply(Routed { n: 3, .. }, _)]),
            "the host must not send its own reply"
        );
        assert!(matches!(&refused(None)[..], [Out::Reply(_)]));
    }
}
