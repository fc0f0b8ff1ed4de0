//! Tests of the registry and of the protocol that manages it.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod grpc;
mod registry;
