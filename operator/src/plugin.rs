//! The command line of `kubectl warren`, and its connection to the cluster.

mod dump;
mod explain;
mod peer;
mod tables;

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use clap::{CommandFactory, Parser, Subcommand};
use kube::api::ListParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Config, Resource, ResourceExt};
use warren_admin_cli::peer::PeerArgs;
use warren_admin_cli::{Command as Admin, Generate, Output, OverviewArgs};
use warren_crds::MucService;
use warren_terminal::{Escaped, SafeWriter};

use crate::gateway::client::GatewayClient;

const PROGRAM: &str = "kubectl warren";

/// Inspects and administers Warren's chat services.
#[derive(Debug, Parser)]
#[command(name = "kubectl-warren", bin_name = PROGRAM, version, max_term_width = 100)]
#[command(mut_subcommand("rooms", |rooms| rooms.about(
    "List the FederatedRooms and the rooms that outlive theirs; with --output, list all rooms of the running service"
)))]
#[command(mut_subcommand("peers", |peers| peers.about(
    "List the equal sites and FederationPeers; with --all or --output, list each peering of the running service with its backlog and lag"
)))]
pub struct Args {
    /// Namespace to use. Default: the namespace of the context
    #[arg(long, short, global = true, value_name = "NAME")]
    namespace: Option<String>,
    /// Cover all namespaces, with status, rooms and peers
    #[arg(long, short = 'A', global = true)]
    all_namespaces: bool,
    /// MucService to use. Default: the only one in the namespace
    #[arg(long, global = true, value_name = "NAME")]
    service: Option<String>,
    /// Kubeconfig context to use
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
    /// Kubeconfig file to use. Default: KUBECONFIG, or ~/.kube/config
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// User to impersonate
    #[arg(long = "as", global = true, value_name = "USER")]
    as_user: Option<String>,
    /// Group to impersonate; can be repeated
    #[arg(long, global = true, value_name = "GROUP")]
    as_group: Vec<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Admin(Admin),
    /// Pair this site with another, test a peer, or revoke one
    Peer(PeerArgs),
    /// Explain why a room is not ready, and suggest the next command
    Explain {
        /// Name of the FederatedRoom
        room: String,
    },
    #[command(flatten)]
    Generate(Generate),
}

/// Runs the command, and prints its result or its error.
pub async fn run(args: &Args) -> ExitCode {
    execute(args).await.unwrap_or_else(|error| {
        remark(format_args!("{error:#}"));
        ExitCode::FAILURE
    })
}

async fn execute(args: &Args) -> anyhow::Result<ExitCode> {
    let text = match &args.command {
        Command::Admin(command @ Admin::Status(_)) if args.all_namespaces => {
            return status_of_all(&Target::new(args).await?, command).await;
        }
        Command::Generate(generate) => return generate.run(Args::command()).map(|()| ExitCode::SUCCESS),
        // These two commands and `explain` read the custom resources directly, so they also work without pods.
        Command::Admin(Admin::Rooms(Output { output: None })) => tables::rooms(&Target::new(args).await?).await?,
        Command::Admin(Admin::Peers(OverviewArgs { all: false, output: Output { output: None } })) => {
            tables::peers(&Target::new(args).await?).await?
        }
        _ if args.all_namespaces => {
            bail!(
                "--all-namespaces works only with status, and with rooms and peers without --output or --all; pass -n instead"
            )
        }
        Command::Peer(peer_args) => return Box::pin(peer::run(args, peer_args)).await,
        Command::Explain { room } => explain::run(&Target::new(args).await?, room).await?,
        Command::Admin(command) => {
            if let Some(result) = warren_admin_cli::run_without_service(command, PROGRAM) {
                return result;
            }
            let target = Target::new(args).await?;
            let service = only_service(target.services().await?, &target.namespace)?;
            if matches!(command, Admin::Backup(_))
                && let Some(dumper) = Box::pin(dump::Dumper::find(args, &target, &service)).await?
            {
                return warren_admin_cli::run(command, Arc::new(dumper), PROGRAM).await;
            }
            let gateway = GatewayClient::new(target.client, &service)?;
            return warren_admin_cli::run(command, Arc::new(gateway), PROGRAM).await;
        }
    };
    // A closed pipe (`| head`) is not an error.
    drop(SafeWriter(io::stdout()).write_all(text.as_bytes()));
    Ok(ExitCode::SUCCESS)
}

/// Prints the status of each service in turn. It fails if any of them does.
async fn status_of_all(target: &Target, command: &Admin) -> anyhow::Result<ExitCode> {
    let services = target.services().await?;
    ensure!(!services.is_empty(), "there is no MucService in any namespace");
    let mut code = ExitCode::SUCCESS;
    for (index, service) in services.iter().enumerate() {
        let name = format!("MucService {}/{}", service.namespace().unwrap_or_default(), service.name_any());
        if matches!(command, Admin::Status(args) if args.output.output.is_none()) {
            let gap = if index == 0 { "" } else { "\n" };
            // A closed pipe (`| head`) is not an error.
            drop(writeln!(SafeWriter(io::stdout()), "{gap}{name}\n"));
        }
        let status = async {
            let gateway = GatewayClient::new(target.client.clone(), service)?;
            warren_admin_cli::run(command, Arc::new(gateway), PROGRAM).await
        };
        let result = status.await.inspect_err(|error| remark(format_args!("{name}: {error:#}")));
        if result.ok() != Some(ExitCode::SUCCESS) {
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}

fn remark(text: std::fmt::Arguments<'_>) {
    // If standard error is closed, the exit code still reports a failure.
    let _ = writeln!(io::stderr(), "{PROGRAM}: {}", Escaped(text));
}

/// The part of a cluster that a command concerns.
struct Target {
    client: Client,
    namespace: String,
    all_namespaces: bool,
    /// The value of `--service`.
    service: Option<String>,
}

impl Target {
    async fn new(args: &Args) -> anyhow::Result<Self> {
        let options = KubeConfigOptions { context: args.context.clone(), ..KubeConfigOptions::default() };
        let mut config = match &args.kubeconfig {
            Some(path) => {
                let load = async { Config::from_custom_kubeconfig(Kubeconfig::read_from(path)?, &options).await };
                load.await.with_context(|| format!("cannot load the kubeconfig {}", path.display()))?
            }
            // Like kubectl, fall back to the service account when running in a pod.
            None => Config::from_kubeconfig(&options)
                .await
                .or_else(|error| Config::incluster().ok().filter(|_| args.context.is_none()).ok_or(error))
                .context("cannot load a kubeconfig; set KUBECONFIG or create ~/.kube/config")?,
        };
        if let Some(user) = &args.as_user {
            config.auth_info.impersonate = Some(user.clone());
        }
        if !args.as_group.is_empty() {
            config.auth_info.impersonate_groups = Some(args.as_group.clone());
        }
        // The client would otherwise retry for minutes while the operator is down.
        config.default_retry = false;
        let namespace = args.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        Ok(Self {
            client: Client::try_from(config)?,
            namespace,
            all_namespaces: args.all_namespaces,
            service: args.service.clone(),
        })
    }

    /// The objects of one kind in the selected namespaces.
    fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        let client = self.client.clone();
        if self.all_namespaces { Api::all(client) } else { Api::namespaced(client, &self.namespace) }
    }

    /// Returns the MucService that `--service` names, or else all in the selected namespaces.
    async fn services(&self) -> anyhow::Result<Vec<MucService>> {
        let Self { namespace, service, .. } = self;
        let api = self.api::<MucService>();
        let Some(name) = service else { return Ok(api.list(&ListParams::default()).await.map_err(plain)?.items) };
        if self.all_namespaces {
            let named = ListParams::default().fields(&format!("metadata.name={name}"));
            return Ok(api.list(&named).await.map_err(plain)?.items);
        }
        let Some(service) = api.get_opt(name).await.map_err(plain)? else {
            bail!("there is no MucService {name} in namespace {namespace}; kubectl get mucs -n {namespace} lists them");
        };
        Ok(vec![service])
    }
}

/// Reduces an error of the API server to its message.
fn plain(error: kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => anyhow::Error::msg(status.message),
        error => error.into(),
    }
}

fn only_service(services: Vec<MucService>, namespace: &str) -> anyhow::Result<MucService> {
    match <[_; 1]>::try_from(services) {
        Ok([service]) => Ok(service),
        Err(none) if none.is_empty() => {
            bail!("there is no MucService in namespace {namespace}; find one with kubectl get mucs -A, and pass -n")
        }
        Err(several) => {
            let names: Vec<_> = several.iter().map(ResourceExt::name_any).collect();
            bail!("namespace {namespace} has several MucServices; pass --service with one of: {}", names.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn global_flags_do_not_collide_with_those_of_the_shared_commands() {
        Args::command().debug_assert();
    }
}
