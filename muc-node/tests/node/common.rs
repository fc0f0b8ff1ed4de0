//! Node processes, commands and polling, and the manifests of a node in component mode.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::{sleep, timeout};
use warren_model::ServiceLimits;
use warren_testkit::acceptor::Acceptor;
use warren_testkit::node::{binary, program};
use warren_testkit::peers::Child;

pub const SECRET: &str = "tea";
pub const ROOM: &str = "lobby@rooms.wonderland.lit";
pub const ALICE: &str = "alice@wonderland.lit/phone";
pub const BOB: &str = "bob@wonderland.lit/laptop";
/// Long enough for a machine that is busy with other tests.
pub const TIMEOUT: Duration = Duration::from_secs(20);
/// For events that wait for a node's timers, such as a reconnection or a pass of retention, on a busy machine.
pub const LONG_TIMEOUT: Duration = Duration::from_mins(2);
/// The default lease. A node gives its membership statements a third of its lease, which a busy machine can exceed if
/// the lease is shorter.
pub const DEFAULT_TTL: Duration = Duration::from_secs(6);
/// With this lease, a node that exits without a handover is taken over after 12 s at the earliest.
pub const HANDOVER_TTL: Duration = Duration::from_mins(1);
/// A handover takes a fraction of a second on an idle machine.
pub const MAX_HANDOVER_TIME: Duration = Duration::from_secs(10);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Repeats `attempt` until it succeeds, and panics with its last error after [`LONG_TIMEOUT`]. The pauses grow, because
/// many attempts start a process.
pub async fn retry<T>(mut attempt: impl AsyncFnMut() -> Result<T>) -> T {
    let start = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(start.elapsed() < LONG_TIMEOUT, "{error:#}"),
        }
        sleep((start.elapsed() / 2).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
    }
}

/// Polls `condition` until it holds.
pub async fn eventually(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    retry(async || {
        ensure!(condition().await, "waited in vain: {description}");
        Ok(())
    })
    .await;
}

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

    /// The default command line for `muc-node serve`.
    pub fn args(&self) -> Vec<String> {
        let manifests = self.manifests().display().to_string();
        ["serve", "--manifests", &manifests, "--store", &self.store_url(), "--admin", "127.0.0.1:0"]
            .map(str::to_owned)
            .to_vec()
    }

    pub fn serve(&self) -> Node {
        Node::start(&self.args())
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

/// A running node.
pub struct Node {
    child: Child,
}

impl Node {
    pub fn start(args: &[String]) -> Self {
        Self::start_with(binary().unwrap(), args)
    }

    /// Starts a specific `muc-node`, such as that of an earlier release.
    pub fn start_with(binary: &'static str, args: &[String]) -> Self {
        Self::start_in(binary, &[], args)
    }

    /// Like [`Self::start_with`], with further environment variables.
    pub fn start_in(binary: &'static str, env: &[(&'static str, OsString)], args: &[String]) -> Self {
        let mut program = program("muc-node", args).unwrap();
        program.name = binary;
        program.env.extend_from_slice(env);
        Self { child: Child::start(program).unwrap() }
    }

    pub async fn wait_until_ready(&mut self, admin: SocketAddr) {
        retry(async || {
            if !self.child.is_alive() {
                let status = self.wait_for_exit().await;
                panic!("the node ended with {status}:\n{}", self.log());
            }
            let response = warren_testkit::node::get(admin, "/ready").await;
            ensure!(matches!(response, Ok((200, _))), "the node is not ready: {response:?}\n{}", self.report());
            Ok(())
        })
        .await;
    }

    /// The end of the log.
    pub fn report(&self) -> String {
        self.child.report()
    }

    pub fn log(&self) -> String {
        self.child.log()
    }

    pub fn pid(&self) -> u32 {
        self.child.pid().expect("the node is running")
    }

    /// Waits for a log line that contains `text`, and returns it.
    pub async fn wait_for_log(&self, text: &str) -> String {
        let deadline = Instant::now() + LONG_TIMEOUT;
        loop {
            if let Some(line) = self.child.line_with(text) {
                return line;
            }
            assert!(Instant::now() < deadline, "the node never logged {text:?}:\n{}", self.log());
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Address of the admin listener.
    pub async fn admin(&self) -> SocketAddr {
        let line = self.wait_for_log("the admin listener is up").await;
        let after = line.split("\"addr\":\"").nth(1).expect("an address");
        after.split('"').next().unwrap().parse().unwrap()
    }

    pub fn signal(&self, name: &str) {
        self.child.signal(name).unwrap();
    }

    pub async fn wait_for_exit(&mut self) -> ExitStatus {
        let status = self.child.wait(TIMEOUT).await.unwrap();
        // Give the log reader time to collect the last lines.
        sleep(Duration::from_millis(50)).await;
        status
    }

    pub async fn kill(mut self) {
        self.child.kill().await.unwrap();
    }

    /// The resident set size of the process.
    pub fn resident_bytes(&self) -> u64 {
        self.child.resident().unwrap()
    }

    /// Waits until the process has installed its SIGTERM handler.
    pub async fn wait_for_signal_handler(&self) {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
            let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).expect("SigCgt");
            if u64::from_str_radix(mask.trim(), 16).unwrap() & (1 << 14) != 0 {
                return;
            }
            sleep(Duration::from_millis(1)).await;
        }
        panic!("no handler for SIGTERM");
    }
}

/// The exit code, stdout and stderr of a finished command.
pub struct CommandOutput {
    pub code: i32,
    pub out: String,
    pub err: String,
}

pub async fn run(args: &[&str], dir: &Path) -> CommandOutput {
    output_of(Command::new(binary().unwrap()).args(args).env_clear().current_dir(dir), "").await
}

/// Runs a command on a SQLite store, in the store's directory.
pub async fn run_on(store: &Path, line: &str) -> CommandOutput {
    let url = format!("sqlite:{}", store.display());
    run(&line.split(' ').chain(["--store", &url]).collect::<Vec<_>>(), store.parent().unwrap()).await
}

/// Like [`run_on`], for a command that must succeed. Returns its output.
pub async fn ok_on(store: &Path, line: &str) -> String {
    let output = run_on(store, line).await;
    assert_eq!(output.code, 0, "{line}: {}", output.err);
    output.out
}

pub async fn output_of(command: &mut Command, input: &str) -> CommandOutput {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    // A command that needs no input can exit before this write.
    drop(child.stdin.take().unwrap().write_all(input.as_bytes()).await);
    let output = timeout(LONG_TIMEOUT, child.wait_with_output()).await.expect("the command exits in time").unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CommandOutput { code: output.status.code().unwrap_or(-1), out: text(output.stdout), err: text(output.stderr) }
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
