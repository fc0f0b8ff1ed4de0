//! Real nodes behind real Prosody and ejabberd, killed, cut off and attacked.
//!
//! Here is what the tests share: two or three sites that are one room, users who behave as real clients do, a client without
//! manners, and the account of their logs.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use warren_testkit::{
    node::{Config, Node},
    peers::{Site, World},
};

pub mod account;
pub mod calm;
pub mod client;
pub mod crowd;
pub mod ledger;
pub mod raw;
pub mod tap;
pub mod three_rooms;

pub use calm::Calm;
pub use client::{Client, Record};
pub use crowd::Crowd;
pub use ledger::Ledger;
pub use raw::RawStream;
pub use tap::Tap;

/// How long something may take that nothing delays, on a busy machine.
pub const SOON: Duration = Duration::from_secs(10);

/// No test takes longer.
const LIMIT: Duration = Duration::from_secs(170);

/// The servers and a node at each.
#[derive(Debug)]
pub struct Sites {
    /// The nodes, by [`Site`]. Before the servers, so that they are gone first.
    pub nodes: Vec<Node>,
    /// The servers.
    pub world: World,
}

impl Sites {
    /// Starts a node at each server, as in `examples/demo`; `change` may change the manifests.
    ///
    /// # Errors
    /// When a server or a node does not come up.
    pub async fn start(world: World, change: impl Fn(Config) -> Config) -> Result<Self> {
        let start = async |site: &Site| change(Node::config(&world, *site)?).start().await;
        let nodes = try_join_all(world.sites().iter().map(start)).await?;
        Ok(Self { nodes, world })
    }

    /// The node of a site.
    pub fn node(&self, site: Site) -> &Node {
        &self.nodes[site as usize]
    }

    /// The node of a site, to be killed.
    pub fn node_mut(&mut self, site: Site) -> &mut Node {
        &mut self.nodes[site as usize]
    }

    /// Makes an account at a site and lets it join the room of that site. The nick is the name.
    ///
    /// # Errors
    /// When it does not get in.
    pub async fn joins(&self, site: Site, name: &str) -> Result<Client> {
        self.joins_room(site, self.node(site).room(), name).await
    }

    /// The same with any room.
    ///
    /// # Errors
    /// When it does not get in.
    pub async fn joins_room(&self, site: Site, room: &str, name: &str) -> Result<Client> {
        let user = self.world.user(site, name).await?;
        Client::join(user, site, room, name).await.with_context(|| self.report())
    }

    /// What the nodes said last.
    pub fn report(&self) -> String {
        self.nodes.iter().map(Node::report).collect::<Vec<_>>().join("\n")
    }

    /// All logs, as soon as they hold the same messages.
    ///
    /// # Errors
    /// When they do not within `deadline`; says what is missing where.
    pub async fn agreed(&self, deadline: Duration) -> Result<Ledger> {
        Ledger::agreed(&self.nodes, deadline).await.with_context(|| self.report())
    }

    /// Ends everything in good order.
    ///
    /// # Errors
    /// When something does not end, or not well.
    pub async fn stop(mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.stop().await?;
        }
        self.world.stop().await
    }
}

/// Runs a test.
///
/// # Panics
/// When the test fails or takes too long.
pub fn run(test: impl Future<Output = Result<()>>) {
    run_within(LIMIT, test);
}

/// The same for a test that takes longer.
///
/// # Panics
/// When the test fails or takes too long.
pub fn run_within(limit: Duration, test: impl Future<Output = Result<()>>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let outcome = runtime.expect("a tokio runtime").block_on(async { tokio::time::timeout(limit, test).await });
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(error)) => panic!("{error:#}"),
        Err(elapsed) => panic!("not done after {limit:?}: {elapsed}"),
    }
}

/// Median and maximum, for people; sorts.
pub fn spread(times: &mut [Duration]) -> String {
    times.sort();
    let at = |place: usize| times.get(place).copied().unwrap_or_default();
    format!("median {:.2?}, maximum {:.2?}", at(times.len() / 2), at(times.len().saturating_sub(1)))
}
