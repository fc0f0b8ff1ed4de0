//! The rows of the store. They are a room's only persistent state: there is no separate snapshot format.
//!
//! The store treats stanza payloads as opaque bytes. Only the `room` crate interprets them.

mod tombstone;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};

pub use self::tombstone::Tombstone;
use crate::config::Affiliation;
use crate::files::{FileChange, FileId};
use crate::ids::{Epoch, Incarnation, RoomId, RoomInstance, Secret, Seq};
use crate::time::UnixMs;

/// An occupant's privileges during one visit (XEP-0045 section 5.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Not in the room.
    None,
    /// No voice in a moderated room.
    Visitor,
    /// May send messages to the room.
    #[default]
    Participant,
    /// May kick and grant voice.
    Moderator,
}

impl Role {
    /// The value of the `role` attribute.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Visitor => "visitor",
            Self::Participant => "participant",
            Self::Moderator => "moderator",
        }
    }

    /// Parses the value of a `role` attribute.
    pub fn parse(s: &str) -> Option<Self> {
        Some(match s {
            "none" => Self::None,
            "visitor" => Self::Visitor,
            "participant" => Self::Participant,
            "moderator" => Self::Moderator,
            _ => return None,
        })
    }
}

/// The main record of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomRow {
    /// The primary key.
    pub id: RoomId,
    /// The room's address, which is unique.
    pub jid: BareJid,
    /// Distinguishes this room from earlier rooms at the same address.
    pub instance: RoomInstance,
    /// The room derives keys from this secret, and uses those keys to generate message ids and occupant ids.
    pub secret: Secret,
    /// The uid of the room's `FederatedRoom`, or an empty string if it has none.
    pub object_uid: String,
    /// The `metadata.generation` of the `FederatedRoom` that `config` was built from.
    pub generation: i64,
    /// `RoomConfig`, serialised.
    pub config: Vec<u8>,
    /// The log position of the current subject, or 0 if none was ever set.
    pub subject_seq: Seq,
    /// Lowest position still in the log.
    pub low: Seq,
    /// The highest log position assigned so far.
    pub head: Seq,
}

/// One session in a room: one client of an occupant, identified by its real full JID and its nickname.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OccupantRow {
    /// Real full JID.
    pub jid: Jid,
    /// Nick in this room.
    pub nick: Box<str>,
    /// Current role.
    pub role: Role,
    /// The room on another site through which this occupant joined. `None` for a local occupant.
    pub peering: Option<BareJid>,
    /// The occupant's nickname on the peer, if it differs from `nick`.
    pub peer_nick: Option<Box<str>>,
    /// For an occupant from another site, the affiliation that this occupant's site reports. Affiliations in the local
    /// room are stored as [`AffiliationRow`]s.
    pub peer_affiliation: Affiliation,
    /// Log position of the join of this session.
    pub join_seq: Seq,
    /// Log position of the session's last logged change.
    pub seq: Seq,
    /// The child elements of the session's last presence, as canonically serialised XML. The room does not wait for
    /// updates of this field to be stored, so it may be out of date (see [`Row::Presence`]).
    pub presence: Vec<u8>,
}

/// One entry of the room's affiliation lists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AffiliationRow {
    /// User, or a whole domain.
    pub jid: BareJid,
    /// The affiliation. It is never [`Affiliation::None`], because unaffiliated users have no row.
    pub value: Affiliation,
    /// The reason that was given for the change.
    pub reason: Option<String>,
    /// Whether this entry comes from the room's `FederatedRoom` or a group, as opposed to being set from a client.
    pub managed: bool,
    /// The nick that this user has reserved.
    #[serde(default)]
    pub nick: Option<Box<str>>,
    /// Which messages trigger a notification while this user is not in the room.
    #[serde(default)]
    pub notify: Notify,
    /// The nickname that this member had when they last left the room. The room uses it to detect mentions of the
    /// absent member. Unlike `nick`, it is not reserved.
    #[serde(default)]
    pub last_nick: Option<Box<str>>,
    /// Whether the entry was stored with a normalisation that also replaced characters that are newer than Unicode 3.2.
    /// If so, `jid` may differ from the address that was originally entered.
    #[serde(default)]
    pub legacy_jid: bool,
}

impl AffiliationRow {
    /// Whether the user has this affiliation as a member of a [`crate::Group`]. Such an entry is `managed` and has a
    /// reason, whereas the entries that a `FederatedRoom` lists have none.
    pub fn is_from_group(&self) -> bool {
        self.managed && self.reason.is_some()
    }

    /// An entry that does not come from a `FederatedRoom`, and has no reason or nick.
    pub fn new(jid: BareJid, value: Affiliation) -> Self {
        Self {
            jid,
            value,
            reason: None,
            managed: false,
            nick: None,
            notify: Notify::default(),
            last_nick: None,
            legacy_jid: false,
        }
    }
}

/// The messages that trigger a notification to a user who is not in the room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Notify {
    /// Messages that mention the user.
    #[default]
    Mentions,
    /// All messages.
    Everything,
    /// No messages.
    Nothing,
}

/// The local room's role in a peering. A peering is the federation between two rooms on different sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// The local room is downstream: it joins the peer (the joining node of XEP-0289).
    Uplink,
    /// The local room is upstream: the peer joins it (the joined node of XEP-0289).
    Downlink,
}

/// The detected XEP-0289 implementation of a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flavour {
    /// Plain XEP-0289, or not known yet.
    #[default]
    Xep,
    /// Warren, which extends XEP-0289 with its own data inside the `fmuc` element.
    Warren,
    /// Openfire, which deviates from XEP-0289.
    Openfire,
}

/// The stored protocol state of a peering. In a peering, a downstream room joins an upstream room on another site
/// (XEP-0289). Status reports use [`PeeringStatus`] instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeeringState {
    /// The downstream room has no occupants and has not joined.
    #[default]
    Idle,
    /// Downstream only: the join was sent and has no response yet.
    Joining,
    /// Downstream only: the upstream room is sending its response to the join. That response ends with the room's
    /// subject.
    Syncing,
    /// Both rooms are synchronised.
    Up,
    /// Downstream only: this room has left the upstream room because its last local occupant left. It waits for the
    /// upstream room's confirmation.
    Leaving,
    /// The connection to the peer is lost. After reconnecting, each room must send the log entries that the other one
    /// missed. Only then is the state `Up` again.
    Down,
    /// Downstream only: the peer rejected the join. It is retried at long intervals.
    Rejected,
}

/// The state of a peering as reported in a resource's status.
///
/// - `Idle`: the room has no local occupants.
/// - `Connecting`: the join has no response yet.
/// - `Joined`: the peering works.
/// - `Degraded`: the peering is joined, but is suspected to be lost or is resyncing.
/// - `Unreachable`: the peering is lost.
/// - `Rejected`: the peer refused the join.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
pub enum PeeringStatus {
    #[default]
    Idle,
    Connecting,
    Joined,
    Degraded,
    Unreachable,
    Rejected,
}

/// The stored state of a peering (XEP-0289) between this room and a room on another site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeeringRow {
    /// Address of the other room.
    pub peer: BareJid,
    /// Whether this room is downstream or upstream.
    pub direction: Direction,
    /// The peer's implementation of XEP-0289.
    pub flavour: Flavour,
    /// The protocol state.
    pub state: PeeringState,
    /// The [`RoomInstance`] that the peer room reported. It changes if that room is recreated.
    pub peer_session: Option<RoomInstance>,
    /// The id of the last stanza processed from the peer. The next acknowledgement to the peer carries it in its `h`
    /// attribute.
    pub rx_last: Option<Box<str>>,
    /// The highest local log position that the peer has acknowledged.
    pub tx_acked: Seq,
    /// When the state was entered.
    pub since: UnixMs,
    /// The end of the maintenance window that the peer announced.
    pub away_until: UnixMs,
}

/// A piece of a room's state that needs no columns of its own, such as the progress of an outage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordRow {
    /// Identifies the record within its room. It is a short prefix followed by one bare JID.
    pub key: Box<str>,
    /// The value, which is opaque to the store.
    pub body: Vec<u8>,
}

impl RecordRow {
    /// The key of the record that exists while open alerts need log entries, which retention then spares. Its body is the
    /// position of the oldest one, as eight big-endian bytes.
    pub const ALERTS_HELD: &str = "alerts-held";
    /// The key of an empty record that makes [`crate::Query::Occupied`] list the room.
    pub const AWAKE: &str = "awake";
    /// The key of the record that puts an undeclared room into bookmarks. Its body is the name of a
    /// [`crate::BookmarkFor`], a space and the room's title. It starts with `user:` if a user has made that choice.
    pub const BOOKMARK: &str = "bookmark";
    /// The prefix of the records that override a membership by a group or a manifest. A space and the user follow.
    pub const DISMISSAL: &str = "dismissal";
    /// The kind of the records of another site's bans. Their key is the kind, a space and the user's address.
    pub const REMOTE_BAN: &str = "ban";
    /// The key of the record whose body is the namespace that has declared the room last.
    pub const NAMESPACE: &str = "namespace";
    /// The key of the record that exists while the deletion of a `FederatedRoom` suspends the room's peerings. Its body
    /// is the last log position that the peers may still need, as eight big-endian bytes.
    pub const SUSPENDED: &str = "suspended";
    /// The key of the record that the store writes when retention deletes entries. Its body is
    /// [`crate::query::Trimmed::newest`], as eight big-endian bytes.
    pub const TRIMMED: &str = "trimmed";
    /// The key of the record with a room's [`crate::CreatedWebhook`]s, which is a CBOR map by name.
    pub const WEBHOOKS: &str = "webhooks";
}

/// What a log row records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum LogKind {
    /// A groupchat message.
    Message = 1,
    /// A change of subject.
    Subject = 2,
    /// A session joined.
    Join = 3,
    /// A session left.
    Leave = 4,
    /// A change of nick.
    Nick = 5,
    /// A change of role or affiliation of a present occupant.
    Role = 6,
    /// A change of configuration.
    Config = 7,
    /// A message that is not shown yet. Either a local user sent it to a replica room, which waits for its primary to
    /// send it back, or a peer relayed it for a user whom the peer's `vouch` setting does not cover.
    Waiting = 8,
    /// Stands in for consecutive joins and leaves that have expired, so that their positions do not count as lost. It
    /// has the last of the positions, and its payload is the first (see [`LogRow::first_position`]).
    ExpiredVisits = 9,
}

impl LogKind {
    /// Whether this is a join, a leave or their stand-in. Those never count against a limit.
    pub fn is_visit(self) -> bool {
        matches!(self, Self::Join | Self::Leave | Self::ExpiredVisits)
    }

    /// Converts the discriminant that the store uses.
    pub fn from_number(n: u8) -> Option<Self> {
        Some(match n {
            1 => Self::Message,
            2 => Self::Subject,
            3 => Self::Join,
            4 => Self::Leave,
            5 => Self::Nick,
            6 => Self::Role,
            7 => Self::Config,
            8 => Self::Waiting,
            9 => Self::ExpiredVisits,
            _ => return None,
        })
    }
}

/// One entry of a room log.
///
/// Its primary key is `(room, seq)`. A node that has lost ownership of the room therefore cannot overwrite the new
/// owner's entries, even if the store's ownership check fails to stop it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRow {
    /// The position in the log.
    pub seq: Seq,
    /// The ownership epoch of the room's shard when the entry was logged.
    pub epoch: Epoch,
    /// The kind of event.
    pub kind: LogKind,
    /// When this site logged the entry. The times never decrease as `seq` increases, unless a clock that ran ahead was
    /// corrected.
    pub at: UnixMs,
    /// When the event happened on its original site. This is the timestamp that users see.
    pub sent_at: UnixMs,
    /// The real JID of the occupant that the entry concerns.
    pub jid: Option<Jid>,
    /// The nickname of that occupant.
    pub nick: Box<str>,
    /// The peer room that the entry came from. `None` if it originated here.
    pub ingress: Option<BareJid>,
    /// The stanza id, if the message came from another site and that site assigned one. If `None`, this site computes
    /// the id from `epoch` and `seq`.
    pub id: Option<Box<str>>,
    /// The data from which the `room` crate renders the stanza. It is opaque to the store.
    pub payload: Vec<u8>,
}

impl LogRow {
    /// The first position that the entry covers. Only [`LogKind::ExpiredVisits`] covers several.
    pub fn first_position(&self) -> Seq {
        match self.kind {
            LogKind::ExpiredVisits => Self::first_expired(&self.payload).unwrap_or(self.seq),
            _ => self.seq,
        }
    }

    /// Whether the entry records an event on this site, but not who has caused it. An erasure leaves such entries.
    pub fn is_local_without_author(&self) -> bool {
        self.jid.is_none() && self.ingress.is_none() && self.kind != LogKind::ExpiredVisits
    }

    /// Decodes the payload of [`LogKind::ExpiredVisits`].
    pub fn first_expired(payload: &[u8]) -> Option<Seq> {
        Some(Seq(u64::from_be_bytes(payload.try_into().ok()?)))
    }
}

/// A message id from another site, recorded for deduplication. It can outlive the log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FmucKeyRow {
    /// The room that issued the id (`by` in XEP-0359).
    pub origin: BareJid,
    /// The id.
    pub id: Box<str>,
    /// A digest of the message, which distinguishes a duplicate from a different message with the same id.
    pub digest: u64,
    /// The log position of the message.
    pub seq: Seq,
    /// When the message was logged.
    pub at: UnixMs,
}

/// Identifies a stanza that one node of a cluster forwarded to the node that hosts the room. Each forwarding node
/// numbers its stanzas. For each room and forwarding node, the store keeps the number of the last stanza that caused a
/// write, so that a resent stanza is recognised as a duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routed {
    /// The node that forwarded the stanza.
    pub source: Incarnation,
    /// The sequence number that `source` gave the stanza. Once it is stored, any stanza from `source` with the same or
    /// a lower number is a duplicate.
    pub n: u64,
}

/// One change to a room's rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Row {
    /// Inserts or replaces the room.
    Room(RoomRow),
    /// Removes the room with everything that belongs to it.
    RoomGone,
    /// Inserts or replaces the record of a destroyed room.
    Tombstone(Tombstone),
    /// Replaces the vCard if the room exists. The value is canonically serialised XML, and an empty value removes the
    /// vCard.
    Vcard(Vec<u8>),
    /// Inserts or replaces a session (key: jid and nick).
    Occupant(OccupantRow),
    /// Removes a session.
    OccupantGone {
        /// Real JID.
        jid: Jid,
        /// Nick.
        nick: Box<str>,
    },
    /// Replaces the stored presence of a session, if the session still exists. The room sends its stanzas without
    /// waiting for this write to be committed.
    Presence {
        /// Real JID.
        jid: Jid,
        /// Nick.
        nick: Box<str>,
        /// The child elements of the presence, as canonically serialised XML.
        presence: Vec<u8>,
    },
    /// Inserts or replaces an affiliation.
    Affiliation(AffiliationRow),
    /// Removes an affiliation.
    AffiliationGone(BareJid),
    /// Inserts or replaces a peering (key: peer).
    Peering(PeeringRow),
    /// Removes a peering.
    PeeringGone(BareJid),
    /// Inserts or replaces a record (key: key).
    Record(RecordRow),
    /// Removes the record with this key.
    RecordGone(Box<str>),
    /// Appends to the log. The whole transaction fails if the position already exists.
    Log(LogRow),
    /// Inserts or replaces a log row. Unlike with [`Row::Log`], the store does not track whether the row reaches the
    /// occupants. This is used for imported rows and for clearing a row's content.
    #[serde(rename = "Past")]
    UpsertLog(LogRow),
    /// Records a message id from another site, for deduplication. An existing entry is left unchanged.
    FmucKey(FmucKeyRow),
    /// Removes the room's [`Undelivered`] record for this remote domain. The room does not wait for the commit. If the
    /// write is lost, the only effect is that the domain receives those log entries again.
    Delivered(Box<str>),
    /// Changes a file of the room. It must not be written lazily, because the order of the changes matters.
    File(FileId, FileChange),
    /// Inserts or replaces a digest of the log, if the room exists (key: first position).
    Digest(crate::digest::DigestRow),
}

/// The newest entries of a room log, which may not have reached a remote domain. The node that previously hosted the
/// room received no delivery confirmation for them, so the next node that hosts the room sends them again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undelivered {
    /// The room.
    pub room: RoomId,
    /// The domain.
    pub remote: Box<str>,
    /// The first unconfirmed position. All later rows are unconfirmed too.
    pub from: Seq,
}

/// All the rows that are needed to load a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomRows {
    /// The room.
    pub room: RoomRow,
    /// The room's vCard as canonically serialised XML. Empty if it has none.
    #[serde(default)]
    pub vcard: Vec<u8>,
    /// The last log position whose message id has the short format, or 0. Only a migration sets it.
    #[serde(default)]
    pub legacy_head: Seq,
    /// The sessions, ordered by `join_seq`.
    pub occupants: Vec<OccupantRow>,
    /// Affiliations.
    pub affiliations: Vec<AffiliationRow>,
    /// Peerings.
    pub peerings: Vec<PeeringRow>,
    /// The records, ordered by key.
    #[serde(default)]
    pub records: Vec<RecordRow>,
    /// The newest messages, oldest first.
    pub history: Vec<LogRow>,
    /// The subject's row, if there is one.
    pub subject: Option<LogRow>,
    /// The newest message ids from other sites, for deduplication.
    pub fmuc_keys: Vec<FmucKeyRow>,
    /// For each cluster node that has forwarded stanzas to this room, the number of its last stanza that caused a
    /// write. The room uses these numbers to detect duplicates.
    pub routed: Vec<Routed>,
    /// For each remote domain, the log entries whose delivery is unconfirmed.
    #[serde(default)]
    pub undelivered: Vec<Undelivered>,
}

impl RoomRows {
    /// A room without occupants, affiliations, peerings or history.
    pub fn empty(room: RoomRow) -> Self {
        Self {
            room,
            vcard: Vec::new(),
            legacy_head: Seq(0),
            occupants: Vec::new(),
            affiliations: Vec::new(),
            peerings: Vec::new(),
            records: Vec::new(),
            history: Vec::new(),
            subject: None,
            fmuc_keys: Vec::new(),
            routed: Vec::new(),
            undelivered: Vec::new(),
        }
    }
}
