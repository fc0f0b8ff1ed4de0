//! Accepts early copies, and recognises their turns in the sequence.

use jid::{BareJid, Jid};
use warren_federation::archive::key_of;
use warren_federation::ids::may_be_issued_by;
use warren_federation::{EarlyReceipt, EarlySignal, Event, Fmuc, Loss, wire};
use warren_model::backlog::BacklogLimits;
use warren_model::{Direction, FmucKeyRow, LogKind, PeeringState, Row, Seq};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{Content, Stanza, ns};

use super::arrivals::Arrival;
use super::candidates::{MAX_EARLY_BYTES, may_overtake};
use crate::feature::acknowledgement::reaction_target;
use crate::feature::{Moderation, is_transient_message, retract, sanitize_message, urgent};
use crate::federation::sequence::Sequence;
use crate::federation::{Peering, Topology, send_control_as};
use crate::payload::{Payload, Turn};
use crate::state::Entry;

impl Sequence<'_> {
    /// Handles a groupchat message that has an `<early/>` element.
    pub(in crate::federation::sequence) fn handle_early_message(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) {
        let Some((origin, id)) = wire::stanza_id(&stanza.content, peer) else { return };
        match (&fmuc.early, self.room.federation.peering_state(peer)) {
            // An early copy can also overtake the response to this room's join.
            (Some(EarlySignal::Copy), Some(PeeringState::Joining | PeeringState::Syncing | PeeringState::Up)) => {
                // A catch-up starts with the early copies, which a rate limit can delay for longer than the timeout.
                if stanza.content.has("delay", ns::DELAY)
                    && let Some(peering) = self.room.federation.peering_mut(peer)
                {
                    peering.receive.record_catch_up(self.now.mono);
                }
                // Clients ignore a reaction that precedes its message.
                let target = reaction_target(&stanza.content);
                if target.as_ref().is_none_or(|id| self.room.federation.early.acknowledgements.target(id).is_some())
                    && self.topology().may_be_overtaken(peer)
                    && self.topology().admits_early_copy(peer, stanza)
                {
                    self.ingest_early_copy(peer, from, stanza, fmuc);
                }
                // A known id from another route proves nothing, because the content may differ.
                let arrival = self.room.federation.early.arrivals.waiting(&id);
                let is_stored = arrival.is_some_and(|arrival| arrival.peer == *peer)
                    && !self.room.peer_features.status.has_refused(&id);
                let receipt = wire::control_element().child(EarlyReceipt { id, is_stored }.to_element());
                let class = if target.is_some() { PeerClass::Alert } else { PeerClass::Control };
                send_control_as(&self.room.info, &mut self.room.outbox, peer, class, receipt);
            }
            (
                Some(EarlySignal::Turn | EarlySignal::Withdrawn),
                Some(PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving),
            ) => self.handle_placeholder(peer, fmuc, &origin, &id),
            _ => {}
        }
    }

    fn ingest_early_copy(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc) {
        if from.is_bare()
            && let Some(moderation) = Moderation::parse(&stanza.content)
        {
            let notice = self.room.sender().removal().as_own_moderation(peer, stanza, &moderation);
            self.ingest_peer_message(peer, from, &notice, fmuc, LogKind::Message, false);
        } else if !is_transient_message(&sanitize_message(&stanza.content)) {
            self.ingest_peer_message(peer, from, stanza, fmuc, LogKind::Message, false);
        }
    }

    /// Handles a sequenced stanza that only names a message.
    fn handle_placeholder(&mut self, peer: &BareJid, fmuc: &Fmuc, origin: &BareJid, id: &str) {
        let state = &self.room.federation;
        let is_known = state.early.awaits_turn(id) || state.seen.contains_id(id);
        if !is_known && fmuc.early == Some(EarlySignal::Turn) {
            // This room has lost the early copy. After the resync, the peer sends the whole message.
            return self.room.joins().drive_peering(peer, Event::Lost(Loss::Gap));
        }
        let is_due = state.early.arrivals.waiting(id).is_some_and(|arrival| {
            arrival.origin == *origin && (arrival.peer == *peer || self.policy().may_relay_ids_of(peer, origin))
        });
        if !self.accept_sequenced(peer, fmuc) {
            return;
        }
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.receive.record_catch_up(self.now.mono);
        }
        if is_due {
            self.log_turn(peer, id);
        } else if !is_known {
            self.room.federation.early.arrivals.withdraw(id);
        }
    }

    /// Records the early copy that was just logged.
    pub(in crate::federation::sequence) fn record_early_arrival(&mut self, peer: &BareJid, key: FmucKeyRow) {
        let FmucKeyRow { origin, id, digest, seq, at } = key;
        let arrival = Arrival { peer: peer.clone(), origin, id, digest, at, turn: None };
        self.room.federation.early.arrivals.insert(seq, arrival, &mut self.room.outbox);
    }

    /// If `content` removes a message, the room refuses an early copy of that message, and no longer misses it.
    pub(in crate::federation::sequence) fn stop_expecting_removed(&mut self, content: &Content) {
        if let Some(id) = retract::target(content) {
            self.room.federation.early.arrivals.withdraw(&id);
            let key = key_of(&id, self.room.info.jid());
            self.room.repair().stop_missing(key);
        }
    }

    /// Handles a whole message in the sequence if its early copy is logged. Returns false for any other message.
    pub(in crate::federation::sequence) fn take_turn(
        &mut self,
        peer: &BareJid,
        origin: &BareJid,
        id: &str,
        digest: u64,
    ) -> bool {
        let Some(arrival) = self.room.federation.early.arrivals.waiting(id) else { return false };
        // Two copies from one peer differ if only the larger one exceeded this site's stanza limits.
        let is_same_peer = arrival.peer == *peer;
        let is_same = arrival.origin == *origin && (is_same_peer || arrival.digest == digest);
        if is_same && (is_same_peer || self.policy().may_relay_ids_of(peer, origin)) {
            self.log_turn(peer, id);
        }
        is_same
    }

    fn log_turn(&mut self, peer: &BareJid, id: &str) {
        if self.room.peer_features.status.has_refused(id) {
            // The early copy was oversized, so the acknowledgement of its turn must not count as stored.
            self.room.status().record_refused_id(Some(id));
        }
        let position = self.room.log.head().next();
        let early = &mut self.room.federation.early;
        let Some((seq, arrival)) = early.arrivals.set_turn(id, position, &mut self.room.outbox) else { return };
        early.candidates.set_turn(seq, position, &mut self.room.outbox);
        early.acknowledgements.set_turn(seq, position, &mut self.room.outbox);
        let Arrival { origin, id, digest, .. } = arrival;
        let turn = Payload::Turn(Turn { seq, origin: origin.clone(), id: id.clone() });
        let logged = self.room.append(Entry { ingress: Some(peer), ..Entry::new(LogKind::Waiting, turn) });
        let key = FmucKeyRow { origin, id, digest, seq: position, at: logged.row.at };
        self.room.federation.seen.0.insert(&key);
        self.room.outbox.persist(Row::FmucKey(key));
        self.federate_row(&logged);
    }

    /// Deletes the oldest records of early copies that are no longer needed.
    pub(in crate::federation) fn forget_early_arrivals(&mut self) {
        while let Some((seq, arrival)) = self.room.federation.early.arrivals.oldest()
            && !self.needs_arrival(arrival)
        {
            self.room.federation.early.arrivals.remove(seq, &mut self.room.outbox);
        }
    }

    fn needs_arrival(&self, arrival: &Arrival) -> bool {
        // The turn never comes if the sender's retention has deleted the message.
        let config = self.room.info.site().peers.get(arrival.peer.domain().as_str());
        let configured = config.map_or_default(|config| config.backlog.max_age);
        if self.room.info.site().expiry_time(self.now.wall).since(arrival.at)
            > configured.max(BacklogLimits::default().max_age)
        {
            return false;
        }
        let Some(turn) = arrival.turn else { return true };
        self.room.federation.peerings().any(|(peer, peering)| *peer != arrival.peer && is_owed(peering, turn))
    }
}

impl Topology<'_> {
    /// Whether this room accepts early copies outside the sequence.
    fn may_be_overtaken(self, peer: &BareJid) -> bool {
        let state = self.state;
        // A replica that refused the copy would show the message in another position.
        let has_replicas = state.early.durable.replicas.iter().any(|replica| state.is_peer(replica));
        self.supports_overtaking() && !has_replicas && !self.requests_full_archive(peer)
    }

    /// The checks in addition to those for any message. A refused message arrives again at its turn.
    pub(in crate::federation::sequence) fn admits_early_copy(self, peer: &BareJid, stanza: &Stanza) -> bool {
        let Some((origin, id)) = &wire::stanza_id(&stanza.content, peer) else { return false };
        let state = self.state;
        let content = &stanza.content;
        // The room recognises the turn by the id, so it must be able to keep that id.
        let is_valid_id = self.policy().may_relay_ids_of(peer, origin)
            && may_be_issued_by(id, origin)
            && self.info.keys().decode(id).is_none();
        let is_new =
            !state.seen.contains_id(id) && !state.early.awaits_turn(id) && !state.early.arrivals.is_withdrawn(id);
        is_valid_id
            && is_new
            && (may_overtake(content) || reaction_target(content).is_some())
            // The margin is for the elements that the sender has added.
            && content.bytes().len() <= 2 * MAX_EARLY_BYTES
            && state.early.arrivals.has_space_for(peer, urgent::is_urgent(content))
    }
}

fn is_owed(peering: &Peering, seq: Seq) -> bool {
    peering.row().tx_acked < seq && (peering.direction() == Direction::Uplink || peering.state() != PeeringState::Idle)
}
