//! Fan-out, memory budgets, delivery confirmation and replay for a node's outbound stanzas. This crate has no I/O,
//! clock or randomness.
//!
//! This crate uses these terms:
//!
//! - The *link* is the node's transport to the XMPP network: the component connection (XEP-0114), or the set of S2S
//!   streams. It carries one *path* for each remote domain, with its own queue and state. The path to the
//!   users who connect directly is the only one that does not use the link (`direct.rs`).
//! - A *row* is an entry of a room log. Output that is not logged, such as a typing notification, is *transient*.
//! - A *group* is the set of a room's client sessions (its *members*) at one remote domain.
//! - A room *releases* its output to this crate after the store has committed it.
//! - A *gap* is the range of a room's rows that a domain may have missed. A *replay* resends them from the room log.
//!
//! The design has six main points:
//!
//! - **One queue item per path.** A room releases one [`Broadcast`], which is queued once on each path. Each member's
//!   `to` attribute is inserted when the stanza is written. Joins and leaves pass through the same queue, so a
//!   broadcast reaches exactly the members that were present when it was released.
//! - **A write does not confirm delivery.** The service pings the remote domain between writes. A response confirms the
//!   rows written since the previous ping, provided that the previous ping also got a response (`tests/peers` has the
//!   measurements). If a ping is lost, [`Event::Replay`] requests the unconfirmed rows from each room.
//! - **A domain that ignores pings** but sends stanzas gets at-most-once delivery (`silence.rs`).
//! - **A domain from which nothing arrives,** although our S2S stream to it works, is reported as one-way, and its
//!   occupants are notified (`one_way.rs`, `outage.rs`).
//! - **Paths to federated sites follow their link** (`peer.rs`), and serve stanzas by class (`peer_queue.rs`).
//! - **Egress never removes occupants.** It reports a path as [`PathState::Up`], `Suspect` or `Down`, and the rooms act
//!   on that.
//!
//! Every method that takes [`Now`] may produce output, events or deadlines. After such a call, call [`Egress::poll`]
//! until it returns `None`, [`Egress::write`] while [`Egress::ready`] is true, and [`Egress::tick`] at
//! [`Egress::next_deadline`].
//!
//! Callers must follow these rules:
//!
//! - Pass only committed output to [`Egress::release`], in the order in which the room produced it.
//! - After an [`Event::Replay`], each listed room must release exactly one [`ReplayMark::Start`], then its rows, then
//!   one [`ReplayMark::End`] for that domain, even if it has no occupants there. If the room no longer exists, release
//!   [`Output::Close`] instead. Until `Start`, egress drops the room's rows for that path, because the replay includes
//!   them. The caller may delay a replay to limit how many run at once.
//! - While a room replays to a path, the room sends new rows as part of that replay, and lists the path in
//!   [`Broadcast::except`]. If egress requests another replay before `End`, the room abandons the running replay and
//!   starts the new one.
//! - A room that is reloaded from the store forgets its running replays. It must reset its groups before it releases
//!   any other output. If the room had not yet released `Start` for a requested replay, the caller repeats the request.

mod client_path;
mod confirmation;
mod context;
mod fair_queue;
mod file_queue;
mod gaps;
mod ghost_check;
mod group;
mod handover;
mod inbound;
pub mod invariants;
mod lag;
mod link;
mod one_way;
mod outage;
mod output;
mod pacing;
mod path;
mod peer;
mod peer_queue;
mod queue;
mod release;
mod replies;
mod response;
mod settings;
mod silence;
mod splice;
mod streams;
mod table;
mod watermark;

use std::time::Duration;

use jid::BareJid;
use warren_model::{Path, RoomId, Seq};
use warren_xmpp::broadcast::PathState;

pub use client_path::{Copies, DirectOutput, DirectRow};
pub use context::is_ping_of;
pub use link::Egress;
pub use one_way::Latency;
pub use outage::{Outage, OutageKind};
pub use peer::LinkReport;
pub use replies::{destination, recipient_of};
pub use settings::{FaultInjection, Settings, Stats};

#[cfg(doc)]
use warren_model::Now;
#[cfg(doc)]
use warren_xmpp::broadcast::Output;

/// An event returned by [`Egress::poll`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The reachability of a remote domain changed. Each change is reported once. A domain initially counts as Up.
    Path {
        /// The affected path.
        path: Path,
        /// Its new state.
        state: PathState,
    },
    /// The listed rooms must resend log entries that may not have reached a remote domain.
    Replay {
        /// The path to that domain.
        path: Path,
        /// The id and address of each room, and the log position after which it must start resending.
        rooms: Vec<(RoomId, BareJid, Seq)>,
    },
    /// A room used [`Output::Undelivered`] to report log entries that its previous node did not deliver. Those entries
    /// have now reached the remote domain, or egress has given up on them.
    Delivered {
        /// The path to that domain.
        path: Path,
        /// The room.
        room: BareJid,
    },
    /// A connection to a federated site on a slow link has ended. Stanzas in both directions may be lost.
    PeerInterrupted {
        /// The path to that site.
        path: Path,
    },
    /// No stream to a federated site could be opened, so the stanzas that were queued for it have been dropped.
    PeerOutputDropped {
        /// The path to that site.
        path: Path,
        /// When a stanza for that site was last written, in monotonic time. No later one has left this node.
        last_write: Duration,
    },
    /// A federated site responds again after an outage that was too short to change the state of its path.
    PeerRecovered {
        /// The path to that site.
        path: Path,
    },
}

/// Whether egress has fully handled an inbound stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Consumed {
    /// The stanza was a response to a ping from egress, and needs no further routing.
    Yes,
    /// The caller must route the stanza to its room. Egress may still have updated the state of the path.
    No,
}
