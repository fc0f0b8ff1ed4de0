//! The output that a room (crate `room`) passes to the delivery layer (crate `egress`). The types are defined here so
//! that neither crate depends on the other.
//!
//! The *room log* is the ordered record of a room's messages, joins and other changes. A *path* is the route from the
//! service to one remote domain. A *group* is the set of a room's client sessions on one domain. In a *replay*, the
//! room resends log entries to a domain because their delivery was not confirmed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::Seq;

use crate::writer::Template;

/// The health of the route to one remote domain. The `egress` crate determines it by pinging that domain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PathState {
    /// Pings succeed.
    #[default]
    Up,
    /// A ping failed or timed out. No occupant is removed in this state.
    Suspect,
    /// Pings keep failing. Unless the domain recovers within the grace period (`domainGrace`), its users are removed
    /// from their rooms.
    Down,
}

/// How the link to a federated site delays the stanzas of one room. The times are monotonic, and zero means never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkActivity {
    /// One round trip after the link last carried stanzas of any room. Only slow links report this.
    pub busy_until: Duration,
    /// When the room's stanzas were last seen to be queued, or one large stanza to occupy the link.
    pub blocked_until: Duration,
    /// A slow link uses the compact encoding. Its flow control keeps output in the node's queue, where chat passes files.
    pub is_compact: bool,
}

/// The priority of a stanza on the link to a federated site, highest first.
///
/// A room's stanzas of one class keep their order, and no stanza passes an earlier [`Self::Control`] stanza of its room.
/// Any other order is possible, because [`Self::Ordered`] has a guaranteed share of the link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerClass {
    /// Small stanzas whose meaning does not depend on the room's earlier output, such as acknowledgements.
    Control,
    /// People's urgent messages that pass the backlog.
    Urgent,
    /// Critical alerts, their ends and acknowledgements that pass the backlog, and the receipts for reactions.
    Alert,
    /// Other new messages that pass the backlog.
    Live,
    /// The room's ordered stream, which includes the backlog.
    #[default]
    Ordered,
    /// The manifests and previews of files. They wait for all chat.
    Preview,
    /// All other file data.
    File,
}

impl PeerClass {
    /// Whether the class carries files instead of chat.
    pub fn is_file(self) -> bool {
        self >= Self::Preview
    }
}

/// Decides which rooms' [`PeerClass::Ordered`] stanzas go first while many rooms reconnect to one site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Precedence {
    /// The room is reconnecting, and has no message for the peer.
    Quiet,
    /// The room is connected, or has messages for the peer.
    #[default]
    Normal,
    /// The room is reconnecting, and an urgent message waits for that.
    Urgent,
}

/// Identifies one client session of an occupant while the room is in memory. The id is not stored: a reloaded room
/// assigns new ids, and announces them with [`GroupChange::Reset`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SessionId(pub u32);

/// One item of a room's ordered output.
#[derive(Clone, Debug)]
pub enum Output {
    /// One stanza for the room's sessions on all domains, or on the domains that the [`Broadcast`] selects.
    Broadcast(Arc<Broadcast>),
    /// Complete stanzas for one address, ordered with the broadcasts.
    Send {
        /// The recipient. The stanzas are queued with the other output for its domain.
        to: Jid,
        /// One or more complete stanzas, including their `to` attributes.
        bytes: Bytes,
        /// The sequence number of the room log entry that these stanzas represent. If the stanzas are lost, the room
        /// resends that entry. With `None`, the stanzas are never resent.
        seq: Option<Seq>,
    },
    /// A change to a group, which is the set of the room's sessions on one remote domain.
    Group {
        /// The domain of the sessions.
        remote: Box<str>,
        /// The position of the last room log entry that changed this group.
        version: Seq,
        /// The change.
        change: GroupChange,
    },
    /// One stanza for a federated room on another site (XEP-0289). The delivery layer never resends it, because the two
    /// rooms detect losses and resynchronise by themselves.
    Peer {
        /// The address of the peer room.
        peer: BareJid,
        /// The stanza's priority on the link.
        class: PeerClass,
        /// The complete stanza.
        bytes: Bytes,
    },
    /// Sets the precedence of the room's ordered stream to a peer's site. It lasts until no such stanza is queued.
    Precedence {
        /// The address of the peer room.
        peer: BareJid,
        /// The new precedence.
        precedence: Precedence,
    },
    /// Edits or removes the room's [`Output::Peer`] stanzas that are still queued, for example a retracted message.
    Recall {
        /// The address of the peer room.
        peer: BareJid,
        /// Identifies the stanzas, for example by a message's stanza id.
        id: Box<str>,
        /// Receives a queued stanza and `id`. Returns the replacement if the stanza is affected. An empty replacement
        /// removes the stanza.
        replace: fn(&[u8], &str) -> Option<Bytes>,
    },
    /// Marks the start or the end of a replay. In a replay, the room resends log entries to one domain because their
    /// delivery was not confirmed.
    Replay {
        /// The domain.
        remote: Box<str>,
        /// Start or end.
        mark: ReplayMark,
    },
    /// Tells the delivery layer to forget all of the room's sessions, on every domain. The room then lists its current
    /// sessions again with one [`GroupChange::Reset`] per domain.
    ResendMembers,
    /// The room has moved from another node, and that node never got confirmation that some of the room's log entries
    /// reached a domain.
    Undelivered {
        /// The domain.
        remote: Box<str>,
        /// The log position of the first entry whose delivery is unconfirmed.
        from: Seq,
    },
    /// The room was destroyed. No output follows, and earlier output can no longer be resent.
    Close,
}

/// One stanza for many sessions. It is serialised once for each kind of recipient (see [`Variants`]).
#[derive(Clone, Debug)]
pub struct Broadcast {
    /// The sequence number of the room log entry that the stanza represents. Only sessions that joined before that
    /// entry (`join_seq < seq`) receive the stanza. `None` means that the stanza is not logged: it goes to all current
    /// sessions, and is never resent.
    pub seq: Option<Seq>,
    /// Restricts the stanza to the sessions on this domain, when a log entry is resent to that domain alone. With
    /// `None`, the stanza goes to all domains that are not in `except`.
    pub only: Option<Box<str>>,
    /// The domains to skip. The room is still resending earlier log entries to them, and will send them this entry
    /// afterwards.
    pub except: SmallVec<Box<str>, 1>,
    /// The serialised stanzas.
    pub variants: Variants,
    /// The stanzas for sessions that use fast reconnect (XEP-0311). These also carry the entry's position in the room
    /// log. `None` if the room has no such session.
    pub annotated: Option<Variants>,
}

/// The serialisations of one broadcast for different kinds of recipient.
#[derive(Clone, Debug)]
pub struct Variants {
    /// The default variant.
    pub plain: Template,
    /// The variant for sessions that may see real JIDs.
    pub full: Option<Template>,
    /// For a presence: the sessions of the occupant whom it describes, and the version that they receive. That version
    /// has status code 110 (self-presence). For a typing notification: its recipients that receive no presences.
    pub own: Option<(SmallVec<SessionId, 2>, Template)>,
    /// The sessions that receive the broadcast.
    pub audience: Audience,
}

impl From<Template> for Variants {
    /// Sends the same stanza to all sessions.
    fn from(plain: Template) -> Self {
        Self { plain, full: None, own: None, audience: Audience::All }
    }
}

impl Variants {
    /// Returns a copy with the element `child` appended to every variant. `child` must be in the canonical
    /// serialisation (see [`crate::stanza`]).
    #[must_use]
    pub fn with(&self, child: &[u8]) -> Self {
        Self {
            plain: self.plain.with(child),
            full: self.full.as_ref().map(|template| template.with(child)),
            own: self.own.as_ref().map(|(sessions, template)| (sessions.clone(), template.with(child))),
            audience: self.audience,
        }
    }
}

/// The sessions that receive a broadcast.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Audience {
    /// All sessions.
    #[default]
    All,
    /// The sessions of moderators.
    Moderators,
    /// The sessions that the stanza is about (see [`Variants::own`]).
    Own,
    /// The sessions with [`Member::receives_presence`], and those in [`Variants::own`].
    Presence,
    /// The sessions with [`Member::receives_presence`], except those that the stanza is about.
    Others,
}

/// One client session in a room. Its properties determine which broadcasts it receives, and in which version.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Member {
    /// The session's id.
    pub session: SessionId,
    /// The session's real full JID.
    pub jid: Jid,
    /// Whether the session receives [`Variants::full`].
    pub sees_real_jids: bool,
    /// Whether the occupant is a moderator.
    pub moderator: bool,
    /// Whether the session uses fast reconnect (XEP-0311), and therefore receives [`Broadcast::annotated`].
    pub annotated: bool,
    /// Whether the session receives the presences of other occupants.
    pub receives_presence: bool,
    /// The sequence number of the session's join in the room log.
    pub join_seq: Seq,
}

/// A change to a group, which is the set of a room's sessions on one remote domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupChange {
    /// Replaces the whole group, after the room was loaded.
    Reset(Vec<Member>),
    /// A session joined, or one of the flags in its [`Member`] changed.
    Put(Member),
    /// A session left.
    Remove(SessionId),
}

/// The start or the end of a replay, in which a room resends unconfirmed log entries to one domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayMark {
    /// The replay begins. From this point, the room's output to the domain has no gaps and is in log order.
    Start,
    /// The room has resent the last log entry that the domain was missing.
    End,
}
