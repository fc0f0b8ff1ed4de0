//! The gRPC client with which the operator configures a node.

use std::net::SocketAddr;
use std::time::Duration;

use futures::Stream;
use hyper_util::rt::TokioIo;
use prost::Message as _;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Status};
use warren_model::grants::Grants;
use warren_model::{Generation, Object, ObjectName, Shard};

use super::convert::Malformed;
use super::proto::control_client::ControlClient;
use super::tls::ClientSide;
use super::{MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, proto};
use crate::{ApplyOutcome, CallError, ObjectReport, RoomDeletion};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The deadline for a call. It is long enough for a node whose database is slow. The caller retries after a timeout.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The interval between HTTP/2 pings on an idle connection, and the timeout for their responses.
const KEEPALIVE: Duration = Duration::from_secs(20);

/// A client for one node. Clones share the connection, which reconnects automatically.
#[derive(Clone, Debug)]
pub struct Client {
    inner: ControlClient<Channel>,
    addr: SocketAddr,
}

/// One message of a Watch stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The name of the reporting node.
    pub node: String,
    /// Identifies one run of the node's process. A new value means that the node has restarted and has forgotten its
    /// earlier reports.
    pub incarnation: u64,
    /// The latest state of the objects that have changed.
    pub objects: Vec<ObjectReport>,
    /// The objects that have been removed.
    pub removed: Vec<ObjectName>,
    /// Whether the stream has now reported every object at least once.
    pub complete: bool,
    /// The node's [protocol number](warren_model::cluster::NODE_PROTOCOL).
    pub protocol: u32,
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        let text = format!("{}: {}", status.code(), status.message());
        match status.code() {
            Code::InvalidArgument
            | Code::Unimplemented
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::OutOfRange
            | Code::ResourceExhausted => Self::Protocol(text),
            _ => Self::Unavailable(text),
        }
    }
}

impl From<Malformed> for CallError {
    fn from(malformed: Malformed) -> Self {
        Self::Protocol(malformed.to_string())
    }
}

impl Client {
    /// Creates a client for the node at `addr`. It connects on the first call.
    pub fn new(addr: SocketAddr, security: ClientSide) -> Self {
        let connector = Connector { addr, security };
        // The URI is a placeholder that HTTP/2 requires. The connector dials `addr` instead.
        let channel = Endpoint::from_static("http://node.invalid")
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE)
            .keep_alive_while_idle(true)
            .connect_with_connector_lazy(connector);
        let inner = ControlClient::new(channel)
            .max_decoding_message_size(MAX_RESPONSE_BYTES)
            .max_encoding_message_size(MAX_REQUEST_BYTES);
        Self { inner, addr }
    }

    /// Returns the node's address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Creates or updates an object.
    ///
    /// # Errors
    /// Returns a [`CallError`] if the outcome is unknown. The call is safe to retry.
    pub async fn apply(&self, object: &Object) -> Result<ApplyOutcome, CallError> {
        self.replace(None, object).await
    }

    /// Like [`Self::apply`], but the object [takes the place](crate::Change::Replace) of the one with the uid
    /// `predecessor`.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub async fn replace(&self, predecessor: Option<&str>, object: &Object) -> Result<ApplyOutcome, CallError> {
        let request = proto::ApplyRequest { object: Some(object.into()), predecessor: predecessor.map(String::from) };
        let size = request.encoded_len();
        if size > MAX_REQUEST_BYTES {
            return Err(CallError::Protocol(format!(
                "{}: the request of {size} bytes exceeds the size limit",
                object.name
            )));
        }
        let response = with_timeout(self.inner.clone().apply(request)).await?;
        Ok(ApplyOutcome::try_from(response)?)
    }

    /// Removes an object, and returns whether it existed.
    ///
    /// # Errors
    /// Returns a [`CallError`] if the outcome is unknown. The call is safe to retry.
    pub async fn remove(&self, name: &ObjectName, uid: &str, deletion: RoomDeletion) -> Result<bool, CallError> {
        let retain_room = deletion == RoomDeletion::Retain;
        let request = proto::RemoveRequest { name: Some(name.into()), uid: uid.to_owned(), retain_room };
        Ok(with_timeout(self.inner.clone().remove(request)).await?.removed)
    }

    /// Restricts the stored version of an object to `grants`, and returns whether that has changed it.
    ///
    /// # Errors
    /// Returns a [`CallError`] if the outcome is unknown. The call is safe to retry.
    pub async fn restrict(&self, name: &ObjectName, grants: &Grants) -> Result<bool, CallError> {
        // Serialisation cannot fail, because all maps have string keys.
        let grants = serde_json::to_vec(grants).unwrap_or_default();
        let request = proto::RestrictRequest { name: Some(name.into()), grants };
        Ok(with_timeout(self.inner.clone().restrict(request)).await?.changed)
    }

    /// Lists the name, uid, generation and digest of each applied object in `shards`, or in all shards if it is empty.
    ///
    /// # Errors
    /// Returns a [`CallError`] if the call fails. It is safe to retry.
    pub async fn list(&self, shards: &[Shard]) -> Result<Vec<(ObjectName, String, Generation, String)>, CallError> {
        let request = proto::ListRequest { shards: shards.iter().map(|s| s.0).collect() };
        let mut stream = with_timeout(self.inner.clone().list(request)).await?;
        let mut all = Vec::new();
        while let Some(chunk) = stream.message().await? {
            for entry in chunk.entries {
                let name = entry.name.ok_or_else(|| CallError::Protocol("an entry without a name".to_owned()))?;
                let version = entry.version.unwrap_or_default();
                all.push((ObjectName::try_from(name)?, entry.uid, Generation(version.generation), version.digest));
            }
        }
        Ok(all)
    }

    /// Streams the status of all of the node's objects, and then each change.
    ///
    /// # Errors
    /// Returns a [`CallError`] if the call fails. A later failure is the last item of the stream.
    pub async fn watch(&self) -> Result<impl Stream<Item = Result<NodeReport, CallError>> + Send + use<>, CallError> {
        let stream = with_timeout(self.inner.clone().watch(proto::WatchRequest {})).await?;
        Ok(futures::stream::unfold(Some(stream), |stream| async {
            let mut stream = stream?;
            match stream.message().await {
                Ok(Some(report)) => Some((decode_report(report), Some(stream))),
                Ok(None) => None,
                Err(status) => Some((Err(status.into()), None)),
            }
        }))
    }
}

fn decode_report(report: proto::Report) -> Result<NodeReport, CallError> {
    Ok(NodeReport {
        node: report.node,
        incarnation: report.incarnation,
        objects: report.objects.into_iter().map(ObjectReport::try_from).collect::<Result<_, _>>()?,
        removed: report.removed.into_iter().map(ObjectName::try_from).collect::<Result<_, _>>()?,
        complete: report.complete,
        protocol: report.protocol,
    })
}

async fn with_timeout<T>(call: impl Future<Output = Result<tonic::Response<T>, Status>>) -> Result<T, CallError> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(response) => Ok(response?.into_inner()),
        Err(_) => Err(CallError::Unavailable(format!("no response within {} s", CALL_TIMEOUT.as_secs()))),
    }
}

/// Opens the connections of a tonic channel.
#[derive(Clone)]
struct Connector {
    addr: SocketAddr,
    security: ClientSide,
}

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<super::tls::Io>;
    type Error = std::io::Error;
    type Future = std::pin::Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut std::task::Context<'_>) -> std::task::Poll<Result<(), Self::Error>> {
        std::task::Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Self { addr, security } = self.clone();
        Box::pin(async move { security.connect(addr).await.map(TokioIo::new) })
    }
}
