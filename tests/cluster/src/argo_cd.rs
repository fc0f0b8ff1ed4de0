//! Runs Argo CD's controllers as local processes, and evaluates Warren's health checks with its command line.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tokio::{net::TcpStream, process::Command};
use warren_testkit::peers::{Child, Port, RunDir, child::Program};

use crate::{
    Cluster,
    definitions::install_schemaless,
    eventually_slow,
    programs::{self, nightly_tool},
};

const HEALTH_CHECKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../integrations/argo-cd/health.yaml");
/// Argo CD must use only the clusters that a test registers.
const SETTINGS: &str = "
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: argocd}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: argocd-cm, labels: {app.kubernetes.io/part-of: argocd}}
  data: {cluster.inClusterEnabled: 'false'}
- apiVersion: v1
  kind: Secret
  metadata: {name: argocd-secret, labels: {app.kubernetes.io/part-of: argocd}}
  stringData: {server.secretkey: test}
- apiVersion: argoproj.io/v1alpha1
  kind: AppProject
  metadata: {name: default}
  spec:
    sourceRepos: ['*']
    destinations: [{server: '*', namespace: '*'}]
    clusterResourceWhitelist: [{group: '*', kind: '*'}]
";

/// Returns the health of a resource in YAML or JSON, as "STATUS MESSAGE".
///
/// # Errors
/// Fails if the kind has no health check, or if the check fails.
pub async fn health(resource: &str) -> Result<String> {
    let dir = RunDir::new()?;
    let file = dir.path().join("resource.yaml");
    std::fs::write(&file, resource)?;
    let mut argocd = Command::new(nightly_tool("argocd")?);
    argocd.args(["admin", "settings", "resource-overrides", "health", "--argocd-cm-path", HEALTH_CHECKS]).arg(file);
    let output = argocd.env("HOME", dir.path()).output().await?;
    let text = String::from_utf8_lossy(&output.stdout);
    let (_, result) = text.split_once("STATUS: ").with_context(|| format!("no health in {output:?}"))?;
    Ok(result.replacen("\nMESSAGE:", "", 1).trim_end().to_owned())
}

/// Redis, the repository server and the controllers for Applications and ApplicationSets.
#[derive(Debug)]
pub struct ArgoCd {
    processes: Vec<Child>,
    ports: Vec<Port>,
    dir: RunDir,
}

impl ArgoCd {
    /// Starts Argo CD with Warren's health checks in the namespace `argocd`, and registers `cluster` under all `names`.
    ///
    /// # Errors
    /// Fails if a program is missing or does not start.
    pub async fn start(cluster: &Cluster, names: &[&str]) -> Result<Self> {
        let mut argo = Self { processes: Vec::new(), ports: Vec::new(), dir: RunDir::new()? };
        configure(cluster, &argo.dir.path().join("kubeconfig"), names).await?;

        let redis = argo.port()?;
        argo.spawn("redis-server", "", &format!("--bind 127.0.0.1 --port {redis} --save "))?;
        let redis = format!("--redis=127.0.0.1:{redis}");
        let port = argo.port()?;
        let metrics = format!("--metrics-address=127.0.0.1 --metrics-port={}", argo.port()?);
        let args = format!("{redis} {metrics} --address=127.0.0.1 --port={port} --disable-tls");
        argo.spawn("argocd", "argocd-repo-server", &args)?;
        eventually_slow("the repository server listens", async || Ok(TcpStream::connect(("127.0.0.1", port)).await?))
            .await
            .with_context(|| argo.report())?;

        let server = format!("127.0.0.1:{port} --repo-server-plaintext");
        let args = format!("{redis} --repo-server={server} --persist-resource-health --metrics-port={}", argo.port()?);
        argo.spawn("argocd", "argocd-application-controller", &args)?;
        let args = format!("--argocd-repo-server={server} --metrics-addr=0 --probe-addr=0 --webhook-addr=127.0.0.1:0");
        argo.spawn("argocd", "argocd-applicationset-controller", &args)?;
        Ok(argo)
    }

    /// The last lines of each process's output.
    pub fn report(&self) -> String {
        self.processes.iter().map(Child::report).collect()
    }

    fn port(&mut self) -> Result<u16> {
        let port = Port::reserve()?;
        let number = port.number();
        self.ports.push(port);
        Ok(number)
    }

    fn spawn(&mut self, program: &str, component: &str, args: &str) -> Result<()> {
        let dir = self.dir.path();
        let path = format!("{}:{}", programs::directory()?.display(), std::env::var("PATH")?);
        let env = vec![
            ("ARGOCD_BINARY_NAME", component.into()),
            ("ARGOCD_GPG_ENABLED", "false".into()),
            ("ARGOCD_PLUGINSOCKFILEPATH", dir.into()),
            ("ARGOCD_ASK_PASS_SOCK", dir.join("askpass").into()),
            ("KUBECONFIG", dir.join("kubeconfig").into()),
            ("HOME", dir.into()),
            ("TMPDIR", dir.into()),
            ("PATH", path.into()),
        ];
        let args = args.split(' ').map(Into::into).collect();
        let program =
            Program { name: nightly_tool(program)?, packages: "tests/scripts/tools nightly", args, env, logs: vec![] };
        self.processes.push(Child::start(program)?);
        Ok(())
    }
}

/// Creates Argo CD's objects, and a `kubeconfig` for their namespace.
async fn configure(cluster: &Cluster, kubeconfig: &Path, names: &[&str]) -> Result<()> {
    std::fs::copy(cluster.admin(), kubeconfig)?;
    let kubectl = cluster.kubectl_as(kubeconfig);
    kubectl.run(&["config", "set-context", "--current", "--namespace=argocd"]).await?;
    let kinds = [
        ("Application", "applications", false),
        ("ApplicationSet", "applicationsets", true),
        ("AppProject", "appprojects", false),
    ];
    install_schemaless(&kubectl, "argoproj.io", "v1alpha1", "Namespaced", &kinds).await?;
    kubectl.run_with(&["create", "-f", "-"], SETTINGS).await?;
    kubectl.run(&["patch", "configmap", "argocd-cm", "--patch-file", HEALTH_CHECKS]).await?;

    let config: Value = serde_json::from_str(&kubectl.run(&["config", "view", "--flatten", "-o=json"]).await?)?;
    let server = &config["clusters"][0]["cluster"];
    let user = &config["users"][0]["user"];
    let access = json!({"tlsClientConfig": {
        "caData": server["certificate-authority-data"],
        "certData": user["client-certificate-data"],
        "keyData": user["client-key-data"],
    }});
    for name in names {
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "labels": {"argocd.argoproj.io/secret-type": "cluster"}},
            "stringData": {"name": name, "server": server["server"], "config": access.to_string()},
        });
        kubectl.run_with(&["create", "-f", "-"], &secret.to_string()).await?;
    }
    Ok(())
}
