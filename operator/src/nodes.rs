//! Sends administration calls to whichever node of a MucService responds.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::timeout;
use warren_admin::grpc::Client;
use warren_admin::{Error, ErrorKind, Replies, Reply, Request, Service, Status};
use warren_tls::ClientSide;

use crate::build::ServiceKey;
use crate::dereference::Pem;
use crate::pods::{Endpoint, Security, resolve};
use crate::workload::control_host;

/// The timeout of a status request. The node that receives it first collects the status of the other nodes, so this
/// must exceed the node's own timeout for that.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// The nodes of one MucService. Any node can handle any call.
#[derive(Debug)]
pub struct Nodes {
    service: ServiceKey,
    endpoints: Vec<Endpoint>,
    security: Security,
    /// The index of the endpoint that responded last. It is tried first.
    preferred: AtomicUsize,
}

impl Nodes {
    /// Describes the nodes of `service`, without connecting to them.
    pub fn new(service: ServiceKey, endpoints: &BTreeSet<Endpoint>, security: Security) -> Self {
        Self { service, endpoints: endpoints.iter().cloned().collect(), security, preferred: AtomicUsize::new(0) }
    }

    /// Whether the service has no pods.
    pub fn is_empty(&self) -> bool {
        self.endpoints.is_empty()
    }

    /// Returns the merged status of all nodes.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`] if no node responds.
    pub async fn status(&self) -> Result<Status, Error> {
        self.try_each(async |client| read_status(&client).await).await
    }

    /// Starts a call. The node records `caller` as the user in its audit log.
    pub fn call(self: Arc<Self>, caller: String, request: Request) -> Replies {
        let started = async move {
            let replies = if request.access().is_change() {
                self.start_change(&caller, request).await
            } else {
                self.try_each(|client| start_read(client.on_behalf_of(&caller), request.clone())).await
            };
            replies.unwrap_or_else(|error| stream::iter([Err(error)]).boxed())
        };
        stream::once(started).flatten().boxed()
    }

    /// Finds a node that responds to a status request, and sends the modifying `request` only to that node. The request
    /// is never retried, because it may have taken effect before it failed.
    async fn start_change(&self, caller: &str, request: Request) -> Result<Replies, Error> {
        let client = self.try_each(async |client| read_status(&client).await.map(|_| client)).await?;
        Ok(client.on_behalf_of(caller).call(request))
    }

    /// Runs `attempt` with one node after another. It moves on only if a node is unreachable.
    async fn try_each<T, F>(&self, attempt: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (first, count) = (self.preferred.load(Ordering::Relaxed), self.endpoints.len());
        let mut failure: Option<Error> = None;
        for index in (first..first + count).map(|index| index % count) {
            let result = match self.client(&self.endpoints[index]).await {
                Ok(client) => attempt(client).await,
                Err(cause) => Err(Error::new(ErrorKind::Unavailable, cause)),
            };
            match result {
                Err(error) if error.kind == ErrorKind::Unavailable => failure = Some(error),
                result => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return result;
                }
            }
        }
        let (namespace, name) = &self.service;
        Err(failure.unwrap_or_else(|| {
            let remedy = format!("see `kubectl describe mucservice {name} -n {namespace}`");
            Error::new(ErrorKind::Unavailable, format!("MucService {namespace}/{name} has no running pod; {remedy}"))
        }))
    }

    async fn client(&self, endpoint: &Endpoint) -> Result<Client, String> {
        let addr = resolve(endpoint).await?;
        let side = match &self.security {
            Security::Plain => ClientSide::plaintext(addr),
            Security::Mutual(Pem { cert, key, ca }) => {
                ClientSide::from_pem(cert, key, ca, &control_host(&self.service.0, &self.service.1))
            }
        };
        Ok(Client::tcp(addr, side.map_err(|error| format!("cannot connect to {addr}: {error}"))?))
    }
}

async fn read_status(client: &Client) -> Result<Status, Error> {
    let read = async {
        let mut replies = client.call(Request::Status);
        while let Some(reply) = replies.next().await {
            if let Reply::Status(status) = reply? {
                return Ok(*status);
            }
        }
        Err(Error::new(ErrorKind::Internal, "the node ended the call without a status"))
    };
    timeout(STATUS_TIMEOUT, read).await.unwrap_or_else(|_| {
        let message = format!("the node did not respond within {} s", STATUS_TIMEOUT.as_secs());
        Err(Error::new(ErrorKind::Unavailable, message))
    })
}

/// Starts a call, and fails if its first item is an error.
async fn start_read(client: Client, request: Request) -> Result<Replies, Error> {
    let mut replies = client.call(request);
    Ok(match replies.next().await.transpose()? {
        Some(first) => stream::iter([Ok(first)]).chain(replies).boxed(),
        None => stream::empty().boxed(),
    })
}
