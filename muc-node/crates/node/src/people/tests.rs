//! Runs a hub and two ships against each other, one step a second.

use std::time::Duration;

use bytes::Bytes;
use warren_model::people::Lookup;
use warren_model::{UnixMs, Vouch};

use super::receiver::Receiver;
use super::*;

const HUB: usize = 0;
const SHIP: usize = 1;
const TUG: usize = 2;
const START: Now = Now { mono: Duration::ZERO, wall: UnixMs(0) };
const USERS: [&str; 3] = ["hq.lit", "ship.lit", "tug.lit"];
const ROOMS: [&str; 3] = ["rooms.hq.lit", "rooms.ship.lit", "rooms.tug.lit"];

fn list(users: &str, count: usize) -> List {
    let header = Header {
        users: users.into(),
        name: Some(users.to_uppercase().into()),
        coverage: Coverage::All,
        ..Header::default()
    };
    List { header, names: (0..count).map(|n| (format!("user{n}"), format!("User <{n}>"))).collect() }
}

#[derive(Default)]
struct Member {
    site: Site,
    own: List,
    received: PeerLists,
    exchange: Exchange,
    is_offline: bool,
}

struct Fleet {
    members: [Member; 3],
    now: Now,
    requests: Vec<Bytes>,
}

fn index_of(address: Option<&jid::Jid>) -> usize {
    ROOMS.iter().position(|rooms| *rooms == address.unwrap().as_str()).unwrap()
}

impl Fleet {
    fn new() -> Self {
        let members = [HUB, SHIP, TUG].map(|index| {
            let mut member = Member { own: list(USERS[index], 600), ..Member::default() };
            member.site.domain = ROOMS[index].into();
            member.site.home_domains.insert(USERS[index].into());
            for other in if index == HUB { vec![SHIP, TUG] } else { vec![HUB] } {
                let vouch = if other == HUB { Vouch::Any } else { Vouch::Domains([USERS[other].into()].into()) };
                let peer =
                    PeerConfig { domain: ROOMS[other].into(), vouch, shares_people: true, ..PeerConfig::default() };
                member.site.peers.insert(peer.domain.clone(), peer);
            }
            member
        });
        let mut fleet = Self { members, now: START, requests: Vec::new() };
        fleet.settle();
        fleet.assert_current();
        fleet
    }

    /// Returns the number of people that have crossed the links.
    fn settle(&mut self) -> usize {
        self.requests.clear();
        for _ in 0..40 {
            self.step();
        }
        let sent = self.requests.len();
        self.step();
        assert_eq!(self.requests.len(), sent, "the exchange has not ended");
        self.requests.iter().map(|request| String::from_utf8_lossy(request).matches(" User ").count()).sum()
    }

    /// The requests of one step cross each other.
    fn step(&mut self) {
        self.now = Now { mono: self.now.mono + Duration::from_secs(1), wall: UnixMs(self.now.wall.0 + 1000) };
        let online = ROOMS.iter().zip(&self.members).filter(|(_, member)| !member.is_offline);
        let reachable: std::collections::BTreeSet<Box<str>> = online.map(|(rooms, _)| (*rooms).into()).collect();
        let mut requests = Vec::new();
        for Member { site, own, received, exchange, .. } in self.members.iter_mut().filter(|it| !it.is_offline) {
            exchange.view.reachable.clone_from(&reachable);
            exchange.view.members = site.peers.keys().cloned().collect();
            exchange.update_links(received, site, self.now);
            site.people = Arc::new(People { sites: policy::accepted(received, site) });
            exchange.update_exports(own, received, site);
            requests.extend(site.peers.values().filter_map(|peer| exchange.poll(&site.domain, peer, self.now)));
        }
        let replies: Vec<_> = requests.iter().filter_map(|request| self.deliver(request)).collect();
        for reply in replies {
            self.deliver(&reply);
        }
        self.requests.extend(requests);
    }

    fn deliver(&mut self, stanza: &[u8]) -> Option<Bytes> {
        let stanza = Stanza::parse(stanza).unwrap();
        let member = &mut self.members[index_of(stanza.head.to.as_ref())];
        assert!(accepts(&stanza, &member.site));
        let peer = &member.site.peers[ROOMS[index_of(stanza.head.from.as_ref())]];
        if stanza.head.type_.is_iq_request() {
            return member.exchange.handle_request(peer, &stanza, &mut member.received, self.now);
        }
        member.exchange.handle_response(peer, &stanza);
        None
    }

    fn restart(&mut self, index: usize) {
        self.members[index].exchange = Exchange::default();
    }

    fn person(&self, index: usize, address: &str) -> Lookup<'_> {
        self.members[index].site.people.person(&address.parse().unwrap())
    }

    #[track_caller]
    fn assert_current(&self) {
        for member in &self.members {
            for origin in self.members.iter().filter(|origin| origin.site.domain != member.site.domain) {
                let copy = &member.site.people.sites[&origin.site.domain];
                assert_eq!(Header { hops: 0, version: 0, ..copy.header.clone() }, origin.own.header);
                assert!(copy.names == origin.own.names, "{} at {}", origin.site.domain, member.site.domain);
            }
        }
    }
}

#[test]
fn reconnection_sends_nothing_and_a_restart_only_the_changes() {
    let mut fleet = Fleet::new();
    for is_offline in [true, false] {
        fleet.members[TUG].is_offline = is_offline;
        fleet.settle();
        assert_eq!(fleet.requests.len(), 0);
    }
    fleet.restart(TUG);
    fleet.settle();
    assert_eq!(fleet.requests.len(), 2);

    fleet.members[TUG].is_offline = true;
    fleet.members[SHIP].own.names.insert("new", "User New");
    assert_eq!(fleet.settle(), 1);
    fleet.restart(HUB);
    fleet.members[TUG].is_offline = false;
    assert_eq!(fleet.settle(), 1);
    fleet.assert_current();
}

#[test]
fn lists_converge_after_a_restore_of_any_site() {
    for index in [HUB, SHIP] {
        let mut fleet = Fleet::new();
        let backup = (fleet.members[index].own.clone(), fleet.members[index].received.clone());
        for member in &mut fleet.members {
            member.own.names.remove("user1");
            member.own.names.insert("user2", "User Renamed");
        }
        fleet.settle();
        (fleet.members[index].own, fleet.members[index].received) = backup;
        fleet.restart(index);
        // A restored hub discards the outdated lists of both ships.
        let discarded = if index == HUB { 2 * 599 } else { 0 };
        assert!(fleet.settle() < discarded + 100);
        fleet.assert_current();
    }
}

#[test]
fn restored_hub_neither_relays_nor_keeps_an_erased_person_of_an_offline_ship() {
    let mut fleet = Fleet::new();
    let backup = fleet.members[HUB].received.clone();
    fleet.members[SHIP].own.names.remove("user1");
    fleet.members[SHIP].own.names.insert("new", "User New");
    fleet.settle();
    fleet.members[SHIP].is_offline = true;
    fleet.members[HUB].received = backup;
    for _ in 0..2 {
        fleet.restart(HUB);
        assert_eq!(fleet.settle(), 0);
        assert_eq!(fleet.person(TUG, "user1@ship.lit"), Lookup::Missing);
        assert_eq!(fleet.person(TUG, "new@ship.lit"), Lookup::Found("User New"));
        assert_eq!(fleet.person(HUB, "user1@ship.lit"), Lookup::Unknown);
    }
    // The list equals the backup again, and the hub's clock is behind.
    fleet.members[SHIP].own = list(USERS[SHIP], 600);
    fleet.now.wall = START.wall;
    fleet.members[SHIP].is_offline = false;
    fleet.settle();
    fleet.assert_current();
}

#[test]
fn restarted_hub_relays_an_erasure_of_an_offline_ship() {
    let mut fleet = Fleet::new();
    fleet.members[TUG].is_offline = true;
    fleet.members[SHIP].own.names.remove("user1");
    fleet.settle();
    fleet.members[SHIP].is_offline = true;
    fleet.members[TUG].is_offline = false;
    fleet.restart(HUB);
    fleet.settle();
    fleet.assert_current();
}

#[test]
fn later_version_at_a_peer_does_not_discard_a_list_that_its_site_has_confirmed() {
    let mut fleet = Fleet::new();
    fleet.members[SHIP].is_offline = true;
    let copy = fleet.members[TUG].received.get_mut(ROOMS[HUB]).unwrap().get_mut(ROOMS[SHIP]).unwrap();
    copy.header.version += 1000;
    copy.names.remove("user1");
    fleet.restart(TUG);
    fleet.settle();
    fleet.assert_current();
}

#[test]
fn version_from_the_far_future_is_ignored() {
    let mut fleet = Fleet::new();
    fleet.members[SHIP].is_offline = true;
    fleet.members[TUG].received.get_mut(ROOMS[HUB]).unwrap().get_mut(ROOMS[SHIP]).unwrap().header.version = u32::MAX;
    fleet.members[HUB].own.names.insert("new", "User New");
    fleet.restart(HUB);
    fleet.settle();
    assert!(fleet.members[HUB].received[ROOMS[SHIP]][ROOMS[SHIP]].header.version < u32::MAX);
    assert!(matches!(fleet.person(HUB, "user1@ship.lit"), Lookup::Found(_)));
}

#[test]
fn cold_start_on_a_slow_link_carries_only_the_name_of_the_peer() {
    let mut fleet = Fleet::new();
    let peer = fleet.members[HUB].site.peers.get_mut(ROOMS[TUG]).unwrap();
    peer.slow = true;
    peer.timers = warren_model::PeerTimers::SLOW;
    fleet.members[TUG].received.clear();
    fleet.restart(TUG);
    for _ in 0..30 {
        fleet.step();
    }
    let people = &fleet.members[TUG].site.people;
    assert_eq!(people.sites.len(), 1);
    assert_eq!(people.site_name(ROOMS[HUB]), "HQ.LIT");
    assert_eq!(fleet.settle(), 1200);
    fleet.assert_current();
}

#[test]
fn rebuilt_hub_leaves_a_ship_the_list_of_an_offline_one() {
    let mut fleet = Fleet::new();
    fleet.members[TUG].is_offline = true;
    fleet.members[HUB].received.clear();
    fleet.restart(HUB);
    assert_eq!(fleet.settle(), 600);
    assert_eq!(fleet.person(SHIP, "user1@tug.lit"), Lookup::Found("User <1>"));
    fleet.members[TUG].is_offline = false;
    assert_eq!(fleet.settle(), 600);
    fleet.assert_current();
}

#[test]
fn delayed_update_does_not_restore_an_erased_person() {
    let mut fleet = Fleet::new();
    fleet.members[SHIP].own.names.insert("new", "User New");
    fleet.restart(SHIP);
    fleet.settle();
    let delayed = fleet.requests.clone();
    fleet.members[SHIP].own.names.remove("new");
    fleet.settle();
    for request in delayed {
        fleet.deliver(&request);
    }
    fleet.settle();
    assert_eq!(fleet.person(TUG, "new@ship.lit"), Lookup::Missing);
}

#[test]
fn either_end_of_a_link_can_withdraw_its_consent() {
    for (index, peer) in [(HUB, SHIP), (SHIP, HUB)] {
        let mut fleet = Fleet::new();
        fleet.members[index].site.peers.get_mut(ROOMS[peer]).unwrap().shares_people = false;
        assert_eq!(fleet.settle(), 0);
        for (reader, origin) in [(HUB, SHIP), (TUG, SHIP), (SHIP, HUB), (SHIP, TUG)] {
            assert_eq!(fleet.person(reader, &format!("user1@{}", USERS[origin])), Lookup::Unknown);
            assert_eq!(fleet.members[reader].site.people.site_name(ROOMS[origin]), USERS[origin].to_uppercase());
        }
        fleet.members[index].site.peers.get_mut(ROOMS[peer]).unwrap().shares_people = true;
        fleet.settle();
        fleet.assert_current();
    }
}

#[test]
fn peer_cannot_add_or_rename_the_people_or_the_name_of_another_site() {
    let mut fleet = Fleet::new();
    let hub = &mut fleet.members[HUB];
    hub.received.remove(ROOMS[TUG]);
    for (rooms, users) in [
        ("rooms.tug.lit", "tug.lit"),
        ("rooms.tug.lit", "ship.lit"),
        ("tug.lit", "ship.lit"),
        ("hq.lit", "ship.lit"),
        ("rooms.hq.lit", "ship.lit"),
        ("rooms.ship.lit", "tug.lit"),
        ("rooms.ship.lit", "hq.lit"),
        ("rooms.other.lit", "other.lit"),
        ("rooms.other.lit", "ship.lit"),
    ] {
        hub.received.insert(ROOMS[SHIP].into(), [(rooms.into(), list(users, 1))].into());
        assert!(policy::accepted(&hub.received, &hub.site).is_empty(), "{rooms} {users}");
    }
    let from_hub = [(ROOMS[HUB].into(), [("rooms.other.lit".into(), list("ship.lit", 1))].into())].into();
    assert!(policy::accepted(&from_hub, &fleet.members[SHIP].site).is_empty());
}

#[test]
fn site_that_takes_the_name_or_the_domain_of_another_is_shown_with_its_domain() {
    let mut people = People::default();
    for (index, name) in ["Head office", "HEAD-Office", "hq.lit"].into_iter().enumerate() {
        people.sites.entry(ROOMS[index].into()).or_insert(list(USERS[index], 0)).header.name = Some(name.into());
    }
    policy::disambiguate(&mut people.sites, ROOMS[HUB]);
    assert_eq!(
        ROOMS.map(|rooms| people.site_name(rooms)),
        ["Head office", "HEAD-Office (ship.lit)", "hq.lit (tug.lit)"]
    );
}

#[test]
fn refused_list_is_deleted_and_not_repeated() {
    let mut fleet = Fleet::new();
    fleet.members[SHIP].own.names.insert("user1", "\u{202e}");
    fleet.settle();
    assert_eq!(fleet.person(HUB, "user2@ship.lit"), Lookup::Unknown);
    fleet.members[SHIP].own.names.remove("user1");
    fleet.settle();
    fleet.assert_current();
}

#[test]
fn receiver_refuses_invalid_oversized_and_unwanted_lists() {
    let is_stored = |lines: &str, other_sites: usize, other: &List, shares_people| {
        let payload = format!("<people xmlns='{}'>@a 0 all 1 b\n{lines}</people>", ns::WARREN_FMUC);
        let content = warren_xmpp::Content::parse(payload.as_bytes()).unwrap();
        let mut lists = (0..other_sites).map(|n| (format!("site{n}").into(), other.clone())).collect();
        let peer = PeerConfig { shares_people, ..PeerConfig::default() };
        let request = content.iter().next().unwrap();
        matches!(Receiver::new(0).handle("@AAAA", &request, &mut lists, &peer, START), Ok(None))
    };
    let empty = List::default();
    assert!(is_stored("sam Sam", 255, &empty, true));
    assert!(!is_stored("sam Sam", 256, &empty, true));
    assert!(!is_stored("sam Sam", 200, &list("c", 1000), true));
    assert!(!is_stored("sam Sam", 0, &empty, false));
    let oversized: Vec<_> = (0..2000).map(|n| format!("{n:01000}")).collect();
    for lines in [
        "sam@hq.lit Sam",
        "Sam Sam",
        "/0 0",
        ":?",
        "@c 0 all 1 .",
        "@c 0 all 1 d \u{202e}",
        &format!("sam {}", "a".repeat(65)),
    ] {
        assert!(!is_stored(lines, 0, &empty, true), "{lines}");
    }
    assert!(wire::Update { lines: oversized, ..wire::Update::default() }.apply(Some(list("c", 0))).is_none());
}
