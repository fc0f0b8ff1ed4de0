//! Runs the `muc-node` processes of one Warren installation (a site), connected to a mock XMPP server.

use std::fmt::Write as _;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tokio::runtime::{Handle, Runtime};
use warren_model::ServiceLimits;
use warren_model::ids::SHARDS;
use warren_testkit::node::{NodeProcess, Serve, s2s_args, sqlite};
use warren_testkit::peers::{Ca, Dns, Port};

use crate::server::{HOME_DOMAIN, Link, Tls};
use crate::time::CpuSnapshot;

/// The domain of the MUC service.
pub const DOMAIN: &str = "rooms.wonderland.lit";
/// A room that is declared in the manifests but starts without occupants, so the node has not loaded it into memory.
pub const EMPTY_ROOM: &str = "hall";
/// The timeout of every wait for a node.
pub const TIMEOUT: Duration = Duration::from_mins(1);

const SECRET: &str = "secret";
const NODES: [&str; 3] = ["hatter", "hare", "dormouse"];
/// The approximate maximum number of deliveries in flight during [`Site::flood`].
const MAX_DELIVERIES_IN_FLIGHT: u32 = 300_000;
/// The nodes count as idle once they use less than 5 % of a core over this period.
const IDLE_WINDOW: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const BODY: &str = "Curiouser and curiouser! cried Alice, who was so much surprised that for the moment she quite \
                    forgot how to speak good English.";

/// The number of rooms in a site, and of occupants in each. The first occupant of a room sends all its messages.
#[derive(Clone, Copy)]
pub struct Rooms {
    pub count: u32,
    pub occupants: u32,
}

impl Rooms {
    /// Returns the number of messages per room that causes about `deliveries` deliveries in total.
    pub fn messages_per_room(self, deliveries: u32) -> u64 {
        u64::from(deliveries / (self.count * self.occupants))
    }
}

/// How a site connects to its users' XMPP server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// The nodes connect to the server as an external component (XEP-0114).
    Component,
    /// The nodes act as a server of their own, and exchange server-to-server streams with it over TLS.
    S2s,
}

/// One copy of a message that a room sent to an occupant.
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    /// The index of the room.
    pub room: u32,
    /// The number of the message.
    pub n: u64,
    /// When the mock server read the copy from its socket.
    pub at: Instant,
}

/// One `muc-node` process.
pub struct Node {
    process: NodeProcess,
    /// Reserves the port on which the node listens in S2S mode.
    _s2s_port: Option<Port>,
    runtime: Handle,
}

impl Node {
    /// Restarts the node with the same name and store.
    pub fn restart(&mut self) -> Result<()> {
        let _guard = self.runtime.enter();
        self.process.spawn_again()
    }

    /// Kills the process with SIGKILL.
    pub fn kill9(&mut self) -> Result<()> {
        // The node logs only errors, so all of its output is worth printing.
        self.process.log().lines().for_each(|line| eprintln!("{line}"));
        self.runtime.block_on(self.process.kill9())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill9().ok();
    }
}

/// The nodes of one Warren installation, and the mock XMPP server's connection to them.
pub struct Site {
    /// All nodes, in the order in which they were started.
    pub nodes: Vec<Node>,
    /// The connection between the mock server and the site.
    pub link: Link,
    /// The messages that the rooms have delivered. Each `Vec` holds those that the mock server got in one socket read.
    pub deliveries: Receiver<Vec<Delivery>>,
    pub rooms: Rooms,
    delivery_tx: Sender<Vec<Delivery>>,
    listener: TcpListener,
    runtime: Runtime,
    _dns: Dns,
    _dir: TempDir,
}

impl Site {
    /// Starts a site and waits until all occupants have joined. `database` holds a PostgreSQL URL and the number of
    /// nodes, at most three. Without it, one node runs on SQLite.
    pub fn start(transport: Transport, rooms: Rooms, database: Option<(&str, usize)>) -> Result<Self> {
        let runtime = Runtime::new()?;
        let dir = tempfile::tempdir()?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        let dns = runtime.block_on(async {
            let dns = Dns::start().await?;
            dns.srv("xmpps-server", HOME_DOMAIN, port).await?;
            anyhow::Ok(dns)
        })?;
        let ca = Ca::new(&dir.path().join("certs"))?;
        let manifests = write_manifests(dir.path(), rooms.count, (transport == Transport::Component).then_some(port))?;
        let (delivery_tx, deliveries) = mpsc::channel();
        let (mut nodes, mut link, mut first) = (Vec::new(), None, None);
        for name in &NODES[..database.map_or(1, |(_, nodes)| nodes)] {
            let store = database.map_or_else(|| sqlite(&dir.path().join("bench.db")), |(url, _)| url.to_owned());
            let mut serve = Serve::new(&store).member(name).flag("log", "error");
            let mut port = None;
            if transport == Transport::S2s {
                let s2s_addr = port.insert(Port::reserve()?).addr();
                first.get_or_insert(s2s_addr);
                serve = serve.args(s2s_args(s2s_addr, dns.addr(), Some(&ca), DOMAIN)?);
            }
            // The other nodes read the configuration from the store.
            if nodes.is_empty() {
                serve = serve.path("manifests", &manifests);
            }
            let process = runtime.block_on(async { serve.spawn_with_admin() })?;
            let node = Node { process, _s2s_port: port, runtime: runtime.handle().clone() };
            if transport == Transport::Component && link.is_none() {
                link = Some(accept(&listener, &delivery_tx)?);
            }
            wait_until("the node is ready", || admin_get(&runtime, &node, "/ready").is_some())?;
            nodes.push(node);
        }
        if let Some(first) = first {
            let share = SHARDS / u32::try_from(nodes.len())? * 3 / 4;
            let metric =
                |text: &str| text.lines().find_map(|line| line.strip_prefix("warren_shards_owned ")?.parse().ok());
            let owned = |node: &Node| admin_get(&runtime, node, "/metrics").as_deref().and_then(metric).unwrap_or(0);
            wait_until("each node has its share of the rooms", || nodes.iter().all(|node| owned(node) >= share))?;
            link = Some(Link::s2s(
                listener.try_clone()?,
                first,
                DOMAIN,
                &Tls::new(&ca, HOME_DOMAIN)?,
                delivery_forwarder(&delivery_tx),
            )?);
        }
        let link = link.context("a site needs a node")?;
        let site = Self { nodes, link, deliveries, rooms, delivery_tx, listener, runtime, _dns: dns, _dir: dir };
        site.send(join_stanzas(rooms)?)?;
        wait_for_count(
            "all occupants have joined",
            &site.link.received.subjects,
            u64::from(rooms.count * rooms.occupants),
        )?;
        // The nodes still have work left from the joins. Let it finish, so that later measurements do not include its
        // CPU time.
        wait_until("the nodes are idle", || {
            let before = site.cpu().ok();
            thread::sleep(IDLE_WINDOW);
            before.zip(site.cpu().ok()).is_some_and(|(before, after)| before.until(&after) < IDLE_WINDOW / 20)
        })?;
        Ok(site)
    }

    /// Queues raw XML to be sent to the site.
    pub fn send(&self, stanzas: String) -> Result<()> {
        self.link.write.send(stanzas.into_bytes()).context("the link is closed")
    }

    /// Accepts a new component connection, which another node opens after the connected node has died.
    pub fn accept_new_link(&mut self) -> Result<()> {
        self.link = accept(&self.listener, &self.delivery_tx)?;
        Ok(())
    }

    /// Waits until all nodes are ready, and returns the index of the node that owns the first room. In component mode,
    /// that node owns all rooms and holds the component connection.
    pub fn owner(&self) -> Result<usize> {
        let mut owner = None;
        let responds_ok = |node: &Node, path: &str| admin_get(&self.runtime, node, path).is_some();
        wait_until("all nodes are ready", || {
            owner = self.nodes.iter().position(|node| responds_ok(node, &format!("/owner?room=r0@{DOMAIN}")));
            owner.is_some() && self.nodes.iter().all(|node| responds_ok(node, "/ready"))
        })?;
        owner.context("no node has the link")
    }

    /// Sends one message for each of `numbers` to every room, in batches, and waits for all deliveries. Returns the CPU
    /// nanoseconds that all nodes together used per message.
    pub fn flood(&self, numbers: std::ops::Range<u64>) -> Result<f64> {
        let Rooms { count, occupants } = self.rooms;
        let messages = (numbers.end - numbers.start) * u64::from(count);
        let batch_size = usize::try_from(self.rooms.messages_per_room(MAX_DELIVERIES_IN_FLIGHT).max(1))?;
        let before = self.cpu()?;
        for numbers in numbers.collect::<Vec<_>>().chunks(batch_size) {
            let deliveries = u64::from(count * occupants) * u64::try_from(numbers.len())?;
            let expected = self.link.received.messages.load(Ordering::Relaxed) + deliveries;
            let mut out = String::new();
            for n in numbers {
                (0..count).for_each(|room| write_message(&mut out, room, *n));
            }
            self.send(out)?;
            wait_for_count("all messages are delivered", &self.link.received.messages, expected)?;
        }
        Ok(before.until(&self.cpu()?).as_secs_f64() * 1e9 / u32::try_from(messages).map(f64::from)?)
    }

    /// Whether all nodes pass their liveness probe.
    pub fn is_live(&self) -> bool {
        self.nodes.iter().all(|node| admin_get(&self.runtime, node, "/live").is_some())
    }

    /// The highest resident set size that the first node has had.
    pub fn peak_memory_kib(&self) -> Result<u32> {
        crate::time::peak_memory_kib(self.nodes[0].process.pid())
    }

    /// Returns a snapshot of the CPU time that the threads of all nodes have used.
    pub fn cpu(&self) -> Result<CpuSnapshot> {
        CpuSnapshot::of(&self.nodes.iter().map(|node| node.process.pid()).collect::<Vec<_>>())
    }
}

/// Appends message number `n` from the room's first occupant to `out`.
pub fn write_message(out: &mut String, room: u32, n: u64) {
    // Writing to a `String` cannot fail.
    let _ = write!(
        out,
        "<message type='groupchat' from='user0@{HOME_DOMAIN}/r{room}' to='r{room}@{DOMAIN}' \
         id='{room:06}-6b1e-4d7a-9a3f-{n:012}'><body>{BODY}</body></message>"
    );
}

fn join_stanzas(rooms: Rooms) -> Result<String> {
    let mut out = String::new();
    for room in 0..rooms.count {
        for user in 0..rooms.occupants {
            write!(
                out,
                "<presence from='user{user}@{HOME_DOMAIN}/r{room}' to='r{room}@{DOMAIN}/n{user}'><x \
                 xmlns='http://jabber.org/protocol/muc'/></presence>"
            )?;
        }
    }
    Ok(out)
}

fn accept(listener: &TcpListener, delivery_tx: &Sender<Vec<Delivery>>) -> Result<Link> {
    listener.set_nonblocking(true)?;
    let mut accepted = None;
    wait_until("a node has connected", || {
        accepted = listener.accept().ok();
        accepted.is_some()
    })?;
    let (socket, _) = accepted.context("no connection")?;
    socket.set_nonblocking(false)?;
    Link::component(socket, DOMAIN, SECRET, delivery_forwarder(delivery_tx))
}

/// Returns a callback that extracts the benchmark's messages from received text and sends them to `delivery_tx`.
fn delivery_forwarder(delivery_tx: &Sender<Vec<Delivery>>) -> impl FnMut(&str) + Clone + Send + 'static {
    let delivery_tx = delivery_tx.clone();
    move |text| {
        let at = Instant::now();
        let deliveries: Vec<Delivery> =
            text.split("<message ").skip(1).filter_map(|message| parse_delivery(message, at)).collect();
        if !deliveries.is_empty() {
            // The receiver is dropped when the benchmark ends.
            delivery_tx.send(deliveries).ok();
        }
    }
}

/// Parses the room index and message number from the id that [`write_message`] generated.
fn parse_delivery(message: &str, at: Instant) -> Option<Delivery> {
    let head = message.split('>').next()?;
    let id = head.split(" id='").nth(1)?.split('\'').next()?;
    let (room, n) = id.split_once("-6b1e-4d7a-9a3f-")?;
    Some(Delivery { room: room.parse().ok()?, n: n.parse().ok()?, at })
}

/// Writes the site's manifests and returns their path. `port` is the server's component port, or `None` for S2S mode.
fn write_manifests(dir: &Path, rooms: u32, port: Option<u16>) -> Result<PathBuf> {
    let limits = serde_json::to_string(&ServiceLimits::default().without_rate_limits())?;
    let transport = match port {
        Some(port) => {
            format!("component: {{host: 127.0.0.1, port: {port}, secretRef: {{name: component, key: secret}}}}")
        }
        None => "s2s: {}".to_owned(),
    };
    let mut text = format!(
        "apiVersion: warren.chat/v1alpha1\nkind: MucService\nmetadata: {{name: rooms}}\nspec:\n  limits: {limits}\n  \
         domain: {DOMAIN}\n  homeDomains: [{HOME_DOMAIN}]\n  transport:\n    {transport}\n---\napiVersion: v1\nkind: Secret\n\
         metadata: {{name: component}}\nstringData: {{secret: {SECRET}}}\n"
    );
    for room in (0..rooms).map(|n| format!("r{n}")).chain([EMPTY_ROOM.to_owned()]) {
        write!(
            text,
            "---\napiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: {room}}}\nspec:\n  \
             serviceRef: {{name: rooms}}\n"
        )?;
    }
    let file = dir.join("site.yaml");
    std::fs::write(&file, text)?;
    Ok(file)
}

/// Requests `path` from the node's admin listener, and returns the body if the status is 200.
fn admin_get(runtime: &Runtime, node: &Node, path: &str) -> Option<String> {
    let response = runtime.block_on(node.process.get(path)).ok();
    response.filter(|(status, _)| *status == 200).map(|(_, body)| body)
}

/// Waits until the counter reaches the expected value.
pub fn wait_for_count(description: &str, counter: &AtomicU64, expected: u64) -> Result<()> {
    wait_until(description, || counter.load(Ordering::Relaxed) >= expected)
        .with_context(|| format!("{} of {expected}", counter.load(Ordering::Relaxed)))
}

fn wait_until(description: &str, mut condition: impl FnMut() -> bool) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        ensure!(Instant::now() < deadline, "timed out after {TIMEOUT:?} waiting until {description}");
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
