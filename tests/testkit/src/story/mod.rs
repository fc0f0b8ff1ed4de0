//! Scenario tests: `.story` files that list the stanzas that users and rooms send and receive, grouped by XEP.
//!
//! `tests/stories/README.md` describes the format. [`parse`] reads a scenario, [`runner`] executes it on a [`Harness`],
//! and [`matcher`] compares the received stanzas with the expected ones.

pub mod harness;
pub mod matcher;
pub mod notices;
mod parse;
mod print;
pub mod runner;
pub mod script;
pub mod user_created;

#[cfg(test)]
mod tests;

pub use harness::{Fault, Harness, Level, Observation, ObservationPoint, Until};
pub use parse::load;
pub use runner::{Failure, Report, run, run_all, run_all_concurrently};
pub use script::{AllowedPeer, ParseError, PeerDecl, RoomDecl, Scenario, SiteDecl, Step, StepKind, Topology, UserDecl};
