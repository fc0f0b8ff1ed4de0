//! A hub and three ships in memory. Each site has the direct users `ann` and `bob`, and the administrator `root`.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use warren_model::{
    Affiliation, ClientsConfig, FilesConfig, PeerConfig, PeerRooms, RoomConfig, RoomCreation, RoomRows, Vouch,
};
use warren_node::Input;
use warren_store::Model;
use warren_testkit::memory::{Links, Network, to_xml};
use warren_xmpp::direct::{ConnectionId, Delivery, Event, resource};
use warren_xmpp::{Stanza, ns};

use crate::federation::world::domain;

pub const HUB: usize = 0;
const SITES: usize = 4;
const NAMES: [&str; 3] = ["ann", "bob", "root"];

/// A site and a name.
pub type User = (usize, &'static str);

pub struct Fleet {
    network: Network,
    /// The site to which the ships are connected.
    pub hub: usize,
    /// Applies to a site from its next [`Self::set_peer`].
    pub files: Option<FilesConfig>,
    inboxes: BTreeMap<(usize, ConnectionId), String>,
}

impl Deref for Fleet {
    type Target = Network;

    fn deref(&self) -> &Network {
        &self.network
    }
}

impl DerefMut for Fleet {
    fn deref_mut(&mut self) -> &mut Network {
        &mut self.network
    }
}

fn connection(name: &str) -> ConnectionId {
    ConnectionId(NAMES.iter().position(|known| *known == name).unwrap() as u64)
}

fn address(site: usize, room: &str) -> jid::BareJid {
    format!("{room}@{}", domain(site)).parse().unwrap()
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part} is not in {text}");
}

impl Fleet {
    /// Starts the sites with `nodes` nodes each.
    pub fn new(nodes: usize) -> Self {
        let mut fleet = Self { network: Network::new(Links::Instant), hub: HUB, files: None, inboxes: BTreeMap::new() };
        for site in 0..SITES {
            fleet.add_site(&format!("s{site}.lit"), nodes);
            fleet.install(site);
        }
        fleet
    }

    /// Starts a site with an empty store.
    pub fn reinstall(&mut self, site: usize) {
        self.sites[site].store().restore(Model::default());
        self.network.restart(site);
        self.install(site);
    }

    fn install(&mut self, site: usize) {
        for other in (0..SITES).filter(|other| (*other == HUB) != (site == HUB)) {
            self.set_peer(site, other, |_| {});
        }
        self.log_in(site);
    }

    pub fn restart(&mut self, site: usize) {
        self.network.restart(site);
        self.log_in(site);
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
                self.handle(site, Input::Gateway(event));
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
        let mut service = self.service(site);
        service.files.clone_from(&self.files);
        service.room_creation = RoomCreation::HomeUsers;
        service.staff.admins.insert(format!("root@{home}").parse().unwrap());
        service.clients = Some(ClientsConfig::new(home.as_str()));
        self.apply(site, service, vec![peer], Vec::new());
    }

    /// Allows remote owners and users' rooms for all sites on both ends of a ship's link.
    pub fn allow_owners(&mut self, ship: usize) {
        for (site, other) in [(HUB, ship), (ship, HUB)] {
            self.set_peer(site, other, |peer| {
                peer.remote_owners = true;
                peer.shares_public_rooms = true;
            });
        }
    }

    pub fn affiliation(&mut self, site: usize, room: &str, user: &str) -> Affiliation {
        let rows = self.stored(site, room).unwrap().affiliations;
        rows.iter().find(|row| row.jid.as_str() == user).map_or_default(|row| row.value)
    }

    /// Applies or deletes a FederatedRoom, and waits three seconds.
    pub fn declare(&mut self, site: usize, room: &str, config: impl Into<Option<RoomConfig>>) {
        let jid = address(site, room);
        self.on(site, |site, now| site.declare(&jid, config.into(), now));
        self.wait(3);
    }

    /// Deletes a FederatedRoom with `deletionPolicy: Retain`, and waits three seconds.
    pub fn retain(&mut self, site: usize, room: &str) {
        let jid = address(site, room);
        self.on(site, |site, now| site.retain(&jid, now));
        self.wait(3);
    }

    pub fn stored(&mut self, site: usize, room: &str) -> Option<RoomRows> {
        self.room_rows(site, &address(site, room))
    }

    /// The stanzas that a site has received from other sites.
    pub fn arrived(&self, site: usize) -> String {
        self.carried_to[site].iter().map(to_xml).collect()
    }

    pub fn arrived_anywhere(&self) -> String {
        (0..SITES).map(|site| self.arrived(site)).collect()
    }

    /// The payloads of the whole room log.
    pub fn log(&mut self, site: usize, room: &str) -> String {
        self.room_log(site, &address(site, room)).iter().map(|row| String::from_utf8_lossy(&row.payload)).collect()
    }

    /// What `status` would say about a site's peerings.
    pub fn problems(&self, site: usize) -> String {
        let nodes = || self.sites[site].nodes();
        let detached = nodes().flat_map(warren_node::Node::detached_copies).map(|room| format!("{room} is detached"));
        nodes().flat_map(warren_node::Node::peerings).map(|it| it.reason.to_string()).chain(detached).collect()
    }

    pub fn wait(&mut self, seconds: u32) {
        self.advance(Duration::from_secs(seconds.into()));
        // The notification of an urgent message goes to each member's own address.
        self.to_users.retain(|stanza| !to_xml(stanza).contains("'Urgency'"));
        assert!(self.to_users.is_empty(), "no link carries {:?}", self.to_users);
        let hub = self.hub;
        for ship in (1..SITES).filter(|site| *site != hub) {
            for stanza in std::mem::take(&mut self.sent[ship]) {
                assert!(
                    [Some(HUB), Some(hub)].contains(&self.recipient_site(&stanza)),
                    "no link carries {}",
                    to_xml(&stanza)
                );
            }
        }
        for (site, delivery) in self.network.deliveries.drain(..) {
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
    }

    /// Passes a stanza to `site` as if it had arrived on a link.
    pub fn inject(&mut self, site: usize, xml: &str) {
        self.network.inject(site, xml);
        self.wait(1);
    }

    /// Delivers the delayed stanzas.
    pub fn release(&mut self) {
        assert!(!self.delayed.is_empty());
        for (site, xml) in std::mem::take(&mut self.delayed) {
            self.inject(site, &xml);
        }
    }

    /// Lets both ends of the link to the hub notice an outage.
    pub fn cut_off(&mut self, ship: usize) {
        self.offline.insert(ship);
        self.probe(ship, HUB);
        self.probe(HUB, ship);
        self.wait(10);
    }

    /// Like [`Self::cut_off`], and then ends the outage.
    pub fn reconnect(&mut self, ship: usize) {
        self.cut_off(ship);
        self.offline.remove(&ship);
        self.wait(20);
    }

    /// Delivers the last offer to `site` again, as a node does that was cut off from the room's owner for a while.
    pub fn replay_offer(&mut self, site: usize) {
        let arrived = self.arrived(site);
        let offer = arrived.split_inclusive("</presence>").filter(|xml| xml.contains("<offer")).last();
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
        self.handle(user.0, Input::Gateway(event));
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
        assert_has(&self.submit(user, room, &[(&format!("muc#roomconfig_{name}"), value)]), "type='result'");
    }

    pub fn submit(&mut self, user: User, room: &str, fields: &[(&str, &str)]) -> String {
        let fields: Vec<_> =
            fields.iter().map(|(var, value)| format!("<field var='{var}'><value>{value}</value></field>")).collect();
        self.query(
            user,
            room,
            ns::MUC_OWNER,
            &format!("<x xmlns='jabber:x:data' type='submit'>{}</x>", fields.concat()),
        )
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
        let peering = format!("<peering xmlns='{}' protocol='1' mode='primary' always='true'/>", ns::WARREN_FMUC);
        let children = format!("<fmuc xmlns='{}'>{peering}</fmuc><x xmlns='{}'/>", ns::FMUC, ns::MUC);
        let before = self.arrived(from).len();
        let addresses = format!("from='{room}@{}' to='{room}@{}'", domain(from), domain(HUB));
        self.inject(HUB, &format!("<presence {addresses}>{children}</presence>"));
        self.arrived(from)[before..].to_owned()
    }
}
