//! Runs a `muc-node` process for one of the example sites in `examples/demo`. The node uses that site's manifests and
//! connects to the XMPP servers of a [`World`]. Its database survives when the process is killed.

use std::{
    ffi::OsString,
    net::SocketAddr,
    ops::{Deref, DerefMut},
    path::{Path, PathBuf},
    process::Stdio,
    sync::OnceLock,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};
use tokio::{process::Command, time::timeout};

use warren_test_netns::Host;

pub mod command;
mod config;
mod process;
mod serve;

pub use self::process::{NodeProcess, READY_TIMEOUT};
pub use self::serve::{Serve, s2s_args, sqlite};
use crate::direct::files::request_at;
pub use crate::log_entry::LogEntry;
use crate::peers::{ComponentAccess, Site, World, child::Program};

/// The time allowed for `muc-node log` to print a whole room log.
const LOG_TIMEOUT: Duration = Duration::from_secs(20);

/// Wonderland's example manifests. Users copy these examples, so the tests run on them to keep them working.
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

/// Returns the JID that the federated room of `examples/demo` has at `site`. Each site hosts the room under its own
/// address.
pub fn room(site: Site) -> &'static str {
    match site {
        Site::Wonderland => "rabbithole@rooms.wonderland.lit",
        Site::Denmark => "elsinore@talk.denmark.lit",
        Site::Verona => "orchard@conference.verona.lit",
    }
}

/// The configuration of a node. See [`Node::config`].
#[derive(Clone, Debug)]
pub struct Config {
    site: Site,
    /// `None` in S2S mode.
    component: Option<ComponentAccess>,
    s2s: Option<SocketAddr>,
    dir: PathBuf,
    manifests: Vec<(&'static str, String)>,
    shared: Option<SharedStore>,
    host: Option<Host>,
    flags: Vec<OsString>,
    errors: Vec<String>,
}

/// A store that several nodes share.
#[derive(Clone, Debug)]
struct SharedStore {
    url: String,
    node: String,
    ttl: String,
}

/// A [`NodeProcess`] with the configuration of an example site.
#[derive(Debug)]
pub struct Node {
    config: Config,
    process: NodeProcess,
}

impl Deref for Node {
    type Target = NodeProcess;

    fn deref(&self) -> &NodeProcess {
        &self.process
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut NodeProcess {
        &mut self.process
    }
}

impl Node {
    /// Creates a configuration from the site's example manifests, adapted to the addresses and secrets of `world`.
    ///
    /// # Errors
    /// Fails if `world` has no component for the site.
    pub fn config(world: &World, site: Site) -> Result<Config> {
        let (name, manifests) = match site {
            Site::Wonderland => ("wonderland", WONDERLAND.map(|(file, text)| (file, text.to_owned()))),
            Site::Denmark => ("denmark", DENMARK.map(|(file, text)| (file, text.to_owned()))),
            Site::Verona => ("verona", DENMARK.map(|(file, text)| (file, config::denmark_to_verona(text)))),
        };
        let mut manifests = manifests.to_vec();
        let s2s = world.node_s2s(site);
        let (component, flags) = match s2s {
            Some(port) => {
                for (_, text) in manifests.iter_mut().filter(|(file, _)| *file == "service.yaml") {
                    *text = config::to_s2s_mode(text)?;
                }
                (None, s2s_args(port, world.dns(site).addr(), world.ca(), site.rooms())?)
            }
            None => (Some(world.access(site, site.rooms())?), Vec::new()),
        };
        let config = Config {
            site,
            component,
            s2s,
            dir: world.dir().join("nodes").join(name),
            manifests,
            shared: None,
            host: None,
            flags,
            errors: Vec::new(),
        };
        Ok(if world.sites().contains(&Site::Verona) { config.for_three_sites(WONDERLAND[0].1) } else { config })
    }

    /// Starts a site with its unmodified example manifests, and waits until it is ready.
    ///
    /// # Errors
    /// Fails if `muc-node` is not built or does not become ready. The error includes the build command or the node's
    /// output.
    pub async fn start(world: &World, site: Site) -> Result<Self> {
        Self::config(world, site)?.start().await
    }

    /// The site that the node belongs to.
    pub fn site(&self) -> Site {
        self.config.site
    }

    /// The JID that the federated room of `examples/demo` has at this site.
    pub fn room(&self) -> &'static str {
        room(self.config.site)
    }

    /// The path of the SQLite store.
    pub fn store(&self) -> PathBuf {
        self.config.store()
    }

    /// The network namespace that the node runs in, if it has its own.
    pub fn host(&self) -> Option<&Host> {
        self.config.host.as_ref()
    }

    /// Whether the node currently owns the site's demo room.
    pub async fn owns_room(&self) -> bool {
        self.owns(self.room()).await
    }

    /// Whether the node currently owns `room`.
    pub async fn owns(&self, room: &str) -> bool {
        matches!(self.get(&format!("/owner?room={room}")).await, Ok((200, _)))
    }

    /// Whether the node reports that it is connected to the XMPP server.
    pub async fn has_link(&self) -> bool {
        self.metric("warren_link_online").await.is_ok_and(|online| online == 1)
    }

    /// Edits the manifests like [`Config::replace`], and sends SIGHUP to reload them.
    ///
    /// # Errors
    /// Fails if `old` does not occur exactly once, or if the node is not running.
    pub fn edit_manifests(&mut self, old: &str, new: &str) -> Result<()> {
        self.config = self.config.clone().replace(old, new);
        self.config.write_manifests()?;
        self.child().signal("HUP")
    }

    /// Reads the whole log of the site's demo room: its stored messages, joins, leaves and other changes. The node need
    /// not be running.
    ///
    /// # Errors
    /// Fails if the log cannot be read or parsed.
    pub async fn log(&self) -> Result<Vec<LogEntry>> {
        self.log_of(self.room()).await
    }

    /// Reads the whole log of another room of this site.
    ///
    /// # Errors
    /// As [`Node::log`].
    pub async fn log_of(&self, room: &str) -> Result<Vec<LogEntry>> {
        log(room, &self.config.store_url()).await
    }

    /// The last output of this run and of earlier runs, for failure messages.
    pub fn report(&self) -> String {
        format!("=== muc-node of {:?}\n{}", self.config.site, self.process.report())
    }
}

/// Reads the whole log of `room` (its stored messages, joins, leaves and other changes) from the database at the URL
/// `store`.
///
/// # Errors
/// Fails if the log cannot be read or parsed.
pub async fn log(room: &str, store: &str) -> Result<Vec<LogEntry>> {
    let output = Command::new(binary()?)
        .args(["log", room, "--format", "json", "--store", store])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output =
        timeout(LOG_TIMEOUT, output).await.map_err(|_| anyhow!("muc-node log timed out after {LOG_TIMEOUT:?}"))??;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "muc-node log {room} ended with {}: {error}", output.status);
    let text = String::from_utf8(output.stdout)?;
    text.lines().map(|line| LogEntry::parse(line).with_context(|| format!("in the log entry {line}"))).collect()
}

/// Returns the [`Program`] that runs one of the workspace's binaries, such as `warren-operator`. A node starts
/// through [`Serve`].
///
/// # Errors
/// Fails if the binary is not built.
pub fn program(name: &str, args: impl IntoIterator<Item: Into<OsString>>) -> Result<Program> {
    let file = Path::new(binary()?).with_file_name(name);
    ensure!(
        file.is_file(),
        "{} is missing: run `cargo build --workspace --bins` with the same profile",
        file.display()
    );
    let (name, args) = (file.display().to_string().leak(), args.into_iter().map(Into::into).collect());
    Ok(Program { name, packages: "none", args, env: Vec::new(), logs: Vec::new() })
}

/// The path of the `muc-node` binary from the same build. It is next to the current executable, or further up if
/// that executable is a test in Cargo's `build/PACKAGE/HASH/out`. `WARREN_TEST_BINARY` selects another build.
///
/// # Errors
/// Fails if the binary is missing. The error includes the build command.
pub fn binary() -> Result<&'static str> {
    static BINARY: OnceLock<std::result::Result<String, String>> = OnceLock::new();
    let found = BINARY.get_or_init(|| {
        if let Ok(file) = std::env::var("WARREN_TEST_BINARY") {
            // `program` finds each binary by its name.
            let is_named = Path::new(&file).ends_with("muc-node");
            return is_named.then_some(file).ok_or_else(|| "WARREN_TEST_BINARY must name a file `muc-node`".to_owned());
        }
        let here = std::env::current_exe().map_err(|error| format!("cannot locate the current executable: {error}"))?;
        let file = here.ancestors().skip(1).take(5).map(|dir| dir.join("muc-node")).find(|file| file.is_file());
        let file = file.ok_or_else(|| missing_binary_message(&here))?;
        file.into_os_string().into_string().map_err(|file| format!("{} is not UTF-8", Path::new(&file).display()))
    });
    found.as_deref().map_err(|reason| anyhow!("{reason}"))
}

fn missing_binary_message(here: &Path) -> String {
    let dir = here.ancestors().nth(1).unwrap_or(here);
    format!(
        "there is no `muc-node` at {} or above: build it first, with the same profile: cargo build -p warren-muc-node",
        dir.display()
    )
}

/// Sends an HTTP GET request, and returns the status and body.
///
/// # Errors
/// Fails if there is no valid response within 2 s.
pub async fn get(addr: SocketAddr, path: &str) -> Result<(u16, String)> {
    let url = format!("http://localhost{path}");
    let response = timeout(Duration::from_secs(2), request_at(addr, "GET", &url, &[], &[])).await;
    let response = response.map_err(|_| anyhow!("no response from {addr}"))??;
    Ok((response.status, response.text()))
}
