//! Two in-memory sites and a simulated link between them, with a limited rate, a delay and outages.

use std::collections::VecDeque;
use std::time::Duration;

use warren_model::{Affiliation, FederationConfig, Now, PeerConfig, PeerRooms, RoomConfig, UnixMs, Uplink, Vouch};
use warren_node::{Input, LinkReport};
use warren_testkit::memory::{MemorySite, service};
use warren_xmpp::{IqType, Kind, Stanza, StanzaWriter, ns};

pub const UPSTREAM: usize = 0;
pub const DOWNSTREAM: usize = 1;
pub const HOMES: [&str; 2] = ["verona.lit", "denmark.lit"];
pub const DOMAINS: [&str; 2] = ["rooms.verona.lit", "rooms.denmark.lit"];
/// The number of the user who owns the rooms of each site.
pub const OWNER: usize = 9999;
const STEP: Duration = Duration::from_millis(250);
/// The compact encoding is about this many times smaller than XML.
const COMPRESSION_RATIO: usize = 8;

/// A compact link.
#[derive(Clone, Copy)]
pub struct Shape {
    pub bits_per_second: usize,
    pub round_trip: Duration,
}

/// The stanzas that one site sends to the other.
#[derive(Default)]
struct Wire {
    /// The stanza that is being transmitted, and its remaining bits.
    sending: Option<(Stanza, usize)>,
    propagating: VecDeque<(Duration, Stanza)>,
    has_moved: bool,
}

#[expect(clippy::struct_field_names, reason = "the two sites are the main content")]
pub struct Sites {
    pub sites: [MemorySite; 2],
    pub now: Now,
    /// `None` is an unlimited link between the sites' XMPP servers.
    pub shape: Option<Shape>,
    wires: [Wire; 2],
    /// The link silently drops everything.
    pub is_cut: bool,
    /// The link silently drops the stanzas from this room.
    pub muted_room: Option<String>,
    /// The stanzas that each site has sent to the other.
    pub sent: [Vec<Stanza>; 2],
    /// The bodies of the users' messages that each site's first user has received.
    pub received: [Vec<String>; 2],
    /// The stanza id of the last of those messages.
    pub last_id: String,
    /// The content of the last result of an ad-hoc command.
    pub command_result: String,
}

impl Sites {
    /// Creates the `rooms` on both sites. `peer` is the template for both FederationPeers.
    pub fn new(peer: &PeerConfig, shape: Option<Shape>, rooms: &[String]) -> Self {
        Self::with_nodes(peer, shape, rooms, [1, 1])
    }

    /// Like [`Self::new`], with this many nodes on each site.
    pub fn with_nodes(peer: &PeerConfig, shape: Option<Shape>, rooms: &[String], nodes: [usize; 2]) -> Self {
        let now = Now { mono: Duration::from_secs(1000), wall: UnixMs(1 << 40) };
        let sites = [UPSTREAM, DOWNSTREAM].map(|site| {
            let vouch = Vouch::Domains([HOMES[1 - site].into()].into());
            let peer = PeerConfig { domain: DOMAINS[1 - site].into(), vouch, rooms: PeerRooms::All, ..peer.clone() };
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
            let mut memory = MemorySite::new(DOMAINS[site], nodes[site]);
            memory.start(now).unwrap();
            memory
                .apply(service(DOMAINS[site], HOMES[site]), vec![peer], rooms.iter().map(declare).collect(), now)
                .unwrap();
            memory
        });
        let (wires, sent, received) = Default::default();
        Self {
            sites,
            now,
            shape,
            wires,
            is_cut: false,
            muted_room: None,
            sent,
            received,
            last_id: String::new(),
            command_result: String::new(),
        }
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
        self.handle(site, Input::Stanza(Stanza::parse(xml.as_bytes()).unwrap()));
        self.deliver_to_users(site);
    }

    pub fn handle(&mut self, site: usize, input: Input) {
        self.sites[site].handle(input, self.now).unwrap();
    }

    /// Reports the state of the link to all nodes of `site`.
    pub fn report(&mut self, site: usize, input: impl Fn() -> Input) {
        self.sites[site].handle_on_all(input, self.now).unwrap();
    }

    /// Closes the connection, which loses the stanzas in transit.
    pub fn disconnect(&mut self) {
        self.wires = Default::default();
        for site in [UPSTREAM, DOWNSTREAM] {
            self.report(site, || Input::StreamLost(DOMAINS[1 - site].into(), false));
        }
    }

    /// How many of the stanzas that `site` has sent contain `text`.
    pub fn count_sent(&self, site: usize, text: &str) -> usize {
        self.sent[site].iter().filter(|stanza| String::from_utf8_lossy(stanza.content.bytes()).contains(text)).count()
    }

    pub fn run(&mut self, time: Duration) {
        let end = self.now.mono + time;
        self.run_until(time, |sites| sites.now.mono >= end);
    }

    /// Returns the time until `is_done`, which must be at most `limit`.
    pub fn run_until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> Duration {
        let start = self.now.mono;
        while !is_done(self) {
            assert!(self.now.mono < start + limit, "not done after {limit:?}");
            self.now = Now { mono: self.now.mono + STEP, wall: self.now.wall.plus(STEP) };
            for site in [UPSTREAM, DOWNSTREAM] {
                self.report_link(site);
                self.sites[site].tick(self.now).unwrap();
                self.transmit(site);
                self.deliver_to_users(site);
            }
        }
        self.now.mono.saturating_sub(start)
    }

    fn report_link(&mut self, site: usize) {
        let Some(Shape { round_trip, .. }) = self.shape.filter(|_| !self.is_cut) else { return };
        let report = LinkReport {
            compact: true,
            round_trip,
            pending_bytes: self.wires[site].sending.as_ref().map_or(0, |(_, bits)| bits.div_ceil(8)),
            receiving: self.wires[1 - site].sending.is_some(),
            moved: self.wires.iter().any(|wire| wire.has_moved),
        };
        self.report(site, || Input::LinkReport(DOMAINS[1 - site].into(), report));
    }

    fn transmit(&mut self, site: usize) {
        let mut budget = self.shape.map_or(usize::MAX, |shape| shape.bits_per_second.div_ceil(4));
        let arrival = self.now.mono + self.shape.map_or(Duration::ZERO, |shape| shape.round_trip / 2);
        self.wires[site].has_moved = false;
        while budget > 0
            && let Some((stanza, bits)) = self.wires[site].sending.take().or_else(|| self.take_output(site))
        {
            self.wires[site].has_moved = true;
            let from = stanza.head.from.as_ref().map(|from| from.to_bare().to_string());
            if bits > budget {
                self.wires[site].sending = Some((stanza, bits - budget));
            } else if !self.is_cut && from != self.muted_room {
                self.wires[site].propagating.push_back((arrival, stanza));
            }
            budget = budget.saturating_sub(bits);
        }
        while let Some((_, stanza)) = self.wires[site].propagating.pop_front_if(|(at, _)| *at <= self.now.mono) {
            self.handle(1 - site, Input::Stanza(stanza));
        }
    }

    fn take_output(&mut self, site: usize) -> Option<(Stanza, usize)> {
        let stanza = self.sites[site].next_output_to(DOMAINS[1 - site], self.now).unwrap()?;
        let bits = 8 * stanza.content.bytes().len() / COMPRESSION_RATIO;
        self.sent[site].push(stanza.clone());
        Some((stanza, bits))
    }

    fn deliver_to_users(&mut self, site: usize) {
        while let Some(Stanza { head, content, .. }) = self.sites[site].next_output_to(HOMES[site], self.now).unwrap() {
            let to = head.to.clone().unwrap();
            if content.has("command", ns::COMMANDS) {
                self.command_result = String::from_utf8_lossy(content.bytes()).into_owned();
            } else if head.kind() == Kind::Iq {
                let pong = StanzaWriter::new(IqType::Result).from(to.as_str()).id(head.id.as_deref());
                self.handle(site, Input::Stanza(Stanza::parse(&pong.finish().to(&head.from.unwrap())).unwrap()));
            } else if to.as_str().starts_with("u0@") && !content.has("notice", ns::WARREN_FMUC) {
                self.received[site].extend(content.find("body", ns::CLIENT).map(|body| body.text()));
                if let Some(id) = content.find("stanza-id", ns::SID).and_then(|element| element.attr("id")) {
                    self.last_id = id.into_owned();
                }
            }
        }
    }
}
