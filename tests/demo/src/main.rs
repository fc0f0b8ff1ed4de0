//! Two narrated demos: two sites on Prosody and ejabberd that survive a network outage and a crash (`make demo`), and
//! three clusters whose room survives the loss of one (`make cluster-demo`).

mod actor;
mod cluster;
mod lines;
mod scenario;
mod stay;
mod summary;
mod transcript;

use std::{process::ExitCode, time::Duration};

use anyhow::{Context, Result, anyhow};
use clap::Parser;
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    time::timeout,
};

use scenario::Scenario;
use transcript::{Transcript, print_line};

/// A run normally takes about 40 s.
const DEMO_TIMEOUT: Duration = Duration::from_mins(2);
/// A run normally takes about a minute. Three API servers start much more slowly on a busy machine.
const CLUSTER_DEMO_TIMEOUT: Duration = Duration::from_mins(10);

/// Alice and Hamlet chat in a room that is federated between two sites, through a network outage and a node crash. With
/// `--cluster`, a team stays on call through the loss of one of three Kubernetes clusters instead.
///
/// All processes use free loopback ports, and are cleaned up when the demo exits for any reason.
#[derive(Debug, Parser)]
#[command(name = "warren-demo", max_term_width = 100)]
struct Cli {
    /// Keep the sites running after the demo, and print how to join with any XMPP client
    #[arg(long)]
    stay: bool,
    /// Run three clusters, each with a Kubernetes API server, an operator and a node
    #[arg(long)]
    cluster: bool,
}

impl Cli {
    fn name(&self) -> &'static str {
        if self.cluster { "cluster-demo" } else { "demo" }
    }
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let transcript = Transcript::begin();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let outcome = runtime.context("cannot start the async runtime").and_then(|runtime| {
        runtime.block_on(async {
            let mut signals = Signals::install()?;
            let received = tokio::select! {
                outcome = run(&cli, &transcript) => return outcome.map(|()| None),
                signal = signals.next(), if !cli.stay => signal,
            };
            Ok(Some(received))
        })
    });
    // The scenario has been dropped at this point, which stopped all of its processes.
    match outcome {
        Ok(None) => {
            print_line(&format!("{}: ok", cli.name()));
            ExitCode::SUCCESS
        }
        Ok(Some(signal)) => {
            print_line(&format!("{}: stopped by {signal}", cli.name()));
            ExitCode::from(130)
        }
        Err(error) => {
            print_line(&format!("\n{error:#}\n\n{}: failed", cli.name()));
            ExitCode::FAILURE
        }
    }
}

async fn run(cli: &Cli, transcript: &Transcript) -> Result<()> {
    let mut signals = Signals::install()?;
    if cli.cluster {
        let play = Box::pin(cluster::Scenario::play(transcript));
        let scenario = finish(play, CLUSTER_DEMO_TIMEOUT, cli, &mut signals).await?;
        if cli.stay {
            wait_for_user(&scenario.instructions(), transcript, &mut signals).await;
        }
        return Ok(());
    }
    let play = async {
        let mut scenario = Scenario::begin(transcript).await?;
        match scenario.play().await {
            Ok(()) => Ok(scenario),
            Err(error) => Err(error.context(scenario.report())),
        }
    };
    let scenario = finish(Box::pin(play), DEMO_TIMEOUT, cli, &mut signals).await?;
    if cli.stay {
        wait_for_user(&scenario.join_instructions().await?, transcript, &mut signals).await;
    }
    scenario.end().await
}

/// Awaits `play` for at most `limit`. With `--stay`, `main` ignores signals, so this function handles them.
async fn finish<T>(
    play: impl Future<Output = Result<T>>,
    limit: Duration,
    cli: &Cli,
    signals: &mut Signals,
) -> Result<T> {
    tokio::select! {
        played = timeout(limit, play) => played.map_err(|_| anyhow!("the demo timed out after {limit:?}"))?,
        signal = signals.next(), if cli.stay => Err(anyhow!("stopped by {signal} before the demo finished")),
    }
}

async fn wait_for_user(instructions: &str, transcript: &Transcript, signals: &mut Signals) {
    print_line(instructions);
    signals.next().await;
    transcript.narrate("Shutting down");
}

/// The signals that stop the demo, with their names.
struct Signals([(Signal, &'static str); 3]);

impl Signals {
    fn install() -> Result<Self> {
        let kinds = [
            (SignalKind::interrupt(), "SIGINT"),
            (SignalKind::terminate(), "SIGTERM"),
            (SignalKind::hangup(), "SIGHUP"),
        ];
        let [first, second, third] = kinds.map(|(kind, name)| signal(kind).map(|signal| (signal, name)));
        Ok(Self([first?, second?, third?]))
    }

    async fn next(&mut self) -> &'static str {
        let [(first, a), (second, b), (third, c)] = &mut self.0;
        tokio::select! {
            _ = first.recv() => a,
            _ = second.recv() => b,
            _ = third.recv() => c,
        }
    }
}
