//! A hub and three ships in memory. Each site has the direct users `ann` and `bob`, and the administrator `root`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::{
    ClientsConfig, LoadLimits, Now, PeerConfig, PeerRooms, RoomConfig, RoomCreation, RoomRows, Seq, UnixMs, Vouch,
};
use warren_node::Input;
use warren_store::Model;
use warren_testkit::memory::{MemorySite, service};
use warren_xmpp::direct::{ConnectionId, Delivery, Event, resource};
use warren_xmpp::{Stanza, ns};

use crate::world::{START_UNIX_MS, World, domain};

pub const HUB: usize = 0;
const SITES: usize = 4;
const NAMES: [&str; 3] = ["ann", "bob", "root"];
const STEP: Duration = Duration::from_millis(500);

/// A site and a name.
pub type User = (usize, &'static str);

pub struct Fleet {
    pub sites: Vec<MemorySite>,
    pub now: Now,
    /// The sites whose links drop everything.
    pub offline: BTreeSet<usize>,
    /// The next stanza between sites that contains this text is lost.
    pub lose: Option<&'static str>,
    /// The stanzas between sites that contain this text wait for [`Self::release`].
    pub delay: Option<&'static str>,
    delayed: Vec<(usize, String)>,
    /// This text is removed from the stanzas between sites.
    pub strip: Option<&'static str>,
    /// The stanzas that each site has received from other sites.
    pub arrived: [String; SITES],
    inboxes: BTreeMap<(usize, ConnectionId), String>,
}

fn connection(name: &str) -> ConnectionId {
    ConnectionId(NAMES.iter().position(|known| *known == name).unwrap() as u64)
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part} is not in {text}");
}

impl Fleet {
    /// Starts the sites with `nodes` nodes each.
    pub fn new(nodes: usize) -> Self {
        let mut fleet = Self {
            sites: (0..SITES).map(|site| MemorySite::new(&domain(site), nodes)).collect(),
            now: Now { mono: Duration::ZERO, wall: UnixMs(START_UNIX_MS) },
            offline: BTreeSet::new(),
            lose: None,
            delay: None,
            delayed: Vec::new(),
            strip: None,
            arrived: Default::default(),
            inboxes: BTreeMap::new(),
        };
        (0..SITES).for_each(|site| fleet.reinstall(site));
        fleet
    }

    /// Starts a site with an empty store.
    pub fn reinstall(&mut self, site: usize) {
        self.sites[site].crash();
        self.sites[site].store().restore(Model::default());
        self.sites[site].start(self.now).unwrap();
        for other in (0..SITES).filter(|other| (*other == HUB) != (site == HUB)) {
            self.set_peer(site, other, |_| {});
        }
        self.log_in(site);
    }

    pub fn restart(&mut self, site: usize) {
        self.sites[site].crash();
        self.sites[site].start(self.now).unwrap();
        self.log_in(site);
    }

    pub fn back_up(&mut self, site: usize) -> Model {
        self.sites[site].store().snapshot()
    }

    pub fn restore(&mut self, site: usize, backup: Model) {
        self.sites[site].store().restore(backup);
        self.restart(site);
    }

    fn log_in(&mut self, site: usize) {
        let gateway = self.sites[site].nodes().next().unwrap().gateway();
        for name in NAMES {
            let connection = connection(name);
            let jid = format!("{name}@s{site}.lit/{}", resource("", gateway, connection)).parse().unwrap();
            for event in [Event::Opened { connection, jid }, Event::Available { connection, available: true }] {
                self.sites[site].handle(Input::Gateway(event), self.now).unwrap();
            }
        }
    }

    /// Applies the peer for `other` on `site`, as pairing would write it apart from `change`.
    pub fn set_peer(&mut self, site: usize, other: usize, change: impl FnOnce(&mut PeerConfig)) {
        let common = PeerConfig { domain: domain(other).into(), shares_user_rooms: true, ..PeerConfig::default() };
        let mut peer = if site == HUB {
            let vouch = Vouch::Domains([format!("s{other}.lit").into()].into());
            PeerConfig { vouch, rooms: PeerRooms::All, offers_rooms: true, ..common }
        } else {
            PeerConfig { vouch: Vouch::Any, subscribe: true, ..common }
        };
        change(&mut peer);
        let home = format!("s{site}.lit");
        let mut service = service(&domain(site), &home);
        service.room_creation = RoomCreation::HomeUsers;
        service.staff.admins.insert(format!("root@{home}").parse().unwrap());
        service.clients = Some(ClientsConfig::new(home.as_str()));
        self.sites[site].apply(service, vec![peer], Vec::new(), self.now).unwrap();
    }

    /// Applies or deletes a FederatedRoom, and waits three seconds.
    pub fn declare(&mut self, site: usize, room: &str, config: impl Into<Option<RoomConfig>>) {
        self.sites[site]
            .declare(&format!("{room}@{}", domain(site)).parse().unwrap(), config.into(), self.now)
            .unwrap();
        self.wait(3);
    }

    pub fn stored(&mut self, site: usize, room: &str) -> Option<RoomRows> {
        let jid = format!("{room}@{}", domain(site)).parse().unwrap();
        let limits = LoadLimits { messages: 50, bytes: 1 << 20, keys: 1 };
        warren_store::Reader::load_room(self.sites[site].store(), &jid, limits).unwrap()
    }

    /// The payloads of the whole room log.
    pub fn log(&mut self, site: usize, room: &str) -> String {
        let id = self.stored(site, room).unwrap().room.id;
        let rows = self.back_up(site).page(id, Seq(0), usize::MAX);
        rows.iter().map(|row| String::from_utf8_lossy(&row.payload)).collect()
    }

    /// What `status` would say about a site's peerings.
    pub fn problems(&self, site: usize) -> String {
        let nodes = || self.sites[site].nodes();
        let detached = nodes().flat_map(warren_node::Node::detached_copies).map(|room| format!("{room} is detached"));
        nodes().flat_map(warren_node::Node::peerings).map(|it| it.reason.to_string()).chain(detached).collect()
    }

    pub fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds * 2 {
            self.settle();
            self.now = Now { mono: self.now.mono + STEP, wall: self.now.wall.plus(STEP) };
            self.sites.iter_mut().for_each(|site| site.tick(self.now).unwrap());
        }
        self.settle();
    }

    fn settle(&mut self) {
        while (0..SITES).map(|site| self.route_output(site)).sum::<usize>() > 0 {}
    }

    fn route_output(&mut self, site: usize) -> usize {
        let deliveries = self.sites[site].deliveries(self.now).unwrap();
        let stanzas = self.sites[site].output(self.now).unwrap();
        let count = deliveries.len() + stanzas.len();
        for delivery in deliveries {
            let (recipients, bytes) = match delivery {
                Delivery::Multicast { template, recipients } => (recipients, template.bytes.clone()),
                Delivery::Unicast { connection, stanzas } => (vec![connection], stanzas),
                Delivery::Refusal { connection, error, .. } => (vec![connection], error),
                _ => continue,
            };
            for recipient in recipients {
                self.inboxes.entry((site, recipient)).or_default().push_str(&String::from_utf8_lossy(&bytes));
            }
        }
        for stanza in stanzas {
            let xml = String::from_utf8_lossy(&stanza.to_bytes()).into_owned();
            let to = World::site_of(stanza.head.to.as_ref().unwrap()).filter(|to| site == HUB || *to == HUB);
            let to = to.unwrap_or_else(|| panic!("no link carries {xml}"));
            let is_cut = self.offline.contains(&site) || self.offline.contains(&to);
            if !is_cut && self.delay.is_some_and(|part| xml.contains(part)) {
                self.delayed.push((to, xml));
            } else if !is_cut && self.lose.take_if(|part| xml.contains(*part)).is_none() {
                self.arrived[to].push_str(&xml);
                let stanza = self.strip.map_or(stanza, |part| Stanza::parse(xml.replace(part, "").as_bytes()).unwrap());
                self.sites[to].handle(Input::Stanza(stanza), self.now).unwrap();
            }
        }
        count
    }

    /// Passes a stanza to `site` as if it had arrived on a link.
    pub fn inject(&mut self, site: usize, xml: &str) {
        self.sites[site].handle(Input::Stanza(Stanza::parse(xml.as_bytes()).unwrap()), self.now).unwrap();
        self.wait(1);
    }

    /// Delivers the delayed stanzas.
    pub fn release(&mut self) {
        assert!(!self.delayed.is_empty());
        for (site, xml) in std::mem::take(&mut self.delayed) {
            self.inject(site, &xml);
        }
    }

    /// Lets both ends of the link to the hub notice an outage, and then its end.
    pub fn reconnect(&mut self, ship: usize) {
        self.offline.insert(ship);
        self.sites[ship].probe(&domain(HUB), self.now);
        self.sites[HUB].probe(&domain(ship), self.now);
        self.wait(10);
        self.offline.remove(&ship);
        self.wait(20);
    }

    /// Delivers the last offer to `site` again, as a node does that was cut off from the room's owner for a while.
    pub fn replay_offer(&mut self, site: usize) {
        let offer = self.arrived[site].split_inclusive("</presence>").filter(|xml| xml.contains("<offer")).last();
        let (_, offer) = offer.unwrap().rsplit_once("<presence ").unwrap();
        self.inject(site, &format!("<presence {offer}"));
    }

    /// Takes what the user has received.
    pub fn read(&mut self, (site, name): User) -> String {
        self.inboxes.remove(&(site, connection(name))).unwrap_or_default()
    }

    /// Sends a stanza, and returns what the user receives in the next second.
    pub fn send(&mut self, user: User, xml: &str) -> String {
        self.read(user);
        let event = Event::Stanza { connection: connection(user.1), stanza: Stanza::parse(xml.as_bytes()).unwrap() };
        self.sites[user.0].handle(Input::Gateway(event), self.now).unwrap();
        self.wait(1);
        self.read(user)
    }

    /// `room` is a name on the user's site, or a whole address.
    pub fn join(&mut self, user: User, room: &str) -> String {
        let (site, name) = user;
        let room = if room.contains('@') { room.to_owned() } else { format!("{room}@{}", domain(site)) };
        self.send(user, &format!("<presence to='{room}/{name}{site}'><x xmlns='{}'/></presence>", ns::MUC))
    }

    pub fn leave(&mut self, user: User, room: &str) {
        let (site, name) = user;
        self.send(user, &format!("<presence type='unavailable' to='{room}@{}/{name}{site}'/>", domain(site)));
    }

    pub fn say(&mut self, user: User, room: &str, text: &str) {
        let xml = format!("<message type='groupchat' to='{room}@{}'><body>{text}</body></message>", domain(user.0));
        assert_has(&self.send(user, &xml), text);
    }

    pub fn set_affiliation(&mut self, user: User, room: &str, jid: &str, affiliation: &str) {
        let item = format!("<item jid='{jid}' affiliation='{affiliation}'/>");
        assert_has(&self.query(user, room, ns::MUC_ADMIN, &item), "type='result'");
    }

    /// Submits the configuration form with the field `muc#roomconfig_NAME`.
    pub fn configure(&mut self, user: User, room: &str, name: &str, value: &str) {
        let field = format!("<field var='muc#roomconfig_{name}'><value>{value}</value></field>");
        let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
        assert_has(&self.query(user, room, ns::MUC_OWNER, &form), "type='result'");
    }

    /// The first page of the archive, or the error.
    pub fn archive(&mut self, user: User, room: &str) -> String {
        self.query(user, room, ns::MAM, "")
    }

    pub fn invite(&mut self, user: User, room: &str, invitee: &str) -> String {
        let x = format!("<x xmlns='{}'><invite to='{invitee}'><reason>Tea?</reason></invite></x>", ns::MUC_USER);
        self.send(user, &format!("<message to='{room}@{}'>{x}</message>", domain(user.0)))
    }

    /// Sends an IQ of type `set`.
    pub fn query(&mut self, user: User, room: &str, namespace: &str, children: &str) -> String {
        let query = format!("<query xmlns='{namespace}'>{children}</query>");
        self.send(user, &format!("<iq type='set' id='q' to='{room}@{}'>{query}</iq>", domain(user.0)))
    }

    pub fn room_list(&mut self, user: User) -> String {
        let query = format!("<query xmlns='{}'/>", ns::DISCO_ITEMS);
        let list = self.send(user, &format!("<iq type='get' id='q' to='{}'>{query}</iq>", domain(user.0)));
        assert_has(&list, "type='result'");
        list
    }

    /// Makes the site `from` ask to join a room of the hub, and returns the response.
    pub fn join_as_site(&mut self, from: usize, room: &str) -> String {
        let peering = format!("<peering xmlns='{}' mode='primary' always='true'/>", ns::WARREN_FMUC);
        let children = format!("<fmuc xmlns='{}'>{peering}</fmuc><x xmlns='{}'/>", ns::FMUC, ns::MUC);
        let before = self.arrived[from].len();
        let addresses = format!("from='{room}@{}' to='{room}@{}'", domain(from), domain(HUB));
        self.inject(HUB, &format!("<presence {addresses}>{children}</presence>"));
        self.arrived[from][before..].to_owned()
    }
}
