//! The SQLite backend, which is the default for a single node.
//!
//! It uses WAL mode with `synchronous=FULL`, so a commit is on disk when it returns. One connection writes, and each
//! reader has its own connection. A lock file next to the database excludes other processes. A starting node always
//! becomes the sole owner of the whole store ([`Backend::take_over`]).

mod accounts;
mod amendments;
pub(crate) mod archive;
mod files;
mod lock;
mod read;
mod schema;
pub(crate) mod search;
pub(crate) mod source;
mod write;

use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags};
use warren_model::{Batch, Lane, Path, UnixMs};

pub(crate) use self::accounts::SqliteAccounts;
use self::lock::{Lock, create_private};
use self::write::{SqlError, describe};
use crate::sql::Schema;
use crate::{Backend, CommitError, Incarnation, Ownership, Query, QueryResult, Reader, Resolved, StoreError, Work};

/// The numeric value of `PRAGMA synchronous = FULL`.
const SYNCHRONOUS_FULL: i64 = 2;

/// Options for opening an SQLite store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The maximum file size in 4 KiB pages, or `None` for no limit. Tests use it to simulate a full disk.
    pub max_pages: Option<u32>,
    /// How long a statement waits for another program that has the database locked.
    pub busy_timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self { max_pages: None, busy_timeout: Duration::from_secs(2) }
    }
}

/// How much space an SQLite store has left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileUsage {
    /// The database file.
    pub path: PathBuf,
    /// The size of the pages that hold data.
    pub used_bytes: u64,
    /// The size limit from [`Options::max_pages`].
    pub limit_bytes: Option<u64>,
}

/// Opens connections to one database file. It holds the store's lock file until its last clone is dropped.
#[derive(Clone, Debug)]
struct Connector {
    path: PathBuf,
    options: Options,
    _lock: Arc<Lock>,
}

impl Connector {
    fn connect(&self) -> Result<Connection, StoreError> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let conn = Connection::open_with_flags(&self.path, flags)
            .map_err(|e| StoreError::Unreadable { path: self.path.clone(), why: e.to_string() })?;
        conn.busy_timeout(self.options.busy_timeout)?;
        conn.set_prepared_statement_cache_capacity(64);
        avoid_temporary_files(&conn)?;
        Ok(conn)
    }

    fn writer(&self) -> Result<Connection, StoreError> {
        let conn = self.connect()?;
        conn.pragma_update(None, "synchronous", "FULL")?;
        conn.pragma_update(None, "foreign_keys", true)?;
        // Checkpoint when the WAL reaches 16 MB, which gives fewer but longer pauses than the default of 4 MB.
        conn.pragma_update(None, "wal_autocheckpoint", 4000)?;
        limit_log_size(&conn)?;
        // A negative size is in KiB. Each room writes to a different page, so a commit for a few hundred active rooms
        // would not fit in the default cache of 2 MB.
        conn.pragma_update(None, "cache_size", -32_768)?;
        if let Some(pages) = self.options.max_pages {
            conn.query_row(&format!("PRAGMA max_page_count = {pages}"), [], |_| Ok(()))?;
        }
        let found = synchronous(&conn)?;
        if found != SYNCHRONOUS_FULL {
            return Err(StoreError::Failed(format!("cannot change SQLite's synchronous={found} to FULL")));
        }
        Ok(conn)
    }

    fn reader(&self) -> Result<SqliteReader, StoreError> {
        let conn = self.connect()?;
        conn.pragma_update(None, "query_only", true)?;
        // SQLite would otherwise prepare a cached statement again whenever a parameter might change its plan.
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        Ok(SqliteReader { conn, schema: Schema::Current, _connector: Some(self.clone()) })
    }
}

/// Keeps sorts, temporary indexes and statement journals in memory. A container with a read-only root file system has
/// no writable temporary directory.
fn avoid_temporary_files(conn: &Connection) -> rusqlite::Result<()> {
    conn.pragma_update(None, "temp_store", "MEMORY")
}

/// Truncates the write-ahead log when it restarts. During a backup, it grows by everything that is uploaded.
fn limit_log_size(conn: &Connection) -> rusqlite::Result<()> {
    conn.pragma_update(None, "journal_size_limit", 64 << 20)
}

fn synchronous(conn: &Connection) -> rusqlite::Result<i64> {
    conn.query_row("PRAGMA synchronous", [], |r| r.get(0))
}

/// An SQLite store with its write connection.
#[derive(Debug)]
pub struct Sqlite {
    connector: Connector,
    /// `None` after an error left the connection in an unknown state. The next use reconnects.
    writer: Option<Connection>,
    reads: SqliteReader,
}

/// A read-only connection.
#[derive(Debug)]
pub struct SqliteReader {
    conn: Connection,
    schema: Schema,
    _connector: Option<Connector>,
}

impl SqliteReader {
    /// Opens a store read-only and without the lock, so a node may be running on it.
    ///
    /// # Errors
    ///
    /// [`StoreError::Newer`], [`StoreError::Older`] or [`StoreError::Unreadable`]. A store in a read-only directory is
    /// `Unreadable` unless a node is running on it.
    pub fn open_read_only(path: &FilePath) -> Result<Self, StoreError> {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let conn = Connection::open_with_flags(path, flags)
            .map_err(|e| StoreError::Unreadable { path: path.to_owned(), why: e.to_string() })?;
        avoid_temporary_files(&conn)?;
        let schema = schema::check(&conn, path)?;
        Ok(Self { conn, schema, _connector: None })
    }

    /// Copies the store into `destination`, which must be an empty file. The copy is one consistent snapshot, and has
    /// no free pages that could hold deleted data. Commits continue meanwhile. The copy is not synced to disk, because
    /// that would delay the syncs of those commits.
    ///
    /// # Errors
    ///
    /// [`StoreError::Failed`].
    pub fn copy_to(self, destination: &FilePath) -> Result<(), StoreError> {
        self.conn.pragma_update(None, "synchronous", "OFF")?;
        self.conn.execute("VACUUM INTO ?1", [destination.to_string_lossy()])?;
        Ok(())
    }
}

impl Sqlite {
    /// Opens a store and migrates its schema. Creates the store if the file does not exist.
    ///
    /// # Errors
    ///
    /// [`StoreError::Locked`], [`StoreError::Newer`], [`StoreError::ShardScheme`], [`StoreError::NotAStore`],
    /// [`StoreError::Unreadable`], [`StoreError::Failed`].
    pub fn open(path: impl Into<PathBuf>, options: Options) -> Result<Self, StoreError> {
        let path = path.into();
        let lock = Arc::new(Lock::acquire(&path)?);
        create_private(&path).map_err(|e| StoreError::Unreadable { path: path.clone(), why: e.to_string() })?;
        let connector = Connector { path, options, _lock: lock };
        // Check the schema first, because setting the journal mode would modify another program's database.
        let mut conn = connector.connect()?;
        schema::prepare(&mut conn, &connector.path)?;
        let mode: String = conn.query_row("PRAGMA journal_mode = WAL", [], |r| r.get(0))?;
        if mode != "wal" {
            let why = format!("its file system does not support a write-ahead log (journal mode {mode})");
            return Err(StoreError::Unreadable { path: connector.path.clone(), why });
        }
        drop(conn);
        let (writer, reads) = (Some(connector.writer()?), connector.reader()?);
        Ok(Self { connector, writer, reads })
    }

    /// Returns the path of the database file.
    pub fn path(&self) -> &FilePath {
        &self.connector.path
    }

    /// Returns `PRAGMA synchronous` of the write connection, where 2 means `FULL`.
    pub fn synchronous(&mut self) -> Result<i64, StoreError> {
        Ok(synchronous(self.writer()?)?)
    }

    fn writer(&mut self) -> Result<&Connection, StoreError> {
        let conn = match self.writer.take() {
            Some(conn) => conn,
            None => self.connector.writer()?,
        };
        Ok(self.writer.insert(conn))
    }

    /// Runs `body` in a transaction that takes the write lock immediately. After any error except
    /// [`CommitError::Unknown`], nothing was stored.
    fn transaction<T>(&mut self, body: impl FnOnce(&Connection) -> Result<T, SqlError>) -> Result<T, CommitError> {
        let conn = self.writer().map_err(|e| CommitError::Failed(e.to_string()))?;
        statement(conn, "BEGIN IMMEDIATE").map_err(|e| CommitError::Failed(describe(&e)))?;
        let result = match body(conn) {
            Err(error) => Err(error.into_commit_error()),
            Ok(value) => match statement(conn, "COMMIT") {
                Ok(()) => return Ok(value),
                Err(e) if e.sqlite_error_code() == Some(ErrorCode::SystemIoFailure) => {
                    // The frames may have reached the WAL even though the sync failed.
                    self.writer = None;
                    return Err(CommitError::Unknown(describe(&e)));
                }
                Err(e) => Err(CommitError::Failed(describe(&e))),
            },
        };
        // SQLite rolls back automatically after some errors.
        if !conn.is_autocommit() && statement(conn, "ROLLBACK").is_err() {
            self.writer = None;
        }
        result
    }
}

fn statement(conn: &Connection, sql: &str) -> rusqlite::Result<()> {
    conn.prepare_cached(sql)?.execute([]).map(drop)
}

impl Backend for Sqlite {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(self.connector.reader()?))
    }

    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        self.transaction(|conn| Ok(write::take_over(conn, incarnation, now)?))
            .map_err(|e| StoreError::Failed(e.to_string()))
    }

    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        self.transaction(|conn| write::write_group(conn, lane, known, work))
    }

    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        self.writer = None;
        // The node's commit counter shows whether the interrupted commit succeeded. But if that commit's fsync failed,
        // its frames are still in the WAL, and crash recovery could apply them after we have reported "not done". Any
        // later write overwrites those frames, so read the counter in a transaction that also writes. SQLite skips
        // writes that change nothing, so the transaction increments the otherwise unused `meta.questions`.
        let last = self
            .transaction(|conn| {
                conn.execute("UPDATE meta SET questions = questions + 1", [])?;
                Ok(write::last_batch(conn, lane)?)
            })
            .map_err(|e| StoreError::Failed(e.to_string()))?;
        Ok(match last {
            Some(last) if last.0 == known.0 + 1 => Resolved::Done(last),
            Some(last) if last == known => Resolved::NotDone,
            _ => Resolved::Fenced,
        })
    }

    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        self.transaction(|conn| write::trim_batches(conn, lane, released, awaited))
    }

    fn probe(&mut self) -> Result<Option<FileUsage>, CommitError> {
        // The transaction takes the write lock, but it writes no page and therefore does not sync the disk.
        let (used_pages, page_bytes) = self.transaction(|conn| {
            let pragma = |name| conn.pragma_query_value(None, name, |row| row.get::<_, u32>(0)).map(u64::from);
            Ok((pragma("page_count")?.saturating_sub(pragma("freelist_count")?), pragma("page_size")?))
        })?;
        let limit_bytes = self.connector.options.max_pages.map(|pages| u64::from(pages) * page_bytes);
        Ok(Some(FileUsage { path: self.path().to_owned(), used_bytes: used_pages * page_bytes, limit_bytes }))
    }
}

impl Reader for SqliteReader {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        read::run_query(&mut self.conn, self.schema, query)
    }
}

impl Reader for Sqlite {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        self.reads.read(query)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_connection_uses_temporary_files() {
        const MEMORY: i64 = 2;
        let dir = tempfile::tempdir().unwrap();
        let store = Sqlite::open(dir.path().join("warren.db"), Options::default()).unwrap();
        let read_only = SqliteReader::open_read_only(store.path()).unwrap();
        for conn in [store.writer.as_ref().unwrap(), &store.reads.conn, &read_only.conn] {
            assert_eq!(conn.query_row("PRAGMA temp_store", [], |row| row.get(0)), Ok(MEMORY));
        }
    }
}
