//! Runs scenario tests (`.story` files) against the node's logic alone: without I/O, on an in-memory store and in
//! virtual time. Scenarios select this environment with `level core`.

mod compact;
mod harness;
mod site;

pub use compact::CompactTraffic;
pub use harness::CoreHarness;
pub use site::{MemorySite, Outgoing, service};
