//! Tests of the generated definitions, the examples, the releases' manifests and the manifest reader.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod definitions;
mod examples;
mod manifests;
mod releases;
