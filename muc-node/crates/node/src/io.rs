//! The settings, inputs and requests of a [`crate::Node`].

use std::ops::Range;
use std::sync::Arc;

use jid::BareJid;
use warren_control::{Change, ObjectReport};
use warren_model::capacity::StoreSpace;
use warren_model::notification::{PageReached, PageReport, PushRequest};
use warren_model::people::{Names, PeerLists};
use warren_model::phone::Phones;
use warren_model::{
    Batch, Blocklists, ClusterView, Completion, Groups, Incarnation, Lane, NamedStandby, ObjectName, Path, Query,
    QueryResult, Shard, UnixMs,
};
use warren_room::ReadId;
use warren_store::Work;
use warren_xmpp::Stanza;

use crate::host::Epochs;
use crate::{Frame, Outcome, admin};

/// The lowest id for writes of configuration objects. Rooms use the lower ids, starting at 1.
pub(crate) const FIRST_NODE_WRITE_ID: u64 = 1 << 62;
/// The lowest id for the writes of administration calls. Configuration objects stay below it.
pub(crate) const FIRST_ADMIN_WRITE_ID: u64 = 3 << 61;
/// The lowest id for the writes of recoveries. Administration calls stay below it.
pub(crate) const FIRST_RECOVERY_WRITE_ID: u64 = 7 << 60;
// Fixed ids for the store reads that no room issues, one per purpose. Reads for rooms have ids that start at 1.
pub(crate) const READ_OBJECTS: ReadId = ReadId(u64::MAX - 1);
pub(crate) const READ_OCCUPIED: ReadId = ReadId(u64::MAX - 2);
pub(crate) const READ_ROOM_LIST: ReadId = ReadId(u64::MAX - 3);
pub(crate) const READ_ANNOUNCEMENT_ROOMS: ReadId = ReadId(u64::MAX - 4);
pub(crate) const READ_DECLARATION: ReadId = ReadId(u64::MAX - 5);
pub(crate) const READ_SERVICE_BANS: ReadId = ReadId(u64::MAX - 6);
pub(crate) const READ_RECOVERIES: ReadId = ReadId(u64::MAX - 7);
pub(crate) const READ_MEMBERSHIPS: ReadId = ReadId(u64::MAX - 8);
/// The ids of the reads that list the rooms for a recovering peer.
pub(crate) const HOLDINGS_READ_IDS: Range<u64> = 3 << 62..7 << 61;
/// The ids of the reads of administration calls.
pub(crate) const ADMIN_READ_IDS: Range<u64> = 1 << 63..3 << 62;
/// The ids of the reads that fetch a stored room in order to check a change to its configuration. Several of them may
/// be in flight.
pub(crate) const REVIEW_READ_IDS: Range<u64> = 1 << 62..1 << 63;

/// The parameters of [`crate::Node::new`].
#[derive(Clone, Debug)]
pub struct Settings {
    /// Identifies this run of the node process. Every start has a new value.
    pub me: Incarnation,
    /// Whether this is the only node that uses the store. If so, it owns all shards from the start.
    pub standalone: bool,
    /// The duration of the leases in a cluster.
    pub ttl: std::time::Duration,
    /// The ownership epoch (a fencing token) of each shard, which the node attaches to its writes. Only a standalone
    /// node uses this field.
    pub epochs: Epochs,
    /// The seed from which the instance ids and secrets of new rooms are derived. It must be freshly random at each
    /// start.
    pub seed: [u8; 32],
    /// Each node numbers its commits to the store in a sequence of its own, called a lane. This is the id of this
    /// node's lane.
    pub lane: Lane,
    /// Settings of the room host.
    pub host: crate::host::Settings,
    /// Settings for queueing and sending outbound stanzas.
    pub egress: warren_egress::Settings,
}

/// An input to a node.
#[derive(Debug)]
pub enum Input {
    /// The component stream is established, or the node accepts S2S streams.
    LinkUp,
    /// The connection to the XMPP network was lost.
    LinkDown,
    /// The connection to the XMPP network could not be established, or the server closed it. Holds a human-readable
    /// reason.
    LinkFailed(String),
    /// The outgoing S2S stream to this domain has ended. The flag is true for a clean close.
    StreamLost(Box<str>, bool),
    /// An incoming S2S stream from this domain has ended. The flag is true for a clean close.
    IncomingLost(Box<str>, bool),
    /// This domain's server has acknowledged (XEP-0198) the output of one write to its S2S stream. The number
    /// identifies the write: see [`warren_egress::Egress::wants_acknowledgement`].
    Acknowledged(Box<str>, u64),
    /// No stream to this domain could be opened.
    Unreachable(Box<str>),
    /// The state of the connection to this domain, which is a peer on a slow link. The caller reports a compact
    /// connection before it writes to it, and afterwards reports progress about once a second.
    LinkReport(Box<str>, warren_egress::LinkReport),
    /// The caller is not reading from the S2S streams, because of back-pressure. It repeats this input every second
    /// until reading resumes.
    ReadingPaused,
    /// A stanza arrived from the XMPP network. The transport has authenticated `from`.
    Stanza(Stanza),
    /// An event from this node's gateway, which serves the clients that connect directly.
    Gateway(warren_xmpp::direct::Event),
    /// The result of a [`Request::Read`].
    Read(ReadId, Result<QueryResult, String>),
    /// The results of [`Request::Write`]s. The caller must pass all results of one group commit in a single input.
    /// After that input, the node assumes that it has queued every stanza that was waiting for the commit.
    Store(Vec<Completion>),
    /// An outcome of a page that this room has requested with [`Request::Push`].
    Paged(BareJid, PageReport),
    /// See [`warren_room::Input::PageReached`].
    PageReached(PageReached),
    /// A call to apply or remove a configuration object. Results in a [`Request::CallResult`].
    Change {
        /// The call's id, which is returned with the result.
        call: u64,
        /// The requested change.
        change: Change,
    },
    /// Requests the status of configuration objects. Results in a [`Request::Reports`].
    RequestReports {
        /// The request's id, which is returned with the reports.
        call: u64,
        /// The objects to report on.
        objects: Vec<ObjectName>,
    },
    /// An administrator's command. Results in a [`Request::AdminResult`].
    Admin {
        /// The call's id, which is returned with the result.
        call: u64,
        /// The command to execute.
        command: Box<admin::Command>,
    },
    /// The groups of the direct users have changed, or are known for the first time.
    Groups(Arc<Groups>),
    /// The blocklists of the direct users have changed, or are known for the first time.
    Blocklists(Arc<Blocklists>),
    /// This site's people have changed, or are known for the first time. `None` means that it no longer has accounts.
    Accounts(Option<Names>),
    /// The peers' lists of people, as read from the store. See [`crate::Node::lists_to_store`].
    StoredLists(PeerLists),
    /// The shared phones that have changed in the store. See [`crate::Node::phones_to_store`].
    StoredPhones {
        /// Their stored state.
        phones: Phones,
        /// Whether the store has no others. The first input must be complete.
        is_complete: bool,
    },
    /// The standbys that the site's hubs have named.
    Standbys(Vec<NamedStandby>),
    /// Deletion by age has paused at this time, or with `None` has resumed (see [`warren_model::clock_guard`]). It must
    /// be the first input after a jump of the clock.
    ExpiryPause(Option<UnixMs>),
    /// The store has been measured.
    StoreSpace {
        /// `None` if the store's capacity is unknown.
        space: Option<StoreSpace>,
        /// The value of [`crate::Node::written_bytes`] whose writes the measurement includes.
        written: u64,
    },
    /// The [`crate::Node::store_shares`] that earlier processes and other nodes have stored.
    StoreShares(std::collections::BTreeMap<Box<str>, u64>),
    /// The state of the whole site. The caller passes it to the leader every few seconds, which also drives the timers of
    /// the reports.
    Fleet(Box<crate::fleet::View>),
    /// A new cluster view (the nodes and shard owners) was read from the store.
    View(Arc<ClusterView>),
    /// A connection to the given node of the cluster was established.
    Connected(Incarnation),
    /// The connection to the given node was lost, along with any frames in flight.
    Disconnected(Incarnation),
    /// A frame arrived from the given node.
    Frame(Incarnation, Frame),
    /// The connection to the given node was lost, and its address now refuses connections.
    ConnectionRefused(Incarnation),
    /// Prepares these shards for a move to another node. The node emits [`warren_mesh::Input::Frozen`] when their rooms
    /// have stopped and finished their writes.
    Freeze(Vec<Shard>),
    /// The store has reassigned these shards from this node to others, in a planned move or during a shutdown.
    Moved(Vec<warren_store::Moved>),
    /// Cancels an [`Input::Freeze`]: these shards stay on this node, and their rooms resume.
    Thaw(Vec<Shard>),
    /// Prepares all shards for a handover before shutdown. The node emits [`warren_mesh::Input::Drained`] when they are
    /// quiescent.
    Drain,
    /// The process is about to stop. The node must now handle the stanzas that rate limits have delayed, and submit its
    /// buffered writes.
    Flush,
    /// [`crate::Node::next_deadline`] has passed.
    Tick,
}

/// An action that the node's caller must execute.
#[derive(Debug)]
pub enum Request {
    /// Runs a query on the store. The result is an [`Input::Read`] with the same id.
    Read(ReadId, Query),
    /// Submits a write to the store.
    Write(Work),
    /// Deletes the store's records of this node's old commits. A record is deleted if every listed remote domain has
    /// confirmed that it received the commit's output. The caller must run this after the preceding writes.
    Trim {
        /// The newest commit whose recipients are in `awaited`. Later records must stay.
        released: Batch,
        /// The domains that may need a resend.
        awaited: Vec<Path>,
    },
    /// The result of an [`Input::Change`].
    CallResult {
        /// The call's id.
        call: u64,
        /// The call's outcome.
        outcome: Outcome,
    },
    /// The result of an [`Input::RequestReports`].
    Reports {
        /// The request's id.
        call: u64,
        /// The status of each requested object that exists.
        reports: Vec<ObjectReport>,
    },
    /// The result of an [`Input::Admin`].
    AdminResult {
        /// The call's id.
        call: u64,
        /// The response, or the reason for the failure.
        result: Box<Result<admin::Response, admin::Error>>,
    },
    /// Passes a push notification to the accounts. Its message is committed. Each recipient of a page occurs in one
    /// [`Input::Paged`].
    Push(PushRequest),
    /// Sends a frame to the given node of the cluster.
    Frame(Incarnation, Frame),
    /// Passes an input to [`warren_mesh::Member`], the state machine for cluster membership. Applies only if the node
    /// is part of a cluster.
    Member(warren_mesh::Input),
    /// Opens (true) or closes (false) this node's connection to the XMPP network. A standalone node never emits this.
    Link(bool),
    /// The cluster considers this node dead and has reassigned its shards. The process must stop at once.
    Fenced,
}
