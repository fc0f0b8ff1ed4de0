//! Folds the [`Paged`] entries of all sites: whom each alert has paged, and which pages are still on a phone.
//!
//! As in the set of alerts, each fact merges by a maximum or a union.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_alerts::{Alert, Id, Scope, Set};
use warren_model::{RecordRow, Row, UnixMs};

use super::cover::{MAX_LOGGED_SCOPES, is_open_and_critical};
use super::paged::{MAX_RECIPIENTS, Paged};
use super::paging::Paging;

/// The start of the key of every [`Record`].
const KEY_PREFIX: &str = "paged";
/// Beyond this number of scopes or of pages, the oldest go. Their alerts then list nobody, and may ring twice.
const MAX_FACTS: usize = 2000;
/// The phones of one fact. Further ones ring on each site.
const MAX_PHONES: usize = 2000;
/// How long a fact waits for the entries of its alerts, which can take another route.
const MAX_LEAD: Duration = Duration::from_hours(1);

/// Whom the alerts of one scope have paged.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Reached {
    nicks: BTreeSet<String>,
    /// The recipients of the largest page.
    people: usize,
    /// The latest round and attempt for which each shared phone has rung.
    phones: BTreeMap<Id, (u64, u64)>,
    seen: UnixMs,
}

/// The pages with one sequence id, which ntfy shows until they are cleared.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Shown {
    scopes: BTreeSet<Scope>,
    /// The highest one.
    pub attempt: u8,
    /// The people whom this site has paged.
    pub people: BTreeSet<Id>,
    /// The shared phones that any site has rung.
    pub phones: BTreeSet<Id>,
    /// Whether the set has had its alerts. If they are missing then, a moderator has removed them.
    was_known: bool,
    seen: UnixMs,
}

#[derive(Debug, Serialize, Deserialize)]
enum Record {
    Reached(Scope, Reached),
    Shown(Id, Shown),
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    reached: BTreeMap<Scope, Reached>,
    /// By sequence id.
    shown: BTreeMap<Id, Shown>,
    changed_scopes: BTreeSet<Scope>,
    changed_pages: BTreeSet<Id>,
}

impl Ledger {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        let mut ledger = Self::default();
        let rows = rows.iter().filter(|row| row.key.starts_with(KEY_PREFIX));
        for record in rows.filter_map(|row| ciborium::from_reader(&row.body[..]).ok()) {
            match record {
                Record::Reached(scope, reached) => drop(ledger.reached.insert(scope, reached)),
                Record::Shown(sequence, shown) => drop(ledger.shown.insert(sequence, shown)),
            }
        }
        ledger
    }

    pub(super) fn is_empty(&self) -> bool {
        self.reached.is_empty() && self.shown.is_empty()
    }

    pub(super) fn add(&mut self, paged: &Paged, now: UnixMs) {
        for (scope, attempt) in paged.scoped_attempts() {
            let reached = self.reached.entry(scope).or_default();
            reached.seen = now;
            reached.people = reached.people.max(paged.people);
            let space = MAX_RECIPIENTS.saturating_sub(reached.nicks.len());
            let nicks: Vec<_> = paged.nicks().filter(|nick| !reached.nicks.contains(*nick)).take(space).collect();
            reached.nicks.extend(nicks.into_iter().map(String::from));
            for phone in paged.to.iter().filter_map(|recipient| recipient.phone) {
                if reached.phones.len() < MAX_PHONES || reached.phones.contains_key(&phone) {
                    let latest = reached.phones.entry(phone).or_default();
                    *latest = (attempt.round, attempt.number).max(*latest);
                }
            }
            self.changed_scopes.insert(scope);
        }
    }

    /// Notes that ntfy shows a page to its shared phones, and to `people` of this site.
    pub(super) fn show(&mut self, paged: &Paged, people: &[Id], now: UnixMs) {
        let mut phones = paged.to.iter().filter_map(|recipient| recipient.phone).peekable();
        if people.is_empty() && phones.peek().is_none() {
            return;
        }
        let shown = self.shown.entry(paged.sequence).or_default();
        shown.seen = now;
        shown.attempt = shown.attempt.max(paged.attempt);
        shown.scopes.extend(paged.scopes().take((4 * MAX_LOGGED_SCOPES).saturating_sub(shown.scopes.len())));
        shown.people.extend(people);
        shown.phones.extend(phones.take(MAX_PHONES.saturating_sub(shown.phones.len())));
        self.changed_pages.insert(paged.sequence);
    }

    fn about<'a>(&'a self, alert: &'a Alert) -> impl Iterator<Item = &'a Reached> {
        let wider = |scope: Scope| self.reached.range(scope..=Scope { until: UnixMs(u64::MAX), ..scope });
        alert.scopes().flat_map(wider).map(|(_, reached)| reached)
    }

    /// Whether any site has rung `phone` for this attempt, or for a later one. A rebuilt site's schedule is behind that of
    /// the others, and thus adds no page.
    pub(super) fn has_rung(&self, phone: Id, paging: &Paging<'_>) -> bool {
        let mut latest = self.about(paging.alert).filter_map(|reached| reached.phones.get(&phone));
        latest.any(|&(round, number)| round == paging.round && number >= paging.attempt.number)
    }

    /// Some of the people whom an alert has paged, and their number.
    pub(super) fn recipients<'a>(&'a self, alert: &'a Alert) -> (BTreeSet<&'a str>, usize) {
        let nicks: BTreeSet<_> = self.about(alert).flat_map(|reached| &reached.nicks).map(String::as_str).collect();
        let people = self.about(alert).map(|reached| reached.people).fold(nicks.len(), usize::max);
        (nicks, people)
    }

    pub(super) fn erase(&mut self, nick: &str) {
        for (scope, reached) in &mut self.reached {
            if reached.nicks.remove(nick) {
                self.changed_scopes.insert(*scope);
            }
        }
    }

    /// Takes the pages whose alerts have all ended.
    pub(super) fn take_ended(&mut self, set: &Set) -> Vec<(Id, Shown)> {
        let has_ended = |_: &Id, shown: &mut Shown| {
            shown.was_known |= shown.scopes.iter().any(|scope| set.clamp(*scope).is_some());
            // The newest alerts of a wide scope are the likeliest to be open.
            let mut members = shown.scopes.iter().flat_map(|scope| set.members(*scope).rev());
            shown.was_known && !members.any(|(id, _)| is_open_and_critical(set, id))
        };
        let ended: Vec<_> = self.shown.extract_if(.., has_ended).collect();
        self.changed_pages.extend(ended.iter().map(|(sequence, _)| *sequence));
        ended
    }

    pub(super) fn is_oversized(&self) -> bool {
        self.reached.len().max(self.shown.len()) > MAX_FACTS + MAX_FACTS / 10
    }

    /// Forgets the facts without alerts, and the oldest above the bound.
    pub(super) fn prune(&mut self, set: &Set, now: UnixMs) {
        let cutoff = bound(self.reached.values().map(|reached| reached.seen));
        let is_unused = |scope: &Scope, it: &mut Reached| {
            Some(it.seen) <= cutoff || set.clamp(*scope).is_none() && now.since(it.seen) > MAX_LEAD
        };
        self.changed_scopes.extend(self.reached.extract_if(.., is_unused).map(|(scope, _)| scope));
        let cutoff = bound(self.shown.values().map(|shown| shown.seen));
        let is_unused =
            |_: &Id, it: &mut Shown| Some(it.seen) <= cutoff || !it.was_known && now.since(it.seen) > MAX_LEAD;
        self.changed_pages.extend(self.shown.extract_if(.., is_unused).map(|(sequence, _)| sequence));
    }

    /// The records that have changed since the last call.
    pub(super) fn take_changes(&mut self) -> Vec<Row> {
        let reached = std::mem::take(&mut self.changed_scopes).into_iter().map(|scope| {
            let record = self.reached.get(&scope).map(|reached| Record::Reached(scope, reached.clone()));
            to_row(format!("{KEY_PREFIX} {scope}"), record)
        });
        let shown = std::mem::take(&mut self.changed_pages).into_iter().map(|sequence| {
            let record = self.shown.get(&sequence).map(|shown| Record::Shown(sequence, shown.clone()));
            to_row(format!("{KEY_PREFIX}-shown {sequence}"), record)
        });
        reached.chain(shown).collect()
    }
}

/// The newest time that exceeds [`MAX_FACTS`].
fn bound(times: impl Iterator<Item = UnixMs>) -> Option<UnixMs> {
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    times.into_iter().nth_back(MAX_FACTS)
}

fn to_row(key: String, record: Option<Record>) -> Row {
    let Some(record) = record else { return Row::RecordGone(key.into()) };
    let mut body = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(&record, &mut body);
    Row::Record(RecordRow { key: key.into(), body })
}
