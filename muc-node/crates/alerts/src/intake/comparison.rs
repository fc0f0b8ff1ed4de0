//! Compares a notification with the set, and applies the difference.
//!
//! Only this step interprets the sender's times. Its entries are ordered by their versions alone.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_model::UnixMs;

use super::{DOUBT_PERIOD, Names, Posted, RESTATEMENT_PERIOD, Summary, just_after};
use crate::{
    Alert, Arrival, Details, End, Entry, Firing, Id, Kind, Report, Scope, Series, SeriesState, Set, State, Status,
};

/// A sender's time that is further ahead of the site's clock is taken for a mistake.
const MAX_CLOCK_LAG: Duration = Duration::from_hours(30 * 24);

#[derive(Default)]
pub(super) struct Outcome<'a> {
    pub entries: Vec<Entry>,
    pub changes: usize,
    pub summary: Summary,
    pub scope: Option<Scope>,
    pub is_urgent: bool,
    pub is_whole: bool,
    pub doubted: Vec<&'a Report>,
}

/// A report of an alert that is already open.
struct Repeat<'a> {
    report: &'a Report,
    key: Id,
    id: Id,
    is_in_group: bool,
    is_stale: bool,
}

pub(super) struct Comparison<'a, 's> {
    set: &'s mut Set,
    posted: Posted<'a>,
    names: Names<'s>,
    arrival: Arrival,
    source: Id,
    group: Id,
    version: UnixMs,
    repeats: Vec<Repeat<'a>>,
    outcome: Outcome<'a>,
}

impl<'a, 's> Comparison<'a, 's> {
    pub fn run(set: &'s mut Set, posted: Posted<'a>, arrival: Arrival, names: Names<'s>) -> Outcome<'a> {
        let notification = posted.notification;
        let source = posted.source.author.source();
        let times = notification
            .alerts
            .iter()
            .filter_map(|it| if it.status == Status::Resolved { it.end.max(it.start) } else { it.start });
        let now = times.filter(|time| time.since(arrival.at) < MAX_CLOCK_LAG).fold(arrival.at, UnixMs::max);
        let mut this = Self {
            version: set.next_version(source, now),
            set,
            posted,
            names,
            arrival,
            source,
            group: source.child(format_args!("group {}", notification.group)),
            repeats: Vec::new(),
            outcome: Outcome { is_whole: true, ..Outcome::default() },
        };
        // The ends come first, because they make space.
        let (resolved, firing): (Vec<_>, Vec<_>) = notification
            .alerts
            .iter()
            .map(|report| (report, this.key_of(report)))
            .partition(|(it, _)| it.status == Status::Resolved);
        for (report, key) in &resolved {
            this.resolve(report, *key);
        }
        if notification.is_complete {
            this.end_unlisted(&resolved.iter().chain(&firing).map(|(_, key)| *key).collect());
        }
        for (report, key) in &firing {
            this.fire(report, *key);
        }
        this.outcome.changes = this.outcome.entries.len();
        this.restate();
        this.outcome.scope = (!firing.is_empty()).then_some(Scope { id: this.group, until: this.version });
        this.outcome
    }

    /// The id on which all sites agree without a message.
    fn shared_id(&self, report: &Report) -> Option<Id> {
        Some(Id::of(&[&self.posted.source.name, &report.occurrence?.to_string()]))
    }

    /// The key under which this webhook has already fired the alert with this id.
    fn fired_under(&self, id: Id) -> Option<Id> {
        self.set.get(id)?.origins.values().find(|origin| origin.source == self.source).map(|origin| origin.key)
    }

    fn key_of(&self, report: &Report) -> Id {
        self.shared_id(report).and_then(|id| self.fired_under(id)).unwrap_or(report.key)
    }

    fn firing(&self, series: &Series) -> Option<(Id, &Alert)> {
        let id = series.alert()?;
        Some((id, self.set.get(id)?))
    }

    fn apply(&mut self, entry: Entry) {
        self.set.apply(&entry, self.arrival);
        self.outcome.entries.push(entry);
    }

    fn end(&mut self, key: Id, at: UnixMs, pages: bool) {
        self.outcome.is_urgent |= pages;
        self.apply(Entry::Ended(End { source: self.source, key, version: self.version, at, pages }));
    }

    fn resolve(&mut self, report: &Report, key: Id) {
        let series = self.set.series(self.source, key).copied();
        let firing =
            series.and_then(|series| self.firing(&series)).map(|(_, alert)| (alert.details.start, alert.pages));
        let earliest = report.start.map(just_after);
        let at = match report.end {
            Some(end) => earliest.map_or(end, |earliest| end.max(earliest)),
            None => earliest.max(firing.map(|(start, _)| just_after(start))).unwrap_or_default(),
        };
        let is_same_occurrence = series.and_then(|series| series.alert()) == self.shared_id(report);
        match (series.map(|series| series.state), firing) {
            // A late copy of an earlier resolution.
            (_, Some((start, _))) if at <= start && !is_same_occurrence => {}
            (Some(SeriesState::Ended { at: known }), _) if at <= known => {}
            (Some(SeriesState::Ended { .. }), _) => self.end(key, at, false),
            // After a rebuild, only the other sites may know the alert.
            _ => {
                self.outcome.summary.add(Status::Resolved, &report.name, &report.summary);
                self.end(key, at, firing.is_none_or(|(_, pages)| pages));
            }
        }
    }

    fn end_unlisted(&mut self, listed: &BTreeSet<Id>) {
        let unlisted: Vec<_> = self
            .set
            .listed_under(self.group)
            .filter(|it| it.source == self.source && !listed.contains(&it.key))
            .copied()
            .collect();
        for series in &unlisted {
            let Some((_, Alert { details, pages, .. })) = self.firing(series).map(|(id, alert)| (id, alert.clone()))
            else {
                continue;
            };
            self.outcome.summary.add(Status::Resolved, &details.name, &details.summary);
            self.end(series.key, just_after(details.start), pages);
        }
    }

    fn fire(&mut self, report: &'a Report, key: Id) {
        let series = self.set.series(self.source, key).copied();
        let pages = report.status == Status::Paging;
        let open = series.and_then(|series| self.firing(&series)).filter(|(id, alert)| {
            let is_same = report
                .start
                .map_or_else(|| report.summary == alert.details.summary, |start| start <= alert.details.start);
            (is_same || Some(*id) == self.shared_id(report)) && self.set.state(*id).is_some_and(State::is_open)
        });
        let id = match (open, series) {
            (Some((id, alert)), Some(series)) if alert.pages || !pages => {
                let is_in_group = alert.scopes.contains_key(&self.group);
                let is_stale = self.arrival.at.since(series.seen) >= RESTATEMENT_PERIOD;
                self.repeats.push(Repeat { report, key, id, is_in_group, is_stale });
                return self.set.relist(self.source, key, self.group);
            }
            (Some((id, _)), _) => id,
            (None, _) => {
                let had_ended = |series: &Series| matches!(series.state, SeriesState::Ended { at } if report.start.is_some_and(|start| start < at));
                let ended = series.filter(had_ended);
                if self.posted.text.is_some() && ended.is_some_and(|it| self.arrival.at.since(it.seen) < DOUBT_PERIOD) {
                    return self.outcome.doubted.push(report);
                }
                // An alert that returns with its old start needs a new id, to which no earlier mark applies.
                let last = series.and_then(|series| series.alert());
                let may_have_fired = last
                    .is_some_and(|id| self.set.get(id).is_none_or(|known| Some(known.details.start) >= report.start));
                let is_unused = |id: &Id| {
                    ended.is_none() && !may_have_fired && self.fired_under(*id).is_none() && !self.set.is_closed(*id)
                };
                self.shared_id(report).filter(is_unused).unwrap_or_else(|| self.source.child(key).child(self.version.0))
            }
        };
        let replaces_open =
            series.and_then(|series| series.alert()).and_then(|id| self.set.state(id)).is_some_and(State::is_open);
        if !replaces_open && !self.set.has_space(self.source, pages) {
            self.outcome.is_whole = false;
            return;
        }
        self.outcome.is_urgent |= pages;
        self.outcome.summary.add(report.status, &report.name, &report.summary);
        self.state_firing(report, key, id);
    }

    /// A message's scope must have each alert that its text reports.
    fn restate(&mut self) {
        let repeats = std::mem::take(&mut self.repeats);
        let is_due = repeats.iter().any(|repeat| repeat.is_stale);
        let is_shown = !self.outcome.summary.is_empty();
        for Repeat { report, key, id, .. } in
            repeats.into_iter().filter(|repeat| is_due || is_shown && !repeat.is_in_group)
        {
            self.state_firing(report, key, id);
        }
    }

    fn state_firing(&mut self, report: &Report, key: Id, id: Id) {
        let source = self.posted.source;
        let pages = report.status == Status::Paging;
        let details = Details {
            version: self.version,
            kind: Kind::Alert,
            author: source.author.clone(),
            nick: source.nick.clone(),
            start: self.set.get(id).map(|known| known.details.start).or(report.start).unwrap_or(self.arrival.at),
            name: report.name.clone(),
            summary: report.summary.clone(),
            named: Vec::new(),
        };
        let has_names = pages && !report.addressing.is_empty();
        let names = if has_names { (self.names)(&source.author.jid, &report.addressing) } else { Vec::new() };
        self.apply(Entry::Fired(Firing { id, key, group: Some(self.group), message: None, pages, details, names }));
    }
}
