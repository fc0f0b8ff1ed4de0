//! The code that SQLite and PostgreSQL share: field encoding (`value`), column lists (`tables`), all queries (`read`),
//! and single-row writes (`write`).
//!
//! Each backend has its own migrations, fencing and bulk writes.

pub mod backlog;
pub mod destroy;
pub mod files;
pub mod peer_protocol;
pub mod read;
pub mod service_ban;
mod shim;
pub mod site_recovery;
pub mod tables;
pub mod tombstone;
mod value;
pub mod write;

use std::borrow::Cow;

pub use shim::{Schema, Shimmed};
pub use value::{Columns, Corrupt, Field, Value, int};

use crate::search::Dialect;

/// An SQL statement that both databases accept, with parameters `?1`, `?2`, …. Prepared statements are cached by their
/// text, so the text must not contain data.
pub struct Statement<'a> {
    pub sql: Cow<'static, str>,
    pub params: Vec<Value<'a>>,
}

impl<'a> Statement<'a> {
    pub fn new<const N: usize>(sql: impl Into<Cow<'static, str>>, params: [Value<'a>; N]) -> Self {
        Self { sql: sql.into(), params: params.into() }
    }
}

/// A connection for queries, and the SQL fragments that differ between the databases.
pub trait Database {
    type Error: From<Corrupt>;

    /// Begins a transaction that reads a consistent snapshot.
    const SNAPSHOT: &str;
    /// The SQL expression that extracts the room address from a `FederatedRoom` in the `object` table. It must match
    /// the expression of the index `object_room`, or the database will not use that index.
    const DECLARED_ROOM: &str;
    /// The SQL expression that extracts the retention limits, as JSON, from a `FederatedRoom` in the `object` table.
    const DECLARED_RETENTION: &str;
    const SEARCH: &Dialect;

    /// Runs the statements in one round trip and returns the rows of each.
    fn select(&mut self, statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, Self::Error>;
}
