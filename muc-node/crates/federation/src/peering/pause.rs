//! Lets a quiet peering outlast an outage without a sync. See `docs/internals/protocol-reconnect.md`.
//!
//! ```text
//!        site unreachable            site reachable                  fingerprints match
//!   Up ───────────────────▶ Active ─────────────────▶ Unconfirmed ──────────────────────▶ Up
//!                             │ the room changes          │ no match, timeout
//!                             ▼                           ▼
//!                         Cancelled ──────────────────▶ sync
//! ```

use std::time::Duration;

use warren_model::PeeringState;

use super::Peering;
use super::event::PeeringContext;
use crate::{Loss, has_elapsed};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Pause {
    #[default]
    None,
    /// The peering is down, and makes no attempt to reconnect.
    Active,
    /// The peering is down and needs a sync, but has made no attempt yet.
    Cancelled,
    /// The peering is up again, and waits for a sign that the peer still has it.
    Unconfirmed {
        /// The start of the outage. A link that flaps too fast for a confirmation must not extend the grace period.
        lost_since: Duration,
    },
}

impl<S: Default> Peering<S> {
    /// Whether the peering is up with nothing in transit, and both rooms support a pause.
    pub fn is_at_rest(&self, now: Duration) -> bool {
        self.row.state == PeeringState::Up
            && self.is_warren()
            && self.extensions.pause
            && !self.options.replica
            && self.send.unacked.is_empty()
            && self.send.deferred.is_none()
            && self.awaiting_progress_since().is_none()
            // Only a sync restores the presence of occupants who were shown as away.
            && self.reconnect.away_until <= now
    }

    pub fn is_paused(&self) -> bool {
        self.pause == Pause::Active
    }

    /// Makes a paused peering sync when the link returns.
    pub fn cancel_pause(&mut self) {
        if self.is_paused() {
            self.pause = Pause::Cancelled;
        }
    }

    /// Since when the peering has been up without a confirmation.
    pub fn unconfirmed_since(&self) -> Option<Duration> {
        matches!(self.pause, Pause::Unconfirmed { .. }).then_some(self.state_entered_at)
    }

    /// Ends the wait for a confirmation. A sequenced stanza does that too: one from the peer shows that the peer is up
    /// and that none is missing, and one to the peer has its own timeout.
    pub fn confirm_resumption(&mut self) {
        if self.unconfirmed_since().is_some() {
            self.pause = Pause::None;
        }
    }

    /// Whether the peering has been up for at least `time`.
    pub fn has_been_up_for(&self, time: Duration, now: Duration) -> bool {
        self.row.state == PeeringState::Up && has_elapsed(self.state_entered_at, time, now)
    }

    pub(super) fn on_pause(&mut self, context: &PeeringContext) {
        let now = context.now.mono;
        self.health.record_loss(Loss::DomainUnreachable);
        self.reconnect.was_stable = self.has_been_up_for(context.timers.peering_grace, now);
        self.reconnect.lost_since =
            Some(if let Pause::Unconfirmed { lost_since } = self.pause { lost_since } else { now });
        self.clear_in_flight();
        self.set_state(PeeringState::Down, context.now);
        // The retry timer keeps running, because failover counts the attempts.
        self.reconnect.forget_attempts();
        self.reconnect.schedule_retry(context);
        self.pause = Pause::Active;
    }

    pub(super) fn on_resume(&mut self, context: &PeeringContext) {
        let lost_since = self.reconnect.lost_since.unwrap_or(context.now.mono);
        self.set_state(PeeringState::Up, context.now);
        self.pause = Pause::Unconfirmed { lost_since };
    }
}
