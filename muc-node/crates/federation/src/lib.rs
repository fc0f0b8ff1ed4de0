//! The parts of federation (XEP-0289) that need no room. They have no I/O, clock or randomness, and cannot name a
//! room's log or its occupants. The crate `warren-room` builds on them, and its module `federation` defines the terms.
//!
//! | Question | Answer |
//! | --- | --- |
//! | What does a peer's stanza say? | [`wire`] |
//! | Can the two sites work together? | [`protocol`] |
//! | When does a room join, sync again or give up? | [`peering`] |
//! | Which rooms may join, and for whom may a peer speak? | [`Policy`] |
//! | Is the peer's room as private as this one? | [`restriction`] |
//! | May this site have this log entry? | [`access`] |
//! | Has this message arrived before? | [`seen`], [`ids`] |
//! | How do two occupant lists, or two archives, differ? | [`sketch`], [`archive`] |
//! | Which peer is asked for a file, and for which block? | [`files`] |
//! | What does an offer contain? | [`sharing`] |
//! | Where is a message stored, and when is an outage announced? | [`status`], [`outage`] |
//! | How is state stored, and kept current on a peer? | [`records`], [`versioned`] |

pub mod access;
pub mod archive;
mod clock;
pub mod files;
mod gap;
mod health;
pub mod ids;
pub mod outage;
pub mod peering;
mod policy;
pub mod protocol;
mod reason;
pub mod records;
mod refusal;
pub mod restriction;
pub mod seen;
pub mod sharing;
mod site;
pub mod sketch;
pub mod status;
pub mod versioned;
pub mod wire;

use std::sync::Arc;
use std::time::Duration;

use gap::MAX_UNREACHED_ROOMS;

pub use clock::{ClockSignal, DELAY_THRESHOLD, MAX_CLOCK_SKEW, PeerClock, is_plausible_timestamp, origin_time};
pub use gap::{Gap, GapCause, GapDirection, GapStatus, Missed};
pub use health::{ArchiveStatus, PeeringEvent, PeeringHealth, received_bytes};
pub use peering::Event;
pub use policy::{Policy, peers_for_user};
pub use reason::{JoinRefusal, Loss, PeeringReason};
pub use records::{ReadId, Record, Writer};
pub use refusal::Refusal;
pub use restriction::Restriction;
pub use seen::{Hashes, SeenMessages};
pub use sharing::{CopyKind, Shares};
pub use site::{Site, hosting_hub, is_gone, is_hub};
pub use sketch::{OccupantDiff, OccupantSketch, Sketch};
pub use versioned::{Published, Report, Retry, Version};
pub use wire::{
    Announcement, BanSignal, Control, EarlyOffer, EarlyReceipt, EarlySignal, EraseSignal, Extensions, Fmuc, HandOver,
    Known, Mention, MucUser, Outcome, Privileges, Resumed, SiteState, SiteStates, StandbySignal, SummaryOffer, Topic,
    Unheard,
};

/// A nick, as prepared by resourceprep (XEP-0045 17.1).
pub type Nick = Arc<str>;

/// Whether the period `grace`, which started at `since`, has ended.
pub fn has_elapsed(since: Duration, grace: Duration, now: Duration) -> bool {
    now >= since.saturating_add(grace)
}
