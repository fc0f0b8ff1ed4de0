//! The HTTP and HTTPS listeners for users: the web client, XMPP over WebSocket, logins in the browser, files and webhooks.
//!
//! The listeners are open while the MucService has `spec.clients`. They run on threads of their own, and keep no state
//! that another node would need, so a load balancer may send each request to any node. `router` lists the routes.

mod account;
mod account_link;
mod acknowledge;
mod admin;
mod assets;
mod chat;
mod files;
pub mod headers;
mod http_client;
mod listener;
mod login;
mod metrics;
mod ntfy_page;
mod oidc;
mod origin;
mod push;
mod qr;
mod request;
mod response;
mod room_api;
mod router;
mod session;
mod setup;
mod site;
mod subscriptions;
pub mod webhook;
mod websocket;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Context;
use futures::future::BoxFuture;
use jid::BareJid;
use tokio::runtime;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::rustls::ServerConfig;
use warren_accounts::Accounts;
use warren_admin::grpc::Handler;
use warren_model::ClientSettings;
use warren_model::files::FileId;
use warren_node::admin::{Post, PostOutcome};
use warren_tls::BoxedIo;

pub use self::assets::{HOW_TO_INSTALL, WebClient};
use self::listener::Scheme;
pub use self::metrics::WebMetrics;
pub use self::oidc::{LoginProblems, TokenKey};
pub use self::push::PushSender;
pub use self::setup::SiteCa;
use self::site::Website;

const WORKER_THREADS: usize = 2;
/// The time allowed at shutdown for the refreshes that are in progress. An interrupted one can end a user's login.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The settings that cannot change while the node runs.
pub struct Config {
    /// The address of the HTTP listener, unless it is off.
    pub http: Option<SocketAddr>,
    /// The address of the HTTPS listener, unless it is off.
    pub https: Option<SocketAddr>,
    /// The files of the web client.
    pub web_client: WebClient,
    /// The key for refresh tokens. Without it, a key in the store is used.
    pub token_key: Option<TokenKey>,
    /// The logins that the start page offers to every visitor.
    pub demo_accounts: &'static [DemoAccount],
}

/// An account whose password is public.
#[derive(Debug)]
pub struct DemoAccount {
    /// The account's name.
    pub name: &'static str,
    /// The account's password.
    pub password: &'static str,
    /// Whether the account is a service administrator.
    pub is_admin: bool,
}

/// What the listeners need from the node. No method may block.
pub trait Host: Send + Sync {
    /// Whether the node should get traffic.
    fn is_ready(&self) -> bool;
    /// The TLS configuration with the current certificate for clients, if there is one.
    fn tls_config(&self) -> Option<Arc<ServerConfig>>;
    /// The time until that certificate expires.
    fn certificate_lifetime(&self) -> Duration;
    /// The site's own CA, if it has issued that certificate.
    fn site_ca(&self) -> Option<Arc<SiteCa>>;
    /// Takes over a connection whose upgrade to a WebSocket is complete. `secure` states whether the client's
    /// connection is encrypted, up to this node or to a proxy.
    fn serve_websocket(&self, io: BoxedIo, from: IpAddr, secure: bool);
    /// Posts a webhook's message, on whichever node owns the room.
    fn post<'a>(&'a self, room: &'a BareJid, post: Post) -> BoxFuture<'a, Result<PostOutcome, warren_admin::Error>>;
    /// Reports in the node's status that a post with a valid token was refused.
    fn report_refused_post(&self, room: &BareJid, webhook: &str, cause: &str);
    /// Has a room fetch one of its files from the peer that announced it.
    fn fetch_file<'a>(&'a self, room: &'a BareJid, id: FileId) -> BoxFuture<'a, Result<(), warren_admin::Error>>;
    /// Asks a room whether a direct user may read it.
    fn may_read<'a>(&'a self, room: &'a BareJid, user: &'a BareJid)
    -> BoxFuture<'a, Result<bool, warren_admin::Error>>;
    /// Acknowledges the alerts of a page as a direct user. Returns false if the user may not read the room, or if no
    /// open alert awaits them.
    fn acknowledge<'a>(
        &'a self,
        room: &'a BareJid,
        user: &'a BareJid,
        scope: String,
    ) -> BoxFuture<'a, Result<bool, warren_admin::Error>>;
    /// Whether the link to the site with this room domain has used its daily budget.
    fn is_budget_spent(&self, peer: &str) -> bool;
    /// Reports that each listener is open or has reported an error.
    fn set_started(&self);
    /// Reports in the node's status why the listener for `protocol` is not open.
    fn set_listener_error(&self, protocol: &'static str, error: Option<String>);
    /// Reports in the node's status what is wrong with the company login.
    fn set_login_problems(&self, problems: LoginProblems);
    /// Reports in the node's status the push services that fail, each with the cause.
    fn set_push_failures(&self, failures: BTreeMap<String, String>);
    /// Withdraws all reports, after the listeners were turned off.
    fn clear_errors(&self);
}

/// The other parts of the node that the listeners use.
pub struct Dependencies {
    /// The listeners are open while this has a value.
    pub settings: watch::Receiver<Option<Arc<ClientSettings>>>,
    /// The accounts of direct users.
    pub accounts: Accounts,
    /// The rest of the node.
    pub host: Arc<dyn Host>,
    /// The administration API.
    pub api: Arc<dyn Handler>,
    /// The counters that the node exports.
    pub metrics: WebMetrics,
    /// The notifications to post.
    pub push: PushSender,
}

/// The state that outlives a change of the configuration.
struct Services {
    push: PushSender,
    accounts: Accounts,
    host: Arc<dyn Host>,
    api: Arc<dyn Handler>,
    demo_accounts: &'static [DemoAccount],
    metrics: WebMetrics,
    web_client: WebClient,
    token_key: Option<TokenKey>,
    webhooks: webhook::Limits,
    files: files::Limits,
    room_api: room_api::Limits,
}

/// The running listeners. Dropping it closes them, together with their WebSocket connections.
pub struct Web(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Web {
    /// Starts the threads, which open the listeners when the settings arrive.
    ///
    /// # Errors
    /// If the threads cannot start.
    pub fn start(config: Config, dependencies: Dependencies) -> anyhow::Result<Self> {
        let Config { http, https, web_client, token_key, demo_accounts } = config;
        let Dependencies { settings, accounts, host, api, metrics, push } = dependencies;
        let addresses = [(Scheme::Http, http), (Scheme::Https, https)];
        let webhooks = webhook::Limits::default();
        let files = files::Limits::default();
        let services = Arc::new(Services {
            push,
            accounts,
            host,
            api,
            demo_accounts,
            metrics,
            web_client,
            token_key,
            webhooks,
            files,
            room_api: room_api::Limits::default(),
        });
        let cannot_start = "cannot start the HTTP listener's threads";
        let mut runtime = runtime::Builder::new_multi_thread();
        let runtime =
            runtime.worker_threads(WORKER_THREADS).thread_name("web").enable_all().build().context(cannot_start)?;
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            runtime.block_on(follow_settings(&addresses, &services, settings, stopped));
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
    addresses: &[(Scheme, Option<SocketAddr>)],
    services: &Arc<Services>,
    mut settings: watch::Receiver<Option<Arc<ClientSettings>>>,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut open: Option<Listeners> = None;
    loop {
        let current = settings.borrow_and_update().clone();
        open = match (open, current) {
            (None, Some(current)) => Some(Listeners::open(addresses, Website::new(services.clone(), current, None))),
            (Some(listeners), Some(current)) => {
                listeners
                    .sites
                    .send_modify(|site| *site = Arc::new(Website::new(services.clone(), current, Some(site))));
                Some(listeners)
            }
            (Some(listeners), None) => {
                listeners.close().await;
                services.host.clear_errors();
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
    sites: watch::Sender<Arc<Website>>,
    tasks: JoinSet<()>,
    refresher: tokio::task::JoinHandle<()>,
}

impl Listeners {
    fn open(addresses: &[(Scheme, Option<SocketAddr>)], site: Website) -> Self {
        if site.public_url().is_ok() && !site.services().web_client.is_installed() {
            tracing::warn!("the web client is not installed: {HOW_TO_INSTALL}");
        }
        let (sites, receiver) = watch::channel(Arc::new(site));
        let mut tasks = JoinSet::new();
        for &(scheme, addr) in addresses {
            if let Some(addr) = addr {
                tasks.spawn(listener::open(scheme, addr, receiver.clone()));
            }
        }
        receiver.borrow().services().host.set_started();
        tasks.spawn(push::run(receiver.clone()));
        tasks.spawn(oidc::refresh::monitor(receiver.clone()));
        Self { sites, tasks, refresher: tokio::spawn(oidc::refresh::run(receiver)) }
    }

    async fn close(mut self) {
        self.tasks.shutdown().await;
        drop(self.sites);
        drop(timeout(STOP_TIMEOUT, self.refresher).await);
    }
}
