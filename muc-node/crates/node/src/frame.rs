//! What nodes of a site say to one another (docs/design/0004). In order within a session; lost with it.

use std::sync::Arc;

use bytes::Bytes;
use warren_control::{Change, ObjectReport};
use warren_model::{Epoch, Incarnation, ObjectName, Shard};
use warren_xmpp::Stanza;

use crate::{Outcome, RoomSizes};

/// An entry of the table of owners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Of which shard.
    pub shard: Shard,
    /// Who has it.
    pub owner: Option<Incarnation>,
    /// Since which ownership.
    pub epoch: Epoch,
}

/// One thing that a node says to another one.
#[derive(Clone, Debug)]
pub enum Frame {
    /// Source to owner: a stanza for a room.
    Stanza {
        /// The source's number of it.
        n: u64,
        /// Where the room lives.
        shard: Shard,
        /// Ownership of the shard that the source believes in.
        epoch: Epoch,
        /// The stanza; the source vouches for its `from`.
        stanza: Arc<Stanza>,
    },
    /// Owner to source: whatever these led to is durable. Or it was one, and its sender gets this answer.
    Handled(Vec<u64>, Option<Bytes>),
    /// These entries are newer than what the other one believes in.
    Shards(Vec<Entry>),
    /// All large rooms of this node.
    Sizes(RoomSizes),
    /// An answer to a ping of the other one came here.
    Pong(Box<Stanza>),
    /// A stanza to the service itself that all nodes have to see: a client wants to be told of activity in rooms, or no more; or a
    /// partner says which rooms it has.
    Service(Box<Stanza>),
    /// A stream of that domain to this node has ended, perhaps with answers and leaves on their way.
    StreamLost {
        /// The domain.
        remote: Box<str>,
        /// Whether in order.
        clean: bool,
    },
    /// An object was applied or removed, durably.
    Changed(Change),
    /// A call of the operator for whoever decides about objects.
    Call {
        /// Comes back with the answer.
        call: u64,
        /// What is wanted.
        change: Change,
    },
    /// Its answer.
    Answered {
        /// Which call.
        call: u64,
        /// What became of it.
        outcome: Outcome,
    },
    /// How do these objects stand?
    Ask {
        /// Comes back with the answer.
        call: u64,
        /// Which ones.
        objects: Vec<ObjectName>,
    },
    /// The answer, of those that are known.
    Reports {
        /// Which question.
        call: u64,
        /// How they stand.
        reports: Vec<ObjectReport>,
    },
    /// A session with that node was lost, and its address refuses.
    Refused(Incarnation),
}
