//! Support for system tests that run real nodes with Prosody and ejabberd under crashes, outages and abuse.
//!
//! The crate starts two or three Warren installations (sites) that share a federated room. It also provides a client
//! that behaves like a real one, a raw XML stream for invalid input, and checks on the messages that each site has
//! stored.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use warren_testkit::{
    node::{Config, Node},
    peers::{Site, World},
};

pub mod audit;
pub mod bystanders;
pub mod client;
pub mod compact;
pub mod crowd;
pub mod lost_host;
pub mod raw;
pub mod room_logs;
pub mod tap;
pub mod three_rooms;

pub use bystanders::Bystanders;
pub use client::{Client, Record};
pub use crowd::Crowd;
pub use raw::RawStream;
pub use room_logs::RoomLogs;
pub use tap::Tap;

/// Timeout for an operation that no fault delays. It allows for a busy machine.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// The default time limit of a whole test.
const TEST_TIMEOUT: Duration = Duration::from_secs(170);

/// The XMPP servers of all sites, with one node for each.
#[derive(Debug)]
pub struct Sites {
    /// The nodes, indexed by [`Site`]. Declared before `world`, so that they are dropped before the servers.
    pub nodes: Vec<Node>,
    /// The XMPP servers and the network between them.
    pub world: World,
}

impl Sites {
    /// Starts one node per site with the manifests of `examples/demo`, after passing them through `configure`.
    ///
    /// # Errors
    /// Fails if a node does not start.
    pub async fn start(world: World, configure: impl Fn(Config) -> Config) -> Result<Self> {
        let start = async |site: &Site| configure(Node::config(&world, *site)?).start().await;
        let nodes = try_join_all(world.sites().iter().map(start)).await?;
        Ok(Self { nodes, world })
    }

    /// Returns the node of `site`.
    pub fn node(&self, site: Site) -> &Node {
        &self.nodes[site as usize]
    }

    /// Returns the node of `site` mutably, for example to kill it.
    pub fn node_mut(&mut self, site: Site) -> &mut Node {
        &mut self.nodes[site as usize]
    }

    /// Creates the account `name` at `site` and joins that site's room, with `name` as the nickname.
    ///
    /// # Errors
    /// Fails if the login or the join fails.
    pub async fn join(&self, site: Site, name: &str) -> Result<Client> {
        self.join_room(site, self.node(site).room(), name).await
    }

    /// Creates the account `name` at `site` and joins `room`, with `name` as the nickname.
    ///
    /// # Errors
    /// Fails if the login or the join fails.
    pub async fn join_room(&self, site: Site, room: &str, name: &str) -> Result<Client> {
        let user = self.world.user(site, name).await?;
        Client::join(user, site, room, name).await.with_context(|| self.report())
    }

    /// Returns the recent log output of all nodes, for failure messages.
    pub fn report(&self) -> String {
        self.nodes.iter().map(Node::report).collect::<Vec<_>>().join("\n")
    }

    /// Waits until the room logs of all sites contain the same messages, and returns them.
    ///
    /// # Errors
    /// Fails if the logs still differ after `timeout`. The error lists the messages that each site lacks.
    pub async fn converged_logs(&self, timeout: Duration) -> Result<RoomLogs> {
        RoomLogs::wait_for_convergence(&self.nodes, timeout).await.with_context(|| self.report())
    }

    /// Shuts down the nodes and the servers gracefully.
    ///
    /// # Errors
    /// Fails if a process does not exit cleanly.
    pub async fn stop(mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.stop().await?;
        }
        self.world.stop().await
    }
}

/// Runs an async test with the default time limit.
///
/// # Panics
/// Panics if the test fails or times out.
pub fn run(test: impl Future<Output = Result<()>>) {
    run_within(TEST_TIMEOUT, test);
}

/// Runs an async test with the time limit `limit`.
///
/// # Panics
/// Panics if the test fails or times out.
pub fn run_within(limit: Duration, test: impl Future<Output = Result<()>>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let outcome = runtime
        .expect("failed to create the tokio runtime")
        .block_on(async { tokio::time::timeout(limit, test).await });
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(error)) => panic!("{error:#}"),
        Err(elapsed) => panic!("the test timed out after {limit:?}: {elapsed}"),
    }
}

/// Sorts `times` in place and formats their median and maximum.
pub fn sort_and_summarize(times: &mut [Duration]) -> String {
    times.sort();
    let at = |index: usize| times.get(index).copied().unwrap_or_default();
    format!("median {:.2?}, maximum {:.2?}", at(times.len() / 2), at(times.len().saturating_sub(1)))
}
