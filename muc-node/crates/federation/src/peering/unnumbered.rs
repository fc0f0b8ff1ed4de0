//! Guesses which join a response answers, for peers that do not [number](super::numbering) their syncs: Openfire and
//! other XEP-0289 software.

use warren_model::PeeringState;

use super::Peering;
use super::event::PeeringContext;
use crate::has_elapsed;

/// The downstream side's record of its joins.
#[derive(Clone, Debug, Default)]
pub(super) struct Guesses {
    /// The number of joins since this room last finished a sync with the peer.
    joins_sent: u32,
    /// Whether the latest join repeated an unanswered one.
    join_was_repeated: bool,
}

impl Guesses {
    pub(super) fn on_join(&mut self) {
        self.joins_sent = self.joins_sent.saturating_add(1);
        self.join_was_repeated = self.joins_sent > 1;
    }

    pub(super) fn on_sync_completed(&mut self) {
        self.joins_sent = 0;
    }
}

impl<S: Default> Peering<S> {
    /// Whether the peer may still know users of this room from an earlier join.
    pub fn is_rejoining(&self) -> bool {
        self.row.state == PeeringState::Joining && (self.guesses.joins_sent > 0 || self.reconnect.lost_since.is_some())
    }

    /// Whether this room has sent several joins, and cannot tell which of them a response answers.
    pub fn has_ambiguous_joins(&self) -> bool {
        !self.numbering.is_numbered() && self.guesses.joins_sent > 1
    }

    /// Whether a `<left/>` from Openfire only separates its responses to two joins. This room's users leave before it
    /// repeats a join. If Openfire was merely slow, it responds to the first join, confirms that leave with `<left/>`,
    /// and then responds to the repetition.
    pub(super) fn expects_another_openfire_response(&self, context: &PeeringContext) -> bool {
        self.is_openfire()
            && self.guesses.join_was_repeated
            && self.row.state == PeeringState::Up
            && !has_elapsed(self.state_entered_at, context.timers.ack_timeout, context.now.mono)
    }
}
