//! A site in component mode, whose XMPP server is a mock.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tempfile::TempDir;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use warren_model::ServiceLimits;
use warren_testkit::acceptor::Acceptor;
pub use warren_testkit::node::command::{CommandOutput, ok_on, output_of, run, run_on};
pub use warren_testkit::node::{NodeProcess, Serve};
pub use warren_testkit::poll::{LONG_TIMEOUT, TIMEOUT, eventually, retry};

pub const SECRET: &str = "tea";
pub const ROOM: &str = "lobby@rooms.wonderland.lit";
pub const ALICE: &str = "alice@wonderland.lit/phone";
pub const BOB: &str = "bob@wonderland.lit/laptop";
/// The default lease. A node gives its membership statements a third of its lease, which a busy machine can exceed if
/// the lease is shorter.
pub const DEFAULT_TTL: Duration = Duration::from_secs(6);
/// With this lease, a node that exits without a handover is taken over after 12 s at the earliest.
pub const HANDOVER_TTL: Duration = Duration::from_mins(1);
/// A handover takes a fraction of a second on an idle machine.
pub const MAX_HANDOVER_TIME: Duration = Duration::from_secs(10);

/// A temporary directory that holds the manifests and the SQLite store of a node in component mode.
pub struct ComponentSite {
    pub dir: TempDir,
}

impl ComponentSite {
    /// Creates a site with one declared room, whose XMPP server listens at `server`.
    pub fn new(server: SocketAddr) -> Self {
        let site = Self { dir: tempfile::tempdir().unwrap() };
        std::fs::create_dir(site.manifests()).unwrap();
        site.write_manifest("site.yaml", &manifest(server));
        site
    }

    /// Creates a site whose XMPP server is `acceptor`.
    pub fn for_acceptor(acceptor: &Acceptor) -> Self {
        Self::new(acceptor.addr().unwrap())
    }

    pub fn manifests(&self) -> PathBuf {
        self.dir.path().join("manifests")
    }

    pub fn store_path(&self) -> PathBuf {
        self.dir.path().join("rooms.db")
    }

    pub fn store_url(&self) -> String {
        format!("sqlite:{}", self.store_path().display())
    }

    pub fn write_manifest(&self, name: &str, yaml: &str) {
        std::fs::write(self.manifests().join(name), yaml).unwrap();
    }

    /// Writes FederatedRoom manifests for `count` rooms, named r0, r1 and so on. `spec` holds additional YAML lines for
    /// each room's spec, each ending in a newline.
    pub fn declare_rooms(&self, count: usize, spec: &str) {
        let mut yaml = String::new();
        for n in 0..count {
            let _ = write!(
                yaml,
                "---\napiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: r{n}}}\n\
                 spec:\n  serviceRef: {{name: chat}}\n{spec}"
            );
        }
        self.write_manifest("rooms.yaml", &yaml);
    }

    /// The command line of a node that applies the manifests.
    pub fn command(&self) -> Serve {
        Serve::new(&self.store_url()).path("manifests", self.manifests())
    }

    pub fn serve(&self) -> NodeProcess {
        self.command().spawn()
    }

    /// Starts a node that gets its configuration from its control listener.
    pub fn serve_controlled(&self) -> NodeProcess {
        Serve::new(&self.store_url()).controlled().spawn()
    }

    /// The command line of one of several nodes on the PostgreSQL store at `url`.
    pub fn member(&self, url: &str, name: &str, ttl: Duration) -> Serve {
        let serve = self.command().store(url).member(name).flag("ttl", format!("{}s", ttl.as_secs()));
        serve.flag("reconnect-max", "100ms")
    }
}

/// The default manifests. Rate limits are off, because tests send all their load as a single user.
pub fn manifest(server: SocketAddr) -> String {
    let limits = serde_json::to_string(&ServiceLimits::default().without_rate_limits()).unwrap();
    format!(
        "apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.wonderland.lit
  homeDomains: [wonderland.lit]
  limits: {limits}
  transport:
    component: {{host: {}, port: {}, secretRef: {{name: component, key: secret}}}}
---
apiVersion: v1
kind: Secret
metadata: {{name: component}}
stringData: {{secret: {SECRET}}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: lobby}}
spec:
  serviceRef: {{name: chat}}
  affiliations:
    entries:
    - {{jid: alice@wonderland.lit, affiliation: Owner}}
",
        server.ip(),
        server.port()
    )
}

/// Sends an HTTP GET and returns the status and body.
pub async fn get(addr: SocketAddr, path: &str) -> (u16, String) {
    warren_testkit::node::get(addr, path).await.unwrap()
}

/// Reads until the node closes its XML stream.
pub async fn read_to_stream_close(socket: &mut TcpStream) {
    let (mut read, mut buffer) = (String::new(), [0; 4096]);
    while !read.contains("</stream:stream>") {
        let n = socket.read(&mut buffer).await.unwrap();
        assert!(n > 0, "the connection closed without </stream:stream>: {read}");
        read.push_str(&String::from_utf8_lossy(&buffer[..n]));
    }
}

pub fn groupchat(from: &str, to: &str, id: &str, body: &str) -> String {
    format!("<message type='groupchat' from='{from}' to='{to}' id='{id}'><body>{body}</body></message>")
}
