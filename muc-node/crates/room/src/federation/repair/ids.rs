//! What a room remembers about the ids of recovered messages when it has no index.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_federation::archive::{Key, key_of};
use warren_model::{Epoch, RecordRow, Row, Seq};

use super::Repair;
use crate::state::Outbox;

/// The keys of the records. They must never change.
const BLOCK_PREFIX: &str = "recovered-ids ";
const LOST_KEY: &str = "lost-positions";
const REFILLED_KEY: &str = "refilled-positions";
/// Each page of a recovery rewrites their record. Further ones count as part of a lost range.
const MAX_REFILLED: usize = 16_384;
const BLOCK_KEYS: usize = 256;
/// Covers as many messages as the room's other check for duplicates.
const MAX_BLOCKS: usize = 40;

#[derive(Debug, Default)]
pub(in crate::federation) struct RecoveredIds {
    /// The keys of the latest recovered messages, in numbered records. They are not among the seen ids, where each
    /// would imply all earlier messages of its site.
    blocks: BTreeMap<u64, BTreeSet<Key>>,
    /// For each epoch, the first and the last position that this room's own recovered ids encode. The positions that
    /// retention has deleted are kept apart, because surviving entries lie between the two ranges.
    lost: BTreeMap<(Epoch, bool), (Seq, Seq)>,
    /// Like `lost`, for the entries that have vanished from between surviving ones.
    refilled: BTreeSet<(Epoch, Seq)>,
    unsaved: BTreeSet<u64>,
}

impl RecoveredIds {
    pub(in crate::federation) fn restore(records: &[RecordRow]) -> Self {
        let mut ids = Self::default();
        for record in records {
            if let Some(number) = record.key.strip_prefix(BLOCK_PREFIX).and_then(|number| number.parse().ok()) {
                ids.blocks.insert(number, record.body.as_chunks().0.iter().copied().map(Key::from_be_bytes).collect());
            } else if &*record.key == LOST_KEY {
                ids.lost = ciborium::from_reader(&record.body[..]).unwrap_or_default();
            } else if &*record.key == REFILLED_KEY {
                ids.refilled = ciborium::from_reader(&record.body[..]).unwrap_or_default();
            }
        }
        ids
    }

    pub(in crate::federation) fn keys(&self) -> impl Iterator<Item = Key> {
        self.blocks.values().flatten().copied()
    }

    pub(super) fn contains(&self, key: Key) -> bool {
        self.blocks.values().any(|keys| keys.contains(&key))
    }

    /// Whether the message whose id encodes this position is now at another one.
    pub(in crate::federation) fn has_moved(&self, epoch: Epoch, seq: Seq) -> bool {
        self.refilled.contains(&(epoch, seq))
            || self.lost.range((epoch, false)..=(epoch, true)).any(|(_, (first, last))| (*first..=*last).contains(&seq))
    }

    /// `position` is what the id encodes, if this room has issued it. `low` is the start of the log, and `is_hole`
    /// is whether the log continues after that position.
    pub(super) fn insert(&mut self, key: Key, position: Option<(Epoch, Seq)>, low: Seq, is_hole: bool) {
        let number = self.blocks.last_key_value().map_or(0, |(last, keys)| last + u64::from(keys.len() >= BLOCK_KEYS));
        self.blocks.entry(number).or_default().insert(key);
        self.unsaved.insert(number);
        let Some((epoch, seq)) = position else { return };
        if is_hole && seq >= low && self.refilled.len() < MAX_REFILLED {
            self.refilled.insert((epoch, seq));
        } else {
            let range = self.lost.entry((epoch, seq < low)).or_insert((seq, seq));
            *range = (range.0.min(seq), range.1.max(seq));
        }
    }

    pub(super) fn save(&mut self, outbox: &mut Outbox) {
        for number in std::mem::take(&mut self.unsaved) {
            let body = self.blocks.get(&number).into_iter().flatten().flat_map(|key| key.to_be_bytes()).collect();
            outbox.persist(Row::Record(RecordRow { key: format!("{BLOCK_PREFIX}{number}").into(), body }));
        }
        while self.blocks.len() > MAX_BLOCKS
            && let Some((number, _)) = self.blocks.pop_first()
        {
            outbox.persist(Row::RecordGone(format!("{BLOCK_PREFIX}{number}").into()));
        }
        if !self.lost.is_empty() {
            save_record(LOST_KEY, &self.lost, outbox);
        }
        if !self.refilled.is_empty() {
            save_record(REFILLED_KEY, &self.refilled, outbox);
        }
    }
}

fn save_record(key: &str, value: &impl serde::Serialize, outbox: &mut Outbox) {
    let mut body = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(value, &mut body);
    outbox.persist(Row::Record(RecordRow { key: key.into(), body }));
}

impl Repair<'_> {
    /// Whether a message that arrives through a peering is already in the log as a recovered one.
    pub(in crate::federation) fn has_recovered(&self, id: &str, by: &BareJid) -> bool {
        let recovered = &self.room.federation.recovered;
        if recovered.blocks.is_empty() {
            return false;
        }
        let key = key_of(id, by);
        recovered.contains(key) || self.archive_index().get_loaded(key).is_some_and(|item| item.is_recovered())
    }
}
