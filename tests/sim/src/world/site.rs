//! The state of a site: its nodes, their processes and their shared store.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use jid::BareJid;
use warren_model::clock_guard::SiteTime;
use warren_model::people::PeerLists;
use warren_model::{Batch, Epoch, Lane, Path};
use warren_node::Node;
use warren_store::{Cluster, ClusterView, FaultyStore, Incarnation, LaneQueue, Model, NodeState, TxId};

use super::World;
use super::clock::GuardedClock;
use super::compact::NodeRelay;
use super::link::Link;
use super::member::Member;
use super::mesh::{MeshRoute, Session};
use super::queue::Pid;
use super::store::CommitFault;
use crate::names::{Domain, Location, Micros, NODES};

/// One running process.
pub(crate) struct Process {
    pub pid: Pid,
    pub incarnation: Incarnation,
    pub node: Node,
    pub clock: GuardedClock,
    pub lane: Lane,
    /// The epoch (fencing token) that the store assigned to this process, if it is the site's only node. With the
    /// injected bug `EpochNotRaised`, the node itself uses an older epoch.
    pub epoch: Epoch,
    pub queue: LaneQueue,
    /// The sequence number of this process's last group commit that is known to have succeeded.
    pub last_batch: Batch,
    /// The commit that is in flight, or whose outcome is unknown.
    pub tx: Option<TxId>,
    /// The process is waiting for the store's response about `tx`.
    pub awaiting_store: bool,
    pub trim: Option<(Batch, Vec<Path>)>,
    pub tick_at: Option<Micros>,
    pub write_scheduled: bool,
    /// The cluster membership state, or `None` on a site with a single node.
    pub member: Option<Member>,
    /// The progress of a graceful shutdown.
    pub shutdown: ShutdownPhase,
    /// In S2S mode, whether the node has received `Input::LinkUp`. In that mode, the input is sent only once per
    /// process.
    pub listening: bool,
    /// Set at either end of the compact link.
    pub relay: Option<NodeRelay>,
}

/// A phase of a graceful shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ShutdownPhase {
    /// No shutdown was requested.
    #[default]
    Running,
    /// The node has stopped reading from the XMPP network, and finishes handling the stanzas that it has read. Holds
    /// the deadline.
    Finishing(Micros),
    /// The node waits for remote servers to confirm that its stanzas were delivered. Holds the deadline.
    Confirming(Micros),
    /// The node has closed its stream, and reads the stanzas that were already in flight. Holds the deadline, and
    /// whether the node was connected before the close.
    Closing(Micros, bool),
    /// The node finishes its rooms' pending work and hands the rooms to other nodes. Holds the time at which it closed
    /// its stream.
    HandingOver(Micros),
}

/// The part of a simulated node that persists when its process restarts.
#[derive(Default)]
pub(crate) struct Slot {
    pub process: Option<Process>,
    pub link: Link,
    /// The offset of the wall clock, in milliseconds.
    pub clock_offset: i64,
    /// The start of the process's latest pause.
    pub paused_since: Micros,
    pub paused_until: Micros,
    /// The machine crashed too, so connections to it time out instead of being refused.
    pub machine_down: bool,
    /// The node cannot reach the store before this time.
    pub store_unreachable_until: Micros,
    /// The faults to inject into the next commits.
    pub commit_faults: VecDeque<CommitFault>,
    /// Extra delays for the next commit: first before the store commits or aborts it, then before the response arrives.
    pub commit_delay: (Micros, Micros),
}

pub(crate) struct Site {
    pub nodes: Vec<Slot>,
    pub store: FaultyStore,
    /// The last trusted time, which the program keeps in the store.
    pub time: Option<SiteTime>,
    /// A cache of the store's list of nodes and shard owners. It is cleared whenever ownership may change.
    pub view: Option<ClusterView>,
    /// The mesh sessions between the site's nodes.
    pub sessions: Vec<Session>,
    /// The number of the most recent mesh session.
    pub last_session: u64,
    /// The network state between each pair of nodes, keyed by the lower and the higher index.
    pub mesh_routes: BTreeMap<(usize, usize), MeshRoute>,
    /// The node processes that asked the store to move shards to another node, and timed out. The store may still apply
    /// those moves.
    pub late_moves: BTreeSet<Incarnation>,
    /// The node processes whose address refused a connection. Other nodes may take over their rooms before their leases
    /// expire.
    pub suspected: BTreeSet<Incarnation>,
    /// Number of processes started so far.
    pub starts: u64,
    /// In S2S mode, the node that has the incoming stream from each domain.
    pub incoming_streams: BTreeMap<Domain, usize>,
    /// Number of times so far that a node of this site has connected to the XMPP network.
    pub connections: u64,
    /// The ownership epoch of the site's first process. With the injected bug `EpochNotRaised`, later processes reuse
    /// it.
    pub first_epoch: Option<Epoch>,
    /// Each state of the stored lists of people, with the time of its write.
    pub stored_lists: Vec<(Micros, PeerLists)>,
    /// For each leader, whether it still lists each person whom it has listed, by site and user name.
    pub listed_people: BTreeMap<Incarnation, BTreeMap<(usize, String), bool>>,
    /// The room's last response to a request for its sites.
    pub listed_sites: BTreeSet<String>,
    /// Earlier states of the store, to which it can fail over.
    pub snapshots: VecDeque<(Micros, Model)>,
    /// The times at which a process or a connection failed in a way that can lose received stanzas.
    pub disruptions: Vec<Micros>,
    /// The times at which a room recently asked to join another, by the addresses of both.
    pub recent_joins: BTreeMap<[Option<BareJid>; 2], VecDeque<Micros>>,
}

impl Site {
    pub(crate) fn new(site: usize) -> Self {
        Self {
            nodes: (0..NODES[site]).map(|_| Slot::default()).collect(),
            store: FaultyStore::default(),
            time: None,
            view: None,
            sessions: Vec::new(),
            last_session: 0,
            mesh_routes: BTreeMap::new(),
            late_moves: BTreeSet::new(),
            suspected: BTreeSet::new(),
            starts: 0,
            incoming_streams: BTreeMap::new(),
            connections: 0,
            first_epoch: None,
            stored_lists: Vec::new(),
            listed_people: BTreeMap::new(),
            listed_sites: BTreeSet::new(),
            snapshots: VecDeque::new(),
            disruptions: Vec::new(),
            recent_joins: BTreeMap::new(),
        }
    }

    /// Returns the node that has the component connection, from the server's point of view.
    pub(crate) fn connected_node(&self) -> Option<usize> {
        self.nodes.iter().position(|slot| slot.link.up)
    }

    /// Returns the running process that has the id `incarnation`, which is unique to one run of a node process.
    pub(crate) fn by_incarnation(&self, incarnation: Incarnation) -> Option<&Process> {
        let mut processes = self.nodes.iter().filter_map(|slot| slot.process.as_ref());
        processes.find(|process| process.incarnation == incarnation)
    }

    /// Whether the store lists this node process as an active member of the cluster.
    pub(crate) fn is_open(&mut self, incarnation: Incarnation) -> bool {
        let nodes = self.store.cluster().nodes().unwrap_or_default();
        nodes.iter().any(|node| node.incarnation == incarnation && node.state == NodeState::Open)
    }

    /// Whether several nodes share the store.
    pub(crate) fn is_shared(&self) -> bool {
        self.nodes.len() > 1
    }
}

impl World {
    pub(super) fn slot(&mut self, at: Location) -> &mut Slot {
        &mut self.sites[at.site].nodes[at.node]
    }

    /// Returns the process that is running at `at`.
    pub(super) fn process(&mut self, at: Location) -> Option<&mut Process> {
        self.slot(at).process.as_mut()
    }

    /// Returns the process `pid`, if it is still running.
    pub(super) fn running(&mut self, pid: Pid) -> Option<&mut Process> {
        self.process(pid.at).filter(|process| process.pid == pid)
    }

    /// Returns the end of the process's pause, if it is paused.
    pub(super) fn paused_until(&self, at: Location) -> Option<Micros> {
        Some(self.sites[at.site].nodes[at.node].paused_until).filter(|until| *until > self.now)
    }

    /// Returns the end of the node's store outage, if it is in one.
    pub(super) fn store_unreachable_until(&self, at: Location) -> Option<Micros> {
        Some(self.sites[at.site].nodes[at.node].store_unreachable_until).filter(|until| *until > self.now)
    }

    /// Records the time of a failure that may lose recently received stanzas. The checker then does not require those
    /// stanzas to be logged or refused.
    pub(super) fn record_disruption(&mut self, site: usize) {
        let now = self.now;
        self.sites[site].disruptions.push(now);
    }
}
