//! The summaries of all blocks of a log, and the entries of a few (docs/internals/protocol-recovery.md).

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use warren_model::digest::DigestRow;
use warren_model::{Seq, UnixMs};

use super::block::{Entries, Newest, Slot, Summary};
use super::entry::{Item, Key, Point};

/// The positions in a block. A stored summary takes about 150 bytes, and the entries of a block 800 kB of memory.
pub const BLOCK_POSITIONS: u64 = 4096;
/// The blocks whose entries stay in memory. [`Index::first_newer`] needs four at once.
const MAX_LOADED_BLOCKS: usize = 12;

/// The answer needs the entries of the block that starts at this position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unread(pub(super) Seq);

/// With neither a summary nor entries, the block has to be read.
#[derive(Debug, Default)]
pub(super) struct Block {
    pub summary: Option<Summary>,
    pub entries: Option<Entries>,
    losses: Losses,
}

/// The inclusive ranges of the absent or unreadable positions, and the time of the newest message that has expired in
/// place.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Losses(Vec<(Seq, Seq)>, UnixMs);

#[derive(Debug)]
struct Reading {
    first: Seq,
    after: Seq,
    through: Seq,
    entries: Entries,
    losses: Losses,
}

#[derive(Debug, Default)]
pub struct Index {
    pub(super) block_positions: u64,
    /// A hash of the settings on which [`Item::arrival`] depends. A summary is valid only for the same ones.
    basis: u64,
    /// The lowest position that retention had left when the index was opened.
    low: Seq,
    /// By their first positions.
    pub(super) blocks: BTreeMap<Seq, Block>,
    /// The blocks with entries, in the order of their reads.
    loaded: VecDeque<Seq>,
    reading: Option<Reading>,
    /// The subject, if retention has spared it and deleted its neighbours.
    pub(super) spared: Option<(Point, Item)>,
    expired_through: UnixMs,
}

impl Index {
    /// An index of the positions `low..=head` that knows nothing of them yet.
    pub fn new(block_positions: u64, basis: u64, low: Seq, head: Seq) -> Self {
        let mut index = Self { block_positions, basis, low: low.max(Seq(1)), ..Self::default() };
        let starts = std::iter::successors(Some(index.start()), |first| Some(Seq(first.0 + block_positions)));
        index.blocks = starts.take_while(|first| *first <= head).map(|first| (first, Block::default())).collect();
        index
    }

    pub fn basis(&self) -> u64 {
        self.basis
    }

    /// The first position of the first block.
    pub fn start(&self) -> Seq {
        self.block_of(self.low)
    }

    fn block_of(&self, seq: Seq) -> Seq {
        Seq(seq.0 - (seq.0 - 1) % self.block_positions)
    }

    fn last_of(&self, first: Seq) -> Seq {
        Seq(first.0 + self.block_positions - 1)
    }

    /// Takes a stored summary, unless it is of no use. `head` is the end of the log.
    pub fn restore(&mut self, row: &DigestRow, head: Seq) {
        let Ok((basis, from, summary, losses)) = ciborium::from_reader::<(u64, Seq, _, Losses), _>(&row.body[..])
        else {
            return;
        };
        if (basis, from, row.last) == (self.basis, row.first.max(self.low), self.last_of(row.first))
            && row.last <= head
            && let Some(block) = self.blocks.get_mut(&row.first)
        {
            self.expired_through = self.expired_through.max(losses.1);
            *block = Block { summary: Some(summary), entries: None, losses };
        }
    }

    /// The first block after `previous` of which the index knows nothing.
    pub fn next_unknown(&self, previous: Option<Unread>) -> Option<Unread> {
        let mut later = self.blocks.range(previous.map_or(Seq(0), |Unread(first)| first.next())..);
        later.find(|(_, block)| block.summary.is_none() && block.entries.is_none()).map(|(first, _)| Unread(*first))
    }

    /// Starts to read a block, unless another one is being read. `head` is the end of the log.
    pub fn start_reading(&mut self, Unread(first): Unread, head: Seq) {
        let after = Seq(first.max(self.low).0 - 1);
        let through = head.min(self.last_of(first));
        self.reading.get_or_insert_with(|| Reading {
            first,
            after,
            through,
            entries: Entries::default(),
            losses: Losses::default(),
        });
    }

    /// The position after which the block's next rows start, and their highest possible number.
    pub fn wanted_rows(&self) -> Option<(Seq, u64)> {
        self.reading.as_ref().map(|reading| (reading.after, reading.through.0.saturating_sub(reading.after.0).max(1)))
    }

    /// Adds the rows that follow [`Self::wanted_rows`], each with its first and last position. The slot of an unreadable
    /// row is `None`. No rows stand for the end of the log. Returns true if the block is complete.
    pub fn add_rows(&mut self, rows: impl ExactSizeIterator<Item = (Seq, Seq, Option<Slot>)>) -> bool {
        let Some(reading) = &mut self.reading else { return false };
        let end = (rows.len() == 0).then(|| (reading.through.next(), reading.through.next(), None));
        for (first, last, slot) in rows.chain(end) {
            let absent_through =
                reading.through.min(if slot.is_some() { Seq(first.0.saturating_sub(1)) } else { last });
            match reading.losses.0.last_mut() {
                _ if absent_through <= reading.after => {}
                Some((_, end)) if *end == reading.after => *end = absent_through,
                _ => reading.losses.0.push((reading.after.next(), absent_through)),
            }
            if let Some(slot) = slot.filter(|_| last <= reading.through) {
                if let Slot::Expired(time) = slot {
                    reading.losses.1 = reading.losses.1.max(time);
                }
                reading.entries.apply(last, slot);
            }
            reading.after = last;
            if last >= reading.through {
                return true;
            }
        }
        false
    }

    /// Ends the read of a block, and returns its summary if that can be stored. Only the last block keeps its entries,
    /// unless they are wanted.
    pub fn finish_reading(&mut self, are_entries_wanted: bool) -> Option<DigestRow> {
        let Reading { first, through, entries, losses, .. } = self.reading.take()?;
        let summary = entries.summarise();
        // Entries that have stayed in memory may miss a change by another program, so only a fresh read is stored.
        let row = (through == self.last_of(first)).then(|| {
            let mut body = Vec::new();
            // Writing plain data into a `Vec` cannot fail.
            let _ = ciborium::into_writer(&(self.basis, first.max(self.low), &summary, &losses), &mut body);
            DigestRow { first, last: through, body }
        });
        self.expired_through = self.expired_through.max(losses.1);
        self.blocks.insert(first, Block { summary: Some(summary), entries: None, losses });
        if are_entries_wanted || row.is_none() {
            self.load(first, entries);
        }
        row
    }

    fn load(&mut self, first: Seq, entries: Entries) {
        self.blocks.entry(first).or_default().entries = Some(entries);
        self.loaded.retain(|other| *other != first);
        self.loaded.push_back(first);
        // The last block changes with each message.
        let newest = self.blocks.last_key_value().map(|(first, _)| *first);
        let mut surplus = self.loaded.len().saturating_sub(MAX_LOADED_BLOCKS);
        self.loaded.retain(|first| {
            let Some(block) = self.blocks.get_mut(first).filter(|_| Some(*first) != newest) else { return true };
            if block.summary.is_none() {
                block.summary = block.entries.as_ref().map(Entries::summarise);
            }
            if surplus > 0 {
                surplus -= 1;
                block.entries = None;
            }
            block.entries.is_some()
        });
    }

    pub fn loaded_entries(&self) -> usize {
        self.loaded.iter().filter_map(|first| self.blocks.get(first)?.entries.as_ref()).map(Entries::count).sum()
    }

    /// Keeps only the summaries.
    pub fn unload(&mut self) {
        for first in std::mem::take(&mut self.loaded) {
            if let Some(block) = self.blocks.get_mut(&first)
                && let Some(entries) = block.entries.take()
            {
                block.summary.get_or_insert_with(|| entries.summarise());
            }
        }
    }

    /// Applies a message or a subject that the room has appended or rewritten.
    pub fn apply(&mut self, seq: Seq, slot: Slot) {
        if let Slot::Expired(time) = slot {
            self.expired_through = self.expired_through.max(time);
        }
        if seq < self.low {
            if let (Slot::Entry(point, item, _), Some(spared)) = (slot, &mut self.spared)
                && spared.1.seq == seq
            {
                *spared = (point, item);
            }
            return;
        }
        let first = self.block_of(seq);
        if let Some(reading) = self.reading.as_mut().filter(|reading| reading.first == first) {
            if let Slot::Expired(time) = slot {
                reading.losses.1 = reading.losses.1.max(time);
            }
            reading.entries.apply(seq, slot);
        }
        if !self.blocks.contains_key(&first) {
            self.load(first, Entries::default());
        }
        let block = self.blocks.entry(first).or_default();
        block.summary = None;
        if let Some(entries) = &mut block.entries {
            entries.apply(seq, slot);
        }
    }

    /// Adds the current subject, if it lies before all other entries.
    pub fn spare(&mut self, point: Point, item: Item) {
        if item.seq < self.low {
            self.spared = Some((point, item));
        }
    }

    /// Finds an entry only if its block is in memory.
    pub fn get_loaded(&self, key: Key) -> Option<Item> {
        self.loaded.iter().find_map(|first| self.blocks.get(first)?.entries.as_ref()?.get(key))
    }

    /// The time of the newest message that has expired in place.
    pub fn expired_through(&self) -> UnixMs {
        self.expired_through
    }

    /// A digest of the absent and unreadable positions from `low` on. It is 0 if there are none.
    pub fn holes(&self, low: Seq) -> u64 {
        let holes = self.blocks.values().flat_map(|block| &block.losses.0);
        holes.fold(0, |digest, (first, last)| {
            let end = last.next().0;
            digest.wrapping_add(end.saturating_sub(first.max(&low).0).wrapping_mul(end))
        })
    }

    /// The position of the first entry that is newer than `time`, apart from recovered ones. A notice does not count if
    /// older messages follow it, as they do after an outage.
    pub fn first_newer(&self, time: UnixMs) -> Result<Option<Seq>, Unread> {
        let entries_of = |first: Seq| self.blocks.get(&first).and_then(|it| it.entries.as_ref()).ok_or(Unread(first));
        // The block with the newest of the earlier entries, and the blocks from there on that have a newer notice.
        let mut older = (UnixMs(0), None);
        let mut with_notice = Vec::new();
        let mut newer = None;
        for (first, block) in &self.blocks {
            let Newest(shown, notice) = match &block.summary {
                Some(summary) => summary.1,
                None => entries_of(*first)?.newest(),
            };
            if shown > older.0 && shown <= time {
                older = (shown, Some(*first));
                with_notice.clear();
            }
            with_notice.extend((notice > time).then_some(*first));
            if shown > time {
                newer = entries_of(*first)?.shown.iter().find(|(_, at)| **at > time).map(|(seq, _)| *seq);
                break;
            }
        }
        if with_notice.is_empty() {
            return Ok(newer);
        }
        let end = newer.unwrap_or(Seq(u64::MAX));
        let mut start = (UnixMs(0), Seq(0));
        for first in older.1.into_iter().chain(newer.map(|seq| self.block_of(seq))) {
            for (seq, at) in entries_of(first)?.shown.range(..end) {
                if *at > start.0 {
                    start = (*at, *seq);
                }
            }
        }
        for first in with_notice.into_iter().filter(|first| self.last_of(*first) >= start.1) {
            if let Some((seq, _)) = entries_of(first)?.notices.range(start.1..end).find(|(_, at)| **at > time) {
                return Ok(Some(*seq));
            }
        }
        Ok(newer)
    }
}
