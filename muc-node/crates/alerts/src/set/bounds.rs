//! Limits what a set holds (`docs/reference/limits.md`). Forgetting an end or a mark can only cause a page.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::UnixMs;

use super::{Key, Set};
use crate::{Id, Kind, Scope, State};

/// The open alerts of one webhook, in each of its two classes.
const MAX_OPEN_PER_WEBHOOK: usize = 20_000;
/// The same for all webhooks of all sites.
const MAX_OPEN_PER_ROOM: usize = 50_000;
const MAX_OPEN_MESSAGES: usize = 1000;
const MAX_ENDED_ALERTS: usize = 20_000;
const MAX_ENDED_SERIES: usize = 100_000;
const MAX_MARKS: usize = 50_000;
/// A set is pruned when it exceeds a bound by this much, so that the work is spread over many entries.
const SLACK: usize = 2000;

/// Why a set has given up an open alert, or a mark on one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    /// Nobody has reported the alert for [`Set::MAX_AGE`].
    Unheard,
    /// The set has reached a bound.
    Full,
}

/// The classes share no bound, so that neither warnings nor people can displace a critical alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Critical,
    Warning,
    Message,
}

impl Class {
    pub fn of(kind: Kind, pages: bool) -> Self {
        match kind {
            Kind::Message { .. } => Self::Message,
            Kind::Alert if pages => Self::Critical,
            Kind::Alert => Self::Warning,
        }
    }
}

/// The number of open alerts by class and source.
#[derive(Debug, Default)]
pub(super) struct Loads(BTreeMap<(Class, Id), usize>);

impl Loads {
    pub fn add(&mut self, class: Class, source: Id) {
        *self.0.entry((class, source)).or_default() += 1;
    }

    pub fn remove(&mut self, class: Class, source: Id) {
        if let Some(rest @ 1..) = self.0.remove(&(class, source)).map(|count| count - 1) {
            self.0.insert((class, source), rest);
        }
    }

    fn sources(&self, class: Class) -> impl Iterator<Item = (usize, Id)> {
        self.0.range((class, Id::MIN)..=(class, Id::MAX)).map(|((_, source), count)| (*count, *source))
    }

    fn total(&self, class: Class) -> usize {
        self.sources(class).map(|(count, _)| count).sum()
    }

    pub fn webhooks(&self) -> impl Iterator<Item = Id> {
        self.sources(Class::Critical).chain(self.sources(Class::Warning)).map(|(_, source)| source)
    }
}

/// The keys that are older than `before`, and the oldest ones above `max`.
fn excess<K: Ord>(mut keys: Vec<(UnixMs, K)>, before: UnixMs, max: usize) -> impl Iterator<Item = K> {
    keys.sort_unstable();
    let count = keys.partition_point(|(seen, _)| *seen < before).max(keys.len().saturating_sub(max));
    keys.into_iter().take(count).map(|(_, key)| key)
}

impl Set {
    /// How long a set keeps anything after its last entry.
    pub const MAX_AGE: Duration = Duration::from_hours(30 * 24);

    /// Whether a webhook of this site may open another alert.
    pub(crate) fn has_space(&self, source: Id, pages: bool) -> bool {
        let class = Class::of(Kind::Alert, pages);
        self.loads.0.get(&(class, source)).is_none_or(|count| *count < MAX_OPEN_PER_WEBHOOK)
            && self.loads.total(class) < MAX_OPEN_PER_ROOM
    }

    /// Returns whether a new alert fits. An urgent message displaces the oldest one of the author with the most.
    pub(super) fn make_space(&mut self, class: Class) -> bool {
        // Each site enforces the room's bound for its own webhooks, so their sum can exceed it after an outage.
        let max = if class == Class::Message { MAX_OPEN_MESSAGES } else { 2 * MAX_OPEN_PER_ROOM };
        if self.loads.total(class) < max {
            return true;
        }
        self.losses.insert(Loss::Full);
        let Some((_, busiest)) = self.loads.sources(class).max().filter(|_| class == Class::Message) else {
            return false;
        };
        let is_theirs =
            |id: &Id| self.places.get(id).is_some_and(|place| place.class == class && place.source == busiest);
        if let Some(oldest) = self.open.iter().rev().map(|(.., id)| *id).find(is_theirs) {
            self.forget(oldest);
        }
        true
    }

    /// Whether a webhook has an open alert.
    pub fn has_webhook_alerts(&self) -> bool {
        self.loads.webhooks().next().is_some()
    }

    /// Whether [`Self::prune`] should run now.
    pub fn is_oversized(&self) -> bool {
        self.alerts.len() - self.open.len() > MAX_ENDED_ALERTS + SLACK
            || self.series.len() > self.alerts.len() + MAX_ENDED_SERIES + SLACK
            || self.marks.len() > MAX_MARKS + SLACK
    }

    /// Forgets what is above a bound or older than [`Self::MAX_AGE`], and the ended alerts that are older than `max_age`.
    pub fn prune(&mut self, now: UnixMs, max_age: Option<Duration>) {
        let before = now.minus(Self::MAX_AGE);
        let is_open = |id: Id| self.state(id).is_some_and(State::is_open);
        let (open, ended): (Vec<_>, Vec<_>) =
            self.alerts.iter().map(|(id, alert)| (alert.arrival.at, *id)).partition(|(_, id)| is_open(*id));
        let unheard: Vec<_> = excess(open, before, usize::MAX).collect();
        self.losses.extend(unheard.first().map(|_| Loss::Unheard));
        let ended_before = max_age.map_or(before, |age| before.max(now.minus(age)));
        for id in excess(ended, ended_before, MAX_ENDED_ALERTS).chain(unheard) {
            self.forget(id);
        }

        let unused = self.series.iter().filter(|(_, it)| it.alert().is_none_or(|id| !self.alerts.contains_key(&id)));
        for id in excess(unused.map(|(id, series)| (series.seen, *id)).collect(), before, MAX_ENDED_SERIES) {
            self.replace_series(id, None);
        }
        self.versions.retain(|source, version| *version >= before || self.loads.webhooks().any(|it| it == *source));

        let unresolved = self.alerts.iter().filter(|(id, _)| self.state(**id) != Some(State::Resolved));
        let joined: BTreeSet<_> = unresolved.flat_map(|(_, alert)| alert.scopes()).collect();
        let is_needed = |scope: Scope| joined.range(Scope::from(scope.id)..=scope).next().is_some();
        let marks = self.marks.iter().map(|(key, (mark, seen))| {
            // A mark that still counts never expires, and goes last at the bound.
            (if is_needed(mark.scope) { UnixMs(u64::MAX) } else { *seen }, *key)
        });
        for key in excess(marks.collect(), before, MAX_MARKS) {
            let Some((mark, _)) = self.marks.remove(&key) else { continue };
            self.changed.insert(Key::Mark(key));
            for (id, _) in self.members(mark.scope).collect::<Vec<_>>() {
                self.losses.extend((self.state(id) != Some(State::Resolved)).then_some(Loss::Full));
                self.refresh(id);
            }
        }
    }

    /// The losses since the last call.
    pub fn take_losses(&mut self) -> BTreeSet<Loss> {
        std::mem::take(&mut self.losses)
    }
}
