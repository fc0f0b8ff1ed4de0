//! Tests the files in `integrations/argo-cd` with Argo CD itself.

use std::{process::Command, time::Duration};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use warren_cluster::{
    Cluster, Namespace,
    argo_cd::{ArgoCd, health},
    definitions::install_schemaless,
    eventually_slow, run_longer,
};
use warren_testkit::{node, peers::Child};

use super::{REPOSITORY, release::Releases};

const EXTRA_TIME: Duration = Duration::from_mins(5);

#[test]
fn health_checks_tell_faults_from_startup_and_offline_peers() {
    let ready = json!({"type": "Ready", "status": "True", "reason": "Ready", "message": ""});
    let unready = |reason| json!([{"type": "Ready", "status": "False", "reason": reason}]);
    let with =
        |type_, reason| json!({"conditions": [ready, {"type": type_, "reason": reason, "observedGeneration": 2}]});
    let outdated = json!({"type": "Stalled", "reason": "PodsEnd", "observedGeneration": 1});
    let problem = |reason, severity, subject| json!({"conditions": [ready], "problems": [{"reason": reason, "severity": severity, "subject": subject}]});
    let recovery = |state| json!({"conditions": [ready], "recovery": {"state": state, "sources": 3, "sourcesDone": 1}});
    let cases = [
        ("MucService", json!({}), "Progressing"),
        ("MucService", json!({"conditions": [ready], "observedGeneration": 1}), "Progressing"),
        ("MucService", json!({"conditions": [ready], "replicas": 3, "updatedReplicas": 1}), "Progressing"),
        ("MucService", json!({"conditions": unready("AwaitingDatabase")}), "Progressing"),
        ("MucService", json!({"conditions": unready("AwaitingDatabase"), "storeId": "a"}), "Degraded"),
        ("MucService", json!({"conditions": unready("PodsEnd")}), "Degraded PodsEnd"),
        ("MucService", problem("PodsEnd", "Warning", "pods"), "Degraded PodsEnd"),
        ("MucService", problem("PeerRevoked", "Error", "hub"), "Degraded PeerRevoked"),
        ("MucService", problem("PeerUnreachable", "Error", "ship"), "Healthy"),
        ("MucService", problem("BackupTooOld", "Warning", "backup"), "Healthy"),
        ("MucService", problem("RecoveryNeeded", "Warning", "recovery"), "Degraded RecoveryNeeded"),
        ("MucService", problem("RecoveryIncomplete", "Warning", "ship"), "Degraded RecoveryIncomplete"),
        ("MucService", recovery("Running"), "Progressing RecoveryRunning: 1 of 3 peers"),
        // The problem ends when an administrator accepts the loss.
        ("MucService", recovery("Incomplete"), "Healthy"),
        ("MucService", problem("StandbyInUse", "Warning", "hub"), "Healthy"),
        ("MucService", with("Degraded", "PeerRevoked"), "Healthy"),
        ("MucService", with("Reconciling", "RollingOut"), "Progressing RollingOut"),
        ("MucService", with("Stalled", "ImagePullFailed"), "Degraded ImagePullFailed"),
        ("MucService", json!({"conditions": [ready, outdated]}), "Healthy"),
        ("MucService", with("Paused", "PausedByAnnotation"), "Suspended"),
        ("FederationPeer", with("Degraded", "PeerUnreachable"), "Healthy"),
        ("FederationPeer", with("Degraded", "PeerRevoked"), "Degraded PeerRevoked"),
        ("FederatedRoom", json!({"conditions": unready("AwaitingAck")}), "Progressing"),
        ("FederatedRoom", json!({"conditions": unready("RequiredPeerUnreachable")}), "Degraded"),
        ("FederatedRoom", with("Federated", "OptionalPeerUnreachable"), "Healthy"),
        ("FederatedRoom", with("Federated", "PeerRejected"), "Degraded PeerRejected"),
    ];
    run_longer(EXTRA_TIME, async {
        for (kind, mut status, expected) in cases {
            status.as_object_mut().context("no object")?.entry("observedGeneration").or_insert(json!(2));
            let resource = json!({"apiVersion": "warren.chat/v1", "kind": kind,
                "metadata": {"name": "chat", "generation": 2}, "spec": {}, "status": status});
            let found = health(&resource.to_string()).await?;
            ensure!(found.starts_with(expected), "{found}: {resource}");
        }
        Ok(())
    });
}

#[test]
fn application_set_installs_the_fleet_and_shows_its_health() {
    install_example("fleet", &["hq", "aurora", "borealis"], async |cluster, name, site| {
        // No cert-manager runs, so the operator finds that the certificate is missing.
        supply_secret(cluster, name, site, "chat-tls", &certificate(name)?).await
    });
}

#[test]
fn application_set_installs_each_equal_site_of_its_values() {
    install_example("equal-sites", &["east", "west", "north"], async |cluster, name, site| {
        let path = "-o=jsonpath={.spec.domain}: {.spec.equalSites.sites[*].name}";
        let found = site.kubectl(&["get", "mucs/chat", path]).await?;
        ensure!(found == format!("rooms.{name}.example.org: east west north"), "{name} has {found}");
        site.kubectl(&["get", "issuer/equal-sites", "certificate/chat-equal-sites-tls"]).await?;
        let keys = ["--from-literal=login=sesame", "--from-literal=ntfy=tk_sesame"];
        site.kubectl(&["create", "secret", "generic", "company", keys[0], keys[1]]).await?;
        supply_secret(cluster, name, site, "chat-tls", &certificate(name)?).await?;
        supply_secret(cluster, name, site, "chat-equal-sites-tls", &certificate(name)?).await
    });
}

#[test]
fn application_set_installs_the_operator_of_an_equal_site() {
    run_longer(EXTRA_TIME, async {
        let cluster = Cluster::local().await?;
        let kubectl = cluster.kubectl();
        // One API server can hold only one operator.
        let argo = ArgoCd::start(&cluster, &["east"]).await?;
        let (_git, set) = commit_example("equal-sites/operator.yaml")?;
        kubectl.run_with(&["apply", "-f", "-"], &set).await?;
        let is_synced = async || {
            let path = "-o=jsonpath={.status.sync.status} {.status.operationState.phase}";
            let status = kubectl.run(&["get", "application/warren-east", "-n=argocd", path]).await?;
            ensure!(status == "Synced Succeeded", "{status}");
            Ok(())
        };
        eventually_slow("the operator is synced", is_synced).await.with_context(|| argo.report())?;
        let images = kubectl.run(&["get", "deployments", "-n=warren-system", "-o=jsonpath={..image}"]).await?;
        ensure!(images.starts_with("registry.example.org/warren/warren-operator:"), "{images}");
        Ok(())
    });
}

/// The data of a Secret, as cert-manager would write it for a site.
fn certificate(site: &str) -> Result<Value> {
    let issued = rcgen::generate_simple_self_signed([format!("rooms.{site}.example.org")])?;
    let pem = issued.cert.pem();
    Ok(json!({"tls.crt": pem, "ca.crt": pem, "tls.key": issued.signing_key.serialize_pem()}))
}

#[test]
fn application_set_gives_the_standby_the_ships_of_the_hub() {
    const PEERS: &str = "aurora.example.org borealis.example.org";
    install_example("paired-fleet", &["hq", "standby", "aurora", "borealis"], async |cluster, name, site| {
        let (peers, field, value) = match name {
            "hq" => (format!("{PEERS} standby.example.org"), "standby.addresses[0]", "rooms.standby.example.org:5269"),
            "standby" => (format!("{PEERS} hub standby.example.org"), "standsBy", "true"),
            _ => ("hub".to_owned(), "acceptsStandby", "true"),
        };
        let path = format!("-o=jsonpath={{.items[*].metadata.name}}: {{.items[*].spec.{field}}}");
        let found = site.kubectl(&["get", "fpeer", &path]).await?;
        ensure!(found == format!("{peers}: {value}"), "{name} has {found}");
        if name != "hq" {
            supply_secret(cluster, name, site, "hub-pairing", &json!({"secret": name.repeat(8)})).await?;
        }
        Ok(())
    });
}

/// Applies the ApplicationSet in a directory, and lets `complete` do the administrator's part on each site.
fn install_example(dir: &str, sites: &[&str], complete: impl AsyncFn(&Cluster, &str, &Releases<'_>) -> Result<()>) {
    run_longer(EXTRA_TIME, async {
        let cluster = Cluster::local().await?;
        let kubectl = cluster.kubectl();
        let certificates = [("Certificate", "certificates", true), ("Issuer", "issuers", true)];
        install_schemaless(&kubectl, "cert-manager.io", "v1", "Namespaced", &certificates).await?;
        let argo = ArgoCd::start(&cluster, sites).await?;

        let (_git, set) = commit_example(&format!("{dir}/applicationset.yaml"))?;
        // All sites share one API server here.
        let set = set.replace("namespace: warren", "namespace: 'chat-{{ .name }}'");
        kubectl.run_with(&["apply", "-f", "-"], &set).await?;
        Box::pin(check_fleet(&cluster, sites, complete)).await.with_context(|| argo.report())
    });
}

/// Returns a Git repository with the charts and the examples, and the ApplicationSet in `file` with its URL.
fn commit_example(file: &str) -> Result<(TempDir, String)> {
    let git = tempfile::tempdir()?;
    let script = "cp -r \"$0/charts\" \"$0/integrations\" . && git init -q && git add . && \
                  git -c user.name=Test -c user.email=test@example.org commit -qm 'Declare the fleet'";
    ensure!(Command::new("sh").args(["-c", script, REPOSITORY]).current_dir(&git).status()?.success());
    let set = std::fs::read_to_string(git.path().join("integrations/argo-cd").join(file))?;
    let example_url = "https://git.example.org/warren.git";
    ensure!(set.matches(example_url).count() == set.matches("repoURL").count());
    let set = set.replace(example_url, &format!("file://{}", git.path().display()));
    Ok((git, set))
}

async fn check_fleet(
    cluster: &Cluster,
    names: &[&str],
    complete: impl AsyncFn(&Cluster, &str, &Releases<'_>) -> Result<()>,
) -> Result<()> {
    let mut sites = Vec::new();
    for name in names {
        let site = Releases::in_namespace(cluster, Namespace::unowned(format!("chat-{name}"))).await?;
        eventually_slow("the site is synced", async || {
            site.run_jobs().await?;
            expect_application(cluster, name, "Progressing").await
        })
        .await?;
        sites.push(site);
    }

    let kubeconfig = format!("--kubeconfig={}", cluster.admin().display());
    let _operator = Child::start(node::program(
        "warren-operator",
        [&*kubeconfig, "--admin=127.0.0.1:0", "--lease-namespace=default"],
    )?)?;
    for (name, site) in names.iter().zip(sites) {
        complete(cluster, name, &site).await?;
        eventually_slow("only pods are missing", async || expect_application(cluster, name, "Progressing").await)
            .await?;
        site.kubectl(&["wait", "mucs,fpeer,froom", "--all", "--for=condition=Accepted"]).await?;
    }
    Ok(())
}

/// Creates a Secret, after Argo CD has shown that the site lacks it.
async fn supply_secret(cluster: &Cluster, name: &str, site: &Releases<'_>, secret: &str, data: &Value) -> Result<()> {
    eventually_slow("the site is degraded", async || expect_application(cluster, name, "Degraded").await).await?;
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": secret}, "stringData": data});
    site.apply(&secret.to_string()).await?;
    Ok(())
}

/// Fails unless the site's Application is synced and has the given health.
async fn expect_application(cluster: &Cluster, site: &str, health: &str) -> Result<()> {
    let name = format!("application/chat-{site}");
    let status = cluster.kubectl().run(&["get", &name, "-n=argocd", "-o=jsonpath={.status}"]).await?;
    let status: Value = serde_json::from_str(&status)?;
    let is_synced = status["sync"]["status"] == "Synced" && status["operationState"]["phase"] == "Succeeded";
    ensure!(is_synced && status["health"]["status"] == health, "{status}");
    Ok(())
}
