//! Stories with real users: accounts on a real Prosody and a real ejabberd, each site a `muc-node` attached to its
//! server as a component, or a server of its own beside it, and nothing of ours in between.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use jid::Jid;
use minidom::Element;
use tokio::runtime::Runtime;
use warren_model::UnixMs;
use warren_model::config::{ComponentConfig, S2sConfig, Transport};
use warren_store::{Backend, Incarnation, Postgres, PostgresOptions};
use warren_test_postgres::Server;

use crate::loopback::{declared, fill};
use crate::node::{get, program, streams};
use crate::peers::{Ca, Child, Dns, Port, RunDir, Site, User, World};
use crate::story::{Fault, Place, Scene, Seen, SiteDecl, Stage, Story, Until};

/// Nothing comes any more when nothing has come for so long, over two servers and their streams.
const QUIET: Duration = Duration::from_millis(400);
/// How long an expected stanza is waited for.
const TIMEOUT: Duration = Duration::from_secs(15);
/// From the start of a `muc-node` until it serves.
const READY: Duration = Duration::from_secs(20);
/// Between two looks at the inboxes.
const LOOK: Duration = Duration::from_millis(5);

/// Whose certificates the other side of a stream believes. Who has none that is believed proves himself by dialback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trusted {
    /// Those of servers and nodes.
    Both,
    /// Those of nodes.
    Nodes,
    /// There is no TLS.
    Nobody,
}

/// The two servers; one for all stories of a run.
pub struct Servers {
    world: Option<World>,
    /// What nodes ask for other servers, if they have streams of their own.
    dns: Option<Dns>,
    /// Each site has two nodes on a database there.
    shared: Option<&'static Server>,
    /// The authority that nodes believe, if not the one that has signed all certificates.
    authority: Option<Ca>,
    runtime: Runtime,
}

impl Servers {
    /// Starts them, with the sites' nodes as their components.
    pub fn start() -> Result<Rc<Self>> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let world = runtime.block_on(World::start())?;
        Ok(Rc::new(Self { world: Some(world), dns: None, shared: None, authority: None, runtime }))
    }

    /// Starts them, with the sites' nodes as servers of their own. `shared`: each site has two nodes on a database of this
    /// server.
    pub fn beside_nodes(trusted: Trusted, shared: Option<&'static Server>) -> Result<Rc<Self>> {
        let tls = trusted != Trusted::Nobody;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let (world, dns) = runtime.block_on(async {
            // Prosody asks for acknowledgements (XEP-0198), but only after SASL EXTERNAL.
            let world = World::builder().without_components().tls(tls).prosody(|config| config.module("smacks"));
            let world = world.start().await?;
            let dns = Dns::start().await?;
            for site in Site::BOTH {
                dns.srv("xmpp-server", site.domain(), world.s2s(site).port()).await?;
            }
            anyhow::Ok((world, dns))
        })?;
        let authority = (trusted == Trusted::Nodes).then(|| Ca::new(&world.dir().join("other"))).transpose()?;
        Ok(Rc::new(Self { world: Some(world), dns: Some(dns), shared, authority, runtime }))
    }

    fn world(&self) -> Result<&World> {
        self.world.as_ref().context("the servers have been stopped")
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        if let Some(world) = self.world.take() {
            // What fails now fails no story; the processes end with us in any case.
            self.runtime.block_on(world.stop()).ok();
        }
    }
}

/// One story on real servers.
pub struct RealStage {
    users: BTreeMap<String, User>,
    nodes: Vec<Child>,
    scene: Scene,
    servers: Rc<Servers>,
    dir: RunDir,
}

impl RealStage {
    /// Starts the sites' nodes and logs the users in.
    pub fn new(servers: &Rc<Servers>, story: &Story) -> Result<Self> {
        let dir = RunDir::new()?;
        let mut stage = Self {
            users: BTreeMap::new(),
            nodes: Vec::new(),
            scene: story.scene.clone(),
            servers: servers.clone(),
            dir,
        };
        for decl in &story.scene.sites {
            let nodes = servers.runtime.block_on(start(servers, decl, stage.dir.path()))?;
            stage.nodes.extend(nodes);
        }
        for decl in &story.scene.users {
            let user = servers.runtime.block_on(login(servers.world()?, &decl.jid))?;
            stage.users.insert(decl.name.clone(), user);
        }
        Ok(stage)
    }

    fn look(&mut self) -> Vec<Seen> {
        let mut seen = Vec::new();
        for (name, user) in &mut self.users {
            for arrival in user.inbox().take() {
                // What a server says to its own user is no part of a story.
                let from = arrival.stanza.attr("from").and_then(|from| Jid::new(from).ok());
                if from.is_some_and(|from| self.scene.site(from.domain().as_str()).is_some()) {
                    seen.push(Seen { place: Place::User(name.clone()), stanza: arrival.stanza });
                }
            }
        }
        seen
    }
}

fn site_of(domain: &str) -> Result<Site> {
    let site = Site::BOTH.into_iter().find(|site| site.domain() == domain || site.rooms() == domain);
    site.with_context(|| format!("{domain} is at none of the two servers"))
}

/// How a site's nodes reach the world, and for each one the options that go with it and the port that it is to take.
async fn transport(servers: &Servers, decl: &SiteDecl) -> Result<(Transport, Vec<(Vec<OsString>, Option<Port>)>)> {
    let world = servers.world()?;
    let Some(dns) = &servers.dns else {
        let access = world.access(site_of(&decl.domain)?, &decl.domain)?;
        let (host, port) = (access.addr.ip().to_string(), access.addr.port());
        let server = ComponentConfig { host, port, secret: access.secret };
        return Ok((Transport::Component(server), vec![(Vec::new(), None)]));
    };
    let ports = (0..if servers.shared.is_some() { 2 } else { 1 }).map(|_| Port::draw()).collect::<Result<Vec<_>>>()?;
    let numbers: Vec<u16> = ports.iter().map(Port::number).collect();
    for dns in [dns, world.dns(Site::Wonderland), world.dns(Site::Denmark)] {
        dns.srv_of("xmpp-server", &decl.domain, &numbers).await?;
    }
    let args = |port: Port| {
        let mut args = streams(port.addr(), dns.addr(), world.ca(), &decl.domain)?;
        if let (Some(other), Some(flag)) = (&servers.authority, args.iter().position(|arg| arg == "--s2s-ca")) {
            args[flag + 1] = other.path().into();
        }
        Ok((args, Some(port)))
    };
    let nodes = ports.into_iter().map(args).collect::<Result<_>>()?;
    let (require_tls, blocked) = (world.ca().is_some(), [].into());
    Ok((
        Transport::S2s(S2sConfig { require_tls, external: true, dialback: true, blocked, denied_networks: None }),
        nodes,
    ))
}

/// Makes a site's store, filled with what it declares; the options of those who work on it, `n` their number.
fn store(
    servers: &Servers,
    decl: &SiteDecl,
    transport: &Transport,
    dir: &Path,
) -> Result<impl Fn(usize) -> Vec<String>> {
    let (url, shared) = match servers.shared {
        None => {
            let file = dir.join(format!("{}.db", decl.name));
            fill(&file, decl, transport)?;
            (format!("sqlite:{}", file.display()), false)
        }
        Some(server) => {
            let url = server.database_url()?;
            let mut store = Postgres::open(&url, PostgresOptions::default())?;
            let lane = store.take_over(Incarnation(1), UnixMs(1))?.lane;
            store.commit(lane, &declared(decl, transport)).map_err(|error| anyhow!("the site's store: {error}"))?;
            (url, true)
        }
    };
    Ok(move |n| {
        let member = ["--name", &format!("node-{n}"), "--ttl", "3s", "--mesh", "127.0.0.1:0", "--mesh-plaintext"];
        let member = member.map(str::to_owned).into_iter().filter(|_| shared);
        ["--store".to_owned(), url.clone()].into_iter().chain(member).collect()
    })
}

async fn start(servers: &Servers, decl: &SiteDecl, dir: &Path) -> Result<Vec<Child>> {
    let (transport, nodes) = transport(servers, decl).await?;
    let store = store(servers, decl, &transport, dir)?;
    let (mut children, mut admins) = (Vec::new(), Vec::new());
    for (n, (streams, _port)) in nodes.iter().enumerate() {
        let admin = Port::draw()?;
        let mut node = program("muc-node", ["--log-format", "text", "serve", "--admin", &admin.addr().to_string()])?;
        node.args.extend(store(n).into_iter().map(Into::into).chain(streams.iter().cloned()));
        children.push(Child::start(node)?);
        admins.push(admin);
    }
    let end = Instant::now() + READY;
    for (child, admin) in children.iter_mut().zip(&admins) {
        while !serves(admin, servers.shared.is_some()).await {
            ensure!(Instant::now() < end && child.is_alive(), "site {} does not serve\n{}", decl.name, child.report());
            tokio::time::sleep(LOOK).await;
        }
    }
    Ok(children)
}

/// Whether a node is ready, and has its share of the rooms.
async fn serves(admin: &Port, shares: bool) -> bool {
    let ready = matches!(get(admin.addr(), "/ready").await, Ok((200, _)));
    let owned =
        |text: &str| text.lines().find_map(|line| line.strip_prefix("warren_shards_owned ")?.parse::<u32>().ok());
    ready && (!shares || get(admin.addr(), "/metrics").await.is_ok_and(|(_, text)| owned(&text) > Some(1800)))
}

async fn login(world: &World, jid: &Jid) -> Result<User> {
    let site = site_of(jid.domain().as_str())?;
    let name = jid.node().context("a user without a name")?.as_str();
    // It may be there from an earlier story.
    world.account(site, name).await.ok();
    let resource = jid.resource().context("a user at level real is a full JID")?;
    world.login(site, &format!("{name}/{resource}")).await
}

impl Stage for RealStage {
    fn send(&mut self, actor: &str, stanza: &Element) -> Result<()> {
        let user = self.users.get(actor).with_context(|| format!("there is no user {actor}"))?;
        self.servers.runtime.block_on(user.send_element(stanza.clone()))
    }

    fn collect(&mut self, until: Until<'_>) -> Result<Vec<Seen>> {
        let begin = Instant::now();
        let (mut last, mut all) = (begin, Vec::new());
        loop {
            let seen = self.look();
            if !seen.is_empty() {
                last = Instant::now();
            }
            all.extend(seen);
            let enough = match until {
                Until::At(place) => all.iter().any(|seen| seen.place == *place) || begin.elapsed() > TIMEOUT,
                Until::Quiet => last.elapsed() > QUIET,
            };
            if enough {
                return Ok(all);
            }
            std::thread::sleep(LOOK);
        }
    }

    fn advance(&mut self, by: Duration) -> Result<()> {
        bail!("time ({by:?}) cannot be told with real users")
    }

    fn fault(&mut self, fault: &Fault) -> Result<()> {
        bail!("{fault:?} cannot be told with real users")
    }

    fn sees_wires(&self) -> bool {
        false
    }
}

impl Drop for RealStage {
    fn drop(&mut self) {
        let users = std::mem::take(&mut self.users);
        let nodes = std::mem::take(&mut self.nodes);
        self.servers.runtime.block_on(async {
            for user in users.into_values() {
                user.close().await.ok();
            }
            for mut node in nodes {
                node.kill().await.ok();
            }
        });
    }
}
