//! State machines for XMPP streams, without I/O, clocks or randomness. The inputs are bytes and the time, and the
//! outputs are bytes and stanzas.
//!
//! The code that owns the socket passes received bytes to `feed`, and then calls `poll` until it returns `None`. For a
//! component stream, that code also calls `tick` at the time that `next_deadline` returns. Each kind of stream has its
//! own module, and `wire` contains the shared parts.

#![forbid(unsafe_code)]

mod acks;
pub mod close;
pub mod component;
pub mod dialback;
pub mod incoming;
mod jitter;
pub mod outgoing;
mod wire;

pub use close::CloseReason;
pub use component::{Component, ComponentConfig, Event};
pub use dialback::DialbackSecrets;
pub use incoming::Incoming;
pub use jitter::jitter;
pub use outgoing::Outgoing;
