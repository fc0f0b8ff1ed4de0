//! Reliable, ordered delivery of records to the gateways of the other nodes.
//!
//! Each frame is retained until its gateway acknowledges it, and is resent when the mesh session is established again.
//! If a gateway stays unreachable, its frames are abandoned. That gateway later finds a gap in the frame numbers, and
//! makes its clients catch up from the archive.
//!
//! All frames of one [`Outgoing::flush`] belong to the same *round*. A round is *settled* once its frames and all
//! earlier ones are acknowledged or abandoned.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use warren_model::{ClusterView, Incarnation, NodeState};
use warren_xmpp::direct::GatewayId;

use super::frame::{GatewayFrame, Record};
use crate::cluster::ClusterState;
use crate::{Frame, Request};

/// A gateway's frames are abandoned when one has been unacknowledged for this long. A failed node normally leaves the
/// cluster much sooner, after its lease has expired.
pub(super) const ABANDON_AFTER: Duration = Duration::from_secs(20);
/// A gateway's frames are also abandoned when they exceed this size.
const MAX_RETAINED_BYTES: usize = 32 << 20;
/// The rooms' output waits in egress while a connected gateway has this many unacknowledged bytes.
const WINDOW_BYTES: usize = 8 << 20;

/// A frame that awaits its acknowledgement.
#[derive(Debug)]
struct Retained {
    number: u64,
    records: Vec<Record>,
    bytes: usize,
    round: u64,
    at: Duration,
}

impl Retained {
    fn frame(&self) -> Frame {
        Frame::Gateway(GatewayFrame::Output { number: self.number, records: self.records.clone() })
    }
}

/// The output for one gateway.
#[derive(Debug, Default)]
struct Channel {
    /// The gateway's node. `None` until the next cluster view shows whether that node exists.
    node: Option<Incarnation>,
    /// The node has announced that it serves direct clients.
    announced: bool,
    /// The records for the next frame.
    pending: Vec<Record>,
    last_number: u64,
    retained: VecDeque<Retained>,
    retained_bytes: usize,
}

impl Channel {
    fn send(
        &mut self,
        records: Vec<Record>,
        round: u64,
        now: Duration,
        cluster: &ClusterState,
        out: &mut Vec<Request>,
    ) {
        self.last_number += 1;
        let bytes = size_of::<Retained>() + records.iter().map(Record::size).sum::<usize>();
        let frame = Retained { number: self.last_number, records, bytes, round, at: now };
        if let Some(node) = self.node.filter(|node| cluster.is_connected(*node)) {
            out.push(Request::Frame(node, frame.frame()));
        }
        self.retained_bytes += bytes;
        self.retained.push_back(frame);
        if self.retained_bytes > MAX_RETAINED_BYTES {
            self.abandon();
        }
    }

    fn abandon(&mut self) {
        if let Some(node) = self.node {
            tracing::warn!(%node, "a node does not acknowledge the output for its clients, which will have to reconnect");
        }
        self.retained.clear();
        self.retained_bytes = 0;
    }
}

/// The channels to the gateways of all other nodes.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    channels: BTreeMap<GatewayId, Channel>,
    /// The gateways of the nodes that the cluster view lists as stopped.
    departed: BTreeSet<GatewayId>,
    round: u64,
}

impl Outgoing {
    /// Whether `gateway` belongs to a running node, or may do so.
    pub(super) fn contains(&self, gateway: GatewayId) -> bool {
        self.channels.contains_key(&gateway)
    }

    /// Whether `gateway` is known to belong to a running node.
    pub(super) fn is_member(&self, gateway: GatewayId) -> bool {
        self.channels.get(&gateway).is_some_and(|channel| channel.node.is_some())
    }

    /// Retains the output for an unknown gateway until the next cluster view. A room can move to this node before this
    /// node has learnt of all nodes that serve the room's occupants. Returns true if a view is needed.
    pub(super) fn expect(&mut self, gateway: GatewayId) -> bool {
        let is_unknown = !self.contains(gateway) && !self.departed.contains(&gateway);
        if is_unknown {
            self.channels.insert(gateway, Channel::default());
        }
        is_unknown
    }

    /// Keeps one channel for each running node other than `me`. Returns true if such a node has stopped.
    pub(super) fn set_view(&mut self, view: &ClusterView, me: Incarnation) -> bool {
        let stopped = view.nodes.iter().filter(|row| row.state != NodeState::Open);
        self.departed = stopped.map(|row| GatewayId::of(row.incarnation)).collect();
        let mut previous = std::mem::take(&mut self.channels);
        for node in view.open().map(|row| row.incarnation).filter(|node| *node != me) {
            let channel = previous.remove(&GatewayId::of(node)).unwrap_or_default();
            self.channels.insert(GatewayId::of(node), Channel { node: Some(node), ..channel });
        }
        previous.values().any(|channel| channel.node.is_some())
    }

    /// Queues a record. Returns it if the gateway no longer exists.
    pub(super) fn push(&mut self, gateway: GatewayId, record: Record) -> Option<Record> {
        let Some(channel) = self.channels.get_mut(&gateway) else { return Some(record) };
        channel.pending.push(record);
        None
    }

    /// Queues a record for every node that serves direct clients.
    pub(super) fn push_to_all(&mut self, record: &Record) {
        for channel in self.channels.values_mut().filter(|channel| channel.announced) {
            channel.pending.push(record.clone());
        }
    }

    pub(super) fn has_pending(&self) -> bool {
        self.channels.values().any(|channel| !channel.pending.is_empty())
    }

    /// Whether all connected gateways keep up. An unreachable gateway does not delay the others.
    pub(super) fn has_capacity(&self, cluster: &ClusterState) -> bool {
        let mut full = self.channels.values().filter(|channel| channel.retained_bytes >= WINDOW_BYTES);
        !full.any(|channel| channel.node.is_some_and(|node| cluster.is_connected(node)))
    }

    /// The round that the next [`Outgoing::flush`] sends.
    pub(super) fn round(&self) -> u64 {
        self.round
    }

    /// Sends the queued records, in one frame for each gateway. With `urgent`, also asks the gateways to acknowledge
    /// their frames at once.
    pub(super) fn flush(&mut self, urgent: bool, now: Duration, cluster: &ClusterState, out: &mut Vec<Request>) {
        for channel in self.channels.values_mut() {
            let records = std::mem::take(&mut channel.pending);
            if !records.is_empty() {
                channel.send(records, self.round, now, cluster, out);
            }
            if urgent && channel.retained.back().is_some_and(|last| !last.records.is_empty()) {
                channel.send(Vec::new(), self.round, now, cluster, out);
            }
        }
        self.round += 1;
    }

    pub(super) fn is_settled(&self, round: u64) -> bool {
        let mut oldest = self.channels.values().filter_map(|channel| channel.retained.front());
        round < self.round && oldest.all(|frame| frame.round > round)
    }

    pub(super) fn handle_ack(&mut self, node: Incarnation, number: u64) {
        let channel = self.channels.entry(GatewayId::of(node)).or_default();
        channel.announced = true;
        while let Some(frame) = channel.retained.pop_front_if(|frame| frame.number <= number) {
            channel.retained_bytes -= frame.bytes;
        }
    }

    /// Resends the unacknowledged frames over a new mesh session.
    pub(super) fn handle_connected(
        &mut self,
        node: Incarnation,
        now: Duration,
        cluster: &ClusterState,
        out: &mut Vec<Request>,
    ) {
        let channel = self.channels.entry(GatewayId::of(node)).or_default();
        channel.node = Some(node);
        out.extend(channel.retained.iter().map(|frame| Request::Frame(node, frame.frame())));
        if channel.last_number > 0 {
            // This frame reveals a gap even if the last frames were abandoned and no more output follows.
            channel.send(Vec::new(), self.round, now, cluster, out);
        }
    }

    /// Restarts the timeout of the unacknowledged frames. The other node judges by the length of the outage whether
    /// frames may have been abandoned.
    pub(super) fn handle_disconnected(&mut self, node: Incarnation, now: Duration) {
        if let Some(channel) = self.channels.get_mut(&GatewayId::of(node)) {
            channel.retained.iter_mut().for_each(|frame| frame.at = now);
        }
    }

    /// Abandons the frames of the gateways that have not acknowledged them in time.
    pub(super) fn expire(&mut self, now: Duration) {
        for channel in self.channels.values_mut() {
            if channel.retained.front().is_some_and(|frame| now >= frame.at + ABANDON_AFTER) {
                channel.abandon();
            }
        }
    }
}
