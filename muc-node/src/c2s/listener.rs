//! Opens and closes the client listeners as the configuration changes, and accepts their connections.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use warren_model::ClientsConfig;

use super::login::{self, Security};
use super::tls::Certificate;
use super::{C2sArgs, Shared};
use crate::admin::health::Health;

const BIND_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a failed accept, which usually means that the process has no free file descriptor.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(250);

struct Listener {
    name: &'static str,
    flag: &'static str,
    addr: SocketAddr,
    security: Security,
    task: Option<JoinHandle<()>>,
    /// Why the last attempt to bind has failed.
    error: Option<String>,
}

impl Listener {
    fn reconcile(&mut self, is_wanted: bool, shared: &Arc<Shared>) {
        let Self { name, flag, addr, .. } = *self;
        if !is_wanted {
            self.error = None;
            if let Some(task) = self.task.take() {
                task.abort();
                tracing::info!(%addr, "closed the {name} listener");
            }
        } else if self.task.is_none() {
            let bound = bind(addr);
            let error = bound.as_ref().err().map(|error| format!("cannot open the {name} listener on {addr}: {error}"));
            let had_failed = std::mem::replace(&mut self.error, error).is_some();
            match bound {
                Ok((listener, addr)) => {
                    tracing::info!(%addr, "the {name} listener is up");
                    self.task = Some(tokio::spawn(accept(listener, self.security, shared.clone())));
                }
                Err(_) if had_failed => {}
                Err(error) => {
                    tracing::error!(%addr, %error, "cannot bind the {name} listener; free the port or change {flag}");
                }
            }
        }
    }
}

/// Keeps the listeners open while the service accepts direct clients. Returns after the event loop has ended.
pub(super) async fn run(args: C2sArgs, shared: Arc<Shared>, health: Arc<Health>) {
    let (mut settings, mut stopping) = (shared.hub.settings(), shared.hub.stopping());
    let flags = [
        ("client", "--c2s", args.c2s, Security::StartTls),
        ("direct TLS client", "--c2s-tls", args.c2s_tls, Security::DirectTls),
    ];
    let mut listeners: Vec<_> = flags
        .into_iter()
        .filter_map(|(name, flag, addr, security)| {
            Some(Listener { name, flag, addr: addr.0?, security, task: None, error: None })
        })
        .collect();
    let (mut reported, mut has_failed) = (None, false);
    loop {
        tokio::select! {
            changed = settings.changed() => if changed.is_err() { return },
            Ok(()) = stopping.changed() => {}
            () = sleep(BIND_RETRY_INTERVAL), if has_failed => {}
        }
        let current = settings.borrow_and_update().clone();
        let clients = current.as_ref().map(|settings| &settings.clients);
        let problem = clients.and_then(|clients| certificate_problem(clients, shared.certificate.as_ref()));
        if let Some(problem) = problem.filter(|_| problem != reported && !listeners.is_empty()) {
            tracing::warn!("{problem}");
        }
        reported = problem;
        if clients.is_some() {
            crate::link::s2s::raise_open_file_limit();
        }
        let can_serve = clients.is_some_and(|clients| !clients.require_tls || shared.certificate.is_some());
        let is_wanted = can_serve && !*stopping.borrow_and_update();
        for listener in &mut listeners {
            listener.reconcile(is_wanted, &shared);
        }
        has_failed = listeners.iter().any(|listener| listener.error.is_some());
        let wanted = listeners.iter().filter(|_| is_wanted).map(|listener| (listener.flag, listener.error.clone()));
        health.observations().web().set_xmpp_listeners(wanted.collect());
        health.set_client_listeners_down(has_failed);
    }
}

fn certificate_problem(clients: &ClientsConfig, certificate: Option<&Certificate>) -> Option<&'static str> {
    match certificate {
        None if clients.require_tls => Some(
            "XMPP clients can connect only by WebSocket, because spec.clients.requireTls is true and there is no \
             certificate: add --c2s-cert and --c2s-key, or set --c2s off",
        ),
        Some(certificate) if !certificate.names(&clients.domain) => Some(
            "XMPP clients will reject the certificate in --c2s-cert, because it is not valid for spec.clients.domain: \
             add that domain to its subject alternative names",
        ),
        _ => None,
    }
}

fn bind(addr: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = warren_tls::bind_for_clients(addr)?;
    let addr = listener.local_addr()?;
    Ok((listener, addr))
}

async fn accept(listener: TcpListener, security: Security, shared: Arc<Shared>) {
    let mut is_failing = false;
    loop {
        match listener.accept().await {
            Ok((socket, peer)) => {
                is_failing = false;
                tokio::spawn(login::serve_tcp(shared.clone(), socket, peer.ip(), security));
                // Let the new task evict another connection before the next one takes a file descriptor.
                tokio::task::yield_now().await;
            }
            Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    tracing::warn!(%error, "cannot accept client connections; check the open file limit (ulimit -n)");
                }
                sleep(ACCEPT_RETRY_INTERVAL).await;
            }
        }
    }
}
