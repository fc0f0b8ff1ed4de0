//! Tests of the path between rooms and direct clients, on several nodes that share an in-memory store.

mod failover;
mod routing;
mod site;
