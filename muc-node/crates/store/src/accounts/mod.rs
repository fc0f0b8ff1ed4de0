//! The accounts of direct users: credentials, groups, bookmarks and other data, offline messages and guest links.
//!
//! Accounts belong to no shard, so any node may write them. An [`AccountStore`] runs its own transactions, outside the
//! rooms' lanes and group commit. Every [`Transaction`] locks the single row of `account_meta`, which serialises
//! account writes across the site. Read positions are too frequent for that, and use a [`PositionTransaction`].
//!
//! That row also holds a counter. Each change to an account stores the next value in the account's row. Because writes
//! are serialised, values become visible in order, and a node that polls [`Snapshot::changed_since`] misses no change.
//! A deletion leaves no row, so [`Snapshot::deleted_since`] reports it.

/// An expression for a column of the room whose id is in the column `$id`. Unlike a join, it always uses the primary key.
/// PostgreSQL would plan a join while the site is small, and then read all rooms for each login.
macro_rules! of_room {
    (address, $id:literal) => {
        of_room!("localpart || '@' || domain", $id)
    };
    ($column:literal, $id:literal) => {
        concat!("(SELECT ", $column, " FROM room WHERE room.id = ", $id, ")")
    };
}

pub(crate) mod backup;
mod bookmarks;
mod bulk;
pub(crate) mod clock;
mod deletions;
pub(crate) mod fleet;
mod keys;
pub(crate) mod memberships;
mod networks;
mod people;
pub(crate) mod phones;
mod positions;
mod read;
pub(crate) mod reserved;
mod rooms;
mod rows;
mod shares;
mod subscriptions;
mod write;

use std::path::PathBuf;

pub use self::backup::BackupTimes;
pub use self::bookmarks::BookmarkedRoom;
pub use self::fleet::PeerStatusRow;
pub use self::keys::PairedPeer;
pub use self::memberships::MembershipRow;
pub use self::positions::{PositionBatches, PositionTransaction};
pub use self::read::Snapshot;
pub use self::rooms::StoredRoom;
pub use self::rows::{
    AccountKind, AccountLinkRow, AccountRow, CredentialKind, CredentialRow, GuestLinkRow, InboxRow, ItemRow,
    LinkPurpose, Meta,
};
pub use self::subscriptions::SubscriptionRow;
pub use self::write::Transaction;
use crate::postgres::{PostgresAccounts, Workload};
use crate::sql::{Columns, Statement};
use crate::sqlite::SqliteAccounts;
use crate::{Options, PostgresOptions, StoreError};

/// A database connection that runs the statements of one transaction at a time.
pub(crate) trait Connection: Send {
    /// Begins a transaction that reads a consistent snapshot.
    fn begin_read(&mut self) -> Result<(), StoreError>;
    /// Begins a transaction that excludes all other account writes.
    fn begin_write(&mut self) -> Result<(), StoreError>;
    /// Begins a transaction that may run beside other account writes, if the database allows that.
    fn begin_concurrent_write(&mut self) -> Result<(), StoreError>;
    /// Whether the database is PostgreSQL, which several nodes may share.
    fn is_shared(&self) -> bool;
    fn run(&mut self, statement: Statement<'_>) -> Result<Vec<Columns>, StoreError>;
    /// Commits. If `changed` is set, returns only after the changes are durable.
    fn commit(&mut self, changed: bool) -> Result<(), StoreError>;
    /// Ends the transaction, if necessary by closing the connection.
    fn roll_back(&mut self);
    /// See [`crate::sql::Database::DECLARED_ROOM`].
    fn declared_room(&self) -> &'static str;
}

/// A connection to the account tables of a store. It connects on first use, and again after a failure. All methods
/// block.
///
/// It does not create or migrate the store: [`crate::Sqlite::open`] and [`crate::Postgres::open`] do that.
pub struct AccountStore(Box<dyn Connection>);

impl AccountStore {
    /// Uses the SQLite store at `path`.
    pub fn sqlite(path: impl Into<PathBuf>, options: Options) -> Self {
        Self(Box::new(SqliteAccounts::new(path.into(), options)))
    }

    /// Uses the PostgreSQL store at `dsn`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Unreachable`] if `dsn` is invalid.
    pub fn postgres(dsn: &str, options: PostgresOptions) -> Result<Self, StoreError> {
        Ok(Self(Box::new(PostgresAccounts::new(dsn, options, Workload::Users)?)))
    }

    /// Runs `body` on a consistent snapshot.
    pub fn read<T, E: From<StoreError>>(
        &mut self,
        body: impl FnOnce(&mut Snapshot<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.0.begin_read()?;
        let result = body(&mut Snapshot::new(&mut *self.0));
        self.0.roll_back();
        result
    }

    /// Runs `body` in a transaction, and commits it if `body` succeeds. `body` must not compute for long, because it
    /// blocks other writers. If the commit fails, it may still have taken effect.
    pub fn write<T, E: From<StoreError>>(
        &mut self,
        body: impl FnOnce(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.0.begin_write()?;
        let result = Transaction::new(&mut *self.0).map_err(E::from).and_then(|mut transaction| {
            let value = body(&mut transaction)?;
            transaction.commit()?;
            Ok(value)
        });
        if result.is_err() {
            self.0.roll_back();
        }
        result
    }
}
