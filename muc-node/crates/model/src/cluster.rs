//! Cluster membership and shard ownership, for nodes that share one store.

use crate::{Epoch, Incarnation, Shard};

/// The protocol number that the nodes of one store, and their operator, must share. A node that states none has 0.
///
/// Raise it for a change that an earlier build cannot ignore, and add a step for the new number to both schemas.
pub const NODE_PROTOCOL: u32 = 1;

/// The membership state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The node is a live member and may commit.
    Open,
    /// The node is no longer a member. Either it shut down cleanly, or a standalone (non-cluster) node took over the
    /// whole store.
    Gone,
    /// Another node process has fenced this node, so this node can no longer commit. Missed heartbeats are one cause.
    Closed {
        /// The node that fenced it.
        by: Incarnation,
    },
}

/// The membership record of one run of a node process. A restarted node gets a new record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRow {
    /// Identifies this run of the node process.
    pub incarnation: Incarnation,
    /// The node's name, which stays the same across restarts.
    pub name: Box<str>,
    /// The address at which the other nodes of the cluster connect to this node.
    pub address: Box<str>,
    /// A counter that the node increments to renew its lease.
    pub heartbeat: u64,
    /// The membership state.
    pub state: NodeState,
}

/// A shard's current owner, if it has one, and the shard's ownership [`Epoch`]. An unowned shard keeps the epoch of its
/// last owner. The epoch is 0 if the shard was never owned.
pub type Owner = (Option<Incarnation>, Epoch);

/// A consistent snapshot of all nodes and shard owners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// The nodes, ordered by [`Incarnation`]. Nodes that were fenced or have shut down are listed until their records
    /// are deleted.
    pub nodes: Vec<NodeRow>,
    /// The owner of each shard, indexed by shard number.
    pub shards: Vec<Owner>,
}

impl ClusterView {
    /// The nodes in state [`NodeState::Open`].
    pub fn open(&self) -> impl Iterator<Item = &NodeRow> {
        self.nodes.iter().filter(|node| node.state == NodeState::Open)
    }
}

/// Assigns a shard to a new owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The shard.
    pub shard: Shard,
    /// The new owner.
    pub to: Incarnation,
}

/// A compare-and-swap of a shard's owner, conditional on the shard's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The shard and its new owner.
    pub assignment: Assignment,
    /// The shard's ownership epoch as the claiming node last read it, or 0 for a shard that was never owned. If the
    /// stored epoch differs, another node reassigned the shard first and the claim fails.
    pub expected_epoch: Epoch,
}
