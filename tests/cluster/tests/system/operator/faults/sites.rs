//! Two sites, `hq` and `ship`, for the fault tests. Each has a room `bridge`, and the room at `ship` joins the room at
//! `hq`.

use std::{ffi::OsString, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    sync::watch,
    task::{JoinHandle, spawn_blocking},
    time::interval,
};
use warren_cluster::{Cluster, Namespace};
use warren_test_postgres::{Durability, Server};
use warren_testkit::{
    acceptor::{Acceptor, Link},
    node::{NodeProcess, Serve, s2s_args},
    peers::{Ca, Dns, Port},
};

use super::{PEER, RECOVERY_TIMEOUT, ROOM, SERVICE, Side, wait_for};
use crate::system::operator::world::{SECRET, nth_slice, object, room, secret};

/// How the two sites are connected, and what `hq` runs on. `ship` is always one node on SQLite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    /// Both are components of a mock XMPP server, and each has a user who keeps talking.
    Component,
    ComponentOnPostgres,
    /// The sites connect to each other in S2S mode, and have no users.
    S2s,
    /// Like `S2s`, but `hq` has two nodes on PostgreSQL, and `ship` connects to the first of them.
    S2sOnTwoNodes,
}

/// A namespace with one MucService, one FederationPeer and one FederatedRoom, and the node processes of that service.
pub struct Site {
    client: Client,
    namespace: Namespace,
    /// `hq` or `ship`.
    name: &'static str,
    domain: String,
    nodes: Vec<Node>,
}

struct Node {
    process: NodeProcess,
    s2s: Port,
    _control: Port,
}

pub struct Pair {
    pub hq: Site,
    pub ship: Site,
    postgres: Option<Arc<Server>>,
    dns: Dns,
    ca: Ca,
    partitioned: watch::Sender<bool>,
    router: Option<JoinHandle<Result<()>>>,
    dir: TempDir,
}

impl Site {
    async fn new(cluster: &Cluster, name: &'static str) -> Result<Self> {
        let (client, namespace) = (cluster.client().await?, cluster.namespace(name).await?);
        let domain = format!("rooms.{name}.{}.lit", namespace.name());
        Ok(Self { client, namespace, name, domain, nodes: Vec::new() })
    }

    pub fn namespace(&self) -> &str {
        self.namespace.name()
    }

    /// Returns the API of a kind, and the name of the site's resource of that kind.
    fn resource(&self, plural: &str) -> (Api<DynamicObject>, &'static str) {
        let kind = ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk("warren.chat", "v1", ""), plural);
        let name = match plural {
            SERVICE => "chat",
            PEER => "other",
            _ => "bridge",
        };
        (Api::namespaced_with(self.client.clone(), self.namespace(), &kind), name)
    }

    pub async fn get(&self, plural: &str) -> Result<Value> {
        let (api, name) = self.resource(plural);
        Ok(serde_json::to_value(api.get(name).await?)?)
    }

    pub async fn edit(&self, plural: &str, spec: Value) -> Result<()> {
        let (api, name) = self.resource(plural);
        api.patch(name, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await?;
        Ok(())
    }

    pub async fn create(&self, object: Value) -> Result<()> {
        let object: DynamicObject = serde_json::from_value(object)?;
        let kind = ApiResource::from_gvk(&GroupVersionKind::try_from(object.types.as_ref().context("no kind")?)?);
        Api::namespaced_with(self.client.clone(), self.namespace(), &kind)
            .create(&PostParams::default(), &object)
            .await?;
        Ok(())
    }

    async fn start_node(&mut self, store: &str, transport: impl FnOnce(&Port) -> Result<Vec<OsString>>) -> Result<()> {
        let (control, s2s, index) = (Port::reserve()?, Port::reserve()?, self.nodes.len());
        let name = format!("{}-{index}", self.name);
        let serve = Serve::new(store).member(&name).flag("name", name).controlled().flag("control", control.addr());
        let process = serve.flag("socket", "off").flag("reconnect-max", "1s").args(transport(&s2s)?).spawn();
        self.create(nth_slice("chat", index, control.number())).await?;
        self.nodes.push(Node { process, s2s, _control: control });
        Ok(())
    }

    /// Creates the resources. Without `acceptor`, the service uses S2S mode.
    async fn declare(&self, other: &Self, acceptor: Option<&Acceptor>) -> Result<()> {
        let transport = match acceptor.map(Acceptor::addr).transpose()? {
            Some(addr) => json!({"component": {"host": addr.ip(), "port": addr.port(),
                "secretRef": {"name": "component", "key": "secret"}}}),
            None => json!({"s2s": {}}),
        };
        let service = json!({"domain": self.domain, "homeDomains": [format!("{}.lit", self.name)],
            "transport": transport, "timers": {"suspectAfter": "10s"}});
        let mut peer = json!({"domain": other.domain, "flavour": "Warren",
            "vouch": {"domains": [format!("{}.lit", other.name)]},
            "timers": {"ackTimeout": "5s", "peeringGrace": "5s", "retry": "500ms"}});
        if transport.get("s2s").is_some() {
            peer["auth"] = json!({"mechanism": "External"});
        }
        let mut federation = json!({"jidExposure": "Real"});
        if self.name == "hq" {
            peer["rooms"] = json!({"localparts": ["bridge"]});
        } else {
            federation["uplink"] = json!({"join": "Always", "candidates": [{"peer": "other"}]});
        }
        self.create(secret("component", SECRET)).await?;
        self.create(object("MucService", "chat", service)).await?;
        self.create(object("FederationPeer", "other", peer)).await?;
        self.create(room("bridge", &json!({"federation": federation}))).await
    }

    async fn wait_for_room(&self) -> Result<()> {
        let deadline = tokio::time::Instant::now() + RECOVERY_TIMEOUT;
        wait_for(self, ROOM, "Ready", deadline, |reason, _| reason == "Ready").await
    }
}

impl Pair {
    pub async fn start(cluster: &Cluster, topology: Topology) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let mut pair = Self {
            hq: Site::new(cluster, "hq").await?,
            ship: Site::new(cluster, "ship").await?,
            postgres: None,
            dns: Dns::start().await?,
            ca: Ca::new(&dir.path().join("ca"))?,
            partitioned: watch::Sender::new(false),
            router: None,
            dir,
        };
        pair.start_nodes(topology).await?;
        let acceptors = match topology {
            Topology::S2s | Topology::S2sOnTwoNodes => None,
            _ => Some([Acceptor::bind(SECRET).await?, Acceptor::bind(SECRET).await?]),
        };
        // The upstream room must exist before the downstream room joins it.
        let mut links = Vec::new();
        for (index, (site, other)) in [(&pair.hq, &pair.ship), (&pair.ship, &pair.hq)].into_iter().enumerate() {
            let acceptor = acceptors.as_ref().map(|acceptors| &acceptors[index]);
            site.declare(other, acceptor).await?;
            if let Some(acceptor) = acceptor {
                links.push(acceptor.accept(RECOVERY_TIMEOUT).await.with_context(|| pair.report())?);
            }
            site.wait_for_room().await.with_context(|| pair.report())?;
        }
        if let (Some(acceptors), Ok(links)) = (acceptors, <[Link; 2]>::try_from(links)) {
            pair.router = Some(tokio::spawn(route(acceptors, links, pair.partitioned.subscribe())));
        }
        Ok(pair)
    }

    async fn start_nodes(&mut self, topology: Topology) -> Result<()> {
        let sqlite = |name: &str| format!("sqlite:{}", self.dir.path().join(name).display());
        let (mut hq_store, ship_store) = (sqlite("hq.db"), sqlite("ship.db"));
        if matches!(topology, Topology::ComponentOnPostgres | Topology::S2sOnTwoNodes) {
            let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await??;
            hq_store = postgres.database_url()?;
            self.postgres = Some(Arc::new(postgres));
        }
        let hq_nodes = if topology == Topology::S2sOnTwoNodes { 2 } else { 1 };
        for (site, store, count) in [(&mut self.hq, hq_store, hq_nodes), (&mut self.ship, ship_store, 1)] {
            let is_s2s = matches!(topology, Topology::S2s | Topology::S2sOnTwoNodes);
            let domain = site.domain.clone();
            let s2s_flags = |port: &Port| s2s_args(port.addr(), self.dns.addr(), Some(&self.ca), &domain);
            for _ in 0..count {
                site.start_node(&store, |port| if is_s2s { s2s_flags(port) } else { Ok(Vec::new()) }).await?;
            }
            self.dns.srv("xmpp-server", &site.domain, site.nodes[0].s2s.number()).await?;
        }
        Ok(())
    }

    pub fn site(&self, side: Side) -> &Site {
        match side {
            Side::Hq => &self.hq,
            Side::Ship => &self.ship,
        }
    }

    pub async fn set_database_down(&self, down: bool) -> Result<()> {
        let postgres = self.postgres.clone().context("hq does not use PostgreSQL")?;
        spawn_blocking(move || if down { postgres.kill() } else { postgres.restart() }).await?
    }

    pub fn set_partitioned(&self, partitioned: bool) -> Result<()> {
        self.partitioned.send(partitioned).context("the mock XMPP server has stopped")
    }

    /// Replaces the S2S certificate of `hq` with one for `name`, or for its own domain.
    pub fn replace_certificate(&self, name: Option<&str>) -> Result<()> {
        let issued = self.ca.issue_server_only(&[name.unwrap_or(&self.hq.domain)])?;
        for extension in ["key", "crt"].into_iter().filter(|_| name.is_some()) {
            let presented = self.ca.dir().join(format!("{}.{extension}", self.hq.domain));
            std::fs::rename(issued.with_extension(extension), presented)?;
        }
        Ok(())
    }

    /// Suspends the node. As after the loss of its machine, its connections stay open and nothing responds.
    pub async fn freeze_first_node(&self) -> Result<()> {
        self.hq.nodes[0].process.signal("STOP");
        // A dead stream shows only when it is used, and these sites have no users. A new room makes `hq` send a join.
        let upstream = json!({"jidExposure": "Real", "downlinks": [{"peer": "other"}]});
        let uplink = json!({"join": "Always", "candidates": [{"peer": "other"}]});
        self.ship.create(room("deck", &json!({"federation": upstream}))).await?;
        self.hq.create(room("deck", &json!({"federation": {"jidExposure": "Real", "uplink": uplink}}))).await
    }

    /// Points the SRV record of `hq` at its second node, and kills the first node, which closes that node's
    /// connections.
    pub async fn replace_first_node(&mut self) -> Result<()> {
        self.dns.srv("xmpp-server", &self.hq.domain, self.hq.nodes[1].s2s.number()).await?;
        self.hq.nodes[0].process.kill9().await
    }

    /// The recent output of all nodes.
    pub fn report(&self) -> String {
        self.hq.nodes.iter().chain(&self.ship.nodes).map(|node| node.process.report()).collect()
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        if let Some(router) = &self.router {
            router.abort();
        }
    }
}

/// Acts as the XMPP server of both sites. It relays stanzas between them, and sends a message from one user of each
/// site every two seconds.
async fn route(acceptors: [Acceptor; 2], mut links: [Link; 2], partitioned: watch::Receiver<bool>) -> Result<()> {
    const USERS: [&str; 2] = ["alice@hq.lit/a", "bob@ship.lit/b"];
    for (index, link) in links.iter().enumerate() {
        let (user, to) = (USERS[index], format!("bridge@{}/user{index}", link.domain()));
        link.send(format!("<presence from='{user}' to='{to}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"))
            .await?;
    }
    let mut talk = interval(Duration::from_secs(2));
    loop {
        let [hq, ship] = &mut links;
        let (from, stanza) = tokio::select! {
            stanza = hq.recv(Duration::from_hours(1)) => (0, stanza?),
            stanza = ship.recv(Duration::from_hours(1)) => (1, stanza?),
            _ = talk.tick() => {
                for (link, user) in links.iter().zip(USERS) {
                    let to = format!("bridge@{}", link.domain());
                    drop(link.send(format!("<message type='groupchat' from='{user}' to='{to}'><body>hi</body></message>")).await);
                }
                continue;
            }
        };
        // A node closes its connection while it has no database. Writes to it fail until it has connected again.
        let Some(stanza) = stanza else {
            links[from] = acceptors[from].accept(RECOVERY_TIMEOUT * 2).await?;
            continue;
        };
        let other = &links[1 - from];
        if !*partitioned.borrow() && stanza.attr("to").is_some_and(|to| to.contains(other.domain())) {
            drop(other.send(String::from(&stanza)).await);
        }
    }
}
