//! The payload of a room log row. It holds the data that has no column of its own, but is needed to render the row as a
//! stanza for clients and federated rooms.
//!
//! The encoding is CBOR, so that a release can read rows with added or missing fields.

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use warren_model::files::FileId;
use warren_model::{Affiliation, Role, UnixMs};

pub use warren_federation::Mention;

/// The payload of a room log row. The comment on each variant names the values of the row's `kind` column that use it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// `LogKind::Message` and `LogKind::Subject`.
    Message(Message),
    /// `LogKind::Join`.
    Join(Join),
    /// `LogKind::Leave`.
    Leave(Leave),
    /// `LogKind::Nick`.
    Nick(NickChange),
    /// `LogKind::Role`.
    Role(RoleChange),
    /// `LogKind::Config`.
    Config(ConfigChange),
    /// `LogKind::Waiting`: a message that awaits confirmation from the primary room, which is the federated room that
    /// orders the messages of all sites. If the row has an `ingress`, the message instead waits until that peer may
    /// relay its author. The value becomes `None` when the wait ends.
    Waiting(Option<Message>),
    /// `LogKind::Waiting`: a message that the primary room did not confirm. This room has reported the failure to the
    /// author.
    GivenUp(Message),
    /// `LogKind::Waiting`: the place, in its origin's order, of a message that arrived early.
    Turn(Turn),
}

/// Refers to a message that overtook older ones. Federated rooms get that message at the position of this entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// The position of the message.
    pub seq: warren_model::Seq,
    /// The room that assigned the message's stanza id.
    pub origin: jid::BareJid,
    /// The stanza id.
    pub id: Box<str>,
}

/// A groupchat message or subject.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent, and each is stored by its name")]
pub struct Message {
    /// The sender's `id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<Box<str>>,
    /// `xml:lang` of the stanza.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lang: Option<Box<str>>,
    /// The room that assigned the message's stanza id, if it came from another site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<jid::BareJid>,
    /// The serialised child elements of the stanza, without the elements that only a room may add.
    pub content: ByteBuf,
    /// The serialised `<retracted/>` element (XEP-0424). After a retraction or a moderation, clients get this element
    /// instead of `content`, and the room normally clears `content`. The room keeps `content` only if another site
    /// moderated the message and this room is configured to hide such messages at first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retracted: Option<ByteBuf>,
    /// In the tombstone of a correction: the id that it named. Concurrent retractions can give the versions of one message
    /// different `<retracted/>` elements.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrected: Option<Box<str>>,
    /// When the room clears the `content` of such a hidden message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden_until: Option<UnixMs>,
    /// The message overtook older ones on its way from another site. A [`Turn`] follows when those have arrived.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub early: bool,
    /// The room has fetched the message from a peer's archive. Other peers fetch it too, outside the sequence.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovered: bool,
    /// The occupants have got this recovered message like a delayed one, and the archive shows it where it is stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
    /// The message has come from a site on which the room was semi-anonymous at the time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anonymous: bool,
    /// When the message was written according to this site's clock, if a site on its route has a different time. The
    /// row keeps the origin's time, to which an erasure refers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_at: Option<UnixMs>,
    /// The files to which `content` links, and that travel with the message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileId>,
    /// Whom the message mentions. `None` if the room has not decided that. To save space, it is also `None` instead of
    /// empty if `content` has no `@`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mentions: Option<Vec<Mention>>,
}

impl Message {
    /// Whether the message was added to the archive among those of its time, and not sent to the occupants.
    pub fn is_silent(&self) -> bool {
        self.recovered && !self.late
    }
}

/// A session joined.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    /// The affiliation in the broadcast presence.
    #[serde(default)]
    pub affiliation: Affiliation,
    /// The role in the broadcast presence.
    #[serde(default)]
    pub role: Role,
    /// The serialised child elements of the presence.
    #[serde(default)]
    pub presence: ByteBuf,
    /// The occupant was already in the room with another session.
    #[serde(default)]
    pub again: bool,
    /// The join was not broadcast to other occupants.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden: bool,
    /// The client's limits on the history, which also apply when the response to this join is resent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<Box<HistoryLimits>>,
}

/// The limits that a joining client requests for the history (XEP-0045 7.2.14).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HistoryLimits {
    pub(crate) chars: Option<usize>,
    pub(crate) stanzas: Option<usize>,
    pub(crate) seconds: Option<u64>,
    pub(crate) since: Option<UnixMs>,
}

/// The reason why a session left the room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// Left (XEP-0045 7.14).
    #[default]
    Left,
    /// 307: kicked by a moderator (8.2).
    Kicked,
    /// 301: banned (9.1).
    Banned,
    /// 321: lost membership of a members-only room (9.4).
    Affiliation,
    /// 322: the room became members-only (10.2).
    MembersOnly,
    /// 333: removed for technical reasons, such as a bounce or an outage (11.1).
    Technical,
    /// The room was destroyed (10.9).
    Destroyed,
}

impl Cause {
    /// The status code, if the cause has one.
    pub fn status(self) -> Option<u16> {
        match self {
            Self::Left | Self::Destroyed => None,
            Self::Kicked => Some(307),
            Self::Banned => Some(301),
            Self::Affiliation => Some(321),
            Self::MembersOnly => Some(322),
            Self::Technical => Some(333),
        }
    }
}

/// A session left or was removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leave {
    /// The affiliation in the unavailable presence.
    #[serde(default)]
    pub affiliation: Affiliation,
    /// The reason for the departure.
    #[serde(default)]
    pub cause: Cause,
    /// The room kicked the occupant because another site has banned the user. Clients see a ban. Peers see a kick,
    /// because the ban is not this room's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub banned_remotely: bool,
    /// The `<status/>` text of the user's unavailable presence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// The reason that the actor or the room gave for a removal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The nick of the moderator or admin who removed the occupant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<Box<str>>,
    /// The occupant stays in the room with other sessions, so the room does not broadcast this departure.
    #[serde(default)]
    pub others_stay: bool,
    /// The occupant was hidden from other occupants, so the room does not broadcast this departure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden: bool,
    /// The serialised `<destroy/>` element, if the room was destroyed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroy: Option<ByteBuf>,
    /// The `id` attribute of the client's unavailable presence. The room repeats it in the self-presence that it sends
    /// back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<Box<str>>,
    /// Set if the client stays in the room and moves to another nick. That client sees a nick change, whereas the room
    /// log records a leave followed by a join.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<Moved>,
    /// Set if no session has left, and the entry only removes the user from the other sites' lists of people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlisting: Option<Unlisting>,
}

/// Which peers may list a user who no longer belongs to the room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unlisting {
    /// Only those with full presence.
    Silent,
    /// Also those with summarised presence.
    Introduced,
}

/// The nick that a client moves to, and its role before the move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moved {
    /// The new nick.
    pub nick: Box<str>,
    /// The role under the old nick.
    pub role: Role,
}

/// A nick change. The row's `nick` column holds the old nick.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NickChange {
    /// The new nick.
    pub new: Box<str>,
    /// The affiliation in the broadcast presence.
    #[serde(default)]
    pub affiliation: Affiliation,
    /// The role in the broadcast presence.
    #[serde(default)]
    pub role: Role,
    /// The serialised child elements of the presence.
    #[serde(default)]
    pub presence: ByteBuf,
    /// The change was not broadcast to other occupants.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden: bool,
}

/// A change of role or affiliation of a present occupant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleChange {
    /// The affiliation after the change.
    #[serde(default)]
    pub affiliation: Affiliation,
    /// The role after the change.
    #[serde(default)]
    pub role: Role,
    /// The reason that the actor gave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The nick of the occupant who made the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<Box<str>>,
    /// That occupant's id, by which an erasure recognises the actor after the joins have expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor_id: Option<Box<str>>,
    /// The occupant's presence is not broadcast after the change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden: bool,
    /// The occupant was visible before and is now hidden, so other occupants receive an unavailable presence.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disappears: bool,
}

/// A change of the room's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigChange {
    /// Status codes of XEP-0045 10.2.1 that tell occupants what changed.
    #[serde(default)]
    pub codes: Vec<u16>,
}

impl Payload {
    pub(crate) fn unlisting(&self) -> Option<Unlisting> {
        if let Self::Leave(leave) = self { leave.unlisting } else { None }
    }

    /// Whether this is a change of an occupant whose presence is not broadcast.
    pub(crate) fn is_hidden(&self) -> bool {
        matches!(
            self,
            Self::Join(Join { hidden: true, .. })
                | Self::Leave(Leave { hidden: true, .. })
                | Self::Nick(NickChange { hidden: true, .. })
                | Self::Role(RoleChange { hidden: true, .. })
        )
    }

    /// Serialises the payload for the store.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(512);
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut bytes);
        bytes
    }

    /// Deserialises a stored payload. Returns `None` if it is unreadable.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        ciborium::from_reader(bytes).ok()
    }
}
