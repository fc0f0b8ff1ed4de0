//! The messages about one peer's link that the nodes of a site send each other. `PeerLink` in the mesh protocol encodes
//! them.

use std::time::Duration;

use bytes::Bytes;

use crate::LinkReport;

/// Identifies a connection, and decides which of several connections between two sites survives: the highest. Both ends
/// and all their nodes know the same value, so they never close each other's choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank(pub u64);

impl Rank {
    /// The acceptor chooses a `generation` above that of every connection that it knows, so a new connection replaces a
    /// dead one. `tie_breaker` comes from the TLS session, and decides between simultaneous dials.
    pub fn new(generation: u32, tie_breaker: u32) -> Self {
        Self((u64::from(generation) << u32::BITS) | u64::from(tie_breaker))
    }

    /// The generation that the acceptor has chosen.
    pub fn generation(self) -> u32 {
        (self.0 >> u32::BITS) as u32
    }
}

/// The priority of output, from the lowest to the highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// File data, which waits for the chat of all nodes.
    File,
    /// Chat in the order of the room's log, including a backlog.
    Ordered,
    /// A new message that overtakes a backlog, or a single reaction to an urgent message.
    Live,
    /// An urgent message.
    Urgent,
}

/// Whole stanzas for the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Buffer {
    /// The stanzas.
    pub xml: Bytes,
    /// The priority of all of them.
    pub priority: Priority,
    /// Whether the node has more chat queued.
    pub has_more: bool,
}

/// The state of a connection, as its holder announces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The connection.
    pub rank: Rank,
    /// Whether this site opened the connection.
    pub dialled: bool,
    /// The preferred size of a [`Buffer`].
    pub write_bytes: usize,
    /// The connection's progress. The pending bytes include the buffers that wait at the holder.
    pub report: LinkReport,
}

/// A message from one node to another. A message about a connection that the recipient no longer uses has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Asks for a [`Self::Holding`] or [`Self::Dialling`], if either applies to the recipient.
    Query,
    /// The sender is dialling the peer. If two nodes start together, the one with the lower incarnation continues.
    Dialling,
    /// The sender has stopped dialling.
    DialEnded {
        /// Whether the peer was unreachable.
        has_failed: bool,
    },
    /// The sender holds a connection. It repeats this while stanzas move.
    Holding(Holding),
    /// The sender's connection has ended, and output on it may be lost.
    Released {
        /// The connection.
        rank: Rank,
        /// Whether it was closed on purpose.
        is_clean: bool,
        /// The backoff before any node dials again.
        retry_after: Duration,
    },
    /// Output for the holder to send. The next one waits for the confirmation, unless it has a higher priority.
    Output(Rank, Buffer),
    /// The holder has passed the recipient's oldest buffer of chat to the connection.
    Written(Rank),
    /// The holder has passed the recipient's buffer of file data to the connection.
    FileWritten(Rank),
    /// The chat that [`Buffer::has_more`] announced is no longer queued.
    Drained(Rank),
}
