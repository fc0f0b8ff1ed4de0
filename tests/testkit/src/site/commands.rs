//! Runs administration commands on a site.

use anyhow::ensure;
use serde_json::Value;
use tokio::process::Command;

use super::{SOCKET_FILE, Site};
use crate::node::command::{CommandOutput, output_of};
use crate::poll::retry;

impl Site {
    /// Runs a command of the site's release, on the store if no node runs. Its standard input has the password.
    pub async fn run_args(&self, args: &[&str]) -> CommandOutput {
        let mut command =
            self.host.as_ref().map_or_else(|| Command::new(self.binary), |host| host.command(self.binary).into());
        command.args(args).env_clear().current_dir(self.dir.path());
        if self.node.is_some() {
            command.env("WARREN_SOCKET", self.path(SOCKET_FILE));
        } else {
            command.env("WARREN_STORE", &self.store);
        }
        output_of(&mut command, &self.password).await
    }

    pub async fn run(&self, line: &str) -> CommandOutput {
        self.run_args(&line.split_whitespace().collect::<Vec<_>>()).await
    }

    /// Runs a command that must succeed, and returns its output.
    pub async fn ok(&self, line: &str) -> String {
        let CommandOutput { code, out, err } = self.run(line).await;
        assert_eq!(code, 0, "{}: {line}: {out}{err}", self.domain);
        out
    }

    pub async fn assert_fails(&self, line: &str, error: &str) {
        let CommandOutput { code, out, err } = self.run(line).await;
        assert!(code == 1 && err.contains(error), "{}: {line}: {code} {out}{err}", self.domain);
    }

    /// Repeats a command until it succeeds with an output that contains `text`, and returns that output.
    pub async fn wait_for(&self, line: &str, text: &str) -> String {
        self.wait_until(line, |out| out.contains(text)).await
    }

    /// Like [`Self::wait_for`], with any condition on the output.
    pub async fn wait_until(&self, line: &str, is_expected: impl Fn(&str) -> bool) -> String {
        self.repeat(line, |output| output.code == 0 && is_expected(&output.out)).await
    }

    /// Like [`Self::wait_for`], for a command such as `status` that may exit with 1 because of what it has found.
    pub async fn wait_for_finding(&self, line: &str, text: &str) -> String {
        self.repeat(line, |output| output.out.contains(text)).await
    }

    async fn repeat(&self, line: &str, is_expected: impl Fn(&CommandOutput) -> bool) -> String {
        retry(async || {
            let output = self.run(line).await;
            ensure!(is_expected(&output), "{}: {line} still prints {}{}", self.domain, output.out, output.err);
            Ok(output.out)
        })
        .await
    }

    /// The JSON output of `status`, whatever the site's health.
    pub async fn status(&self) -> Value {
        let CommandOutput { out, err, .. } = self.run("status --output=json").await;
        serde_json::from_str(&out).unwrap_or_else(|_| panic!("the status of {}: {out}{err}", self.domain))
    }

    pub async fn log(&self, localpart: &str) -> Vec<Value> {
        let output = self.ok(&format!("log {} --format json", self.room(localpart))).await;
        output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Waits for the last of `bodies`, and asserts that the room has logged each of them once, in this order.
    pub async fn expect_once(&self, localpart: &str, bodies: &[&str]) {
        self.wait_for(&format!("log {} --format json", self.room(localpart)), bodies.last().unwrap()).await;
        let log = self.log(localpart).await;
        let logged = log.iter().filter_map(|entry| entry["body"].as_str());
        let logged: Vec<_> = logged.filter(|body| bodies.contains(body)).collect();
        assert_eq!(logged, bodies, "{}", self.room(localpart));
    }
}
