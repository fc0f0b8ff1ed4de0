//! Runs a command of `muc-node` to its end.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::path::Path;
use std::process::Stdio;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

use super::binary;
use crate::poll::LONG_TIMEOUT;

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
