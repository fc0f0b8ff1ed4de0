//! What a peering waits for, and until when.

use std::time::Duration;

use warren_model::gcra::Expiring;

use warren_model::{Direction, PeerTimers, PeeringState};

use super::{Peering, SLOW_LINK};
use crate::fmuc::pace::Later;

/// People of a site that is away as announced stay for so long at most.
const LONGEST: Duration = Duration::from_hours(24);

impl Peering {
    /// When [`Event::Tick`] is due. `populated`: occupants of the peer are here.
    pub(in crate::fmuc) fn deadline(&self, timers: PeerTimers, populated: bool) -> Option<Duration> {
        let ack = self.silent_since().map(|since| since + timers.ack_timeout);
        let grace = self.removed_at(timers).filter(|_| populated);
        let rest = self.awaited_since().map(|since| since + timers.ack_timeout * 2);
        let later = self.later.as_ref().map(|(at, _)| *at);
        [ack, grace, rest, self.ack_at, self.retry_at, later].into_iter().flatten().min()
    }

    /// When its occupants leave unless it comes back. Not while the peer says who is there: whom it does not name is gone at
    /// the end of that.
    pub(super) fn removed_at(&self, timers: PeerTimers) -> Option<Duration> {
        let absent = !matches!(self.row.state, PeeringState::Syncing | PeeringState::Up);
        self.lost_since
            .filter(|_| absent)
            .map(|since| (since + timers.peering_grace).max(self.away_until.min(since + LONGEST)))
    }

    /// Since when the peer owes us an acknowledgement.
    pub(super) fn silent_since(&self) -> Option<Duration> {
        self.unacked.front().map(|(_, sent)| self.acked_at.max(*sent).max(self.bulk_transfer.idle_at()))
    }

    /// Since when the rest of what it has begun to tell us, or its good-bye, has been awaited.
    pub(super) fn awaited_since(&self) -> Option<Duration> {
        match self.row.state {
            PeeringState::Leaving => Some(self.since),
            // A plain node numbers nothing: what comes after a loss would hide it.
            PeeringState::Syncing if !self.is_warren() => Some(self.since),
            PeeringState::Syncing => Some(self.heard_at.max(self.since)),
            _ => self.awaits_roster().then(|| self.heard_at.max(self.since).max(self.bulk_transfer.idle_at())),
        }
    }

    /// Joined side: the end of the joining side's roster has not come. It is in no chain, so its loss is only seen so.
    fn awaits_roster(&self) -> bool {
        self.row.state == PeeringState::Up
            && self.row.direction == Direction::Downlink
            && self.is_warren()
            && !self.stale.is_empty()
    }

    /// What is to be answered later, and when, instead of what was before.
    pub(in crate::fmuc) fn later(&mut self, what: Option<(Duration, Later)>) {
        self.later = what;
    }

    /// What was to be answered later.
    pub(in crate::fmuc) fn take_later(&mut self) -> Option<Later> {
        self.later.take().map(|(_, what)| what)
    }

    /// Records a bulk transfer over a slow link. Timeouts start only after the peer can have read it.
    pub(in crate::fmuc) fn reads(&mut self, bytes: usize, now: Duration) {
        self.bulk_transfer.charge(bytes, SLOW_LINK, now);
    }

    /// Anything has come from the peer.
    pub(in crate::fmuc) fn heard(&mut self, now: Duration) {
        self.heard_at = now;
        if self.row.state == PeeringState::Up {
            self.tries = 0;
            self.lost_since = None;
        }
    }
}
