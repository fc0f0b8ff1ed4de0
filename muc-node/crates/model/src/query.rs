//! Read requests to the store, and their results.
//!
//! The layers between the requester and the store forward a [`Query`] and its [`QueryResult`] without inspecting them.
//! To add a query, add an enum variant here and implement it in each store's `read.rs`.

use jid::BareJid;

use crate::amendment::{Key, Related};
use crate::backlog::{DeletedBacklog, Owed};
use crate::config::Retention;
use crate::files::{FileQuery, FileRow, Usage};
use crate::ids::{Batch, Epoch, Incarnation, Lane, Path, RoomId, Seq};
use crate::log_summary::{Filter, Totals};
use crate::object::{Object, ObjectSummary};
use crate::rows::{AffiliationRow, LogKind, LogRow, PeeringRow, RecordRow, RoomRows, Tombstone};
use crate::search::{Candidates, Lookup};
use crate::time::UnixMs;

/// The byte limit for one page of room log entries. A page ends with the first entry that makes the total payload size
/// reach this limit. Limiting the number of entries is not enough, because 256 messages can amount to 64 MiB.
pub const MAX_LOG_PAGE_BYTES: usize = 1 << 20;

/// How many log positions one [`Query::Messages`] scans. This limits the query to a few milliseconds, whatever the log
/// contains.
pub const MAX_SCAN_POSITIONS: u64 = 16_384;

/// How many message ids from other sites a room retains for deduplication, both in the store and in memory. The oldest
/// are dropped first.
pub const MAX_FOREIGN_IDS: usize = 10_000;

/// A read request to the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// Everything needed to load a room. Returns [`QueryResult::Room`].
    Room {
        /// The room's address.
        jid: BareJid,
        /// How much history to load.
        limits: LoadLimits,
    },
    /// Consecutive rows of a room log, up to [`MAX_LOG_PAGE_BYTES`]. Returns [`QueryResult::Log`], which is empty only
    /// at the end of the log.
    Page {
        /// The room.
        room: RoomId,
        /// The exclusive start position.
        after: Seq,
        /// Maximum number of rows.
        max: usize,
    },
    /// Like [`Query::Page`], but the page may begin later, as long as it skips no entry that `filter` selects. Its rows
    /// are consecutive, so the caller must test each one. It is empty only if no selected entry remains.
    FilteredPage {
        /// The room.
        room: RoomId,
        /// The exclusive start position.
        after: Seq,
        /// Maximum number of rows.
        max: usize,
        /// The entries that the caller needs.
        filter: Filter,
    },
    /// Like [`Query::Page`], for the catch-up of a federated room. Returns [`QueryResult::PeerPage`].
    PeerPage {
        /// The room.
        room: RoomId,
        /// The federated room.
        peer: BareJid,
        /// The exclusive start position.
        after: Seq,
        /// Maximum number of rows.
        max: usize,
    },
    /// A room's peerings, ordered by the peer's address. Returns [`QueryResult::Peerings`].
    Peerings {
        /// The room.
        room: RoomId,
    },
    /// Measures the messages for a federated room in a range of at most [`MAX_SCAN_POSITIONS`] log positions. Returns
    /// [`QueryResult::Owed`].
    Owed {
        /// The room.
        room: RoomId,
        /// The federated room.
        peer: BareJid,
        /// The exclusive lower bound.
        after: Seq,
        /// The inclusive upper bound.
        through: Seq,
    },
    /// Looks up the room log positions of message ids or timestamps, ignoring entries that retention has deleted.
    /// Returns [`QueryResult::Positions`].
    Find {
        /// The room.
        room: RoomId,
        /// The references to resolve.
        refs: Vec<ArchiveRef>,
    },
    /// A room's messages and subjects in log order, up to [`MAX_LOG_PAGE_BYTES`]. Returns [`QueryResult::Log`].
    ///
    /// At most [`MAX_SCAN_POSITIONS`] positions are scanned, starting at `after`, or at `before` if `backwards` is set.
    Messages {
        /// The room.
        room: RoomId,
        /// The exclusive lower bound.
        after: Seq,
        /// The exclusive upper bound.
        before: Seq,
        /// Searches from the upper bound, to find the newest rows.
        backwards: bool,
        /// Maximum number of rows.
        max: usize,
    },
    /// The messages that may match a search. Returns [`QueryResult::Candidates`].
    Search(Lookup),
    /// The amendments of messages, up to [`MAX_LOG_PAGE_BYTES`] and [`crate::amendment::MAX_AMENDMENT_ROWS`], and further
    /// messages. It ignores the entries that retention has deleted. Returns [`QueryResult::Related`].
    Related {
        /// The room.
        room: RoomId,
        /// The keys of the amendments.
        keys: Vec<Key>,
        /// The further messages.
        refs: Vec<ArchiveRef>,
    },
    /// The sizes of log rows, for enforcing retention. The current subject is omitted, because it is never deleted.
    /// Returns [`QueryResult::RowSizes`].
    RowSizes {
        /// The room.
        room: RoomId,
        /// The exclusive start position.
        after: Seq,
        /// Maximum number of rows.
        max: usize,
    },
    /// The size of a room's log up to some position, which spares retention from counting those rows. Returns
    /// [`QueryResult::Totals`].
    Totals {
        /// The room.
        room: RoomId,
    },
    /// What retention has deleted from a room's log, and what it must spare. Returns [`QueryResult::Trimmed`].
    Trimmed {
        /// The room.
        room: RoomId,
    },
    /// Finds the message ids that are due for deletion. A room records the ids of messages from other sites to detect
    /// duplicates, and retains only the newest `keep`. Returns [`QueryResult::Position`] with the log position up to
    /// which ids can be deleted, or with 0 if there are none to delete.
    OldKeys {
        /// The room.
        room: RoomId,
        /// The number of newest ids to retain.
        keep: usize,
        /// Maximum number of ids to delete.
        max: usize,
    },
    /// The committed transactions whose room log entries may not have reached every recipient's server yet. Returns
    /// [`QueryResult::Backlog`].
    Backlog,
    /// The rooms that have occupants or undelivered log entries, ordered by domain and then localpart. Returns
    /// [`QueryResult::Occupied`].
    Occupied,
    /// The rooms of a domain, ordered bytewise by localpart. Returns [`QueryResult::Rooms`].
    Rooms {
        /// The domain.
        domain: String,
        /// The last room of the previous page.
        after: Option<BareJid>,
        /// Maximum number of rooms.
        max: usize,
    },
    /// One entry of [`Query::Rooms`]. Returns [`QueryResult::Rooms`], which is empty if the domain has no such room.
    RoomSummary {
        /// The domain.
        domain: String,
        /// The room.
        room: RoomId,
    },
    /// What all rooms have stored about the membership of one user. Returns [`QueryResult::Memberships`].
    Memberships {
        /// The user.
        user: BareJid,
        /// The further addresses whose entries can apply to the user, such as the domain.
        others: Vec<BareJid>,
    },
    /// All stored configuration objects, ordered by kind, namespace and name. Returns [`QueryResult::Objects`].
    Objects,
    /// The bans that apply to all rooms. Returns [`QueryResult::ServiceBans`].
    ServiceBans,
    /// The site's recoveries. Returns [`QueryResult::Recoveries`].
    Recoveries,
    /// The last known protocol numbers of the peers. Returns [`QueryResult::PeerProtocols`].
    PeerProtocols,
    /// The rooms that may hold data of other sites, ordered bytewise by localpart: those with a peering or a record for
    /// a room of these sites, and those that are copies or shared by invitation. Returns [`QueryResult::SharedRooms`].
    SharedRooms {
        /// The domain of the rooms.
        domain: String,
        /// The room domains of the other sites. All conversations across sites match, as an ended one has no peering.
        sites: [Box<str>; 2],
        /// The last localpart of the previous page, or an empty string.
        after: String,
        /// Maximum number of rooms.
        max: usize,
    },
    /// The digests of a room log, ordered by position. Returns [`QueryResult::Digests`].
    Digests {
        /// The room.
        room: RoomId,
        /// The lowest first position.
        from: Seq,
        /// Maximum number of digests.
        max: usize,
    },
    /// Files and their data.
    File(FileQuery),
}

/// The result of a [`Query`]. It is read from one consistent snapshot of committed data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryResult {
    /// The stored state of a room.
    Room {
        /// The room's rows, or `None` if no room was created at this address.
        rows: Option<Box<RoomRows>>,
        /// The room's `FederatedRoom`, if it has one. It may be newer than the configuration in `rows`.
        object: Option<Box<Object>>,
        /// The record of a destroyed room at this address, which may have expired. It is only read if `rows` is `None`.
        tombstone: Option<Box<Tombstone>>,
    },
    /// Log rows of one room.
    Log(Vec<LogRow>),
    /// The messages that a search has to check.
    Candidates(Candidates),
    /// The entries that belong to other messages.
    Related(Related),
    /// Log rows for a federated room.
    PeerPage {
        /// The rows.
        rows: Vec<LogRow>,
        /// The latest record of messages that were deleted before that room had acknowledged them.
        deleted: Option<DeletedBacklog>,
        /// See [`DeletedTimes::logged`].
        deleted_until: UnixMs,
    },
    /// The peerings of one room.
    Peerings(Vec<PeeringRow>),
    /// The amount of messages for a federated room.
    Owed(Owed),
    /// Row sizes in log order.
    RowSizes(Vec<RowSize>),
    /// The size of a log.
    Totals(Totals),
    /// What retention has deleted.
    Trimmed(Trimmed),
    /// A position in a room log.
    Position(Seq),
    /// One log position for each requested [`ArchiveRef`], or `None` if its message does not exist.
    Positions(Vec<Option<Seq>>),
    /// The committed transactions whose log entries are not yet confirmed as delivered.
    Backlog(Box<Backlog>),
    /// The addresses of the occupied rooms.
    Occupied(Vec<BareJid>),
    /// One page of rooms.
    Rooms(Vec<RoomSummary>),
    /// The stored memberships of one user.
    Memberships(Memberships),
    /// The stored configuration objects.
    Objects(Vec<ObjectSummary>),
    /// The bans that apply to all rooms.
    ServiceBans(crate::ServiceBans),
    /// The site's recoveries, in any order.
    Recoveries(Vec<crate::recovery::RecoveryRecord>),
    /// The numbers, by the peer's domain.
    PeerProtocols(std::collections::BTreeMap<Box<str>, u32>),
    /// The addresses of one page of shared rooms.
    SharedRooms(Vec<BareJid>),
    /// Digests of one room log.
    Digests(Vec<crate::digest::DigestRow>),
    /// The records of files.
    Files(Vec<FileRow>),
    /// A file with a part of its data.
    FileData {
        /// `None` if the file is unknown, has ended or belongs to another room.
        file: Option<Box<FileRow>>,
        /// Shorter than requested only at the end of the stored data.
        data: Vec<u8>,
    },
    /// The space that files use.
    FileUsage(Usage),
    /// The key for the ids of uploads.
    FileKey(crate::Secret),
}

/// A reference to a position in a room's archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveRef {
    /// A message or subject, identified by an id that this site issued. Such an id encodes two values: the shard's
    /// ownership epoch when the entry was logged, and the entry's log position.
    Row(Epoch, Seq),
    /// A message or subject with an id from another site.
    Id(Box<str>),
    /// The log position at which the entries from this time onwards begin.
    Since(UnixMs),
}

/// Limits on the data that is loaded with a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadLimits {
    /// Maximum number of history messages. The newest are loaded.
    pub messages: usize,
    /// Maximum total size of the messages' payloads.
    pub bytes: usize,
    /// Maximum number of message ids from other sites, which the room uses for deduplication. The newest are loaded.
    pub keys: usize,
}

/// The stored record of a [`Lane`], the sequence of commits of one run of a node process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneRow {
    /// The lane's number. Later lanes have higher numbers, and a number is never reused, even after the store is
    /// restored to an earlier state.
    pub lane: Lane,
    /// The run of the node process that commits on this lane.
    pub incarnation: Incarnation,
    /// The ownership epoch (fencing token) of a standalone node, which owns the whole store under one epoch. It is 0
    /// for a node in a cluster, where each shard has its own epoch.
    pub epoch: Epoch,
    /// The sequence number of the lane's last commit.
    pub batch: Batch,
    /// Whether the lane still accepts commits.
    pub open: bool,
}

/// The log entries that one commit ([`Batch`]) wrote in one room: all existing positions from `first` to `last`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenRange {
    /// Address of the room.
    pub room: BareJid,
    /// The room.
    pub id: RoomId,
    /// The sequence number of the commit that wrote the entries.
    pub batch: Batch,
    /// Lowest position.
    pub first: Seq,
    /// Highest position.
    pub last: Seq,
}

/// The commits whose log entries are not yet confirmed as delivered to every remote domain.
///
/// Only the stores' test suites use this, to inspect the delivery state. A node that takes over a room gets the same
/// information from [`RoomRows::undelivered`] instead. All fields come from one consistent snapshot, so `written` never
/// contains a commit that is newer than the last one in `lanes`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The stored lanes (one sequence of commits per run of a node process), ordered by number.
    pub lanes: Vec<LaneRow>,
    /// The log ranges that the unconfirmed commits wrote. They are ordered by lane and then by commit number. Within a
    /// commit, rooms appear in the order in which they were first written. Rooms that have since been deleted are
    /// omitted.
    pub written: Vec<(Lane, WrittenRange)>,
    /// For each lane and remote domain, the number of the last commit whose delivery is confirmed. Ordered by lane and
    /// then by [`Path`].
    pub watermarks: Vec<(Lane, Path, Batch)>,
}

/// The result of [`Query::Memberships`], in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memberships {
    /// The matching entries of the affiliation lists, each with the address of its room.
    pub entries: Vec<(BareJid, AffiliationRow)>,
    /// The keys of the records that [`Self::record_keys`] selects, each with the address of its room.
    pub records: Vec<(BareJid, String)>,
}

impl Memberships {
    /// The keys of the records that can keep `user` out of a room: the user's dismissal, and other sites' bans.
    pub fn record_keys(user: &BareJid, others: &[BareJid]) -> Vec<String> {
        let bans = [user].into_iter().chain(others).map(|account| format!("{} {account}", RecordRow::REMOTE_BAN));
        bans.chain([format!("{} {user}", RecordRow::DISMISSAL)]).collect()
    }
}

/// An entry in a room listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoomSummary {
    /// The room.
    pub id: RoomId,
    /// The room's address.
    pub jid: BareJid,
    /// The room's `RoomConfig`, as the `room` crate serialised it.
    pub config: Vec<u8>,
    /// The retention limits in the room's `FederatedRoom`, if it has one. They may be newer than those in `config`.
    pub declared: Option<Retention>,
}

/// The part of a room's log that retention has deleted. Retention deletes by position, but other sites know a message by
/// its time. A backlog puts older messages after newer ones, so the oldest remaining entry does not reveal that time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Trimmed {
    /// The lowest position that it has left.
    pub low: Seq,
    /// If no deletion has recorded them, both are the time at which the oldest remaining entry was logged.
    pub newest: DeletedTimes,
    /// The oldest position that an open alert needs.
    pub held: Option<Seq>,
}

/// The times of the newest messages that retention has deleted from a log, or 0 if there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeletedTimes {
    /// The latest time at which one of the messages was written.
    pub written: UnixMs,
    /// The latest time at which a user's message among them was logged here.
    pub logged: UnixMs,
}

impl DeletedTimes {
    /// The same time for both.
    pub fn at(time: UnixMs) -> Self {
        Self { written: time, logged: time }
    }

    /// The body of [`crate::RecordRow::TRIMMED`].
    pub fn encode(self) -> Vec<u8> {
        [self.written.0.to_be_bytes(), self.logged.0.to_be_bytes()].concat()
    }

    fn decode(body: &[u8]) -> Option<Self> {
        let time = |bytes: &[u8; 8]| UnixMs(u64::from_be_bytes(*bytes));
        Some(Self { written: time(body.first_chunk()?), logged: time(body.last_chunk()?) })
    }
}

impl Trimmed {
    /// `record` is the body of [`crate::RecordRow::TRIMMED`], and `oldest` the time of the first entry from `low` on.
    /// `held` is the body of [`crate::RecordRow::ALERTS_HELD`].
    pub fn from_stored(low: Seq, record: Option<&[u8]>, oldest: Option<UnixMs>, held: Option<&[u8]>) -> Self {
        let estimate = if low > Seq(1) { oldest.map(DeletedTimes::at) } else { None };
        let held = held.and_then(|body| body.try_into().ok()).map(|bytes| Seq(u64::from_be_bytes(bytes)));
        Self { low, newest: record.and_then(DeletedTimes::decode).or(estimate).unwrap_or_default(), held }
    }
}

/// The properties of a log row that retention needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowSize {
    /// The row's position.
    pub seq: Seq,
    /// See [`LogRow::first_position`].
    pub first: Seq,
    /// The kind of event.
    pub kind: LogKind,
    /// When the row was logged. A row with a higher `seq` never has an earlier time.
    pub at: UnixMs,
    /// When the row was written, by the clock of its site.
    pub sent_at: UnixMs,
    /// Whether the row is a message.
    pub message: bool,
    /// Whether it is a user's message, and not one of the room itself.
    pub is_by_user: bool,
    /// The approximate size on disk, or 0 for a join or a leave.
    pub bytes: u64,
    /// Whether the row may still have to be sent, because the occupants' servers have not confirmed its delivery.
    pub undelivered: bool,
}
