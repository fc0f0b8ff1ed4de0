//! Runs a new connection through the PROXY protocol, TLS and SASL, and hands it to a worker.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::FutureExt;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::timeout;
use warren_gateway::{Negotiation, Offer, SaslStep, Step};
use warren_tls::{BoxedIo, Ticket};
use warren_xmpp::StreamCondition;

use super::connection::{Connection, DecodeError};
use super::login_clock::LoginClock;
use super::metrics::ConnectionPermit;
use super::worker::{Arrival, Command};
use super::{SaslExchange, Shared, proxy, stream_settings};
use crate::client_channel::ClientSettings;
use crate::{clock, entropy};

/// The time to log in for a connection whose address exceeds `maxUnauthenticatedPerAddress`. Such connections are not
/// refused at once, because all users behind one NAT reconnect together after an outage.
const CROWDED_LOGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The time allowed for a PROXY header, which a proxy sends as soon as it has connected.
const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The most unsent output that the kernel holds for one client. The rest stays in the queues, which share it.
const MAX_KERNEL_UNSENT_BYTES: u32 = 128 << 10;
const READ_BYTES: usize = 1024;

/// How a connection is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Security {
    /// The client may start TLS if the node has a certificate.
    StartTls,
    /// The connection begins with a TLS handshake.
    DirectTls,
    /// A WebSocket, whose encryption is decided by HTTP.
    External { secure: bool },
}

pub(super) async fn serve_tcp(shared: Arc<Shared>, mut socket: TcpStream, peer: IpAddr, security: Security) {
    let Some(settings) = shared.hub.settings().borrow().clone() else { return };
    // These options affect only performance, and fail only if the connection is already gone.
    drop(socket.set_nodelay(true).and_then(|()| SockRef::from(&socket).set_tcp_notsent_lowat(MAX_KERNEL_UNSENT_BYTES)));
    let mut from = peer.to_canonical();
    if proxy::expects_header(peer, &settings.clients.proxy) {
        let mut ticket = admit(&shared, &settings, peer);
        let header = timeout(PROXY_HEADER_TIMEOUT, proxy::client_address(&mut socket, peer, &settings.clients.proxy));
        from = match tokio::select! { header = header => header, () = ticket.evicted() => return } {
            Ok(Ok(from)) => from,
            Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                return tracing::warn!(%peer, %error, "closed a client connection");
            }
            Ok(Err(_)) | Err(_) => return,
        };
    }
    serve(&shared, &settings, Connection::tcp(socket), from, security).await;
}

pub(super) async fn serve_websocket(shared: Arc<Shared>, io: BoxedIo, from: IpAddr, secure: bool) {
    let Some(settings) = shared.hub.settings().borrow().clone() else { return };
    serve(&shared, &settings, Connection::websocket(io), from, Security::External { secure }).await;
}

/// Counts a connection against the current `maxUnauthenticated`.
fn admit(shared: &Shared, settings: &ClientSettings, from: IpAddr) -> Ticket {
    shared.pending.set_max(settings.clients.limits.max_unauthenticated as usize);
    shared.pending.admit(from)
}

async fn serve(shared: &Shared, settings: &ClientSettings, connection: Connection, from: IpAddr, security: Security) {
    let limits = settings.clients.limits;
    let mut ticket = admit(shared, settings, from);
    let login_clock = LoginClock::start();
    let mut attempt = match Attempt::new(shared, settings, connection, from, security) {
        Ok(attempt) => attempt,
        Err(error) => return tracing::error!("closed a client connection: {error:#}"),
    };
    let crowded = async {
        login_clock.sleep(CROWDED_LOGIN_TIMEOUT).await;
        while shared.pending.count(from) <= limits.max_unauthenticated_per_address as usize {
            login_clock.sleep(CROWDED_LOGIN_TIMEOUT).await;
        }
    };
    let mut stopping = shared.hub.stopping();
    let (limit, condition, text) = tokio::select! {
        result = attempt.run(security, &login_clock) => {
            match result {
                Ok(Some(permit)) => attempt.hand_over(permit),
                Ok(None) => tokio::select! { () = attempt.close() => {}, () = ticket.evicted() => {} },
                Err(error) => tracing::debug!(%from, %error, "a client connection ended before authentication"),
            }
            return;
        }
        () = ticket.evicted() => {
            (Some("maxUnauthenticated"), StreamCondition::ResourceConstraint, "too many clients are logging in")
        }
        () = crowded => {
            let text = "too many connections from your address have not logged in";
            (Some("maxUnauthenticatedPerAddress"), StreamCondition::PolicyViolation, text)
        }
        () = login_clock.sleep(settings.clients.login_timeout) => {
            (Some("loginTimeout"), StreamCondition::ConnectionTimeout, "the login took too long")
        }
        () = stopping.wait_for(|stopping| *stopping).map(drop) => {
            (None, StreamCondition::SystemShutdown, "the node is shutting down")
        }
    };
    limit.inspect(|limit| shared.metrics.count_refused(limit));
    tracing::debug!(%from, "closed a client connection: {text}");
    attempt.negotiation.fail(condition, text);
    // Write only what the socket accepts at once, because the connection no longer counts against any limit.
    attempt.close().now_or_never();
}

/// One connection's attempt to log in.
struct Attempt<'a> {
    shared: &'a Shared,
    settings: &'a ClientSettings,
    from: IpAddr,
    /// `None` during a TLS handshake, and after it has failed.
    connection: Option<Connection>,
    negotiation: Negotiation,
    exchange: Option<Box<dyn SaslExchange>>,
}

impl<'a> Attempt<'a> {
    fn new(
        shared: &'a Shared,
        settings: &'a ClientSettings,
        connection: Connection,
        from: IpAddr,
        security: Security,
    ) -> anyhow::Result<Self> {
        let secure = matches!(security, Security::DirectTls | Security::External { secure: true });
        let offer = Offer {
            starttls: security == Security::StartTls && shared.certificate.is_some(),
            mechanisms: if secure || !settings.clients.require_tls { mechanisms(shared) } else { Vec::new() },
        };
        let seed = u128::from_be_bytes(entropy::bytes()?);
        let negotiation = Negotiation::new(stream_settings(settings), connection.framing(), offer, seed, clock::boot());
        Ok(Self { shared, settings, from, connection: Some(connection), negotiation, exchange: None })
    }

    /// Negotiates until the client is authenticated, or until the stream has ended, which gives `None`.
    async fn run(&mut self, security: Security, login_clock: &LoginClock) -> io::Result<Option<ConnectionPermit>> {
        if security == Security::DirectTls {
            self.accept_tls().await?;
        }
        let mut permit = None;
        loop {
            let step = self.negotiation.poll();
            let connection = self.connection.as_mut().ok_or(ErrorKind::NotConnected)?;
            connection.queue(&self.negotiation.take_output());
            poll_fn(|cx| connection.poll_flush(cx)).await?;
            match step {
                Step::Read => poll_fn(|cx| read(connection, &mut self.negotiation, cx)).await?,
                Step::StartTls => {
                    self.accept_tls().await?;
                    self.negotiation.tls_established(mechanisms(self.shared));
                }
                Step::Sasl { mechanism, data } => {
                    permit = login_clock.pause_during(self.authenticate(mechanism, data)).await;
                }
                Step::Authenticated => return Ok(permit),
                Step::Closed => return Ok(None),
            }
        }
    }

    async fn accept_tls(&mut self) -> io::Result<()> {
        let (Some(connection), Some(certificate)) = (self.connection.take(), &self.shared.certificate) else {
            return Err(io::Error::other("there is no certificate"));
        };
        // The handshake's state is large, and idle connections should not pay for it.
        self.connection = Some(Box::pin(connection.accept_tls(certificate.config())).await?);
        Ok(())
    }

    /// Runs one SASL step. Returns a permit if the step has authenticated the client.
    async fn authenticate(&mut self, mechanism: Option<&str>, data: Option<Vec<u8>>) -> Option<ConnectionPermit> {
        if let Some(mechanism) = mechanism {
            self.exchange = Some(self.shared.accounts.get()?.start(mechanism, self.from));
        }
        let step = self.exchange.as_mut()?.step(data).await;
        let (metrics, mut permit) = (&self.shared.metrics, None);
        match &step {
            SaslStep::Challenge(_) => {}
            SaslStep::Failure { .. } => metrics.count_login(false),
            SaslStep::Success { .. } => {
                permit = metrics.acquire_connection(self.settings.clients.limits.max_connections);
                if permit.is_none() {
                    metrics.count_refused("maxConnections");
                    let text = "this node has too many connections: try again later";
                    self.negotiation.fail(StreamCondition::ResourceConstraint, text);
                    return None;
                }
                metrics.count_login(true);
            }
        }
        self.negotiation.respond(step);
        permit
    }

    fn hand_over(self, permit: ConnectionPermit) {
        let (Some(connection), Some(stream)) = (self.connection, self.negotiation.finish()) else { return };
        let account = stream.login().account.clone();
        tracing::debug!(%account, from = %self.from, "a client has authenticated");
        self.shared.send(&account, Command::Attach(Box::new(Arrival { connection, stream, permit })));
    }

    async fn close(mut self) {
        if let Some(mut connection) = self.connection {
            connection.queue(&self.negotiation.take_output());
            connection.close().await;
        }
    }
}

/// The mechanisms for a connection that is as secure as the service requires.
fn mechanisms(shared: &Shared) -> Vec<&'static str> {
    shared.accounts.get().map_or_default(|accounts| accounts.mechanisms(true))
}

/// Passes one read to `negotiation`. The buffer is on the stack, so a silent connection holds none.
fn read(connection: &mut Connection, negotiation: &mut Negotiation, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
    let mut buffer = [0; READ_BYTES];
    let bytes = ready!(connection.poll_read(cx, &mut buffer))?;
    negotiation.record_read(bytes.len());
    Poll::Ready(match connection.decode(bytes, |xml| negotiation.feed(xml)) {
        Ok(()) => Ok(()),
        Err(DecodeError::Closed) => Err(ErrorKind::UnexpectedEof.into()),
        Err(DecodeError::Fault(fault)) => {
            negotiation.fail(fault.condition, fault.text);
            Ok(())
        }
    })
}
