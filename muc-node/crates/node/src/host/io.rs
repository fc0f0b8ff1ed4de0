//! The settings and outputs of the room host.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_model::ids::SHARDS;
use warren_model::{Batch, Epoch, Query, RoomId, RoomWrite, Routed, Shard};
use warren_room::command::{Error, Response};
use warren_room::{Effect, ReadId};
use warren_xmpp::{AckHandle, Stanza};

/// Limits and timeouts of the room host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long a request may wait for its room to load before it gets a `remote-server-timeout` error.
    pub park_timeout: Duration,
    /// Maximum number of stanzas per room that wait for a commit or for the room to load. Further ones get a
    /// `resource-constraint` error. The limit is doubled for unavailable presences, because clients do not resend them.
    ///
    /// The node stops reading from the network while it holds too much uncommitted input. The default is high enough
    /// that a burst normally triggers that pause before it reaches this limit.
    pub max_queued_stanzas: usize,
    /// Maximum time that a low-priority store row, such as an occupant's status, is buffered before it is written. No
    /// output waits for such a *lazy* row.
    pub lazy_write_delay: Duration,
    /// An empty room is unloaded after this much time without activity.
    pub idle_timeout: Duration,
    /// Makes rooms check their invariants after every input, and panic on a violation.
    pub check_invariants: bool,
    /// Deliberate faults, for the simulator only.
    pub faults: FaultInjection,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            park_timeout: Duration::from_secs(12),
            max_queued_stanzas: 3000,
            lazy_write_delay: Duration::from_secs(1),
            idle_timeout: Duration::from_mins(5),
            check_invariants: false,
            faults: FaultInjection::default(),
        }
    }
}

/// Deliberate bugs that the simulator enables to verify that its checks detect them. Never set in production.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches")]
pub struct FaultInjection {
    /// Releases effects without waiting for the commit.
    pub barrier_off: bool,
    /// Drops an input whose write fails instead of retrying it.
    pub drop_failed_inputs: bool,
    /// Releases output for peer rooms without waiting for the commit.
    pub peer_output_before_commit: bool,
    /// A new leader does not ask the sites of its fleet for their reports.
    pub reports_not_requested: bool,
    /// A site ignores that a peer may have lost its lists of people.
    pub list_resets_ignored: bool,
    /// Faults to inject into each room.
    pub room: warren_room::FaultInjection,
}

/// The shards that this node owns, each with its ownership epoch. Every write carries the epoch, so that the store can
/// reject the writes of a former owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Epochs(BTreeMap<Shard, Epoch>);

impl Epochs {
    /// All shards at the same epoch, for a node that has the store to itself.
    pub fn all(epoch: Epoch) -> Self {
        Self((0..SHARDS).map(|n| (Shard(n), epoch)).collect())
    }

    /// No shards.
    pub fn none() -> Self {
        Self::default()
    }

    /// The epoch of `shard`, or `None` if this node does not own it.
    pub fn of(&self, shard: Shard) -> Option<Epoch> {
        self.0.get(&shard).copied()
    }

    pub(crate) fn shards(&self) -> impl Iterator<Item = Shard> {
        self.0.keys().copied()
    }

    pub(super) fn insert(&mut self, shard: Shard, epoch: Epoch) {
        self.0.insert(shard, epoch);
    }

    pub(super) fn remove(&mut self, shard: Shard) {
        self.0.remove(&shard);
    }
}

/// A stanza that the host has handled.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub stanza: Arc<Stanza>,
    /// When the stanza reached the host, on the monotonic clock.
    pub at: Duration,
}

/// A request or notification from the room host to its caller.
#[derive(Clone, Debug)]
pub(crate) enum Out {
    /// Runs a query on the store. The caller must respond exactly once, with `handle_loaded` or `handle_read_result`.
    Read {
        /// Identifies the response. The host never reuses an id. Ids start at 1 and stay below 2⁶³.
        read: ReadId,
        /// The query to run.
        query: Query,
    },
    /// The store has no room at this address.
    Absent(BareJid),
    /// A user wants to create a room, and the site's configuration permits it. The caller makes the final decision and
    /// responds with `decide_creation`.
    AuthorizeCreation {
        /// The room's address.
        room: BareJid,
        /// The user who wants to create the room.
        by: BareJid,
    },
    /// Commits these rows in one transaction. The caller must respond exactly once, with `handle_completion`. Write ids
    /// increase from 1 and stay below 2⁶³.
    Write(RoomWrite),
    /// A room's output may be sent, because all writes that it depends on are durable.
    Release {
        /// The room's id.
        room: RoomId,
        /// The room's address.
        jid: BareJid,
        /// The number of the store commit that wrote the changes behind these effects, or `None` if nothing had to be
        /// written.
        at: Option<Batch>,
        /// The output effects, in the order in which the room produced them. `Output::Close` is a room's last one.
        effects: Vec<Effect>,
        /// The stanza that caused the effects, if any.
        input: Option<Received>,
    },
    /// A remote room has tried to federate with a room that does not exist.
    PeerJoinedAbsent {
        /// The address that it joined.
        room: BareJid,
        /// The remote room.
        peer: BareJid,
    },
    /// Acknowledges a stanza that another node forwarded, so that the forwarding node drops its copy. The room has
    /// stored its changes and released its output, or the host has rejected it or recognised it as a duplicate.
    ///
    /// Each forwarded input is acknowledged once, in no particular order across rooms. Stanzas that are dropped because
    /// this node lost their shard are not acknowledged.
    Handled(Routed),
    /// Like [`Out::Handled`], with a serialised reply that the forwarding node passes to the stanza's sender. The reply
    /// travels with the acknowledgement. Otherwise the sender could get an error while the forwarding node, lacking the
    /// acknowledgement, resends the stanza to the room's next owner, which accepts it.
    HandledWithReply(Routed, Bytes),
    /// A forwarded stanza has to wait (see `deferred.rs`). The forwarding node keeps its copy, but need not stop reading
    /// because of it.
    Deferred(Routed),
    /// Like [`Out::Handled`] and [`Out::HandledWithReply`], for a stanza from a stream of this node that awaits its
    /// acknowledgement (XEP-0198).
    Finished(AckHandle, Option<Bytes>),
    /// The reply to any other stanza that the host has rejected.
    Reply(Bytes),
    /// Storing the configuration from a room's FederatedRoom object failed twice. Call `declare` again to retry.
    DeclarationFailed {
        /// The room's address.
        room: BareJid,
        /// The store's error message.
        why: String,
    },
    /// The result of `withdraw`, which destroys a room or detaches it from its configuration object.
    Withdrawn {
        /// The room's address.
        room: BareJid,
        /// True if the change is durable or the room does not exist. False if the write failed.
        done: bool,
    },
    /// The result of `execute`. After a success, the command's changes are durable.
    CommandResult {
        /// The id that was passed with the command.
        id: u64,
        /// The room's response, or the reason for the failure.
        result: Box<Result<Response, Error>>,
    },
    /// Returns a stanza that this node will not process, because it does not own the room. The stanza arrived here
    /// directly, so no other node will resend it. The caller must route it to the room's owner.
    Unhandled(Arc<Stanza>),
    /// The store rejected a write because this shard has a newer owner.
    StaleEpoch(Shard),
    /// The shard is ready for a handover: all writes of its rooms are durable and their output is released.
    Frozen(Shard),
    /// The store no longer accepts this node's writes (it was fenced), so the node must stop. The host produces no
    /// further output.
    Fenced,
}
