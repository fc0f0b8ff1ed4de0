//! Matches the messages that the primary room sends back (reflections) with those that this replica is holding back.

use jid::{BareJid, Jid, ResourceRef};
use warren_federation::{Fmuc, is_plausible_timestamp, wire};
use warren_model::{Direction, Seq};
use warren_xmpp::{ChildRef, Condition, ErrorType, Kind, Stanza, StanzaError, ns};

use super::{
    DELIVERY_UNCONFIRMED, PRIMARY_UNREACHABLE, PendingMessage, REJECTED_BY_PRIMARY, current_nick_of, persistence,
};
use crate::federation::attachments::FileSource;
use crate::federation::sequence::{Sequence, SequenceSender};
use crate::federation::{Peering, Topology, presence};
use crate::state::{Nick, RoomView};

impl Sequence<'_> {
    /// Publishes a message that this replica sent to its primary room, if the message comes back from another site
    /// first. That site can only have received it from the primary, so the primary has accepted it. Returns false if no
    /// pending or timed-out message has this `id`.
    pub(in crate::federation::sequence) fn publish_if_accepted_elsewhere(&mut self, id: &str, fmuc: &Fmuc) -> bool {
        if fmuc.id.is_none() || !self.room.info.is_replica() || self.room.federation.seen.contains_id(id) {
            return false;
        }
        let matches = |message: &PendingMessage| message.downstream.is_none() && *message.id == *id;
        let queue = &mut self.room.federation.replica;
        let message = queue.take_pending(matches).or_else(|| queue.take_timed_out(matches));
        message.map(|message| self.publish_pending_message(message)).is_some()
    }
}

impl SequenceSender<'_> {
    /// Handles a message that this room sent earlier and `peer` now sends back. Either this room is a replica and
    /// `peer` is its primary room, or this room was recreated and `peer` is resending its old messages.
    ///
    /// Removes the message from the pending queue, and returns its author's JID and nickname. Returns `None` if the
    /// message did not originate in this room or in a downstream replica.
    pub(in crate::federation::sequence) fn resolve_reflection(
        &mut self,
        peer: &BareJid,
        remote_nick: Option<&ResourceRef>,
        fmuc: &Fmuc,
        (origin, id): (&BareJid, &str),
    ) -> Option<(Jid, Nick)> {
        if *origin == *self.room.info.jid() && is_restoring_from(self.topology(), peer) {
            return Some((fmuc.from.clone()?, remote_nick?.as_str().into()));
        }
        if !self.topology().is_primary(peer) {
            return None;
        }
        if let Some(at) = self.room.federation.replica.position(origin, id) {
            let mut drained: Vec<_> = self.room.federation.replica.pending.drain(..=at).collect();
            let message = drained.pop()?;
            // The primary sends messages back in order. Any earlier pending message was therefore lost, or was a
            // subject that a later one replaced.
            for lost in drained {
                self.reject_pending_message(
                    &lost,
                    ErrorType::Wait,
                    Condition::RemoteServerTimeout,
                    DELIVERY_UNCONFIRMED,
                );
            }
            persistence::clear_pending_row(self.room.outbox, message.row);
            let nick = current_nick_of(self.room.occupants, message.downstream.as_ref(), &message.user)
                .unwrap_or(message.nick);
            return Some((message.user, nick));
        }
        // The message may have come back after its timeout. It is about to be logged normally, so erase the hidden copy
        // that was stored while it was pending.
        if let Some(message) = self.room.federation.replica.take_timed_out(|message| message.has_id(origin, id)) {
            persistence::clear_pending_row(self.room.outbox, message.row);
        }
        // The message is not in the pending queue, because it timed out or the room was reloaded. Take its author from
        // the stanza.
        let (user, remote_nick) = (fmuc.from.clone()?, remote_nick?);
        if *origin == *self.room.info.jid() {
            let nick = current_nick_of(self.room.occupants, None, &user).unwrap_or_else(|| remote_nick.as_str().into());
            return Some((user, nick));
        }
        let downstream = downstream_of(self.topology(), peer, &user)?;
        let nick = current_nick_of(self.room.occupants, Some(&downstream), &user)
            .unwrap_or_else(|| presence::local_nick_for(self.room.view(), &downstream, Some(&user), remote_nick));
        Some((user, nick))
    }

    /// Passes the primary's rejection of a pending message on to its author. Returns false if the error concerns
    /// something else.
    pub(in crate::federation) fn handle_primary_error(
        &mut self,
        peer: &BareJid,
        stanza: &Stanza,
        error: &StanzaError,
    ) -> bool {
        if !self.topology().is_primary(peer) || stanza.head.kind() != Kind::Message {
            return false;
        }
        let user = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.from).map(|user| user.to_bare());
        let same = |message: &PendingMessage| {
            message.stanza.head.id == stanza.head.id && user.as_ref().is_none_or(|user| *user == message.user.to_bare())
        };
        let Some(message) = self.room.federation.replica.take_pending(same) else {
            return false;
        };
        if error.type_ == Some(ErrorType::Wait) {
            self.reject_pending_message(&message, ErrorType::Wait, Condition::RemoteServerTimeout, PRIMARY_UNREACHABLE);
        } else {
            self.reject_pending_message(&message, ErrorType::Auth, Condition::Forbidden, REJECTED_BY_PRIMARY);
        }
        true
    }
}

/// The downstream room that has forwarded a message of `user`, if `primary` cannot be its source.
fn downstream_of(topology: Topology<'_>, primary: &BareJid, user: &Jid) -> Option<BareJid> {
    let policy = topology.policy();
    let has_forwarded = |(room, peering): &(&BareJid, &Peering)| {
        peering.direction() == Direction::Downlink && policy.may_vouch(room, user) && !policy.may_vouch(primary, user)
    };
    topology.state.peerings().find(has_forwarded).map(|(room, _)| room.clone())
}

/// Where the files of a message from `peer` are. Those of a reflection come from the opposite direction.
pub(in crate::federation::sequence) fn file_source(
    topology: Topology<'_>,
    peer: &BareJid,
    fmuc: &Fmuc,
    stanza_id: Option<&(BareJid, Box<str>)>,
) -> FileSource {
    let from = |room| FileSource::Peer { room, announced: fmuc.attachments.clone() };
    let Some((origin, id)) = stanza_id.filter(|_| topology.is_primary(peer)) else { return from(peer.clone()) };
    if origin == topology.info.jid() && topology.info.keys().is_replica_id(id) {
        return FileSource::Uploads;
    }
    let queue = &topology.state.replica;
    if let Some(forwarded) = queue.pending.iter().chain(&queue.timed_out).find(|message| message.has_id(origin, id)) {
        return forwarded.file_source();
    }
    // A reloaded room has forgotten what it forwarded.
    let downstream =
        topology.state.peers().find(|room| *room == origin).filter(|room| !topology.state.has_uplink_to(room));
    let downstream = downstream.cloned().or_else(|| downstream_of(topology, peer, fmuc.from.as_ref()?));
    from(downstream.unwrap_or_else(|| peer.clone()))
}

/// Identifies a message that the primary room sends back to this replica. Returns the room that first forwarded the
/// message (this one or a downstream replica), and the stanza-id that this first room assigned.
///
/// A primary without Warren's extensions may have removed the stanza-id. The message is then looked up in the pending
/// queue by its `id` attribute and author.
pub(in crate::federation::sequence) fn reflected_stanza_id(
    topology: Topology<'_>,
    peer: &BareJid,
    stanza: &Stanza,
    fmuc: &Fmuc,
) -> Option<(BareJid, Box<str>)> {
    if !topology.is_primary(peer) {
        return None;
    }
    let ids = stanza.content.iter().filter(|child| child.is("stanza-id", ns::SID));
    let is_local_id = |child: &ChildRef<'_>| child.attr("by").is_some_and(|by| *by == *topology.info.jid().as_str());
    let id = ids.filter(is_local_id).find_map(|child| {
        child.attr("id").filter(|id| topology.info.keys().is_replica_id(id)).map(|id| id.as_ref().into())
    });
    let plain = !topology.state.is_warren(peer);
    let same = |message: &&PendingMessage| {
        plain
            && message.stanza.head.id == stanza.head.id
            && fmuc.from.as_ref().is_some_and(|user| user.to_bare() == message.user.to_bare())
    };
    id.map(|id| (topology.info.jid().clone(), id)).or_else(|| {
        topology.state.replica.pending.iter().find(same).map(|message| (message.origin.clone(), message.id.clone()))
    })
}

/// Whether an incoming message must be logged although this room issued its stanza-id. Such a message is normally a
/// duplicate, with two exceptions. The primary may be sending back a message that this replica is holding. Or this room
/// was recreated, and the peer is restoring its old messages.
pub(in crate::federation::sequence) fn is_reflected_or_restored(
    topology: Topology<'_>,
    peer: &BareJid,
    id: &str,
) -> bool {
    let is_reflected = topology.is_primary(peer) && topology.info.keys().is_replica_id(id);
    (is_reflected || is_restoring_from(topology, peer) && topology.info.keys().decode(id).is_none())
        && !topology.state.seen.contains_id(id)
}

/// Whether a subject from the primary must be logged again, although this replica has already logged it.
///
/// With `whenCut: Continue`, a replica shows a subject before the primary has ordered it. The primary may then place it
/// after a subject that has since replaced it here, or give it another time. Both rooms need the same subject with the
/// same time, because the time decides which subject wins after an outage.
pub(in crate::federation::sequence) fn is_reordered_subject(
    topology: Topology<'_>,
    view: RoomView<'_>,
    peer: &BareJid,
    stanza: &Stanza,
    fmuc: &Fmuc,
) -> bool {
    // The subject that ends a catch-up has its time only in the delay element.
    let time = fmuc.t.or_else(|| wire::delay_stamp(&stanza.content));
    let (Some(current), Some(time)) = (view.log.subject(), time) else { return false };
    if !topology.is_primary(peer) || !is_plausible_timestamp(view.now, time) {
        return false;
    }
    let Some((_, id)) = wire::stanza_id(&stanza.content, peer) else { return false };
    if current.row.id.as_ref() == Some(&id) {
        current.row.ingress.as_ref() != Some(peer) && time != current.row.sent_at
    } else {
        topology.state.seen.contains_id(&id) && time > current.row.sent_at
    }
}

/// Whether this room started with an empty log and the peer is sending it the whole archive. If this room was
/// recreated, only the peer still has its old messages, so the room accepts them from the peer.
fn is_restoring_from(topology: Topology<'_>, peer: &BareJid) -> bool {
    topology.requests_full_archive(peer)
        && topology.state.peering(peer).is_some_and(|peering| peering.row().tx_acked == Seq(0))
}
