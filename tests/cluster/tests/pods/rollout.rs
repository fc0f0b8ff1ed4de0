//! What `helm upgrade --wait` reports about a rollout, and what survives an orphaning deletion.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use warren_cluster::eventually;

use super::{
    talk::{Conversation, pause},
    world::{self, ROOM, SITE_CHART, World, within},
};

const WRONG_IMAGE: &str = "localhost/muc-node:typo";
const HELM_TIMEOUT: Duration = Duration::from_mins(4);

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn helm_waits_for_a_rollout_and_rolls_back_a_failed_one() {
    world::scenario_longer(Duration::from_mins(10), async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let mut chat = World::new(cluster, "rollout").await?;
        system.install().await?;
        let local =
            "server.enabled=true,server.image=localhost/prosody:1,database.image=localhost/postgres:1,storage.size=1Gi";
        let commands = world::commands(&upgrade(&chat, &format!("--install --set {local}")).await?);
        let first = serving_pods(&chat).await?;
        let accounts = commands.iter().find(|command| command.contains("chat-server-users"));
        let accounts = chat.shell(accounts.context("the notes have no command for the accounts")?).await?;
        chat.use_chart_server(accounts).await?;
        let mut talk = Conversation::join((&chat, ROOM), (&chat, ROOM)).await?;

        talk.during("a failed upgrade and its rollback", async {
            let result = upgrade(&chat, &format!("--rollback-on-failure --set service.image={WRONG_IMAGE}")).await;
            let error = result.err().context("the upgrade to a wrong image succeeded")?.to_string();
            ensure!(error.contains("has been rolled back") && error.contains("cannot be pulled"), "{error}");
            ensure!(!error.contains("deadline exceeded"), "helm waited for its timeout: {error}");
            ensure!(serving_pods(&chat).await? == first, "the rollback has replaced a pod");
            Ok(())
        })
        .await?;

        talk.during("an upgrade", async {
            let image = concat!("localhost/next/muc-node:", env!("CARGO_PKG_VERSION"));
            upgrade(&chat, &format!("--set service.image={image}")).await?;
            let second = serving_pods(&chat).await?;
            ensure!(second.iter().all(|pod| !first.contains(pod)), "helm returned while an old pod was serving");
            Ok(())
        })
        .await?;

        talk.end().await?;
        check_adoption(&chat).await?;
        chat.remove_site("chat").await?;
        system.uninstall().await?;
        within(60, chat.delete()).await?;
        within(30, system.delete()).await
    });
}

/// Lets the garbage collector orphan the service's objects, and Helm create the MucService again. The local nodes
/// do not permit the operator to change the owner of the certificate's Secret.
async fn check_adoption(chat: &World) -> Result<()> {
    let before = serving_pods(chat).await?;
    chat.kubectl(&["delete", "mucs/chat", "--cascade=orphan", "--timeout=50s"]).await?;
    upgrade(chat, "").await?;
    ensure!(serving_pods(chat).await? == before, "the adoption has replaced a pod");
    let mut talk = eventually("users join", async || Conversation::join((chat, ROOM), (chat, ROOM)).await).await?;
    talk.during("after the adoption", pause(1)).await?;
    talk.end().await
}

async fn upgrade(chat: &World, flags: &str) -> Result<String> {
    let seconds = HELM_TIMEOUT.as_secs();
    let command = format!("helm upgrade chat '{SITE_CHART}' --reuse-values --wait --timeout={seconds}s {flags}");
    chat.shell_within(2 * HELM_TIMEOUT, &command).await
}

/// Returns the names of the pods that are not terminating. Fails unless there are two, and both are ready.
async fn serving_pods(chat: &World) -> Result<Vec<String>> {
    let list = chat.kubectl(&["get", "pods", "-l=app.kubernetes.io/name=muc-node", "-o=json"]).await?;
    let list: Value = serde_json::from_str(&list)?;
    let mut names = Vec::new();
    for pod in list["items"].as_array().context("no items")? {
        if pod["metadata"]["deletionTimestamp"].is_null() {
            ensure!(pod["status"]["containerStatuses"][0]["ready"] == true, "a pod is not ready: {}", pod["status"]);
            names.push(pod["metadata"]["name"].to_string());
        }
    }
    ensure!(names.len() == 2, "{names:?}");
    Ok(names)
}
