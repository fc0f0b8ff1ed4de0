//! The parts of federation that need no room.

pub mod archive;
pub mod clock;
pub mod files;
pub mod gap;
pub mod health;
pub mod ids;
pub mod outage;
pub mod peering;
pub mod policy;
pub mod reason;
pub mod records;
pub mod seen;
pub mod sharing;
pub mod site;
pub mod sketch;
pub mod status;
pub mod versioned;
pub mod wire;

use std::sync::Arc;
use std::time::Duration;

/// A nick, as prepared by resourceprep (XEP-0045 17.1).
pub type Nick = Arc<str>;

/// Whether the period `grace`, which started at `since`, has ended.
pub fn has_elapsed(since: Duration, grace: Duration, now: Duration) -> bool {
    now >= since.saturating_add(grace)
}
