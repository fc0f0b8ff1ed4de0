//! Starts and controls a temporary PostgreSQL server.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustix::net::{AddressFamily, SocketType, bind, getsockname, socket, sockopt};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::{NamedTempFile, TempDir};

const PACKAGE: &str = "postgresql";
/// The unprivileged users and groups to try if the tests run as root, because `initdb` and the server refuse to run as
/// root.
const USERS: [(&str, &str); 2] = [("postgres", "postgres"), ("nobody", "nogroup")];
const INITDB_FLAGS: [&str; 4] = ["--username=warren", "--auth=trust", "--encoding=UTF8", "--no-locale"];

/// Whether commits are flushed to disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Commits are flushed, as in production.
    Disk,
    /// Commits are not flushed. This is faster, and suits every test that does not check durability.
    Memory,
}

/// CA certificates for testing TLS connections to the server.
#[derive(Clone, Debug)]
pub struct Tls {
    /// The PEM file of the CA that signed the server's certificate for `localhost`.
    pub root: PathBuf,
    /// The PEM file of an unrelated CA.
    pub unrelated_root: PathBuf,
}

/// A PostgreSQL server with a temporary directory and a dedicated port on 127.0.0.1.
#[derive(Debug)]
pub struct Server {
    process: Mutex<Option<Child>>,
    bin: PathBuf,
    port: u16,
    durability: Durability,
    extra_addr: Option<Ipv4Addr>,
    tls: Option<Tls>,
    databases: AtomicU32,
    // The cleanup process also removes this directory. This field is declared before it, so that the directory is
    // dropped first.
    dir: TempDir,
    _cleanup_process: Child,
    /// A socket that is bound but never listens. It keeps the kernel from assigning the port to another process.
    _port_reservation: OwnedFd,
}

impl Server {
    /// Initialises a database cluster and starts its server.
    ///
    /// # Errors
    /// Fails if PostgreSQL is not installed or does not start. In the latter case, the error includes the server's log.
    pub fn start(durability: Durability) -> Result<Self> {
        Self::start_inner(durability, None)
    }

    /// Like [`Server::start`], but also listens on the local address `addr` and trusts clients in its /24. See
    /// [`Server::dsn_via`].
    ///
    /// # Errors
    /// As [`Server::start`].
    pub fn start_with_extra_addr(durability: Durability, addr: Ipv4Addr) -> Result<Self> {
        Self::start_inner(durability, Some(addr))
    }

    /// Starts a physical replica that streams from this server, which it reaches at `via`. From then on, this server
    /// confirms a commit only after the replica has flushed it, unless it has [`Durability::Memory`].
    ///
    /// # Errors
    /// As [`Server::start`].
    pub fn start_synchronous_replica(&self, via: SocketAddr) -> Result<Self> {
        let replica = Self::prepare(self.durability, None)?;
        let source = format!("host={} port={} user=warren sslmode=disable", via.ip(), via.port());
        let mut backup = replica.command("pg_basebackup");
        backup.args(["--checkpoint=fast", "--no-sync", "--write-recovery-conf", "-d", &source, "-D"]);
        run(backup.arg(replica.data()))?;
        replica.restart()?;
        self.sql("postgres", "ALTER SYSTEM SET synchronous_standby_names = '*'")?;
        self.sql("postgres", "SELECT pg_reload_conf()")?;
        let deadline = Instant::now() + Duration::from_secs(30);
        while self.sql("postgres", "SELECT sync_state FROM pg_stat_replication")? != "sync" {
            ensure!(Instant::now() < deadline, "the replica has not become synchronous within 30 s");
            thread::sleep(Duration::from_millis(50));
        }
        Ok(replica)
    }

    fn start_inner(durability: Durability, extra_addr: Option<Ipv4Addr>) -> Result<Self> {
        let server = Self::prepare(durability, extra_addr)?;
        server.init_from_cache()?;
        if let Some(addr) = extra_addr {
            let file = server.data().join("pg_hba.conf");
            let rules = fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
            fs::write(&file, format!("{rules}host all all {addr} 255.255.255.0 trust\n"))?;
        }
        server.restart()?;
        Ok(server)
    }

    /// Creates the directory and reserves the port.
    fn prepare(durability: Durability, extra_addr: Option<Ipv4Addr>) -> Result<Self> {
        let bin = binaries()?;
        let dir = tempfile::Builder::new()
            .prefix("warren-pg-")
            .tempdir()
            .context("cannot create a directory for PostgreSQL")?;
        let cleanup_process = Command::new("sh")
            // Retry the removal, because the backends of a killed server keep writing for a moment.
            .args([
                "-c",
                "trap '' INT TERM HUP; cat >/dev/null; n=0; \
                 while [ -d \"$0\" ] && [ $n -lt 40 ]; do sleep 0.25; rm -rf -- \"$0\"; n=$((n + 1)); done",
            ])
            .arg(dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .context("cannot start sh")?;
        if rustix::process::geteuid().is_root() {
            let (user, group) = user()?;
            let status = Command::new("chown").arg(format!("{user}:{group}")).arg(dir.path()).status()?;
            ensure!(status.success(), "cannot chown {} to {user}", dir.path().display());
        }
        let (reservation, port) = reserve_port()?;
        let tls = certificates(dir.path())?;
        Ok(Self {
            process: Mutex::new(None),
            bin,
            port,
            durability,
            extra_addr,
            tls: Some(tls),
            databases: AtomicU32::new(0),
            dir,
            _cleanup_process: cleanup_process,
            _port_reservation: reservation,
        })
    }

    fn initdb(&self) -> Command {
        let mut command = self.command("initdb");
        command.args(INITDB_FLAGS).arg("-D").arg(self.data());
        command
    }

    /// `initdb` takes more CPU time than most tests, so its result is cached beside the test executable.
    fn init_from_cache(&self) -> Result<()> {
        let installed_at = fs::metadata(self.bin.join("postgres"))?.ctime();
        let uid = rustix::process::geteuid().as_raw();
        let cache_dir = std::env::current_exe()?.with_file_name("");
        let archive = cache_dir.join(format!("initdb-{installed_at}-{uid}{}.tar", INITDB_FLAGS.concat()));
        let mut tar = Command::new("tar");
        tar.current_dir(self.dir.path());
        if archive.exists() {
            return run(tar.arg("-xf").arg(&archive));
        }
        run(self.initdb().arg("--no-sync"))?;
        // A concurrent test must never read a partial archive.
        let partial = NamedTempFile::new_in(&cache_dir)?;
        run(tar.arg("-cf").arg(partial.path()).arg("data"))?;
        partial.persist(&archive)?;
        Ok(())
    }

    /// Returns a server that all tests in the process share.
    ///
    /// # Panics
    /// Panics if the server does not start.
    pub fn shared() -> &'static Self {
        static SHARED: OnceLock<Server> = OnceLock::new();
        SHARED.get_or_init(|| Self::start(Durability::Memory).unwrap_or_else(|error| panic!("{error:#}")))
    }

    /// Creates an empty database and returns its connection string.
    ///
    /// # Errors
    /// Fails if the database cannot be created.
    pub fn database(&self) -> Result<String> {
        Ok(self.dsn(&self.create()?))
    }

    /// Creates an empty database and returns its URL, in the form that `muc-node --store` accepts.
    ///
    /// # Errors
    /// Fails if the database cannot be created.
    pub fn database_url(&self) -> Result<String> {
        Ok(format!("postgres://warren@127.0.0.1:{}/{}?sslmode=disable", self.port, self.create()?))
    }

    /// Rewrites a connection string or URL of this server for a client that reaches it at `addr`.
    pub fn dsn_via(&self, addr: Ipv4Addr, dsn: &str) -> String {
        dsn.replace("127.0.0.1", &addr.to_string())
    }

    /// Creates an empty database and returns its name.
    fn create(&self) -> Result<String> {
        let name = format!("d{}", self.databases.fetch_add(1, Ordering::Relaxed));
        self.sql("postgres", &format!("CREATE DATABASE {name}"))?;
        Ok(name)
    }

    /// A keyword/value connection string for `database`, with TLS disabled.
    pub fn dsn(&self, database: &str) -> String {
        format!("host=127.0.0.1 port={} user=warren dbname={database} sslmode=disable", self.port)
    }

    /// The server's loopback address.
    pub fn addr(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// The CA certificates for TLS tests.
    pub fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    /// The directory with the server's programs, including the `pg_dump` of the same version.
    pub fn bin_dir(&self) -> &Path {
        &self.bin
    }

    /// Runs SQL with `psql` and returns the result rows, with `|` between the columns.
    ///
    /// # Errors
    /// Fails if `psql` is missing or reports an error.
    pub fn sql(&self, database: &str, sql: &str) -> Result<String> {
        let bundled = self.bin.join("psql");
        let psql = Command::new(if bundled.is_file() { bundled.as_path() } else { Path::new("psql") })
            .args(["-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-d", &self.dsn(database), "-c", sql])
            .stdin(Stdio::null())
            .output()
            .with_context(|| not_installed("psql"))?;
        ensure!(psql.status.success(), "{sql}: {}", String::from_utf8_lossy(&psql.stderr));
        Ok(String::from_utf8(psql.stdout)?.trim_end().to_owned())
    }

    /// Simulates a crash by sending SIGKILL to the postmaster.
    ///
    /// # Errors
    /// Fails if the server is not running.
    pub fn kill(&self) -> Result<()> {
        let mut process = self.process();
        let child = process.as_mut().context("the server is not running")?;
        child.kill()?;
        child.wait()?;
        *process = None;
        Ok(())
    }

    /// Suspends or resumes all of the server's processes, to simulate a hung machine.
    ///
    /// # Errors
    /// Fails if the server is not running.
    pub fn freeze(&self, frozen: bool) -> Result<()> {
        let signal = if frozen { Signal::STOP } else { Signal::CONT };
        // The postmaster comes first, so that it cannot start new processes meanwhile.
        for id in self.pids()? {
            let pid = i32::try_from(id).ok().and_then(Pid::from_raw).context("invalid process id")?;
            // The process may have exited since the scan.
            kill_process(pid, signal).ok();
        }
        Ok(())
    }

    /// The ids of the postmaster and of its children.
    ///
    /// # Errors
    /// Fails if the server is not running.
    pub fn pids(&self) -> Result<Vec<u32>> {
        let id = self.process().as_ref().context("the server is not running")?.id();
        let mut ids = vec![id];
        for entry in fs::read_dir("/proc")?.flatten() {
            let Ok(stat) = fs::read_to_string(entry.path().join("stat")) else { continue };
            // The file's format is "pid (name) state parent-pid …".
            let parent = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(1)?.parse().ok());
            if parent == Some(id) {
                ids.extend(entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()));
            }
        }
        Ok(ids)
    }

    /// Starts the server on its existing directory and port, and waits until it accepts queries.
    ///
    /// # Errors
    /// Fails if the server is already running or does not start.
    pub fn restart(&self) -> Result<()> {
        let mut process = self.process();
        ensure!(process.is_none(), "the server is already running");
        let log = self.dir.path().join("log");
        let mut command = self.command("postgres");
        command.arg("-D").arg(self.data());
        command.args(["-p", &self.port.to_string()]);
        let sockets = format!("unix_socket_directories={}", self.dir.path().display());
        let extra_addr = self.extra_addr.map_or_default(|addr| format!(",{addr}"));
        let listen = format!("listen_addresses=127.0.0.1{extra_addr}");
        let mut settings = vec![listen.as_str(), &sockets, "shared_buffers=32MB", "max_connections=400"];
        if self.durability == Durability::Memory {
            settings.extend(["fsync=off", "synchronous_commit=off", "full_page_writes=off"]);
        }
        let (cert, key) = (self.dir.path().join("server.crt"), self.dir.path().join("server.key"));
        let (cert, key) = (format!("ssl_cert_file={}", cert.display()), format!("ssl_key_file={}", key.display()));
        settings.extend(["ssl=on", &cert, &key]);
        for setting in settings {
            command.args(["-c", setting]);
        }
        let output = File::create(&log)?;
        command.stdout(output.try_clone()?).stderr(output).stdin(Stdio::null());
        let mut child = spawn(command)?;
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            if let Some(status) = child.try_wait()? {
                bail!("postgres exited with {status}\n{}", fs::read_to_string(&log).unwrap_or_default());
            }
            // An open port is not enough: during recovery, the server listens but rejects all connections.
            if TcpStream::connect(self.addr()).is_ok() && self.sql("postgres", "SELECT 1").is_ok() {
                break;
            }
            if Instant::now() > deadline {
                child.kill().ok();
                bail!("postgres did not start within 30 s\n{}", fs::read_to_string(&log).unwrap_or_default());
            }
            thread::sleep(Duration::from_millis(10));
        }
        *process = Some(child);
        Ok(())
    }

    fn process(&self) -> MutexGuard<'_, Option<Child>> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Builds a command that runs a PostgreSQL program as a non-root user. The program is killed when this process
    /// exits.
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        if rustix::process::geteuid().is_root()
            && let Ok((user, group)) = user()
        {
            command.args([format!("--reuid={user}"), format!("--regid={group}"), "--clear-groups".to_owned()]);
        }
        command.arg("--").arg(self.bin.join(program)).current_dir(self.dir.path()).stdin(Stdio::null());
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.freeze(false);
        let _ = self.kill();
    }
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn not_installed(program: &str) -> String {
    format!("`{program}` is not installed; on Debian: apt-get install -y --no-install-recommends {PACKAGE}")
}

/// Finds the directory of the PostgreSQL programs: the newest version in /usr/lib/postgresql, or else one in `PATH`.
fn binaries() -> Result<PathBuf> {
    let version = |path: &PathBuf| {
        path.parent()?.file_name()?.to_str()?.parse::<u32>().ok().filter(|_| path.join("initdb").is_file())
    };
    let found = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let newest = found.map(|entry| entry.path().join("bin")).filter_map(|bin| Some((version(&bin)?, bin))).max();
    if let Some((_, bin)) = newest {
        return Ok(bin);
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).find(|dir| dir.join("initdb").is_file() && dir.join("postgres").is_file());
    found.with_context(|| not_installed("postgres"))
}

fn user() -> Result<(&'static str, &'static str)> {
    let users = fs::read_to_string("/etc/passwd").context("cannot read /etc/passwd")?;
    let known = |name: &str| users.lines().any(|line| line.split(':').next() == Some(name));
    let found = USERS.into_iter().find(|(user, _)| known(user));
    found.context("PostgreSQL refuses to run as root, and neither the user `postgres` nor `nobody` exists")
}

fn reserve_port() -> Result<(OwnedFd, u16)> {
    let reservation = socket(AddressFamily::INET, SocketType::STREAM, None)?;
    sockopt::set_socket_reuseaddr(&reservation, true)?;
    bind(&reservation, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).context("no free port on 127.0.0.1")?;
    let addr = SocketAddrV4::try_from(getsockname(&reservation)?)?;
    Ok((reservation, addr.port()))
}

/// Writes a CA, a server certificate signed by it, and an unrelated CA.
fn certificates(dir: &Path) -> Result<Tls> {
    let create_ca = |name: &str| -> Result<(PathBuf, Issuer<'static, KeyPair>)> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let file = dir.join(name);
        fs::write(&file, params.self_signed(&key)?.pem())?;
        Ok((file, Issuer::new(params, key)))
    };
    let (root, issuer) = create_ca("root.crt")?;
    let (unrelated_root, _) = create_ca("stranger.crt")?;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let params = CertificateParams::new(vec!["localhost".to_owned()])?;
    fs::write(dir.join("server.crt"), params.signed_by(&key, &issuer)?.pem())?;
    let file = dir.join("server.key");
    fs::write(&file, key.serialize_pem())?;
    let chmod = Command::new("chmod").arg("600").arg(&file).status()?;
    ensure!(chmod.success(), "cannot chmod {}", file.display());
    if rustix::process::geteuid().is_root() {
        let (user, group) = user()?;
        let chown = Command::new("chown").arg(format!("{user}:{group}")).arg(&file).status()?;
        ensure!(chown.success(), "cannot chown {} to {user}", file.display());
    }
    Ok(Tls { root, unrelated_root })
}

/// Spawns `command` from a thread that never exits. The command runs under `setpriv --pdeathsig`, so the kernel kills
/// it as soon as the *thread* that spawned it exits.
fn spawn(mut command: Command) -> Result<Child> {
    type Job = Box<dyn FnOnce() + Send>;
    static SPAWNER: OnceLock<Mutex<mpsc::Sender<Job>>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (jobs, queue) = mpsc::channel::<Job>();
        thread::spawn(move || queue.into_iter().for_each(|job| job()));
        Mutex::new(jobs)
    });
    let (reply, spawned) = mpsc::channel();
    let job: Job = Box::new(move || {
        reply.send(command.spawn()).ok();
    });
    spawner.lock().unwrap_or_else(PoisonError::into_inner).send(job).ok().context("the spawning thread is gone")?;
    spawned
        .recv()
        .context("the spawning thread is gone")?
        .context("cannot start postgres (this needs setpriv, from the package util-linux)")
}
