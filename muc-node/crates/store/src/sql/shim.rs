//! Reads a store with an older schema without changing it.
//!
//! Queries are written for the current schema. A shim replaces a table name in a query with a subquery, which returns
//! the rows that the table would hold after migration. Temporary views would do the same, but a PostgreSQL standby or a
//! read-only role cannot create them.

use super::{Columns, Database, Statement};
use crate::search::Dialect;

/// Stands in for a table or column that the store lacks.
#[derive(Clone, Copy, Debug)]
pub enum Shim {
    /// A missing column, as an expression with an alias.
    Column { table: &'static str, expression: &'static str },
    /// A missing table, as a query.
    Table { table: &'static str, query: &'static str },
}

impl Shim {
    /// Rewrites `sql` to read from the substitute instead of the table. This only works if the query names the table as
    /// `FROM table`, without an alias.
    fn apply(self, sql: &str) -> String {
        let (table, query) = match self {
            Self::Column { table, expression } => (table, format!("SELECT *, {expression} FROM {table}")),
            Self::Table { table, query } => (table, query.to_owned()),
        };
        let clause = format!("FROM {table}");
        let mut parts = sql.split(&clause);
        let mut rewritten = parts.next().unwrap_or_default().to_owned();
        for rest in parts {
            if rest.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '_') {
                rewritten.push_str(&clause);
            } else {
                rewritten.extend(["FROM (", &query, ") AS ", table]);
            }
            rewritten.push_str(rest);
        }
        rewritten
    }
}

/// A connection that rewrites each statement with the given [`Shim`]s before running it. The shims must be in migration
/// order.
pub struct Shimmed<'a, D>(pub &'a mut D, pub &'a [Shim]);

impl<D: Database> Database for Shimmed<'_, D> {
    type Error = D::Error;

    const SNAPSHOT: &'static str = D::SNAPSHOT;
    const DECLARED_ROOM: &'static str = D::DECLARED_ROOM;
    const DECLARED_RETENTION: &'static str = D::DECLARED_RETENTION;
    const SEARCH: &'static Dialect = D::SEARCH;

    fn select(&mut self, mut statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, D::Error> {
        // Apply the newest shim first. Its subquery may refer to another missing table or column, which an older shim
        // then replaces.
        for shim in self.1.iter().rev() {
            for statement in &mut statements {
                statement.sql = shim.apply(&statement.sql).into();
            }
        }
        self.0.select(statements)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shim_replaces_only_the_named_table() {
        let shim = Shim::Column { table: "room", expression: "0 AS added" };
        assert_eq!(
            shim.apply("SELECT (SELECT 1 FROM room_other), added FROM room"),
            "SELECT (SELECT 1 FROM room_other), added FROM (SELECT *, 0 AS added FROM room) AS room"
        );
    }
}
