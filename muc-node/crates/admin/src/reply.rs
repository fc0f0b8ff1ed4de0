//! The replies of the administration API.

use std::collections::BTreeMap;

use jid::{BareJid, Jid};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{Account, AccountLink, AppPassword, CheckStep, GuestLink, Peering, Secret, Site, Status, Webhook};

/// One item of the response to a [`Request`](crate::Request).
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reply {
    /// The health of the service.
    Status(Box<Status>),
    /// The domains of the service.
    Domains(Domains),
    /// The settings that pairing needs.
    Site(Site),
    /// One step of the test of a peer.
    CheckStep(CheckStep),
    /// One peering.
    Peering(Peering),
    /// One room.
    Room(Room),
    /// One occupant.
    Occupant(Occupant),
    /// One open alert.
    Alert(Box<Alert>),
    /// Who is on call.
    OnCall(OnCall),
    /// One page of a timeline.
    Timeline(Timeline),
    /// The delivery status of a message.
    Delivery(Delivery),
    /// One ban.
    Ban(Ban),
    /// One account.
    Account(Account),
    /// One sign-up or reset link.
    AccountLink(AccountLink),
    /// One app password.
    AppPassword(AppPassword),
    /// One guest link.
    GuestLink(GuestLink),
    /// One webhook.
    Webhook(Webhook),
    /// A new app password, or the URL of a new link or webhook.
    Secret(Secret),
    /// One JSON object in the format of `muc-node log --format json` and `muc-node export`.
    Record(Box<RawValue>),
    /// The result of an erasure in one room.
    Erased(Erased),
    /// The next part of a file.
    Data(#[serde(with = "base64")] Vec<u8>),
    /// The result of a change, which is durable by then.
    Outcome(Outcome),
    /// The progress of a long operation.
    Progress(Progress),
    /// A remark for standard error, such as that a listing is incomplete because a node did not respond.
    Note(String),
}

/// The domains of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Domains {
    /// The domain of the rooms.
    pub rooms: String,
    /// The domain of the users who connect directly, if the service has any.
    pub users: Option<String>,
}

/// A room in the room list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Room {
    /// The room's address.
    pub room: BareJid,
    /// The room's title, which may be empty.
    pub title: String,
    /// How the room came to exist.
    pub origin: RoomOrigin,
    /// Whether the room is a copy whose original is gone, or is no longer shared with this site.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detached: bool,
    /// Whether the room holds a private conversation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conversation: bool,
    /// The namespace and name of the FederatedRoom that declares the room.
    pub resource: Option<String>,
    /// The user who created the room.
    pub creator: Option<BareJid>,
    /// The name of the node that has the room in memory.
    pub node: Option<String>,
    /// The number of occupants who joined on this site.
    pub local_occupants: u64,
    /// The number of occupants who joined on other sites.
    pub remote_occupants: u64,
}

/// How a room came to exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoomOrigin {
    /// A FederatedRoom declares the room.
    Declared,
    /// A user created the room.
    UserCreated,
    /// The room remains open after its FederatedRoom was deleted.
    Undeclared,
    /// Another site has offered the room, and controls its settings.
    Copy,
    /// A value that this build does not know.
    #[serde(other)]
    Unknown,
}

/// An open alert of a webhook, or an urgent message that still pages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Alert {
    /// The room's address.
    pub room: BareJid,
    /// Identifies the alert within the room.
    pub id: String,
    /// `paging`, `acknowledged`, or `quiet` for a warning that nobody has acknowledged.
    pub state: String,
    /// Whether it pages unless it is acknowledged.
    pub critical: bool,
    /// The alert's name. `None` for an urgent message.
    pub name: Option<String>,
    /// One line of text. It is empty for an urgent message that has left the room's recent history.
    pub summary: String,
    /// The nickname of the webhook or the person.
    pub author: String,
    /// The sites that have reported it.
    pub sites: Vec<String>,
    /// When it began.
    pub start: Option<Timestamp>,
    /// When it was last reported.
    pub last_heard: Option<Timestamp>,
    /// The names of the first people whom a page for it has reached.
    pub paged: Vec<String>,
    /// The nicknames of the first people who have acknowledged it. One is empty if the person has been erased.
    pub acknowledged_by: Vec<String>,
    /// The stanza id of the message that has announced it.
    pub message: Option<String>,
}

/// The person on call. Every field is `None` for nobody.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnCall {
    /// The user name, which is the same on all equal sites.
    pub user: Option<String>,
    /// The name that the room shows.
    pub name: Option<String>,
    /// The account on the site of the hand-over.
    pub address: Option<BareJid>,
}

/// One page of what has happened in a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The oldest first.
    pub events: Vec<Event>,
    /// The cursor of the next page, if there is one.
    pub next: Option<String>,
}

/// One line of a [`Timeline`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it has happened.
    pub time: Timestamp,
    /// One of the names in `docs/reference/http.md`.
    pub kind: String,
    /// The nickname of the person or the webhook.
    pub author: Option<String>,
    /// What the author has written, or a sentence.
    pub text: String,
    /// The ids of the alerts that it concerns.
    pub alerts: Vec<String>,
    /// The names of the people who were paged or put on call.
    pub people: Vec<String>,
}

/// The sites on which a message is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Delivery {
    /// The message's stanza id.
    pub id: String,
    /// The other sites, ordered by domain.
    pub sites: Vec<SiteDelivery>,
    /// Whether there may be further sites behind a peer.
    pub partial: bool,
}

/// The state of a message on one site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SiteDelivery {
    /// The domain of the site's room service.
    pub site: String,
    /// `stored`, `waiting`, `withheld`, `missing` or `unknown`.
    pub state: String,
    /// `unreachable` or `idle`, if the message waits for that reason.
    pub link: Option<String>,
    /// The estimated wait behind a backlog.
    pub wait_seconds: Option<u32>,
    /// `waiting`, `on-request`, `missing` or `link`, if the site has stored the message but not its files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
}

/// An occupant of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Occupant {
    /// The nickname.
    pub nick: String,
    /// The real address of each session. It is empty if another site did not reveal it.
    pub sessions: Vec<Jid>,
    /// The XEP-0045 role, such as `moderator`.
    pub role: String,
    /// The XEP-0045 affiliation, such as `member`.
    pub affiliation: String,
    /// The remote room through which the occupant is present. `None` for a local occupant.
    pub via: Option<BareJid>,
}

/// A ban from one room or from the whole service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ban {
    /// The banned user or domain.
    pub user: BareJid,
    /// The room, or `None` for the whole service.
    pub room: Option<BareJid>,
    /// The reason given for the ban.
    pub reason: Option<String>,
}

/// The result of an erasure in one room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Erased {
    /// The room's address.
    pub room: BareJid,
    /// The number of the user's messages.
    pub messages: u64,
    /// The number of the user's other room log entries, such as joins.
    pub other_entries: u64,
    /// Other changes, and anything that was kept.
    pub notes: Vec<String>,
    /// The remote rooms that may hold copies.
    pub peers: Vec<BareJid>,
    /// The progress on the room's other sites, by the domain of their rooms. Empty if they are not asked.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sites: BTreeMap<String, SiteErasure>,
}

/// The progress of an erasure on another site, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SiteErasure {
    /// The site has refused, has kept some entries, or cannot be asked.
    Failed,
    /// In a dry run: the erasure would ask the site.
    Planned,
    /// The request is repeated until the site responds.
    Pending,
    /// The site has committed the erasure.
    Confirmed,
}

/// The result of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Outcome {
    /// Whether anything changed. For example, it is false if the user was already banned.
    pub changed: bool,
    /// The number of affected rooms.
    pub rooms: u64,
    /// The number of sessions that were removed from rooms.
    pub sessions: u64,
    /// A summary for people.
    pub message: String,
}

/// The progress of a long operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// The completed amount.
    pub done: u64,
    /// The whole amount, if it is known.
    pub total: Option<u64>,
    /// The unit of both amounts, in the plural, such as `rooms`.
    pub unit: String,
}

mod base64 {
    use data_encoding::BASE64;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        BASE64.decode(String::deserialize(deserializer)?.as_bytes()).map_err(D::Error::custom)
    }
}
