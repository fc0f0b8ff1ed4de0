//! Postpones the first page of an alert whose end may still be on its way from another site.
//!
//! An alert waits while the room is catching up, or while it lacks an end that a peer has announced, but for at most
//! [`MAX_HOLD`].

use std::collections::BTreeMap;
use std::time::Duration;

use warren_alerts::{Id, Set, State};
use warren_model::Seq;

const MAX_HOLD: Duration = Duration::from_mins(10);
/// A catch-up that brings nothing for this long is waiting for a site or a timer, and counts as ended.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// A catch-up can end by a timeout, which is no input of its own. A check visits every held alert.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Hold {
    until: Duration,
    is_end_announced: bool,
}

#[derive(Debug, Default)]
pub(super) struct Holds {
    by_alert: BTreeMap<Id, Hold>,
    /// The position of the last entry that has arrived with `<ended/>`.
    pub ended_entry: Option<Seq>,
    /// Any load may be a restore, after which the stored peerings look up to date. It therefore starts a catch-up.
    loaded_at: Option<Duration>,
    /// When a catch-up has last brought an entry.
    progressed_at: Duration,
    next_check: Duration,
}

impl Holds {
    /// `alerts` need a page, and have had none.
    pub fn after_load(alerts: Vec<Id>, now: Duration) -> Self {
        let mut holds = Self { loaded_at: Some(now), ..Self::default() };
        for id in alerts {
            holds.add(id, false, now);
        }
        holds
    }

    pub fn is_after_load(&self) -> bool {
        self.loaded_at.is_some()
    }

    pub fn is_end_announced(&self, id: Id) -> bool {
        self.by_alert.get(&id).is_some_and(|hold| hold.is_end_announced)
    }

    pub fn note_progress(&mut self, now: Duration) {
        self.progressed_at = now;
    }

    pub fn add(&mut self, id: Id, is_end_announced: bool, now: Duration) {
        let hold = self.by_alert.entry(id).or_insert(Hold { until: now + MAX_HOLD, is_end_announced });
        hold.is_end_announced |= is_end_announced;
    }

    pub fn remove(&mut self, id: Id) {
        self.by_alert.remove(&id);
    }

    /// Returns the alerts that need wait no longer.
    pub fn release(
        &mut self,
        now: Duration,
        set: &Set,
        has_peers: bool,
        expects_entries: impl FnOnce() -> bool,
    ) -> Vec<Id> {
        if self.deadline().is_none_or(|due| now < due) {
            return Vec::new();
        }
        self.next_check = now + CHECK_INTERVAL;
        let is_recent = |time: Duration| now < time + MAX_SILENCE;
        self.loaded_at.take_if(|time| !has_peers || !is_recent(*time));
        let is_catching_up = self.is_after_load() || is_recent(self.progressed_at) && expects_entries();
        let must_wait = |id: Id, hold: &Hold| {
            // The announced end may be an acknowledgement that has been withdrawn since, and would then never show.
            let may_end = is_catching_up || hold.is_end_announced && !set.has_withdrawal(id);
            may_end && now < hold.until && set.state(id) == Some(State::Paging)
        };
        self.by_alert.extract_if(.., |id, hold| !must_wait(*id, hold)).map(|(id, _)| id).collect()
    }

    pub fn deadline(&self) -> Option<Duration> {
        (self.is_after_load() || !self.by_alert.is_empty()).then_some(self.next_check)
    }
}
