//! Equal sites share their people's phones (`docs/internals/protocol-people.md#phones`).
//!
//! The leader runs the protocol on a copy of the stored phones. The caller passes it each change of the store, and stores
//! what has arrived. Each term starts with a comparison, so a write that is lost needs no other repair.

mod exchange;
#[cfg(test)]
mod tests;

use warren_model::Now;
use warren_model::phone::Phones;
use warren_room::Site;
use warren_xmpp::{Kind, Stanza, ns};

pub(crate) use self::exchange::Exchange;
use crate::delivery::send_reply;
use crate::fleet::View;
use crate::{Frame, Node};

/// Starts the id of each request.
const ID_PREFIX: &str = "phones-";

/// `is_complete` says that `phones` is the whole content of the store.
pub(crate) fn handle_stored(node: &mut Node, phones: Phones, is_complete: bool, now: Now) {
    if is_complete {
        node.phones = Some(Exchange::default());
    }
    if let Some(exchange) = &mut node.phones {
        exchange.merge_stored(phones);
    }
    send_due_requests(node, now);
}

pub(crate) fn handle_view(node: &mut Node, view: &View, now: Now) {
    if let Some(exchange) = &mut node.phones {
        exchange.update_links(node.cluster.term(), node.config.site(), &view.reachable, now);
    }
    send_due_requests(node, now);
}

fn send_due_requests(node: &mut Node, now: Now) {
    if node.cluster.is_leader()
        && let Some(exchange) = &mut node.phones
    {
        for (peer, request) in exchange.poll(node.config.site(), now) {
            node.egress.queue_for_peer(peer, request, now);
        }
    }
}

/// Whether a stanza for the service belongs to this protocol.
pub(crate) fn accepts(stanza: &Stanza, site: &Site) -> bool {
    let head = &stanza.head;
    head.kind() == Kind::Iq
        && head.id.as_deref().is_some_and(|id| id.starts_with(ID_PREFIX))
        && head.from.as_ref().and_then(|from| site.peers.get(from.as_str())).is_some_and(|peer| peer.is_equal)
        && (head.type_.is_iq_response() || stanza.content.has("phones", ns::WARREN_FMUC))
}

/// Takes a stanza to the leader. If that fails, the request is repeated.
pub(crate) fn route(node: &mut Node, stanza: Stanza, now: Now) {
    if node.cluster.is_leader() {
        handle_stanza(node, &stanza, now);
    } else if let Some(leader) = node.cluster.leader() {
        node.cluster.send(leader, Frame::Service(Box::new(stanza)), &mut node.requests);
    }
}

pub(crate) fn handle_stanza(node: &mut Node, stanza: &Stanza, now: Now) {
    if node.cluster.is_leader()
        && let Some(exchange) = &mut node.phones
    {
        send_reply(&mut node.egress, exchange.handle(stanza));
        send_due_requests(node, now);
    }
}
