//! Detects duplicates of stanzas that another node (the source) has forwarded to this one. A source resends every
//! stanza for which it has no acknowledgement.
//!
//! A source numbers its stanzas, and this node checks each number twice:
//!
//! 1. On arrival, against the numbers that this node has received for the room. A retry after a failed write skips this
//!    check, because the stanza would look like a duplicate of itself.
//! 2. Before processing, against the numbers in the store. These are known only after the room has loaded.
//!
//! The store holds only the highest number of each source. A deferred stanza or a refused message can be overtaken by
//! a stanza with a higher number, and is then stored as an exception in the same commit. The room's next owner would
//! otherwise take it for a duplicate, and acknowledge it. A refusal that this node sends to the user itself is always
//! stored first, because the next owner might otherwise accept the resent message.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use warren_model::{Incarnation, RecordRow, RoomRows, Routed, Row};

/// The key of the room record that holds the exceptions. It must never change.
const RECORD_KEY: &str = "unstored";
/// The limits on the exceptions of one source. The record is rewritten whenever they change.
const MAX_DEFERRED_STANZAS: usize = 8192;
const MAX_REFUSED_MESSAGES: usize = 256;

/// What has become of a forwarded stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    /// It has not taken effect.
    New,
    /// It has not taken effect, and waits for its turn.
    Deferred,
    /// It was refused, but the error may not have reached the source.
    Refused,
    /// The store held its effects when the room was loaded.
    Stored,
}

/// The numbers of one source's stanzas that have stored nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Unstored {
    deferred: BTreeSet<u64>,
    refused: BTreeSet<u64>,
}

/// For one room, the highest sequence number of the stanzas forwarded by each source node, and the exceptions. That is
/// sufficient because sources number their stanzas in order and resend the oldest first.
#[derive(Debug, Default)]
pub(super) struct Dedup {
    /// The highest numbers that have arrived, whether the stanzas were accepted or rejected.
    received: BTreeMap<Incarnation, u64>,
    /// The highest numbers that the store held when the room was loaded.
    stored: BTreeMap<Incarnation, u64>,
    /// The highest numbers that the store holds once the pending writes are committed.
    written: BTreeMap<Incarnation, u64>,
    unstored: BTreeMap<Incarnation, Unstored>,
    /// The exceptions that the store holds once the pending writes are committed.
    exceptions: BTreeMap<Incarnation, Unstored>,
    /// The latest refusals that the room has sent to the users itself since it was loaded.
    reported: VecDeque<Routed>,
}

impl Dedup {
    /// Records an arriving stanza. Returns false if it is a duplicate that needs no error.
    pub(super) fn record(&mut self, routed: Routed) -> bool {
        let is_new = self.received.get(&routed.source).is_none_or(|highest| routed.n > *highest);
        if is_new {
            self.received.insert(routed.source, routed.n);
        }
        match self.status(routed) {
            Status::New | Status::Deferred => is_new,
            Status::Refused => !self.reported.contains(&routed),
            Status::Stored => false,
        }
    }

    pub(super) fn status(&self, Routed { source, n }: Routed) -> Status {
        match self.unstored.get(&source) {
            Some(unstored) if unstored.refused.contains(&n) => Status::Refused,
            Some(unstored) if unstored.deferred.contains(&n) => Status::Deferred,
            _ if self.stored.get(&source).is_some_and(|highest| n <= *highest) => Status::Stored,
            _ => Status::New,
        }
    }

    /// Whether `source` has so many deferred stanzas that a further one must be refused.
    pub(super) fn is_full(&self, source: Incarnation) -> bool {
        self.unstored.get(&source).is_some_and(|unstored| unstored.deferred.len() >= MAX_DEFERRED_STANZAS)
    }

    pub(super) fn mark_deferred(&mut self, Routed { source, n }: Routed) {
        self.unstored.entry(source).or_default().deferred.insert(n);
    }

    /// Records that a stanza is no longer deferred.
    pub(super) fn mark_decided(&mut self, Routed { source, n }: Routed) {
        if let Some(unstored) = self.unstored.get_mut(&source) {
            unstored.deferred.remove(&n);
        }
    }

    pub(super) fn mark_refused(&mut self, Routed { source, n }: Routed) {
        let refused = &mut self.unstored.entry(source).or_default().refused;
        refused.insert(n);
        if refused.len() > MAX_REFUSED_MESSAGES {
            refused.pop_first();
        }
    }

    /// Like [`Self::mark_refused`], but a duplicate needs no error while the room stays loaded.
    pub(super) fn mark_reported(&mut self, routed: Routed) {
        self.mark_refused(routed);
        if self.reported.len() == MAX_REFUSED_MESSAGES {
            self.reported.pop_front();
        }
        self.reported.push_back(routed);
    }

    /// Records a write that stores the number `routed`. Returns the row that the write must include if it changes the
    /// exceptions.
    pub(super) fn record_write(&mut self, routed: Routed) -> Option<Row> {
        let highest = self.written.entry(routed.source).or_default();
        *highest = routed.n.max(*highest);
        let overtaken = self.unstored.iter().filter_map(|(source, Unstored { deferred, refused })| {
            let highest = self.written.get(source)?;
            let overtaken = |numbers: &BTreeSet<u64>| numbers.range(..=highest).copied().collect();
            let unstored = Unstored { deferred: overtaken(deferred), refused: overtaken(refused) };
            (unstored != Unstored::default()).then_some((*source, unstored))
        });
        let exceptions: BTreeMap<_, _> = overtaken.collect();
        if exceptions == self.exceptions {
            return None;
        }
        self.exceptions = exceptions;
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(&self.exceptions, &mut body);
        Some(Row::Record(RecordRow { key: RECORD_KEY.into(), body }))
    }

    /// Replaces the stored numbers after a load, and adds the stored exceptions to the unstored stanzas in memory.
    pub(super) fn restore(&mut self, rows: &RoomRows) {
        self.stored = rows.routed.iter().map(|row| (row.source, row.n)).collect();
        self.written = self.stored.clone();
        self.reported.clear();
        let record = rows.records.iter().find(|record| &*record.key == RECORD_KEY);
        self.exceptions = record.and_then(|record| ciborium::from_reader(&record.body[..]).ok()).unwrap_or_default();
        // The store deletes the numbers of a source that has left the cluster.
        for (source, stored) in self.exceptions.iter().filter(|(source, _)| self.stored.contains_key(source)) {
            let Unstored { deferred, refused } = self.unstored.entry(*source).or_default();
            refused.extend(&stored.refused);
            deferred.extend(stored.deferred.difference(refused));
        }
    }

    /// Forgets what was stored, because the room does not exist.
    pub(super) fn clear_stored(&mut self) {
        *self = Self { received: std::mem::take(&mut self.received), ..Self::default() };
    }
}
