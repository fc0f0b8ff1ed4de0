//! Direct client access in tests: a node with client listeners, and a client that connects to one.

mod client;
mod node;

pub use client::{Connector, DirectClient, Socket};
pub use node::{DOMAIN, DirectConfig, DirectNode, PASSWORD, ROOM, SERVICE};
