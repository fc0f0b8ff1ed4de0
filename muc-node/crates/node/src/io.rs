//! What happens to a node, and what it asks its caller to do.

use std::sync::Arc;

use warren_control::{Change, ObjectReport};
use warren_model::{Answer, Completion, Incarnation, Lane, ObjectName, Path, Query, Shard, View};
use warren_room::ReadId;
use warren_shard::Epochs;
use warren_store::Work;
use warren_xmpp::Stanza;

use crate::{Frame, Outcome};

/// What a node is made with.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This start of the node.
    pub me: Incarnation,
    /// No other node works on the store: everything is ours, from the start.
    pub alone: bool,
    /// Ownership of the rooms, if we are alone.
    pub epochs: Epochs,
    /// Random bits, fresh at each start: what rooms that are made need is drawn from them.
    pub seed: [u8; 32],
    /// The lane that is written.
    pub lane: Lane,
    /// Rooms.
    pub shard: warren_shard::Settings,
    /// The link.
    pub egress: warren_egress::Settings,
}

/// One thing that happens to a node.
#[derive(Debug)]
pub enum Input {
    /// The component stream is established, or other servers' streams are taken.
    LinkUp,
    /// It is gone.
    LinkDown,
    /// It could not be established, or the server has ended it: why, for people.
    LinkFailed(String),
    /// Our stream to that domain has ended; whether in order.
    StreamLost(Box<str>, bool),
    /// A stream of that domain to us has ended; whether in order.
    IncomingLost(Box<str>, bool),
    /// That domain's server has handled a write of ours: see [`warren_egress::Egress::wants_acknowledgement`].
    Acknowledged(Box<str>, u64),
    /// No stream to that domain can be opened.
    Unreachable(Box<str>),
    /// A stanza came over it; the server vouches for `from`.
    Stanza(Stanza),
    /// An answer to [`Request::Read`].
    Read(ReadId, Result<Answer, String>),
    /// What became of [`Request::Write`]s: all that one commit answers comes at once, since what it led to has been said
    /// when the last of it has.
    Store(Vec<Completion>),
    /// Apply an object or take it away; the answer is [`Request::Answer`] with the same number.
    Change {
        /// Comes back with the answer.
        call: u64,
        /// What is wanted.
        change: Change,
    },
    /// How do these objects stand? The answer is [`Request::Reports`] with the same number.
    Ask {
        /// Comes back with the answer.
        call: u64,
        /// Which ones.
        objects: Vec<ObjectName>,
    },
    /// The table of owners was read.
    View(Arc<View>),
    /// There is a session with that node.
    Connected(Incarnation),
    /// It is gone, with everything that was on its way.
    Disconnected(Incarnation),
    /// That node says something.
    Frame(Incarnation, Frame),
    /// A session with that node was lost, and its address refuses.
    Refused(Incarnation),
    /// These shards are to be moved: they come to rest, then [`warren_mesh::Input::Frozen`].
    Freeze(Vec<Shard>),
    /// These were moved, or given away with all that we had.
    Moved(Vec<warren_store::Moved>),
    /// These stay after all.
    Thaw(Vec<Shard>),
    /// Everything is to be moved, then [`warren_mesh::Input::Drained`].
    Drain,
    /// The node is about to end: what may wait is written now.
    Flush,
    /// A deadline has passed.
    Tick,
}

/// What the caller is to do.
#[derive(Debug)]
pub enum Request {
    /// Ask the store; the answer is [`Input::Read`] with the same number.
    Read(ReadId, Query),
    /// Write this.
    Write(Work),
    /// Delete what no path waits for any more, once the works before are written.
    Trim(Vec<Path>),
    /// The answer to a call.
    Answer {
        /// Which call.
        call: u64,
        /// What became of it.
        outcome: Outcome,
    },
    /// How objects stand.
    Reports {
        /// Which question.
        call: u64,
        /// Those that are known.
        reports: Vec<ObjectReport>,
    },
    /// Say this to that node.
    Frame(Incarnation, Frame),
    /// Tell this to the node's [`warren_mesh::Member`], if it is one of several.
    Member(warren_mesh::Input),
    /// Whether the link is ours now: connect, or end the stream. Never said when we are alone.
    Link(bool),
    /// Another owner has taken over: stop at once.
    Dead,
}
