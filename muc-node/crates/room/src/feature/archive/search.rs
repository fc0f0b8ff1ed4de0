//! The filters of an archive query that use the search index: full text (XEP-0431), authors, and the targets of
//! reactions.
//!
//! A search alternates between two lookups. The first finds messages with the text. The second finds their corrections,
//! because only the newest version of a message is a result.

use warren_model::search::{Candidates, Lookup, Match, Term};
use warren_model::{LogRow, Query, Seq};

use super::query::Author;
use super::running::{Batch, MAX_SCANNED_ROWS, Scan};
use crate::search::{Document, MessageName, SearchText, nick_term, reaction_target, reaction_term, user_term};
use crate::state::RoomView;

const CORRECTIONS_PER_LOOKUP: usize = 256;
/// A long message counts as several scanned rows, because all of its text is split into words.
const BYTES_PER_SCANNED_ROW: usize = 1024;

#[derive(Debug)]
pub(super) enum Criterion {
    Text(SearchText),
    /// The reactions to the messages with these stanza ids.
    ReactionsTo(Vec<String>),
    /// Every message of the query's author.
    Author,
}

impl Criterion {
    /// If the entry matches, returns the names by which a correction would supersede it.
    fn check(&self, row: &LogRow) -> Option<Vec<MessageName>> {
        match self {
            Self::Text(text) if text.matches(row) => Some(Document::of(row)?.names()),
            Self::Text(_) => None,
            Self::ReactionsTo(ids) => ids.contains(&reaction_target(row)?.into_string()).then(Vec::new),
            Self::Author => Document::of(row).map(|_| Vec::new()),
        }
    }
}

/// The state of a search between two store reads.
#[derive(Debug)]
pub(super) struct Search {
    criterion: Criterion,
    /// False if the caller decides which version of a message is the newest.
    checks_corrections: bool,
    /// Multiplies the size of a lookup. It grows while the page is not full.
    stride: usize,
    unchecked: Option<Unchecked>,
}

/// Matches whose corrections are being looked up.
#[derive(Debug)]
struct Unchecked {
    matches: Vec<(LogRow, Vec<MessageName>)>,
    /// The corrections between these two positions, both exclusive, have not been applied yet.
    after: Seq,
    before: Seq,
    batch: Batch,
}

impl Search {
    pub(super) fn new(criterion: Criterion, checks_corrections: bool) -> Self {
        Self { criterion, checks_corrections, stride: 1, unchecked: None }
    }

    /// The next store read.
    pub(super) fn query(&self, scan: Scan, author: Option<&Author>, view: RoomView<'_>) -> Query {
        let room = view.info.id();
        if let Some(Unchecked { matches, after, before, .. }) = &self.unchecked {
            return Query::Search(Lookup {
                room,
                terms: matches.iter().flat_map(|(_, names)| names).map(MessageName::term).collect(),
                mode: Match::Any,
                after: *after,
                before: *before,
                backwards: false,
                wanted: CORRECTIONS_PER_LOOKUP,
            });
        }
        let Scan { after, before, backwards, max, .. } = scan;
        let (terms, mode) = match &self.criterion {
            Criterion::Text(text) => (text.terms().chain(author.map(author_term)).collect(), Match::All),
            Criterion::ReactionsTo(ids) => (ids.iter().map(|id| reaction_term(id)).collect(), Match::Any),
            Criterion::Author => (author.map(author_term).into_iter().collect(), Match::All),
        };
        let wanted = max.saturating_mul(self.stride);
        Query::Search(Lookup { room, terms, mode, after, before, backwards, wanted })
    }

    /// Handles the result of [`Self::query`]. Returns the next matches once their corrections have been checked.
    pub(super) fn advance(
        &mut self,
        candidates: &Candidates,
        scan: Scan,
        author: Option<&Author>,
        view: RoomView<'_>,
    ) -> Option<Batch> {
        let mut unchecked = match self.unchecked.take() {
            Some(mut unchecked) => {
                unchecked.apply_corrections(candidates, view);
                unchecked.batch.scanned_rows += scanned_rows(candidates);
                unchecked.after = candidates.resume.unwrap_or(unchecked.before);
                unchecked
            }
            None => self.select(candidates, scan, author, view),
        };
        let may_be_corrected = unchecked.matches.iter().any(|(_, names)| !names.is_empty());
        // The limit is reached only while much of the archive is not indexed.
        if may_be_corrected
            && unchecked.after.next() < unchecked.before
            && unchecked.batch.scanned_rows < MAX_SCANNED_ROWS
        {
            self.unchecked = Some(unchecked);
            return None;
        }
        unchecked.batch.matches.extend(unchecked.matches.into_iter().map(|(row, _)| row));
        Some(unchecked.batch)
    }

    fn select(
        &mut self,
        candidates: &Candidates,
        scan: Scan,
        author: Option<&Author>,
        view: RoomView<'_>,
    ) -> Unchecked {
        let wanted = scan.max.saturating_mul(self.stride);
        self.stride = self.stride.saturating_mul(8);
        let mut reached = candidates.resume.unwrap_or(if scan.backwards { scan.after } else { scan.before });
        let mut matches = Vec::new();
        let mut last = None;
        for row in &candidates.rows {
            last = Some(row);
            if author.is_none_or(|author| author.wrote(row))
                && let Some(names) = self.criterion.check(row)
            {
                matches.push((row.clone(), if self.checks_corrections { names } else { Vec::new() }));
                if matches.len() == wanted {
                    reached = row.seq;
                    break;
                }
            }
        }
        let last_id = last.map(|row| view.info.id_of(row));
        let batch = Batch { matches: Vec::new(), reached, scanned_rows: scanned_rows(candidates), last_id };
        let after = matches.iter().map(|(row, _)| view.log.order().anchor_of(row.seq)).min().unwrap_or_default();
        let mut unchecked = Unchecked { matches, after, before: view.log.head().next(), batch };
        // A lookup from the end of the log has already returned the corrections that are not indexed.
        if scan.backwards && scan.before >= unchecked.before && view.log.order().runs().is_empty() {
            unchecked.apply_corrections(candidates, view);
            unchecked.before = candidates.unindexed_from;
        }
        unchecked
    }
}

impl Unchecked {
    fn apply_corrections(&mut self, candidates: &Candidates, view: RoomView<'_>) {
        let rank = |row: &LogRow| view.log.order().rank(row.seq);
        // Few messages are corrections, so check for the namespace before decoding.
        let correction = memchr::memmem::Finder::new(warren_xmpp::ns::CORRECT);
        for later in candidates.rows.iter().filter(|row| correction.find(&row.payload).is_some()) {
            if let Some(corrected) = Document::of(later).and_then(|document| document.corrects()) {
                self.matches.retain(|(row, names)| !names.contains(&corrected) || rank(row) >= rank(later));
            }
        }
    }
}

fn scanned_rows(candidates: &Candidates) -> usize {
    candidates.rows.iter().map(|row| 1 + row.payload.len() / BYTES_PER_SCANNED_ROW).sum()
}

fn author_term(author: &Author) -> Term {
    match author {
        Author::Nick(nick) | Author::FoldedNick(nick) => nick_term(nick),
        Author::User(user) => user_term(user),
    }
}
