//! A scripted service and an in-memory console for the tests of the commands.

use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use clap::Parser;
use futures::StreamExt;
use serde_json::Value;
use warren_admin::{Error, ErrorKind, Replies, Reply, Request, Service};

use crate::console::{Console, Terminals};
use crate::{Command, execute};

#[derive(Debug, Parser)]
#[command(name = "warren")]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// Parses a command line whose arguments contain no spaces.
pub fn try_parse(line: &str) -> Result<Command, clap::Error> {
    Cli::try_parse_from(["warren"].into_iter().chain(line.split_whitespace())).map(|cli| cli.command)
}

/// An output stream whose clones share their contents.
#[derive(Clone, Default)]
pub struct Buffer {
    bytes: Arc<Mutex<Vec<u8>>>,
    closed: bool,
}

impl Buffer {
    pub fn text(&self) -> String {
        String::from_utf8(self.bytes.lock().unwrap().clone()).unwrap()
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.closed { Err(io::ErrorKind::BrokenPipe.into()) } else { self.bytes.lock().unwrap().write(bytes) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A service that answers every call with the same replies.
#[derive(Default)]
pub struct Fixture {
    replies: Vec<Result<Reply, Error>>,
    requests: Mutex<Vec<Request>>,
    before_each_reply: Option<Arc<dyn Fn() + Send + Sync>>,
    typed: Option<&'static str>,
    output: Buffer,
}

impl Fixture {
    /// Takes the replies in their JSON form.
    pub fn replying(replies: impl IntoIterator<Item = Value>) -> Self {
        let replies = replies.into_iter().map(|reply| Ok(serde_json::from_str(&reply.to_string()).unwrap()));
        Self { replies: replies.collect(), ..Self::default() }
    }

    pub fn then_failing(mut self, message: &str) -> Self {
        self.replies.push(Err(Error::new(ErrorKind::Unavailable, message)));
        self
    }

    pub fn before_each_reply(self, hook: impl Fn() + Send + Sync + 'static) -> Self {
        Self { before_each_reply: Some(Arc::new(hook)), ..self }
    }

    /// Runs the command on a terminal, on which the user types `typed`.
    pub fn on_terminal(self, typed: &'static str) -> Self {
        Self { typed: Some(typed), ..self }
    }

    pub fn with_closed_output(mut self) -> Self {
        self.output.closed = true;
        self
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    pub async fn run(self, line: &str) -> Run {
        let (output, error, terminal) = (self.output.clone(), Buffer::default(), self.typed.is_some());
        let terminals = Terminals { input: terminal, output: terminal, error: terminal };
        let input = self.typed.unwrap_or("yes\n").as_bytes();
        let mut console = Console::new("warren", input, output.clone(), error.clone(), terminals);
        let service = Arc::new(self);
        let result = execute(&try_parse(line).unwrap(), service.clone(), &mut console).await;
        Run { result, output: output.text(), error: error.text(), requests: service.requests() }
    }
}

impl Service for Fixture {
    fn call(&self, request: Request) -> Replies {
        let has_replies = request != Request::RecordBackup;
        self.requests.lock().unwrap().push(request);
        if !has_replies {
            return futures::stream::empty().boxed();
        }
        let hook = self.before_each_reply.clone();
        futures::stream::iter(self.replies.clone()).inspect(move |_| hook.iter().for_each(|hook| hook())).boxed()
    }
}

/// A finished command.
#[derive(Debug)]
pub struct Run {
    pub result: anyhow::Result<ExitCode>,
    pub output: String,
    pub error: String,
    pub requests: Vec<Request>,
}

impl Run {
    pub fn succeeded(&self) -> bool {
        matches!(self.result, Ok(code) if code == ExitCode::SUCCESS)
    }

    pub fn failure(&self) -> String {
        format!("{:#}", self.result.as_ref().unwrap_err())
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.output).unwrap()
    }
}
