//! Tests the upgrade from the last release, whose nodes have another protocol number.

mod tenants;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use warren_cluster::{Capability, eventually, eventually_slow, nodes};
use warren_testkit::figure;

use super::{
    disruption::{pods, wait_for_deployment_field, wait_for_rollout},
    talk::{Conversation, pause},
    world::{self, CHART, ROOM, SITE_CHART, World, within},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The registry that has the images of both versions.
const REGISTRY: &str = "image.registry=localhost/next";
const UPGRADING_DOC: &str = include_str!("../../../../docs/upgrading.md");
/// The longest time without a reflection while the old pods stop, and the new one migrates the store.
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The messages that Alice sends during that time, which the XMPP server refuses.
const MAX_REFUSED: usize = 300;

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test BEFORE=DIR"]
fn upgrade_from_an_earlier_version_keeps_occupants() {
    world::scenario_longer(Duration::from_mins(8), async |cluster| {
        cluster.require(&[Capability::EarlierVersion])?;
        let before = nodes::earlier_version_dir().context("WARREN_BEFORE is not set")?;
        let chart = before.join("charts/warren").display().to_string();
        let (system, mut chat) = (World::new(cluster, "operator").await?, World::new(cluster, "upgrade").await?);
        chat.start_prosody().await?;
        world::delete_crds(cluster).await?;
        let set = ["--set", REGISTRY, "--wait", "--timeout=50s"];
        system.helm(&[&["install", "warren", &chart], &set[..]].concat()).await?;
        let mut talk = Conversation::begin(&chat).await?;
        talk.during("earlier version", pause(2)).await?;

        let old_pods = pods(&chat).await?;
        let set_image = async |image: Value| {
            let patch = json!({"spec": {"image": image}}).to_string();
            chat.kubectl(&["patch", "mucs/chat", "--type=merge", "-p", &patch]).await
        };
        talk.during("a mistyped image", async {
            set_image(json!("localhost/next/muc-node:mistyped")).await?;
            system.helm(&["upgrade", "warren", CHART, "--reset-values", "--wait", "--timeout=50s"]).await?;
            eventually_slow("the new operator reports both", async || {
                let conditions = chat.kubectl(&["get", "mucs/chat", "-o=jsonpath={.status.conditions}"]).await?;
                ensure!(
                    conditions.contains("ProtocolMismatch") && conditions.contains("ImagePullFailed"),
                    "{conditions}"
                );
                Ok(())
            })
            .await?;
            pause(10).await?;
            let running = pods(&chat).await?;
            ensure!(old_pods.iter().all(|pod| running.contains(pod)), "an old pod was stopped: {running:?}");
            Ok(())
        })
        .await?;

        talk.max_refused = MAX_REFUSED;
        let gap = talk
            .during("the upgrade", async {
                set_image(Value::Null).await?;
                let image = system.kubectl(&["get", "deployment", "warren", "-o", "jsonpath={..image}"]).await?;
                let image = image.replace("warren-operator", "muc-node");
                ensure!(image.ends_with(VERSION), "{image} is an image of the earlier version");
                wait_for_rollout(&chat, "{..image}", &image).await?;
                wait_for_deployment_field(&chat, "{.spec.strategy.type}", "RollingUpdate").await?;
                chat.kubectl(&["wait", "mucs,froom", "--all", "--for=condition=Ready", "--timeout=50s"]).await.map(drop)
            })
            .await?;
        figure!("pause during the change of the protocol number: {:.1} s", gap.as_secs_f64());
        ensure!(gap <= MAX_PAUSE, "the room was unavailable for {gap:?}");
        talk.max_refused = 0;
        talk.during("this version", pause(2)).await?;
        talk.end().await?;
        system.uninstall().await?;
        within(60, chat.delete()).await?;
        within(30, system.delete()).await?;
        world::delete_crds(cluster).await
    });
}

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test BEFORE=DIR"]
fn upgrade_by_the_guide_replaces_every_pod_under_a_quota() {
    world::scenario_longer(Duration::from_mins(8), async |cluster| {
        cluster.require(&[Capability::EarlierVersion])?;
        let before = nodes::earlier_version_dir().context("WARREN_BEFORE is not set")?;
        let [operator_chart, site_chart] =
            ["warren", "warren-site"].map(|name| before.join("charts").join(name).display().to_string());
        let system = World::new(cluster, "operator").await?;
        let mut chat = World::new(cluster, "quota").await?;
        world::delete_crds(cluster).await?;
        let set = format!("{REGISTRY},resources.limits.memory=512Mi");
        system.helm(&["install", "warren", &operator_chart, "--set", &set, "--wait", "--timeout=50s"]).await?;
        let local = "server.image=localhost/prosody:1,database.image=localhost/postgres:1,storage.size=1Gi";
        let limits = ["service", "server", "database"].map(|pods| format!("{pods}.resources.limits.memory=512Mi"));
        let set = format!("{REGISTRY},{local},{}", limits.join(","));
        let notes = chat.helm(&["install", "chat", &site_chart, "--set", &set]).await?;
        let commands = world::commands(&notes);
        let [ready, accounts, ..] = &commands[..] else { bail!("expected commands in the notes: {notes}") };
        chat.shell(ready).await?;
        wait_for_rollout(&chat, "{.spec.replicas}", "2").await?;
        let accounts = chat.shell(accounts).await?;
        chat.use_chart_server(accounts).await?;
        let mut talk = Conversation::join((&chat, ROOM), (&chat, ROOM)).await?;
        talk.during("earlier version", pause(2)).await?;

        let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "quota"},
            "spec": {"hard": {"limits.memory": "4Gi"}}});
        for world in [&system, &chat] {
            world.apply(&quota.to_string()).await?;
            world.kubectl(&["wait", "quota/quota", "--for=jsonpath={.status.used}", "--timeout=30s"]).await?;
        }
        let old_pods = [operator_pods(&system).await?, pods(&chat).await?].concat();
        let script = guide_commands()?.replace("warren-system", system.name());
        talk.max_refused = MAX_REFUSED;
        let gap = talk
            .during("the upgrade", async {
                let error = chat.shell(&script).await.err().context("the upgrade has removed Prosody")?;
                ensure!(format!("{error:#}").contains("set server.enabled=true"), "{error:#}");
                let keep_prosody = ["--reset-then-reuse-values", "--set", "server.enabled=true"];
                chat.helm(&[&["upgrade", "chat", SITE_CHART], &keep_prosody[..]].concat()).await?;
                wait_for_rollout(&chat, "{..image}", &format!("localhost/next/muc-node:{VERSION}")).await?;
                chat.shell("kubectl rollout status statefulset --timeout=120s").await.map(drop)
            })
            .await?;
        figure!("pause of a site with Prosody: {:.1} s", gap.as_secs_f64());
        ensure!(gap <= MAX_PAUSE, "the room was unavailable for {gap:?}");
        talk.end().await?;

        eventually("every pod runs this build", async || check_build(&system, &chat, &old_pods).await).await?;
        chat.helm(&["test", "chat", "--timeout=50s"]).await?;
        chat.remove_site("chat").await?;
        system.uninstall().await?;
        within(60, chat.delete()).await?;
        within(30, system.delete()).await?;
        world::delete_crds(cluster).await
    });
}

/// Returns the commands with which docs/upgrading.md upgrades both charts, as a script.
fn guide_commands() -> Result<String> {
    let mut blocks = UPGRADING_DOC.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains("helm upgrade warren ") && block.contains("helm upgrade chat "));
    let (_language, commands) =
        block.and_then(|block| block.split_once('\n')).context("docs/upgrading.md has no commands for both charts")?;
    Ok(format!("cd {CHART}/../..; set -e\n{commands}"))
}

async fn operator_pods(system: &World) -> Result<Vec<String>> {
    let names = system.kubectl(&["get", "pods", "-o", "jsonpath={.items[*].metadata.name}"]).await?;
    Ok(names.split_whitespace().map(str::to_owned).collect())
}

/// Checks that none of `old_pods` remains, and that the status and every pod's metrics show the commit of this build.
async fn check_build(system: &World, chat: &World, old_pods: &[String]) -> Result<()> {
    let version = chat.plugin("--version").await?;
    let commit = version.split(['(', ')']).nth(1).with_context(|| format!("no commit in {version}"))?;
    for (world, pods, port) in [(system, operator_pods(system).await?, 9181), (chat, pods(chat).await?, 9180)] {
        ensure!(pods.len() == 2 && pods.iter().all(|pod| !old_pods.contains(pod)), "{pods:?}");
        for pod in pods {
            let path = format!("/api/v1/namespaces/{}/pods/{pod}:{port}/proxy/metrics", world.name());
            let metrics = world.kubectl(&["get", "--raw", &path]).await?;
            let build = format!("_build_info{{version=\"{VERSION}\",commit=\"{commit}\"}} 1");
            ensure!(metrics.contains(&build), "{pod} lacks {build}");
        }
    }
    let status = chat.plugin("status").await?;
    ensure!(status.matches(&format!("version {VERSION} ({commit})")).count() == 2, "{status}");
    figure!("{status}");
    Ok(())
}
