//! One site that `init` has made, with its own network namespace.

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use warren_test_netns::Host;
use warren_testkit::direct::files::{Response, request_at};
use warren_testkit::direct::{Connector, DirectClient, PASSWORD};
use warren_testkit::node::{binary, program};
use warren_testkit::peers::Child;

use crate::link::sites::serve_on;
use crate::link::users::Cast;

const C2S_PORT: u16 = 5222;
pub const HTTP_PORT: u16 = 5280;
const STOP_TIMEOUT: Duration = Duration::from_mins(1);

/// The files and the environment of a site, which outlive its node.
pub struct Machine {
    pub cast: &'static Cast,
    pub host: Host,
    dir: PathBuf,
    pub env: Vec<(&'static str, OsString)>,
}

impl Machine {
    /// Runs `init` with `flags`. Then adds accounts that log in without TLS, and rate limits that admit a whole backlog.
    pub async fn init(cast: &'static Cast, host: Host, parent: &Path, accounts: usize, flags: &[&str]) -> Result<Self> {
        let machine = Self { cast, host, dir: parent.join(cast.home), env: Vec::new() };
        let dir = format!("--dir={}", machine.dir.display());
        machine.run(&[&["init", cast.home, &dir, "--https-port=443"], flags].concat()).await?;
        let settings = "  limits: {messagesPerSecond: 10000, stanzasPerSecond: 10000, bytesPerSecond: 4000000, \
                        sentBytesPerSecond: 100000000}
  clients:
    requireTls: false
    accountsSecretRef: {name: crew, key: crew}
    limits: {inputBytesPerSecond: 4000000}
";
        machine.edit("warren.yaml", "  clients:\n", settings)?;
        let lines: Vec<_> =
            cast.nicks[..accounts].iter().map(|nick| format!("{}:{PASSWORD}", nick.to_lowercase())).collect();
        let secret = format!(
            "apiVersion: v1\nkind: Secret\nmetadata: {{name: crew}}\nstringData: {{crew: {:?}}}\n",
            lines.join("\n")
        );
        fs::write(machine.dir.join("crew.yaml"), secret)?;
        Ok(machine)
    }

    /// Replaces text in one of the site's manifests.
    pub fn edit(&self, file: &str, old: &str, new: &str) -> Result<()> {
        let path = self.dir.join(file);
        let text = fs::read_to_string(&path)?;
        ensure!(text.contains(old), "{file} lacks {old:?}:\n{text}");
        Ok(fs::write(path, text.replacen(old, new, 1))?)
    }

    fn store_flag(&self) -> String {
        format!("--store=sqlite:{}", self.dir.join("rooms.db").display())
    }

    async fn run(&self, args: &[&str]) -> Result<String> {
        let mut command = self.host.command(binary()?);
        command.args(args);
        let output = tokio::task::spawn_blocking(move || command.output()).await??;
        ensure!(output.status.success(), "{args:?} failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs an administration command, and returns its output.
    pub async fn command(&self, args: &[&str]) -> Result<String> {
        self.run(&[args, &[&self.store_flag()]].concat()).await
    }

    pub async fn serve(&self, dns: SocketAddr) -> Result<Child> {
        let mut node = program(
            "muc-node",
            [
                "serve".to_owned(),
                self.store_flag(),
                format!("--manifests={}", self.dir.display()),
                format!("--dns={dns}"),
                format!("--c2s={}", self.addr(C2S_PORT)),
                format!("--http={}", self.addr(HTTP_PORT)),
            ],
        )?;
        node.env.clone_from(&self.env);
        serve_on(&self.host, node).await
    }

    pub async fn restart(&self, node: &mut Child, dns: SocketAddr) -> Result<()> {
        node.stop(STOP_TIMEOUT).await?;
        *node = self.serve(dns).await?;
        Ok(())
    }

    pub fn addr(&self, port: u16) -> SocketAddr {
        (self.host.addr(), port).into()
    }

    pub async fn login(&self, user: usize) -> Result<DirectClient> {
        let connector = Connector::plain(self.addr(C2S_PORT), self.cast.home);
        connector.login(&self.cast.nicks[user].to_lowercase(), PASSWORD).await
    }

    /// Sends a browser's request, as the site's reverse proxy would.
    pub async fn request(&self, method: &str, path: &str, cookie: &str, form: &str) -> Result<Response> {
        let origin = format!("https://{}", self.cast.home);
        let headers = [("Origin", &*origin), ("Cookie", cookie), ("Content-Type", "application/x-www-form-urlencoded")];
        let url = format!("{origin}{path}");
        let response = request_at(self.addr(HTTP_PORT), method, &url, &headers, form.as_bytes()).await?;
        ensure!(response.status < 400, "{method} {path} failed: {}", response.text());
        Ok(response)
    }
}
