//! The transfer of files between two rooms (docs/internals/protocol-files.md).
//!
//! - `suppliers`: which peer is asked for a file, and when the room gives up
//! - `download`: the state and the verification of one file
//! - `window`, `pace`: the outstanding requests to one peer, loss detection, and the size of requests
//! - `signal`: the elements between sites

mod download;
mod pace;
mod signal;
mod suppliers;
mod window;

pub use download::{Download, Limits, Step, TransferFailure};
pub use pace::Pace;
pub use signal::{Absence, Demand, Get, Lane, Request, Response, Signal};
pub use suppliers::{FileAccess, NextRound, Suppliers};
pub use window::{Wanted, Window};
