//! Turns a webhook's notifications into entries, which it applies to the set at once and queues for the log.
//!
//! The queue only spaces the messages out. A storm becomes few messages, which together hold every entry.

mod comparison;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::gcra::{Gcra, Rate};
use warren_model::{Now, UnixMs};

use self::comparison::Comparison;
pub use self::summary::Summary;
use crate::{Arrival, Entry, Id, Notification, Person, Report, Scope, Series, Set, Status};

/// The messages of one webhook that report a critical alert or its end, and its other ones.
const URGENT_RATE: Rate = Rate::new(5, Duration::from_secs(25));
const ORDINARY_RATE: Rate = Rate::new(10, Duration::from_secs(100));
/// The waiting entries of one webhook at each rate.
const MAX_QUEUED_ENTRIES: usize = 40_000;
/// How long after an alert's end a report that it is firing may be a late copy from a replica of the sender.
pub(crate) const DOUBT_PERIOD: Duration = Duration::from_mins(1);
/// How often a notification that changes nothing is logged, so that all sites know when its alerts were last heard of.
pub(crate) const RESTATEMENT_PERIOD: Duration = Duration::from_hours(1);

/// Finds the `@name`s in a webhook's [`Report::addressing`].
pub type Names<'a> = &'a dyn Fn(&BareJid, &str) -> Vec<String>;

/// A webhook of this site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The webhook's name.
    pub name: String,
    /// Its address.
    pub author: Person,
    /// Its nick.
    pub nick: String,
}

/// A notification as it was posted.
#[derive(Clone, Copy, Debug)]
pub struct Posted<'a> {
    /// The webhook.
    pub source: &'a Source,
    /// A unique `id` attribute for the message.
    pub id: &'a str,
    /// The sender's text. `None` for a [`Doubt`] whose time is up.
    pub text: Option<&'a str>,
    /// The alerts.
    pub notification: &'a Notification,
}

/// The changes that one notification has made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queued {
    /// The webhook.
    pub source: Source,
    /// The `id` attribute for the message.
    pub id: String,
    /// Whether a critical alert has begun or ended.
    pub is_urgent: bool,
    /// The sender's text, unless the message will be a combined one.
    pub text: Option<String>,
    /// The firing alerts that this text reports.
    pub scope: Option<Scope>,
    /// What a combined message says about it. Empty if the entries only restate what is known.
    pub summary: Summary,
    /// The entries for the log.
    pub entries: Vec<Entry>,
    /// The number of leading entries that are changes. The others restate what is known.
    pub changes: usize,
}

/// A report that an alert is firing, which has arrived just after that alert's end. It counts after a minute,
/// unless the sender corrects it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    source: Source,
    group: Id,
    report: Report,
    #[serde(skip)]
    due: Duration,
}

/// What a room should log now.
#[derive(Debug)]
pub struct Batch {
    /// The webhook.
    pub source: Source,
    /// The `id` attribute for the message.
    pub id: String,
    /// The body. Without one, the entries stay hidden.
    pub text: Option<String>,
    /// Whether a critical alert has begun.
    pub pages: bool,
    /// The alerts that a reaction to the message acknowledges.
    pub scope: Option<Scope>,
    /// The critical ones come first.
    pub entries: Vec<Entry>,
}

/// Identifies an [`IntakeFact`]. Its text is the key of the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum IntakeKey {
    /// See [`IntakeFact::Queued`].
    Queued(u64),
    /// See [`IntakeFact::Doubt`].
    Doubt(Id),
}

impl fmt::Display for IntakeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Queued(serial) => write!(f, "alert-queued {serial}"),
            Self::Doubt(series) => write!(f, "alert-doubt {series}"),
        }
    }
}

/// A stored part of an intake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntakeFact {
    /// Changes that await the log, and their serial number.
    Queued(u64, Queued),
    /// A doubt, and the id of its series.
    Doubt(Id, Doubt),
}

#[derive(Debug, Default)]
struct Lane {
    limiter: Gcra,
    serials: Vec<u64>,
    entries: usize,
}

impl Lane {
    fn due(&self, is_urgent: bool) -> Option<Duration> {
        (!self.serials.is_empty()).then(|| self.limiter.fits_at(1, rate(is_urgent)))
    }
}

fn rate(is_urgent: bool) -> Rate {
    if is_urgent { URGENT_RATE } else { ORDINARY_RATE }
}

/// What the room's own webhooks have reported, and the log does not have yet.
#[derive(Debug, Default)]
pub struct Intake {
    queue: BTreeMap<u64, Queued>,
    /// By urgency and source.
    lanes: BTreeMap<(bool, Id), Lane>,
    doubts: BTreeMap<Id, Doubt>,
    changed: BTreeSet<IntakeKey>,
}

impl Intake {
    /// Rebuilds an intake from its stored facts.
    pub fn restore(facts: impl IntoIterator<Item = IntakeFact>, now: Now) -> Self {
        let mut intake = Self::default();
        for fact in facts {
            match fact {
                IntakeFact::Queued(serial, queued) => intake.enqueue(serial, queued),
                IntakeFact::Doubt(id, doubt) => {
                    intake.doubts.insert(id, Doubt { due: now.mono + DOUBT_PERIOD, ..doubt });
                }
            }
        }
        intake
    }

    fn enqueue(&mut self, serial: u64, mut queued: Queued) {
        queued.entries.shrink_to_fit();
        let lane = self.lanes.entry((queued.is_urgent, queued.source.author.source())).or_default();
        if !lane.serials.is_empty() {
            queued.text = None;
        }
        lane.serials.push(serial);
        lane.entries += queued.entries.len();
        self.queue.insert(serial, queued);
    }

    /// Applies a notification to `set`. Returns false if a bound has kept any of it out.
    pub fn accept(&mut self, set: &mut Set, posted: Posted<'_>, now: Now, arrival: Arrival, names: Names<'_>) -> bool {
        let Posted { source, id, text, notification } = posted;
        let source_id = source.author.source();
        let is_urgent = notification.alerts.iter().any(|report| report.status != Status::Quiet);
        if self.lanes.get(&(is_urgent, source_id)).is_some_and(|lane| lane.entries >= MAX_QUEUED_ENTRIES) {
            return false;
        }
        let outcome = Comparison::run(set, posted, arrival, names);

        let doubted: BTreeSet<_> = outcome.doubted.iter().map(|report| Series::id_of(source_id, report.key)).collect();
        let listed: BTreeSet<_> = notification.alerts.iter().map(|report| report.key).collect();
        let is_settled = |id: &Id, doubt: &mut Doubt| {
            let is_unlisted = notification.is_complete && doubt.group == notification.group;
            doubt.source.name == source.name
                && !doubted.contains(id)
                && (is_unlisted || listed.contains(&doubt.report.key))
        };
        self.changed.extend(self.doubts.extract_if(.., is_settled).map(|(id, _)| IntakeKey::Doubt(id)));
        for report in outcome.doubted {
            let series = Series::id_of(source_id, report.key);
            let doubt = || Doubt {
                source: source.clone(),
                group: notification.group,
                report: report.clone(),
                due: now.mono + DOUBT_PERIOD,
            };
            let known = self.doubts.entry(series).or_insert_with(doubt);
            if report.start >= known.report.start {
                *known = Doubt { due: known.due, ..doubt() };
            }
            self.changed.insert(IntakeKey::Doubt(series));
        }

        if !outcome.entries.is_empty() {
            let serial = self.queue.last_key_value().map_or(0, |(last, _)| last + 1);
            let queued = Queued {
                source: source.clone(),
                id: id.to_owned(),
                is_urgent: outcome.is_urgent,
                text: text.filter(|_| !outcome.summary.is_empty()).map(str::to_owned),
                scope: outcome.scope,
                summary: outcome.summary,
                entries: outcome.entries,
                changes: outcome.changes,
            };
            self.enqueue(serial, queued);
            self.changed.insert(IntakeKey::Queued(serial));
        }
        outcome.is_whole
    }

    /// Accepts the doubts that nobody has corrected. Returns false if a bound has kept any of them out.
    pub fn accept_doubts(&mut self, set: &mut Set, now: Now, arrival: Arrival, names: Names<'_>) -> bool {
        let due: Vec<_> = self.doubts.extract_if(.., |_, doubt| doubt.due <= now.mono).collect();
        let mut is_whole = true;
        for (series, Doubt { source, group, report, .. }) in due {
            self.changed.insert(IntakeKey::Doubt(series));
            let notification = Notification { group, is_complete: false, alerts: vec![report] };
            let id = series.child(now.wall).to_string();
            let posted = Posted { source: &source, id: &id, text: None, notification: &notification };
            is_whole &= self.accept(set, posted, now, arrival, names);
        }
        is_whole
    }

    /// Drops the waiting entries that fire `alerts`.
    pub fn forget(&mut self, alerts: &BTreeSet<Id>) {
        let is_kept = |entry: &Entry| !matches!(entry, Entry::Fired(firing) if alerts.contains(&firing.id));
        for (serial, queued) in self.queue.iter_mut().filter(|(_, queued)| !queued.entries.iter().all(is_kept)) {
            queued.changes = queued.entries.iter().take(queued.changes).filter(|entry| is_kept(entry)).count();
            queued.entries.retain(is_kept);
            self.changed.insert(IntakeKey::Queued(*serial));
        }
    }

    /// Takes what the rates allow now, urgent batches first.
    pub fn take_due(&mut self, now: Duration) -> Vec<Batch> {
        let mut batches = Vec::new();
        for ((is_urgent, _), lane) in self.lanes.iter_mut().rev() {
            if lane.due(*is_urgent).is_some_and(|due| due <= now) {
                lane.limiter.charge(1, rate(*is_urgent), now);
                lane.entries = 0;
                lane.serials.sort_unstable();
                self.changed.extend(lane.serials.iter().copied().map(IntakeKey::Queued));
                batches
                    .extend(combine(lane.serials.drain(..).filter_map(|serial| self.queue.remove(&serial)).collect()));
            }
        }
        batches
    }

    /// The monotonic time at which a batch or a doubt is due.
    pub fn deadline(&self) -> Option<Duration> {
        let lanes = self.lanes.iter().filter_map(|((is_urgent, _), lane)| lane.due(*is_urgent));
        lanes.chain(self.doubts.values().map(|doubt| doubt.due)).min()
    }

    /// Whether nothing is waiting.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.doubts.is_empty()
    }

    /// The facts that have changed or gone since the last call.
    pub fn take_changes(&mut self) -> BTreeSet<IntakeKey> {
        std::mem::take(&mut self.changed)
    }

    /// The fact to store under `key`, unless it has gone.
    pub fn fact(&self, key: IntakeKey) -> Option<IntakeFact> {
        match key {
            IntakeKey::Queued(serial) => self.queue.get(&serial).map(|it| IntakeFact::Queued(serial, it.clone())),
            IntakeKey::Doubt(id) => self.doubts.get(&id).map(|it| IntakeFact::Doubt(id, it.clone())),
        }
    }
}

/// A single change keeps its sender's text. Several get a summary, and a scope of their own.
fn combine(queued: Vec<Queued>) -> Option<Batch> {
    let first = queued.first()?;
    let is_single = queued.iter().skip(1).all(|later| later.summary.is_empty()) && first.text.is_some();
    let message = first.source.author.source().child(&first.id);
    let mut batch = Batch {
        source: first.source.clone(),
        id: first.id.clone(),
        text: first.text.clone(),
        pages: false,
        scope: first.scope,
        entries: Vec::with_capacity(queued.iter().map(|item| item.entries.len()).sum()),
    };
    let mut summary = Summary::default();
    for mut item in queued {
        for entry in item.entries.iter_mut().take(item.changes).filter(|_| !is_single) {
            if let Entry::Fired(firing) = entry {
                firing.message = Some(message);
            }
        }
        summary.merge(item.summary);
        batch.entries.append(&mut item.entries);
    }
    if !is_single {
        batch.text = (!summary.is_empty()).then(|| summary.to_string());
        batch.scope = (summary.paging + summary.quiet > 0).then(|| message.into());
    }
    batch.pages = summary.paging > 0;
    // Unlike `sort_by_key`, this needs no second copy of the entries.
    batch.entries.sort_by_cached_key(|entry| (!entry.is_critical(), !matches!(entry, Entry::Fired(_))));
    Some(batch)
}

/// The time just after `start`, which is the earliest end of an alert that began then.
fn just_after(start: UnixMs) -> UnixMs {
    start.plus(Duration::from_millis(1))
}
