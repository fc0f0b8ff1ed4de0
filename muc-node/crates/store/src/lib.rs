//! The store: its contract, a model that can fail on purpose, SQLite, PostgreSQL, one conformance suite.
//!
//! # What is kept
//!
//! Rows are the state: rooms, sessions, affiliations, peerings and one log per room, plus what delivery needs
//! (lanes, batches, watermarks) and the declared objects. The store carries plain data; it never looks inside a
//! payload and knows no XML.
//!
//! # How it is written
//!
//! A writer owns a **lane**. It gets one from [`Backend::take_over`], which closes every lane before it, and
//! hands group commits to [`Backend::commit`]. A commit is one transaction that begins by counting up the lane's
//! row, *if the lane is still open*. That row does three things at once:
//!
//! - it is the **fence**: a stale owner's commit finds its lane closed and changes nothing;
//! - its number, the [`Batch`], stamps what was written, so that delivery can resume from a watermark;
//! - it answers "did my last commit happen?" after a lost connection ([`Backend::resolve`]).
//!
//! The key `(room, seq)` of the log is the **second fence**: a position that is taken fails the transaction.
//! A commit happens whole or not at all. [`LaneQueue`] turns single works into such groups and keeps the order of
//! a room when something fails; [`Writer`] runs it on a thread, the simulator runs it over [`Faulty`].
//!
//! # Several nodes
//!
//! A store that several nodes write on has a lane or more for each of them, and an owner for each shard:
//! [`Cluster`]. There no take-over of the whole store happens; a commit is fenced by the node's own lane and by the
//! epoch of each work's shard.
//!
//! # Threads
//!
//! All verbs block. A backend runs on threads of its own ([`Writer`], [`Readers`]) and answers through callbacks.
//! [`Postgres`] drives its asynchronous client to completion inside these threads; nothing above this crate notices,
//! and the suite (feature `conformance`) runs on all of them as it is.

use jid::BareJid;
use warren_model::{Batch, Defaults, Lane, LogRow, Object, ObjectSummary, Path, RoomId, RoomRows, Seq, UnixMs};

mod cluster;
pub mod code;
#[cfg(feature = "conformance")]
pub mod conformance;
mod error;
mod faulty;
mod growth;
mod memory;
mod migration;
mod model;
mod postgres;
mod purger;
mod queue;
mod reader;
mod sql;
mod sqlite;
mod trimmer;
mod types;
mod work;
mod writer;

pub use warren_model::query::{HISTORY_REACH, PAGE_BYTES, STRETCH};
pub use warren_model::{
    Answer, Assignment, Backlog, Claim, Incarnation, LaneRow, Mark, NodeRow, NodeState, Query, RoomSummary, Routed,
    Undelivered, View, Weight, Window, WrittenRange,
};

pub use cluster::{Closed, Cluster, Join, Joined, Moved, TakeOver};
pub use error::{CommitError, StoreError};
pub use faulty::{Faulty, TxId};
pub use memory::Memory;
pub use model::{Breakage, Model};
pub use postgres::{Postgres, PostgresCluster, PostgresOptions, PostgresReader};
pub use purger::Purger;
pub use queue::{LaneQueue, Limits, Step};
pub use reader::{ReadRequest, Readers};

pub use sql::destroy::{DESTROYED_DOMAIN, PURGE_ROWS};
pub use sqlite::{Options, Sqlite, SqliteReader};
pub use trimmer::{Deleted, Rule, TrimObserver, Trimmer};
pub use types::{Ownership, ROW_BYTES, Resolved, Span};
pub use work::Work;
pub use writer::{OnCompletion, Refused, Submitter, Task, Writer};

/// What an answer must be, and what of it is wanted.
macro_rules! answer {
    ($store:expr, $query:expr, $answer:pat => $value:expr) => {
        match $store.read(&$query)? {
            $answer => Ok($value),
            other => unreachable!("{other:?} is no answer to what was asked"),
        }
    };
}

/// Reads.
pub trait Reader: Send {
    /// Answers a question.
    ///
    /// It fails only with [`StoreError::Failed`] (try again) or [`StoreError::Corrupt`] (a row that this version cannot read).
    fn read(&mut self, query: &Query) -> Result<Answer, StoreError>;

    /// [`Query::Room`]: its rows.
    fn load_room(&mut self, room: &BareJid, window: Window) -> Result<Option<RoomRows>, StoreError> {
        answer!(self, Query::Room { jid: room.clone(), window }, Answer::Room { rows, .. } => rows.map(|rows| *rows))
    }

    /// [`Query::Room`]: the object that declares it.
    fn declaration(&mut self, room: &BareJid) -> Result<Option<Object>, StoreError> {
        let window = Window { messages: 0, bytes: 0, keys: 0 };
        let query = Query::Room { jid: room.clone(), window };
        answer!(self, query, Answer::Room { object, .. } => object.map(|object| *object))
    }

    /// [`Query::Page`].
    fn page(&mut self, room: RoomId, after: Seq, max: usize) -> Result<Vec<LogRow>, StoreError> {
        answer!(self, Query::Page { room, after, max }, Answer::Log(rows) => rows)
    }

    /// [`Query::Weigh`].
    fn weigh(&mut self, room: RoomId, after: Seq, max: usize) -> Result<Vec<Weight>, StoreError> {
        answer!(self, Query::Weigh { room, after, max }, Answer::Weights(rows) => rows)
    }

    /// [`Query::OldKeys`].
    fn old_keys(&mut self, room: RoomId, keep: usize, max: usize) -> Result<Seq, StoreError> {
        answer!(self, Query::OldKeys { room, keep, max }, Answer::Position(seq) => seq)
    }

    /// [`Query::Backlog`].
    fn backlog(&mut self) -> Result<Backlog, StoreError> {
        answer!(self, Query::Backlog, Answer::Backlog(backlog) => *backlog)
    }

    /// [`Query::Occupied`].
    fn occupied(&mut self) -> Result<Vec<BareJid>, StoreError> {
        answer!(self, Query::Occupied, Answer::Occupied(rooms) => rooms)
    }

    /// [`Query::Rooms`].
    fn rooms(&mut self, domain: &str, after: Option<&BareJid>, max: usize) -> Result<Vec<RoomSummary>, StoreError> {
        let query = Query::Rooms { domain: domain.to_owned(), after: after.cloned(), max };
        answer!(self, query, Answer::Rooms(rooms) => rooms)
    }

    /// [`Query::Objects`].
    fn objects(&mut self) -> Result<Vec<ObjectSummary>, StoreError> {
        answer!(self, Query::Objects, Answer::Objects(objects) => objects)
    }

    /// [`Query::Defaults`].
    fn defaults(&mut self) -> Result<Defaults, StoreError> {
        answer!(self, Query::Defaults, Answer::Defaults(defaults) => defaults)
    }
}

/// The whole store: reads, and writes by the owner of a lane.
pub trait Backend: Reader {
    /// Another reader, on a connection of its own.
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError>;

    /// Takes the store over for a new incarnation. One transaction: closes every open lane (and so waits for a
    /// commit in flight on it), keeps with each room what of it may not have been delivered, opens a new lane, raises the epoch to max(old + 1, Unix seconds of `now`), so that
    /// a restored backup cannot repeat one.
    ///
    /// May be repeated after an error; each success makes the lanes before it stale.
    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError>;

    /// One group commit: durable as a whole once it returns the batch, or nothing of it happened (unless
    /// [`CommitError::Unknown`]).
    ///
    /// Works are applied in order; see [`Work`] for what each one does and when it is rejected.
    ///
    /// `known` is the last batch of the lane that the caller knows to have happened. If the store knows another one, it
    /// has lost its tail (or is another store), and what the caller decided is built on what is not there:
    /// [`CommitError::Fenced`]. So it is if a work was decided under an ownership of its shard that the store does not
    /// know. `None` takes any: for whoever has decided nothing before.
    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError>;

    /// [`Self::commit_after`] any batch.
    fn commit(&mut self, lane: Lane, work: &[Work]) -> Result<Batch, CommitError> {
        self.commit_after(lane, None, work)
    }

    /// After [`CommitError::Unknown`]: waits for whatever is left of that transaction, on a new connection, and
    /// says for good whether it happened. `known` is the last batch that is known to have happened.
    ///
    /// An error says nothing: ask again.
    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError>;

    /// Deletes the batch rows of this lane that every path in `awaited` has passed (a path without a watermark has passed
    /// nothing), then all lanes that are closed, with their watermarks. Returns how many batch rows went. After `Unknown`, as after any error, it may simply be repeated.
    ///
    /// `awaited` are the paths that may still want a replay; for all others nothing is kept.
    fn trim_batches(&mut self, lane: Lane, awaited: &[Path]) -> Result<u64, CommitError>;
}
