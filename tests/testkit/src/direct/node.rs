//! Runs a `muc-node` process that serves direct clients on loopback, with local accounts and no transport.

use std::ffi::OsString;
use std::fmt::Write;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use super::{Connector, DirectClient};
use crate::node::{NodeProcess, READY_TIMEOUT, Serve, sqlite};
use crate::peers::{Ca, Port, RunDir};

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
    /// The URL of a shared store, and the node's name on it. The default is a new SQLite file.
    pub store: Option<(String, String)>,
    /// Further flags of `serve`.
    pub args: Vec<OsString>,
    /// Further environment variables.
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
        self.store = Some((url.to_owned(), name.to_owned()));
        self.args.push(format!("--ttl={ttl}").into());
        self
    }

    /// Starts the node and waits until it is ready.
    pub async fn start(self) -> Result<DirectNode> {
        let dir = RunDir::new()?;
        let ca = Ca::new(&dir.path().join("ca"))?;
        ca.issue_server_only(&[self.domain])?;
        let ports = [Port::reserve()?, Port::reserve()?];
        self.write_manifests(dir.path())?;
        let process = self.serve(dir.path(), &ca, &ports).start().await?;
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

    fn serve(&self, dir: &Path, ca: &Ca, [starttls, direct_tls]: &[Port; 2]) -> Serve {
        let mut serve = match &self.store {
            Some((url, name)) => Serve::new(url).member(name),
            None => Serve::new(&sqlite(&dir.join("rooms.sqlite"))),
        };
        if self.applies_manifests {
            serve = serve.path("manifests", dir.join("site.yaml"));
        }
        let file = |extension| ca.dir().join(format!("{}.{extension}", self.domain));
        serve = serve.flag("c2s", starttls.addr()).flag("c2s-tls", direct_tls.addr());
        serve = serve.path("c2s-cert", file("crt")).path("c2s-key", file("key")).text_log().args(&self.args);
        // Nodes would otherwise compete for the default HTTP port. A flag in `args` overrides this.
        serve = serve.env(&[("WARREN_HTTP", "off".into())]).env(&self.env);
        serve.binary(self.binary).ready_within(self.ready_timeout)
    }
}

/// A [`NodeProcess`] that serves direct clients.
#[derive(Debug)]
pub struct DirectNode {
    process: NodeProcess,
    config: DirectConfig,
    /// The ports for STARTTLS and direct TLS.
    ports: [Port; 2],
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
        self.ports[0].addr()
    }

    /// The address of the direct TLS listener.
    pub fn tls_addr(&self) -> SocketAddr {
        self.ports[1].addr()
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
}
