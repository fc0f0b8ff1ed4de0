//! The wall clocks of the nodes, and their guard against jumps, which the program runs outside the core.

use std::time::Duration;

use warren_model::clock_guard::{ClockGuard, SiteTime};
use warren_model::{Now, UnixMs};
use warren_node::Input;

use super::{START_UNIX_MS, World};
use crate::names::Location;

/// How often a node stores the site's time.
const STORE_INTERVAL: Duration = Duration::from_secs(30);

/// A process's view of its site's time.
pub(crate) struct GuardedClock {
    guard: ClockGuard,
    store_at: Duration,
}

impl GuardedClock {
    pub(super) fn new(stored: Option<SiteTime>, now: Now) -> Self {
        Self { guard: ClockGuard::new(stored, now), store_at: now.mono }
    }
}

impl World {
    /// Returns the time as a node sees it, including the offset of its wall clock.
    ///
    /// The guard would correct a clock that is hours behind, but no simulated clock is.
    pub(super) fn clock(&self, at: Location) -> Now {
        let offset = self.sites[at.site].nodes[at.node].clock_offset;
        let wall = START_UNIX_MS.saturating_add(self.now / 1000).saturating_add_signed(offset);
        Now { mono: Duration::from_micros(self.now), wall: UnixMs(wall) }
    }

    pub(super) fn move_clock(&mut self, at: Location, jump_ms: i64) {
        self.slot(at).clock_offset += jump_ms;
        let offset = self.slot(at).clock_offset;
        let skew = &mut self.history.sites[at.site].clock_skew;
        *skew = (skew.0.min(offset), skew.1.max(offset));
    }

    /// Returns the input that starts or ends a pause of deletion by age, if the node must get one.
    pub(super) fn check_clock(&mut self, at: Location, now: Now) -> Option<Input> {
        let site = &mut self.sites[at.site];
        let process = site.nodes[at.node].process.as_mut()?;
        let GuardedClock { guard, store_at } = &mut process.clock;
        if now.mono >= *store_at {
            let time = guard.merge(site.time, now);
            guard.mark_stored(time);
            site.time = Some(time);
            *store_at = now.mono + STORE_INTERVAL;
        }
        let paused_at = guard.read(now).pause.map(|pause| pause.since);
        (paused_at != process.node.site().expiry_paused_at).then_some(Input::ExpiryPause(paused_at))
    }
}
