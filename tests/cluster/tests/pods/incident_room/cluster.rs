//! Installs, disturbs and inspects the site on one Kubernetes cluster.

use std::{path::Path, time::Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::process::Command;
use warren_cluster::{Cluster, Network, eventually_slow};
use warren_testkit::{figure, node};

use super::{
    OTHER_TEAM, TEAM, block,
    company::{self, Company},
    room_of,
};

const NODE_PODS: &str = "-l=app.kubernetes.io/name=muc-node";

/// Starts an empty cluster, and installs the site and the rooms. Dropping the result destroys it with its volumes.
pub async fn start(company: &Company, name: &str) -> Result<Cluster> {
    let begin = Instant::now();
    let cluster = Cluster::on_network(&company.network, company::cluster_number(name)).await?;
    if let Err(error) = install(&cluster, company, name).await {
        print_state(&cluster).await;
        return Err(error);
    }
    figure!("equal sites on pods: a new cluster has the room of {name} after {:.1?}", begin.elapsed());
    Ok(cluster)
}

async fn install(cluster: &Cluster, company: &Company, name: &str) -> Result<()> {
    let commands = block("helm install")?.replace("=east", &format!("={name}")).replace("REGISTRY", "localhost");
    company.shell(cluster.admin(), &commands.replace("NTFY_TOKEN", &company.ntfy_token)).await?;
    company.issue_certificates(cluster.admin(), name).await?;

    let room = block("kind: FederatedRoom")?;
    apply_as_tenant(cluster, TEAM, room).await?;
    // Without a heartbeat, an outage pages nobody of the other team.
    apply_as_tenant(cluster, OTHER_TEAM, &room.replace(TEAM, OTHER_TEAM).replace(", heartbeat: {}", "")).await?;
    let kubectl = cluster.kubectl();
    for (namespace, resource, condition) in [
        ("-n=warren", "deployment", "--for=jsonpath={.status.readyReplicas}=2"),
        ("--all-namespaces", "froom", "--for=condition=Ready"),
    ] {
        let wait = ["wait", namespace, resource, "--all", condition, "--timeout=50s"];
        eventually_slow(&format!("{name} has a ready {resource}"), async || kubectl.run(&wait).await).await?;
    }
    Ok(())
}

async fn apply_as_tenant(cluster: &Cluster, team: &str, manifest: &str) -> Result<()> {
    let kubectl = cluster.kubectl();
    kubectl.run(&["create", "namespace", team]).await?;
    let tenant = cluster.kubectl_as(&cluster.service_account(team, "team").await?);
    let account = format!("--serviceaccount={team}:team");
    kubectl.run(&["create", "rolebinding", "team", "-n", team, "--clusterrole=edit", &account]).await?;
    let apply = async || tenant.run_with(&["apply", "-f", "-"], manifest).await;
    eventually_slow("the tenant may apply its room", apply).await.map(drop)
}

/// Reads a key of the generated Secret whose name ends in `suffix`.
pub async fn read_secret(cluster: &Cluster, team: &str, suffix: &str, key: &str) -> Result<String> {
    let secret = format!("secret/{}-{suffix}", room_of(team));
    let template = format!("--template={{{{.data.{key} | base64decode}}}}");
    cluster.kubectl().run(&["get", &secret, "-n", team, &template]).await
}

/// Fails unless the JSONPath `path` gives `expected` for a team's FederatedRoom.
pub async fn check_room(cluster: &Cluster, team: &str, path: &str, expected: &str) -> Result<()> {
    let output = format!("-o=jsonpath={path}");
    let found = cluster.kubectl().run(&["get", "froom", &room_of(team), "-n", team, &output]).await?;
    ensure!(found == expected, "the room of {team} has {found:?} instead of {expected:?} in {path}");
    Ok(())
}

/// The reasons of the problems that `status` reports.
pub async fn problems(cluster: &Cluster) -> Result<Vec<String>> {
    let status: Value = serde_json::from_str(&plugin(cluster, &["status", "--output=json"]).await?)?;
    let problems = status["problems"].as_array().with_context(|| format!("no problems in {status}"))?;
    Ok(problems.iter().map(|problem| problem["reason"].as_str().unwrap_or_default().to_owned()).collect())
}

/// Replaces every node pod.
pub async fn roll(cluster: &Cluster, company: &Company) -> Result<()> {
    let kubectl = cluster.kubectl();
    let list = ["get", "pods", "-n=warren", NODE_PODS, "-o=name"];
    let before = kubectl.run(&list).await?;
    let upgrade = "helm upgrade chat charts/warren-site -n warren --reuse-values --wait \
                   --set service.podTemplate.annotations.revision=second";
    company.shell(cluster.admin(), upgrade).await?;
    eventually_slow("the old pods have ended", async || {
        let after = kubectl.run(&list).await?;
        ensure!(after.lines().all(|pod| !before.contains(pod)), "{after}");
        Ok(())
    })
    .await
}

pub async fn scale_database(cluster: &Cluster, replicas: u8) -> Result<()> {
    let replicas = format!("--replicas={replicas}");
    cluster.kubectl().run(&["scale", "statefulset/chat-database", "-n=warren", &replicas]).await.map(drop)
}

/// Silently drops all packets from this cluster to that of the site `other`.
pub async fn block_site(cluster: &Cluster, other: &str) -> Result<()> {
    let address = Network::node_address(company::cluster_number(other)).to_string();
    cluster.nodes()?.exec("node1", &["ip", "route", "replace", "blackhole", &address]).await
}

pub async fn unblock_sites(cluster: &Cluster) -> Result<()> {
    cluster.nodes()?.exec("node1", &["ip", "route", "flush", "type", "blackhole"]).await
}

/// Runs `kubectl warren`, and returns its standard output. `status` prints one whatever its exit status.
pub async fn plugin(cluster: &Cluster, args: &[&str]) -> Result<String> {
    let mut command = Command::new(Path::new(node::binary()?).with_file_name("kubectl-warren"));
    command.args(args).args(["--namespace=warren", "--kubeconfig"]).arg(cluster.admin());
    let output = command.kill_on_drop(true).output().await?;
    ensure!(output.status.success() || !output.stdout.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

pub async fn print_state(cluster: &Cluster) {
    let print = |output: Result<String>| println!("{}", output.unwrap_or_else(|error| format!("{error:#}")));
    for command in [
        "get pods,mucs,froom -A -o=wide",
        "get froom -A -o=jsonpath={.items[*].status}",
        "get events -n=warren",
        &format!("logs -n=warren --tail=200 --prefix --timestamps {NODE_PODS}"),
    ] {
        print(cluster.kubectl().run(&command.split(' ').collect::<Vec<_>>()).await);
    }
    for command in ["status", "alerts"] {
        print(plugin(cluster, &[command]).await);
    }
}
