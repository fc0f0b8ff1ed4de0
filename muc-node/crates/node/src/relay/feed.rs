//! Passes the output of a site's nodes to the connection.
//!
//! Output stays in egress, which schedules it, until the connection asks for a buffer. The nodes take turns in answering.
//! A buffer with a higher priority than the previous one needs no request, so at most three follow each requested buffer.
//! Files answer a request only if no node has chat.

use std::collections::{BTreeSet, VecDeque};

use warren_model::{Incarnation, Now};
use warren_xmpp::broadcast::PeerClass;

use super::{Buffer, Message, Priority, Rank};
use crate::Node;

/// Leaves room for an urgent or live message behind the control stanzas that precede it.
const MIN_OVERTAKING_BYTES: usize = 1 << 10;
/// A demand assumes that XML shrinks to a quarter on the link, but Base64 shrinks only to three quarters.
const FILE_DEMAND_DIVISOR: usize = 3;

/// What a route accepts of a node's output.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    /// The approximate size of the buffer.
    pub bytes: usize,
    /// The priority that the buffer must exceed.
    pub above: Option<Priority>,
}

impl Demand {
    pub fn accepts(self, priority: Priority) -> bool {
        Some(priority) > self.above
    }

    /// Takes the node's next output for `domain`, if it meets the demand.
    pub fn take(self, node: &mut Node, domain: &str, now: Now) -> Option<Buffer> {
        let class = node.egress().overtaking_class(domain);
        let priority = match class {
            Some(PeerClass::Urgent) => Priority::Urgent,
            Some(_) => Priority::Live,
            None if node.egress().has_chat(domain) => Priority::Ordered,
            None => Priority::File,
        };
        if !self.accepts(priority) {
            return None;
        }
        let mut xml = Vec::new();
        if class.is_none() {
            let bytes = if priority == Priority::File { self.bytes / FILE_DEMAND_DIVISOR } else { self.bytes };
            node.write_to(domain, &mut xml, bytes.max(1), now);
        } else {
            // One stanza at a time, so that no backlog shares the buffer and its priority.
            while node.write_to(domain, &mut xml, 1, now) > 0
                && xml.len() < self.bytes.max(MIN_OVERTAKING_BYTES)
                && node.egress().overtaking_class(domain) == class
            {}
        }
        (!xml.is_empty()).then(|| Buffer { xml: xml.into(), priority, has_more: node.egress().has_chat(domain) })
    }
}

/// Alternates between this node's output and that of the other nodes.
#[derive(Debug, Default)]
struct Turns {
    /// At most one buffer of each priority from each node.
    relayed: VecDeque<(Incarnation, Buffer)>,
    is_relayed_turn: bool,
}

impl Turns {
    /// Returns the next buffer for the demand, and its sender if it is relayed.
    fn take(
        &mut self,
        demand: Demand,
        write: &mut impl FnMut(Demand) -> Option<Buffer>,
    ) -> Option<(Option<Incarnation>, Buffer)> {
        let relayed = self.relayed.iter().find(|(_, buffer)| demand.accepts(buffer.priority));
        let sender = relayed.map(|(from, _)| *from);
        let own = if self.is_relayed_turn && sender.is_some() { None } else { write(demand) };
        if demand.accepts(Priority::Ordered) {
            self.is_relayed_turn = own.is_some();
        }
        if let Some(buffer) = own {
            return Some((None, buffer));
        }
        // A node's buffers keep their order, because a later one may depend on a join in an earlier one.
        let index = self.relayed.iter().position(|(from, _)| Some(*from) == sender)?;
        self.relayed.remove(index).map(|(_, buffer)| (sender, buffer))
    }
}

/// The input of a connection, on the node that holds it.
#[derive(Debug)]
pub(super) struct Feed {
    demand: Demand,
    chat: Turns,
    files: Turns,
    /// The nodes that have more chat. Files would otherwise fill the link while their next buffer crosses the mesh.
    backlogged: BTreeSet<Incarnation>,
}

impl Feed {
    pub fn new() -> Self {
        let demand = Demand { bytes: 0, above: Some(Priority::Urgent) };
        Self { demand, chat: Turns::default(), files: Turns::default(), backlogged: BTreeSet::new() }
    }

    pub fn write_bytes(&self) -> usize {
        self.demand.bytes
    }

    /// The size of the other nodes' waiting chat.
    pub fn relayed_bytes(&self) -> usize {
        self.chat.relayed.iter().map(|(_, buffer)| buffer.xml.len()).sum()
    }

    pub fn on_writable(&mut self, bytes: usize) {
        self.demand = Demand { bytes, above: None };
    }

    pub fn relay(&mut self, from: Incarnation, buffer: Buffer) {
        if buffer.has_more {
            self.backlogged.insert(from);
        } else {
            self.on_drained(from);
        }
        let turns = if buffer.priority == Priority::File { &mut self.files } else { &mut self.chat };
        turns.relayed.push_back((from, buffer));
    }

    pub fn on_drained(&mut self, node: Incarnation) {
        self.backlogged.remove(&node);
    }

    pub fn forget(&mut self, node: Incarnation) {
        self.on_drained(node);
        for turns in [&mut self.chat, &mut self.files] {
            turns.relayed.retain(|(from, _)| *from != node);
        }
    }

    /// Returns the next buffer that the connection accepts, and its sender if it is relayed.
    pub fn take(&mut self, write: &mut impl FnMut(Demand) -> Option<Buffer>) -> Option<(Option<Incarnation>, Buffer)> {
        let demand = self.demand;
        let only_chat = Demand { above: demand.above.max(Some(Priority::File)), ..demand };
        let mut next = self.chat.take(only_chat, write);
        if next.is_none() && demand.accepts(Priority::File) && self.backlogged.is_empty() {
            next = self.files.take(demand, write);
        }
        let (sender, buffer) = next?;
        self.demand.above = demand.above.max(Some(buffer.priority));
        Some((sender, buffer))
    }
}

/// The input of a connection, on a node that sends through the holder.
#[derive(Debug, Default)]
pub(super) struct RemoteFeed {
    /// The priority and size of each buffer of chat that the holder has not passed to the connection yet.
    unwritten: VecDeque<(Priority, usize)>,
    has_unwritten_file: bool,
    /// The holder expects more chat from this node.
    has_more: bool,
}

impl RemoteFeed {
    pub fn unwritten_bytes(&self) -> usize {
        self.unwritten.iter().map(|(_, bytes)| bytes).sum()
    }

    pub fn on_written(&mut self) {
        self.unwritten.pop_front();
    }

    pub fn on_file_written(&mut self) {
        self.has_unwritten_file = false;
    }

    /// Returns the next message for the holder, which prefers buffers of about `bytes`.
    pub fn flush(&mut self, rank: Rank, bytes: usize, write: impl FnOnce(Demand) -> Option<Buffer>) -> Option<Message> {
        let chat = self.unwritten.back().map(|(priority, _)| *priority);
        let above = chat.or(self.has_unwritten_file.then_some(Priority::File));
        let Some(buffer) = write(Demand { bytes, above }) else {
            return (chat.is_none() && std::mem::take(&mut self.has_more)).then_some(Message::Drained(rank));
        };
        self.has_more = buffer.has_more;
        if buffer.priority == Priority::File {
            self.has_unwritten_file = true;
        } else {
            self.unwritten.push_back((buffer.priority, buffer.xml.len()));
        }
        Some(Message::Output(rank, buffer))
    }
}
