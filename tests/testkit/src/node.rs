//! A site of the demo as a process: `muc-node` with the manifests of `examples/demo`, attached to a server of a
//! [`World`], with a store that survives kills.

use std::{
    collections::VecDeque,
    ffi::OsString,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Stdio,
    sync::OnceLock,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    process::Command,
    time::timeout,
};

use warren_test_netns::Host;

mod config;

pub use crate::log_entry::LogEntry;
use crate::peers::{Ca, Child, ComponentAccess, Port, Site, World, child::Program};

/// From the start of the process until it serves, on a busy machine.
const READY: Duration = Duration::from_secs(20);

/// From SIGTERM until the end.
const STOP: Duration = Duration::from_secs(25);

/// Reading a whole log.
const LOG: Duration = Duration::from_secs(20);

/// A failure shows the output of so many runs before the present one.
const RUNS: usize = 3;

/// What people copy, so what is tested.
const WONDERLAND: [(&str, &str); 3] = [
    ("peer.yaml", include_str!("../../../examples/demo/wonderland/peer.yaml")),
    ("room.yaml", include_str!("../../../examples/demo/wonderland/room.yaml")),
    ("service.yaml", include_str!("../../../examples/demo/wonderland/service.yaml")),
];
const DENMARK: [(&str, &str); 3] = [
    ("peer.yaml", include_str!("../../../examples/demo/denmark/peer.yaml")),
    ("room.yaml", include_str!("../../../examples/demo/denmark/room.yaml")),
    ("service.yaml", include_str!("../../../examples/demo/denmark/service.yaml")),
];

/// The room of a site, as in `examples/demo`: addresses of one room.
pub fn room(site: Site) -> &'static str {
    match site {
        Site::Wonderland => "rabbithole@rooms.wonderland.lit",
        Site::Denmark => "elsinore@talk.denmark.lit",
        Site::Verona => "orchard@conference.verona.lit",
    }
}

/// What to start. See [`Node::config`].
#[derive(Clone, Debug)]
pub struct Config {
    site: Site,
    way: Way,
    dir: PathBuf,
    manifests: Vec<(&'static str, String)>,
    shared: Option<Shared>,
    host: Option<Host>,
    wrong: Vec<String>,
}

/// How a node reaches the XMPP world.
#[derive(Clone, Debug)]
enum Way {
    Component(ComponentAccess),
    /// By streams of its own, with these flags.
    Streams(Vec<OsString>),
}

/// A store that several nodes share.
#[derive(Clone, Debug)]
struct Shared {
    url: String,
    node: String,
    ttl: String,
}

/// One `muc-node`. It is killed when this value is dropped and when our process ends, however it ends.
#[derive(Debug)]
pub struct Node {
    config: Config,
    admin: Port,
    child: Child,
    /// What the runs before this one said last, the newest first.
    before: VecDeque<String>,
}

impl Node {
    /// Begins a configuration: the site's manifests, with host, port and secret of its component in this world.
    ///
    /// # Errors
    /// When the world has no such component.
    pub fn config(world: &World, site: Site) -> Result<Config> {
        let (name, manifests) = match site {
            Site::Wonderland => ("wonderland", WONDERLAND.map(|(file, text)| (file, text.to_owned()))),
            Site::Denmark => ("denmark", DENMARK.map(|(file, text)| (file, text.to_owned()))),
            Site::Verona => ("verona", DENMARK.map(|(file, text)| (file, config::in_verona(text)))),
        };
        let mut manifests = manifests.to_vec();
        let way = match world.rooms(site) {
            Some(port) => {
                for (_, text) in manifests.iter_mut().filter(|(file, _)| *file == "service.yaml") {
                    *text = config::without_component(text)?;
                }
                Way::Streams(streams(port, world.dns(site).addr(), world.ca(), site.rooms())?)
            }
            None => Way::Component(world.access(site, site.rooms())?),
        };
        let config = Config {
            site,
            way,
            dir: world.dir().join("nodes").join(name),
            manifests,
            shared: None,
            host: None,
            wrong: Vec::new(),
        };
        Ok(if world.sites().contains(&Site::Verona) { config.of_three(WONDERLAND[0].1) } else { config })
    }

    /// Starts a site as it stands in `examples/demo` and waits until it serves.
    ///
    /// # Errors
    /// When `muc-node` is not built (says how to build it), or does not come up (with its output).
    pub async fn start(world: &World, site: Site) -> Result<Self> {
        Self::config(world, site)?.start().await
    }

    /// Which site it is.
    pub fn site(&self) -> Site {
        self.config.site
    }

    /// The room of this site.
    pub fn room(&self) -> &'static str {
        room(self.config.site)
    }

    /// The file of the store.
    pub fn store(&self) -> PathBuf {
        self.config.store()
    }

    /// Its admin listener.
    pub fn admin(&self) -> SocketAddr {
        self.config.admin(&self.admin)
    }

    /// The host of its own that it runs on, if there is one.
    pub fn host(&self) -> Option<&Host> {
        self.config.host.as_ref()
    }

    /// Its process id, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.child.pid()
    }

    /// The process.
    pub fn child(&mut self) -> &mut Child {
        &mut self.child
    }

    /// Ends it as a crash does (SIGKILL), and waits until it is gone.
    ///
    /// # Errors
    /// When it cannot be waited for.
    pub async fn kill9(&mut self) -> Result<()> {
        self.child.kill().await
    }

    /// Starts it again, with the same manifests, store and ports, and waits until it serves.
    ///
    /// # Errors
    /// When it runs, or does not come up (with its output).
    pub async fn start_again(&mut self) -> Result<()> {
        ensure!(!self.child.is_alive(), "{:?} still runs", self.config.site);
        self.before.push_front(self.child.report());
        self.before.truncate(RUNS);
        self.child = self.config.launch(&self.admin).await?;
        Ok(())
    }

    /// Whether it serves now.
    pub async fn serves(&self) -> bool {
        matches!(self.get("/ready").await, Ok((200, _)))
    }

    /// Whether it decides for the room of its site now.
    pub async fn owns_room(&self) -> bool {
        self.owns(self.room()).await
    }

    /// Whether it decides for this room now.
    pub async fn owns(&self, room: &str) -> bool {
        matches!(self.get(&format!("/owner?room={room}")).await, Ok((200, _)))
    }

    /// Whether it has the stream to the XMPP server now.
    pub async fn has_link(&self) -> bool {
        self.get("/metrics").await.is_ok_and(|(_, text)| text.lines().any(|line| line == "warren_link_online 1"))
    }

    /// Asks it to end (SIGTERM) and waits for an orderly end.
    ///
    /// # Errors
    /// When it takes too long or its exit status is not 0; with the end of its output.
    pub async fn stop(&mut self) -> Result<()> {
        self.child.signal("TERM")?;
        let status = self.child.wait(STOP).await?;
        ensure!(status.success(), "muc-node of {:?} ended with {status}\n{}", self.config.site, self.child.report());
        Ok(())
    }

    /// Changes its manifests as [`Config::replace`] does, and has them read again (SIGHUP).
    ///
    /// # Errors
    /// When the text is not there once, or the node does not run.
    pub fn change(&mut self, old: &str, new: &str) -> Result<()> {
        self.config = self.config.clone().replace(old, new);
        self.config.write()?;
        self.child.signal("HUP")
    }

    /// The whole log of this site's room. The node may be running or not.
    ///
    /// # Errors
    /// When the log cannot be read, or an entry is not as documented.
    pub async fn log(&self) -> Result<Vec<LogEntry>> {
        self.log_of(self.room()).await
    }

    /// The same of another room of this site.
    ///
    /// # Errors
    /// As [`Node::log`].
    pub async fn log_of(&self, room: &str) -> Result<Vec<LogEntry>> {
        log(room, &self.config.url()).await
    }

    /// What the admin listener answers: status and body.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn get(&self, path: &str) -> Result<(u16, String)> {
        get(self.admin(), path).await
    }

    /// The end of its output, and that of the runs before, for people.
    pub fn report(&self) -> String {
        let runs: Vec<&str> = self.before.iter().rev().map(String::as_str).collect();
        format!("=== muc-node of {:?}\n{}{}", self.config.site, runs.concat(), self.child.report())
    }
}

/// The flags of a node that is the server of `domain` and listens at `port`. Without certificates there is only dialback.
///
/// # Errors
/// When no certificate can be made.
pub fn streams(port: SocketAddr, dns: SocketAddr, ca: Option<&Ca>, domain: &str) -> Result<Vec<OsString>> {
    let mut args = vec!["--s2s".into(), port.to_string().into(), "--dns".into(), dns.to_string().into()];
    if let Some(ca) = ca {
        ca.issue_server_only(&[domain])?;
        let file = |ending: &str| ca.dir().join(format!("{domain}.{ending}")).into_os_string();
        args.extend(["--s2s-cert".into(), file("crt"), "--s2s-key".into(), file("key")]);
        args.extend(["--s2s-ca".into(), ca.path().into_os_string()]);
    }
    Ok(args)
}

/// The whole log of a room in a store.
///
/// # Errors
/// When the log cannot be read, or an entry is not as documented.
pub async fn log(room: &str, store: &str) -> Result<Vec<LogEntry>> {
    let output = Command::new(binary()?)
        .args(["log", room, "--format", "json", "--store", store])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = timeout(LOG, output).await.map_err(|_| anyhow!("muc-node log takes longer than {LOG:?}"))??;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "muc-node log {room} ended with {}: {error}", output.status);
    let text = String::from_utf8(output.stdout)?;
    text.lines().map(|line| LogEntry::parse(line).with_context(|| format!("in the log entry {line}"))).collect()
}

/// One of our programs, such as "muc-node", for [`Child::start`]: so every test, the bench and the demos start them.
///
/// # Errors
/// When it is not built.
pub fn program(name: &str, args: impl IntoIterator<Item: Into<OsString>>) -> Result<Program> {
    let file = Path::new(binary()?).with_file_name(name);
    ensure!(file.is_file(), "there is no {}: cargo build --workspace --bins, with the same profile", file.display());
    let (name, args) = (file.display().to_string().leak(), args.into_iter().map(Into::into).collect());
    Ok(Program { name, packages: "none", args, env: Vec::new(), logs: Vec::new() })
}

/// The `muc-node` that was built together with this program: it lies beside it, or above `deps` for tests.
///
/// # Errors
/// When it is not there; says how to build it.
pub fn binary() -> Result<&'static str> {
    static BINARY: OnceLock<std::result::Result<String, String>> = OnceLock::new();
    let found = BINARY.get_or_init(|| {
        let here = std::env::current_exe().map_err(|error| format!("where this program lies is not known: {error}"))?;
        let file = here.ancestors().skip(1).take(2).map(|dir| dir.join("muc-node")).find(|file| file.is_file());
        let file = file.ok_or_else(|| missing(&here))?;
        file.into_os_string().into_string().map_err(|file| format!("{} is not UTF-8", Path::new(&file).display()))
    });
    found.as_deref().map_err(|why| anyhow!("{why}"))
}

fn missing(here: &Path) -> String {
    let below = here.ancestors().nth(1).unwrap_or(here);
    format!(
        "there is no `muc-node` at {} or above: build it first, with the same profile: cargo build -p warren-muc-node",
        below.display()
    )
}

/// Status and body of a GET.
///
/// # Errors
/// When nobody answers.
pub async fn get(addr: SocketAddr, path: &str) -> Result<(u16, String)> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    let answer = async {
        let mut stream = TcpStream::connect(addr).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        anyhow::Ok(answer)
    };
    let answer = timeout(Duration::from_secs(2), answer).await.map_err(|_| anyhow!("no answer from {addr}"))??;
    let status = answer.split(' ').nth(1).and_then(|code| code.parse().ok()).context("no HTTP")?;
    let body = answer.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()).unwrap_or_default();
    Ok((status, body))
}
