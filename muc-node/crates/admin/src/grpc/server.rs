//! The server of the administration API. It identifies the caller, and streams the replies of a [`Handler`].

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use tokio::net::UnixListener;
use tonic::service::Routes;
use tonic::transport::server::UdsConnectInfo;
use tonic::{Extensions, Response, Status};

use super::proto::admin_server::{Admin, AdminServer};
use super::proto::call_response::Item;
use super::{FRAMING_BYTES, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, codec, proto, protocol};
use crate::{Error, ErrorKind, Replies, Reply, Request};

/// The pause after a failure to accept a connection, which is usually a temporary shortage of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The origin of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A process on the Unix socket, identified by its peer credentials.
    Local {
        /// The effective user id.
        uid: u32,
        /// The process id, if the operating system reports it.
        pid: Option<i32>,
    },
    /// A TCP client, such as the operator. The listener has already authenticated it.
    Remote {
        /// The user on whose behalf the client calls.
        name: Option<String>,
    },
    /// A service administrator in a browser. The web listener has already checked the login.
    Web {
        /// The administrator's address.
        account: jid::BareJid,
    },
    /// The holder of a room's API token. The web listener has checked the token, and makes calls only for that room.
    Team {
        /// The room's address.
        room: jid::BareJid,
    },
}

/// Executes the calls that a server receives.
pub trait Handler: Send + Sync + 'static {
    /// Starts a call. The stream is polled only as fast as the client reads, and is dropped if the client disconnects.
    fn call(&self, caller: Caller, request: Request) -> Replies;
}

/// Returns the API as gRPC routes. The routes do not authenticate TCP clients, so the listener that serves them must.
pub fn routes(handler: Arc<impl Handler>) -> Routes {
    Routes::new(AdminServer::new(Adapter(handler)).max_decoding_message_size(MAX_REQUEST_BYTES + FRAMING_BYTES))
}

/// Serves the API on a Unix socket until the future is dropped.
///
/// # Errors
/// If the server fails.
pub async fn serve_unix(listener: UnixListener, handler: Arc<impl Handler>) -> io::Result<()> {
    let incoming = stream::unfold(listener, |listener| async {
        loop {
            match listener.accept().await {
                Ok((socket, _)) => return Some((io::Result::Ok(socket), listener)),
                Err(error) => tracing::warn!(%error, "the administration socket cannot accept a connection"),
            }
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
        }
    });
    let server = tonic::transport::Server::builder().add_routes(routes(handler));
    server.serve_with_incoming(incoming).await.map_err(io::Error::other)
}

struct Adapter<H>(Arc<H>);

#[tonic::async_trait]
impl<H: Handler> Admin for Adapter<H> {
    type CallStream = BoxStream<'static, Result<proto::CallResponse, Status>>;

    async fn call(&self, request: tonic::Request<proto::CallRequest>) -> Result<Response<Self::CallStream>, Status> {
        let (metadata, extensions, call) = request.into_parts();
        let replies = protocol::check_client(&metadata)
            .map_err(|message| Error::new(ErrorKind::Unsupported, message))
            .and_then(|()| identify(&extensions, call.caller))
            .and_then(|caller| Ok(self.0.call(caller, codec::decode_request(&call.request)?)))
            .unwrap_or_else(|error| stream::iter([Err(error)]).boxed());
        let responses = stream::unfold(Some(replies), |replies| async {
            let mut replies = replies?;
            let (item, rest) = match replies.next().await.map(|reply| encode_reply(reply?)) {
                Some(Ok(item)) => (item, Some(replies)),
                Some(Err(error)) => (Item::Error(codec::encode_error(&error)), None),
                None => (Item::Done(proto::Done {}), None),
            };
            Some((Ok(proto::CallResponse { item: Some(item) }), rest))
        });
        let mut response = Response::new(responses.boxed());
        protocol::state(response.metadata_mut());
        Ok(response)
    }
}

fn encode_reply(reply: Reply) -> Result<Item, Error> {
    match reply {
        Reply::Data(bytes) => codec::check_size("reply", bytes, MAX_REPLY_BYTES).map(Item::Data),
        reply => codec::encode("reply", &reply, MAX_REPLY_BYTES).map(Item::Reply),
    }
}

fn identify(connection: &Extensions, claimed: String) -> Result<Caller, Error> {
    let Some(socket) = connection.get::<UdsConnectInfo>() else {
        return Ok(Caller::Remote { name: Some(claimed).filter(|name| !name.is_empty()) });
    };
    let unknown = || Error::new(ErrorKind::Forbidden, "the operating system did not identify the caller");
    let peer = socket.peer_cred.ok_or_else(unknown)?;
    Ok(Caller::Local { uid: peer.uid(), pid: peer.pid() })
}
