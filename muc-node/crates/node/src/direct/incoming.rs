//! The receiving side of [`super::outgoing`]: detects repeated and missing frames, and acknowledges them.

use std::collections::BTreeMap;
use std::time::Duration;

use warren_model::Incarnation;

use super::frame::{GatewayFrame, Record};
use super::outgoing::ABANDON_AFTER;
use crate::cluster::ClusterState;
use crate::{Frame, Request};

/// Frames are acknowledged after this many bytes, when the sender waits for it, and otherwise within two seconds.
const ACK_AFTER_BYTES: usize = 256 << 10;
/// If a mesh session was down for this long, the other node may have abandoned frames. The margin covers the time that
/// this node took to notice the loss of the session, which is at most 6 s with the mesh's keepalive.
const MAX_SAFE_OUTAGE: Duration = ABANDON_AFTER.saturating_sub(Duration::from_secs(8));

/// How a frame relates to the earlier frames from its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    Next,
    Duplicate,
    AfterGap,
}

/// The state of the output from one node.
#[derive(Debug, Default)]
struct Source {
    received: u64,
    unacknowledged_bytes: usize,
    /// The unacknowledged frames have outlasted a tick.
    has_waited: bool,
    ack_due: bool,
    claims: Vec<u64>,
    disconnected_at: Option<Duration>,
}

/// The state of the output from all other nodes.
#[derive(Debug, Default)]
pub(super) struct Incoming(BTreeMap<Incarnation, Source>);

impl Incoming {
    pub(super) fn accept(&mut self, from: Incarnation, number: u64, records: &[Record]) -> Arrival {
        let source = self.0.entry(from).or_default();
        if number <= source.received {
            return Arrival::Duplicate;
        }
        source.unacknowledged_bytes += records.iter().map(Record::size).sum::<usize>();
        let is_awaited = records.is_empty() || records.iter().any(Record::is_query);
        source.ack_due |= is_awaited || source.unacknowledged_bytes >= ACK_AFTER_BYTES;
        if std::mem::replace(&mut source.received, number) + 1 == number { Arrival::Next } else { Arrival::AfterGap }
    }

    /// Reports to `from` that a session of this node has satisfied its query.
    pub(super) fn claim(&mut self, from: Incarnation, query: u64) {
        self.0.entry(from).or_default().claims.push(query);
    }

    /// Schedules an acknowledgement to `node`, which tells it that this node serves direct clients.
    pub(super) fn announce(&mut self, node: Incarnation) {
        self.0.entry(node).or_default().ack_due = true;
    }

    pub(super) fn set_connected(&mut self, node: Incarnation, connected: bool, now: Duration) {
        if let Some(source) = self.0.get_mut(&node) {
            source.disconnected_at = (!connected).then(|| source.disconnected_at.unwrap_or(now));
        }
    }

    /// Records a member without a mesh session. It may abandon frames for this node before they have ever connected.
    pub(super) fn note_unconnected(&mut self, node: Incarnation, now: Duration) {
        self.0.entry(node).or_default().disconnected_at.get_or_insert(now);
    }

    /// Returns true if an unreachable node may have abandoned frames. The caller must then end all sessions, so only
    /// later frames matter from now on.
    pub(super) fn take_possible_loss(&mut self, now: Duration) -> bool {
        let mut may_be_lost = false;
        for since in self.0.values_mut().filter_map(|source| source.disconnected_at.as_mut()) {
            if now >= *since + MAX_SAFE_OUTAGE {
                *since = now;
                may_be_lost = true;
            }
        }
        may_be_lost
    }

    /// Forgets the nodes that have left the cluster. Returns true if one of them may have abandoned frames, which no
    /// later frame can reveal.
    pub(super) fn forget_former_members(&mut self, cluster: &ClusterState, now: Duration) -> bool {
        let former = self.0.extract_if(.., |node, _| !cluster.is_member(*node));
        former.filter(|(_, source)| source.disconnected_at.is_some_and(|at| now >= at + MAX_SAFE_OUTAGE)).count() > 0
    }

    /// Schedules the acknowledgements that have been delayed. A busy sender asks for one each second, which then suffices.
    pub(super) fn tick(&mut self) {
        for source in self.0.values_mut() {
            source.ack_due |= source.has_waited;
            source.has_waited = source.unacknowledged_bytes > 0;
        }
    }

    pub(super) fn has_due_acks(&self) -> bool {
        self.0.values().any(|source| source.ack_due)
    }

    pub(super) fn flush_acks(&mut self, cluster: &ClusterState, requests: &mut Vec<Request>) {
        for (node, source) in self.0.iter_mut().filter(|(_, source)| source.ack_due) {
            (source.ack_due, source.has_waited, source.unacknowledged_bytes) = (false, false, 0);
            let ack = GatewayFrame::Ack { number: source.received, claims: std::mem::take(&mut source.claims) };
            cluster.send(*node, Frame::Gateway(ack), requests);
        }
    }
}
