//! The commands that the service's administrator gives to a room, and their results. See [`crate::Room::execute`].
//!
//! Nodes exchange these types as JSON. Give a new field a default.

use std::fmt;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_model::files::FileId;
use warren_model::{Affiliation, Ban, Role, Webhook};

pub use crate::feature::erase::EraseStep;
pub use warren_alerts::{Acknowledger, Counts, Id, Listing, Notification, Report, Row, State, Status};
pub use warren_federation::status::{Report as DeliveryReport, State as DeliveryState};

/// An administrator's command to one room.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RoomCommand {
    /// Lists the occupants. Results in [`Response::Occupants`].
    Occupants,
    /// Lists the outcasts. Results in [`Response::Bans`].
    Bans,
    /// Removes the sessions of a user or a domain with status 307, and ends their memberships of a private room.
    Kick {
        /// The user or the domain.
        user: BareJid,
        /// The reason that the occupants see.
        reason: Option<String>,
    },
    /// Makes a user or a domain an outcast, and removes the affected sessions with status 301.
    Ban(Ban),
    /// Removes the outcast affiliation of a user or a domain.
    Unban(BareJid),
    /// Destroys the room, and reserves its address so that users cannot create it again.
    Destroy {
        /// The reason that the occupants see.
        reason: Option<String>,
    },
    /// Sends a message to the local occupants. The message is not archived.
    Announce(String),
    /// Performs one step of erasing a user's data from the room. Results in [`Response::Erasing`] or
    /// [`Response::Erased`].
    Erase(Box<EraseStep>),
    /// Ends the membership of one of this site's deleted accounts, and asks the other sites to.
    BeginDeparture(BareJid),
    /// Stops waiting for the other sites to confirm [`Self::BeginDeparture`].
    AbandonDeparture(BareJid),
    /// Sends a message as one of the room's webhooks. Results in [`Response::Posted`].
    Post(Post),
    /// Looks up the message with this stanza id, or the newest one from this site. Results in [`Response::Delivery`].
    /// The room also asks other sites, so a repetition may report more.
    Delivery(Option<String>),
    /// Fetches one of the room's files from another site, although it exceeds a link's size limit or an earlier
    /// transfer has failed. The file's record changes shortly after the response.
    FetchFile(FileId),
    /// Asks whether a direct user may read the room, and so download its files. Results in [`Response::MayRead`].
    MayRead(BareJid),
    /// Starts to audit the archive against the peers at the site with this domain. The health of the peerings shows
    /// the result.
    Audit(String),
    /// Lists one page of the open alerts. Results in [`Response::Alerts`].
    Alerts {
        /// The number of alerts to skip.
        offset: usize,
    },
    /// Acknowledges alerts as a direct user, if they may read the room and one of the alerts is open.
    Acknowledge {
        /// The account.
        user: BareJid,
        /// The scopes that a page has covered, separated by spaces.
        scope: String,
    },
    /// Asks who is on call. Results in [`Response::OnCall`].
    OnCall,
    /// Puts the person with this user name or address on call, or nobody. Results in [`Response::OnCall`].
    HandOver(Option<String>),
    /// Creates a webhook with this name.
    AddWebhook(String, Webhook),
    /// Deletes the created webhook with this name.
    RevokeWebhook(String),
}

/// A message from a webhook whose token the caller has checked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Post {
    /// The webhook's name.
    pub webhook: String,
    /// The domain of the site's direct users, in which the webhook has its address.
    pub domain: String,
    /// The `id` attribute of the message. It must be unique, because the room ignores a repeated post.
    pub id: String,
    /// The body.
    pub text: String,
    /// Whether a post without a notification is urgent.
    pub urgent: bool,
    /// The alerts that the text reports. The room shows the text only if they have changed.
    pub notification: Option<Notification>,
}

impl Post {
    /// The maximum length of [`Self::text`].
    pub const MAX_TEXT_CHARS: usize = 32 * Self::MAX_MESSAGE_CHARS;
    /// A longer text becomes several messages. An urgent one must cross a slow link quickly.
    pub const MAX_MESSAGE_CHARS: usize = 4096;
}

/// What a room has done with a [`Post`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PostOutcome {
    /// The message is in the room log, or the alerts are in the room's set.
    Stored,
    /// The room is a replica. It has stored the message, and shows it after the primary room has accepted it.
    Forwarded,
    /// The room is a replica that refuses messages while its primary room is unreachable.
    PrimaryUnreachable,
    /// The message was refused, because the store is too full.
    StoreFull,
    /// The room has too many open alerts, and has taken only some of the new ones.
    AlertsFull,
}

/// The result of a command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Response {
    /// The occupants, in the order in which they joined.
    Occupants(Vec<OccupantSummary>),
    /// The bans, ordered by address.
    Bans(Vec<Ban>),
    /// The command is complete.
    Done(Impact),
    /// The erasure continues with this step.
    Erasing(Box<EraseStep>),
    /// The erasure is complete.
    Erased(crate::erasure::Report),
    /// The outcome of a webhook's post.
    Posted(PostOutcome),
    /// The open alerts.
    Alerts(Listing),
    /// The person on call.
    OnCall(Option<OnCallSummary>),
    /// Whether the user may read the room.
    MayRead(bool),
    /// Where a message is stored.
    Delivery {
        /// The stanza id.
        id: String,
        /// `None` while the room reads the message from the store.
        report: Option<DeliveryReport>,
    },
}

/// An occupant, as the administrator sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OccupantSummary {
    /// The nick in this room.
    pub nick: String,
    /// The real JID of each session.
    pub sessions: Vec<Jid>,
    /// The current role.
    pub role: Role,
    /// The affiliation that the occupant's presence shows.
    pub affiliation: Affiliation,
    /// The peer room through which the occupant is present. `None` for a local occupant.
    pub via: Option<BareJid>,
}

/// The person on call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnCallSummary {
    /// One of the person's accounts.
    pub user: BareJid,
    /// The name that the room shows.
    pub name: String,
}

/// What a command has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Impact {
    /// Whether anything changed.
    pub changed: bool,
    /// The number of affected rooms.
    pub rooms: u64,
    /// The number of sessions that were removed.
    pub sessions: u64,
    /// Consequences that the administrator may not expect, each as a sentence.
    pub notes: Vec<String>,
}

impl Impact {
    /// The impact on one room from which `sessions` sessions were removed.
    pub fn on_room(changed: bool, sessions: usize) -> Self {
        Self { changed, rooms: changed.into(), sessions: sessions as u64, notes: Vec::new() }
    }

    /// Adds the impact on other rooms.
    pub fn merge(&mut self, other: Self) {
        self.changed |= other.changed;
        self.rooms += other.rooms;
        self.sessions += other.sessions;
        self.notes.extend(other.notes);
    }
}

/// Why a command failed. Each variant holds a message that states the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The command is malformed, or the current state does not allow it. Nothing was changed.
    Invalid(String),
    /// The room or the occupant does not exist.
    NotFound(String),
    /// The store failed, or the room is on another node. The command may have taken effect, and can be repeated.
    Unavailable(String),
}

impl Error {
    /// The error for an address at which no room exists.
    pub fn no_such_room(room: &BareJid) -> Self {
        Self::NotFound(format!("there is no room {room}: `rooms` lists the addresses"))
    }

    /// The error for an attempt to destroy a room that is declared by the FederatedRoom named in `resource`.
    pub fn declared(room: &BareJid, resource: impl fmt::Display) -> Self {
        Self::Invalid(format!(
            "{resource} declares {room}, and would create it again: set its spec.deletionPolicy to Destroy, and then \
             delete it"
        ))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Invalid(message) | Self::NotFound(message) | Self::Unavailable(message)) = self;
        f.write_str(message)
    }
}

impl std::error::Error for Error {}
