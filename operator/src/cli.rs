//! The operator's command line (flags, environment variables and exit codes), and its startup and shutdown.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Parser;
use data_encoding::HEXLOWER;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;
use tracing_subscriber::EnvFilter;
use warren_crds::status::GatewayRef;
use warren_terminal::{Escaped, EscapedFields};

use crate::admin::{self, Health};
use crate::api::Writer;
use crate::engine::{self, Settings};
use crate::gateway::{Gateway, is_dns_label};
use crate::lease::{Campaign, Election};
use crate::metrics::Metrics;
use crate::stores::Watches;
use crate::workload::{IpFamily, PodDefaults};

/// Half of the time that shutdown waits for the Lease to be released.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Reconciles MucService, FederationPeer and FederatedRoom resources into running chat rooms, and reports their status.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "warren-operator",
    version,
    max_term_width = 100,
    after_help = "\
Exit codes: 0 after SIGTERM; 1 after an error or the loss of leadership, with the reason on standard error; \
2 for an invalid command line."
)]
pub struct Args {
    /// Kubeconfig file for the API server. Default: the in-cluster configuration
    #[arg(long, env = "KUBECONFIG", value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Namespaces to watch, separated by commas. Default: all
    #[arg(long, env = "WARREN_NAMESPACE", value_name = "NAME", value_delimiter = ',')]
    namespace: Vec<String>,
    /// Namespace of the Lease for leader election
    #[arg(long, env = "WARREN_LEASE_NAMESPACE", value_name = "NAME", default_value = "warren-system")]
    lease_namespace: String,
    /// Name of the Lease for leader election
    #[arg(long, env = "WARREN_LEASE", value_name = "NAME", default_value = "warren-operator")]
    lease: String,
    /// Name of this instance in the Lease and in Events. Default: the host name
    #[arg(long, env = "WARREN_NAME", value_name = "NAME")]
    name: Option<String>,
    /// Node image for services that do not set spec.image
    #[arg(long, env = "WARREN_IMAGE", value_name = "IMAGE", default_value = concat!("localhost/muc-node:", env!("CARGO_PKG_VERSION")))]
    image: String,
    /// Set no user or group ids in the pods of services that do not set spec.podTemplate.omitFixedIds, as OpenShift
    /// requires
    #[arg(long, env = "WARREN_OMIT_FIXED_IDS")]
    omit_fixed_ids: bool,
    /// Primary IP family of the cluster. Default: IPv6 if POD_IP or KUBERNETES_SERVICE_HOST is an IPv6 address
    #[arg(long, env = "WARREN_IP_FAMILY", value_name = "FAMILY", ignore_case = true)]
    ip_family: Option<IpFamily>,
    /// Connect to pods without TLS if their MucService has no certificate; loopback addresses only
    #[arg(long, env = "WARREN_CONTROL_PLAINTEXT")]
    control_plaintext: bool,
    /// Maximum status updates per second, with a burst of ten times as many
    #[arg(long, env = "WARREN_STATUS_RATE", value_name = "N", default_value = "20")]
    status_rate: u32,
    /// Listen address for /live, /ready and /metrics
    #[arg(long, env = "WARREN_ADMIN", value_name = "ADDR", default_value = "127.0.0.1:9181")]
    admin: SocketAddr,
    /// Listen address for the calls of kubectl warren. Default: none
    #[arg(long, env = "WARREN_GATEWAY", value_name = "ADDR", requires = "gateway_service")]
    gateway: Option<SocketAddr>,
    /// Service whose port named gateway leads to --gateway on all replicas
    #[arg(long, env = "WARREN_GATEWAY_SERVICE", value_name = "NAMESPACE/NAME", requires = "gateway")]
    #[arg(value_parser = parse_service)]
    gateway_service: Option<GatewayRef>,
    /// Log filter, such as info or "info,warren_operator=debug"
    #[arg(long, env = "WARREN_LOG", value_name = "FILTER", default_value = "info")]
    log: String,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Clone, Debug, clap::Subcommand)]
enum Command {
    /// Run a hook of the Helm charts instead of the operator
    #[command(subcommand)]
    Chart(crate::chart::Hook),
}

fn parse_service(text: &str) -> Result<GatewayRef, &'static str> {
    let (namespace, name) = text
        .split_once('/')
        .filter(|(namespace, name)| is_dns_label(namespace) && is_dns_label(name))
        .ok_or("expected a namespace and a name, such as warren-system/warren-gateway")?;
    Ok(GatewayRef { namespace: namespace.to_owned(), name: name.to_owned() })
}

/// Runs the operator until SIGTERM, SIGINT or a fatal error.
pub fn run(args: &Args) -> ExitCode {
    let result = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("cannot start the async runtime")
        .and_then(|runtime| {
            let result = runtime.block_on(operate(args));
            runtime.shutdown_background();
            result
        });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If standard error is closed, the exit code still reports the failure.
            let _ = writeln!(io::stderr(), "warren-operator: {}", Escaped(format_args!("{error:#}")));
            ExitCode::FAILURE
        }
    }
}

async fn connect(args: &Args) -> anyhow::Result<Client> {
    let mut config = match &args.kubeconfig {
        Some(path) => {
            let file = Kubeconfig::read_from(path).with_context(|| path.display().to_string())?;
            Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await?
        }
        None => Config::incluster().context("not running in a pod; pass --kubeconfig")?,
    };
    // Disable the client's retries, because the work queue already retries a failed reconciliation. Retries inside the
    // client would block a worker for minutes.
    config.default_retry = false;
    Client::try_from(config).context("cannot create the API client")
}

async fn operate(args: &Args) -> anyhow::Result<()> {
    if let Some(Command::Chart(hook)) = &args.command {
        return hook.run(connect(args).await?).await;
    }
    let filter = EnvFilter::try_new(&args.log).context("--log")?;
    tracing_subscriber::fmt()
        .fmt_fields(EscapedFields)
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_ansi(false)
        .init();
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let stop = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    let mut stop = std::pin::pin!(stop);

    let metrics = Metrics::default();
    let ready = Health::default();
    let addr = admin::start(args.admin, ready.clone(), metrics.clone())?;
    tracing::info!(%addr, version = env!("CARGO_PKG_VERSION"), commit = warren_admin_cli::build::commit(), "the admin listener is up");
    let client = connect(args).await?;
    let host = || std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned();
    let pod = args.name.clone().unwrap_or_else(host);
    let mut random = [0; 4];
    getrandom::fill(&mut random).map_err(|e| anyhow::anyhow!("cannot generate random bytes: {e}"))?;
    let identity = format!("{pod}-{}", HEXLOWER.encode(&random));

    let watching = Watches::start(&client, &args.namespace);
    tokio::select! {
        () = watching.stores.ready() => {}
        () = &mut stop => return Ok(()),
    }
    if let Some(addr) = args.gateway {
        let (stores, namespaces) = (watching.stores.clone(), args.namespace.clone());
        let addr = Gateway::new(client.clone(), stores, namespaces, args.control_plaintext).start(addr)?;
        tracing::info!(%addr, "the gateway is up");
    }
    ready.set_ready();
    tracing::info!("caches are synced");

    let (lease_args, lease_metrics) = (args.clone(), metrics.clone());
    let (mut campaign, mut leadership) = Campaign::start(async move {
        let Args { lease_namespace, lease, .. } = &lease_args;
        Ok(Election::new(connect(&lease_args).await?, lease_namespace, lease, identity, lease_metrics))
    })
    .await?;
    let ip_family = args.ip_family.unwrap_or_else(|| IpFamily::detect(|name| std::env::var(name).ok()));
    let pods = PodDefaults { image: args.image.clone(), omit_fixed_ids: args.omit_fixed_ids, ip_family };
    let settings = Settings {
        namespaces: args.namespace.clone(),
        pods,
        plaintext: args.control_plaintext,
        gateway: args.gateway_service.clone(),
    };
    let lead = async {
        let leading = async {
            leadership.gained().await;
            metrics.set_leader(true);
            let writer = Writer::new(client, leadership.clone(), metrics.clone(), args.status_rate, pod);
            let working = engine::run(writer, watching, ready, metrics.clone(), settings);
            tokio::select! {
                () = working => "a reconciliation worker stopped unexpectedly",
                () = leadership.lost() => "lost leadership; exiting to be restarted",
            }
        };
        tokio::select! {
            () = campaign.failed() => "leader election stopped unexpectedly",
            cause = leading => cause,
        }
    };
    tokio::select! {
        cause = lead => bail!(cause),
        () = &mut stop => {}
    }
    tracing::info!("stopping");
    // Leaving the `select!` above dropped the `lead` future, which stopped the reconciliation loop. Nothing can
    // therefore write to the API server after the Lease is released.
    drop(timeout(SHUTDOWN_GRACE_PERIOD * 2, campaign.resign()).await);
    Ok(())
}
