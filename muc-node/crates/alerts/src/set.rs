//! The fold of a room's entries.
//!
//! Each fact merges by a minimum, a maximum or a union, so neither the order of the entries nor a repetition matters.
//! Everything else is derived from the facts.

mod bounds;
mod facts;
mod marks;
mod scopes;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use warren_model::UnixMs;

pub use self::bounds::Loss;
use self::bounds::{Class, Loads};
pub use self::facts::{Alert, Arrival, Fact, Key, MarkKey, Origin, Series, SeriesState};
use crate::{Counts, Details, End, Entry, Firing, Id, Kind, Mark, Scope, State};

/// An alert that entries in more groups or messages have reported belongs only to this many of them.
const MAX_SCOPES: usize = 64;

/// Where the indexes have an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Place {
    state: State,
    start: UnixMs,
    class: Class,
    source: Id,
}

/// A room's open alerts, and those that have ended recently.
#[derive(Debug, Default)]
pub struct Set {
    alerts: BTreeMap<Id, Alert>,
    series: BTreeMap<Id, Series>,
    /// Each with the time of its arrival.
    marks: BTreeMap<MarkKey, (Mark, UnixMs)>,

    places: BTreeMap<Id, Place>,
    open: BTreeSet<(State, Reverse<UnixMs>, Id)>,
    counts: Counts,
    loads: Loads,
    /// The alerts of each scope.
    members: BTreeSet<(Scope, Id)>,
    /// The firing series of each group.
    listed: BTreeSet<(Id, Id)>,
    /// The highest version of each webhook.
    versions: BTreeMap<Id, UnixMs>,

    changed: BTreeSet<Key>,
    silenced: Vec<Id>,
    losses: BTreeSet<Loss>,
}

impl Set {
    /// Rebuilds a set from its stored facts.
    pub fn restore(facts: impl IntoIterator<Item = Fact>) -> Self {
        let mut set = Self::default();
        for fact in facts {
            match fact {
                Fact::Alert(id, alert) => set.replace_alert(id, Some(*alert)),
                Fact::Series(id, series) => set.replace_series(id, Some(series)),
                Fact::Mark(mark, seen) => drop(set.marks.insert(MarkKey::of(&mark), (mark, seen))),
            }
        }
        for id in set.alerts.keys().copied().collect::<Vec<_>>() {
            set.refresh(id);
        }
        set.changed.clear();
        set
    }

    /// Folds an entry. Returns the alerts whose state it may have changed.
    pub fn apply(&mut self, entry: &Entry, arrival: Arrival) -> Vec<Id> {
        let touched = match entry {
            Entry::Fired(firing) => self.fire(firing, arrival),
            Entry::Ended(End { source, key, version, at, .. }) => {
                let state = SeriesState::Ended { at: *at };
                self.advance(Series {
                    source: *source,
                    key: *key,
                    version: *version,
                    state,
                    listed_under: None,
                    seen: arrival.at,
                })
            }
            Entry::Marked(mark) => self.mark(mark, arrival.at),
        };
        for id in &touched {
            self.refresh(*id);
        }
        touched
    }

    fn fire(&mut self, firing: &Firing, arrival: Arrival) -> Vec<Id> {
        let Firing { id, key, group, message, pages, ref details, .. } = *firing;
        let source = details.author.source();
        let series = Series::id_of(source, key);
        // Only its author may change an urgent message.
        let owner = |details: &Details| (details.kind != Kind::Alert).then_some(details.author.id);
        if self.alerts.get(&id).is_some_and(|known| owner(&known.details) != owner(details)) {
            return Vec::new();
        }
        let is_late = self.series.get(&series).is_some_and(|known| known.version > details.version);
        if !is_late && !self.alerts.contains_key(&id) && !self.make_space(Class::of(details.kind, pages)) {
            return Vec::new();
        }
        let mut alert = self.alerts.get(&id).cloned().unwrap_or_else(|| Alert {
            details: details.clone(),
            pages,
            origins: LiteMap::with_capacity(1),
            scopes: LiteMap::from_iter([(id, UnixMs(0))]),
            arrival,
        });
        // A correction does not make an urgent message younger.
        let start = details.start.min(alert.details.start);
        alert.details = Details { start, ..alert.details }.max(Details { start, ..details.clone() });
        alert.pages |= pages;
        alert.arrival =
            Arrival { at: alert.arrival.at.max(arrival.at), position: alert.arrival.position.min(arrival.position) };
        let origin = Origin { source, key, domain: details.author.jid.domain().to_string() };
        alert.origins.insert(series, origin);
        let webhook = (details.kind == Kind::Alert).then_some(source);
        let joined = group.into_iter().chain(webhook).map(|scope| (scope, details.version));
        for (scope, version) in joined.chain(message.map(|scope| (scope, UnixMs(0)))) {
            let first = alert.scopes.entry(scope).or_insert(version);
            *first = version.min(*first);
        }
        while alert.scopes.len() > MAX_SCOPES
            && let Some((_, newest)) =
                alert.scopes.iter().filter(|(scope, _)| **scope != id).map(|(scope, first)| (*first, *scope)).max()
        {
            alert.scopes.remove(&newest);
        }
        if self.alerts.get(&id) != Some(&alert) {
            self.replace_alert(id, Some(alert));
        }
        let state = SeriesState::Firing { alert: id, group };
        let mut touched = self.advance(Series {
            source,
            key,
            version: details.version,
            state,
            listed_under: group,
            seen: arrival.at,
        });
        touched.push(id);
        touched
    }

    /// Keeps the later of `new` and the known state of its series. Returns the alert that this ends.
    fn advance(&mut self, new: Series) -> Vec<Id> {
        let id = Series::id_of(new.source, new.key);
        let known = self.series.get(&id);
        if known.is_some_and(|known| (known.version, known.state) >= (new.version, new.state)) {
            return Vec::new();
        }
        let ended = known.and_then(Series::alert).into_iter().collect();
        self.replace_series(id, Some(new));
        ended
    }

    fn replace_alert(&mut self, id: Id, new: Option<Alert>) {
        for scope in self.alerts.remove(&id).iter().flat_map(Alert::scopes) {
            self.members.remove(&(scope, id));
        }
        if let Some(new) = new {
            self.members.extend(new.scopes().map(|scope| (scope, id)));
            self.alerts.insert(id, new);
        }
        self.changed.insert(Key::Alert(id));
    }

    fn replace_series(&mut self, id: Id, new: Option<Series>) {
        if let Some(group) = self.series.remove(&id).and_then(|old| old.listed_under) {
            self.listed.remove(&(group, id));
        }
        if let Some(new) = new {
            self.listed.extend(new.listed_under.map(|group| (group, id)));
            let highest = self.versions.entry(new.source).or_default();
            *highest = new.version.max(*highest);
            self.series.insert(id, new);
        }
        self.changed.insert(Key::Series(id));
    }

    /// Derives an alert's state, and updates the indexes.
    fn refresh(&mut self, id: Id) {
        let new = self.alerts.get(&id).map(|alert| Place {
            state: self.derive_state(id, alert),
            start: alert.details.start,
            class: Class::of(alert.details.kind, alert.pages),
            source: alert.details.author.source(),
        });
        if self.state(id) == Some(State::Paging) && new.is_none_or(|new| new.state != State::Paging) {
            self.silenced.push(id);
        }
        if let Some(old) = self.places.remove(&id).filter(|old| old.state.is_open()) {
            self.open.remove(&(old.state, Reverse(old.start), id));
            *self.counts.of(old.state) -= 1;
            self.loads.remove(old.class, old.source);
        }
        self.places.extend(new.map(|new| (id, new)));
        if let Some(new) = new.filter(|new| new.state.is_open()) {
            self.open.insert((new.state, Reverse(new.start), id));
            *self.counts.of(new.state) += 1;
            self.loads.add(new.class, new.source);
        }
    }

    fn derive_state(&self, id: Id, alert: &Alert) -> State {
        if self.firing_origins(id, alert).next().is_none() {
            State::Resolved
        } else if self.closer(alert).is_some() {
            State::Closed
        } else if !self.is_acknowledged(alert) {
            if alert.pages { State::Paging } else { State::Quiet }
        } else if alert.details.kind == Kind::Alert {
            State::Acknowledged
        } else {
            State::Answered
        }
    }

    /// The sites on which the alert is still firing.
    pub fn firing_origins<'a>(&'a self, id: Id, alert: &'a Alert) -> impl Iterator<Item = &'a Origin> {
        let is_firing = move |series: &Id| self.series.get(series).and_then(Series::alert) == Some(id);
        alert.origins.iter().filter(move |(series, _)| is_firing(series)).map(|(_, origin)| origin)
    }

    /// An open or recently ended alert.
    pub fn get(&self, id: Id) -> Option<&Alert> {
        self.alerts.get(&id)
    }

    /// The state of an open or recently ended alert.
    pub fn state(&self, id: Id) -> Option<State> {
        self.places.get(&id).map(|place| place.state)
    }

    /// The number of open alerts.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The open alerts, by state and then the newest first.
    pub fn open(&self) -> impl Iterator<Item = (Id, State)> {
        self.open.iter().map(|(state, _, id)| (*id, *state))
    }

    pub(crate) fn series(&self, source: Id, key: Id) -> Option<&Series> {
        self.series.get(&Series::id_of(source, key))
    }

    /// The firing series that `group` has listed last.
    pub(crate) fn listed_under(&self, group: Id) -> impl Iterator<Item = &Series> {
        self.listed.range((group, Id::MIN)..=(group, Id::MAX)).filter_map(|(_, series)| self.series.get(series))
    }

    /// Notes that `group` has listed a firing series, which needs no entry.
    pub(crate) fn relist(&mut self, source: Id, key: Id, group: Id) {
        if let Some(series) = self.series(source, key).filter(|series| series.listed_under != Some(group)) {
            self.replace_series(Series::id_of(source, key), Some(Series { listed_under: Some(group), ..*series }));
        }
    }

    /// The version for a webhook's next entries.
    pub(crate) fn next_version(&self, source: Id, now: UnixMs) -> UnixMs {
        self.versions.get(&source).map_or(now, |highest| now.max(UnixMs(highest.0.saturating_add(1))))
    }

    /// The facts that have changed or gone since the last call.
    pub fn take_changes(&mut self) -> BTreeSet<Key> {
        std::mem::take(&mut self.changed)
    }

    /// The alerts that have left [`State::Paging`] since the last call.
    pub fn take_silenced(&mut self) -> Vec<Id> {
        std::mem::take(&mut self.silenced)
    }

    /// The fact to store under `key`, unless it has gone.
    pub fn fact(&self, key: Key) -> Option<Fact> {
        match key {
            Key::Alert(id) => self.alerts.get(&id).map(|alert| Fact::Alert(id, Box::new(alert.clone()))),
            Key::Series(id) => self.series.get(&id).map(|series| Fact::Series(id, *series)),
            Key::Mark(key) => self.marks.get(&key).map(|(mark, seen)| Fact::Mark(mark.clone(), *seen)),
        }
    }

    /// Removes an alert, as if its entries had never been logged.
    pub fn forget(&mut self, id: Id) {
        if self.alerts.contains_key(&id) {
            self.replace_alert(id, None);
            self.refresh(id);
        }
    }

    /// Removes a person's urgent messages, and their name from everything else. Their marks still count.
    pub fn erase(&mut self, user: &crate::Person) {
        let concerns =
            |alert: &Alert| alert.details.named.iter().chain([&alert.details.author]).any(|it| it.jid == user.jid);
        let concerned: Vec<_> =
            self.alerts.iter().filter(|(_, alert)| concerns(alert)).map(|(id, alert)| (*id, alert.clone())).collect();
        for (id, mut alert) in concerned {
            alert.details.named.retain(|named| named.jid != user.jid);
            self.replace_alert(id, (alert.details.author.jid != user.jid).then_some(alert));
            self.refresh(id);
        }
        for (key, (mark, _)) in
            self.marks.iter_mut().filter(|(key, (mark, _))| key.person == user.id && !mark.nick.is_empty())
        {
            mark.nick.clear();
            self.changed.insert(Key::Mark(*key));
        }
    }
}
