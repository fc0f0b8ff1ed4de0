//! Follows docs/offline.md on pods, from a private registry. `tests/scripts/offline-releases` prepares the releases.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use warren_cluster::{Capability, Cluster, eventually};

use super::world::{self, World, within};

const PAGE: &str = include_str!("../../../../docs/offline.md");
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The release that `make test-offline` builds.
const EARLIER_VERSION: &str = "0.5.0";
/// An address on the bridge of `tests/cluster/nodes`.
const HOST: &str = "10.250.0.100";
const ROOM: &str = "apiVersion: warren.chat/API
kind: FederatedRoom
metadata: {name: NAME}
spec: {serviceRef: {name: chat}, title: Engine room}
";

#[test]
#[ignore = "needs root, containerd and releases: make test-offline"]
fn site_is_upgraded_and_installed_from_a_private_registry() {
    world::scenario_longer(Duration::from_mins(20), async |cluster| {
        cluster.require(&[Capability::Machines])?;
        world::delete_crds(cluster).await?;
        let system = World::new(cluster, "operator").await?;
        let chat = World::new(cluster, "offline").await?;
        let registry = Registry::start(cluster, &system).await?;
        let current = format!("warren-{VERSION}-*");

        registry.follow(&chat, "earlier", PAGE, &["skopeo copy", "helm install"]).await?;
        check_images(&system, &chat, EARLIER_VERSION).await?;
        add_room(&chat, "v1alpha1", "old").await?;

        registry.follow(&chat, &current, PAGE, &["openssl dgst", "skopeo copy", "helm upgrade"]).await?;
        check_images(&system, &chat, VERSION).await?;
        let fields = "-o=jsonpath={.apiVersion} {.spec.title}";
        let room = chat.kubectl(&["get", "federatedrooms.v1.warren.chat", "old", fields]).await?;
        ensure!(room == "warren.chat/v1 Engine room", "{room}");
        add_room(&chat, "v1", "new").await?;
        chat.helm(&["test", "chat", "--timeout=90s"]).await?;

        chat.remove_site("chat").await?;
        system.uninstall().await?;
        within(60, chat.delete()).await?;
        world::delete_crds(cluster).await?;
        let chat = World::new(cluster, "fresh").await?;
        registry.follow(&chat, &current, PAGE, &["skopeo copy", "helm install"]).await?;
        check_images(&system, &chat, VERSION).await?;
        chat.remove_site("chat").await?;
        // The audit log now also has the requests of the first operator after its uninstallation.
        system.remove("warren").await?;
        tokio::try_join!(within(60, chat.delete()), within(60, system.delete()))?;
        world::delete_crds(cluster).await
    });
}

async fn add_room(chat: &World, api: &str, name: &str) -> Result<()> {
    chat.apply(&ROOM.replace("API", api).replace("NAME", name)).await?;
    chat.shell(&format!("kubectl wait froom/{name} --for=condition=Ready --timeout=60s")).await.map(drop)
}

/// A registry with TLS, in a network namespace that reaches only the cluster's machines.
struct Registry {
    process: Child,
    dir: TempDir,
    /// The cluster's CA, which its container runtimes trust.
    ca: PathBuf,
    operator_namespace: String,
}

impl Registry {
    async fn start(cluster: &Cluster, system: &World) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let ca = cluster.admin().with_file_name("ca.crt");
        let config = format!(
            "{{version: 0.1, log: {{level: error, accesslog: {{disabled: true}}}}, storage: {{filesystem: {{rootdirectory: data}}}}, \
             http: {{addr: '{HOST}:443', tls: {{certificate: tls.crt, key: tls.key}}}}}}"
        );
        std::fs::write(dir.path().join("config.yaml"), config)?;
        let script = format!(
            "openssl req -x509 -CA $0 -CAkey ${{0%.crt}}.key -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
               -subj /CN=registry -addext subjectAltName=IP:{HOST} -keyout tls.key -out tls.crt 2> /dev/null
             ip link add eth0 type veth peer name warren-k250.r netns $PPID
             nsenter -t $PPID -n ip link set warren-k250.r master warren-k250 up
             ip addr add {HOST}/24 dev eth0; ip link set eth0 up; ip link set lo up
             exec docker-registry serve config.yaml"
        );
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-ec", &script]).arg(&ca).current_dir(&dir).stdin(Stdio::null());
        let process = command.kill_on_drop(true).spawn()?;
        let probe = format!("curl -sSf --noproxy '*' --cacert {} https://{HOST}/v2/", ca.display());
        eventually("the registry answers", async || system.shell(&probe).await).await?;
        Ok(Self { process, dir, ca, operator_namespace: system.name().to_owned() })
    }

    /// Runs the blocks of `page` that contain the texts in `steps`, in one shell in the directory `release`.
    async fn follow(&self, chat: &World, release: &str, page: &str, steps: &[&str]) -> Result<()> {
        let releases = std::env::var("WARREN_RELEASES").context("run `make test-offline`")?;
        let mut script = format!("cd {releases}/{release}; export SSL_CERT_FILE={}\n", self.ca.display());
        for step in steps {
            let block = page.split("```").skip(1).step_by(2).find(|block| block.contains(step));
            let (_language, commands) = block.and_then(|block| block.split_once('\n')).context(step.to_string())?;
            script += commands;
        }
        let script = script.replace("registry.ship.example", HOST).replace("warren-system", &self.operator_namespace);
        // The cluster's volumes are small.
        let script = script.replace("storage.size=10Gi", "storage.size=1Gi");
        let file = self.dir.path().join("script");
        std::fs::write(&file, script)?;
        let pid = self.process.id().context("the registry has exited")?;
        let command = format!("nsenter -t {pid} -n bash -ex {}", file.display());
        chat.shell_within(Duration::from_mins(7), &command).await.map(drop)
    }
}

/// Waits until all running pods have Warren's images of `version`, or PostgreSQL's, from the registry.
async fn check_images(system: &World, chat: &World, version: &str) -> Result<()> {
    let list = ["get", "pods", "--field-selector=status.phase=Running", "-o=jsonpath={..spec.containers[*].image}"];
    eventually("only the release's images run", async || {
        let images = [system.kubectl(&list).await?, chat.kubectl(&list).await?].join(" ");
        let mut images: Vec<_> = images.split_whitespace().collect();
        images.sort_unstable();
        images.dedup();
        let expected = [format!("muc-node:{version}"), "postgres:17".into(), format!("warren-operator:{version}")];
        ensure!(images == expected.map(|name| format!("{HOST}/warren/{name}")), "{images:?}");
        Ok(())
    })
    .await
}
