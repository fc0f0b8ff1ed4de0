//! `muc-node dev`: runs one site, or two federated ones, on loopback and without configuration.
//!
//! Each site is an ordinary `serve` on a thread of this process, with generated manifests.

mod console;
mod data;
mod link;
mod site;

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::{Args, value_parser};
use rustix::process::{Signal, getpid, kill_process};
use tokio::runtime;
use tokio::signal::unix::{SignalKind, signal};
use warren_web::{HOW_TO_INSTALL, WebClient};

use self::data::DataDirectory;
use self::link::Link;
use self::site::{DevSite, PASSWORD, ROOM};
use super::serve;
use crate::admin::logging::{self, LogArgs};
use crate::args::parse_domain;

const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);
const STARTUP_TIMEOUT: Duration = Duration::from_mins(1);

/// The arguments of `dev`.
#[derive(Clone, Debug, Args)]
pub struct DevArgs {
    /// Port of the web client and of WebSocket connections, or 0 for any free port
    #[arg(long, value_name = "PORT", default_value_t = 5280, value_parser = value_parser!(u16).range(..65535))]
    http_port: u16,
    /// Port for XMPP clients, or 0 for any free port
    #[arg(long, value_name = "PORT", default_value_t = 5222, value_parser = value_parser!(u16).range(..65535))]
    xmpp_port: u16,
    /// Domain of the users' addresses
    #[arg(long, value_name = "DOMAIN", default_value = "localhost", value_parser = parse_domain)]
    domain: String,
    /// Domain of the rooms' addresses. Default: rooms.DOMAIN
    #[arg(long, value_name = "DOMAIN", value_parser = parse_domain, conflicts_with = "two_sites")]
    room_domain: Option<String>,
    /// Run two sites that share a room: hq.DOMAIN, and ship.DOMAIN on the next higher ports
    #[arg(long)]
    two_sites: bool,
    /// Directory that keeps the rooms and the log between runs. Default: a temporary one, deleted at exit
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Directory of the web client. Default: the one that is installed with the program
    #[arg(long, env = "WARREN_WEB_CLIENT", value_name = "DIR")]
    web_client: Option<PathBuf>,
}

/// Serves until SIGTERM or SIGINT. The log goes to a file, so that the terminal shows only the addresses.
///
/// # Errors
/// If a port is in use, or a site cannot start or fails.
pub fn run(args: &DevArgs, log: &LogArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let link = Arc::new(Link::new().context("cannot start a thread")?);
    let sites: Arc<[DevSite]> = DevSite::plan(args, &link)?.into();
    let data = DataDirectory::open(args.data.as_deref())?;
    logging::start_in_file(log, &data.log_file())?;
    if io::stdout().is_terminal() {
        stop_on_hangup().context("cannot install signal handlers")?;
    }

    let (report, results) = mpsc::channel();
    for (index, site) in sites.iter().enumerate() {
        let (serve_args, report) = (site.prepare(data.path(), args.web_client.as_deref())?, report.clone());
        let run = move || drop(report.send(serve::run(&serve_args)));
        thread::Builder::new().name(site.domain().to_owned()).spawn(run).context("cannot start a thread")?;
        // The second site starts only now, so that its first attempt to join the first one succeeds.
        if !await_ready(site, &results)? {
            return results.iter().take(index).collect();
        }
    }
    drop(report);
    print_addresses(args, &sites, &data, out)?;
    if args.two_sites {
        let link = link.clone();
        let sites = sites.clone();
        let run = move || console::run(&link, &sites[0]);
        thread::Builder::new().name("console".to_owned()).spawn(run).context("cannot start a thread")?;
    }
    let mut stopped = 0;
    for result in results {
        result?;
        stopped += 1;
    }
    ensure!(stopped == sites.len(), "a site has crashed: please report this as a bug");
    writeln!(out, "\nStopped.")?;
    Ok(())
}

/// Stops the sites when the terminal closes. `serve` takes SIGHUP for a reload, and would keep the ports in use.
fn stop_on_hangup() -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let mut hangups = runtime.block_on(async { signal(SignalKind::hangup()) })?;
    let forward = move || {
        runtime.block_on(hangups.recv());
        kill_process(getpid(), Signal::TERM)
    };
    thread::Builder::new().name("hangup".to_owned()).spawn(forward).map(drop)
}

/// Returns false if a signal stops a site first.
fn await_ready(site: &DevSite, results: &Receiver<anyhow::Result<()>>) -> anyhow::Result<bool> {
    let started = Instant::now();
    while !site.is_ready() {
        ensure!(
            started.elapsed() < STARTUP_TIMEOUT,
            "{} did not become ready: run again with --data DIR, and read the log in that directory",
            site.domain()
        );
        match results.recv_timeout(READY_POLL_INTERVAL) {
            Ok(result) => return result.map(|()| false),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => bail!("{} has stopped during startup", site.domain()),
        }
    }
    Ok(true)
}

fn print_addresses(
    args: &DevArgs,
    sites: &[DevSite],
    data: &DataDirectory,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    if let [site] = sites {
        writeln!(out, "Warren is running. Open it in your browser:\n\n  {}\n", site.url())?;
    } else {
        writeln!(out, "Two Warren sites are running, and share the room \"{ROOM}\". Open both in your browser:\n")?;
        for site in sites {
            writeln!(out, "  {}   {}", site.url(), site.domain())?;
        }
        writeln!(out)?;
    }
    if !WebClient::new(args.web_client.as_deref()).is_installed() {
        writeln!(out, "Warning: the web client is not installed. To get it, {HOW_TO_INSTALL}.\n")?;
    }
    writeln!(out, "XMPP clients log in without TLS, with the password {PASSWORD} or anonymously:\n")?;
    for site in sites {
        let users = site.accounts().iter().map(|account| account.name).collect::<Vec<_>>().join(" and ");
        writeln!(out, "  {}   domain {}, users {users}, room {}", site.xmpp_addr(), site.domain(), site.room())?;
    }
    if args.two_sites {
        writeln!(out, "\n{}", console::HELP)?;
    }
    let fate = if args.data.is_some() { "" } else { " (deleted at exit)" };
    writeln!(out, "\nManifests, database and log: {}{fate}", data.path().display())?;
    writeln!(out, "Only this machine can connect. Press Ctrl-C to stop.")?;
    Ok(out.flush()?)
}
