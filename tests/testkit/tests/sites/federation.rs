//! Federation between sites in memory, with one module for each feature. `world` and `link` configure the sites.

mod alerts;
mod duplex;
pub mod files;
mod gaps;
mod heartbeats;
mod link;
mod link_timers;
mod on_call;
mod overtaking;
mod recall;
mod reconnect;
mod sharing;
mod standby;
mod summary;
mod syncs;
mod trees;
pub mod world;
