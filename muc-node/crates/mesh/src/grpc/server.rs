//! The server side of a session between two nodes.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use tokio::net::TcpListener;
use tokio::time::timeout;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};
use warren_model::Incarnation;
use warren_tls::{CloseHandle, ServerSide};

use super::hello::{HandshakeError, Identity};
use super::hub::Hub;
use super::proto::mesh_server::{Mesh, MeshServer};
use super::session::{Outbound, ResponseStream, receive};
use super::{HANDSHAKE_TIMEOUT, HTTP2_FRAME_BYTES, HTTP2_WINDOW_BYTES, MAX_FRAME_BYTES, UNKNOWN_PEER_TIMEOUT, proto};

/// The maximum number of concurrent calls on one connection. A session is a single call on a connection of its own, so
/// this only limits the other services on the listener.
const MAX_CONCURRENT_STREAMS: u32 = 256;

/// Accepts sessions, and calls to the services in `routes`, until `stop` completes.
pub(super) async fn serve(
    listener: TcpListener,
    security: ServerSide,
    routes: Routes,
    hub: Arc<Hub>,
    identity: Arc<Identity>,
    keepalive: Duration,
    stop: impl Future<Output = ()>,
) -> io::Result<()> {
    let service = MeshServer::new(MeshService { hub, identity })
        .max_decoding_message_size(MAX_FRAME_BYTES)
        .max_encoding_message_size(MAX_FRAME_BYTES);
    tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(keepalive))
        .http2_keepalive_timeout(Some(keepalive / 2))
        .max_frame_size(HTTP2_FRAME_BYTES)
        .initial_stream_window_size(HTTP2_WINDOW_BYTES)
        .initial_connection_window_size(HTTP2_WINDOW_BYTES)
        .max_concurrent_streams(MAX_CONCURRENT_STREAMS)
        .add_routes(routes.add_service(service))
        .serve_with_incoming_shutdown(security.incoming(listener, "mesh"), stop)
        .await
        .map_err(io::Error::other)
}

struct MeshService {
    hub: Arc<Hub>,
    identity: Arc<Identity>,
}

impl From<HandshakeError> for Status {
    fn from(error: HandshakeError) -> Self {
        match error {
            // The client may have joined the cluster after this node last read the list of nodes, so it should retry.
            HandshakeError::UnknownPeer(_) => Self::unavailable(error.to_string()),
            _ => Self::failed_precondition(error.to_string()),
        }
    }
}

#[tonic::async_trait]
impl Mesh for MeshService {
    type SessionStream = Pin<Box<dyn Stream<Item = Result<proto::Frame, Status>> + Send>>;

    async fn session(
        &self,
        request: Request<Streaming<proto::Frame>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let cut =
            request.extensions().get::<CloseHandle>().cloned().ok_or_else(|| Status::internal("no connection"))?;
        let mut inbound = request.into_inner();
        let first = timeout(HANDSHAKE_TIMEOUT, inbound.message())
            .await
            .map_err(|_| Status::from(HandshakeError::NoHello))??;
        let (peer, hello) = self.identity.check_client_hello(first).inspect_err(|wrong| {
            tracing::warn!(%wrong, "rejected an inbound mesh session");
        })?;
        let (outbound, sender, flow) = Outbound::new(self.identity.hello(peer));
        self.wait_until_known(peer).await?;
        let id =
            self.hub.begin(peer, hello.node, sender, flow.clone(), cut).ok_or(HandshakeError::UnknownPeer(peer))?;
        tokio::spawn(receive(self.hub.clone(), peer, id, flow, inbound));
        Ok(Response::new(Box::pin(ResponseStream(outbound))))
    }
}

impl MeshService {
    /// Waits until this node knows `peer` as a member of the cluster, for at most `UNKNOWN_PEER_TIMEOUT`.
    async fn wait_until_known(&self, peer: Incarnation) -> Result<(), HandshakeError> {
        let mut changed = self.hub.changed.subscribe();
        let known = changed.wait_for(|_| self.hub.address(peer).is_some());
        match timeout(UNKNOWN_PEER_TIMEOUT, known).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(HandshakeError::UnknownPeer(peer)),
        }
    }
}
