//! Three equal sites have the same phones.

use std::collections::BTreeSet;

use warren_model::notification::{PageReport, Turn, pause_after};
use warren_model::{Endpoint, EqualSite, EqualSites, FederationConfig};

use super::fixture::*;
use super::*;
use crate::harness::Sites;
use crate::three_sites::{ALL, address};

const TEAM: [&str; 2] = ["ann", "bob"];

/// A request that has rung a phone.
#[derive(Debug, PartialEq, Eq)]
struct Ring {
    second: usize,
    site: usize,
    attempt: u8,
    alerts: u64,
}

/// The rooms, with the accounts' part in a page.
#[derive(Default)]
struct Team {
    sites: Sites,
    second: usize,
    /// Ann's phone.
    rings: Vec<Ring>,
    /// The sites that have cleared it.
    clears: Vec<usize>,
    /// The sites that cannot reach ntfy.
    failing: BTreeSet<usize>,
    /// A browser takes no turns.
    has_only_browsers: bool,
    /// Until when each site paces Ann's pages.
    paused_until: [usize; 3],
}

fn groups(at: usize, with_phone: &[&str], with_browser: &[&str]) -> Arc<Groups> {
    let mut groups = Groups::default();
    for (topic, name) in (0..).zip(TEAM) {
        let user: BareJid = format!("{name}@s{at}.lit").parse().unwrap();
        if with_phone.contains(&name) {
            groups.insert(Group::SharedTopic(topic), user.clone());
        }
        if with_phone.contains(&name) || with_browser.contains(&name) {
            groups.insert(Group::Pageable, user);
        }
    }
    groups.into()
}

impl Team {
    fn new(with_phone: &[&str]) -> Self {
        let entry = |at: usize| EqualSite {
            name: format!("s{at}").into(),
            domain: address(at).domain().as_str().into(),
            endpoint: Endpoint::parse(&format!("s{at}.lit:5269")).unwrap(),
            url: None,
        };
        let list = EqualSites { sites: ALL.map(entry).into(), ..EqualSites::default() };
        let mut team = Self::default();
        for at in ALL {
            let room = address(at);
            let mut federation = FederationConfig::default();
            list.federate(&room, &mut federation);
            let domain: Box<str> = format!("s{at}.lit").into();
            let site = Site {
                home_domains: [domain.clone()].into(),
                direct_domain: Some(domain),
                has_push: true,
                groups: Some(groups(at, with_phone, &[])),
                blocklists: Some(Arc::default()),
                ..site(room.domain().as_str(), list.others(room.domain().as_str()).map(|other| list.peer(other)))
            };
            let affiliations = TEAM.map(|name| (format!("{name}@s{at}.lit").parse().unwrap(), Affiliation::Member));
            let config = RoomConfig {
                members_only: true,
                affiliations: affiliations.into(),
                federation: Some(federation),
                ..config()
            };
            team.sites.add(room.as_str(), config, site);
            team.sites.rooms[at].reports_pages = false;
        }
        for at in ALL {
            team.sites.act(at, |room| room.join(&format!("bob@s{at}.lit/r"), &format!("Bob{at}")));
        }
        team.sites.wait(30);
        team
    }

    fn act(&mut self, at: usize, input: impl FnOnce(&mut RoomHarness) -> Effects) {
        self.sites.act(at, input);
        self.serve_requests();
    }

    fn wait(&mut self, seconds: usize) {
        for _ in 0..seconds {
            self.second += 1;
            self.sites.wait(1);
            self.serve_requests();
        }
    }

    /// All sites have decided before any report arrives, as with real latencies.
    fn serve_requests(&mut self) {
        while self.sites.pushes.iter().any(|requests| !requests.is_empty()) {
            for (at, requests) in ALL.map(|at| std::mem::take(&mut self.sites.pushes[at])).into_iter().enumerate() {
                for request in requests {
                    self.serve(at, request);
                }
            }
        }
    }

    fn serve(&mut self, site: usize, request: PushRequest) {
        let page = request.notification.clone();
        let users: Vec<_> = request.recipients.iter().map(|(user, _)| user.clone()).collect();
        let is_for_ann = users.iter().any(|user| user.as_str().starts_with("ann@"));
        let Some(due) = request.due else {
            return self.clears.extend((page.is_clearing() && is_for_ann).then_some(site));
        };
        let pause = self.paused_until[site].saturating_sub(self.second);
        let retry_after = match page.alert.as_ref().unwrap().shared_phone {
            Turn::After(wait) if !self.has_only_browsers => Some(wait),
            Turn::Taken => None,
            Turn::Now if self.failing.contains(&site) => Some(2 * SECOND),
            Turn::Now if is_for_ann && pause > 0 => Some(Duration::from_secs(pause as u64)),
            Turn::Now | Turn::After(_) => {
                if is_for_ann {
                    self.rings.push(Ring { second: self.second, site, attempt: page.attempt, alerts: page.count });
                    let recent = self.rings.iter().filter(|it| it.site == site && self.second < it.second + 60);
                    let pause = pause_after(recent.map(|it| it.alerts).sum());
                    self.paused_until[site] = self.second + usize::try_from(pause.as_secs()).unwrap();
                }
                for reached in Effects::from(vec![Effect::Push(request)]).pages_reached(true) {
                    self.sites.act(site, |room| room.handle(Input::PageReached(reached)));
                }
                None
            }
        };
        self.sites.act(site, |room| room.handle(Input::Paged(PageReport { due, users, retry_after })));
    }

    fn set_groups(&mut self, at: usize, groups: Arc<Groups>) {
        let site = Site { groups: Some(groups), ..self.sites.rooms[at].room.site().clone() };
        self.sites.set_site(at, site);
        self.wait(2);
    }

    fn hand_over(&mut self, at: usize, name: &str) {
        self.act(at, |room| room.command(&RoomCommand::HandOver(Some(name.into()))).unwrap().1);
    }

    /// The site and the attempt of each ring since the last call.
    fn take_rings(&mut self) -> Vec<(usize, u8)> {
        self.rings.drain(..).map(|ring| (ring.site, ring.attempt)).collect()
    }

    fn list(&mut self, at: usize) -> String {
        request_list(&mut self.sites.rooms[at], &format!("bob@s{at}.lit/r"), "")
    }

    fn pageable(&self) -> [Option<u32>; 3] {
        ALL.map(|at| self.sites.rooms[at].room.pageable())
    }
}

#[test]
fn each_attempt_rings_once_and_every_site_says_whom_it_has_paged() {
    for origin in ALL {
        let mut team = Team::new(&TEAM);
        team.hand_over(origin, "ann");
        team.act(origin, |room| fire(room, "db1"));
        assert_eq!(team.take_rings(), [(0, 1)]);
        for at in ALL {
            let xml = team.list(at);
            assert!(xml.contains("paged='1'") && xml.contains("<paged nick='ann'/>"), "{xml}");
        }
        team.wait(330);
        assert_eq!(team.take_rings(), [(0, 2), (0, 3)]);
        team.act(origin, |room| resolve(room, "db1"));
        team.wait(20);
        assert_eq!(team.clears, [0]);
    }
}

#[test]
fn next_site_rings_if_the_earlier_ones_cannot_and_they_do_not_repeat_it() {
    for (failing, site, second) in [(vec![0], 1, 5), (vec![0, 1], 2, 10)] {
        let mut team = Team::new(&TEAM);
        team.failing.extend(failing);
        team.act(0, |room| fire(room, "db1"));
        team.wait(20);
        team.failing.clear();
        team.wait(30);
        assert_eq!(team.rings, [Ring { second, site, attempt: 1, alerts: 1 }]);
    }
}

#[test]
fn sites_that_cannot_hear_each_other_both_ring() {
    let mut team = Team::new(&TEAM);
    team.act(2, |room| fire(room, "db1"));
    team.sites.offline.insert(2);
    team.wait(100);
    assert_eq!(team.take_rings(), [(0, 1), (0, 2), (2, 2)]);
}

#[test]
fn withdrawal_and_hand_over_ring_once_more() {
    let mut team = Team::new(&TEAM);
    team.hand_over(1, "ann");
    team.act(1, |room| fire(room, "db1"));
    let id = list_for(&mut team.sites.rooms[2], "bob@s2.lit/r", "").rows.remove(0).id;
    assert_eq!(team.take_rings(), [(0, 1)]);
    for (kind, paging) in [("acknowledged", 0), ("withdrawn", 1)] {
        team.act(2, |room| mark(room, "bob@s2.lit/r", kind, &id));
        team.wait(12);
        assert_eq!(ALL.map(|at| team.sites.rooms[at].room.alert_counts().paging), [paging; 3]);
    }
    assert_eq!(team.take_rings(), [(0, 1)]);
    for name in ["bob", "ann"] {
        team.hand_over(2, name);
        team.wait(12);
        let on_call = ALL.map(|at| team.sites.rooms[at].room.paging_status().on_call);
        assert!(on_call.iter().all(|it| it.is_some() && *it == on_call[2]), "{on_call:?}");
    }
    assert_eq!(team.take_rings(), [(0, 1)]);
}

#[test]
fn restarted_site_does_not_ring_for_what_another_has_rung() {
    let mut team = Team::new(&TEAM);
    team.failing.insert(0);
    team.act(1, |room| fire(room, "db1"));
    team.wait(6);
    team.failing.clear();
    team.sites.rooms[0].restart();
    team.wait(45);
    assert_eq!(team.take_rings(), [(1, 1)]);
}

#[test]
fn storm_rings_from_one_site_and_leaves_few_small_entries() {
    let mut team = Team::new(&TEAM);
    for second in 0..40 {
        for n in 0..5 {
            team.act(1, |room| fire(room, &format!("db{second}-{n}")));
        }
        team.wait(1);
    }
    team.wait(50);
    let first_pages = team.rings.iter().filter(|ring| ring.attempt == 1);
    assert!(first_pages.map(|ring| ring.alerts).sum::<u64>() >= 200, "{:?}", team.rings);
    assert!(team.rings.len() <= 10 && team.rings.iter().all(|ring| ring.site == 0), "{:?}", team.rings);
    let log = team.sites.rooms[2].log();
    let entries: Vec<_> = log.iter().filter(|row| &*row.nick == "Pages").map(|row| row.payload.len()).collect();
    assert!((1..=10).contains(&entries.len()) && entries.iter().all(|bytes| *bytes < 1500), "{entries:?}");
}

#[test]
fn browser_on_one_site_counts_on_all_and_keeps_the_room_asleep() {
    let mut team = Team { has_only_browsers: true, ..Team::new(&[]) };
    assert_eq!(team.pageable(), [Some(0); 3]);
    team.set_groups(2, groups(2, &[], &["bob"]));
    assert_eq!(team.pageable(), [Some(1); 3]);
    team.set_groups(1, groups(1, &[], &["ann", "bob"]));
    assert_eq!(team.pageable(), [Some(2); 3]);
    team.set_groups(1, groups(1, &[], &["ann"]));
    team.hand_over(0, "bob");
    team.act(0, |room| fire(room, "db1"));
    team.wait(20);
    assert_eq!(team.take_rings(), []);
    assert!(!team.list(1).contains("pageable='false'"));

    team.set_groups(2, groups(2, &[], &[]));
    assert_eq!(team.take_rings(), [(1, 1)]);
    assert!(team.sites.rooms.iter().all(|room| !room.log_contains("nobody-to-page")));
    team.set_groups(1, groups(1, &[], &[]));
    team.wait(10);
    assert_eq!(team.pageable(), [Some(0); 3]);
    assert!(team.sites.rooms.iter().all(|room| room.log_contains("nobody-to-page")));
}

#[test]
fn phone_that_rings_before_the_groups_list_it_does_not_ring_from_the_other_sites() {
    for with_browser in [&[][..], &TEAM] {
        let mut team = Team::new(&[]);
        for at in ALL {
            team.set_groups(at, groups(at, &[], with_browser));
        }
        team.act(0, |room| fire(room, "db1"));
        for at in ALL {
            team.set_groups(at, groups(at, &TEAM, &[]));
        }
        team.wait(30);
        assert_eq!(team.take_rings(), [(0, 1)]);
    }
}

#[test]
fn phone_that_only_one_site_has_waits_for_no_turn() {
    let mut team = Team::new(&[]);
    let mut local = Groups::clone(&groups(2, &[], &["ann"]));
    local.insert(Group::LocalTopic, "ann@s2.lit".parse().unwrap());
    team.set_groups(2, local.into());
    team.hand_over(2, "ann");
    team.failing.extend([0, 1]);
    team.act(0, |room| fire(room, "db1"));
    assert_eq!(team.take_rings(), [(2, 1)]);
}
