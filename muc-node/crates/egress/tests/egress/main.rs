//! Scenario and property tests for the public interface of egress.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod delivery;
mod gateways;
mod multicast;
mod one_way;
mod peers;
mod replays;
mod states;
mod streams;
mod world;
mod writing;
