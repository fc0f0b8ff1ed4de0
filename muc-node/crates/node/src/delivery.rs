//! The outbound side of a node. Passes the rooms' stanzas to [`Egress`] for sending, and the rooms' writes to the
//! store. Tells the rooms when a remote domain becomes reachable or unreachable.

use bytes::Bytes;
use warren_egress::{Egress, Event};
use warren_model::{Now, Routed};
use warren_room::{Effect, JoinRefusal, PeeringEvent};
use warren_store::Work;
use warren_xmpp::broadcast::Output;
use warren_xmpp::broadcast::PathState;

use crate::cluster::ownership;
use crate::host::Out;
use crate::router::Finished;
use crate::{Node, Request, admin, inbound, recovery, service};

/// Drains room outputs, egress events and the stanzas that the node sends for direct users, until none are left.
pub(crate) fn drain(node: &mut Node, now: Now) {
    loop {
        if let Some(out) = node.host.poll() {
            handle_host_output(node, out, now);
        } else if let Some(event) = node.egress.poll() {
            handle_egress_event(node, event, now);
        } else {
            let stanzas = node.direct.take_stanzas_for_rooms();
            if stanzas.is_empty() {
                return;
            }
            for stanza in stanzas {
                inbound::handle_stanza(node, stanza, inbound::Source::Gateway, now);
            }
        }
    }
}

/// Queues a reply, if there is one.
pub(crate) fn send_reply(egress: &mut Egress, reply: Option<Bytes>) {
    if let Some(bytes) = reply {
        egress.queue_reply(bytes);
    }
}

/// Sends the reply to a stanza that this node has received, and acknowledges the stanza to its stream.
pub(crate) fn finish(node: &mut Node, Finished { ack, reply }: Finished) {
    match reply {
        Some(error) if node.direct.is_refusal(&error) => node.direct.refuse(error, ack),
        reply => {
            send_reply(&mut node.egress, reply);
            ack.acknowledge();
        }
    }
}

/// Responds to a forwarded stanza that no room will handle. The node that forwarded it sends the reply.
pub(crate) fn refuse_forwarded(node: &mut Node, routed: Routed, reply: Bytes) {
    if let Some(finished) = node.router.refuse(routed, reply, &node.cluster, &mut node.requests) {
        finish(node, finished);
    }
}

fn handle_host_output(node: &mut Node, out: Out, now: Now) {
    match out {
        Out::Read { read, query } => node.requests.push(Request::Read(read, query)),
        Out::Absent(room) => {
            node.service.forget_room(&room);
            recovery::report_absence(node, &room, now);
            node.egress.close_missing_room(&room, now);
        }
        Out::Write(write) => node.requests.push(Request::Write(Work::Room(write))),
        Out::AuthorizeCreation { room, by } => service::authorize_creation(node, room, by, now),
        Out::Release { room, jid, at, effects, input } => {
            let _span = tracing::debug_span!("room", room = %jid).entered();
            node.monitor.observe_release(&jid, &effects, input.as_ref(), node.config.site(), now);
            node.service.observe_effects(&jid, &effects, &node.host, &mut node.egress);
            for effect in effects {
                if let Effect::Out(Output::Group { remote, change, .. }) = &effect {
                    node.direct.observe_group((&jid, remote), change, now.mono, &mut node.requests);
                }
                match effect {
                    Effect::Out(Output::Peer { peer, .. })
                        if node.site().other_protocol(peer.domain().as_str()).is_some() => {}
                    Effect::Out(output) => node.egress.release(room, &jid, at, output, now),
                    Effect::Push(request) => node.requests.push(Request::Push(request)),
                    Effect::LimitExceeded(limit) => node.admission.count_refusal(limit),
                    Effect::RecoveredBans(users) => recovery::bans::restore(node, &users),
                    Effect::Recovery(source, progress) => recovery::report_progress(node, &jid, source, progress, now),
                    Effect::LossDetected | Effect::RestoreDetected(_) => recovery::report_loss(node, now),
                    _ => {}
                }
            }
        }
        Out::PeerJoinedAbsent { room, peer } => {
            let refused = PeeringEvent::JoinRefused(JoinRefusal::NoSuchRoom);
            node.monitor.observe_peering(&room, &peer, &refused, node.config.site(), now);
        }
        Out::Reply(reply) => node.egress.queue_reply(reply),
        Out::Handled(routed) => node.router.queue_ack(routed),
        Out::HandledWithReply(routed, reply) => refuse_forwarded(node, routed, reply),
        Out::Deferred(routed) => node.router.queue_deferral(routed),
        Out::Finished(ack, reply) => finish(node, Finished { ack, reply }),
        Out::Unhandled(stanza) => inbound::route(node, stanza, now),
        Out::Frozen(shard) => node.cluster.handover().handle_frozen(shard),
        Out::StaleEpoch(shard) => ownership::handle_stale_epoch(node, shard, now),
        Out::Withdrawn { room, done } => node.calls(now).handle_withdrawn(&room, done),
        Out::CommandResult { id, result } => admin::handle_room_result(node, id, *result),
        Out::DeclarationFailed { room, why } => {
            tracing::error!(%room, why, "failed to store a room's declaration");
            node.config.handle_declaration_failure(room, now);
        }
        Out::Fenced => node.requests.push(Request::Fenced),
    }
}

fn handle_egress_event(node: &mut Node, event: Event, now: Now) {
    let host = &mut node.host;
    match event {
        // The rooms count this peer as unreachable, whatever the state of the link.
        Event::Path { path, .. } | Event::PeerRecovered { path }
            if node.config.site().other_protocol(&path.remote).is_some() => {}
        Event::Path { path, state } => {
            tracing::info!(%path, ?state, "path state changed");
            if state == PathState::Up && node.config.site().peers.contains_key(&path.remote) {
                recover_peer(node, &path.remote, now);
            } else {
                host.set_path_state(&path.remote, state, now);
            }
        }
        Event::PeerRecovered { path } => recover_peer(node, &path.remote, now),
        Event::PeerOutputDropped { path, last_write } => host.report_unsent(&path.remote, last_write, now),
        Event::PeerInterrupted { path } => {
            host.interrupt_peer(&path.remote, now);
            service::quiet_peerings::restart(node, &path.remote, now);
        }
        Event::Replay { path, rooms } => {
            tracing::info!(%path, rooms = rooms.len(), "replaying unconfirmed output");
            for (_, room, after) in rooms {
                host.replay(room, path.remote.clone(), after, now);
            }
        }
        Event::Delivered { path, room } => host.mark_delivered(&room, path.remote, now),
    }
}

pub(crate) fn recover_peer(node: &mut Node, remote: &str, now: Now) {
    node.host.recover_peer(remote, &node.egress, now);
    node.recovery.hurry(remote, now);
    node.people.hurry(remote, now);
    if let Some(phones) = &mut node.phones {
        phones.hurry(remote);
    }
    if let Some(fleet) = &mut node.fleet {
        fleet.hurry(remote, now);
    }
    service::quiet_peerings::restart(node, remote, now);
}
