//! Follows docs/backup-kubernetes.md with a hub that loses its volume, gets a standby, and then loses its namespace.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use warren_cluster::{argo_cd, eventually_slow};
use warren_testkit::{
    direct::{DirectClient, read_archive},
    figure,
};

use super::{
    clients::with_logs,
    pairing::{self, HUB_ROOM, INVITE, SHIP_ROOM, find_code, log_in, talk},
    world::{self, SITE_CHART, World, within},
};

const PAGE: &str = include_str!("../../../../docs/backup-kubernetes.md");
const HUB: &str = "hq.example.org";
const LOCAL_VALUES: &str = "database: {image: localhost/postgres:1}\nstorage: {size: 1Gi}\nserviceType: NodePort\n";
const ARCHIVED: &str = "before the backup";
/// The messages since each of the two dumps.
const UNSAVED: [&str; 2] = ["after the first dump", "after the second dump"];
const WITHOUT_HUB: &str = "while the hub is away";

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn ship_reconnects_to_a_hub_that_is_restored_from_its_scheduled_dump() {
    world::scenario_longer(Duration::from_mins(20), async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let hub = World::new(cluster, "hub").await?;
        let ship = World::new(cluster, "ship").await?;
        let standby = World::new(cluster, "standby").await?;
        system.install().await?;
        with_logs(&[&hub, &ship, &standby], Box::pin(follow_page(&hub, &ship, &standby)).await).await?;
        tokio::try_join!(hub.remove_site("chat"), ship.remove_site("chat"), standby.remove_site("chat"))?;
        system.uninstall().await?;
        tokio::try_join!(
            within(60, hub.delete()),
            within(60, ship.delete()),
            within(60, standby.delete()),
            within(60, system.delete())
        )?;
        world::delete_crds(cluster).await
    });
}

async fn follow_page(hub: &World, ship: &World, standby: &World) -> Result<()> {
    let mut bob = Box::pin(pair(hub, ship)).await?;
    dump_on_demand(hub).await?;
    run_backup_job(hub).await?;
    talk_again(hub, &mut bob, UNSAVED[0]).await?;
    expect_health(hub, "mucs/chat", "Healthy").await?;

    hub.kubectl(&["delete", "pvc/data-chat-database-0", "pod/chat-database-0"]).await?;
    expect_health(hub, "mucs/chat", "Degraded StoreReplaced").await?;
    run(hub, block("kubectl delete pvc/")?).await?;
    expect_health(hub, "mucs/chat", "Degraded RecoveryIncomplete").await?;
    hub.plugin(block("recover --trust")?.trim().trim_start_matches("kubectl warren ")).await?;
    let mut alice = talk_again(hub, &mut bob, "after the loss of the volume").await?;
    expect_recovery(hub, &mut alice, &[ARCHIVED, UNSAVED[0]]).await?;

    Box::pin(add_standby(hub, ship, standby)).await?;
    let dump = run_backup_job(hub).await?;
    talk_again(hub, &mut bob, UNSAVED[1]).await?;
    expect_stored(standby, UNSAVED[1]).await?;

    let volume = hub.kubectl(&["get", "pvc/backups", "-o=jsonpath={.spec.volumeName}"]).await?;
    hub.kubectl(&["patch", "pv", &volume, "-p", r#"{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}"#]).await?;
    hub.recreate_namespace().await?;
    for body in [WITHOUT_HUB, &format!("{WITHOUT_HUB}?")] {
        bob.send_groupchat(SHIP_ROOM, body).await?;
        expect_stored(standby, body).await?;
    }
    expect_health(ship, "mucs/chat", "Healthy").await?;
    let begin = Instant::now();
    run(hub, "kubectl apply -f identity.yaml").await?;
    let output = run(hub, &block("kubectl patch pv ")?.replace("chat-backups", &volume)).await?;
    ensure!(output.contains(&format!("Restored {dump}")), "{output}");
    let mut alice = talk_again(hub, &mut bob, "after the loss of the namespace").await?;
    figure!("lost hub on pods: users talk {:.1?} after the start of the restore", begin.elapsed());
    expect_recovery(hub, &mut alice, &[ARCHIVED, UNSAVED[0], UNSAVED[1], WITHOUT_HUB]).await?;
    expect_health(standby, "mucs/chat", "Healthy").await?;
    // The recovery could conceal that the re-created FederatedRoom has destroyed the restored room.
    let log = hub.kubectl(&["logs", "-l=app.kubernetes.io/name=muc-node", "--tail=-1"]).await?;
    ensure!(!log.is_empty() && !log.contains("deleted a room"), "{log}");

    let peer = "fpeer/ship.example.org";
    let revoke = r#"{"spec": {"auth": {"pairing": {"revoked": true}}}}"#;
    hub.kubectl(&["patch", peer, "--type=merge", "-p", revoke]).await?;
    expect_health(ship, "mucs/chat", "Degraded PeerRevoked").await?;
    expect_health(ship, "fpeer/hub", "Degraded PeerRevoked").await?;
    expect_health(hub, peer, "Healthy").await?;
    expect_health(hub, "mucs/chat", "Healthy").await
}

/// Installs and pairs both sites, and returns the ship's user. The hub's `values.yaml` stands for its Git repository.
async fn pair(hub: &World, ship: &World) -> Result<DirectClient> {
    // Let the cluster choose the backup volume, which the page's reader provides.
    let backup =
        block("claimName:")?.lines().filter(|line| !line.contains("volumeName") && !line.contains("ClassName"));
    let backup = backup.collect::<Vec<_>>().join("\n");
    // The page's values end with the room.
    let values = format!("{}    deletionPolicy: Destroy\n{LOCAL_VALUES}{backup}\n", pairing::values(HUB)?);
    run(hub, &format!("ln -s '{SITE_CHART}/..' charts; cat > values.yaml <<'END'\n{values}END")).await?;
    run(hub, "helm install chat charts/warren-site -f values.yaml").await?;
    let mut bob = pairing::install(ship, "ship.example.org", "bob").await?;
    let mut alice = log_in(hub, HUB, "alice").await?;

    let address = s2s_address(hub);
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

fn s2s_address(site: &World) -> String {
    format!("chat.{}.svc.cluster.local:5269", site.name())
}

/// Installs a standby from printed values and the hub's `peers`, as docs/pairing-kubernetes.md describes.
async fn add_standby(hub: &World, ship: &World, standby: &World) -> Result<()> {
    let flags = format!("--standby {} --address {} --print=values", s2s_address(standby), s2s_address(hub));
    let code = find_code(&hub.plugin(&format!("peer invite standby.example.org {flags} > ~/peer.yaml")).await?)?;
    run(hub, "sed '1,/^peers:/d' peer.yaml >> values.yaml").await?;
    run(hub, "helm upgrade chat charts/warren-site --reuse-values -f values.yaml").await?;
    let peers = run(hub, "sed -n '/^peers:/,$p' values.yaml").await?;

    let remarks = standby.plugin(&format!("peer join {code} --print=values > ~/stands-by.yaml")).await?;
    run(standby, remarks.lines().find(|line| line.contains("kubectl create secret ")).context("no Secret")?).await?;
    let values = pairing::values("ship.example.org")?.replace("ship.example.org", "standby.example.org");
    let install = format!("helm install chat '{SITE_CHART}' --set replicas=1 -f stands-by.yaml -f -");
    run(standby, &format!("{install} <<'END'\n{values}{LOCAL_VALUES}{peers}\nEND")).await?;
    run(standby, "kubectl wait mucs,fpeer --all --for=condition=Ready --timeout=5m").await?;
    expect_stored(standby, ARCHIVED).await?;
    eventually_slow("the ship reaches the standby", async || ship.plugin("peer check standby").await).await.map(drop)
}

async fn expect_stored(site: &World, text: &str) -> Result<()> {
    eventually_slow(&format!("{} has stored {text:?}", site.name()), async || {
        let log = site.plugin("log bridge --output=json").await?;
        ensure!(log.contains(&format!("{text:?}")), "{log}");
        Ok(())
    })
    .await
}

async fn dump_on_demand(hub: &World) -> Result<()> {
    let output = hub.plugin("backup ~/chat.dump").await?;
    ensure!(output.trim_end().ends_with("with pg_dump."), "{output}");
    let script = run(hub, "pg_restore --file=- chat.dump").await?;
    ensure!(script.contains("rooms.hq.example.org"), "{script}");
    Ok(())
}

/// Makes a dump with the CronJob, and returns its name.
async fn run_backup_job(hub: &World) -> Result<String> {
    hub.kubectl(&["delete", "job/first-backup", "--ignore-not-found"]).await?;
    let output = run(hub, block("kubectl create job ")?).await?;
    let name = output.lines().find_map(|line| line.strip_prefix("Wrote ")).with_context(|| output.clone())?;
    let store = hub.kubectl(&["get", "mucs/chat", "-o=jsonpath={.status.storeId}"]).await?;
    ensure!(name.ends_with(&format!("-{store}.dump.")), "{name} does not name the store {store}");
    Ok(name.to_owned())
}

/// Logs the hub's user in, who answers `text` to the ship's question `text?`.
async fn talk_again(hub: &World, bob: &mut DirectClient, text: &str) -> Result<DirectClient> {
    let mut alice = log_in(hub, HUB, "alice").await?;
    alice.join(HUB_ROOM, "Alice").await?;
    within(150, talk(&mut alice, bob, text)).await.with_context(|| text.to_owned())?;
    Ok(alice)
}

/// Waits for the end of the recovery, after which the hub's archive must have each text and its question once.
async fn expect_recovery(hub: &World, alice: &mut DirectClient, texts: &[&str]) -> Result<()> {
    if let Err(error) = run(hub, block(".status.recovery.state")?).await {
        return Err(error.context(hub.plugin("status").await?));
    }
    expect_health(hub, "mucs/chat", "Healthy").await?;
    let archive = read_archive(alice, HUB_ROOM, None, &mut Vec::new()).await?;
    for text in texts.iter().flat_map(|text| [(*text).to_owned(), format!("{text}?")]) {
        ensure!(archive.iter().filter(|(_, body)| *body == text).count() == 1, "{text:?} is not once in {archive:?}");
    }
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

fn block(text: &str) -> Result<&'static str> {
    world::code_block(PAGE, text)
}
