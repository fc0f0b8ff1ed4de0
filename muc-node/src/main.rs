//! The entry point of `muc-node`. See [`warren_muc_node`].

use std::process::ExitCode;

use warren_admin_cli::build::{embed_commit, parse_args};
use warren_muc_node::cmd::{Cli, run};

/// Rooms make many small allocations with mixed lifetimes, for which the system allocator retains far too much memory.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    run(&parse_args::<Cli>(embed_commit!()))
}
