//! Turns the results of an archive query into messages in their present state (`urn:warren:state:0`).
//!
//! The query scans the log as usual. For each batch, this module decides which entries are results. Once the page is
//! full, it reads the amendments of those messages, and the messages to which they reply. Each step repeats until it
//! lacks nothing, because an entry that it reads can name further ones.

mod entries;
mod render;
mod trace;

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::amendment::{Key, Related};
use warren_model::{LogRow, Query, QueryResult, Seq};
use warren_xmpp::{El, ns};

use self::entries::{Entries, Entry, Kind, State};
use self::trace::Trace;
use super::running::{Batch, MAX_SCANNED_ROWS};
use crate::federation::FederationState;
use crate::state::{DecodedRow, RoomView};

/// What one query may read: once for amendments, and once in search of originals.
const MAX_READ_BYTES: usize = 16 << 20;
/// Each read counts as this many further bytes, which limits their number.
const READ_OVERHEAD_BYTES: usize = 16 << 10;
const MAX_KEYS_PER_READ: usize = 1024;
const MAX_QUOTED_PER_READ: usize = 16;
const MAX_CORRECTIONS_PER_TRACE: usize = 256;
/// A shorter id may come from a counter, so another message of its author may have it too.
const MIN_UNIQUE_ID_BYTES: usize = 16;

/// Which versions of a message make it a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Original,
    /// For a query by ids.
    Any,
    /// For a search.
    Current,
}

/// What has to be read next.
#[derive(Debug, Default)]
struct Needs {
    keys: Vec<Key>,
    /// The stanza ids of quoted messages.
    quoted: Vec<Box<str>>,
    /// The corrections whose predecessors are unknown.
    corrections: Vec<Seq>,
}

impl Needs {
    fn count(&self) -> usize {
        self.keys.len() + self.quoted.len() + self.corrections.len()
    }
}

#[derive(Debug)]
enum Read {
    /// The keys are in descending order.
    Related(Vec<Key>),
    Trace(Trace),
}

/// One stanza of a response.
pub(super) struct Part<'a> {
    pub logged: &'a DecodedRow,
    /// The additional child of `<result/>`.
    pub annotation: Option<El>,
}

#[derive(Debug)]
pub(super) struct Present {
    selection: Selection,
    entries: Entries,
    /// The batch whose matches are being examined.
    batch: Option<Batch>,
    is_page_full: bool,
    /// The matches of the batch, or the results of the full page, that may still lack something.
    open: Vec<Seq>,
    /// The originals of the results.
    selected: BTreeSet<Seq>,
    read: Option<Read>,
    read_keys: BTreeSet<Key>,
    /// Those of `read_keys` whose oldest amendments were too many to read.
    cut_keys: BTreeSet<Key>,
    read_quoted: BTreeSet<Box<str>>,
    traced: BTreeSet<Seq>,
    related_bytes: usize,
    traced_bytes: usize,
}

impl Present {
    pub(super) fn new(selection: Selection) -> Self {
        Self {
            selection,
            entries: Entries::default(),
            batch: None,
            is_page_full: false,
            open: Vec::new(),
            selected: BTreeSet::new(),
            read: None,
            read_keys: BTreeSet::new(),
            cut_keys: BTreeSet::new(),
            read_quoted: BTreeSet::new(),
            traced: BTreeSet::new(),
            related_bytes: 0,
            traced_bytes: 0,
        }
    }

    /// Starts to examine a batch. It ends early once it has `wanted` certain results.
    pub(super) fn examine(&mut self, mut batch: Batch, mut wanted: usize, view: RoomView<'_>) {
        for row in std::mem::take(&mut batch.matches) {
            let Some(entry) = Entry::new(row.clone(), view).filter(Entry::is_shown) else { continue };
            if matches!(entry.kind, Kind::Original | Kind::Event) {
                wanted = wanted.saturating_sub(1);
            }
            if wanted == 0 {
                batch.reached = row.seq;
                batch.last_id = Some(entry.id.clone());
            }
            self.related_bytes += row.payload.len();
            self.entries.insert(entry);
            self.open.push(row.seq);
            batch.matches.push(row);
            if wanted == 0 {
                break;
            }
        }
        self.batch = Some(batch);
    }

    /// Returns the examined batch with only its results. Call it once [`Self::next_read`] returns `None`.
    pub(super) fn take_batch(&mut self) -> Option<Batch> {
        let mut batch = self.batch.take()?;
        let entries = &self.entries;
        let mut current_versions = BTreeMap::new();
        batch.matches.retain(|row| {
            let Some(entry) = entries.get(row.seq) else { return false };
            let original = entries.original_of(entry);
            let is_result = match self.selection {
                Selection::Original => original.seq() == row.seq,
                Selection::Any => true,
                Selection::Current => {
                    let current = || entries.state_of(original).current().map(Entry::seq);
                    *current_versions.entry(original.seq()).or_insert_with(current) == Some(row.seq)
                }
            };
            is_result && self.selected.insert(original.seq())
        });
        if self.related_bytes.max(self.traced_bytes) > MAX_READ_BYTES / 4 {
            // End the page here, while the limits still leave enough for its amendments.
            batch.scanned_rows += MAX_SCANNED_ROWS;
        }
        Some(batch)
    }

    /// Starts to complete the results, unless that has already begun.
    pub(super) fn complete(&mut self, results: &[LogRow]) {
        if !std::mem::replace(&mut self.is_page_full, true) {
            self.open = results.iter().map(|row| row.seq).collect();
        }
    }

    /// The next read for the batch or the page, if it lacks anything.
    pub(super) fn next_read(&mut self, view: RoomView<'_>, federation: &FederationState) -> Option<Query> {
        if self.traced_bytes < MAX_READ_BYTES
            && let Some(Read::Trace(trace)) = &self.read
        {
            return Some(trace.query());
        }
        self.read = None;
        let mut needs = Needs::default();
        let mut open = std::mem::take(&mut self.open);
        if self.selection == Selection::Current {
            // A search can match thousands of versions of one message.
            let mut originals = BTreeSet::new();
            let original = |seq: &Seq| self.entries.get(*seq).map(|entry| self.entries.original_of(entry).seq());
            open.retain(|seq| originals.insert(original(seq)));
        }
        open.retain(|seq| {
            let count = needs.count();
            self.add_needs(*seq, &mut needs);
            needs.count() > count
        });
        let Needs { mut keys, mut quoted, corrections } = needs;
        if !corrections.is_empty() && self.traced_bytes < MAX_READ_BYTES {
            let corrections = corrections.iter().filter_map(|seq| self.entries.get(*seq));
            let trace = Trace::new(&corrections.take(MAX_CORRECTIONS_PER_TRACE).collect::<Vec<_>>(), view);
            let query = trace.query();
            self.read = Some(Read::Trace(trace));
            self.open = open;
            return Some(query);
        }
        if keys.is_empty() && quoted.is_empty() || self.related_bytes >= MAX_READ_BYTES {
            return None;
        }
        keys.truncate(MAX_KEYS_PER_READ);
        keys.sort_unstable_by(|a, b| b.cmp(a));
        keys.dedup();
        quoted.truncate(MAX_QUOTED_PER_READ);
        quoted.retain(|id| self.read_quoted.insert(id.clone()));
        let refs = quoted.iter().map(|id| federation.lookup_key(id, view.info)).collect();
        self.read = Some(Read::Related(keys.clone()));
        self.open = open;
        Some(Query::Related { room: view.info.id(), keys, refs })
    }

    /// Handles the result of [`Self::next_read`]. Returns false if no such read is running.
    pub(super) fn on_read(&mut self, answer: &mut QueryResult, view: RoomView<'_>) -> bool {
        let cost = |rows: &[LogRow]| READ_OVERHEAD_BYTES + rows.iter().map(|row| row.payload.len()).sum::<usize>();
        match (self.read.take(), answer) {
            (Some(Read::Trace(mut trace)), QueryResult::Candidates(candidates)) => {
                self.traced_bytes += cost(&candidates.rows);
                if trace.advance(std::mem::take(candidates), &mut self.entries, view) {
                    self.traced.extend(trace.corrections);
                } else {
                    self.read = Some(Read::Trace(trace));
                }
            }
            (Some(Read::Related(keys)), QueryResult::Related(related)) => {
                let Related { rows, cut_at } = std::mem::take(related);
                self.related_bytes += cost(&rows);
                for entry in rows.into_iter().filter_map(|row| Entry::new(row, view)) {
                    self.entries.insert(entry);
                }
                // The next read starts with the key that was cut. One that fills a read by itself stays incomplete.
                if let Some(key) = cut_at.filter(|key| keys.first() == Some(key)) {
                    self.cut_keys.insert(key);
                    self.read_keys.insert(key);
                }
                self.read_keys.extend(keys.into_iter().filter(|key| Some(*key) > cut_at));
            }
            _ => return false,
        }
        true
    }

    fn add_needs(&self, seq: Seq, needs: &mut Needs) {
        let Some(entry) = self.entries.get(seq) else { return };
        if self.is_page_full {
            let state = self.entries.state_of(entry);
            self.add_state_needs(&state, needs);
            let Some(id) = state.original.replies_to() else { return };
            match self.entries.with_id(&id) {
                Some(quoted) => self.add_state_needs(&self.entries.state_of(quoted), needs),
                None if self.read_quoted.contains(&id) => {}
                None => needs.quoted.push(id),
            }
            return;
        }
        match self.selection {
            Selection::Original if self.entries.earlier(entry).is_some() => {}
            Selection::Original | Selection::Any => {
                self.entries.ancestry(entry).for_each(|version| self.add_ancestry_needs(version, needs));
            }
            Selection::Current => self.add_state_needs(&self.entries.state_of(entry), needs),
        }
    }

    fn add_state_needs(&self, state: &State<'_>, needs: &mut Needs) {
        for version in state.versions() {
            self.add_ancestry_needs(version, needs);
            needs.keys.extend(version.keys.iter().filter(|key| !self.read_keys.contains(key)));
        }
    }

    /// Adds what it takes to know the version that precedes this one.
    fn add_ancestry_needs(&self, version: &Entry, needs: &mut Needs) {
        let is_correction = version.corrects.is_some();
        let has_predecessor = self.entries.corrected_by(version).is_some();
        let is_certain = has_predecessor && version.target.len() >= MIN_UNIQUE_ID_BYTES;
        if is_correction && !is_certain && !self.traced.contains(&version.seq()) {
            needs.corrections.push(version.seq());
        }
        if !has_predecessor || version.kind == Kind::Tombstone {
            needs.keys.extend(version.amends.filter(|key| !self.read_keys.contains(key)));
        }
    }

    /// The stanzas for the result that the entry at `seq` has selected: the original, and then its amendments.
    pub(super) fn parts(&self, seq: Seq, reader: &BareJid, view: RoomView<'_>) -> Vec<Part<'_>> {
        let Some(entry) = self.entries.get(seq) else { return Vec::new() };
        let state = self.entries.state_of(entry);
        let reply = if state.is_removed() { None } else { state.original.replies_to() };
        let quoted = reply.and_then(|id| self.entries.with_id(&id)).map(|quoted| self.entries.state_of(quoted));
        let mut needs = Needs::default();
        if self.related_bytes.max(self.traced_bytes) >= MAX_READ_BYTES {
            self.add_needs(seq, &mut needs);
        }
        let is_cut = state.versions().flat_map(|version| &version.keys).any(|key| self.cut_keys.contains(key));
        let annotation = render::state_element(view, &state, quoted.as_ref(), needs.count() == 0 && !is_cut);
        let amends = || Some(El::ns("amends", ns::WARREN_STATE).attr("id", &state.original.id));
        let amendments = render::amendments(&state, reader);
        let amendments = amendments.into_iter().map(|entry| Part { logged: &entry.logged, annotation: amends() });
        [Part { logged: &state.original.logged, annotation }].into_iter().chain(amendments).collect()
    }
}
