//! Runs the database-independent queries of [`sql::read`] on SQLite, and converts their values.

use rusqlite::types::{Assign, ValueRef};
use rusqlite::{Connection, Row, ToSql, params_from_iter};

use crate::search::Dialect;
use crate::sql::{self, Columns, Database, Schema, Shimmed, Statement, Value};
use crate::{Query, QueryResult, StoreError};

/// Implements [`crate::Reader::read`].
pub fn run_query(conn: &mut Connection, schema: Schema, query: &Query) -> Result<QueryResult, StoreError> {
    let answer = sql::read::run_query(&mut Shimmed(conn, schema), query);
    if !conn.is_autocommit() {
        conn.execute_batch("ROLLBACK")?;
    }
    answer
}

impl Database for Connection {
    type Error = StoreError;

    const SNAPSHOT: &str = "BEGIN";
    const DECLARED_ROOM: &str = "json_extract(body, '$.Room.jid')";
    const DECLARED_RETENTION: &str = "json_extract(body, '$.Room.config.retention')";
    const SEARCH: &Dialect = super::search::DIALECT;

    fn select(&mut self, statements: Vec<Statement<'_>>) -> Result<Vec<Vec<Columns>>, StoreError> {
        Ok(run_all(self, statements)?)
    }
}

/// Runs the statements, and returns the rows of each.
pub fn run_all(conn: &Connection, statements: Vec<Statement<'_>>) -> rusqlite::Result<Vec<Vec<Columns>>> {
    let rows = |Statement { sql, params }| {
        conn.prepare_cached(&sql)?.query_map(params_from_iter(params), columns::<Columns>)?.collect()
    };
    statements.into_iter().map(rows).collect()
}

pub fn columns<C: FromIterator<Value<'static>>>(row: &Row<'_>) -> rusqlite::Result<C> {
    let value = |n| {
        Ok(match row.get_ref(n)? {
            ValueRef::Null => Value::Null,
            ValueRef::Text(text) => Value::from_utf8(text),
            ValueRef::Blob(bytes) => Value::Bytes(bytes.to_vec().into()),
            ValueRef::Integer(_) | ValueRef::Real(_) => Value::Int(row.get(n)?),
        })
    };
    (0..row.as_ref().column_count()).map(value).collect()
}

impl ToSql for Value<'_> {
    fn to_sql(&self, parameter: Assign<'_>) -> rusqlite::Result<()> {
        match self {
            Self::Null => parameter.assign_null(),
            Self::Int(n) => parameter.assign_int(*n),
            Self::Text(text) => parameter.assign_transient_text(text),
            Self::Bytes(bytes) => parameter.assign_transient_blob(bytes),
        }
    }
}

impl From<rusqlite::Error> for StoreError {
    fn from(e: rusqlite::Error) -> Self {
        use rusqlite::Error::{FromSqlConversionFailure, IntegralValueOutOfRange, InvalidColumnType};
        match e {
            FromSqlConversionFailure(..) | IntegralValueOutOfRange(..) | InvalidColumnType(..) => {
                Self::Corrupt(e.to_string())
            }
            e => Self::Failed(super::write::describe(&e)),
        }
    }
}

#[cfg(test)]
mod tests {
    use warren_model::{ArchiveRef, RoomId};

    use super::*;

    #[test]
    fn message_of_another_site_is_found_by_the_index_of_ids() {
        let mut conn = Connection::open_in_memory().unwrap();
        crate::sqlite::schema::prepare(&mut conn, std::path::Path::new("memory")).unwrap();
        let reference = ArchiveRef::Id("far".into());
        let Statement { sql, params } = sql::read::find(RoomId(1), &reference);
        let mut plan = conn.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
        let steps = plan.query_map(params_from_iter(params), |row| row.get::<_, String>("detail")).unwrap();
        let steps: Vec<_> = steps.map(Result::unwrap).collect();
        assert!(steps.iter().any(|step| step.contains("INDEX log_id")), "{steps:?}");
    }
}
