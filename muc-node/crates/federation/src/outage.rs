//! Decides when an outage is announced, and relays outages through a tree of rooms.

mod reports;
mod tracker;

pub use reports::{GATHER_PERIOD, MAX_REPORTED_ROOMS, Pace, Reports, truncate};
pub use tracker::{Announcement, Connection, Episode, Fault, LateMessages, Opening, Timing, Tracker};
