//! Warren's storage interface, its SQLite, PostgreSQL and in-memory backends, and their conformance suite.
//!
//! # Contents
//!
//! The store holds rooms with their occupants, affiliations, federation state and one log each. It also holds the
//! configuration objects, and records which log entries have been delivered. Payloads are opaque bytes, except that
//! the store indexes which message an entry amends. The accounts of direct users are in the same database, and have their
//! own interface ([`accounts`]). So do uploads and downloads ([`files`]).
//!
//! # Writes
//!
//! Each writing node has a **lane**, which is its sequence of commits and has one row in the database. A node gets its
//! lane from [`Backend::take_over`], which marks all earlier lanes as closed. The node then passes groups of work items
//! ([`Work`]) to [`Backend::commit`]. Each group is one transaction. The transaction begins by incrementing a counter
//! in the lane's row, *if the lane is still open*. That row serves three purposes:
//!
//! - It is the **fence**: a commit from a node that has been replaced finds its lane closed and changes nothing.
//! - Its counter numbers the commits ([`Batch`]), and each log entry is labelled with that number. A **watermark**
//!   records the last commit whose entries a remote domain has received, so that delivery can resume from there.
//! - After a lost connection, it shows whether the last commit succeeded ([`Backend::resolve`]).
//!
//! The room log's key `(room, seq)` is the **second fence**: appending at an existing position fails the transaction.
//! [`LaneQueue`] collects work items into groups and preserves each room's order across failures. [`Writer`] runs the
//! queue on a thread, and the simulator runs it against a [`FaultyStore`].
//!
//! A store can **lose commits** that it has acknowledged, when it is restored from a backup or fails over to a lagging
//! standby. A writer whose state depends on such commits is fenced.
//!
//! # Several nodes
//!
//! In a [`Cluster`], each node has its own lane and each shard (a group of rooms) has one owner. No node takes over the
//! whole store. A commit succeeds only if the node's lane is open and each work item carries the current ownership
//! epoch of its shard.
//!
//! # Threads
//!
//! All operations block. A backend runs on dedicated threads ([`Writer`], [`Readers`]) and returns results through
//! callbacks. [`Postgres`] drives its asynchronous client inside those threads, so callers and the conformance suite
//! (feature `conformance`) treat all backends alike.

use jid::BareJid;
use warren_model::backlog::Owed;
use warren_model::files::{FileId, FileQuery, FileRow, Usage, Variant};
use warren_model::log_summary::{Filter, Totals};
use warren_model::recovery::RecoveryRecord;
use warren_model::{
    Batch, Lane, LogRow, Object, ObjectSummary, Path, PeeringRow, RoomId, RoomRows, Secret, Seq, ServiceBans, UnixMs,
};

pub mod accounts;
mod amendments;
mod background;
mod bulk_space;
mod cluster;
pub mod code;
#[cfg(feature = "conformance")]
pub mod conformance;
mod digests;
mod error;
mod faulty;
pub mod files;
mod growth;
mod holds;
mod memory;
mod migration;
mod model;
mod postgres;
mod purger;
mod queue;
mod reader;
mod search;
mod sql;
mod sqlite;
mod summary;
mod trimmer;
mod types;
mod visits;
mod work;
mod writer;

pub use warren_model::query::{MAX_LOG_PAGE_BYTES, MAX_SCAN_POSITIONS};
pub use warren_model::{
    ArchiveRef, Assignment, Backlog, Claim, ClusterView, Incarnation, LaneRow, LoadLimits, NodeRow, NodeState, Query,
    QueryResult, RoomSummary, Routed, RowSize, Undelivered, WrittenRange,
};

pub use bulk_space::BulkSpace;
pub use cluster::{Closed, Cluster, Join, Joined, Moved, TakeOver};
pub use error::{CommitError, StoreError};
pub use faulty::{FaultyStore, TxId};
pub use holds::BacklogLookup;
pub use memory::Memory;
pub use model::{FaultInjection, Model};
pub use postgres::{
    Census, CertificateVerifier, CopyError, MAX_NODE_CONNECTIONS, Postgres, PostgresCluster, PostgresOptions,
    PostgresReader, copy_store,
};
pub use purger::Purger;
pub use queue::{LaneQueue, Limits, Step};
pub use reader::{ReadRequest, Readers};
pub use search::{Indexer, SearchIndex, TermsOf};

pub use sql::destroy::{DESTROYED_DOMAIN, PURGE_ROWS};
pub use sqlite::{FileUsage, Options, Sqlite, SqliteReader};
pub use summary::{LogSummary, Summarizer};
pub use trimmer::{Deleted, RetentionLookup, TrimObserver, Trimmer, plan_trim};
pub use types::{Ownership, ROW_OVERHEAD_BYTES, Resolved, Span};
pub use work::{VisitRun, Work, estimated_row_bytes};
pub use writer::{OnCompletion, SubmitError, Submitter, Task, Writer};

/// Runs a query and extracts a value from the expected [`QueryResult`] variant.
macro_rules! answer {
    ($store:expr, $query:expr, $answer:pat => $value:expr) => {
        match $store.read(&$query)? {
            $answer => Ok($value),
            other => unreachable!("the result does not match the query: {other:?}"),
        }
    };
}

/// Read access to a store.
pub trait Reader: Send {
    /// Runs a query.
    ///
    /// Fails only with [`StoreError::Failed`], which may be retried, or with [`StoreError::Corrupt`] if this version
    /// cannot decode a row.
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError>;

    /// Loads a room's rows ([`Query::Room`]).
    fn load_room(&mut self, room: &BareJid, window: LoadLimits) -> Result<Option<RoomRows>, StoreError> {
        answer!(self, Query::Room { jid: room.clone(), limits: window }, QueryResult::Room { rows, .. } => rows.map(|rows| *rows))
    }

    /// Loads the configuration object that declares a room ([`Query::Room`]).
    fn declaration(&mut self, room: &BareJid) -> Result<Option<Object>, StoreError> {
        let window = LoadLimits { messages: 0, bytes: 0, keys: 0 };
        let query = Query::Room { jid: room.clone(), limits: window };
        answer!(self, query, QueryResult::Room { object, .. } => object.map(|object| *object))
    }

    /// Reads up to `max` log rows after the position `after` ([`Query::Page`]).
    fn page(&mut self, room: RoomId, after: Seq, max: usize) -> Result<Vec<LogRow>, StoreError> {
        answer!(self, Query::Page { room, after, max }, QueryResult::Log(rows) => rows)
    }

    /// Like [`Self::page`], but may skip the rows that `filter` does not select ([`Query::FilteredPage`]).
    fn filtered_page(
        &mut self,
        room: RoomId,
        after: Seq,
        max: usize,
        filter: Filter,
    ) -> Result<Vec<LogRow>, StoreError> {
        answer!(self, Query::FilteredPage { room, after, max, filter }, QueryResult::Log(rows) => rows)
    }

    /// Reads the size of a room's log up to some position ([`Query::Totals`]).
    fn totals(&mut self, room: RoomId) -> Result<Totals, StoreError> {
        answer!(self, Query::Totals { room }, QueryResult::Totals(totals) => totals)
    }

    /// Reads the size and delivery state of up to `max` log rows after the position `after`, for retention.
    fn row_sizes(&mut self, room: RoomId, after: Seq, max: usize) -> Result<Vec<RowSize>, StoreError> {
        answer!(self, Query::RowSizes { room, after, max }, QueryResult::RowSizes(rows) => rows)
    }

    /// Reads what retention has deleted from a room's log ([`Query::Trimmed`]).
    fn trimmed(&mut self, room: RoomId) -> Result<warren_model::query::Trimmed, StoreError> {
        answer!(self, Query::Trimmed { room }, QueryResult::Trimmed(trimmed) => trimmed)
    }

    /// Reads a room's peerings ([`Query::Peerings`]).
    fn peerings(&mut self, room: RoomId) -> Result<Vec<PeeringRow>, StoreError> {
        answer!(self, Query::Peerings { room }, QueryResult::Peerings(rows) => rows)
    }

    /// Measures the messages for the federated room `peer` in a range of log positions ([`Query::Owed`]).
    fn owed(&mut self, room: RoomId, peer: &BareJid, after: Seq, through: Seq) -> Result<Owed, StoreError> {
        answer!(self, Query::Owed { room, peer: peer.clone(), after, through }, QueryResult::Owed(owed) => owed)
    }

    /// Selects the oldest of a room's deduplication records for deletion. Each record holds the id of a message from
    /// another site. At most `max` records are selected, and the newest `keep` never are. Returns the log position of
    /// the last selected record, or 0 if there is none.
    fn old_keys(&mut self, room: RoomId, keep: usize, max: usize) -> Result<Seq, StoreError> {
        answer!(self, Query::OldKeys { room, keep, max }, QueryResult::Position(seq) => seq)
    }

    /// Reads the commits whose log entries may be undelivered, and the delivery confirmations of each remote domain
    /// ([`Query::Backlog`]).
    fn backlog(&mut self) -> Result<Backlog, StoreError> {
        answer!(self, Query::Backlog, QueryResult::Backlog(backlog) => *backlog)
    }

    /// Lists the rooms that have occupants or undelivered entries ([`Query::Occupied`]).
    fn occupied(&mut self) -> Result<Vec<BareJid>, StoreError> {
        answer!(self, Query::Occupied, QueryResult::Occupied(rooms) => rooms)
    }

    /// Lists up to `max` rooms of a domain, ordered by localpart ([`Query::Rooms`]).
    fn rooms(&mut self, domain: &str, after: Option<&BareJid>, max: usize) -> Result<Vec<RoomSummary>, StoreError> {
        let query = Query::Rooms { domain: domain.to_owned(), after: after.cloned(), max };
        answer!(self, query, QueryResult::Rooms(rooms) => rooms)
    }

    /// Reads one entry of [`Self::rooms`] ([`Query::RoomSummary`]).
    fn room_summary(&mut self, domain: &str, room: RoomId) -> Result<Option<RoomSummary>, StoreError> {
        let query = Query::RoomSummary { domain: domain.to_owned(), room };
        answer!(self, query, QueryResult::Rooms(rooms) => rooms.into_iter().next())
    }

    /// Lists all configuration objects ([`Query::Objects`]).
    fn objects(&mut self) -> Result<Vec<ObjectSummary>, StoreError> {
        answer!(self, Query::Objects, QueryResult::Objects(objects) => objects)
    }

    /// Reads the site's recoveries ([`Query::Recoveries`]).
    fn recoveries(&mut self) -> Result<Vec<RecoveryRecord>, StoreError> {
        answer!(self, Query::Recoveries, QueryResult::Recoveries(records) => records)
    }

    /// Reads the last known protocol numbers of the peers ([`Query::PeerProtocols`]).
    fn peer_protocols(&mut self) -> Result<std::collections::BTreeMap<Box<str>, u32>, StoreError> {
        answer!(self, Query::PeerProtocols, QueryResult::PeerProtocols(numbers) => numbers)
    }

    /// Reads the bans that apply to all rooms ([`Query::ServiceBans`]).
    fn service_bans(&mut self) -> Result<ServiceBans, StoreError> {
        answer!(self, Query::ServiceBans, QueryResult::ServiceBans(bans) => bans)
    }

    /// Runs one of the queries that return [`QueryResult::Files`].
    fn files(&mut self, query: FileQuery) -> Result<Vec<FileRow>, StoreError> {
        answer!(self, Query::File(query), QueryResult::Files(files) => files)
    }

    /// Reads a part of a file, whichever room it belongs to ([`FileQuery::Read`]).
    fn file_data(&mut self, id: FileId, variant: Variant, offset: u64, max: usize) -> Result<Vec<u8>, StoreError> {
        let query = FileQuery::Read { room: None, id, variant, offset, max };
        answer!(self, Query::File(query), QueryResult::FileData { data, .. } => data)
    }

    /// Reads how much space the files use ([`FileQuery::Usage`]).
    fn file_usage(&mut self) -> Result<Usage, StoreError> {
        answer!(self, Query::File(FileQuery::Usage), QueryResult::FileUsage(usage) => usage)
    }

    /// Reads the key for the ids of uploads ([`FileQuery::Key`]).
    fn file_key(&mut self) -> Result<Secret, StoreError> {
        answer!(self, Query::File(FileQuery::Key), QueryResult::FileKey(key) => key)
    }
}

/// Read and write access to a store. Every write names the writer's [`Lane`] (its sequence of commits), which must
/// still be open.
pub trait Backend: Reader {
    /// Opens another reader with its own connection.
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError>;

    /// Like [`Self::reader`], for work that can wait. The reader may share its connection with others.
    fn background_reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        self.reader()
    }

    /// Makes one run of a node process the sole owner of the whole store, and fences all earlier writers.
    ///
    /// One transaction does all of the following. It waits for each earlier writer's commit in flight, and closes that
    /// writer's [`Lane`] (its sequence of commits). It records in each room which log entries may be undelivered. It
    /// opens a lane for the caller and raises the ownership epoch. The new epoch is at least `now` in Unix seconds, plus
    /// a step that depends on the caller, so that a store restored from a backup does not repeat an epoch.
    ///
    /// May be retried after an error. If the failed call did open a lane, the retry closes it.
    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError>;

    /// Commits a group of work items atomically, and returns the commit's sequence number once it is durable. After any
    /// error except [`CommitError::Unknown`], nothing was stored.
    ///
    /// Items are applied in order. See [`Work`] for their effects and for the reasons to reject one.
    ///
    /// `known` is the number of the caller's last successful commit on `lane`. If the store recorded a different
    /// number, the store has lost commits or was replaced. The caller's state is then invalid, and the result is
    /// [`CommitError::Fenced`]. A caller whose state does not depend on earlier commits passes `None` to skip this
    /// check.
    ///
    /// The result is also `Fenced` if an item carries a shard ownership epoch that the store never granted to this
    /// node.
    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError>;

    /// Like [`Self::commit_after`], without checking the number of the previous commit.
    fn commit(&mut self, lane: Lane, work: &[Work]) -> Result<Batch, CommitError> {
        self.commit_after(lane, None, work)
    }

    /// Determines the final outcome of a commit that returned [`CommitError::Unknown`]. Uses a new connection and waits
    /// for that commit's transaction to end. `known` is the number of the last commit known to have succeeded.
    ///
    /// After an error, the outcome is still unknown and the caller must retry.
    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError>;

    /// Deletes delivery bookkeeping that is no longer needed. May be retried after any error, including `Unknown`.
    ///
    /// For each commit, the `batch` table records which log entries it wrote, so that they can be resent. `awaited`
    /// lists the remote domains that may still need a resend. This method deletes the record of a commit on `lane` once
    /// all those domains have confirmed its delivery. A domain without a stored confirmation (watermark) has confirmed
    /// nothing. Returns the number of deleted records.
    ///
    /// The commits after `released` keep their records, because they may have added a domain that `awaited` lacks.
    ///
    /// For every node that was fenced or has left, it also deletes the node's [`Lane`] and stored confirmations.
    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError>;

    /// Checks that a commit could start now, and reports the size of the store's file. Changes nothing.
    ///
    /// A backend without a local file does nothing and returns `None`. On PostgreSQL, the heartbeats of a node serve
    /// the same purpose.
    fn probe(&mut self) -> Result<Option<FileUsage>, CommitError> {
        Ok(None)
    }

    /// The size of the database on its server. `None` for a backend without a server.
    fn size_on_server(&mut self) -> Result<Option<u64>, StoreError> {
        Ok(None)
    }
}
