//! Lets both directions catch up at once. With `<backlog/>`, the upstream room ends the sync before it sends the missed
//! messages. They follow while the peering is up, and the subject still marks their end.

use warren_model::PeeringState;

use super::Peering;

/// With this many stanzas unacknowledged, a further one is assumed to wait for a slow link.
const MIN_QUEUED_STANZAS: usize = 16;

/// The reason for which the upstream room has a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backlog {
    Outage,
    /// This room was not joined.
    History,
}

impl<S: Default> Peering<S> {
    /// Downstream side: whether the response to the join has started, and its subject has not arrived.
    pub fn is_receiving_response(&self) -> bool {
        self.row.state == PeeringState::Syncing || self.roster.awaits_backlog()
    }

    /// Whether acknowledgements must pass this room's queued stanzas, so that the peer's catch-up does not stall.
    pub fn acks_overtake(&self) -> bool {
        self.receive.has_priority_acks && self.send.unacked.len() >= MIN_QUEUED_STANZAS && !self.may_have_queued_join()
    }
}
