//! The messages (frames) that the nodes of a site exchange over their direct connections, the mesh
//! (docs/internals/design/0004). Frames are ordered within one connection, and may be lost when it ends.

use std::sync::Arc;

use bytes::Bytes;
use warren_control::{Change, ObjectReport};
use warren_egress::Latency;
use warren_model::{Epoch, Incarnation, ObjectName, Shard};
use warren_xmpp::Stanza;

use crate::{GatewayFrame, Outcome, RoomSizes};

/// The number of domains in one [`Frame::Latencies`], which keeps the frame far below the mesh's size limit.
const MAX_LATENCIES_PER_FRAME: usize = 500;

/// One entry of the shard ownership table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The shard.
    pub shard: Shard,
    /// The shard's owner, if it has one.
    pub owner: Option<Incarnation>,
    /// The ownership epoch: a counter that increases whenever the shard gets a new owner.
    pub epoch: Epoch,
}

/// A message from one node to another.
#[derive(Clone, Debug)]
pub enum Frame {
    /// Forwards a stanza from the node that received it from the network (the source) to the node that owns its room.
    Stanza {
        /// The source's sequence number for this stanza.
        n: u64,
        /// The room's shard.
        shard: Shard,
        /// The shard's ownership epoch as the source knows it. The recipient uses it to detect which of the two nodes
        /// has outdated information.
        epoch: Epoch,
        /// The stanza. The source has authenticated its `from`.
        stanza: Arc<Stanza>,
    },
    /// Acknowledges forwarded stanzas by their sequence numbers, so that the forwarding node drops its copies. The
    /// store has committed their effects.
    ///
    /// A frame with a reply acknowledges a single stanza. The forwarding node passes the reply to that stanza's sender.
    Handled(Vec<u64>, Option<Bytes>),
    /// Reports that the rooms have postponed these forwarded stanzas (see `host/deferred.rs`). The forwarding node keeps
    /// its copies, but no longer counts them as a backlog.
    Deferred(Vec<u64>),
    /// Tells the recipient about shard owners that are newer than the ones it knows.
    Shards(Vec<Entry>),
    /// The number of joined clients in each large room on the sending node.
    Sizes(RoomSizes),
    /// Remote domains that are known to respond to pings. See [`warren_egress::Egress::latencies`].
    Latencies(Vec<(Box<str>, Latency)>),
    /// A remote server's response to a ping. The response may arrive at any node, which then forwards it to the node
    /// that sent the ping.
    Pong(Box<Stanza>),
    /// Shares a stanza that was addressed to the service's domain and that every node must see. It is a change
    /// to an activity subscription (XEP-0437), a peer's room list, or part of a comparison of quiet peerings. A
    /// stanza about a site's report goes only to the leader.
    Service(Box<Stanza>),
    /// An incoming S2S stream to the sending node has ended. Stanzas in flight on it, such as ping responses and
    /// unavailable presences, may have been lost.
    StreamLost {
        /// The remote domain.
        remote: Box<str>,
        /// Whether the stream was closed cleanly.
        clean: bool,
    },
    /// A change to a configuration object was committed.
    Changed(Change),
    /// Forwards a configuration change to the leader, the node that decides all such changes. The leader also sends
    /// this frame, to tell the node that owns a room that the room's FederatedRoom resource is being removed.
    Call {
        /// The call's id, which is returned with the result.
        call: u64,
        /// The requested change.
        change: Change,
    },
    /// The result of a [`Frame::Call`].
    CallResult {
        /// The call's id.
        call: u64,
        /// The call's outcome.
        outcome: Outcome,
    },
    /// Requests the status of configuration objects.
    RequestReports {
        /// The request's id, which is returned with the reports.
        call: u64,
        /// The objects to report on.
        objects: Vec<ObjectName>,
    },
    /// The result of a [`Frame::RequestReports`].
    Reports {
        /// The request's id.
        call: u64,
        /// The status of each requested object that exists.
        reports: Vec<ObjectReport>,
    },
    /// The sending node lost its connection to the given node, whose address now refuses connections.
    ConnectionRefused(Incarnation),
    /// Output for the clients that are connected to the recipient, or its acknowledgement.
    Gateway(GatewayFrame),
}

impl Frame {
    /// Splits `domains` into [`Frame::Latencies`].
    pub(crate) fn latencies(domains: &[(Box<str>, Latency)]) -> impl Iterator<Item = Self> {
        domains.chunks(MAX_LATENCIES_PER_FRAME).map(|chunk| Self::Latencies(chunk.to_vec()))
    }
}
