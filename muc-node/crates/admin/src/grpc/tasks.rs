//! The gRPC transport for tasks. A task is work that a node sends to another node while it handles an administration
//! call. This module treats a task's input and output as opaque bytes.

use std::sync::Arc;

use futures::future::BoxFuture;
use tonic::service::Routes;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use warren_tls::ClientSide;

use super::connect::Target;
use super::proto::tasks_client::TasksClient;
use super::proto::tasks_server::{Tasks, TasksServer};
use super::proto::{TaskRequest, TaskResponse, task_response};
use super::{FRAMING_BYTES, MAX_TASK_BYTES, codec};
use crate::Error;

/// Runs the tasks that other nodes send.
pub trait TaskHandler: Send + Sync + 'static {
    /// Starts the task `name`. The future is dropped if the other node disconnects.
    fn run(&self, name: String, input: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, Error>>;
}

/// Returns the gRPC routes for tasks. They are served on the mesh listener, to which the other nodes connect.
pub fn task_routes(handler: impl TaskHandler) -> Routes {
    Routes::new(TasksServer::new(Adapter(handler)).max_decoding_message_size(MAX_TASK_BYTES + FRAMING_BYTES))
}

struct Adapter<H>(H);

#[tonic::async_trait]
impl<H: TaskHandler> Tasks for Adapter<H> {
    async fn run(&self, request: Request<TaskRequest>) -> Result<Response<TaskResponse>, Status> {
        let TaskRequest { name, input } = request.into_inner();
        let output = self.0.run(name, input).await;
        let result = match output.and_then(|output| codec::check_size("result", output, MAX_TASK_BYTES)) {
            Ok(output) => task_response::Result::Output(output),
            Err(error) => task_response::Result::Error(codec::encode_error(&error)),
        };
        Ok(Response::new(TaskResponse { result: Some(result) }))
    }
}

/// Sends tasks to one node. Clones share the connection, which is opened by the first task.
#[derive(Clone, Debug)]
pub struct TaskClient {
    inner: TasksClient<Channel>,
    target: Arc<Target>,
}

impl TaskClient {
    /// Creates a client for the mesh listener at `address` (`HOST:PORT`). Must be called within a Tokio runtime.
    pub fn new(address: &str, security: ClientSide) -> Self {
        let target = Arc::new(Target::Tcp(address.to_owned(), security));
        let inner = TasksClient::new(target.channel()).max_decoding_message_size(MAX_TASK_BYTES + FRAMING_BYTES);
        Self { inner, target }
    }

    /// Runs the task `name` on the node, and returns its output.
    ///
    /// # Errors
    /// The task's own error, or the reason why the node did not respond.
    pub async fn run(&self, name: &str, input: Vec<u8>) -> Result<Vec<u8>, Error> {
        let response = self.inner.clone().run(TaskRequest { name: name.to_owned(), input }).await;
        match response.map_err(|status| self.target.explain(&status))?.into_inner().result {
            Some(task_response::Result::Output(output)) => Ok(output),
            Some(task_response::Result::Error(json)) => Err(codec::decode_error(&json)),
            None => Err(self.target.unavailable("the response is empty")),
        }
    }
}
