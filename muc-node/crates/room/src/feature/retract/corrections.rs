//! Collects the corrections of an old message from the search index, so that they are removed in the same commit.

use std::sync::Arc;

use warren_model::query::MAX_LOG_PAGE_BYTES;
use warren_model::search::{Candidates, Lookup, Match};
use warren_model::{LogRow, Query, Seq};

use super::{CORRECTION_SCAN_ROWS, LookupPurpose, Search, on_message_lookup, read_message};
use crate::room::Room;
use crate::search::{Document, MessageName};
use crate::state::DecodedRow;

/// The state between two store reads.
#[derive(Debug)]
pub(super) struct Corrections {
    purpose: LookupPurpose,
    names: Vec<MessageName>,
    /// The message, the messages that directly follow it, and the corrections that were found so far.
    rows: Vec<Arc<DecodedRow>>,
    found_bytes: usize,
}

/// The names by which corrections refer to the message in `row`.
pub(super) fn names_of(row: Option<&LogRow>) -> Vec<MessageName> {
    row.and_then(Document::of).map(|document| document.names()).unwrap_or_default()
}

impl Corrections {
    /// Searches the log after `rows`, which start with the message, and then completes the lookup.
    pub(super) fn collect(
        room: &mut Room,
        purpose: LookupPurpose,
        names: Vec<MessageName>,
        rows: Vec<Arc<DecodedRow>>,
    ) {
        let in_memory_from = room.log.history().iter().next().map_or(room.log.head(), |oldest| oldest.row.seq);
        let order = room.log.order();
        let after = if order.runs().is_empty() {
            rows.last().map(|last| last.row.seq).filter(|after| *after < in_memory_from)
        } else {
            // A recovered correction may not be in memory, and a recovered message may follow its corrections.
            rows.first().map(|message| order.anchor_of(message.row.seq))
        };
        Self { purpose, names, rows, found_bytes: 0 }.continue_after(room, after);
    }

    pub(super) fn on_page(mut self, room: &mut Room, candidates: Candidates) {
        for row in candidates.rows {
            let corrected = Document::of(&row).and_then(|document| document.corrects());
            if corrected.is_some_and(|name| self.names.contains(&name)) {
                self.found_bytes += row.payload.len();
                self.rows.extend(DecodedRow::decode(row));
            }
        }
        self.continue_after(room, candidates.resume);
    }

    /// Discards the rows that were read, and starts again.
    pub(super) fn repeat(self, room: &mut Room) {
        if let Some(message) = self.rows.first() {
            read_message(room, message.row.seq, self.purpose);
        }
    }

    fn continue_after(self, room: &mut Room, after: Option<Seq>) {
        match after {
            Some(after) if !self.names.is_empty() && self.found_bytes < MAX_LOG_PAGE_BYTES => {
                let query = Query::Search(Lookup {
                    room: room.info.id(),
                    terms: self.names.iter().map(MessageName::term).collect(),
                    mode: Match::Any,
                    after,
                    before: room.log.head().next(),
                    backwards: false,
                    wanted: CORRECTION_SCAN_ROWS,
                });
                room.features.retractions.search(query, Search::Corrections(self), &mut room.outbox);
            }
            _ => on_message_lookup(room, self.purpose, &self.rows),
        }
    }
}
