//! The node's side of the administration API ([`warren_admin`]).
//!
//! Calls arrive on the Unix [`socket`] or on the control listener, which the operator uses. The node that receives a
//! call executes it (`dispatch`) and writes its [`audit`] line. If another node must do part of the work, it receives a
//! `Task` on its mesh (node-to-node) listener.
//!
//! Everything runs on the `api` thread, so that `status` responds even while the event loop hangs, and so that a long
//! call does not delay messages.

mod accounts;
mod alerts;
pub mod audit;
mod backup;
mod confirm_clock;
mod context;
mod dispatch;
mod members;
mod pairing;
mod peer_check;
mod readers;
mod reads;
mod sink;
pub mod socket;
mod status;
mod task;
mod timeline;

use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Context as _;
use tokio::runtime;
use tokio::sync::oneshot;
use warren_admin::grpc::{self, Routes};

pub(crate) use self::context::Context;
use self::dispatch::Dispatcher;
pub(crate) use self::members::Mesh;
pub(crate) use self::sink::Sink;
use self::socket::{ServerSocketArgs, SocketFile};
pub(crate) use self::task::Task;
use crate::accounts::Accounts;
use crate::admin::health::Health;
use crate::admin::status::identity;
use crate::control::Control;
use crate::store::StoreUrl;

/// The time allowed at shutdown for the store queries that are in progress.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// The running API. Dropping it interrupts the calls in progress, closes its store connections and removes the socket.
pub(crate) struct Api {
    context: Arc<Context>,
    dispatcher: Arc<Dispatcher>,
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    socket: Option<SocketFile>,
}

impl Api {
    /// Starts the thread and opens the socket. The store need not be open yet.
    ///
    /// # Errors
    /// If the thread cannot start, or the socket that `--socket` names cannot be created.
    pub fn start(
        socket: &ServerSocketArgs,
        name: &str,
        store: &StoreUrl,
        manifests: Option<&Path>,
        health: Arc<Health>,
        control: Control,
    ) -> anyhow::Result<Self> {
        let cannot_start = "cannot start the administration API";
        let runtime = runtime::Builder::new_current_thread().enable_all().build().context(cannot_start)?;
        let handle = runtime.handle().clone();
        let manifests = manifests.and_then(|path| std::path::absolute(path).ok());
        let context = Arc::new(Context::new(name, store.clone(), manifests, health, control, handle.clone()));
        let (stop, stopped) = oneshot::channel();
        let stopping = context.clone();
        let run = move || {
            drop(runtime.block_on(stopped));
            runtime.shutdown_timeout(STOP_TIMEOUT);
            stopping.readers().close();
        };
        let thread = thread::Builder::new().name("api".to_owned()).spawn(run).context(cannot_start)?;
        let dispatcher = Arc::new(Dispatcher::new(context.clone()));
        let mut api = Self { context, dispatcher: dispatcher.clone(), thread: Some((stop, thread)), socket: None };
        if let Some((listener, file)) = socket.bind(store)? {
            tracing::info!(path = %file.path().display(), "the administration socket is up");
            api.socket = Some(file);
            handle.spawn(async move {
                let serve = async { grpc::serve_unix(tokio::net::UnixListener::from_std(listener)?, dispatcher).await };
                if let Err(error) = serve.await {
                    tracing::error!(%error, "the administration socket failed");
                }
            });
        }
        Ok(api)
    }

    /// The gRPC services for administration calls that arrive over the network.
    pub fn control_routes(&self) -> Routes {
        grpc::routes(self.dispatcher.clone())
    }

    /// Executes the calls of the administration pages.
    pub fn handler(&self) -> Arc<dyn grpc::Handler> {
        self.dispatcher.clone()
    }

    /// The gRPC services for tasks that other nodes of the cluster send.
    pub fn mesh_routes(&self) -> Routes {
        grpc::task_routes(task::Runner(self.context.clone()))
    }

    /// The access to the event loop and to the other nodes, for the webhooks.
    pub fn context(&self) -> Arc<Context> {
        self.context.clone()
    }

    /// Lets calls reach the other nodes of a cluster.
    pub fn join(&self, mesh: Mesh) {
        self.context.members().join(mesh);
    }

    /// Enables the calls that concern the accounts of direct users.
    pub fn set_accounts(&self, accounts: Accounts) {
        self.context.set_accounts(accounts);
    }

    /// Enables the calls that need the event loop, which fail until then. Call this once the node has opened its store
    /// for writing and serves the room domain `domain`.
    pub fn set_running(&self, domain: &str) {
        backup::remove_leftover(self.context.store());
        identity::record(self.context.store().clone(), self.context.health().clone());
        self.context.runtime().spawn(super::status::files::poll(self.context.clone()));
        self.context.runtime().spawn(super::status::backup::poll(self.context.clone()));
        self.context.set_domain(domain);
        self.context.runtime().spawn(super::status::fleet::poll(self.context.clone()));
        self.context.runtime().spawn(crate::people::poll(self.context.clone()));
        self.context.runtime().spawn(crate::peer_protocols::poll(self.context.clone()));
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        drop(self.socket.take());
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            // The panic hook has already reported a panic.
            drop(thread.join());
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use futures::StreamExt;
    use warren_admin::grpc::Client;
    use warren_admin::{Reply, Request, Service};

    use super::*;
    use crate::control;

    #[derive(Parser)]
    struct Args {
        #[command(flatten)]
        socket: ServerSocketArgs,
    }

    #[tokio::test]
    async fn status_responds_without_the_event_loop_and_the_store() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("admin.sock");
        let args = Args::parse_from(["test", "--socket", path.to_str().unwrap()]);
        let store = StoreUrl::Sqlite { path: dir.path().join("absent.db"), max_pages: None };
        let (control, _never_handled) = control::channel();
        let api = Api::start(&args.socket, "stuck", &store, None, Arc::default(), control).unwrap();
        api.set_running("rooms.wonderland.lit");
        let reply = Client::unix(path).call(Request::Status).next().await.unwrap().unwrap();
        assert!(matches!(&reply, Reply::Status(status) if status.nodes[0].responded), "{reply:?}");
    }
}
