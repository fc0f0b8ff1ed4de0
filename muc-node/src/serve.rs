//! `muc-node serve`: the parts, put together in the order in which they need one another.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use tokio::runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::spawn_blocking;

use crate::admin::{self, Admin};
use crate::apply::{DepthArgs, Review, Wanted};
use crate::cluster::Cluster;
use crate::control::{self, Control, await_service};
use crate::driver::Driver;
use crate::health::Health;
use crate::link::Links;
use crate::listener::{self, ControlArgs, TlsArgs};
use crate::member::{Entry, Member, MemberArgs};
use crate::mesh::listen::MeshArgs;
use crate::metrics::Metrics;
use crate::reload::{Source, follow};
use crate::s2s::S2sArgs;
use crate::s2s::secrets::{self, Secrets};
use crate::stop::{Signals, stop};
use crate::store::StoreUrl;
use crate::{apply, clock, entropy, store};

use warren_crds::types::DurationText;
use warren_mesh::grpc::{PeerOptions, Peers};
use warren_model::{Incarnation, ServiceConfig, Transport};
use warren_node::{Node, Settings};
use warren_store::{Backend, Postgres, PostgresOptions, Reader};

/// What `serve` needs to know.
#[derive(Clone, Debug, Args)]
pub struct ServeArgs {
    /// Directory of manifests (or one file) to apply before serving: MucService, FederationPeer, FederatedRoom and
    /// Secret, the same YAML that kubectl takes. What is stored and not in there any more is removed. Without it the
    /// node serves what is stored
    #[arg(long, env = "WARREN_MANIFESTS", value_name = "DIR")]
    manifests: Option<PathBuf>,
    #[command(flatten)]
    depth: DepthArgs,
    /// Where everything is kept. sqlite:FILE for one node: the file is made if it is not there, and
    /// sqlite:FILE?max_page_count=N bounds it to N pages of 4 KiB. postgres://USER:PASSWORD@HOST/DATABASE for several
    /// nodes, each of which has a part of the rooms; of TLS it may hold sslmode and sslrootcert. Prefer the
    /// environment for a password
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: StoreUrl,
    /// The domain that this node is to serve, when somebody else tells it everything: the operator does, and gives this
    /// flag to the pods that it makes. A database that belongs to another service is refused
    #[arg(long, env = "WARREN_DOMAIN", value_name = "DOMAIN", value_parser = domain)]
    domain: Option<String>,
    /// Where the admin listener answers /live, /ready and /metrics: an address and port, or "off"
    #[arg(long, env = "WARREN_ADMIN", value_name = "ADDR", default_value = "127.0.0.1:9180")]
    admin: AdminAddr,
    /// Longest wait between two attempts to reach the XMPP server, such as 500ms or 15s
    #[arg(long, env = "WARREN_RECONNECT_MAX", value_name = "TIME", default_value = "15s", value_parser = time)]
    reconnect_max: Duration,
    #[command(flatten)]
    s2s: S2sArgs,
    #[command(flatten)]
    control: ControlArgs,
    #[command(flatten)]
    mesh: MeshArgs,
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    member: MemberArgs,
}

/// A node that waits for its service looks into the store so often.
const LOOK: Duration = Duration::from_millis(500);

/// Parses a duration in the notation of manifests.
pub(crate) fn time(text: &str) -> Result<Duration, &'static str> {
    DurationText(text.to_owned()).parse().ok_or("write numbers with the units ms, s, m or h, such as 500ms or 1m30s")
}

/// An address, or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AdminAddr(Option<SocketAddr>);

impl FromStr for AdminAddr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "off" => Ok(Self(None)),
            _ => text.parse().map(|addr| Self(Some(addr))).map_err(|_| {
                "write an IP address and a port such as 127.0.0.1:9180, [::]:9180 or 0.0.0.0:9180, or off".to_owned()
            }),
        }
    }
}

/// Serves until SIGTERM or SIGINT.
///
/// # Errors
/// One text for people.
pub fn run(args: &ServeArgs) -> anyhow::Result<()> {
    args.member.warn_if_deprecated();
    let runtime = runtime::Builder::new_current_thread().enable_all().build().context("the event loop cannot start")?;
    let result = runtime.block_on(serve(args));
    // A start that was given up may still be at work; each of its steps is whole or nothing.
    runtime.shutdown_background();
    result
}

async fn serve(args: &ServeArgs) -> anyhow::Result<()> {
    let mut signals = Signals::install().context("signals cannot be handled")?;
    let health = Arc::new(Health::default());
    let mut member = None;
    let served = serve_as(args, &mut signals, &health, &mut member).await;
    if let Some(member) = member {
        // Whatever has ended us, another one may go on at once.
        spawn_blocking(|| member.leave()).await.context("the end of the heartbeats")?;
    }
    served
}

async fn serve_as(
    args: &ServeArgs,
    signals: &mut Signals,
    health: &Arc<Health>,
    member: &mut Option<Member>,
) -> anyhow::Result<()> {
    // One that comes during the start is followed after it.
    let mut hangups = signal(SignalKind::hangup()).context("signals cannot be handled")?;
    let metrics = Metrics::default();
    let (mut driver, control, plan, secrets, _listening) = tokio::select! {
        biased;
        signal = signals.next() => {
            tracing::info!(signal, "stopped during the start");
            return Ok(());
        }
        begun = begin(args, health, &metrics, member) => begun?,
    };
    let signal = tokio::select! {
        biased;
        signal = signals.next() => signal,
        ended = serve_node(args, &mut driver, &control, (plan, secrets), health, &mut hangups) => match ended? {},
    };
    tracing::info!(signal, "stopping");
    health.stopping();
    tokio::select! {
        stopped = stop(&mut driver) => stopped?,
        signal = signals.next() => tracing::warn!(signal, "a second signal: stopping without good-byes"),
    }
    if let Some(cluster) = driver.leave() {
        cluster.shutdown().await;
    }
    driver.stop();
    tracing::info!("stopped");
    Ok(())
}

/// A store that was opened.
enum Store {
    /// It is ours alone.
    Alone(Box<store::Opened>),
    /// Other nodes work on it too.
    Shared(Box<Postgres>),
}

/// From settings to a node that knows everything it knew before.
async fn begin(
    args: &ServeArgs,
    health: &Arc<Health>,
    metrics: &Metrics,
    member: &mut Option<Member>,
) -> anyhow::Result<(Driver, Control, apply::Plan, Secrets, Option<listener::Listening>)> {
    if args.manifests.is_some() && args.control.control.is_some() {
        bail!("--manifests and --control are two masters: leave one out");
    }
    if args.mesh.mesh.is_some() && matches!(args.store, StoreUrl::Sqlite { .. }) {
        bail!("--mesh is for nodes that share a store (postgres://…); a node with sqlite: is alone");
    }
    args.mesh.security(&args.tls)?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), store = %args.store, "starting");
    if let AdminAddr(Some(addr)) = args.admin {
        let admin = Admin { health: health.clone(), metrics: metrics.exposed() };
        let addr = admin::start(addr, admin)?;
        tracing::info!(%addr, "the admin listener is up");
    }
    // Before anything is opened: what is wrong here should not first take over from a node that works.
    let (manifests, depth) = (args.manifests.clone(), args.depth);
    let wanted = blocking(move || manifests.as_deref().map(|path| Wanted::read(path, depth)).transpose()).await?;
    let me = Incarnation(u128::from_be_bytes(entropy::bytes()?));
    let (store, plan) = open(args, wanted, me).await?;
    health.store_open();

    let incarnation = u64::from_be_bytes(entropy::bytes()?);
    let (control, mut calls) = control::channel();
    let listening = listener::start(&args.control, &args.tls, args.member.name(), control.clone(), incarnation)?;
    let (service, first) = if let Some(service) = &plan.service {
        (service.clone(), None)
    } else {
        tracing::info!("no MucService is stored: waiting for one");
        tokio::select! {
            called = await_service(&mut calls) => {
                let (service, call) = called.context("the control listener has ended")?;
                (service, Some(call))
            }
            service = told_elsewhere(&store) => (service?, None),
        }
    };

    let domain = service.domain.clone();
    let (opened, cluster, secrets) = match store {
        Store::Alone(opened) => (*opened, None, secrets::own()?),
        Store::Shared(postgres) => {
            let (opened, cluster, secrets) = enter(args, (*postgres, me, &service), health, member).await?;
            (opened, Some(cluster), secrets)
        }
    };
    let settings = Settings {
        me,
        alone: cluster.is_none(),
        epochs: opened.epochs,
        seed: entropy::bytes()?,
        lane: opened.lane,
        shard: warren_shard::Settings::default(),
        egress: warren_egress::Settings::default(),
    };
    let stored = opened.stored;
    tracing::info!(
        lane = %settings.lane,
        objects = stored.registry.len(),
        occupied_rooms = stored.occupied.len(),
        "the store is open"
    );
    let threads = store::Store::start(opened.backend, opened.lane, &domain)?;
    let mut requests = Vec::new();
    let node = Node::new(&domain, settings, stored, clock::now(), &mut requests);
    let mut driver = Driver::new(node, requests, threads, calls, health.clone(), metrics.clone())?;
    driver.first(first);
    driver.join(cluster);
    Ok((driver, control, plan, secrets, listening))
}

/// Opens the store, and works out what is to be applied.
async fn open(args: &ServeArgs, wanted: Option<Wanted>, me: Incarnation) -> anyhow::Result<(Store, apply::Plan)> {
    let awaited = args.control.control.is_some();
    match args.store.clone() {
        StoreUrl::Sqlite { path, max_pages } => {
            blocking(move || {
                let mut opened = store::open(&path, max_pages, me)?;
                let plan = apply::plan(&opened.stored.registry, wanted, awaited)?;
                Review::of(&plan, &mut *opened.backend)?.enforce()?;
                Ok((Store::Alone(Box::new(opened)), plan))
            })
            .await
        }
        StoreUrl::Postgres(dsn) => {
            let (_, ttl) = args.member.check()?;
            if args.mesh.mesh.is_none() {
                bail!("--mesh is missing: nodes that share a store speak to one another, even while there is only one");
            }
            let declared = wanted.as_ref().map(Wanted::service).transpose()?.map(|service| service.domain.to_string());
            let domain = declared.or_else(|| args.domain.clone());
            blocking(move || {
                let idle = (ttl / 2).min(Duration::from_secs(1));
                let mut postgres = Postgres::open(&dsn, PostgresOptions { idle, ..PostgresOptions::default() })?;
                if let Some(domain) = domain {
                    postgres.belong_to(&domain)?;
                }
                let plan = apply::plan(&warren_node::registry(postgres.objects()?), wanted, awaited)?;
                Review::of(&plan, &mut postgres)?.enforce()?;
                Ok((Store::Shared(Box::new(postgres)), plan))
            })
            .await
        }
    }
}

/// Another node of the same store was told which service it is.
async fn told_elsewhere(store: &Store) -> anyhow::Result<ServiceConfig> {
    let Store::Shared(postgres) = store else { return std::future::pending().await };
    loop {
        tokio::time::sleep(LOOK).await;
        let mut reader = match postgres.reader() {
            Ok(reader) => reader,
            Err(error) => {
                tracing::warn!(%error, "the store cannot be looked into: tried again");
                continue;
            }
        };
        let service = blocking(move || {
            let stored = warren_node::registry(reader.objects()?);
            Ok(apply::one_service("the store", stored.services()).ok())
        });
        if let Some(service) = service.await? {
            return Ok(service);
        }
    }
}

/// Enters a store that other nodes work on.
async fn enter(
    args: &ServeArgs,
    (mut postgres, me, service): (Postgres, Incarnation, &ServiceConfig),
    health: &Arc<Health>,
    member: &mut Option<Member>,
) -> anyhow::Result<(store::Opened, Cluster, Secrets)> {
    let (name, ttl) = args.member.check()?;
    let bound = args.mesh.bind(&args.tls)?.context("--mesh is missing")?;
    let options = PeerOptions::new(me, (name, &service.domain), bound.listener, (bound.server, bound.client));
    let sessions = Peers::start(options).context("no sessions with other nodes")?;
    let address = bound.address;
    tracing::info!(address, "other nodes are spoken to");
    let home = warren_node::home(&service.domain, matches!(service.transport, Transport::S2s(_)));
    let entry = Entry { me, name: name.to_owned(), address, ttl, home };
    let pulse = health.clone();
    let domain = service.domain.clone();
    let (opened, entered, news, secrets) = blocking(move || {
        postgres.belong_to(&domain)?;
        let secrets = secrets::shared(postgres.cluster(PostgresOptions::default()))?;
        // Heartbeats that take long are of no use: others have given us up by then.
        let soon = PostgresOptions { connect: ttl / 3, answer: ttl / 3, idle: (ttl / 3).min(Duration::from_secs(1)) };
        let connections = (postgres.cluster(soon), postgres.cluster(soon));
        let (entered, lane, news) = Member::start(connections, &entry, pulse)?;
        tracing::info!(database = postgres.name(), incarnation = %me, "entered");
        Ok((store::begin(postgres, lane)?, entered, news, secrets))
    })
    .await?;
    let cluster = Cluster::new(me, (entered.handle(), entered.lease(), news), sessions);
    *member = Some(entered);
    Ok((opened, cluster, secrets))
}

/// Reading files and waiting for disks and databases, away from the loop, which listens to signals.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    spawn_blocking(work).await.context("the start has failed")?
}

/// A domain as addresses have it.
pub(crate) fn domain(text: &str) -> Result<String, jid::Error> {
    Ok(jid::DomainPart::new(text)?.to_string())
}

/// Applies the manifests, then connects and serves.
async fn serve_node(
    args: &ServeArgs,
    driver: &mut Driver,
    control: &Control,
    (plan, secrets): (apply::Plan, Secrets),
    health: &Health,
    hangups: &mut Signal,
) -> anyhow::Result<std::convert::Infallible> {
    if !plan.steps.is_empty() {
        tokio::select! {
            biased;
            ended = driver.run() => match ended? {},
            applied = apply::execute(control, plan.steps) => applied?,
        }
    }
    health.manifests_applied();
    let seed = u64::from_be_bytes(entropy::bytes()?);
    driver.connect(Links { retry_max: args.reconnect_max, seed, s2s: args.s2s.clone(), secrets });
    let source =
        args.manifests.clone().map(|manifests| Source { manifests, depth: args.depth, store: args.store.clone() });
    match follow(driver, control, hangups, source).await? {}
}
