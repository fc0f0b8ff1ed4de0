//! The control listener. It serves the operator's gRPC calls on its own thread and forwards them to the event loop.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, bail};
use clap::Args;
use tokio::sync::oneshot;
use warren_admin::grpc::Routes;
use warren_control::grpc::{Handler, Page, serve};
use warren_control::{Applied, ApplyOutcome, CallError, Change, RoomDeletion};
use warren_model::grants::Grants;
use warren_model::{Object, ObjectName};
use warren_node::Outcome;
use warren_tls::ServerSide;

use super::Control;
use super::restrict::restrict;
use crate::args::TlsArgs;
use crate::listener_thread;
use crate::store::StoreUrl;

/// The flags of the control listener.
#[derive(Clone, Debug, Args)]
pub struct ControlArgs {
    /// Address and port on which to accept the operator's gRPC calls. Disabled by default
    #[arg(long, env = "WARREN_CONTROL", value_name = "ADDR")]
    pub control: Option<SocketAddr>,
    /// Accept control calls without TLS; for loopback addresses only
    #[arg(long, env = "WARREN_CONTROL_PLAINTEXT", requires = "control", conflicts_with_all = ["tls_cert", "tls_key", "tls_ca"])]
    pub control_plaintext: bool,
}

impl ControlArgs {
    fn security(&self, addr: SocketAddr, tls: &TlsArgs) -> anyhow::Result<ServerSide> {
        match tls.files() {
            Some(files) => ServerSide::mutual(files).context("the control listener cannot use its certificates"),
            _ if self.control_plaintext => ServerSide::plaintext(addr)
                .context("--control-plaintext is for loopback only, because any client can change the configuration"),
            _ => bail!(
                "--control needs --tls-cert, --tls-key and --tls-ca; on loopback, use --control-plaintext instead"
            ),
        }
    }
}

/// A guard for the running listener. When it is dropped, the listener stops accepting calls and finishes those in
/// progress.
#[derive(Debug)]
pub struct ListenerGuard {
    _stop: oneshot::Sender<()>,
}

/// Starts the listener if `--control` is set. The status reports to the operator identify this process by `node`, its
/// name, and by `incarnation`. `incarnation` must differ between starts, so that the operator can detect a restart.
/// The listener also serves `routes`.
///
/// # Errors
/// If the TLS flags are invalid, the address cannot be bound or the thread cannot start.
pub fn start(
    args: &ControlArgs,
    tls: &TlsArgs,
    node: &str,
    control: Control,
    store: StoreUrl,
    incarnation: u64,
    routes: Routes,
) -> anyhow::Result<Option<ListenerGuard>> {
    let Some(addr) = args.control else { return Ok(None) };
    let security = args.security(addr, tls)?;
    let (stop, stopped) = oneshot::channel::<()>();
    let (handler, node) = (Arc::new(ControlHandler { control, store, routes }), node.to_owned());
    let bound = listener_thread::spawn("control", addr, "set --control to another address", async move |listener| {
        let stopped = async { drop(stopped.await) };
        if let Err(error) = serve(listener, security, handler, node, incarnation, stopped).await {
            tracing::error!(%error, "the control listener failed");
        }
    })?;
    tracing::info!(addr = %bound, tls = tls.tls_cert.is_some(), "the control listener is up");
    Ok(Some(ListenerGuard { _stop: stop }))
}

/// Forwards gRPC calls to this node's event loop. If another node is responsible for the object in a call, this node
/// forwards the call to it.
struct ControlHandler {
    control: Control,
    store: StoreUrl,
    routes: Routes,
}

impl ControlHandler {
    async fn outcome(&self, change: Change) -> Result<Outcome, CallError> {
        Ok(self.control.call(change).await?.outcome().await?)
    }
}

impl Handler for ControlHandler {
    async fn apply(&self, object: Object, predecessor: Option<String>) -> Result<ApplyOutcome, CallError> {
        match self.outcome(Change::apply(object, predecessor)).await? {
            Outcome::Done(applied) => Ok(ApplyOutcome::Done(applied)),
            Outcome::Refused(refusal) => Ok(ApplyOutcome::Refused(refusal)),
            Outcome::Failed(why) => Err(CallError::Unavailable(why)),
        }
    }

    async fn remove(&self, name: ObjectName, uid: String, deletion: RoomDeletion) -> Result<bool, CallError> {
        match self.outcome(Change::Remove { name, uid, deletion }).await? {
            Outcome::Done(applied) => Ok(applied != Applied::Unchanged),
            Outcome::Refused(refusal) => Err(CallError::Protocol(refusal.message)),
            Outcome::Failed(why) => Err(CallError::Unavailable(why)),
        }
    }

    async fn restrict(&self, name: ObjectName, grants: Grants) -> Result<bool, CallError> {
        match restrict(&self.control, &self.store, [(name, grants)].into()).await {
            Ok(changed) => Ok(!changed.is_empty()),
            Err(error) => Err(CallError::Unavailable(format!("{error:#}"))),
        }
    }

    async fn page(&self, after: Option<ObjectName>, max: usize) -> Result<Page, CallError> {
        Ok(self.control.page(after, max).await?)
    }

    fn routes(&self) -> Routes {
        self.routes.clone()
    }
}
