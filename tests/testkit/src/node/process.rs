//! Starts, observes and stops a `muc-node` process, whatever its configuration.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::time::{Instant, sleep};

use super::{Serve, get};
use crate::peers::{Child, Port};
use crate::poll::LONG_TIMEOUT;

/// The time allowed from process start to readiness. It is generous because of busy machines.
pub const READY_TIMEOUT: Duration = Duration::from_secs(40);
/// The time allowed from SIGTERM to exit.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);
/// The number of earlier runs whose output a failure report includes.
const MAX_PREVIOUS_REPORTS: usize = 3;

/// A running node. It is killed when this value is dropped, or when the test process ends.
#[derive(Debug)]
pub struct NodeProcess {
    child: Child,
    serve: Serve,
    /// Keeps the port reserved across restarts.
    _admin: Option<Port>,
    /// The last output of each earlier run, newest first.
    previous_reports: VecDeque<String>,
}

impl NodeProcess {
    pub(super) fn launch(serve: Serve, admin: Option<Port>) -> Result<Self> {
        Ok(Self { child: Child::start(serve.program()?)?, serve, _admin: admin, previous_reports: VecDeque::new() })
    }

    /// Replaces a process that has ended by one with the same command line, without waiting.
    pub fn spawn_again(&mut self) -> Result<()> {
        ensure!(!self.child.is_alive(), "muc-node is still running\n{}", self.report());
        self.previous_reports.push_front(self.child.report());
        self.previous_reports.truncate(MAX_PREVIOUS_REPORTS);
        self.child = Child::start(self.serve.program()?)?;
        Ok(())
    }

    /// Like [`Self::spawn_again`], and waits until the node is ready.
    pub async fn start_again(&mut self) -> Result<()> {
        self.spawn_again()?;
        self.wait_until_ready().await
    }

    pub async fn wait_until_ready(&mut self) -> Result<()> {
        let timeout = self.serve.ready_timeout;
        let end = Instant::now() + timeout;
        loop {
            let reason = match self.get("/ready").await {
                Ok((200, _)) => return Ok(()),
                Ok((_, body)) => body,
                Err(error) => error.to_string(),
            };
            if !self.child.is_alive() {
                // Wait for the last output, so that the report includes it.
                sleep(Duration::from_millis(50)).await;
                bail!("muc-node exited during startup\n{}", self.report());
            }
            ensure!(Instant::now() < end, "muc-node is not ready after {timeout:?}: {reason}\n{}", self.report());
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// The address of the admin listener.
    pub fn admin(&self) -> SocketAddr {
        self.serve.admin.expect("a node that was spawned announces its address: use wait_for_admin")
    }

    /// Waits until the node logs the address of its admin listener.
    pub async fn wait_for_admin(&self) -> SocketAddr {
        let line = self.wait_for_log("the admin listener is up").await;
        let addr = line.split("\"addr\":\"").nth(1).and_then(|rest| rest.split('"').next()?.parse().ok());
        addr.unwrap_or_else(|| panic!("no address in {line}"))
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

    /// The retained output of this run.
    pub fn log(&self) -> String {
        self.child.log()
    }

    pub fn pid(&self) -> u32 {
        self.child.pid().unwrap_or_else(|| panic!("the node has exited\n{}", self.report()))
    }

    /// Sends a signal, such as "HUP".
    pub fn signal(&self, name: &str) {
        self.child.signal(name).expect("the node is running");
    }

    pub async fn wait_for_exit(&mut self) -> ExitStatus {
        let status = self.child.wait(STOP_TIMEOUT).await.unwrap_or_else(|error| panic!("{error:#}"));
        // Give the log reader time to collect the last lines.
        sleep(Duration::from_millis(50)).await;
        status
    }

    /// Waits until the process has installed its SIGTERM handler.
    pub async fn wait_for_signal_handler(&self) {
        const SIGTERM_BIT: u64 = 1 << 14;
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap_or_default();
            let mask =
                status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigCgt:")?.trim(), 16).ok());
            if mask.is_some_and(|mask| mask & SIGTERM_BIT != 0) {
                return;
            }
            assert!(Instant::now() < deadline, "no handler for SIGTERM");
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// See [`Child::is_busy`].
    pub fn is_busy(&self) -> bool {
        self.child.is_busy()
    }

    /// The resident set size of the process.
    pub fn resident_bytes(&self) -> u64 {
        self.child.resident().expect("the node is running")
    }

    /// See [`Child::cpu_time`].
    pub fn cpu_time(&self) -> Result<Duration> {
        self.child.cpu_time()
    }

    /// The current process, for signals and its output.
    pub fn child(&mut self) -> &mut Child {
        &mut self.child
    }

    /// Kills the node with SIGKILL and waits for it to exit.
    pub async fn kill9(&mut self) -> Result<()> {
        self.child.kill().await
    }

    /// Like [`Self::kill9`], for a node that is not restarted.
    pub async fn kill(mut self) {
        self.kill9().await.expect("the node is running");
    }

    /// Sends SIGTERM, and fails unless the node exits with status 0 in time.
    pub async fn stop(&mut self) -> Result<()> {
        self.child.signal("TERM")?;
        let status = self.child.wait(STOP_TIMEOUT).await?;
        ensure!(status.success(), "muc-node ended with {status}\n{}", self.report());
        Ok(())
    }

    /// Sends a GET request to the admin listener, and returns the status and body.
    pub async fn get(&self, path: &str) -> Result<(u16, String)> {
        get(self.admin(), path).await
    }

    /// Whether `/ready` reports success.
    pub async fn is_ready(&self) -> bool {
        matches!(self.get("/ready").await, Ok((200, _)))
    }

    /// The value of a time series, such as `warren_client_logins_total{result="success"}`.
    pub async fn metric(&self, series: &str) -> Result<u64> {
        let (_, text) = self.get("/metrics").await?;
        let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok());
        value.with_context(|| format!("there is no series {series}"))
    }

    /// The last output of this run and of earlier runs, for failure messages.
    pub fn report(&self) -> String {
        let runs: Vec<&str> = self.previous_reports.iter().rev().map(String::as_str).collect();
        runs.concat() + &self.child.report()
    }
}
