//! A hub and a ship that store files and share a room over a shaped link. Each has one direct user.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;
use warren_test_netns::{Lan, Shape, ShapedLink, Traffic};
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::files::WebLogin;
use warren_testkit::peers::Ca;
use warren_testkit::site::{SERVICE_FILE, Site};

use crate::link::paired::{HUB, SHIP};
use crate::link::sites::{Profile, empty_site, manifests, wait_until_disconnected};
use crate::link::users::{CASTS, SENTENCES};

const USER: &str = "watch";
/// The time allowed for the rooms to connect, and for a transfer to make progress.
const TIMEOUT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

fn room(site: usize) -> String {
    format!("{}@{}", CASTS[site].room, CASTS[site].service)
}

/// Starts the node, and returns its user in the room.
async fn start(site: &mut Site, index: usize) -> Result<DirectClient> {
    site.start().await;
    let mut user = site.login(USER).await.with_context(|| site.node().report())?;
    user.join(&room(index), CASTS[index].nicks[0]).await?;
    Ok(user)
}

/// A file that the hub's user has posted.
pub struct Posted {
    url: String,
    pub at: Instant,
    pub traffic_before: Traffic,
}

pub struct Pair {
    sites: [Site; 2],
    users: [DirectClient; 2],
    ship_browser: WebLogin,
    pub link: ShapedLink,
    messages_sent: usize,
}

impl Pair {
    /// Returns once a message has crossed the link. Needs root.
    pub async fn start(profile: Profile, shape: Shape) -> Result<Self> {
        let lan = Lan::new()?;
        let mut sites = [empty_site(&CASTS[HUB], &lan).await, empty_site(&CASTS[SHIP], &lan).await];
        let link = ShapedLink::new(sites.each_ref().map(Site::host), shape)?;
        let ca = Ca::new(&sites[HUB].path("ca"))?;
        for (index, site) in sites.iter_mut().enumerate() {
            let service = format!(
                "  files: {{enabled: true}}\n  clients: {{domain: {}, publicUrl: '{}', requireTls: false, \
                 accountsSecretRef: {{name: accounts, key: all}}}}\n",
                site.domain,
                site.url("")
            );
            site.write(SERVICE_FILE, &manifests(index, profile, std::slice::from_ref(&link), &service));
            site.declare_accounts(&[USER]);
            site.join_ca(&ca, CASTS[index].service);
        }
        let users = [start(&mut sites[HUB], HUB).await?, start(&mut sites[SHIP], SHIP).await?];
        let ship_browser = sites[SHIP].web_login(USER).await?;
        let mut pair = Self { sites, users, ship_browser, link, messages_sent: 0 };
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
        wait_until_disconnected(&self.sites[HUB], TIMEOUT).await?;
        self.link.restore();
        Ok(())
    }

    pub async fn kill_and_restart_ship(&mut self) -> Result<()> {
        self.sites[SHIP].kill().await;
        self.users[SHIP] = start(&mut self.sites[SHIP], SHIP).await?;
        Ok(())
    }

    /// Sends a message from the hub, and returns the time that it takes to reach the ship's user.
    pub async fn chat(&mut self) -> Result<Duration> {
        let body = SENTENCES[self.messages_sent % SENTENCES.len()];
        self.messages_sent += 1;
        let start = Instant::now();
        self.users[HUB].send_groupchat(&room(HUB), body).await?;
        while let Err(error) = self.users[SHIP].expect_body(body).await {
            ensure!(start.elapsed() < TIMEOUT && !self.users[SHIP].is_ended(), error);
            self.keep_alive().await?;
        }
        Ok(start.elapsed())
    }

    async fn keep_alive(&mut self) -> Result<()> {
        self.users[HUB].send(" ").await?;
        self.users[SHIP].send(" ").await
    }

    pub async fn post(&mut self, name: &str, content: &[u8]) -> Result<Posted> {
        let url = self.sites[HUB].upload(&mut self.users[HUB], name, content).await?;
        let posted = Posted { url, at: Instant::now(), traffic_before: self.link.traffic() };
        self.users[HUB].post_file(&room(HUB), &posted.url).await?;
        Ok(posted)
    }

    /// Waits until the ship has at least `bytes` of a variant, or all of it. Returns how many it has.
    pub async fn wait_for(&mut self, file: &Posted, variant: &str, bytes: u64) -> Result<u64> {
        let mut received = 0;
        let mut progress_at = Instant::now();
        loop {
            let response = self.ship_browser.request("GET", &format!("{}?status", file.url)).await?;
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
        let response = self.ship_browser.request("GET", &url).await?;
        ensure!(response.status == 200, "the download failed: {}", response.text());
        Ok(response.body)
    }

    pub fn report(&self) -> String {
        self.sites.iter().map(|site| site.node().report()).collect()
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        if std::env::var_os("WARREN_LINK_TRACE").is_some() {
            eprintln!("{}", self.report());
        }
    }
}
