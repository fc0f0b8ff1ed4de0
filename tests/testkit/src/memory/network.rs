//! The fixture of all tests of nodes in memory: sites, the links between them, their users' servers and a virtual clock.

mod stepped;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use anyhow::Result;
use jid::BareJid;
use warren_model::{
    LoadLimits, LogRow, Now, PeerConfig, PeerRooms, RoomConfig, RoomRows, Seq, ServiceConfig, ServiceLimits, UnixMs,
    Vouch,
};
use warren_node::{Input, admin};
use warren_store::{Model, Reader};
use warren_xmpp::direct::Delivery;
use warren_xmpp::{Condition, ErrorType, IqType, Kind, Stanza, error_reply};

use self::stepped::Transmitter;
use super::site::{MemorySite, service};
use super::{START_UNIX_MS, parse, ping_response};
use crate::rng::Rng;

/// How the links between sites carry stanzas. Each link preserves their order.
#[derive(Clone, Copy, Debug)]
pub enum Links {
    /// Without latency.
    Instant,
    /// With a random latency of 20 to 320 ms.
    Jittery,
    /// Without a rate limit, but sites run and transmit only once in each [`Network::STEP`].
    Stepped,
    /// Like [`Self::Stepped`], but as a compact link that reports its state to the nodes.
    Compact { bits_per_second: usize, round_trip: Duration },
}

/// An outage of the link between two sites.
#[derive(Clone, Copy, Debug)]
pub struct Outage {
    /// The end, on the clock of [`Network::now`].
    pub until: Duration,
    /// Whether a room gets an error for each stanza that it sends.
    pub bounces: bool,
}

/// In-memory sites, numbered in the order of [`Network::add_site`]. Inputs take effect at once, but their output moves
/// only in [`Network::route_output`] and [`Network::advance`]. Any failure of a site panics.
pub struct Network {
    pub sites: Vec<MemorySite>,
    /// The monotonic time of all sites.
    pub now: Duration,
    /// How far each site's wall clock is ahead. Missing entries are zero.
    pub clock_offsets: Vec<Duration>,
    pub rng: Rng,
    /// Prints the traffic and the faults. It is on if the environment sets `SEED` without `SEEDS`.
    pub verbose: bool,

    pub links: Links,
    /// The stanzas in flight from one site to another, with their arrival times.
    pub wires: BTreeMap<(usize, usize), VecDeque<(Duration, Stanza)>>,
    transmitters: BTreeMap<(usize, usize), Transmitter>,

    /// Keyed by the two sites, with the lower number first.
    pub outages: BTreeMap<(usize, usize), Outage>,
    /// The sites whose links silently drop everything.
    pub offline: BTreeSet<usize>,
    /// The links silently drop the stanzas from this bare JID.
    pub muted: Option<String>,
    /// The next stanza between sites that contains this text is lost.
    pub lose: Option<&'static str>,
    /// The stanzas between sites that contain this text go to [`Self::delayed`] instead.
    pub delay: Option<&'static str>,
    /// The delayed stanzas with their receiving sites.
    pub delayed: Vec<(usize, String)>,
    /// This text is removed from the stanzas between sites.
    pub strip: Option<&'static str>,
    /// The server of this user domain answers no pings.
    pub silent_domain: Option<&'static str>,
    restarts: BTreeMap<usize, Duration>,

    /// The stanzas that each site has sent to other sites, including the lost ones.
    pub sent: Vec<Vec<Stanza>>,
    /// The stanzas that the links have accepted for each site, including those in flight.
    pub carried_to: Vec<Vec<Stanza>>,
    /// The stanzas for users and their servers.
    pub to_users: Vec<Stanza>,
    /// Whether [`Self::to_users`] includes presence, of which a room of 1,000 occupants sends a million stanzas.
    pub records_presence: bool,
    /// The output for direct users, with its site.
    pub deliveries: Vec<(usize, Delivery)>,
    /// The largest output that [`Self::route_queued`] has found at one site.
    pub peak_output_bytes: usize,
}

impl Network {
    /// Creates a network without sites.
    pub fn new(links: Links) -> Self {
        Self {
            sites: Vec::new(),
            now: Duration::ZERO,
            clock_offsets: Vec::new(),
            rng: Rng::new(0),
            verbose: std::env::var_os("SEED").is_some() && std::env::var_os("SEEDS").is_none(),
            links,
            wires: BTreeMap::new(),
            transmitters: BTreeMap::new(),
            outages: BTreeMap::new(),
            offline: BTreeSet::new(),
            muted: None,
            lose: None,
            delay: None,
            delayed: Vec::new(),
            strip: None,
            silent_domain: None,
            restarts: BTreeMap::new(),
            sent: Vec::new(),
            carried_to: Vec::new(),
            to_users: Vec::new(),
            records_presence: true,
            deliveries: Vec::new(),
            peak_output_bytes: 0,
        }
    }

    /// Creates a network whose only site has the users of `s.lit` and these rooms.
    pub fn single_site(nodes: usize, limits: &ServiceLimits, rooms: &[&str], config: &RoomConfig) -> Self {
        let mut network = Self::new(Links::Instant);
        network.add_site("s.lit", nodes);
        let rooms = rooms.iter().map(|room| (room.parse().expect(room), config.clone())).collect();
        network.apply(0, ServiceConfig { limits: *limits, ..network.service(0) }, Vec::new(), rooms);
        network
    }

    /// Starts an unconfigured site for the users of `home`. Its rooms have the domain `rooms.{home}`.
    pub fn add_site(&mut self, home: &str, nodes: usize) {
        self.sites.push(MemorySite::new(&format!("rooms.{home}"), nodes));
        self.sent.push(Vec::new());
        self.carried_to.push(Vec::new());
        self.on(self.sites.len() - 1, MemorySite::start);
    }

    fn home(&self, site: usize) -> &str {
        &self.sites[site].domain()["rooms.".len()..]
    }

    /// A site's default [`service`] configuration.
    pub fn service(&self, site: usize) -> ServiceConfig {
        service(self.sites[site].domain(), self.home(site))
    }

    /// The configuration with which another site admits `site` and its users to all declared rooms.
    pub fn peer(&self, site: usize) -> PeerConfig {
        let vouch = Vouch::Domains([self.home(site).into()].into());
        PeerConfig { domain: self.sites[site].domain().into(), vouch, rooms: PeerRooms::All, ..PeerConfig::default() }
    }

    /// The current time on a site's clocks.
    pub fn now(&self, site: usize) -> Now {
        let ahead = self.clock_offsets.get(site).copied().unwrap_or_default();
        Now { mono: self.now, wall: UnixMs(START_UNIX_MS).plus(self.now + ahead) }
    }

    /// Calls `action` with a site and its current time.
    #[track_caller]
    pub fn on<T>(&mut self, site: usize, action: impl FnOnce(&mut MemorySite, Now) -> Result<T>) -> T {
        let now = self.now(site);
        action(&mut self.sites[site], now).expect("the site must not fail")
    }

    /// See [`MemorySite::apply`].
    pub fn apply(
        &mut self,
        site: usize,
        service: ServiceConfig,
        peers: Vec<PeerConfig>,
        rooms: Vec<(BareJid, RoomConfig)>,
    ) {
        self.on(site, |site, now| site.apply(service, peers, rooms, now));
    }

    /// Passes an input to a site's first node. A crashed site ignores it.
    pub fn handle(&mut self, site: usize, input: Input) {
        self.on(site, |site, now| site.handle(input, now));
    }

    /// Passes a stanza to a site, as if it had arrived from the XMPP network.
    pub fn inject(&mut self, site: usize, xml: &str) {
        if self.verbose {
            println!("{:?} at {site}: {xml}", self.now);
        }
        self.handle(site, Input::Stanza(parse(xml.as_bytes()).expect("a valid stanza")));
    }

    /// Runs an administrator's command on a site's first node.
    pub fn admin(&mut self, site: usize, command: admin::Command) -> Result<admin::Response, admin::Error> {
        self.on(site, |site, now| site.admin(0, command, now))
    }

    /// Makes `site` ping `other`.
    pub fn probe(&mut self, site: usize, other: usize) {
        let now = self.now(site);
        let domain = self.sites[other].domain().to_owned();
        self.sites[site].probe(&domain, now);
    }

    /// Crashes a site, and starts it again at once.
    pub fn restart(&mut self, site: usize) {
        self.sites[site].crash();
        self.on(site, MemorySite::start);
    }

    /// Crashes a site, which starts again after `time`.
    pub fn crash_for(&mut self, site: usize, time: Duration) {
        self.sites[site].crash();
        self.restarts.insert(site, self.now.saturating_add(time));
    }

    /// Silently drops what two sites send to each other for `time`. Stanzas in flight still arrive.
    pub fn cut(&mut self, a: usize, b: usize, time: Duration) {
        self.outages.insert(link(a, b), Outage { until: self.now.saturating_add(time), bounces: false });
    }

    /// Ends the outage between two sites.
    pub fn heal(&mut self, a: usize, b: usize) {
        self.outages.remove(&link(a, b));
    }

    /// Loses the stanzas in flight between two sites.
    pub fn lose_in_flight(&mut self, a: usize, b: usize) {
        for direction in [(a, b), (b, a)] {
            self.wires.remove(&direction);
            self.transmitters.remove(&direction);
        }
    }

    /// Cuts a link or crashes a site, for up to 90 seconds.
    pub fn inject_random_fault(&mut self) {
        let a = self.rng.index(self.sites.len());
        let b = self.rng.index(self.sites.len());
        let time = Duration::from_secs(1 + self.rng.below(90));
        if a != b {
            self.lose_in_flight(a, b);
            self.outages.insert(link(a, b), Outage { until: self.now + time, bounces: self.rng.below(2) == 0 });
        } else if self.sites[a].is_up() {
            self.crash_for(a, time);
        }
        if self.verbose {
            println!("{:?} outages: {:?}, restarts: {:?}", self.now, self.outages, self.restarts);
        }
    }

    /// A copy of a site's store.
    pub fn back_up(&mut self, site: usize) -> Model {
        self.sites[site].store().snapshot()
    }

    /// A stored room with its newest 50 messages.
    pub fn room_rows(&mut self, site: usize, room: &BareJid) -> Option<RoomRows> {
        let limits = LoadLimits { messages: 50, bytes: 1 << 20, keys: 1 };
        self.sites[site].store().load_room(room, limits).expect("a readable store")
    }

    /// The whole log of a stored room.
    pub fn room_log(&mut self, site: usize, room: &BareJid) -> Vec<LogRow> {
        let id = self.room_rows(site, room).expect("a stored room").room.id;
        let mut page = |after| self.sites[site].store().page(id, after, 1000).expect("a readable store");
        std::iter::successors(Some(page(Seq(0))), |rows| Some(page(rows.last()?.seq))).flatten().collect()
    }

    /// Empties [`Self::sent`] and [`Self::carried_to`].
    pub fn clear_traffic(&mut self) {
        self.sent.fill(Vec::new());
        self.carried_to.fill(Vec::new());
    }

    /// Advances the clock, and processes the output, arrivals, timers and restarts that become due.
    pub fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        if matches!(self.links, Links::Stepped | Links::Compact { .. }) {
            return self.step_until(end);
        }
        self.route_output();
        while let Some(at) = self.next_event().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            for site in 0..self.sites.len() {
                self.run_timers(site);
            }
            self.deliver_arrivals(None);
            self.route_output();
        }
        self.now = end;
    }

    /// The time of the next arrival, timer or restart.
    pub fn next_event(&self) -> Option<Duration> {
        let arrivals = self.wires.values().filter_map(|wire| Some(wire.front()?.0));
        let timers = self.sites.iter().filter_map(MemorySite::next_deadline);
        arrivals.chain(timers).chain(self.restarts.values().copied()).min()
    }

    fn run_timers(&mut self, site: usize) {
        if self.restarts.get(&site).is_some_and(|at| *at <= self.now) {
            self.restarts.remove(&site);
            self.on(site, MemorySite::start);
        }
        self.on(site, MemorySite::tick);
    }

    /// Delivers the stanzas whose latency has passed, from one site or from all.
    fn deliver_arrivals(&mut self, sender: Option<usize>) {
        let mut arrivals = Vec::new();
        for (&(from, to), wire) in &mut self.wires {
            while let Some((_, stanza)) =
                wire.pop_front_if(|(at, _)| *at <= self.now && sender.is_none_or(|it| it == from))
            {
                arrivals.push((to, stanza));
            }
        }
        for (to, stanza) in arrivals {
            self.handle(to, Input::Stanza(stanza));
        }
    }

    /// Routes the sites' output until there is none left, regardless of the links' rate. No time passes.
    pub fn route_output(&mut self) {
        while self.route_queued() {}
    }

    /// Routes each site's queued output once. Returns whether there was any.
    pub fn route_queued(&mut self) -> bool {
        let mut has_routed = false;
        for site in 0..self.sites.len() {
            if !self.sites[site].has_output() {
                continue;
            }
            has_routed |= self.collect_deliveries(site);
            let mut bytes = 0;
            for stanza in self.on(site, MemorySite::output) {
                has_routed = true;
                bytes += stanza.memory_size();
                match self.recipient_site(&stanza) {
                    Some(to) => {
                        self.sent[site].push(stanza.clone());
                        self.carry(site, to, stanza);
                    }
                    None => self.pass_to_server(site, stanza),
                }
            }
            self.peak_output_bytes = self.peak_output_bytes.max(bytes);
        }
        has_routed
    }

    /// The site to whose rooms or service a stanza is addressed.
    pub fn recipient_site(&self, stanza: &Stanza) -> Option<usize> {
        let domain = stanza.head.to.as_ref()?.domain().as_str();
        self.sites.iter().position(|site| site.domain() == domain)
    }

    fn collect_deliveries(&mut self, site: usize) -> bool {
        let deliveries = self.on(site, MemorySite::deliveries);
        let has_any = !deliveries.is_empty();
        self.deliveries.extend(deliveries.into_iter().map(|delivery| (site, delivery)));
        has_any
    }

    /// Acts as the users' server, which responds to the pings for its domain. Users never respond.
    fn pass_to_server(&mut self, site: usize, stanza: Stanza) {
        let to = stanza.head.to.as_ref().expect("a recipient");
        if to.node().is_none() && stanza.head.type_ == IqType::Get && self.silent_domain != Some(to.as_str()) {
            self.handle(site, Input::Stanza(ping_response(&stanza, to).expect("a valid ping")));
        }
        if self.records_presence || stanza.head.kind() != Kind::Presence {
            self.to_users.push(stanza);
        }
    }

    /// The outage that currently affects the stanzas from one site to another.
    fn outage(&self, from: usize, to: usize) -> Option<Outage> {
        if self.offline.contains(&from) || self.offline.contains(&to) {
            return Some(Outage { until: Duration::MAX, bounces: false });
        }
        let cut = self.outages.get(&link(from, to)).filter(|outage| outage.until > self.now).copied();
        cut.or((!self.sites[to].is_up()).then_some(Outage { until: Duration::MAX, bounces: true }))
    }

    fn bounce(&mut self, site: usize, stanza: &Stanza) {
        let by = Some(self.sites[site].domain());
        if stanza.head.from.as_ref().is_some_and(|from| from.node().is_some())
            && let Some(error) = error_reply(&stanza.head, by, ErrorType::Wait, Condition::RemoteServerTimeout, None)
        {
            self.handle(site, Input::Stanza(parse(&error).expect("a valid error")));
        }
    }

    /// Applies the faults to a stanza, and puts it on the link.
    fn carry(&mut self, from: usize, to: usize, mut stanza: Stanza) {
        if let Some(outage) = self.outage(from, to) {
            if outage.bounces {
                self.bounce(from, &stanza);
            }
            return;
        }
        if self.delay.is_some_and(|part| to_xml(&stanza).contains(part)) {
            return self.delayed.push((to, to_xml(&stanza)));
        }
        let is_muted =
            self.muted.is_some() && self.muted == stanza.head.from.as_ref().map(|it| it.to_bare().to_string());
        if is_muted || self.lose.take_if(|part| to_xml(&stanza).contains(*part)).is_some() {
            return;
        }
        if self.verbose && stanza.head.kind() != Kind::Iq {
            println!("{:?} {from} -> {to}: {}", self.now, to_xml(&stanza));
        }
        self.carried_to[to].push(stanza.clone());
        if let Some(part) = self.strip {
            stanza = parse(to_xml(&stanza).replace(part, "").as_bytes()).expect("a valid stanza");
        }
        let latency = match self.links {
            Links::Instant => return self.handle(to, Input::Stanza(stanza)),
            Links::Jittery => Duration::from_millis(20 + self.rng.below(300)),
            Links::Stepped => Duration::ZERO,
            Links::Compact { round_trip, .. } => round_trip / 2,
        };
        self.wires.entry((from, to)).or_default().push_back((self.now + latency, stanza));
    }
}

fn link(a: usize, b: usize) -> (usize, usize) {
    (a.min(b), a.max(b))
}

/// Serialises a stanza.
pub fn to_xml(stanza: &Stanza) -> String {
    String::from_utf8_lossy(&stanza.to_bytes()).into_owned()
}
