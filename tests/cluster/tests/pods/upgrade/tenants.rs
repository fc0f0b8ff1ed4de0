//! Tests that the rooms of other namespaces keep working through an upgrade.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use minidom::Element;
use serde_json::{Value, json};
use warren_cluster::{Capability, Cluster, eventually, eventually_slow, nodes};
use warren_testkit::peers::User;

use super::super::{
    disruption::{pods, wait_for_rollout},
    streams::{domain, site_manifest},
    world::{self, CHART, World, XMPP_TIMEOUT, send_and_confirm, within},
};
use super::{REGISTRY, VERSION};

/// The tenants' shared rooms. The peer joins the first, and the second joins the peer.
const SHARED: [&str; 2] = ["payments", "search"];
/// Includes the time that the sites need to reconnect after their pods were replaced.
const DELIVERY_TIMEOUT: Duration = Duration::from_mins(1);

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test BEFORE=DIR"]
fn shared_rooms_survive_an_upgrade() {
    world::scenario_longer(Duration::from_mins(12), async |cluster| {
        cluster.require(&[Capability::EarlierVersion])?;
        let before = nodes::earlier_version_dir().context("WARREN_BEFORE is not set")?;
        let chart = before.join("charts/warren").display().to_string();
        let system = World::new(cluster, "operator").await?;
        world::delete_crds(cluster).await?;
        system.helm(&["install", "warren", &chart, "--set", REGISTRY, "--wait", "--timeout=50s"]).await?;
        let mut sites = Sites::start(cluster).await?;
        sites.talk("before the upgrade").await?;

        sites.upgrade(&system).await?;
        sites.talk("after the upgrade").await?;
        sites.delete_and_apply_shared_rooms().await?;
        sites.talk("after the deletion").await?;

        system.remove("warren").await?;
        let Sites { home, peer, tenants: [first, second], .. } = sites;
        for world in [first, second, home, peer, system] {
            within(60, world.delete()).await?;
        }
        world::delete_crds(cluster).await
    });
}

/// A site that allows the rooms of all namespaces, its two tenants, and its peer.
struct Sites {
    home: World,
    peer: World,
    /// The namespaces of [`SHARED`], each with the credentials of a user who may edit only that namespace.
    tenants: [World; 2],
    /// A user of the home site and one of the peer, who join once and stay.
    users: [User; 2],
    /// The messages that each shared room must have.
    said: Vec<String>,
}

impl Sites {
    async fn start(cluster: &'static Cluster) -> Result<Self> {
        let mut home = World::new(cluster, "home").await?;
        let mut peer = World::new(cluster, "peer").await?;
        tokio::try_join!(home.start_prosody_with_s2s(), peer.start_prosody_with_s2s())?;
        home.apply(&site_manifest(&home, 1, &peer, "")?).await?;
        peer.apply(&site_manifest(&peer, 1, &home, "")?).await?;
        let all = json!({"spec": {"allowedRooms": {"namespaces": {"from": "All"}}}});
        home.kubectl(&["patch", "mucs", "chat", "--type=merge", "-p", &all.to_string()]).await?;
        for (name, spec) in SHARED.into_iter().zip([downstream(), upstream()]) {
            declare(&peer, &peer, name, spec).await?;
        }
        let tenants = [tenant(cluster, SHARED[0]).await?, tenant(cluster, SHARED[1]).await?];
        let users = [home.login("alice").await?, peer.login("bob").await?];
        let mut sites = Self { home, peer, tenants, users, said: Vec::new() };
        sites.apply_shared_rooms().await?;

        let [alice, bob] = &mut sites.users;
        for name in SHARED {
            alice.join(&address(&sites.home, name), "Alice", XMPP_TIMEOUT).await?;
            bob.join(&address(&sites.peer, name), "Bob", XMPP_TIMEOUT).await?;
        }
        Ok(sites)
    }

    async fn upgrade(&self, system: &World) -> Result<()> {
        system.helm(&["upgrade", "warren", CHART, "--reset-then-reuse-values", "--wait", "--timeout=50s"]).await?;
        self.wait_for_image(&format!("localhost/next/muc-node:{VERSION}")).await
    }

    /// The operator replaces the pods of one site after the other, in any order.
    async fn wait_for_image(&self, image: &str) -> Result<()> {
        for site in [&self.home, &self.peer] {
            eventually_slow("only the new pod remains", async || {
                wait_for_rollout(site, "{..image}", image).await?;
                let pods = pods(site).await?;
                ensure!(pods.len() == 1, "{pods:?}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    async fn apply_shared_rooms(&self) -> Result<()> {
        declare(&self.tenants[0], &self.home, SHARED[0], upstream()).await?;
        declare(&self.tenants[1], &self.home, SHARED[1], downstream()).await
    }

    async fn delete_and_apply_shared_rooms(&self) -> Result<()> {
        for (tenant, name) in self.tenants.iter().zip(SHARED) {
            self.delete_room(tenant, name).await?;
        }
        self.apply_shared_rooms().await
    }

    async fn delete_room(&self, tenant: &World, name: &str) -> Result<()> {
        tenant.kubectl(&["delete", "froom", name, "--timeout=30s"]).await?;
        let list = ["exec", "deployment/chat", "--", "/usr/bin/muc-node", "rooms", "--output=json"];
        eventually("the node has applied the deletion", async || {
            let rooms: Vec<Value> = serde_json::from_str(&self.home.kubectl(&list).await?)?;
            let room = rooms.iter().find(|room| room["room"] == address(&self.home, name));
            ensure!(room.is_some_and(|room| room["origin"] != "Declared"), "{room:?}");
            Ok(())
        })
        .await
    }

    /// Sends a message in each direction of each shared room, and checks the archives of both sites.
    async fn talk(&mut self, phase: &str) -> Result<()> {
        println!("talking {phase}");
        for (tenant, name) in self.tenants.iter().zip(SHARED) {
            for condition in ["--for=condition=Ready", "--for=condition=Federated"] {
                tenant.kubectl(&["wait", "froom", name, condition, "--timeout=55s"]).await?;
            }
        }
        let sites = [&self.home, &self.peer];
        for (here, there) in [(0, 1), (1, 0)] {
            let text = format!("{phase}, from {}", sites[here].name());
            for name in SHARED {
                send_and_confirm(&mut self.users[here], &address(sites[here], name), &text).await?;
                let is_message = |stanza: &Element| body(stanza).is_some_and(|body| body == text);
                self.users[there].expect(&format!("{text:?} in {name}"), DELIVERY_TIMEOUT, is_message).await?;
            }
            self.said.push(text);
        }
        for (user, site) in self.users.iter_mut().zip(sites) {
            for room in SHARED.map(|name| address(site, name)) {
                let mut archive = archive(user, &room).await?;
                // The room adds notices about its peer.
                archive.retain(|body| self.said.contains(body));
                ensure!(archive == self.said, "{phase}, {room} has {archive:?}");
            }
        }
        Ok(())
    }
}

async fn tenant(cluster: &'static Cluster, tag: &str) -> Result<World> {
    let world = World::new(cluster, tag).await?;
    let user = cluster.service_account(world.name(), "tenant").await?;
    let subject = format!("--serviceaccount={}:tenant", world.name());
    world.kubectl(&["create", "rolebinding", "tenant", "--clusterrole=edit", &subject]).await?;
    world.with_user(&user).await
}

fn upstream() -> Value {
    json!({"federation": {"jidExposure": "Real", "downlinks": [{"peer": "other"}]}})
}

fn downstream() -> Value {
    json!({"federation": {"jidExposure": "Real", "uplink": {"candidates": [{"peer": "other"}]}}})
}

fn manifest(site: &World, name: &str, mut spec: Value) -> String {
    spec["serviceRef"] = json!({"name": "chat", "namespace": site.name()});
    json!({"apiVersion": "warren.chat/v1", "kind": "FederatedRoom", "metadata": {"name": name}, "spec": spec})
        .to_string()
}

/// Applies a room of `site` in the namespace of `owner`, and waits until it is ready.
async fn declare(owner: &World, site: &World, name: &str, spec: Value) -> Result<()> {
    owner.apply(&manifest(site, name, spec)).await?;
    owner.shell(&format!("kubectl wait froom/{name} --for=condition=Ready --timeout=120s")).await.map(drop)
}

fn address(site: &World, name: &str) -> String {
    format!("{name}@{}", domain(site))
}

/// The body of a message, which may be forwarded inside `element`.
fn body(element: &Element) -> Option<String> {
    if element.name() == "body" { Some(element.text()) } else { element.children().find_map(body) }
}

/// The bodies on the first page of a room's archive (XEP-0313).
async fn archive(user: &mut User, room: &str) -> Result<Vec<String>> {
    const MAM: &str = "urn:xmpp:mam:2";
    let id = user.fresh_id();
    let page = "<set xmlns='http://jabber.org/protocol/rsm'><max>50</max></set>";
    user.send(&format!("<iq type='set' to='{room}' id='{id}'><query xmlns='{MAM}'>{page}</query></iq>")).await?;
    let mut bodies = Vec::new();
    loop {
        let is_response = |stanza: &Element| stanza.has_child("result", MAM) || stanza.attr("id") == Some(&id);
        let stanza = user.expect("the archive", XMPP_TIMEOUT, is_response).await?;
        if stanza.name() == "iq" {
            ensure!(stanza.attr("type") == Some("result"), "{}", String::from(&stanza));
            return Ok(bodies);
        }
        bodies.extend(body(&stanza));
    }
}
