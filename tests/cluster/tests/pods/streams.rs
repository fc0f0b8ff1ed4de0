//! Tests S2S mode, in which Warren has its own server-to-server streams. The users' XMPP server reaches the rooms over
//! those streams instead of a component connection.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use warren_testkit::{figure, peers::Ca};

use super::{
    disruption::{kill, pods},
    talk::{Conversation, SITE, pause},
    world::{self, CHART, INSTALL_DOC, World, within},
};

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn users_of_another_server_join_without_a_component() {
    world::scenario(async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let chat = World::new(cluster, "streams").await?;
        system.install().await?;

        let (home, rooms) = (install_home_server(&chat).await?, domain(&chat));
        let dir = tempfile::tempdir()?;
        let pem = Ca::new(dir.path())?.issue_server_only(&[&rooms])?;
        let cert = format!("--cert={}", pem.with_extension("crt").display());
        let key = format!("--key={}", pem.with_extension("key").display());
        chat.kubectl(&["create", "secret", "tls", "rooms-tls", &cert, &key]).await?;
        let (_, section) = INSTALL_DOC.split_once("## For users of other").context("the section is missing")?;
        let (_, manifest) = section.split_once("```yaml\n").context("docs/install.md has no manifest")?;
        let (manifest, _) = manifest.split_once("```").context("the code block is not closed")?;
        chat.apply(&manifest.replace("rooms.example.org", &rooms).replace("example.org", &home)).await?;
        chat.kubectl(&["wait", "froom/lobby", "--for=condition=Ready", "--timeout=55s"]).await?;

        let begin = std::time::Instant::now();
        check_bob_can_chat(&chat, &home, &format!("lobby@{rooms}")).await.context("cannot chat over S2S")?;
        figure!("first reflection over S2S: {:.1} s", begin.elapsed().as_secs_f64());
        within(60, chat.delete()).await?;
        system.uninstall().await?;
        system.delete().await?;
        world::delete_crds(cluster).await
    });
}

/// Installs an XMPP server with Bob's account, and returns its domain. The domain is the name of its Service, so that
/// cluster DNS resolves it.
pub async fn install_home_server(chat: &World) -> Result<String> {
    let home = format!("home-server-xmpp.{}.svc.cluster.local", chat.name());
    let set = format!(
        "standalone.enabled=true,standalone.server.enabled=true,standalone.server.image=localhost/prosody:1,\
         standalone.server.domain={home}"
    );
    chat.helm(&["install", "home", CHART, "--set", &set, "--wait", "--timeout=50s"]).await?;
    Ok(home)
}

pub async fn check_bob_can_chat(chat: &World, home: &str, room: &str) -> Result<()> {
    let read = |secret: &'static str, key: &str| {
        let template = format!("go-template={{{{index .data \"{key}\" | base64decode}}}}");
        async move { chat.kubectl(&["get", "secret", secret, "-o", &template]).await }
    };
    let password = read("home-server-users", "bob").await?;
    let certificate = read("home-server", "tls.crt").await?;
    let (_forward, addr) = chat.forward("service/home-server-xmpp", "5222").await?;
    chat.run_warren_talk(&format!("bob@{home} {password} {room} {addr}"), &certificate).await
}

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn federated_room_survives_killing_each_pod_of_one_site() {
    world::scenario(async |cluster| {
        world::delete_crds(cluster).await?;
        let (mut north, mut south) = (World::new(cluster, "north").await?, World::new(cluster, "south").await?);
        for (world, crds) in [(&mut north, "true"), (&mut south, "false")] {
            world.start_prosody_with_s2s().await?;
            // Each operator has permissions only in its namespace.
            let set = format!("replicas=1,namespaces={{{}}},crds.enabled={crds}", world.name());
            world.helm(&["install", "warren", CHART, "--set", &set, "--wait", "--timeout=50s"]).await?;
        }
        north.apply(&site_manifest(&north, 3, &south, "")?).await?;
        // An earlier join would fail while the other site starts, and back off.
        let uplink = ", uplink: {join: WhenOccupied, candidates: [{peer: other}]}";
        south.apply(&site_manifest(&south, 1, &north, uplink)?).await?;
        for world in [&north, &south] {
            world.kubectl(&["wait", "froom/lobby", "--for=condition=Ready", "--timeout=55s"]).await?;
            world.kubectl(&["rollout", "status", "deployment/chat", "--timeout=55s"]).await?;
        }

        let rooms = [room(&north), room(&south)];
        let mut talk = Conversation::join((&north, &rooms[0]), (&south, &rooms[1])).await?;
        talk.during("normal federated operation", pause(3)).await?;
        talk.max_lost = 1;
        for (n, pod) in pods(&north).await?.iter().enumerate() {
            let what = format!("S2S pod {} of 3 killed", n + 1);
            let done = talk.during(&what, async {
                kill(cluster, &north, pod).await?;
                pause(6).await?;
                // Wait until the killed pod has restarted, which Kubernetes delays with a growing backoff. Otherwise
                // the next kills could leave no pod to take over the room.
                let three = "--for=jsonpath={.status.readyReplicas}=3";
                north.kubectl(&["wait", "deployment/chat", three, "--timeout=55s"]).await.map(drop)
            });
            let result = done.await.and_then(|gap| {
                ensure!(gap <= Duration::from_secs(2), "the room was unavailable for {gap:?}");
                Ok(())
            });
            if result.is_err() {
                for world in [&north, &south] {
                    let logs = "kubectl logs --tail=100 --prefix --timestamps -l 'app.kubernetes.io/name in (muc-node, prosody)'";
                    println!("{}", world.shell(logs).await?);
                }
                return result;
            }
        }
        talk.end().await?;
        let logs = [count_logged_messages(&north, &rooms[0]).await?, count_logged_messages(&south, &rooms[1]).await?];
        ensure!(logs[0].len() > 100 && logs[0] == logs[1], "the logs differ: {logs:?}");
        ensure!(logs[0].values().all(|times| *times == 1), "a message was logged twice: {logs:?}");

        for world in [&south, &north] {
            world.uninstall().await?;
        }
        within(60, south.delete()).await?;
        within(60, north.delete()).await?;
        world::delete_crds(cluster).await
    });
}

/// Returns `site.yaml` adapted to server-to-server streams, with a FederationPeer for the site in `other`. `uplink` is
/// extra YAML for the room's `federation` field. The room domain is the DNS name of the site's Kubernetes Service.
pub fn site_manifest(chat: &World, replicas: u8, other: &World, uplink: &str) -> Result<String> {
    let changes = [
        (
            "{component: {host: prosody, port: 5347, secretRef: {name: site, key: component}}}",
            "{s2s: {requireTls: false}}",
        ),
        ("rooms.example.org", &domain(chat)),
        ("example.org", chat.domain()),
        ("replicas: 2", &format!("replicas: {replicas}")),
        (
            "{serviceRef: {name: chat}}",
            &format!("{{serviceRef: {{name: chat}}, federation: {{jidExposure: Real{uplink}}}}}"),
        ),
    ];
    let mut all = SITE.to_owned();
    for (from, to) in changes {
        ensure!(all.contains(from), "site.yaml does not contain {from}");
        all = all.replace(from, to);
    }
    let spec = format!(
        "{{domain: {}, vouch: {{domains: [{}]}}, rooms: {{localparts: [lobby]}}, auth: {{mechanism: Dialback}}}}",
        domain(other),
        other.domain()
    );
    Ok(format!("{all}---\napiVersion: warren.chat/v1\nkind: FederationPeer\nmetadata: {{name: other}}\nspec: {spec}\n"))
}

/// The domain of the MUC service.
pub fn domain(chat: &World) -> String {
    format!("chat.{}.svc.cluster.local", chat.name())
}

fn room(chat: &World) -> String {
    format!("lobby@{}", domain(chat))
}

/// Counts how often each message body occurs in a room's log.
pub async fn count_logged_messages(chat: &World, room: &str) -> Result<BTreeMap<String, usize>> {
    let log = ["exec", "deployment/chat", "--", "/usr/bin/muc-node", "log", room, "--format=json"];
    let mut counts = BTreeMap::new();
    for line in chat.kubectl(&log).await?.lines() {
        let entry: Value = serde_json::from_str(line)?;
        if let (Some("message"), Some(body)) = (entry["kind"].as_str(), entry["body"].as_str()) {
            *counts.entry(body.to_owned()).or_default() += 1;
        }
    }
    Ok(counts)
}
