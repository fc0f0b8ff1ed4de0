//! The administration commands and the dashboard that `muc-node` and `kubectl warren` share.
//!
//! A program flattens [`Command`] into its command line, connects to a [`Service`] in its own way, and calls [`run`].
//! [`Generate`] adds the commands that produce shell completions and manual pages.

mod accounts;
pub mod address;
mod alerts;
mod args;
mod backup;
pub mod build;
mod call;
mod change;
mod console;
mod dashboard;
mod fleet;
mod generate;
mod list;
mod log;
mod on_call;
pub mod peer;
mod recovery;
mod status;
mod table;
#[cfg(test)]
mod testing;
mod units;
mod webhooks;

use std::process::ExitCode;
use std::sync::Arc;

use warren_admin::{Request, Service};

pub use self::accounts::{AccountCommand, AppPasswordCommand, GuestLinkCommand};
pub use self::args::{Command, EraseArgs, ExportArgs, Format, LogArgs, Output, OverviewArgs, list_entry};
use self::console::Console;
pub use self::generate::Generate;
pub use self::table::Table;
pub use self::webhooks::WebhookCommand;

/// Runs a command and prints its result. `program` is the name that prefixes remarks on standard error.
///
/// Writing blocks while a pager is not reading. Call this from `block_on` of a multi-threaded runtime, so that the
/// connection to the service stays alive meanwhile.
///
/// # Errors
/// If the call fails or its result cannot be written. The caller prints the error, which may quote user text.
pub async fn run(command: &Command, service: Arc<dyn Service>, program: &'static str) -> anyhow::Result<ExitCode> {
    execute(command, service, &mut Console::standard(program)).await
}

/// Runs a command that needs no service. Returns `None` for any other command.
pub fn run_without_service(command: &Command, program: &'static str) -> Option<anyhow::Result<ExitCode>> {
    let Command::Account(AccountCommand::Hash { name, groups }) = command else { return None };
    let console = &mut Console::standard(program);
    Some(accounts::print_secret_line(name, groups, console).and_then(|()| console.flush()).map(|()| ExitCode::SUCCESS))
}

async fn execute(command: &Command, service: Arc<dyn Service>, console: &mut Console) -> anyhow::Result<ExitCode> {
    let result = dispatch(command, service, console).await;
    // The output that precedes an error must appear before the error's message.
    let flushed = console.flush();
    let code = result?;
    flushed?;
    Ok(code)
}

async fn dispatch(command: &Command, shared: Arc<dyn Service>, console: &mut Console) -> anyhow::Result<ExitCode> {
    let service = &*shared;
    match command {
        Command::Status(args) => return status::run(*args, service, console).await,
        Command::Peers(args) => list::peers(*args, service, console).await,
        Command::Rooms(output) => list::rooms(*output, service, console).await,
        Command::Occupants(args) => list::occupants(args, service, console).await,
        Command::Alerts(args) => alerts::run(args, service, console).await,
        Command::OnCall(args) => on_call::run(args, service, console).await,
        Command::Delivery(args) => list::delivery(args, service, console).await,
        Command::Bans(args) => list::bans(args, service, console).await,
        Command::Log(args) => log::run(args, service, console).await,
        Command::Export(args) => log::export(args, service, console).await,
        Command::Kick(args) => {
            let (room, user, reason) = (args.scope.room.clone(), args.user.clone(), args.reason.clone());
            change::apply(Request::Kick { room, user, reason }, args.output, service, console).await
        }
        Command::Ban(args) => {
            let (room, user, reason) = (args.scope.room.clone(), args.user.clone(), args.reason.clone());
            change::apply(Request::Ban { room, user, reason }, args.output, service, console).await
        }
        Command::Unban(args) => {
            let request = Request::Unban { room: args.scope.room.clone(), user: args.user.clone() };
            change::apply(request, args.output, service, console).await
        }
        Command::Announce(args) => {
            let request = Request::Announce { room: args.scope.room.clone(), text: args.text.clone() };
            change::apply(request, args.output, service, console).await
        }
        Command::Destroy(args) => change::destroy(args, service, console).await,
        Command::Erase(args) => change::erase(args, service, console).await,
        Command::Recover(args) => recovery::run(args, service, console).await,
        Command::ConfirmClock(args) => {
            change::apply(Request::ConfirmClock { time: args.time }, args.output, service, console).await
        }
        Command::Account(command) => accounts::account(command, service, console).await,
        Command::AppPassword(command) => accounts::app_password(command, service, console).await,
        Command::GuestLink(command) => accounts::guest_link(command, service, console).await,
        Command::Webhook(command) => webhooks::run(command, service, console).await,
        Command::Backup(args) => backup::run(args, service, console).await,
        Command::Dashboard(args) => dashboard::run(args, shared, console).await,
    }?;
    Ok(ExitCode::SUCCESS)
}
