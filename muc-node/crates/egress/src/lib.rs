//! Output of one component link (XEP-0114), or of a stream to each server, that carries many paths: groups, late splicing, byte
//! budgets, and what "delivered" means. Pure: no IO, no clock, no randomness.
//!
//! - **One frame per path.** A room hands over one [`Broadcast`]; it waits in the queue of each path as it is,
//!   and `to='…'` is spliced in for each member of the egress group while the link writes. Changes of
//!   the group travel in the same queue, so a broadcast meets exactly the members of its moment.
//! - **Written is not delivered.** Pings from our bare domain to the remote one form a chain; an answer
//!   proves the rows since the ping before it, if that one was answered too (`tests/peers` has the
//!   measurements). What is not proven when a chain breaks is asked for again, room by room, with
//!   [`Event::Replay`].
//! - **A domain that ignores pings** but sends stanzas is served at most once (`silence.rs`).
//! - **Nobody is removed here.** Paths are [`PathState::Up`], `Suspect` or `Down`; rooms draw the
//!   conclusions.
//!
//! How it is driven: every method that takes [`Now`] may make output, events or deadlines; so afterwards
//! [`Egress::poll`] until it is empty, [`Egress::write`] while [`Egress::ready`], and
//! [`Egress::tick`] at [`Egress::next_deadline`].
//!
//! What callers must keep to:
//!
//! - [`Egress::release`] is called in the order in which the room made its effects, and only with what
//!   is durable.
//! - A room named in an [`Event::Replay`] answers with exactly one [`ReplayMark::Start`], its rows,
//!   and one [`ReplayMark::End`] for that domain, even if it has nobody there; a room that does not
//!   exist any more with [`Output::Close`]. Until `Start` its rows for that path are dropped: the
//!   replay brings them. The caller may take its time, and so limit how many replays run at once.
//! - While a room replays to a path, its new rows are in that replay (the path stands in
//!   [`Broadcast::except`]). If it is asked for another replay before `End`, it begins that one instead.
//! - A room that is loaded again, with its replays forgotten, resets its groups before anything else.
//!   A request whose `Start` was not released yet is handed to it again.

mod answer;
mod context;
mod evidence;
mod gaps;
mod ghost_check;
mod group;
mod handover;
mod inbound;
pub mod invariants;
mod lag;
mod link;
mod output;
mod path;
mod queue;
mod release;
mod replies;
mod settings;
mod silence;
mod splice;
mod streams;
mod table;
mod watermark;

use jid::BareJid;
use warren_model::{Path, RoomId, Seq};
use warren_xmpp::broadcast::PathState;

pub use context::is_ping_of;
pub use link::Egress;
pub use settings::{Breakage, Settings, Stats};

#[cfg(doc)]
use warren_model::Now;
#[cfg(doc)]
use warren_xmpp::broadcast::Output;

/// What [`Egress::poll`] hands out, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The state of a path changed. Each change comes once; a path begins as Up.
    Path {
        /// Which.
        path: Path,
        /// Its new state.
        state: PathState,
    },
    /// These rooms' rows after the given position may not have arrived there.
    Replay {
        /// Where.
        path: Path,
        /// Room, its address, and the last row before the gap.
        rooms: Vec<(RoomId, BareJid, Seq)>,
    },
    /// Everything has arrived there that was [`Output::Undelivered`] of this room, or nobody waits for it any more.
    Delivered {
        /// Where.
        path: Path,
        /// The room.
        room: BareJid,
    },
}

/// Whether an inbound stanza was egress's own business.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Consumed {
    /// An answer to one of our pings: nobody else needs to see it.
    Yes,
    /// To be routed to its room. Egress may have drawn its own conclusions.
    No,
}
