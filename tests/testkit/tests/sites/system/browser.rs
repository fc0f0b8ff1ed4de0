//! Runs a script of `tests/browser` step by step. The script reads the name of a step, checks the page, and prints
//! `ok`. It writes the details of a failure to the test's standard error.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

/// Longer than the timeouts in the scripts, so that a script fails first and reports what is missing from the page.
const STEP_TIMEOUT: Duration = Duration::from_mins(3);
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Browser {
    script: Child,
    steps: ChildStdin,
    results: Lines<BufReader<ChildStdout>>,
}

impl Browser {
    pub fn start(script: &str, args: &serde_json::Value) -> Result<Self> {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../browser");
        ensure!(directory.join("node_modules").is_dir(), "Puppeteer is not installed: run tests/browser/install");
        let mut command = Command::new("node");
        command.arg(directory.join(script)).arg(args.to_string());
        let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let steps = script.stdin.take().context("no standard input")?;
        let results = BufReader::new(script.stdout.take().context("no standard output")?).lines();
        Ok(Self { script, steps, results })
    }

    pub async fn expect(&mut self, step: &str) -> Result<()> {
        self.steps.write_all(format!("{step}\n").as_bytes()).await?;
        let result = timeout(STEP_TIMEOUT, self.results.next_line()).await;
        let result = result.with_context(|| format!("the step {step} timed out"))??;
        ensure!(result.as_deref() == Some("ok"), "the step {step} failed");
        Ok(())
    }

    pub async fn close(mut self) -> Result<()> {
        drop(self.steps);
        ensure!(timeout(EXIT_TIMEOUT, self.script.wait()).await??.success(), "the browser script failed");
        Ok(())
    }
}
