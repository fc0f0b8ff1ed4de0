//! Adapts a peering's timeouts to its link. The peer's silence does not count while the link is delaying stanzas.

use std::time::Duration;

use smallvec::SmallVec;
use warren_model::{PeerTimers, PeeringState};
use warren_xmpp::broadcast::LinkActivity;

use super::Peering;
use super::event::{Action, PeeringContext};
use crate::Loss;

/// Traffic on the link postpones a timeout by at most this many times `ackTimeout`, unless it blocks this room's
/// stanzas. The limit ensures that a silent peer room is noticed while other rooms keep the link busy.
const MAX_POSTPONED_TIMEOUTS: u32 = 10;
/// How often a paused catch-up checks whether the link has taken its last page. It applies to peers without Warren's
/// extensions, which send no acknowledgements.
pub(super) const PAGE_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl<S: Default> Peering<S> {
    pub fn record_link_activity(&mut self, activity: LinkActivity) {
        self.link.busy_until = self.link.busy_until.max(activity.busy_until);
        self.link.blocked_until = self.link.blocked_until.max(activity.blocked_until);
        self.link.is_compact = activity.is_compact;
    }

    pub fn has_compact_link(&self) -> bool {
        self.link.is_compact
    }

    /// The time from which the peer's silence counts, if this room has been waiting for the peer since `since`.
    pub fn silent_since(&self, since: Duration, timers: PeerTimers) -> Duration {
        let since = since.max(self.link.blocked_until);
        self.link.busy_until.clamp(since, since + timers.ack_timeout * MAX_POSTPONED_TIMEOUTS)
    }

    /// Whether stanzas of this room are waiting for the link. The node reports that just before a timer runs.
    pub(super) fn is_link_blocked(&self, now: Duration) -> bool {
        self.link.blocked_until >= now && !self.link.blocked_until.is_zero()
    }

    /// The time after which the room's messages were wrongly assumed to be delivered, if this node last wrote to the peer
    /// at `last_write`. Messages from before the room was loaded may have been sent by another node or process.
    pub fn unsent_since(&self, last_write: Duration) -> Option<Duration> {
        (!self.is_warren() && self.row.state == PeeringState::Up).then(|| last_write.max(self.state_entered_at))
    }

    pub(super) fn poll_next_page(&mut self, now: Duration, actions: &mut SmallVec<Action, 4>) {
        if self.send.next_page_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        if self.is_link_blocked(now) {
            self.send.await_page_written(now);
        } else {
            actions.push(Action::ContinueCatchUp);
        }
    }

    /// Resyncs at once if this room is waiting for a response that a closed connection may have lost. The backoff
    /// starts again, because the peer room did not cause the failure, and the link has a backoff of its own.
    pub(super) fn on_interrupted(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        match self.row.state {
            _ if self.is_receiving_response() => {
                self.on_lost(Loss::Interrupted, context, actions);
                self.reconnect.reset_backoff();
                self.retry(context, actions);
            }
            PeeringState::Up if !self.send.unacked.is_empty() || self.awaiting_progress_since().is_some() => {
                self.on_lost(Loss::Interrupted, context, actions);
            }
            PeeringState::Joining | PeeringState::Down => {
                self.reconnect.reset_backoff();
                self.retry(context, actions);
            }
            _ => {}
        }
    }
}
