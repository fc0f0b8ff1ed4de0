//! Reads all tables of a store, as the source of [`crate::copy_store`].

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, OpenFlags};

use super::lock::Lock;
use super::{avoid_temporary_files, read, schema};
use crate::StoreError;
use crate::sql::Value;

/// A store that no other process can use. It has the current schema only within a transaction that is never committed,
/// so the release that wrote it can still open it afterwards.
pub struct Source {
    conn: Connection,
    _lock: Lock,
}

impl Source {
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let failed = |error: rusqlite::Error| match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseBusy) => StoreError::Locked { path: path.to_owned(), holder: String::new() },
            Some(ErrorCode::NotADatabase | ErrorCode::DatabaseCorrupt) => {
                StoreError::NotAStore { path: path.to_owned(), why: error.to_string() }
            }
            _ => StoreError::Unreadable { path: path.to_owned(), why: error.to_string() },
        };
        let conn = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE).map_err(failed)?;
        let lock = Lock::acquire(path)?;
        conn.busy_timeout(Duration::ZERO)?;
        avoid_temporary_files(&conn).map_err(failed)?;
        // Unlike the lock file, this also detects a node that has opened the store through a symbolic link.
        conn.execute_batch("PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE").map_err(failed)?;
        schema::migrate_temporarily(&conn, path)?;
        Ok(Self { conn, _lock: lock })
    }

    /// Lists the columns of each table, in the order of [`Self::for_each_row`]. Omits SQLite's internal tables.
    pub fn tables(&self) -> Result<BTreeMap<String, Vec<String>>, StoreError> {
        let mut statement = self.conn.prepare(
            "SELECT t.name, c.name FROM pragma_table_list AS t, pragma_table_info(t.name) AS c \
             WHERE t.type IN ('table', 'virtual') AND t.name NOT GLOB 'sqlite_*' ORDER BY c.cid",
        )?;
        let mut rows = statement.query([])?;
        let mut tables = BTreeMap::<String, Vec<String>>::new();
        while let Some(row) = rows.next()? {
            tables.entry(row.get(0)?).or_default().push(row.get(1)?);
        }
        Ok(tables)
    }

    pub fn for_each_row<E: From<StoreError>>(
        &self,
        table: &str,
        mut visit: impl FnMut(Vec<Value<'static>>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut statement = self.conn.prepare(&format!("SELECT * FROM {table}")).map_err(StoreError::from)?;
        for row in statement.query_map([], read::columns).map_err(StoreError::from)? {
            visit(row.map_err(StoreError::from)?)?;
        }
        Ok(())
    }
}
