//! A hub and a ship that are paired over a shaped link.

mod user;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::sync::OnceCell;
use tokio::time::sleep;
use warren_test_netns::{Host, Lan, Shape, ShapedLink};
use warren_testkit::direct::PASSWORD;
use warren_testkit::direct::files::{Response, WebLogin, unsigned_path};
use warren_testkit::real::ntfy::{Ntfy, Subscriber};
use warren_testkit::site::{SERVICE_FILE, Site};

pub use self::user::User;
use crate::link::sites::{S2S_PORT, empty_site};
use crate::link::users::CASTS;

pub const HUB: usize = 0;
pub const SHIP: usize = 1;
pub const TIMEOUT: Duration = Duration::from_mins(10);
/// The accounts of each site, except with [`Setup::Paging`].
pub const ACCOUNTS: usize = 5;
pub const PROXY_PORT: u16 = 3128;
const ROOM: &str = "ops";
/// These admit a whole backlog at once.
const RATE_LIMITS: &str = "  limits: {messagesPerSecond: 10000, stanzasPerSecond: 10000, bytesPerSecond: 4000000, sentBytesPerSecond: 100000000}";
/// The web client's join, after which the room also notifies the user while absent.
const JOIN: &str = "<x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/>\
                    <presence-on-request xmlns='urn:warren:members:0'/><stay-listed xmlns='urn:warren:members:0'/></x>";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Setup {
    /// As in the guide: the sites are paired without a profile. The ship is behind a NAT.
    Default,
    /// The same, but the invitation names both addresses of the hub.
    TwoAddresses,
    /// The same as `Default`, but both clocks are ahead by this time.
    ClocksAhead(Duration),
    /// The same as `Default`, but the ship dials [`PROXY_PORT`] of its own address. The caller provides the proxy.
    Proxied,
    /// The same as `Default`, with this profile.
    Profile(&'static str),
    /// The profile is `HF`, and the ship posts to a real ntfy server.
    Paging,
}

pub struct Pair {
    sites: [Site; 2],
    pub link: ShapedLink,
    /// The start of `peer join`.
    pub joined_at: Instant,
    ntfy: Option<Ntfy>,
    browsers: [OnceCell<WebLogin>; 2],
}

impl Pair {
    /// Needs root.
    pub async fn start(setup: Setup, shape: Shape) -> Result<Self> {
        let lan = Lan::new()?;
        let ntfy = if setup == Setup::Paging { Some(Ntfy::start_at(lan.addr()).await?) } else { None };
        let accounts = if setup == Setup::Paging { CASTS[HUB].nicks.len() } else { ACCOUNTS };
        let mut hub = init(HUB, &lan, accounts, &format!("--rooms {ROOM}")).await;
        let mut ship = init(SHIP, &lan, accounts, "").await;
        let link = ShapedLink::new([hub.host(), ship.host()], shape)?;
        let mut flags = vec![format!("--address={}:{S2S_PORT}", link.addr(HUB))];
        match setup {
            Setup::Default => {}
            Setup::Proxied => flags = vec![format!("--address={}:{PROXY_PORT}", ship.host().addr())],
            Setup::TwoAddresses => flags.push(format!("--address={}:{S2S_PORT}", link.second_addr())),
            Setup::ClocksAhead(offset) => {
                [&mut hub, &mut ship].into_iter().try_for_each(|site| advance_clock(site, offset))?;
            }
            Setup::Profile(name) => flags.push(format!("--profile={name}")),
            Setup::Paging => flags.push("--profile=hf".to_owned()),
        }
        match &ntfy {
            Some(ntfy) => {
                ship.edit(SERVICE_FILE, "{webPush: true}", &format!("{{ntfy: {{url: '{}'}}}}", ntfy.url()));
            }
            None => _ = link.change_public_addr(),
        }
        hub.start().await;
        ship.start().await;
        let code = hub.ok(&format!("peer invite {} --all-rooms {}", ship.domain, flags.join(" "))).await;
        let joined_at = Instant::now();
        ship.ok(&format!("peer join {code}")).await;
        Ok(Self { sites: [hub, ship], link, joined_at, ntfy, browsers: Default::default() })
    }

    pub fn host(&self, site: usize) -> &Host {
        self.sites[site].host()
    }

    pub async fn restart(&mut self, site: usize) {
        self.sites[site].start().await;
    }

    /// Sets `dailyBudgetBytes` in the ship's FederationPeer.
    pub async fn set_budget(&self, size: &str) {
        let ship = &self.sites[SHIP];
        ship.edit("peer-hub.yaml", "\nspec:\n", &format!("\nspec:\n  dailyBudgetBytes: {size}\n"));
        ship.ok("reload").await;
    }

    /// The field `link` of the site's only peer in `status`.
    pub async fn link_status(&self, site: usize) -> serde_json::Value {
        self.sites[site].status().await["peers"][0]["link"].take()
    }

    /// Sends a browser's request, which must succeed.
    async fn request(&self, site: usize, method: &str, path: &str, cookie: &str, form: &str) -> Result<Response> {
        let origin = self.sites[site].url("");
        let headers = [("Origin", &*origin), ("Cookie", cookie), ("Content-Type", "application/x-www-form-urlencoded")];
        let response = self.sites[site].request(method, path, &headers, form.as_bytes()).await?;
        ensure!(response.status < 400, "{method} {path} failed: {}", response.text());
        Ok(response)
    }

    /// Requests a file as the site's first user.
    async fn request_path(&self, site: usize, method: &str, path: &str) -> Result<Response> {
        let log_in = async || self.sites[site].web_login(&account(site, 0)).await;
        self.request(site, method, path, self.browsers[site].get_or_try_init(log_in).await?.cookie(), "").await
    }

    /// Turns ntfy on at a user's account page, and subscribes to the topic that it shows.
    pub async fn subscribe(&self, site: usize, user: usize) -> Result<Subscriber> {
        let credentials = format!("username={}&password={PASSWORD}", account(site, user));
        let login = self.request(site, "POST", "/login", "", &credentials).await?;
        let cookie = login.header("set-cookie").split(';').next().unwrap_or_default();
        self.request(site, "POST", "/account", cookie, "ntfy=on").await?;
        let page = self.request(site, "GET", "/account", cookie, "").await?.text();
        let topic = page.split_once("id=\"ntfy-topic\"").and_then(|(_, rest)| rest.split(['>', '<']).nth(1));
        let ntfy = self.ntfy.as_ref().context("this setup has no ntfy server")?;
        ntfy.subscribe(topic.with_context(|| format!("the account page has no topic: {page}"))?).await
    }

    /// Creates a webhook of the hub that pages for critical alerts, and returns its path.
    pub async fn create_webhook(&self) -> Result<String> {
        let output = self.sites[HUB].ok(&format!("webhook create {ROOM} alerts --urgent-severities critical")).await;
        let path = output.find("/hooks/").and_then(|start| output[start..].lines().next());
        Ok(path.with_context(|| format!("the command has printed no URL: {output}"))?.to_owned())
    }

    pub async fn post_to_webhook(&self, path: &str, body: &serde_json::Value) -> Result<()> {
        let headers = [("Content-Type", "application/json")];
        let response = self.sites[HUB].request("POST", path, &headers, body.to_string().as_bytes()).await?;
        ensure!(response.status == 200, "the webhook has responded with {}: {}", response.status, response.text());
        Ok(())
    }

    /// The number of a site's open alerts that webhooks have reported.
    pub async fn open_alerts(&self, site: usize) -> Result<usize> {
        let mut client = self.sites[site].login(&account(site, 1)).await?;
        let alerts = client.open_alerts(&self.sites[site].room(ROOM)).await?;
        client.close().await?;
        Ok(alerts.iter().filter(|alert| !alert.name.is_empty()).count())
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
        let nick = CASTS[site].nicks[user];
        let room = self.sites[site].room(ROOM);
        let mut client = self.sites[site].login(&account(site, user)).await?;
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

    /// Has a user of `site` post a file. Returns the message's id, and the file's path, which is the same on both sites.
    pub async fn post_file(
        &self,
        site: usize,
        user: &mut User,
        name: &str,
        content: &[u8],
    ) -> Result<(String, String)> {
        let mut client = self.sites[site].login(&account(site, 0)).await?;
        let url = self.sites[site].upload(&mut client, name, content).await?;
        let id = user.post(&format!("<body>{url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>")).await?;
        Ok((id, unsigned_path(&url)))
    }

    /// Posts a file on the site `from`, and has the other site's user request its original. Returns the file's path.
    pub async fn request_file(&self, from: usize, users: &mut [User; 2], name: &str, content: &[u8]) -> Result<String> {
        let (id, path) = self.post_file(from, &mut users[from], name, content).await?;
        users[1 - from].wait_for_id(&id).await?;
        self.request_original(1 - from, &path).await?;
        Ok(path)
    }

    pub async fn request_original(&self, site: usize, path: &str) -> Result<()> {
        self.request_path(site, "POST", path).await.map(drop)
    }

    /// Returns how much of a file's original the site has.
    pub async fn received_bytes(&self, site: usize, path: &str) -> Result<u64> {
        let status = self.request_path(site, "GET", &format!("{path}?status")).await?.json()?;
        Ok(status["variants"]["original"]["received"].as_u64().unwrap_or(0))
    }

    /// Waits until the site has the whole file, and checks its content.
    pub async fn wait_for_file(&self, site: usize, path: &str, content: &[u8]) -> Result<()> {
        let start = Instant::now();
        while let received = self.received_bytes(site, path).await?
            && received < u64::try_from(content.len())?
        {
            ensure!(start.elapsed() < TIMEOUT, "only {received} of {} bytes have arrived", content.len());
            sleep(Duration::from_millis(500)).await;
        }
        ensure!(self.request_path(site, "GET", path).await?.body == content, "the copy of {path} differs");
        Ok(())
    }

    pub fn has_logged(&self, site: usize, text: &str) -> bool {
        self.sites[site].node().log().contains(text)
    }

    pub fn report(&self) -> String {
        self.sites.iter().map(|site| site.node().report()).collect()
    }
}

fn account(site: usize, user: usize) -> String {
    CASTS[site].nicks[user].to_lowercase()
}

async fn init(index: usize, lan: &Lan, accounts: usize, flags: &str) -> Site {
    let site = empty_site(&CASTS[index], lan).await;
    site.init_with_accounts(flags, &(0..accounts).map(|user| account(index, user)).collect::<Vec<_>>()).await;
    site.add_to_service(RATE_LIMITS);
    site.edit(SERVICE_FILE, "  clients:\n", "  clients:\n    limits: {inputBytesPerSecond: 4000000}\n");
    site
}

fn advance_clock(site: &mut Site, offset: Duration) -> Result<()> {
    let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    ensure!(Path::new(&library).is_file(), "{library} is missing: install the package libfaketime");
    site.env = vec![
        ("LD_PRELOAD", library.into()),
        ("FAKETIME", format!("+{}", offset.as_secs()).into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ];
    Ok(())
}
