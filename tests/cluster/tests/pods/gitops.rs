//! Tests `charts/warren-site` without Helm's release management, as described in docs/install.md.

use anyhow::{Context, ensure};
use warren_cluster::eventually;

use super::{
    disruption::wait_for_rollout,
    talk::{Conversation, pause},
    world::{self, ROOM, SITE_CHART, World, within},
};

const VALUES: &str =
    "server.enabled=true,server.image=localhost/prosody:1,database.image=localhost/postgres:1,storage.size=1Gi";
const ACCOUNTS: &str = r#"go-template={{range $name, $password := .data}}{{$name}}@example.org {{$password | base64decode}}{{"\n"}}{{end}}"#;
/// A kubectl output format that prints the UID and the restart counts of each pod.
const PODS: &str = "jsonpath={range .items[*]}{.metadata.uid} {.status.containerStatuses[*].restartCount} {end}";

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn applying_a_second_render_disturbs_nobody() {
    world::scenario(async |cluster| {
        let (system, mut chat) = (World::new(cluster, "operator").await?, World::new(cluster, "gitops").await?);
        system.install().await?;
        let apply = async |chat: &World| {
            let template = ["template", "chat", SITE_CHART, "--api-versions=warren.chat/v1", "--skip-tests"];
            chat.apply(&chat.helm(&[&template[..], &["--set", VALUES]].concat()).await?).await?;
            let job = "kubectl wait job -l app.kubernetes.io/instance=chat --for=condition=Complete --timeout=100s";
            chat.shell(job).await.context("the Secrets were not generated")
        };
        apply(&chat).await?;
        chat.shell("kubectl wait mucs/chat froom/lobby --for=condition=Ready --timeout=140s").await?;
        wait_for_rollout(&chat, "{.spec.replicas}", "2").await?;
        chat.shell("kubectl rollout status statefulset/chat-server --timeout=50s").await?;

        // Without Helm's hooks, the Prosody pod can start before the Job has generated the passwords. The kubelet can
        // then take a minute to update the pod's Secret volume. Annotating the pod triggers that update immediately.
        chat.kubectl(&["annotate", "pod", "chat-server-0", "refresh=now"]).await?;
        let accounts = chat.kubectl(&["get", "secret", "chat-server-users", "-o", ACCOUNTS]).await?;
        chat.use_chart_server(accounts).await?;
        eventually("the accounts exist", async || chat.login("bob").await?.close().await).await?;
        let mut talk = Conversation::join((&chat, ROOM), (&chat, ROOM)).await?;

        let state = async || {
            let servers = "app.kubernetes.io/name in (muc-node, prosody, postgres)";
            let pods = chat.kubectl(&["get", "pod", "-l", servers, "-o", PODS]).await?;
            let secrets = ["get", "secret", "chat-server", "chat-server-users", "chat-database", "-o", "json"];
            anyhow::Ok((pods, chat.kubectl(&secrets).await?))
        };
        let before = state().await?;
        talk.during("a second render is applied", async {
            // Simulate the expiry of the finished Job, so that the next apply runs the Job again.
            chat.kubectl(&["delete", "job", "--all"]).await?;
            apply(&chat).await?;
            pause(3).await
        })
        .await?;
        ensure!(state().await? == before, "a pod restarted, or a Secret changed");
        talk.end().await?;

        within(60, chat.delete()).await?;
        system.uninstall().await?;
        within(30, system.delete()).await?;
        world::delete_crds(cluster).await
    });
}
