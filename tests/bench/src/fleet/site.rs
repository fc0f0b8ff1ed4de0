//! One site of the fleet: a node on loopback with its own store, accounts and users.

use std::fmt::Write as _;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use warren_testkit::direct::{Connector, DirectClient, PASSWORD};
use warren_testkit::node::{NodeProcess, binary, log, program};
use warren_testkit::peers::{Port, RunDir};

use super::user::User;
use super::wait_until;

pub const USERS: [&str; 10] = ["amara", "bjorn", "chen", "dmitri", "elena", "farid", "grace", "hiro", "ines", "jonas"];
/// An account that is in no room.
pub const VISITOR: &str = "visitor";

pub struct Site {
    pub node: NodeProcess,
    pub users: Vec<User>,
    pub name: String,
    setup: Setup,
}

/// What outlives a restart of the node.
struct Setup {
    binary: &'static str,
    admin: Port,
    c2s: Port,
    s2s: Port,
    dns: SocketAddr,
    dir: RunDir,
}

impl Setup {
    fn store(&self) -> String {
        format!("sqlite:{}", self.dir.path().join("rooms.db").display())
    }

    async fn start_node(&self) -> Result<NodeProcess> {
        let mut node = program("muc-node", ["serve", "--http", "off", "--store", &self.store(), "--manifests"])?;
        node.name = self.binary;
        node.args.push(self.dir.path().join("manifests").into());
        let listeners = [("--admin", self.admin.addr()), ("--c2s", self.c2s.addr()), ("--s2s", self.s2s.addr())];
        for (flag, addr) in listeners.into_iter().chain([("--dns", self.dns)]) {
            node.args.extend([flag.into(), addr.to_string().into()]);
        }
        NodeProcess::start(node, self.admin.addr()).await
    }
}

impl Site {
    /// Starts a site that declares `rooms` and has no peers. All limits and timers have their defaults.
    pub async fn start(name: &str, rooms: &[&str], dns: SocketAddr) -> Result<Self> {
        Self::start_with(binary()?, name, rooms, dns).await
    }

    /// Like [`Self::start`], with another build of `muc-node`.
    pub async fn start_with(binary: &'static str, name: &str, rooms: &[&str], dns: SocketAddr) -> Result<Self> {
        let dir = RunDir::new()?;
        std::fs::create_dir(dir.path().join("manifests"))?;
        std::fs::write(dir.path().join("manifests/site.yaml"), manifests(name, rooms)?)?;
        let setup = Setup { binary, admin: Port::reserve()?, c2s: Port::reserve()?, s2s: Port::reserve()?, dns, dir };
        Ok(Self { node: setup.start_node().await?, users: Vec::new(), name: name.to_owned(), setup })
    }

    /// Kills the node and starts another on its store. The users are disconnected.
    pub async fn kill_and_restart(&mut self) -> Result<()> {
        self.node.kill9().await?;
        self.users.clear();
        self.node = self.setup.start_node().await?;
        Ok(())
    }

    /// Adds fields to the spec of the MucService.
    pub async fn configure(&self, fields: &str) -> Result<()> {
        let path = self.setup.dir.path().join("manifests/site.yaml");
        let manifests = std::fs::read_to_string(&path)?;
        std::fs::write(path, manifests.replacen("spec:\n", &format!("spec:\n{fields}"), 1))?;
        self.command(&["reload"]).await.map(drop)
    }

    pub fn store_path(&self) -> std::path::PathBuf {
        self.setup.dir.path().join("rooms.db")
    }

    pub fn domain(&self) -> String {
        domain(&self.name)
    }

    pub fn room(&self, room: &str) -> String {
        format!("{room}@rooms.{}", self.domain())
    }

    pub fn s2s_addr(&self) -> SocketAddr {
        self.setup.s2s.addr()
    }

    pub fn pid(&self) -> Result<u32> {
        self.node.pid().context("the node has exited")
    }

    /// Runs an administration command, and returns its output.
    pub async fn command(&self, args: &[&str]) -> Result<String> {
        let mut command = std::process::Command::new(self.setup.binary);
        command.args(args).args(["--store", &self.setup.store()]);
        let output = tokio::task::spawn_blocking(move || command.output()).await??;
        ensure!(output.status.success(), "{}: {}", self.name, String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    pub async fn login(&self, account: &str) -> Result<DirectClient> {
        Connector::plain(self.setup.c2s.addr(), &self.domain()).login(account, PASSWORD).await
    }

    /// Logs all users in and sends their joins, as soon as the site has the rooms.
    pub async fn join_users(&mut self, rooms: &[&str]) -> Result<()> {
        self.wait_for_people(rooms, 0).await?;
        for account in USERS {
            let user = User::new(self.login(account).await?);
            for room in rooms {
                user.join(&self.room(room), &format!("{account} {}", self.name))?;
            }
            self.users.push(user);
        }
        Ok(())
    }

    /// Waits until each room exists and reports at least `count` people.
    pub async fn wait_for_people(&self, rooms: &[&str], count: usize) -> Result<()> {
        let mut client = self.login(VISITOR).await?;
        for room in rooms.iter().map(|room| self.room(room)) {
            let is_full = async || Ok(count_people(&mut client, &room).await? >= Some(count));
            wait_until(&format!("{room} has {count} people"), is_full).await.with_context(|| self.node.report())?;
        }
        Ok(())
    }

    /// The texts in the stored log of a room.
    pub async fn stored_texts(&self, room: &str) -> Result<Vec<String>> {
        Ok(log(&self.room(room), &self.setup.store()).await?.into_iter().filter_map(|entry| entry.body).collect())
    }
}

async fn count_people(client: &mut DirectClient, room: &str) -> Result<Option<usize>> {
    let result = client.iq("get", Some(room), "<query xmlns='http://jabber.org/protocol/disco#info'/>").await?;
    let form = result.children().find_map(|query| query.get_child("x", "jabber:x:data"));
    let field = form.and_then(|form| form.children().find(|field| field.attr("var") == Some("muc#roominfo_occupants")));
    Ok(field.and_then(|field| field.children().next()?.text().parse().ok()))
}

fn domain(name: &str) -> String {
    format!("{name}.fleet.example")
}

fn manifests(name: &str, rooms: &[&str]) -> Result<String> {
    let domain = domain(name);
    let mut text = format!(
        "apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.{domain}
  homeDomains: [{domain}]
  transport: {{s2s: {{}}}}
  clients: {{domain: {domain}, requireTls: false, accountsSecretRef: {{name: accounts, key: accounts}}}}
---
apiVersion: v1
kind: Secret
metadata: {{name: accounts}}
stringData:
  accounts: |
"
    );
    for account in USERS.into_iter().chain([VISITOR]) {
        writeln!(text, "    {account}:{PASSWORD}")?;
    }
    for room in rooms {
        writeln!(text, "---\napiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: {room}}}")?;
        writeln!(text, "spec: {{serviceRef: {{name: chat}}, federation: {{jidExposure: Real}}}}")?;
    }
    Ok(text)
}
