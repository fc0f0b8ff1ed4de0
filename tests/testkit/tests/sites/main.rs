//! Tests of whole sites in memory. The module `system` runs scenarios and third-party clients against real processes.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod behaviours;
mod crowds;
mod federation;
mod histories;
mod narrow;
mod returning;
mod stories_core;

mod system {
    mod browser;
    mod converse;
    mod dashboard;
    mod feature_parity;
    mod slixmpp;
    mod stories_direct;
    mod stories_node;
    mod stories_real;
    mod stories_s2s;
}
