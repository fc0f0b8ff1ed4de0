//! Follows docs/backup-kubernetes.md with a hub that loses its volume, and later its namespace.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use warren_cluster::{argo_cd, eventually_slow};
use warren_testkit::{
    direct::{DirectClient, read_archive},
    figure,
};

use crate::{
    clients::with_logs,
    pairing::{self, HUB_ROOM, INVITE, find_code, log_in, talk},
    world::{self, SITE_CHART, World, within},
};

const PAGE: &str = include_str!("../../../../docs/backup-kubernetes.md");
const HUB: &str = "hq.example.org";
const LOCAL_VALUES: &str = "database: {image: localhost/postgres:1}\nstorage: {size: 1Gi}\nserviceType: NodePort\n";
const ARCHIVED: &str = "before the backup";

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn ship_reconnects_to_a_hub_that_is_restored_from_its_scheduled_dump() {
    world::scenario_longer(Duration::from_mins(15), async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let hub = World::new(cluster, "hub").await?;
        let ship = World::new(cluster, "ship").await?;
        system.install().await?;
        with_logs(&[&hub, &ship], Box::pin(follow_page(&hub, &ship)).await).await?;
        system.uninstall().await?;
        tokio::try_join!(within(60, hub.delete()), within(60, ship.delete()), within(60, system.delete()))?;
        world::delete_crds(cluster).await
    });
}

async fn follow_page(hub: &World, ship: &World) -> Result<()> {
    let mut bob = Box::pin(pair(hub, ship)).await?;
    let dump = back_up(hub).await?;
    expect_health(hub, "mucs/chat", "Healthy").await?;

    hub.kubectl(&["delete", "pvc/data-chat-database-0", "pod/chat-database-0"]).await?;
    expect_health(hub, "mucs/chat", "Degraded StoreReplaced").await?;
    run(hub, block("kubectl delete pvc/")?).await?;
    expect_recovery(hub, &mut bob, "after the loss of the volume").await?;

    let volume = hub.kubectl(&["get", "pvc/backups", "-o=jsonpath={.spec.volumeName}"]).await?;
    hub.kubectl(&["patch", "pv", &volume, "-p", r#"{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}"#]).await?;
    hub.recreate_namespace().await?;
    expect_health(ship, "mucs/chat", "Healthy").await?;
    let begin = Instant::now();
    run(hub, "kubectl apply -f identity.yaml").await?;
    let output = run(hub, &block("kubectl patch pv ")?.replace("chat-backups", &volume)).await?;
    ensure!(output.contains(&format!("Restored {dump}")), "{output}");
    expect_recovery(hub, &mut bob, "after the loss of the namespace").await?;
    figure!("lost hub on pods: users talk {:.1?} after the start of the restore", begin.elapsed());

    let peer = hub.kubectl(&["get", "fpeer", "-o=name"]).await?;
    let revoke = r#"{"spec": {"auth": {"pairing": {"revoked": true}}}}"#;
    hub.kubectl(&["patch", peer.trim(), "--type=merge", "-p", revoke]).await?;
    expect_health(ship, "mucs/chat", "Degraded PeerRevoked").await?;
    expect_health(ship, "fpeer/hub", "Degraded PeerRevoked").await?;
    expect_health(hub, peer.trim(), "Healthy").await?;
    expect_health(hub, "mucs/chat", "Healthy").await
}

/// Installs and pairs both sites, and returns the ship's user. The hub's `values.yaml` stands for its Git repository.
async fn pair(hub: &World, ship: &World) -> Result<DirectClient> {
    // Let the cluster choose the backup volume, which the page's reader provides.
    let backup =
        block("claimName:")?.lines().filter(|line| !line.contains("volumeName") && !line.contains("ClassName"));
    let backup = backup.collect::<Vec<_>>().join("\n");
    let values = format!("{}{LOCAL_VALUES}{backup}\n", pairing::values(HUB)?);
    run(hub, &format!("ln -s '{SITE_CHART}/..' charts; cat > values.yaml <<'END'\n{values}END")).await?;
    run(hub, "helm install chat charts/warren-site -f values.yaml").await?;
    let mut bob = pairing::install(ship, "ship.example.org", "bob").await?;
    let mut alice = log_in(hub, HUB, "alice").await?;

    let address = format!("chat.{}.svc.cluster.local:5269", hub.name());
    let code = find_code(&hub.plugin(&format!("{INVITE} --address {address} --print=values >> ~/values.yaml")).await?)?;
    hub.plugin("peer save-identity ~/identity.yaml").await?;
    let commands = "kubectl apply -f identity.yaml
        sed -i '/^service:/a\\  identitySecretRef: {name: site-identity, key: identity}' values.yaml
        helm upgrade chat charts/warren-site -f values.yaml
        kubectl wait fpeer --all --for=condition=Ready";
    run(hub, commands).await?;
    ship.plugin(&format!("peer join {code}")).await?;
    alice.join(HUB_ROOM, "Alice").await?;
    within(90, talk(&mut alice, &mut bob, ARCHIVED)).await?;
    Ok(bob)
}

/// Makes a dump on demand and one with the CronJob, and returns the name of the latter.
async fn back_up(hub: &World) -> Result<String> {
    let output = hub.plugin("backup ~/chat.dump").await?;
    ensure!(output.trim_end().ends_with("with pg_dump."), "{output}");
    let script = run(hub, "pg_restore --file=- chat.dump").await?;
    ensure!(script.contains("rooms.hq.example.org"), "{script}");

    let output = run(hub, block("kubectl create job ")?).await?;
    let name = output.lines().find_map(|line| line.strip_prefix("Wrote ")).with_context(|| output.clone())?;
    let store = hub.kubectl(&["get", "mucs/chat", "-o=jsonpath={.status.storeId}"]).await?;
    ensure!(name.ends_with(&format!("-{store}.dump.")), "{name} does not name the store {store}");
    Ok(name.to_owned())
}

async fn expect_recovery(hub: &World, bob: &mut DirectClient, text: &str) -> Result<()> {
    expect_health(hub, "mucs/chat", "Healthy").await?;
    let mut alice = log_in(hub, HUB, "alice").await?;
    alice.join(HUB_ROOM, "Alice").await?;
    within(150, talk(&mut alice, bob, text)).await.with_context(|| text.to_owned())?;
    let archive = read_archive(&mut alice, HUB_ROOM, None, &mut Vec::new()).await?;
    ensure!(archive.iter().filter(|(_, body)| body == ARCHIVED).count() == 1, "{archive:?}");
    expect_health(hub, "froom/bridge", "Healthy").await
}

async fn expect_health(site: &World, resource: &str, expected: &str) -> Result<()> {
    eventually_slow(&format!("Argo CD's check of {resource} says {expected}"), async || {
        let health = argo_cd::health(&site.kubectl(&["get", resource, "-o=json"]).await?).await?;
        ensure!(health.starts_with(expected), "{health}");
        println!("{} {resource}: {health}", site.name());
        Ok(())
    })
    .await
}

async fn run(site: &World, commands: &str) -> Result<String> {
    site.shell(&format!("set -e; cd\n{commands}")).await.with_context(|| commands.to_owned())
}

/// The page's first code block that contains `text`.
fn block(text: &str) -> Result<&'static str> {
    let block = PAGE.split("```").skip(1).step_by(2).find(|block| block.contains(text));
    Ok(block.and_then(|block| block.split_once('\n')).with_context(|| format!("the page lacks {text}"))?.1)
}
