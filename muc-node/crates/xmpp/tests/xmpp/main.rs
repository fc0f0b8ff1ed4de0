//! Tests of the codec, of stanzas and of addresses.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod addresses;
mod codec;
mod content;
mod properties;
mod smoke;
