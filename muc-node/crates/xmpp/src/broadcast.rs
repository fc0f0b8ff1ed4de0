//! One stanza for many: what `room` hands to `egress`, so that neither needs to know the other.

use std::sync::Arc;

use bytes::Bytes;
use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::Seq;

use crate::writer::Template;

/// What `egress` knows of a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PathState {
    /// Pings are answered.
    #[default]
    Up,
    /// Something went wrong; nobody is removed for that.
    Suspect,
    /// It has been wrong for long enough that the grace time of occupants runs.
    Down,
}

/// One session of an occupant within a loaded room. Not durable: a room that is loaded again gives
/// other numbers and resets its groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SessionId(pub u32);

/// What a room says to the world, in order.
#[derive(Clone, Debug)]
pub enum Output {
    /// One stanza to the members on all paths, or on those it names.
    Broadcast(Arc<Broadcast>),
    /// Whole stanzas to one address, in order with broadcasts.
    Send {
        /// Its domain decides the path.
        to: Jid,
        /// One or more whole stanzas, with `to`.
        bytes: Bytes,
        /// The log row they show: then they are part of a replay if they get lost. `None`: at most once.
        seq: Option<Seq>,
    },
    /// The members on one path changed.
    Group {
        /// Domain of the members.
        remote: Box<str>,
        /// Position of the last row that changed this group.
        version: Seq,
        /// How.
        change: GroupChange,
    },
    /// One stanza to a federated room (XEP-0289); never replayed: the peering repairs itself.
    Peer {
        /// Address of that room.
        peer: BareJid,
        /// The whole stanza.
        bytes: Bytes,
    },
    /// Beginning or end of a replay in this room's stream towards one domain.
    Replay {
        /// The domain.
        remote: Box<str>,
        /// Which.
        mark: ReplayMark,
    },
    /// All groups of the room are void; those that are reset behind this are all there are.
    ResendMembers,
    /// Rows from that position on may not have reached a domain, as whoever had the room before knew.
    Undelivered {
        /// The domain.
        remote: Box<str>,
        /// The first position.
        from: Seq,
    },
    /// The room has ended; nothing comes after this, and nothing of it can be sent again.
    Close,
}

/// One stanza for many sessions, serialised once per variant.
#[derive(Clone, Debug)]
pub struct Broadcast {
    /// Position of the log row it shows. Sessions get it only if they joined before
    /// (`join_seq < seq`). `None`: transient, everybody present gets it, once at most.
    pub seq: Option<Seq>,
    /// `Some`: only this path (a replay). `None`: all paths but those in `except`.
    pub only: Option<Box<str>>,
    /// Paths that get this row by a replay that is still running.
    pub except: SmallVec<[Box<str>; 1]>,
    /// The texts.
    pub variants: Variants,
    /// The same for sessions that read their position in each stanza (XEP-0311); `None`: the room has none.
    pub annotated: Option<Variants>,
}

/// The texts of one broadcast.
#[derive(Clone, Debug)]
pub struct Variants {
    /// For everybody who gets none of the others.
    pub plain: Template,
    /// For those who may see real JIDs.
    pub full: Option<Template>,
    /// For the sessions it is about (status 110); the list is short.
    pub own: Option<(SmallVec<[SessionId; 2]>, Template)>,
    /// Sessions that get one of them.
    pub who: Audience,
}

impl From<Template> for Variants {
    /// One text for everybody.
    fn from(plain: Template) -> Self {
        Self { plain, full: None, own: None, who: Audience::All }
    }
}

impl Variants {
    /// The same texts with one more child, which is canonical bytes.
    #[must_use]
    pub fn with(&self, child: &[u8]) -> Self {
        Self {
            plain: self.plain.with(child),
            full: self.full.as_ref().map(|text| text.with(child)),
            own: self.own.as_ref().map(|(sessions, text)| (sessions.clone(), text.with(child))),
            who: self.who,
        }
    }
}

/// Sessions that get a broadcast.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Audience {
    /// All.
    #[default]
    All,
    /// Those who may see real JIDs because they are moderators.
    Moderators,
    /// Those whom it is about.
    Own,
    /// All except the sessions that it is about.
    Others,
}

/// One session as a member of an egress group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Which session.
    pub session: SessionId,
    /// Its real full JID.
    pub jid: Jid,
    /// Gets the variant with real JIDs.
    pub sees_real: bool,
    /// Is a moderator.
    pub moderator: bool,
    /// Gets the annotated texts.
    pub annotated: bool,
    /// Position of its join.
    pub join_seq: Seq,
}

/// How a group changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupChange {
    /// The whole group, after the room was loaded.
    Reset(Vec<Member>),
    /// A session came, or its flags changed.
    Put(Member),
    /// A session went.
    Remove(SessionId),
}

/// Beginning and end of a replay to one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayMark {
    /// From here on this room's frames for the path are complete and in order.
    Start,
    /// The last row of the gap has been handed over.
    End,
}
