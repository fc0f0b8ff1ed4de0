//! A fleet whose hub has a standby.

mod access;
mod features;
mod fleet;
mod messages;
mod removals;
