//! Decides when the unacknowledged critical alerts page.
//!
//! The times of an alert's pages follow from the time of its first. One watermark therefore records the progress of all
//! alerts, and a reminder for thousands of them is one write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::{Now, UnixMs};

use crate::Id;

/// The minutes from an alert's first page to each of its first pages. The last value is also the period of all later ones.
const PAGE_MINUTES: [u64; 6] = [0, 1, 5, 15, 60, 180];
/// Reminders wait this long after any page, so that those of a storm are combined.
const MIN_REMINDER_GAP: Duration = Duration::from_secs(30);

/// The newest page of an alert that has fallen due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The alert.
    pub id: Id,
    /// When the page fell due.
    pub due: UnixMs,
    /// Starts at 1.
    pub number: u64,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    since: UnixMs,
    attempts: u64,
}

impl Slot {
    fn at(since: UnixMs, time: UnixMs) -> Self {
        let minutes = time.since(since).as_secs() / 60;
        let [.., period] = PAGE_MINUTES;
        let early = PAGE_MINUTES.iter().filter(|due| **due <= minutes).count() as u64;
        Self { since, attempts: if time < since { 0 } else { early + (minutes / period).saturating_sub(1) } }
    }

    /// When the page that follows `earlier` others is due.
    fn due(self, earlier: u64) -> UnixMs {
        let [.., period] = PAGE_MINUTES;
        let early = usize::try_from(earlier).ok().and_then(|at| PAGE_MINUTES.get(at).copied());
        self.since
            .plus(Duration::from_mins(early.unwrap_or_else(|| (earlier + 2 - PAGE_MINUTES.len() as u64) * period)))
    }

    fn next(self) -> UnixMs {
        self.due(self.attempts)
    }

    fn last(self) -> Option<UnixMs> {
        Some(self.due(self.attempts.checked_sub(1)?))
    }
}

/// The alerts that are paging. Its times begin with the wall clock, and then follow the monotonic one.
#[derive(Debug, Default)]
pub struct Schedule {
    slots: BTreeMap<Id, Slot>,
    by_next: BTreeSet<(UnixMs, Id)>,
    by_last: BTreeSet<(UnixMs, Id)>,
    /// The schedule's time at a monotonic time.
    origin: Now,
    /// Everything up to this time has fallen due.
    until: UnixMs,
    /// The time of the newest first page. It waits for nothing while it is after `until`.
    newest: UnixMs,
    /// Monotonic.
    reminders_not_before: Duration,
}

impl Schedule {
    /// Continues the pages that began at the given times. Those that were due up to `delivered` are done.
    pub fn restore(started: impl IntoIterator<Item = (Id, UnixMs)>, delivered: UnixMs, now: Now) -> Self {
        let mut schedule = Self { until: delivered, ..Self::default() };
        for (id, since) in started {
            schedule.insert(id, Slot::at(since, delivered));
        }
        schedule.origin = Now { wall: now.wall.max(delivered).max(schedule.newest), ..now };
        schedule
    }

    fn time(&self, now: Duration) -> UnixMs {
        self.origin.wall.plus(now.saturating_sub(self.origin.mono)).max(self.newest).max(self.until)
    }

    fn insert(&mut self, id: Id, slot: Slot) {
        self.by_next.insert((slot.next(), id));
        self.by_last.extend(slot.last().map(|due| (due, id)));
        self.newest = self.newest.max(slot.since);
        self.slots.insert(id, slot);
    }

    /// Makes an alert page now, unless it is already paging. Returns whether it has started.
    pub fn start(&mut self, id: Id, now: Now) -> bool {
        if self.slots.contains_key(&id) {
            return false;
        }
        if self.slots.is_empty() {
            self.origin = Now { wall: now.wall.max(self.until), ..now };
        }
        let since = self.time(now.mono).max(self.until.plus(Duration::from_millis(1)));
        self.insert(id, Slot { since, attempts: 0 });
        true
    }

    /// Ends an alert's pages. Returns whether it had any.
    pub fn stop(&mut self, id: Id) -> bool {
        let Some(slot) = self.slots.remove(&id) else { return false };
        self.by_next.remove(&(slot.next(), id));
        if let Some(due) = slot.last() {
            self.by_last.remove(&(due, id));
        }
        true
    }

    /// The time of an alert's first page.
    pub fn since(&self, id: Id) -> Option<UnixMs> {
        self.slots.get(&id).map(|slot| slot.since)
    }

    /// Everything up to this time has fallen due.
    pub fn until(&self) -> UnixMs {
        self.until
    }

    /// Whether any alert is paging.
    pub fn has_alerts(&self) -> bool {
        !self.slots.is_empty()
    }

    /// Whether an alert's first page has yet to fall due.
    pub fn has_first_page(&self) -> bool {
        self.newest > self.until && !self.slots.is_empty()
    }

    /// The monotonic time at which [`Self::advance`] should be called.
    pub fn deadline(&self) -> Option<Duration> {
        let (next, _) = self.by_next.first()?;
        Some(if self.has_first_page() {
            Duration::ZERO
        } else {
            (self.origin.mono + next.since(self.origin.wall)).max(self.reminders_not_before)
        })
    }

    /// Lets the pages up to the monotonic time `now` fall due.
    pub fn advance(&mut self, now: Duration) {
        self.until = self.time(now);
        self.reminders_not_before = now + MIN_REMINDER_GAP;
        while let Some(&(_, id)) = self.by_next.first().filter(|(next, _)| *next <= self.until)
            && let Some(since) = self.since(id)
        {
            self.stop(id);
            self.insert(id, Slot::at(since, self.until));
        }
    }

    /// The alerts with a page that has fallen due after `time`, oldest first.
    pub fn due_after(&self, time: UnixMs) -> impl Iterator<Item = Attempt> {
        let due = self.by_last.range((time.plus(Duration::from_millis(1)), Id::MIN)..);
        due.filter_map(|&(due, id)| Some(Attempt { id, due, number: self.slots.get(&id)?.attempts }))
    }
}
