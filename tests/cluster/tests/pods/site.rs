//! Tests `charts/warren-site`: users chat while pods are killed and the database is replaced.

use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use warren_testkit::figure;

use super::{
    disruption::{check_failover, wait_for_rollout},
    talk::{Conversation, SITE, pause},
    world::{self, ROOM, SITE_CHART, World, within},
};

const PRODUCTION_DOC: &str = include_str!("../../../../docs/production.md");

/// A stub of CloudNativePG's CRD. It is enough to make the chart assume that CloudNativePG is installed.
const CLOUD_NATIVE_PG: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: clusters.postgresql.cnpg.io}
spec:
  group: postgresql.cnpg.io
  names: {kind: Cluster, plural: clusters}
  scope: Namespaced
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
";

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn site_chart_survives_pod_failures_and_a_database_move() {
    world::scenario(async |cluster| {
        let (system, mut chat) = (World::new(cluster, "operator").await?, World::new(cluster, "site").await?);
        system.install().await?;
        let begin = Instant::now();
        let set =
            "server.enabled=true,server.image=localhost/prosody:1,database.image=localhost/postgres:1,storage.size=1Gi";
        let notes = chat.helm(&["install", "chat", SITE_CHART, "--set", set]).await?;
        let commands = world::commands(&notes);
        let [ready, accounts, _forward] = &commands[..] else { bail!("expected three commands in the notes: {notes}") };
        chat.shell(ready).await?;
        figure!("site chart ready after helm install: {:.1} s", begin.elapsed().as_secs_f64());
        chat.helm(&["test", "chat", "--timeout=50s"]).await?;
        let accounts = chat.shell(accounts).await?;
        chat.use_chart_server(accounts).await?;
        wait_for_rollout(&chat, "{.spec.replicas}", "2").await?;

        let mut talk = Conversation::join((&chat, ROOM), (&chat, ROOM)).await?;
        talk.during("normal operation", pause(2)).await?;
        check_failover(cluster, &chat, &mut talk).await?;
        talk.during("database pod deleted", async {
            // Simulates the permissions that Kubernetes sets when it remounts a volume with `fsGroup`.
            chat.kubectl(&["exec", "chat-database-0", "--", "chmod", "2770", "/var/lib/warren/postgres"]).await?;
            chat.kubectl(&["delete", "pod", "chat-database-0", "--timeout=50s"]).await?;
            chat.shell("kubectl rollout status statefulset/chat-database --timeout=50s").await.map(drop)
        })
        .await?;

        // Installing CloudNativePG later must not make an upgrade switch to a new, empty database.
        cluster.kubectl().run_with(&["apply", "-f", "-"], CLOUD_NATIVE_PG).await?;
        let upgraded = chat.helm(&["upgrade", "chat", SITE_CHART, "--reset-then-reuse-values"]).await;
        chat.kubectl(&["delete", "crd", "clusters.postgresql.cnpg.io"]).await?;
        ensure!(upgraded?.contains("ONE POD"), "the upgrade switched to a different database");
        move_to_new_database(&chat).await?;
        talk.during("after the database move", pause(2)).await?;
        talk.end().await?;

        chat.remove("chat").await?;
        system.uninstall().await?;
        within(60, chat.delete()).await?;
        within(30, system.delete()).await?;
        world::delete_crds(cluster).await
    });
}

/// Moves the installation to a new database with the commands in docs/production.md, and checks that the room's stored
/// messages are preserved.
async fn move_to_new_database(chat: &World) -> Result<()> {
    let (database, _) = SITE.split_once("---\napiVersion: v1\nkind: Secret").context("site.yaml has no database")?;
    chat.apply(database).await?;
    chat.kubectl(&["wait", "pod/postgres", "--for=condition=Ready", "--timeout=55s"]).await?;
    let uri = "--from-literal=uri=postgres://postgres:secret@postgres/postgres?sslmode=disable";
    chat.kubectl(&["create", "secret", "generic", "rooms-db-app", uri]).await?;
    let log = ["exec", "deployment/chat", "--", "/usr/bin/muc-node", "log", ROOM];
    let before = chat.kubectl(&log).await?;

    let (_, section) = PRODUCTION_DOC
        .split_once("## Another database")
        .context("docs/production.md has no section on moving the database")?;
    let (_, commands) = section.split_once("\n\n```\n").context("the section has no code block")?;
    let (commands, _) = commands.split_once("```").context("the code block is not closed")?;
    let chart = format!("cd {SITE_CHART}/../..; set -e\n");
    chat.shell(&(chart + commands)).await?;
    wait_for_rollout(chat, "{.spec.replicas}", "2").await?;
    let after = chat.kubectl(&log).await?;
    ensure!(
        before.lines().count() > 50 && after.starts_with(&before),
        "the room log was not preserved:\n{before}\n{after}"
    );
    let remaining = chat.kubectl(&["get", "statefulset", "-o", "name"]).await?;
    ensure!(remaining.trim() == "statefulset.apps/chat-server", "{remaining}");
    Ok(())
}
