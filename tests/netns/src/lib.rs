//! Test hosts that can be disconnected from the network silently.
//!
//! When a process is killed, its kernel still closes its connections (FIN, RST). When a host disappears, its peers
//! notice only through timeouts. To simulate that, a [`Host`] is a network namespace that is attached to a bridge, and
//! unplugging it takes down its bridge port. No address or route changes on either side, and packets are dropped in
//! both directions without an error. A [`ShapedLink`] connects two hosts by a second, slow link.
//!
//! This crate needs root and iproute2. All calls block and need no async runtime. A shell process removes the
//! namespaces and devices when the test process exits. If that shell is killed too, the next [`Lan`] removes them.

mod shaped;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread;

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustix::process::geteuid;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

pub use shaped::{Medium, Shape, ShapedLink, Traffic};

const PACKAGES: &str = "iproute2 util-linux";
/// The directory in which iproute2 keeps named namespaces.
const NAMESPACES: &str = "/run/netns";
const DEVICES: &str = "/sys/class/net";
/// The maximum number of bridges, across all processes.
const MAX_LANS: u16 = 512;

/// Removes LAN number `$1`, provided that it still belongs to the process with id `$0`.
const CLEANUP_SCRIPT: &str = "[ \"$(cat /sys/class/net/warren$1/ifalias 2>/dev/null)\" = \"warren-$0\" ] || exit 0
    for host in /run/netns/warren-$0-$1-*; do [ -e \"$host\" ] && ip netns del \"${host##*/}\"; done
    for port in /sys/class/net/warren$1-*; do [ -e \"$port\" ] && ip link del \"${port##*/}\"; done
    ip link del \"warren$1\"";

/// A virtual LAN, implemented as a Linux bridge on which this machine has an address.
///
/// Its subnet is part of 198.18.0.0/15, which RFC 2544 reserves for network tests. The subnet is derived from the
/// number in the bridge's name. The kernel keeps device names unique, so the LANs of different processes never overlap.
#[derive(Clone, Debug)]
pub struct Lan(Arc<Bridge>);

#[derive(Debug)]
struct Bridge {
    number: u16,
    hosts: AtomicU8,
    cleanup_process: Child,
}

/// A host on a [`Lan`]. Its namespace is deleted when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Host(Arc<Namespace>);

#[derive(Debug)]
struct Namespace {
    name: String,
    port: String,
    addr: Ipv4Addr,
    /// Keeps the bridge alive for as long as its hosts.
    _lan: Lan,
}

impl Lan {
    /// Creates a bridge without hosts.
    ///
    /// # Errors
    /// Fails if root privileges, iproute2 or kernel support for bridges are missing. The error explains the remedy.
    pub fn new() -> Result<Self> {
        for program in ["ip", "nsenter"] {
            require(program)?;
        }
        ensure!(
            geteuid().is_root(),
            "network namespaces need root (CAP_NET_ADMIN): run these tests with sudo -E env PATH=\"$PATH\" cargo test …"
        );
        fs::create_dir_all(NAMESPACES).with_context(|| format!("cannot create {NAMESPACES}"))?;
        // The lock keeps one process from cleaning up a bridge that another is still creating.
        let lock_file = File::open(NAMESPACES)?;
        lock_file.lock().with_context(|| format!("cannot lock {NAMESPACES}"))?;
        remove_orphaned_lans();
        let pid = std::process::id();
        let first = u16::try_from(pid % u32::from(MAX_LANS))?;
        for number in (first..MAX_LANS).chain(0..first) {
            let name = format!("warren{number}");
            if Path::new(DEVICES).join(&name).exists() {
                continue;
            }
            ip(&["link", "add", &name, "type", "bridge"])
                .context("cannot create a bridge: this needs kernel support for bridges and CAP_NET_ADMIN")?;
            ip(&["link", "set", "dev", &name, "alias", &format!("warren-{pid}")])?;
            let cleanup_process = Command::new("sh")
                .args(["-c", &format!("trap '' INT TERM HUP; cat >/dev/null; {CLEANUP_SCRIPT}")])
                .args([pid.to_string(), number.to_string()])
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .context("cannot start sh")?;
            let lan = Self(Arc::new(Bridge { number, hosts: AtomicU8::new(0), cleanup_process }));
            ip(&["addr", "add", &format!("{}/24", lan.addr()), "dev", &name])?;
            ip(&["link", "set", "dev", &name, "up"])?;
            return Ok(lan);
        }
        bail!("all {MAX_LANS} bridges are in use: `ip link` lists them, with the owning process in each alias");
    }

    /// This machine's address on the LAN. Servers listen on it to be reachable from the hosts.
    pub fn addr(&self) -> Ipv4Addr {
        self.0.addr(1)
    }

    /// The subnet in CIDR notation, such as `198.18.7.0/24`.
    pub fn network(&self) -> String {
        format!("{}/24", self.0.addr(0))
    }

    /// An address that is not assigned to any host initially. See [`Host::add_addr`].
    pub fn spare_addr(&self) -> Ipv4Addr {
        self.0.addr(254)
    }

    /// Creates a host and connects it to the bridge.
    ///
    /// # Errors
    /// Fails if an `ip` command fails or the LAN is full.
    pub fn add_host(&self) -> Result<Host> {
        let index = self.0.hosts.fetch_add(1, Ordering::Relaxed);
        ensure!(index < 250, "a LAN has at most 250 hosts");
        let (number, addr) = (self.0.number, self.0.addr(2 + index));
        let name = format!("warren-{}-{number}-{index}", std::process::id());
        let port = format!("warren{number}-{index}");
        ip(&["netns", "add", &name])?;
        let host = Host(Arc::new(Namespace { name, port, addr, _lan: self.clone() }));
        let Namespace { name, port, .. } = &*host.0;
        ip(&["link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", name])?;
        ip(&["link", "set", "dev", port, "master", &format!("warren{number}"), "up"])?;
        ip(&["-n", name, "addr", "add", &format!("{addr}/24"), "dev", "eth0"])?;
        for device in ["lo", "eth0"] {
            ip(&["-n", name, "link", "set", "dev", device, "up"])?;
        }
        Ok(host)
    }
}

impl Bridge {
    fn addr(&self, host: u8) -> Ipv4Addr {
        let [high, low] = self.number.to_be_bytes();
        Ipv4Addr::new(198, 18 + high, low, host)
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        // Closing its stdin makes the shell run the cleanup script.
        drop(self.cleanup_process.stdin.take());
        self.cleanup_process.wait().ok();
    }
}

impl Host {
    /// The host's address, which is reachable from this machine and from the other hosts.
    pub fn addr(&self) -> Ipv4Addr {
        self.0.addr
    }

    /// The command prefix that runs a program on this host. `nsenter` execs the program, so the process id is the
    /// program's.
    pub fn command_prefix(&self) -> (&'static str, [OsString; 2]) {
        let mut net = OsString::from("--net=");
        net.push(self.namespace());
        ("nsenter", [net, "--".into()])
    }

    /// Builds a command that runs `program` on this host.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let (nsenter, args) = self.command_prefix();
        let mut command = Command::new(nsenter);
        command.args(args).arg(program);
        command
    }

    /// Runs `work` on a thread in this host's namespace. The sockets and threads that it creates belong to this host.
    ///
    /// # Errors
    /// Fails if the namespace cannot be entered.
    ///
    /// # Panics
    /// Propagates a panic in `work`.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T> {
        let namespace = File::open(self.namespace())?;
        let enter = || move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network));
        thread::scope(|scope| {
            let inside = scope.spawn(|| enter().map(|()| work()));
            inside.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
        .with_context(|| format!("cannot enter {}", self.0.name))
    }

    /// Disconnects the host. Packets are dropped silently in both directions.
    ///
    /// # Errors
    /// Fails if the `ip` command fails.
    pub fn unplug(&self) -> Result<()> {
        ip(&["link", "set", "dev", &self.0.port, "down"])
    }

    /// Reconnects the host.
    ///
    /// # Errors
    /// Fails if the `ip` command fails.
    pub fn plug(&self) -> Result<()> {
        ip(&["link", "set", "dev", &self.0.port, "up"])
    }

    /// Adds an IP address to this host, even if an unplugged host still has the same address. Flushes this machine's
    /// neighbour (ARP) cache entry for the address, so that the change takes effect at once.
    ///
    /// # Errors
    /// Fails if an `ip` command fails.
    pub fn add_addr(&self, addr: Ipv4Addr) -> Result<()> {
        ip(&["-n", &self.0.name, "addr", "add", &format!("{addr}/24"), "dev", "eth0"])?;
        ip(&["neigh", "flush", "to", &addr.to_string()])
    }

    /// Removes an address.
    ///
    /// # Errors
    /// Fails if the host does not have the address.
    pub fn remove_addr(&self, addr: Ipv4Addr) -> Result<()> {
        ip(&["-n", &self.0.name, "addr", "del", &format!("{addr}/24"), "dev", "eth0"])
    }

    fn namespace(&self) -> PathBuf {
        Path::new(NAMESPACES).join(&self.0.name)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Errors are ignored, because the cleanup script removes any leftovers.
        ip(&["netns", "del", &self.name]).ok();
        ip(&["link", "del", &self.port]).ok();
    }
}

/// Removes the LANs of processes that were killed together with their cleanup shell.
fn remove_orphaned_lans() {
    for device in fs::read_dir(DEVICES).into_iter().flatten().flatten() {
        let name = device.file_name().to_string_lossy().into_owned();
        let number = name.strip_prefix("warren").and_then(|number| number.parse::<u16>().ok());
        let alias = fs::read_to_string(device.path().join("ifalias")).unwrap_or_default();
        let pid = alias.trim().strip_prefix("warren-").and_then(|pid| pid.parse::<u32>().ok());
        if let (Some(number), Some(pid)) = (number, pid)
            && !Path::new("/proc").join(pid.to_string()).exists()
        {
            let args = [pid.to_string(), number.to_string()];
            Command::new("sh").args(["-c", CLEANUP_SCRIPT]).args(args).stderr(Stdio::null()).status().ok();
        }
    }
}

fn require(program: &str) -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).any(|dir| dir.join(program).is_file());
    ensure!(
        found,
        "`{program}` is not installed; on Debian: apt-get install -y --no-install-recommends {PACKAGES} (it must be in \
         PATH, as /usr/sbin is for root)"
    );
    Ok(())
}

fn ip(args: &[&str]) -> Result<()> {
    let output = Command::new("ip").args(args).stdin(Stdio::null()).output().context("cannot run ip")?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(anyhow!("ip {}: {}", args.join(" "), stderr.trim()))
}
