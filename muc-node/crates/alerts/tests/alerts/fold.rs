//! Any order and repetition of the same entries gives the same set, with any restarts in between.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::sample::{Index, select};
use warren_alerts::{
    Arrival, Counts, Details, End, Entry, Firing, Id, Kind, Mark, MarkKind, Person, Scope, Set, State,
};
use warren_model::{Seq, UnixMs};

use crate::{Records, person};

// The ranges are small, so that entries often concern the same alert, and their versions often tie.
const SITES: usize = 2;
const KEYS: u64 = 2;
const VERSIONS: std::ops::Range<u64> = 1..8;
/// Each key has two occurrences.
const ALERTS: [Id; 4] = [Id(0), Id(1), Id(2), Id(3)];
/// Two urgent messages of Ann. The second names Bob and Cy.
const URGENT: [Id; 2] = [Id(10), Id(11)];
const GROUPS: [Id; 2] = [Id(20), Id(21)];
const COMBINED: Id = Id(30);
const PEOPLE: [&str; 3] = ["ann", "bob", "cy"];

fn webhook(site: usize) -> Person {
    person("webhook#siren", site)
}

fn scope_ids() -> Vec<Id> {
    let webhooks = (0..SITES).map(|site| webhook(site).source());
    ALERTS.into_iter().chain(URGENT).chain(GROUPS).chain([COMBINED]).chain(webhooks).collect()
}

fn details(author: Person, kind: Kind, id: Id, version: u64) -> Details {
    Details {
        version: UnixMs(version),
        kind,
        nick: author.jid.to_string(),
        author,
        start: UnixMs(id.0 / 2),
        name: id.to_string(),
        summary: format!("version {version}"),
        named: Vec::new(),
    }
}

fn firing() -> impl Strategy<Value = Entry> {
    let parts = (0..SITES, select(&ALERTS[..]), VERSIONS, select(&GROUPS[..]), any::<[bool; 2]>());
    parts.prop_map(|(site, id, version, group, [is_combined, pages])| {
        let details = details(webhook(site), Kind::Alert, id, version);
        let message = is_combined.then_some(COMBINED);
        Entry::Fired(Firing {
            id,
            key: Id(id.0 % KEYS),
            group: Some(group),
            message,
            pages,
            details,
            names: Vec::new(),
        })
    })
}

fn urgent_message() -> impl Strategy<Value = Entry> {
    (select(&URGENT[..]), VERSIONS).prop_map(|(id, version)| {
        let kind = Kind::Message { needs_each: true, is_for_all: false };
        let named = if id == URGENT[1] { vec![person("bob", 0), person("cy", 1)] } else { Vec::new() };
        let details = Details { named, start: UnixMs(version), ..details(person("ann", 0), kind, id, version) };
        Entry::Fired(Firing { id, key: id, group: None, message: None, pages: true, details, names: Vec::new() })
    })
}

fn end() -> impl Strategy<Value = Entry> {
    let of_alert = (0..SITES, 0..KEYS).prop_map(|(site, key)| (webhook(site), Id(key)));
    let of_message = select(&URGENT[..]).prop_map(|key| (person("ann", 0), key));
    (prop_oneof![4 => of_alert, 1 => of_message], VERSIONS, VERSIONS).prop_map(|((author, key), version, at)| {
        Entry::Ended(End { source: author.source(), key, version: UnixMs(version), at: UnixMs(at), pages: true })
    })
}

fn mark() -> impl Strategy<Value = Entry> {
    let kind =
        prop_oneof![6 => Just(MarkKind::Acknowledged), 3 => Just(MarkKind::Withdrawn), 1 => Just(MarkKind::Closed)];
    let parts = (select(&PEOPLE[..]), kind, select(scope_ids()), 0..VERSIONS.end, VERSIONS, any::<bool>());
    parts.prop_map(|(name, kind, id, until, version, is_reaction)| {
        let scope = Scope { id, until: UnixMs(until) };
        let person = person(name, 0).id;
        Entry::Marked(Mark {
            version: UnixMs(version),
            kind,
            scope,
            person,
            nick: name.into(),
            is_reaction,
            account: person,
        })
    })
}

fn entries() -> impl Strategy<Value = Vec<Entry>> {
    prop::collection::vec(prop_oneof![4 => firing(), 1 => urgent_message(), 2 => end(), 5 => mark()], 0..30)
}

/// What people see of one alert.
#[derive(Debug, PartialEq)]
struct Seen {
    state: State,
    details: Details,
    pages: bool,
    firing_on: BTreeSet<String>,
    acknowledged_by: BTreeSet<String>,
}

/// Derives each alert from the whole list of entries.
struct Model<'a>(&'a [Entry]);

impl Model<'_> {
    fn firings(&self) -> impl Iterator<Item = &Firing> {
        self.0.iter().filter_map(|entry| if let Entry::Fired(firing) = entry { Some(firing) } else { None })
    }

    fn is_last_word(&self, firing: &Firing) -> bool {
        let Details { author, version, .. } = &firing.details;
        self.0.iter().all(|entry| match entry {
            Entry::Fired(other) if other.details.author == *author && other.key == firing.key => {
                (other.details.version, other.id) <= (*version, firing.id)
            }
            Entry::Ended(end) if end.source == author.source() && end.key == firing.key => end.version <= *version,
            _ => true,
        })
    }

    fn covers(&self, scope: Scope, id: Id) -> bool {
        self.firings().filter(|firing| firing.id == id).any(|firing| {
            let Details { kind, author, version, .. } = &firing.details;
            let has_joined = firing.group == Some(scope.id) || *kind == Kind::Alert && author.source() == scope.id;
            scope.id == id || firing.message == Some(scope.id) || has_joined && *version <= scope.until
        })
    }

    fn marks_on(&self, id: Id) -> impl Iterator<Item = &Mark> {
        let marks = self.0.iter().filter_map(|entry| if let Entry::Marked(mark) = entry { Some(mark) } else { None });
        marks.filter(move |mark| self.covers(mark.scope, id))
    }

    fn has_acknowledged(&self, name: &str, id: Id) -> bool {
        let newest =
            |kind| self.marks_on(id).filter(|it| it.nick == name && it.kind == kind).map(|it| it.version).max();
        newest(MarkKind::Acknowledged) > newest(MarkKind::Withdrawn)
    }

    fn alert(&self, id: Id) -> Option<Seen> {
        let firings: Vec<_> = self.firings().filter(|firing| firing.id == id).collect();
        let newest = firings.iter().map(|firing| &firing.details).max()?;
        let details = Details { start: firings.iter().map(|firing| firing.details.start).min()?, ..newest.clone() };
        let pages = firings.iter().any(|firing| firing.pages);
        let current = firings.iter().filter(|firing| self.is_last_word(firing));
        let firing_on: BTreeSet<_> = current.map(|firing| firing.details.author.jid.domain().to_string()).collect();
        let is_message = URGENT.contains(&id);
        let others = PEOPLE.into_iter().filter(|name| !is_message || *name != "ann");
        let acknowledged_by: BTreeSet<_> =
            others.filter(|name| self.has_acknowledged(name, id)).map(String::from).collect();
        let state = if firing_on.is_empty() {
            State::Resolved
        } else if self.marks_on(id).any(|mark| mark.kind == MarkKind::Closed) {
            State::Closed
        } else if acknowledged_by.len() < details.named.len().max(1) {
            if pages { State::Paging } else { State::Quiet }
        } else if is_message {
            State::Answered
        } else {
            State::Acknowledged
        };
        Some(Seen { state, details, pages, firing_on, acknowledged_by })
    }
}

fn observe(set: &Set, id: Id) -> Option<Seen> {
    let alert = set.get(id)?;
    Some(Seen {
        state: set.state(id).unwrap(),
        details: alert.details.clone(),
        pages: alert.pages,
        firing_on: set.firing_origins(id, alert).map(|origin| origin.domain.clone()).collect(),
        acknowledged_by: set.acknowledgements(alert).map(|mark| mark.nick.clone()).collect(),
    })
}

fn all_scopes() -> impl Iterator<Item = Scope> {
    scope_ids().into_iter().flat_map(|id| (0..VERSIONS.end).map(move |until| Scope { id, until: UnixMs(until) }))
}

fn assert_matches_model(set: &Set, entries: &[Entry]) {
    let model = Model(entries);
    let mut open = BTreeSet::new();
    for id in ALERTS.into_iter().chain(URGENT) {
        let expected = model.alert(id);
        assert_eq!(observe(set, id), expected, "{id}");
        open.extend(expected.filter(|it| it.state.is_open()).map(|it| (it.state, Reverse(it.details.start), id)));
    }
    assert_eq!(set.open().collect::<Vec<_>>(), open.iter().map(|(state, _, id)| (*id, *state)).collect::<Vec<_>>());
    let count = |wanted| open.iter().filter(|(state, ..)| *state == wanted).count();
    let [paging, acknowledged, quiet] = [State::Paging, State::Acknowledged, State::Quiet].map(count);
    assert_eq!(set.counts(), Counts { paging, acknowledged, quiet, ended: 0 });

    let covered_by_all: BTreeSet<_> =
        set.webhook_scopes().into_iter().flat_map(|it| set.members(it)).map(|(id, _)| id).collect();
    assert!(open.iter().all(|(.., id)| covered_by_all.contains(id) != URGENT.contains(id)));
}

/// Folds `entries`, and rebuilds the set from its records after each entry whose position is in `restarts`.
fn fold(entries: &[Entry], restarts: &[Index]) -> Set {
    let mut set = Set::default();
    let mut records = Records::default();
    let mut states = BTreeMap::new();
    for (position, entry) in entries.iter().enumerate() {
        let arrival = Arrival { at: UnixMs(position as u64), position: Seq(position as u64) };
        // The pages follow only the alerts that `apply` returns.
        for id in set.apply(entry, arrival) {
            states.insert(id, set.state(id));
        }
        for id in ALERTS.into_iter().chain(URGENT) {
            assert_eq!(states.get(&id).copied().flatten(), set.state(id), "{id} has changed unannounced");
        }
        records.save(&mut set);
        if restarts.iter().any(|restart| restart.index(entries.len()) == position) {
            set = records.load();
        }
    }
    set
}

/// Entries, and the same entries in another order and with repetitions.
fn two_deliveries() -> impl Strategy<Value = (Vec<Entry>, Vec<Entry>)> {
    (entries(), prop::collection::vec(0..3_usize, 30)).prop_flat_map(|(entries, extra_copies)| {
        let copies = entries.iter().zip(extra_copies).flat_map(|(entry, extra)| vec![entry.clone(); 1 + extra]);
        let shuffled = Just(copies.collect::<Vec<_>>()).prop_shuffle();
        (Just(entries), shuffled)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_order_and_repetition_gives_the_same_set(
        (entries, shuffled) in two_deliveries(),
        restarts in prop::collection::vec(any::<Index>(), 0..4),
    ) {
        let sets = [fold(&entries, &[]), fold(&shuffled, &restarts)];
        for set in &sets {
            assert_matches_model(set, &entries);
        }
        let [first, second] = &sets;
        prop_assert_eq!(first.webhook_scopes(), second.webhook_scopes());
        for scope in all_scopes() {
            prop_assert_eq!(first.reported_by(scope), second.reported_by(scope), "{}", scope);
            prop_assert_eq!(first.clamp(scope), second.clamp(scope), "{}", scope);
        }
    }

    #[test]
    fn pruning_of_ended_alerts_changes_no_open_one(entries in entries()) {
        let mut set = fold(&entries, &[]);
        let before: Vec<_> = set.open().map(|(id, _)| observe(&set, id)).collect();
        set.prune(UnixMs(1000), Some(std::time::Duration::ZERO));
        prop_assert_eq!(set.open().map(|(id, _)| observe(&set, id)).collect::<Vec<_>>(), before);
    }
}
