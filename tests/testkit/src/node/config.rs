//! What a node is started with, and its start.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::time::{Instant, sleep};
use warren_test_netns::Host;

use super::{Config, Node, READY, Shared, Way, get, program};
use crate::peers::{Child, ComponentAccess, Port, Site};

impl Config {
    /// Where it will be.
    pub fn site(&self) -> Site {
        self.site
    }

    /// Replaces a piece of text that stands exactly once in the manifests.
    #[must_use]
    pub fn replace(mut self, old: &str, new: &str) -> Self {
        let found: usize = self.manifests.iter().map(|(_, text)| text.matches(old).count()).sum();
        if found == 1 {
            self.manifests.iter_mut().for_each(|(_, text)| *text = text.replace(old, new));
        } else {
            self.wrong.push(format!("{old:?} stands {found} times in the manifests of {:?}", self.site));
        }
        self
    }

    /// Makes the site one of three: Denmark and Verona join Wonderland, which tells each what the other says. `peer` is
    /// how Wonderland admits Denmark.
    pub(super) fn of_three(self, peer: &str) -> Self {
        let vouch = "domains: [wonderland.lit]";
        match self.site {
            Site::Wonderland => self.with("verona.yaml", in_verona(peer)),
            Site::Denmark => self.replace(vouch, "domains: [wonderland.lit, verona.lit]"),
            Site::Verona => self.replace(vouch, "domains: [wonderland.lit, denmark.lit]"),
        }
    }

    /// One more file of manifests.
    #[must_use]
    pub fn with(mut self, file: &'static str, text: String) -> Self {
        self.manifests.push((file, text));
        self
    }

    /// Connects to the server through this address, as a proxy's.
    #[must_use]
    pub fn through(mut self, addr: SocketAddr) -> Self {
        match &mut self.way {
            Way::Component(access) => access.addr = addr,
            Way::Streams(_) => self.wrong.push("a node with streams of its own is no component".to_owned()),
        }
        self
    }

    /// Takes streams at another port than the site's first node, if it takes any.
    #[must_use]
    pub fn at_port(mut self, port: &Port) -> Self {
        self.change("--s2s", |_| port.addr());
        self
    }

    /// Asks this DNS for other servers, if it opens streams to them.
    #[must_use]
    pub fn asking(mut self, dns: SocketAddr) -> Self {
        self.change("--dns", |_| dns);
        self
    }

    fn change(&mut self, flag: &str, change: impl FnOnce(SocketAddr) -> SocketAddr) {
        if let Way::Streams(args) = &mut self.way
            && let Some(at) = args.iter().position(|arg| arg == flag)
            && let Some(addr) = args[at + 1].to_str().and_then(|addr| addr.parse().ok())
        {
            args[at + 1] = change(addr).to_string().into();
        }
    }

    /// Keeps everything in a database that it shares with other nodes (`postgres://…`), under this name.
    #[must_use]
    pub fn sharing(mut self, url: &str, node: &str, ttl: &str) -> Self {
        self.shared = Some(Shared { url: url.to_owned(), node: node.to_owned(), ttl: ttl.to_owned() });
        self
    }

    /// Runs on a host of its own, and takes streams at all of its addresses. The servers must be reached from there: see
    /// [`Config::through`], [`Config::asking`] and [`Config::sharing`].
    #[must_use]
    pub fn on(mut self, host: &Host) -> Self {
        self.host = Some(host.clone());
        self.change("--s2s", |addr| (Ipv4Addr::UNSPECIFIED, addr.port()).into());
        self
    }

    /// Where its listener is. A port that is free on loopback is free on a host that runs nothing else.
    pub(super) fn admin(&self, port: &Port) -> SocketAddr {
        match &self.host {
            Some(host) => (host.addr(), port.number()).into(),
            None => port.addr(),
        }
    }

    /// Writes the manifests, starts the node and waits until it serves.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub async fn start(self) -> Result<Node> {
        let admin = Port::draw()?;
        self.write()?;
        let child = self.launch(&admin).await?;
        Ok(Node { config: self, admin, child, before: VecDeque::new() })
    }

    pub(super) fn url(&self) -> String {
        match &self.shared {
            Some(shared) => shared.url.clone(),
            None => format!("sqlite:{}", self.store().display()),
        }
    }

    pub(super) fn write(&self) -> Result<()> {
        let dir = self.manifest_dir();
        std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        ensure!(self.wrong.is_empty(), "{}", self.wrong.join("; "));
        for (file, text) in self.manifests()? {
            std::fs::write(dir.join(file), text)?;
        }
        Ok(())
    }

    /// The manifests as they are applied, by name of the file.
    ///
    /// # Errors
    /// When the service's manifest is not as expected.
    pub fn manifests(&self) -> Result<Vec<(&'static str, String)>> {
        let attached = |text: &String| {
            if text.contains("\nkind: MucService\n") { self.attached(text) } else { Ok(text.clone()) }
        };
        self.manifests.iter().map(|(file, text)| Ok((*file, attached(text)?))).collect()
    }

    /// The service's manifest with the component's real address and secret: nothing else may differ from the example.
    fn attached(&self, text: &str) -> Result<String> {
        let Way::Component(ComponentAccess { addr, secret, .. }) = &self.way else { return Ok(text.to_owned()) };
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

    pub(super) async fn launch(&self, admin: &Port) -> Result<Child> {
        let store = self.url();
        let member = self.shared.iter().flat_map(|shared| ["--name", &shared.node, "--ttl", &shared.ttl]);
        let mesh = if self.shared.is_some() { self.mesh()? } else { Vec::new() };
        let manifests = self.manifest_dir();
        let admin = self.admin(admin);
        let mut node = program("muc-node", ["serve", "--store", &store, "--admin", &admin.to_string()])?;
        node.args.extend(member.map(Into::into));
        node.args.extend(["--manifests".into(), manifests.into()].into_iter().chain(mesh));
        if let Way::Streams(args) = &self.way {
            node.args.extend_from_slice(args);
        }
        if let Some(host) = &self.host {
            let (nsenter, args) = host.prefix();
            node.args.splice(..0, args.into_iter().chain([node.name.into()]));
            (node.name, node.packages) = (nsenter, "util-linux");
        }
        let mut child = Child::start(node)?;
        let end = Instant::now() + READY;
        let mut missing = String::from("nobody answers at its admin address");
        loop {
            match get(admin, "/ready").await {
                Ok((200, _)) => return Ok(child),
                Ok((_, why)) => missing = why,
                Err(_) => {}
            }
            if !child.is_alive() {
                sleep(Duration::from_millis(50)).await; // lets the last output arrive
                bail!("muc-node of {:?} ended at once\n{}", self.site, child.report());
            }
            if Instant::now() > end {
                bail!("muc-node of {:?} is not there after {READY:?}: {missing}\n{}", self.site, child.report());
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Where other nodes of the same store reach this one: in the clear on loopback, else with certificates.
    fn mesh(&self) -> Result<Vec<OsString>> {
        let Some(host) = &self.host else {
            return Ok(["--mesh", "127.0.0.1:0", "--mesh-plaintext"].map(OsString::from).to_vec());
        };
        let [cert, key, ca] = crate::pki::files(self.dir.parent().unwrap_or(&self.dir))?;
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

/// What is written about Denmark, about Verona.
pub(super) fn in_verona(text: &str) -> String {
    text.replace("talk.denmark", "conference.verona").replace("denmark", "verona").replace("elsinore", "orchard")
}

/// A service's manifest whose transport is streams of its own.
pub(super) fn without_component(text: &str) -> Result<String> {
    let (before, rest) = text.split_once("    component:\n").context("the service is no component")?;
    let after = rest.find("\n  timers:").context("the transport is not followed by timers")?;
    Ok(format!("{before}    s2s: {{}}{}", &rest[after..]))
}
