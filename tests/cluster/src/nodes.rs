//! Starts a local Kubernetes cluster that runs pods, using the `tests/cluster/nodes` script. The container images are
//! built from the binaries on this machine.

use std::{
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
    time::timeout,
};
use warren_testkit::{node, peers::RunDir};

use crate::{audit::AuditLog, programs};

const CRATE_DIR: &str = env!("CARGO_MANIFEST_DIR");
/// The startup timeout, which allows for a busy machine. Startup takes ten seconds on an idle one.
const START_TIMEOUT: Duration = Duration::from_mins(6);
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The source directory of an earlier version of Warren (`WARREN_BEFORE`), with its binaries in `target/ci`.
pub fn earlier_version_dir() -> Option<PathBuf> {
    std::env::var_os("WARREN_BEFORE").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// The directory that `tests/cluster/install-cloudnativepg` prints (`WARREN_CLOUDNATIVEPG`).
pub fn cloudnativepg_dir() -> Option<PathBuf> {
    std::env::var_os("WARREN_CLOUDNATIVEPG").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Whether pods and Services on local nodes have only IPv6 addresses (`IP_FAMILY=ipv6`). The `nodes` script reads the
/// same variable, and rejects an unknown value.
pub fn is_ipv6() -> bool {
    std::env::var_os("IP_FAMILY").is_some_and(|family| family == "ipv6")
}

/// Kubernetes nodes and a control plane. They stop when this value is dropped, or when the test process exits for any
/// reason.
#[derive(Debug)]
pub struct Nodes {
    script: Script,
    admin: PathBuf,
    is_ipv6: bool,
    // Declared last, so that the directory is removed after the nodes have stopped.
    _dir: RunDir,
}

impl Nodes {
    /// Builds the images, starts a cluster of two nodes and waits until it can run pods.
    ///
    /// # Errors
    /// Fails if a component does not start, or if a binary is missing. The error names the binary and how to install
    /// it.
    pub async fn start() -> Result<Self> {
        let begin = Instant::now();
        let dir = RunDir::new()?;
        let images = dir.path().join("images");
        // Build the same images a second time under the registry name `localhost/next`, so that tests can upgrade to
        // them.
        let next = images.join("next");
        tokio::try_join!(build_images(&images), build_warren_images(&next, "localhost/next"))?;
        if let Some(before) = earlier_version_dir() {
            let (bins, out) = (before.join("target/ci"), images.join("before"));
            let build = before.join("images/build");
            // As in a real registry, only the tag tells these images from the current ones.
            run_script(&build.display().to_string(), &[&bins, &out, "localhost/next".as_ref()]).await?;
        }
        warren_testkit::figure!("images built after {:.1} s", begin.elapsed().as_secs_f64());

        let (script, admin) = Script::start("run", &dir, |command| command.arg("2").env("IMAGES", &images)).await?;
        warren_testkit::figure!("nodes ready after {:.1} s", begin.elapsed().as_secs_f64());
        Ok(Self { script, admin: admin.into(), is_ipv6: is_ipv6(), _dir: dir })
    }

    /// Starts the cluster `number` on `network`, with one node.
    pub(crate) async fn start_on(network: &Network, number: u8) -> Result<Self> {
        let dir = RunDir::new()?;
        let (script, admin) = Script::start("run", &dir, |command| {
            Network::configure(command, &network.dir).env("CLUSTER", number.to_string())
        })
        .await?;
        Ok(Self { script, admin: admin.into(), is_ipv6: false, _dir: dir })
    }

    /// The address of the cluster's DNS Service, as `node-init` configures it in the kubelets.
    pub(crate) fn dns_address(&self) -> &'static str {
        if self.is_ipv6 { "fd00:0:96::10" } else { "10.96.0.10" }
    }

    /// The audit log, which records the requests of service accounts outside kube-system.
    pub fn audit(&self) -> AuditLog {
        AuditLog::new(self.script.state.join("node1/audit.log"))
    }

    /// Kills the process `name` without a graceful shutdown. The process runs on the Kubernetes node `node`, in the pod
    /// whose UID is `pod`.
    ///
    /// # Errors
    /// Fails if the node does not exist.
    pub async fn kill(&self, node: &str, pod: &str, name: &str) -> Result<()> {
        self.run(&["kill", node.trim_start_matches("node"), pod, name]).await
    }

    /// Disconnects a node from the network (`down`) or reconnects it (`up`).
    ///
    /// # Errors
    /// Fails if the node does not exist.
    pub async fn set_network(&self, node: &str, state: &str) -> Result<()> {
        self.run(&["cable", node.trim_start_matches("node"), state]).await
    }

    /// Runs `command` in the namespaces of a node.
    ///
    /// # Errors
    /// Fails if the node does not exist, or if the command fails.
    pub async fn exec(&self, node: &str, command: &[&str]) -> Result<()> {
        self.run(&[&["exec", node.trim_start_matches("node")], command].concat()).await
    }

    /// Imports an OCI archive on all nodes.
    ///
    /// # Errors
    /// Fails if the archive is missing or invalid.
    pub async fn load(&self, image: &Path) -> Result<()> {
        self.run(&["load", &image.to_string_lossy()]).await
    }

    async fn run(&self, args: &[&str]) -> Result<()> {
        let mut all = vec![Path::new(args[0]), &self.script.state];
        all.extend(args[1..].iter().map(Path::new));
        run_script(&format!("{CRATE_DIR}/nodes"), &all).await
    }

    /// The administrator's kubeconfig file.
    pub fn admin(&self) -> &Path {
        &self.admin
    }
}

/// An IPv4 network on which several clusters reach each other's node ports, and the servers that a test runs on the
/// host. Drop the clusters first.
#[derive(Debug)]
pub struct Network {
    _script: Script,
    /// Holds the images of all clusters.
    dir: RunDir,
}

impl Network {
    /// The host's address. The cluster of [`Nodes::start`] may run at the same time, and has 10.250.0.0/24.
    pub const HOST: Ipv4Addr = Ipv4Addr::new(10, 251, 0, 1);

    /// Builds the images and creates the network.
    ///
    /// # Errors
    /// Fails if a binary is missing, or if the network exists.
    pub async fn start() -> Result<Self> {
        let dir = RunDir::new()?;
        build_images(dir.path()).await?;
        // Each new cluster imports every image, and none of them runs these.
        for unused in ["prosody.tar", "warren-talk.tar"] {
            std::fs::remove_file(dir.path().join(unused))?;
        }
        let (script, _bridge) = Script::start("network", &dir, |command| Self::configure(command, &dir)).await?;
        Ok(Self { _script: script, dir })
    }

    /// The address of the only node of the cluster `number`, which is between 1 and 9.
    pub fn node_address(number: u8) -> Ipv4Addr {
        let [first, second, third, _] = Self::HOST.octets();
        Ipv4Addr::new(first, second, third, 10 * number + 2)
    }

    fn configure<'a>(command: &'a mut Command, images: &RunDir) -> &'a mut Command {
        command.env("NET", Self::HOST.octets()[1].to_string()).env("IP_FAMILY", "ipv4").env("IMAGES", images.path())
    }
}

/// A running `nodes` script.
#[derive(Debug)]
struct Script {
    process: Child,
    /// The script's state directory.
    state: PathBuf,
}

impl Script {
    /// Starts the script, and returns the line that it prints when it is ready.
    async fn start(
        subcommand: &str,
        dir: &RunDir,
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Result<(Self, String)> {
        // Keep the state directory outside `dir`, because `dir` is removed automatically. The script must remove its
        // state directory itself, after all of its processes have exited.
        let state = dir.path().with_extension("nodes");
        let mut process = configure(Command::new(format!("{CRATE_DIR}/nodes")).arg(subcommand).arg(&state))
            .env("BIN", programs::directory()?)
            // The script stops the cluster when this pipe closes, which also happens if the test process is killed.
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()
            .context("cannot start tests/cluster/nodes")?;
        let mut lines = BufReader::new(process.stdout.take().context("stdout is not piped")?).lines();
        let Ok(line) = timeout(START_TIMEOUT, lines.next_line()).await else {
            bail!("no node is ready after {START_TIMEOUT:?}")
        };
        let line = line?.context("tests/cluster/nodes exited; see its output above")?;
        Ok((Self { process, state }, line))
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        let deadline = Instant::now() + STOP_TIMEOUT;
        while matches!(self.process.try_wait(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

/// Builds Warren's images, and the others that the tests need.
async fn build_images(dir: &Path) -> Result<()> {
    let others = async { run_script(&format!("{CRATE_DIR}/images"), &[dir]).await };
    tokio::try_join!(build_warren_images(dir, "localhost"), others).map(drop)
}

async fn build_warren_images(dir: &Path, registry: &str) -> Result<()> {
    let bins = Path::new(node::binary()?).parent().context("the path of muc-node has no parent")?;
    run_script(&format!("{CRATE_DIR}/../../images/build"), &[bins, dir, registry.as_ref()]).await
}

async fn run_script(path: &str, args: &[&Path]) -> Result<()> {
    let output = Command::new(path).args(args).output().await.with_context(|| format!("cannot run {path}"))?;
    ensure!(output.status.success(), "{path}: {}", String::from_utf8_lossy(&output.stderr).trim_end());
    Ok(())
}
