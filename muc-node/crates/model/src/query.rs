//! What the store is asked, and what it answers.
//!
//! Whoever wants to know something makes a [`Query`]; what lies between him and the store passes it on unopened, and the
//! [`Answer`] back. So a new one is written here, in `read.rs` of each store, and where it is used.

use jid::BareJid;

use crate::config::Retention;
use crate::ids::{Batch, Epoch, Incarnation, Lane, Path, RoomId, Seq};
use crate::object::{Object, ObjectSummary};
use crate::rows::{LogRow, RoomRows, Tombstone};
use crate::time::UnixMs;

/// [`Query::Room`] looks for messages no further back than so many positions before the head, so that a room of a million
/// joins and no message loads as fast as any other.
pub const HISTORY_REACH: u64 = 65_536;

/// [`Query::Page`] ends with the row whose payload brings it to so many bytes: 256 messages may have 64 MiB.
pub const PAGE_BYTES: usize = 1 << 20;

/// [`Query::Messages`] looks among so many positions, so that it takes a few milliseconds whatever is in the log.
pub const STRETCH: u64 = 16_384;

/// Foreign ids of a room that are kept, the newest: as many as a loaded room knows.
pub const FOREIGN_IDS: usize = 10_000;

/// One question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// Everything a room is made from: [`Answer::Room`].
    Room {
        /// Its address.
        jid: BareJid,
        /// How much of it.
        window: Window,
    },
    /// Log rows of a room, in order, no more than [`PAGE_BYTES`] allow; none only if there is none: [`Answer::Log`].
    Page {
        /// Which room.
        room: RoomId,
        /// Position before the first one.
        after: Seq,
        /// Rows at most.
        max: usize,
    },
    /// Where these are in a room's archive, which begins where old rows were deleted: [`Answer::Positions`].
    Find {
        /// Which room.
        room: RoomId,
        /// What is looked for.
        marks: Vec<Mark>,
    },
    /// Messages and subjects of a room, in order, no more than [`PAGE_BYTES`] allow, of the [`STRETCH`] positions at the end where
    /// the search begins: [`Answer::Log`].
    Messages {
        /// Which room.
        room: RoomId,
        /// Position before the first one.
        after: Seq,
        /// Position behind the last one.
        before: Seq,
        /// Begins with the last ones.
        back: bool,
        /// Rows at most.
        max: usize,
    },
    /// What log rows weigh, without that of the subject, which always stays: [`Answer::Weights`].
    Weigh {
        /// Which room.
        room: RoomId,
        /// Position before the first one.
        after: Seq,
        /// Rows at most.
        max: usize,
    },
    /// Where the oldest foreign ids of a room end that may go; 0: there are none: [`Answer::Position`].
    OldKeys {
        /// Which room.
        room: RoomId,
        /// So many of the newest stay.
        keep: usize,
        /// So many go at most.
        max: usize,
    },
    /// What was written and may not have been delivered: [`Answer::Backlog`].
    Backlog,
    /// Rooms with sessions, by address (domain, then localpart): [`Answer::Occupied`].
    Occupied,
    /// Rooms of a domain, by localpart (bytewise): [`Answer::Rooms`].
    Rooms {
        /// The domain.
        domain: String,
        /// The room before the first one.
        after: Option<BareJid>,
        /// Rooms at most.
        max: usize,
    },
    /// All declared objects, by kind, namespace and name: [`Answer::Objects`].
    Objects,
    /// The manifest defaults that the store was created under: [`Answer::Defaults`].
    Defaults,
}

/// What is committed, never what is being committed, and all of one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// What a room is made from.
    Room {
        /// `None`: nobody has made a room at this address.
        rows: Option<Box<RoomRows>>,
        /// The object that declares it. The rows may be older than what it says now.
        object: Option<Box<Object>>,
        /// The address's tombstone, which may have expired. Only read if there are no rows.
        tombstone: Option<Box<Tombstone>>,
    },
    /// Rows of one room.
    Log(Vec<LogRow>),
    /// In order of their positions.
    Weights(Vec<Weight>),
    /// A position of a log.
    Position(Seq),
    /// One for each mark; `None`: there is no such message.
    Positions(Vec<Option<Seq>>),
    /// What is owed.
    Backlog(Box<Backlog>),
    /// Addresses of rooms.
    Occupied(Vec<BareJid>),
    /// Rooms in a list.
    Rooms(Vec<RoomSummary>),
    /// Objects.
    Objects(Vec<ObjectSummary>),
    /// The recorded manifest defaults.
    Defaults(crate::Defaults),
}

/// What has a place in a room's archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mark {
    /// A message or subject with an id of ours: ownership and position that the id names.
    Row(Epoch, Seq),
    /// One with an id of another site.
    Id(Box<str>),
    /// The first position behind all rows that are older than this moment.
    Since(UnixMs),
}

/// How much of a room is loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// Messages at most, the newest within [`HISTORY_REACH`].
    pub messages: usize,
    /// Bytes of their payloads at most.
    pub bytes: usize,
    /// Foreign ids at most, the newest.
    pub keys: usize,
}

/// One lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneRow {
    /// Its number; later take-overs have higher ones, and no other lane ever has it, not even in a store that is put
    /// back to an earlier state.
    pub lane: Lane,
    /// Who opened it.
    pub incarnation: Incarnation,
    /// Epoch it was opened under.
    pub epoch: Epoch,
    /// Its last batch.
    pub batch: Batch,
    /// Whether it still takes commits.
    pub open: bool,
}

/// Log rows that one batch wrote in one room: all positions from `first` to `last` that are in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenRange {
    /// Address of the room.
    pub room: BareJid,
    /// The room.
    pub id: RoomId,
    /// Batch that wrote the rows.
    pub batch: Batch,
    /// Lowest position.
    pub first: Seq,
    /// Highest position.
    pub last: Seq,
}

/// What was written and may not have been delivered. Nodes do not ask for it, since whoever takes a room over finds it with the
/// room; it is how the suites of the stores see lanes, batches and watermarks. No lane in it is behind its batches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// All lanes that are open or still have something to deliver, by number.
    pub lanes: Vec<LaneRow>,
    /// What their batches wrote: by lane and batch, in a batch in order of first writing. Rooms that are gone since are left out.
    pub written: Vec<(Lane, WrittenRange)>,
    /// All watermarks, by lane and path.
    pub watermarks: Vec<(Lane, Path, Batch)>,
}

/// A room in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoomSummary {
    /// The room.
    pub id: RoomId,
    /// Its address.
    pub jid: BareJid,
    /// `RoomConfig`, as the room core serialised it.
    pub config: Vec<u8>,
    /// What is kept of the log as the object says that declares the room: `config` may be older.
    pub declared: Option<Retention>,
}

/// What a log row counts for when a log is bounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weight {
    /// Its position.
    pub seq: Seq,
    /// When it was decided; monotone in `seq`.
    pub at: UnixMs,
    /// Whether it is a message.
    pub message: bool,
    /// Roughly what it takes on the disk.
    pub bytes: u64,
    /// Somebody may still have to be sent it: a path that has not passed its batch, or a peer that is joined and has not
    /// acknowledged it.
    pub owed: bool,
}
