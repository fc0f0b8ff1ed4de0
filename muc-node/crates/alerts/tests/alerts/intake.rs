//! A site that folds the batches of a webhook's site, in any order, has the alerts that the sender has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::Index;
use warren_alerts::{
    Arrival, Entry, Id, Intake, IntakeFact, Mark, MarkKind, Notification, Posted, Report, Scope, Set, Source, State,
    Status,
};
use warren_model::{Now, Seq, UnixMs};

use crate::{Records, person};

const KEYS: u64 = 6;
const GROUPS: u64 = 2;

/// The webhook's site.
struct Site {
    now: Now,
    set: Set,
    intake: Intake,
    records: Records,
    waiting: BTreeMap<String, IntakeFact>,
    log: Vec<Entry>,
    posts: u64,
}

impl Site {
    fn new() -> Self {
        Self {
            now: Now { mono: Duration::from_secs(1000), wall: UnixMs(1_700_000_000_000) },
            set: Set::default(),
            intake: Intake::default(),
            records: Records::default(),
            waiting: BTreeMap::new(),
            log: Vec::new(),
            posts: 0,
        }
    }

    fn arrival(&self) -> Arrival {
        Arrival { at: self.now.wall, position: Seq(self.log.len() as u64) }
    }

    fn post(&mut self, notification: &Notification) {
        self.posts += 1;
        let source = Source { name: "siren".into(), author: person("webhook#siren", 0), nick: "Siren".into() };
        let posted = Posted { source: &source, id: &self.posts.to_string(), text: Some("text"), notification };
        let arrival = self.arrival();
        assert!(self.intake.accept(&mut self.set, posted, self.now, arrival, &|_, _| Vec::new()));
        self.wait(Duration::ZERO);
    }

    fn append(&mut self, entry: Entry) {
        self.set.apply(&entry, self.arrival());
        self.log.push(entry);
    }

    fn wait(&mut self, time: Duration) {
        self.now = Now { mono: self.now.mono + time, wall: self.now.wall.plus(time) };
        let arrival = self.arrival();
        assert!(self.intake.accept_doubts(&mut self.set, self.now, arrival, &|_, _| Vec::new()));
        for entry in self.intake.take_due(self.now.mono).into_iter().flat_map(|batch| batch.entries) {
            self.append(entry);
        }
        self.records.save(&mut self.set);
        for key in self.intake.take_changes() {
            match self.intake.fact(key) {
                Some(fact) => self.waiting.insert(key.to_string(), fact),
                None => self.waiting.remove(&key.to_string()),
            };
        }
    }

    fn restart(&mut self) {
        self.set = self.records.load();
        self.intake = Intake::restore(self.waiting.values().cloned(), self.now);
    }
}

/// The even keys are critical.
fn report(key: u64, start: UnixMs) -> Report {
    Report {
        key: Id(key),
        occurrence: Some(Id(key).child(start.0)),
        start: Some(start),
        end: None,
        status: if key.is_multiple_of(2) { Status::Paging } else { Status::Quiet },
        name: key.to_string(),
        summary: String::new(),
        addressing: String::new(),
    }
}

#[derive(Clone, Debug)]
enum Step {
    /// The alert begins, even if it is already firing.
    Fire(u64),
    Resolve(u64),
    /// The alert leaves its group without a resolution.
    Silence(u64),
    /// A replica of the sender delivers an earlier notification.
    Stale(Index),
    Wait(u64),
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        5 => (0..KEYS).prop_map(Step::Fire),
        3 => (0..KEYS).prop_map(Step::Resolve),
        1 => (0..KEYS).prop_map(Step::Silence),
        2 => any::<Index>().prop_map(Step::Stale),
        1 => prop_oneof![0..70_u64, 3000..4000_u64].prop_map(Step::Wait),
        1 => Just(Step::Restart),
    ]
}

/// The start of each firing alert, by key.
#[derive(Default)]
struct Sender(BTreeMap<u64, UnixMs>);

impl Sender {
    fn notification(&self, member: u64) -> Notification {
        let group_of = |key| key * GROUPS / KEYS;
        let members = self.0.iter().filter(|(key, _)| group_of(**key) == group_of(member));
        let alerts = members.map(|(key, start)| report(*key, *start)).collect();
        Notification { group: Id(group_of(member)), is_complete: true, alerts }
    }
}

fn open_alerts(set: &Set) -> BTreeSet<(String, UnixMs, State)> {
    let describe = |(id, state)| {
        let details = &set.get(id).unwrap().details;
        (details.name.clone(), details.start, state)
    };
    let described: BTreeSet<_> = set.open().map(describe).collect();
    assert_eq!(described.len(), set.counts().open());
    described
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_site_ends_with_the_alerts_of_the_sender(
        steps in prop::collection::vec(step(), 0..50),
        order in prop::collection::vec(any::<u8>(), 37),
    ) {
        let mut site = Site::new();
        let mut sender = Sender::default();
        let mut sent: Vec<Notification> = Vec::new();
        for step in steps {
            site.wait(Duration::from_millis(10));
            let notification = match step {
                Step::Fire(key) => {
                    sender.0.insert(key, site.now.wall);
                    Some(sender.notification(key))
                }
                Step::Resolve(key) => sender.0.remove(&key).map(|start| {
                    let mut notification = sender.notification(key);
                    let end = Some(site.now.wall);
                    notification.alerts.push(Report { status: Status::Resolved, end, ..report(key, start) });
                    notification
                }),
                Step::Silence(key) => sender.0.remove(&key).map(|_| sender.notification(key)),
                Step::Stale(index) => (!sent.is_empty()).then(|| index.get(&sent).clone()),
                Step::Wait(seconds) => {
                    site.wait(Duration::from_secs(seconds));
                    None
                }
                Step::Restart => {
                    site.restart();
                    None
                }
            };
            if let Some(notification) = notification {
                site.post(&notification);
                sent.push(notification);
            }
        }
        for member in [0, KEYS - 1] {
            site.post(&sender.notification(member));
        }
        site.wait(Duration::from_mins(1));
        site.wait(Duration::from_secs(10));
        prop_assert!(site.intake.is_empty() && site.waiting.is_empty());

        let state = |key: u64| if key.is_multiple_of(2) { State::Paging } else { State::Quiet };
        let expected: BTreeSet<_> = sender.0.iter().map(|(key, start)| (key.to_string(), *start, state(*key))).collect();
        prop_assert_eq!(open_alerts(&site.set), expected);
        let mut shuffled: Vec<_> = order.iter().cycle().zip(&site.log).collect();
        shuffled.sort_by_key(|(rank, _)| **rank);
        let mut other = Set::default();
        for (_, entry) in shuffled {
            other.apply(entry, site.arrival());
        }
        prop_assert_eq!(other.open().collect::<Vec<_>>(), site.set.open().collect::<Vec<_>>());
    }
}

#[test]
fn closed_alert_that_only_its_own_site_has_forgotten_pages_everywhere_when_it_returns() {
    let mut site = Site::new();
    let sender = Sender([(0, site.now.wall)].into());
    let close_all = |site: &mut Site| {
        let scope: Scope = site.set.webhook_scopes().pop_first().unwrap();
        let (version, person) = (site.now.wall, person("ann", 0).id);
        let mark = Mark {
            version,
            kind: MarkKind::Closed,
            scope,
            person,
            nick: "Ann".into(),
            is_reaction: false,
            account: person,
        };
        site.append(Entry::Marked(mark));
    };
    site.post(&sender.notification(0));
    for _ in 0..2 {
        close_all(&mut site);
        site.wait(Duration::from_hours(48));
        site.set.prune(site.now.wall, Some(Duration::from_hours(24)));
        site.post(&sender.notification(0));
        let mut other = Set::default();
        for entry in &site.log {
            other.apply(entry, site.arrival());
        }
        assert_eq!([site.set.counts().paging, other.counts().paging], [1, 1]);
    }
}
