//! The search index (`docs/internals/design/0013-search.md`).
//!
//! A row of `search_block` has the postings of a *block* of consecutive log positions. The rows of `search_page` repeat
//! the postings of a *segment* of consecutive blocks, divided by term. A block is `merged` if those pages have all of its
//! postings. A lookup reads the pages of its terms, and the blocks that are not merged. It returns every message of a
//! block whose postings are null, of a segment whose page is empty, and after the room's last block.
//!
//! When a message is replaced or deleted, triggers mark its block as `stale`, drop the block's postings and delete the
//! pages of its segment.

mod index;
mod indexer;
mod layout;
pub(crate) mod lookup;
pub(crate) mod postings;

use warren_model::RoomId;

pub use self::index::{SearchIndex, TermsOf};
pub use self::indexer::Indexer;
use crate::{StoreError, accounts};

/// The SQL that differs between the databases.
pub(crate) struct Dialect {
    /// Statements that a transaction runs before it reads the index.
    pub setup: &'static [&'static str],
    /// Selects the numbers in the JSON array `?2`.
    pub positions: &'static str,
    /// Encloses a parameter, and makes a table of the elements of that JSON array.
    pub elements: (&'static str, &'static str),
    /// Encloses a subquery whose results are looked up in an index, whatever the planner's statistics say.
    pub is_in: (&'static str, &'static str),
}

impl Dialect {
    /// Selects rows of `columns` integers from the parameter with this number, which is a JSON array of arrays.
    pub fn select_numbers(&self, columns: usize, parameter: usize) -> String {
        let (open, close) = self.elements;
        let values: Vec<_> = (0..columns).map(|n| format!("CAST(value ->> {n} AS int8) AS c{n}")).collect();
        format!("SELECT {} FROM {open}?{parameter}{close}", values.join(", "))
    }
}

/// A connection that can write the index.
pub(crate) trait Connection: accounts::Connection {
    /// Begins a transaction during which no other commit replaces or deletes entries of the room's log. Returns `false`
    /// if the room is busy. The caller must end the transaction in both cases.
    fn begin_indexing(&mut self, room: RoomId) -> Result<bool, StoreError>;
}
