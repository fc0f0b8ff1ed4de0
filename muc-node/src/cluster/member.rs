//! Cluster membership for nodes that share a store. Each node holds a lease, and owns some of the shards (groups of
//! rooms). The state machine [`warren_mesh::Member`] makes the decisions, and three threads execute them:
//!
//! - `heartbeat` renews the lease. It has its own database connection, so that a long commit or a busy event loop
//!   cannot delay it. It stops sending heartbeats if the event loop hangs, so that another node takes over.
//! - `owners` reads and updates the shard ownership table on a second database connection.
//! - `member` drives the state machine, and relays messages between the other two threads and the event loop.

mod threads;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::bail;
use clap::Args;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use warren_mesh::{Input, Member as Membership};
use warren_model::{Incarnation, Lane, Shard};
use warren_store::{Cluster, Join, Moved, PostgresCluster};

use crate::admin::health::Health;
use crate::args::parse_duration;

use threads::{Coordinator, Heartbeats, OwnershipWorker};

/// The flags for cluster membership.
#[derive(Clone, Debug, Args)]
pub struct MemberArgs {
    /// The name of this node in status reports. Required with PostgreSQL, where it must be unique and stay the same
    /// across restarts. On Kubernetes, use the pod's name
    #[arg(long, env = "WARREN_NAME", value_name = "NAME")]
    name: Option<String>,
    /// The lease duration, such as 6s. A node that sends no heartbeat for this long is taken over by another node. Use
    /// the same value on all nodes of a store
    #[arg(long, env = "WARREN_TTL", value_name = "TIME", default_value = "6s", value_parser = parse_duration)]
    ttl: Duration,
}

impl MemberArgs {
    /// The name of this node in status reports.
    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or("muc-node")
    }

    /// Returns the name and the lease duration for a shared store.
    ///
    /// # Errors
    /// If the name is missing or the duration is out of range.
    pub fn validate(&self) -> anyhow::Result<(&str, Duration)> {
        let Some(name) = self.name.as_deref().filter(|name| !name.is_empty()) else {
            bail!(
                "--name is missing: it identifies a node on a shared store, and lets a restarted node take over \
                 its own rooms immediately. Set it, or WARREN_NAME"
            );
        };
        if self.ttl < Duration::from_millis(500) || self.ttl > Duration::from_mins(5) {
            bail!("--ttl must be between 500ms and 5m");
        }
        Ok((name, self.ttl))
    }

    /// The duration of a lease.
    pub fn ttl(&self) -> Duration {
        self.ttl
    }
}

/// The state of this node's lease, which its heartbeats renew. The `member` thread writes it, and the event loop reads
/// it in every iteration.
#[derive(Debug, Default)]
pub struct LeaseStatus {
    /// The expiry of the lease, in milliseconds since boot. It is 0 without a lease.
    expires_at_ms: AtomicU64,
    closed: AtomicBool,
    cut_off: AtomicBool,
}

impl LeaseStatus {
    /// Whether the lease is valid at `now`.
    pub fn is_valid(&self, now: Duration) -> bool {
        now < Duration::from_millis(self.expires_at_ms.load(Ordering::Acquire))
    }

    /// Whether this node's membership has ended, because it left the cluster or another node took its shards over. In
    /// the second case, the process must exit.
    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// See [`Membership::is_cut_off`].
    pub fn is_cut_off(&self) -> bool {
        self.cut_off.load(Ordering::Acquire)
    }

    fn publish(&self, member: &Membership) {
        let until = member.lease_valid_until().map_or(0, |until| u64::try_from(until.as_millis()).unwrap_or(0));
        self.expires_at_ms.store(until, Ordering::Release);
        self.closed.store(member.is_closed(), Ordering::Release);
        self.cut_off.store(member.is_cut_off(crate::clock::boot()), Ordering::Release);
    }
}

/// An event from the membership threads to the event loop.
#[derive(Debug)]
pub enum MemberEvent {
    /// An input for the node. It either lists the current nodes and shard owners, or drives a move of shards to another
    /// node. The inputs of a move pause the shards' rooms, report the shards as moved, or resume the rooms.
    Input(warren_node::Input),
    /// This node has left the cluster, and has transferred these shards to other nodes. The remaining nodes claim any
    /// shards that it did not transfer, once its heartbeats have stopped.
    HandedOver(Vec<Moved>),
}

/// A message to the `member` thread.
#[derive(Debug)]
enum MemberCommand {
    /// An input for the state machine.
    Input(Input),
    /// The result of moving shards to other nodes: the shards whose move was attempted, and those that did move.
    Moved(Vec<Shard>, Vec<Moved>),
    HandedOver(Vec<Moved>),
    Stop,
}

/// The event loop's handle to the `member` thread.
#[derive(Clone, Debug)]
pub struct Handle(Sender<MemberCommand>);

impl Handle {
    /// Passes an input to the membership state machine.
    pub fn notify(&self, input: Input) {
        self.send(MemberCommand::Input(input));
    }

    fn send(&self, command: MemberCommand) {
        // Ignore a send error. The `member` thread exits only after this node's membership has ended, which the event
        // loop learns from `LeaseStatus`.
        drop(self.0.send(command));
    }
}

/// The parameters with which a node joins the cluster.
#[derive(Clone, Debug)]
pub struct Registration {
    /// Identifies this run of the node process. Every start generates a new value.
    pub me: Incarnation,
    /// The value of `--name`.
    pub name: String,
    /// The address at which other nodes reach this node.
    pub address: String,
    /// The lease duration.
    pub ttl: Duration,
    /// In component mode, all rooms run on one node: the owner of this shard. `None` in S2S mode, where the nodes share
    /// the rooms.
    pub home: Option<Shard>,
}

/// The running membership threads.
#[derive(Debug)]
pub struct Member {
    lease: Arc<LeaseStatus>,
    handle: Handle,
    threads: Vec<JoinHandle<()>>,
}

impl Member {
    /// Joins the cluster and starts the threads. The first database connection is for heartbeats, and the second is for
    /// changes of shard ownership. Also returns the [`Lane`], which identifies this node's sequence of commits in the
    /// store, and the channel of membership events.
    ///
    /// # Errors
    /// If the store refuses the join or a thread cannot start.
    pub fn start(
        (mut cluster, owners): (PostgresCluster, PostgresCluster),
        registration: &Registration,
        health: Arc<Health>,
    ) -> anyhow::Result<(Self, Lane, UnboundedReceiver<MemberEvent>)> {
        let Registration { me, ttl, .. } = *registration;
        let (name, address) = (registration.name.as_str().into(), registration.address.as_str().into());
        let joined = cluster.join(&Join { name, incarnation: me, address })?;
        if !joined.closed.is_empty() {
            tracing::warn!(
                name = registration.name,
                "fenced an earlier process that was registered with the same name"
            );
        }
        let (commands, command_rx) = mpsc::channel();
        let (events, event_rx) = unbounded_channel();
        let (heartbeat, due) = mpsc::channel();
        let (job, jobs) = mpsc::channel();
        let lease = Arc::new(LeaseStatus::default());
        let coordinator = Coordinator {
            member: Membership::new(me, ttl, registration.home),
            commands: command_rx,
            heartbeat,
            job,
            events,
            lease: lease.clone(),
        };
        let handle = Handle(commands.clone());
        let spawn = |name: &str, run: Box<dyn FnOnce() + Send>| thread::Builder::new().name(name.to_owned()).spawn(run);
        let mut heartbeats = Heartbeats { cluster, me, ttl, health, commands: commands.clone() };
        let mut worker = OwnershipWorker { cluster: owners, me, commands };
        let threads = vec![
            spawn("heartbeat", Box::new(move || due.iter().for_each(|()| heartbeats.send())))?,
            spawn("owners", Box::new(move || jobs.iter().for_each(|job| worker.run_job(job))))?,
            spawn("member", Box::new(move || coordinator.run()))?,
        ];
        Ok((Self { lease, handle, threads }, joined.lane, event_rx))
    }

    /// The shared state of the lease.
    pub fn lease(&self) -> Arc<LeaseStatus> {
        self.lease.clone()
    }

    /// A handle to the `member` thread.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Leaves the cluster if the node has not left yet, so that other nodes can claim its shards immediately. Call it
    /// after the store's writer thread has stopped. Blocks.
    pub fn leave(self) {
        self.handle.send(MemberCommand::Stop);
        for thread in self.threads {
            // Ignore a panic: the heartbeats have stopped, so other nodes take over when the lease expires.
            drop(thread.join());
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;

    fn parse(args: &[&str]) -> MemberArgs {
        let command = MemberArgs::augment_args(Command::new("serve").no_binary_name(true));
        MemberArgs::from_arg_matches(&command.get_matches_from(args)).unwrap()
    }

    #[test]
    fn the_ttl_may_be_a_compound_duration() {
        assert_eq!(parse(&["--name", "a", "--ttl", "1m30s"]).validate().unwrap().1, Duration::from_secs(90));
    }
}
