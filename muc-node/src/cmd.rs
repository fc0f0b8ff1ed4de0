//! The command line: parses the arguments, runs the command's submodule and sets the exit code.

mod admin;
mod certificate;
mod check;
mod copy_store;
mod dev;
mod import;
mod init;
mod plural;
mod restore;
mod rooms;
mod serve;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use warren_admin_cli::Generate;
use warren_terminal::{Indented, SafeWriter};

use self::admin::{AdminCommand, PeerArgs, ReloadArgs};
use self::certificate::CertificateArgs;
use self::check::CheckArgs;
use self::copy_store::CopyStoreArgs;
use self::dev::DevArgs;
use self::import::ImportArgs;
use self::init::InitArgs;
use self::restore::RestoreArgs;
use self::serve::ServeArgs;
use crate::admin::logging::{self, LogArgs};

/// Serves chat rooms (XEP-0045) that federate with other sites (XEP-0289), either as a component of an XMPP server
/// (XEP-0114) or over native server-to-server streams.
#[derive(Debug, Parser)]
#[command(
    name = "muc-node",
    version,
    max_term_width = 100,
    after_help = "\
A flag that is marked [env: NAME] can also be set with that environment variable.

Exit codes: 0 on success or after a graceful shutdown (SIGTERM, SIGINT); 1 on failure, \
with the reason on standard error; 2 if the command line is invalid.

To try Warren without configuration, run:
  muc-node dev

To set up a site with its own accounts and web client, run:
  muc-node init example.org

To add rooms to your XMPP server, copy examples/minimal to DIR, set your domain and XMPP server in it, and run:
  muc-node check DIR
  muc-node serve --manifests DIR --store sqlite:rooms.db
  muc-node status"
)]
pub struct Cli {
    #[command(flatten)]
    log: LogArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Serve rooms until SIGTERM
    Serve(Box<ServeArgs>),
    /// Try Warren on this machine: serve a web client and rooms on loopback, without configuration
    Dev(DevArgs),
    /// Write the configuration of a new site on this machine, with accounts and the web client
    Init(InitArgs),
    /// Give a site a certificate from its own CA, so that phones trust it and get notifications
    Certificate(CertificateArgs),
    /// Validate a directory of manifests without applying it
    Check(CheckArgs),
    /// Have a running node apply its manifests again, and print what has changed
    Reload(ReloadArgs),
    /// Pair with another site, test a peer, or rotate and revoke keys
    Peer(Box<PeerArgs>),
    #[command(flatten)]
    Admin(Box<AdminCommand>),
    /// Import the rooms of a Prosody MUC component, with their settings, affiliations and archives
    Import(ImportArgs),
    /// Restore the archive of a lost room from another site's export
    Restore(RestoreArgs),
    /// Copy a stopped node's SQLite store into an empty PostgreSQL database
    CopyStore(CopyStoreArgs),
    #[command(flatten)]
    Generate(Generate),
}

/// Runs the command, and prints any error to standard error.
pub fn run(cli: &Cli) -> ExitCode {
    match dispatch(cli) {
        Ok(code) => code,
        Err(error) => {
            // If standard error is closed, the exit code still reports the failure.
            let _ = writeln!(io::stderr(), "muc-node: {}", Indented(format_args!("{error:#}")));
            ExitCode::FAILURE
        }
    }
}

fn dispatch(cli: &Cli) -> anyhow::Result<ExitCode> {
    // `dev` logs to a file in its data directory.
    if !matches!(cli.command, Command::Dev(_)) {
        logging::start(&cli.log)?;
    }
    let out = &mut SafeWriter(io::stdout());
    let succeeded = match &cli.command {
        Command::Serve(args) => serve::run(args).map(|()| true),
        Command::Dev(args) => dev::run(args, &cli.log, out).map(|()| true),
        Command::Init(args) => init::run(args, out).map(|()| true),
        Command::Certificate(args) => certificate::run(args, out).map(|()| true),
        Command::Check(args) => check::run(args, out),
        Command::Reload(args) => admin::reload(args, out).map(|()| true),
        Command::Peer(args) => return admin::peer(args),
        Command::Admin(command) => return admin::run(command),
        Command::Import(args) => import::run(args, out),
        Command::Restore(args) => restore::run(args, out).map(|()| true),
        Command::CopyStore(args) => copy_store::run(args, out).map(|()| true),
        Command::Generate(command) => command.run(Cli::command()).map(|()| true),
    }?;
    Ok(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
