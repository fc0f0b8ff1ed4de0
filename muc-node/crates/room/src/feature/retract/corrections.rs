//! Collects all versions of a message from the search index, so that they are removed in the same commit.
//!
//! A correction (XEP-0308) names the original or an earlier correction. The search first follows those names backwards
//! to the original, and then looks up the corrections of every version that it knows.

use std::collections::BTreeSet;
use std::sync::Arc;

use warren_model::query::MAX_LOG_PAGE_BYTES;
use warren_model::search::{Candidates, Lookup, Match, Term};
use warren_model::{LogRow, Query, Seq};
use warren_xmpp::{Content, ns};

use super::{CORRECTION_SCAN_ROWS, LookupPurpose, Search, keeps_content, on_message_lookup, read_message};
use crate::io::Effect;
use crate::payload::Payload;
use crate::room::Room;
use crate::search::{Document, MessageName};
use crate::state::{DecodedRow, RoomInfo, content_len};

const MAX_TERMS_PER_LOOKUP: usize = 256;

/// The state between two store reads.
#[derive(Debug)]
pub(super) struct Corrections {
    purpose: LookupPurpose,
    /// The message, the messages that directly follow it, and the versions that were found so far.
    rows: Vec<Arc<DecodedRow>>,
    /// The positions of the known versions.
    versions: BTreeSet<Seq>,
    /// The names by which corrections refer to those versions.
    names: BTreeSet<MessageName>,
    /// The terms of the names that no lookup has covered yet.
    unsearched: Vec<Term>,
    /// The version that the search backwards has to find.
    predecessor: Option<MessageName>,
    /// The terms of the running search.
    terms: Vec<Term>,
    /// The position after which corrections are looked up. `None` if all of them are in `rows` or in memory.
    after: Option<Seq>,
    found_bytes: usize,
}

impl Corrections {
    /// Searches the log for the other versions of the first of `rows`, and then completes the lookup.
    pub(super) fn collect(room: &mut Room, purpose: LookupPurpose, rows: Vec<Arc<DecodedRow>>) {
        let Some(message) = rows.first().cloned() else { return on_message_lookup(room, purpose, &[]) };
        let Some(document) = Document::of(&message.row) else { return on_message_lookup(room, purpose, &rows) };
        let order = room.log.order();
        // A recovered correction may not be in memory, and a recovered message may follow its corrections.
        let has_recovered_rows = !order.runs().is_empty();
        let in_memory_from = room.log.history().iter().next().map_or(room.log.head(), |oldest| oldest.row.seq);
        let after = if document.corrects().is_some() {
            Some(Seq(0))
        } else if has_recovered_rows {
            Some(order.anchor_of(message.row.seq))
        } else {
            rows.last().map(|last| last.row.seq).filter(|after| *after < in_memory_from)
        };
        let mut search = Self {
            purpose,
            rows: Vec::new(),
            versions: [message.row.seq].into(),
            names: BTreeSet::new(),
            unsearched: Vec::new(),
            predecessor: document.corrects(),
            terms: vec![document.author_term()],
            after,
            found_bytes: 0,
        };
        search.add_names(&document);
        for later in rows.iter().skip(1).filter_map(|later| Document::of(&later.row)) {
            if search.is_corrected_by(&later) {
                search.add_names(&later);
            }
        }
        search.rows = rows;
        let before = if has_recovered_rows { room.log.head().next() } else { message.row.seq };
        let resume = search.predecessor.is_some().then_some(before);
        search.proceed(room, resume);
    }

    pub(super) fn on_page(mut self, room: &mut Room, candidates: &Candidates) {
        let is_backwards = self.predecessor.is_some();
        for row in &candidates.rows {
            let Some(document) = Document::of(row) else { continue };
            if let Some(wanted) = &self.predecessor {
                if !document.names().contains(wanted) || document.corrects().as_ref() == Some(wanted) {
                    continue;
                }
                self.add_version(row, &document, &room.info);
                self.predecessor = document.corrects();
                if self.predecessor.is_none() {
                    self.after = Some(room.log.order().anchor_of(row.seq));
                    return self.proceed(room, None);
                }
            } else if self.is_corrected_by(&document) {
                self.add_version(row, &document, &room.info);
            }
        }
        if is_backwards && candidates.resume.is_none() {
            // The log does not have the original, but may have its other corrections.
            self.predecessor = None;
        }
        self.proceed(room, candidates.resume);
    }

    /// The position of the message that the removal names.
    pub(super) fn position(&self) -> Option<Seq> {
        self.rows.first().map(|message| message.row.seq)
    }

    /// Discards the rows that were read, and starts again.
    pub(super) fn repeat(self, room: &mut Room) {
        if let Some(seq) = self.position() {
            read_message(room, seq, self.purpose);
        }
    }

    fn is_corrected_by(&self, document: &Document<'_>) -> bool {
        document.corrects().is_some_and(|name| self.names.contains(&name))
    }

    fn add_names(&mut self, version: &Document<'_>) {
        for name in version.names() {
            let term = name.term();
            if self.names.insert(name) {
                self.unsearched.push(term);
            }
        }
    }

    fn add_version(&mut self, row: &LogRow, document: &Document<'_>, info: &RoomInfo) {
        if !self.versions.insert(row.seq) {
            return;
        }
        self.add_names(document);
        let Some(Payload::Message(mut message)) = Payload::decode(&row.payload) else { return };
        if !matches!(&self.purpose, LookupPurpose::Retraction(removal) if keeps_content(info, removal)) {
            // The tombstone needs only the ids, so that long corrections cannot exhaust the search.
            let content = Content::from_canonical(&message.content).unwrap_or_default();
            message.content = content.filter(|child| matches!(child.ns, ns::CORRECT | ns::SID)).bytes().to_vec().into();
        }
        let id_bytes = message.id.as_deref().map_or(0, str::len);
        let version =
            DecodedRow { row: LogRow { payload: Vec::new(), ..row.clone() }, payload: Payload::Message(message) };
        self.found_bytes += id_bytes + content_len(&version);
        self.rows.push(Arc::new(version));
    }

    /// Continues the running search at `resume`, starts the next one, or completes the lookup.
    fn proceed(mut self, room: &mut Room, mut resume: Option<Seq>) {
        if resume.is_none() && !self.unsearched.is_empty() {
            self.terms = self.unsearched.split_off(self.unsearched.len().saturating_sub(MAX_TERMS_PER_LOOKUP));
            resume = self.after;
        }
        if resume.is_some() && self.found_bytes >= MAX_LOG_PAGE_BYTES {
            room.outbox.push(Effect::LimitExceeded("messageVersions"));
            resume = None;
        }
        let Some(position) = resume else { return on_message_lookup(room, self.purpose, &self.rows) };
        let backwards = self.predecessor.is_some();
        let query = Query::Search(Lookup {
            room: room.info.id(),
            terms: self.terms.clone(),
            mode: Match::Any,
            after: if backwards { Seq(0) } else { position },
            before: if backwards { position } else { room.log.head().next() },
            backwards,
            wanted: CORRECTION_SCAN_ROWS,
        });
        room.features.retractions.search(query, Search::Corrections(Box::new(self)), &mut room.outbox);
    }
}
