//! The Node.js scripts in `tests/browser`, and a load balancer.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines, copy_bidirectional};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use warren_testkit::peers::Port;

/// The time for one step of a script. It exceeds the script's own timeout, which gives a better error.
const STEP_TIMEOUT: Duration = Duration::from_mins(3);
pub const SCREENSHOTS: &str = env!("CARGO_TARGET_TMPDIR");

/// A script that exchanges lines with the test. Its standard error is the test's.
pub struct Script {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Script {
    pub fn start(name: &str, options: &Value) -> Self {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/browser");
        assert!(directory.join("node_modules/oidc-provider").is_dir(), "packages are missing: run `make browser`");
        let mut command = Command::new("node");
        command.arg(directory.join(name)).arg(options.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.kill_on_drop(true).spawn().expect("Node.js is missing: run `make browser`");
        let (input, output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()).lines());
        Self { child, input, output }
    }

    /// The next line, or `None` if the script has ended.
    pub async fn read(&mut self) -> Option<String> {
        timeout(STEP_TIMEOUT, self.output.next_line()).await.expect("the script makes progress").unwrap()
    }

    pub async fn write(&mut self, line: &str) {
        self.input.write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    /// Waits for the script to end, and returns whether it succeeded.
    pub async fn succeeded(mut self) -> bool {
        timeout(STEP_TIMEOUT, self.child.wait()).await.expect("the script ends").unwrap().success()
    }
}

/// Relays TCP connections to one node at a time.
pub struct Balancer {
    backend: watch::Sender<SocketAddr>,
    port: Port,
    _relay: JoinSet<()>,
}

impl Balancer {
    pub fn start(backend: SocketAddr) -> Self {
        let (port, (backend, mut backends), mut relay) =
            (Port::reserve().unwrap(), watch::channel(backend), JoinSet::new());
        let listener = port.listen().unwrap();
        relay.spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let backend = *backends.borrow_and_update();
                let mut switched = backends.clone();
                tokio::spawn(async move {
                    let Ok(mut node) = TcpStream::connect(backend).await else { return };
                    tokio::select! {
                        _ = copy_bidirectional(&mut client, &mut node) => {}
                        _ = switched.changed() => {}
                    }
                });
            }
        });
        Self { backend, port, _relay: relay }
    }

    pub fn addr(&self) -> SocketAddr {
        self.port.addr()
    }

    /// Closes all connections, and sends new ones to `backend`.
    pub fn switch_to(&self, backend: SocketAddr) {
        self.backend.send_replace(backend);
    }
}
