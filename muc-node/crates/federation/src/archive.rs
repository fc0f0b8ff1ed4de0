//! The comparison of two archives, and the signals that fetch the difference (docs/protocol-recovery.md).

pub mod allowance;
pub mod compare;
pub mod index;
pub mod signal;
