//! The PostgreSQL backend, which supports several nodes.
//!
//! # Fencing
//!
//! - Each node has a row in the `lane` table, which counts its commits. Every commit increments the counter if the row
//!   is still marked open, and so locks the row until the transaction ends. To fence a node, another node marks the row
//!   as closed. That update waits for the commit in flight and makes later ones fail. A node is also fenced if the
//!   counter does not have the value that it expects, because the database has then lost commits.
//! - The `shard` table protects shards that move between two live nodes. Each move raises the shard's ownership epoch,
//!   and each work item carries the epoch that its node knows. After locking its `lane` row, a commit rejects any item
//!   with an outdated epoch. A move locks the previous owner's `lane` row too. A commit is therefore either visible to
//!   the new owner or not applied at all.
//! - A cluster node must own the shard under exactly the item's epoch. If the item's epoch is higher, the database has
//!   lost the move, and the node is fenced. A standalone node, which owns the whole store, uses an epoch above those of
//!   all shards.
//! - If these checks miss a stale node, the room log's key `(room, seq)` still stops it from overwriting entries.
//!
//! # Server requirements
//!
//! The server must be a primary (`target_session_attrs=read-write` is implied) and use UTF-8. Every write connection
//! ensures that `synchronous_commit` is not `off`. If the synchronous standbys have not confirmed a commit, PostgreSQL
//! reports success with a warning. This backend then treats the commit's outcome as unknown until the standbys confirm
//! a later write. The server's clock is never used.
//!
//! Connections rely on session settings and prepared statements, so transaction pooling is not supported.

mod accounts;
mod amendments;
pub(crate) mod archive;
mod cluster;
mod columns;
mod connect;
mod copy;
mod error;
mod files;
mod group;
mod owners;
mod pool;
mod predecessors;
mod read;
mod rows;
mod schema;
pub(crate) mod search;
mod session;
mod write;

use std::time::Duration;

use warren_model::{Batch, Lane, Path, UnixMs};

pub(crate) use self::accounts::PostgresAccounts;
pub use self::cluster::{Census, PostgresCluster};
pub use self::connect::verify::Verifier as CertificateVerifier;
pub use self::copy::{CopyError, copy_store};
pub use self::pool::MAX_NODE_CONNECTIONS;
pub(crate) use self::pool::Workload;
use self::schema::SchemaState;
use self::session::{Connection, PgError, Target, with_wire};
use crate::sql::Schema;
use crate::{Backend, CommitError, Incarnation, Ownership, Query, QueryResult, Reader, Resolved, StoreError, Work};

/// The statement timeout of a migration, which may have to index every stored message.
const MIGRATION_TIMEOUT: Duration = Duration::from_hours(1);
/// The default of the nodes' `--ttl`.
const DEFAULT_LEASE: Duration = Duration::from_secs(6);

/// Timeouts for PostgreSQL connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PostgresOptions {
    /// How long failed connection attempts are repeated, so that a server restart causes a delay and not an error. It
    /// is also the timeout for each host, unless the connection string sets `connect_timeout`.
    pub connect_timeout: Duration,
    /// The maximum duration of a statement.
    pub statement_timeout: Duration,
    /// How long a client may be idle in a transaction before the server aborts it and releases its locks.
    ///
    /// If a node vanishes during a commit, the node that takes over its rooms must wait for those locks. The server
    /// releases them after this timeout or after its TCP timeout. The TCP timeout is twice this value, rounded up to
    /// whole seconds and at least 2 s.
    pub idle_timeout: Duration,
}

impl Default for PostgresOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(3),
            statement_timeout: Duration::from_secs(4),
            idle_timeout: Duration::from_secs(1),
        }
    }
}

/// A PostgreSQL store with its write connection.
#[derive(Debug)]
pub struct Postgres {
    target: Target,
    writer: Connection,
    reads: PostgresReader,
}

/// A read-only connection.
#[derive(Debug)]
pub struct PostgresReader {
    connection: Connection,
    schema: Schema,
}

/// Like [`with_wire!`], but retries once on a new connection if the old one was lost before anything could be committed.
macro_rules! retry_once {
    ($connection:expr, |$wire:ident| $work:expr) => {
        match with_wire!($connection, |$wire| $work) {
            Err(PgError::Lost(_)) => Ok(with_wire!($connection, |$wire| $work)?),
            result => Ok(result?),
        }
    };
}

impl PostgresReader {
    fn new(target: &Target) -> Self {
        Self { connection: Connection::new(target.clone(), false), schema: Schema::Current }
    }

    fn pooled(target: &Target) -> Self {
        // Only connections with equal options share a pool. A reader locks no rows, so it can use the default timeout.
        let options = PostgresOptions { idle_timeout: PostgresOptions::default().idle_timeout, ..target.options() };
        Self { connection: Connection::pooled(target.with(options), Workload::Background), schema: Schema::Current }
    }

    /// Opens a store read-only and without migrating it, so nodes may be running on it. Returns `None` if the database
    /// is empty.
    ///
    /// # Errors
    ///
    /// [`StoreError::Newer`], [`StoreError::Older`], [`StoreError::NotAStore`], [`StoreError::Unreachable`].
    pub fn open_read_only(dsn: &str, options: PostgresOptions) -> Result<Option<Self>, StoreError> {
        let target =
            Target::parse(dsn, options).map_err(|why| unreachable("connection string", PgError::Refused(why)))?;
        let mut connection = Self::pooled(&target).connection;
        let found = with_wire!(connection, |wire| schema::check(wire, target.name()));
        match found.map_err(|error| unreachable(target.name(), error))? {
            SchemaState::Ready => Ok(Some(Self { connection, schema: Schema::Current })),
            SchemaState::Outdated(_) => Ok(Some(Self { connection, schema: Schema::LastRelease })),
            SchemaState::Empty => Ok(None),
            SchemaState::Refused(error) => Err(error),
        }
    }
}

fn unreachable(name: &str, error: PgError) -> StoreError {
    let transient = matches!(error, PgError::Unavailable(_) | PgError::Lost(_));
    StoreError::Unreachable { name: name.to_owned(), why: error.into_message(), transient }
}

impl Postgres {
    /// Opens a store and migrates its schema. Creates the store if the database has no tables.
    ///
    /// `dsn` is a libpq connection string or URL. The `PG*` environment variables supply defaults, as they do for psql.
    ///
    /// # Errors
    ///
    /// [`StoreError::Newer`], [`StoreError::ShardScheme`], [`StoreError::NotAStore`], [`StoreError::Unreachable`],
    /// [`StoreError::OtherProtocol`].
    pub fn open(dsn: &str, options: PostgresOptions) -> Result<Self, StoreError> {
        Self::open_with_lease(dsn, options, DEFAULT_LEASE)
    }

    /// Like [`Self::open`]. A node of another protocol number counts as stopped once it has been silent for `lease`, so
    /// the call can block for that long.
    ///
    /// # Errors
    ///
    /// As [`Self::open`].
    pub fn open_with_lease(dsn: &str, options: PostgresOptions, lease: Duration) -> Result<Self, StoreError> {
        let target =
            Target::parse(dsn, options).map_err(|why| unreachable("connection string", PgError::Refused(why)))?;
        let mut writer = Connection::new(target.clone(), true);
        let mut found = with_wire!(writer, |wire| schema::prepare(wire, target.name()));
        if let Ok(SchemaState::Outdated(version)) = found {
            let mut migration =
                Connection::new(target.with(PostgresOptions { statement_timeout: MIGRATION_TIMEOUT, ..options }), true);
            found = with_wire!(migration, |wire| schema::migrate(wire, target.name(), version, lease));
        }
        match found.map_err(|error| unreachable(target.name(), error))? {
            SchemaState::Ready | SchemaState::Outdated(_) | SchemaState::Empty => {}
            SchemaState::Refused(error) => return Err(error),
        }
        let reads = PostgresReader::pooled(&target);
        Ok(Self { target, writer, reads })
    }

    /// Records that the database belongs to the service `domain`, or fails without changes if it belongs to another
    /// one. A service's domain never changes, so a service that is recreated or moved to another cluster finds its
    /// rooms again.
    ///
    /// # Errors
    ///
    /// [`StoreError::InUse`], [`StoreError::Failed`].
    pub fn bind_to_service(&mut self, domain: &str) -> Result<(), StoreError> {
        let found: Result<String, StoreError> = retry_once!(self.writer, |wire| write::bind_to_service(wire, domain));
        let found = found?;
        if found == domain {
            return Ok(());
        }
        Err(StoreError::InUse { name: self.name().to_owned(), found, wanted: domain.to_owned() })
    }

    /// Returns the cluster operations on a separate connection, because heartbeats need shorter timeouts than writes.
    pub fn cluster(&self, options: PostgresOptions) -> PostgresCluster {
        PostgresCluster {
            connection: Connection::new(self.target.with(options), true),
            shards: cluster::Shards::default(),
        }
    }

    /// Returns the servers and the database name, without credentials.
    pub fn name(&self) -> &str {
        self.target.name()
    }

    /// Returns the [name](Self::name) of the database at `dsn` without connecting. Returns `None` if `dsn` is invalid,
    /// or so ambiguous that the name could contain a part of the password.
    pub fn name_of(dsn: &str) -> Option<String> {
        let target = Target::parse(dsn, PostgresOptions::default()).ok()?;
        (!target.is_ambiguous()).then(|| target.name().to_owned())
    }

    /// Returns `synchronous_commit` of the write connection.
    pub fn synchronous_commit(&mut self) -> Result<String, StoreError> {
        Ok(with_wire!(self.writer, |wire| wire.synchronous_commit())?)
    }
}

impl Backend for Postgres {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(PostgresReader::new(&self.target)))
    }

    fn background_reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(PostgresReader::pooled(&self.target)))
    }

    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        retry_once!(self.writer, |wire| write::take_over(wire, incarnation, now))
    }

    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        retry_once!(self.writer, |wire| write::commit(wire, lane, known, work))
    }

    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        self.writer.disconnect();
        Ok(with_wire!(self.writer, |wire| write::resolve(wire, lane, known))?)
    }

    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        retry_once!(self.writer, |wire| write::trim_batches(wire, lane, released, awaited))
    }

    fn size_on_server(&mut self) -> Result<Option<u64>, StoreError> {
        retry_once!(self.writer, |wire| write::database_size(wire))
    }
}

impl Reader for PostgresReader {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        Ok(match read::run_query(&mut self.connection, self.schema, query) {
            Err(PgError::Lost(_)) => read::run_query(&mut self.connection, self.schema, query)?,
            result => result?,
        })
    }
}

impl Reader for Postgres {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        self.reads.read(query)
    }
}
