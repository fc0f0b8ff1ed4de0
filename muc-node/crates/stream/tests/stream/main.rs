//! Tests of the state machines for component and S2S streams.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod component;
mod s2s;
mod talks;
