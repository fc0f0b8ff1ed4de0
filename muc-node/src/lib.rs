//! The `muc-node` program: the I/O shell around [`warren_node`].
//!
//! `warren_node` is the deterministic core. It performs no I/O, so the scenario tests and the simulator run the same
//! logic as production. This crate adds the sockets, threads, clocks and signals.
//!
//! [`cmd`] parses the command line and has one submodule for each command. The `serve` command starts the parts below,
//! and handles reloads and shutdown:
//!
//! - [`driver`] is the event loop, which owns the node. Start reading there.
//! - [`link`] connects the node to the XMPP network, with a component connection or with S2S streams.
//! - [`c2s`] serves the clients that connect to the node directly.
//! - [`store`] opens the database and runs its threads. The other commands use it without a node.
//! - [`control`] carries configuration changes from the manifests or the operator to the node.
//! - [`cluster`] coordinates the nodes that share a database. It renews this node's lease, tracks which node owns each
//!   shard (group of rooms), and exchanges frames with the other nodes.
//! - [`warren_accounts`] authenticates direct users, and keeps their groups and data.
//! - [`admin`] serves health, metrics and the administration API from separate threads, and sets up the process log.
//! - [`warren_web`] serves the web client, WebSocket connections, the company login and webhooks.
//! - [`inspect`] reads room lists, room logs and exports, for that API and for the commands that open a store.
//!
//! Module paths are also the targets of log events, which users name in `--log` filters. The help text documents
//! `warren_muc_node::link`, so that path must stay valid.

mod account_host;
pub mod admin;
mod args;
pub mod c2s;
pub mod client_channel;
pub mod cluster;
pub mod cmd;
pub mod control;
pub mod driver;
pub mod inspect;
pub mod link;
mod listener_thread;
mod peer_protocols;
mod people;
mod retention;
mod site_clock;
pub mod store;
mod web_host;

use warren_accounts as accounts;
use warren_os::{clock, entropy};
