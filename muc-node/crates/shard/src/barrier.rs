//! The commit barrier of one room: what it has decided waits, in order, for what that depends on.

use std::collections::VecDeque;

use warren_model::{Batch, Query, Routed, WriteId};
use warren_room::{Effect, ReadId};

use crate::item::QueuedInput;
use crate::window::OutputSize;

/// What came of one input.
#[derive(Debug, Default)]
pub(crate) struct Entry {
    /// The write of the input's own rows.
    pub own: Option<WriteId>,
    /// Where those rows are, once they are durable.
    pub at: Option<Batch>,
    /// The input, to be handled again if a write fails.
    pub item: Option<QueuedInput>,
    /// Output effects.
    pub effects: Vec<Effect>,
    /// The size of the output in `effects`.
    pub output: OutputSize,
    /// What the room asks the store, each with the room's own number of it.
    pub reads: Vec<(ReadId, Query)>,
    /// Tells a source that its stanza is handled.
    pub handled: Option<Routed>,
    /// Replays that end with these effects: the domain, and which of its replays.
    pub ended: Vec<(Box<str>, u64)>,
    /// The room ends.
    pub close: bool,
    /// Latest write of the room when this was decided; [`Barrier::push`] fills it in.
    pub after: Option<WriteId>,
}

/// The entries of one room.
#[derive(Debug, Default)]
pub(crate) struct Barrier {
    /// Writes that effects wait for, in order.
    open: VecDeque<WriteId>,
    entries: VecDeque<Entry>,
    bytes: usize,
    stanzas: usize,
    output: OutputSize,
}

impl Barrier {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.open.is_empty()
    }

    /// Bytes of the inputs that are kept.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many stanzas are kept.
    pub(crate) fn stanzas(&self) -> usize {
        self.stanzas
    }

    /// The output that waits for a commit.
    pub(crate) fn output(&self) -> OutputSize {
        self.output
    }

    /// Effects from now on wait for this write, the latest so far.
    pub(crate) fn open(&mut self, write_id: WriteId) {
        debug_assert!(self.open.back().is_none_or(|last| *last < write_id), "ids of writes rise");
        self.open.push_back(write_id);
    }

    /// Takes a write from those that are open. They are answered in order, so it is nearly always the first.
    fn close(&mut self, write_id: WriteId) -> bool {
        let Ok(at) = self.open.binary_search(&write_id) else { return false };
        self.open.remove(at).is_some()
    }

    /// Puts an entry behind all others and all open writes.
    pub(crate) fn push(&mut self, mut entry: Entry) {
        entry.after = self.open.back().copied();
        self.output += entry.output;
        if let Some(item) = &entry.item {
            self.bytes += item.weight();
            self.stanzas += usize::from(item.is_stanza());
        }
        self.entries.push_back(entry);
    }

    /// A write is durable.
    pub(crate) fn done(&mut self, write_id: WriteId, at: Batch) {
        if self.close(write_id)
            && let Some(entry) = self.owner(write_id)
        {
            entry.at = Some(at);
        }
    }

    /// A write will never be durable.
    pub(crate) fn failed(&mut self, write_id: WriteId) {
        self.close(write_id);
    }

    /// The entry whose rows are in that write.
    pub(crate) fn owner(&mut self, write_id: WriteId) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| entry.own == Some(write_id))
    }

    /// The next entry that nothing holds back any more.
    pub(crate) fn ready(&mut self) -> Option<Entry> {
        let front = self.entries.front()?;
        if let (Some(after), Some(first)) = (front.after, self.open.front())
            && *first <= after
        {
            return None;
        }
        let entry = self.entries.pop_front()?;
        self.forget(entry.item.as_ref());
        self.output -= entry.output;
        Some(entry)
    }

    /// Takes everything that was not released: the room that decided it is no more.
    pub(crate) fn abandon(&mut self) -> VecDeque<Entry> {
        self.bytes = 0;
        self.stanzas = 0;
        self.output = OutputSize::default();
        std::mem::take(&mut self.entries)
    }

    fn forget(&mut self, item: Option<&QueuedInput>) {
        if let Some(item) = item {
            self.bytes -= item.weight();
            self.stanzas -= usize::from(item.is_stanza());
        }
    }
}
