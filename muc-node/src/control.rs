//! Configuration changes, and the channel that carries them to the event loop as control calls.
//!
//! The callers are the manifest loader ([`apply`]) and the operator, through the [`listener`]. A successful response
//! means that the change is durable.

pub mod apply;
pub mod listener;
pub(crate) mod reload;
pub(crate) mod restrict;

use std::fmt;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use warren_control::grpc::Page;
use warren_control::{Applied, CallError, Change};
use warren_model::{Blocklists, Body, Groups, Object, ObjectName, ServiceConfig};
use warren_node::{Outcome, admin};

use self::reload::ReloadQueue;
use crate::driver::Driver;

const MAX_QUEUED_CALLS: usize = 64;

/// A control call and the channel for its response.
#[derive(Debug)]
pub enum Call {
    /// A request to apply or remove a configuration object.
    Change(Change, oneshot::Sender<Outcome>),
    /// Requests the status of up to the given number of objects, starting after the named one.
    Page(Option<ObjectName>, usize, oneshot::Sender<Page>),
    /// An administrator's command to this node.
    Admin(Box<admin::Command>, oneshot::Sender<AdminResult>),
    /// Replaces the groups of the direct users.
    Groups(Arc<Groups>, oneshot::Sender<()>),
    /// Replaces the blocklists of the direct users.
    Blocklists(Arc<Blocklists>, oneshot::Sender<()>),
    /// Runs a job of the administration API.
    Run(Job),
}

/// A function that the event loop runs between two inputs.
pub struct Job(Box<dyn FnOnce(&mut Driver) + Send>);

impl Job {
    pub(crate) fn run(self, driver: &mut Driver) {
        self.0(driver);
    }
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").finish_non_exhaustive()
    }
}

/// The result of a [`Call::Admin`].
pub type AdminResult = Result<admin::Response, admin::Error>;

/// The sending end of the control channel. Each caller holds a clone.
#[derive(Clone, Debug)]
pub struct Control {
    calls: mpsc::Sender<Call>,
    reloads: Arc<ReloadQueue>,
}

/// The receiving end of the control channel.
pub type Calls = mpsc::Receiver<Call>;

/// Creates the control channel.
pub fn channel() -> (Control, Calls) {
    let (calls, inbox) = mpsc::channel(MAX_QUEUED_CALLS);
    (Control { calls, reloads: Arc::default() }, inbox)
}

/// The node stopped before it responded, so the outcome of the call is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the node is shutting down")]
pub struct NodeStopped;

impl From<NodeStopped> for CallError {
    fn from(error: NodeStopped) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// The response to a call that has been submitted.
#[derive(Debug)]
pub struct PendingResponse(oneshot::Receiver<Outcome>);

impl PendingResponse {
    /// Waits for the response.
    ///
    /// # Errors
    /// If the node stops before it responds.
    pub async fn outcome(self) -> Result<Outcome, NodeStopped> {
        self.0.await.map_err(|_| NodeStopped)
    }
}

impl Control {
    /// The requests to reload the manifests.
    pub(crate) fn reloads(&self) -> &ReloadQueue {
        &self.reloads
    }

    /// Submits a change. Changes take effect in submission order, and those submitted together are committed together.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn call(&self, change: Change) -> Result<PendingResponse, NodeStopped> {
        let (reply, response) = oneshot::channel();
        self.calls.send(Call::Change(change, reply)).await.map_err(|_| NodeStopped)?;
        Ok(PendingResponse(response))
    }

    /// Returns the status of up to `max` applied objects, starting after the object `after`.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn page(&self, after: Option<ObjectName>, max: usize) -> Result<Page, NodeStopped> {
        let (reply, response) = oneshot::channel();
        self.calls.send(Call::Page(after, max, reply)).await.map_err(|_| NodeStopped)?;
        response.await.map_err(|_| NodeStopped)
    }

    /// Executes an administrator's command on this node.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn admin(&self, command: admin::Command) -> Result<AdminResult, NodeStopped> {
        let (reply, response) = oneshot::channel();
        self.calls.send(Call::Admin(Box::new(command), reply)).await.map_err(|_| NodeStopped)?;
        response.await.map_err(|_| NodeStopped)
    }

    /// Runs `job` on the event loop and returns its result. The job is skipped if this future is dropped first.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> Result<T, NodeStopped> {
        let (reply, response) = oneshot::channel();
        let job = Job(Box::new(|driver| {
            if !reply.is_closed() {
                drop(reply.send(job(driver)));
            }
        }));
        self.calls.send(Call::Run(job)).await.map_err(|_| NodeStopped)?;
        response.await.map_err(|_| NodeStopped)
    }

    /// Passes the groups of the direct users to the node, and waits until its loaded rooms have applied them.
    ///
    /// # Errors
    /// If the event loop has stopped.
    pub async fn set_groups(&self, groups: Arc<Groups>) -> Result<(), NodeStopped> {
        let (reply, response) = oneshot::channel();
        self.calls.send(Call::Groups(groups, reply)).await.map_err(|_| NodeStopped)?;
        response.await.map_err(|_| NodeStopped)
    }

    /// Like [`Self::set_groups`], for the blocklists.
    ///
    /// # Errors
    /// If the event loop has stopped.
    pub async fn set_blocklists(&self, lists: Arc<Blocklists>) -> Result<(), NodeStopped> {
        let (reply, response) = oneshot::channel();
        self.calls.send(Call::Blocklists(lists, reply)).await.map_err(|_| NodeStopped)?;
        response.await.map_err(|_| NodeStopped)
    }
}

/// Waits for the first call that applies a MucService, because the node cannot be created without one. Until then,
/// calls that apply other objects fail, removals have no effect, and status requests get an empty list.
///
/// Returns the MucService and the call that carried it. That call has not been answered yet. Returns `None` if all
/// senders have been dropped.
pub async fn await_service(calls: &mut Calls) -> Option<(ServiceConfig, Call)> {
    loop {
        // Send errors are ignored: they mean that the caller no longer waits for the response.
        match calls.recv().await? {
            Call::Change(Change::Apply(object) | Change::Replace { object, .. }, reply) => match &object.body {
                Body::Service(service) => {
                    let service = service.clone();
                    return Some((service, Call::Change(Change::Apply(object), reply)));
                }
                _ => drop(reply.send(Outcome::Failed(no_service_message(&object)))),
            },
            Call::Change(Change::Remove { .. }, reply) => drop(reply.send(Outcome::Done(Applied::Unchanged))),
            Call::Page(.., reply) => drop(reply.send(Page::default())),
            Call::Run(_) | Call::Groups(..) | Call::Blocklists(..) => {}
            Call::Admin(_, reply) => {
                drop(reply.send(Err(admin::Error::Unavailable("this node is waiting for its MucService".to_owned()))));
            }
        }
    }
}

fn no_service_message(object: &Object) -> String {
    format!("{}: this node is waiting for its MucService", object.name)
}
