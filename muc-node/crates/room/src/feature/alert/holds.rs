//! Postpones the first page of an alert whose end may still be on its way from another site.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_alerts::Id;

/// A catch-up that never ends must not keep an alert from paging.
const MAX_HOLD: Duration = Duration::from_mins(10);
/// Any load may be a restore. The stored peerings then look up to date until the peers have responded.
const HOLD_AFTER_LOAD: Duration = Duration::from_secs(30);
/// A catch-up that brings nothing for this long is waiting for a site or a timer.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// A catch-up can end by a timeout, which is no input of its own.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Load,
    /// The entries have come from this peer. `None` for the site's own ones, which a recovery returns.
    CatchUp(Option<BareJid>),
}

#[derive(Debug)]
struct Hold {
    alerts: BTreeSet<Id>,
    until: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Holds {
    by_cause: BTreeMap<Cause, Hold>,
    checked_at: Duration,
    /// When the last recovered or held entry arrived.
    progressed_at: Duration,
}

impl Holds {
    /// `alerts` need a page, and have had none.
    pub fn after_load(alerts: BTreeSet<Id>, now: Duration) -> Self {
        let by_cause = BTreeMap::from([(Cause::Load, Hold { alerts, until: now + HOLD_AFTER_LOAD })]);
        Self { by_cause, checked_at: now, progressed_at: now }
    }

    pub fn is_after_load(&self) -> bool {
        self.by_cause.contains_key(&Cause::Load)
    }

    pub fn note_progress(&mut self, now: Duration) {
        self.progressed_at = now;
    }

    pub fn add(&mut self, peer: Option<&BareJid>, alerts: Vec<Id>, now: Duration) {
        self.note_progress(now);
        if !alerts.is_empty() {
            let hold = || Hold { alerts: BTreeSet::new(), until: now + MAX_HOLD };
            self.by_cause.entry(Cause::CatchUp(peer.cloned())).or_insert_with(hold).alerts.extend(alerts);
        }
    }

    /// Returns the alerts that need wait no longer.
    pub fn release(
        &mut self,
        now: Duration,
        has_peers: bool,
        is_catching_up: impl Fn(Option<&BareJid>) -> bool,
        awaited_ends: impl FnOnce() -> BTreeSet<Id>,
    ) -> Vec<Id> {
        self.checked_at = now;
        let awaited_ends = LazyCell::new(awaited_ends);
        let mut released = Vec::new();
        self.by_cause.retain(|cause, hold| {
            let may_learn_more = match cause {
                Cause::Load => has_peers,
                Cause::CatchUp(peer) => now < self.progressed_at + MAX_SILENCE && is_catching_up(peer.as_ref()),
            };
            let is_overdue = hold.until <= now;
            if may_learn_more && !is_overdue {
                return true;
            }
            released.extend(hold.alerts.extract_if(.., |id| is_overdue || !awaited_ends.contains(id)));
            !hold.alerts.is_empty()
        });
        released
    }

    pub fn deadline(&self) -> Option<Duration> {
        (!self.by_cause.is_empty()).then_some(self.checked_at + CHECK_INTERVAL)
    }
}
