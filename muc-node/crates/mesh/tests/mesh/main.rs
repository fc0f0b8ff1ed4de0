//! Tests of leases, shard placement and membership, and of mesh sessions over real sockets.

#![allow(clippy::unwrap_used, reason = "test helpers may unwrap")]

#[path = "../../../tls/tests/authority/mod.rs"]
mod authority;
mod common;
mod hello;
mod lease;
mod members;
mod order;
mod placement;
mod security;

mod system {
    mod ends;
    mod speed;
}
