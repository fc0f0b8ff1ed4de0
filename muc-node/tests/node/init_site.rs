//! A site with the manifests that `init` writes, served by any release. It uses neither TLS for users nor real DNS.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::sleep;
use warren_testkit::direct::{Connector, DirectClient};
use warren_testkit::node::{NodeProcess, program};
use warren_testkit::peers::{Dns, Port};

/// The time for a change to reach the other site. It covers a reconnection on a busy machine.
pub const TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub struct InitSite {
    nodes: Vec<(NodeProcess, Ports)>,
    /// The first label of the site's domain, such as `hq`.
    pub name: &'static str,
    pub binary: &'static str,
    pub store: String,
    pub password: String,
    /// The environment of the nodes that start from now on.
    pub env: Vec<(&'static str, OsString)>,
    /// The ports of the node that users, commands and other sites connect to.
    pub ports: Ports,
    process: Option<NodeProcess>,
    dns: Dns,
    dir: TempDir,
}

pub struct Ports {
    pub s2s: Port,
    pub http: Port,
    c2s: Port,
    admin: Port,
}

impl Ports {
    fn reserve() -> Result<Self> {
        Ok(Self { s2s: Port::reserve()?, http: Port::reserve()?, c2s: Port::reserve()?, admin: Port::reserve()? })
    }
}

impl InitSite {
    /// Prepares a site without manifests, on SQLite.
    pub async fn new(name: &'static str, binary: &'static str) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        fs::create_dir(dir.path().join("manifests"))?;
        Ok(Self {
            nodes: Vec::new(),
            name,
            binary,
            store: format!("sqlite:{}/rooms.db", dir.path().display()),
            password: "correct horse".to_owned(),
            env: Vec::new(),
            ports: Ports::reserve()?,
            process: None,
            dns: Dns::start().await?,
            dir,
        })
    }

    pub fn domain(&self) -> String {
        format!("{}.fleet.example", self.name)
    }

    pub fn room(&self, localpart: &str) -> String {
        format!("{localpart}@rooms.{}", self.domain())
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.ports.http.addr())
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join(file)
    }

    /// Replaces text in a file of the manifest directory.
    pub fn edit(&self, file: &str, old: &str, new: &str) -> Result<()> {
        let path = self.path("manifests").join(file);
        let text = fs::read_to_string(&path)?;
        ensure!(text.contains(old), "{file} lacks {old:?}: {text}");
        Ok(fs::write(path, text.replace(old, new))?)
    }

    pub async fn init(&self, flags: &str) -> Result<()> {
        self.run(&format!("init {} --dir manifests {flags}", self.domain())).await?;
        let plain = format!("\"{}\"\n    requireTls: false", self.url(""));
        self.edit("warren.yaml", &format!("\"https://{}:5281\"", self.domain()), &plain)
    }

    /// Starts the node, after stopping it if it runs.
    pub async fn start(&mut self) -> Result<()> {
        self.stop().await?;
        self.process = Some(self.serve(self.binary, "first", &self.ports).await?);
        Ok(())
    }

    pub async fn stop(&mut self) -> Result<()> {
        if let Some(mut process) = self.process.take() {
            process.stop().await?;
        }
        Ok(())
    }

    /// Starts a second node on the site's PostgreSQL store.
    pub async fn add_node(&mut self, binary: &'static str) -> Result<()> {
        let ports = Ports::reserve()?;
        let process = self.serve(binary, "second", &ports).await?;
        self.nodes.push((process, ports));
        Ok(())
    }

    async fn serve(&self, binary: &'static str, name: &str, ports: &Ports) -> Result<NodeProcess> {
        let mut args = ["serve", "--c2s-tls=off", "--reconnect-max=500ms"].map(str::to_owned).to_vec();
        for (flag, port) in [("s2s", &ports.s2s), ("http", &ports.http), ("c2s", &ports.c2s), ("admin", &ports.admin)] {
            args.push(format!("--{flag}={}", port.addr()));
        }
        args.push(format!("--dns={}", self.dns.addr()));
        args.push(format!("--store={}", self.store));
        args.push(format!("--manifests={}", self.path("manifests").display()));
        args.push(format!("--socket={}", self.path(name).display()));
        if self.store.starts_with("postgres") {
            args.extend(["--name", name, "--ttl=20s", "--mesh=127.0.0.1:0", "--mesh-plaintext"].map(str::to_owned));
        }
        let mut node = program("muc-node", args)?;
        node.name = binary;
        node.env.clone_from(&self.env);
        NodeProcess::start(node, ports.admin.addr()).await
    }

    pub fn report(&self) -> String {
        let nodes = self.process.iter().chain(self.nodes.iter().map(|(process, _)| process));
        nodes.map(|node| format!("\n{}: {}", self.name, node.report())).collect::<Vec<_>>().concat()
    }

    /// Runs a command of the site's release, on the store if no node runs. Its standard input has the password.
    pub async fn run(&self, line: &str) -> Result<String> {
        let mut command = Command::new(self.binary);
        command.args(line.split_whitespace()).env_clear().current_dir(self.dir.path());
        if self.process.is_some() {
            command.env("WARREN_SOCKET", self.path("first"));
        } else {
            command.env("WARREN_STORE", &self.store);
        }
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        // A command that needs no password can exit before this write.
        drop(child.stdin.take().unwrap().write_all(self.password.as_bytes()).await);
        let output = child.wait_with_output().await?;
        let out = String::from_utf8(output.stdout)?;
        ensure!(output.status.success(), "{}: {line}: {out}{}", self.name, String::from_utf8_lossy(&output.stderr));
        Ok(out)
    }

    /// Repeats a command until its output contains `text`.
    pub async fn wait_for(&self, line: &str, text: &str) -> Result<()> {
        self.wait_until(line, |output| output.contains(text)).await.with_context(|| format!("waiting for {text:?}"))
    }

    /// Repeats a command until it succeeds with an output that satisfies `is_expected`.
    pub async fn wait_until(&self, line: &str, is_expected: impl Fn(&str) -> bool) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.run(line).await {
                Ok(output) if is_expected(&output) => return Ok(()),
                other => ensure!(Instant::now() < deadline, "{}: {line} still prints {other:?}", self.name),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub async fn log(&self, localpart: &str) -> Result<Vec<Value>> {
        let output = self.run(&format!("log {} --format json", self.room(localpart))).await?;
        output.lines().map(|line| Ok(serde_json::from_str(line)?)).collect()
    }

    /// Waits for the last of `bodies`, and checks that the room has logged each of them once, in this order.
    pub async fn expect_once(&self, localpart: &str, bodies: &[&str]) -> Result<()> {
        let last = bodies.last().context("no message is expected")?;
        self.wait_for(&format!("log {} --format json", self.room(localpart)), last).await?;
        let log = self.log(localpart).await?;
        let logged = log.iter().filter_map(|entry| entry["body"].as_str());
        let logged: Vec<_> = logged.filter(|body| bodies.contains(body)).collect();
        ensure!(logged == bodies, "{} has logged {logged:?}", self.room(localpart));
        Ok(())
    }

    pub async fn login(&self, name: &str) -> Result<DirectClient> {
        Connector::plain(self.ports.c2s.addr(), &self.domain()).login(name, &self.password).await
    }
}
