//! The configuration, the steps and the checks of equal sites, where no administrator ever intervenes.

use std::collections::BTreeSet;

use warren_model::{Endpoint, EqualSite, EqualSites, FederationConfig, RoomConfig, ServiceConfig};
use warren_node::{Input, LinkReport, Node};

use super::fleet::Fleet;
use super::oracle::{Failure, fail, has_file};
use super::plan::{Shape, Step};
use crate::federation::world::{domain, room};

/// Before the faults end, each site writes a message with this number plus its own.
const FIRST_PROBE: usize = 1500;
/// A room needs this long to find a working route after it has lost several.
const FAILOVER_SECONDS: u64 = 90;
/// The keepalive of a real link ends a muted connection after this time. The links in memory have no keepalive.
pub const DETECTION_SECONDS: u64 = 4;

#[derive(Default)]
pub struct Equal {
    /// The sites whose cluster lacks the FederatedRoom.
    pub undeclared: BTreeSet<usize>,
    /// The sites whose list lacks the last site.
    short_lists: BTreeSet<usize>,
}

impl Equal {
    /// Puts the room of `site` on the first `count` sites.
    pub fn adapt(&self, count: usize, site: usize, service: &mut ServiceConfig, config: &mut RoomConfig) {
        let entry = |site| EqualSite {
            name: format!("s{site}").into(),
            domain: domain(site).into(),
            endpoint: Endpoint::parse(&format!("s{site}.lit:5269")).unwrap(),
            url: None,
        };
        let count = count - usize::from(self.short_lists.contains(&site));
        let sites = EqualSites { sites: (0..count).map(entry).collect(), ..EqualSites::default() };
        let federation = config.federation.insert(FederationConfig::default());
        sites.federate(&room(site), federation);
        service.equal_sites = Some(sites);
    }
}

impl Fleet {
    /// Equal sites use the compact link, whose end a node notices however quiet its rooms are.
    pub fn report_compact_link(&mut self, a: usize, b: usize) {
        if !self.shape.is_equal() || self.network.outages.contains_key(&(a.min(b), a.max(b))) {
            return;
        }
        for (site, other) in [(a, b), (b, a)] {
            let report = LinkReport { compact: true, ..LinkReport::default() };
            self.network.report(site, || Input::LinkReport(domain(other).into(), report));
        }
    }

    pub fn undeclare(&mut self, site: usize) {
        if self.equal.undeclared.insert(site) {
            self.network.on(site, |memory, now| memory.retain(&room(site), now));
        }
    }

    pub fn declare(&mut self, site: usize) {
        self.equal.undeclared.remove(&site);
        self.configure(site);
    }

    /// Removes the last site from the list of `site`, or adds it again.
    pub fn edit_list(&mut self, site: usize) {
        if site + 1 < self.shape.sites() && !self.equal.short_lists.remove(&site) {
            self.equal.short_lists.insert(site);
        }
        self.configure(site);
    }

    /// Checks that the sites hear each other during the remaining faults, and then gives all the same manifests.
    pub fn finish_rollout(&mut self) -> Result<(), Failure> {
        let result = self.check_routes();
        self.equal = Equal::default();
        (0..self.shape.sites()).for_each(|site| self.configure(site));
        result
    }

    /// The sites that have the room and any link form one tree, if at most one link between them has failed.
    fn check_routes(&mut self) -> Result<(), Failure> {
        let is_cut = |a: usize, b: usize| self.network.outages.contains_key(&(a.min(b), a.max(b)));
        let declared: Vec<_> = (0..self.shape.sites()).filter(|site| !self.equal.undeclared.contains(site)).collect();
        let has_link = |site: &usize| declared.iter().any(|other| other != site && !is_cut(*site, *other));
        let sites: Vec<_> = declared.iter().copied().filter(has_link).collect();
        let pairs = sites.iter().flat_map(|a| sites.iter().filter(move |b| a < *b).map(move |b| (*a, *b)));
        if pairs.filter(|(a, b)| is_cut(*a, *b)).count() > 1 || !self.equal.short_lists.is_empty() {
            return Ok(());
        }
        self.wait(FAILOVER_SECONDS);
        for &site in &sites {
            self.perform(Step::Say(site, FIRST_PROBE + site));
        }
        self.wait(10);
        for &site in &sites {
            let stored: BTreeSet<_> = self.stored(site).into_iter().map(|(number, _)| number).collect();
            if let Some(other) = sites.iter().find(|other| !stored.contains(&(FIRST_PROBE + **other))) {
                return fail("room split", format!("site {site} does not hear site {other}"));
            }
        }
        Ok(())
    }

    /// Equal sites repair any loss themselves, so only retention can justify a gap.
    pub fn check_no_alarm(&mut self) -> Result<(), Failure> {
        let may_have_gap = (0..self.shape.sites()).any(|site| self.has_missed_deleted_message(site));
        for node in self.network.sites.iter().flat_map(warren_testkit::memory::MemorySite::nodes) {
            if let Some(peering) = Node::peerings(node).find(|it| it.gap.is_some() && !may_have_gap) {
                return fail("false gap", format!("{peering:?}"));
            }
        }
        Ok(())
    }
}

#[test]
fn third_site_relays_a_file_whose_message_has_crossed_the_failed_link() {
    for (author, other) in [(1, 0), (0, 1)] {
        let mut fleet = Fleet::new(Shape::Equal(3));
        fleet.perform(Step::Post(author, 0));
        while fleet.stored(other).iter().all(|(number, _)| *number != 0) {
            fleet.perform(Step::Wait(1));
        }
        fleet.perform(Step::Cut(0, 1));
        assert!(!has_file(&mut fleet, other, 0));
        fleet.wait(30);
        assert!((0..3).all(|site| has_file(&mut fleet, site, 0)), "the file of site {author}");
    }
}

#[test]
fn only_the_same_person_can_take_a_nick_from_another_equal_site() {
    let mut fleet = Fleet::new(Shape::Equal(3));
    fleet.perform(Step::Isolate(0));
    fleet.wait(5);
    let holder_on = |fleet: &Fleet, site: usize| {
        let roster = fleet.network.sites[site].nodes().find_map(|node| Some(node.room(&room(site))?.roster()));
        roster.unwrap().into_iter().find(|(nick, ..)| nick == "s0").map(|(_, jid, ..)| jid.to_string())
    };
    for (user, expected) in [("u1@s1.lit/phone", "u0@s0.lit/r"), ("u0@s1.lit/phone", "u0@s1.lit/phone")] {
        let join =
            format!("<presence from='{user}' to='{}/s0'><x xmlns='{}'/></presence>", room(1), warren_xmpp::ns::MUC);
        fleet.network.inject(1, &join);
        fleet.wait(2);
        assert_eq!(holder_on(&fleet, 1).as_deref(), Some(expected));
    }
    super::oracle::judge(&mut fleet).unwrap();
    assert_eq!(holder_on(&fleet, 0).as_deref(), Some("u0@s0.lit/r"));
    assert_eq!(holder_on(&fleet, 1).as_deref(), Some("u0@s1.lit/phone"));
}

#[test]
fn announced_outage_of_an_equal_site_ends_with_its_return() {
    for absent in 0..3 {
        let mut fleet = Fleet::new(Shape::Equal(3));
        for step in [Step::Isolate(absent), Step::Say(absent, 0), Step::Wait(40_000), Step::Heal(absent)] {
            fleet.perform(step);
        }
        fleet.wait(120);
        for site in 0..3 {
            let log = fleet.network.room_log(site, &room(site));
            let texts: String = log.iter().map(|row| String::from_utf8_lossy(&row.payload)).collect();
            let counts =
                ["no longer connects", " unreachable", "is reachable again"].map(|it| texts.matches(it).count());
            assert_eq!([counts[0], counts[1]], [0, counts[2]], "site {site} after the outage of {absent}: {texts}");
        }
    }
}
