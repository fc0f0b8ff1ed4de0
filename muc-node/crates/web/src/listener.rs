//! Accepts HTTP and HTTPS connections, and limits their number, their headers and their duration.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, Request};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use warren_model::ProxyConfig;
use warren_tls::{BoxedIo, ConnectionLimit, proxy};

use super::origin::PublicUrl;
use super::site::Website;
use super::{headers, router};

/// The limit for each listener. A WebSocket counts against the limits of the client gateway instead.
const MAX_CONNECTIONS: usize = 4096;
/// With these, 10,000 browsers can connect at once.
const RESERVE_CONNECTIONS: usize = 6144;
const MAX_HEADER_BYTES: usize = 32 << 10;
const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// After a restart, the TLS handshakes of all browsers share the CPU.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time in which the headers of a request must arrive. It also closes idle connections.
const HEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// After this time a connection gets no further request, and as long again to finish its response. This bounds the
/// time for which a client that does not read can hold a connection.
const KEEP_ALIVE_LIMIT: Duration = Duration::from_mins(1);
/// The transfer of a file is exempt from that limit, until it makes no progress for this long.
const TRANSFER_IDLE_LIMIT: Duration = Duration::from_mins(10);
/// The first byte that a TLS client sends (RFC 8446 section 5.1).
const TLS_HANDSHAKE_RECORD: u8 = 22;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheme {
    Http,
    Https,
}

impl Scheme {
    fn name(self) -> &'static str {
        match self {
            Self::Http => "HTTP",
            Self::Https => "HTTPS",
        }
    }
}

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    /// The client's address. Behind a trusted proxy, it is the address that the proxy reports.
    pub addr: IpAddr,
    /// Whether the client's connection is encrypted, here or at a proxy, or does not leave this machine.
    pub secure: bool,
}

/// Keeps a connection open while it carries a file.
#[derive(Clone, Default)]
pub(super) struct Transfer {
    progressed_at: Arc<Mutex<Option<Instant>>>,
}

impl Transfer {
    pub fn record_progress(&self) {
        *self.progressed_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    fn is_active(&self) -> bool {
        let progressed_at = *self.progressed_at.lock().unwrap_or_else(PoisonError::into_inner);
        progressed_at.is_some_and(|at| at.elapsed() < TRANSFER_IDLE_LIMIT)
    }
}

/// Tries to bind `addr` before it returns. The future retries if that has failed, and listens until it is dropped.
pub(super) fn open(scheme: Scheme, addr: SocketAddr, sites: watch::Receiver<Arc<Website>>) -> impl Future<Output = ()> {
    let name = scheme.name();
    let host = sites.borrow().services().host.clone();
    let bind = move || {
        let bound = warren_tls::bind_for_clients(addr);
        let error = bound.as_ref().err().map(|error| format!("cannot listen for {name} on {addr}: {error}"));
        host.set_listener_error(name, error);
        bound
    };
    let mut bound = bind();
    async move {
        loop {
            if let Ok(listener) = bound {
                tracing::info!(addr = %listener.local_addr().unwrap_or(addr), "the {name} listener is up");
                return run(scheme, listener, sites).await;
            }
            sleep(RETRY_INTERVAL).await;
            bound = bind();
        }
    }
}

async fn run(scheme: Scheme, listener: TcpListener, sites: watch::Receiver<Arc<Website>>) {
    let proxy_of = |peer: IpAddr| {
        let site = sites.borrow().clone();
        let config = &site.clients().proxy;
        (scheme == Scheme::Https && proxy::expects_header(peer, config)).then(|| config.clone())
    };
    let router = router::new();
    let handle = |socket, from| serve(scheme, socket, from, sites.clone(), router.clone());
    let clients = ConnectionLimit::new(MAX_CONNECTIONS).with_reserve(RESERVE_CONNECTIONS);
    accept(listener, scheme.name(), clients, proxy_of, handle).await;
}

/// Passes each connection to `handle`, with the client's address. `proxy_of` returns the configuration for a peer that
/// sends a PROXY header. Its connections have a limit of their own until the header names the client.
async fn accept<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    name: &'static str,
    mut clients: ConnectionLimit,
    proxy_of: impl Fn(IpAddr) -> Option<ProxyConfig>,
    handle: impl Fn(TcpStream, IpAddr) -> F,
) {
    let mut proxied = ConnectionLimit::new(MAX_CONNECTIONS);
    let (identified, mut arrivals) = mpsc::channel::<(TcpStream, IpAddr)>(1);
    loop {
        let accepted = tokio::select! {
            biased;
            Some((socket, from)) = arrivals.recv() => {
                clients.serve(from, handle(socket, from)).await;
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((socket, from)) => {
                let from = from.ip().to_canonical();
                if let Some(config) = proxy_of(from) {
                    proxied.serve(from, identify(socket, from, config, identified.clone())).await;
                } else {
                    clients.serve(from, handle(socket, from)).await;
                }
            }
            Err(error) => {
                // This is usually a temporary shortage of file descriptors.
                tracing::warn!(%error, "the {name} listener cannot accept a connection");
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Reads the PROXY header, and returns the connection to the listener with the client's address.
async fn identify(
    mut socket: TcpStream,
    from: IpAddr,
    config: ProxyConfig,
    identified: mpsc::Sender<(TcpStream, IpAddr)>,
) {
    let header = timeout(PROXY_HEADER_TIMEOUT, proxy::client_address(&mut socket, from, &config)).await;
    match header {
        Ok(Ok(client)) => drop(identified.send((socket, client)).await),
        Ok(Err(error)) => tracing::debug!(%error, %from, "an HTTP connection failed"),
        Err(_) => {}
    }
}

async fn serve(scheme: Scheme, socket: TcpStream, from: IpAddr, sites: watch::Receiver<Arc<Website>>, router: Router) {
    let site = sites.borrow().clone();
    let (io, router) = match timeout(HANDSHAKE_TIMEOUT, handshake(scheme, socket, site, router)).await {
        Ok(Ok(established)) => established,
        Ok(Err(error)) => return tracing::debug!(%error, %from, "an HTTP connection failed"),
        Err(_) => return,
    };
    let mut closed = sites.clone();
    let router = TowerToHyperService::new(router);
    let transfer = Transfer::default();
    let service = service_fn(|mut request: Request<Incoming>| {
        let site = sites.borrow().clone();
        let peer = peer(&site, scheme, from, request.headers());
        request.extensions_mut().insert(site);
        request.extensions_mut().insert(peer);
        request.extensions_mut().insert(scheme);
        request.extensions_mut().insert(transfer.clone());
        router.call(request)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT).max_header_size(MAX_HEADER_BYTES);
    http.max_buf_size(2 * MAX_HEADER_BYTES);
    let mut connection = pin!(http.serve_connection(TokioIo::new(io), service).with_upgrades());
    tokio::select! {
        _ = &mut connection => return,
        () = sleep(KEEP_ALIVE_LIMIT) => {}
        () = async { while closed.changed().await.is_ok() {} } => {}
    }
    connection.as_mut().graceful_shutdown();
    while timeout(KEEP_ALIVE_LIMIT, &mut connection).await.is_err() && transfer.is_active() {}
}

/// Performs the TLS handshake, if the scheme has one. Returns `router`, unless the client omits that handshake.
async fn handshake(
    scheme: Scheme,
    socket: TcpStream,
    site: Arc<Website>,
    router: Router,
) -> io::Result<(BoxedIo, Router)> {
    socket.set_nodelay(true)?;
    if scheme == Scheme::Http {
        return Ok((Box::pin(socket), router));
    }
    let mut first = [0];
    if socket.peek(&mut first).await? == 1 && first != [TLS_HANDSHAKE_RECORD] {
        return Ok((Box::pin(socket), router::upgrade_to_https()));
    }
    let shared = site.services().host.tls_config().ok_or_else(|| io::Error::other("there is no certificate"))?;
    let mut config = ServerConfig::clone(&shared);
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok((Box::pin(TlsAcceptor::from(Arc::new(config)).accept(socket).await?), router))
}

/// A proxy in front of the HTTP listener ends TLS and reports the client in `X-Forwarded-For`. A proxy in front of the
/// HTTPS listener cannot add that header, so there it would come from the client.
fn peer(site: &Website, scheme: Scheme, from: IpAddr, request: &HeaderMap) -> Peer {
    if scheme == Scheme::Https {
        return Peer { addr: from, secure: true };
    }
    let hops: Vec<_> = request.get_all("x-forwarded-for").iter().map(|hop| hop.to_str().unwrap_or_default()).collect();
    let networks = &site.clients().proxy.trusted_networks;
    let is_trusted = |addr| networks.iter().any(|network| network.contains(addr));
    let addr = headers::forwarded_for(&hops.join(","), from, is_trusted);
    Peer { addr, secure: addr.is_loopback() || site.public_url().is_ok_and(PublicUrl::is_https) }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    async fn echo(mut socket: TcpStream, _: IpAddr) {
        while let Ok(byte) = socket.read_u8().await {
            socket.write_u8(byte).await.unwrap();
        }
    }

    async fn is_served(socket: &mut TcpStream) -> bool {
        socket.write_u8(1).await.is_ok() && socket.read_u8().await.is_ok()
    }

    #[tokio::test]
    async fn connection_limit_counts_the_clients_behind_a_proxy() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let config = ProxyConfig { protocol: true, trusted_networks: vec!["127.0.0.0/8".parse().unwrap()] };
        tokio::spawn(accept(listener, "HTTPS", ConnectionLimit::new(3), move |_| Some(config.clone()), echo));
        let mut sockets = Vec::new();
        for client in ["192.0.2.1", "192.0.2.2", "192.0.2.2", "192.0.2.2"] {
            let mut socket = TcpStream::connect(addr).await.unwrap();
            socket.write_all(format!("PROXY TCP4 {client} 127.0.0.1 50000 443\r\n").as_bytes()).await.unwrap();
            assert!(is_served(&mut socket).await);
            sockets.push(socket);
        }
        assert!(is_served(&mut sockets[0]).await);
        assert!(!is_served(&mut sockets[1]).await);
    }
}
