//! The timeouts and deadlines of a peering.

use std::time::Duration;

use warren_model::gcra::Expiring;
use warren_model::{Direction, PeerTimers, PeeringState};

use super::Peering;

/// The longest time for which a peer's occupants are kept during announced maintenance.
const MAX_MAINTENANCE_DURATION: Duration = Duration::from_hours(24);

impl<S: Default> Peering<S> {
    /// When the next [`super::Event::Tick`] is due. `has_occupants` is true if the room has occupants from this peer.
    pub fn deadline(&self, timers: PeerTimers, has_occupants: bool) -> Option<Duration> {
        let grace = self.occupant_removal_deadline(timers).filter(|_| has_occupants);
        let deferred = self.send.deferred.as_ref().map(|(at, _)| *at);
        let refusal = self.health.deadline(timers);
        let timeouts = [self.ack_deadline(timers), self.progress_deadline(timers), self.retry_deadline(timers), grace];
        timeouts
            .into_iter()
            .chain([self.receive.ack_at, self.send.next_page_at, self.gaps.gap_deadline(), deferred, refusal])
            .chain([self.clock_deadline(timers)])
            .flatten()
            .min()
    }

    pub(super) fn clock_deadline(&self, timers: PeerTimers) -> Option<Duration> {
        if self.row.state == PeeringState::Up { self.clock.deadline(timers) } else { None }
    }

    /// When the oldest unacknowledged stanza counts as lost.
    pub(super) fn ack_deadline(&self, timers: PeerTimers) -> Option<Duration> {
        let since = self.send.awaiting_ack_since()?.max(self.receive.catch_up_at);
        Some(self.silent_since(since, timers) + timers.ack_timeout)
    }

    /// When a sync or a leave that makes no progress times out, or the wait for the confirmation after a pause.
    pub(super) fn progress_deadline(&self, timers: PeerTimers) -> Option<Duration> {
        let since = self.awaiting_progress_since().or(self.unconfirmed_since())?;
        Some(self.silent_since(since, timers) + timers.ack_timeout * 2)
    }

    /// When to join again, or to ask the peer to. The wait for the response to an earlier attempt follows the link.
    pub(super) fn retry_deadline(&self, timers: PeerTimers) -> Option<Duration> {
        let (at, since) = (self.reconnect.retry_at?, self.reconnect.retry_since);
        let waits_from = match (self.row.state, self.row.direction) {
            // The last join has failed, so no response can be stuck behind the traffic of other rooms.
            (PeeringState::Down, Direction::Uplink) => self.link.blocked_until,
            (PeeringState::Joining | PeeringState::Down, _) => self.silent_since(since, timers),
            _ => since,
        };
        Some(at + waits_from.saturating_sub(since))
    }

    /// When the peer's catch-up has started, or last delivered a message.
    pub fn last_catch_up_at(&self) -> Duration {
        self.receive.catch_up_at.max(self.state_entered_at)
    }

    /// Whether the peering has been lost for so long that its occupants are removed.
    pub fn has_outlasted_grace(&self, timers: PeerTimers, now: Duration) -> bool {
        self.occupant_removal_deadline(timers).is_some_and(|at| at <= now)
    }

    /// When the peer's occupants will be removed if the peering has not recovered by then. Returns `None` while the
    /// peer is responding to a join (`Syncing`). That response lists the peer's current occupants, and all others are
    /// removed at its end.
    pub(super) fn occupant_removal_deadline(&self, timers: PeerTimers) -> Option<Duration> {
        let absent = !matches!(self.row.state, PeeringState::Syncing | PeeringState::Up);
        self.reconnect.lost_since.filter(|_| absent).map(|since| {
            (since + timers.peering_grace).max(self.reconnect.away_until.min(since + MAX_MAINTENANCE_DURATION))
        })
    }

    /// The time from which the peer's silence is measured, or `None` if this room is not waiting for the peer. The room
    /// waits for the rest of a sync (the peer's occupant list and missed messages), or for the `<left/>` that confirms
    /// a leave.
    pub(super) fn awaiting_progress_since(&self) -> Option<Duration> {
        match self.row.state {
            PeeringState::Leaving => Some(self.state_entered_at),
            // Count from the start of the sync, not from the last stanza. A peer without Warren's extensions does not
            // number its stanzas, so only this timeout reveals that the final stanza of the sync was lost. Later
            // traffic must not restart it.
            PeeringState::Syncing if !self.is_warren() => Some(self.state_entered_at),
            _ if self.is_receiving_response() => Some(self.receive.last_at.max(self.state_entered_at)),
            _ => self.awaits_occupant_list().then(|| {
                let progress_at =
                    self.roster.live_since.map_or(self.receive.last_at, |at| at.max(self.receive.catch_up_at));
                progress_at.max(self.state_entered_at).max(self.send.bulk_transfer.idle_at())
            }),
        }
    }

    /// Whether this room is upstream and still waits for the end of the peer's occupant list. The stanzas of that list
    /// have no sequence ids, so only a timeout detects their loss.
    fn awaits_occupant_list(&self) -> bool {
        self.row.state == PeeringState::Up
            && self.row.direction == Direction::Downlink
            && self.is_warren()
            && !self.roster.stale.is_empty()
    }

    /// Records that a stanza arrived from the peer.
    pub fn record_received(&mut self, now: Duration) {
        self.receive.last_at = now;
        self.postpone_retry(now);
        if self.row.state == PeeringState::Up {
            self.reconnect.forget_attempts();
            self.reconnect.lost_since = None;
        }
    }
}
