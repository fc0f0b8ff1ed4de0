//! ejabberd 23.01 on loopback.

use std::{
    fmt::Write as _,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    process::Command,
};

use super::{
    ca::Ca,
    child::{Child, Program, require},
    ports::Port,
};

/// The Debian packages that provide ejabberd.
pub const PACKAGES: &str = "ejabberd";

/// Warren's ejabberd module, which copies one stanza to all occupants of a room.
pub const MULTICAST: &str = "mod_component_multicast";

/// Startup takes 1.2 s of CPU time. The rest is a margin for busy machines.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// The configuration of an ejabberd. See [`Ejabberd::config`].
#[derive(Debug)]
pub struct Config {
    dir: PathBuf,
    dns: SocketAddr,
    hosts: Vec<String>,
    accounts: Vec<(String, String)>,
    components: Vec<(String, String)>,
    certificates: Option<(PathBuf, Vec<PathBuf>)>,
    max_retry_delay: Duration,
    modules: Vec<(String, String)>,
    global: String,
    erl_options: String,
    debug: bool,
    extra_s2s_addr: Option<IpAddr>,
}

/// A running ejabberd.
#[derive(Debug)]
pub struct Ejabberd {
    config: Config,
    /// The accounts created since the last start. A restart registers them again, because a killed ejabberd loses the
    /// last few seconds of its database writes.
    added_accounts: Mutex<Vec<(String, String)>>,
    ports: Ports,
    child: Child,
}

#[derive(Debug)]
struct Ports {
    c2s: Port,
    s2s: Port,
    components: Vec<Port>,
    http: Port,
}

impl Ejabberd {
    /// Creates a configuration. All files go to `dir`, which is created on start. SRV records are resolved only through
    /// `dns`.
    ///
    /// The retry delay after a failed S2S connection is at most 1 s, instead of ejabberd's default of 300 s. Offline
    /// storage is enabled. XEP-0198 is disabled unless the module `mod_stream_mgmt` is added.
    pub fn config(dir: impl Into<PathBuf>, dns: SocketAddr) -> Config {
        let modules = [
            "mod_admin_extra",
            "mod_disco",
            "mod_http_api",
            "mod_offline",
            "mod_ping",
            "mod_roster",
            "mod_s2s_dialback",
        ];
        Config {
            dir: dir.into(),
            dns,
            hosts: Vec::new(),
            accounts: Vec::new(),
            components: Vec::new(),
            certificates: None,
            max_retry_delay: Duration::from_secs(1),
            modules: modules.map(|name| (name.to_owned(), "{}".to_owned())).to_vec(),
            global: String::new(),
            erl_options: String::new(),
            debug: false,
            extra_s2s_addr: None,
        }
    }

    /// The address of the client listener.
    pub fn c2s(&self) -> SocketAddr {
        self.ports.c2s.addr()
    }

    /// The address of the S2S listener.
    pub fn s2s(&self) -> SocketAddr {
        self.ports.s2s.addr()
    }

    /// The address of the listener for the component `domain`. Each component has its own port. If components shared a
    /// listener, ejabberd would route all of their domains to every connection on it, regardless of the domain that the
    /// connection requested.
    ///
    /// # Errors
    /// Fails if no such component is configured.
    pub fn component(&self, domain: &str) -> Result<SocketAddr> {
        let index = self.config.components.iter().position(|(name, _)| name == domain);
        let index = index.with_context(|| format!("ejabberd has no component {domain}"))?;
        Ok(self.ports.components[index].addr())
    }

    /// The path of the log file.
    pub fn log(&self) -> PathBuf {
        self.config.log()
    }

    /// The server's process.
    pub fn child(&mut self) -> &mut Child {
        &mut self.child
    }

    /// Creates an account, which is usable immediately.
    ///
    /// # Errors
    /// Fails if the account exists or ejabberd does not respond.
    pub async fn add_account(&self, jid: &str, password: &str) -> Result<()> {
        let (user, host) = jid.split_once('@').with_context(|| format!("{jid} is not an account JID"))?;
        let arguments = serde_json::json!({ "user": user, "host": host, "password": password });
        self.api("register", &arguments).await?;
        self.added_accounts.lock().unwrap_or_else(PoisonError::into_inner).push((jid.to_owned(), password.to_owned()));
        Ok(())
    }

    /// Runs a `mod_http_api` command, such as `stop_s2s_connections`, and returns its result.
    ///
    /// # Errors
    /// Fails unless ejabberd responds with status 200.
    pub async fn api(&self, command: &str, arguments: &serde_json::Value) -> Result<serde_json::Value> {
        let body = arguments.to_string();
        let request = format!(
            "POST /api/{command} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let response = async {
            let mut stream = TcpStream::connect(self.ports.http.addr()).await?;
            stream.write_all(request.as_bytes()).await?;
            let mut response = String::new();
            stream.read_to_string(&mut response).await?;
            anyhow::Ok(response)
        };
        let response = tokio::time::timeout(Duration::from_secs(10), response)
            .await
            .context("no response from ejabberd's API")??;
        let status = response.split(' ').nth(1);
        ensure!(status == Some("200"), "ejabberd's {command} {body}: {response}");
        let (_, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        serde_json::from_str(body).with_context(|| format!("{command} returned {body}"))
    }

    /// Closes all S2S streams.
    ///
    /// # Errors
    /// As [`Ejabberd::api`].
    pub async fn stop_s2s_connections(&self) -> Result<()> {
        self.api("stop_s2s_connections", &serde_json::json!({})).await.map(drop)
    }

    /// Enables a module with these options, or disables it if `options` is `None`, and reloads the configuration.
    ///
    /// # Errors
    /// Fails if ejabberd rejects the configuration.
    pub async fn set_module(&mut self, name: &str, options: Option<&str>) -> Result<()> {
        self.config.modules.retain(|(known, _)| known != name);
        self.config.modules.extend(options.map(|options| (name.to_owned(), options.to_owned())));
        std::fs::write(self.config.dir.join("ejabberd.yml"), self.config.to_yaml(&self.ports))?;
        self.api("reload_config", &serde_json::json!({})).await.map(drop)
    }

    /// Shuts the server down gracefully, which takes about a second. Tests can kill it instead.
    ///
    /// # Errors
    /// Fails if the process cannot be killed or awaited.
    pub async fn stop(&mut self) -> Result<()> {
        self.child.stop(Duration::from_secs(10)).await
    }

    /// Restarts the server on the same ports and with the same data, after [`Ejabberd::stop`] or a kill.
    ///
    /// # Errors
    /// Fails if the server does not start.
    pub async fn start_again(&mut self) -> Result<()> {
        self.child.kill().await.ok();
        let added = self.added_accounts.get_mut().unwrap_or_else(PoisonError::into_inner);
        self.config.accounts.append(added);
        self.child = self.config.launch(&self.ports).await?;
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

    /// Requires TLS between servers. `certificates` are `.pem` files from [`Ca::issue`]. By default, TLS is disabled
    /// and servers authenticate by dialback, which is faster.
    #[must_use]
    pub fn tls(mut self, ca: &Ca, certificates: Vec<PathBuf>) -> Self {
        self.certificates = Some((ca.path(), certificates));
        self
    }

    /// Sets `s2s_max_retry_delay`. After a failed connection attempt, all stanzas bounce for a random time up to
    /// `delay`.
    #[must_use]
    pub fn max_retry_delay(mut self, delay: Duration) -> Self {
        self.max_retry_delay = delay;
        self
    }

    /// Also accepts S2S streams on this local address, on the same port.
    #[must_use]
    pub fn s2s_at(mut self, addr: impl Into<IpAddr>) -> Self {
        self.extra_s2s_addr = Some(addr.into());
        self
    }

    /// Loads an additional module. `options` is single-line YAML, such as `{}` or `{resume_timeout: 2}`.
    #[must_use]
    pub fn module(mut self, name: &str, options: &str) -> Self {
        self.modules.push((name.to_owned(), options.to_owned()));
        self
    }

    /// Adds lines of YAML at the top level.
    #[must_use]
    pub fn global(mut self, yaml: &str) -> Self {
        self.global.push_str(yaml);
        self.global.push('\n');
        self
    }

    /// Sets further options of the Erlang runtime, like `ERL_OPTIONS` in the configuration of `ejabberdctl`.
    #[must_use]
    pub fn erl_options(mut self, options: &str) -> Self {
        options.clone_into(&mut self.erl_options);
        self
    }

    /// Logs every stanza.
    #[must_use]
    pub fn debug(mut self) -> Self {
        self.debug = true;
        self
    }

    /// Starts the server, creates the accounts and waits until all XMPP listeners respond.
    ///
    /// # Errors
    /// Fails if a package is missing or the server does not start. The error names the package or includes the log.
    pub async fn start(self) -> Result<Ejabberd> {
        let components = self.components.iter().map(|_| Port::reserve()).collect::<Result<_>>()?;
        let ports = Ports { c2s: Port::reserve()?, s2s: Port::reserve()?, components, http: Port::reserve()? };
        let data = self.dir.join("ejabberd");
        std::fs::create_dir_all(&data).with_context(|| format!("cannot create {}", data.display()))?;
        std::fs::write(self.dir.join("inetrc"), self.inetrc())?;
        std::fs::write(self.dir.join("ejabberd.yml"), self.to_yaml(&ports))?;
        if self.modules.iter().any(|(name, _)| name == MULTICAST) {
            compile(MULTICAST, &self.dir).await?;
        }
        let child = self.launch(&ports).await?;
        Ok(Ejabberd { config: self, added_accounts: Mutex::default(), ports, child })
    }

    async fn launch(&self, ports: &Ports) -> Result<Child> {
        require("erl", PACKAGES)?;
        let libs = erlang_lib_dir()?;
        let accounts: Vec<String> = self
            .accounts
            .iter()
            .map(|(jid, password)| {
                let (user, host) = jid.split_once('@').with_context(|| format!("{jid} is not an account JID"))?;
                Ok(format!("{{<<\"{user}\">>, <<\"{host}\">>, <<\"{password}\">>}}"))
            })
            .collect::<Result<_>>()?;
        // Ignore registration errors, because the accounts already exist after a restart.
        let eval = format!(
            "[ejabberd_auth:try_register(U, H, P) || {{U, H, P}} <- [{}]], io:format(\"READY~n\").",
            accounts.join(", ")
        );
        // Mnesia's directory is an Erlang string, quotes included.
        let mnesia = format!("\"{}\"", self.dir.join("ejabberd").display());
        let mut child = Child::start(Program {
            name: "erl",
            packages: PACKAGES,
            args: [
                "-pa",
                &self.dir.display().to_string(),
                "-noinput",
                "+sbwt",
                "none",
                "+sbwtdcpu",
                "none",
                "+sbwtdio",
                "none",
                "-mnesia",
                "dir",
                &mnesia,
            ]
            .into_iter()
            .chain(self.erl_options.split_whitespace())
            .chain(["-s", "ejabberd", "-eval", &eval])
            .map(Into::into)
            .collect(),
            env: vec![
                ("HOME", self.dir.clone().into()),
                ("ERL_LIBS", libs.into()),
                ("ERL_INETRC", self.dir.join("inetrc").into()),
                ("ERL_CRASH_DUMP_BYTES", "0".into()),
                ("EJABBERD_CONFIG_PATH", self.dir.join("ejabberd.yml").into()),
                ("EJABBERD_LOG_PATH", self.log().into()),
            ],
            logs: vec![self.log()],
        })?;
        child.wait_for_line("READY", START_TIMEOUT).await?;
        let host = self.hosts.first().map_or_default(String::as_str);
        child.wait_for_stream(ports.c2s.addr(), "jabber:client", host, START_TIMEOUT).await?;
        child.wait_for_stream(ports.s2s.addr(), "jabber:server", host, START_TIMEOUT).await?;
        for ((domain, _), port) in self.components.iter().zip(&ports.components) {
            child.wait_for_stream(port.addr(), "jabber:component:accept", domain, START_TIMEOUT).await?;
        }
        Ok(child)
    }

    fn log(&self) -> PathBuf {
        self.dir.join("ejabberd.log")
    }

    /// The Erlang resolver configuration. `resolv_conf` must be cleared before `nameserver` is set.
    fn inetrc(&self) -> String {
        let ip = self.dns.ip().to_string().replace('.', ",");
        let port = self.dns.port();
        format!(
            "{{resolv_conf, \"\"}}.\n{{hosts_file, \"\"}}.\n{{lookup, [native]}}.\n{{nameserver, {{{ip}}}, {port}}}.\n"
        )
    }

    fn to_yaml(&self, ports: &Ports) -> String {
        let listener =
            |port: &Port, rest: &str| format!("  - {{port: {}, ip: \"127.0.0.1\", {rest}}}\n", port.number());
        let mut text = format!(
            "loglevel: {}\nhosts: [{}]\nacme: {{auto: false}}\noutgoing_s2s_families: [ipv4]\n\
             auth_method: internal\nauth_password_format: plain\ns2s_max_retry_delay: {}\n",
            if self.debug { "debug" } else { "info" },
            self.hosts.join(", "),
            self.max_retry_delay.as_secs().max(1),
        );
        let _ = match &self.certificates {
            Some((ca, files)) => {
                let ca = ca.display();
                let files: Vec<String> = files.iter().map(|file| format!("\"{}\"", file.display())).collect();
                let files = files.join(", ");
                writeln!(
                    text,
                    "certfiles: [{files}]\nca_file: \"{ca}\"\ns2s_cafile: \"{ca}\"\ns2s_use_starttls: required"
                )
            }
            None => writeln!(text, "s2s_use_starttls: false"),
        };
        text.push_str(&self.global);
        text.push_str("listen:\n");
        // Offer STARTTLS without requiring it: end-user clients need it, but the test clients use plain TCP.
        let starttls = self.certificates.is_some();
        text.push_str(&listener(&ports.c2s, &format!("module: ejabberd_c2s, starttls: {starttls}")));
        text.push_str(&listener(&ports.s2s, "module: ejabberd_s2s_in"));
        if let Some(addr) = self.extra_s2s_addr {
            let _ = writeln!(text, "  - {{port: {}, ip: \"{addr}\", module: ejabberd_s2s_in}}", ports.s2s.number());
        }
        text.push_str(&listener(&ports.http, "module: ejabberd_http, request_handlers: {/api: mod_http_api}"));
        for ((domain, secret), port) in self.components.iter().zip(&ports.components) {
            let rest = format!("module: ejabberd_service, hosts: {{{domain}: {{password: \"{secret}\"}}}}");
            text.push_str(&listener(port, &rest));
        }
        text.push_str("api_permissions:\n  tests: {from: mod_http_api, who: {access: {allow: all}}, what: \"*\"}\n");
        let modules: Vec<String> = self.modules.iter().map(|(name, options)| format!("{name}: {options}")).collect();
        let _ = writeln!(text, "modules: {{{}}}", modules.join(", "));
        text
    }
}

/// Compiles a module of `integrations/ejabberd`.
async fn compile(module: &str, into: &Path) -> Result<()> {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../integrations/ejabberd");
    let libs = erlang_lib_dir()?;
    let mut compiler = Command::new("erlc");
    compiler.env("ERL_LIBS", libs).arg("-o").arg(into).arg(format!("{source}/{module}/src/{module}.erl"));
    let output = compiler.output().await.context("cannot start erlc")?;
    ensure!(output.status.success(), "{module}: {}", String::from_utf8_lossy(&output.stdout));
    Ok(())
}

/// The multiarch directory with ejabberd's Erlang applications.
fn erlang_lib_dir() -> Result<PathBuf> {
    let entries = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    for triplet in entries(Path::new("/usr/lib")) {
        let is_ejabberd =
            |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("ejabberd-"));
        if entries(&triplet).filter(is_ejabberd).any(|app| app.join("ebin").is_dir()) {
            return Ok(triplet);
        }
    }
    bail!("ejabberd is not installed; on Debian: apt-get install -y --no-install-recommends {PACKAGES}")
}
