//! The plugin's side of the gateway. All its requests go to the API server, with the user's kubeconfig.

use std::pin::Pin;
use std::time::Duration;

use futures::{AsyncBufRead, AsyncBufReadExt, StreamExt, TryStreamExt, stream};
use hyper::header::{CONTENT_TYPE, TRANSFER_ENCODING};
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use tokio::time::timeout;
use warren_admin::{Error, ErrorKind, Replies, Reply, Request, Service};
use warren_crds::MucService;
use warren_crds::status::GatewayRef;
use warren_model::cluster::NODE_PROTOCOL;

use super::protocol::{Call, Frame, PATH, PORT_NAME, digest, random_token};
use super::ticket::{AdminTicket, AdminTicketSpec};

/// The longest wait for the next line of the response. The gateway sends several heartbeats within this time.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// Calls the nodes of one MucService through the gateway of its operator.
#[derive(Clone)]
pub struct GatewayClient {
    client: Client,
    gateway: GatewayRef,
    namespace: String,
    service: String,
    session: String,
}

impl GatewayClient {
    /// Creates a client for the gateway that the status of `service` names.
    ///
    /// # Errors
    /// [`ErrorKind::Unsupported`] if the status names none.
    pub fn new(client: Client, service: &MucService) -> Result<Self, Error> {
        let (namespace, name) = (service.namespace().unwrap_or_default(), service.name_any());
        let Some(gateway) = service.status.as_ref().and_then(|status| status.gateway.clone()) else {
            let message = format!(
                "no operator accepts calls for MucService {namespace}/{name}, because its status names no gateway; \
                 check that the operator is running, is of this release, and has the chart value gateway.enabled"
            );
            return Err(Error::new(ErrorKind::Unsupported, message));
        };
        Ok(Self { client, gateway, namespace, service: name, session: random_token()? })
    }

    async fn open(self, request: Request) -> Result<OpenCall, Error> {
        let (namespace, service, session) = (self.namespace.clone(), self.service.clone(), self.session.clone());
        let body = serde_json::to_string(&Call { protocol: NODE_PROTOCOL, namespace, service, session, request })
            .map_err(internal)?;
        let GatewayRef { namespace, name } = &self.gateway;
        let url = format!("/api/v1/namespaces/{namespace}/services/https:{name}:{PORT_NAME}/proxy{PATH}");
        let post = hyper::Request::post(url).header(CONTENT_TYPE, "application/json");
        // The API server's proxy can abort a response that starts before it has read the end of the request body. With
        // a chunked body, the gateway sees that end only after the proxy has read it.
        let post = post.header(TRANSFER_ENCODING, "chunked");
        let post = post.body(body.clone().into_bytes()).map_err(internal)?;
        let opened = timeout(IDLE_TIMEOUT, self.client.request_stream(post)).await;
        let frames = opened.map_err(|_| self.unreachable("the request timed out"))?.map_err(|error| match error {
            kube::Error::Api(status) if status.is_forbidden() => {
                let remedy = "add the user to the chart value gateway.subjects";
                Error::new(ErrorKind::Forbidden, format!("{}; {remedy}", status.message))
            }
            kube::Error::Api(status) => self.unreachable(&status.message),
            error => self.unreachable(&error.to_string()),
        })?;
        Ok(OpenCall { digest: digest(&body), frames: Box::pin(frames), client: self })
    }

    fn unreachable(&self, cause: &str) -> Error {
        let GatewayRef { namespace, name } = &self.gateway;
        let message = format!(
            "cannot reach the operator through the Service {namespace}/{name}: {cause}; check that the operator is \
             running, and that the API server may connect to its pods"
        );
        Error::new(ErrorKind::Unavailable, message)
    }

    /// Proves to the gateway that the user is the author of the call with the hash `call`.
    async fn create_ticket(&self, name: &str, call: &str) -> Result<(), Error> {
        let (parameters, reviews) = (PostParams::default(), Api::<SelfSubjectReview>::all(self.client.clone()));
        let created = async {
            let review = reviews.create(&parameters, &SelfSubjectReview::default()).await?;
            let user = review.status.and_then(|status| status.user_info).unwrap_or_default();
            let ticket = AdminTicket::new(name, AdminTicketSpec { user, call: call.to_owned() });
            Api::<AdminTicket>::namespaced(self.client.clone(), &self.namespace).create(&parameters, &ticket).await
        };
        created.await.map(drop).map_err(|error| match error {
            kube::Error::Api(status) if status.is_forbidden() => {
                let message = format!("{}; the role view includes this permission", status.message);
                Error::new(ErrorKind::Forbidden, message)
            }
            error => Error::new(ErrorKind::Unavailable, format!("cannot create an AdminTicket: {error}")),
        })
    }
}

impl Service for GatewayClient {
    fn call(&self, request: Request) -> Replies {
        let replies = |call| stream::try_unfold(call, OpenCall::next_reply);
        stream::once(self.clone().open(request)).map_ok(replies).try_flatten().boxed()
    }
}

/// A call whose response is being read.
struct OpenCall {
    client: GatewayClient,
    digest: String,
    frames: Pin<Box<dyn AsyncBufRead + Send>>,
}

impl OpenCall {
    async fn next_reply(mut self) -> Result<Option<(Reply, Self)>, Error> {
        loop {
            match read_frame(&mut self.frames).await? {
                Frame::Reply(reply) => return Ok(Some((*reply, self))),
                Frame::Challenge(name) => self.client.create_ticket(&name, &self.digest).await?,
                Frame::Heartbeat => {}
                Frame::Error(error) => return Err(error),
                Frame::End => return Ok(None),
            }
        }
    }
}

async fn read_frame(frames: &mut (impl AsyncBufRead + Unpin)) -> Result<Frame, Error> {
    let mut line = String::new();
    let cause = match timeout(IDLE_TIMEOUT, frames.read_line(&mut line)).await {
        Ok(Ok(_)) if line.ends_with('\n') => {
            return serde_json::from_str(&line).map_err(|error| {
                let remedy = "use the plugin of the operator's release";
                Error::new(ErrorKind::Unsupported, format!("cannot parse the operator's response: {error}; {remedy}"))
            });
        }
        Ok(Ok(_)) => "the response ended early".to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no response for {} s", IDLE_TIMEOUT.as_secs()),
    };
    let message = format!("lost the connection to the operator: {cause}; a change may have taken effect");
    Err(Error::new(ErrorKind::Unavailable, message))
}

fn internal(error: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Internal, format!("cannot build the request: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn truncated_response_is_an_error() {
        for rest in ["", "\"en", "\"end\""] {
            let text = format!("\"heartbeat\"\n{{\"reply\":{{\"record\":{{\"a\":1}}}}}}\n{rest}");
            let mut frames = text.as_bytes();
            assert!(matches!(read_frame(&mut frames).await, Ok(Frame::Heartbeat)));
            let frame = read_frame(&mut frames).await;
            assert!(matches!(frame, Ok(Frame::Reply(reply)) if matches!(*reply, Reply::Record(_))));
            assert_eq!(read_frame(&mut frames).await.unwrap_err().kind, ErrorKind::Unavailable, "{rest}");
        }
    }
}
