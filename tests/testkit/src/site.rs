//! The fixture for sites that run as processes. A [`Site`] is set up with `init` and administered with commands, as a
//! user would do it. A [`Fleet`] connects several sites through links that a test can cut.
//!
//! A site is on loopback, or in a network namespace for a shaped link. It uses neither TLS for users nor real DNS. A
//! failed test shows the end of each node's log.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod commands;
mod fleet;
mod pairing;
mod users;

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use warren_test_netns::{Host, Lan};

pub use self::fleet::{Fleet, HUB};
use crate::direct::PASSWORD;
use crate::node::{NodeProcess, Serve, binary, sqlite};
use crate::peers::{Ca, Dns, Port};
use crate::poll::LONG_TIMEOUT;

/// The manifest file with the MucService.
pub const SERVICE_FILE: &str = "warren.yaml";
/// The entry of a room's spec that allows sharing it with other sites.
pub const SHAREABLE: &str = "federation: {jidExposure: Real}";
const SOCKET_FILE: &str = "admin.sock";

/// A directory with manifests and a store, and the nodes that run on it. A changed field applies from the next start.
pub struct Site {
    node: Option<NodeProcess>,
    further_nodes: Vec<(NodeProcess, Ports)>,
    /// The network namespace of the nodes and the commands.
    host: Option<Host>,
    is_benchmark: bool,
    /// The domain of the users. The rooms are at its subdomain `rooms`.
    pub domain: &'static str,
    /// The `muc-node` for the node and the commands, such as that of an earlier release.
    pub binary: &'static str,
    pub store: String,
    /// The password of every account.
    pub password: String,
    /// Further flags of `serve`. Each replaces the fixture's flag of that name.
    pub flags: Vec<String>,
    pub env: Vec<(&'static str, OsString)>,
    /// The nodes' value for `nice`.
    pub niceness: u8,
    /// The ports of the first node.
    pub ports: Ports,
    pub dns: Dns,
    pub dir: TempDir,
}

pub struct Ports {
    pub s2s: Port,
    pub http: Port,
    pub c2s: Port,
    pub admin: Port,
}

impl Ports {
    fn reserve() -> Self {
        let [s2s, http, c2s, admin] = [(); 4].map(|()| Port::reserve().unwrap());
        Self { s2s, http, c2s, admin }
    }
}

/// `spec` holds the entries of the resource's spec, in YAML's flow style.
pub fn manifest(kind: &str, name: &str, spec: &str) -> String {
    format!("{{apiVersion: warren.chat/v1alpha1, kind: {kind}, metadata: {{name: {name}}}, spec: {{{spec}}}}}\n")
}

pub fn room_manifest(name: &str, spec: &str) -> String {
    manifest("FederatedRoom", name, &format!("serviceRef: {{name: chat}}, {spec}"))
}

impl Site {
    /// Prepares a site on SQLite, without manifests.
    pub async fn empty(domain: &'static str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("manifests")).unwrap();
        Self {
            node: None,
            further_nodes: Vec::new(),
            host: None,
            is_benchmark: false,
            domain,
            binary: binary().unwrap(),
            store: sqlite(&dir.path().join("rooms.db")),
            password: PASSWORD.to_owned(),
            flags: Vec::new(),
            env: Vec::new(),
            niceness: 0,
            ports: Ports::reserve(),
            dns: Dns::start().await.unwrap(),
            dir,
        }
    }

    /// Moves an empty site to a new host of `lan`, where it accepts other sites on the default port. Needs root.
    pub async fn on_new_host(mut self, lan: &Lan) -> Self {
        self.host = Some(lan.add_host().unwrap());
        self.dns = Dns::start_at(lan.addr()).await.unwrap();
        self
    }

    /// Keeps the default delays between connection attempts, and shows the log only after a panic.
    #[must_use]
    pub fn for_benchmark(mut self) -> Self {
        self.is_benchmark = true;
        self
    }

    /// Prepares a site with the manifests of `init`, and the account `alice`. The account is declared in a Secret, so
    /// it survives the loss of the store.
    pub async fn new(domain: &'static str) -> Self {
        let site = Self::empty(domain).await;
        site.init_with_accounts("", &["alice"]).await;
        site
    }

    /// Like [`Self::init`], and declares these accounts in a Secret.
    pub async fn init_with_accounts(&self, flags: &str, names: &[impl AsRef<str>]) {
        self.init(flags).await;
        self.edit(SERVICE_FILE, "  clients:\n", "  clients:\n    accountsSecretRef: {name: accounts, key: all}\n");
        self.declare_accounts(names);
    }

    /// Switches a site of [`Self::new`] to an earlier release, with the MucService that its `init` writes.
    pub async fn use_release(&mut self, binary: &'static str) {
        self.binary = binary;
        fs::rename(self.path("manifests"), self.path("kept")).unwrap();
        self.init_with_accounts("", &["alice"]).await;
        fs::write(self.path("kept").join(SERVICE_FILE), self.read(SERVICE_FILE)).unwrap();
        fs::remove_dir_all(self.path("manifests")).unwrap();
        fs::rename(self.path("kept"), self.path("manifests")).unwrap();
    }

    /// Like [`Self::new`], with the rooms `ops` and `board` to share.
    pub async fn hub(domain: &'static str) -> Self {
        let site = Self::new(domain).await;
        for room in ["ops", "board"] {
            site.declare_room(room, SHAREABLE);
        }
        site
    }

    /// Runs `init` on an empty site, and turns TLS for users off. Returns its output.
    pub async fn init(&self, flags: &str) -> String {
        let output = self.ok(&format!("init {} --dir manifests {flags}", self.domain)).await;
        let plain = format!("\"{}\"\n    requireTls: false", self.url(""));
        self.edit(SERVICE_FILE, &format!("\"https://{}:5281\"", self.domain), &plain);
        output
    }

    /// The first label of the domain, such as `hq`.
    pub fn name(&self) -> &'static str {
        self.domain.split('.').next().unwrap()
    }

    pub fn room(&self, localpart: &str) -> String {
        format!("{localpart}@rooms.{}", self.domain)
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.addr(&self.ports.http))
    }

    /// The address of a listener. A port that is reserved on loopback is free on the site's own host too.
    pub fn addr(&self, port: &Port) -> SocketAddr {
        self.host.as_ref().map_or(port.addr(), |host| (host.addr(), port.number()).into())
    }

    pub fn host(&self) -> &Host {
        self.host.as_ref().expect("the site has its own host")
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join(file)
    }

    /// Reads a manifest file.
    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path("manifests").join(file)).unwrap()
    }

    /// Writes a manifest file. A running node applies it after the command `reload`.
    pub fn write(&self, file: &str, text: &str) {
        fs::write(self.path("manifests").join(file), text).unwrap();
    }

    /// Replaces text in a manifest file.
    pub fn edit(&self, file: &str, old: &str, new: &str) {
        let text = self.read(file);
        assert!(text.contains(old), "{file} lacks {old:?}: {text}");
        self.write(file, &text.replace(old, new));
    }

    /// Deletes a manifest file and reloads. Returns its content.
    pub async fn remove(&self, file: &str) -> String {
        let text = self.read(file);
        fs::remove_file(self.path("manifests").join(file)).unwrap();
        self.ok("reload").await;
        text
    }

    pub fn file_count(&self) -> usize {
        fs::read_dir(self.path("manifests")).unwrap().count()
    }

    /// Adds entries to the spec of a MucService in YAML's block style. Each line of `entries` is indented.
    pub fn add_to_service(&self, entries: &str) {
        self.write(SERVICE_FILE, &self.read(SERVICE_FILE).replacen("\nspec:\n", &format!("\nspec:\n{entries}\n"), 1));
    }

    /// Presents the certificate beside the file `pem` to other sites, in place of any earlier one.
    pub fn use_certificate(&mut self, pem: &Path) {
        for (flag, extension) in [("--s2s-cert", "crt"), ("--s2s-key", "key")] {
            self.flags.retain(|old| !old.starts_with(flag));
            self.flags.push(format!("{flag}={}", pem.with_extension(extension).display()));
        }
    }

    /// Gets a certificate for `domain` from `ca`, and trusts its other certificates.
    pub fn join_ca(&mut self, ca: &Ca, domain: &str) {
        self.use_certificate(&ca.issue_server_only(&[domain]).unwrap());
        self.flags.push(format!("--s2s-ca={}", ca.path().display()));
    }

    pub fn declare_room(&self, name: &str, spec: &str) {
        self.write(&format!("{name}.yaml"), &room_manifest(name, spec));
    }

    /// Replaces the accounts of [`Self::new`].
    pub fn declare_accounts(&self, names: &[impl AsRef<str>]) {
        let lines: Vec<_> = names.iter().map(|name| format!("{}:{}", name.as_ref(), self.password)).collect();
        let head = "apiVersion: v1, kind: Secret, metadata: {name: accounts}";
        self.write("accounts.yaml", &format!("{{{head}, stringData: {{all: {:?}}}}}", lines.join("\n")));
    }

    /// Starts the node, after stopping it if it runs, and waits until it is ready.
    pub async fn start(&mut self) {
        self.stop().await;
        self.node = Some(self.serve(self.binary, "first", SOCKET_FILE, &self.ports).await);
    }

    /// Starts a further node on the site's PostgreSQL store, and returns its S2S address.
    pub async fn add_node(&mut self, binary: &'static str) -> SocketAddr {
        let ports = Ports::reserve();
        let s2s = ports.s2s.addr();
        let name = format!("node-{}", self.further_nodes.len() + 2);
        let node = self.serve(binary, &name, &format!("{name}.sock"), &ports).await;
        self.further_nodes.push((node, ports));
        s2s
    }

    async fn serve(&self, binary: &'static str, name: &str, socket: &str, ports: &Ports) -> NodeProcess {
        let mut serve = Serve::new(&self.store).member(name).binary(binary).on(self.host.as_ref());
        serve = serve.admin(self.addr(&ports.admin)).path("socket", self.path(socket)).flag("dns", self.dns.addr());
        serve = serve.flag("http", self.addr(&ports.http)).flag("c2s", self.addr(&ports.c2s)).flag("c2s-tls", "off");
        if !self.is_benchmark {
            serve = serve.flag("reconnect-max", "500ms");
        }
        if self.host.is_none() {
            serve = serve.flag("s2s", ports.s2s.addr());
        }
        if !self.flags.iter().any(|flag| flag.split('=').next() == Some("--control")) {
            serve = serve.path("manifests", self.path("manifests"));
        }
        if self.store.starts_with("postgres") {
            serve = serve.flag("ttl", "20s");
        }
        serve = serve.args(&self.flags).env(&self.env).nice(self.niceness).ready_within(LONG_TIMEOUT);
        serve.start().await.unwrap_or_else(|error| panic!("{}: {error:#}", self.domain))
    }

    pub fn is_running(&self) -> bool {
        self.node.is_some()
    }

    /// The first node.
    pub fn node(&self) -> &NodeProcess {
        self.node.as_ref().expect("the node is running")
    }

    /// Sends SIGTERM, and asserts that the node exits cleanly.
    pub async fn stop(&mut self) {
        if let Some(mut node) = self.node.take() {
            node.stop().await.unwrap_or_else(|error| panic!("{}: {error:#}", self.domain));
            self.print_report(&node);
        }
    }

    pub async fn kill(&mut self) {
        if let Some(node) = self.node.take() {
            self.print_report(&node);
            node.kill().await;
        }
    }

    pub async fn back_up(&self) {
        self.ok("backup backup.db").await;
    }

    /// Kills the node, and deletes its SQLite store.
    pub async fn destroy(&mut self) {
        self.kill().await;
        for file in ["rooms.db", "rooms.db-wal", "rooms.db-shm"].map(|file| self.path(file)) {
            if file.exists() {
                fs::remove_file(file).unwrap();
            }
        }
    }

    /// Kills the node, and starts it with its backup, or with an empty store if it has none.
    pub async fn lose_store(&mut self) {
        self.destroy().await;
        if self.path("backup.db").exists() {
            fs::rename(self.path("backup.db"), self.path("rooms.db")).unwrap();
        }
        self.start().await;
    }

    /// The test harness shows this output only if the test fails.
    fn print_report(&self, node: &NodeProcess) {
        if !self.is_benchmark || std::thread::panicking() {
            eprintln!("=== {}\n{}", self.domain, node.report());
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for node in self.node.iter().chain(self.further_nodes.iter().map(|(node, _)| node)) {
            self.print_report(node);
        }
    }
}
