//! A task is a part of an administration call that must run on a particular node. This module sends tasks to the node
//! that owns a room, or to all nodes.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join, join_all};
use jid::BareJid;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};
use warren_admin::grpc::TaskHandler;
use warren_admin::{Error, ErrorKind};
use warren_model::Shard;

use super::Context;
use super::alerts::RoomsWithAlerts;
use super::members::Member;
use super::peer_check::Probe;
use super::reads::LoadedRooms;
use super::status::{LocalPeerings, LocalStatus};
use crate::admin::actions::Execute;

/// How long a task is retried while no node serves its room. After a node dies, another one takes over its rooms when
/// its lease expires, which takes 6 s by default.
const RETRY_WINDOW: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Work for one node. A task and its output travel as JSON. List each kind of task in `run_task`.
pub(crate) trait Task: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {
    /// Identifies the kind of task on the wire.
    const NAME: &'static str;
    type Output: Serialize + DeserializeOwned + Send + 'static;

    /// Does the work on this node.
    fn run(self, context: &Arc<Context>) -> impl Future<Output = Result<Self::Output, Error>> + Send;
}

async fn run_task(context: &Arc<Context>, name: &str, input: &[u8]) -> Result<Vec<u8>, Error> {
    match name {
        LocalStatus::NAME => run_encoded::<LocalStatus>(context, input).await,
        LocalPeerings::NAME => run_encoded::<LocalPeerings>(context, input).await,
        Execute::NAME => run_encoded::<Execute>(context, input).await,
        LoadedRooms::NAME => run_encoded::<LoadedRooms>(context, input).await,
        RoomsWithAlerts::NAME => run_encoded::<RoomsWithAlerts>(context, input).await,
        Probe::NAME => run_encoded::<Probe>(context, input).await,
        _ => Err(Error::new(ErrorKind::Internal, format!("the node {} does not know the task {name}", context.name()))),
    }
}

async fn run_encoded<T: Task>(context: &Arc<Context>, input: &[u8]) -> Result<Vec<u8>, Error> {
    encode(&decode::<T>(input)?.run(context).await?)
}

fn encode(value: &impl Serialize) -> Result<Vec<u8>, Error> {
    serde_json::to_vec(value).map_err(|error| Error::new(ErrorKind::Internal, format!("cannot encode a task: {error}")))
}

fn decode<T: DeserializeOwned>(json: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(json)
        .map_err(|error| Error::new(ErrorKind::Internal, format!("cannot decode a message from another node: {error}")))
}

/// Runs the tasks that arrive on the mesh listener. A task runs to its end even if its sender disconnects.
pub(super) struct Runner(pub Arc<Context>);

impl TaskHandler for Runner {
    fn run(&self, name: String, input: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, Error>> {
        let context = self.0.clone();
        let task = self.0.runtime().spawn(async move { run_task(&context, &name, &input).await });
        let stopped = Error::new(ErrorKind::Unavailable, format!("the node {} has stopped: try again", self.0.name()));
        Box::pin(async { task.await.unwrap_or(Err(stopped)) })
    }
}

impl Context {
    /// Runs a task on the node that owns the shard of `address`.
    ///
    /// The task must be idempotent, because it is retried for up to `RETRY_WINDOW` while it fails with
    /// [`ErrorKind::Unavailable`]. The shard can move meanwhile, so the task must return that error if it runs on a
    /// node that does not own the shard.
    pub async fn on_owner<T: Task>(self: &Arc<Self>, address: &BareJid, task: T) -> Result<T::Output, Error> {
        self.domain()?;
        let mut deadline = None;
        loop {
            let error = match self.try_on_owner(address, task.clone()).await {
                Err(error) if error.kind == ErrorKind::Unavailable => error,
                result => return result,
            };
            if Instant::now() >= *deadline.get_or_insert_with(|| Instant::now() + RETRY_WINDOW) {
                return Err(error);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn try_on_owner<T: Task>(self: &Arc<Self>, address: &BareJid, task: T) -> Result<T::Output, Error> {
        let shard = Shard::of(address);
        let owner = self.on_loop(move |driver| driver.node().owner(shard)).await?;
        if owner.is_some_and(|owner| self.members().is_local(owner)) {
            return task.run(self).await;
        }
        let Some(member) = self.members().others().into_iter().find(|member| Some(member.incarnation) == owner) else {
            let message = format!("no node hosts {address} at the moment: the command `status` shows the reason");
            return Err(Error::new(ErrorKind::Unavailable, message));
        };
        self.on_member(&member, &task).await
    }

    /// Runs a task once on every live node, including this one. Returns each node's name and result, sorted by name.
    pub async fn on_all<T: Task>(
        self: &Arc<Self>,
        task: T,
        timeout: Duration,
    ) -> Vec<(String, Result<T::Output, Error>)> {
        let members = self.members().others();
        let remote = members.iter().map(|member| within(timeout, &member.name, self.on_member(member, &task)));
        let local = within(timeout, self.name(), task.clone().run(self));
        let (local, mut results) = join(local, join_all(remote)).await;
        results.push(local);
        results.sort_by(|(a, _), (b, _)| a.cmp(b));
        results
    }

    async fn on_member<T: Task>(&self, member: &Member, task: &T) -> Result<T::Output, Error> {
        let input = encode(task)?;
        tokio::select! {
            output = member.client.run(T::NAME, input) => decode(&output?),
            () = self.members().departure(member.incarnation) => {
                Err(Error::new(ErrorKind::Unavailable, format!("the node {} has left the cluster: try again", member.name)))
            }
        }
    }
}

async fn within<T>(
    timeout: Duration,
    node: &str,
    task: impl Future<Output = Result<T, Error>>,
) -> (String, Result<T, Error>) {
    let result = tokio::time::timeout(timeout, task).await.unwrap_or_else(|_| {
        Err(Error::new(
            ErrorKind::Unavailable,
            format!("the node {node} did not respond within {} s", timeout.as_secs()),
        ))
    });
    (node.to_owned(), result)
}

/// Separates the outputs of [`Context::on_all`] from its failures. Each failure becomes a note for the user. `missing`
/// names the information that the failed node should have supplied, such as "peerings".
pub(super) fn partition<T>(results: Vec<(String, Result<T, Error>)>, missing: &str) -> (Vec<(String, T)>, Vec<String>) {
    let (mut outputs, mut notes) = (Vec::new(), Vec::new());
    for (node, result) in results {
        match result {
            Ok(output) => outputs.push((node, output)),
            Err(error) => notes.push(format!("the {missing} on the node {node} are missing: {error}")),
        }
    }
    (outputs, notes)
}
