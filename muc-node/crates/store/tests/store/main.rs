//! The store's integration tests, in one binary so that SQLite is linked only once.
#![allow(clippy::unwrap_used)]

mod accounts;
mod conformance;
mod durability;
mod equivalence;
mod faulty;
mod faulty_nodes;
mod files;
mod long_archive;
mod lost_commits;
mod queue;
mod search;
mod search_costs;
mod sqlite;
mod summary;
mod trimmer;
mod writer;

mod system {
    mod cluster;
    mod moves;
    mod postgres;
    mod postgres_connect;
    mod postgres_faults;
    mod postgres_vanished;
    mod search;
}
