//! Client-to-server (C2S) connections: the sockets and threads around the state machines of `warren_gateway`.
//!
//! The *login runtime* accepts connections, and runs their TLS handshakes and SASL exchanges. An authenticated
//! connection then moves to a *worker* thread, so a flood of new connections does not delay established ones. The
//! account's name selects the worker, and all of an account's sessions on this node therefore share one.

mod accounts;
mod args;
pub(crate) mod authority;
mod connection;
mod listener;
mod login;
mod login_clock;
mod metrics;
mod rebalance;
mod tls;
mod wakeups;
mod worker;

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use jid::BareJid;
use tokio::runtime;
use tokio::sync::mpsc::UnboundedSender;
use tokio_rustls::rustls::ServerConfig;
use warren_gateway::Settings;
pub use warren_gateway::{Login, SaslStep};
use warren_tls::{BoxedIo, ConnectionLimit, proxy};
use warren_web::SiteCa;

pub use self::accounts::{Accounts, SaslExchange};
pub use self::args::{C2sArgs, ListenAddr};
pub use self::metrics::ClientMetrics;
use self::tls::Certificate;
use self::worker::Command;
use crate::admin::health::Health;
use crate::client_channel::{ClientSettings, Hub};

/// The maximum default number of workers, and of threads in the login runtime.
const MAX_DEFAULT_THREADS: usize = 4;

/// The state that the listeners, logins and workers share.
struct Shared {
    hub: Hub,
    certificate: Option<Certificate>,
    accounts: OnceLock<Arc<dyn Accounts>>,
    /// The connections that have not authenticated yet.
    pending: ConnectionLimit,
    workers: Vec<UnboundedSender<Command>>,
    /// Randomly keyed, so that users cannot choose names that all fall on one worker.
    placement: RandomState,
    metrics: ClientMetrics,
}

impl Shared {
    /// Sends a command to the worker of `account`. The command is dropped after shutdown.
    fn send(&self, account: &BareJid, command: Command) {
        let index = self.placement.hash_one(account) % self.workers.len() as u64;
        drop(self.workers[usize::try_from(index).unwrap_or_default()].send(command));
    }
}

/// A handle to the node's client connections.
#[derive(Clone)]
pub struct C2s {
    shared: Arc<Shared>,
    runtime: runtime::Handle,
}

impl C2s {
    /// Starts the threads. They listen while `hub` has client settings, and end their sessions when it stops.
    ///
    /// # Errors
    /// If the certificate cannot be loaded, or a thread cannot start.
    pub fn start(args: &C2sArgs, hub: Hub, health: Arc<Health>, metrics: ClientMetrics) -> anyhow::Result<Self> {
        let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let count = args.c2s_workers.map_or((cores / 2).clamp(1, MAX_DEFAULT_THREADS), usize::from);
        let (workers, commands): (Vec<_>, Vec<_>) = (0..count).map(|_| tokio::sync::mpsc::unbounded_channel()).unzip();
        let unauthenticated = metrics.unauthenticated.clone();
        let shared = Arc::new(Shared {
            hub,
            certificate: args.certificate_files().map(Certificate::load).transpose()?,
            accounts: OnceLock::new(),
            pending: ConnectionLimit::default().observed_by(move |count| {
                unauthenticated.set(i64::try_from(count).unwrap_or(i64::MAX));
            }),
            workers,
            placement: RandomState::new(),
            metrics,
        });
        for commands in commands {
            worker::spawn(shared.clone(), commands)?;
        }
        let runtime = runtime::Builder::new_multi_thread()
            .worker_threads(cores.min(MAX_DEFAULT_THREADS))
            .thread_name("c2s-login")
            .enable_all()
            .build()
            .context("cannot create the runtime for client logins")?;
        let handle = runtime.handle().clone();
        handle.spawn(rebalance::run(shared.clone(), health.clone(), args.c2s_rebalance));
        let listeners = listener::run(args.clone(), shared.clone(), health);
        thread::Builder::new()
            .name("c2s-listen".to_owned())
            .spawn(move || runtime.block_on(listeners))
            .context("cannot start the thread for the client listeners")?;
        Ok(Self { shared, runtime: handle })
    }

    /// Provides the account service. No client can log in before this call, and later calls have no effect.
    pub fn set_accounts(&self, accounts: Arc<dyn Accounts>) {
        drop(self.shared.accounts.set(accounts));
    }

    /// Sends one complete stanza to the session in its `to`, or to all sessions on this node if that is a bare JID.
    pub fn send(&self, stanza: Bytes) {
        if let Some(to) = warren_gateway::recipient(&stanza) {
            self.shared.send(&to.into_bare(), Command::Send(stanza));
        }
    }

    /// Ends the sessions on this node that logged in with `credential`, or all of the account's if it is `None`. They
    /// leave their rooms at once. `text` tells the user why.
    pub fn disconnect(&self, account: &BareJid, credential: Option<u64>, text: &str) {
        self.shared.send(account, Command::Revoke { account: account.clone(), credential, text: text.to_owned() });
    }

    /// Replaces the blocklists that the sessions on this node obey.
    pub fn set_blocklists(&self, lists: &Arc<warren_model::Blocklists>) {
        for worker in &self.shared.workers {
            drop(worker.send(Command::Blocklists(lists.clone())));
        }
    }

    /// Serves a connection whose HTTP upgrade to a WebSocket is complete. `secure` states whether the client's
    /// connection is encrypted, up to this node or to a proxy.
    pub fn serve_websocket(&self, io: BoxedIo, from: IpAddr, secure: bool) {
        self.runtime.spawn(login::serve_websocket(self.shared.clone(), io, from, secure));
    }

    /// The TLS configuration with the current certificate for clients, if there is one.
    pub fn tls_config(&self) -> Option<Arc<ServerConfig>> {
        self.shared.certificate.as_ref().map(Certificate::config)
    }

    /// The site's own CA, if it has issued that certificate.
    pub fn site_ca(&self) -> Option<Arc<SiteCa>> {
        self.shared.certificate.as_ref()?.site_ca()
    }

    /// The time until that certificate expires.
    pub fn certificate_lifetime(&self) -> Duration {
        self.shared.certificate.as_ref().map_or_default(Certificate::lifetime)
    }
}

fn stream_settings(settings: &ClientSettings) -> Arc<Settings> {
    let ClientSettings { service, clients, .. } = settings;
    Arc::new(Settings { files: service.files.clone(), ..Settings::new(&service.domain, &service.limits, clients) })
}
