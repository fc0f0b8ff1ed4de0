//! The operator as a process, on a real API server, with real nodes on loopback.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod control;
mod controller;
mod mesh;
mod restarts;
mod roles;
mod rooms;
mod thousand;
mod workload;
mod world;
