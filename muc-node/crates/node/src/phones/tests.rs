//! Three equal sites on a network that loses, repeats and reorders stanzas, with seeded crashes and restores.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use warren_model::phone::{Phone, Subscription, Topic, TopicState, next_version};
use warren_model::{Epoch, PeerConfig, UnixMs};

use super::exchange::MAX_PHONES;
use super::*;
use crate::fleet::Term;

const DOMAINS: [&str; 3] = ["rooms.east.lit", "rooms.west.lit", "rooms.north.lit"];
const STEP: Duration = Duration::from_millis(500);
/// It exceeds the longest backoff.
const SETTLING_STEPS: usize = 200;
const LOWEST_STANZA_LIMIT: usize = 10_000;

fn subscribed(user: &str, version: UnixMs) -> Topic {
    let topic = format!("warren-{}", version.0);
    let subscription = Subscription { user: user.to_owned(), topic, is_adopted: false, check: None };
    Topic { version, state: TopicState::Live(Box::new(subscription)), scope: String::new() }
}

fn merge_into(store: &mut Phones, phones: &Phones) {
    for (key, phone) in phones {
        let stored = store.entry(key.clone()).or_default();
        *stored = stored.merged(phone);
    }
}

#[derive(Default)]
struct Member {
    site: Site,
    store: Phones,
    backup: Phones,
    exchange: Exchange,
    epoch: Epoch,
}

impl Member {
    fn restart(&mut self) {
        self.epoch.0 += 1;
        self.exchange = Exchange::default();
        self.exchange.merge_stored(self.store.clone());
    }

    fn write(&mut self, phones: &Phones) {
        merge_into(&mut self.store, phones);
        self.exchange.merge_stored(phones.keys().map(|key| (key.clone(), self.store[key].clone())).collect());
    }
}

struct World {
    members: [Member; 3],
    in_flight: Vec<Bytes>,
    /// The site whose link to the next one is cut.
    cut: Option<usize>,
    is_lossy: bool,
    random: u64,
    now: Now,
    sent: Vec<Bytes>,
}

impl World {
    fn new(seed: u64) -> Self {
        let members = DOMAINS.map(|own| {
            let peer = |domain: &str| PeerConfig { domain: domain.into(), is_equal: true, ..PeerConfig::default() };
            let peers = DOMAINS.into_iter().filter(|other| *other != own).map(|other| (other.into(), peer(other)));
            Member { site: Site { domain: own.into(), peers: peers.collect(), ..Site::default() }, ..Member::default() }
        });
        let now = Now::default();
        Self { members, in_flight: Vec::new(), cut: None, is_lossy: false, random: seed, now, sent: Vec::new() }
    }

    /// A linear congruential generator with Knuth's constants.
    fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.random >> 33).unwrap() % limit
    }

    fn change(&mut self, site: usize, user: &str, change: impl FnOnce(&mut Phone, UnixMs)) {
        let mut phone = self.members[site].store.get(user).cloned().unwrap_or_default();
        change(&mut phone, self.now.wall);
        self.members[site].write(&[(user.to_owned(), phone)].into());
    }

    fn subscribe(&mut self, site: usize, user: &str) {
        self.change(site, user, |phone, now| {
            let known = phone.topic.as_ref().map_or_default(|topic| topic.version);
            phone.topic = Some(subscribed(user, next_version(known, now)));
        });
    }

    fn end(&mut self, site: usize, user: &str) {
        self.change(site, user, |phone, _| phone.topic.iter_mut().for_each(|topic| topic.state = TopicState::Ended));
    }

    fn act(&mut self) {
        let site = self.below(DOMAINS.len());
        let user = format!("user{}", self.below(60));
        match self.below(60) {
            0..12 => self.subscribe(site, &user),
            12..18 => self.end(site, &user),
            18..22 => self.change(site, &user, |phone, now| phone.barred.set(!phone.barred.is_set(), now)),
            22 => self.members[site].restart(),
            23 => self.members[site].epoch.0 += 1,
            24 => self.members[site].backup = self.members[site].store.clone(),
            25 => {
                self.members[site].store = self.members[site].backup.clone();
                self.members[site].restart();
            }
            26 => {
                self.members[site].store.clear();
                self.members[site].restart();
            }
            27 => self.cut = Some(site),
            28 => self.cut = None,
            _ => {}
        }
    }

    fn step(&mut self) {
        self.now = Now { mono: self.now.mono + STEP, wall: self.now.wall.plus(STEP) };
        let reachable: BTreeSet<Box<str>> = DOMAINS.into_iter().map(Into::into).collect();
        for index in 0..DOMAINS.len() {
            let is_store_slow = self.is_lossy && self.below(2) == 0;
            let member = &mut self.members[index];
            if !is_store_slow {
                member.write(&member.exchange.unstored());
            }
            let term = Term { epoch: member.epoch, nodes: BTreeSet::new() };
            member.exchange.update_links(Some(term), &member.site, &reachable, self.now);
            for (_, request) in member.exchange.poll(&member.site, self.now) {
                assert!(request.len() < LOWEST_STANZA_LIMIT, "{} bytes", request.len());
                self.sent.push(request.clone());
                self.in_flight.push(request);
            }
        }
        for stanza in std::mem::take(&mut self.in_flight) {
            match if self.is_lossy { self.below(10) } else { usize::MAX } {
                0 => {}
                1..4 => self.in_flight.push(stanza),
                4 => {
                    self.deliver(&stanza);
                    self.in_flight.push(stanza);
                }
                _ => self.deliver(&stanza),
            }
        }
    }

    fn deliver(&mut self, stanza: &[u8]) {
        let stanza = Stanza::parse(stanza).unwrap();
        let index_of = |jid: &jid::Jid| DOMAINS.iter().position(|domain| *domain == jid.as_str()).unwrap();
        let from = index_of(stanza.head.from.as_ref().unwrap());
        let to = index_of(stanza.head.to.as_ref().unwrap());
        assert!(accepts(&stanza, &self.members[to].site));
        if self.cut.is_none_or(|cut| [from, to].contains(&((cut + 2) % DOMAINS.len()))) {
            self.in_flight.extend(self.members[to].exchange.handle(&stanza));
        }
    }

    fn settle(&mut self) {
        self.is_lossy = false;
        (0..SETTLING_STEPS).for_each(|_| self.step());
    }
}

#[test]
fn sites_agree_on_everything_that_a_store_still_has_even_across_a_cut_link() {
    for seed in 0..40 {
        let mut world = World::new(seed);
        for round in 0..3 {
            world.is_lossy = true;
            for _ in 0..120 {
                world.act();
                world.step();
            }
            let mut surviving = Phones::new();
            world.members.iter().for_each(|member| merge_into(&mut surviving, &member.store));
            world.settle();
            let agreed = &world.members[0].store;
            merge_into(&mut surviving, agreed);
            assert!(surviving == *agreed, "seed {seed}, round {round}: a change was lost");
            for member in &world.members {
                assert!(member.store == *agreed, "seed {seed}, round {round}: {} differs", member.site.domain);
                assert!(member.exchange.is_current(), "seed {seed}, round {round}");
            }
        }
        world.cut = None;
        world.settle();
        world.sent.clear();
        world.settle();
        assert!(world.sent.is_empty(), "seed {seed}: an idle link carries requests");
    }
}

#[test]
fn restored_site_neither_revives_an_ended_topic_nor_ends_a_later_one() {
    let mut world = World::new(0);
    world.subscribe(0, "ann");
    world.subscribe(0, "bob");
    world.settle();
    let backup = world.members[0].store.clone();
    world.end(1, "ann");
    world.subscribe(2, "bob");
    world.settle();
    let expected = world.members[1].store.clone();
    world.members[0].store = backup;
    world.members[0].restart();
    assert!(!world.members[0].exchange.is_current());
    world.end(0, "bob");
    world.settle();
    assert!(expected["ann"].subscription().is_none() && expected["bob"].subscription().is_some());
    assert!(world.members.iter().all(|member| member.store == expected));
}

#[test]
fn restart_without_a_difference_sends_no_phone() {
    let mut world = World::new(0);
    (0..200).for_each(|n| world.subscribe(0, &format!("user{n}")));
    world.settle();
    world.sent.clear();
    world.members[1].restart();
    world.settle();
    assert_eq!(world.sent.len(), 2);
    assert!(world.sent.iter().all(|request| request.len() < 200));
}

#[test]
fn peer_that_is_no_equal_site_neither_gets_nor_sends_phones() {
    let mut world = World::new(0);
    world.subscribe(0, "ann");
    let request = {
        let Member { site, exchange, .. } = &mut world.members[1];
        exchange.update_links(Some(Term::default()), site, &[DOMAINS[0].into()].into(), Now::default());
        Stanza::parse(&exchange.poll(site, Now::default())[0].1).unwrap()
    };
    let Member { site, exchange, .. } = &mut world.members[0];
    site.peers.values_mut().for_each(|peer| peer.is_equal = false);
    exchange.update_links(Some(Term::default()), site, &site.peers.keys().cloned().collect(), Now::default());
    assert!(!accepts(&request, site));
    assert!(exchange.handle(&request).is_none() && exchange.poll(site, Now::default()).is_empty());
}

#[test]
fn malformed_request_is_refused_and_a_full_site_still_takes_an_end() {
    let mut world = World::new(0);
    world.subscribe(0, "ann");
    world.settle();
    let request = "<iq type='set' id='phones-1' from='rooms.west.lit' to='rooms.east.lit'>\
                   <phones xmlns='urn:warren:fmuc:0' sum='0'>AAAA</phones></iq>";
    let reply = world.members[0].exchange.handle(&Stanza::parse(request.as_bytes()).unwrap()).unwrap();
    assert!(String::from_utf8_lossy(&reply).contains("bad-request"));

    world.members[0].exchange.merge_stored((1..MAX_PHONES).map(|n| (n.to_string(), Phone::default())).collect());
    world.end(1, "ann");
    world.subscribe(1, "bob");
    (0..4).for_each(|_| world.step());
    let store = &world.members[0].store;
    assert!(store["ann"].subscription().is_none() && !store.contains_key("bob"));
}
