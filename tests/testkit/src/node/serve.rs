//! The command line of `muc-node serve`. The fixtures of the tests and benchmarks start their nodes through it.

use std::ffi::OsString;
use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use warren_test_netns::Host;

use super::{NodeProcess, READY_TIMEOUT, program};
use crate::peers::child::Program;
use crate::peers::{Ca, Port};

/// A port of loopback that the node chooses, and then logs.
const ANY_PORT: &str = "127.0.0.1:0";

/// How to start a node. A flag replaces any earlier one of the same name.
#[derive(Clone, Debug)]
pub struct Serve {
    /// The default is this build's `muc-node`.
    binary: Option<&'static str>,
    store: String,
    args: Vec<OsString>,
    env: Vec<(&'static str, OsString)>,
    niceness: u8,
    host: Option<Host>,
    pub(super) admin: Option<SocketAddr>,
    pub(super) ready_timeout: Duration,
}

/// The URL of a SQLite store.
pub fn sqlite(file: &Path) -> String {
    format!("sqlite:{}", file.display())
}

impl Serve {
    /// A node on the store at this URL. It has only the configuration that the store already holds.
    pub fn new(store: &str) -> Self {
        Self {
            binary: None,
            store: store.to_owned(),
            args: vec![format!("--admin={ANY_PORT}").into()],
            env: Vec::new(),
            niceness: 0,
            host: None,
            admin: None,
            ready_timeout: READY_TIMEOUT,
        }
    }

    #[must_use]
    pub fn store(self, url: &str) -> Self {
        Self { store: url.to_owned(), ..self }
    }

    /// Adds arguments. Only a flag of the form `--NAME=VALUE` can be replaced later.
    #[must_use]
    pub fn args(mut self, args: impl IntoIterator<Item: Into<OsString>>) -> Self {
        let args: Vec<OsString> = args.into_iter().map(Into::into).collect();
        for arg in &args {
            let prefix = format!("{}=", arg.to_string_lossy().split('=').next().unwrap_or_default());
            self.args.retain(|old| !old.to_string_lossy().starts_with(&prefix));
        }
        self.args.extend(args);
        self
    }

    /// Sets `--NAME=VALUE`.
    #[must_use]
    pub fn flag(self, name: &str, value: impl Display) -> Self {
        self.args([format!("--{name}={value}")])
    }

    #[must_use]
    pub fn path(self, name: &str, path: impl AsRef<Path>) -> Self {
        self.flag(name, path.as_ref().display())
    }

    /// On PostgreSQL, joins the store's other nodes under this name, without TLS. Has no effect on SQLite.
    #[must_use]
    pub fn member(self, name: &str) -> Self {
        if !self.store.starts_with("postgres") {
            return self;
        }
        self.flag("name", name).flag("mesh", ANY_PORT).args(["--mesh-plaintext"])
    }

    /// Takes its configuration from a control listener without TLS, at a port that the node logs.
    #[must_use]
    pub fn controlled(self) -> Self {
        self.flag("control", ANY_PORT).args(["--control-plaintext"])
    }

    /// Secures the mesh and the control listener with this certificate, key and CA.
    #[must_use]
    pub fn mutual_tls(self, [cert, key, ca]: &[PathBuf; 3]) -> Self {
        self.path("tls-cert", cert).path("tls-key", key).path("tls-ca", ca)
    }

    /// Logs plain text instead of JSON.
    #[must_use]
    pub fn text_log(self) -> Self {
        self.flag("log-format", "text")
    }

    /// Runs another `muc-node`, such as that of an earlier release.
    #[must_use]
    pub fn binary(self, binary: impl Into<Option<&'static str>>) -> Self {
        Self { binary: binary.into(), ..self }
    }

    #[must_use]
    pub fn env(mut self, variables: &[(&'static str, OsString)]) -> Self {
        self.env.extend_from_slice(variables);
        self
    }

    #[must_use]
    pub fn nice(self, niceness: u8) -> Self {
        Self { niceness, ..self }
    }

    /// Runs the node in the network namespace of `host`.
    #[must_use]
    pub fn on(self, host: Option<&Host>) -> Self {
        Self { host: host.cloned(), ..self }
    }

    #[must_use]
    pub fn admin(self, addr: SocketAddr) -> Self {
        Self { admin: Some(addr), ..self.flag("admin", addr) }
    }

    #[must_use]
    pub fn ready_within(self, ready_timeout: Duration) -> Self {
        Self { ready_timeout, ..self }
    }

    /// Starts the node, and waits until it is ready.
    pub async fn start(self) -> Result<NodeProcess> {
        let mut node = self.spawn_with_admin()?;
        node.wait_until_ready().await?;
        Ok(node)
    }

    /// Starts the node without waiting, with an admin listener whose address is known at once.
    pub fn spawn_with_admin(self) -> Result<NodeProcess> {
        if self.admin.is_some() {
            return NodeProcess::launch(self, None);
        }
        // A port that is reserved on loopback is free on the node's own host too.
        let port = Port::reserve()?;
        let ip = self.host.as_ref().map_or(Ipv4Addr::LOCALHOST.into(), |host| host.addr().into());
        NodeProcess::launch(self.admin(SocketAddr::new(ip, port.number())), Some(port))
    }

    /// Starts the node without waiting, for a test of the start itself.
    pub fn spawn(self) -> NodeProcess {
        NodeProcess::launch(self, None).expect("muc-node starts")
    }

    pub fn program(&self) -> Result<Program> {
        let mut node = program("muc-node", ["serve", "--store", &self.store])?;
        node.name = self.binary.unwrap_or(node.name);
        node.args.extend_from_slice(&self.args);
        node.env.clone_from(&self.env);
        if self.niceness > 0 {
            node = node.through("nice", ["-n", &self.niceness.to_string()]);
        }
        Ok(match &self.host {
            Some(host) => node.on(host),
            None => node,
        })
    }
}

/// The flags for a node that serves `domain` in S2S mode and listens on `port`. Without a CA, the node can use only
/// dialback.
pub fn s2s_args(port: SocketAddr, dns: SocketAddr, ca: Option<&Ca>, domain: &str) -> Result<Vec<OsString>> {
    let mut args = vec![format!("--s2s={port}"), format!("--dns={dns}")];
    if let Some(ca) = ca {
        ca.issue_server_only(&[domain])?;
        let name = ca.dir().join(domain);
        args.push(format!("--s2s-cert={}.crt", name.display()));
        args.push(format!("--s2s-key={}.key", name.display()));
        args.push(format!("--s2s-ca={}", ca.path().display()));
    }
    Ok(args.into_iter().map(Into::into).collect())
}
