//! Child processes that are killed when the test exits, and whose output is captured for failure reports.

use std::{
    collections::VecDeque,
    ffi::OsString,
    fmt::Write as _,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    sync::{Arc, Mutex, OnceLock, PoisonError, mpsc},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    process::Command,
    runtime::Handle,
    time::{Instant, sleep, timeout},
};
use warren_test_netns::Host;

/// The time that a process has to act on SIGSTOP.
const STOP_SIGNAL_TIMEOUT: Duration = Duration::from_secs(20);

/// How many of the last lines a failure report shows, from the process's output and from each log file.
const REPORT_LINES: usize = 40;

/// The number of output lines to retain. It is large so that an awaited line is not evicted before the test checks for
/// it.
const MAX_OUTPUT_LINES: usize = 20_000;

/// A program to start.
#[derive(Debug)]
pub struct Program {
    /// The executable, which is looked up in `PATH`.
    pub name: &'static str,
    /// The Debian packages that provide the executable, for the error message if it is missing.
    pub packages: &'static str,
    /// The command-line arguments.
    pub args: Vec<OsString>,
    /// Additional environment variables. The child inherits this process's variables, except those that start with
    /// `WARREN_`.
    pub env: Vec<(&'static str, OsString)>,
    /// The log files whose last lines a failure report includes.
    pub logs: Vec<PathBuf>,
}

impl Program {
    /// Runs the program through a launcher that replaces itself with it, such as `nice`.
    #[must_use]
    pub fn through(mut self, launcher: &'static str, args: impl IntoIterator<Item: Into<OsString>>) -> Self {
        self.args.splice(..0, args.into_iter().map(Into::into).chain([self.name.into()]));
        Self { name: launcher, packages: "coreutils util-linux", ..self }
    }

    /// Runs the program in the network namespace of `host`.
    #[must_use]
    pub fn on(self, host: &Host) -> Self {
        let (nsenter, args) = host.command_prefix();
        self.through(nsenter, args)
    }
}

/// A running process. It is killed when this value is dropped, or when the parent process ends for any reason.
#[derive(Debug)]
pub struct Child {
    name: &'static str,
    process: tokio::process::Child,
    output: Arc<Output>,
    logs: Vec<PathBuf>,
}

#[derive(Debug, Default)]
struct Output {
    tail: Mutex<VecDeque<String>>,
    line_added: tokio::sync::Notify,
}

impl Child {
    /// Starts a program without stdin. Its output is read continuously, so it never blocks on a full pipe. Must be
    /// called within a tokio runtime.
    ///
    /// # Errors
    /// Fails if an executable is missing. The error names the packages that provide it.
    pub fn start(program: Program) -> Result<Self> {
        require(program.name, program.packages)?;
        require("setpriv", "util-linux")?;
        // `setpriv --pdeathsig` kills the child when its parent exits. The kernel sends that signal when the spawning
        // *thread* exits, so the child is spawned from a thread that never exits.
        let mut command = Command::new("setpriv");
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("WARREN_")) {
            command.env_remove(name);
        }
        command
            .args(["--pdeathsig", "KILL", "--", program.name])
            .args(&program.args)
            .envs(program.env)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        let mut process = spawn_from_persistent_thread(command)
            .with_context(|| format!("cannot start {} (packages: {})", program.name, program.packages))?;
        let output = Arc::new(Output::default());
        if let Some(pipe) = process.stdout.take() {
            tokio::spawn(drain(pipe, output.clone()));
        }
        if let Some(pipe) = process.stderr.take() {
            tokio::spawn(drain(pipe, output.clone()));
        }
        Ok(Self { name: program.name, process, output, logs: program.logs })
    }

    /// Waits until the process has written exactly this line.
    ///
    /// # Errors
    /// Fails if the process exits or `deadline` passes first. The error includes its last output and log lines.
    pub async fn wait_for_line(&mut self, line: &str, deadline: Duration) -> Result<()> {
        let end = Instant::now() + deadline;
        loop {
            let output = self.output.clone();
            let line_added = output.line_added.notified();
            if lock(&output.tail).iter().any(|seen| seen == line) {
                return Ok(());
            }
            tokio::select! {
                () = line_added => {}
                status = self.process.wait() => {
                    sleep(Duration::from_millis(50)).await; // Wait for the last output, so that the report includes it.
                    bail!("{} ended with {}\n{}", self.name, status?, self.report());
                }
                () = tokio::time::sleep_until(end) => {
                    bail!("{} was not ready after {deadline:?}\n{}", self.name, self.report());
                }
            }
        }
    }

    /// The first retained line of output that contains `text`.
    pub fn line_with(&self, text: &str) -> Option<String> {
        lock(&self.output.tail).iter().find(|line| line.contains(text)).cloned()
    }

    /// Waits until the server responds to an XMPP stream header sent to `addr`. `ns` is the content namespace.
    ///
    /// # Errors
    /// As [`Child::wait_for_line`].
    pub async fn wait_for_stream(
        &mut self,
        addr: std::net::SocketAddr,
        ns: &str,
        to: &str,
        deadline: Duration,
    ) -> Result<()> {
        let end = Instant::now() + deadline;
        let header = format!(
            "<?xml version='1.0'?><stream:stream xmlns='{ns}' xmlns:stream='http://etherx.jabber.org/streams' \
             to='{to}' version='1.0'>"
        );
        loop {
            if responds_to_header(addr, &header).await {
                return Ok(());
            }
            if let Some(status) = self.process.try_wait()? {
                bail!("{} ended with {status}\n{}", self.name, self.report());
            }
            if Instant::now() > end {
                bail!("{} did not answer a stream to {to} on {addr} within {deadline:?}\n{}", self.name, self.report());
            }
            sleep(Duration::from_millis(15)).await;
        }
    }

    /// Whether the process is still running.
    pub fn is_alive(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }

    /// The process id, while the process is running.
    pub fn pid(&self) -> Option<u32> {
        self.process.id()
    }

    /// The retained output.
    pub fn log(&self) -> String {
        lock(&self.output.tail).make_contiguous().join("\n")
    }

    /// Sends the process a signal, such as "HUP". After "STOP", waits until all of its threads have stopped.
    pub fn signal(&self, name: &str) -> Result<()> {
        let pid = self.pid().with_context(|| format!("{} is not running", self.name))?.to_string();
        // Use the shell's built-in `kill`, because procps may not be installed.
        let sent = std::process::Command::new("sh").args(["-c", "kill -\"$1\" \"$0\"", &pid, name]).status()?;
        ensure!(sent.success(), "{} cannot be sent SIG{name}", self.name);
        // The kernel gives SIGSTOP to one thread, which stops the others when it next runs. On a busy machine, the
        // others can answer a request before then.
        let deadline = Instant::now() + STOP_SIGNAL_TIMEOUT;
        while name == "STOP" && has_running_thread(&pid)? {
            ensure!(Instant::now() < deadline, "{} still runs after SIGSTOP", self.name);
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Resident memory in bytes.
    pub fn resident(&self) -> Result<u64> {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.pid().context("the process is not running")?))?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB")).context("VmRSS")?;
        Ok(kib.trim().parse::<u64>()? * 1024)
    }

    /// The CPU time that all threads have used, including those that have exited.
    ///
    /// # Errors
    /// Fails if the process is not running.
    pub fn cpu_time(&self) -> Result<Duration> {
        let stat =
            std::fs::read_to_string(format!("/proc/{}/stat", self.pid().context("the process is not running")?))?;
        // utime and stime are the 12th and 13th fields after the name, in hundredths of a second (proc_pid_stat(5)).
        let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
        Ok(Duration::from_millis(10 * fields.map(str::parse::<u64>).sum::<Result<u64, _>>()?))
    }

    /// Whether a thread of the process is running, or waiting for a CPU or the disk.
    pub fn is_busy(&self) -> bool {
        let Some(Ok(threads)) = self.pid().map(|pid| std::fs::read_dir(format!("/proc/{pid}/task"))) else {
            return false;
        };
        let mut stats = threads.flatten().filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
        stats.any(|stat| stat.rsplit(") ").next().is_some_and(|fields| fields.starts_with(['R', 'D'])))
    }

    /// Waits for the process to exit.
    ///
    /// # Errors
    /// Fails if the process is still running after `deadline`.
    pub async fn wait(&mut self, deadline: Duration) -> Result<ExitStatus> {
        let ended = timeout(deadline, self.process.wait()).await;
        Ok(ended.map_err(|_| anyhow!("{} is still running after {deadline:?}\n{}", self.name, self.report()))??)
    }

    /// Sends SIGKILL and waits for the process to exit.
    ///
    /// # Errors
    /// Fails if the process cannot be killed or awaited.
    pub async fn kill(&mut self) -> Result<()> {
        self.process.kill().await.with_context(|| format!("cannot kill {}", self.name))
    }

    /// Sends SIGTERM, and kills the process if it has not exited after `grace`.
    ///
    /// # Errors
    /// Fails if the process cannot be killed or awaited.
    pub async fn stop(&mut self, grace: Duration) -> Result<()> {
        if self.signal("TERM").is_ok() && timeout(grace, self.process.wait()).await.is_ok() {
            return Ok(());
        }
        self.kill().await
    }

    /// The last lines of the output and of the logs, for failure messages.
    pub fn report(&self) -> String {
        let mut text = format!("--- output of {}\n", self.name);
        let output = lock(&self.output.tail);
        for line in output.iter().skip(output.len().saturating_sub(REPORT_LINES)) {
            let _ = writeln!(text, "{line}");
        }
        drop(output);
        for log in &self.logs {
            let _ = writeln!(text, "--- {}\n{}", log.display(), tail_of(log));
        }
        text
    }
}

/// Checks that `program` is in `PATH`.
///
/// # Errors
/// Fails with a message that names the Debian packages to install.
pub fn require(program: &str, packages: &str) -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    if std::env::split_paths(&path).any(|dir| dir.join(program).is_file()) {
        return Ok(());
    }
    bail!("`{program}` is not installed; on Debian: apt-get install -y --no-install-recommends {packages}")
}

async fn responds_to_header(addr: std::net::SocketAddr, header: &str) -> bool {
    let attempt = async {
        let mut stream = TcpStream::connect(addr).await?;
        stream.write_all(header.as_bytes()).await?;
        let mut response = [0; 16];
        stream.read(&mut response).await
    };
    matches!(timeout(Duration::from_secs(1), attempt).await, Ok(Ok(1..)))
}

type Job = Box<dyn FnOnce() + Send>;

fn spawn_from_persistent_thread(mut command: Command) -> Result<tokio::process::Child> {
    static SPAWNER: OnceLock<mpsc::Sender<Job>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (jobs, job_rx) = mpsc::channel::<Job>();
        std::thread::spawn(move || job_rx.into_iter().for_each(|job| job()));
        jobs
    });
    let (result_tx, spawned) = mpsc::channel();
    let runtime = Handle::current();
    let job = move || {
        let _entered = runtime.enter();
        result_tx.send(command.spawn()).ok();
    };
    spawner.send(Box::new(job)).map_err(|_| anyhow!("the spawner thread has exited"))?;
    Ok(spawned.recv().context("the spawner thread has exited")??)
}

async fn drain(pipe: impl AsyncRead + Unpin, output: Arc<Output>) {
    let mut lines = BufReader::new(pipe).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        let mut tail = lock(&output.tail);
        if tail.len() == MAX_OUTPUT_LINES {
            tail.pop_front();
        }
        tail.push_back(String::from_utf8_lossy(&line).into_owned());
        drop(tail);
        output.line_added.notify_one();
    }
}

fn tail_of(path: &Path) -> String {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) => return format!("({error})"),
    };
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(REPORT_LINES)..].join("\n")
}

/// Whether the process has a thread that has neither stopped nor exited.
fn has_running_thread(pid: &str) -> Result<bool> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
    let mut statuses = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok());
    Ok(statuses.any(|status| ["T", "Z", "X"].iter().all(|state| !status.contains(&format!("State:\t{state}")))))
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
