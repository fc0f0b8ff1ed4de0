//! Tests the site of docs/production.md on a real CloudNativePG: failovers of the database while users chat, and then
//! the restore of docs/backup-kubernetes.md.

use std::{path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use warren_cluster::{Capability, Cluster, eventually_slow};
use warren_testkit::figure;

use super::{
    disruption::wait_for_rollout,
    streams::{count_logged_messages, domain},
    talk::{Conversation, pause},
    world::{self, SITE_CHART, World, code_block},
};

const PRODUCTION_DOC: &str = include_str!("../../../../docs/production.md");
const BACKUP_DOC: &str = include_str!("../../../../docs/backup-kubernetes.md");
/// An S3 server, and the ObjectStore that the guide asks for.
const BUCKET: &str = include_str!("cloudnativepg.yaml");
const DEFAULT_FAILOVERS: u32 = 20;
const TIME_PER_FAILOVER: Duration = Duration::from_mins(3);

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn database_failovers_and_a_restore_lose_no_message() {
    let failovers = std::env::var("FAILOVERS").map_or(DEFAULT_FAILOVERS, |count| count.parse().expect("a number"));
    world::scenario_longer(Duration::from_mins(20) + TIME_PER_FAILOVER * failovers, async |cluster| {
        cluster.require(&[Capability::CloudNativePg, Capability::Machines])?;
        let dir = warren_cluster::nodes::cloudnativepg_dir().context("WARREN_CLOUDNATIVEPG is not set")?;
        let system = World::new(cluster, "operator").await?;
        let mut chat = World::new(cluster, "database").await?;
        install_cloudnativepg(cluster, &system, &dir).await?;
        system.install().await?;
        chat.apply(BUCKET).await?;
        chat.start_prosody_with_s2s().await?;

        if let Err(error) = Box::pin(fail_over_and_restore(cluster, &chat, failovers)).await {
            let logs = "kubectl logs --tail=20 --prefix --all-containers -l";
            let report = format!(
                "kubectl get cluster,backup,mucs,froom,pods; {logs} cnpg.io/cluster; {logs} app.kubernetes.io/name=muc-node; true"
            );
            println!("{}", chat.shell(&report).await?);
            return Err(error);
        }

        remove_site(&chat).await?;
        chat.delete().await?;
        // Otherwise the sites of later tests would use CloudNativePG. Deleting its namespace can overtake the command.
        let delete = "kubectl delete --ignore-not-found -f plugin.yaml -f operator.yaml";
        system.shell(&format!("cd '{}' && {delete}", dir.display())).await?;
        system.uninstall().await?;
        system.delete().await?;
        world::delete_crds(cluster).await
    });
}

async fn install_cloudnativepg(cluster: &Cluster, system: &World, dir: &Path) -> Result<()> {
    for image in ["operator", "plugin", "postgresql", "s3"] {
        cluster.nodes()?.load(&dir.join(image).with_extension("tar")).await?;
    }
    let install = format!(
        "cd '{}' && kubectl apply --server-side -f operator.yaml -f plugin.yaml &&
         kubectl wait deployment --all -n cnpg-system --for=condition=Available --timeout=2m",
        dir.display()
    );
    system.shell(&install).await.map(drop)
}

async fn fail_over_and_restore(cluster: &Cluster, chat: &World, failovers: u32) -> Result<()> {
    let room = format!("bridge@{}", domain(chat));
    install_site(chat, &["scheduledBackup:"]).await?;

    let mut talk = Conversation::join((chat, &room), (chat, &room)).await?;
    talk.during("normal operation", pause(2)).await?;
    // A room that has to reload refuses the messages that have waited too long. This allows for a pause of 40 s.
    talk.max_refused = 300;
    let mut pauses = Vec::new();
    for number in 1..=failovers {
        pauses.push(talk.during(&format!("failover {number}"), fail_over(cluster, chat)).await?);
    }
    pauses.sort_unstable();
    let longest = pauses.last().context("FAILOVERS is 0")?;
    figure!("pause in {failovers} failovers: median {:.1?}, longest {longest:.1?}", pauses[pauses.len() / 2]);
    let reflected = talk.reflected.clone();
    talk.end().await?;
    check_archive(chat, &room, &reflected).await.context("after the failovers")?;

    archive_current_wal(chat).await?;
    remove_site(chat).await?;
    install_site(chat, &["scheduledBackup:", "externalClusters:"]).await?;
    check_archive(chat, &room, &reflected).await.context("after the restore")?;
    let mut talk = Conversation::join((chat, &room), (chat, &room)).await?;
    talk.during("after the restore", pause(2)).await?;
    talk.end().await
}

/// Installs the guide's first site, with the blocks of the page on backups that contain `backup_keys`.
async fn install_site(chat: &World, backup_keys: &[&str]) -> Result<()> {
    let mut blocks = vec![code_block(PRODUCTION_DOC, "domain: hq.example.org")?];
    for key in backup_keys {
        blocks.push(code_block(BACKUP_DOC, key)?);
    }
    let dir = tempfile::tempdir()?;
    let mut args = ["install", "chat", SITE_CHART].map(str::to_owned).to_vec();
    for (number, values) in blocks.into_iter().enumerate() {
        let file = dir.path().join(format!("{number}.yaml"));
        std::fs::write(&file, values)?;
        args.push(format!("--values={}", file.display()));
    }
    // The test nodes have no cert-manager, no public DNS and only small volumes.
    args.push(format!(
        "--set=certificate.issuer=,service.transport.s2s.requireTls=false,storage.size=1Gi,domain={},service.domain={}",
        chat.domain(),
        domain(chat)
    ));
    chat.helm(&args.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    let ready = "kubectl wait cluster/chat-database froom/bridge --for=condition=Ready --timeout=5m";
    chat.shell_within(Duration::from_mins(11), ready).await?;
    let completed = "kubectl wait backup --all --for=jsonpath='{.status.phase}'=completed --timeout=5s";
    eventually_slow("the first backup is complete", async || chat.shell(completed).await).await?;
    wait_for_rollout(chat, "{.spec.replicas}", "3").await
}

async fn remove_site(chat: &World) -> Result<()> {
    let commands = code_block(BACKUP_DOC, "helm uninstall")?;
    chat.shell_within(Duration::from_mins(5), &format!("set -e\n{commands}")).await?;
    ensure!(chat.kubectl(&["get", "backup,pvc", "-o", "name"]).await?.is_empty(), "a backup or a volume remains");
    Ok(())
}

async fn database_status(chat: &World, field: &str) -> Result<String> {
    chat.kubectl(&["get", "cluster/chat-database", "-o", &format!("jsonpath={{.status.{field}}}")]).await
}

/// Kills the primary, and waits until a replica has replaced it and both other instances follow that one.
async fn fail_over(cluster: &Cluster, chat: &World) -> Result<()> {
    let old = database_status(chat, "currentPrimary").await?;
    let location = chat.kubectl(&["get", "pod", &old, "-o", "jsonpath={.spec.nodeName} {.metadata.uid}"]).await?;
    let (node, uid) = location.split_once(' ').context("the pod is not scheduled")?;
    cluster.nodes()?.kill(node, uid, "postgres").await?;
    // Otherwise the instance would restart in place, and remain the primary.
    chat.kubectl(&["delete", "pod", &old, "--force", "--grace-period=0"]).await?;
    eventually_slow("the database is healthy with another primary", async || {
        ensure!(database_status(chat, "currentPrimary").await? != old, "{old} is still the primary");
        let phase = database_status(chat, "phase").await?;
        ensure!(phase == "Cluster in healthy state", "{phase}");
        let replicas = query(chat, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'").await?;
        ensure!(replicas == "2", "{replicas} replicas are connected");
        Ok(())
    })
    .await
}

async fn query(chat: &World, sql: &str) -> Result<String> {
    let primary = database_status(chat, "currentPrimary").await?;
    Ok(chat.kubectl(&["exec", &primary, "-c", "postgres", "--", "psql", "-Atc", sql]).await?.trim().to_owned())
}

/// PostgreSQL would do this by itself within five minutes.
async fn archive_current_wal(chat: &World) -> Result<()> {
    let segment = query(chat, "SELECT pg_walfile_name(pg_switch_wal())").await?;
    eventually_slow("the write-ahead log is archived", async || {
        let archived = query(chat, "SELECT last_archived_wal FROM pg_stat_archiver").await?;
        ensure!(archived >= segment, "{archived} is before {segment}");
        Ok(())
    })
    .await
}

async fn check_archive(chat: &World, room: &str, reflected: &[String]) -> Result<()> {
    let counts = count_logged_messages(chat, room).await?;
    let wrong: Vec<_> = reflected.iter().map(|body| (body, counts.get(body))).filter(|it| it.1 != Some(&1)).collect();
    ensure!(!reflected.is_empty() && wrong.is_empty(), "these messages are not archived exactly once: {wrong:?}");
    figure!("{} reflected messages are archived once", reflected.len());
    Ok(())
}
