//! The log positions whose messages a direct peer has stored, as far as its acknowledgements prove it.
//!
//! The peering's own position proves less. A join moves it past messages that were never sent, and a peer also
//! acknowledges the messages that it refuses.

use std::collections::VecDeque;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{RoomInstance, Seq};

use crate::{Record, Writer};

/// The peer is asked about messages in older ranges.
const MAX_RANGES: usize = 32;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Ledger {
    session: Option<String>,
    /// The head of this room's log when the peer last started over. It may have lost its own earlier messages.
    floor: Seq,
    /// The exclusive start and the inclusive end of each stored range, ascending. The last end is the watermark.
    ranges: VecDeque<(Seq, Seq)>,
    /// Whether other rooms have joined the peer.
    relays: bool,
    /// The next acknowledgement covers the positions after this one. `None` until a sync has started.
    #[serde(skip)]
    cursor: Option<Seq>,
    /// The peer's count of refused messages in its previous acknowledgement.
    #[serde(skip)]
    refused: u64,
    #[serde(skip)]
    has_changed: bool,
}

impl Record for Ledger {
    const KIND: &str = "stored";
}

impl Ledger {
    /// Starts a sync after `position`. Returns false, and forgets everything, if the peer is new or has lost messages.
    pub fn resume(&mut self, session: Option<RoomInstance>, position: Option<Seq>, head: Seq) -> bool {
        let session = session.map(|session| session.to_string());
        let watermark = self.ranges.back().map_or(Seq(0), |(_, end)| *end);
        let continues = session == self.session && position.is_some_and(|position| position >= watermark);
        if !continues {
            *self = Self { session, floor: head, relays: self.relays, has_changed: true, ..Self::default() };
        }
        self.cursor = self.cursor.max(position).max(Some(self.floor));
        self.refused = 0;
        continues
    }

    pub fn skip_through(&mut self, seq: Seq) {
        self.cursor = self.cursor.map(|cursor| cursor.max(seq));
    }

    /// An acknowledgement proves that messages are stored only if the peer has refused none since the previous one.
    pub fn acknowledge(&mut self, seq: Seq, refused: u64, relays: bool) {
        let Some(cursor) = self.cursor else { return };
        self.relays = relays;
        let has_refused = std::mem::replace(&mut self.refused, refused) != refused;
        self.skip_through(seq);
        if seq <= cursor || has_refused {
            return;
        }
        match self.ranges.back_mut() {
            Some((_, end)) if *end == cursor => *end = seq,
            _ => self.ranges.push_back((cursor, seq)),
        }
        if self.ranges.len() > MAX_RANGES {
            self.ranges.pop_front();
        }
        self.has_changed = true;
    }

    /// Whether the peer has stored the message at `seq`. `is_from_peer` states that it came from the peer's log.
    pub fn proves(&self, seq: Seq, is_from_peer: bool) -> bool {
        is_from_peer && seq > self.floor || self.ranges.iter().any(|(start, end)| *start < seq && seq <= *end)
    }

    pub fn relays(&self) -> bool {
        self.relays
    }

    pub fn save_if_changed(&mut self, peer: &BareJid, outbox: &mut impl Writer) {
        if std::mem::take(&mut self.has_changed) {
            self.save(peer, outbox);
        }
    }
}
