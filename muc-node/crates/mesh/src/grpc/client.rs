//! The client side of a session between two nodes, and the probe that detects whether another node refuses connections.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, sleep, timeout};
use tonic::Streaming;
use tonic::transport::{Endpoint, Uri};
use warren_model::Incarnation;
use warren_model::backoff::Backoff;
use warren_tls::{ClientSide, CloseHandle, Io};

use super::hello::Identity;
use super::hub::{Flow, Hub};
use super::proto::mesh_client::MeshClient;
use super::session::{Outbound, describe_status, receive};
use super::{HANDSHAKE_TIMEOUT, HTTP2_FRAME_BYTES, HTTP2_WINDOW_BYTES, MAX_BACKOFF, MAX_FRAME_BYTES, proto};

/// The delay before the first retry.
const INITIAL_BACKOFF: Duration = Duration::from_millis(25);

/// Waits before a connection attempt. The first attempt is not delayed.
async fn wait(backoff: &mut Backoff) {
    let delay = backoff.advance(INITIAL_BACKOFF / 2, MAX_BACKOFF);
    if backoff.attempts() > 1 {
        sleep(delay).await;
    }
}

/// Maintains a session with the node `peer`, and reconnects with backoff. Stops when that node leaves the cluster.
pub(super) async fn dial(
    hub: Arc<Hub>,
    identity: Arc<Identity>,
    security: ClientSide,
    keepalive: Duration,
    peer: Incarnation,
) {
    let mut backoff = Backoff::default();
    // Report the first refused connection even if there has been no session yet. A refusal suggests that the peer has
    // died. It cannot mean that the peer is still starting, because a node listens before it publishes its address.
    let mut report_refusal = true;
    let mut last_error = String::new();
    while let Some(address) = hub.address(peer) {
        wait(&mut backoff).await;
        let dialer = Dialer { identity: &identity, security: &security, keepalive };
        match dialer.session(&hub, peer, &address).await {
            Ok((id, flow, inbound)) => {
                let since = Instant::now();
                receive(hub.clone(), peer, id, flow, inbound).await;
                report_refusal = true;
                last_error.clear();
                // Reset the backoff only after a lasting session, so that sessions that fail at once cause no busy
                // loop.
                if since.elapsed() >= MAX_BACKOFF {
                    backoff.reset();
                }
            }
            Err(ConnectError { refused, text }) => {
                if refused && report_refusal {
                    report_refusal = false;
                    hub.report_refused(peer);
                }
                if text == last_error {
                    tracing::debug!(%peer, address, text, "cannot establish a mesh session");
                } else {
                    tracing::warn!(%peer, address, text, "cannot establish a mesh session; retrying");
                    last_error = text;
                }
            }
        }
    }
}

/// Repeatedly opens a TCP connection to `peer`, and reports a refusal as a sign that its process has died. This is
/// needed if `peer` is the side that opens the session, because this node then makes no other connection attempts.
/// Stops when the peer has opened a session, has left the cluster, or refuses the connection.
pub(super) async fn probe(hub: Arc<Hub>, peer: Incarnation) {
    let mut backoff = Backoff::default();
    while let Some(address) = hub.address(peer) {
        if hub.is_live(peer) {
            return;
        }
        wait(&mut backoff).await;
        let result = connect_any(&address, TcpStream::connect::<SocketAddr>).await;
        if matches!(result, Err(ConnectError { refused: true, .. })) {
            return hub.report_refused(peer);
        }
    }
}

/// A failure to establish a session.
struct ConnectError {
    /// Every resolved address refused the connection.
    refused: bool,
    text: String,
}

impl From<String> for ConnectError {
    fn from(text: String) -> Self {
        Self { refused: false, text }
    }
}

/// Resolves `address`, and connects to the first result that accepts the connection.
async fn connect_any<T, F>(address: &str, connect: impl Fn(SocketAddr) -> F) -> Result<T, ConnectError>
where
    F: Future<Output = io::Result<T>>,
{
    let timed_out = |_| format!("timed out after {} s", HANDSHAKE_TIMEOUT.as_secs());
    let addrs =
        timeout(HANDSHAKE_TIMEOUT, lookup_host(address)).await.map_err(timed_out)?.map_err(|e| e.to_string())?;
    let mut failed = ConnectError { refused: true, text: String::new() };
    for addr in addrs {
        match timeout(HANDSHAKE_TIMEOUT, connect(addr)).await {
            Ok(Ok(connected)) => return Ok(connected),
            Ok(Err(error)) => {
                failed.refused &= error.kind() == io::ErrorKind::ConnectionRefused;
                failed.text = error.to_string();
            }
            Err(elapsed) => failed = timed_out(elapsed).into(),
        }
    }
    if failed.text.is_empty() {
        return Err(format!("{address} does not resolve to any address").into());
    }
    Err(failed)
}

struct Dialer<'a> {
    identity: &'a Identity,
    security: &'a ClientSide,
    keepalive: Duration,
}

/// Closes the connection on drop. After a successful handshake, the owner sets the field to `None` to keep the
/// connection open.
struct Guard(Option<CloseHandle>);

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(cut) = self.0.take() {
            cut.close();
        }
    }
}

impl Dialer<'_> {
    async fn session(
        &self,
        hub: &Hub,
        peer: Incarnation,
        address: &str,
    ) -> Result<(u64, Arc<Flow>, Streaming<proto::Frame>), ConnectError> {
        let connect = |addr| {
            let security = self.security.clone();
            async move { security.connect(addr).await }
        };
        let io = connect_any(address, connect).await?;
        let cut = io.close_handle();
        let mut guard = Guard(Some(cut.clone()));
        let (outbound, sender, flow) = Outbound::new(self.identity.hello(peer));
        let (inbound, hello) = timeout(HANDSHAKE_TIMEOUT, self.handshake(io, outbound, peer))
            .await
            .map_err(|_| format!("no hello within {} s", HANDSHAKE_TIMEOUT.as_secs()))??;
        let id = hub.begin(peer, hello.node, sender, flow.clone(), cut);
        let id = id.ok_or_else(|| "the node has left the cluster".to_owned())?;
        // `hub` has registered the session, and will close the connection when that session ends.
        guard.0 = None;
        Ok((id, flow, inbound))
    }

    async fn handshake(
        &self,
        io: Io,
        outbound: Outbound,
        peer: Incarnation,
    ) -> Result<(Streaming<proto::Frame>, proto::Hello), ConnectError> {
        // The connection already exists, so this URI is never resolved. HTTP/2 merely requires an authority.
        let channel = Endpoint::from_static("http://node.invalid")
            .http2_keep_alive_interval(self.keepalive)
            .keep_alive_timeout(self.keepalive / 2)
            .keep_alive_while_idle(true)
            .max_frame_size(HTTP2_FRAME_BYTES)
            .initial_stream_window_size(HTTP2_WINDOW_BYTES)
            .initial_connection_window_size(HTTP2_WINDOW_BYTES)
            .connect_with_connector(SingleUseConnector(Some(io)))
            .await
            .map_err(|e| e.to_string())?;
        let mut client = MeshClient::new(channel)
            .max_decoding_message_size(MAX_FRAME_BYTES)
            .max_encoding_message_size(MAX_FRAME_BYTES);
        let mut inbound = client.session(outbound).await.map_err(|status| describe_status(&status))?.into_inner();
        let first = inbound.message().await.map_err(|status| describe_status(&status))?;
        let hello = self.identity.check_server_hello(first, peer).map_err(|error| error.to_string())?;
        Ok((inbound, hello))
    }
}

/// A connector that gives a tonic channel one existing connection, and fails any attempt to reconnect.
struct SingleUseConnector(Option<Io>);

impl tower_service::Service<Uri> for SingleUseConnector {
    type Response = TokioIo<Io>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let io = self.0.take().ok_or_else(|| io::Error::new(io::ErrorKind::NotConnected, "the connection has ended"));
        Box::pin(async move { io.map(TokioIo::new) })
    }
}
