//! Uploads, downloads and the deletion of files. They bypass the rooms' lanes and group commit.
//!
//! | Table | One row for each |
//! | --- | --- |
//! | `file` | file. Triggers on the log set `ended`, which hides the file until it is purged. |
//! | `file_variant` | variant that has space |
//! | `file_chunk` | written piece of a variant |
//! | `file_usage` | user or peer that has files, and one with an empty `owner` for the site |
//!
//! Triggers on `file_variant` maintain `file_usage`. A transaction locks the site's row before it inserts or deletes a
//! variant. Ending a file does neither, so retraction and retention never wait for that lock.

mod pacing;
mod purge;
mod sweeper;
mod upload;

use std::borrow::Cow;
use std::path::PathBuf;

use warren_model::Secret;
use warren_model::files::{FileId, FileQuery, FileRow, Usage, Variant};

pub use self::sweeper::Sweeper;
pub use self::upload::UploadError;
use crate::postgres::{PostgresAccounts, Workload};
use crate::sql::read::decode_first;
use crate::sql::{self, Columns, Field, Statement, Value};
use crate::sqlite::SqliteAccounts;
use crate::{BulkSpace, Options, PostgresOptions, QueryResult, StoreError, accounts};

/// A connection that can write files.
pub(crate) trait Connection: accounts::Connection {
    fn begin_file_write(&mut self) -> Result<(), StoreError>;
}

/// A connection to the file tables of a store. It connects on first use, and again after a failure. All methods block,
/// and those that write or delete data also wait for their turn.
///
/// It does not create or migrate the store: [`crate::Sqlite::open`] and [`crate::Postgres::open`] do that.
pub struct FileStore {
    connection: Box<dyn Connection>,
    is_remote: bool,
    needs_wal_check: bool,
    space: BulkSpace,
}

impl FileStore {
    /// Uses the SQLite store at `path`.
    pub fn sqlite(path: impl Into<PathBuf>, options: Options) -> Self {
        let connection = Box::new(SqliteAccounts::new(path.into(), options));
        Self { connection, is_remote: false, needs_wal_check: false, space: BulkSpace::default() }
    }

    /// Uses the PostgreSQL store at `dsn`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unreachable`] if `dsn` is invalid.
    pub fn postgres(dsn: &str, options: PostgresOptions) -> Result<Self, StoreError> {
        Ok(Self {
            connection: Box::new(PostgresAccounts::new(dsn, options, Workload::Users)?),
            is_remote: true,
            needs_wal_check: true,
            space: BulkSpace::default(),
        })
    }

    /// Refuses the uploads for which `space` does not suffice.
    #[must_use]
    pub fn within(self, space: BulkSpace) -> Self {
        Self { space, ..self }
    }

    /// The space on which the uploads draw.
    pub fn space(&self) -> BulkSpace {
        self.space.clone()
    }

    /// Reads a file's record ([`FileQuery::Get`]).
    pub fn get(&mut self, id: FileId) -> Result<Option<FileRow>, StoreError> {
        let QueryResult::Files(mut files) = self.query(&FileQuery::Get(id))? else { mismatch() };
        Ok(files.pop())
    }

    /// Reads a part of a variant ([`FileQuery::Read`]). The result is empty if the file has ended.
    pub fn read(&mut self, id: FileId, variant: Variant, offset: u64, max: usize) -> Result<Vec<u8>, StoreError> {
        let query = FileQuery::Read { room: None, id, variant, offset, max };
        let QueryResult::FileData { data, .. } = self.query(&query)? else { mismatch() };
        Ok(data)
    }

    /// Reads the site's totals ([`FileQuery::Usage`]).
    pub fn usage(&mut self) -> Result<Usage, StoreError> {
        let QueryResult::FileUsage(usage) = self.query(&FileQuery::Usage)? else { mismatch() };
        Ok(usage)
    }

    /// Reads the site's key ([`FileQuery::Key`]).
    pub fn key(&mut self) -> Result<Secret, StoreError> {
        let QueryResult::FileKey(key) = self.query(&FileQuery::Key)? else { mismatch() };
        Ok(key)
    }

    fn query(&mut self, query: &FileQuery) -> Result<QueryResult, StoreError> {
        let statements = sql::files::statements(query);
        let results: Vec<_> = self.snapshot(|tx| statements.into_iter().map(|next| tx.0.run(next)).collect())?;
        Ok(sql::files::decode(query, results)?)
    }

    fn snapshot<T>(
        &mut self,
        body: impl FnOnce(&mut Transaction<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.connection.begin_read()?;
        let result = body(&mut Transaction(&mut *self.connection));
        self.connection.roll_back();
        result
    }

    /// Commits if `body` succeeds. Every commit syncs the database's log, because the next group commit would otherwise
    /// have to.
    fn write<T, E: From<StoreError>>(
        &mut self,
        body: impl FnOnce(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.connection.begin_file_write()?;
        let result = body(&mut Transaction(&mut *self.connection)).and_then(|value| {
            self.connection.commit(true)?;
            Ok(value)
        });
        if result.is_err() {
            self.connection.roll_back();
        }
        result
    }
}

fn mismatch() -> ! {
    unreachable!("the result does not match the query")
}

struct Transaction<'a>(&'a mut dyn Connection);

impl Transaction<'_> {
    fn execute<const N: usize>(
        &mut self,
        sql: impl Into<Cow<'static, str>>,
        params: [Value<'_>; N],
    ) -> Result<(), StoreError> {
        self.0.run(Statement::new(sql, params)).map(drop)
    }

    /// Returns the first column of the first row.
    fn first<T: Field, const N: usize>(
        &mut self,
        sql: impl Into<Cow<'static, str>>,
        params: [Value<'_>; N],
    ) -> Result<Option<T>, StoreError> {
        Ok(decode_first(self.0.run(Statement::new(sql, params))?, Columns::get)?)
    }
}
