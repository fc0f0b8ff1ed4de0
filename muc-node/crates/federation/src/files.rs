//! The transfer of one file between two rooms, and the choice of its supplier (docs/protocol-files.md).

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
