//! Decides when an outage is announced, and relays outages through a tree of rooms.

pub mod reports;
pub mod tracker;
