//! Runs the kubectl and helm binaries.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use tokio::{io::AsyncWriteExt, process::Command, time::timeout};

const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);

/// Runs kubectl or helm as one user. The command reads only the given kubeconfig, and keeps its caches in the test
/// run's directory.
#[derive(Clone, Debug)]
pub struct Kubectl {
    program: &'static str,
    kubeconfig: PathBuf,
    home: PathBuf,
}

/// The result of a finished command.
#[derive(Clone, Debug)]
pub struct CommandOutput {
    /// Whether the exit status was 0.
    pub ok: bool,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Kubectl {
    pub(crate) fn new(program: &'static str, kubeconfig: &Path, home: &Path) -> Self {
        Self { program, kubeconfig: kubeconfig.to_owned(), home: home.to_owned() }
    }

    /// Runs `program` instead, such as another version of helm.
    #[must_use]
    pub fn with_program(self, program: &'static str) -> Self {
        Self { program, ..self }
    }

    fn name(&self) -> &str {
        self.program.rsplit('/').next().unwrap_or(self.program)
    }

    /// Runs the command and returns its standard output.
    ///
    /// # Errors
    /// Fails if the command fails. The error includes its standard error.
    pub async fn run(&self, args: &[&str]) -> Result<String> {
        self.run_with(args, "").await
    }

    /// Like [`Kubectl::run`], with `input` on standard input (`-f -`).
    ///
    /// # Errors
    /// Fails if the command fails. The error includes its standard error.
    pub async fn run_with(&self, args: &[&str], input: &str) -> Result<String> {
        let output = self.output(args, input).await?;
        ensure!(output.ok, "{} {}: {}", self.name(), args.join(" "), output.stderr.trim_end());
        Ok(output.stdout)
    }

    /// Runs a command that is expected to fail, and returns its standard error.
    ///
    /// # Errors
    /// Fails if the command succeeds.
    pub async fn expect_failure(&self, args: &[&str], input: &str) -> Result<String> {
        let output = self.output(args, input).await?;
        ensure!(!output.ok, "{} {} succeeded unexpectedly: {}", self.name(), args.join(" "), output.stdout.trim_end());
        Ok(output.stderr)
    }

    /// Runs the command and returns its output, whatever its exit status.
    ///
    /// # Errors
    /// Fails if the command cannot be started or times out.
    pub async fn output(&self, args: &[&str], input: &str) -> Result<CommandOutput> {
        let mut child = Command::new(self.program)
            .args(args)
            .env("KUBECONFIG", &self.kubeconfig)
            .env("HOME", &self.home)
            .env("KUBECACHEDIR", self.home.join("kubectl-cache"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {}", self.program))?;
        let stdin = child.stdin.take();
        // Write and read concurrently, because the command may produce output before it has read all input.
        let write = async {
            if let Some(mut stdin) = stdin {
                // The write fails if the command exits without reading. Its output then gives the reason.
                stdin.write_all(input.as_bytes()).await.ok();
            }
        };
        let finished = async { tokio::join!(write, child.wait_with_output()).1 };
        let Ok(output) = timeout(COMMAND_TIMEOUT, finished).await else {
            bail!("{} {} timed out after {COMMAND_TIMEOUT:?}", self.name(), args.join(" "));
        };
        let output = output?;
        Ok(CommandOutput {
            ok: output.status.success(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }
}
