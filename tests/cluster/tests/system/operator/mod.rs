//! Tests the operator process against a real API server, with `muc-node` processes on loopback.

#![allow(clippy::unwrap_used, reason = "a panic in a helper fails the test")]

mod control;
mod controller;
mod faults;
mod gateway;
mod labels;
mod losses;
mod mesh;
mod migration;
mod protocol;
mod restarts;
mod revocation;
mod roles;
mod rooms;
mod scale;
mod tenants;
mod thousand;
mod workload;
mod world;
