//! A site: its nodes, and the one store that they share.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use warren_model::{Batch, Epoch, Lane, Path};
use warren_node::Node;
use warren_store::{Cluster, Faulty, Incarnation, LaneQueue, Model, NodeState, TxId, View};

use super::World;
use super::link::Link;
use super::member::Member;
use super::mesh::{Session, Way};
use super::queue::Pid;
use super::store::Fate;
use crate::names::{Domain, Micros, NODES, Place};

/// One running process.
pub(crate) struct Process {
    pub pid: Pid,
    pub incarnation: Incarnation,
    pub node: Node,
    pub lane: Lane,
    /// Ownership of the rooms, whatever the node believes; if it is the only one.
    pub epoch: Epoch,
    pub queue: LaneQueue,
    /// Last batch known to have happened.
    pub known: Batch,
    /// The commit that is under way, or of which it is not known what became.
    pub tx: Option<TxId>,
    /// An answer about it is awaited.
    pub busy: bool,
    pub trim: Option<Vec<Path>>,
    pub tick_at: Option<Micros>,
    pub pumping: bool,
    /// `None`: it is the only one.
    pub member: Option<Member>,
    /// How far its end in good order is.
    pub ending: Ending,
    /// It has been told that other servers' streams are taken; if it has streams of its own.
    pub listens: bool,
}

/// An end in good order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ending {
    /// Nobody wants it to end.
    #[default]
    No,
    /// It does not read its link any more; until then it finishes what it has read.
    Resting(Micros),
    /// It waits for evidence of what it has said, until then.
    Proving(Micros),
    /// It has ended its stream, if it had one, and reads what was sent before, until then.
    Closing(Micros, bool),
    /// Its rooms come to rest, and are handed over; it has had no stream since then.
    Moving(Micros),
}

/// Where the processes of one node run, one after the other.
#[derive(Default)]
pub(crate) struct Slot {
    pub process: Option<Process>,
    pub link: Link,
    /// What the wall clock is off, in milliseconds.
    pub wall: i64,
    /// The process stands still from then until then.
    pub paused_since: Micros,
    pub paused: Micros,
    /// Its machine is gone: nobody says that it is not there.
    pub vanished: bool,
    /// It cannot reach the store until then.
    pub cut_off: Micros,
    /// What happens to the next commits.
    pub fates: VecDeque<Fate>,
    /// The next commit takes so much longer to be decided, and to be answered.
    pub slow: (Micros, Micros),
}

/// One site.
pub(crate) struct Site {
    pub nodes: Vec<Slot>,
    pub store: Faulty,
    /// Who owns what, until something of it changes.
    pub view: Option<View>,
    /// Sessions between its nodes, and so many so far.
    pub sessions: Vec<Session>,
    pub last_session: u64,
    /// The ways between them, by the lower and the higher one.
    pub ways: BTreeMap<(usize, usize), Way>,
    /// Nodes of which a move has happened, or may have, after they had given it up.
    pub late_moves: BTreeSet<Incarnation>,
    /// Nodes whose address refused.
    pub suspected: BTreeSet<Incarnation>,
    /// Processes so far.
    pub starts: u64,
    /// Which node takes the stream of a domain; if they have streams of their own.
    pub taken_by: BTreeMap<Domain, usize>,
    /// Connections of the component so far.
    pub connections: u64,
    /// Epoch of the first ownership.
    pub first_epoch: Option<Epoch>,
    /// Earlier states of the store.
    pub snapshots: VecDeque<(Micros, Model)>,
    /// When something happened to a process or a link.
    pub troubles: Vec<Micros>,
    /// When its rooms joined those of the other site last.
    pub joins: VecDeque<Micros>,
}

impl Site {
    pub(crate) fn new(site: usize) -> Self {
        Self {
            nodes: (0..NODES[site]).map(|_| Slot::default()).collect(),
            store: Faulty::default(),
            view: None,
            sessions: Vec::new(),
            last_session: 0,
            ways: BTreeMap::new(),
            late_moves: BTreeSet::new(),
            suspected: BTreeSet::new(),
            starts: 0,
            taken_by: BTreeMap::new(),
            connections: 0,
            first_epoch: None,
            snapshots: VecDeque::new(),
            troubles: Vec::new(),
            joins: VecDeque::new(),
        }
    }

    /// The node that its server regards as the component.
    pub(crate) fn component(&self) -> Option<usize> {
        self.nodes.iter().position(|slot| slot.link.up)
    }

    /// A process that runs.
    pub(crate) fn by_incarnation(&self, incarnation: Incarnation) -> Option<&Process> {
        let mut processes = self.nodes.iter().filter_map(|slot| slot.process.as_ref());
        processes.find(|process| process.incarnation == incarnation)
    }

    /// Whether the store regards a node as open.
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
    pub(super) fn slot(&mut self, at: Place) -> &mut Slot {
        &mut self.sites[at.site].nodes[at.node]
    }

    /// The process there.
    pub(super) fn process(&mut self, at: Place) -> Option<&mut Process> {
        self.slot(at).process.as_mut()
    }

    /// A process, if it still runs.
    pub(super) fn running(&mut self, pid: Pid) -> Option<&mut Process> {
        self.process(pid.at).filter(|process| process.pid == pid)
    }

    /// Until when a process stands still, if it does.
    pub(super) fn paused(&self, at: Place) -> Option<Micros> {
        Some(self.sites[at.site].nodes[at.node].paused).filter(|until| *until > self.now)
    }

    /// Until when a node cannot reach the store, if it cannot.
    pub(super) fn cut_off(&self, at: Place) -> Option<Micros> {
        Some(self.sites[at.site].nodes[at.node].cut_off).filter(|until| *until > self.now)
    }

    /// Something happened at a site, so that what it takes in now may be lost.
    pub(super) fn trouble(&mut self, site: usize) {
        let now = self.now;
        self.sites[site].troubles.push(now);
    }
}
