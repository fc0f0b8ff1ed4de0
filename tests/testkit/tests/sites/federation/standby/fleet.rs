//! A hub, its standby and ships in memory, with the room `ops`.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use jid::BareJid;
use warren_model::{
    FilesConfig, PeerConfig, PeerRooms, PeerTimers, PeeringStatus, RecoveryRequest, RoomConfig, RoomCreation,
    ServiceConfig, StandbyRole, Vouch,
};
use warren_node::Input;
use warren_node::admin::{Command, Response, RoomCommand};
use warren_store::Model;
use warren_testkit::memory::{Links, Network, to_xml};
use warren_xmpp::ns;

use crate::federation::files::fleet::{BASE_URL, File};
use crate::federation::world::domain;

pub const HUB: usize = 0;
pub const STANDBY: usize = 1;
pub const A: usize = 2;
pub const B: usize = 3;
pub const SLOW: Links = Links::Compact { bits_per_second: 9600, round_trip: Duration::from_secs(1) };

pub struct Fleet {
    network: Network,
    config: RoomConfig,
    said: Vec<String>,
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

pub fn ops(site: usize) -> BareJid {
    format!("ops@{}", domain(site)).parse().unwrap()
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part} is not in {text}");
}

#[track_caller]
pub fn assert_lacks(text: &str, part: &str) {
    assert!(!text.contains(part), "{part} is in {text}");
}

impl Fleet {
    pub fn new() -> Self {
        Self::with(Links::Instant, 2, RoomConfig::default())
    }

    /// The user `ann` of each site but the standby tries to join.
    pub fn with(links: Links, ships: usize, config: RoomConfig) -> Self {
        Self::with_nodes(1, links, ships, config)
    }

    pub fn with_nodes(nodes: usize, links: Links, ships: usize, config: RoomConfig) -> Self {
        let mut fleet = Self { network: Network::new(links), config, said: Vec::new() };
        let sites = 0..A + ships;
        sites.clone().for_each(|site| fleet.add_site(&format!("s{site}.lit"), nodes));
        sites.clone().rev().for_each(|site| fleet.configure(site, |_, _| {}));
        fleet.wait(20);
        sites.filter(|site| *site != STANDBY).for_each(|site| fleet.join(site, "ann"));
        fleet.wait(40);
        fleet
    }

    /// Applies a site's manifests, and calls `change` for each of its peers.
    pub fn configure(&mut self, site: usize, change: impl Fn(&mut ServiceConfig, &mut PeerConfig)) {
        let mut service = ServiceConfig {
            files: Some(FilesConfig::new(BASE_URL)),
            room_creation: RoomCreation::HomeUsers,
            ..self.service(site)
        };
        let others = (0..self.sites.len()).filter(|other| *other != site && site.min(*other) < A);
        let mut peers: Vec<_> = others.map(|other| self.peer_on(site, other)).collect();
        for peer in &mut peers {
            change(&mut service, peer);
        }
        let rooms = Vec::from_iter((site == HUB).then(|| (ops(HUB), self.config.clone())));
        self.apply(site, service, peers, rooms);
    }

    fn peer_on(&self, site: usize, other: usize) -> PeerConfig {
        let mut peer = self.peer(other);
        peer.offers_rooms = site == HUB;
        peer.subscribe = other == HUB;
        peer.shares_user_rooms = site.min(other) == HUB;
        peer.standby = match (site, other) {
            (HUB, STANDBY) => Some(StandbyRole::Standby { addresses: vec!["s1.lit:5269".into()] }),
            (STANDBY, HUB) => Some(StandbyRole::Primary),
            (STANDBY, _) => Some(StandbyRole::Ship),
            (_, STANDBY) => Some(StandbyRole::StandbyOf { hub: domain(HUB).into() }),
            _ => None,
        };
        if other < A {
            peer.rooms = PeerRooms::Listed;
        }
        if other < site {
            peer.vouch = Vouch::Any;
        }
        if matches!(self.links, Links::Compact { .. }) && site.max(other) >= A {
            peer.slow = true;
            peer.presence_summary = true;
            peer.timers = PeerTimers::SLOW;
        }
        peer
    }

    pub fn declare(&mut self, config: RoomConfig) {
        self.config = config.clone();
        self.on(HUB, |site, now| site.declare(&ops(HUB), Some(config), now));
        self.wait(3);
    }

    pub fn wait(&mut self, seconds: u64) {
        self.advance(Duration::from_secs(seconds));
    }

    /// Cuts a link, and lets both ends notice that.
    pub fn sever(&mut self, a: usize, b: usize) {
        self.cut(a, b, Duration::MAX);
        self.close_connection(a, b);
        for (site, other) in [(a, b), (b, a)] {
            self.report(site, || Input::Unreachable(domain(other).into()));
        }
    }

    /// Cuts the hub off, and waits for the failover.
    pub fn lose_hub(&mut self) {
        (STANDBY..self.sites.len()).for_each(|site| self.sever(HUB, site));
        self.wait(20);
    }

    /// Ends all outages, and waits for the return to the hub.
    pub fn reconnect(&mut self) {
        self.outages.clear();
        self.offline.clear();
        self.wait(100);
    }

    /// Restarts a site on another store. A hub recovers from its peers.
    pub fn replace_store(&mut self, site: usize, store: Model) {
        self.sites[site].store().restore(store);
        self.restart(site);
        let request = (site == HUB).then(|| RecoveryRequest { id: "1".into(), ..RecoveryRequest::default() });
        self.configure(site, |service, _| service.recovery.clone_from(&request));
    }

    pub fn join(&mut self, site: usize, name: &str) {
        let addresses = format!("from='{name}@s{site}.lit/r' to='{}/{name}{site}'", ops(site));
        self.inject(site, &format!("<presence {addresses}><x xmlns='{}'/></presence>", ns::MUC));
        self.wait(1);
    }

    pub fn write(&mut self, site: usize, name: &str, text: &str) {
        let addresses = format!("from='{name}@s{site}.lit/r' to='{}'", ops(site));
        self.inject(site, &format!("<message type='groupchat' {addresses}><body>{text}</body></message>"));
    }

    /// Sends a message that every site must store in the end, and returns its text.
    pub fn say(&mut self, site: usize) -> String {
        let text = format!("[{} from {site}]", self.said.len());
        self.write(site, "ann", &text);
        self.said.push(text.clone());
        self.wait(1);
        text
    }

    pub fn post(&mut self, site: usize) -> File {
        let seed = self.rng.below(u64::MAX);
        let file = File::upload(&mut self.sites[site], &format!("ann@s{site}.lit"), seed, &[3000]);
        self.write(site, "ann", &file.url());
        file
    }

    pub fn command(&mut self, site: usize, command: RoomCommand) -> Response {
        self.admin(site, Command::Room(ops(site), command)).unwrap()
    }

    /// The payloads of the whole room log.
    pub fn log(&mut self, site: usize) -> String {
        self.room_log(site, &ops(site)).iter().map(|row| String::from_utf8_lossy(&row.payload)).collect()
    }

    pub fn shown_to(&self, site: usize, name: &str) -> String {
        let user = format!("{name}@s{site}.lit/r");
        self.to_users
            .iter()
            .filter(|it| it.head.to.as_ref().is_some_and(|to| to.as_str() == user))
            .map(to_xml)
            .collect()
    }

    /// The stanzas that the links have carried to and from a site.
    pub fn traffic(&self, site: usize) -> String {
        let domain = domain(site);
        let outbound =
            self.carried_to.iter().flatten().filter(|it| it.head.from.as_ref().unwrap().domain().as_str() == domain);
        self.carried_to[site].iter().chain(outbound).map(|stanza| to_xml(stanza) + "\n").collect()
    }

    pub fn peerings(&self, site: usize) -> Vec<(BareJid, PeeringStatus)> {
        self.sites[site].nodes().flat_map(warren_node::Node::peerings).map(|it| (it.peer.clone(), it.state)).collect()
    }

    /// Checks that all sites are joined only to the hub, and have each message once.
    #[track_caller]
    pub fn assert_settled(&mut self) {
        for site in 0..self.sites.len() {
            if site != HUB {
                assert_eq!(self.peerings(site), [(ops(HUB), PeeringStatus::Joined)], "site {site}");
            }
            let log = self.log(site);
            for text in &self.said {
                assert_eq!(log.matches(text).count(), 1, "{text} on site {site}");
            }
        }
    }
}
