//! The gRPC server through which a node is configured. It passes each request to a [`Handler`]. For List and Watch, it
//! reads the configuration objects from the handler one page at a time, and streams them to the client.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use warren_model::cluster::NODE_PROTOCOL;
use warren_model::grants::Grants;
use warren_model::{Object, ObjectName};

use super::convert::{Malformed, entry, into_chunks};
use super::proto::control_server::{Control, ControlServer};
use super::{MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, proto, refuse_unknown_field, tls};
use crate::{ApplyOutcome, CallError, ObjectReport, RoomDeletion};

/// How often a watch scans all objects for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of objects per page. It bounds how long one page blocks the node's event loop.
const PAGE_SIZE: usize = 500;
/// The interval between HTTP/2 pings on an idle connection, and the timeout for their responses.
const KEEPALIVE: Duration = Duration::from_secs(20);

/// One page of object reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The reports, sorted by object name.
    pub objects: Vec<ObjectReport>,
    /// Whether more objects follow this page.
    pub more: bool,
}

/// Executes control calls. A node implements it by forwarding them to its event loop.
pub trait Handler: Send + Sync + 'static {
    /// Creates or updates an object, and completes when the change is durable. With `predecessor`, that is a
    /// [replacement](crate::Change::Replace).
    fn apply(
        &self,
        object: Object,
        predecessor: Option<String>,
    ) -> impl Future<Output = Result<ApplyOutcome, CallError>> + Send;
    /// Removes an object, and returns whether it existed.
    fn remove(
        &self,
        name: ObjectName,
        uid: String,
        deletion: RoomDeletion,
    ) -> impl Future<Output = Result<bool, CallError>> + Send;
    /// Restricts the stored version of an object to `grants`, and returns whether that has changed it.
    fn restrict(&self, name: ObjectName, grants: Grants) -> impl Future<Output = Result<bool, CallError>> + Send;
    /// Returns up to `max` objects that sort after `after`.
    fn page(&self, after: Option<ObjectName>, max: usize) -> impl Future<Output = Result<Page, CallError>> + Send;
    /// Returns the protocol number that the reports state.
    fn protocol(&self) -> u32 {
        NODE_PROTOCOL
    }
    /// Returns the other gRPC services that share the listener.
    fn routes(&self) -> Routes {
        Routes::default()
    }
}

/// Serves the control protocol until `stop` completes, and then finishes the calls in progress.
///
/// `node` is this node's name, and `incarnation` identifies this run of its process. Both appear in Watch reports.
///
/// # Errors
/// Fails if the listener fails.
pub async fn serve<H: Handler>(
    listener: TcpListener,
    security: tls::ServerSide,
    handler: Arc<H>,
    node: String,
    incarnation: u64,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), tonic::transport::Error> {
    let (ended, ending) = tokio::sync::watch::channel(false);
    let routes = handler.routes();
    let service = ControlServer::new(Adapter { handler, node, incarnation, ending })
        .max_decoding_message_size(MAX_REQUEST_BYTES)
        .max_encoding_message_size(MAX_RESPONSE_BYTES);
    let stop = async move {
        stop.await;
        // Graceful shutdown waits for all calls, so the endless Watch streams must be ended explicitly.
        let _ = ended.send(true);
    };
    tonic::transport::Server::builder()
        .concurrency_limit_per_connection(256)
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .add_routes(routes.add_service(service))
        .serve_with_incoming_shutdown(security.incoming(listener, "control"), stop)
        .await
}

struct Adapter<H> {
    handler: Arc<H>,
    node: String,
    incarnation: u64,
    ending: tokio::sync::watch::Receiver<bool>,
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl From<Malformed> for Status {
    fn from(malformed: Malformed) -> Self {
        Self::invalid_argument(malformed.to_string())
    }
}

impl From<CallError> for Status {
    fn from(failed: CallError) -> Self {
        match failed {
            CallError::Unavailable(why) => Self::unavailable(why),
            CallError::Protocol(why) => Self::internal(why),
        }
    }
}

#[tonic::async_trait]
impl<H: Handler> Control for Adapter<H> {
    async fn apply(&self, request: Request<proto::ApplyRequest>) -> Result<Response<proto::ApplyResponse>, Status> {
        let proto::ApplyRequest { object, predecessor } = request.into_inner();
        let object = object.ok_or_else(|| Malformed("object is missing".to_owned()))?;
        let outcome = match refuse_unknown_field(&object.body) {
            Some(refusal) => ApplyOutcome::Refused(refusal),
            None => self.handler.apply(Object::try_from(object)?, predecessor).await?,
        };
        Ok(Response::new(outcome.into()))
    }

    async fn remove(&self, request: Request<proto::RemoveRequest>) -> Result<Response<proto::RemoveResponse>, Status> {
        let proto::RemoveRequest { name, uid, retain_room } = request.into_inner();
        let deletion = if retain_room { RoomDeletion::Retain } else { RoomDeletion::AsDeclared };
        let name = ObjectName::try_from(name.ok_or_else(|| Malformed("name is missing".to_owned()))?)?;
        let removed = self.handler.remove(name, uid, deletion).await?;
        Ok(Response::new(proto::RemoveResponse { removed }))
    }

    async fn restrict(
        &self,
        request: Request<proto::RestrictRequest>,
    ) -> Result<Response<proto::RestrictResponse>, Status> {
        let proto::RestrictRequest { name, grants } = request.into_inner();
        let name = ObjectName::try_from(name.ok_or_else(|| Malformed("name is missing".to_owned()))?)?;
        // Omit serde's message, which quotes the input.
        let grants = serde_json::from_slice(&grants).map_err(|_| Malformed("cannot parse the grants".to_owned()))?;
        Ok(Response::new(proto::RestrictResponse { changed: self.handler.restrict(name, grants).await? }))
    }

    type ListStream = ResponseStream<proto::ListResponse>;

    async fn list(&self, request: Request<proto::ListRequest>) -> Result<Response<Self::ListStream>, Status> {
        let shards = request.into_inner().shards;
        let (out, responses) = mpsc::channel(2);
        let handler = self.handler.clone();
        tokio::spawn(async move {
            let mut pager = Pager::default();
            while let Some(page) = pager.next(&*handler).await {
                let chunks = match page {
                    Ok(page) => {
                        let wanted = page.iter().filter(|r| shards.is_empty() || shards.contains(&r.shard.0));
                        into_chunks(wanted.map(entry).collect()).into_iter().map(Ok).collect()
                    }
                    Err(failed) => vec![Err(Status::from(failed))],
                };
                for chunk in chunks {
                    let message = chunk.map(|entries| proto::ListResponse { entries });
                    if out.send(message).await.is_err() {
                        return;
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(responses))))
    }

    type WatchStream = ResponseStream<proto::Report>;

    async fn watch(&self, _: Request<proto::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let (out, responses) = mpsc::channel(2);
        let handler = self.handler.clone();
        let mut ending = self.ending.clone();
        let empty = proto::Report {
            node: self.node.clone(),
            incarnation: self.incarnation,
            protocol: handler.protocol(),
            ..proto::Report::default()
        };
        tokio::spawn(async move {
            let watching = watch(&*handler, &out, &empty);
            let ended = async { drop(ending.wait_for(|ended| *ended).await) };
            tokio::select! {
                () = watching => {}
                () = ended => {
                    drop(out.send(Err(Status::unavailable("the node is shutting down"))).await);
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(responses))))
    }
}

/// Reads all objects one page at a time, so that the node's event loop can do other work between pages.
#[derive(Default)]
struct Pager {
    after: Option<ObjectName>,
    done: bool,
}

impl Pager {
    async fn next<H: Handler>(&mut self, handler: &H) -> Option<Result<Vec<ObjectReport>, CallError>> {
        if self.done {
            return None;
        }
        let page = match handler.page(self.after.take(), PAGE_SIZE).await {
            Ok(page) => page,
            Err(failed) => {
                self.done = true;
                return Some(Err(failed));
            }
        };
        self.after = page.objects.last().map(|o| o.name.clone());
        self.done = !page.more || self.after.is_none();
        Some(Ok(page.objects))
    }
}

/// Polls the handler and sends the changes until the stream closes. Changes are not queued: a slow client receives only
/// the latest state.
async fn watch<H: Handler>(handler: &H, out: &mpsc::Sender<Result<proto::Report, Status>>, empty: &proto::Report) {
    let mut known: BTreeMap<ObjectName, ObjectReport> = BTreeMap::new();
    let mut complete = false;
    loop {
        let mut pager = Pager::default();
        let mut seen: BTreeMap<ObjectName, ObjectReport> = BTreeMap::new();
        while let Some(page) = pager.next(handler).await {
            let page = match page {
                Ok(page) => page,
                Err(failed) => return drop(out.send(Err(failed.into())).await),
            };
            let changed: Vec<_> =
                page.iter().filter(|r| known.get(&r.name) != Some(r)).map(proto::ObjectReport::from).collect();
            for objects in into_chunks(changed) {
                if out.send(Ok(proto::Report { objects, ..empty.clone() })).await.is_err() {
                    return;
                }
            }
            seen.extend(page.into_iter().map(|r| (r.name.clone(), r)));
        }
        let removed: Vec<proto::Name> = known.keys().filter(|name| !seen.contains_key(*name)).map(Into::into).collect();
        known = seen;
        if !removed.is_empty() || !complete {
            let end = proto::Report { removed, complete: true, ..empty.clone() };
            if out.send(Ok(end)).await.is_err() {
                return;
            }
        }
        complete = true;
        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            () = out.closed() => return,
        }
    }
}
