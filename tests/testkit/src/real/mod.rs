//! Runs scenario tests (`.story` files) with user accounts on real Prosody and ejabberd servers. Each site is a
//! `muc-node` in component mode or S2S mode, and no stanza passes through a mock. Scenarios select this environment
//! with `level real`.

pub mod alertmanager;
pub mod ntfy;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use jid::{BareJid, Jid};
use minidom::Element;
use tokio::runtime::Runtime;
use warren_model::config::{ComponentConfig, S2sConfig, Transport};
use warren_model::{AuthMethod, UnixMs};
use warren_store::{Backend, Incarnation, Postgres, PostgresOptions};
use warren_test_postgres::Server;

use crate::loopback::{configuration_writes, populate_store};
use crate::node::{NodeProcess, Serve, s2s_args, sqlite};
use crate::peers::{Ca, Dns, Port, RunDir, Site, User, World};
use crate::story::{Fault, Harness, Observation, ObservationPoint, Scenario, SiteDecl, Topology, Until};

/// The time without stanzas after which no more are expected. It allows for transit through two servers.
const QUIET_PERIOD: Duration = Duration::from_millis(400);
/// The id of the requests that [`RealHarness::send_barriers`] sends.
const BARRIER_ID: &str = "barrier";
/// How long to wait for an expected stanza.
const STANZA_TIMEOUT: Duration = Duration::from_secs(15);
/// The time allowed for the nodes of a site to divide the shards.
const BALANCE_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between polls of the inboxes and of a node's readiness.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Selects which parties to an S2S stream have a certificate that the other end trusts. A party without a trusted
/// certificate authenticates by dialback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trusted {
    /// The XMPP servers and the Warren nodes trust each other's certificates.
    Both,
    /// The XMPP servers trust the nodes' certificates, but the nodes do not trust the servers'.
    Nodes,
    /// TLS is disabled.
    Neither,
}

/// Prosody and ejabberd, shared by all scenarios of a run.
pub struct Servers {
    world: Option<World>,
    /// The DNS server that the nodes use in S2S mode.
    dns: Option<Dns>,
    /// If set, each site has two nodes that share a database on this PostgreSQL server.
    postgres: Option<&'static Server>,
    /// If set, the nodes trust this CA instead of the one that signed all certificates.
    unrelated_ca: Option<Ca>,
    runtime: Runtime,
}

impl Servers {
    /// Starts the servers for sites in component mode.
    pub fn start() -> Result<Rc<Self>> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let world = runtime.block_on(World::start())?;
        Ok(Rc::new(Self { world: Some(world), dns: None, postgres: None, unrelated_ca: None, runtime }))
    }

    /// Starts the servers for sites in S2S mode. If `postgres` is set, each site has two nodes that share a database on
    /// it.
    pub fn start_s2s(trusted: Trusted, postgres: Option<&'static Server>) -> Result<Rc<Self>> {
        let tls = trusted != Trusted::Neither;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let (world, dns) = runtime.block_on(async {
            // With `smacks`, Prosody uses acknowledgements (XEP-0198), but only on streams authenticated by SASL
            // EXTERNAL.
            let world = World::builder().without_components().tls(tls).prosody(|config| config.module("smacks"));
            let world = world.start().await?;
            let dns = Dns::start().await?;
            for site in Site::BOTH {
                dns.srv("xmpp-server", site.domain(), world.s2s(site).port()).await?;
            }
            anyhow::Ok((world, dns))
        })?;
        let unrelated_ca = (trusted == Trusted::Nodes).then(|| Ca::new(&world.dir().join("other"))).transpose()?;
        Ok(Rc::new(Self { world: Some(world), dns: Some(dns), postgres, unrelated_ca, runtime }))
    }

    fn world(&self) -> Result<&World> {
        self.world.as_ref().context("the servers have been stopped")
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        if let Some(world) = self.world.take() {
            // A failed shutdown must not fail a scenario. The servers are killed when the test process exits in any
            // case.
            self.runtime.block_on(world.stop()).ok();
        }
    }
}

/// Runs one scenario on real servers.
pub struct RealHarness {
    users: BTreeMap<String, User>,
    /// The sender and the destination of each stanza since the last call of [`Self::send_barriers`].
    written: BTreeSet<(String, BareJid)>,
    nodes: Vec<NodeProcess>,
    topology: Topology,
    servers: Rc<Servers>,
    dir: RunDir,
}

impl RealHarness {
    /// Starts the sites' nodes and logs the users in.
    pub fn new(servers: &Rc<Servers>, scenario: &Scenario) -> Result<Self> {
        let dir = RunDir::new()?;
        let mut harness = Self {
            users: BTreeMap::new(),
            written: BTreeSet::new(),
            nodes: Vec::new(),
            topology: scenario.topology.clone(),
            servers: servers.clone(),
            dir,
        };
        for decl in &scenario.topology.sites {
            let nodes = servers.runtime.block_on(start_nodes(servers, decl, harness.dir.path()))?;
            harness.nodes.extend(nodes);
        }
        for decl in &scenario.topology.users {
            let user = servers.runtime.block_on(login(servers.world()?, &decl.jid))?;
            harness.users.insert(decl.name.clone(), user);
        }
        Ok(harness)
    }

    /// Sends a request behind each user's stanzas, and returns the number of requests. A room responds in order, so
    /// waiting for the responses keeps a slow commit or handshake from passing for silence.
    fn send_barriers(&mut self) -> Result<usize> {
        let written = std::mem::take(&mut self.written);
        for (name, to) in &written {
            let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
            let request = format!("<iq type='get' id='{BARRIER_ID}' to='{to}'>{query}</iq>");
            self.servers.runtime.block_on(self.users[name].send(&request))?;
        }
        Ok(written.len())
    }

    fn poll_inboxes(&mut self) -> Vec<Observation> {
        let mut observed = Vec::new();
        for (name, user) in &mut self.users {
            for arrival in user.inbox().take() {
                // Ignore stanzas that do not come from a site, such as those from the user's own server.
                let from = arrival.stanza.attr("from").and_then(|from| Jid::new(from).ok());
                if from.is_some_and(|from| self.topology.site(from.domain().as_str()).is_some()) {
                    observed.push(Observation { point: ObservationPoint::User(name.clone()), stanza: arrival.stanza });
                }
            }
        }
        observed
    }
}

fn site_of(domain: &str) -> Result<Site> {
    let site = Site::BOTH.into_iter().find(|site| site.domain() == domain || site.rooms() == domain);
    site.with_context(|| format!("{domain} belongs to neither server"))
}

/// Returns the site's transport configuration, and one entry for each of its nodes. An entry holds the node's
/// command-line flags for S2S mode and its reserved S2S port. Both are empty in component mode.
async fn transport(servers: &Servers, decl: &SiteDecl) -> Result<(Transport, Vec<(Vec<OsString>, Option<Port>)>)> {
    let world = servers.world()?;
    let Some(dns) = &servers.dns else {
        let access = world.access(site_of(&decl.domain)?, &decl.domain)?;
        let (host, port) = (access.addr.ip().to_string(), access.addr.port());
        let server = ComponentConfig { host, port, secret: access.secret };
        return Ok((Transport::Component(server), vec![(Vec::new(), None)]));
    };
    let ports =
        (0..if servers.postgres.is_some() { 2 } else { 1 }).map(|_| Port::reserve()).collect::<Result<Vec<_>>>()?;
    let numbers: Vec<u16> = ports.iter().map(Port::number).collect();
    for dns in [dns, world.dns(Site::Wonderland), world.dns(Site::Denmark)] {
        dns.srv_ports("xmpp-server", &decl.domain, &numbers).await?;
    }
    let args = |port: Port| {
        let mut args = s2s_args(port.addr(), dns.addr(), world.ca(), &decl.domain)?;
        if let Some(other) = &servers.unrelated_ca {
            args.retain(|arg| !arg.to_string_lossy().starts_with("--s2s-ca="));
            args.push(format!("--s2s-ca={}", other.path().display()).into());
        }
        Ok((args, Some(port)))
    };
    let nodes = ports.into_iter().map(args).collect::<Result<_>>()?;
    let (require_tls, blocked) = (world.ca().is_some(), [].into());
    // Every server of a scenario is on loopback, also those that no manifest names.
    let denied_networks = Some(vec!["169.254.0.0/16".parse()?, "fe80::/10".parse()?]);
    Ok((Transport::S2s(S2sConfig { require_tls, external: true, dialback: true, blocked, denied_networks }), nodes))
}

/// Creates a site's database with the site's configuration, and returns its URL.
fn create_store(servers: &Servers, decl: &SiteDecl, transport: &Transport, dir: &Path) -> Result<String> {
    let Some(server) = servers.postgres else {
        let file = dir.join(format!("{}.db", decl.name));
        populate_store(&file, decl, transport)?;
        return Ok(sqlite(&file));
    };
    let url = server.database_url()?;
    let mut store = Postgres::open(&url, PostgresOptions::default())?;
    let lane = store.take_over(Incarnation(1), UnixMs(1))?.lane;
    let works = configuration_writes(decl, transport);
    store.commit(lane, &works).map_err(|error| anyhow!("cannot populate the site's store: {error}"))?;
    Ok(url)
}

async fn start_nodes(servers: &Servers, decl: &SiteDecl, dir: &Path) -> Result<Vec<NodeProcess>> {
    let (transport, nodes) = transport(servers, decl).await?;
    let mut decl = decl.clone();
    // A peer without a trusted certificate needs `auth.mechanism: Dialback`.
    if servers.dns.is_some() && (servers.unrelated_ca.is_some() || servers.world()?.ca().is_none()) {
        for peer in &mut decl.allow_list {
            peer.config.streams.proof = AuthMethod::Dialback;
        }
    }
    let mut serve = Serve::new(&create_store(servers, &decl, &transport, dir)?).text_log();
    if servers.postgres.is_some() {
        serve = serve.flag("ttl", "3s");
    }
    let starting = nodes.iter().enumerate();
    let starting = starting.map(|(n, (flags, _port))| serve.clone().member(&format!("node-{n}")).args(flags).start());
    let processes = futures::future::try_join_all(starting).await.with_context(|| format!("site {}", decl.name))?;
    if servers.postgres.is_some() {
        // Each of the two nodes must own roughly half of the 4,096 shards.
        let end = Instant::now() + BALANCE_TIMEOUT;
        for node in &processes {
            while !node.metric("warren_shards_owned").await.is_ok_and(|owned| owned > 1800) {
                ensure!(Instant::now() < end, "a node of site {} lacks its shards\n{}", decl.name, node.report());
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
    Ok(processes)
}

async fn login(world: &World, jid: &Jid) -> Result<User> {
    let site = site_of(jid.domain().as_str())?;
    let name = jid.node().context("the user's JID has no local part")?.as_str();
    // The account may exist from an earlier scenario.
    world.account(site, name).await.ok();
    let resource = jid.resource().context("a user at level real needs a full JID")?;
    world.login(site, &format!("{name}/{resource}")).await
}

impl Harness for RealHarness {
    fn send(&mut self, actor: &str, stanza: &Element) -> Result<()> {
        let user = self.users.get(actor).with_context(|| format!("there is no user {actor}"))?;
        if let Some(to) = stanza.attr("to").and_then(|to| Jid::new(to).ok())
            && self.topology.site(to.domain().as_str()).is_some()
        {
            self.written.insert((actor.to_owned(), to.into_bare()));
        }
        self.servers.runtime.block_on(user.send_element(stanza.clone()))
    }

    fn collect(&mut self, until: Until<'_>) -> Result<Vec<Observation>> {
        let begin = Instant::now();
        let (mut last, mut observed) = (begin, Vec::new());
        let mut barriers = if matches!(until, Until::Quiet) { self.send_barriers()? } else { 0 };
        loop {
            let mut arrived = self.poll_inboxes();
            if !arrived.is_empty() {
                last = Instant::now();
            }
            barriers -= arrived.extract_if(.., |arrival| arrival.stanza.attr("id") == Some(BARRIER_ID)).count();
            ensure!(barriers == 0 || last.elapsed() < STANZA_TIMEOUT, "a site has not responded to a request");
            observed.extend(arrived);
            let done = match until {
                Until::At(point) => {
                    observed.iter().any(|observation| observation.point == *point) || begin.elapsed() > STANZA_TIMEOUT
                }
                Until::Quiet => barriers == 0 && last.elapsed() > QUIET_PERIOD,
            };
            if done {
                return Ok(observed);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn advance(&mut self, by: Duration) -> Result<()> {
        bail!("advancing time ({by:?}) is not supported at level real")
    }

    fn fault(&mut self, fault: &Fault) -> Result<()> {
        bail!("{fault:?} is not supported at level real")
    }

    fn observes_wires(&self) -> bool {
        false
    }
}

impl Drop for RealHarness {
    fn drop(&mut self) {
        let users = std::mem::take(&mut self.users);
        let nodes = std::mem::take(&mut self.nodes);
        self.servers.runtime.block_on(async {
            for user in users.into_values() {
                user.close().await.ok();
            }
            for mut node in nodes {
                node.kill9().await.ok();
            }
        });
    }
}
