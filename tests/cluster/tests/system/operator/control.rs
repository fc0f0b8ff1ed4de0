//! Tests the control connection from the operator to the nodes.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::json;
use tokio::time::sleep;
use warren_cluster::eventually;
use warren_control::grpc::{Client, tls::ClientSide};
use warren_model::{Body, Object, RoomConfig};
use warren_testkit::acceptor::Acceptor;

use super::world::{
    REQUIRED_CAPABILITIES, SECRET, WAIT_TIMEOUT, World, free_addr, object, room, scenario, service, slice,
};

#[test]
fn operator_follows_endpoint_slice_changes() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "moves").await?;
        let (acceptor, unused, control) = (Acceptor::bind(SECRET).await?, free_addr()?, free_addr()?);
        let _operator = world.operator("operator", false)?;
        world.service(&acceptor, unused).await?;
        let waiting = world.wait_for_condition("mucs", "chat", "Ready", "False").await?;
        ensure!(waiting["reason"] == "AwaitingNodes", "{waiting}");
        let _node = world.node("node", control)?;
        world.apply(&slice("chat", control.port())).await?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await?;
        world.wait_for_condition("mucs", "chat", "Ready", "True").await?;
        Ok(())
    });
}

#[test]
fn room_counts_a_peer_that_shares_it_and_has_never_connected() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "shared").await?;
        let acceptor = Acceptor::bind(SECRET).await?;
        let control = free_addr()?;
        let _node = world.node("node", control)?;
        let _operator = world.operator("operator", false)?;
        world.service(&acceptor, control).await?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await?;
        world.apply(&room("tea", &json!({"federation": {"jidExposure": "Real"}}))).await?;
        world.wait_for_condition("froom", "tea", "Ready", "True").await?;
        for (shared, expected) in [("tea", Some("0/1")), ("coffee", None)] {
            let spec = json!({"domain": "rooms.ship.lit", "vouch": {"any": true}, "rooms": {"localparts": [shared]}});
            world.apply(&object("FederationPeer", "ship", spec)).await?;
            eventually("the room's status follows the peer", async || {
                let status = world.get("froom", "tea").await?["status"].take();
                ensure!(status["peerSummary"].as_str() == expected, "{status}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    });
}

#[test]
fn only_objects_that_are_stored_with_another_digest_are_sent_again() {
    const ROOMS: [&str; 3] = ["tea", "coffee", "cocoa"];
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "resend").await?;
        let acceptor = Acceptor::bind(SECRET).await?;
        let control = free_addr()?;
        let _node = world.node("node", control)?;
        let mut operator = world.operator("first", false)?;
        world.service(&acceptor, control).await?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await?;
        for name in ROOMS.into_iter().chain(["unchanged"]) {
            world.apply(&room(name, &json!({"config": {"urgent": {}}}))).await?;
            world.wait_for_condition("froom", name, "Ready", "True").await?;
        }
        let client = Client::new(control, ClientSide::plaintext(control)?);
        let stored = client.list(&[]).await?;
        operator.signal("TERM")?;
        operator.wait_for_exit().await?;

        for (name, uid, generation, _) in stored.iter().filter(|(name, ..)| ROOMS.contains(&&*name.name)).cloned() {
            let jid = format!("{}@{}", name.name, world.domain()).parse()?;
            let body = Body::Room { jid, config: RoomConfig::default(), destroy_on_delete: false };
            client.apply(&Object { name, uid, generation, digest: "earlier".to_owned(), body }).await?;
        }
        let versions = ["get", "froom", "-n", world.name(), "-o=jsonpath={.items[*].metadata.resourceVersion}"];
        let before = world.kubectl.run(&versions).await?;
        let successor = world.operator("second", false)?;
        eventually("the differing rooms are replaced", async || {
            ensure!(client.list(&[]).await? == stored);
            Ok(())
        })
        .await?;
        sleep(Duration::from_secs(1)).await;
        let calls = successor.metric("warren_operator_calls_total").await?;
        ensure!((calls - 3.0).abs() < 0.5, "{calls} objects were sent");
        ensure!(world.kubectl.run(&versions).await? == before, "the status of a room has changed");
        Ok(())
    });
}

#[test]
fn control_connection_uses_mutual_tls() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "tls").await?;
        let (acceptor, control) = (Acceptor::bind(SECRET).await?, free_addr()?);
        let node = world.node_with_tls("node", control).await?;
        world.service(&acceptor, control).await?;
        let operator = world.operator("operator", false)?;
        // Without `spec.tls`, the operator connects in plain text, which the node rejects.
        let waiting = world.wait_for_condition("mucs", "chat", "Ready", "False").await?;
        ensure!(waiting["reason"] == "AwaitingNodes", "{waiting}");
        let mut chat = service(&world.domain(), acceptor.addr()?);
        chat["spec"]["tls"] = json!({"secretName": "certificates"});
        world.apply(&chat).await?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await.with_context(|| node.log())?;
        world.wait_for_condition("mucs", "chat", "Ready", "True").await?;
        // Secrets must not appear in the logs.
        let log = operator.log() + &node.log();
        ensure!(!log.contains(SECRET) && !log.contains("PRIVATE KEY"), "{log}");
        Ok(())
    });
}
