//! Sites that share a room over shaped links. Each has one node, and a mock XMPP server for its users.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::runtime::Runtime;
use warren_test_netns::{Lan, Shape, ShapedLink};
use warren_testkit::peers::Ca;
use warren_testkit::site::{SERVICE_FILE, Site};

use super::users::{CASTS, Cast, Text};
use crate::server::{Link, Tls};

pub const S2S_PORT: u16 = 5269;
/// The time allowed for a step that does not involve the shaped link.
const LOCAL_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const METRICS_INTERVAL: Duration = Duration::from_secs(1);

/// The value of `FederationPeer.spec.profile` at all sites.
#[derive(Clone, Copy)]
pub enum Profile {
    Default,
    Slow,
    Hf,
    /// `HF` with `catchUp: LiveFirst`.
    HfLiveFirst,
}

/// What the users of one site have received.
#[derive(Default)]
struct Screen {
    nicks: BTreeSet<String>,
    /// When the message with each `origin-id` first arrived.
    messages: BTreeMap<String, Instant>,
}

impl Screen {
    /// Records a chunk of the node's output, which consists of whole tags.
    fn record(&mut self, text: &str) {
        let attribute = |tag: &str, name: &str| Some(tag.split_once(name)?.1.split_once('\'')?.0.to_owned());
        for tag in text.split('<') {
            if tag.starts_with("presence ") && !tag.contains(" type='") {
                let from = attribute(tag, " from='");
                self.nicks.extend(from.and_then(|from| Some(from.split_once('/')?.1.to_owned())));
            } else if let Some(id) = attribute(tag, " id='").filter(|_| tag.starts_with("origin-id ")) {
                self.messages.entry(id).or_insert_with(Instant::now);
            }
        }
    }
}

struct Member {
    site: Site,
    server: Link,
    screen: Arc<Mutex<Screen>>,
}

impl Member {
    fn screen(&self) -> MutexGuard<'_, Screen> {
        self.screen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn send(&self, stanzas: String) -> Result<()> {
        self.server.write.send(stanzas.into_bytes()).context("the stream to the node is closed")
    }
}

/// A message that a user has sent.
pub struct Sent {
    site: usize,
    id: String,
    text_bytes: usize,
    pub at: Instant,
}

/// The result of [`Sites::converse`].
pub struct Conversation {
    /// The time that each message took to reach the other site's users, in the order of sending.
    delays: Vec<Duration>,
    /// The length of all texts together.
    pub text_bytes: u32,
}

impl Conversation {
    pub fn median(&self) -> Duration {
        let mut sorted = self.delays.clone();
        sorted.sort();
        sorted[sorted.len() / 2]
    }

    pub fn describe(&self) -> String {
        let slowest = self.delays.iter().max().unwrap_or(&Duration::ZERO);
        format!("{} messages, first {:.1?}, slowest {slowest:.1?}", self.delays.len(), self.delays[0])
    }
}

/// The upstream site (0), and the downstream sites with one link each.
pub struct Sites {
    members: Vec<Member>,
    links: Vec<ShapedLink>,
    users_per_site: usize,
    messages_sent: usize,
    started_at: Instant,
    runtime: Runtime,
}

impl Sites {
    /// Starts `count` nodes on empty stores. Needs root.
    pub fn start(count: usize, profile: Profile, shape: Shape) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let lan = Lan::new()?;
        let sites: Vec<_> = CASTS[..count].iter().map(|cast| runtime.block_on(empty_site(cast, &lan))).collect();
        let link_to = |(site, number): (&Site, _)| ShapedLink::numbered(number, [sites[0].host(), site.host()], shape);
        let links = sites[1..].iter().zip(0..).map(link_to).collect::<Result<Vec<_>>>()?;
        let ca = Ca::new(&sites[0].path("ca"))?;
        let mut members = Vec::new();
        let mut started_at = Instant::now();
        for (index, (mut site, cast)) in sites.into_iter().zip(&CASTS).enumerate() {
            let listener = TcpListener::bind((lan.addr(), 0))?;
            let port = listener.local_addr()?.port();
            runtime.block_on(site.dns.address("servers.lit", lan.addr()))?;
            runtime.block_on(site.dns.srv_to("xmpps-server", cast.home, "servers.lit", &[port]))?;
            site.write(SERVICE_FILE, &manifests(index, profile, &links, ""));
            site.join_ca(&ca, cast.service);
            started_at = Instant::now();
            runtime.block_on(site.start());
            let screen = Arc::<Mutex<Screen>>::default();
            let recorder = screen.clone();
            let record = move |text: &str| recorder.lock().unwrap_or_else(PoisonError::into_inner).record(text);
            let node_addr = (site.host().addr(), S2S_PORT).into();
            let server = Link::s2s(listener, node_addr, cast.service, &Tls::new(&ca, cast.home)?, record)?;
            members.push(Member { site, server, screen });
        }
        Ok(Self { members, links, users_per_site: 0, messages_sent: 0, started_at, runtime })
    }

    /// The link to site 1.
    pub fn link(&self) -> &ShapedLink {
        &self.links[0]
    }

    /// Cuts the link to site 1, and waits until site 0 has closed its connection.
    pub fn disconnect(&mut self, timeout: Duration) -> Result<()> {
        self.link().cut();
        // Start the acknowledgement timeout now, instead of at the next keepalive.
        self.send(0, Text::Prose)?;
        self.runtime.block_on(wait_until_disconnected(&self.members[0].site, timeout)).with_context(|| self.report())
    }

    /// Joins the users of all sites. Returns the time from the start of the last node until each site shows all
    /// users of the others.
    pub fn join(&mut self, users_per_site: usize, timeout: Duration) -> Result<Duration> {
        self.users_per_site = users_per_site;
        let shows = |site: &Member, cast: &Cast| {
            let screen = site.screen();
            cast.nicks[..users_per_site].iter().all(|nick| screen.nicks.contains(*nick))
        };
        for (site, cast) in self.members.iter().zip(&CASTS) {
            site.send((0..users_per_site).map(|user| cast.join(user)).collect())?;
            self.wait("the local users have joined", LOCAL_TIMEOUT, || shows(site, cast).then_some(()))?;
        }
        self.wait("all sites show all users", timeout, || {
            let casts = &CASTS[..self.members.len()];
            self.members
                .iter()
                .all(|site| casts.iter().all(|cast| shows(site, cast)))
                .then(|| self.started_at.elapsed())
        })
    }

    /// Sends a message from one of the users of `site`.
    pub fn send(&mut self, site: usize, text: Text) -> Result<Sent> {
        let number = self.messages_sent;
        self.messages_sent += 1;
        let message = CASTS[site].message(number / 2 % self.users_per_site, number, text);
        self.members[site].send(message.stanza)?;
        Ok(Sent { site, id: message.id, text_bytes: message.text_bytes, at: Instant::now() })
    }

    /// Waits for a message to reach the other site's users, and returns the time of its arrival.
    pub fn wait_for(&self, message: &Sent, timeout: Duration) -> Result<Instant> {
        self.wait_at(1 - message.site, message, timeout)
    }

    /// Like [`Self::wait_for`], for the users of `site`.
    pub fn wait_at(&self, site: usize, message: &Sent, timeout: Duration) -> Result<Instant> {
        self.wait(&format!("a message has reached site {site}"), timeout, || self.arrival(site, message))
    }

    pub fn arrival(&self, site: usize, message: &Sent) -> Option<Instant> {
        self.members[site].screen().messages.get(&message.id).copied()
    }

    /// Sends `messages` from the two sites in turn, one every `interval`, and waits until all have arrived.
    pub fn converse(
        &mut self,
        messages: u32,
        interval: Duration,
        text: Text,
        timeout: Duration,
    ) -> Result<Conversation> {
        let start = Instant::now();
        let mut sent = Vec::new();
        for number in 0..messages {
            sleep((start + interval * number).saturating_duration_since(Instant::now()));
            sent.push(self.send(sent.len() % 2, text)?);
        }
        let delays = sent.iter().map(|message| Ok(self.wait_for(message, timeout)? - message.at));
        let text_bytes = sent.iter().map(|message| message.text_bytes).sum::<usize>().try_into()?;
        Ok(Conversation { delays: delays.collect::<Result<_>>()?, text_bytes })
    }

    fn wait<T>(&self, description: &str, timeout: Duration, mut poll: impl FnMut() -> Option<T>) -> Result<T> {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(value) = poll() {
                return Ok(value);
            }
            ensure!(Instant::now() < deadline, "waited {timeout:?} until {description}\n{}", self.report());
            sleep(POLL_INTERVAL);
        }
    }

    fn report(&self) -> String {
        self.members.iter().map(|member| member.site.node().report()).collect()
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        if std::env::var_os("WARREN_LINK_TRACE").is_some() {
            eprintln!("{}", self.report());
        }
    }
}

/// The manifests of one site. All timers have their defaults. The rate limits let a user post a backlog at once.
/// `extra` continues the MucService's `spec`.
pub fn manifests(site: usize, profile: Profile, links: &[ShapedLink], extra: &str) -> String {
    let Cast { home, service, room, .. } = &CASTS[site];
    let profile = match profile {
        Profile::Default => "",
        Profile::Slow => "profile: Slow",
        Profile::Hf => "profile: HF",
        Profile::HfLiveFirst => "profile: HF\n  catchUp: LiveFirst",
    };
    let peer = |peer: usize, addr: Ipv4Addr| {
        let behind = (1..=links.len()).filter(|other| peer == 0 && *other != site);
        let behind = behind.flat_map(|other| [CASTS[other].home, CASTS[other].service]);
        let vouched: Vec<_> = behind.chain([CASTS[peer].home]).collect();
        format!(
            "---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {{name: site{peer}}}
spec:
  domain: {}
  vouch: {{domains: {vouched:?}}}
  auth: {{mechanism: External}}
  rooms: {{localparts: [{room}]}}
  endpoints: [{{host: {addr}, port: {S2S_PORT}, directTls: true}}]
  {profile}
",
            CASTS[peer].service
        )
    };
    let peers: String = match site {
        0 => links.iter().enumerate().map(|(index, link)| peer(index + 1, link.addr(1))).collect(),
        _ => peer(0, links[site - 1].addr(0)),
    };
    let uplink = match site {
        0 => String::new(),
        _ => format!("uplink: {{join: WhenOccupied, candidates: [{{peer: site0, room: {}}}]}}", CASTS[0].room),
    };
    format!(
        "apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: rooms}}
spec:
  domain: {service}
  homeDomains: [{home}]
  transport: {{s2s: {{}}}}
  limits: {{messagesPerSecond: 1000, stanzasPerSecond: 1000, bytesPerSecond: 1000000, sentBytesPerSecond: 100000000}}
{extra}{peers}---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: {room}}}
spec:
  serviceRef: {{name: rooms}}
  federation:
    jidExposure: Real
    {uplink}
"
    )
}

/// Waits until the node on `hub` has no compact connection to site 1. A fixed wait is unreliable, because the node's
/// acknowledgement timeout grows with the measured round trip.
pub async fn wait_until_disconnected(hub: &Site, timeout: Duration) -> Result<()> {
    let expected = format!(r#"warren_peer_link_encoding{{peer="{}",encoding="compact"}} 0"#, CASTS[1].service);
    let deadline = Instant::now() + timeout;
    loop {
        let (_, metrics) = hub.node().get("/metrics").await?;
        if metrics.lines().any(|line| line == expected) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "waited {timeout:?} for the hub to report {expected}");
        tokio::time::sleep(METRICS_INTERVAL).await;
    }
}

/// Prepares a site without manifests, in a network namespace of its own.
pub async fn empty_site(cast: &Cast, lan: &Lan) -> Site {
    Site::empty(cast.home).await.on_new_host(lan).await.for_benchmark()
}
