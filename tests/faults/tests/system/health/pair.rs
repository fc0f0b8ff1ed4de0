//! Two sites of one node each that share a room. Many pairs can use the same Prosody and ejabberd, because each pair has
//! its own room domains.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use warren_faults::Client;
use warren_test_postgres::{Durability, Server};
use warren_testkit::node::{NodeProcess, Serve, s2s_args, sqlite};
use warren_testkit::peers::{Ca, Port, Site, World, WorldBuilder};

use super::observer::Observer;

/// The indexes of the upstream and the downstream site.
pub const UP: usize = 0;
pub const DOWN: usize = 1;

/// The time allowed for a step that no fault delays, while all pairs compete for the machine.
const TIMEOUT: Duration = Duration::from_mins(1);

/// How the sites are deployed. The timers have their default values, except in `QuickRetry`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    /// Both nodes are components, use SQLite and have one user in the room.
    Component,
    /// Like `Component`, but the downstream room retries a rejected join after 16 s instead of 80 s. This speeds up the
    /// recovery, and does not affect the detection of a fault.
    QuickRetry,
    /// Like `Component`, but the upstream node uses PostgreSQL.
    Postgres,
    /// The nodes connect to each other directly and authenticate by certificate. The rooms federate without users.
    S2s,
}

/// One site's node.
struct Node {
    domain: String,
    dir: PathBuf,
    process: NodeProcess,
}

pub struct Pair {
    clients: Vec<Client>,
    nodes: Vec<Node>,
    postgres: Option<Arc<Server>>,
    ca: Ca,
    _s2s_ports: [Port; 2],
}

fn room_domain(name: &str, side: usize) -> String {
    format!("{name}.{}", Site::BOTH[side].domain())
}

/// The manifests of one side. `peer_port` is the other node's S2S port.
fn manifests(world: &World, name: &str, setup: Setup, side: usize, peer_port: u16) -> Result<String> {
    let (domain, peer) = (room_domain(name, side), room_domain(name, 1 - side));
    let (home, vouched) = (Site::BOTH[side].domain(), Site::BOTH[1 - side].domain());
    let (transport, secret, peer_settings, join) = if setup == Setup::S2s {
        let settings = format!("endpoints: [{{host: 127.0.0.1, port: {peer_port}}}], auth: {{}}");
        ("s2s: {mechanisms: [External]}".to_owned(), "unused".to_owned(), settings, "")
    } else {
        let access = world.access(Site::BOTH[side], &domain)?;
        let server = format!("host: {}, port: {}", access.addr.ip(), access.addr.port());
        let timers = if setup == Setup::QuickRetry { "timers: {retry: 1s}" } else { "timers: {}" };
        (
            format!("component: {{{server}, secretRef: {{name: server, key: secret}}}}"),
            access.secret,
            timers.to_owned(),
            "join: WhenOccupied, ",
        )
    };
    let (shared, uplink) = match side {
        UP => ("rooms: {localparts: [lobby]}, ", String::new()),
        _ => ("", format!(", uplink: {{{join}candidates: [{{peer: other, room: lobby}}]}}")),
    };
    Ok(format!(
        "apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: chat}}
spec: {{domain: {domain}, homeDomains: [{home}], transport: {{{transport}}}}}
---
apiVersion: v1
kind: Secret
metadata: {{name: server}}
stringData: {{secret: \"{secret}\"}}
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {{name: other}}
spec: {{domain: {peer}, flavour: Warren, vouch: {{domains: [{vouched}]}}, {shared}{peer_settings}}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: lobby}}
spec: {{serviceRef: {{name: chat}}, title: Lobby, federation: {{jidExposure: Real{uplink}}}}}
"
    ))
}

impl Pair {
    /// Adds the component domains of the pair `name`.
    pub fn add_to(world: WorldBuilder, name: &str) -> WorldBuilder {
        [UP, DOWN].into_iter().fold(world, |world, side| world.component(Site::BOTH[side], &room_domain(name, side)))
    }

    pub async fn start(world: &World, name: &str, setup: Setup) -> Result<Self> {
        let root = world.dir().join(name);
        let (ca, ports) = (Ca::new(&root.join("certs"))?, [Port::reserve()?, Port::reserve()?]);
        let postgres = match setup {
            Setup::Postgres => Some(Arc::new(spawn_blocking(|| Server::start(Durability::Memory)).await??)),
            _ => None,
        };
        let mut nodes = Vec::new();
        for side in [UP, DOWN] {
            let domain = room_domain(name, side);
            let dir = root.join(&domain);
            std::fs::create_dir_all(&dir)?;
            std::fs::write(dir.join("site.yaml"), manifests(world, name, setup, side, ports[1 - side].number())?)?;
            let store = match &postgres {
                Some(postgres) if side == UP => postgres.database_url()?,
                _ => sqlite(&dir.join("rooms.db")),
            };
            let mut serve = Serve::new(&store).member("a").path("manifests", dir.join("site.yaml"));
            if setup == Setup::S2s {
                let dns = world.dns(Site::BOTH[side]).addr();
                serve = serve.args(s2s_args(ports[side].addr(), dns, Some(&ca), &domain)?);
            }
            let process = serve.path("socket", dir.join("s")).ready_within(TIMEOUT).start().await?;
            nodes.push(Node { domain, dir, process });
        }
        let mut clients = Vec::new();
        for (site, node) in Site::BOTH.into_iter().zip(&nodes).filter(|_| setup != Setup::S2s) {
            let user = world.user(site, name).await?;
            clients.push(Client::join(user, site, &format!("lobby@{}", node.domain), site.domain()).await?);
        }
        Ok(Self { clients, nodes, postgres, ca, _s2s_ports: ports })
    }

    pub fn observers(&self) -> Vec<Observer> {
        self.nodes.iter().map(|node| Observer { socket: node.dir.join("s"), admin: node.process.admin() }).collect()
    }

    pub fn send(&self, side: usize, text: &str) -> Result<()> {
        self.clients.get(side).context("the room has no users")?.send_groupchat(text);
        Ok(())
    }

    /// Checks that the two sites' users each receive a message from the other. Does nothing if the pair has no users.
    pub async fn exchange(&self, text: &str) -> Result<()> {
        for (side, (sender, recipient)) in self.clients.iter().zip(self.clients.iter().rev()).enumerate() {
            sender.send_groupchat(format!("{text} {side}"));
            recipient.wait_for_message(&format!("{text} {side}"), TIMEOUT).await?;
        }
        Ok(())
    }

    /// Sends one message in each direction, and checks that the latency histograms and the traffic counters record
    /// both. Does nothing if the pair has no users.
    pub async fn check_latency_metrics(&self) -> Result<()> {
        self.exchange("before the fault").await?;
        for observer in self.observers().iter().filter(|_| !self.clients.is_empty()) {
            let counted = observer.wait_until(Instant::now() + TIMEOUT, |seen| {
                for (series, range) in [
                    ("warren_message_latency_seconds_count", 2.0..=2.0),
                    (r#"warren_federation_lag_seconds_count{peer="{peer}"}"#, 1.0..=1.0),
                    ("warren_commit_duration_seconds_count", 2.0..=f64::MAX),
                    (r#"warren_peer_sent_bytes_total{peer="{peer}"}"#, 500.0..=50_000.0),
                    (r#"warren_peer_received_bytes_total{peer="{peer}"}"#, 500.0..=50_000.0),
                ] {
                    let value = seen.metric(series)?;
                    ensure!(range.contains(&value), "{series} is {value}");
                }
                Ok(())
            });
            counted.await?;
        }
        Ok(())
    }

    /// Replaces text in a side's manifests, without reloading them.
    pub fn edit(&self, side: usize, old: &str, new: &str) -> Result<()> {
        let file = self.nodes[side].dir.join("site.yaml");
        let text = std::fs::read_to_string(&file)?;
        ensure!(text.matches(old).count() == 1, "{old:?} does not occur exactly once");
        Ok(std::fs::write(file, text.replace(old, new))?)
    }

    pub fn reload(&self, side: usize) {
        self.nodes[side].process.signal("HUP");
    }

    pub async fn kill(&mut self, side: usize) -> Result<()> {
        self.nodes[side].process.kill9().await
    }

    pub async fn restart(&mut self, side: usize) -> Result<()> {
        self.nodes[side].process.start_again().await
    }

    pub async fn set_database_running(&self, running: bool) -> Result<()> {
        let postgres = self.postgres.clone().context("the pair has no PostgreSQL server")?;
        spawn_blocking(move || if running { postgres.restart() } else { postgres.kill() }).await?
    }

    /// Replaces a side's certificate files with those for `name`, or for the side's own domain.
    pub fn install_certificate(&self, side: usize, name: Option<&str>) -> Result<()> {
        let domain = &self.nodes[side].domain;
        let issued = self.ca.issue_server_only(&[name.unwrap_or(domain)])?;
        for extension in ["crt", "key"] {
            std::fs::rename(issued.with_extension(extension), self.ca.dir().join(format!("{domain}.{extension}")))?;
        }
        Ok(())
    }

    /// The recent output of both nodes, for failure messages.
    pub fn report(&self) -> String {
        self.nodes
            .iter()
            .map(|node| format!("=== {}\n{}", node.domain, node.process.report()))
            .collect::<Vec<_>>()
            .join("\n")
    }
}
