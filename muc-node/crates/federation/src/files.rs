//! The transfer of one file between two rooms, and the choice of its supplier (docs/protocol-files.md).

mod download;
mod failure;
mod pace;
mod signal;
mod suppliers;
mod window;

pub use download::{Download, Limits, Step};
pub use failure::TransferFailure;
pub use pace::Pace;
pub use signal::{Absence, Demand, Get, Lane, Request, Response, Signal};
pub use suppliers::{FileAccess, NextRound, Suppliers};
pub use window::{Wanted, Window};
