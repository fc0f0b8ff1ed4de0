//! A site of real `muc-node` processes and the server at the other end of its link.

use std::collections::BTreeMap;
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
use warren_testkit::node::{get, program, streams};
use warren_testkit::peers::{Ca, Child, Dns, Port};

use crate::server::{HOME, Link, Tls};

/// Where the rooms are.
pub const DOMAIN: &str = "rooms.wonderland.lit";
/// A declared room that starts without occupants, so the node has not loaded it.
pub const EMPTY_ROOM: &str = "hall";
/// For everything that waits for a node.
pub const TIMEOUT: Duration = Duration::from_mins(1);

const SECRET: &str = "secret";
const NODES: [&str; 3] = ["hatter", "hare", "dormouse"];
/// Deliveries that are under way at a time.
const AT_ONCE: u32 = 300_000;
/// A node that uses less than a twentieth of a core for so long has nothing to do.
const REST: Duration = Duration::from_millis(500);
/// Between two looks at something that is waited for.
const LOOK: Duration = Duration::from_millis(20);
const BODY: &str = "Curiouser and curiouser! cried Alice, who was so much surprised that for the moment she quite \
                    forgot how to speak good English.";

/// So many rooms with so many occupants each. One speaks and all hear.
#[derive(Clone, Copy)]
pub struct Rooms {
    pub count: u32,
    pub occupants: u32,
}

impl Rooms {
    /// So many to each room are about so many deliveries.
    pub fn messages(self, deliveries: u32) -> u64 {
        u64::from(deliveries / (self.count * self.occupants))
    }
}

/// How a site speaks to the server of its users.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// As its component.
    Component,
    /// Each node by server-to-server streams of its own, with TLS.
    Streams,
}

/// A message that a room has said to one of its occupants.
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    /// Number of the room.
    pub room: u32,
    /// Number of the message.
    pub n: u64,
    /// When it was read from the link.
    pub at: Instant,
}

/// One process.
pub struct Node {
    args: Vec<String>,
    admin: Port,
    /// Where it takes streams, if it does.
    _streams: Option<Port>,
    process: Option<Child>,
    runtime: Handle,
}

impl Node {
    fn spawn(&mut self, more: &[String]) -> Result<()> {
        let mut node = program("muc-node", ["--log", "error", "serve", "--admin", &self.admin.addr().to_string()])?;
        node.args.extend(self.args.iter().chain(more).map(Into::into));
        let _within = self.runtime.enter();
        self.process = Some(Child::start(node)?);
        Ok(())
    }

    /// Starts it again, under its name, on what is stored.
    pub fn start_again(&mut self) -> Result<()> {
        self.spawn(&[])
    }

    /// Ends it as a crash does.
    pub fn kill9(&mut self) -> Result<()> {
        let mut process = self.process.take().context("the node does not run")?;
        // Errors only.
        process.log().lines().for_each(|line| eprintln!("{line}"));
        self.runtime.block_on(process.kill())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill9().ok();
    }
}

/// The nodes of a site and our end of its link.
pub struct Site {
    /// All that there are.
    pub nodes: Vec<Node>,
    /// To and from the site.
    pub link: Link,
    /// What the rooms have said.
    pub heard: Receiver<Vec<Heard>>,
    pub rooms: Rooms,
    tell: Sender<Vec<Heard>>,
    listener: TcpListener,
    runtime: Runtime,
    _dns: Dns,
    _dir: TempDir,
}

impl Site {
    /// Starts up to three nodes that share this database, or one on SQLite, and waits until everybody has joined all rooms.
    pub fn start(transport: Transport, rooms: Rooms, database: Option<(&str, usize)>) -> Result<Self> {
        let runtime = Runtime::new()?;
        let dir = tempfile::tempdir()?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        let dns = runtime.block_on(async {
            let dns = Dns::start().await?;
            dns.srv("xmpps-server", HOME, port).await?;
            anyhow::Ok(dns)
        })?;
        let ca = Ca::new(&dir.path().join("certs"))?;
        let manifests = manifests(dir.path(), rooms.count, (transport == Transport::Component).then_some(port))?;
        let (tell, heard) = mpsc::channel();
        let (mut nodes, mut link, mut first) = (Vec::new(), None, None);
        for name in &NODES[..database.map_or(1, |(_, nodes)| nodes)] {
            let mut args = match database {
                Some((url, _)) => ["--store", url, "--name", name, "--mesh", "127.0.0.1:0", "--mesh-plaintext"]
                    .map(str::to_owned)
                    .to_vec(),
                None => vec!["--store".to_owned(), format!("sqlite:{}", dir.path().join("bench.db").display())],
            };
            let mut port = None;
            if transport == Transport::Streams {
                let own = port.insert(Port::draw()?).addr();
                first.get_or_insert(own);
                let flags = streams(own, dns.addr(), Some(&ca), DOMAIN)?;
                args.extend(flags.into_iter().filter_map(|flag| flag.into_string().ok()));
            }
            let mut node =
                Node { args, admin: Port::draw()?, _streams: port, process: None, runtime: runtime.handle().clone() };
            // The others find everything in the store.
            let manifests = ["--manifests".to_owned(), manifests.display().to_string()];
            node.spawn(if nodes.is_empty() { &manifests } else { &[] })?;
            if transport == Transport::Component && link.is_none() {
                link = Some(accept(&listener, &tell)?);
            }
            await_it("a node serves", || answer(&runtime, &node, "/ready").is_some())?;
            nodes.push(node);
        }
        if let Some(first) = first {
            let share = SHARDS / u32::try_from(nodes.len())? * 3 / 4;
            let metric =
                |text: &str| text.lines().find_map(|line| line.strip_prefix("warren_shards_owned ")?.parse().ok());
            let owned = |node: &Node| answer(&runtime, node, "/metrics").as_deref().and_then(metric).unwrap_or(0);
            await_it("each node has its share of the rooms", || nodes.iter().all(|node| owned(node) >= share))?;
            link = Some(Link::streams(listener.try_clone()?, first, DOMAIN, &Tls::new(&ca, HOME)?, each(&tell))?);
        }
        let link = link.context("a site needs a node")?;
        let site = Self { nodes, link, heard, rooms, tell, listener, runtime, _dns: dns, _dir: dir };
        site.send(joins(rooms)?)?;
        wait("everybody joins", &site.link.seen.subjects, u64::from(rooms.count * rooms.occupants))?;
        // What the joins have left to do is not the messages' business.
        await_it("the nodes come to rest", || {
            let before = site.cpu().ok();
            thread::sleep(REST);
            before.zip(site.cpu().ok()).is_some_and(|(before, after)| before.until(&after) < REST / 20)
        })?;
        Ok(site)
    }

    /// Says this to the site.
    pub fn send(&self, stanzas: String) -> Result<()> {
        self.link.write.send(stanzas.into_bytes()).context("the link is gone")
    }

    /// Takes the connection of whoever has the link now.
    pub fn link_again(&mut self) -> Result<()> {
        self.link = accept(&self.listener, &self.tell)?;
        Ok(())
    }

    /// The node with the link, as soon as all nodes are there.
    pub fn owner(&self) -> Result<usize> {
        let mut owner = None;
        let answers = |node: &Node, path: &str| answer(&self.runtime, node, path).is_some();
        await_it("all nodes are ready", || {
            owner = self.nodes.iter().position(|node| answers(node, &format!("/owner?room=r0@{DOMAIN}")));
            owner.is_some() && self.nodes.iter().all(|node| answers(node, "/ready"))
        })?;
        owner.context("no node has the link")
    }

    /// So many messages to each room, in turn, some at a time. CPU nanoseconds of all nodes for one of them.
    pub fn flood(&self, numbers: std::ops::Range<u64>) -> Result<f64> {
        let Rooms { count, occupants } = self.rooms;
        let messages = (numbers.end - numbers.start) * u64::from(count);
        let at_once = usize::try_from(self.rooms.messages(AT_ONCE).max(1))?;
        let before = self.cpu()?;
        for numbers in numbers.collect::<Vec<_>>().chunks(at_once) {
            let deliveries = u64::from(count * occupants) * u64::try_from(numbers.len())?;
            let expected = self.link.seen.messages.load(Ordering::Relaxed) + deliveries;
            let mut out = String::new();
            for n in numbers {
                (0..count).for_each(|room| message(&mut out, room, *n));
            }
            self.send(out)?;
            wait("every message arrives everywhere", &self.link.seen.messages, expected)?;
        }
        Ok(before.until(&self.cpu()?).as_secs_f64() * 1e9 / u32::try_from(messages).map(f64::from)?)
    }

    /// Whether all nodes pass their liveness probe.
    pub fn is_live(&self) -> bool {
        self.nodes.iter().all(|node| answer(&self.runtime, node, "/live").is_some())
    }

    /// The highest resident set size that the first node has had.
    pub fn peak_memory_kib(&self) -> Result<u32> {
        let pid = self.nodes.first().and_then(|node| node.process.as_ref()?.pid()).context("the node does not run")?;
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        Ok(kib.context("the process status has no VmHWM")?.trim().parse()?)
    }

    /// CPU time of all nodes so far.
    pub fn cpu(&self) -> Result<Cpu> {
        let mut threads = BTreeMap::new();
        for node in &self.nodes {
            let pid = node.process.as_ref().and_then(Child::pid).context("a node does not run")?;
            for task in std::fs::read_dir(format!("/proc/{pid}/task"))? {
                let path = task?.path();
                // It may end meanwhile.
                let Ok(stat) = std::fs::read_to_string(path.join("schedstat")) else { continue };
                let time = stat.split_whitespace().next().and_then(|ns| ns.parse().ok()).context("schedstat")?;
                threads.insert(path, Duration::from_nanos(time));
            }
        }
        Ok(Cpu(threads))
    }
}

/// CPU time of threads, by their paths.
pub struct Cpu(BTreeMap<PathBuf, Duration>);

impl Cpu {
    /// What was used in between. A thread that has ended takes all it ever used with it: a sum would fall by that.
    pub fn until(&self, later: &Self) -> Duration {
        later.0.iter().map(|(thread, time)| time.saturating_sub(self.0.get(thread).copied().unwrap_or_default())).sum()
    }
}

/// One message of the first occupant.
pub fn message(out: &mut String, room: u32, n: u64) {
    // Writing to a string has no way to fail.
    let _ = write!(
        out,
        "<message type='groupchat' from='user0@{HOME}/r{room}' to='r{room}@{DOMAIN}' \
         id='{room:06}-6b1e-4d7a-9a3f-{n:012}'><body>{BODY}</body></message>"
    );
}

fn joins(rooms: Rooms) -> Result<String> {
    let mut out = String::new();
    for room in 0..rooms.count {
        for user in 0..rooms.occupants {
            write!(
                out,
                "<presence from='user{user}@{HOME}/r{room}' to='r{room}@{DOMAIN}/n{user}'><x \
                 xmlns='http://jabber.org/protocol/muc'/></presence>"
            )?;
        }
    }
    Ok(out)
}

fn accept(listener: &TcpListener, tell: &Sender<Vec<Heard>>) -> Result<Link> {
    listener.set_nonblocking(true)?;
    let mut taken = None;
    await_it("a node connects", || {
        taken = listener.accept().ok();
        taken.is_some()
    })?;
    let (socket, _) = taken.context("no connection")?;
    socket.set_nonblocking(false)?;
    Link::component(socket, DOMAIN, SECRET, each(tell))
}

/// Passes on messages of ours, as text of the link comes.
fn each(tell: &Sender<Vec<Heard>>) -> impl FnMut(&str) + Clone + Send + 'static {
    let tell = tell.clone();
    move |text| {
        let at = Instant::now();
        let all: Vec<Heard> = text.split("<message ").skip(1).filter_map(|message| heard(message, at)).collect();
        if !all.is_empty() {
            // Nobody listens any more when the run is over.
            tell.send(all).ok();
        }
    }
}

/// A message of ours, by its id.
fn heard(message: &str, at: Instant) -> Option<Heard> {
    let head = message.split('>').next()?;
    let id = head.split(" id='").nth(1)?.split('\'').next()?;
    let (room, n) = id.split_once("-6b1e-4d7a-9a3f-")?;
    Some(Heard { room: room.parse().ok()?, n: n.parse().ok()?, at })
}

/// `port`: of the server whose component the site is.
fn manifests(dir: &Path, rooms: u32, port: Option<u16>) -> Result<PathBuf> {
    let limits = serde_json::to_string(&ServiceLimits::default().without_rates())?;
    let transport = match port {
        Some(port) => {
            format!("component: {{host: 127.0.0.1, port: {port}, secretRef: {{name: component, key: secret}}}}")
        }
        None => "s2s: {}".to_owned(),
    };
    let mut text = format!(
        "apiVersion: warren.chat/v1alpha1\nkind: MucService\nmetadata: {{name: rooms}}\nspec:\n  limits: {limits}\n  \
         domain: {DOMAIN}\n  homeDomains: [{HOME}]\n  transport:\n    {transport}\n---\napiVersion: v1\nkind: Secret\n\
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

/// The body, when the answer is 200.
fn answer(runtime: &Runtime, node: &Node, path: &str) -> Option<String> {
    let answer = runtime.block_on(get(node.admin.addr(), path)).ok();
    answer.filter(|(status, _)| *status == 200).map(|(_, body)| body)
}

/// Waits until the counter reaches the expected value.
pub fn wait(what: &str, counter: &AtomicU64, expected: u64) -> Result<()> {
    await_it(what, || counter.load(Ordering::Relaxed) >= expected)
        .with_context(|| format!("{} of {expected}", counter.load(Ordering::Relaxed)))
}

fn await_it(what: &str, mut is_so: impl FnMut() -> bool) -> Result<()> {
    let end = Instant::now() + TIMEOUT;
    while !is_so() {
        ensure!(Instant::now() < end, "{what}: not within {TIMEOUT:?}");
        thread::sleep(LOOK);
    }
    Ok(())
}
