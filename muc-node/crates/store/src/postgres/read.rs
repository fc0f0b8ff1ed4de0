//! The shared queries, on a connection to PostgreSQL.

use std::time::Duration;

use super::columns::columns;
use super::session::{Call, Connection, PgError, Session};
use super::write::all;
use crate::sql::{self, Columns, Database, Shim, Shimmed, Statement};
use crate::{Answer, Query};

/// Begins a transaction that reads one moment.
pub const SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

/// As [`crate::Reader::read`].
pub fn answer(connection: &mut Connection, shims: &[Shim], query: &Query) -> Result<Answer, PgError> {
    let mut reading = Reading { session: connection.take()?, limit: connection.limit() };
    // A statement that was refused may leave a transaction that nobody ends: then the session goes.
    let answer = sql::read::answer(&mut Shimmed(&mut reading, shims), query)
        .map_err(|error| if let PgError::Rule(why) = error { PgError::Refused(why) } else { error });
    connection.put_back(reading.session, answer)
}

/// The one session that all round trips of a query take.
struct Reading {
    session: Session,
    limit: Duration,
}

impl Database for Reading {
    type Error = PgError;

    const SNAPSHOT: &str = SNAPSHOT;
    const DECLARED_ROOM: &str = "(body::json #>> '{Room,jid}')";
    const DECLARED_RETENTION: &str = "body::json #>> '{Room,config,retention}'";

    fn select(&mut self, statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, PgError> {
        let calls: Vec<Call<'_>> = statements.into_iter().map(Call::from).collect();
        let answers = self.session.run(self.limit, |wire| all(wire, &calls))?;
        answers.into_iter().map(|rows| rows.into_iter().map(|row| columns(&row)).collect()).collect()
    }
}
