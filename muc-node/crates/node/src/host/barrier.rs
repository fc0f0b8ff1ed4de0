//! The commit barrier of one room. It holds the room's effects, in order, until the writes that they depend on are
//! durable.

use std::collections::VecDeque;

use bytes::Bytes;
use warren_model::{Batch, Query, WriteId};
use warren_room::command::{Error, Response};
use warren_room::store_tools::open_archive_queries;
use warren_room::{Effect, ReadId, Room};
use warren_xmpp::Head;

use crate::host::queued_input::QueuedInput;
use crate::host::window::OutputSize;

/// The effects that a room produced for one input. They are held back until the room's writes up to that input are
/// committed.
#[derive(Debug, Default)]
pub(super) struct Entry {
    /// The write that stores the changes caused by this input, if there were any.
    pub own_write: Option<WriteId>,
    /// The number of the group commit that included `own_write`. `None` until the commit.
    pub batch: Option<Batch>,
    /// The input, retained so that it can be processed again if a write fails.
    pub item: Option<QueuedInput>,
    /// The room's result, if the input is an administrator's command.
    pub result: Option<Box<Result<Response, Error>>>,
    /// Output effects.
    pub effects: Vec<Effect>,
    /// The size of the output in `effects`.
    pub output: OutputSize,
    /// The room's store queries, each with the id that the room gave it.
    pub reads: Vec<(ReadId, Query)>,
    /// Whether a user is waiting for the results of `reads`.
    pub serves_user: bool,
    /// If the input is the result of a store read: the archive query that it serves. Its response may be in `effects`.
    pub archive_query: Option<Box<Head>>,
    /// The room's error for a direct user's message. It is not among `effects`, because it travels with the message's
    /// acknowledgement.
    pub refusal: Option<Bytes>,
    /// The replays whose end marker is in `effects`, each as its domain and id. A replay resends log entries to a
    /// domain that has not confirmed them.
    pub ended_replays: Vec<(Box<str>, u64)>,
    /// Whether these effects destroy the room.
    pub close: bool,
    /// The write that must be committed before this entry is released: the room's latest pending write when the entry
    /// was queued. Set by [`Barrier::push`].
    pub after: Option<WriteId>,
}

/// Holds back one room's effects, in order, until the writes that they depend on are committed.
#[derive(Debug, Default)]
pub(super) struct Barrier {
    /// The pending writes that block entries, in order.
    open: VecDeque<WriteId>,
    entries: VecDeque<Entry>,
    bytes: usize,
    stanzas: usize,
    output: OutputSize,
}

impl Barrier {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.open.is_empty()
    }

    /// Bytes of the inputs that are kept in case a write fails and they must be processed again.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of stanzas that are kept in case a write fails and they must be processed again.
    pub(super) fn stanzas(&self) -> usize {
        self.stanzas
    }

    /// The output that waits for a commit.
    pub(super) fn output(&self) -> OutputSize {
        self.output
    }

    /// Registers a new write. Entries that are pushed from now on wait for it.
    pub(super) fn open(&mut self, write_id: WriteId) {
        debug_assert!(self.open.back().is_none_or(|last| *last < write_id), "write ids must increase");
        self.open.push_back(write_id);
    }

    /// Removes a pending write, and returns whether it was found. Writes complete in order, so it is nearly always the
    /// first.
    fn close(&mut self, write_id: WriteId) -> bool {
        let Ok(at) = self.open.binary_search(&write_id) else { return false };
        self.open.remove(at).is_some()
    }

    /// Queues an entry behind all earlier entries and pending writes.
    pub(super) fn push(&mut self, mut entry: Entry) {
        entry.after = self.open.back().copied();
        self.output += entry.output;
        if let Some(item) = &entry.item {
            self.bytes += item.weight();
            self.stanzas += usize::from(item.is_stanza());
        }
        self.entries.push_back(entry);
    }

    /// Records that a write succeeded, as part of the store commit numbered `batch`.
    pub(super) fn mark_committed(&mut self, write_id: WriteId, batch: Batch) {
        if self.close(write_id)
            && let Some(entry) = self.entry_for_write(write_id)
        {
            entry.batch = Some(batch);
        }
    }

    /// Records that a write has failed.
    pub(super) fn mark_failed(&mut self, write_id: WriteId) {
        self.close(write_id);
    }

    /// The entry whose input caused this write.
    pub(super) fn entry_for_write(&mut self, write_id: WriteId) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| entry.own_write == Some(write_id))
    }

    /// Removes and returns the first entry, unless it still waits for a write.
    pub(super) fn pop_ready(&mut self) -> Option<Entry> {
        let front = self.entries.front()?;
        if let (Some(after), Some(first)) = (front.after, self.open.front())
            && *first <= after
        {
            return None;
        }
        let entry = self.entries.pop_front()?;
        if self.entries.is_empty() {
            // Thousands of quiet rooms would each retain the capacity for their largest burst.
            self.entries.shrink_to(1);
        }
        self.subtract_input(entry.item.as_ref());
        self.output -= entry.output;
        Some(entry)
    }

    /// The archive queries that get no response if `room` and the unreleased entries are discarded. A query whose own
    /// entry is unreleased is not among them, because that input is processed again.
    pub(super) fn interrupted_queries<'a>(&'a self, room: &'a Room) -> Vec<&'a Head> {
        let open = open_archive_queries(room).map(|(_, query)| query);
        let answered = self.entries.iter().filter_map(|entry| entry.archive_query.as_deref());
        let retried = || self.entries.iter().filter_map(|entry| entry.item.as_ref()?.stanza());
        let mut queries = Vec::new();
        for query in open.chain(answered) {
            if !queries.contains(&query) && retried().all(|stanza| stanza.head != *query) {
                queries.push(query);
            }
        }
        queries
    }

    /// Removes and returns all unreleased entries, because the room's in-memory state is being discarded.
    pub(super) fn abandon(&mut self) -> VecDeque<Entry> {
        self.bytes = 0;
        self.stanzas = 0;
        self.output = OutputSize::default();
        std::mem::take(&mut self.entries)
    }

    fn subtract_input(&mut self, item: Option<&QueuedInput>) {
        if let Some(item) = item {
            self.bytes -= item.weight();
            self.stanzas -= usize::from(item.is_stanza());
        }
    }
}
