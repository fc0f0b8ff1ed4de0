//! Runs a `muc-node` process that serves direct clients on loopback, with local accounts and no transport.

use std::ffi::OsString;
use std::fmt::Write;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use super::{Connector, DirectClient};
use crate::node::{NodeProcess, READY_TIMEOUT, program};
use crate::peers::{Ca, Port, RunDir, child::Program};

/// The domain of the accounts.
pub const DOMAIN: &str = "wonderland.lit";
/// The domain of the rooms.
pub const SERVICE: &str = "rooms.wonderland.lit";
/// A declared room that is open to all.
pub const ROOM: &str = "rabbithole@rooms.wonderland.lit";
/// The password of every account.
pub const PASSWORD: &str = "curiouser-and-curiouser";

/// The configuration of a [`DirectNode`]. The default has the accounts `alice`, `hatter` and `hare`, and requires TLS.
#[derive(Clone, Debug)]
pub struct DirectConfig {
    /// The `muc-node` to run, such as that of an earlier release. The default is this build's.
    pub binary: Option<&'static str>,
    /// The domain of the accounts. The rooms are at its subdomain `rooms`.
    pub domain: &'static str,
    /// The accounts' names, each optionally followed by groups in parentheses.
    pub accounts: Vec<String>,
    /// Further lines of `spec.clients`, in YAML without indentation, such as `guests: Open`.
    pub clients: Vec<String>,
    /// Further lines of the MucService's `spec`.
    pub service: Vec<String>,
    /// Further manifests.
    pub manifests: String,
    /// Whether the node applies the manifests. Otherwise it serves what another node has stored.
    pub applies_manifests: bool,
    /// The URL of a shared store. The default is a new SQLite file.
    pub store: Option<String>,
    /// Further flags of `serve`.
    pub args: Vec<OsString>,
    /// Further environment variables. Unlike a flag, an earlier release ignores one that it does not know.
    pub env: Vec<(&'static str, OsString)>,
    /// The time allowed for the first start.
    pub ready_timeout: Duration,
}

impl Default for DirectConfig {
    fn default() -> Self {
        Self {
            binary: None,
            domain: DOMAIN,
            accounts: ["alice", "hatter", "hare"].map(str::to_owned).into(),
            clients: Vec::new(),
            service: Vec::new(),
            manifests: String::new(),
            applies_manifests: true,
            store: None,
            args: Vec::new(),
            env: Vec::new(),
            ready_timeout: READY_TIMEOUT,
        }
    }
}

impl DirectConfig {
    /// Adds a line to `spec.clients`.
    #[must_use]
    pub fn clients(mut self, line: &str) -> Self {
        self.clients.push(line.to_owned());
        self
    }

    /// Adds a line to the MucService's `spec`.
    #[must_use]
    pub fn service(mut self, line: &str) -> Self {
        self.service.push(line.to_owned());
        self
    }

    /// Makes the node a member, called `name`, of the cluster on the PostgreSQL database at `url`.
    #[must_use]
    pub fn shared_store(mut self, url: &str, name: &str, ttl: &str) -> Self {
        self.store = Some(url.to_owned());
        self.args.extend(["--name", name, "--ttl", ttl, "--mesh", "127.0.0.1:0", "--mesh-plaintext"].map(Into::into));
        self
    }

    /// Starts the node and waits until it is ready.
    pub async fn start(self) -> Result<DirectNode> {
        let dir = RunDir::new()?;
        let ca = Ca::new(&dir.path().join("ca"))?;
        ca.issue_server_only(&[self.domain])?;
        let ports = [Port::reserve()?, Port::reserve()?, Port::reserve()?];
        self.write_manifests(dir.path())?;
        let program = self.program(dir.path(), &ca, &ports)?;
        let process = NodeProcess::start_within(self.ready_timeout, program, ports[0].addr()).await?;
        Ok(DirectNode { process, config: self, ports, ca, dir })
    }

    fn write_manifests(&self, dir: &Path) -> Result<()> {
        let block = |indent: &str, lines: &[String], suffix: &str| {
            lines
                .iter()
                .try_fold(String::new(), |mut text, line| writeln!(text, "{indent}{line}{suffix}").map(|()| text))
        };
        let accounts = block("    ", &self.accounts, &format!(":{PASSWORD}"))?;
        let (service, clients) = (block("  ", &self.service, "")?, block("    ", &self.clients, "")?);
        let domain = self.domain;
        let head = |kind, name| {
            format!("---\napiVersion: warren.chat/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec:\n")
        };
        let text = [
            format!(
                "apiVersion: v1\nkind: Secret\nmetadata: {{name: accounts}}\nstringData:\n  accounts: |\n{accounts}"
            ),
            head("MucService", "rooms"),
            format!("  domain: rooms.{domain}\n  homeDomains: [{domain}]\n{service}  clients:\n    domain: {domain}\n"),
            format!("    accountsSecretRef: {{name: accounts, key: accounts}}\n{clients}"),
            head("FederatedRoom", "rabbithole"),
            format!("  serviceRef: {{name: rooms}}\n---\n{}", self.manifests),
        ];
        Ok(std::fs::write(dir.join("site.yaml"), text.concat())?)
    }

    fn program(&self, dir: &Path, ca: &Ca, ports: &[Port; 3]) -> Result<Program> {
        let store = self.store.clone().unwrap_or_else(|| format!("sqlite:{}", dir.join("rooms.sqlite").display()));
        let mut node = program("muc-node", ["--log-format", "text", "serve", "--store", &store])?;
        node.name = self.binary.unwrap_or(node.name);
        for (flag, port) in ["--admin", "--c2s", "--c2s-tls"].into_iter().zip(ports) {
            node.args.extend([flag.into(), port.addr().to_string().into()]);
        }
        let file = |extension| ca.dir().join(format!("{}.{extension}", self.domain));
        let files = [("--manifests", dir.join("site.yaml")), ("--c2s-cert", file("crt")), ("--c2s-key", file("key"))];
        let files = files.into_iter().skip(usize::from(!self.applies_manifests));
        node.args.extend(files.flat_map(|(flag, path)| [flag.into(), path.into_os_string()]));
        node.args.extend_from_slice(&self.args);
        // Nodes would otherwise compete for the default HTTP port. A flag in `args` overrides this.
        node.env.push(("WARREN_HTTP", "off".into()));
        node.env.extend_from_slice(&self.env);
        Ok(node)
    }
}

/// A [`NodeProcess`] that serves direct clients.
#[derive(Debug)]
pub struct DirectNode {
    process: NodeProcess,
    config: DirectConfig,
    /// The ports for the admin listener, STARTTLS and direct TLS.
    ports: [Port; 3],
    ca: Ca,
    dir: RunDir,
}

impl Deref for DirectNode {
    type Target = NodeProcess;

    fn deref(&self) -> &NodeProcess {
        &self.process
    }
}

impl DerefMut for DirectNode {
    fn deref_mut(&mut self) -> &mut NodeProcess {
        &mut self.process
    }
}

impl DirectNode {
    /// The address of the listener that offers STARTTLS.
    pub fn addr(&self) -> SocketAddr {
        self.ports[1].addr()
    }

    /// The address of the direct TLS listener.
    pub fn tls_addr(&self) -> SocketAddr {
        self.ports[2].addr()
    }

    /// The CA that has issued the node's certificate.
    pub fn ca(&self) -> &Ca {
        &self.ca
    }

    /// The path of the SQLite store.
    pub fn store(&self) -> PathBuf {
        self.dir.path().join("rooms.sqlite")
    }

    /// A connector that uses STARTTLS.
    pub fn connector(&self) -> Result<Connector> {
        Connector::starttls(self.addr(), self.config.domain, self.ca.pem())
    }

    /// Logs a configured account in over STARTTLS.
    pub async fn login(&self, name: &str) -> Result<DirectClient> {
        self.connector()?.login(name, PASSWORD).await.with_context(|| self.report())
    }

    /// Changes the manifests, and sends SIGHUP to reload them.
    pub fn reconfigure(&mut self, change: impl FnOnce(&mut DirectConfig)) -> Result<()> {
        change(&mut self.config);
        self.config.write_manifests(self.dir.path())?;
        self.child().signal("HUP")
    }

    /// Restarts a stopped or killed node with the same store and ports, and waits until it is ready.
    pub async fn start_again(&mut self) -> Result<()> {
        self.process.restart(self.config.program(self.dir.path(), &self.ca, &self.ports)?).await
    }

    /// Like [`Self::start_again`], with another `muc-node` from now on.
    pub async fn start_again_with(&mut self, binary: &'static str) -> Result<()> {
        self.config.binary = Some(binary);
        self.start_again().await
    }
}
