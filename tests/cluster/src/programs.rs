//! Locates the Kubernetes binaries.

use std::{path::PathBuf, process::Command, sync::OnceLock};

use anyhow::{Context, Result, bail, ensure};

/// The script that downloads the binaries. With `--where`, it prints their directory.
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/programs");

/// The paths of the binaries that `make cluster-tools` downloads. The same directory also holds the binaries that run
/// local Kubernetes nodes.
#[derive(Clone, Copy, Debug)]
pub struct Programs {
    /// The API server.
    pub kube_apiserver: &'static str,
    /// The API server's data store.
    pub etcd: &'static str,
    /// The kubectl that matches the API server's version.
    pub kubectl: &'static str,
    /// The Helm client.
    pub helm: &'static str,
}

impl Programs {
    /// Finds the binaries in the directory `TESTCLUSTER_BIN` if it is set, or else in the download cache.
    ///
    /// # Errors
    /// Fails if a binary is missing. The error names the Makefile target that downloads it.
    pub fn find() -> Result<Self> {
        static FOUND: OnceLock<Programs> = OnceLock::new();
        if let Some(found) = FOUND.get() {
            return Ok(*found);
        }
        let dir = directory()?;
        let path = |name: &str| -> Result<&'static str> {
            let path = dir.join(name);
            if !path.is_file() {
                bail!("{name} is not in {}: `make cluster-tools` fetches it", dir.display());
            }
            let path = path.into_os_string().into_string();
            Ok(path.map_err(|path| anyhow::anyhow!("{} is not UTF-8", path.display()))?.leak())
        };
        let found = Self {
            kube_apiserver: path("kube-apiserver")?,
            etcd: path("etcd")?,
            kubectl: path("kubectl")?,
            helm: path("helm")?,
        };
        Ok(*FOUND.get_or_init(|| found))
    }
}

/// Returns the path of `argocd`, `redis-server` or `traefik`. The first call on a machine installs them.
///
/// # Errors
/// Fails if they cannot be installed.
pub fn nightly_tool(name: &str) -> Result<&'static str> {
    tool("nightly", name)
}

/// Returns the path of another Helm than [`Programs::helm`]. The first call on a machine installs it.
///
/// # Errors
/// Fails if it cannot be installed.
pub fn helm_of_version(version: &str) -> Result<&'static str> {
    tool(&format!("helm-{version}"), "helm")
}

fn tool(set: &str, name: &str) -> Result<&'static str> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/tools");
    let output = Command::new(script).arg(set).output().with_context(|| format!("cannot run {script}"))?;
    ensure!(output.status.success(), "{script} {set}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(format!("{}/{name}", String::from_utf8(output.stdout)?.trim_end()).leak())
}

/// The directory in which the binaries are expected. It may not exist.
pub(crate) fn directory() -> Result<PathBuf> {
    if let Some(dir) = std::env::var_os("TESTCLUSTER_BIN").filter(|dir| !dir.is_empty()) {
        return Ok(dir.into());
    }
    let output = Command::new(SCRIPT).arg("--where").output().with_context(|| format!("cannot run {SCRIPT}"))?;
    ensure!(output.status.success(), "{SCRIPT} --where: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim_end().into())
}
