//! The event loop: a single thread that owns the node, passes inputs to it and executes its requests.
//!
//! One iteration is called a turn. It handles every input that is ready: store results, configuration calls, bytes from
//! the XMPP network and timers. It writes only afterwards, so that the output is batched. The loop blocks only in
//! [`Driver::wait`] and is cancel-safe between turns.

mod clients;
mod execute;
mod link;
pub(crate) mod probe;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use warren_accounts::Accounts;
use warren_control::grpc::Page;
use warren_model::{Now, ServiceConfig};
use warren_node::{Input, Node, Outcome, Request};

use crate::admin::health::Health;
use crate::admin::metrics::Metrics;
use crate::admin::status::Sample;
use crate::client_channel::{Endpoint, Hub};
use crate::clock;
use crate::cluster::{Cluster, ClusterEvent};
use crate::control::{AdminResult, Call, Calls};
use crate::link::{Link, LinkOptions};
use crate::store::{Store, WriterDied};

/// How often the metrics and the status are refreshed.
const METRICS_INTERVAL: Duration = Duration::from_secs(1);
/// A site with more objects publishes its client settings once per [`METRICS_INTERVAL`], and not after each change.
/// The settings hold a copy of all rooms, so applying many resources would otherwise take quadratic time.
const MAX_OBJECTS_FOR_PROMPT_SETTINGS: usize = 1000;

/// An error that terminates the event loop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fatal {
    /// Another process has taken over the store, which now rejects this node's writes. See [`Request::Fenced`].
    #[error(
        "another process has taken over the store, so this node has stopped to protect the data: run only one node on \
         this store"
    )]
    StoreTakenOver,
    /// Another node has declared this node dead and taken over its rooms. See
    /// [`crate::cluster::member::LeaseStatus::is_closed`].
    #[error(
        "another node has taken over, because this node missed its heartbeats or its name was reused; restart it to \
         rejoin the cluster"
    )]
    LeaseLost,
    /// The store's writer thread has died.
    #[error(transparent)]
    Writer(#[from] WriterDied),
    /// The channel for store results is closed. The driver owns both of its ends, so this is a bug.
    #[error("the store threads have exited")]
    StoreChannelClosed,
}

/// The event loop and its state.
pub struct Driver {
    /// The connection to the XMPP network.
    link: Option<Link>,
    probes: probe::Responses,
    /// The channel to the threads that serve direct clients.
    direct: Endpoint,
    /// Whether the current turn reads from the clients before the link.
    clients_first: bool,
    /// Receives the requests for push notifications.
    accounts: Option<Accounts>,
    node: Node,
    store: Store,
    store_results: UnboundedReceiver<Input>,
    calls: Calls,
    /// The reply channels of the control API calls that are still applying or removing a configuration object. The key
    /// is the number that `next_call` gave the call.
    pending_changes: BTreeMap<u64, oneshot::Sender<Outcome>>,
    /// The reply channels of the control API calls that wait for one page of the configuration objects' statuses. The
    /// key is the call's number, and the flag is true if more pages follow.
    pending_pages: BTreeMap<u64, (bool, oneshot::Sender<Page>)>,
    /// The reply channels of the administrator's unfinished commands. The key is the call's number.
    pending_commands: BTreeMap<u64, oneshot::Sender<AdminResult>>,
    /// The configuration may have changed, so the next iteration of the loop must check whether `link` has to be
    /// created or replaced.
    config_changed: bool,
    next_call: u64,
    /// The settings for creating a link. `None` while no link may be created: before [`Driver::connect`] and after
    /// [`Driver::close_link`].
    link_options: Option<LinkOptions>,
    /// The service configuration used to build the current link.
    link_config: Option<ServiceConfig>,
    /// `None` for a single node on SQLite.
    cluster: Option<Cluster>,
    /// Set during shutdown, so that the node reads no new stanzas while it finishes its pending work.
    reading_paused: bool,
    /// This field and the next two hold the input that woke [`Driver::wait`], until the next iteration of the loop
    /// handles it.
    next_store_result: Option<Input>,
    next_control_call: Option<Call>,
    next_cluster_event: Option<ClusterEvent>,
    requests: Vec<Request>,
    health: Arc<Health>,
    metrics: Metrics,
    metrics_at: Duration,
}

impl Driver {
    /// Creates an event loop that is not yet connected to the XMPP network, and executes the `requests` that
    /// [`Node::new`] emitted.
    ///
    /// # Errors
    /// If the store has stopped.
    pub fn new(
        node: Node,
        requests: Vec<Request>,
        store: (Store, UnboundedReceiver<Input>),
        calls: Calls,
        health: Arc<Health>,
        metrics: Metrics,
    ) -> Result<Self, Fatal> {
        let (store, store_results) = store;
        let mut driver = Self {
            direct: Endpoint::new(node.gateway()),
            clients_first: false,
            accounts: None,
            node,
            store,
            store_results,
            calls,
            pending_changes: BTreeMap::new(),
            pending_pages: BTreeMap::new(),
            pending_commands: BTreeMap::new(),
            config_changed: false,
            next_call: 0,
            link: None,
            probes: probe::Responses::new(),
            link_options: None,
            link_config: None,
            cluster: None,
            reading_paused: false,
            next_store_result: None,
            next_control_call: None,
            next_cluster_event: None,
            requests,
            health,
            metrics,
            metrics_at: Duration::ZERO,
        };
        driver.execute()?;
        Ok(driver)
    }

    /// The handle through which the threads that serve direct clients connect to the loop.
    pub fn hub(&self) -> Hub {
        self.direct.hub()
    }

    pub(crate) fn set_accounts(&mut self, accounts: Accounts) {
        self.accounts = Some(accounts);
    }

    /// Attaches the cluster, if the store is shared with other nodes.
    pub fn set_cluster(&mut self, cluster: Option<Cluster>) {
        self.cluster = cluster;
    }

    /// The cluster, if the store is shared with other nodes.
    pub(crate) fn cluster(&mut self) -> Option<&mut Cluster> {
        self.cluster.as_mut()
    }

    /// Detaches the cluster, so that the caller can shut it down.
    pub fn take_cluster(&mut self) -> Option<Cluster> {
        self.cluster.take()
    }

    /// Tells the node to finish the pending work of its rooms, and then to hand them over to other nodes.
    pub(crate) fn drain(&mut self) -> Result<(), Fatal> {
        let now = self.read_clock()?;
        self.handle(Input::Drain, now)
    }

    /// Queues a control API call that arrived before the driver existed. The event loop handles it before any other
    /// call.
    pub fn set_first_call(&mut self, call: Option<Call>) {
        self.next_control_call = call;
    }

    /// Runs the event loop. The future is cancel-safe, and the method may be called again.
    ///
    /// # Errors
    /// Returns only on a fatal error.
    pub async fn run(&mut self) -> Result<std::convert::Infallible, Fatal> {
        loop {
            self.turn()?;
            self.wait(None).await?;
        }
    }

    /// Runs the event loop while `condition` holds, for at most `timeout`.
    pub(crate) async fn run_while(
        &mut self,
        timeout: Duration,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> Result<(), Fatal> {
        let until = clock::boot() + timeout;
        self.turn()?;
        while condition(self) && clock::boot() < until {
            self.wait(Some(until)).await?;
            self.turn()?;
        }
        Ok(())
    }

    pub(crate) fn health(&self) -> &Health {
        &self.health
    }

    pub(crate) fn node(&self) -> &Node {
        &self.node
    }

    /// Closes the connection to the XMPP network gracefully, and prevents a new one from being created.
    pub(crate) fn close_link(&mut self) {
        self.link_options = None;
        if let Some(link) = &mut self.link {
            link.close();
        }
    }

    /// Whether all output that can currently be written has been written.
    pub(crate) fn is_flushed(&self) -> bool {
        !self.node.direct_ready() && self.link.as_ref().is_none_or(|link| link.is_flushed(&self.node))
    }

    /// Whether the link is closed and will not reconnect.
    pub(crate) fn is_link_closed(&self) -> bool {
        self.link.as_ref().is_none_or(Link::is_closed)
    }

    /// Pings the remote domains, so that their responses confirm the delivery of all output so far. Returns true while
    /// confirmations are outstanding.
    pub(crate) fn request_confirmation(&mut self) -> bool {
        self.node.request_confirmation(clock::now())
    }

    /// Whether this node has finished handing its rooms over to other nodes at shutdown. Always true without a cluster.
    pub(crate) fn is_handed_over(&self) -> bool {
        self.cluster.as_ref().is_none_or(Cluster::is_handover_finished)
    }

    /// Whether all input has been committed. Low-priority writes, such as the record of which output was delivered, may
    /// still be pending. [`Driver::stop`] waits for those.
    pub(crate) fn is_durable(&self) -> bool {
        self.node.uncommitted_bytes() == 0
    }

    /// Prepares for shutdown. The node handles all stanzas that it has delayed, for example for a rate limit, and
    /// submits the store writes that it has postponed.
    pub(crate) fn flush_deferred(&mut self) -> Result<(), Fatal> {
        let now = self.read_clock()?;
        self.handle(Input::Flush, now)
    }

    /// Pauses or resumes reading from the link.
    pub(crate) fn set_reading_paused(&mut self, paused: bool) {
        self.reading_paused = paused;
    }

    /// Stops the store threads after they have finished their queued work. Blocks.
    pub fn stop(self) {
        self.store.stop();
    }

    /// The time at which the loop must wake up even if no input arrives.
    fn deadline(&self, reading: bool, until: Option<Duration>) -> Duration {
        let link = self.link.as_ref().and_then(|link| link.next_deadline(reading));
        let stalled = self.stalled_at().filter(|_| !reading && !self.reading_paused);
        let frames = self.cluster.as_ref().and_then(Cluster::next_deadline);
        let all = [Some(self.metrics_at), self.node.next_deadline(), link, stalled, frames, until];
        all.into_iter().flatten().min().unwrap_or(self.metrics_at)
    }

    /// Waits for an input or a deadline, but no later than `until`.
    async fn wait(&mut self, until: Option<Duration>) -> Result<(), Fatal> {
        let now = clock::boot();
        let reading = self.read_allowance(now) > 0;
        let due = self.deadline(reading, until).saturating_sub(now);
        // Each iteration of the loop writes a limited amount, so output may be left over for the next one.
        let has_direct_output = self.node.direct_ready();
        let more = (self.node.ready() && self.link.as_ref().is_some_and(Link::is_writable))
            || (has_direct_output && self.direct.is_writable());
        if more || due.is_zero() {
            // Do not sleep, but let the runtime poll its sockets and other tasks.
            tokio::task::yield_now().await;
            return Ok(());
        }
        let link = async {
            match &mut self.link {
                Some(link) => link.wait(reading).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            answer = self.store_results.recv() => self.next_store_result = Some(answer.ok_or(Fatal::StoreChannelClosed)?),
            () = link => {}
            () = self.direct.wait(reading, has_direct_output) => {}
            Some(call) = self.calls.recv() => self.next_control_call = Some(call),
            event = next_event(self.cluster.as_mut()) => self.next_cluster_event = Some(event),
            () = sleep_until(Instant::now() + due) => {}
        }
        Ok(())
    }

    /// Handles every input that is ready, then writes the output.
    fn turn(&mut self) -> Result<(), Fatal> {
        let now = self.read_clock()?;
        self.health.record_turn(now.mono);
        if self.cluster.as_ref().is_some_and(Cluster::is_taken_over) {
            return Err(Fatal::LeaseLost);
        }
        while let Some(result) = self.next_store_result.take().or_else(|| self.store_results.try_recv().ok()) {
            self.handle(result, now)?;
        }
        while let Some(event) = self.next_cluster_event.take().or_else(|| self.cluster.as_mut()?.poll()) {
            if let Some(input) = self.cluster.as_mut().and_then(|cluster| cluster.handle_event(event)) {
                let ownership_changed = matches!(input, Input::View(_) | Input::Moved(_));
                self.handle(input, now)?;
                if ownership_changed {
                    self.health.set_owned_shards(self.node.shards());
                }
            }
        }
        while let Some(call) = self.next_control_call.take().or_else(|| self.calls.try_recv().ok()) {
            self.handle_call(call, now)?;
        }
        // Compare the XMPP connection's settings with the configuration after each local change, and also once a second
        // (when the metrics are due). The periodic check picks up changes that were applied through another node.
        if std::mem::take(&mut self.config_changed) || self.metrics_at <= now.mono {
            self.reconcile_link(now)?;
            if self.metrics_at <= now.mono || self.node.registry().len() <= MAX_OBJECTS_FOR_PROMPT_SETTINGS {
                self.direct.publish_settings(&self.node);
            }
            self.clear_listener_wait();
            self.health.set_link_optional(self.can_serve_without_link());
        }
        // The link and the clients share one read allowance, so they take turns at using it first.
        self.clients_first = !self.clients_first;
        if self.clients_first {
            self.read_direct(now)?;
        }
        self.drive_link(now)?;
        if !self.clients_first {
            self.read_direct(now)?;
        }
        if self.node.next_deadline().is_some_and(|at| at <= now.mono) {
            self.handle(Input::Tick, now)?;
        }
        self.write_direct(now)?;
        let submitted = self.store.submit_queued();
        self.check_submission(submitted)?;
        self.store.probe_if_due(now.mono, &self.node);
        if let Some(cluster) = &mut self.cluster {
            cluster.flush(now.mono);
            if !self.node.has_link() {
                self.health.set_link_online(self.node.is_standby());
            }
        }
        // Do not write to S2S streams without a valid lease. Another node may have taken over the rooms, and it resends
        // all of their output whose delivery is unconfirmed. This node's streams stay open after such a takeover, so
        // writing the same output here would cause duplicates.
        let has_lease = self.cluster.as_ref().is_none_or(|cluster| cluster.is_leaving() || cluster.has_lease(now.mono));
        if let Some(link) = &mut self.link
            && (has_lease || !link.is_s2s())
        {
            link.flush(&mut self.node, now);
        }
        if self.metrics_at <= now.mono {
            self.metrics_at = now.mono + METRICS_INTERVAL;
            self.check_isolation();
            let sample = Sample::take(&self.node, self.link.as_ref(), &self.store, self.cluster.as_ref(), now);
            self.metrics.update(&sample, &self.node, self.link.as_ref(), &self.store);
            self.probe_peers(&sample, now);
            self.health.observations().set_sample(sample);
            self.store.set_retention_scope(self.node.epochs(), self.node.site(), self.node.registry().fingerprint());
            self.health.set_owned_shards(self.node.shards());
        }
        Ok(())
    }

    /// Returns the time for the next inputs, after telling the node if deletion by age has paused or resumed.
    fn read_clock(&mut self) -> Result<Now, Fatal> {
        let reading = self.health.clock().read();
        let paused_at = reading.pause.map(|pause| pause.since);
        if paused_at != self.node.site().expiry_paused_at {
            self.handle(Input::ExpiryPause(paused_at), reading.now)?;
        }
        Ok(reading.now)
    }

    fn handle(&mut self, input: Input, now: Now) -> Result<(), Fatal> {
        self.node.handle(input, now, &mut self.requests);
        self.execute()
    }
}

/// Waits for the next cluster event. Never returns without a cluster.
async fn next_event(cluster: Option<&mut Cluster>) -> ClusterEvent {
    match cluster {
        Some(cluster) => cluster.wait().await,
        None => std::future::pending().await,
    }
}
