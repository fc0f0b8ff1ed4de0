//! Stories and properties of egress, told through its public interface.

// Helpers of tests are tests.
#![allow(clippy::unwrap_used)]

mod delivery;
mod gateways;
mod multicast;
mod replays;
mod states;
mod streams;
mod world;
mod writing;
