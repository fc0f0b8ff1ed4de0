//! A node with direct client access on free ports.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::sleep;
use warren_testkit::node::binary;
use warren_testkit::peers::Port;

use super::client::{Response, Xmpp, http, submit};
use crate::common::{Node, TIMEOUT};

pub const ROOM: &str = "ops@rooms.example.test";
pub const TOKEN: &str = "the/webhook+token==";

/// A site of one node, with the local account `ann`, and the webhook `alerts` in [`ROOM`].
pub struct WebSite {
    pub node: Node,
    pub addr: SocketAddr,
    pub dir: TempDir,
    _port: Port,
}

impl WebSite {
    /// `clients` has further entries for the map `spec.clients`, in YAML's flow style. `PORT` stands for the HTTP port.
    pub async fn start(clients: &str, flags: &[&str]) -> Self {
        Self::on_store(None, clients, flags).await
    }

    /// Without a `store`, the node uses SQLite.
    pub async fn on_store(store: Option<String>, clients: &str, flags: &[&str]) -> Self {
        Self::start_with(store, clients, flags, "", &[]).await
    }

    /// `object` is a further manifest, and `env` has the node's environment variables.
    pub async fn start_with(
        store: Option<String>,
        clients: &str,
        flags: &[&str],
        object: &str,
        env: &[(&'static str, &str)],
    ) -> Self {
        let (dir, port) = (tempfile::tempdir().unwrap(), Port::reserve().unwrap());
        let clients = clients.replace("PORT", &port.number().to_string());
        let manifests = format!(
            "apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.example.test
  homeDomains: [example.test]
  clients: {{domain: example.test, accountsSecretRef: {{name: secrets, key: accounts}}, {clients}}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec:
  serviceRef: {{name: chat}}
  webhooks:
  - {{name: alerts, nick: Alertmanager, tokenSecretRef: {{name: secrets, key: token}}, urgentSeverities: [critical]}}
  - {{name: siren, tokenSecretRef: {{name: secrets, key: token}}, urgent: true}}
---
apiVersion: v1
kind: Secret
metadata: {{name: secrets}}
stringData: {{accounts: 'ann:correct-horse', token: '{TOKEN}'}}
---
{object}
"
        );
        std::fs::write(dir.path().join("warren.yaml"), manifests).unwrap();
        let path = dir.path().display();
        let store = store.unwrap_or_else(|| format!("sqlite:{path}/rooms.db"));
        let mut args = serve_args(&format!("{path}/warren.yaml"), &store, port.addr());
        args.push(format!("--socket={path}/admin.sock"));
        args.extend(flags.iter().map(|flag| (*flag).to_owned()));
        let node = Node::start_in(env, &args);
        await_ready(&node, port.addr()).await;
        Self { node, addr: port.addr(), dir, _port: port }
    }

    /// A site whose public URL is its HTTP listener.
    pub async fn on_loopback(clients: &str) -> Self {
        Self::start(&format!("publicUrl: 'http://localhost:PORT', requireTls: false, {clients}"), &[]).await
    }

    /// Logs in as Ann, and returns the session cookie.
    pub async fn log_in(&self) -> String {
        submit(self.addr, "/login", "", "username=ann&password=correct-horse").await.cookie().to_owned()
    }

    /// Adds a local account with Ann's password, and returns a session cookie.
    pub async fn add_account(&self, name: &str) -> String {
        let mut command = Command::new(binary().unwrap());
        command.args(["account", "add", name, "--socket=admin.sock"]).current_dir(self.dir.path());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(b"correct-horse\n").await.unwrap();
        assert!(child.wait().await.unwrap().success());
        submit(self.addr, "/login", "", &format!("username={name}&password=correct-horse")).await.cookie().to_owned()
    }

    /// Requests a page with a session cookie.
    pub async fn get(&self, path: &str, cookie: &str) -> Response {
        http(self.addr, &format!("GET {path}"), &[("Cookie", cookie)], "").await
    }

    /// Ann, as an occupant of [`ROOM`].
    pub async fn occupant(&self) -> Xmpp {
        let mut ann = Xmpp::with_session(self.addr, &self.log_in().await).await;
        ann.join(ROOM, "Ann").await;
        ann
    }
}

/// The arguments for a node whose only listener for users is at `http`.
pub fn serve_args(manifests: &str, store: &str, http: SocketAddr) -> Vec<String> {
    let http = http.to_string();
    ["serve", "--manifests", manifests, "--store", store, "--admin=127.0.0.1:0", "--c2s=off", "--http", &http]
        .map(str::to_owned)
        .to_vec()
}

pub async fn await_ready(node: &Node, addr: SocketAddr) {
    let deadline = Instant::now() + TIMEOUT;
    while TcpStream::connect(addr).await.is_err() || http(addr, "GET /healthz", &[], "").await.status != 200 {
        assert!(Instant::now() < deadline, "the node is not ready:\n{}", node.log());
        sleep(Duration::from_millis(20)).await;
    }
}
