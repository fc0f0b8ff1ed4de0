//! A site that `init` has made, with its listeners on loopback.

use std::cell::Cell;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Output;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use warren_testkit::direct::files::{Response, request_at};
use warren_testkit::direct::{Connector, DirectClient, PASSWORD};
use warren_testkit::node::{NodeProcess, binary};
use warren_testkit::peers::Port;
use warren_testkit::peers::child::Program;

const ACCOUNT: &str = "watch";
/// `init` puts this in `publicUrl`. The requests go to the plain listener instead, as they would behind a proxy.
const PUBLIC_URL: &str = "https://127.0.0.1:5281";

pub fn domain(name: &str) -> String {
    format!("{name}.fleet.example")
}

/// The address of a site's only user.
pub fn user(name: &str) -> String {
    format!("{ACCOUNT}@{}", domain(name))
}

pub struct Site {
    pub name: String,
    pub dir: PathBuf,
    pub s2s: Port,
    /// The number of calls of [`Site::command`].
    pub commands: Cell<u32>,
    node: Option<NodeProcess>,
    admin: Port,
    c2s: Port,
    http: Port,
    dns: SocketAddr,
}

impl Site {
    /// Runs `init` with `flags`, and declares an account, because a recovery restores none.
    pub async fn init(parent: &Path, name: &str, flags: &[&str], dns: SocketAddr) -> Result<Self> {
        fs::create_dir_all(parent)?;
        let site = Self {
            name: name.to_owned(),
            dir: parent.join(name),
            s2s: Port::reserve()?,
            commands: Cell::new(0),
            node: None,
            admin: Port::reserve()?,
            c2s: Port::reserve()?,
            http: Port::reserve()?,
            dns,
        };
        let dir = format!("--dir={}", site.dir.display());
        site.command(&[&["init", &domain(name), "--address=127.0.0.1", &dir], flags].concat()).await?;
        let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: accounts}\nstringData:";
        fs::write(site.dir.join("accounts.yaml"), format!("{secret} {{accounts: '{ACCOUNT}:{PASSWORD}'}}\n"))?;
        site.add_to_service("clients:", "    accountsSecretRef: {name: accounts, key: accounts}")?;
        Ok(site)
    }

    /// Inserts a line into the `MucService`, below the field `parent`.
    pub fn add_to_service(&self, parent: &str, line: &str) -> Result<()> {
        let file = self.dir.join("warren.yaml");
        let text = fs::read_to_string(&file)?;
        let (head, tail) = text.split_once(&format!("{parent}\n")).with_context(|| format!("no {parent} in {text}"))?;
        Ok(fs::write(file, format!("{head}{parent}\n{line}\n{tail}"))?)
    }

    pub async fn start(&mut self, niceness: u8) -> Result<()> {
        let args = ["-n", &niceness.to_string(), binary()?, "serve", "--log-format=text", "--store", &self.store()]
            .map(Into::into);
        let mut node =
            Program { name: "nice", packages: "coreutils", args: args.into(), env: Vec::new(), logs: Vec::new() };
        for (flag, file) in [("--manifests", ""), ("--c2s-cert", "clients.crt"), ("--c2s-key", "clients.key")] {
            node.args.extend([flag.into(), self.dir.join(file).into()]);
        }
        for (flag, port) in [("admin", &self.admin), ("c2s", &self.c2s), ("s2s", &self.s2s), ("http", &self.http)] {
            node.args.push(format!("--{flag}={}", port.addr()).into());
        }
        node.args.push(format!("--dns={}", self.dns).into());
        node.env.extend(std::env::var_os("WARREN_LOG").map(|filter| ("WARREN_LOG", filter)));
        self.node = Some(NodeProcess::start(node, self.admin.addr()).await?);
        Ok(())
    }

    /// Kills the node, and leaves only the manifests and the certificate for clients in its directory.
    pub async fn destroy(&mut self) -> Result<()> {
        let mut node = self.node.take().context("the node is not running")?;
        node.kill9().await?;
        let wreck = self.dir.with_extension("lost");
        fs::rename(&self.dir, &wreck)?;
        fs::write(wreck.join("muc-node.log"), node.child().log())?;
        fs::create_dir(&self.dir)?;
        for entry in fs::read_dir(wreck)? {
            let entry = entry?;
            if entry.path().extension().is_some_and(|kind| kind == "yaml" || kind == "crt" || kind == "key") {
                fs::copy(entry.path(), self.dir.join(entry.file_name()))?;
            }
        }
        Ok(())
    }

    pub fn store(&self) -> String {
        format!("sqlite:{}", self.dir.join("rooms.db").display())
    }

    pub fn room(&self, localpart: &str) -> String {
        format!("{localpart}@rooms.{}", domain(&self.name))
    }

    /// Runs a command that changes the site, and returns its output.
    pub async fn command(&self, args: &[&str]) -> Result<String> {
        self.commands.update(|count| count + 1);
        let output = self.run(args).await?;
        ensure!(output.status.success(), "{args:?} on {}: {}", self.name, String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs a command that only reports. Its exit code reflects the site's health, and is ignored.
    pub async fn inspect(&self, args: &[&str]) -> Result<String> {
        let output = self.run(args).await?;
        Ok(String::from_utf8(if output.stdout.is_empty() { output.stderr } else { output.stdout })?)
    }

    pub async fn status(&self) -> Result<Value> {
        let text = self.inspect(&["status", "--output=json"]).await?;
        serde_json::from_str(&text).with_context(|| format!("the status of {}: {text}", self.name))
    }

    async fn run(&self, args: &[&str]) -> Result<Output> {
        let mut command = std::process::Command::new(binary()?);
        command.args(args).env_clear().env("WARREN_STORE", self.store());
        Ok(tokio::task::spawn_blocking(move || command.output()).await??)
    }

    pub async fn login(&self) -> Result<DirectClient> {
        let certificate = fs::read_to_string(self.dir.join("ca.crt"))?;
        Connector::starttls(self.c2s.addr(), &domain(&self.name), &certificate)?.login(ACCOUNT, PASSWORD).await
    }

    /// Uploads a file, and returns its URL. All sites have the same `publicUrl`, so the URL is valid on each.
    pub async fn upload(&self, name: &str, content: &[u8]) -> Result<String> {
        let mut client = self.login().await?;
        let slot = client.request_slot(name, content.len()).await?;
        ensure!(slot.get.starts_with(PUBLIC_URL), "{} is not at {PUBLIC_URL}", slot.get);
        let response = request_at(self.http.addr(), "PUT", &slot.put, &[], content).await?;
        ensure!(response.status == 201, "an upload to {} failed: {}", self.name, response.text());
        client.close().await?;
        Ok(slot.get)
    }

    /// Opens a file as a browser does, which does not make the site fetch it.
    pub async fn open(&self, url: &str) -> Result<Response> {
        request_at(self.http.addr(), "GET", url, &[("Accept", "text/html")], &[]).await
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if let Some(node) = &mut self.node
            && let Err(error) = fs::write(self.dir.join("muc-node.log"), node.child().log())
        {
            eprintln!("cannot save the log of {}: {error}", self.name);
        }
    }
}
