//! Where a peering stands: its state, what the other side is, how long it is waited for, and where it leads.

use std::time::Duration;

use jid::BareJid;
use warren_model::{Direction, Flavour, Now, PeeringRow, PeeringState, PeeringStatus, UnixMs};

use super::Peering;
use crate::room::over;

/// A plain node that brings back more words of ours than these in [`ECHO_TIME`] is part of a ring.
const MAX_ECHOES: usize = 5;
const ECHO_TIME: Duration = Duration::from_mins(1);

impl Peering {
    pub(in crate::fmuc) fn row(&self) -> &PeeringRow {
        &self.row
    }

    pub(crate) fn direction(&self) -> Direction {
        self.row.direction
    }

    pub(in crate::fmuc) fn state(&self) -> PeeringState {
        self.row.state
    }

    pub(in crate::fmuc) fn is_warren(&self) -> bool {
        self.row.flavour == Flavour::Warren
    }

    pub(in crate::fmuc) fn is_openfire(&self) -> bool {
        self.row.flavour == Flavour::Openfire
    }

    /// The peer has joined us, and shows what its people say when we have sent it back.
    pub(in crate::fmuc) fn is_replica(&self) -> bool {
        self.replica
    }

    /// The peer has joined us, and stays although nobody is there.
    pub(in crate::fmuc) fn is_always_joined(&self) -> bool {
        self.always
    }

    /// The peer has joined us for all that was ever said.
    pub(in crate::fmuc) fn wants_all(&self) -> bool {
        self.wants_all
    }

    /// We join the peer, and it has never told us everything.
    pub(in crate::fmuc) fn is_new(&self) -> bool {
        self.row.direction == Direction::Uplink && self.row.peer_session.is_none()
    }

    /// The peer has joined us, and nothing but its own users makes it do so again.
    pub(in crate::fmuc) fn stays_joined(&self) -> bool {
        self.row.direction == Direction::Downlink && !self.is_warren()
    }

    /// Where it stands in the words of status.
    pub(crate) fn status(&self) -> PeeringStatus {
        let lost = self.lost_since.is_some();
        match self.row.state {
            PeeringState::Idle => PeeringStatus::Idle,
            PeeringState::Up | PeeringState::Leaving => PeeringStatus::Joined,
            PeeringState::Syncing if lost || self.chained => PeeringStatus::Degraded,
            PeeringState::Joining if lost => PeeringStatus::Unreachable,
            PeeringState::Joining | PeeringState::Syncing => PeeringStatus::Connecting,
            PeeringState::Down => PeeringStatus::Unreachable,
            PeeringState::Rejected => PeeringStatus::Rejected,
        }
    }

    /// Joining side: whether another room is to be joined instead. One that was joined for long is given up if it is lost for so
    /// long, any other with the first try that fails.
    pub(in crate::fmuc) fn is_given_up(&self, after: Duration, now: Duration) -> bool {
        match self.row.state {
            PeeringState::Rejected => true,
            // It has let us go.
            PeeringState::Idle => self.retry_at.is_some(),
            PeeringState::Joining | PeeringState::Down if !self.was_stable => self.tries > 1,
            PeeringState::Joining | PeeringState::Down => self.gives_up_at(after).is_some_and(|at| at <= now),
            PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving => false,
        }
    }

    /// When that will be, as far as it is a matter of time.
    pub(in crate::fmuc) fn gives_up_at(&self, after: Duration) -> Option<Duration> {
        let lost = matches!(self.row.state, PeeringState::Joining | PeeringState::Down) && self.was_stable;
        self.lost_since.filter(|_| lost).map(|since| since + after)
    }

    /// Its site may be away until then, and its occupants stay.
    pub(in crate::fmuc) fn set_away_until(&mut self, until: UnixMs, now: Now) {
        self.row.away_until = until;
        self.away_until = now.mono + until.since(now.wall);
    }

    /// The rooms between the joined one and the root of its tree, as it has said last.
    pub(in crate::fmuc) fn above(&self) -> &[BareJid] {
        &self.path_to_root
    }

    /// They are these now. True: that is new.
    pub(in crate::fmuc) fn set_path(&mut self, above: &[BareJid]) -> bool {
        let new = self.path_to_root != above;
        if new {
            self.path_to_root = above.to_vec();
        }
        new
    }

    /// A plain node has brought back what was said here. True: it does so all the time.
    pub(in crate::fmuc) fn echoes(&mut self, now: Duration) -> bool {
        if self.is_warren() {
            return false;
        }
        self.echoes.retain(|at| !over(*at, ECHO_TIME, now));
        self.echoes.push_back(now);
        self.echoes.len() > MAX_ECHOES
    }
}
