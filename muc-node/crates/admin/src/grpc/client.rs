//! The client of the administration API.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use tonic::Streaming;
use tonic::transport::Channel;
use warren_tls::ClientSide;

use super::connect::Target;
use super::proto::admin_client::AdminClient;
use super::proto::call_response::Item;
use super::{FRAMING_BYTES, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, codec, proto, protocol};
use crate::{Error, Replies, Reply, Request, Service};

/// A client for one node. Clones share the connection, which is opened by the first call and reopened after a failure.
///
/// The constructors must be called within a Tokio runtime.
#[derive(Clone, Debug)]
pub struct Client {
    inner: AdminClient<Channel>,
    target: Arc<Target>,
    caller: String,
}

impl Client {
    /// Creates a client for the node that listens on the Unix socket `path`.
    pub fn unix(path: impl Into<PathBuf>) -> Self {
        Self::new(Target::Unix(path.into()))
    }

    /// Creates a client for the node whose control listener is at `addr`.
    pub fn tcp(addr: SocketAddr, security: ClientSide) -> Self {
        Self::new(Target::Tcp(addr.to_string(), security))
    }

    fn new(target: Target) -> Self {
        let target = Arc::new(target);
        let inner = AdminClient::new(target.channel()).max_decoding_message_size(MAX_REPLY_BYTES + FRAMING_BYTES);
        Self { inner, target, caller: String::new() }
    }

    /// Returns a clone that names `caller` as the user behind its calls. The node records that name in its audit log.
    /// This has no effect on a Unix socket, where the kernel identifies the caller.
    #[must_use]
    pub fn on_behalf_of(&self, caller: &str) -> Self {
        Self { caller: caller.to_owned(), ..self.clone() }
    }

    async fn start(mut self, request: Request) -> Result<Call, Error> {
        let request = codec::encode("request", &request, MAX_REQUEST_BYTES)?;
        let mut request = tonic::Request::new(proto::CallRequest { request, caller: self.caller });
        protocol::state(request.metadata_mut());
        let response = self.inner.call(request).await.map_err(|status| self.target.explain(&status))?;
        let mismatch = protocol::check_server(response.metadata()).err();
        Ok(Call { mismatch, responses: response.into_inner(), target: self.target })
    }
}

impl Service for Client {
    fn call(&self, request: Request) -> Replies {
        let replies = |call: Call| {
            stream::try_unfold(call, |mut call| async { Ok(call.next().await?.map(|reply| (reply, call))) })
        };
        stream::once(self.clone().start(request)).map_ok(replies).try_flatten().boxed()
    }
}

/// A call in progress.
struct Call {
    /// Set if the node has another protocol number. It becomes the first reply.
    mismatch: Option<String>,
    responses: Streaming<proto::CallResponse>,
    target: Arc<Target>,
}

impl Call {
    async fn next(&mut self) -> Result<Option<Reply>, Error> {
        if let Some(mismatch) = self.mismatch.take() {
            return Ok(Some(Reply::Note(format!("warning: {mismatch}"))));
        }
        let response = self.responses.message().await.map_err(|status| self.target.explain(&status))?;
        match response.and_then(|it| it.item).ok_or_else(|| self.target.unavailable("the call ended early"))? {
            Item::Reply(json) => codec::decode_reply(&json).map(Some),
            Item::Data(bytes) => Ok(Some(Reply::Data(bytes))),
            Item::Error(json) => Err(codec::decode_error(&json)),
            Item::Done(_) => Ok(None),
        }
    }
}
