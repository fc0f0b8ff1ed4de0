//! What goes into the host of rooms and what comes out of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_model::ids::SHARDS;
use warren_model::{Answer, Batch, Completion, Epoch, Query, RoomId, RoomRows, RoomWrite, Routed, Seq, Shard};
use warren_room::{Declared, Effect, ReadId, Site};
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::PathState;

/// Bounds and waiting times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// A request to a room that is not loaded is answered `remote-server-timeout` after so long.
    pub parked: Duration,
    /// Stanzas of one room that wait for a commit or for the room to be loaded; the next one is answered
    /// `resource-constraint`. A presence that leaves is worth more than the bound: it may use as much again. The default is more than
    /// a node reads ahead, so that a burst is held back at its server first.
    pub room_queue: usize,
    /// Lazy rows are submitted at most so long after they came.
    pub lazy: Duration,
    /// A room in which nothing happens and nobody is leaves the memory after so long.
    pub idle: Duration,
    /// Rooms check their invariants after every input, and panic when one does not hold.
    pub check_invariants: bool,
    /// For the simulator only.
    pub breakage: Breakage,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            parked: Duration::from_secs(12),
            room_queue: 3000,
            lazy: Duration::from_secs(1),
            idle: Duration::from_mins(5),
            check_invariants: false,
            breakage: Breakage::default(),
        }
    }
}

/// Rules that the simulator switches off to prove that it would notice. Never set elsewhere.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Breakage {
    /// Effects do not wait for anything.
    pub barrier_off: bool,
    /// An input whose write fails is forgotten.
    pub inputs_not_kept: bool,
    /// What goes to peer rooms does not wait for anything.
    pub h_before_commit: bool,
    /// Those of the rooms.
    pub room: warren_room::Breakage,
}

/// Which shards are ours, and under which ownership decisions about their rooms are made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Epochs(BTreeMap<Shard, Epoch>);

impl Epochs {
    /// All shards, under the same: one node has the whole store.
    pub fn all(epoch: Epoch) -> Self {
        Self((0..SHARDS).map(|n| (Shard(n), epoch)).collect())
    }

    /// No shard.
    pub fn none() -> Self {
        Self::default()
    }

    /// That of a shard, if it is ours.
    pub fn of(&self, shard: Shard) -> Option<Epoch> {
        self.0.get(&shard).copied()
    }

    pub(crate) fn insert(&mut self, shard: Shard, epoch: Epoch) {
        self.0.insert(shard, epoch);
    }

    pub(crate) fn remove(&mut self, shard: Shard) {
        self.0.remove(&shard);
    }
}

/// One thing that happens to the host.
#[derive(Clone, Debug)]
pub enum In {
    /// A stanza for a room or one of its occupants; the transport vouches for `from`.
    Stanza {
        /// Bare form of its `to`.
        room: BareJid,
        /// The stanza.
        stanza: Arc<Stanza>,
        /// Who routed it here, with a number that rises over all that it routes, and is the same when it sends it again.
        /// Answered by [`Out::Handled`].
        routed: Option<Routed>,
    },
    /// A room's declaration. Makes the room if the store has none. [`Out::Refused`] if it cannot be stored.
    Declare(Declared),
    /// The declaration is gone.
    Withdraw {
        /// Which room.
        room: BareJid,
        /// The room ends with it (XEP-0045 10.9); otherwise it goes on undeclared.
        destroy: bool,
    },
    /// The site's configuration or its allow-list changed.
    Site(Arc<Site>),
    /// Load this room, if it is not: it has occupants.
    Wake {
        /// Which room.
        room: BareJid,
    },
    /// The path to a remote domain changed its state.
    Path {
        /// The domain.
        remote: Box<str>,
        /// Its state.
        state: PathState,
    },
    /// Rows of a room after `after` may not have reached a domain.
    Replay {
        /// Which room.
        room: BareJid,
        /// The domain.
        remote: Box<str>,
        /// Position of the last row that is known to have arrived.
        after: Seq,
    },
    /// A domain has everything that was undelivered when the room was loaded.
    Delivered {
        /// Which room.
        room: BareJid,
        /// The domain.
        remote: Box<str>,
    },
    /// Answer to [`Out::Make`].
    Make {
        /// Which room.
        room: BareJid,
        /// Who wants it.
        by: BareJid,
        /// What it is made of; an error is for him.
        made: Result<Declared, String>,
    },
    /// Answer to a [`Query::Room`] of [`Out::Read`].
    Loaded {
        /// Which read.
        read: ReadId,
        /// `None`: there is no such room yet.
        rows: Option<Box<RoomRows>>,
        /// Its declaration, which may be newer than the rows. It makes the room, if there is none and somebody has come.
        declared: Option<Declared>,
        /// The tombstone of a room that was destroyed at this address.
        tombstone: Option<Box<warren_model::rows::Tombstone>>,
    },
    /// Answer to any other [`Out::Read`], or why there is none. What could not be read is tried again.
    Answer {
        /// Which read.
        read: ReadId,
        /// What the store says, or why it says nothing.
        answer: Result<Answer, String>,
    },
    /// What became of a write. When one has failed, all later ones of the same room fail too, until one that is `fresh`.
    /// `StaleEpoch` is as [`In::Lost`] of its shard, which is named by [`Out::StaleEpoch`]; but nothing of it has happened that was
    /// not answered, so that all stanzas that nobody has routed come back.
    Completed(Completion),
    /// [`crate::RoomHost::next_deadline`] has passed.
    Tick,
    /// The node is about to stop: deferred stanzas are handled or refused, and lazy rows are written.
    Flush,
    /// These are ours from now on. A shard that is ours under a lower epoch is taken away first; one that is ours under this or a
    /// higher one stays as it is. Whatever comes for a room of a shard that is not ours is ignored, but a stanza without a source
    /// comes back as [`Out::Unhandled`].
    Own(Vec<(Shard, Epoch)>),
    /// These are not ours any more: their rooms are gone at once, with all that waits. Nothing of them is released and no source
    /// hears of it. Stanzas without a source that no room has taken come back as [`Out::Unhandled`].
    Lost(Vec<Shard>),
    /// These are about to go: their rooms decide nothing any more, and what they have decided is written and released. Inputs wait.
    /// Answered by [`Out::Frozen`], once for each shard that is ours and not frozen yet.
    Freeze(Vec<Shard>),
    /// These stay: their rooms handle what has waited.
    Thaw(Vec<Shard>),
}

/// What the host wants done.
#[derive(Clone, Debug)]
pub enum Out {
    /// Ask the store; exactly one answer: [`In::Loaded`] or [`In::Answer`].
    Read {
        /// Named in the answer; unique in this host, never repeated. They start at 1 and stay below 2⁶³.
        read: ReadId,
        /// What is wanted.
        query: Query,
    },
    /// The store knows no room of this address.
    Absent(BareJid),
    /// This user wants to make a room that does not exist, and may as far as the site's configuration says. Answered by
    /// [`In::Make`].
    Make {
        /// Which room.
        room: BareJid,
        /// Who.
        by: BareJid,
    },
    /// Commit these rows in one transaction; exactly one answer: [`In::Completed`]. Writes rise; those of rooms start at 1 and
    /// stay below 2⁶³.
    Write(RoomWrite),
    /// What the room has to say may leave: everything that it depends on is durable.
    Release {
        /// Which room.
        room: RoomId,
        /// Its address.
        jid: BareJid,
        /// The commit that holds what these effects show; `None`: their input wrote nothing.
        at: Option<Batch>,
        /// Output effects only ([`Output::Close`] is the last one of a room), in the room's order.
        effects: Vec<Effect>,
    },
    /// A routed stanza is dealt with: what it led to is durable and released, or it was refused, or it is a repeat and nothing
    /// of the first one waits any more. One for each that was given, in no order between rooms; none for those that are dropped
    /// with a room that is not ours any more.
    Handled(Routed),
    /// The same, and whoever routed it gives its sender this answer, one whole stanza: if he never hears of it, the next owner of
    /// the room takes the stanza, and nobody was told otherwise.
    Answered(Routed, Bytes),
    /// An answer that comes from no room: one whole stanza.
    Reply(Bytes),
    /// A declaration could not be stored, twice. Declare it again to try again.
    Refused {
        /// Which room.
        room: BareJid,
        /// For people.
        why: String,
    },
    /// An [`In::Withdraw`] is durable, or there is no such room; or the store does not take it.
    Withdrawn {
        /// Which room.
        room: BareJid,
        /// Whether it has happened.
        done: bool,
    },
    /// A stanza without a source that no room has taken, and none here will.
    Unhandled(Arc<Stanza>),
    /// This shard is not ours any more; the store has said so.
    StaleEpoch(Shard),
    /// Nothing is outstanding in this shard: what its rooms have decided is durable and released.
    Frozen(Shard),
    /// Fenced: nothing comes any more, and the node must stop.
    Dead,
}
