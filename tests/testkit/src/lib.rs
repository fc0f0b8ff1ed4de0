//! Shared test support: the scenario runner, real XMPP servers on loopback, test clients and fault-injecting proxies.

pub mod acceptor;
pub mod direct;
pub mod figure;
mod log_entry;
pub mod loopback;
pub mod memory;
pub mod node;
pub mod peers;
pub mod pki;
pub mod push;
pub mod real;
pub mod rng;
pub mod story;
