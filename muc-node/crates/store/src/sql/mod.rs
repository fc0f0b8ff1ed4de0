//! What SQLite and PostgreSQL have in common: how fields are stored (`value`), which columns a table has (`tables`), all queries
//! (`read`), and the changes that are made one at a time (`write`).
//!
//! Each database keeps its own migrations, its fences, and its way to write many rows at once.

pub mod destroy;
pub mod read;
mod shim;
pub mod tables;
pub mod tombstone;
mod value;
pub mod write;

use std::borrow::Cow;

pub use shim::{Shim, Shimmed};
pub use value::{Columns, Corrupt, Field, Value, int};

/// SQL that both databases take, with parameters `?1`, `?2`, …. The text is cached, so data must not be part of it.
pub struct Statement<'a> {
    pub sql: Cow<'static, str>,
    pub params: Vec<Value<'a>>,
}

impl<'a> Statement<'a> {
    pub fn new<const N: usize>(sql: impl Into<Cow<'static, str>>, params: [Value<'a>; N]) -> Self {
        Self { sql: sql.into(), params: params.into() }
    }
}

/// A connection that is read from, and the few words in which its SQL differs.
pub trait Database {
    type Error: From<Corrupt>;

    /// Begins a transaction that sees one moment.
    const SNAPSHOT: &str;
    /// The address of the room that a row of `object` declares. Spelled as in the index `object_room`.
    const DECLARED_ROOM: &str;
    /// That room's retention, as JSON.
    const DECLARED_RETENTION: &str;

    /// The rows of each statement, in one round trip.
    fn select(&mut self, statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, Self::Error>;
}
