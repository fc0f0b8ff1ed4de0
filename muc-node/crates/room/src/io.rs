//! The inputs and the effects of a room.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_federation::PeeringEvent;
use warren_model::notification::{PageReached, PageReport, PushRequest};
use warren_model::recovery::RoomProgress;
use warren_model::{Generation, Query, QueryResult, RoomConfig, Row, Seq, UnixMs};
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::{LinkActivity, Output, PathState};

pub use warren_federation::{ReadId, Site};

/// An event that a room handles.
#[derive(Clone, Debug)]
pub enum Input {
    /// A stanza addressed to the room or to an occupant. The transport has authenticated `from`. The caller keeps a
    /// reference until the stanza's effects are committed, so that it can retry after a failed write.
    Stanza(Arc<Stanza>),
    /// Applies the configuration from the room's FederatedRoom resource. The caller has already checked that the room
    /// has not applied a newer `generation` of that resource.
    Config {
        /// The uid of the FederatedRoom.
        uid: String,
        /// The generation of the FederatedRoom.
        generation: Generation,
        /// The declared configuration.
        config: Arc<RoomConfig>,
    },
    /// The site's configuration or its list of peers changed.
    Site(Arc<Site>),
    /// The reachability of a remote domain changed, as reported by the node's delivery component (egress).
    Path {
        /// The remote domain.
        remote: Box<str>,
        /// The new state of the route to that domain.
        state: PathState,
    },
    /// The links to these peer rooms are delaying stanzas. The caller reports this just before an [`Input::Tick`], and
    /// before a site's path is reported as up.
    LinkActivity(Vec<(BareJid, LinkActivity)>),
    /// The node has dropped a message of a federated room for lack of space. That room will send it again.
    PeerWaits {
        /// The federated room.
        peer: BareJid,
    },
    /// A connection to a federated site has ended, and stanzas in both directions may be lost.
    LinkInterrupted {
        /// The site's domain.
        remote: Box<str>,
    },
    /// No connection to a federated site could be opened, and the stanzas that were waiting for one have been dropped.
    LinkUnsent {
        /// The site's domain.
        remote: Box<str>,
        /// When a stanza for that site last left the node, in monotonic time.
        last_write: Duration,
    },
    /// The node has compared the fingerprint of a peering with the other site. See [`crate::reconnect`].
    PeeringChecked {
        /// The peer room.
        peer: BareJid,
        /// Whether that room has the same fingerprint.
        is_match: bool,
    },
    /// Appends a log row that nobody sees. The store refuses a move of the room that was requested before a new row.
    Fence,
    /// Asks the room to resend its log to the occupants of the domain `remote`, because the rows after the position
    /// `after` may have been lost. The room then resumes live delivery.
    Replay {
        /// The remote domain.
        remote: Box<str>,
        /// The room log position of the last row whose delivery is confirmed.
        after: Seq,
    },
    /// The store's response to an [`Effect::Read`].
    Answer {
        /// The id of the read.
        read: ReadId,
        /// The result of the query.
        answer: QueryResult,
    },
    /// The outcome of an [`Effect::Push`] for a page.
    Paged(PageReport),
    /// A page has reached one device of each of these users. It stays due for the others until [`Input::Paged`].
    PageReached(PageReached),
    /// The node is shutting down.
    Stopping,
    /// The time given by [`crate::Room::next_deadline`] has been reached.
    Tick,
    /// The room's FederatedRoom was deleted with `deletionPolicy: Destroy` (XEP-0045 10.9).
    Destroy,
}

/// Why a room was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// An owner has destroyed it, or has cancelled its first configuration.
    ByOwner,
    /// An administrator has destroyed it.
    ByAdministrator,
    /// Its FederatedRoom was deleted with `deletionPolicy: Destroy`.
    Undeclared,
    /// It was temporary, unused or on demand, and nobody was left in it.
    Abandoned,
    /// It was an on-demand room whose upstream room cannot be joined.
    UpstreamUnavailable,
    /// It was a copy, and its source has withdrawn it.
    Withdrawn,
}

impl Deletion {
    /// The text for the log.
    pub fn cause(self) -> &'static str {
        match self {
            Self::ByOwner => "an owner destroyed it",
            Self::ByAdministrator => "an administrator destroyed it",
            Self::Undeclared => "its FederatedRoom was deleted with deletionPolicy: Destroy",
            Self::Abandoned => "it was not persistent, and was empty",
            Self::UpstreamUnavailable => "it was created on demand, and the other site's room is unavailable",
            Self::Withdrawn => "it was a copy, and its source withdrew it",
        }
    }
}

/// An action that a room asks its node to perform. The node executes every effect except [`Effect::Persist`] only after
/// the store has committed the room's earlier `Persist` effects.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Writes a row to the store. All rows that one input produces are written in one transaction.
    Persist(Row),
    /// Writes a row to the store within a second. No output waits for this write.
    Lazy(Row),
    /// Passes output to the node's delivery component (egress): stanzas to send, or a change to the list of clients
    /// that receive the room's broadcasts.
    Out(Output),
    /// Queries the store. The response arrives as [`Input::Answer`].
    Read {
        /// Matches the response to this read.
        read: ReadId,
        /// The query to run.
        query: Query,
    },
    /// The configuration changed. The node uses this to update its room list.
    ConfigChanged(Arc<RoomConfig>),
    /// A user-visible message was logged. This triggers activity notifications (XEP-0437).
    MessageLogged,
    /// Notifies direct users by push.
    Push(PushRequest),
    /// An affiliation changed, which may change who can join the room.
    AffiliationChanged,
    /// A request or a notification exceeded the named limit. The node counts this in its metrics.
    LimitExceeded(&'static str),
    /// The room and its messages were deleted. The node logs the cause.
    Deleted(Deletion),
    /// This copy of the room has a newer state than the room itself. The node logs a warning.
    RestoreDetected(BareJid),
    /// A peer has shown that this site once had more than it has now. The status then advises a recovery.
    LossDetected,
    /// The standby has returned the service-wide bans of the lost hub. The node stores those that it lacks.
    RecoveredBans(BTreeSet<BareJid>),
    /// How far the recovery from this room of a peer has got. It answers a [`crate::recovery_call::Call`].
    Recovery(BareJid, RoomProgress),
    /// Something happened to the federation with this remote room. The node logs it and shows it in its status.
    Peering(BareJid, PeeringEvent),
    /// The input was a message from a peer, and it was logged. The node measures the federation lag from this.
    PeerMessageLogged {
        /// When the message's first room received it, by that site's clock.
        sent_at: UnixMs,
    },
}
