//! Copies a whole SQLite store into an empty PostgreSQL database.
//!
//! One transaction creates the tables and fills them. A failure therefore leaves the database empty, and a node that
//! starts too early never sees a part of the data.

mod plan;

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use tokio_postgres::binary_copy::BinaryCopyInWriter;
use tokio_postgres::types::ToSql;

use self::plan::{TablePlan, TargetTable};
use super::session::{Connection, PgError, Session, Target, Wire};
use super::write::{begin, end};
use super::{MIGRATION_TIMEOUT, PostgresOptions, schema, unreachable};
use crate::StoreError;
use crate::sql::Value;
use crate::sqlite::source::Source;

/// The rows that are in memory at a time end with the one that exceeds this size.
const BATCH_BYTES: usize = 4 << 20;
/// How long the server waits for the next batch.
const IDLE_TIMEOUT: Duration = Duration::from_mins(5);

/// Reserves the database for the stored `MucService` (see [`super::Postgres::bind_to_service`]).
const BIND_TO_SERVICE: &str = "INSERT INTO service (one, domain) SELECT true, body::json #>> '{Service,domain}' FROM object WHERE kind = 1 LIMIT 1";

/// Why a store was not copied. The target is unchanged, except possibly after [`Self::Unconfirmed`].
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The source cannot be read, or the target cannot be reached.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The database with this name has tables.
    #[error(
        "the database {0} is in use, because it already has tables: create an empty database, and start no node on it before the copy"
    )]
    InUse(String),
    /// The source has this table or column, and the target has no place for it.
    #[error(
        "the copy would lose the {0}, which Warren's PostgreSQL schema lacks: drop it if you have added it, and otherwise report a bug"
    )]
    Unknown(String),
    /// The target needs this table or column.
    #[error("the SQLite store lacks the {0}: restore it from a backup")]
    Missing(String),
    /// The target refused a statement, or the connection failed.
    #[error("nothing was copied ({0}): correct the cause, and repeat the command")]
    Failed(String),
    /// The commit got no response.
    #[error("PostgreSQL did not confirm the copy ({0}): repeat the command; if it finds tables, the copy is complete")]
    Unconfirmed(String),
}

impl From<PgError> for CopyError {
    fn from(error: PgError) -> Self {
        Self::Failed(error.into_message())
    }
}

/// Copies the SQLite store at `path` to the database at `dsn`, and returns the number of rows. The source keeps its data
/// and its schema. Blocks.
///
/// # Errors
///
/// See [`CopyError`]. A source that another process has open is [`StoreError::Locked`].
pub fn copy_store(path: &Path, dsn: &str) -> Result<u64, CopyError> {
    let options = PostgresOptions {
        statement_timeout: MIGRATION_TIMEOUT,
        idle_timeout: IDLE_TIMEOUT,
        ..PostgresOptions::default()
    };
    let target = Target::parse(dsn, options).map_err(|why| unreachable("connection string", PgError::Refused(why)))?;
    let name = target.name();
    let source = Source::open(path)?;
    // An early return closes the session, which rolls the transaction back.
    let mut session = Connection::new(target.clone(), true).take().map_err(|error| unreachable(name, error))?;
    if !session.run(MIGRATION_TIMEOUT, schema::list_tables)?.is_empty() {
        return Err(CopyError::InUse(name.to_owned()));
    }
    if let Some(why) = session.run(MIGRATION_TIMEOUT, schema::encoding_problem)? {
        return Err(CopyError::Failed(format!("{name}: {why}")));
    }
    let tables = session.run(MIGRATION_TIMEOUT, |wire| begin_and_create_tables(wire, name))?;
    let mut rows = 0;
    for table in plan::plan(source.tables()?, tables)? {
        rows += copy_table(&source, &mut session, &table)?;
    }
    session.run(MIGRATION_TIMEOUT, |wire| wire.script(BIND_TO_SERVICE))?;
    let committed = session.run(MIGRATION_TIMEOUT, |wire| end(wire, Ok(rows)));
    committed.map_err(|error| CopyError::Unconfirmed(error.into_message()))
}

/// Returns the tables in alphabetical order, which satisfies the only foreign key (from `watermark` to `lane`).
async fn begin_and_create_tables(wire: &mut Wire, database: &str) -> Result<Vec<TargetTable>, PgError> {
    begin(wire).await?;
    schema::create(wire, database).await?;
    let mut tables = Vec::new();
    for name in schema::list_tables(wire).await? {
        let select = wire.client().prepare(&format!("SELECT * FROM {name}")).await?;
        let (columns, types) =
            select.columns().iter().map(|column| (column.name().to_owned(), column.type_().clone())).unzip();
        tables.push(TargetTable { name, columns, types });
    }
    Ok(tables)
}

fn copy_table(source: &Source, session: &mut Session, plan: &TablePlan) -> Result<u64, CopyError> {
    let table = &plan.target.name;
    // The source has its own version of the rows that migrations and triggers write.
    let prepare = format!("ALTER TABLE {table} DISABLE TRIGGER USER; DELETE FROM {table}");
    session.run(MIGRATION_TIMEOUT, |wire| wire.script(&prepare))?;
    let mut send = |batch: &[Vec<Value<'static>>]| {
        let sent = session.run(MIGRATION_TIMEOUT, |wire| send_rows(wire, &plan.target, batch));
        sent.map_err(|error| CopyError::Failed(format!("table {table}: {}", error.into_message())))
    };
    let mut rows = 0;
    let mut batch = Vec::new();
    let mut batch_bytes = 0;
    source.for_each_row::<CopyError>(table, |row| {
        batch_bytes += row.iter().map(memory_bytes).sum::<usize>();
        batch.push(plan.convert(&row)?);
        if batch_bytes >= BATCH_BYTES {
            if rows == 0 {
                tracing::info!(table, "copying a large table");
            }
            rows += send(&batch)?;
            batch.clear();
            batch_bytes = 0;
        }
        Ok(())
    })?;
    rows += send(&batch)?;
    let finish = format!("ALTER TABLE {table} ENABLE TRIGGER USER");
    session.run(MIGRATION_TIMEOUT, |wire| wire.script(&finish))?;
    Ok(rows)
}

async fn send_rows(wire: &Wire, table: &TargetTable, rows: &[Vec<Value<'static>>]) -> Result<u64, PgError> {
    if rows.is_empty() {
        return Ok(0);
    }
    let sink = wire.client().copy_in(&format!("COPY {} FROM STDIN (FORMAT binary)", table.name)).await?;
    let mut writer = pin!(BinaryCopyInWriter::new(sink, &table.types));
    for row in rows {
        let values: Vec<&(dyn ToSql + Sync)> = row.iter().map(|value| value as _).collect();
        writer.as_mut().write(&values).await?;
    }
    Ok(writer.finish().await?)
}

fn memory_bytes(value: &Value<'_>) -> usize {
    let content = match value {
        Value::Null | Value::Int(_) => 0,
        Value::Text(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
    };
    size_of_val(value) + content
}
