//! The HTTP and HTTPS listeners for users: the web client, XMPP over WebSocket, logins in the browser and webhooks.
//!
//! The listeners are open while the MucService has `spec.clients`. They run on threads of their own, and keep no state
//! that another node would need, so a load balancer may send each request to any node. `router` lists the routes.

mod account;
mod assets;
mod chat;
pub mod headers;
mod html;
mod listener;
mod login;
mod metrics;
mod oidc;
mod origin;
mod request;
mod response;
mod router;
mod session;
mod site;
pub mod webhook;
mod websocket;

use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use tokio::runtime;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

pub(crate) use self::assets::{HOW_TO_INSTALL, WebClient};
use self::listener::Scheme;
pub(crate) use self::metrics::WebMetrics;
use self::oidc::TokenKey;
use self::site::Site;
use crate::accounts::Accounts;
use crate::admin::api::Context;
use crate::admin::health::Health;
use crate::c2s::{C2s, C2sArgs, ListenAddr};
use crate::direct::ClientSettings;

const WORKER_THREADS: usize = 2;
/// The time allowed at shutdown for the refreshes that are in progress. An interrupted one can end a user's login.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The flags of the HTTP and HTTPS listeners.
#[derive(Clone, Debug, Args)]
pub struct WebArgs {
    /// Address and port for the web client, WebSocket connections and webhooks over plain HTTP, or "off". Put a proxy
    /// that ends TLS in front of it. Used only if the MucService has spec.clients
    #[arg(long, env = "WARREN_HTTP", value_name = "ADDR", default_value = "127.0.0.1:5280")]
    http: ListenAddr,
    /// Address and port for the same over HTTPS, with the certificate of --c2s-cert, or "off"
    #[arg(long, env = "WARREN_HTTPS", value_name = "ADDR", default_value = "off")]
    https: ListenAddr,
    /// Directory of the web client. Default: the one that is installed with the program
    #[arg(long, env = "WARREN_WEB_CLIENT", value_name = "DIR")]
    web_client: Option<PathBuf>,
    /// File with at least 32 random bytes, the same on all nodes, that encrypt the refresh tokens of the company login.
    /// Default: a key in the database
    #[arg(long, env = "WARREN_TOKEN_KEY", value_name = "FILE")]
    token_key: Option<PathBuf>,
}

impl WebArgs {
    /// Checks the flags, so that a mistake stops the node before it opens its store.
    ///
    /// # Errors
    /// If HTTPS has no certificate, or `--token-key` is unusable.
    pub(crate) fn validate(&self, c2s: &C2sArgs) -> anyhow::Result<()> {
        let has_certificate = c2s.certificate_files().is_some();
        ensure!(self.https.0.is_none() || has_certificate, "--https needs a certificate: add --c2s-cert and --c2s-key");
        self.read_token_key().map(drop)
    }

    fn read_token_key(&self) -> anyhow::Result<Option<TokenKey>> {
        self.token_key.as_deref().map(TokenKey::read).transpose()
    }
}

/// The other parts of the node that the listeners use.
pub(crate) struct Dependencies {
    pub settings: watch::Receiver<Option<Arc<ClientSettings>>>,
    pub accounts: Accounts,
    pub c2s: C2s,
    pub api: Arc<Context>,
    pub metrics: WebMetrics,
}

/// The state that outlives a change of the configuration.
struct Services {
    accounts: Accounts,
    c2s: C2s,
    api: Arc<Context>,
    health: Arc<Health>,
    metrics: WebMetrics,
    web_client: WebClient,
    token_key: Option<TokenKey>,
    webhooks: webhook::Limits,
}

/// The running listeners. Dropping it closes them, together with their WebSocket connections.
pub(crate) struct Web(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Web {
    /// Starts the threads, which open the listeners when the settings arrive.
    ///
    /// # Errors
    /// If `--token-key` is unusable, or the threads cannot start.
    pub fn start(args: &WebArgs, dependencies: Dependencies) -> anyhow::Result<Self> {
        let Dependencies { settings, accounts, c2s, api, metrics } = dependencies;
        let services = Arc::new(Services {
            accounts,
            c2s,
            health: api.health().clone(),
            api,
            metrics,
            web_client: WebClient::new(args.web_client.as_deref()),
            token_key: args.read_token_key()?,
            webhooks: webhook::Limits::default(),
        });
        let cannot_start = "cannot start the HTTP listener's threads";
        let mut runtime = runtime::Builder::new_multi_thread();
        let runtime =
            runtime.worker_threads(WORKER_THREADS).thread_name("web").enable_all().build().context(cannot_start)?;
        let ((stop, stopped), args) = (oneshot::channel(), args.clone());
        let run = move || {
            runtime.block_on(follow_settings(&args, &services, settings, stopped));
            runtime.shutdown_timeout(STOP_TIMEOUT);
        };
        let thread = thread::Builder::new().name("web".to_owned()).spawn(run).context(cannot_start)?;
        Ok(Self(Some((stop, thread))))
    }
}

impl Drop for Web {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // The panic hook has already reported a panic.
            drop(thread.join());
        }
    }
}

/// Opens, reconfigures and closes the listeners as the settings change, until `stopped` completes.
async fn follow_settings(
    args: &WebArgs,
    services: &Arc<Services>,
    mut settings: watch::Receiver<Option<Arc<ClientSettings>>>,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut open: Option<Listeners> = None;
    loop {
        let current = settings.borrow_and_update().clone();
        open = match (open, current) {
            (None, Some(current)) => Some(Listeners::open(args, Site::new(services.clone(), current, None))),
            (Some(listeners), Some(current)) => {
                listeners.sites.send_modify(|site| *site = Arc::new(Site::new(services.clone(), current, Some(site))));
                Some(listeners)
            }
            (Some(listeners), None) => {
                listeners.close().await;
                services.health.observations().web().clear();
                None
            }
            (None, None) => None,
        };
        tokio::select! {
            Ok(()) = settings.changed() => {}
            _ = &mut stopped => break,
        }
    }
    if let Some(listeners) = open {
        listeners.close().await;
    }
}

/// The tasks that run while the MucService has `spec.clients`.
struct Listeners {
    sites: watch::Sender<Arc<Site>>,
    tasks: JoinSet<()>,
    refresher: tokio::task::JoinHandle<()>,
}

impl Listeners {
    fn open(args: &WebArgs, site: Site) -> Self {
        if site.public_url().is_ok() && !site.services().web_client.is_installed() {
            tracing::warn!("the web client is not installed: {HOW_TO_INSTALL}");
        }
        let (sites, receiver) = watch::channel(Arc::new(site));
        let mut tasks = JoinSet::new();
        for (scheme, addr) in [(Scheme::Http, args.http.0), (Scheme::Https, args.https.0)] {
            if let Some(addr) = addr {
                tasks.spawn(listener::run(scheme, addr, receiver.clone()));
            }
        }
        tasks.spawn(oidc::refresh::monitor(receiver.clone()));
        Self { sites, tasks, refresher: tokio::spawn(oidc::refresh::run(receiver)) }
    }

    async fn close(mut self) {
        self.tasks.shutdown().await;
        drop(self.sites);
        drop(timeout(STOP_TIMEOUT, self.refresher).await);
    }
}
