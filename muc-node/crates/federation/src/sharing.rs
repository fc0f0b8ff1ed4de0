//! Offers, with which a room creates its *copies* on other sites (docs/protocol-fleets.md).

pub mod copy;
pub mod delegation;
pub mod shares;
pub mod signal;
pub mod snapshot;
pub mod stored_copy;
pub mod terms;
