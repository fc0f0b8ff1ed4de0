//! A simulated network of in-memory sites, with latency, outages and crashes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{
    FederationConfig, FlavourHint, History, LoadLimits, LogKind, LogRow, Now, OutagePolicy, PeerConfig, PeerRooms,
    Query, QueryResult, RoomConfig, UnixMs, Uplink, Vouch,
};
use warren_node::Input;
use warren_store::Reader;
use warren_testkit::memory::{MemorySite, service};
use warren_testkit::rng::Rng;
use warren_xmpp::{Condition, ErrorType, IqType, Kind, MessageType, Stanza, StanzaWriter, error_reply};

pub const START_UNIX_MS: u64 = 1_795_176_000_000;
/// A federation topology. The room of site `i` federates by joining another site's room, and entry `i` lists the
/// candidate sites in order of preference.
pub type Tree = &'static [&'static [usize]];
/// The tested topologies, in order:
/// - two sites;
/// - two hubs, and two leaf sites that can each join either hub;
/// - a chain of four sites;
/// - two hubs with three leaf sites, two of which are joined by a further site;
/// - a full mesh.
pub const TREES: [Tree; 5] = [
    &[&[], &[0]],
    &[&[], &[0], &[0, 1], &[1, 0]],
    &[&[], &[0], &[1, 0], &[2, 1, 0]],
    &[&[], &[0], &[0, 1], &[0, 1], &[1, 0], &[2, 0], &[3, 1, 0]],
    &[&[1, 2], &[2, 0], &[0, 1], &[0, 1, 2]],
];

pub fn domain(site: usize) -> String {
    format!("rooms.s{site}.lit")
}

pub fn room(site: usize) -> BareJid {
    format!("tea@{}", domain(site)).parse().unwrap()
}

pub fn user(site: usize, n: usize) -> String {
    format!("u{n}@s{site}.lit/r")
}

pub struct World {
    /// The numbers of the messages that were delivered to at least one user.
    pub delivered: BTreeSet<usize>,
    pub rng: Rng,
    pub now: Duration,
    pub sites: Vec<MemorySite>,
    /// How far each site's wall clock is ahead.
    pub clock_offsets: Vec<Duration>,
    /// The stanzas in flight from one site to another, in order, with their arrival times.
    pub wires: BTreeMap<(usize, usize), VecDeque<(Duration, Stanza)>>,
    /// The outages, keyed by the two sites with the lower index first. Each value holds the end time, and whether
    /// senders get a bounce.
    pub outages: BTreeMap<(usize, usize), (Duration, bool)>,
    /// The time at which each crashed site restarts.
    pub down: BTreeMap<usize, Duration>,
    pub messages_sent: usize,
    /// The bytes that the sites have sent to each other.
    pub bytes: usize,
    /// Whether each room stays federated even while it has no local occupants.
    pub always_join: bool,
    /// The sites that set `presence: Summary` for all their peers.
    summarising: Vec<usize>,
    pub to_users: Vec<Stanza>,
    pub between_rooms: Vec<Stanza>,
    pub verbose: bool,
}

impl World {
    pub fn new(seed: u64, tree: Tree, replicas: Option<OutagePolicy>) -> Self {
        Self::with_join_policy(seed, tree, replicas, false)
    }

    pub fn with_join_policy(seed: u64, tree: Tree, replicas: Option<OutagePolicy>, always_join: bool) -> Self {
        Self::with_clocks(seed, tree, replicas, always_join, vec![Duration::ZERO; tree.len()])
    }

    /// Creates a network in which each site's wall clock is ahead by its entry in `clock_offsets`.
    pub fn with_clocks(
        seed: u64,
        tree: Tree,
        replicas: Option<OutagePolicy>,
        always_join: bool,
        clock_offsets: Vec<Duration>,
    ) -> Self {
        let mut world = Self {
            delivered: BTreeSet::new(),
            rng: Rng::new(seed),
            now: Duration::ZERO,
            sites: Vec::new(),
            clock_offsets,
            wires: BTreeMap::new(),
            outages: BTreeMap::new(),
            down: BTreeMap::new(),
            messages_sent: 0,
            bytes: 0,
            always_join,
            summarising: Vec::new(),
            to_users: Vec::new(),
            between_rooms: Vec::new(),
            verbose: std::env::var_os("SEED").is_some() && std::env::var_os("SEEDS").is_none(),
        };
        for site in 0..tree.len() {
            let mut memory = MemorySite::new(&domain(site), 1);
            memory.start(world.now(site)).unwrap();
            world.sites.push(memory);
            world.declare(site, tree, replicas);
        }
        world
    }

    /// Applies the configuration of a site, its peers and its room.
    pub fn declare(&mut self, site: usize, tree: Tree, replicas: Option<OutagePolicy>) {
        let mut uplinks = tree[site].iter().map(|other| room(*other));
        let mut uplink = uplinks.next().map(Uplink::to);
        if let Some(uplink) = &mut uplink {
            uplink.standby = uplinks.collect();
            uplink.replica = replicas;
            uplink.always = self.always_join;
        }
        let config = RoomConfig {
            // Keep the join history shorter than the number of messages that a site misses in an outage. Otherwise, the
            // history would deliver those messages, and hide a bug in the code that should resend them.
            history: History { max_messages: 3, max_age: None },
            federation: Some(FederationConfig { uplink, ..FederationConfig::default() }),
            ..RoomConfig::default()
        };
        let others = (0..tree.len()).filter(|other| *other != site);
        let peers = others.map(|other| PeerConfig {
            domain: domain(other).into(),
            vouch: Vouch::Domains((0..tree.len()).map(|n| format!("s{n}.lit").into()).collect()),
            rooms: PeerRooms::All,
            flavour: if self.always_join { FlavourHint::Warren } else { FlavourHint::Auto },
            shares_archive: self.always_join,
            presence_summary: self.summarising.contains(&site),
            ..PeerConfig::default()
        });
        let service = service(&domain(site), &format!("s{site}.lit"));
        let now = self.now(site);
        self.sites[site].apply(service, peers.collect(), vec![(room(site), config)], now).unwrap();
    }

    /// Sets `presence: Summary` on exactly these sites.
    pub fn summarise(&mut self, sites: &[usize], tree: Tree, replicas: Option<OutagePolicy>) {
        self.summarising = sites.to_vec();
        for site in 0..tree.len() {
            self.declare(site, tree, replicas);
        }
    }

    /// The stanzas that other sites have sent to a site's room.
    pub fn sent_to_room(&self, site: usize) -> Vec<String> {
        let is_for_room = |stanza: &&Stanza| stanza.head.to.as_ref().is_some_and(|to| to.to_bare() == room(site));
        let stanzas = self.between_rooms.iter().filter(is_for_room);
        stanzas.map(|stanza| String::from_utf8_lossy(&stanza.to_bytes()).into_owned()).collect()
    }

    /// The current time on a site's clock.
    pub fn now(&self, site: usize) -> Now {
        Now { mono: self.now, wall: UnixMs(START_UNIX_MS).plus(self.now + self.clock_offsets[site]) }
    }

    pub fn inject(&mut self, site: usize, xml: &str) {
        let now = self.now(site);
        self.sites[site].handle(Input::Stanza(Stanza::parse(xml.as_bytes()).unwrap()), now).unwrap();
    }

    pub fn join(&mut self, site: usize, n: usize) {
        let (from, room) = (user(site, n), room(site));
        let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
        self.inject(site, &format!("<presence from='{from}' to='{room}/s{site}u{n}'>{x}</presence>"));
    }

    pub fn leave(&mut self, site: usize, n: usize) {
        let (from, room) = (user(site, n), room(site));
        self.inject(site, &format!("<presence type='unavailable' from='{from}' to='{room}/s{site}u{n}'/>"));
    }

    pub fn send_message(&mut self, site: usize, n: usize) {
        let (from, room, id) = (user(site, n), room(site), self.messages_sent);
        self.messages_sent += 1;
        if self.verbose {
            println!("{:?} m{id} at {site}", self.now);
        }
        let text =
            format!("<message type='groupchat' id='m{id}' from='{from}' to='{room}'><body>m{id}</body></message>");
        self.inject(site, &text);
    }

    pub fn site_of(jid: &Jid) -> Option<usize> {
        jid.domain().as_str().strip_prefix("rooms.s")?.strip_suffix(".lit")?.parse().ok()
    }

    /// Routes the sites' output until there is none left.
    pub fn route_output(&mut self) {
        loop {
            let mut quiet = true;
            for site in 0..self.sites.len() {
                let now = self.now(site);
                for stanza in self.sites[site].output(now).unwrap() {
                    quiet = false;
                    self.route(site, stanza);
                }
            }
            if quiet {
                return;
            }
        }
    }

    pub fn route(&mut self, from: usize, stanza: Stanza) {
        let to = stanza.head.to.clone().unwrap();
        let Some(site) = Self::site_of(&to) else {
            if stanza.head.type_ == MessageType::Groupchat {
                let id = stanza.head.id.as_deref().and_then(|id| id.strip_prefix('m')?.parse::<usize>().ok());
                self.delivered.extend(id);
            }
            // A server responds to pings addressed to its domain. Users never respond.
            if to.node().is_none() && stanza.head.type_ == IqType::Get {
                let sender = stanza.head.from.clone().unwrap();
                let text = StanzaWriter::new(IqType::Result).from(to.as_str());
                let bytes = text.id(stanza.head.id.as_deref()).finish().to(&sender);
                let now = self.now(from);
                self.sites[from].handle(Input::Stanza(Stanza::parse(&bytes).unwrap()), now).unwrap();
            }
            self.to_users.push(stanza);
            return;
        };
        let pair = (from.min(site), from.max(site));
        let cut = self.outages.get(&pair).filter(|(until, _)| *until > self.now).map(|(_, bounces)| *bounces);
        let is_down = !self.sites[site].is_up();
        if cut == Some(true) || is_down && cut.is_none() {
            let error =
                error_reply(&stanza.head, Some(&domain(from)), ErrorType::Wait, Condition::RemoteServerTimeout, None);
            if let Some(bytes) = error.filter(|_| stanza.head.from.as_ref().is_some_and(|from| from.node().is_some())) {
                let now = self.now(from);
                self.sites[from].handle(Input::Stanza(Stanza::parse(&bytes).unwrap()), now).unwrap();
            }
            return;
        }
        if cut.is_some() || is_down {
            return;
        }
        if self.verbose && stanza.head.kind() != Kind::Iq {
            println!("{:?} {from} -> {site}: {}", self.now, String::from_utf8_lossy(&stanza.to_bytes()));
        }
        self.bytes += stanza.to_bytes().len();
        self.between_rooms.push(stanza.clone());
        let latency = Duration::from_millis(20 + self.rng.below(300));
        let wire = self.wires.entry((from, site)).or_default();
        let at = wire.back().map_or(Duration::ZERO, |(at, _)| *at).max(self.now + latency);
        wire.push_back((at, stanza));
    }

    /// Advances virtual time, and processes the arrivals, timers and restarts that become due.
    pub fn advance(&mut self, by: Duration) {
        let end = self.now + by;
        loop {
            self.route_output();
            let arrivals = self.wires.values().filter_map(|wire| Some(wire.front()?.0));
            let due = self.sites.iter().filter_map(MemorySite::next_deadline);
            let Some(at) = arrivals.chain(due).chain(self.down.values().copied()).min().filter(|at| *at <= end) else {
                break;
            };
            self.now = self.now.max(at);
            let restarting: Vec<_> =
                self.down.iter().filter(|(_, until)| **until <= self.now).map(|(site, _)| *site).collect();
            for site in restarting {
                self.down.remove(&site);
                let now = self.now(site);
                self.sites[site].start(now).unwrap();
            }
            for site in 0..self.sites.len() {
                let now = self.now(site);
                self.sites[site].tick(now).unwrap();
            }
            for (_, to) in self.wires.keys().copied().collect::<Vec<_>>() {
                let now = self.now(to);
                for from in 0..self.sites.len() {
                    let Some(wire) = self.wires.get_mut(&(from, to)) else { continue };
                    while wire.front().is_some_and(|(at, _)| *at <= self.now) {
                        let (_, stanza) = wire.pop_front().unwrap();
                        if self.sites[to].is_up() {
                            self.sites[to].handle(Input::Stanza(stanza), now).unwrap();
                        }
                    }
                }
            }
        }
        self.now = end;
    }

    pub fn inject_random_fault(&mut self) {
        let (a, b) = (self.rng.index(self.sites.len()), self.rng.index(self.sites.len()));
        let until = self.now + Duration::from_secs(1 + self.rng.below(90));
        if a != b {
            let bounces = self.rng.below(2) == 0;
            if self.verbose {
                println!("{:?} cut {a} {b} until {until:?}, bounces: {bounces}", self.now);
            }
            for pair in [(a, b), (b, a)] {
                // Stanzas in flight are lost too.
                self.wires.remove(&pair);
            }
            self.outages.insert((a.min(b), a.max(b)), (until, bounces));
        } else if self.sites[a].is_up() {
            if self.verbose {
                println!("{:?} crash {a} until {until:?}", self.now);
            }
            self.sites[a].crash();
            self.down.insert(a, until);
        }
    }

    /// Reads a site's whole room log and its occupants' JIDs from the store.
    pub fn log(&mut self, site: usize) -> (Vec<LogRow>, BTreeSet<String>) {
        let window = LoadLimits { messages: 1, bytes: 1 << 20, keys: 1 };
        let QueryResult::Room { rows: Some(rows), .. } =
            self.sites[site].store().read(&Query::Room { jid: room(site), limits: window }).unwrap()
        else {
            panic!("no room")
        };
        let mut log: Vec<LogRow> = Vec::new();
        loop {
            let after = log.last().map(|row| row.seq).unwrap_or_default();
            let page = Query::Page { room: rows.room.id, after, max: 1000 };
            let QueryResult::Log(page) = self.sites[site].store().read(&page).unwrap() else { panic!("no log") };
            if page.is_empty() {
                return (log, rows.occupants.iter().map(|row| row.jid.to_string()).collect());
            }
            log.extend(page);
        }
    }
}

/// Extracts the number `N` from a message row whose body is `mN`.
pub fn message_number(row: &LogRow) -> Option<usize> {
    let text = String::from_utf8_lossy(&row.payload);
    let at = text.find("<body>m")? + "<body>m".len();
    (row.kind == LogKind::Message).then(|| text[at..].split('<').next()?.parse().ok())?
}
