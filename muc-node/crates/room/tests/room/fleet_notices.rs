//! What a hub and its ships report about refused users, new sites and outages.

use std::ops::RangeInclusive;

use warren_model::{FlavourHint, PeerConfig, PeeringStatus, RoomConfig, Uplink};
use warren_room::{PeeringReason, Site};

use crate::harness::{Sites, federated, peer, site};

const HUB: usize = 0;

fn room(n: usize) -> String {
    format!("ops@rooms.s{n}.fleet.lit")
}

fn user(n: usize) -> String {
    format!("u@s{n}.fleet.lit/r")
}

fn link_to(n: usize, vouch: &str) -> PeerConfig {
    PeerConfig { flavour: FlavourHint::Warren, ..peer(&format!("rooms.s{n}.fleet.lit"), &[vouch]) }
}

fn site_with(n: usize, peers: impl IntoIterator<Item = PeerConfig>) -> Site {
    Site { home_domains: [format!("s{n}.fleet.lit").into()].into(), ..site(&format!("rooms.s{n}.fleet.lit"), peers) }
}

/// Ship 2 is on a slow link.
fn hub_site(ships: usize) -> Site {
    site_with(HUB, (1..=ships).map(|n| PeerConfig { slow: n == 2, ..link_to(n, &format!("s{n}.fleet.lit")) }))
}

impl Sites {
    /// Every ship has `vouch` for the hub. The sites in `occupied` have one user.
    fn fleet(ships: usize, vouch: &str, occupied: RangeInclusive<usize>) -> Self {
        let uplink = Uplink { always: true, ..Uplink::to(room(HUB).parse().unwrap()) };
        let mut fleet = Self::default();
        fleet.add(&room(HUB), federated(None), hub_site(ships));
        for n in 1..=ships {
            fleet.add(&room(n), RoomConfig::default(), site_with(n, [link_to(HUB, vouch)]));
            fleet.act(n, |room| room.declare(federated(Some(uplink.clone()))));
        }
        for n in occupied {
            fleet.act(n, |room| room.join(&user(n), &format!("U{n}")));
        }
        fleet.wait(5);
        fleet
    }

    fn say(&mut self, n: usize, text: &str) {
        self.act(n, |room| room.send_message(&user(n), &format!("<body>{text}</body>")));
    }

    /// Removes and returns the stanzas with `text` that a site or its users have received.
    fn take(&mut self, n: usize, text: &str) -> Vec<String> {
        let lists = [&mut self.received[n], &mut self.to_users[n]];
        lists.into_iter().flat_map(|list| list.extract_if(.., |stanza| stanza.contains(text))).collect()
    }

    #[track_caller]
    fn assert_one_notice(&mut self, n: usize, text: &str) {
        let notices = self.take(n, "<notice");
        assert!(notices.len() == 1 && notices[0].contains(text), "site {n}: {notices:#?}");
    }

    fn hub_reasons(&self) -> Vec<PeeringReason> {
        self.rooms[HUB].room.peering_health().map(|health| health.reason.clone()).collect()
    }
}

#[test]
fn suffix_covers_whole_labels_but_never_the_sites_own_domains() {
    let mut fleet = Sites::fleet(1, "*.fleet.lit", 0..=1);
    for (domain, is_accepted) in [
        ("s9.fleet.lit", true),
        ("crew.s9.fleet.lit", true),
        ("fleet.lit", false),
        ("myfleet.lit", false),
        ("s9.fleet.lit.org", false),
        ("s1.fleet.lit", false),
    ] {
        let visitor = format!("visitor@{domain}/r");
        fleet.act(HUB, |room| room.join(&visitor, &format!("V-{domain}")));
        let joins = fleet.take(1, &format!("from='{}/V-{domain}'", room(1)));
        assert_eq!(!joins.is_empty(), is_accepted, "{domain}");
    }
}

#[test]
fn ship_that_refuses_another_ship_is_named_to_the_user_and_reported_by_the_hub() {
    let mut fleet = Sites::fleet(2, "s0.fleet.lit", 1..=2);
    fleet.say(1, "Ahoy");
    fleet.wait(60);
    fleet.assert_one_notice(1, "Users at rooms.s2.fleet.lit do not see your messages");
    let refusals = ["s2.fleet.lit", "s1.fleet.lit"].map(|domain| PeeringReason::NotVouchedByPeer(domain.into()));
    assert_eq!(fleet.hub_reasons(), refusals);
    assert!(fleet.rooms[HUB].room.peering_health().all(|health| health.state == PeeringStatus::Joined));

    for n in 1..=2 {
        fleet.set_site(n, site_with(n, [link_to(HUB, "*.fleet.lit")]));
    }
    fleet.wait(60);
    assert!(fleet.hub_reasons().iter().all(PeeringReason::is_healthy), "{:?}", fleet.hub_reasons());
    fleet.assert_one_notice(1, "Users at rooms.s2.fleet.lit now see your messages");
}

#[test]
fn sites_that_are_declared_together_cause_one_notice_that_names_new_ones_first() {
    let mut fleet = Sites::fleet(0, "", 0..=0);
    for (ships, expected) in [(1..=29, "and 24 more."), (30..=30, "shared with rooms.s30.fleet.lit, ")] {
        for count in ships {
            fleet.set_site(HUB, hub_site(count));
            fleet.wait(1);
        }
        fleet.wait(5);
        fleet.assert_one_notice(HUB, expected);
    }
}

#[test]
fn outage_of_20_in_100_sites_causes_one_notice_and_their_return_another() {
    let mut fleet = Sites::fleet(100, "*.fleet.lit", 0..=3);
    fleet.offline.extend(3..23);
    fleet.say(HUB, "Anybody?");
    fleet.say(3, "Ahoy");
    fleet.wait(90);
    fleet.assert_one_notice(HUB, "and 15 more. Messages to and from there wait");
    fleet.assert_one_notice(1, "more='15'/><fact type='waiting'/>");
    fleet.assert_one_notice(3, "rooms.s0.fleet.lit has been unreachable");
    assert_eq!(fleet.take(1, "<unreachable").len(), 1);
    let sites = fleet.rooms[1].send_iq(&user(1), "get", "<sites xmlns='urn:warren:sites:0'/>").sent();
    assert_eq!(sites[0].matches("'unreachable'").count(), 20);

    fleet.offline.clear();
    fleet.wait(200);
    // The pending notice survives a crash.
    assert_eq!(fleet.take(1, "<notice"), [""; 0]);
    fleet.rooms[1].restart();
    fleet.wait(120);
    for n in [HUB, 1] {
        fleet.assert_one_notice(n, "and 15 more. 1 message written at");
    }
}

#[test]
fn slow_link_gets_one_report_in_ten_minutes_however_often_sites_fail() {
    let mut fleet = Sites::fleet(12, "*.fleet.lit", 0..=2);
    for n in 3..=12 {
        fleet.offline.insert(n);
        fleet.say(HUB, &format!("Roll call {n}"));
        fleet.wait(70);
    }
    assert_eq!(fleet.take(1, "<unreachable").len(), 10);
    assert_eq!(fleet.take(2, "<unreachable").len(), 2);
}

#[test]
fn late_message_from_an_unreported_outage_is_not_blamed_on_the_hub() {
    let mut fleet = Sites::fleet(12, "*.fleet.lit", 0..=3);
    fleet.offline.extend(4..=12);
    fleet.say(HUB, "Anybody?");
    fleet.wait(90);
    fleet.assert_one_notice(2, "Now unreachable");
    fleet.offline.insert(3);
    fleet.say(3, "Ahoy");
    fleet.wait(60);
    fleet.offline.remove(&3);
    fleet.wait(300);
    fleet.assert_one_notice(2, "Briefly interrupted or slow: rooms.s3.fleet.lit. 1 message");
}
