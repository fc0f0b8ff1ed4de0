//! The inputs and actions of a [`Member`](crate::Member).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use warren_model::{Assignment, Batch, Claim, ClusterView, Incarnation, NodeRow, Shard, Undelivered};

use crate::Step;

/// The result of an [`Action::Execute`] with a [`Step::TakeOver`], [`Step::Claim`] or [`Step::Forget`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// The step changed the store.
    Changed,
    /// The store is unchanged: the node to be fenced is alive, another node acted first, or a precondition does not
    /// hold yet.
    Unchanged,
    /// The request failed, and its effect is unknown.
    Failed,
    /// This node has itself been fenced, so the store rejected the step.
    Closed,
}

/// Output that may not have reached its recipients. It comes from rooms that are paused because their shards are about
/// to move to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnconfirmedOutput {
    /// Each node numbers its commits to the store. This is the number of the last commit that can contain output of the
    /// paused rooms.
    pub last_batch: Batch,
    /// The room log entries that may not have been delivered, which the next owner must resend.
    pub undelivered: Vec<Undelivered>,
}

/// An event or a result passed to [`Member::handle`](crate::Member::handle).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The result of an [`Action::Heartbeat`] that reached the store.
    HeartbeatAnswered {
        /// When the heartbeat was sent. It must be no later than the start of the request.
        sent: Duration,
        /// `false` if this node has been fenced. Otherwise its heartbeat counter was incremented.
        alive: bool,
        /// The store's rows for all nodes, read after the increment.
        nodes: Vec<NodeRow>,
    },
    /// An [`Action::Heartbeat`] failed, exceeded [`Member::heartbeat_timeout`](crate::Member::heartbeat_timeout), or
    /// was skipped because the event loop is stuck.
    HeartbeatFailed,
    /// The result of an [`Action::ReadView`].
    View(ClusterView),
    /// An [`Action::ReadView`] failed.
    ViewFailed,
    /// The result of an [`Action::Execute`] for any step except a move.
    StepFinished(StepOutcome),
    /// The result of an [`Action::Execute`] for a [`Step::Move`]: the rooms of these shards are now paused (*frozen*),
    /// so the shards can be reassigned.
    Frozen(Vec<Shard>, UnconfirmedOutput),
    /// An [`Action::Move`] has finished for these shards, whether or not their owner changed. The caller may split the
    /// shards of one move over several such inputs. This input triggers an [`Action::PublishView`], and the shards'
    /// rooms stay paused until then.
    Moved(Vec<Shard>),
    /// Requests a new read of the shard owners from the store. The caller sends it on any sign that a shard has a new
    /// owner, such as a newer ownership epoch.
    RefreshView,
    /// Like [`Input::RefreshView`], but the result is published even if it is unchanged. The caller waits for it to learn
    /// that a node does not exist.
    ConfirmView,
    /// The complete set of other nodes to which this node currently has a mesh connection. When this node
    /// rebalances its shards, it moves them only to these nodes. After losing a connection, send this input before any
    /// [`Input::Refused`] for that node.
    Ready(BTreeSet<Incarnation>),
    /// A node is disconnected from the mesh and refuses new connections, which suggests that its process has died.
    Refused {
        /// The node that refuses connections.
        node: Incarnation,
        /// The node that observed the refusal: this node, or another one that reported it.
        by: Incarnation,
    },
    /// Selects how shards are placed. With `Some(shard)`, the node that owns this *home* shard gets all other shards
    /// too. Component mode needs that, because only one node can be connected to the XMPP server. With `None` (S2S
    /// mode), hashing spreads the shards over the nodes.
    Home(Option<Shard>),
    /// This node is shutting down, and has paused all its rooms so that it can hand its shards to other nodes. The list
    /// names the room log entries whose delivery is unconfirmed, which the next owners must resend. Implies
    /// [`Input::Leaving`].
    Drained(Vec<Undelivered>),
    /// This node is shutting down. It keeps sending heartbeats, but plans no more changes of shard ownership.
    Leaving,
}

/// An action that the caller of [`Member::poll`](crate::Member::poll) must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Increment this node's heartbeat counter, and then read all node rows.
    Heartbeat,
    /// Read the node rows and the shard owners in one snapshot.
    ReadView,
    /// Execute a step. For a [`Step::Move`], only pause the rooms of its shards and report [`Input::Frozen`]. An
    /// [`Action::Move`] then changes the owners.
    Execute(Step),
    /// Assign these paused shards to their new owners in the store. Also store which of their output may be
    /// undelivered, so that the new owners can resend it.
    Move(Vec<Claim>, UnconfirmedOutput),
    /// Leave the cluster: reassign all of this node's shards as given, record the room log entries that may be
    /// undelivered, and mark this node as stopped in the store.
    HandOver(Vec<Assignment>, Vec<Undelivered>),
    /// Pass the current nodes and shard owners to the event loop. This is requested when they change, and after each
    /// attempt to move shards.
    PublishView {
        /// The nodes and shard owners, as read from the store.
        view: Arc<ClusterView>,
        /// Shards whose rooms were paused for a move to another node. Their move has finished, and `view` shows its
        /// outcome. If this node still owns one of them, that move has failed, and the shard's rooms must resume.
        thaw: Vec<Shard>,
    },
    /// Exit, because this node has been fenced or the store was rolled back
    /// ([`Member::store_rolled_back`](crate::Member::store_rolled_back)). Returned once, as the last action.
    Closed,
}
