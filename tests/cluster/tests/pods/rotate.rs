//! Tests that users can keep chatting while secrets are rotated and while the operator is down.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tokio::time::sleep;
use warren_cluster::{Cluster, eventually};

use super::{
    disruption::{kill, pod_with_link, pods, wait_for_rollout},
    talk::Conversation,
    world::{self, World, within},
};

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn chat_survives_secret_rotation_and_operator_downtime() {
    world::scenario(async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let mut chat = World::new(cluster, "rotate").await?;
        chat.start_prosody().await?;
        system.install().await?;
        let mut talk = Conversation::begin(&chat).await?;

        talk.during("database password rotated", async {
            let template = "{.spec.template}";
            let before = chat.kubectl(&["get", "deployment", "chat", "-o", &format!("jsonpath={template}")]).await?;
            let (_forward, addr) = chat.forward("service/postgres", "5432").await?;
            let dsn = format!("host={} port={} user=postgres password=secret", addr.ip(), addr.port());
            chat.shell(&format!("psql '{dsn}' -c \"ALTER ROLE postgres PASSWORD 'another'\"")).await?;
            set_secret(&chat, "database", "postgres://postgres:another@postgres/postgres?sslmode=disable").await?;
            eventually("the pod template changes", async || {
                let now = chat.kubectl(&["get", "deployment", "chat", "-o", &format!("jsonpath={template}")]).await?;
                ensure!(now != before);
                Ok(())
            })
            .await?;
            wait_for_rollout(&chat, "{.spec.replicas}", "2").await
        })
        .await?;
        talk.during("component secret rotated", async {
            chat.set_component_secret("another").await?;
            set_secret(&chat, "component", "another").await?;
            // Force a new component connection, which succeeds only with the new secret.
            let pod = pod_with_link(&chat).await?;
            chat.kubectl(&["delete", "pod", &pod, "--timeout=55s"]).await?;
            wait_for_rollout(&chat, "{.spec.replicas}", "2").await?;
            pod_with_link(&chat).await.map(drop)
        })
        .await?;
        talk.during("control CA rotated", async {
            let (secret, certificate) = ("secret/chat-control-tls", "jsonpath={.data.ca\\.crt}");
            let before = chat.kubectl(&["get", secret, "-o", certificate]).await?;
            chat.kubectl(&["delete", secret]).await?;
            eventually("the operator creates a new CA", async || {
                ensure!(chat.kubectl(&["get", secret, "-o", certificate]).await? != before);
                Ok(())
            })
            .await?;
            // Modifying a pod makes the kubelet refresh its mounted files immediately instead of within a minute.
            // Refresh one pod at a time, so that the pods temporarily have different CAs.
            for pod in pods(&chat).await? {
                chat.kubectl(&["annotate", "pod", &pod, "authority=another"]).await?;
                sleep(Duration::from_secs(8)).await;
            }
            chat.kubectl(&["patch", "froom", "lobby", "--type=merge", "-p", r#"{"spec": {"title": "New"}}"#]).await?;
            chat.kubectl(&["wait", "froom/lobby", "--for=jsonpath={.status.observedGeneration}=2", "--timeout=30s"])
                .await?;
            chat.kubectl(&["wait", "froom/lobby", "--for=condition=Programmed", "--timeout=30s"]).await.map(drop)
        })
        .await?;
        // The next step kills a pod, which may lose one message.
        talk.max_lost = 1;
        talk.during("a minute without an operator", async { stop_and_upgrade_operator(cluster, &system, &chat).await })
            .await?;
        talk.end().await?;
        // Skip `helm uninstall`, to test deleting the operator's namespace while the operator still runs in it.
        within(30, system.delete()).await?;
        within(60, chat.delete()).await?;
        within(30, world::delete_crds(cluster)).await
    });
}

/// Stops the operator for a minute and kills a pod meanwhile. Then upgrades the operator to a build that rolls out a
/// different node image.
async fn stop_and_upgrade_operator(cluster: &Cluster, system: &World, chat: &World) -> Result<()> {
    system.kubectl(&["scale", "deployment/warren", "--replicas=0"]).await?;
    system
        .kubectl(&["wait", "pod", "-l", "app.kubernetes.io/name=warren-operator", "--for=delete", "--timeout=50s"])
        .await?;
    let pod = pod_with_link(chat).await?;
    kill(cluster, chat, &pod).await?;
    sleep(Duration::from_mins(1)).await;
    let next = "image.registry=localhost/next";
    system.helm(&["upgrade", "warren", world::CHART, "--set", next, "--wait", "--timeout=50s"]).await?;
    let image = chat.kubectl(&["get", "deployment", "chat", "-o", "jsonpath={..image}"]).await?;
    let version = image.rsplit(':').next().context("an image without a tag")?;
    wait_for_rollout(chat, "{..image}", &format!("localhost/next/muc-node:{version}")).await
}

/// Sets a key in the Secret of `site.yaml`.
async fn set_secret(chat: &World, key: &str, value: &str) -> Result<()> {
    let edit = json!({"stringData": {key: value}}).to_string();
    chat.kubectl(&["patch", "secret", "site", "--type=merge", "-p", &edit]).await.map(drop)
}
