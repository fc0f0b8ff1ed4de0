//! Rooms as people declare them and `kubectl` shows them.

use std::{path::Path, time::Duration};

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tokio::{
    process::Command,
    time::{Instant, sleep},
};
use warren_cluster::eventually;
use warren_testkit::{acceptor::Acceptor, node};

use super::world::{LONG, NEEDS, SECRET, World, condition, free, object, room, secret, service, story};

#[test]
fn wrong_rooms_say_what_is_wrong() {
    story(async |cluster| {
        cluster.require(NEEDS)?;
        let world = World::new(cluster, "wrong").await?;
        let elsewhere = cluster.namespace("stranger").await?;
        let acceptor = Acceptor::bind(SECRET).await?;
        world.service(&acceptor, free()?).await?;
        let peer = json!({"domain": "talk.denmark.lit", "vouch": {"domains": ["denmark.lit"]}});
        world.apply(&object("FederationPeer", "denmark", peer)).await?;
        world.apply(&room("first", &json!({"localpart": "tea"}))).await?;
        sleep(Duration::from_millis(1100)).await; // creation times count seconds
        let unknown = json!({"federation": {"jidExposure": "Real", "uplink": {"candidates": [{"peer": "denmrak"}]}}});
        let wrong = [
            ("peer", unknown, "PeerNotFound", ["uplink.candidates[0].peer", "did you mean"]),
            ("taken", json!({"localpart": "TEA"}), "JidConflict", ["spec.localpart", "another address"]),
            ("localpart", json!({"localpart": "tea\u{a0}party"}), "InvalidLocalpart", ["spec.localpart", "leave out"]),
            (
                "password",
                json!({"config": {"passwordSecretRef": {"name": "none", "key": "k"}}}),
                "SecretNotFound",
                ["passwordSecretRef", "add it"],
            ),
        ];
        for (name, more, ..) in &wrong {
            world.apply(&room(name, more)).await?;
        }
        let mut stranger = room("stranger", &json!({"serviceRef": {"name": "chat", "namespace": world.name()}}));
        stranger["metadata"]["namespace"] = json!(elsewhere.name());
        world.kubectl.run_with(&["apply", "-f", "-"], &stranger.to_string()).await?;

        let _operator = world.operator("operator", true)?;
        for (name, _, reason, says) in &wrong {
            let found = world.until("froom", name, "Accepted", "False").await?;
            ensure!(found["reason"] == *reason, "{name}: {found}");
            let message = found["message"].as_str().context("a message")?;
            ensure!(says.iter().all(|s| message.contains(s)), "{name}: {message}");
            let ready = world.until("froom", name, "Ready", "False").await?;
            ensure!(ready["reason"] == *reason, "Ready copies it: {ready}");
        }
        let get = ["get", "froom", "stranger", "-n", elsewhere.name(), "-o", "json"];
        let found = eventually("the stranger is refused", async || {
            let object: Value = serde_json::from_str(&world.kubectl.run(&get).await?)?;
            let found = condition(&object, "Accepted");
            ensure!(found["status"] == "False", "{object}");
            Ok(found)
        })
        .await?;
        ensure!(found["reason"] == "NamespaceNotAllowed", "{found}");
        ensure!(found["message"].as_str().is_some_and(|m| m.contains("allowedRooms")), "{found}");

        // What is right waits for pods, and says that; the table says it too.
        let waits = world.until("froom", "first", "Ready", "False").await?;
        ensure!(waits["reason"] == "AwaitingNodes", "{waits}");
        let table = world.kubectl.run(&["get", "froom", "-n", world.name()]).await?;
        ensure!(table.contains("JidConflict") && table.contains(&format!("tea@{}", world.domain())), "{table}");

        // Nobody was ever told of these rooms: they go as they came. The next one has the address then.
        let names = ["delete", "froom", "first", "peer", "-n", world.name(), "--timeout=10s"];
        world.kubectl.run(&names).await?;
        world.until("froom", "taken", "Accepted", "True").await?;

        // `kubectl warren` leads to the object that is wrong.
        let program = Path::new(node::binary()?).with_file_name("kubectl-warren");
        let next = async |command: &str| {
            let mut explain = Command::new(&program);
            explain.args(["explain", "taken", "-n", world.name()]).env("KUBECONFIG", cluster.admin());
            let output = explain.output().await?;
            let text = String::from_utf8_lossy(&output.stdout);
            ensure!(text.contains(&format!("\nNext: kubectl {command}")), "{output:?}");
            Ok(())
        };
        next("get pods").await?;
        let edit = r#"{"spec": {"transport": {"component": {"secretRef": {"name": "none"}}}}}"#;
        world.kubectl.run(&["patch", "mucs", "chat", "-n", world.name(), "--type=merge", "-p", edit]).await?;
        world.until("mucs", "chat", "Accepted", "False").await?;
        next("edit mucservice chat").await
    });
}

#[test]
fn from_apply_to_ready_and_away_again() {
    story(async |cluster| {
        cluster.require(NEEDS)?;
        let world = World::new(cluster, "ready").await?;
        let (acceptor, control) = (Acceptor::bind(SECRET).await?, free()?);
        let node = world.node("node", control)?;
        let operator = world.operator("operator", false)?;
        world.service(&acceptor, control).await?;
        let _link = acceptor.accept(LONG).await?;
        world.until("mucs", "chat", "Ready", "True").await?;
        world.apply(&secret("passwords", "swordfish")).await?;
        let begin = Instant::now();
        let password = json!({"config": {"passwordSecretRef": {"name": "passwords", "key": "secret"}}});
        world.apply(&room("tea", &password)).await?;
        world.until("froom", "tea", "Ready", "True").await?;
        warren_testkit::figure!("Ready after {:.2} s", begin.elapsed().as_secs_f64());
        let tea = world.get("froom", "tea").await?;
        ensure!(
            tea["status"]["jid"] == format!("tea@{}", world.domain()) && tea["status"]["configVersion"] == "1",
            "{tea}"
        );
        for type_ in ["Accepted", "Programmed", "Hosted", "Federated"] {
            ensure!(condition(&tea, type_)["status"] == "True", "{tea}");
        }
        ensure!(tea["metadata"]["finalizers"].is_null(), "nothing hangs when the operator is gone: {tea}");
        let events = world.kubectl.run(&["get", "events", "-n", world.name()]).await?;
        ensure!(events.contains("federatedroom/tea") && events.contains("Ready"), "{events}");
        ensure!(!tea.to_string().contains("swordfish") && !events.contains("swordfish"));

        // An edit arrives.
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
        warren_testkit::figure!("an edit after {:.2} s", begin.elapsed().as_secs_f64());

        // Another server for the component, from a rotated Secret on: the node follows.
        let other = Acceptor::bind("other").await?;
        world.apply(&secret("component", "other")).await?;
        world.apply(&service(&world.domain(), other.addr()?)).await?;
        let _link = other.accept(LONG).await?;
        world.until("mucs", "chat", "Ready", "True").await?;

        // A room that is deleted goes out of the pods, and its address is free.
        for name in ["first", "second"] {
            world.apply(&room(name, &json!({"localpart": "heirloom"}))).await?;
            world.until("froom", name, "Ready", "True").await?;
            world.kubectl.run(&["delete", "froom", name, "-n", world.name(), "--timeout=5s"]).await?;
        }

        // So does a service, whose nodes somebody else runs; its rooms stay declared.
        world.kubectl.run(&["delete", "mucs", "chat", "-n", world.name(), "--timeout=5s"]).await?;
        eventually("the pods are told", async || {
            let removed = operator.log().lines().any(|line| line.contains("/chat") && line.contains("it is removed"));
            ensure!(removed, "{}", operator.log());
            Ok(())
        })
        .await?;
        let orphan = world.until("froom", "tea", "Accepted", "False").await?;
        ensure!(orphan["reason"] == "ServiceNotFound", "{orphan}");
        drop(node);
        Ok(())
    });
}

/// What `kubectl get` shows of a service and its rooms when the XMPP server does not know the secret.
#[test]
fn nothing_is_ready_that_users_cannot_get_to() {
    story(async |cluster| {
        cluster.require(NEEDS)?;
        let world = World::new(cluster, "refused").await?;
        let (acceptor, control) = (Acceptor::bind("another secret").await?, free()?);
        let _node = world.node("node", control)?;
        let _operator = world.operator("operator", false)?;
        world.service(&acceptor, control).await?;
        world.apply(&room("tea", &json!({}))).await?;
        // The server refuses each attempt.
        let server = tokio::spawn(async move { while acceptor.accept(LONG).await.is_err() {} });
        for (kind, name, type_) in [("mucs", "chat", "Available"), ("froom", "tea", "Hosted")] {
            let found = eventually("it says why", async || {
                let found = condition(&world.get(kind, name).await?, type_);
                let message = found["message"].as_str().unwrap_or_default();
                ensure!(message.contains("not-authorized") && message.contains("the Secret that it names"), "{found}");
                Ok(found)
            })
            .await?;
            ensure!(found["reason"] == "NotConnected", "{found}");
            let ready = world.until(kind, name, "Ready", "False").await?;
            ensure!(ready["message"] == found["message"], "{ready}");
        }
        server.abort();
        Ok(())
    });
}

#[test]
fn objects_of_83d0614_are_accepted_with_a_warning_and_can_be_deleted() {
    story(async |cluster| {
        let world = World::new(cluster, "released").await?;
        let with_finalizers = |mut object: Value, finalizers: Value| {
            object["metadata"]["finalizers"] = finalizers;
            object
        };
        let obsolete = || json!(["warren.chat/cleanup"]);
        // Neither the dot nor the leading digit is allowed in the name of a Service.
        let mut chat = service(&world.domain(), free()?);
        chat["metadata"]["name"] = json!("1st.chat");
        chat["spec"]["deletionPolicy"] = json!("Orphan");
        chat["spec"]["archive"] = json!({"maxAge": 0, "maxBytes": "10Mi"});
        world.apply(&secret("component", SECRET)).await?;
        world.apply(&with_finalizers(chat, obsolete())).await?;
        let spec = json!({"serviceRef": {"name": "1st.chat"}});
        world.apply(&with_finalizers(room("stuck", &spec), obsolete())).await?;
        world
            .apply(&with_finalizers(room("held", &spec), json!(["warren.chat/cleanup", "example.org/backup"])))
            .await?;
        world.kubectl.run(&["delete", "froom", "stuck", "-n", world.name(), "--wait=false"]).await?;

        let _operator = world.operator("operator", false)?;
        let accepted = world.until("mucs", "1st.chat", "Accepted", "True").await?;
        ensure!(accepted["message"].as_str().is_some_and(|text| text.contains("spec.deletionPolicy")), "{accepted}");
        eventually("the finalizers are removed and the warning is published", async || {
            let rooms = world.kubectl.run(&["get", "froom", "-n", world.name(), "-o", "name"]).await?;
            ensure!(!rooms.contains("stuck"), "{rooms}");
            let (held, chat) = (world.get("froom", "held").await?, world.get("mucs", "1st.chat").await?);
            ensure!(held["metadata"]["finalizers"] == json!(["example.org/backup"]), "{held}");
            ensure!(chat["metadata"]["finalizers"].is_null(), "{chat}");
            let events = world.kubectl.run(&["get", "events", "-n", world.name()]).await?;
            ensure!(events.contains("ValidationWarning"), "{events}");
            let services = world.kubectl.run(&["get", "services", "-n", world.name(), "-o", "name"]).await?;
            ensure!(services.contains("muc-1st-chat-"), "{services}");
            Ok(())
        })
        .await?;
        let release = r#"{"metadata": {"finalizers": null}}"#;
        world
            .kubectl
            .run(&["patch", "froom", "held", "-n", world.name(), "--type=merge", "-p", release])
            .await
            .map(drop)
    });
}
