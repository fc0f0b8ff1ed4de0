//! The processes of one cluster: etcd, a Kubernetes API server, the operator, and a node on SQLite. Each listens on
//! loopback, and is killed when its value is dropped.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use warren_cluster::{ApiServer, Kubectl, definitions, eventually_slow};
use warren_testkit::node::{self, NodeProcess, Serve, sqlite};
use warren_testkit::on_call::{RoomApi, Watchdog};
use warren_testkit::peers::{Ca, Child};

use super::manifests::{CONTROL_HOST, ROOM, ROOM_NAME, SERVICE_NAMESPACE, Site, TEAM_NAMESPACE};

/// The namespace of the operator's service account and Lease.
const OPERATOR_NAMESPACE: &str = "warren-system";
const RBAC: &str = include_str!("../../../../operator/yaml/rbac.yaml");
/// Allows for a busy machine.
const STATUS_TIMEOUT: &str = "--timeout=55s";

pub struct Cluster {
    pub name: &'static str,
    kubectl: Kubectl,
    /// Stands in for Prometheus and Alertmanager.
    watchdog: Option<Watchdog>,
    operator: Child,
    node: NodeProcess,
    // Declared last, because its directory holds the node's store.
    api: ApiServer,
}

impl Cluster {
    /// Starts an empty cluster for one of `sites`, and applies the platform team's manifests.
    pub async fn start(site: &Site, sites: &[Site], sites_ca: &Ca, dns: SocketAddr, ntfy_url: &str) -> Result<Self> {
        let api = ApiServer::start().await?;
        let kubectl = api.kubectl(api.admin());
        definitions::install(&kubectl).await?;
        for namespace in [OPERATOR_NAMESPACE, SERVICE_NAMESPACE, TEAM_NAMESPACE] {
            kubectl.run(&["create", "namespace", namespace]).await?;
        }
        kubectl.run_with(&["apply", "-f", "-"], RBAC).await?;
        let control_ca = Ca::new(&api.dir().join("control"))?;
        control_ca.issue(&[CONTROL_HOST])?;
        let node = start_node(site, api.dir(), sites_ca, &control_ca, dns)?;
        let operator = start_operator(&api)?;
        let manifests = site.manifests(sites, sites_ca, &control_ca, ntfy_url)?;
        kubectl.run_with(&["apply", "-n", SERVICE_NAMESPACE, "-f", "-"], &manifests).await?;
        Ok(Self { name: site.name, kubectl, watchdog: None, operator, node, api })
    }

    /// Also starts the heartbeat.
    pub async fn apply_room(&mut self) -> Result<()> {
        self.kubectl.run_with(&["apply", "-f", "-"], ROOM).await?;
        self.watchdog = Some(Watchdog::start(self.webhook_url().await?));
        Ok(())
    }

    /// Waits until the room is ready and its column PEERS shows `peers`. Returns the table of `kubectl get`.
    pub async fn wait_for_room(&self, peers: &str) -> Result<String> {
        let room = ["federatedroom", ROOM_NAME, "-n", TEAM_NAMESPACE];
        for condition in ["--for=condition=Ready".to_owned(), format!("--for=jsonpath={{.status.peerSummary}}={peers}")]
        {
            let wait = [&["wait", &condition, STATUS_TIMEOUT], &room[..]].concat();
            self.kubectl.run(&wait).await.with_context(|| format!("on {}", self.name))?;
        }
        self.kubectl.run(&[&["get"], &room[..]].concat()).await
    }

    /// Waits until the MucService reports no problem but a missing web client, which the demo does not build.
    pub async fn wait_until_healthy(&self) -> Result<()> {
        let get = ["get", "mucservice/chat", "-n", SERVICE_NAMESPACE, "-o", "jsonpath={.status.problems[*].reason}"];
        eventually_slow(&format!("{} is healthy", self.name), async || {
            let reasons = self.kubectl.run(&get).await?;
            ensure!(reasons.split_whitespace().all(|reason| reason == "WebClientMissing"), "problems: {reasons}");
            Ok(())
        })
        .await
    }

    /// Waits until the room's status has the number of people whom it can page, and the heartbeat has arrived.
    pub async fn wait_until_pageable(&self, people: usize) -> Result<()> {
        for condition in [format!("--for=jsonpath={{.status.pageable}}={people}").as_str(), "--for=condition=Paging"] {
            let wait = ["wait", condition, STATUS_TIMEOUT, "federatedroom", ROOM_NAME, "-n", TEAM_NAMESPACE];
            self.kubectl.run(&wait).await.with_context(|| format!("on {}", self.name))?;
        }
        Ok(())
    }

    pub async fn webhook_url(&self) -> Result<String> {
        self.read_secret("webhook-alerts", "url").await
    }

    pub async fn room_api(&self) -> Result<RoomApi> {
        Ok(RoomApi { url: self.read_secret("api", "url").await?, token: self.read_secret("api", "token").await? })
    }

    /// Waits for a Secret that the operator generates for the room, and reads one key.
    async fn read_secret(&self, suffix: &str, key: &str) -> Result<String> {
        let secret = format!("secret/{ROOM_NAME}-{suffix}");
        let template = format!("--template={{{{.data.{key} | base64decode}}}}");
        let get = ["get", &secret, "-n", TEAM_NAMESPACE, &template];
        eventually_slow(&format!("{} has {secret}", self.name), async || self.kubectl.run(&get).await).await
    }

    /// The kubeconfig file of the cluster's administrator.
    pub fn kubeconfig(&self) -> &Path {
        self.api.admin()
    }

    /// Ends the cluster and deletes its data. Returns the frozen node, because killing it would close its connections,
    /// which would tell the other sites.
    pub async fn destroy_silently(mut self) -> Result<NodeProcess> {
        self.node.child().signal("STOP")?;
        self.operator.kill().await?;
        self.api.shut_down().await?;
        Ok(self.node)
    }

    /// The status of the resources and the last output of the processes, for failure messages.
    pub async fn report(&self) -> String {
        let list = self.kubectl.run(&["get", "mucservices,federatedrooms", "-A", "-o", "json"]).await;
        let list: Value = serde_json::from_str(&list.unwrap_or_default()).unwrap_or_default();
        let statuses: Vec<_> =
            list["items"].as_array().into_iter().flatten().map(|it| it["status"].to_string()).collect();
        format!("=== {}\n{}\n{}\n{}\n", self.name, statuses.join("\n"), self.operator.report(), self.node.report())
    }
}

fn start_operator(api: &ApiServer) -> Result<Child> {
    // A client certificate with the service account's user name gets its RBAC bindings.
    let kubeconfig = api.user(&format!("system:serviceaccount:{OPERATOR_NAMESPACE}:warren-operator"), None)?;
    let args = [&format!("--kubeconfig={}", kubeconfig.display()), "--name=operator", "--admin=127.0.0.1:0"];
    Child::start(node::program("warren-operator", args)?)
}

fn start_node(site: &Site, dir: &Path, sites_ca: &Ca, control_ca: &Ca, dns: SocketAddr) -> Result<NodeProcess> {
    let site_file = |extension| sites_ca.dir().join(format!("{}.{extension}", site.room_domain()));
    let control_file = |extension| control_ca.dir().join(format!("{CONTROL_HOST}.{extension}"));
    Serve::new(&sqlite(&dir.join("rooms.sqlite")))
        .flag("name", site.name)
        .flag("dns", dns)
        .flag("c2s", site.c2s.addr())
        .flag("http", site.http.addr())
        .flag("s2s", site.s2s.addr())
        .path("s2s-cert", site_file("crt"))
        .path("s2s-key", site_file("key"))
        .flag("control", site.control.addr())
        .mutual_tls(&[control_file("crt"), control_file("key"), control_ca.path()])
        .spawn_with_admin()
}
