//! Runs scenario tests without processes or sockets, by routing stanzas between in-memory sites.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jid::Jid;
use minidom::Element;
use warren_model::files::{Blob, FileId, Manifest, Variant};
use warren_model::{Now, Secret, ServiceConfig, UnixMs, Vouch};
use warren_node::Input;
use warren_xmpp::{Condition, ErrorType, IqType, Kind, MessageType, Stanza, error_reply, ns};

use super::compact::{CompactLinks, CompactTraffic};
use super::site::{MemorySite, declared_service};
use super::{START_UNIX_MS, parse, ping_response};
use crate::story::{Fault, Harness, Observation, ObservationPoint, Scenario, SiteDecl, Topology, Until};

/// The maximum number of routing rounds in one step. Exceeding it indicates a loop.
const MAX_ROUTING_ROUNDS: usize = 100_000;
/// The time for which a site keeps running before an injected crash. During this time, the site pings the recipients'
/// servers to confirm that its stanzas have arrived, so it resends none of them after the restart. The simulator
/// (`tests/sim`) covers crashes with unconfirmed stanzas.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(5);

/// Runs a scenario on the node's logic without any I/O, in virtual time and without network latency.
pub struct CoreHarness {
    topology: Topology,
    sites: BTreeMap<String, MemorySite>,
    now: Duration,
    observed: Vec<Observation>,
    /// The pairs of sending and receiving domain between which every stanza is dropped.
    cuts: BTreeSet<(String, String)>,
    /// The pairs of sending and receiving domain between which only the next stanza is dropped.
    lose_next: BTreeSet<(String, String)>,
    /// How far each site's wall clock is ahead, in milliseconds.
    clock_offsets: BTreeMap<String, u64>,
    /// If set, stanzas between sites go through the compact encoding.
    compact: Option<CompactLinks>,
}

impl CoreHarness {
    /// Starts the scenario's sites with one node each, and creates the rooms that the scenario declares.
    pub fn new(scenario: &Scenario) -> Result<Self> {
        Self::with_nodes(scenario, 1, None)
    }

    /// Like [`Self::new`], but with three nodes for each site, so that stanzas arrive at a node that does not own the
    /// rooms.
    pub fn with_three_nodes(scenario: &Scenario) -> Result<Self> {
        Self::with_nodes(scenario, 3, None)
    }

    /// Like [`Self::new`], but stanzas between sites go through the encoder and decoder of the compact link, and every
    /// loss cuts the connection at a random byte. A site whose peer has a slow profile also gets the transport's
    /// reports on that connection. The harness adds its counts to `traffic`.
    pub fn with_compact_link(scenario: &Scenario, traffic: &Rc<RefCell<CompactTraffic>>) -> Result<Self> {
        Self::with_nodes(scenario, 1, Some(CompactLinks::new(&scenario.topology.sites, Rc::clone(traffic))))
    }

    fn with_nodes(scenario: &Scenario, nodes: usize, compact: Option<CompactLinks>) -> Result<Self> {
        let mut harness = Self {
            topology: scenario.topology.clone(),
            sites: BTreeMap::new(),
            now: Duration::ZERO,
            observed: Vec::new(),
            cuts: BTreeSet::new(),
            lose_next: BTreeSet::new(),
            clock_offsets: BTreeMap::new(),
            compact,
        };
        for decl in &scenario.topology.sites {
            let now = harness.now(&decl.name);
            let mut site = MemorySite::new(&decl.domain, nodes);
            site.start(now)?;
            for user in decl.uploaders.iter().flatten() {
                let data = user.as_str().as_bytes();
                let manifest = Manifest { name: "file".into(), original: Blob::of(data), ..Manifest::default() };
                site.store().upload(
                    FileId::new(&Secret::default(), [0; 16], user),
                    user,
                    manifest,
                    &[(Variant::Original, data)],
                );
            }
            let peers = decl.allow_list.iter().map(|peer| peer.config.clone()).collect();
            let rooms = decl.rooms.iter().map(|room| (room.jid.clone(), room.config.clone())).collect();
            site.apply(declared_service(decl), peers, rooms, now).with_context(|| format!("site {}", decl.name))?;
            harness.sites.insert(decl.name.clone(), site);
        }
        harness.settle()?;
        Ok(harness)
    }

    fn now(&self, site: &str) -> Now {
        let ahead = self.clock_offsets.get(site).copied().unwrap_or_default();
        Now { mono: self.now, wall: UnixMs(START_UNIX_MS + ahead).plus(self.now) }
    }

    /// Whether `site` has a compact connection to `peer`, so that no server bounces the stanzas between them.
    fn is_compact_peer(&self, site: &SiteDecl, peer: &str) -> bool {
        self.compact.is_some()
            && site.allow_list.iter().any(|allowed| allowed.config.slow && *allowed.config.domain == *peer)
    }

    /// Tells each running site of the changes in its compact connections.
    fn report_compact_links(&mut self) -> Result<()> {
        let mut links = Vec::new();
        for site in self.topology.sites.iter().filter(|site| self.sites[&site.name].is_up()) {
            for peer in self.topology.sites.iter().filter(|peer| self.is_compact_peer(site, &peer.domain)) {
                let direction = (site.domain.to_string(), peer.domain.to_string());
                let is_reachable = self.sites[&peer.name].is_up() && !self.cuts.contains(&direction);
                links.push((site.name.clone(), direction, is_reachable));
            }
        }
        for (name, (domain, peer), is_reachable) in links {
            let now = self.now(&name);
            let Some((compact, site)) = self.compact.as_mut().zip(self.sites.get_mut(&name)) else { continue };
            for input in compact.inputs(&domain, &peer, is_reachable, now.mono) {
                site.handle(input, now)?;
            }
        }
        Ok(())
    }

    /// Routes stanzas until no site has any output left.
    fn settle(&mut self) -> Result<()> {
        self.report_compact_links()?;
        let clocks: BTreeMap<_, _> = self.sites.keys().map(|name| (name.clone(), self.now(name))).collect();
        for _ in 0..MAX_ROUTING_ROUNDS {
            let mut sent: VecDeque<(String, Stanza)> = VecDeque::new();
            for (name, site) in &mut self.sites {
                let now = clocks[name];
                sent.extend(site.output(now)?.into_iter().map(|stanza| (name.clone(), stanza)));
            }
            if sent.is_empty() {
                return Ok(());
            }
            for (from, stanza) in sent {
                self.route(&from, stanza)?;
            }
        }
        bail!("the sites exchange stanzas in an endless loop")
    }

    /// Looks up the domains of `from` and `to`. Each is the scenario's name for a site or for a peer, which is a remote
    /// room that the scenario scripts.
    fn direction(&self, from: &str, to: &str) -> Result<(String, String)> {
        let domain = |name: &str| {
            let site = self.topology.sites.iter().find(|site| site.name == name).map(|site| site.domain.to_string());
            let peer = || self.topology.peers.iter().find(|peer| peer.name == name);
            site.or_else(|| Some(peer()?.jid.domain().to_string()))
                .with_context(|| format!("there is no site or peer {name}"))
        };
        Ok((domain(from)?, domain(to)?))
    }

    /// Applies the injected faults to one stanza between two sites or peers, and returns whether the stanza is dropped.
    /// The scenario step `lose next` never drops background traffic such as pings, because scenarios do not list that
    /// traffic.
    fn drops(&mut self, from: &str, to: &str, stanza: &Stanza) -> Result<bool> {
        let direction = self.direction(from, to)?;
        let lost = !is_housekeeping(stanza) && self.lose_next.remove(&direction);
        Ok(lost || self.cuts.contains(&direction))
    }

    /// Routes a stanza from the site `from`, as its XMPP server would.
    fn route(&mut self, from: &str, stanza: Stanza) -> Result<()> {
        let Some(to) = stanza.head.to.clone() else { bail!("{from} wrote a stanza without an address") };
        let decl = self.topology.sites.iter().find(|site| site.name == from);
        let decl = decl.with_context(|| format!("there is no site {from}"))?;
        let point = self.topology.observation_point(decl, &to);
        let is_compact = self.is_compact_peer(decl, to.domain().as_str());
        let peer = self.topology.peers.iter().find(|peer| peer.jid.domain() == to.domain());
        // A peer is a remote room that the scenario scripts. A stanza to a peer is added to `observed` only if it
        // arrives, so check first whether a fault drops it. A stanza to another site is added even if it is then
        // dropped.
        if let Some(peer) = peer.map(|peer| peer.name.clone())
            && self.drops(from, &peer, &stanza)?
        {
            return Ok(());
        }
        if let (Some(point), false) = (point.clone(), is_housekeeping(&stanza)) {
            self.observed.push(Observation { point, stanza: to_element(&stanza)? });
        }
        match point {
            Some(ObservationPoint::Wire { from, to: site }) => {
                let is_down = !self.sites[&site].is_up() && is_compact;
                let is_lost = self.drops(&from, &site, &stanza)? || is_down;
                let arrived = match &mut self.compact {
                    Some(compact) => compact.transfer(&stanza, is_lost)?,
                    None => (!is_lost).then_some(stanza),
                };
                arrived.map_or(Ok(()), |stanza| self.deliver(&site, stanza))
            }
            // A server responds to pings addressed to its domain.
            _ if to.node().is_none() && stanza.head.type_ == IqType::Get => {
                self.deliver(from, ping_response(&stanza, &to)?)
            }
            // No user in the scenario has this full JID. Bounce the message, as a server does for a session that no
            // longer exists.
            None if stanza.head.kind() == Kind::Message && to.is_full() => {
                match error_reply(&stanza.head, None, ErrorType::Cancel, Condition::ServiceUnavailable, None) {
                    Some(bounce) => self.deliver(from, parse(&bounce)?),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    fn deliver(&mut self, site: &str, stanza: Stanza) -> Result<()> {
        let now = self.now(site);
        let Some(target) = self.sites.get_mut(site) else { bail!("there is no site {site}") };
        if target.is_up() {
            return target.handle(Input::Stanza(stanza), now);
        }
        // The site is down, so its server bounces the stanza.
        let by = target.domain().to_owned();
        let Some(bounce) = error_reply(&stanza.head, Some(&by), ErrorType::Wait, Condition::RemoteServerTimeout, None)
        else {
            return Ok(());
        };
        let sender = stanza.head.from.as_ref().and_then(|from| {
            self.topology
                .sites
                .iter()
                .find(|site| &*site.domain == from.domain().as_str())
                .map(|site| site.name.clone())
        });
        match sender {
            Some(sender) if sender != site => self.deliver(&sender, parse(&bounce)?),
            _ => Ok(()),
        }
    }

    fn user_jid(&self, actor: &str) -> Option<Jid> {
        self.topology.users.iter().find(|user| user.name == actor).map(|user| user.jid.clone())
    }
}

impl Harness for CoreHarness {
    fn send(&mut self, actor: &str, stanza: &Element) -> Result<()> {
        let mut stanza = parse(String::from(stanza).as_bytes())?;
        let to = stanza.head.to.as_ref().context("the stanza has no `to`")?;
        let site = self.topology.site(to.domain().as_str()).map(|site| site.name.clone());
        let site = site.with_context(|| format!("no site serves {}", to.domain()))?;
        if let Some(user) = self.user_jid(actor) {
            stanza.head.from = Some(user);
        } else if self.drops(actor, &site, &stanza)? {
            return Ok(());
        }
        self.deliver(&site, stanza)?;
        self.settle()
    }

    fn collect(&mut self, _until: Until<'_>) -> Result<Vec<Observation>> {
        self.settle()?;
        Ok(std::mem::take(&mut self.observed))
    }

    fn advance(&mut self, by: Duration) -> Result<()> {
        let end = self.now + by;
        loop {
            let next = self.sites.values().filter_map(MemorySite::next_deadline);
            let next = next.chain(self.compact.as_ref().and_then(CompactLinks::next_deadline)).min();
            let Some(at) = next.filter(|at| *at <= end) else { break };
            self.now = self.now.max(at);
            let clocks: Vec<_> = self.sites.keys().map(|name| self.now(name)).collect();
            for (site, now) in self.sites.values_mut().zip(clocks) {
                site.tick(now)?;
            }
            self.settle()?;
        }
        self.now = end;
        Ok(())
    }

    fn fault(&mut self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::Cut(a, b) => {
                self.cuts.extend([self.direction(a, b)?, self.direction(b, a)?]);
            }
            Fault::Heal(a, b) => {
                self.cuts.remove(&self.direction(a, b)?);
                self.cuts.remove(&self.direction(b, a)?);
            }
            Fault::LoseNext(a, b) => {
                self.lose_next.insert(self.direction(a, b)?);
            }
            Fault::Crash(name) => {
                self.advance(CONFIRMATION_DELAY)?;
                let site = self.sites.get_mut(name).context("no such site")?;
                site.crash();
                if let Some(compact) = &mut self.compact {
                    compact.crash(site.domain(), self.now);
                }
            }
            Fault::Restart(name) => {
                let now = self.now(name);
                self.sites.get_mut(name).context("no such site")?.start(now)?;
            }
            Fault::Clock(name, ahead) => {
                self.clock_offsets.insert(name.clone(), *ahead);
            }
            Fault::Maintain(name, span) => {
                let now = self.now(name);
                let decl = self.topology.sites.iter().find(|site| site.name == *name).context("no such site")?;
                let service = ServiceConfig { maintenance_until: Some(now.wall.plus(*span)), ..declared_service(decl) };
                self.sites.get_mut(name).context("no such site")?.apply(service, Vec::new(), Vec::new(), now)?;
            }
            Fault::Probe(name, peer) => {
                let (now, (_, domain)) = (self.now(name), self.direction(name, peer)?);
                self.sites.get_mut(name).context("no such site")?.probe(&domain, now);
            }
            Fault::Vouch(name, peer, domains) => {
                let (now, (_, domain)) = (self.now(name), self.direction(name, peer)?);
                let decl = self.topology.sites.iter().find(|site| site.name == *name).context("no such site")?;
                let allowed = decl.allow_list.iter().find(|allowed| *allowed.config.domain == *domain);
                let mut config = allowed.with_context(|| format!("{name} does not allow {peer}"))?.config.clone();
                config.vouch = Vouch::Domains(domains.iter().cloned().collect());
                let site = self.sites.get_mut(name).context("no such site")?;
                site.apply(declared_service(decl), vec![config], Vec::new(), now)?;
            }
            Fault::Destroy(room) | Fault::Declare(room) => {
                let named = |decl: &SiteDecl| decl.rooms.iter().find(|declared| declared.jid == *room).cloned();
                let found = self.topology.sites.iter().find_map(|decl| Some((decl.name.clone(), named(decl)?)));
                let (name, decl) = found.with_context(|| format!("{room} is not declared"))?;
                let now = self.now(&name);
                let site = self.sites.get_mut(&name).context("no such site")?;
                let config = matches!(fault, Fault::Declare(_)).then_some(decl.config);
                site.declare(room, config, now)?;
            }
        }
        self.settle()
    }
}

/// Whether the stanza is background traffic that scenarios do not list. That is either an IQ between two domains, such
/// as a ping or its response, or the empty groupchat message with which a room checks that an occupant's client is
/// still connected.
fn is_housekeeping(stanza: &Stanza) -> bool {
    let head = &stanza.head;
    let to_domain = head.to.as_ref().is_some_and(|to| to.node().is_none());
    let from_domain = head.from.as_ref().is_some_and(|from| from.node().is_none());
    let ping = head.kind() == Kind::Iq && to_domain && from_domain;
    let ghost_check = head.type_ == MessageType::Groupchat && stanza.content.is_empty();
    ping || ghost_check
}

/// Converts a stanza to an element in the `jabber:client` namespace.
fn to_element(stanza: &Stanza) -> Result<Element> {
    let bytes = stanza.to_bytes();
    let xml = String::from_utf8(bytes.to_vec())?;
    let name = stanza.head.kind().as_str();
    let xml = xml.replacen(&format!("<{name}"), &format!("<{name} xmlns='{}'", ns::CLIENT), 1);
    xml.parse().with_context(|| xml)
}
