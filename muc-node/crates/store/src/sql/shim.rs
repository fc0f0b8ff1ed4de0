//! Reads a store of the last release without migrating it, so that `check --store` can run before an upgrade.
//!
//! A subquery stands in for each table that has changed since. Temporary views would do the same, but a PostgreSQL
//! standby or a read-only role cannot create them.

use super::{Columns, Database, Statement};
use crate::search::Dialect;

/// Each table, with the rows that it would have after the migration. Queries name it as `FROM table`, without an alias.
const SHIMS: [(&str, &str); 6] = [
    ("log_tag", "SELECT id AS room, id AS tag, id AS first_seq, id AS last_seq FROM room WHERE false"),
    ("log_total", "SELECT id AS room, id AS through, id AS messages, id AS bytes FROM room WHERE false"),
    ("peer_protocol", "SELECT domain, CAST(0 AS int8) AS number FROM room WHERE false"),
    ("search_block", "SELECT id AS room, id AS block, false AS merged, secret AS postings FROM room WHERE false"),
    ("search_page", "SELECT id AS room, id AS page, secret AS postings FROM room WHERE false"),
    (
        "tombstone",
        "SELECT *, true AS is_private, CAST('' AS text) AS other_owners, CAST(NULL AS int8) AS withdrawal, \
         (SELECT secret FROM room WHERE false) AS remains FROM tombstone",
    ),
];

/// The schemas that a read-only connection accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    Current,
    LastRelease,
}

/// A connection that adapts each statement to the store's schema.
pub struct Shimmed<'a, D>(pub &'a mut D, pub Schema);

impl<D: Database> Database for Shimmed<'_, D> {
    type Error = D::Error;

    const SNAPSHOT: &'static str = D::SNAPSHOT;
    const DECLARED_ROOM: &'static str = D::DECLARED_ROOM;
    const DECLARED_RETENTION: &'static str = D::DECLARED_RETENTION;
    const SEARCH: &'static Dialect = D::SEARCH;

    fn select(&mut self, mut statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, D::Error> {
        if self.1 == Schema::LastRelease {
            for Statement { sql, .. } in &mut statements {
                for (table, query) in SHIMS {
                    *sql = sql.replace(&format!("FROM {table}"), &format!("FROM ({query}) AS {table}")).into();
                }
            }
        }
        self.0.select(statements)
    }
}
