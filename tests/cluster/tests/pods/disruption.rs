//! Tests that users can keep chatting while pods are replaced or fail.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use warren_cluster::{Capability, Cluster, eventually_slow};

use super::{
    talk::{Conversation, SITE, pause},
    world::{self, World, within},
};

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn chat_survives_rollouts_drains_and_kills() {
    world::scenario(async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let mut chat = World::new(cluster, "busy").await?;
        chat.start_prosody().await?;
        system.install().await?;
        let mut talk = Conversation::begin(&chat).await?;

        talk.during("a rolling update", async {
            let edit = json!({"spec": {"resources": {"requests": {"cpu": "60m"}}}}).to_string();
            chat.kubectl(&["patch", "mucs", "chat", "--type=merge", "-p", &edit]).await?;
            wait_for_rollout(&chat, "{..resources.requests.cpu}", "60m").await
        })
        .await?;
        for replicas in ["3", "1", "2"] {
            talk.during(&format!("replicas: {replicas}"), async {
                chat.kubectl(&["scale", "mucs", "chat", "--replicas", replicas]).await?;
                wait_for_rollout(&chat, "{.spec.replicas}", replicas).await
            })
            .await?;
        }
        talk.during("kubectl drain", async {
            let pod = pod_with_link(&chat).await?;
            let node = chat.kubectl(&["get", "pod", &pod, "-o", "jsonpath={.spec.nodeName}"]).await?;
            let drained = chat
                .shell(&format!(
                    "kubectl drain {node} --pod-selector=app.kubernetes.io/name=muc-node --delete-emptydir-data --timeout=100s"
                ))
                .await;
            chat.kubectl(&["uncordon", &node]).await?;
            drained?;
            wait_for_rollout(&chat, "{.spec.replicas}", "2").await
        })
        .await?;
        check_failover(cluster, &chat, &mut talk).await?;
        talk.end().await?;
        // Delete the CRDs before the operator. The `install` tests cover the opposite order.
        within(30, world::delete_crds(cluster)).await?;
        system.uninstall().await?;
        within(60, chat.delete()).await?;
        within(30, system.delete()).await
    });
}

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn standby_takes_over_from_a_disconnected_machine() {
    world::scenario(async |cluster| {
        cluster.require(&[Capability::Machines])?;
        let (system, mut chat) = (World::new(cluster, "operator").await?, World::new(cluster, "cable").await?);
        // Schedule Prosody, the operator and PostgreSQL on node1, which also runs the control plane and stays
        // connected.
        chat.kubectl(&["cordon", "node2"]).await?;
        chat.start_prosody().await?;
        system.install().await?;
        let (database, _) = SITE.split_once("---\napiVersion: warren.chat").expect("site.yaml has a service");
        chat.apply(database).await?;
        chat.kubectl(&["wait", "pod/postgres", "--for=condition=Ready", "--timeout=55s"]).await?;
        chat.kubectl(&["uncordon", "node2"]).await?;
        let mut talk = Conversation::begin(&chat).await?;
        let node_of = async |pod: &str| chat.kubectl(&["get", "pod", pod, "-o", "jsonpath={.spec.nodeName}"]).await;
        let pod = pod_with_link(&chat).await?;
        if node_of(&pod).await? != "node2" {
            chat.kubectl(&["delete", "pod", &pod, "--timeout=55s"]).await?;
            wait_for_rollout(&chat, "{.spec.replicas}", "2").await?;
        }
        ensure!(node_of(&pod_with_link(&chat).await?).await? == "node2", "the pod that holds the link is not on node2");

        talk.expects_resend_notice = true;
        let gap = talk
            .during("machine disconnected", async {
                cluster.nodes()?.set_network("node2", "down").await?;
                pause(10).await
            })
            .await;
        cluster.nodes()?.set_network("node2", "up").await?;
        // The pod that hosts the rooms holds a lease in the database. The standby pod can take over only after that
        // lease has expired, which takes 6 s by default. Allow 2 s more.
        let gap = gap?;
        ensure!(gap < Duration::from_secs(6 + 2), "the room was unavailable for {gap:?}");
        talk.expects_resend_notice = false;
        talk.during("machine reconnected", async {
            chat.kubectl(&["wait", "node/node2", "--for=condition=Ready", "--timeout=30s"]).await?;
            wait_for_rollout(&chat, "{.spec.replicas}", "2").await
        })
        .await?;
        talk.end().await?;
        system.uninstall().await?;
        within(60, chat.delete()).await?;
        within(30, system.delete()).await?;
        world::delete_crds(cluster).await
    });
}

/// Kills the pod that has the component connection to the XMPP server, and checks that another pod takes over within
/// two seconds.
pub async fn check_failover(cluster: &Cluster, chat: &World, talk: &mut Conversation) -> Result<()> {
    talk.max_lost = 1;
    let gap = talk
        .during("active pod killed", async {
            kill(cluster, chat, &pod_with_link(chat).await?).await?;
            pause(4).await
        })
        .await?;
    ensure!(gap <= Duration::from_secs(2), "the room was unavailable for {gap:?}");
    Ok(())
}

/// Waits until the Deployment has `value` at the JSONPath `path`, and its rollout is complete.
pub async fn wait_for_rollout(chat: &World, path: &str, value: &str) -> Result<()> {
    wait_for_deployment_field(chat, path, value).await?;
    chat.shell("kubectl rollout status deployment/chat --timeout=140s").await.map(drop)
}

/// Waits until the Deployment has `value` at the JSONPath `path`.
pub async fn wait_for_deployment_field(chat: &World, path: &str, value: &str) -> Result<()> {
    eventually_slow("the Deployment is updated", async || {
        let found = chat.kubectl(&["get", "deployment", "chat", "-o", &format!("jsonpath={path}")]).await?;
        ensure!(found == value, "{path} is {found}");
        Ok(())
    })
    .await
}

/// Returns the names of the service's pods.
pub async fn pods(chat: &World) -> Result<Vec<String>> {
    let names = ["get", "pod", "-l", "app.kubernetes.io/name=muc-node", "-o", "jsonpath={.items[*].metadata.name}"];
    Ok(chat.kubectl(&names).await?.split_whitespace().map(str::to_owned).collect())
}

/// Kills `muc-node` in a pod, as the OOM killer would. Without [`Capability::Machines`], force-deletes the pod instead,
/// which still lets the process shut down gracefully.
pub async fn kill(cluster: &Cluster, chat: &World, pod: &str) -> Result<()> {
    if !cluster.has(Capability::Machines) {
        return chat.kubectl(&["delete", "pod", pod, "--force", "--grace-period=0"]).await.map(drop);
    }
    let location = chat.kubectl(&["get", "pod", pod, "-o", "jsonpath={.spec.nodeName} {.metadata.uid}"]).await?;
    let (node, uid) = location.split_once(' ').context("the pod is not scheduled")?;
    cluster.nodes()?.kill(node, uid, "muc-node").await
}

/// Returns the active pod: the one that has the component connection (the link) to the XMPP server.
pub async fn pod_with_link(chat: &World) -> Result<String> {
    for pod in pods(chat).await? {
        let path = format!("/api/v1/namespaces/{}/pods/{pod}:9180/proxy/metrics", chat.name());
        if chat.kubectl(&["get", "--raw", &path]).await?.contains("\nwarren_link_online 1") {
            return Ok(pod);
        }
    }
    anyhow::bail!("no pod holds the link")
}
