//! Tests the loss of a Secret, of the store and of resources.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::json;
use warren_cluster::eventually;
use warren_testkit::{
    acceptor::Acceptor,
    peers::{Link, body_of},
};

use super::world::{REQUIRED_CAPABILITIES, SECRET, WAIT_TIMEOUT, World, free_addr, room, scenario};

#[test]
fn declared_ban_applies_while_the_service_lacks_a_secret() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "no-secret").await?;
        let (acceptor, control) = (Acceptor::bind(SECRET).await?, free_addr()?);
        let _node = world.node("node", control)?;
        let mut operator = world.operator("first", false)?;
        world.service(&acceptor, control).await?;
        world.apply(&room("tea", &json!({}))).await?;
        let mut link = acceptor.accept(WAIT_TIMEOUT).await?;
        world.wait_for_condition("froom", "tea", "Ready", "True").await?;
        link.join("hatter@wonderland.lit/hat", &format!("tea@{}/Hatter", world.domain()), WAIT_TIMEOUT).await?;

        world.kubectl.run(&["delete", "secret", "component", "-n", world.name()]).await?;
        world.wait_for_condition("mucs", "chat", "Accepted", "False").await?;
        // The next operator has never seen a valid service.
        operator.signal("TERM")?;
        operator.wait_for_exit().await?;
        let _operator = world.operator("second", false)?;
        let ban = json!({"jid": "hatter@wonderland.lit", "affiliation": "Outcast"});
        world.apply(&room("tea", &json!({"affiliations": {"entries": [ban]}}))).await?;
        link.expect("the ban", WAIT_TIMEOUT, |stanza| stanza.attr("type") == Some("unavailable")).await?;
        world.wait_for_condition("froom", "tea", "Ready", "True").await.map(drop)
    });
}

#[test]
fn empty_store_degrades_the_service_until_it_is_accepted() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "no-store").await?;
        let kubectl = async |args: &[&str]| world.kubectl.run(&[args, &["-n", world.name()]].concat()).await;
        let (acceptor, control) = (Acceptor::bind(SECRET).await?, free_addr()?);
        let mut node = world.node("original", control)?;
        let _operator = world.operator("operator", false)?;
        world.service(&acceptor, control).await?;
        let link = acceptor.accept(WAIT_TIMEOUT).await?;
        kubectl(&["wait", "mucs/chat", "--for=jsonpath={.status.storeId}", "--timeout=30s"]).await?;

        node.signal("KILL")?;
        node.wait_for_exit().await?;
        drop(link);
        let _node = world.node("empty", control)?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await?;
        let table = eventually("the table and an Event name the empty database", async || {
            let table = kubectl(&["get", "mucs", "-o", "wide"]).await?;
            let events = kubectl(&["get", "events", "--field-selector=reason=StoreReplaced"]).await?;
            ensure!(table.contains("StoreReplaced") && events.contains("identity changed"), "{table}{events}");
            Ok(table)
        })
        .await?;

        let annotation = table.split_whitespace().find(|word| word.starts_with("warren.chat/accept-store="));
        kubectl(&["annotate", "mucs", "chat", annotation.context("the message has no remedy")?]).await?;
        world.wait_for_condition("mucs", "chat", "Degraded", "False").await.map(drop)
    });
}

/// Other sites lose a room while it is undeclared.
#[test]
fn restored_room_stays_declared_until_its_successor_takes_its_place() {
    const REMOVAL: &str = "no longer declared";
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "successor").await?;
        let kubectl = async |args: &[&str]| world.kubectl.run(&[args, &["-n", world.name()]].concat()).await;
        let (acceptor, control) = (Acceptor::bind(SECRET).await?, free_addr()?);
        let mut node = world.node("node", control)?;
        let operator = world.operator("operator", false)?;
        let declare = async || {
            world.service(&acceptor, control).await?;
            world.apply(&room("tea", &json!({}))).await
        };
        declare().await?;
        let link = acceptor.accept(WAIT_TIMEOUT).await?;
        world.wait_for_condition("froom", "tea", "Ready", "True").await?;

        node.signal("KILL")?;
        node.wait_for_exit().await?;
        drop(link);
        kubectl(&["delete", "froom,mucservice,service", "--all"]).await?;
        declare().await?;
        kubectl(&["annotate", "mucs/chat", "warren.chat/paused=true"]).await?;
        world.wait_for_condition("froom", "tea", "Accepted", "True").await?;
        let removals = || operator.log().matches(REMOVAL).count();
        let before = removals();
        let _node = world.node("node", control)?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await?;
        // This outlasts the operator's reconnection and its ordinary wait for a dependency.
        tokio::time::sleep(Duration::from_secs(10)).await;
        ensure!(removals() == before, "{}", operator.log());

        kubectl(&["annotate", "mucs/chat", "warren.chat/paused-"]).await?;
        world.wait_for_condition("froom", "tea", "Ready", "True").await?;
        let log = operator.log();
        ensure!(removals() == before && log.matches("has replaced its predecessor").count() == 2, "{log}");
        Ok(())
    });
}

#[test]
fn recreated_resource_keeps_a_restored_room_but_not_a_running_one() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "restored").await?;
        let acceptor = Acceptor::bind(SECRET).await?;
        let control = free_addr()?;
        let mut node = world.node("node", control)?;
        let mut operator = world.operator("operator", false)?;
        let tea = room("tea", &json!({"deletionPolicy": "Destroy"}));
        let address = format!("tea@{}", world.domain());
        let has_history = async |link: &mut Link, user: &str| {
            world.wait_for_condition("froom", "tea", "Ready", "True").await?;
            let jid = format!("{user}@wonderland.lit/home");
            link.join(&jid, &format!("{address}/{user}"), WAIT_TIMEOUT).await?;
            // The history precedes the subject, which has arrived.
            let history = link.expect("the history", Duration::from_millis(100), |stanza| {
                stanza.attr("to") == Some(&jid) && body_of(stanza).as_deref() == Some("Tea?")
            });
            anyhow::Ok(history.await.is_ok())
        };
        world.service(&acceptor, control).await?;
        world.apply(&tea).await?;
        let mut link = acceptor.accept(WAIT_TIMEOUT).await?;
        ensure!(!has_history(&mut link, "hatter").await?);
        let from = "hatter@wonderland.lit/home";
        link.send(format!("<message type='groupchat' from='{from}' to='{address}'><body>Tea?</body></message>"))
            .await?;
        link.expect("the message", WAIT_TIMEOUT, |stanza| body_of(stanza).as_deref() == Some("Tea?")).await?;

        // The stopped node's store stands for a backup.
        node.signal("KILL")?;
        node.wait_for_exit().await?;
        world.kubectl.run(&["delete", "froom/tea", "-n", world.name()]).await?;
        world.apply(&tea).await?;
        world.wait_for_condition("froom", "tea", "Accepted", "True").await?;
        node = world.node("node", control)?;
        link = acceptor.accept(WAIT_TIMEOUT).await?;
        ensure!(has_history(&mut link, "alice").await?, "the restore has destroyed the room");

        // All resources are re-created, and the room's arrives after the node has started.
        node.signal("KILL")?;
        node.wait_for_exit().await?;
        world.kubectl.run(&["delete", "froom,mucservice,service", "--all", "-n", world.name()]).await?;
        let acceptor = Acceptor::bind(SECRET).await?;
        world.service(&acceptor, control).await?;
        let _node = world.node("node", control)?;
        link = acceptor.accept(WAIT_TIMEOUT).await?;
        world.apply(&tea).await?;
        ensure!(has_history(&mut link, "queen").await?, "the late resource has found no archive");

        // The operator sees both changes at once, as it may after `kubectl replace --force`.
        operator.signal("STOP")?;
        world.kubectl.run(&["delete", "froom/tea", "-n", world.name()]).await?;
        world.apply(&tea).await?;
        operator.signal("CONT")?;
        ensure!(!has_history(&mut link, "hare").await?, "the deletion has not destroyed the room");
        Ok(())
    });
}
