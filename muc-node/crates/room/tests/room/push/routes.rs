//! A site has the same open alerts whether it gets the entries live, in a backlog, as early copies or in a recovery.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::sample::select;
use warren_room::command::Report;

use super::fixture::{critical_since, fire, list, list_for, mark, report, resolve, resolved, two_sites, warning};
use super::*;
use crate::harness::Link;
use crate::recovery::fleet::{Fleet, HUB, SHIP, TUG, client};

const SITES: [usize; 3] = [HUB, SHIP, TUG];
const NAMES: [&str; 3] = ["db1", "db2", "db3"];

#[derive(Clone, Debug)]
enum Step {
    /// The ship's webhook reports a new occurrence.
    Fire {
        name: &'static str,
        is_critical: bool,
    },
    Repeat(&'static str),
    Resolve(&'static str),
    /// The user of a site marks the alert, if that site lists it.
    Mark {
        at: usize,
        kind: &'static str,
        name: &'static str,
    },
    /// Gives the early copies something to overtake.
    Chat,
    Congest(usize),
    Disconnect(usize),
    Reconnect,
    Restart(usize),
    /// Delivers the messages that a site has received once more.
    Replay(usize),
}

fn step() -> impl Strategy<Value = Step> {
    let name = || select(&NAMES[..]);
    let site = || select(&SITES[..]);
    let kind = select(&["acknowledged", "acknowledged", "withdrawn", "closed"][..]);
    prop_oneof![
        5 => (name(), prop::bool::weighted(0.7)).prop_map(|(name, is_critical)| Step::Fire { name, is_critical }),
        1 => name().prop_map(Step::Repeat),
        2 => name().prop_map(Step::Resolve),
        6 => (site(), kind, name()).prop_map(|(at, kind, name)| Step::Mark { at, kind, name }),
        2 => Just(Step::Chat),
        2 => site().prop_map(Step::Congest),
        1 => site().prop_map(Step::Disconnect),
        1 => Just(Step::Reconnect),
        1 => site().prop_map(Step::Restart),
        1 => site().prop_map(Step::Replay),
    ]
}

/// An open alert in the model.
struct Open {
    id: String,
    report: Report,
    is_critical: bool,
    acknowledged_by: BTreeSet<String>,
}

impl Open {
    fn describe(&self) -> String {
        let state = match (self.acknowledged_by.is_empty(), self.is_critical) {
            (false, _) => "acknowledged",
            (true, true) => "paging",
            (true, false) => "quiet",
        };
        format!("{} {} {state} {:?}", self.report.name, self.id, self.acknowledged_by)
    }
}

struct World {
    fleet: Fleet,
    model: BTreeMap<&'static str, Open>,
}

impl World {
    fn new() -> Self {
        let mut fleet = Fleet::new();
        let webhook = config().clients.webhooks["siren"].clone();
        fleet.sites.rooms[SHIP].command(&RoomCommand::AddWebhook("siren".into(), webhook)).unwrap();
        fleet.sites.wait(5);
        Self { fleet, model: BTreeMap::new() }
    }

    fn id_at(&mut self, at: usize, name: &str) -> Option<String> {
        let rows = list_for(&mut self.fleet.sites.rooms[at], &client(at), "").rows;
        rows.into_iter().find(|row| row.name == name).map(|row| row.id)
    }

    fn apply(&mut self, step: &Step) {
        let sites = &mut self.fleet.sites;
        let now = sites.rooms[SHIP].now.wall;
        match *step {
            Step::Fire { name, is_critical } => {
                let mut alert = critical_since(name, now);
                if !is_critical {
                    alert.status = warning(name).status;
                }
                sites.act(SHIP, |room| report(room, alert.clone()));
                let id = self.id_at(SHIP, name).unwrap();
                self.model.insert(name, Open { id, report: alert, is_critical, acknowledged_by: BTreeSet::new() });
            }
            Step::Repeat(name) => {
                if let Some(open) = self.model.get(name) {
                    sites.act(SHIP, |room| report(room, open.report.clone()));
                }
            }
            Step::Resolve(name) => {
                if let Some(open) = self.model.remove(name) {
                    sites.act(SHIP, |room| report(room, resolved(open.report, now)));
                }
            }
            Step::Mark { at, kind, name } => self.mark(at, kind, name),
            Step::Chat => {
                for at in SITES {
                    sites.act(at, |room| write(room, &client(at), &format!("chat {now}"), ""));
                }
            }
            Step::Congest(at) => sites.links[at] = Link::Congested,
            Step::Disconnect(at) => drop(sites.offline.insert(at)),
            Step::Reconnect => self.reconnect(),
            Step::Restart(at) => self.fleet.restart(at),
            Step::Replay(at) => {
                for xml in sites.received[at].clone().iter().filter(|xml| xml.contains(fixture::NS)) {
                    sites.act(at, |room| room.stanza(xml));
                }
            }
        }
        self.fleet.sites.wait(1);
    }

    fn mark(&mut self, at: usize, kind: &str, name: &str) {
        let Some(id) = self.id_at(at, name) else { return };
        self.fleet.sites.act(at, |room| mark(room, &client(at), kind, &id));
        let Some(open) = self.model.get_mut(name).filter(|open| open.id == id) else { return };
        match kind {
            "acknowledged" => drop(open.acknowledged_by.insert(format!("nick{at}"))),
            "withdrawn" => drop(open.acknowledged_by.remove(&format!("nick{at}"))),
            _ => drop(self.model.remove(name)),
        }
    }

    fn reconnect(&mut self) {
        self.fleet.sites.links.fill(Link::Clear);
        if !std::mem::take(&mut self.fleet.sites.offline).is_empty() {
            self.fleet.restart(SHIP);
            self.fleet.restart(TUG);
        }
        self.fleet.sites.wait(30);
    }

    #[track_caller]
    fn assert_matches_model(&mut self, at: usize, when: &str) {
        let describe = |row: fixture::Listed| {
            let by: BTreeSet<_> = row.by.iter().map(|nick| nick.trim_end_matches('*')).collect();
            format!("{} {} {} {by:?}", row.name, row.id, row.state)
        };
        let rows = list_for(&mut self.fleet.sites.rooms[at], &client(at), "").rows;
        let mut listed: Vec<_> = rows.into_iter().map(describe).collect();
        listed.sort();
        assert_eq!(listed, self.model.values().map(Open::describe).collect::<Vec<_>>(), "site {at} {when}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_route_gives_the_same_alerts(steps in prop::collection::vec(step(), 1..30), lost in select(&SITES[..])) {
        let mut world = World::new();
        let backup = world.fleet.sites.rooms[TUG].store.clone();
        for step in &steps {
            world.apply(step);
        }
        world.reconnect();
        for at in SITES {
            world.assert_matches_model(at, "after the links have returned");
            world.fleet.restart(at);
            world.assert_matches_model(at, "after a restart");
        }
        world.fleet.restore(TUG, backup);
        world.fleet.recover(TUG, HUB);
        world.assert_matches_model(TUG, "after a restore");
        world.fleet.rebuild(lost);
        world.fleet.recover(lost, if lost == HUB { SHIP } else { HUB });
        for at in SITES {
            world.assert_matches_model(at, "after a rebuild");
        }
    }
}

#[test]
fn rebuilt_site_of_the_webhook_ends_an_alert_for_the_others() {
    for recovers_first in [true, false] {
        let mut world = World::new();
        world.apply(&Step::Fire { name: "db1", is_critical: true });
        world.fleet.rebuild(SHIP);
        let webhook = config().clients.webhooks["siren"].clone();
        world.fleet.sites.rooms[SHIP].command(&RoomCommand::AddWebhook("siren".into(), webhook)).unwrap();
        if recovers_first {
            world.fleet.recover(SHIP, HUB);
        }
        world.apply(&Step::Resolve("db1"));
        world.fleet.recover(SHIP, HUB);
        for at in SITES {
            world.assert_matches_model(at, "after the resolution");
        }
    }
}

#[test]
fn returning_site_pages_only_for_what_is_still_open() {
    let (ship, hq) = (fixture::SHIP, fixture::HQ);
    let mut sites = two_sites();
    sites.offline.insert(hq);
    sites.act(ship, |room| fire(room, "ended").followed_by(fire(room, "taken")).followed_by(fire(room, "open")));
    for n in 0..150 {
        sites.act(ship, |room| write(room, SAM, &format!("backlog {n}"), ""));
    }
    sites.wait(120);
    let taken = list_for(&mut sites.rooms[ship], SAM, "").rows.into_iter().find(|row| row.name == "taken").unwrap();
    sites.act(ship, |room| resolve(room, "ended").followed_by(mark(room, SAM, "acknowledged", &taken.id)));
    sites.offline.clear();
    sites.rooms[hq].restart();
    sites.act(hq, RoomHarness::complete_reads);
    sites.wait(50);
    assert_eq!(sites.pushes[hq].iter().map(|it| &it.notification.text).collect::<Vec<_>>(), ["open: is down"]);
    assert_eq!(sites.pushes[hq][0].notification.count, 1);
    assert_eq!(list(&mut sites.rooms[hq]).states(), "open paging, taken acknowledged");
}

#[test]
fn restored_site_fetches_the_acknowledgement_before_it_pages() {
    let (ship, hq) = (fixture::SHIP, fixture::HQ);
    let mut sites = two_sites();
    sites.act(ship, |room| fire(room, "db1"));
    let backup = sites.rooms[hq].store.clone();
    sites.wait(10);
    let id = list(&mut sites.rooms[hq]).rows.remove(0).id;
    sites.act(ship, |room| mark(room, SAM, "acknowledged", &id));
    sites.wait(120);
    sites.pushes[hq].clear();
    sites.rooms[hq].store = backup;
    sites.rooms[hq].restart();
    sites.act(hq, RoomHarness::complete_reads);
    sites.wait(120);
    assert_eq!(sites.pushes[hq], []);
    assert_eq!(list(&mut sites.rooms[hq]).states(), "db1 acknowledged");
}
