//! Numbered syncs. Each join has a number, which the stanzas that answer or end its sync repeat.
//!
//! A room repeats a join whose response is late, so several responses can be in transit. The upstream room starts over
//! at each join, so only the response to the newest one counts.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_model::{Direction, Flavour, Now, PeeringState, UnixMs};
use warren_xmpp::{El, ns};

use super::Peering;

/// The first number is below this, so that it is short on a slow link. A prime suits a clock with coarse steps.
const FIRST_NUMBERS: u64 = 997;

/// The number of a join, and the sender's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinStamp(pub u64, pub UnixMs);

impl JoinStamp {
    /// Neither value suffices alone, because the numbers restart at a reload and the sender's clock can be set back.
    pub fn is_after(self, other: Self) -> bool {
        self.0 > other.0 || self.1 > other.1
    }
}

#[derive(Clone, Debug, Default)]
pub struct Numbering {
    /// The number of the latest join that this room has sent to the peer, or has accepted from it.
    latest: Option<u64>,
    /// Whether the peer has joined or responded with a number. Other software never does.
    is_mutual: bool,
    /// The response to an earlier join is arriving, and the one to the latest join waits behind it.
    is_behind_outdated: bool,
    /// The upstream room has handled the latest join, and has since asked for another.
    is_latest_void: bool,
    /// Upstream side: the most recently sent join among those accepted.
    newest_join: Option<JoinStamp>,
}

impl Numbering {
    pub fn number_element(number: u64) -> El {
        El::ns("sync", ns::WARREN_FMUC).attr("n", number.to_string())
    }

    /// Downstream side: numbers a new join, and returns its `<sync/>`.
    pub fn number_join(&mut self, now: Now) -> El {
        // Syncs are matched by equal numbers. The clock makes a repetition after a reload unlikely.
        let number = self.latest.map_or(now.wall.0 % FIRST_NUMBERS, |latest| latest.wrapping_add(1));
        *self = Numbering { latest: Some(number), is_mutual: self.is_mutual, ..Numbering::default() };
        Self::number_element(number)
    }

    /// Upstream side: records the number of the accepted join.
    pub(super) fn adopt_number(&mut self, number: Option<u64>) {
        let newest_join = self.newest_join;
        *self = Numbering { latest: number, is_mutual: number.is_some(), newest_join, ..Numbering::default() };
    }

    /// Upstream side: records a join, which may be a duplicate or have been overtaken.
    pub fn advance_newest_join(&mut self, join: JoinStamp) {
        if self.newest_join.is_none_or(|newest| join.is_after(newest)) {
            self.newest_join = Some(join);
        }
    }

    pub fn newest_join(&self) -> Option<JoinStamp> {
        self.newest_join
    }

    pub(super) fn is_numbered(&self) -> bool {
        self.is_mutual
    }

    /// The `<sync/>` that names the current sync, if the peer understands it.
    pub fn sync_element(&self) -> Option<El> {
        self.latest.filter(|_| self.is_numbered()).map(Self::number_element)
    }

    /// Whether a stanza with this number belongs to another sync than the current one.
    pub fn is_other_sync(&self, number: Option<u64>) -> bool {
        number.is_some() && number != self.latest
    }

    /// Downstream side: records the number in a `<resync/>`, which is that of the last join that the peer has handled.
    pub fn record_resync_request(&mut self, number: Option<u64>) {
        self.is_latest_void = number.is_some() && number == self.latest;
    }

    /// Downstream side: records that no response to the latest join is expected.
    pub fn abandon_join(&mut self) {
        self.is_latest_void = true;
    }
}

/// What a downstream room does with a `<resumed/>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    Accept,
    Ignore,
    /// The upstream room has started a sync that this room is not taking part in.
    Rejoin,
}

impl<S: Default> Peering<S> {
    /// Downstream side: the number of the latest join, if the peer is known to have accepted it.
    pub fn answered_number(&self) -> Option<u64> {
        let is_answered = matches!(self.row.state, PeeringState::Syncing | PeeringState::Up);
        self.numbering.latest.filter(|_| is_answered && self.numbering.is_numbered())
    }

    /// Downstream side: decides on a `<resumed/>` that names the join `number`.
    pub fn classify_response(&mut self, number: Option<u64>) -> Response {
        if self.row.direction != Direction::Uplink {
            return Response::Ignore;
        }
        self.numbering.is_mutual = true;
        match self.row.state {
            PeeringState::Joining if self.numbering.is_other_sync(number) => {
                // The stanzas that follow must not be taken for the response of a peer without Warren's extensions.
                self.row.flavour = Flavour::Warren;
                self.numbering.is_behind_outdated = true;
                self.postpone_retry(self.receive.last_at);
                Response::Ignore
            }
            PeeringState::Joining => Response::Accept,
            PeeringState::Syncing | PeeringState::Up => Response::Rejoin,
            PeeringState::Idle | PeeringState::Leaving | PeeringState::Down | PeeringState::Rejected => {
                Response::Ignore
            }
        }
    }

    /// Restarts the wait for a response while an outdated one is arriving. A further join would only outdate the
    /// response that is next in line.
    pub(super) fn postpone_retry(&mut self, now: Duration) {
        if self.numbering.is_behind_outdated && self.row.state == PeeringState::Joining {
            let waited = now.saturating_sub(self.reconnect.retry_since);
            self.reconnect.retry_at = self.reconnect.retry_at.map(|at| at + waited);
            self.reconnect.retry_since = now;
        }
    }

    /// Downstream side: whether the pending join may still get a response, although the peer has asked for another.
    pub(super) fn may_have_crossed_request(&self) -> bool {
        self.row.state == PeeringState::Joining && !self.numbering.is_latest_void
    }
}
