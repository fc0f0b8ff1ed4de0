//! Takes an incoming stanza through three steps: rate limiting, routing to the node that owns its room, and delivery to
//! the room. [`crate::admission`] and [`crate::router`] make the decisions, and this module carries them out.

use std::sync::Arc;

use bytes::Bytes;
use jid::BareJid;
use warren_egress::{Consumed, Egress};
use warren_model::conversation::is_conversation;
use warren_model::{Now, Shard};
use warren_room::{JoinRefusal, PeeringEvent, conversation, rejection};
use warren_xmpp::direct::opens_room;
use warren_xmpp::{Condition, ErrorType, PresenceType, Stanza, error_reply};

use crate::admission::{MAX_FANOUT_BYTES, Refused};
use crate::config::ConfigState;
use crate::delivery::{finish, refuse_forwarded};
use crate::router::{Finished, Route, room_of};
use crate::{Frame, Node, Request, service};

/// While at least this many bytes of output are unsent, the node does not release stanzas that a rate limit has
/// delayed. The rate limits alone are not enough, because the XMPP server may read more slowly than they allow.
const BUSY_LINK_BYTES: usize = MAX_FANOUT_BYTES / 2;

/// Where a stanza comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The stanza has just arrived from the XMPP network.
    Link,
    /// The stanza has just arrived from a client of this node, or the node sends it on behalf of a direct user.
    Gateway,
    /// The stanza has already waited for its rate limits.
    DelayQueue,
}

/// How far [`dispatch`] has taken a stanza.
enum Progress {
    /// The stanza is handled, apart from sending this reply.
    Done(Option<Bytes>),
    /// The delay queue, the router or the room host has the stanza, and must finish it.
    PassedOn,
}

/// Takes a stanza to its room, to the node that owns the room, or to the service.
pub(crate) fn handle_stanza(node: &mut Node, stanza: Stanza, source: Source, now: Now) {
    let ack = stanza.ack.share();
    if let Progress::Done(reply) = dispatch(node, stanza, source, now) {
        finish(node, Finished { ack, reply });
    }
}

fn dispatch(node: &mut Node, mut stanza: Stanza, source: Source, now: Now) -> Progress {
    if source == Source::Link {
        if node.direct.is_forged(&stanza, now.mono) {
            node.admission.count_refusal("clients.domain");
            return Progress::Done(None);
        }
        // The response to a ping confirms that earlier output was delivered, so it must reach the node that sent the
        // ping.
        if let Some(pinger) = node.cluster.pinged_by(&stanza) {
            node.requests.push(Request::Frame(pinger, Frame::Pong(Box::new(stanza))));
            return Progress::Done(None);
        }
        if node.egress.handle_stanza(&stanza, now) == Consumed::Yes || !service::protocols::admit(node, &stanza, now) {
            return Progress::Done(None);
        }
    }
    let is_foreign = stanza.head.to.as_ref().is_none_or(|to| to.domain().as_str() != node.domain());
    if source != Source::DelayQueue {
        if is_foreign && !(source == Source::Gateway && opens_room(&stanza)) {
            tracing::debug!(to = ?stanza.head.to, "ignoring a stanza for a domain that this node does not serve");
            return Progress::Done(None);
        }
        stanza = match node.admission.admit(stanza, node.config.site(), now.mono) {
            Ok(Some(admitted)) => admitted,
            Ok(None) => return Progress::PassedOn,
            Err(Refused(error)) => return Progress::Done(error),
        };
    }
    if is_foreign {
        service::locate_room(node, stanza, now);
        return Progress::Done(None);
    }

    let Some(room) = room_of(&stanza).filter(|to| to.node().is_some()) else {
        service::handle_stanza(node, stanza, now);
        return Progress::Done(None);
    };
    // Only direct users have conversations. The room's own response would reveal whether it exists.
    if is_conversation(&room)
        && !node.direct.is_from_direct_user(&stanza)
        && !conversation::is_between_copies(&stanza, node.config.site())
    {
        let text = Some(conversation::NOT_A_MEMBER);
        return Progress::Done(error_reply(&stanza.head, None, ErrorType::Auth, Condition::Forbidden, text));
    }
    // The fan-out limit bounds the bytes that a room sends because of one stanza. It applies only to users, because
    // peer sites have their own limits.
    let peers = &node.config.site().peers;
    let from_user = stanza.head.from.as_ref().is_some_and(|from| !peers.contains_key(from.domain().as_str()));
    let checked = from_user.then(|| {
        node.admission.check_fanout(&stanza, node.cluster.recipients_in(&room, stanza.head.kind(), &node.host))
    });
    let estimate = match checked.transpose() {
        Ok(estimate) => estimate,
        Err(Refused(error)) => return Progress::Done(error),
    };

    let (stanza, sent_before) = (Arc::new(stanza), node.host.sent_bytes());
    let charge = estimate.map(|estimate| (stanza.clone(), estimate));
    route_to(node, room, stanza, now);

    if let Some((stanza, estimate)) = charge {
        // Charge the sender's fan-out limit with the estimate or with the room's actual output, whichever is larger.
        // The actual output is known only if the room is on this node and handled the stanza at once. An available
        // presence is charged only the estimate, because the room throttles the response to a join separately.
        let measurable = stanza.head.type_ != PresenceType::Available && !stanza.head.type_.is_error();
        let measured = if measurable { node.host.sent_bytes().wrapping_sub(sent_before) } else { 0 };
        node.admission.charge_fanout(&stanza, estimate.max(measured), &node.config.site().limits, now.mono);
    }
    Progress::PassedOn
}

/// Carries out a routing decision.
pub(crate) fn deliver(node: &mut Node, route: Route, now: Now) {
    match route {
        Route::Local { room, stanza, routed } => {
            node.monitor.count_received(&stanza, node.config.site());
            match node.admission.check_peer_join(&room, &stanza, node.config.site(), &node.host) {
                Ok(()) => node.host.handle_stanza(room, stanza, routed, now),
                Err(peer) => {
                    let refused = PeeringEvent::JoinRefused(JoinRefusal::TooManyRooms);
                    node.monitor.observe_peering(&room, &peer, &refused, node.config.site(), now);
                    let reply = rejection(&room, &peer, &JoinRefusal::TooManyRooms);
                    match routed {
                        Some(routed) => refuse_forwarded(node, routed, reply),
                        None => finish(node, Finished { ack: stanza.ack.share(), reply: Some(reply) }),
                    }
                }
            }
        }
        Route::Send(to, frame) => node.requests.push(Request::Frame(to, frame)),
        Route::AwaitView => node.cluster.request_view(&mut node.requests),
        Route::AwaitOwner | Route::Drop => {}
    }
}

/// Routes a stanza without applying rate limits, because the service generated it or it has already passed them.
pub(crate) fn route(node: &mut Node, stanza: impl Into<Arc<Stanza>>, now: Now) {
    let stanza = stanza.into();
    if let Some(room) = room_of(&stanza) {
        route_to(node, room, stanza, now);
    }
}

fn route_to(node: &mut Node, room: BareJid, stanza: Arc<Stanza>, now: Now) {
    // A direct user's leave must not time out. It is never resent, so the session would stay in the room.
    let is_final_leave = stanza.head.type_ == PresenceType::Unavailable && node.direct.is_from_direct_user(&stanza);
    let route = node.router.route(room, stanza, &node.cluster, (!is_final_leave).then_some(now.mono));
    deliver(node, route, now);
}

/// Resends the unacknowledged stanzas that this node forwarded for these shards, in order and with their original
/// sequence numbers. Called when the shards have a new owner, or when their owner has reconnected.
pub(crate) fn resend(node: &mut Node, shards: impl Fn(Shard) -> bool, now: Now) {
    for n in node.router.retained_for(shards) {
        let route = node.router.resend(n, &node.cluster);
        deliver(node, route, now);
    }
}

/// Retries the stanzas from other nodes that were held back because this node's shard ownership table was outdated.
pub(crate) fn retry_awaiting_view(node: &mut Node, now: Now) {
    for forwarded in node.router.take_awaiting_view() {
        let route = node.router.receive(forwarded, &node.cluster);
        deliver(node, route, now);
    }
}

/// Handles the delayed stanzas that are due.
pub(crate) fn release_delayed(node: &mut Node, now: Now) {
    while !is_link_busy(&node.egress, &node.config)
        && let Some(stanza) = node.admission.release(&node.config.site().limits, now.mono)
    {
        handle_stanza(node, stanza, Source::DelayQueue, now);
    }
}

/// Handles all delayed stanzas, because the node is about to stop.
pub(crate) fn flush_delayed(node: &mut Node, now: Now) {
    while let Some(stanza) = node.admission.release_early() {
        handle_stanza(node, stanza, Source::DelayQueue, now);
    }
}

/// Whether so much output is unsent that rate-limited stanzas must stay queued. Always false in S2S mode, where one
/// slow server must not delay the others.
pub(crate) fn is_link_busy(egress: &Egress, config: &ConfigState) -> bool {
    egress.queued_bytes() >= BUSY_LINK_BYTES && !config.shares_rooms()
}
