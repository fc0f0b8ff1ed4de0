//! A real ntfy server. The first use on a machine installs it with `tests/scripts/tools ntfy`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::peers::child::Program;
use crate::peers::{Child, Port, RunDir};

const MAX_PRIORITY: u8 = 5;
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// The running server. Dropping it kills the process.
pub struct Ntfy {
    _child: Child,
    program: &'static str,
    config: PathBuf,
    port: Port,
    _dir: RunDir,
}

impl Ntfy {
    /// Starts a server on loopback, without access control or a rate limit.
    pub async fn start() -> Result<Self> {
        Self::start_at(Ipv4Addr::LOCALHOST).await
    }

    /// Like [`Self::start`], on the address of a test's own network.
    pub async fn start_at(ip: Ipv4Addr) -> Result<Self> {
        Self::start_with(ip, "visitor-request-limit-burst: 1000000").await
    }

    /// `settings` has lines of `server.yml`, in which `DIR` stands for a temporary directory.
    pub async fn start_with(ip: Ipv4Addr, settings: &str) -> Result<Self> {
        let tools =
            output_of(Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/tools")).arg("ntfy")).await?.0;
        let program: &str = format!("{}/ntfy", tools.trim_end()).leak();
        let dir = RunDir::new()?;
        let port = Port::reserve_at(ip.into())?;
        let config = dir.path().join("server.yml");
        let settings = settings.replace("DIR", &dir.path().to_string_lossy());
        std::fs::write(&config, format!("listen-http: '{}'\n{settings}\n", port.addr()))?;
        let env = vec![("NTFY_CONFIG_FILE", config.clone().into())];
        let args = vec!["serve".into()];
        let mut child = Child::start(Program { name: program, packages: "ntfy", args, env, logs: Vec::new() })?;
        let deadline = Instant::now() + START_TIMEOUT;
        while TcpStream::connect(port.addr()).await.is_err() {
            ensure!(child.is_alive() && Instant::now() < deadline, "ntfy has not started\n{}", child.report());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(Self { _child: child, program, config, port, _dir: dir })
    }

    pub fn addr(&self) -> SocketAddr {
        self.port.addr()
    }

    /// The value for `ntfy.url`.
    pub fn url(&self) -> String {
        format!("http://{}", self.port.addr())
    }

    /// Runs a command such as `user add NAME`, and returns all of its output.
    pub async fn run(&self, line: &str) -> Result<String> {
        let mut command = Command::new(self.program);
        command.args(line.split(' ')).env("NTFY_CONFIG_FILE", &self.config).env("NTFY_PASSWORD", "correct-horse");
        let (out, err) = output_of(&mut command).await?;
        Ok(out + &err)
    }

    /// Subscribes anonymously to the messages that are posted from now on.
    pub async fn subscribe(&self, topic: &str) -> Result<Subscriber> {
        let mut stream = TcpStream::connect(self.port.addr()).await?;
        // HTTP/1.0 avoids the chunked encoding.
        stream.write_all(format!("GET /{topic}/json HTTP/1.0\r\n\r\n").as_bytes()).await?;
        let mut subscriber = Subscriber(BufReader::new(stream).lines());
        subscriber.event("open").await?;
        Ok(subscriber)
    }
}

/// A message with the highest priority, as a phone shows it.
#[derive(Debug)]
pub struct Page {
    pub title: String,
    pub text: String,
    pub sequence: String,
    /// The URL to which "Acknowledge" posts.
    pub button: Option<String>,
}

impl Page {
    /// The number of alerts and urgent messages that the page stands for.
    pub fn count(&self) -> usize {
        let more = self.title.rsplit_once(", and ").and_then(|(_, rest)| rest.split_once(" more")?.0.parse().ok());
        1 + more.unwrap_or(0)
    }

    pub fn is_reminder(&self) -> bool {
        self.title.ends_with("(reminder)")
    }
}

/// The stream of one topic.
pub struct Subscriber(Lines<BufReader<TcpStream>>);

impl Subscriber {
    /// Waits for the next message, without a timeout. It is safe to cancel.
    pub async fn next(&mut self) -> Result<Value> {
        self.event("message").await
    }

    /// Like [`Self::next`], and skips the messages that are not pages.
    pub async fn next_page(&mut self) -> Result<Page> {
        loop {
            let message = self.next().await?;
            if message["priority"] == MAX_PRIORITY {
                let [title, text, sequence] =
                    ["title", "message", "sequence_id"].map(|key| message[key].as_str().unwrap_or_default().to_owned());
                let button = message["actions"][0]["url"].as_str().map(str::to_owned);
                return Ok(Page { title, text, sequence, button });
            }
        }
    }

    /// Waits until a notification is cleared, and returns its sequence id. It skips all messages.
    pub async fn next_clear(&mut self) -> Result<String> {
        let event = self.event("message_clear").await?;
        Ok(event["sequence_id"].as_str().context("the event has no sequence id")?.to_owned())
    }

    async fn event(&mut self, kind: &str) -> Result<Value> {
        loop {
            let line = self.0.next_line().await?.context("ntfy has closed the subscription")?;
            // The lines of the response's head are not JSON.
            let event: Value = serde_json::from_str(&line).unwrap_or_default();
            ensure!(event["error"].is_null(), "ntfy has refused the subscription: {line}");
            if event["event"] == kind {
                return Ok(event);
            }
        }
    }
}

/// Returns the standard output and the standard error.
async fn output_of(command: &mut Command) -> Result<(String, String)> {
    let output = command.output().await.with_context(|| format!("cannot run {command:?}"))?;
    let err = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{command:?}: {err}");
    Ok((String::from_utf8(output.stdout)?, err))
}
