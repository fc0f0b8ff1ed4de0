//! A hub and a ship that store files and share a room over a shaped link. Each has one direct user.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tokio::time::sleep;
use warren_test_netns::{Host, Lan, Shape, ShapedLink, Traffic};
use warren_testkit::direct::files::{Response, request_at};
use warren_testkit::direct::{Connector, DirectClient, PASSWORD};
use warren_testkit::peers::{Ca, Child, Dns};

use crate::link::sites::{Profile, manifests, start_node, wait_until_disconnected};
use crate::link::users::{CASTS, Cast, SENTENCES};

const C2S_PORT: u16 = 5222;
const HTTP_PORT: u16 = 5280;
const USER: &str = "watch";
/// The time allowed for the rooms to connect, and for a transfer to make progress.
const TIMEOUT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What remains of a site when its node is killed.
struct Machine {
    cast: &'static Cast,
    host: Host,
    dir: PathBuf,
}

impl Machine {
    fn new(index: usize, host: Host, dir: &TempDir, profile: Profile, link: &ShapedLink) -> Result<Self> {
        let cast = &CASTS[index];
        let home = cast.home;
        let dir = dir.path().join(home);
        let service = format!(
            "  files: {{enabled: true}}
  clients: {{domain: {home}, publicUrl: 'https://{home}', requireTls: false, accountsSecretRef: {{name: crew, key: crew}}}}
---
apiVersion: v1
kind: Secret
metadata: {{name: crew}}
stringData: {{crew: '{USER}:{PASSWORD}'}}
"
        );
        std::fs::create_dir_all(dir.join("manifests"))?;
        std::fs::write(
            dir.join("manifests/site.yaml"),
            manifests(index, profile, std::slice::from_ref(link), &service),
        )?;
        Ok(Self { cast, host, dir })
    }

    fn addr(&self, port: u16) -> SocketAddr {
        (self.host.addr(), port).into()
    }

    fn room(&self) -> String {
        format!("{}@{}", self.cast.room, self.cast.service)
    }

    async fn start(&self, dns: &Dns, ca: &Ca) -> Result<Running> {
        let flags = [format!("--c2s={}", self.addr(C2S_PORT)), format!("--http={}", self.addr(HTTP_PORT))];
        let node =
            start_node(&self.host, &self.dir, self.cast, dns.addr(), Some(ca), &flags.map(OsString::from)).await?;
        let connector = Connector::plain(self.addr(C2S_PORT), self.cast.home);
        let mut user = connector.login(USER, PASSWORD).await.with_context(|| node.report())?;
        user.join(&self.room(), self.cast.nicks[0]).await?;
        Ok(Running { node, user })
    }

    /// Sends the request for any site's file `url` to this site, as its reverse proxy would.
    async fn request(&self, method: &str, url: &str, body: &[u8]) -> Result<Response> {
        let path = url.splitn(4, '/').last().unwrap_or_default();
        request_at(self.addr(HTTP_PORT), method, &format!("https://{}/{path}", self.cast.home), &[], body).await
    }
}

struct Running {
    node: Child,
    user: DirectClient,
}

/// A file that the hub's user has posted.
pub struct Posted {
    url: String,
    pub at: Instant,
    pub traffic_before: Traffic,
}

pub struct Pair {
    hub: Running,
    ship: Running,
    pub link: ShapedLink,
    hub_machine: Machine,
    ship_machine: Machine,
    messages_sent: usize,
    dns: Dns,
    ca: Ca,
    _dir: TempDir,
}

impl Pair {
    /// Returns once a message has crossed the link. Needs root.
    pub async fn start(profile: Profile, shape: Shape) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let lan = Lan::new()?;
        let hub_host = lan.add_host()?;
        let ship_host = lan.add_host()?;
        let link = ShapedLink::new([&hub_host, &ship_host], shape)?;
        let ca = Ca::new(&dir.path().join("certs"))?;
        let dns = Dns::start_at(lan.addr()).await?;
        let hub_machine = Machine::new(0, hub_host, &dir, profile, &link)?;
        let ship_machine = Machine::new(1, ship_host, &dir, profile, &link)?;
        let hub = hub_machine.start(&dns, &ca).await?;
        let ship = ship_machine.start(&dns, &ca).await?;
        let mut pair = Self { hub, ship, link, hub_machine, ship_machine, messages_sent: 0, dns, ca, _dir: dir };
        // The first message is part of the catch-up, and the second one is live.
        for _ in 0..2 {
            pair.chat().await.with_context(|| pair.report())?;
        }
        Ok(pair)
    }

    /// Cuts the link for `minimum`, or until the hub has closed its connection if that takes longer.
    pub async fn interrupt_link(&self, minimum: Duration) -> Result<()> {
        self.link.cut();
        sleep(minimum).await;
        wait_until_disconnected(&self.hub_machine.host, TIMEOUT).await?;
        self.link.restore();
        Ok(())
    }

    pub async fn kill_and_restart_ship(&mut self) -> Result<()> {
        self.ship.node.kill().await?;
        self.ship = self.ship_machine.start(&self.dns, &self.ca).await?;
        Ok(())
    }

    /// Sends a message from the hub, and returns the time that it takes to reach the ship's user.
    pub async fn chat(&mut self) -> Result<Duration> {
        let body = SENTENCES[self.messages_sent % SENTENCES.len()];
        self.messages_sent += 1;
        let start = Instant::now();
        self.hub.user.send_groupchat(&self.hub_machine.room(), body).await?;
        while let Err(error) = self.ship.user.expect_body(body).await {
            ensure!(start.elapsed() < TIMEOUT && !self.ship.user.is_ended(), error);
            self.keep_alive().await?;
        }
        Ok(start.elapsed())
    }

    async fn keep_alive(&mut self) -> Result<()> {
        self.hub.user.send(" ").await?;
        self.ship.user.send(" ").await
    }

    pub async fn post(&mut self, name: &str, content: &[u8]) -> Result<Posted> {
        let slot = self.hub.user.request_slot(name, content.len()).await?;
        let response = self.hub_machine.request("PUT", &slot.put, content).await?;
        ensure!(response.status == 201, "the upload failed: {}", response.text());
        let posted = Posted { url: slot.get, at: Instant::now(), traffic_before: self.link.traffic() };
        self.hub.user.post_file(&self.hub_machine.room(), &posted.url).await?;
        Ok(posted)
    }

    /// Waits until the ship has at least `bytes` of a variant, or all of it. Returns how many it has.
    pub async fn wait_for(&mut self, file: &Posted, variant: &str, bytes: u64) -> Result<u64> {
        let mut received = 0;
        let mut progress_at = Instant::now();
        loop {
            let response = self.ship_machine.request("GET", &format!("{}?status", file.url), &[]).await?;
            if response.status == 200 {
                let status = response.json()?;
                let progress = &status["variants"][variant];
                if let Some(more) = progress["received"].as_u64().filter(|now| *now > received) {
                    received = more;
                    progress_at = Instant::now();
                }
                if received >= bytes || progress["complete"] == true {
                    return Ok(received);
                }
            }
            ensure!(progress_at.elapsed() < TIMEOUT, "the transfer has stalled: {}", response.text());
            self.keep_alive().await?;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for a variant, and downloads it from the ship.
    pub async fn download(&mut self, file: &Posted, variant: &str) -> Result<Vec<u8>> {
        self.wait_for(file, variant, u64::MAX).await?;
        let url = if variant == "original" { file.url.clone() } else { format!("{}?variant={variant}", file.url) };
        let response = self.ship_machine.request("GET", &url, &[]).await?;
        ensure!(response.status == 200, "the download failed: {}", response.text());
        Ok(response.body)
    }

    pub fn report(&self) -> String {
        self.hub.node.report() + &self.ship.node.report()
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        if std::env::var_os("WARREN_LINK_TRACE").is_some() {
            eprintln!("{}", self.report());
        }
    }
}
