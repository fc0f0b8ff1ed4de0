//! Runs the database-independent queries of [`sql::read`] on PostgreSQL.

use std::time::Duration;

use super::columns::columns;
use super::session::{Call, Connection, PgError, Session, Wire};
use super::write::execute_all;
use crate::search::Dialect;
use crate::sql::{self, Columns, Database, Schema, Shimmed, Statement};
use crate::{Query, QueryResult};

/// Begins a transaction that reads a consistent snapshot.
pub const SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
/// See [`Database::DECLARED_ROOM`]. Without the collation of the index, a comparison with a column of `room` would
/// use that column's collation, and scan the table.
pub const DECLARED_ROOM: &str = r#"(body::json #>> '{Room,jid}') COLLATE "default""#;

/// Implements [`crate::Reader::read`].
pub fn run_query(connection: &mut Connection, schema: Schema, query: &Query) -> Result<QueryResult, PgError> {
    let mut reader = QuerySession { session: connection.take()?, timeout: connection.timeout() };
    // A constraint error may leave the transaction open. Convert it to `Refused`, so that `put_back` discards the
    // connection.
    let answer = sql::read::run_query(&mut Shimmed(&mut reader, schema), query)
        .map_err(|error| if let PgError::Constraint(why) = error { PgError::Refused(why) } else { error });
    connection.put_back(reader.session, answer)
}

/// Holds one session for all round trips of a query.
struct QuerySession {
    session: Session,
    timeout: Duration,
}

impl Database for QuerySession {
    type Error = PgError;

    const SNAPSHOT: &str = SNAPSHOT;
    const DECLARED_ROOM: &str = DECLARED_ROOM;
    const DECLARED_RETENTION: &str = "body::json #>> '{Room,config,retention}'";
    const SEARCH: &Dialect = super::search::DIALECT;

    fn select(&mut self, statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, PgError> {
        self.session.run(self.timeout, |wire| run_all(wire, statements))
    }
}

/// Runs the statements in one round trip, and returns the rows of each.
pub async fn run_all(wire: &mut Wire, statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, PgError> {
    let calls: Vec<Call<'_>> = statements.into_iter().map(Call::from).collect();
    let results = execute_all(wire, &calls).await?;
    results.into_iter().map(|rows| rows.into_iter().map(|row| columns(&row)).collect()).collect()
}
