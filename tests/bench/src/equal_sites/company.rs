//! Three equal sites, their links, and a user on each.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use warren_test_netns::{Lan, Shape, ShapedLink};
use warren_testkit::peers::Ca;
use warren_testkit::site::Site;

use super::site::{self, RateLimits, declare_service, enter, room};
use crate::fleet::user::User;

pub const NAMES: [&str; 3] = ["east", "west", "north"];
pub const EAST: usize = 0;
pub const WEST: usize = 1;
pub const NORTH: usize = 2;
pub const ROOMS: usize = 20;
const SITES: [usize; 3] = [EAST, WEST, NORTH];
const PAIRS: [[usize; 2]; 3] = [[EAST, WEST], [EAST, NORTH], [WEST, NORTH]];
/// The messages in transit while the archives are filled.
const FILL_WINDOW_MESSAGES: usize = 300;
const DELIVERY_TIMEOUT: Duration = Duration::from_mins(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub struct Company {
    pub sites: Vec<Site>,
    /// In the order of [`PAIRS`]. It is empty if the sites use their LAN.
    pub links: Vec<ShapedLink>,
    /// The number of messages so far. Each is in the room with its number modulo [`ROOMS`].
    pub written: usize,
    users: BTreeMap<usize, User>,
    pub lan: Lan,
    _dir: TempDir,
}

impl Company {
    pub async fn on_lan() -> Result<Self> {
        Self::start(None).await
    }

    /// Connects each two sites by a link of their own.
    pub async fn on_links(shape: Shape) -> Result<Self> {
        Self::start(Some(shape)).await
    }

    async fn start(shape: Option<Shape>) -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("warren-equal-").tempdir()?;
        let ca = Ca::new(dir.path())?;
        let lan = Lan::new()?;
        let mut sites = Vec::new();
        for name in NAMES {
            sites.push(site::prepare(name, &lan, &ca).await?);
        }
        let mut links = Vec::new();
        for (number, pair) in (0..).zip(PAIRS) {
            let [a, b] = pair.map(|site| &sites[site]);
            let link = shape.map(|shape| ShapedLink::numbered(number, [a.host(), b.host()], shape)).transpose()?;
            for (end, (from, to)) in [(b, a), (a, b)].into_iter().enumerate() {
                let addr = link.as_ref().map_or(to.host().addr(), |link| link.addr(end));
                from.dns.address(&format!("s2s.{}", to.domain), addr).await?;
            }
            links.extend(link);
        }
        for site in &mut sites {
            site.start().await;
        }
        Ok(Self { sites, links, written: 0, users: BTreeMap::new(), lan, _dir: dir })
    }

    /// Returns when each site has a user, who has heard the others in every room.
    pub async fn connect(&mut self) -> Result<()> {
        for site in SITES {
            if !self.users.contains_key(&site) {
                self.users.insert(site, enter(&self.sites[site]).await?);
            }
        }
        self.talk_in_every_room(&SITES).await
    }

    /// Disconnects the site's host silently, and then ends its node and deletes its store.
    pub async fn lose(&mut self, site: usize) -> Result<()> {
        self.sites[site].host().unplug()?;
        self.sites[site].destroy().await;
        self.users.remove(&site);
        Ok(())
    }

    pub async fn rebuild(&mut self, site: usize) -> Result<()> {
        self.sites[site].host().plug()?;
        self.sites[site].start().await;
        Ok(())
    }

    pub fn say(&mut self, site: usize) -> Result<()> {
        self.users[&site].say(&room(&self.sites[site], self.written % ROOMS), self.written)?;
        self.written += 1;
        Ok(())
    }

    /// Lets the users of these sites write in every room, and waits until all users have that.
    pub async fn talk_in_every_room(&mut self, sites: &[usize]) -> Result<()> {
        let first = self.written;
        for &site in sites {
            for _ in 0..ROOMS {
                self.say(site)?;
            }
        }
        self.wait_for_delivery(first).await
    }

    /// Waits until all users have the messages from the number `first` on.
    pub async fn wait_for_delivery(&self, first: usize) -> Result<()> {
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        for (site, user) in &self.users {
            let site = &self.sites[*site];
            while user.received().iter().filter(|number| **number >= first).count() < self.written - first {
                ensure!(
                    Instant::now() < deadline,
                    "the user of {} lacks messages\n{}",
                    site.name(),
                    site.node().report()
                );
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Lets all users write until each site has `messages`. Then restarts the sites with the default settings.
    pub async fn fill_archives(&mut self, messages: usize) -> Result<()> {
        self.restart(RateLimits::Raised).await;
        for site in SITES {
            self.users.insert(site, enter(&self.sites[site]).await?);
        }
        while self.written < messages {
            let first = self.written;
            for number in first..messages.min(first + FILL_WINDOW_MESSAGES) {
                self.say(number % SITES.len())?;
            }
            self.wait_for_delivery(first).await?;
        }
        self.restart(RateLimits::Default).await;
        Ok(())
    }

    async fn restart(&mut self, limits: RateLimits) {
        self.users.clear();
        for site in &mut self.sites {
            declare_service(site, limits, "");
            site.kill().await;
            site.start().await;
        }
    }
}
