//! What a [`Member`](crate::Member) is told, and what it asks for.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use warren_model::{Assignment, Batch, Claim, Incarnation, NodeRow, Shard, Undelivered, View};

use crate::Step;

/// What came of [`Todo::Do`] with a [`Step::TakeOver`], a [`Step::Claim`] or a [`Step::Forget`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Did {
    /// The store has changed.
    Changed,
    /// It has not: the node lives, or somebody else was faster, or it is not that far.
    Nothing,
    /// It is not known.
    Failed,
    /// We are closed ourselves.
    Closed,
}

/// What the rooms of frozen shards have said without evidence that it has arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unproven {
    /// All that they have said is durable with this batch.
    pub known: Batch,
    /// The rows among it that may not have arrived.
    pub undelivered: Vec<Undelivered>,
}

/// News.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Answers [`Todo::Heartbeat`].
    HeartbeatAnswered {
        /// When it was sent, at the latest when it was begun to be.
        sent: Duration,
        /// Whether our row is open, and counted up.
        alive: bool,
        /// All rows, read after that.
        nodes: Vec<NodeRow>,
    },
    /// Answers [`Todo::Heartbeat`]: it failed, there was no answer within [`Member::heartbeat_timeout`](crate::Member::heartbeat_timeout), or none
    /// was sent since the loop hangs.
    HeartbeatFailed,
    /// Answers [`Todo::ReadView`].
    View(View),
    /// Answers [`Todo::ReadView`].
    ViewFailed,
    /// Answers [`Todo::Do`], if that was not a move.
    Did(Did),
    /// Answers [`Todo::Do`] of a move: these shards are at rest.
    Frozen(Vec<Shard>, Unproven),
    /// Answers [`Todo::Move`], all at once or one by one: these have been moved or will not be. They stay frozen until a
    /// [`Todo::Tell`] thaws them, which comes in any case.
    Moved(Vec<Shard>),
    /// Somebody knows a higher epoch than our view: read it.
    Poke,
    /// Other nodes to which there has been a session for a while; all of them. To be said before a refusal, when one
    /// of them is lost.
    Ready(BTreeSet<Incarnation>),
    /// An established session with a node has ended and its address refuses.
    Refused {
        /// Which node.
        node: Incarnation,
        /// Who has seen it: ourselves, or another one that told us.
        by: Incarnation,
    },
    /// All shards belong where this one is, from now on; or each where its hash puts it.
    Home(Option<Shard>),
    /// All shards are at rest, and these rows may not have arrived: they are to be handed over. Implies [`Input::Leaving`].
    Drained(Vec<Undelivered>),
    /// We are about to end: from now on only heartbeats.
    Leaving,
}

/// Something to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Todo {
    /// Count up our row, then read all rows.
    Heartbeat,
    /// Read everything at one moment.
    ReadView,
    /// Change who owns what. Of a [`Step::Move`] only the first half: have the node freeze its shards.
    Do(Step),
    /// Move these frozen shards in the store.
    Move(Vec<Claim>, Unproven),
    /// Give everything to these nodes, with the rows that may not have arrived, and close this one.
    HandOver(Vec<Assignment>, Vec<Undelivered>),
    /// Let the loop know: it is news, or something was moved.
    Tell {
        /// What was read.
        view: Arc<View>,
        /// Shards whose move was tried before it was read. Those that are still ours go on.
        thaw: Vec<Shard>,
    },
    /// We have been closed, or the store has lost its tail ([`Member::has_lost`](crate::Member::has_lost)): end. Said once, and nothing after it.
    Closed,
}
