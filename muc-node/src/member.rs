//! One of several nodes on a store: `mesh::Member` decides, three threads do.
//!
//! - `heartbeat` tells the others that we live, on a connection of its own, so that neither a long commit nor a busy loop delays
//!   it. For a loop that hangs no heartbeat is sent, and another node takes over.
//! - `owners` reads the table and changes it, on another one.
//! - `member` asks `mesh::Member` what is to be done, and passes things between those two and the loop.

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

use crate::health::Health;

use threads::{Coordinator, Heartbeats, Keeper};

/// How a node is one of several.
#[derive(Clone, Debug, Args)]
pub struct MemberArgs {
    /// Our name, in reports and among nodes that share a store: there it is required, and a restarted node keeps it. In
    /// Kubernetes the pod's name
    #[arg(long, env = "WARREN_NAME", value_name = "NAME")]
    name: Option<String>,
    /// Deprecated: use --name, which takes precedence
    #[arg(long, env = "WARREN_POD", value_name = "NAME")]
    pod: Option<String>,
    /// A node that shares a store and has not been heard of for so long is taken over by another one, such as 6s.
    /// The same for all nodes of a store
    #[arg(long, env = "WARREN_TTL", value_name = "TIME", default_value = "6s", value_parser = crate::serve::time)]
    ttl: Duration,
}

impl MemberArgs {
    /// Our name in reports.
    pub fn name(&self) -> &str {
        self.given_name().unwrap_or("muc-node")
    }

    fn given_name(&self) -> Option<&str> {
        self.name.as_deref().or(self.pod.as_deref())
    }

    /// Logs a warning for each deprecated flag that is set.
    pub fn warn_if_deprecated(&self) {
        if self.pod.is_some() {
            tracing::warn!(name = self.name(), "--pod and WARREN_POD are deprecated; use --name or WARREN_NAME");
        }
    }

    /// Name and TTL, for a store that is shared.
    ///
    /// # Errors
    /// One sentence.
    pub fn check(&self) -> anyhow::Result<(&str, Duration)> {
        let Some(name) = self.given_name().filter(|name| !name.is_empty()) else {
            bail!(
                "--name is missing: nodes that share a store are told apart by it, and a node that is started \
                 again under its name takes over from itself at once"
            );
        };
        if self.ttl < Duration::from_millis(500) || self.ttl > Duration::from_mins(5) {
            bail!("--ttl must be between 500ms and 5m");
        }
        Ok((name, self.ttl))
    }
}

/// What the loop may know of the lease: written by the member, read at each turn.
#[derive(Debug, Default)]
pub struct LeaseStatus {
    /// Until when the node acts, in milliseconds of the boot-time clock; 0: it does not.
    until: AtomicU64,
    closed: AtomicBool,
}

impl LeaseStatus {
    /// Whether the node may take the link from another one now.
    pub fn acts(&self, now: Duration) -> bool {
        now < Duration::from_millis(self.until.load(Ordering::Acquire))
    }

    /// Whether somebody else has taken over: then this process must end.
    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    fn publish(&self, member: &Membership) {
        let until = member.acts_until().map_or(0, |until| u64::try_from(until.as_millis()).unwrap_or(0));
        self.until.store(until, Ordering::Release);
        self.closed.store(member.is_closed(), Ordering::Release);
    }
}

/// What the loop is told.
#[derive(Debug)]
pub enum MemberEvent {
    /// A view, or shards that freeze, have moved or thaw.
    Input(warren_node::Input),
    /// This node has ended for the others. These were handed over; others take the rest when they miss our heartbeats.
    HandedOver(Vec<Moved>),
}

/// What the member is told.
#[derive(Debug)]
enum MemberCommand {
    /// For `mesh::Member`, as it is.
    Tell(Input),
    /// A move was tried: these shards, of which those were moved.
    Moved(Vec<Shard>, Vec<Moved>),
    HandedOver(Vec<Moved>),
    Stop,
}

/// The loop's end of the member.
#[derive(Clone, Debug)]
pub struct Handle(Sender<MemberCommand>);

impl Handle {
    /// What the loop knows and the member does not.
    pub fn tell(&self, input: Input) {
        self.send(MemberCommand::Tell(input));
    }

    fn send(&self, command: MemberCommand) {
        // Nobody listens any more only when we are closed, which the loop sees.
        drop(self.0.send(command));
    }
}

/// How a node enters.
#[derive(Clone, Debug)]
pub struct Entry {
    /// This start of it.
    pub me: Incarnation,
    /// Its name.
    pub name: String,
    /// Where other nodes reach it.
    pub address: String,
    /// The time after which it is taken over.
    pub ttl: Duration,
    /// See [`warren_node::home`].
    pub home: Option<Shard>,
}

/// The threads.
#[derive(Debug)]
pub struct Member {
    lease: Arc<LeaseStatus>,
    handle: Handle,
    threads: Vec<JoinHandle<()>>,
}

impl Member {
    /// Enters the cluster and sends heartbeats from then on, each on a connection of its own. Gives the lane that the node writes,
    /// and what the loop is told.
    ///
    /// # Errors
    /// One sentence, when the store does not let us in.
    pub fn start(
        (mut cluster, owners): (PostgresCluster, PostgresCluster),
        entry: &Entry,
        health: Arc<Health>,
    ) -> anyhow::Result<(Self, Lane, UnboundedReceiver<MemberEvent>)> {
        let Entry { me, ttl, .. } = *entry;
        let (name, address) = (entry.name.as_str().into(), entry.address.as_str().into());
        let joined = cluster.join(&Join { name, incarnation: me, address })?;
        if !joined.closed.is_empty() {
            tracing::warn!(name = entry.name, "a process with our name was still entered: it has been closed");
        }
        let (tell, told) = mpsc::channel();
        let (news, hears) = unbounded_channel();
        let (heartbeat, due) = mpsc::channel();
        let (job, jobs) = mpsc::channel();
        let lease = Arc::new(LeaseStatus::default());
        let coordinator = Coordinator {
            member: Membership::new(me, ttl, entry.home),
            told,
            heartbeat,
            job,
            news,
            lease: lease.clone(),
        };
        let handle = Handle(tell.clone());
        let spawn = |name: &str, run: Box<dyn FnOnce() + Send>| thread::Builder::new().name(name.to_owned()).spawn(run);
        let mut heartbeats = Heartbeats { cluster, me, ttl, health, tell: tell.clone() };
        let mut keeper = Keeper { cluster: owners, me, tell };
        let threads = vec![
            spawn("heartbeat", Box::new(move || due.iter().for_each(|()| heartbeats.send())))?,
            spawn("owners", Box::new(move || jobs.iter().for_each(|job| keeper.work(job))))?,
            spawn("member", Box::new(move || coordinator.run()))?,
        ];
        Ok((Self { lease, handle, threads }, joined.lane, hears))
    }

    /// What the loop may know.
    pub fn lease(&self) -> Arc<LeaseStatus> {
        self.lease.clone()
    }

    /// The loop's end.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Leaves the cluster, if that has not happened: what we had is free for others at once. After the writer has stopped.
    /// Blocks.
    pub fn leave(self) {
        self.handle.send(MemberCommand::Stop);
        for thread in self.threads {
            // A thread that died of a panic sends no more heartbeats, which comes to the same a TTL later.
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
    fn the_deprecated_pod_flag_names_the_node_unless_name_is_set() {
        assert_eq!(parse(&["--pod", "old"]).check().unwrap().0, "old");
        assert_eq!(parse(&["--pod", "old", "--name", "new"]).name(), "new");
    }

    #[test]
    fn the_ttl_may_be_a_compound_duration() {
        assert_eq!(parse(&["--name", "a", "--ttl", "1m30s"]).check().unwrap().1, Duration::from_secs(90));
    }
}
