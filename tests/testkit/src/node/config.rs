//! Configures and launches a `muc-node` process.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use warren_test_netns::Host;

use super::{Config, Node, Serve, SharedStore, sqlite};
use crate::peers::{ComponentAccess, Port, Site};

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

    /// Adds a manifest file.
    #[must_use]
    pub fn with(mut self, file: &'static str, text: String) -> Self {
        self.manifests.push((file, text));
        self
    }

    /// Connects to the XMPP server through `addr`, which is usually a proxy. Valid only in component mode.
    #[must_use]
    pub fn through(mut self, addr: SocketAddr) -> Self {
        match &mut self.component {
            Some(access) => access.addr = addr,
            None => self.errors.push("a node in S2S mode has no component connection".to_owned()),
        }
        self
    }

    /// In S2S mode, listens on `port` instead of the port of the site's first node.
    #[must_use]
    pub fn s2s_port(mut self, port: &Port) -> Self {
        self.s2s = self.s2s.and(Some(port.addr()));
        self
    }

    /// Accepts direct clients on `port`. The manifests must also set `spec.clients`.
    #[must_use]
    pub fn client_port(mut self, port: &Port) -> Self {
        self.flags.push(format!("--c2s={}", port.addr()).into());
        self
    }

    /// Serves the web client and files on `port`.
    #[must_use]
    pub fn http_port(mut self, port: &Port) -> Self {
        self.flags.push(format!("--http={}", port.addr()).into());
        self
    }

    /// In S2S mode, resolves other servers through this DNS server.
    #[must_use]
    pub fn dns_server(mut self, dns: SocketAddr) -> Self {
        self.flags.push(format!("--dns={dns}").into());
        self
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
        self.s2s = self.s2s.map(|addr| (Ipv4Addr::UNSPECIFIED, addr.port()).into());
        self
    }

    /// Writes the manifests, starts the node and waits until it is ready.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub async fn start(self) -> Result<Node> {
        self.write_manifests()?;
        Ok(Node { process: self.serve()?.start().await?, config: self })
    }

    pub(super) fn store_url(&self) -> String {
        match &self.shared {
            Some(shared) => shared.url.clone(),
            None => sqlite(&self.store()),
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
        self.manifests.iter().map(|(file, text)| Ok((*file, self.with_s2s_settings(attached(text)?)))).collect()
    }

    /// In S2S mode, lets the node reach every server on loopback. A FederationPeer without `auth` needs a certificate,
    /// unless the service can only use dialback.
    fn with_s2s_settings(&self, text: String) -> String {
        if self.s2s.is_none() {
            return text;
        }
        let has = |part: &str| self.manifests.iter().any(|(_, text)| text.contains(part));
        let uses_dialback = has("s2s: {requireTls: false") || has("mechanisms: [Dialback]");
        let auth = format!("\nspec:\n  auth: {{mechanism: {}}}\n", if uses_dialback { "Dialback" } else { "External" });
        let documents = text.split_inclusive("\n---").map(|document| {
            if document.contains("\nkind: FederationPeer\n") && !document.contains("  auth:") {
                document.replacen("\nspec:\n", &auth, 1)
            } else {
                document.replace("    s2s: {", "    s2s: {deniedNetworks: [169.254.0.0/16, 'fe80::/10'], ")
            }
        });
        documents.collect()
    }

    /// Inserts the actual component address and secret into the MucService manifest, and leaves all other lines
    /// unchanged.
    fn with_component_access(&self, text: &str) -> Result<String> {
        let Some(ComponentAccess { addr, secret, .. }) = &self.component else {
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

    fn serve(&self) -> Result<Serve> {
        let serve = Serve::new(&self.store_url()).path("manifests", self.manifest_dir());
        let serve = serve.on(self.host.as_ref()).env(&[("WARREN_HTTP", "off".into())]);
        let mut serve = self.flags.iter().fold(serve, |serve, flag| serve.args([flag]));
        if let Some(addr) = self.s2s {
            serve = serve.flag("s2s", addr);
        }
        let Some(shared) = &self.shared else { return Ok(serve) };
        serve = serve.flag("ttl", &shared.ttl);
        let Some(host) = &self.host else { return Ok(serve.member(&shared.node)) };
        // A mesh without TLS is allowed only on loopback.
        let files = crate::pki::ensure_files(self.dir.parent().unwrap_or(&self.dir))?;
        serve = serve.flag("name", &shared.node).flag("mesh", SocketAddr::from((host.addr(), 0)));
        Ok(serve.flag("mesh-name", crate::pki::NAME).mutual_tls(&files))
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
