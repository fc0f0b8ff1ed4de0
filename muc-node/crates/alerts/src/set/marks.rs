//! Applies the people's marks to the alerts in their scopes.

use warren_model::UnixMs;

use super::{Alert, Key, MarkKey, Set};
use crate::{Id, Kind, Mark, MarkKind, Scope, State};

impl Set {
    pub(super) fn mark(&mut self, mark: &Mark, now: UnixMs) -> Vec<Id> {
        // The copy has no nick, because an erasure would not find it.
        let is_new_for_account = mark.kind == MarkKind::Withdrawn
            && mark.account != mark.person
            && self.insert_mark(Mark { person: mark.account, nick: String::new(), ..mark.clone() }, now);
        if !self.insert_mark(mark.clone(), now) && !is_new_for_account {
            return Vec::new();
        }
        self.members(mark.scope).map(|(id, _)| id).filter(|id| self.state(*id) != Some(State::Resolved)).collect()
    }

    /// Returns whether the mark is the latest with its key.
    fn insert_mark(&mut self, mark: Mark, now: UnixMs) -> bool {
        let key = MarkKey::of(&mark);
        let is_new = self.marks.get(&key).is_none_or(|(known, _)| *known < mark);
        if is_new {
            self.marks.insert(key, (mark, now));
            self.changed.insert(Key::Mark(key));
        }
        is_new
    }

    /// One person's marks whose scope includes `scope`.
    fn marks_by(&self, person: Id, scope: Scope, closes: bool) -> impl Iterator<Item = &Mark> {
        let first = MarkKey { id: scope.id, closes, person, until: scope.until };
        self.marks.range(first..=MarkKey { until: UnixMs(u64::MAX), ..first }).map(|(_, (mark, _))| mark)
    }

    /// The same for all people. It skips the narrower marks, of which a webhook's scope collects many over time.
    fn marks_over(&self, scope: Scope, closes: bool) -> impl Iterator<Item = &Mark> {
        let person_from = move |lowest: Id| {
            let (key, _) =
                self.marks.range(MarkKey { id: scope.id, closes, person: lowest, until: UnixMs(0) }..).next()?;
            (key.id == scope.id && key.closes == closes).then_some(key.person)
        };
        let people = std::iter::successors(person_from(Id::MIN), move |last| person_from(Id(last.0.checked_add(1)?)));
        people.flat_map(move |person| self.marks_by(person, scope, closes))
    }

    /// A mark that has closed the alert.
    pub fn closer(&self, alert: &Alert) -> Option<&Mark> {
        alert.scopes().find_map(|scope| self.marks_over(scope, true).next())
    }

    /// Whether a person has closed the alert with this id, which the set may have forgotten since.
    pub(crate) fn is_closed(&self, id: Id) -> bool {
        self.get(id).is_some_and(|alert| self.closer(alert).is_some())
            || self.marks_over(id.into(), true).next().is_some()
    }

    /// A person's acknowledgement, unless it is withdrawn. That of the alert's author does not count.
    pub fn acknowledgement(&self, alert: &Alert, person: Id) -> Option<&Mark> {
        let last = alert.scopes().flat_map(|scope| self.marks_by(person, scope, false)).max()?;
        let mut of_account = alert.scopes().flat_map(|scope| self.marks_by(last.account, scope, false));
        let is_withdrawn = last.kind != MarkKind::Acknowledged
            || of_account.any(|mark| mark.kind == MarkKind::Withdrawn && mark.version > last.version);
        (!is_withdrawn && person != alert.details.author.id).then_some(last)
    }

    /// Whether somebody has withdrawn an acknowledgement of the alert.
    pub fn has_withdrawal(&self, id: Id) -> bool {
        let scopes = self.get(id).into_iter().flat_map(Alert::scopes);
        scopes.flat_map(|scope| self.marks_over(scope, false)).any(|mark| mark.kind == MarkKind::Withdrawn)
    }

    /// A number that rises with each withdrawal for the alert. It is zero without any.
    pub fn withdrawals(&self, alert: &Alert) -> u64 {
        let marks = alert.scopes().flat_map(|scope| self.marks_over(scope, false));
        marks.filter(|mark| mark.kind == MarkKind::Withdrawn).map(|mark| mark.version.0).fold(0, u64::wrapping_add)
    }

    /// The [`Self::acknowledgement`] of each person who has one.
    pub fn acknowledgements<'a>(&'a self, alert: &'a Alert) -> impl Iterator<Item = &'a Mark> {
        let marks = alert.scopes().flat_map(|scope| self.marks_over(scope, false));
        marks.filter(|mark| self.acknowledgement(alert, mark.person) == Some(mark))
    }

    pub(super) fn is_acknowledged(&self, alert: &Alert) -> bool {
        let needs_each = matches!(alert.details.kind, Kind::Message { needs_each: true, .. });
        self.acknowledgements(alert).next().is_some()
            && (!needs_each || alert.details.named.iter().all(|named| self.acknowledgement(alert, named.id).is_some()))
    }

    /// Whether `scope` has an alert that has not ended, and that `person` has not acknowledged.
    pub fn awaits(&self, scope: Scope, person: Id) -> bool {
        self.members(scope).any(|(id, _)| {
            self.state(id).is_some_and(|state| state <= State::Answered)
                && self.get(id).is_some_and(|alert| {
                    alert.details.author.id != person && self.acknowledgement(alert, person).is_none()
                })
        })
    }

    /// Whether `person` has acknowledged exactly `scope` by a reaction.
    pub fn has_reacted(&self, scope: Scope, person: Id) -> bool {
        let key = MarkKey { id: scope.id, closes: false, person, until: scope.until };
        self.marks.get(&key).is_some_and(|(mark, _)| mark.is_reaction && mark.kind == MarkKind::Acknowledged)
    }

    /// The version for a person's next mark.
    pub fn next_mark_version(&self, person: Id, now: UnixMs) -> UnixMs {
        let own = self.marks.iter().filter(|(key, _)| key.person == person);
        own.map(|(_, (mark, _))| UnixMs(mark.version.0.saturating_add(1))).fold(now, UnixMs::max)
    }
}
