//! Passes the output of a site's nodes to the connection.
//!
//! Output stays in egress, which schedules it, until the connection asks for a buffer. The nodes take turns in answering.
//! A buffer with a higher priority than the previous one needs no request, so at most two follow each requested buffer.

use std::collections::VecDeque;

use bytes::Bytes;
use tokio::sync::mpsc;
use warren_mesh::grpc::proto::peer_link::Priority;
use warren_model::{Incarnation, Now};
use warren_node::Node;
use warren_xmpp::broadcast::PeerClass;

/// Leaves room for an urgent or live message behind the control stanzas that precede it.
const MIN_OVERTAKING_BYTES: usize = 1 << 10;

/// Whole stanzas for the connection.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::link::s2s) struct Buffer {
    pub xml: Bytes,
    pub priority: Priority,
}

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
            None => Priority::Ordered,
        };
        if !self.accepts(priority) {
            return None;
        }
        let mut xml = Vec::new();
        if class.is_none() {
            node.write_to(domain, &mut xml, self.bytes.max(1), now);
        } else {
            // One stanza at a time, so that no backlog shares the buffer and its priority.
            while node.write_to(domain, &mut xml, 1, now) > 0
                && xml.len() < self.bytes.max(MIN_OVERTAKING_BYTES)
                && node.egress().overtaking_class(domain) == class
            {}
        }
        (!xml.is_empty()).then(|| Buffer { xml: xml.into(), priority })
    }
}

/// The input of a connection, on the node that holds it.
#[derive(Debug)]
pub(super) struct Feed {
    output: mpsc::UnboundedSender<Buffer>,
    demand: Demand,
    /// The output of other nodes, at most one buffer of each priority from each.
    relayed: VecDeque<(Incarnation, Buffer)>,
    is_own_turn: bool,
}

impl Feed {
    pub fn new(output: mpsc::UnboundedSender<Buffer>) -> Self {
        let demand = Demand { bytes: 0, above: Some(Priority::Urgent) };
        Self { output, demand, relayed: VecDeque::new(), is_own_turn: true }
    }

    pub fn write_bytes(&self) -> usize {
        self.demand.bytes
    }

    pub fn relayed_bytes(&self) -> usize {
        self.relayed.iter().map(|(_, buffer)| buffer.xml.len()).sum()
    }

    pub fn on_writable(&mut self, bytes: usize) {
        self.demand = Demand { bytes, above: None };
    }

    pub fn relay(&mut self, from: Incarnation, buffer: Buffer) {
        self.relayed.push_back((from, buffer));
    }

    pub fn forget(&mut self, node: Incarnation) {
        self.relayed.retain(|(from, _)| *from != node);
    }

    /// Passes on the buffers that the connection accepts. Returns the sender of each relayed one.
    pub fn flush(&mut self, mut write: impl FnMut(Demand) -> Option<Buffer>) -> Vec<Incarnation> {
        let mut senders = Vec::new();
        loop {
            let demand = self.demand;
            let relayed = self.relayed.iter().find(|(_, buffer)| demand.accepts(buffer.priority));
            let sender = relayed.map(|(from, _)| *from);
            let own = if self.is_own_turn || sender.is_none() { write(demand) } else { None };
            if demand.above.is_none() {
                self.is_own_turn = own.is_none();
            }
            // A node's buffers keep their order, because a later one may depend on a join in an earlier one.
            let oldest_relayed = || {
                let index = self.relayed.iter().position(|(from, _)| Some(*from) == sender)?;
                senders.extend(sender);
                self.relayed.remove(index).map(|(_, buffer)| buffer)
            };
            let Some(buffer) = own.or_else(oldest_relayed) else { return senders };
            self.demand.above = demand.above.max(Some(buffer.priority));
            // If the connection has ended, its `Closed` event reports the loss.
            drop(self.output.send(buffer));
        }
    }
}
