//! Prosody 0.12 on loopback.

use std::{
    fmt::Write as _,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail};

use super::{
    ca::Ca,
    child::{Child, Program, require},
    ports::Port,
};

/// The Debian packages that provide Prosody and its resolver.
pub const PACKAGES: &str = "prosody lua-unbound";

const START_TIMEOUT: Duration = Duration::from_secs(20);

/// The configuration of a Prosody. See [`Prosody::config`].
#[derive(Debug)]
pub struct Config {
    dir: PathBuf,
    dns: SocketAddr,
    hosts: Vec<String>,
    accounts: Vec<(String, String)>,
    components: Vec<(String, String)>,
    extra_component_addrs: Vec<IpAddr>,
    mucs: Vec<String>,
    certificates: Option<PathBuf>,
    modules: Vec<String>,
    global: String,
    debug: bool,
}

/// A running Prosody.
#[derive(Debug)]
pub struct Prosody {
    config: Config,
    c2s: Port,
    s2s: Port,
    component: Port,
    child: Child,
}

impl Prosody {
    /// Creates a configuration. All files go to `dir`, which is created on start. Names are resolved only through
    /// `dns`.
    ///
    /// `component_conflict_resolve` is `kick_old`, as Warren requires. Offline storage is enabled. XEP-0198 is disabled
    /// unless the module `smacks` is added.
    pub fn config(dir: impl Into<PathBuf>, dns: SocketAddr) -> Config {
        let modules = ["roster", "saslauth", "tls", "dialback", "disco", "ping", "offline"];
        Config {
            dir: dir.into(),
            dns,
            hosts: Vec::new(),
            accounts: Vec::new(),
            components: Vec::new(),
            extra_component_addrs: Vec::new(),
            mucs: Vec::new(),
            certificates: None,
            modules: modules.map(str::to_owned).to_vec(),
            global: "component_conflict_resolve = \"kick_old\"\n".to_owned(),
            debug: false,
        }
    }

    /// The address of the client listener.
    pub fn c2s(&self) -> SocketAddr {
        self.c2s.addr()
    }

    /// The address of the S2S listener.
    pub fn s2s(&self) -> SocketAddr {
        self.s2s.addr()
    }

    /// The address of the component listener.
    pub fn component(&self) -> SocketAddr {
        self.component.addr()
    }

    /// The path of the log file.
    pub fn log(&self) -> PathBuf {
        self.config.log()
    }

    /// The server's process.
    pub fn child(&mut self) -> &mut Child {
        &mut self.child
    }

    /// Creates an account or resets its password, with immediate effect.
    ///
    /// # Errors
    /// Fails if the account file cannot be written.
    pub fn add_account(&self, jid: &str, password: &str) -> Result<()> {
        self.config.write_account(jid, password)
    }

    /// Runs one command in `prosodyctl shell`. This requires the module `admin_shell`.
    ///
    /// # Errors
    /// Fails if the command fails.
    pub async fn shell(&self, line: &str) -> Result<()> {
        let mut command = tokio::process::Command::new("prosodyctl");
        let output = command.arg("--config").arg(self.config.file()).args(["shell", line]).output().await?;
        anyhow::ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stdout));
        Ok(())
    }

    /// Shuts the server down gracefully.
    ///
    /// # Errors
    /// Fails if the process cannot be killed or awaited.
    pub async fn stop(&mut self) -> Result<()> {
        self.child.stop(Duration::from_secs(5)).await
    }

    /// Restarts the server on the same ports and with the same data, after [`Prosody::stop`] or a kill.
    ///
    /// # Errors
    /// Fails if the server does not start.
    pub async fn start_again(&mut self) -> Result<()> {
        self.child.kill().await.ok();
        self.child = self.config.launch(&self.c2s, &self.s2s, &self.component).await?;
        Ok(())
    }
}

impl Config {
    /// Adds a virtual host for user accounts.
    #[must_use]
    pub fn host(mut self, domain: &str) -> Self {
        self.hosts.push(domain.to_owned());
        self
    }

    /// Adds an account on one of the virtual hosts.
    #[must_use]
    pub fn account(mut self, jid: &str, password: &str) -> Self {
        self.accounts.push((jid.to_owned(), password.to_owned()));
        self
    }

    /// Lets an external component connect as `domain`.
    #[must_use]
    pub fn component(mut self, domain: &str, secret: &str) -> Self {
        self.components.push((domain.to_owned(), secret.to_owned()));
        self
    }

    /// Also accepts components on this local address, on the same port.
    #[must_use]
    pub fn components_at(mut self, addr: impl Into<IpAddr>) -> Self {
        self.extra_component_addrs.push(addr.into());
        self
    }

    /// Enables Prosody's built-in MUC service with archives at `domain`, as a reference to compare Warren with. New
    /// rooms are unlocked without being configured first.
    #[must_use]
    pub fn muc(mut self, domain: &str) -> Self {
        self.mucs.push(domain.to_owned());
        self
    }

    /// Requires TLS between servers. The certificates must be issued by `ca` before the server starts. By default, TLS
    /// is disabled and servers authenticate by dialback, which is faster.
    #[must_use]
    pub fn tls(mut self, ca: &Ca) -> Self {
        self.certificates = Some(ca.dir().to_owned());
        self
    }

    /// Loads an additional module.
    #[must_use]
    pub fn module(mut self, name: &str) -> Self {
        self.modules.push(name.to_owned());
        self
    }

    /// Appends Lua to the global section. Later settings override earlier ones.
    #[must_use]
    pub fn global(mut self, lua: &str) -> Self {
        self.global.push_str(lua);
        self.global.push('\n');
        self
    }

    /// Logs every stanza.
    #[must_use]
    pub fn debug(mut self) -> Self {
        self.debug = true;
        self
    }

    /// Starts the server and waits until all listeners respond.
    ///
    /// # Errors
    /// Fails if a package is missing or the server does not start. The error names the package or includes the log.
    pub async fn start(self) -> Result<Prosody> {
        require("prosody", PACKAGES)?;
        if !has_lua_unbound() {
            bail!(
                "the Lua module `lunbound` is not installed, without which Prosody ignores the test DNS; on Debian: \
                 apt-get install -y --no-install-recommends {PACKAGES}"
            );
        }
        let (c2s, s2s, component) = (Port::reserve()?, Port::reserve()?, Port::reserve()?);
        std::fs::create_dir_all(self.data()).with_context(|| format!("cannot create {}", self.data().display()))?;
        for (jid, password) in &self.accounts {
            self.write_account(jid, password)?;
        }
        std::fs::write(self.file(), self.to_lua(&c2s, &s2s, &component))?;
        let child = self.launch(&c2s, &s2s, &component).await?;
        Ok(Prosody { config: self, c2s, s2s, component, child })
    }

    async fn launch(&self, c2s: &Port, s2s: &Port, component: &Port) -> Result<Child> {
        let mut child = Child::start(Program {
            name: "prosody",
            packages: PACKAGES,
            args: ["-F".into(), "--config".into(), self.file().into()].into(),
            env: vec![],
            logs: vec![self.log()],
        })?;
        let host = self.hosts.first().map_or_default(String::as_str);
        child.wait_for_stream(c2s.addr(), "jabber:client", host, START_TIMEOUT).await?;
        child.wait_for_stream(s2s.addr(), "jabber:server", host, START_TIMEOUT).await?;
        if let Some((domain, _)) = self.components.first() {
            child.wait_for_stream(component.addr(), "jabber:component:accept", domain, START_TIMEOUT).await?;
        }
        Ok(child)
    }

    fn file(&self) -> PathBuf {
        self.dir.join("prosody.cfg.lua")
    }

    fn log(&self) -> PathBuf {
        self.dir.join("prosody.log")
    }

    fn data(&self) -> PathBuf {
        self.dir.join("prosody")
    }

    /// Writes the account file directly, which is all that `prosodyctl register` does.
    fn write_account(&self, jid: &str, password: &str) -> Result<()> {
        let (user, host) = jid.split_once('@').with_context(|| format!("{jid} is not an account JID"))?;
        let dir = self.data().join(encode(host)).join("accounts");
        std::fs::create_dir_all(&dir)?;
        let text = format!("return {{ [\"password\"] = \"{password}\"; }};\n");
        let file = dir.join(format!("{}.dat", encode(user)));
        std::fs::write(&file, text).with_context(|| format!("cannot write {}", file.display()))
    }

    fn to_lua(&self, c2s: &Port, s2s: &Port, component: &Port) -> String {
        let modules = self.modules.iter().filter(|name| *name != "tls" || self.certificates.is_some());
        let modules: Vec<String> = modules.map(|name| format!("{name:?}")).collect();
        let local = IpAddr::from([127, 0, 0, 1]);
        let component_at: Vec<String> =
            std::iter::once(&local).chain(&self.extra_component_addrs).map(|addr| format!("\"{addr}\"")).collect();
        let level = if self.debug { "debug" } else { "info" };
        let mut text = format!(
            "run_as_root = true\n\
             data_path = \"{data}\"\n\
             log = {{ {level} = \"{log}\" }}\n\
             interfaces = {{ \"127.0.0.1\" }}\n\
             local_interfaces = {{ \"127.0.0.1\" }}\n\
             c2s_ports = {{ {c2s} }}\n\
             s2s_ports = {{ {s2s} }}\n\
             c2s_direct_tls_ports = {{}}\n\
             s2s_direct_tls_ports = {{}}\n\
             component_ports = {{ {component} }}\n\
             component_interfaces = {{ {component_at} }}\n\
             unbound = {{ resolvconf = false, forward = {{ \"{dns_ip}@{dns_port}\" }} }}\n\
             plugin_paths = {{ \"{plugins}\" }}\n\
             modules_enabled = {{ {modules} }}\n\
             modules_disabled = {{ \"http\", \"limits\" }}\n\
             authentication = \"internal_plain\"\n\
             storage = \"internal\"\n\
             network_default_read_size = 65536\n\
             network_settings = {{ nagle = false }}\n\
             c2s_require_encryption = false\n\
             allow_unencrypted_plain_auth = true\n",
            data = self.data().display(),
            log = self.log().display(),
            c2s = c2s.number(),
            s2s = s2s.number(),
            component = component.number(),
            component_at = component_at.join(", "),
            dns_ip = self.dns.ip(),
            dns_port = self.dns.port(),
            plugins = concat!(env!("CARGO_MANIFEST_DIR"), "/../../integrations/prosody"),
            modules = modules.join(", "),
        );
        let _ = match &self.certificates {
            Some(dir) => writeln!(
                text,
                "certificates = \"{dir}\"\nssl = {{ cafile = \"{dir}/ca.pem\" }}\n\
                 s2s_require_encryption = true\ns2s_secure_auth = true",
                dir = dir.display(),
            ),
            None => writeln!(text, "s2s_require_encryption = false\ns2s_secure_auth = false"),
        };
        text.push_str(&self.global);
        for host in &self.hosts {
            let _ = writeln!(text, "VirtualHost {host:?}");
        }
        for (domain, secret) in &self.components {
            let _ = writeln!(text, "Component {domain:?}\n\tcomponent_secret = {secret:?}");
        }
        for domain in &self.mucs {
            let _ = writeln!(
                text,
                "Component {domain:?} \"muc\"\n\tmodules_enabled = {{ \"muc_mam\" }}\n\tmuc_room_locking = false"
            );
        }
        text
    }
}

/// Encodes a name as Prosody's storage does in paths: every byte other than letters, digits and `_` becomes `%xx`.
fn encode(name: &str) -> String {
    name.bytes().fold(String::new(), |mut text, byte| {
        if byte.is_ascii_alphanumeric() || byte == b'_' {
            text.push(char::from(byte));
        } else {
            let _ = write!(text, "%{byte:02x}");
        }
        text
    })
}

fn has_lua_unbound() -> bool {
    let entries = |dir: &Path| -> Vec<PathBuf> {
        std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
    };
    // Debian installs /usr/lib/<triplet>/lua/<version>/lunbound.so. A manual build installs it under
    // /usr/local/lib/lua.
    let mut roots = entries(Path::new("/usr/lib"));
    roots.push("/usr/local/lib".into());
    roots.iter().flat_map(|root| entries(&root.join("lua"))).any(|version| version.join("lunbound.so").is_file())
}
