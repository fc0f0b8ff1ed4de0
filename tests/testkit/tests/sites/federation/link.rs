//! Two in-memory sites and a simulated link between them, with a limited rate, a delay and outages.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use warren_model::{Affiliation, FederationConfig, PeerConfig, PeerTimers, RoomConfig, Uplink};
use warren_node::Input;
use warren_testkit::memory::{Links, Network};
use warren_xmpp::{Stanza, ns};

pub const UPSTREAM: usize = 0;
pub const DOWNSTREAM: usize = 1;
pub const HOMES: [&str; 2] = ["verona.lit", "denmark.lit"];
pub const DOMAINS: [&str; 2] = ["rooms.verona.lit", "rooms.denmark.lit"];
/// The number of the user who owns the rooms of each site.
pub const OWNER: usize = 9999;
pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_mins(1);
pub const HOUR: Duration = Duration::from_hours(1);
pub const JOIN: &str = "<peering";

pub fn slow_peer() -> PeerConfig {
    PeerConfig { slow: true, timers: PeerTimers::SLOW, ..PeerConfig::default() }
}

pub fn has_received(site: usize, body: &str) -> impl Fn(&Sites) -> bool {
    move |sites| sites.received[site].iter().any(|received| received == body)
}

pub struct Sites {
    network: Network,
    /// The bodies of the users' messages that each site's first user has received.
    pub received: [Vec<String>; 2],
    /// The stanza id of the last of those messages.
    pub last_id: String,
    /// The content of the last result of an ad-hoc command.
    pub command_result: String,
}

impl Deref for Sites {
    type Target = Network;

    fn deref(&self) -> &Network {
        &self.network
    }
}

impl DerefMut for Sites {
    fn deref_mut(&mut self) -> &mut Network {
        &mut self.network
    }
}

impl Sites {
    /// Creates the `rooms` on both sites. `peer` is the template for both FederationPeers.
    pub fn new(peer: &PeerConfig, links: Links, rooms: &[String]) -> Self {
        Self::with_nodes(peer, links, rooms, [1, 1])
    }

    /// Like [`Self::new`], with this many nodes on each site.
    pub fn with_nodes(peer: &PeerConfig, links: Links, rooms: &[String], nodes: [usize; 2]) -> Self {
        let mut network = Network::new(links);
        network.now = Duration::from_secs(1000);
        for site in [UPSTREAM, DOWNSTREAM] {
            network.add_site(HOMES[site], nodes[site]);
        }
        for site in [UPSTREAM, DOWNSTREAM] {
            let other = network.peer(1 - site);
            let peer = PeerConfig { domain: other.domain, vouch: other.vouch, rooms: other.rooms, ..peer.clone() };
            let declare = |name: &String| {
                let uplink = Uplink::to(format!("{name}@{}", DOMAINS[UPSTREAM]).parse().unwrap());
                let federation = FederationConfig { uplink: Some(uplink), ..FederationConfig::default() };
                let config = RoomConfig {
                    federation: (site == DOWNSTREAM).then_some(federation),
                    affiliations: [(format!("u{OWNER}@{}", HOMES[site]).parse().unwrap(), Affiliation::Owner)].into(),
                    ..RoomConfig::default()
                };
                (format!("{name}@{}", DOMAINS[site]).parse().unwrap(), config)
            };
            network.apply(site, network.service(site), vec![peer], rooms.iter().map(declare).collect());
        }
        Self { network, received: Default::default(), last_id: String::new(), command_result: String::new() }
    }

    pub fn join(&mut self, site: usize, room: &str, user: usize) {
        let (home, domain, x) = (HOMES[site], DOMAINS[site], ns::MUC);
        let addresses = format!("from='u{user}@{home}/r' to='{room}@{domain}/u{site}-{user}'");
        self.inject(site, &format!("<presence {addresses}><x xmlns='{x}'/></presence>"));
    }

    /// Sends a message with a chat state as the site's first user.
    pub fn send(&mut self, site: usize, room: &str, body: &str) {
        let addresses = format!("from='u0@{}/r' to='{room}@{}'", HOMES[site], DOMAINS[site]);
        let children = format!("<body>{body}</body><active xmlns='http://jabber.org/protocol/chatstates'/>");
        self.inject(site, &format!("<message type='groupchat' id='m' {addresses}>{children}</message>"));
    }

    pub fn inject(&mut self, site: usize, xml: &str) {
        self.network.inject(site, xml);
        self.route_to_users(site);
        self.read_output();
    }

    /// Closes the connection. The sites in `dialling` then find the other one unreachable.
    pub fn disconnect(&mut self, dialling: &[usize]) {
        self.close_connection(UPSTREAM, DOWNSTREAM);
        for site in dialling.repeat(2) {
            self.fail_dial(site);
        }
    }

    /// Drops the site's queued stanzas, as each failed attempt to connect does.
    pub fn fail_dial(&mut self, site: usize) {
        self.report(site, || Input::Unreachable(DOMAINS[1 - site].into()));
    }

    /// How many of the stanzas that `site` has sent contain `text`.
    pub fn count_sent(&self, site: usize, text: &str) -> usize {
        self.sent[site].iter().filter(|stanza| String::from_utf8_lossy(stanza.content.bytes()).contains(text)).count()
    }

    pub fn run(&mut self, time: Duration) {
        self.advance(time);
        self.read_output();
    }

    /// Returns the time until `is_done`, which must be at most `limit`.
    pub fn run_until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> Duration {
        let start = self.now;
        while !is_done(self) {
            assert!(self.now < start + limit, "not done after {limit:?}");
            self.run(Network::STEP);
        }
        self.now.saturating_sub(start)
    }

    fn read_output(&mut self) {
        for Stanza { head, content, .. } in self.network.to_users.drain(..) {
            let to = head.to.unwrap();
            let site = HOMES.iter().position(|home| *home == to.domain().as_str()).unwrap();
            if content.has("command", ns::COMMANDS) {
                self.command_result = String::from_utf8_lossy(content.bytes()).into_owned();
            } else if to.as_str().starts_with("u0@") && !content.has("notice", ns::WARREN_FMUC) {
                self.received[site].extend(content.find("body", ns::CLIENT).map(|body| body.text()));
                if let Some(id) = content.find("stanza-id", ns::SID).and_then(|element| element.attr("id")) {
                    self.last_id = id.into_owned();
                }
            }
        }
    }
}
