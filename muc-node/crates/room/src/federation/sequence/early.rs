//! Lets a message overtake a backlog, as an *early copy* outside the sequence (`docs/internals/protocol-delivery.md`).
//!
//! An early copy is only a shortcut, and may be lost or refused. The message keeps its place in the sequence, which is
//! called its *turn*. The receiver logs the early copy at once, and logs a [`crate::payload::Turn`] when the sequence
//! reaches that place. Acknowledgements, `<seen/>` and the sequences to further peers all use the position of the turn,
//! so they still imply every earlier message of the same origin.
//!
//! - `candidates`, `acknowledgements`: the messages and reactions that may overtake
//! - `send`: which of them a peer gets early, and when
//! - `receive`, `arrivals`: the acceptance of early copies, and the record of them
//! - `turns`: what a peer gets at a message's turn

mod acknowledgements;
mod arrivals;
mod candidates;
mod receive;
mod send;
mod turns;

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use warren_federation::{EarlyOffer, Record};
use warren_model::{RecordRow, Row, Seq};

use acknowledgements::Acknowledgements;
use arrivals::Arrivals;
use candidates::{Candidate, Candidates};
use turns::Lookups;

use super::SequenceSender;
use crate::federation::{FederationState, SyncStart, Topology};
use crate::payload::Payload;
use crate::state::{DecodedRow, Outbox};

pub(in crate::federation) use send::{EarlyCopies, accepts_early_copies};

/// What a reloaded room must know before its peers have joined again.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Durable {
    /// No message after this position has been sent early.
    sent_through: Seq,
    /// The peers whose last join was that of a replica.
    replicas: BTreeSet<BareJid>,
}

impl Record for Durable {
    const KIND: &str = "overtaking";
}

/// The state of overtaking that all peerings of a room share.
#[derive(Debug, Default)]
pub(in crate::federation) struct Overtaking {
    durable: Durable,
    candidates: Candidates,
    acknowledgements: Acknowledgements,
    arrivals: Arrivals,
    lookups: Lookups,
}

impl Overtaking {
    pub(in crate::federation) fn restore(records: &[RecordRow]) -> Self {
        Self {
            durable: Durable::restore_one(records).unwrap_or_default(),
            candidates: Candidates::restore(records),
            acknowledgements: Acknowledgements::restore(records),
            arrivals: Arrivals::restore(records),
            lookups: Lookups::default(),
        }
    }

    /// Whether any peer may have got an early copy of the message at `seq`.
    pub(in crate::federation) fn may_have_sent(&self, seq: Seq) -> bool {
        seq <= self.durable.sent_through
    }

    /// Whether the message with this stanza id has arrived early, and not yet in sequence.
    pub(in crate::federation) fn awaits_turn(&self, id: &str) -> bool {
        self.arrivals.waiting(id).is_some()
    }

    /// The stanza ids of the messages that have recently arrived early, each with its issuer.
    pub(in crate::federation) fn arrived_ids(&self) -> impl Iterator<Item = (&str, &BareJid)> {
        self.arrivals.iter().map(|arrival| (&*arrival.id, &arrival.origin))
    }
}

impl FederationState {
    /// The log position at which peers get an entry in sequence. `None` for a message that awaits its turn.
    pub(super) fn ordered_position(&self, logged: &DecodedRow) -> Option<Seq> {
        let row = &logged.row;
        if !matches!(&logged.payload, Payload::Message(message) if message.early) {
            return Some(row.seq);
        }
        match self.early.arrivals.get(row.seq) {
            Some(arrival) => arrival.turn,
            None => Some(row.id.as_deref().and_then(|id| self.seen.logged_at(id)).unwrap_or(row.seq)),
        }
    }
}

impl SequenceSender<'_> {
    /// Applies the offer in a peer's join, or in its response to this room's join.
    pub(in crate::federation) fn negotiate_early_copies(&mut self, peer: &BareJid, sync: SyncStart) {
        let state = &mut *self.room.federation;
        if let Some(peering) = state.peering_mut(peer) {
            peering.parts.early.negotiate(
                sync.extensions.early.filter(|_| !sync.is_replica && !self.room.info.is_replica()),
                sync.session,
            );
            peering.parts.early.in_sequence = sync.is_replica && sync.extensions.early.is_some();
        }
        if state.early.durable.replicas.contains(peer) != sync.is_replica {
            let mut replicas = std::mem::take(&mut state.early.durable.replicas);
            replicas.retain(|replica| replica != peer && state.is_peer(replica));
            replicas.extend(sync.is_replica.then(|| peer.clone()));
            state.early.durable.replicas = replicas;
            state.early.durable.save(self.room.info.jid(), self.room.outbox);
        }
    }
}

impl Topology<'_> {
    /// A replica follows the order of its primary, and a conversation derives its delivery state from the sequence.
    fn supports_overtaking(self) -> bool {
        !self.info.is_replica() && self.state.conversation.is_none()
    }

    fn prefers_live_first(self, peer: &BareJid) -> bool {
        self.info.site().peers.get(peer.domain().as_str()).is_some_and(|config| config.live_first)
    }

    /// The value of the attribute `early` in this room's join, or in its response to a join that had one.
    pub(in crate::federation) fn early_offer(self, peer: &BareJid) -> Option<EarlyOffer> {
        let offer = if self.prefers_live_first(peer) { EarlyOffer::All } else { EarlyOffer::Urgent };
        // A replica accepts only sequenced copies, which the upstream room infers from its mode.
        let accepts = self.supports_overtaking() || self.info.is_replica() && self.is_uplink_or_candidate(peer);
        accepts.then_some(offer)
    }
}

/// Like [`Record`], for a value that belongs to a log position.
trait PositionRecord: Serialize + DeserializeOwned {
    /// The part of the key before the position. It must never change.
    const PREFIX: &str;

    fn restore(rows: &[RecordRow]) -> impl Iterator<Item = (Seq, Self)> {
        rows.iter().filter_map(|row| {
            let seq = Seq(row.key.strip_prefix(Self::PREFIX)?.parse().ok()?);
            Some((seq, ciborium::from_reader(&row.body[..]).ok()?))
        })
    }

    fn save(&self, seq: Seq, outbox: &mut Outbox) {
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut body);
        outbox.persist(Row::Record(RecordRow { key: Self::key(seq), body }));
    }

    /// Saves the record and adds it to `records`. Deletes the oldest one beyond `max`.
    fn insert(self, seq: Seq, records: &mut BTreeMap<Seq, Self>, max: usize, outbox: &mut Outbox) {
        self.save(seq, outbox);
        records.insert(seq, self);
        if records.len() > max
            && let Some((oldest, _)) = records.pop_first()
        {
            Self::delete(oldest, outbox);
        }
    }

    fn delete(seq: Seq, outbox: &mut Outbox) {
        outbox.persist(Row::RecordGone(Self::key(seq)));
    }

    fn key(seq: Seq) -> Box<str> {
        format!("{}{}", Self::PREFIX, seq.0).into()
    }
}
