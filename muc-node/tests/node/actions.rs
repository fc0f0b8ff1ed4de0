//! Tests of the administration commands that act on running rooms. The module `process` starts real node processes. The
//! others run the nodes in memory.

mod erase;
mod process;
mod rooms;
mod service_bans;
mod webhooks;
mod world;
