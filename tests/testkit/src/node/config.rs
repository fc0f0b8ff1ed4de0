//! Configures and launches a `muc-node` process.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use warren_test_netns::Host;

use super::{Config, Node, NodeProcess, SharedStore, TransportMode, program};
use crate::peers::{ComponentAccess, Port, Site, child::Program};

impl Config {
    /// The site that the node belongs to.
    pub fn site(&self) -> Site {
        self.site
    }

    /// Replaces `old` with `new` in the manifests. Starting the node fails unless `old` occurs exactly once.
    #[must_use]
    pub fn replace(mut self, old: &str, new: &str) -> Self {
        let found: usize = self.manifests.iter().map(|(_, text)| text.matches(old).count()).sum();
        if found == 1 {
            self.manifests.iter_mut().for_each(|(_, text)| *text = text.replace(old, new));
        } else {
            self.errors.push(format!("{old:?} occurs {found} times in the manifests of {:?}", self.site));
        }
        self
    }

    /// Adapts the manifests to three sites. The rooms of Denmark and Verona both federate with Wonderland's room, which
    /// relays between them. `peer` is Wonderland's FederationPeer manifest for Denmark, and serves as the template for
    /// Verona's.
    pub(super) fn for_three_sites(self, peer: &str) -> Self {
        let vouch = "domains: [wonderland.lit]";
        match self.site {
            Site::Wonderland => self.with("verona.yaml", denmark_to_verona(peer)),
            Site::Denmark => self.replace(vouch, "domains: [wonderland.lit, verona.lit]"),
            Site::Verona => self.replace(vouch, "domains: [wonderland.lit, denmark.lit]"),
        }
    }

    /// Runs another `muc-node`, such as that of an earlier release. The manifests get the API version that it knows.
    #[must_use]
    pub fn binary(mut self, path: &'static str) -> Self {
        for (_, text) in &mut self.manifests {
            *text = text.replace("warren.chat/v1\n", "warren.chat/v1alpha1\n");
        }
        self.binary = Some(path);
        self
    }

    /// Adds a manifest file.
    #[must_use]
    pub fn with(mut self, file: &'static str, text: String) -> Self {
        self.manifests.push((file, text));
        self
    }

    /// Connects to the XMPP server through `addr`, which is usually a proxy. Valid only in component mode.
    #[must_use]
    pub fn through(mut self, addr: SocketAddr) -> Self {
        match &mut self.mode {
            TransportMode::Component(access) => access.addr = addr,
            TransportMode::S2s(_) => self.errors.push("a node in S2S mode has no component connection".to_owned()),
        }
        self
    }

    /// In S2S mode, listens on `port` instead of the port of the site's first node.
    #[must_use]
    pub fn s2s_port(mut self, port: &Port) -> Self {
        self.update_s2s_address("--s2s", |_| port.addr());
        self
    }

    /// Accepts direct clients on `port`. The manifests must also set `spec.clients`.
    #[must_use]
    pub fn client_port(mut self, port: &Port) -> Self {
        self.listeners.push(("--c2s", port.addr()));
        self
    }

    /// Serves the web client and files on `port`.
    #[must_use]
    pub fn http_port(mut self, port: &Port) -> Self {
        self.listeners.push(("--http", port.addr()));
        self
    }

    /// In S2S mode, resolves other servers through this DNS server.
    #[must_use]
    pub fn dns_server(mut self, dns: SocketAddr) -> Self {
        self.update_s2s_address("--dns", |_| dns);
        self
    }

    fn update_s2s_address(&mut self, flag: &str, change: impl FnOnce(SocketAddr) -> SocketAddr) {
        if let TransportMode::S2s(args) = &mut self.mode
            && let Some(index) = args.iter().position(|arg| arg == flag)
            && let Some(addr) = args[index + 1].to_str().and_then(|addr| addr.parse().ok())
        {
            args[index + 1] = change(addr).to_string().into();
        }
    }

    /// Makes the node use the PostgreSQL database at `url`, which it shares with other nodes. `node` is this node's
    /// name. If this node sends no heartbeat for `ttl`, another node takes over its rooms.
    #[must_use]
    pub fn shared_store(mut self, url: &str, node: &str, ttl: &str) -> Self {
        self.shared = Some(SharedStore { url: url.to_owned(), node: node.to_owned(), ttl: ttl.to_owned() });
        self
    }

    /// Runs the node in the network namespace `host`, and makes it accept S2S streams on all addresses of that
    /// namespace. The XMPP server, the DNS server and the database must be reachable from there: see
    /// [`Config::through`], [`Config::dns_server`] and [`Config::shared_store`].
    #[must_use]
    pub fn on_host(mut self, host: &Host) -> Self {
        self.host = Some(host.clone());
        self.update_s2s_address("--s2s", |addr| (Ipv4Addr::UNSPECIFIED, addr.port()).into());
        self
    }

    /// The address of the admin listener. `port` is reserved only on this machine's loopback interface. The same number
    /// is safe to use in the node's own network namespace, because nothing else runs there.
    pub(super) fn admin(&self, port: &Port) -> SocketAddr {
        match &self.host {
            Some(host) => (host.addr(), port.number()).into(),
            None => port.addr(),
        }
    }

    /// Writes the manifests, starts the node and waits until it is ready.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub async fn start(self) -> Result<Node> {
        let admin = Port::reserve()?;
        self.write_manifests()?;
        let addr = self.admin(&admin);
        let process = NodeProcess::start(self.program(addr)?, addr).await?;
        Ok(Node { config: self, process, _admin: admin })
    }

    pub(super) fn store_url(&self) -> String {
        match &self.shared {
            Some(shared) => shared.url.clone(),
            None => format!("sqlite:{}", self.store().display()),
        }
    }

    pub(super) fn write_manifests(&self) -> Result<()> {
        let dir = self.manifest_dir();
        std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        ensure!(self.errors.is_empty(), "{}", self.errors.join("; "));
        for (file, text) in self.manifests()? {
            std::fs::write(dir.join(file), text)?;
        }
        Ok(())
    }

    /// The final manifests, with their file names.
    ///
    /// # Errors
    /// Fails if the MucService manifest lacks a unique `host`, `port` or `secret` line.
    pub fn manifests(&self) -> Result<Vec<(&'static str, String)>> {
        let attached = |text: &String| {
            if text.contains("\nkind: MucService\n") { self.with_component_access(text) } else { Ok(text.clone()) }
        };
        self.manifests.iter().map(|(file, text)| Ok((*file, attached(text)?))).collect()
    }

    /// Inserts the actual component address and secret into the MucService manifest, and leaves all other lines
    /// unchanged.
    fn with_component_access(&self, text: &str) -> Result<String> {
        let TransportMode::Component(ComponentAccess { addr, secret, .. }) = &self.mode else {
            return Ok(text.to_owned());
        };
        let values = [("host", addr.ip().to_string()), ("port", addr.port().to_string()), ("secret", secret.clone())];
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        for (key, value) in values {
            let label = format!("{key}: ");
            let mut found = lines.iter_mut().filter(|line| line.trim_start().starts_with(&label));
            let (Some(line), None) = (found.next(), found.next()) else {
                bail!("the service's manifest does not have exactly one line with {label:?}");
            };
            let indent = line.len() - line.trim_start().len();
            *line = format!("{}{label}{value}", " ".repeat(indent));
        }
        Ok(lines.join("\n") + "\n")
    }

    pub(super) fn program(&self, admin: SocketAddr) -> Result<Program> {
        let store = self.store_url();
        let member = self.shared.iter().flat_map(|shared| ["--name", &shared.node, "--ttl", &shared.ttl]);
        let mesh = if self.shared.is_some() { self.mesh_args()? } else { Vec::new() };
        let manifests = self.manifest_dir();
        let mut node = program("muc-node", ["serve", "--store", &store, "--admin", &admin.to_string()])?;
        node.name = self.binary.unwrap_or(node.name);
        node.args.extend(member.map(Into::into));
        node.args.extend(["--manifests".into(), manifests.into()].into_iter().chain(mesh));
        if let TransportMode::S2s(args) = &self.mode {
            node.args.extend_from_slice(args);
        }
        for &(flag, addr) in &self.listeners {
            node.args.extend([flag, &addr.to_string()].map(Into::into));
            node.env.push(("WARREN_HTTP", "off".into()));
        }
        if let Some(host) = &self.host {
            node = node.on(host);
        }
        Ok(node)
    }

    /// The command-line flags for the connections between nodes (the mesh). These use plaintext on loopback, or mutual
    /// TLS if the node runs on a separate host.
    fn mesh_args(&self) -> Result<Vec<OsString>> {
        let Some(host) = &self.host else {
            return Ok(["--mesh", "127.0.0.1:0", "--mesh-plaintext"].map(OsString::from).to_vec());
        };
        let [cert, key, ca] = crate::pki::ensure_files(self.dir.parent().unwrap_or(&self.dir))?;
        let addr: SocketAddr = (host.addr(), 0).into();
        let mut args = ["--mesh", &addr.to_string(), "--mesh-name", crate::pki::NAME].map(OsString::from).to_vec();
        for (flag, file) in [("--tls-cert", cert), ("--tls-key", key), ("--tls-ca", ca)] {
            args.extend([flag.into(), file.into_os_string()]);
        }
        Ok(args)
    }

    fn manifest_dir(&self) -> PathBuf {
        self.dir.join("manifests")
    }

    pub(super) fn store(&self) -> PathBuf {
        self.dir.join("rooms.sqlite")
    }
}

/// Rewrites a manifest that refers to Denmark so that it refers to Verona.
pub(super) fn denmark_to_verona(text: &str) -> String {
    text.replace("talk.denmark", "conference.verona").replace("denmark", "verona").replace("elsinore", "orchard")
}

/// Switches a MucService manifest from component mode to S2S mode.
pub(super) fn to_s2s_mode(text: &str) -> Result<String> {
    let (before, rest) = text.split_once("    component:\n").context("the service is not in component mode")?;
    let after = rest.find("\n  timers:").context("the transport is not followed by timers")?;
    Ok(format!("{before}    s2s: {{}}{}", &rest[after..]))
}
