//! The ghost check: who left while the link was away?
//!
//! Leaves are lost then, for no server queues them. So everybody who was a member before the link
//! came up is once sent a groupchat message without body from the room itself: a live client takes no
//! notice, the server of a dead session bounces it as an error to the room, which removes the occupant.
//! The path's next ping is the fence behind them. Whoever is counted as alive by a
//! server in between (a hibernating session of XEP-0198) stays.
//!
//! Members are marked in their groups; this module says whose turn it is. Rooms are taken in turn
//! over all paths, a room's members in one go, at a limited rate.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use warren_model::gcra::{Expiring, Gcra, Rate};

use crate::group::Group;
use crate::link::Egress;
use crate::path::Phase;
use crate::queue::Item;

/// Bytes of a ghost check, about.
const LEN: usize = 128;

/// Paths with rooms to check, and when the next may be.
#[derive(Debug, Default)]
pub(crate) struct GhostChecks {
    /// Places of paths in the table.
    ring: VecDeque<usize>,
    limiter: Gcra,
    /// Rooms loaded until then were there before the link came up.
    window: Duration,
}

impl GhostChecks {
    /// Members may have gone unnoticed until now.
    pub(crate) fn open_window(&mut self, now: Duration, window: Duration) {
        self.window = now.saturating_add(window);
    }

    /// Whether members that a room has from the start were there before the link came up.
    pub(crate) fn covers(&self, now: Duration, link: bool) -> bool {
        !link || now <= self.window
    }

    pub(crate) fn push(&mut self, place: usize) {
        self.ring.push_back(place);
    }

    /// The next path, if it is time.
    pub(crate) fn pop(&mut self, now: Duration) -> Option<usize> {
        if now < self.limiter.idle_at() { None } else { self.ring.pop_front() }
    }

    /// Charges the stanzas of one check. No burst is tolerated: the next check waits until they are paid off.
    pub(crate) fn spend(&mut self, stanzas: usize, per_second: u32, now: Duration) {
        self.limiter.charge(stanzas, Rate::per_second(per_second.into()), now);
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        (!self.ring.is_empty()).then_some(self.limiter.idle_at())
    }
}

impl Egress {
    /// Checks rooms as far as the rate allows.
    pub(crate) fn ghost_check(&mut self, now: Duration) {
        let per_second = self.table.cx.settings.ghost_checks_per_second;
        while self.table.cx.link
            && let Some(place) = self.ghost_checks.pop(now)
        {
            let Some((route, cx)) = self.table.both(place) else { continue };
            route.in_ghost_check = false;
            match route.phase {
                Phase::Cold => {
                    route.open(cx, now);
                    self.ghost_checks.spend(1, per_second, now);
                }
                Phase::Open => {
                    let Some(room) = route.ghost_checks.pop_first() else { continue };
                    let marked = route.groups.get(&room).map_or(0, Group::marked);
                    // A room whose last members are about to leave has no entry any more.
                    if let Some(entry) = self.rooms.get(&room) {
                        let item = Item::GhostCheck { room, jid: Arc::clone(&entry.jid) };
                        self.table.push(place, item, marked * LEN, now);
                    } else if let Some(group) = route.groups.get_mut(&room) {
                        // Their leaves are queued: there is nobody to ask for.
                        group.unmark_all();
                    }
                    self.ghost_checks.spend(marked, per_second, now);
                }
                // Its turn comes again when it is open.
                Phase::Opening { .. } | Phase::Suspect { .. } | Phase::Down => {}
            }
            self.table.reschedule(place, now);
            self.enlist(place);
        }
    }

    /// Puts a path in the ring of ghost checks if it is its turn to be there.
    pub(crate) fn enlist(&mut self, place: usize) {
        if let Some(route) = self.table.route(place)
            && !route.in_ghost_check
            && !route.ghost_checks.is_empty()
            && matches!(route.phase, Phase::Cold | Phase::Open)
        {
            route.in_ghost_check = true;
            self.ghost_checks.push(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_holds() {
        let mut ghost_checks = GhostChecks::default();
        assert_eq!(ghost_checks.deadline(), None);
        for place in 0..3 {
            ghost_checks.push(place);
        }
        let second = Duration::from_secs(1);
        assert_eq!(ghost_checks.pop(second), Some(0));
        ghost_checks.spend(500, 1000, second);
        assert_eq!((ghost_checks.pop(second), ghost_checks.deadline()), (None, Some(second * 3 / 2)));
        assert_eq!(ghost_checks.pop(second * 2), Some(1));
        assert_eq!(ghost_checks.pop(second * 2), Some(2));
    }
}
