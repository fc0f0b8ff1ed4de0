//! Runs the sessions with the cluster's other nodes on a dedicated thread, which keeps TLS work off the event loop.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};
use tonic::service::Routes;
use warren_model::Incarnation;
use warren_tls::{ClientSide, ServerSide};

use super::hello::Identity;
use super::hub::{Events, Hub};
use super::{KEEPALIVE, MAX_QUEUED_BYTES, Outbox, client, server};

/// The time allowed for flushing queued frames at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The options for [`Peers::start`].
#[derive(Debug)]
pub struct PeerOptions {
    /// The id of this run of the node's process.
    pub me: Incarnation,
    /// This node's name, for log messages.
    pub node: String,
    /// An identifier shared by all nodes of this Warren installation, such as its domain. A node that presents a
    /// different one is rejected.
    pub site: String,
    /// The listener for inbound sessions.
    pub listener: std::net::TcpListener,
    /// The TLS configuration for inbound sessions.
    pub server: ServerSide,
    /// The TLS configuration for outbound sessions.
    pub client: ClientSide,
    /// The idle time after which a peer is pinged. The session ends if the response takes more than half as long.
    pub keepalive: Duration,
    /// The maximum size of one peer's send queue, in bytes. Exceeding it ends the session.
    pub max_queued: usize,
    /// Other gRPC services that share the listener.
    pub routes: Routes,
}

impl PeerOptions {
    /// Creates options with a keepalive of [`KEEPALIVE`] and a queue limit of [`MAX_QUEUED_BYTES`].
    pub fn new(
        me: Incarnation,
        (node, site): (&str, &str),
        listener: std::net::TcpListener,
        (server, client): (ServerSide, ClientSide),
    ) -> Self {
        Self {
            me,
            node: node.to_owned(),
            site: site.to_owned(),
            listener,
            server,
            client,
            keepalive: KEEPALIVE,
            max_queued: MAX_QUEUED_BYTES,
            routes: Routes::default(),
        }
    }
}

/// The sessions with all other nodes of the cluster. Dropping it ends them immediately.
pub struct Peers {
    hub: Arc<Hub>,
    stop: Option<oneshot::Sender<()>>,
    stopped: Option<oneshot::Receiver<()>>,
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

impl Peers {
    /// Starts listening on a thread named "mesh". No session is accepted before [`Peers::set`] is called.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created, or the listener cannot be registered.
    pub fn start(options: PeerOptions) -> io::Result<(Self, Events)> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        options.listener.set_nonblocking(true)?;
        let entered = runtime.enter();
        let listener = TcpListener::from_std(options.listener)?;
        drop(entered);
        let identity = Identity { me: options.me, node: options.node, site: options.site };
        let (hub, events, endings) = Hub::new(options.max_queued);
        let (stop, stopping) = oneshot::channel();
        let (ended, stopped) = oneshot::channel();
        let main = Supervisor {
            hub: hub.clone(),
            identity: Arc::new(identity),
            client: options.client,
            keepalive: options.keepalive,
            tasks: JoinSet::new(),
            dialers: BTreeMap::new(),
            probes: BTreeMap::new(),
        };
        // When the thread exits, its runtime drops all tasks and their connections.
        thread::Builder::new().name("mesh".to_owned()).spawn(move || {
            runtime.block_on(main.run(listener, options.server, options.routes, endings, stopping));
            drop(ended);
        })?;
        Ok((Self { hub, stop: Some(stop), stopped: Some(stopped) }, events))
    }

    /// Sets the nodes to connect to, and their addresses (`HOST:PORT`). Pass all active nodes of the cluster except
    /// this one. A session with a listed node is re-established whenever it ends. Sessions with unlisted nodes are
    /// closed.
    pub fn set(&self, peers: BTreeMap<Incarnation, String>) {
        self.hub.set_wanted(peers);
    }

    /// Sends the frames in order to the node `to`, on the latest session for which the caller has received a
    /// `Connected` event. Drops the frames if there is no such session, or if it has ended.
    pub fn send(&self, to: Incarnation, frames: Outbox) {
        self.hub.send(to, frames);
    }

    /// The size of the peer's send queue in bytes, excluding socket buffers.
    pub fn queued_bytes(&self, to: Incarnation) -> usize {
        self.hub.queued_bytes(to)
    }

    /// Flushes the queued frames for at most a second, and then ends all sessions.
    pub async fn shutdown(mut self) {
        if let Some(stop) = self.stop.take() {
            let _ = stop.send(());
        }
        if let Some(stopped) = self.stopped.take() {
            drop(stopped.await);
        }
    }
}

struct Supervisor {
    hub: Arc<Hub>,
    identity: Arc<Identity>,
    client: ClientSide,
    keepalive: Duration,
    tasks: JoinSet<()>,
    /// The tasks that dial other nodes. Of each pair of nodes, the one with the lower [`Incarnation`] dials.
    dialers: BTreeMap<Incarnation, AbortHandle>,
    /// One task for each node that dials this one. The task tests whether that node refuses connections, which would
    /// suggest that its process has died.
    probes: BTreeMap<Incarnation, AbortHandle>,
}

impl Supervisor {
    async fn run(
        mut self,
        listener: TcpListener,
        security: ServerSide,
        routes: Routes,
        mut endings: UnboundedReceiver<Incarnation>,
        mut stopping: oneshot::Receiver<()>,
    ) {
        let (stop_listener, listener_stopped) = oneshot::channel::<()>();
        let (hub, identity, keepalive) = (self.hub.clone(), self.identity.clone(), self.keepalive);
        self.tasks.spawn(async move {
            let stop = async { drop(listener_stopped.await) };
            if let Err(error) = server::serve(listener, security, routes, hub, identity, keepalive, stop).await {
                tracing::error!(%error, "the mesh listener failed");
            }
        });
        let mut changed = self.hub.changed.subscribe();
        self.reconcile_tasks();
        let graceful = loop {
            tokio::select! {
                biased;
                stop = &mut stopping => break stop.is_ok(),
                _ = changed.changed() => self.reconcile_tasks(),
                Some(peer) = endings.recv() => if peer < self.identity.me { self.start_probe(peer) },
                Some(_) = self.tasks.join_next() => {}
            }
        };
        drop(stop_listener);
        self.hub.drain();
        let until = Instant::now() + SHUTDOWN_TIMEOUT;
        while graceful && self.hub.count() > 0 && Instant::now() < until {
            sleep(Duration::from_millis(5)).await;
        }
        self.hub.end_all();
        self.tasks.shutdown().await;
    }

    /// Starts one task for each node that this one should be connected to. The task either dials that node, or tests
    /// whether it refuses connections. Aborts the tasks for all other nodes.
    fn reconcile_tasks(&mut self) {
        let wanted = self.hub.wanted();
        for tasks in [&mut self.dialers, &mut self.probes] {
            tasks.retain(|peer, task| {
                let keep = wanted.contains_key(peer);
                if !keep {
                    task.abort();
                }
                keep
            });
        }
        for peer in wanted.into_keys() {
            if peer < self.identity.me {
                if !self.probes.contains_key(&peer) {
                    self.start_probe(peer);
                }
                continue;
            }
            self.dialers.entry(peer).or_insert_with(|| {
                let (hub, identity, client) = (self.hub.clone(), self.identity.clone(), self.client.clone());
                self.tasks.spawn(client::dial(hub, identity, client, self.keepalive, peer))
            });
        }
    }

    /// Starts testing whether `peer` refuses connections, which would suggest that it has died. This is needed when the
    /// peer is the side that dials, because this node then makes no connection attempts that could reveal a refusal.
    fn start_probe(&mut self, peer: Incarnation) {
        if let Some(before) = self.probes.insert(peer, self.tasks.spawn(client::probe(self.hub.clone(), peer))) {
            before.abort();
        }
    }
}
