//! Opens the connections to a node, and explains their failures.

use std::path::PathBuf;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use tokio::net::{UnixStream, lookup_host};
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Status};
use warren_tls::{BoxedIo, ClientSide};

use super::ShortPath;
use crate::{Error, ErrorKind};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Calls have no deadline, so HTTP/2 pings detect a node that has died or frozen.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(15);
/// The HTTP/2 flow control window of one call: how much a node may send ahead of the client's reads.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;
/// Far more than the window of one call, so that calls with slow readers do not block others on the same connection.
const CONNECTION_WINDOW_BYTES: u32 = 256 * STREAM_WINDOW_BYTES;

/// The address of a node.
#[derive(Debug)]
pub(super) enum Target {
    Unix(PathBuf),
    /// `HOST:PORT`.
    Tcp(String, ClientSide),
}

impl Target {
    /// Returns a channel that connects on its first use, and reconnects after a failure.
    pub(super) fn channel(self: &Arc<Self>) -> Channel {
        // The URI is a placeholder that HTTP/2 requires. The connector dials the target instead.
        Endpoint::from_static("http://node.invalid")
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .connect_with_connector_lazy(Connector(self.clone()))
    }

    async fn connect(&self) -> io::Result<BoxedIo> {
        match self {
            Self::Unix(path) => Ok(Box::pin(UnixStream::connect(ShortPath::new(path)?.as_path()).await?)),
            Self::Tcp(address, security) => {
                let mut failure = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
                for addr in lookup_host(address).await? {
                    match security.connect(addr).await {
                        Ok(io) => return Ok(Box::pin(io)),
                        Err(error) => failure = error,
                    }
                }
                Err(failure)
            }
        }
    }

    /// Converts a gRPC status into an error for the user. A status always means a transport failure, because a node
    /// sends a command's own error as an ordinary response message.
    pub(super) fn explain(&self, status: &Status) -> Error {
        match status.code() {
            Code::OutOfRange | Code::ResourceExhausted => Error::new(
                ErrorKind::Internal,
                format!("a message to or from the node at {self} exceeds a size limit: {}", status.message()),
            ),
            _ => self.unavailable(&root_cause(status)),
        }
    }

    pub(super) fn unavailable(&self, cause: &str) -> Error {
        let message = format!("no response from the node at {self} ({cause}): check that it is running, and try again");
        Error::new(ErrorKind::Unavailable, message)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => path.display().fmt(f),
            Self::Tcp(address, _) => address.fmt(f),
        }
    }
}

/// Returns the text of the innermost error. The outer errors have only generic texts, such as "transport error".
fn root_cause(status: &Status) -> String {
    let causes = std::iter::successors(std::error::Error::source(status), |error| error.source());
    causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string)
}

struct Connector(Arc<Target>);

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<BoxedIo>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let target = self.0.clone();
        Box::pin(async move { target.connect().await.map(TokioIo::new) })
    }
}
