//! A hub and a ship that are paired over a shaped link.

mod user;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tokio::time::sleep;
use warren_test_netns::{Host, Lan, Shape, ShapedLink};
use warren_testkit::direct::files::{Response, request_at};
use warren_testkit::direct::{Connector, PASSWORD};
use warren_testkit::node::binary;
use warren_testkit::peers::{Child, Dns};
use warren_testkit::real::ntfy::{Ntfy, Subscriber};

pub use self::user::User;
use crate::link::sites::{S2S_PORT, start_node};
use crate::link::users::{CASTS, Cast};

pub const HUB: usize = 0;
pub const SHIP: usize = 1;
pub const TIMEOUT: Duration = Duration::from_mins(10);
const C2S_PORT: u16 = 5222;
const HTTP_PORT: u16 = 5280;
const ROOM: &str = "ops";
/// The web client's join, after which the room also notifies the user while absent.
const JOIN: &str = "<x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/>\
                    <presence-on-request xmlns='urn:warren:members:0'/><stay-listed xmlns='urn:warren:members:0'/></x>";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Setup {
    /// As in the guide: the sites store files and are paired without a profile. The ship is behind a NAT.
    Default,
    /// The profile is `HF`, and the ship posts to a real ntfy server.
    Paging,
}

struct Site {
    node: Child,
    cast: &'static Cast,
    host: Host,
    dir: PathBuf,
}

impl Site {
    async fn start(index: usize, host: Host, dir: &TempDir, dns: &Dns, manifests: &str) -> Result<Self> {
        let cast = &CASTS[index];
        let dir = dir.path().join(cast.home);
        std::fs::create_dir_all(dir.join("manifests"))?;
        std::fs::write(dir.join("manifests/site.yaml"), manifests)?;
        let flags = [format!("--c2s={}:{C2S_PORT}", host.addr()), format!("--http={}:{HTTP_PORT}", host.addr())];
        let node = start_node(&host, &dir, cast, dns.addr(), None, &flags.map(OsString::from)).await?;
        Ok(Self { node, cast, host, dir })
    }

    fn addr(&self, port: u16) -> SocketAddr {
        (self.host.addr(), port).into()
    }

    async fn command(&self, args: &[&str]) -> Result<String> {
        let mut command = self.host.command(binary()?);
        command.args(args).arg(format!("--store=sqlite:{}", self.dir.join("rooms.sqlite").display()));
        let output = tokio::task::spawn_blocking(move || command.output()).await??;
        ensure!(output.status.success(), "{}\n{}", String::from_utf8_lossy(&output.stderr), self.node.report());
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Sends a browser's request, as the site's reverse proxy would.
    async fn request(&self, method: &str, path: &str, cookie: &str, form: &str) -> Result<Response> {
        let origin = format!("https://{}", self.cast.home);
        let headers = [("Origin", &*origin), ("Cookie", cookie), ("Content-Type", "application/x-www-form-urlencoded")];
        let url = format!("{origin}{path}");
        let response = request_at(self.addr(HTTP_PORT), method, &url, &headers, form.as_bytes()).await?;
        ensure!(response.status < 400, "{method} {path} failed: {}", response.text());
        Ok(response)
    }
}

pub struct Pair {
    sites: [Site; 2],
    pub link: ShapedLink,
    /// The start of `peer join`.
    pub joined_at: Instant,
    ntfy: Option<Ntfy>,
    _dns: Dns,
    _dir: TempDir,
}

impl Pair {
    /// Needs root.
    pub async fn start(setup: Setup, shape: Shape) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let lan = Lan::new()?;
        let dns = Dns::start_at(lan.addr()).await?;
        let ntfy = if setup == Setup::Paging { Some(Ntfy::start_at(lan.addr()).await?) } else { None };
        let hub = Site::start(HUB, lan.add_host()?, &dir, &dns, &manifests(HUB, setup, None)).await?;
        let ship = Site::start(SHIP, lan.add_host()?, &dir, &dns, &manifests(SHIP, setup, ntfy.as_ref())).await?;
        let link = ShapedLink::new([&hub.host, &ship.host], shape)?;
        let address = format!("--address={}:{S2S_PORT}", link.addr(HUB));
        let mut invite = vec!["peer", "invite", ship.cast.home, &address, "--all-rooms"];
        match setup {
            Setup::Default => _ = link.change_public_addr(),
            Setup::Paging => invite.push("--profile=hf"),
        }
        let code = hub.command(&invite).await?;
        let joined_at = Instant::now();
        ship.command(&["peer", "join", code.trim()]).await?;
        Ok(Self { sites: [hub, ship], link, joined_at, ntfy, _dns: dns, _dir: dir })
    }

    /// Turns ntfy on at a user's account page, and subscribes to the topic that it shows.
    pub async fn subscribe(&self, site: usize, user: usize) -> Result<Subscriber> {
        let site = &self.sites[site];
        let credentials = format!("username={}&password={PASSWORD}", site.cast.nicks[user].to_lowercase());
        let login = site.request("POST", "/login", "", &credentials).await?;
        let cookie = login.header("set-cookie").split(';').next().unwrap_or_default();
        site.request("POST", "/account", cookie, "ntfy=on").await?;
        let page = site.request("GET", "/account", cookie, "").await?.text();
        let topic = page.split_once("id=\"ntfy-topic\"").and_then(|(_, rest)| rest.split(['>', '<']).nth(1));
        let ntfy = self.ntfy.as_ref().context("this setup has no ntfy server")?;
        ntfy.subscribe(topic.with_context(|| format!("the account page has no topic: {page}"))?).await
    }

    /// Joins the first user of each site, and returns once a message has crossed the link in each direction.
    pub async fn connect(&self) -> Result<[User; 2]> {
        let mut users = [self.join(HUB, 0).await?, self.join(SHIP, 0).await?];
        for (from, to) in [(SHIP, HUB), (HUB, SHIP)] {
            let id = users[from].post("<body>Radio check</body>").await?;
            users[to].wait_for_id(&id).await?;
        }
        Ok(users)
    }

    /// Logs a user in, and joins the room as soon as the site has it.
    pub async fn join(&self, site: usize, user: usize) -> Result<User> {
        let site = &self.sites[site];
        let nick = site.cast.nicks[user];
        let room = format!("{ROOM}@rooms.{}", site.cast.home);
        let connector = Connector::plain(site.addr(C2S_PORT), site.cast.home);
        let mut client = connector.login(&nick.to_lowercase(), PASSWORD).await?;
        let start = Instant::now();
        let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        while client.iq("get", Some(&room), query).await?.attr("type") != Some("result") {
            ensure!(start.elapsed() < TIMEOUT, "{room} does not exist");
            sleep(Duration::from_secs(2)).await;
        }
        client.send(&format!("<presence to='{room}/{nick}'>{JOIN}</presence>")).await?;
        while let Err(error) = client.expect("the subject", |it| it.has_child("subject", "jabber:client")).await {
            ensure!(start.elapsed() < TIMEOUT, error);
            client.send(" ").await?;
        }
        Ok(User::new(client, room, nick))
    }

    /// Joins the site's users from number `first` on.
    pub async fn join_all(&self, site: usize, first: usize) -> Result<Vec<User>> {
        let mut users = Vec::new();
        for user in first..CASTS[site].nicks.len() {
            users.push(self.join(site, user).await?);
        }
        Ok(users)
    }

    /// Has the hub's user post a file, and the ship's user request its original. Returns the file's path on the ship.
    pub async fn request_file(&self, users: &mut [User; 2], name: &str, content: &[u8]) -> Result<String> {
        let hub = &self.sites[HUB];
        let connector = Connector::plain(hub.addr(C2S_PORT), hub.cast.home);
        let mut uploader = connector.login(&hub.cast.nicks[0].to_lowercase(), PASSWORD).await?;
        let slot = uploader.request_slot(name, content.len()).await?;
        let response = request_at(hub.addr(HTTP_PORT), "PUT", &slot.put, &[], content).await?;
        ensure!(response.status == 201, "the upload failed: {}", response.text());
        let url = slot.get;
        let id = users[HUB].post(&format!("<body>{url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>")).await?;
        users[SHIP].wait_for_id(&id).await?;
        let path = url.strip_prefix(&format!("https://{}", hub.cast.home)).context("the file is on another host")?;
        self.sites[SHIP].request("POST", path, "", "").await?;
        Ok(path.to_owned())
    }

    /// Returns how much of a file's original the ship has.
    pub async fn received_bytes(&self, path: &str) -> Result<u64> {
        let status = self.sites[SHIP].request("GET", &format!("{path}?status"), "", "").await?.json()?;
        Ok(status["variants"]["original"]["received"].as_u64().unwrap_or(0))
    }

    pub fn report(&self) -> String {
        self.sites.iter().map(|site| site.node.report()).collect()
    }
}

/// The settings of `init`, with rate limits that let a user post a backlog at once.
fn manifests(site: usize, setup: Setup, ntfy: Option<&Ntfy>) -> String {
    let Cast { home, nicks, .. } = &CASTS[site];
    let accounts = nicks.map(|nick| format!("{}:{PASSWORD}", nick.to_lowercase())).join("\n");
    let rest = if site == HUB {
        format!(
            "---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: {ROOM}}}
spec: {{serviceRef: {{name: chat}}, config: {{anonymity: NonAnonymous}}, federation: {{jidExposure: Real}}}}"
        )
    } else {
        ntfy.map(|ntfy| format!("    notifications: {{ntfy: {{url: '{}'}}}}", ntfy.url())).unwrap_or_default()
    };
    let files = if setup == Setup::Default { "files: {enabled: true, maxFileBytes: 100Mi}" } else { "" };
    format!(
        "apiVersion: v1
kind: Secret
metadata: {{name: crew}}
stringData: {{crew: {accounts:?}}}
---
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.{home}
  homeDomains: [{home}]
  archive: {{maxAge: 365d, maxMessages: 0, maxBytes: 1Gi}}
  transport: {{s2s: {{}}}}
  {files}
  limits: {{messagesPerSecond: 10000, stanzasPerSecond: 10000, bytesPerSecond: 4000000, sentBytesPerSecond: 100000000}}
  clients:
    domain: {home}
    publicUrl: https://{home}
    requireTls: false
    listAccounts: true
    accountsSecretRef: {{name: crew, key: crew}}
    limits: {{inputBytesPerSecond: 4000000}}
{rest}
"
    )
}
