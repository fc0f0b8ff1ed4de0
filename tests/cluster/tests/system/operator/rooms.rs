//! Tests the lifecycle of FederatedRooms, and the status that `kubectl` shows for them.

use std::{path::Path, time::Duration};

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tokio::{
    process::Command,
    time::{Instant, sleep},
};
use warren_cluster::eventually;
use warren_testkit::{acceptor::Acceptor, node};

use super::world::{
    REQUIRED_CAPABILITIES, SECRET, WAIT_TIMEOUT, World, condition, free_addr, object, room, scenario, secret, service,
};

#[test]
fn invalid_rooms_report_cause_and_remedy() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "wrong").await?;
        let elsewhere = cluster.namespace("stranger").await?;
        let acceptor = Acceptor::bind(SECRET).await?;
        world.service(&acceptor, free_addr()?).await?;
        let peer = json!({"domain": "talk.denmark.lit", "vouch": {"domains": ["denmark.lit"]}});
        world.apply(&object("FederationPeer", "denmark", peer)).await?;
        world.apply(&room("first", &json!({"localpart": "tea"}))).await?;
        sleep(Duration::from_millis(1100)).await; // creation timestamps have a resolution of one second
        let unknown = json!({"federation": {"jidExposure": "Real", "uplink": {"candidates": [{"peer": "denmrak"}]}}});
        let invalid = [
            ("peer", unknown, "PeerNotFound", ["uplink.candidates[0].peer", "did you mean"]),
            ("taken", json!({"localpart": "TEA"}), "JidConflict", ["spec.localpart", "another address"]),
            (
                "localpart",
                json!({"localpart": "tea\u{a0}party"}),
                "InvalidLocalpart",
                ["spec.localpart", "remove spaces"],
            ),
            (
                "password",
                json!({"config": {"passwordSecretRef": {"name": "none", "key": "k"}}}),
                "SecretNotFound",
                ["passwordSecretRef", "create it"],
            ),
        ];
        for (name, spec, ..) in &invalid {
            world.apply(&room(name, spec)).await?;
        }
        let mut foreign = room("stranger", &json!({"serviceRef": {"name": "chat", "namespace": world.name()}}));
        foreign["metadata"]["namespace"] = json!(elsewhere.name());
        world.kubectl.run_with(&["apply", "-f", "-"], &foreign.to_string()).await?;

        let _operator = world.operator("operator", true)?;
        for (name, _, reason, fragments) in &invalid {
            let found = world.wait_for_condition("froom", name, "Accepted", "False").await?;
            ensure!(found["reason"] == *reason, "{name}: {found}");
            let message = found["message"].as_str().context("a message")?;
            ensure!(fragments.iter().all(|s| message.contains(s)), "{name}: {message}");
            let ready = world.wait_for_condition("froom", name, "Ready", "False").await?;
            ensure!(ready["reason"] == *reason, "Ready must have the same reason as Accepted: {ready}");
        }
        let get = ["get", "froom", "stranger", "-n", elsewhere.name(), "-o", "json"];
        let found = eventually("the room in the other namespace is refused", async || {
            let object: Value = serde_json::from_str(&world.kubectl.run(&get).await?)?;
            let found = condition(&object, "Accepted");
            ensure!(found["status"] == "False", "{object}");
            Ok(found)
        })
        .await?;
        ensure!(found["reason"] == "NamespaceNotAllowed", "{found}");
        ensure!(found["message"].as_str().is_some_and(|m| m.contains("allowedRooms")), "{found}");

        // The valid room reports that it is waiting for nodes. The table shows reasons and addresses.
        let waiting = world.wait_for_condition("froom", "first", "Ready", "False").await?;
        ensure!(waiting["reason"] == "AwaitingNodes", "{waiting}");
        let table = world.kubectl.run(&["get", "froom", "-n", world.name()]).await?;
        ensure!(table.contains("JidConflict") && table.contains(&format!("tea@{}", world.domain())), "{table}");

        // No node has received the rooms `first` and `peer`, and deleting them must not wait for a node. The room
        // `taken` was refused because it has the same address as `first`, so it must be accepted afterwards.
        let names = ["delete", "froom", "first", "peer", "-n", world.name(), "--timeout=10s"];
        world.kubectl.run(&names).await?;
        world.wait_for_condition("froom", "taken", "Accepted", "True").await?;

        // `kubectl warren explain` suggests a next command that targets the object at fault.
        let program = Path::new(node::binary()?).with_file_name("kubectl-warren");
        let check_next_step = async |command: &str| {
            let mut explain = Command::new(&program);
            explain.args(["explain", "taken", "-n", world.name()]).env("KUBECONFIG", cluster.admin());
            let output = explain.output().await?;
            let text = String::from_utf8_lossy(&output.stdout);
            ensure!(text.contains(&format!("\nNext: kubectl {command}")), "{output:?}");
            Ok(())
        };
        check_next_step("get pods").await?;
        let edit = r#"{"spec": {"transport": {"component": {"secretRef": {"name": "none"}}}}}"#;
        world.kubectl.run(&["patch", "mucs", "chat", "-n", world.name(), "--type=merge", "-p", edit]).await?;
        world.wait_for_condition("mucs", "chat", "Accepted", "False").await?;
        check_next_step("edit mucservice chat").await
    });
}

#[test]
fn room_becomes_ready_and_can_be_edited_and_deleted() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "ready").await?;
        let (acceptor, control) = (Acceptor::bind(SECRET).await?, free_addr()?);
        let node = world.node("node", control)?;
        let operator = world.operator("operator", false)?;
        world.service(&acceptor, control).await?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await?;
        world.wait_for_condition("mucs", "chat", "Ready", "True").await?;
        world.apply(&secret("passwords", "swordfish")).await?;
        let begin = Instant::now();
        let password = json!({"config": {"passwordSecretRef": {"name": "passwords", "key": "secret"}}});
        world.apply(&room("tea", &password)).await?;
        world.wait_for_condition("froom", "tea", "Ready", "True").await?;
        warren_testkit::figure!("Ready after {:.2} s", begin.elapsed().as_secs_f64());
        let tea = world.get("froom", "tea").await?;
        ensure!(
            tea["status"]["jid"] == format!("tea@{}", world.domain()) && tea["status"]["configVersion"] == "1",
            "{tea}"
        );
        for type_ in ["Accepted", "Programmed", "Hosted", "Federated"] {
            ensure!(condition(&tea, type_)["status"] == "True", "{tea}");
        }
        ensure!(
            tea["metadata"]["finalizers"].is_null(),
            "a finalizer would block deletion while the operator is down: {tea}"
        );
        let events = world.kubectl.run(&["get", "events", "-n", world.name()]).await?;
        ensure!(events.contains("federatedroom/tea") && events.contains("Ready"), "{events}");
        ensure!(!tea.to_string().contains("swordfish") && !events.contains("swordfish"));

        // An edit reaches the node.
        let begin = Instant::now();
        let mut edited = password.clone();
        edited["title"] = json!("Mad tea");
        world.apply(&room("tea", &edited)).await?;
        eventually("the edit is acknowledged", async || {
            let tea = world.get("froom", "tea").await?;
            ensure!(tea["status"]["configVersion"] == "2", "{tea}");
            Ok(())
        })
        .await?;
        warren_testkit::figure!("edit applied after {:.2} s", begin.elapsed().as_secs_f64());

        // The node reconnects after the XMPP server's address and the component secret change.
        let other = Acceptor::bind("other").await?;
        world.apply(&secret("component", "other")).await?;
        world.apply(&service(&world.domain(), other.addr()?)).await?;
        let _link = other.accept(WAIT_TIMEOUT).await?;
        world.wait_for_condition("mucs", "chat", "Ready", "True").await?;

        // Deleting a room removes it from the pods and frees its address.
        for name in ["first", "second"] {
            world.apply(&room(name, &json!({"localpart": "heirloom"}))).await?;
            world.wait_for_condition("froom", name, "Ready", "True").await?;
            world.kubectl.run(&["delete", "froom", name, "-n", world.name(), "--timeout=5s"]).await?;
        }

        // Deleting a MucService also removes its configuration from nodes that the operator did not deploy. Its
        // FederatedRooms remain.
        world.kubectl.run(&["delete", "mucs", "chat", "-n", world.name(), "--timeout=5s"]).await?;
        eventually("the operator removes the service from the pods", async || {
            let removed =
                operator.log().lines().any(|line| line.contains("/chat") && line.contains("removing an object"));
            ensure!(removed, "{}", operator.log());
            Ok(())
        })
        .await?;
        let orphan = world.wait_for_condition("froom", "tea", "Accepted", "False").await?;
        ensure!(orphan["reason"] == "ServiceNotFound", "{orphan}");
        drop(node);
        Ok(())
    });
}

/// Checks the status of a service and its room when the XMPP server rejects the component secret.
#[test]
fn service_and_room_are_not_ready_without_a_connection() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "refused").await?;
        let (acceptor, control) = (Acceptor::bind("another secret").await?, free_addr()?);
        let _node = world.node("node", control)?;
        let _operator = world.operator("operator", false)?;
        world.service(&acceptor, control).await?;
        world.apply(&room("tea", &json!({}))).await?;
        // Keep accepting connections. Each component handshake fails, because the server expects another secret.
        let server = tokio::spawn(async move { while acceptor.accept(WAIT_TIMEOUT).await.is_err() {} });
        for (kind, name, type_) in [("mucs", "chat", "Available"), ("froom", "tea", "Hosted")] {
            let found = eventually("the condition gives the cause", async || {
                let found = condition(&world.get(kind, name).await?, type_);
                let message = found["message"].as_str().unwrap_or_default();
                ensure!(message.contains("not-authorized") && message.contains("the Secret that it names"), "{found}");
                Ok(found)
            })
            .await?;
            ensure!(found["reason"] == "NotConnected", "{found}");
            let ready = world.wait_for_condition(kind, name, "Ready", "False").await?;
            ensure!(ready["message"] == found["message"], "{ready}");
        }
        server.abort();
        Ok(())
    });
}

#[test]
fn service_is_accepted_with_a_warning_and_a_name_that_is_no_dns_label() {
    scenario(async |cluster| {
        let world = World::new(cluster, "label").await?;
        let mut chat = service(&world.domain(), free_addr()?);
        chat["metadata"]["name"] = json!("1st.chat");
        chat["spec"]["allowedRooms"] =
            json!({"tenants": [{"namespace": "team", "rooms": ["tea"], "peers": ["missing"]}]});
        world.apply(&secret("component", SECRET)).await?;
        world.apply(&chat).await?;
        let _operator = world.operator("operator", false)?;
        let accepted = world.wait_for_condition("mucs", "1st.chat", "Accepted", "True").await?;
        ensure!(accepted["message"].as_str().is_some_and(|text| text.contains("peers[0]")), "{accepted}");
        let services = world.kubectl.run(&["get", "services", "-n", world.name(), "-o", "name"]).await?;
        ensure!(services.contains("muc-1st-chat-"), "{services}");
        eventually("the warning is published", async || {
            let events = world.kubectl.run(&["get", "events", "-n", world.name()]).await?;
            ensure!(events.contains("ValidationWarning"), "{events}");
            Ok(())
        })
        .await
    });
}
