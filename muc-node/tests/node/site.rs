//! The fixture for sites that run as processes. A [`Site`] is set up with `init` and administered with commands, as a
//! user would do it. A [`Fleet`] connects several sites through links that a test can cut.
//!
//! A site uses neither TLS for users nor real DNS. A failed test shows the end of each node's log.

mod commands;
mod fleet;

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Result;
use tempfile::TempDir;
use warren_testkit::direct::{Connector, DirectClient, PASSWORD};
use warren_testkit::node::binary;
use warren_testkit::peers::{Dns, Port};

pub use self::fleet::{Fleet, HUB};
use crate::common::Node;

/// The manifest file with the MucService.
pub const SERVICE_FILE: &str = "warren.yaml";
/// The entry of a room's spec that allows sharing it with other sites.
pub const SHAREABLE: &str = "federation: {jidExposure: Real}";
const SOCKET_FILE: &str = "admin.sock";

/// A directory with manifests and a store, and the nodes that run on it. A changed field applies from the next start.
pub struct Site {
    node: Option<Node>,
    second_node: Option<(Node, Ports)>,
    /// The domain of the users. The rooms are at its subdomain `rooms`.
    pub domain: &'static str,
    /// The `muc-node` for the node and the commands, such as that of an earlier release.
    pub binary: &'static str,
    pub store: String,
    /// The password of every account.
    pub password: String,
    /// Further flags of `serve`. One of the form `--NAME=VALUE` replaces the fixture's flag of that name.
    pub flags: Vec<String>,
    pub env: Vec<(&'static str, OsString)>,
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
            second_node: None,
            domain,
            binary: binary().unwrap(),
            store: format!("sqlite:{}/rooms.db", dir.path().display()),
            password: PASSWORD.to_owned(),
            flags: Vec::new(),
            env: Vec::new(),
            ports: Ports::reserve(),
            dns: Dns::start().await.unwrap(),
            dir,
        }
    }

    /// Prepares a site with the manifests of `init`, and the account `alice`. The account is declared in a Secret, so
    /// it survives the loss of the store.
    pub async fn new(domain: &'static str) -> Self {
        let site = Self::empty(domain).await;
        site.init_with_alice().await;
        site
    }

    async fn init_with_alice(&self) {
        self.init("").await;
        self.edit(SERVICE_FILE, "  clients:\n", "  clients:\n    accountsSecretRef: {name: accounts, key: all}\n");
        self.declare_accounts(&["alice"]);
    }

    /// Switches a site of [`Self::new`] to an earlier release, with the MucService that its `init` writes.
    pub async fn use_release(&mut self, binary: &'static str) {
        self.binary = binary;
        fs::rename(self.path("manifests"), self.path("kept")).unwrap();
        self.init_with_alice().await;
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
        format!("http://{}{path}", self.ports.http.addr())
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

    pub fn declare_room(&self, name: &str, spec: &str) {
        self.write(&format!("{name}.yaml"), &room_manifest(name, spec));
    }

    /// Replaces the accounts of [`Self::new`].
    pub fn declare_accounts(&self, names: &[&str]) {
        let lines: Vec<_> = names.iter().map(|name| format!("{name}:{}", self.password)).collect();
        let head = "apiVersion: v1, kind: Secret, metadata: {name: accounts}";
        self.write("accounts.yaml", &format!("{{{head}, stringData: {{all: {:?}}}}}", lines.join("\n")));
    }

    /// Starts the node, after stopping it if it runs, and waits until it is ready.
    pub async fn start(&mut self) {
        self.stop().await;
        self.node = Some(self.serve(self.binary, "first", SOCKET_FILE, &self.ports).await);
    }

    /// Starts a second node on the site's PostgreSQL store, and returns its S2S address.
    pub async fn add_node(&mut self, binary: &'static str) -> SocketAddr {
        let ports = Ports::reserve();
        let s2s = ports.s2s.addr();
        self.second_node = Some((self.serve(binary, "second", "second.sock", &ports).await, ports));
        s2s
    }

    async fn serve(&self, binary: &'static str, name: &str, socket: &str, ports: &Ports) -> Node {
        let has_flag = |name: &str| self.flags.iter().any(|flag| flag.split('=').next() == Some(name));
        let mut args = ["serve", "--c2s-tls=off", "--reconnect-max=500ms"].map(str::to_owned).to_vec();
        for (flag, port) in [("s2s", &ports.s2s), ("http", &ports.http), ("c2s", &ports.c2s), ("admin", &ports.admin)] {
            args.push(format!("--{flag}={}", port.addr()));
        }
        args.push(format!("--dns={}", self.dns.addr()));
        args.push(format!("--store={}", self.store));
        args.push(format!("--socket={}", self.path(socket).display()));
        if !has_flag("--control") {
            args.push(format!("--manifests={}", self.path("manifests").display()));
        }
        if self.store.starts_with("postgres") {
            args.push(format!("--name={name}"));
            args.extend(["--ttl=20s", "--mesh=127.0.0.1:0", "--mesh-plaintext"].map(str::to_owned));
        }
        args.retain(|arg| !arg.split_once('=').is_some_and(|(name, _)| has_flag(name)));
        args.extend_from_slice(&self.flags);
        let mut node = Node::start_in(binary, &self.env, &args);
        node.wait_until_ready(ports.admin.addr()).await;
        node
    }

    pub fn node(&self) -> &Node {
        self.node.as_ref().expect("the node is running")
    }

    /// Sends SIGTERM, and asserts that the node exits cleanly.
    pub async fn stop(&mut self) {
        if let Some(mut node) = self.node.take() {
            node.signal("TERM");
            let status = node.wait_for_exit().await;
            self.print_report(&node);
            assert!(status.success(), "{} ended with {status}", self.domain);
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

    /// Kills the node, and starts it with its backup, or with an empty store if it has none.
    pub async fn lose_store(&mut self) {
        self.kill().await;
        for file in ["rooms.db", "rooms.db-wal", "rooms.db-shm"].map(|file| self.path(file)) {
            if file.exists() {
                fs::remove_file(file).unwrap();
            }
        }
        if self.path("backup.db").exists() {
            fs::rename(self.path("backup.db"), self.path("rooms.db")).unwrap();
        }
        self.start().await;
    }

    pub async fn login(&self, name: &str) -> Result<DirectClient> {
        Connector::plain(self.ports.c2s.addr(), self.domain).login(name, &self.password).await
    }

    /// Logs in as Alice, and joins `room` with the site's domain as her nick.
    pub async fn enter(&self, room: &str) -> Result<DirectClient> {
        let mut client = self.login("alice").await?;
        client.join(room, self.domain).await?;
        Ok(client)
    }

    /// Enters the room `ops`, and writes a message there.
    pub async fn say(&self, body: &str) -> DirectClient {
        let mut client = self.enter(&self.room("ops")).await.unwrap();
        client.send_groupchat(&self.room("ops"), body).await.unwrap();
        client.expect_body(body).await.unwrap();
        client
    }

    /// The test harness shows this output only if the test fails.
    fn print_report(&self, node: &Node) {
        eprintln!("=== {}\n{}", self.domain, node.report());
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for node in self.node.iter().chain(self.second_node.iter().map(|(node, _)| node)) {
            self.print_report(node);
        }
    }
}
