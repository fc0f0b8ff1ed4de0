//! The administration commands. [`warren_admin_cli`] defines their arguments and formats their output. This module
//! decides whether a command calls a running node or opens the store itself.

mod offline;
mod online;
mod peer;
mod reload;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, FromArgMatches, Subcommand};
use warren_admin::Service;
use warren_admin_cli::{Command, EraseArgs, LogArgs, Output};

use self::offline::Offline;
use self::online::Online;
pub use self::peer::{PeerArgs, peer};
pub use self::reload::{ReloadArgs, reload};
use super::rooms;
use crate::admin::api::socket::{DiscoveryError, SocketArgs};
use crate::store::StoreUrl;

/// A command that `muc-node` shares with `kubectl warren`, and the flags that only `muc-node` has.
#[derive(Debug)]
pub struct AdminCommand {
    command: Command,
    target: Target,
}

/// The flags that select a service.
#[derive(Debug, Args)]
struct Target {
    #[command(flatten)]
    socket: SocketArgs,
    /// The node's store: sqlite:FILE or postgres://…. It selects the node that runs on this store. With it, rooms, log,
    /// export and erase also work while no node is running
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: Option<StoreUrl>,
}

/// Runs the command.
///
/// # Errors
/// If neither a node nor the store can be reached, or the command fails.
pub fn run(AdminCommand { command, target }: &AdminCommand) -> anyhow::Result<ExitCode> {
    if let Some(result) = warren_admin_cli::run_without_service(command, "muc-node") {
        return result;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.context("cannot start the async runtime")?;
    let mut command = command.clone();
    let service: Arc<dyn Service> = match (&mut command, &target.store) {
        (Command::Rooms(Output { output: None }), Some(store)) => return rooms::run(store).map(|()| ExitCode::SUCCESS),
        (command, Some(store)) if opens_store(command, store, &target.socket)? => {
            if let Command::Erase(args) = command {
                args.offline = target.socket.discover(Some(store)).is_err();
            }
            Arc::new(Offline::new(store.clone()))
        }
        (command, store) => {
            let node = Online::new(target.socket.clone(), store.clone());
            if changes_or_copies_store(command) {
                runtime.block_on(node.ensure_same_store())?;
            }
            Arc::new(node)
        }
    };
    let result = runtime.block_on(warren_admin_cli::run(&command, service, "muc-node"));
    runtime.shutdown_background();
    result
}

/// Whether a command that was given a store works on it directly, instead of calling the node that runs on it.
fn opens_store(command: &Command, store: &StoreUrl, socket: &SocketArgs) -> Result<bool, DiscoveryError> {
    match command {
        Command::Log(LogArgs { follow: false, .. })
        | Command::Export(_)
        | Command::Erase(EraseArgs { yes: false, .. }) => Ok(true),
        // Prefer a running node: only it knows the occupants, and no other process may write to its store.
        Command::Rooms(_) | Command::Erase(_) => match socket.discover(Some(store)) {
            Ok(_) => Ok(false),
            Err(DiscoveryError::NotRunning(_)) => Ok(true),
            Err(error) => Err(error),
        },
        _ => Ok(false),
    }
}

fn changes_or_copies_store(command: &Command) -> bool {
    use Command::{Account, Announce, AppPassword, Backup, Ban, Destroy, Erase, GuestLink, Kick, Unban};
    matches!(command, Kick(_) | Ban(_) | Unban(_) | Announce(_) | Destroy(_) | Erase(_) | Backup(_))
        || matches!(command, Account(_) | AppPassword(_) | GuestLink(_))
}

// Implemented manually in order to add the `Target` flags to every subcommand, which clap's derive macros cannot do.
impl Subcommand for AdminCommand {
    fn augment_subcommands(cli: clap::Command) -> clap::Command {
        let target = Target::augment_args(clap::Command::new("target"));
        let flags = || target.get_arguments().map(|flag| flag.clone().help_heading("Service").global(true));
        Command::augment_subcommands(cli).mut_subcommands(|command| {
            if Self::has_subcommand(command.get_name()) { command.args(flags()) } else { command }
        })
    }

    fn augment_subcommands_for_update(cli: clap::Command) -> clap::Command {
        Self::augment_subcommands(cli)
    }

    fn has_subcommand(name: &str) -> bool {
        Command::has_subcommand(name)
    }
}

impl FromArgMatches for AdminCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let command = Command::from_arg_matches(matches)?;
        let flags = matches.subcommand().map_or(matches, |(_, flags)| flags);
        let mut target = Target::from_arg_matches(flags)?;
        // A socket on the command line selects the service, even if the environment names the store of another one.
        let is_explicit = |flag| flags.value_source(flag) == Some(ValueSource::CommandLine);
        if target.socket.is_set() && is_explicit("socket") && !is_explicit("store") {
            target.store = None;
        }
        Ok(Self { command, target })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
