//! The parts of federation that need no room.

pub mod archive;
mod clock;
pub mod files;
mod gap;
mod health;
pub mod ids;
pub mod outage;
pub mod peering;
mod policy;
mod reason;
pub mod records;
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

pub use clock::{ClockSignal, DELAY_THRESHOLD, PeerClock, is_plausible_timestamp, origin_time};
pub use gap::{Gap, GapCause, GapDirection, GapStatus, Missed};
pub use health::{PeeringEvent, PeeringHealth, received_bytes};
pub use peering::Event;
pub use policy::{Policy, peers_for_user};
pub use reason::{JoinRefusal, Loss, PeeringReason};
pub use records::{ReadId, Record, Writer};
pub use seen::{Hashes, SeenMessages};
pub use sharing::{CopyKind, Shares};
pub use site::{Site, hosting_hub, is_gone, is_hub};
pub use sketch::{OccupantDiff, OccupantSketch, Sketch};
pub use versioned::{Published, Report, Retry, Version};
pub use wire::{
    Announcement, BanSignal, Control, EarlyOffer, EarlyReceipt, EarlySignal, EraseSignal, Extensions, Fmuc, Known,
    Mention, MucUser, Outcome, Privileges, Resumed, SiteState, SiteStates, StandbySignal, SummaryOffer, Topic, Unheard,
};

/// A nick, as prepared by resourceprep (XEP-0045 17.1).
pub type Nick = Arc<str>;

/// Whether the period `grace`, which started at `since`, has ended.
pub fn has_elapsed(since: Duration, grace: Duration, now: Duration) -> bool {
    now >= since.saturating_add(grace)
}
