//! A service with one node, two peers and three other namespaces. The test plays its users and its peers.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config, ResourceExt};
use serde_json::{Value, json};
use warren_cluster::{Cluster, Namespace, eventually};
use warren_control::grpc;
use warren_crds::FederatedRoom;
use warren_model::ObjectKind;
use warren_testkit::acceptor::{Acceptor, Link};

use super::super::world::{
    Process, REQUIRED_CAPABILITIES, SECRET, WAIT_TIMEOUT, World, condition, free_addr, object, service,
};

pub const TENANTS: usize = 3;
pub const PEERS: [&str; 2] = ["north", "south"];
const MUC: &str = "http://jabber.org/protocol/muc";

pub struct Site {
    pub world: World,
    /// The rooms of each tenant, as that tenant.
    pub rooms: Vec<Api<FederatedRoom>>,
    pub link: Link,
    namespaces: Vec<Namespace>,
    acceptor: Acceptor,
    control: SocketAddr,
    http: SocketAddr,
    operator: Process,
    _node: Process,
    requests: u64,
}

/// The spec of a room that only `owner` may enter.
pub fn private(owner: &str) -> Value {
    let entries = json!([{"jid": format!("{owner}@wonderland.lit"), "affiliation": "Owner"}]);
    json!({"config": {"membersOnly": true}, "affiliations": {"policy": "Authoritative", "entries": entries}})
}

pub fn downlink(peer: &str) -> Value {
    json!({"jidExposure": "Real", "remoteMembers": "TrustPeer", "downlinks": [{"peer": peer}]})
}

fn start_operator(world: &World, tenants: &[Namespace]) -> Result<Process> {
    let namespaces: Vec<_> = tenants.iter().map(Namespace::name).chain([world.name()]).collect();
    world.operator_with("operator", &["--namespace", &namespaces.join(","), "--status-rate", "1000"])
}

/// Returns the condition `Accepted` once the room is either refused or on the node.
pub fn verdict(room: &FederatedRoom) -> Result<Value> {
    let room = json!(room);
    let accepted = condition(&room, "Accepted");
    let is_decided = accepted["status"] == "False" || condition(&room, "Programmed")["status"] == "True";
    ensure!(is_decided && accepted["observedGeneration"] == room["metadata"]["generation"], "undecided: {room}");
    Ok(accepted)
}

impl Site {
    pub async fn new(cluster: &Cluster) -> Result<Self> {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "platform").await?;
        let roles = include_str!("../../../../../../operator/yaml/roles.yaml");
        world.kubectl.run_with(&["apply", "-f", "-"], roles).await?;
        let mut namespaces = Vec::new();
        let mut rooms = Vec::new();
        for tenant in 0..TENANTS {
            let namespace = cluster.namespace(&format!("team{tenant}")).await?;
            for role in ["warren-view", "warren-edit"] {
                let args = ["create", "rolebinding", role, "--clusterrole", role, "--user", namespace.name(), "-n"];
                world.kubectl.run(&[&args[..], &[namespace.name()]].concat()).await?;
            }
            let kubeconfig = Kubeconfig::read_from(cluster.admin())?;
            let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
            config.auth_info.impersonate = Some(namespace.name().to_owned());
            config.proxy_url = None;
            rooms.push(Api::namespaced(Client::try_from(config)?, namespace.name()));
            namespaces.push(namespace);
        }
        let acceptor = Acceptor::bind(SECRET).await?;
        let control = free_addr()?;
        let http = free_addr()?;
        let node = world.node_with("node", control, &["--control-plaintext", &format!("--http={http}")])?;
        world.service(&acceptor, control).await?;
        for peer in PEERS {
            let spec = json!({"domain": format!("rooms.{peer}.lit"), "vouch": {"domains": [format!("{peer}.lit")]}});
            world.apply(&object("FederationPeer", peer, spec)).await?;
        }
        let operator = start_operator(&world, &namespaces)?;
        let link = acceptor.accept(WAIT_TIMEOUT).await.with_context(|| operator.log() + &node.log())?;
        Ok(Self { world, rooms, link, namespaces, acceptor, control, http, operator, _node: node, requests: 0 })
    }

    pub fn namespace(&self, tenant: usize) -> &str {
        self.namespaces[tenant].name()
    }

    pub async fn stop_operator(&mut self) -> Result<()> {
        self.operator.signal("TERM")?;
        self.operator.wait_for_exit().await.map(drop)
    }

    /// Starts an operator that watches the first `tenants` tenants.
    pub fn restart_operator(&mut self, tenants: usize) -> Result<()> {
        self.operator = start_operator(&self.world, &self.namespaces[..tenants])?;
        Ok(())
    }

    /// Sets the service's `allowedRooms`, and waits until the node has it.
    pub async fn allow(&self, allowed_rooms: Value) -> Result<()> {
        let mut chat = service(&self.world.domain(), self.acceptor.addr()?);
        let spec = &mut chat["spec"];
        spec["allowedRooms"] = allowed_rooms;
        spec["homeDomains"] = json!(["wonderland.lit", "people.lit"]);
        spec["clients"] =
            json!({"domain": "people.lit", "publicUrl": format!("http://{}", self.http), "requireTls": false});
        spec["limits"] = json!({"archiveQueriesPerMinute": 1_000_000, "presencesPerMinute": 1_000_000});
        self.world.apply(&chat).await?;
        self.world.wait_for_condition("mucs", "chat", "Programmed", "True").await.map(drop)
    }

    pub async fn apply(&self, tenant: usize, name: &str, mut spec: Value) -> Result<()> {
        spec["serviceRef"] = json!({"name": "chat", "namespace": self.world.name()});
        let room = Patch::Apply(object("FederatedRoom", name, spec));
        self.rooms[tenant].patch(name, &PatchParams::apply("tenant"), &room).await?;
        Ok(())
    }

    pub async fn delete(&self, tenant: usize, name: &str) -> Result<()> {
        self.rooms[tenant].delete(name, &DeleteParams::default()).await?;
        Ok(())
    }

    /// Waits for this reason of the condition `Accepted`, and returns its message.
    pub async fn expect_reason(&self, tenant: usize, name: &str, reason: &str) -> Result<String> {
        eventually(reason, async || {
            let accepted = verdict(&self.rooms[tenant].get(name).await?)?;
            ensure!(accepted["reason"] == reason, "{name}: {accepted}");
            Ok(accepted["message"].to_string())
        })
        .await
    }

    /// Waits until each tenant's resource is decided, and the node has no deleted one. Returns the resources.
    pub async fn settle(&self) -> Result<Vec<FederatedRoom>> {
        let node = grpc::Client::new(self.control, grpc::tls::ClientSide::plaintext(self.control)?);
        eventually("the operator has handled all changes", async || {
            let mut rooms = Vec::new();
            for api in &self.rooms {
                rooms.extend(api.list(&ListParams::default()).await?);
            }
            rooms.iter().try_for_each(|room| verdict(room).map(drop))?;
            let uids: BTreeSet<_> = rooms.iter().filter_map(ResourceExt::uid).collect();
            for (name, uid, ..) in node.list(&[]).await? {
                let is_tenants = name.kind == ObjectKind::FederatedRoom && name.namespace != self.world.name();
                ensure!(!is_tenants || uids.contains(&uid), "the node still has {name}");
            }
            Ok(rooms)
        })
        .await
    }

    /// Sends an IQ of type `set`. Returns whether it has succeeded, and the stanzas that have preceded the response.
    async fn request(&mut self, user: &str, room: &str, query: &str) -> Result<(bool, String)> {
        self.requests += 1;
        let id = self.requests.to_string();
        let user = format!("{user}@wonderland.lit/desk");
        let domain = self.world.domain();
        self.link.send(format!("<iq type='set' id='{id}' from='{user}' to='{room}@{domain}'>{query}</iq>")).await?;
        let mut before = String::new();
        loop {
            let stanza = self.link.expect("a response", WAIT_TIMEOUT, |it| it.attr("to") == Some(&user)).await?;
            if stanza.name() == "iq" && stanza.attr("id") == Some(&id) {
                return Ok((stanza.attr("type") == Some("result"), before));
            }
            before += &String::from(&stanza);
        }
    }

    /// The authors of the archived messages, or `None` if `user` may not read them.
    pub async fn authors(&mut self, user: &str, room: &str) -> Result<Option<Vec<String>>> {
        let (is_allowed, archive) = self.request(user, room, "<query xmlns='urn:xmpp:mam:2'/>").await?;
        let authors = archive.split("written by ").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned()));
        Ok(is_allowed.then(|| authors.collect()))
    }

    pub async fn join(&mut self, user: &str, room: &str) -> Result<()> {
        let occupant = format!("{room}@{}/{user}", self.world.domain());
        self.link.join(&format!("{user}@wonderland.lit/{room}"), &occupant, WAIT_TIMEOUT).await
    }

    /// Writes a message that names its author.
    pub async fn write(&mut self, user: &str, room: &str) -> Result<()> {
        self.join(user, room).await?;
        let client = format!("{user}@wonderland.lit/{room}");
        let addresses = format!("from='{client}' to='{room}@{}'", self.world.domain());
        self.link
            .send(format!("<message type='groupchat' {addresses}><body>written by {user}</body></message>"))
            .await?;
        let is_echo = |it: &minidom::Element| it.attr("to") == Some(&client) && String::from(it).contains("written by");
        self.link.expect("the echo", WAIT_TIMEOUT, is_echo).await.map(drop)
    }

    /// Creates a hidden, members-only room from a client, and writes in it.
    pub async fn create_as_user(&mut self, user: &str, room: &str) -> Result<()> {
        self.write(user, room).await?;
        let fields = [("membersonly", 1), ("persistentroom", 1), ("publicroom", 0)]
            .map(|(name, value)| format!("<field var='muc#roomconfig_{name}'><value>{value}</value></field>"));
        let form = format!(
            "<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'>{}</x></query>",
            fields.concat()
        );
        ensure!(self.request(user, room, &form).await?.0, "{user} cannot configure {room}");
        Ok(())
    }

    /// Whether the room accepts the join of a room on `peer`, which leaves again.
    pub async fn admits_peer(&mut self, peer: &str, room: &str) -> Result<bool> {
        self.link.inbox().take();
        let remote = format!("{room}@rooms.{peer}.lit");
        let start = format!("<presence from='{remote}' to='{room}@{}'>", self.world.domain());
        let fmuc = |child: &str| {
            format!("<fmuc xmlns='http://isode.com/protocol/fmuc'><{child} xmlns='urn:warren:fmuc:0'/></fmuc>")
        };
        self.link
            .send(format!(
                "{start}{}<x xmlns='{MUC}'/></presence>",
                fmuc("peering protocol='1' mode='primary' always='true'")
            ))
            .await?;
        let is_response = |stanza: &minidom::Element| {
            stanza.attr("to") == Some(&remote)
                && ["<resumed", "<reject", "<error"].iter().any(|it| String::from(stanza).contains(it))
        };
        let is_admitted =
            String::from(&self.link.expect("a response", WAIT_TIMEOUT, is_response).await?).contains("<resumed");
        if is_admitted {
            self.link.send(format!("{start}{}</presence>", fmuc("gone"))).await?;
        }
        Ok(is_admitted)
    }
}
