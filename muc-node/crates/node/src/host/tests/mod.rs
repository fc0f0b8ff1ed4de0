//! Tests of the room host with real rooms and a mock store, including a property test with random failures.

mod barrier;
mod command;
mod comparisons;
mod deferred;
mod full_store;
mod lifecycle;
mod model;
mod ownership;
mod routed;
mod world;
