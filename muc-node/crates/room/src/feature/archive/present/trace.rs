//! Finds the versions that corrections name. The search index has the ids that clients chose for their messages.

use std::collections::BTreeSet;

use warren_model::amendment::Key;
use warren_model::search::{Candidates, Lookup, Match};
use warren_model::{Query, Seq};

use super::entries::{Entries, Entry};
use crate::search::client_id_term;
use crate::state::RoomView;

/// The store reads further for more matches. Most corrections follow their message closely, so the first lookup asks for
/// one match each, and every further one for twice as many.
const MAX_MATCHES_PER_LOOKUP: usize = 64;

/// A search backwards from the newest correction, and then through the rest of the log, because a message from another
/// site can arrive after its correction.
#[derive(Debug)]
pub(super) struct Trace {
    pub corrections: Vec<Seq>,
    keys: BTreeSet<Key>,
    lookup: Lookup,
    /// The position after which the second part of the search lies, until that part starts.
    rest_after: Option<Seq>,
}

impl Trace {
    pub(super) fn new(corrections: &[&Entry], view: RoomView<'_>) -> Self {
        let terms: BTreeSet<_> = corrections.iter().map(|it| client_id_term(&it.logged.row, &it.target)).collect();
        let newest = corrections.iter().map(|entry| entry.seq()).max().unwrap_or_default();
        Self {
            corrections: corrections.iter().map(|entry| entry.seq()).collect(),
            keys: corrections.iter().filter_map(|entry| entry.corrects).collect(),
            lookup: Lookup {
                room: view.info.id(),
                terms: terms.into_iter().collect(),
                mode: Match::Any,
                after: Seq(0),
                before: newest,
                backwards: true,
                wanted: corrections.len().clamp(1, MAX_MATCHES_PER_LOOKUP),
            },
            rest_after: Some(newest),
        }
    }

    pub(super) fn query(&self) -> Query {
        Query::Search(self.lookup.clone())
    }

    /// Handles the result of [`Self::query`]. Returns whether the search is finished.
    pub(super) fn advance(&mut self, candidates: Candidates, entries: &mut Entries, view: RoomView<'_>) -> bool {
        for entry in candidates.rows.into_iter().filter_map(|row| Entry::new(row, view)) {
            if entry.keys.iter().any(|key| self.keys.contains(key)) {
                entries.insert(entry);
            }
        }
        // Before `resume`, a newer message with the same id may still be unread.
        let is_known = |version: &Entry| self.rest_after.is_none() || candidates.resume <= Some(version.seq());
        let is_found = |seq: &Seq| entries.get(*seq).and_then(|it| entries.corrected_by(it)).is_some_and(is_known);
        if self.corrections.iter().all(is_found) {
            return true;
        }
        self.lookup.wanted = (2 * self.lookup.wanted).min(MAX_MATCHES_PER_LOOKUP);
        if let Some(resume) = candidates.resume {
            self.lookup.before = resume;
            return false;
        }
        let Some(after) = self.rest_after.take() else { return true };
        self.lookup.after = after;
        self.lookup.before = view.log.head().next();
        after >= view.log.head()
    }
}
