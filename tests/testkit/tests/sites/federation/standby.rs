//! A fleet whose hub has a standby.

mod access;
mod cost;
mod features;
mod fleet;
mod messages;
mod removals;
mod system;
