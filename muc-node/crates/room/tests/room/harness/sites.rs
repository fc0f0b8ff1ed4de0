//! The fixture of all tests with several sites: one room on each site, and the links between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use warren_model::notification::PushRequest;
use warren_model::{FederationConfig, Now, RoomConfig, RoomInstance, Secret, Uplink};
use warren_room::{Effect, Input, NewRoom, PeeringEvent, Site};
use warren_xmpp::broadcast::{Output, PeerClass};

use super::{Effects, NOW, RoomHarness, declared};

/// Changes or drops a stanza in transit.
type Filter = fn(String) -> Option<String>;

/// Which stanzas a link delivers. The others stay in transit.
#[derive(Clone, Copy, PartialEq)]
pub enum Link {
    Clear,
    /// The ordered stream stops at its first message.
    Congested,
    /// The ordered stream passes the early copies.
    OrderedOnly,
}

/// A stanza that a room has sent to a single address.
pub struct Transit {
    pub from: usize,
    /// `None` if no room has the address.
    pub to: Option<usize>,
    pub class: PeerClass,
    pub xml: String,
}

/// Rooms that exchange stanzas without latency. Every `Vec` is indexed by site, in the order of [`Sites::add`].
#[derive(Default)]
pub struct Sites {
    pub rooms: Vec<RoomHarness>,
    rooms_created: u8,
    pub in_transit: VecDeque<Transit>,

    /// The state of each site's outgoing links.
    pub links: Vec<Link>,
    /// The sites whose stanzas are lost in both directions.
    pub offline: BTreeSet<usize>,
    /// The filters by sending and receiving site.
    pub filters: BTreeMap<(usize, usize), Filter>,
    pub drops_ordered: bool,
    pub drops_files: bool,

    /// The stanzas that each site has sent to users.
    pub to_users: Vec<Vec<String>>,
    /// The stanzas that each site has received from other sites.
    pub received: Vec<Vec<String>>,
    pub events: Vec<Vec<PeeringEvent>>,
    pub pushes: Vec<Vec<PushRequest>>,
    /// The delay of each message that a site has logged from another site.
    pub lags: Vec<Vec<Duration>>,
}

impl Sites {
    /// Adds a site with a declared room.
    pub fn add(&mut self, jid: &str, config: RoomConfig, site: Site) {
        self.create(declared(jid, config), site, NOW);
    }

    /// Adds a site whose clock shows `now`. Its room gets a unique instance and secret.
    pub fn create(&mut self, room: NewRoom, site: Site, now: Now) {
        self.rooms_created += 1;
        let instance = RoomInstance(u128::from(self.rooms_created) << 100);
        let room = NewRoom { instance, secret: Secret([self.rooms_created; 32]), ..room };
        self.rooms.push(RoomHarness::create(room, site, now));
        self.links.push(Link::Clear);
        self.to_users.push(Vec::new());
        self.received.push(Vec::new());
        self.events.push(Vec::new());
        self.pushes.push(Vec::new());
        self.lags.push(Vec::new());
    }

    /// The site whose room has this address.
    pub fn position(&self, address: &str) -> Option<usize> {
        self.rooms.iter().position(|it| it.room.jid().as_str() == address)
    }

    /// Passes an input to a room, and delivers everything that the links let through. Returns all of that room's
    /// effects, including those of the responses.
    pub fn act(&mut self, at: usize, input: impl FnOnce(&mut RoomHarness) -> Effects) -> Effects {
        let mut all = self.queue(at, input);
        while let Some(Transit { to, xml, .. }) = self.next_arrival() {
            let Some(to) = to else { continue };
            let effects = self.queue(to, |room| room.stanza(&xml));
            self.received[to].push(xml);
            if to == at {
                all = all.followed_by(effects);
            }
        }
        all
    }

    /// Passes an input to a room, and leaves its output in transit.
    pub fn queue(&mut self, at: usize, input: impl FnOnce(&mut RoomHarness) -> Effects) -> Effects {
        let effects = input(&mut self.rooms[at]);
        for effect in effects.iter() {
            match effect {
                Effect::Out(Output::Peer { peer, class, bytes }) => {
                    self.transmit(at, self.position(peer.as_str()), *class, text(bytes));
                }
                Effect::Out(Output::Send { to, bytes, .. }) => {
                    let to = self.position(to.as_str());
                    if to.is_none() {
                        self.to_users[at].push(text(bytes));
                    }
                    self.transmit(at, to, PeerClass::Ordered, text(bytes));
                }
                Effect::Out(Output::Broadcast(broadcast)) => {
                    self.to_users[at].push(text(&broadcast.variants.plain.to(self.rooms[at].room.jid())));
                }
                Effect::Peering(_, event) => self.events[at].push(event.clone()),
                Effect::Push(request) => self.pushes[at].push(request.clone()),
                Effect::PeerMessageLogged { sent_at } => self.lags[at].push(self.rooms[at].now.wall.since(*sent_at)),
                _ => {}
            }
        }
        effects
    }

    /// Advances all clocks in steps of one second, and runs the timers after each step.
    pub fn wait(&mut self, seconds: usize) {
        for _ in 0..seconds {
            for room in &mut self.rooms {
                room.skip_to(room.now.mono + Duration::from_secs(1));
            }
            for at in 0..self.rooms.len() {
                self.act(at, |room| room.advance(Duration::ZERO));
            }
        }
    }

    pub fn set_site(&mut self, at: usize, site: Site) {
        self.act(at, |room| room.handle(Input::Site(site.into())));
    }

    /// Everything that a site has sent to users.
    pub fn shown(&self, at: usize) -> String {
        self.to_users[at].concat()
    }

    fn transmit(&mut self, from: usize, to: Option<usize>, class: PeerClass, xml: String) {
        let is_cut = self.offline.contains(&from) || to.is_some_and(|to| self.offline.contains(&to));
        if is_cut || (self.drops_ordered && class == PeerClass::Ordered) || (self.drops_files && class.is_file()) {
            return;
        }
        let filter = to.and_then(|to| self.filters.get(&(from, to)).copied()).unwrap_or(Some);
        self.in_transit.extend(filter(xml).map(|xml| Transit { from, to, class, xml }));
    }

    fn next_arrival(&mut self) -> Option<Transit> {
        let mut stopped = Vec::new();
        let at = self.in_transit.iter().position(|it| match self.links[it.from] {
            Link::OrderedOnly => it.class == PeerClass::Ordered,
            Link::Congested if it.class != PeerClass::Ordered => true,
            Link::Congested if stopped.contains(&(it.from, it.to)) => false,
            Link::Congested if it.xml.starts_with("<message") => {
                stopped.push((it.from, it.to));
                false
            }
            Link::Congested | Link::Clear => true,
        })?;
        self.in_transit.remove(at)
    }
}

/// The configuration of a federated room that joins `uplink`, if there is one.
pub fn federated(uplink: Option<Uplink>) -> RoomConfig {
    RoomConfig { federation: Some(FederationConfig { uplink, ..FederationConfig::default() }), ..RoomConfig::default() }
}

fn text(bytes: &[u8]) -> String {
    str::from_utf8(bytes).unwrap().to_owned()
}
