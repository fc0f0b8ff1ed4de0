//! Shared test support: sites as processes and in memory, the scenario runner, real XMPP servers, clients and proxies.

pub mod acceptor;
pub mod direct;
pub mod figure;
mod log_entry;
pub mod loopback;
pub mod memory;
pub mod node;
pub mod on_call;
pub mod peers;
pub mod pki;
pub mod poll;
pub mod push;
pub mod real;
pub mod rng;
pub mod site;
pub mod story;

// This dependency only enables a feature of `hmac`, so that builds and tests share their artifacts.
use rsasl as _;
