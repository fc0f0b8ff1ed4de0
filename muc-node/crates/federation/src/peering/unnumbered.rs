//! Guesses which join a response answers, for peers that do not [number](super::numbering) their syncs: Warren 0.2.0 and
//! earlier, Openfire and other XEP-0289 software.

use warren_model::{Direction, PeeringState};

use super::Peering;
use super::event::PeeringContext;
use super::numbering::Response;
use crate::has_elapsed;

/// The downstream side's record of its joins.
#[derive(Clone, Debug, Default)]
pub(super) struct Guesses {
    /// The number of joins since this room last finished a sync with the peer.
    joins_sent: u32,
    /// Whether the latest join repeated an unanswered one.
    join_was_repeated: bool,
    /// A further response to a join has started after the sync, and has not ended.
    in_surplus_response: bool,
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

    /// Decides on a `<resumed/>` without a number.
    pub(super) fn guess_response(&mut self) -> Response {
        if self.roster.awaits_backlog() {
            // The peer has abandoned its first response, which would have reported the leaves since its occupant list.
            Response::Rejoin
        } else if matches!(self.row.state, PeeringState::Joining | PeeringState::Syncing) {
            Response::Accept
        } else {
            self.guesses.in_surplus_response = true;
            Response::Ignore
        }
    }

    pub fn end_surplus_response(&mut self) {
        self.guesses.in_surplus_response = false;
    }

    /// Whether an unsequenced presence may be older than the last sync.
    pub fn is_in_surplus_response(&self) -> bool {
        self.guesses.in_surplus_response && self.row.direction == Direction::Uplink
    }

    /// Whether a repeated join may still be queued, so that an acknowledgement must not pass it. An earlier release
    /// distrusts a join whose position precedes an acknowledgement.
    pub(super) fn may_have_queued_join(&self) -> bool {
        !self.numbering.is_numbered()
            && self.row.direction == Direction::Uplink
            && self.guesses.join_was_repeated
            && self.send.acked_at <= self.state_entered_at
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
