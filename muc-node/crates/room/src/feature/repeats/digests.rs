//! The digests of a room's recent messages, each with the message's position in the room log.
//!
//! They are stored apart from the log, so they outlive retraction, erasure and retention. A room record holds a *chunk*
//! of consecutive digests. A message therefore rewrites one small record, and loading a busy room reads few.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use warren_model::{RecordRow, Row, Seq, UnixMs};

use crate::ids::MessageDigest;

use crate::state::Outbox;

/// How long a digest is kept at least, unless the room exceeds [`MAX_CHUNKS`].
const MIN_LIFETIME: Duration = Duration::from_hours(24);
/// How long a chunk accepts digests. A chunk expires as a whole, so this is added to its lifetime.
const MAX_CHUNK_SPAN: Duration = Duration::from_hours(1);
/// Keeps a record below the size at which SQLite needs an overflow page.
const MAX_CHUNK_DIGESTS: usize = 32;
/// Enough for 130,000 messages a day. They take about 2 MiB in the store and 7 MiB in memory.
const MAX_CHUNKS: usize = 4096;
/// The prefix of the record keys. It must never change.
const KEY_PREFIX: &str = "sent ";

#[derive(Debug, Default)]
pub(super) struct Digests {
    /// Oldest first.
    chunks: VecDeque<Chunk>,
    /// An index of `chunks`. Never iterate over it, because its order is not deterministic.
    positions: HashMap<MessageDigest, Seq>,
}

#[derive(Debug)]
struct Chunk {
    /// The log position of the first message, which identifies the record.
    first: Seq,
    /// When the first message was logged.
    started: UnixMs,
    entries: Vec<(MessageDigest, Seq)>,
    is_saved: bool,
}

impl Digests {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        let mut chunks: Vec<_> = records.iter().filter_map(Chunk::decode).collect();
        chunks.sort_by_key(|chunk| chunk.first);
        let positions = chunks.iter().flat_map(|chunk| &chunk.entries).copied().collect();
        Self { chunks: chunks.into(), positions }
    }

    pub(super) fn position(&self, digest: MessageDigest) -> Option<Seq> {
        self.positions.get(&digest).copied()
    }

    /// The position of the newest known message, or 0.
    pub(super) fn newest_position(&self) -> Seq {
        self.chunks.back().and_then(|chunk| chunk.entries.last()).map_or(Seq(0), |(_, seq)| *seq)
    }

    /// Adds the digest of a message that was logged at `at`. [`Self::save`] stores it.
    pub(super) fn insert(&mut self, digest: MessageDigest, seq: Seq, at: UnixMs) {
        self.positions.insert(digest, seq);
        match self.chunks.back_mut() {
            Some(chunk) if chunk.entries.len() < MAX_CHUNK_DIGESTS && at.since(chunk.started) < MAX_CHUNK_SPAN => {
                chunk.entries.push((digest, seq));
                chunk.is_saved = false;
            }
            _ => {
                self.chunks.push_back(Chunk { first: seq, started: at, entries: vec![(digest, seq)], is_saved: false });
            }
        }
    }

    pub(super) fn save(&mut self, outbox: &mut Outbox) {
        for chunk in self.chunks.iter_mut().rev().take_while(|chunk| !chunk.is_saved) {
            outbox.persist(Row::Record(chunk.encode()));
            chunk.is_saved = true;
        }
    }

    /// Deletes the chunks that are too old or too many.
    pub(super) fn expire(&mut self, now: UnixMs, outbox: &mut Outbox) {
        while let Some(oldest) = self.chunks.front()
            && (self.chunks.len() > MAX_CHUNKS || now.since(oldest.started) >= MIN_LIFETIME + MAX_CHUNK_SPAN)
        {
            for (digest, seq) in &oldest.entries {
                if self.positions.get(digest) == Some(seq) {
                    self.positions.remove(digest);
                }
            }
            outbox.persist(Row::RecordGone(oldest.key()));
            self.chunks.pop_front();
        }
    }
}

impl Chunk {
    fn key(&self) -> Box<str> {
        // `format!` would reallocate twice for every message.
        [KEY_PREFIX, &self.first.0.to_string()].concat().into()
    }

    /// The body consists of big-endian 64-bit words: `started`, and then each digest and its position.
    fn encode(&self) -> RecordRow {
        let mut body = Vec::with_capacity(8 + 16 * self.entries.len());
        body.extend_from_slice(&self.started.0.to_be_bytes());
        for (digest, seq) in &self.entries {
            body.extend_from_slice(&digest.0.to_be_bytes());
            body.extend_from_slice(&seq.0.to_be_bytes());
        }
        RecordRow { key: self.key(), body }
    }

    /// Returns `None` for a record of another kind.
    fn decode(record: &RecordRow) -> Option<Self> {
        let first = Seq(record.key.strip_prefix(KEY_PREFIX)?.parse().ok()?);
        let (started, words) = record.body.as_chunks::<8>().0.split_first()?;
        let entry =
            |[digest, seq]: &[[u8; 8]; 2]| (MessageDigest(u64::from_be_bytes(*digest)), Seq(u64::from_be_bytes(*seq)));
        let entries = words.as_chunks::<2>().0.iter().map(entry).collect();
        Some(Self { first, started: UnixMs(u64::from_be_bytes(*started)), entries, is_saved: true })
    }
}

#[cfg(test)]
mod tests {
    use warren_model::Now;

    use super::*;
    use crate::io::Effect;

    #[test]
    fn oldest_chunk_is_deleted_beyond_the_limit() {
        let mut outbox = Outbox::new("r@rooms.lit".parse().unwrap(), Now { mono: Duration::ZERO, wall: UnixMs(0) });
        let mut digests = Digests::default();
        let capacity = (MAX_CHUNKS * MAX_CHUNK_DIGESTS) as u64;
        for n in 1..=capacity + 1 {
            digests.insert(MessageDigest(n), Seq(n), UnixMs(0));
        }
        digests.expire(UnixMs(0), &mut outbox);
        assert_eq!(digests.positions.len() as u64, capacity - 31);
        assert_eq!(digests.position(MessageDigest(32)), None);
        assert_eq!(digests.position(MessageDigest(33)), Some(Seq(33)));
        let mut effects = Vec::new();
        outbox.finish(&mut effects);
        assert!(matches!(&effects[..], [Effect::Persist(Row::RecordGone(key))] if &**key == "sent 1"), "{effects:?}");
    }
}
