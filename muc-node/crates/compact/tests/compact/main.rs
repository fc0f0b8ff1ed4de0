//! Tests of the compact link's encoder and decoder.
#![allow(clippy::unwrap_used)] // test helpers may panic

mod bearers;
#[path = "../../../../../tests/fuzz/compact_check.rs"]
mod check;
mod connection;
mod files;
mod frames;
mod invalid;
mod privacy;
mod properties;
mod support;
mod tables;
mod vectors;
mod window;
