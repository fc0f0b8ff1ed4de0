//! The event queue, and the FIFO channels that carry stanzas.

use std::cmp::Ordering;
use std::collections::{BinaryHeap, VecDeque};

use warren_model::Query;
use warren_node::Input;
use warren_room::ReadId;
use warren_store::{CommitError, Incarnation, TxId};
use warren_xmpp::Stanza;

use super::Envelope;
use super::direct::DirectEvent;
use super::disaster::Disaster;
use super::member::{ClusterRequest, ClusterResponse};
use super::s2s::StreamId;
use crate::names::{Location, Micros};

/// Identifies a FIFO channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChannelId {
    /// Component link, node to server.
    Out(Location),
    /// Component link, server to node.
    In(Location),
    /// Between servers.
    S2s(StreamId),
    /// Client to server.
    Up(usize),
    /// Server to client.
    Down(usize),
}

/// A stage of a commit.
#[derive(Debug)]
pub(crate) enum CommitStage {
    /// The store commits or aborts the transaction.
    Decide(TxId),
    /// The store's response reaches the process.
    Respond(Result<warren_model::Batch, CommitError>),
    /// The process queries the outcome of a transaction whose response was lost.
    Resolve(TxId),
}

/// Identifies a process, so that its events never reach a later process of the same node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pid {
    pub at: Location,
    /// A serial number among all processes of the site.
    pub number: u64,
}

/// An event of the simulation.
#[derive(Debug)]
pub(crate) enum Event {
    Deliver(ChannelId),
    Tick(Pid),
    WriteOutput(Pid),
    Store(Pid, CommitStage),
    /// The store commits or aborts a transaction whose process has died. Holds the site, the transaction and whether it
    /// commits.
    Orphan(usize, TxId, bool),
    Read(Pid, ReadId, Query),
    Input(Pid, Box<Input>),
    Start(Location),
    Connect(Pid),
    LinkDown(Pid, u64),
    Cut(Location, u64),
    /// The timer of a process's cluster membership state machine expires.
    MemberTick(Pid),
    /// A node receives SIGTERM.
    Terminate(Location),
    Drain(Pid),
    Kill(Pid),
    /// A process that has handed its rooms over to other nodes checks whether it can exit. Holds the number of
    /// remaining retries.
    TryExit(Pid, u32),
    /// The periodic check of the connections between the nodes of a site.
    PollMesh(usize),
    Session(usize, u64, usize),
    EndSession(usize, u64),
    Redial(Pid, Pid, Incarnation),
    ClusterRequest(Pid, Incarnation, ClusterRequest),
    ClusterResponse(Pid, ClusterResponse),
    Handshake(StreamId, u64),
    ResetStreams(usize, usize, bool),
    /// The next time step of the compact link.
    PollCompactLink,
    Crash(Location),
    Snapshot(usize),
    LoseTail(usize),
    Disaster(Disaster),
    /// A control stanza that was delayed or repeated reaches a site.
    LateStanza(usize, Box<Stanza>),
    SharedRoom(usize),
    Act(usize),
    Direct(DirectEvent),
    Forge,
    Invitation,
    DeliveryStatus,
    Files,
    /// Tells each leader the problems of its site.
    FleetViews,
    Conversation,
    Respawn(usize),
    EndHibernation(usize),
    EndOfFaults,
    RejoinAll,
    FinalMessages,
}

impl Event {
    /// Whether the event recurs even in an idle system.
    pub(crate) fn is_periodic(&self) -> bool {
        matches!(
            self,
            Self::MemberTick(_)
                | Self::ClusterRequest(..)
                | Self::ClusterResponse(..)
                | Self::PollMesh(_)
                | Self::PollCompactLink
                | Self::FleetViews
        )
    }
}

struct Entry {
    at: Micros,
    number: u64,
    event: Event,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Entry {}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Entry {
    /// Reverses the order, because `BinaryHeap` is a max-heap and the earliest event must come first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

/// The pending events, ordered by time and then by insertion.
#[derive(Default)]
pub(crate) struct Queue {
    heap: BinaryHeap<Entry>,
    number: u64,
}

impl Queue {
    pub(crate) fn push(&mut self, at: Micros, event: Event) {
        self.number += 1;
        self.heap.push(Entry { at, number: self.number, event });
    }

    pub(crate) fn pop(&mut self) -> Option<(Micros, Event)> {
        self.heap.pop().map(|entry| (entry.at, entry.event))
    }
}

/// A FIFO queue of stanzas in flight. The caller schedules one [`Event::Deliver`] for each stanza.
#[derive(Debug, Default)]
pub(crate) struct Channel {
    items: VecDeque<(Micros, Envelope)>,
    last_arrival: Micros,
}

impl Channel {
    /// Adds a stanza and returns its arrival time, which is never earlier than that of the previous stanza.
    pub(crate) fn push(&mut self, at: Micros, envelope: Envelope) -> Micros {
        self.last_arrival = self.last_arrival.max(at);
        self.items.push_back((self.last_arrival, envelope));
        self.last_arrival
    }

    /// Removes the next stanza, if it is due.
    pub(crate) fn pop(&mut self, now: Micros) -> Option<Envelope> {
        self.items.pop_front_if(|(at, _)| *at <= now).map(|(_, envelope)| envelope)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Removes and returns all stanzas in flight.
    pub(crate) fn take_all(&mut self) -> Vec<Envelope> {
        self.items.drain(..).map(|(_, envelope)| envelope).collect()
    }
}
