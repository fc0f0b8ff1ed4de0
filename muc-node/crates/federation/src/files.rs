//! The transfer of one file between two rooms, and the choice of its supplier (docs/protocol-files.md).

pub mod download;
pub mod failure;
pub mod pace;
pub mod signal;
pub mod suppliers;
pub mod window;
