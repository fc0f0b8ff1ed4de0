//! The nodes of an office on one database, and what a piece of work costs them.

use std::collections::VecDeque;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use warren_room::erasure::tags_of;
use warren_store::accounts::AccountStore;
use warren_store::{LogSummary, Postgres, PostgresOptions};
use warren_testkit::direct::{DirectConfig, DirectNode, SERVICE};
use warren_testkit::peers::Port;

use super::database::Database;
use crate::office::site;
use crate::office::socket::Connector;
use crate::time::CpuSnapshot;

/// The default lease.
const TTL: &str = "6s";
/// A first start applies up to 50,000 resources.
const READY_TIMEOUT: Duration = Duration::from_mins(10);
/// The operator's `preStop` hook, during which a pod serves but gets no new connections.
const PRE_STOP_TIME: Duration = Duration::from_secs(5);

pub struct Cluster {
    /// Oldest first, each with its port for browsers.
    nodes: VecDeque<(DirectNode, Arc<Port>)>,
    started_nodes: usize,
    rebalancing: Rebalancing,
    connector: Connector,
    database: Database,
}

/// A browser that moves misses messages, unless it reads the archive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Rebalancing {
    On,
    Off,
}

pub struct Cost {
    pub time: Duration,
    pub node_cpu: Duration,
    /// Of the primary.
    pub database_cpu: Duration,
    pub statements: f64,
    transactions: f64,
    mesh_bytes: f64,
}

impl Cost {
    pub fn cpu_time(&self) -> Duration {
        self.node_cpu + self.database_cpu
    }

    /// The cost of each of `count` operations.
    pub fn describe(&self, count: u32) -> String {
        let [statements, transactions, bytes] =
            [self.statements, self.transactions, self.mesh_bytes].map(|total| total / f64::from(count));
        format!(
            "{:.2?} in the nodes, {:.2?} in PostgreSQL, {statements:.2} statements, {transactions:.2} transactions, \
             {bytes:.0} bytes of the mesh",
            self.node_cpu / count,
            self.database_cpu / count,
        )
    }
}

/// Omits the warnings about mesh sessions, which every stop causes.
fn print_warnings(node: &DirectNode) {
    const MAX_LINES: usize = 10;
    let log = node.log();
    let warnings = log.lines().filter(|line| line.contains("WARN warren_node") || line.contains("ERROR"));
    warnings.take(MAX_LINES).for_each(|line| println!("{}: {line}", node.admin()));
}

impl Cluster {
    pub async fn start(people: u32, nodes: usize, rebalancing: Rebalancing) -> Result<Self> {
        let prepare = move || -> Result<Database> {
            let database = Database::start()?;
            let options = PostgresOptions { idle_timeout: Duration::from_mins(1), ..PostgresOptions::default() };
            Postgres::open(&database.url, options)?;
            site::add_accounts(AccountStore::postgres(&database.url, options)?, people)?;
            Ok(database)
        };
        let database = spawn_blocking(prepare).await??;
        let mut cluster =
            Self { nodes: VecDeque::new(), started_nodes: 0, rebalancing, connector: Connector::default(), database };
        cluster.add(site::config(people)?).await?;
        // Autovacuum would have done this on a site that has run for a minute.
        cluster.database.query("ANALYZE")?;
        cluster.grow_to(nodes).await?;
        Ok(cluster)
    }

    pub fn connector(&self) -> Connector {
        self.connector.clone()
    }

    async fn add(&mut self, config: DirectConfig) -> Result<()> {
        let https = Arc::new(Port::reserve()?);
        let mut config = config.shared_store(&self.database.url, &format!("node-{}", self.started_nodes), TTL);
        config.args.push(format!("--https={}", https.addr()).into());
        config.ready_timeout = READY_TIMEOUT;
        if self.rebalancing == Rebalancing::Off {
            config.env.push(("WARREN_C2S_REBALANCE", "0".into()));
        }
        self.started_nodes += 1;
        let node = config.start().await?;
        self.connector.add_node(https.clone(), node.ca().pem())?;
        self.nodes.push_back((node, https));
        Ok(())
    }

    pub async fn grow_to(&mut self, nodes: usize) -> Result<()> {
        while self.nodes.len() < nodes {
            self.add(DirectConfig { applies_manifests: false, ..DirectConfig::default() }).await?;
        }
        Ok(())
    }

    /// One step of a rolling update without surge, as in a StatefulSet.
    pub async fn replace_oldest(&mut self) -> Result<()> {
        self.stop_oldest().await?;
        self.grow_to(self.nodes.len() + 1).await
    }

    /// Stops a node as Kubernetes stops its pod.
    pub async fn stop_oldest(&mut self) -> Result<()> {
        let mut node = self.remove_oldest()?;
        sleep(PRE_STOP_TIME).await;
        node.stop().await?;
        print_warnings(&node);
        Ok(())
    }

    pub fn print_warnings(&self) {
        self.nodes.iter().for_each(|(node, _)| print_warnings(node));
    }

    /// Takes a node out of the load balancer. The caller stops it.
    pub fn remove_oldest(&mut self) -> Result<DirectNode> {
        let (node, https) = self.nodes.pop_front().context("no node is running")?;
        self.connector.remove_node(&https);
        Ok(node)
    }

    pub async fn connections(&self) -> Result<Vec<u32>> {
        let mut counts = Vec::new();
        for (node, _) in &self.nodes {
            counts.push(node.metric("warren_client_connections").await?.try_into()?);
        }
        Ok(counts)
    }

    /// Does the work that a node would otherwise do at some time in the next ten minutes.
    pub async fn summarise_logs(&self) -> Result<()> {
        let url = self.database.url.clone();
        let catch_up = move || LogSummary::postgres(&url, PostgresOptions::default(), tags_of)?.catch_up(SERVICE);
        Ok(spawn_blocking(catch_up).await??)
    }

    pub fn count_rooms(&self) -> Result<String> {
        self.database.query("SELECT count(*) FROM room")
    }

    /// The CPU time of the running nodes since their start.
    pub fn total_node_cpu(&self) -> Result<Duration> {
        self.nodes.iter().map(|(node, _)| node.cpu_time()).sum()
    }

    pub async fn measure<T>(&self, work: impl Future<Output = Result<T>>) -> Result<(Cost, T)> {
        let pids: Vec<_> = self.nodes.iter().map(|(node, _)| node.pid()).collect();
        let cpu_times = || -> Result<_> {
            // A backend that has just served `psql` may still be exiting.
            let database = || CpuSnapshot::of(&self.database.primary.pids()?);
            Ok((CpuSnapshot::of(&pids)?, database().or_else(|_| database())?))
        };
        let mesh_bytes = self.mesh_bytes()?;
        let transactions = self.database.transactions()?;
        self.database.reset_statements()?;
        let start = Instant::now();
        let before = cpu_times()?;
        let result = work.await?;
        let after = cpu_times()?;
        let cost = Cost {
            time: start.elapsed(),
            node_cpu: before.0.until(&after.0),
            database_cpu: before.1.until(&after.1),
            statements: self.database.statements()?,
            transactions: self.database.transactions()? - transactions,
            mesh_bytes: self.mesh_bytes()? - mesh_bytes,
        };
        Ok((cost, result))
    }

    /// The TCP payload of the open connections between the nodes, in both directions.
    fn mesh_bytes(&self) -> Result<f64> {
        let addresses = self.database.query("SELECT address FROM pod WHERE NOT gone")?;
        let ends = addresses.lines().flat_map(|address| [format!("src {address}"), format!("dst {address}")]);
        let filter = ends.collect::<Vec<_>>().join(" or ");
        let output = Command::new("ss").args(["-tinH", &filter]).output().context("cannot run ss, from iproute2")?;
        ensure!(output.status.success(), "ss: {}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout)?;
        let counts = text.split_whitespace().filter_map(|field| field.strip_prefix("bytes_received:"));
        Ok(counts.map(str::parse::<f64>).sum::<Result<_, _>>()?)
    }
}
