//! The search index (`docs/internals/design/0013-search.md`).
//!
//! The unit of indexing is a *block* of consecutive log positions, which is one row of `search_block`. FTS5 or GIN
//! indexes the column `terms`, and so finds the blocks. The column `postings` then identifies the messages. A lookup
//! returns every message of a block without postings, and every message after the room's last block.
//!
//! Triggers on the log mark a block as `stale` and drop its postings when one of its entries is replaced or deleted.
//! A block is `outdated` if a migration has marked it, because it lacks newer kinds of terms. It counts as one without
//! postings until the indexer has replaced it.

mod block;
mod index;
mod indexer;
pub(crate) mod lookup;

use warren_model::RoomId;

pub use self::index::{SearchIndex, TermsOf};
pub use self::indexer::Indexer;
use crate::{StoreError, accounts};

/// The SQL that differs between the databases. Keys are passed as text, in decimal.
pub(crate) struct Dialect {
    /// Statements that a transaction must run before it uses the index.
    pub setup: &'static [&'static str],
    /// Selects the `room` and `block` of the rows that have all keys in `?5`, which are separated by spaces.
    pub with_all: &'static str,
    /// Like `with_all`, for rows with any of the keys, which are separated by ` OR `.
    pub with_any: &'static str,
    /// Names `search_block` in a query for the rows without postings.
    pub without_postings: &'static str,
    /// Names `search_block` in a query for the outdated rows.
    pub outdated: &'static str,
    /// Encloses a parameter with keys, to convert it to the type of the column `terms`.
    pub terms: (&'static str, &'static str),
    /// Selects the numbers in the JSON array `?2`.
    pub positions: &'static str,
    /// Encloses a subquery whose results are looked up in an index, whatever the planner's statistics say.
    pub is_in: (&'static str, &'static str),
}

/// A connection that can write the index.
pub(crate) trait Connection: accounts::Connection {
    /// Begins a transaction during which no other commit replaces or deletes entries of the room's log. Returns `false`
    /// if the room is busy. The caller must end the transaction in both cases.
    fn begin_indexing(&mut self, room: RoomId) -> Result<bool, StoreError>;
}
