//! Lets a message overtake a backlog, as an *early copy* outside the sequence (`docs/protocol-delivery.md`).
//!
//! An early copy is only a shortcut, and may be lost or refused. The message keeps its place in the sequence, which is
//! called its *turn*. The receiver logs the early copy at once, and logs a [`crate::payload::Turn`] when the sequence
//! reaches that place. Acknowledgements, `<seen/>` and the sequences to further peers all use the position of the turn,
//! so they still imply every earlier message of the same origin.
//!
//! - `candidates`: the messages that may overtake
//! - `send`: which of them a peer gets early, and when
//! - `receive`, `arrivals`: the acceptance of early copies, and the record of them
//! - `turns`: what a peer gets at a message's turn

mod arrivals;
mod candidates;
mod receive;
mod send;
mod turns;

use std::collections::BTreeSet;

use jid::BareJid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use warren_model::{QueryResult, RecordRow, Row, Seq};
use warren_xmpp::{ChildRef, El, ns};

use super::records::Record;
use super::wire::Fmuc;
use super::{Federation, FederationState};
use crate::io::ReadId;
use crate::payload::Payload;
use crate::state::{DecodedRow, Outbox};

pub(super) use send::EarlyCopies;

/// The messages for which a room requests early copies in a join or its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EarlyOffer {
    Urgent,
    All,
}

impl EarlyOffer {
    /// Reads the attribute `early` of `<peering/>` or `<resumed/>`.
    pub(super) fn read(element: &ChildRef<'_>) -> Option<Self> {
        element.attr("early").map(|value| if value == "all" { Self::All } else { Self::Urgent })
    }
}

/// The `<early/>` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EarlySignal {
    /// An early copy. Only a replica gets it in the sequence, at its position in the primary's log.
    Copy,
    /// The response to the early copy with this stanza id.
    Receipt { id: Box<str>, is_stored: bool },
    /// Replaces a message in the sequence, because the receiver has stored its early copy.
    Turn,
    /// Replaces a retracted message in the sequence, because it was queued or the receiver may have its early copy.
    Withdrawn,
}

impl EarlySignal {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let receipt = |is_stored| Some(Self::Receipt { id: element.attr("id")?.into(), is_stored });
        match element.attr("type").as_deref() {
            None => Some(Self::Copy),
            Some("stored") => receipt(true),
            Some("refused") => receipt(false),
            Some("turn") => Some(Self::Turn),
            Some("withdrawn") => Some(Self::Withdrawn),
            Some(_) => None,
        }
    }

    pub(super) fn to_element(&self) -> El {
        let early = El::ns("early", ns::WARREN_FMUC);
        match self {
            Self::Copy => early,
            Self::Receipt { id, is_stored } => {
                early.attr("type", if *is_stored { "stored" } else { "refused" }).attr("id", id)
            }
            Self::Turn => early.attr("type", "turn"),
            Self::Withdrawn => early.attr("type", "withdrawn"),
        }
    }
}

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
pub(super) struct Overtaking {
    durable: Durable,
    candidates: candidates::Candidates,
    arrivals: arrivals::Arrivals,
    lookups: turns::Lookups,
}

impl Overtaking {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        Self {
            durable: Durable::restore(records).next().map(|(_, durable)| durable).unwrap_or_default(),
            candidates: candidates::Candidates::restore(records),
            arrivals: arrivals::Arrivals::restore(records),
            lookups: turns::Lookups::default(),
        }
    }

    /// Whether any peer may have got an early copy of the message at `seq`.
    pub(super) fn may_have_sent(&self, seq: Seq) -> bool {
        seq <= self.durable.sent_through
    }

    /// Whether the message with this stanza id has arrived early, and not yet in sequence.
    pub(super) fn awaits_turn(&self, id: &str) -> bool {
        self.arrivals.waiting(id).is_some()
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

impl Federation<'_> {
    /// The value of the attribute `early` in this room's join, or in its response to a join that had one.
    pub(super) fn early_offer(&self, peer: &BareJid) -> Option<&'static str> {
        let offer = if self.prefers_live_first(peer) { "all" } else { "urgent" };
        // A replica accepts only sequenced copies, which the upstream room infers from its mode.
        let accepts =
            self.supports_overtaking() || self.room.info.is_replica() && self.topology().is_uplink_or_candidate(peer);
        accepts.then_some(offer)
    }

    /// Applies the offer in a peer's join, or in its response to this room's join.
    pub(super) fn negotiate_early_copies(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        let session = fmuc.resumed.as_ref().map_or(fmuc.session, |resumed| resumed.session);
        let state = &mut self.room.federation;
        if let Some(peering) = state.peering_mut(peer) {
            peering
                .early
                .negotiate(fmuc.early_offer.filter(|_| !fmuc.replica && !self.room.info.is_replica()), session);
            peering.early.in_sequence = fmuc.replica && fmuc.early_offer.is_some();
        }
        if state.early.durable.replicas.contains(peer) != fmuc.replica {
            let mut replicas = std::mem::take(&mut state.early.durable.replicas);
            replicas.retain(|replica| replica != peer && state.is_peer(replica));
            replicas.extend(fmuc.replica.then(|| peer.clone()));
            state.early.durable.replicas = replicas;
            state.early.durable.save(self.room.info.jid(), &mut self.room.outbox);
        }
    }

    /// Handles the result of a store read. Returns false if the caller must still pass it on.
    pub(crate) fn on_early_read(&mut self, read: ReadId, answer: &mut QueryResult) -> bool {
        self.on_candidate_read(read, answer) || self.on_turn_read(read, answer)
    }

    /// A replica follows the order of its primary, and a conversation derives its delivery state from the sequence.
    fn supports_overtaking(&self) -> bool {
        !self.room.info.is_replica() && self.room.federation.conversation.is_none()
    }

    fn prefers_live_first(&self, peer: &BareJid) -> bool {
        self.room.info.site().peers.get(peer.domain().as_str()).is_some_and(|config| config.live_first)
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

    fn delete(seq: Seq, outbox: &mut Outbox) {
        outbox.persist(Row::RecordGone(Self::key(seq)));
    }

    fn key(seq: Seq) -> Box<str> {
        format!("{}{}", Self::PREFIX, seq.0).into()
    }
}
