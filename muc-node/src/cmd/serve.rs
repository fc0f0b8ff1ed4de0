//! `muc-node serve`: starts the parts of a node in dependency order and runs it until shutdown.

mod reload;
mod shutdown;
mod wait;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::spawn_blocking;
use warren_mesh::grpc::{PeerOptions, Peers};
use warren_model::{Incarnation, ServiceConfig, Transport};
use warren_node::{Node, Settings};
use warren_store::{Backend, Postgres, PostgresOptions, Reader, StoreError};
use warren_web::{PushSender, Web};

use self::reload::{Source, run_with_reloads};
use self::shutdown::{Signals, shut_down};
use self::wait::{WaitArgs, open_postgres};
use crate::admin::api::socket::ServerSocketArgs;
use crate::admin::api::{Api, Mesh};
use crate::admin::health::Health;
use crate::admin::metrics::Metrics;
use crate::admin::{self, Admin};
use crate::args::{TlsArgs, parse_domain, parse_duration};
use crate::c2s::{C2s, C2sArgs};
use crate::cluster::Cluster;
use crate::cluster::member::{Member, MemberArgs, Registration};
use crate::cluster::mesh::listener::MeshArgs;
use crate::control::apply::{self, DepthArgs, DesiredState, Review};
use crate::control::listener::{self, ControlArgs};
use crate::control::{self, Control, await_service};
use crate::driver::Driver;
use crate::link::LinkOptions;
use crate::link::s2s::S2sArgs;
use crate::link::s2s::secrets::{self, Secrets};
use crate::store::StoreUrl;
use crate::web_host::{WebArgs, WebHost};
use crate::{accounts, entropy, store};

/// The arguments of `serve`.
#[derive(Clone, Debug, Args)]
pub struct ServeArgs {
    /// Directory of manifests (or one file) to apply before serving: MucService, FederationPeer, FederatedRoom and
    /// Secret, in the same YAML as for kubectl. Stored objects that are missing from the manifests are removed. Without
    /// this flag, the node serves the stored configuration
    #[arg(long, env = "WARREN_MANIFESTS", value_name = "DIR")]
    manifests: Option<PathBuf>,
    #[command(flatten)]
    depth: DepthArgs,
    /// The database. Use sqlite:FILE for a single node: the file is created if necessary, and
    /// sqlite:FILE?max_page_count=N limits it to N pages of 4 KiB. Use postgres://USER:PASSWORD@HOST/DATABASE for
    /// several nodes; sslmode and sslrootcert configure TLS. Prefer the environment variable if the URL contains a
    /// password
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: StoreUrl,
    #[command(flatten)]
    wait: WaitArgs,
    /// The domain to serve when the configuration arrives through --control. The operator sets this flag on its pods. A
    /// database that belongs to another domain is refused
    #[arg(long, env = "WARREN_DOMAIN", value_name = "DOMAIN", value_parser = parse_domain)]
    domain: Option<String>,
    /// Address and port of the admin listener, which serves /live, /ready and /metrics, or "off"
    #[arg(long, env = "WARREN_ADMIN", value_name = "ADDR", default_value = "127.0.0.1:9180")]
    admin: AdminAddr,
    #[command(flatten)]
    socket: ServerSocketArgs,
    /// Maximum delay between attempts to connect to the XMPP server, such as 500ms or 15s
    #[arg(long, env = "WARREN_RECONNECT_MAX", value_name = "TIME", default_value = "15s", value_parser = parse_duration)]
    reconnect_max: Duration,
    #[command(flatten)]
    s2s: S2sArgs,
    #[command(flatten)]
    c2s: C2sArgs,
    #[command(flatten)]
    pub(super) web: WebArgs,
    #[command(flatten)]
    control: ControlArgs,
    #[command(flatten)]
    mesh: MeshArgs,
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    member: MemberArgs,
}

/// How often a node without a MucService checks whether another node has stored one.
const SERVICE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The value of `--admin`. `None` means "off".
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
/// If the node cannot start, or stops because of a fatal error.
pub fn run(args: &ServeArgs) -> anyhow::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build().context("cannot start the event loop")?;
    let result = runtime.block_on(serve(args));
    // An interrupted startup may still be running a blocking step. Each step is atomic, so it is safe not to wait for
    // it.
    runtime.shutdown_background();
    result
}

async fn serve(args: &ServeArgs) -> anyhow::Result<()> {
    // Install the SIGHUP handler first, so that a SIGHUP during startup triggers a reload afterwards instead of ending
    // the process.
    let hangups = signal(SignalKind::hangup()).context("cannot install signal handlers")?;
    let mut signals = Signals::install().context("cannot install signal handlers")?;
    let health = Arc::new(Health::default());
    let mut member = None;
    let served = Box::pin(serve_until_signal(args, &mut signals, hangups, &health, &mut member)).await;
    if let Some(member) = member {
        // Leave the cluster even after an error, so that another node can take over immediately.
        spawn_blocking(|| member.leave()).await.context("cannot stop the membership threads")?;
    }
    served
}

/// Gives a rarely ready future its own waker. `select!` would otherwise poll it in each turn of the event loop.
async fn poll_when_woken<T>(future: impl Future<Output = T>) -> T {
    FuturesUnordered::from_iter([future]).select_next_some().await
}

async fn serve_until_signal(
    args: &ServeArgs,
    signals: &mut Signals,
    mut hangups: Signal,
    health: &Arc<Health>,
    member: &mut Option<Member>,
) -> anyhow::Result<()> {
    let metrics = Metrics::default();
    let Started { web, api, account_threads, mut driver, control, plan, secrets, _listening } = tokio::select! {
        biased;
        signal = signals.next() => {
            tracing::info!(signal, "stopped during startup");
            return Ok(());
        }
        started = start_node(args, health, &metrics, member) => started?,
    };
    let signal = tokio::select! {
        biased;
        signal = poll_when_woken(signals.next()) => signal,
        ended = serve_node(args, &mut driver, &control, (plan, secrets), health, &mut hangups) => match ended? {},
    };
    tracing::info!(signal, "stopping");
    health.set_stopping();
    tokio::select! {
        stopped = shut_down(&mut driver) => stopped?,
        signal = signals.next() => tracing::warn!(signal, "received a second signal; skipping the graceful shutdown"),
    }
    if let Some(cluster) = driver.take_cluster() {
        cluster.shutdown().await;
    }
    // These must close their connections before the store does, or SQLite leaves its write-ahead log behind.
    drop((web, api, account_threads));
    driver.stop();
    tracing::info!("stopped");
    Ok(())
}

/// An open store.
enum Store {
    /// A SQLite file, which only this node uses.
    Exclusive(Box<store::Opened>),
    /// A PostgreSQL database, which other nodes may use too.
    Shared(Box<Postgres>),
}

/// A node that is ready to apply its manifests and serve.
struct Started {
    web: Web,
    api: Api,
    account_threads: accounts::Threads,
    driver: Driver,
    control: Control,
    plan: apply::Plan,
    secrets: Secrets,
    _listening: Option<listener::ListenerGuard>,
}

/// Starts the listeners, opens the store and creates the node from the stored state.
async fn start_node(
    args: &ServeArgs,
    health: &Arc<Health>,
    metrics: &Metrics,
    member: &mut Option<Member>,
) -> anyhow::Result<Started> {
    if args.manifests.is_some() && args.control.control.is_some() {
        bail!("--manifests and --control both provide the configuration: use only one of them");
    }
    if args.mesh.mesh.is_some() && matches!(args.store, StoreUrl::Sqlite { .. }) {
        bail!("--mesh requires a shared store (postgres://…); a SQLite store supports only one node");
    }
    args.mesh.security(&args.tls)?;
    args.c2s.validate()?;
    args.web.validate(&args.c2s)?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), store = %args.store, "starting");
    health.observations().web().watch_web_client(args.web.config()?.web_client);
    admin::status::monitor::start(
        health,
        args.s2s.certificate_files(),
        args.tls.files(),
        args.c2s.certificate_files(),
    )?;
    if let AdminAddr(Some(addr)) = args.admin {
        let admin = Admin { health: health.clone(), metrics: metrics.exporter(health.clone()) };
        let addr = admin::start(addr, admin)?;
        tracing::info!(%addr, "the admin listener is up");
    }
    let (control, mut calls) = control::channel();
    let api = Api::start(
        &args.socket,
        args.member.name(),
        &args.store,
        args.manifests.as_deref(),
        health.clone(),
        control.clone(),
    )?;
    // Validate the manifests before opening the store. Opening it can displace a healthy node that is running on it.
    // That node should keep running if this one is going to fail anyway.
    let (manifests, depth) = (args.manifests.clone(), args.depth);
    let desired =
        blocking(move || manifests.as_deref().map(|path| DesiredState::read(path, depth)).transpose()).await?;
    if let Some(desired) = &desired {
        health.observations().web().set_weak_passwords(&desired.weak_passwords);
    }
    let me = Incarnation(u128::from_be_bytes(entropy::bytes()?));
    let (store, plan) = open_store(args, desired, me, health).await?;
    health.set_store_open();

    let incarnation = u64::from_be_bytes(entropy::bytes()?);
    let listening = listener::start(
        &args.control,
        &args.tls,
        args.member.name(),
        control.clone(),
        args.store.clone(),
        incarnation,
        api.control_routes(),
    )?;
    let (service, first) = if let Some(service) = &plan.service {
        (service.clone(), None)
    } else {
        tracing::info!("no MucService is stored: waiting for one");
        tokio::select! {
            called = await_service(&mut calls) => {
                let (service, call) = called.context("the control listener has stopped")?;
                (service, Some(call))
            }
            service = poll_for_service(&store) => (service?, None),
        }
    };

    let domain = service.domain.clone();
    let (opened, cluster, secrets) = match store {
        Store::Exclusive(opened) => (*opened, None, secrets::ephemeral()?),
        Store::Shared(postgres) => {
            let (opened, cluster, secrets) =
                join_cluster(args, (*postgres, me, &service), &api, health, member).await?;
            (opened, Some(cluster), secrets)
        }
    };
    let settings = Settings {
        me,
        standalone: cluster.is_none(),
        ttl: args.member.ttl(),
        epochs: opened.epochs,
        seed: entropy::bytes()?,
        lane: opened.lane,
        host: warren_node::host::Settings::default(),
        egress: warren_egress::Settings::default(),
    };
    let mut stored = opened.stored;
    if stored.registry.peers().any(|peer| peer.accepts_standby) {
        stored.standbys = crate::link::s2s::pairing::stored::standbys(args.store.clone(), domain.clone()).await;
    }
    tracing::info!(
        lane = %settings.lane,
        objects = stored.registry.len(),
        occupied_rooms = stored.occupied.len(),
        "the store is open"
    );
    let threads = blocking({
        let (url, domain, health) = (args.store.clone(), domain.clone(), health.clone());
        move || store::Store::start(opened.backend, Some(&url), opened.lane, &domain, health)
    })
    .await?;
    let mut requests = Vec::new();
    let node = Node::new(&domain, settings, stored, health.clock().read().now, &mut requests);
    let mut driver = Driver::new(node, requests, threads, calls, health.clone(), metrics.clone())?;
    driver.set_first_call(first);
    driver.set_cluster(cluster);
    health.set_client_listeners_down(service.clients.is_some());
    health.set_web_starting(service.clients.is_some());
    let c2s = C2s::start(&args.c2s, driver.hub(), health.clone(), metrics.clients())?;
    let push = PushSender::new(&metrics.web());
    let (accounts, account_threads) =
        crate::account_host::start(&args.store, &driver.hub(), &c2s, &api.context(), push.clone())?;
    api.set_accounts(accounts.clone());
    driver.set_accounts(accounts.clone());
    api.set_running(&domain);
    let settings = driver.hub().settings();
    let host = Arc::new(WebHost { c2s, api: api.context() });
    let dependencies =
        warren_web::Dependencies { settings, accounts, host, api: api.handler(), metrics: metrics.web(), push };
    let web = Web::start(args.web.config()?, dependencies)?;
    Ok(Started { web, api, account_threads, driver, control, plan, secrets, _listening: listening })
}

/// Opens the store and plans the changes that the manifests require.
async fn open_store(
    args: &ServeArgs,
    desired: Option<DesiredState>,
    me: Incarnation,
    health: &Health,
) -> anyhow::Result<(Store, apply::Plan)> {
    let may_await_service = args.control.control.is_some();
    match args.store.clone() {
        StoreUrl::Sqlite { path, max_pages } => {
            blocking(move || {
                let mut opened = store::open_sqlite(&path, max_pages, me)?;
                let plan = apply::plan(&opened.stored.registry, desired, may_await_service)?;
                Review::of(&plan, &mut *opened.backend)?.enforce()?;
                Ok((Store::Exclusive(Box::new(opened)), plan))
            })
            .await
        }
        StoreUrl::Postgres(dsn) => {
            let (_, ttl) = args.member.validate()?;
            if args.mesh.mesh.is_none() {
                bail!(
                    "--mesh is missing: a node on PostgreSQL needs it to reach other nodes, even if there are none yet"
                );
            }
            let declared =
                desired.as_ref().map(DesiredState::service).transpose()?.map(|service| service.domain.to_string());
            let domain = declared.or_else(|| args.domain.clone());
            let idle_timeout = (ttl / 2).min(Duration::from_secs(1));
            let options = PostgresOptions { idle_timeout, ..PostgresOptions::default() };
            let mut postgres =
                open_postgres(&dsn, options, ttl, args.wait.is_enabled(may_await_service), health).await?;
            blocking(move || {
                if let Some(domain) = domain {
                    postgres.bind_to_service(&domain)?;
                }
                let plan = apply::plan(&warren_node::build_registry(postgres.objects()?), desired, may_await_service)?;
                Review::of(&plan, &mut postgres)?.enforce()?;
                Ok((Store::Shared(Box::new(postgres)), plan))
            })
            .await
        }
    }
}

/// Polls a shared store until another node has stored the MucService. Never returns for SQLite.
async fn poll_for_service(store: &Store) -> anyhow::Result<ServiceConfig> {
    let Store::Shared(postgres) = store else { return std::future::pending().await };
    loop {
        tokio::time::sleep(SERVICE_POLL_INTERVAL).await;
        let reader = postgres.reader();
        match blocking(move || Ok(warren_node::build_registry(reader?.objects()?))).await {
            Ok(stored) => {
                if let Ok(service) = apply::single_service("the store", stored.services()) {
                    return Ok(service);
                }
            }
            Err(error) if matches!(error.downcast_ref(), Some(StoreError::Failed(_))) => {
                tracing::warn!(%error, "cannot read the store; retrying");
            }
            Err(error) => return Err(error),
        }
    }
}

/// Starts the mesh (the connections to the other nodes) and registers this node in the shared store.
async fn join_cluster(
    args: &ServeArgs,
    (mut postgres, me, service): (Postgres, Incarnation, &ServiceConfig),
    api: &Api,
    health: &Arc<Health>,
    member: &mut Option<Member>,
) -> anyhow::Result<(store::Opened, Cluster, Secrets)> {
    let (name, ttl) = args.member.validate()?;
    let bound = args.mesh.bind(&args.tls)?.context("--mesh is missing")?;
    let security = bound.client.clone();
    let options = PeerOptions::new(me, (name, &service.domain), bound.listener, (bound.server, bound.client));
    let sessions =
        Peers::start(PeerOptions { routes: api.mesh_routes(), ..options }).context("cannot start the mesh")?;
    let address = bound.address;
    tracing::info!(address, "the mesh listener is up");
    let home = warren_node::home_shard(&service.domain, !matches!(service.transport, Transport::Component(_)));
    let registration = Registration { me, name: name.to_owned(), address, ttl, home };
    let member_health = health.clone();
    let domain = service.domain.clone();
    let (opened, membership, events, secrets) = blocking(move || {
        postgres.bind_to_service(&domain)?;
        let secrets = secrets::shared(postgres.cluster(PostgresOptions::default()))?;
        // Use short timeouts, because a heartbeat is useless once the other nodes consider this node dead.
        let short_timeouts = PostgresOptions {
            connect_timeout: ttl / 3,
            statement_timeout: ttl / 3,
            idle_timeout: (ttl / 3).min(Duration::from_secs(1)),
        };
        let connections = (postgres.cluster(short_timeouts), postgres.cluster(short_timeouts));
        let (membership, lane, events) = Member::start(connections, &registration, member_health)?;
        tracing::info!(database = postgres.name(), incarnation = %me, "joined the cluster");
        Ok((store::open_shared(postgres, lane)?, membership, events, secrets))
    })
    .await?;
    let cluster = Cluster::new(me, (membership.handle(), membership.lease(), events), sessions);
    api.join(Mesh { me, security, views: cluster.views() });
    *member = Some(membership);
    Ok((opened, cluster, secrets))
}

/// Runs file or database I/O on another thread, so that the event loop can keep handling signals.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> anyhow::Result<T> + Send + 'static) -> anyhow::Result<T> {
    spawn_blocking(work).await.context("a blocking task failed")?
}

/// Applies the manifests, connects to the XMPP network and serves rooms until a fatal error occurs.
async fn serve_node(
    args: &ServeArgs,
    driver: &mut Driver,
    control: &Control,
    (plan, secrets): (apply::Plan, Secrets),
    health: &Health,
    hangups: &mut Signal,
) -> anyhow::Result<std::convert::Infallible> {
    if plan.is_rebuild
        && let Some(link) = plan.service.and_then(|service| service.clients?.first_admin_link)
        && health.clock().read().now.wall < link.expires_at
    {
        let url = args.store.clone();
        blocking(move || Ok(url.accounts()?.write(|tx| warren_accounts::end_declared_link(tx, &link))?)).await?;
        tracing::warn!(
            "ignoring spec.clients.firstAdminLink, because the site's earlier store may have used it; for a new link, \
             run `muc-node account invite --admin`"
        );
    }
    if !plan.steps.is_empty() {
        tokio::select! {
            biased;
            ended = driver.run() => match ended? {},
            applied = apply::execute(control, plan.steps) => applied?,
        }
    }
    health.set_manifests_applied();
    let seed = u64::from_be_bytes(entropy::bytes()?);
    let store = args.store.clone();
    driver.connect(LinkOptions { retry_max: args.reconnect_max, seed, s2s: args.s2s.clone(), secrets, store });
    let source =
        args.manifests.clone().map(|manifests| Source { manifests, depth: args.depth, store: args.store.clone() });
    match run_with_reloads(driver, control, hangups, source).await? {}
}
