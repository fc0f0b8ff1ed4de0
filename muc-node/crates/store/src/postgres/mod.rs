//! PostgreSQL: the store of a cluster.
//!
//! # What guards what
//!
//! - The row of a **lane** is the first fence. Every group commit counts it up, if the lane is open, and so holds its
//!   lock until its end; whoever closes the lane waits for that commit and shuts out the next one. A lane that is not
//!   at the batch that its owner knows shuts it out as well: the database has lost its tail.
//! - The row of a **shard** guards moves between two nodes that both live and whose lanes stay open: a commit looks,
//!   after it has the lane's lock, whether a shard of its works has a higher epoch than they were decided under
//!   (then the work is rejected); a move locks the lanes of the owner that loses the shard. So a commit is either
//!   seen by whoever loads the shard's rooms after the move, or does not happen. A node of several must have the shard,
//!   under just this epoch: in a database that has lost its tail a higher one is of a move that never was, and the node is
//!   fenced. One node that has the whole store works under an epoch above those of all shards.
//! - The key `(room, seq)` of the log is the second fence, whatever else went wrong.
//!
//! # What is asked of the server
//!
//! A primary (`target_session_attrs=read-write` is implied), UTF-8, `synchronous_commit` not `off` (asserted on every
//! connection that writes). A commit that the server reports with a warning, which is how it says that it did not
//! wait for its standbys, counts as unknown until a later write was replicated. Decisions never use its clock.
//! Connections keep settings and prepared statements, so a proxy that pools them by transaction does not do.

mod cluster;
mod columns;
mod connect;
mod error;
mod group;
mod owners;
mod read;
mod rows;
mod schema;
mod session;
mod write;

use std::time::Duration;

use warren_model::{Batch, Lane, Path, UnixMs};

pub use self::cluster::PostgresCluster;
use self::schema::Found;
use self::session::{Connection, PgError, Target, on};
use crate::migration::log_defaults;
use crate::sql::Shim;
use crate::{Answer, Backend, CommitError, Incarnation, Ownership, Query, Reader, Resolved, StoreError, Work};

/// The statement timeout of a migration, which may have to index every stored message.
const MIGRATION_TIMEOUT: Duration = Duration::from_hours(1);

/// How long things may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PostgresOptions {
    /// How long failed connection attempts are repeated, so that a server restart is only a pause. It is also the
    /// timeout for each host, unless the connection string sets `connect_timeout`.
    pub connect: Duration,
    /// A statement that takes longer is an error.
    pub answer: Duration,
    /// The server ends a transaction whose client does nothing for so long: its lanes are locked until then. A node
    /// that takes over from one that vanished inside a commit waits for it, or for the server's TCP to give up a host
    /// that is not heard of for twice that time, to the next second and two at least.
    pub idle: Duration,
}

impl Default for PostgresOptions {
    fn default() -> Self {
        Self { connect: Duration::from_secs(3), answer: Duration::from_secs(4), idle: Duration::from_secs(1) }
    }
}

/// A store in a PostgreSQL database, with its writing connection.
#[derive(Debug)]
pub struct Postgres {
    target: Target,
    writer: Connection,
    reads: PostgresReader,
}

/// A connection that only reads.
#[derive(Debug)]
pub struct PostgresReader {
    connection: Connection,
    shims: Vec<Shim>,
}

/// As [`on!`], and once more on a new connection if the old one broke before it could have done anything for good:
/// that is nobody else's business.
macro_rules! again {
    ($connection:expr, |$wire:ident| $work:expr) => {
        match on!($connection, |$wire| $work) {
            Err(PgError::Lost(_)) => Ok(on!($connection, |$wire| $work)?),
            answer => Ok(answer?),
        }
    };
}

impl PostgresReader {
    fn new(target: &Target) -> Self {
        Self { connection: Connection::new(target.clone(), false), shims: Vec::new() }
    }

    /// Reads a store that nodes may be running on: it changes nothing, not even an older schema. `None`: the database is empty.
    ///
    /// # Errors
    ///
    /// [`StoreError::Newer`], [`StoreError::Older`], [`StoreError::NotAStore`], [`StoreError::Unreachable`].
    pub fn beside(dsn: &str, options: PostgresOptions) -> Result<Option<Self>, StoreError> {
        let target = Target::parse(dsn, options).map_err(|why| unreachable("connection string", why))?;
        let mut connection = Connection::new(target.clone(), false);
        let found = on!(connection, |wire| schema::check(wire, target.name()));
        match found.map_err(|error| unreachable(target.name(), error.why()))? {
            Found::Ready => Ok(Some(Self { connection, shims: Vec::new() })),
            Found::Outdated(found) => Ok(Some(Self { connection, shims: schema::shims(found) })),
            Found::Empty => Ok(None),
            Found::Refused(error) => Err(error),
        }
    }
}

fn unreachable(name: &str, why: String) -> StoreError {
    StoreError::Unreachable { name: name.to_owned(), why }
}

impl Postgres {
    /// Opens a store and brings its schema up to date; makes it if the database has no tables.
    ///
    /// `dsn` is a libpq connection string or URL. The `PG*` environment variables supply defaults, as they do for psql.
    ///
    /// # Errors
    ///
    /// [`StoreError::Newer`], [`StoreError::ShardScheme`], [`StoreError::NotAStore`], [`StoreError::Unreachable`].
    pub fn open(dsn: &str, options: PostgresOptions) -> Result<Self, StoreError> {
        let target = Target::parse(dsn, options).map_err(|why| unreachable("connection string", why))?;
        let mut writer = Connection::new(target.clone(), true);
        let mut found = on!(writer, |wire| schema::prepare(wire, target.name()));
        if matches!(found, Ok(Found::Outdated(_))) {
            let mut patient =
                Connection::new(target.with(PostgresOptions { answer: MIGRATION_TIMEOUT, ..options }), true);
            found = on!(patient, |wire| schema::migrate(wire, target.name()));
        }
        match found.map_err(|error| unreachable(target.name(), error.why()))? {
            Found::Ready | Found::Outdated(_) | Found::Empty => {}
            Found::Refused(error) => return Err(error),
        }
        let mut reads = PostgresReader::new(&target);
        log_defaults(&mut reads)?;
        Ok(Self { target, writer, reads })
    }

    /// Enters the service whose rooms are kept here, if none is entered; another one's database is refused, before
    /// anything in it is touched. It goes by the domain, which never changes: a service that was deleted and declared
    /// again, or moved to another cluster, finds its rooms.
    ///
    /// # Errors
    ///
    /// [`StoreError::InUse`], [`StoreError::Failed`].
    pub fn belong_to(&mut self, domain: &str) -> Result<(), StoreError> {
        let found: Result<String, StoreError> = again!(self.writer, |wire| write::belong_to(wire, domain));
        let found = found?;
        if found == domain {
            return Ok(());
        }
        Err(StoreError::InUse { name: self.name().to_owned(), found, wanted: domain.to_owned() })
    }

    /// The verbs of a cluster, on a connection of their own. What sends heartbeats wants shorter times than what writes.
    pub fn cluster(&self, options: PostgresOptions) -> PostgresCluster {
        PostgresCluster { connection: Connection::new(self.target.with(options), true) }
    }

    /// Server and database, without a password.
    pub fn name(&self) -> &str {
        self.target.name()
    }

    /// `synchronous_commit` of the writing connection.
    pub fn synchronous_commit(&mut self) -> Result<String, StoreError> {
        Ok(on!(self.writer, |wire| wire.synchronous_commit())?)
    }
}

impl Backend for Postgres {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(PostgresReader::new(&self.target)))
    }

    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        again!(self.writer, |wire| write::take_over(wire, incarnation, now))
    }

    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        again!(self.writer, |wire| write::commit(wire, lane, known, work))
    }

    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        self.writer.forget();
        Ok(on!(self.writer, |wire| write::resolve(wire, lane, known))?)
    }

    fn trim_batches(&mut self, lane: Lane, awaited: &[Path]) -> Result<u64, CommitError> {
        again!(self.writer, |wire| write::trim_batches(wire, lane, awaited))
    }
}

impl Reader for PostgresReader {
    fn read(&mut self, query: &Query) -> Result<Answer, StoreError> {
        Ok(match read::answer(&mut self.connection, &self.shims, query) {
            Err(PgError::Lost(_)) => read::answer(&mut self.connection, &self.shims, query)?,
            answer => answer?,
        })
    }
}

impl Reader for Postgres {
    fn read(&mut self, query: &Query) -> Result<Answer, StoreError> {
        self.reads.read(query)
    }
}
