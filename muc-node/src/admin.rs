//! The admin listener, which serves `/live`, `/ready`, `/owner` and `/metrics` over HTTP/1.1. It has its own thread, so
//! that it responds even when the event loop hangs.
//!
//! The submodules provide the state behind the probes ([`health`]), the node's [`status`], the metrics and the process log ([`logging`]).
//! The administration API ([`api`]) is not served here, because this listener does not authenticate its clients.

pub(crate) mod actions;
pub mod api;
pub mod health;
pub mod logging;
pub(crate) mod metrics;
pub(crate) mod status;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use jid::BareJid;
use tokio::net::TcpListener;
use tokio::time::timeout;
use warren_model::Shard;
use warren_terminal::Escaped;
use warren_tls::{ConnectionLimit, proxy};

use self::health::Health;
use self::metrics::Exporter;
use crate::listener_thread;

const TEXT: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// The maximum lifetime of a connection. Each connection serves only one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The state that the admin listener exposes.
#[derive(Debug)]
pub struct Admin {
    /// Liveness and readiness.
    pub health: Arc<Health>,
    /// The metrics registry.
    pub metrics: Exporter,
}

/// Binds to `addr` and starts the listener's thread. Returns the bound address, which has the actual port if `addr` has
/// port 0.
///
/// # Errors
/// If the address cannot be bound or the thread cannot start.
pub fn start(addr: SocketAddr, admin: Admin) -> anyhow::Result<SocketAddr> {
    let remedy = "set --admin to another address, or to off";
    listener_thread::spawn("admin", addr, remedy, async move |listener| accept(listener, Arc::new(admin)).await)
}

async fn accept(listener: TcpListener, admin: Arc<Admin>) {
    let mut limit = ConnectionLimit::default();
    loop {
        let (mut socket, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                // This is usually a temporary shortage of file descriptors.
                tracing::warn!(%error, "the admin listener cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(200)).await;
                continue;
            }
        };
        let admin = admin.clone();
        let exchange = async move {
            let service = service_fn(|request| {
                let response = route(&admin, &request);
                async { Ok::<_, Infallible>(response) }
            });
            let mut http = http1::Builder::new();
            http.keep_alive(false).max_buf_size(16 << 10);
            let serve = async {
                // A load balancer that sends the PROXY protocol to clients' ports also sends it with its health checks.
                proxy::skip_header(&mut socket).await?;
                anyhow::Ok(http.serve_connection(TokioIo::new(socket), service).await?)
            };
            if let Ok(Err(error)) = timeout(REQUEST_TIMEOUT, serve).await {
                tracing::debug!(%error, "admin connection failed");
            }
        };
        limit.serve(from.ip(), exchange).await;
    }
}

fn route<B>(admin: &Admin, request: &Request<B>) -> Response<Full<Bytes>> {
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        return text(StatusCode::METHOD_NOT_ALLOWED, "only GET\n".to_owned());
    }
    match request.uri().path() {
        "/live" => match admin.health.hung_for() {
            None => text(StatusCode::OK, "live\n".to_owned()),
            Some(stalled) => {
                text(StatusCode::SERVICE_UNAVAILABLE, format!("the loop has not turned for {} s\n", stalled.as_secs()))
            }
        },
        "/ready" => match admin.health.unready_reasons().as_slice() {
            [] => text(StatusCode::OK, "ready\n".to_owned()),
            missing => {
                // The operator recognises these lines by their beginning.
                let wait = admin.health.store_wait().map(|wait| match wait {
                    health::StoreWait::Database(cause) => {
                        format!("store: waiting for the database: {}\n", Escaped(cause))
                    }
                    health::StoreWait::OtherProtocol(cause) => {
                        format!("store: waiting for nodes of another protocol: {}\n", Escaped(cause))
                    }
                });
                text(StatusCode::SERVICE_UNAVAILABLE, format!("{}{}\n", wait.unwrap_or_default(), missing.join("\n")))
            }
        },
        "/owner" => owner(admin, request.uri().query()),
        "/metrics" => respond(StatusCode::OK, OPEN_METRICS, admin.metrics.text()),
        _ => text(StatusCode::NOT_FOUND, "there are /live, /ready, /owner?room=JID and /metrics\n".to_owned()),
    }
}

/// Serves `/owner?room=JID`, which reports whether this node hosts the room. The JID is not percent-decoded.
fn owner(admin: &Admin, query: Option<&str>) -> Response<Full<Bytes>> {
    match query.and_then(|query| query.strip_prefix("room=")).map(BareJid::new) {
        Some(Ok(room)) if admin.health.owns_shard(Shard::of(&room)) => text(StatusCode::OK, "this node\n".to_owned()),
        Some(Ok(_)) => text(StatusCode::NOT_FOUND, "another node, or none\n".to_owned()),
        _ => text(StatusCode::BAD_REQUEST, "say which room: /owner?room=JID\n".to_owned()),
    }
}

fn text(status: StatusCode, body: String) -> Response<Full<Bytes>> {
    respond(status, TEXT, body)
}

fn respond(status: StatusCode, content_type: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
