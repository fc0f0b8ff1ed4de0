//! The program: all IO, around [`warren_node`].
//!
//! That crate joins the pure parts and is itself pure, so that the stories and the simulator run exactly what
//! runs in production; everything else here is the shell around it:
//!
//! - [`cli`]: commands, with one file each: [`serve`], [`check`], [`rooms`], [`log`], [`import`],
//!   [`export`], [`restore`], [`erase`].
//! - [`driver`]: the loop that owns the node; around it what it talks to: [`link`] (the socket of a
//!   component, or `s2s`: streams to all servers), [`store`] (threads),
//!   [`control`] (calls, of the operator by [`listener`]), [`stop`] and [`reload`] (signals).
//! - [`mesh`] is what nodes of a site say to one another.
//! - [`cluster`]: the other nodes of the same store: [`member`] (who lives and who owns what), [`mesh`] (sessions).
//! - [`admin`] shows [`health`] and [`metrics`] from a thread of its own.

mod address;
pub mod admin;
pub mod apply;
pub mod check;
pub mod cli;
mod clock;
pub mod cluster;
pub mod control;
pub mod driver;
mod entropy;
pub mod erase;
pub mod export;
mod flow;
pub mod health;
pub mod import;
pub mod link;
pub mod listener;
pub mod log;
pub mod logging;
pub mod member;
pub mod mesh;
mod metrics;
mod offline;
mod plural;
pub mod reload;
pub mod restore;
mod retention;
pub mod rooms;
mod s2s;
pub mod serve;
mod staging;
pub mod stop;
pub mod store;
mod stored;
