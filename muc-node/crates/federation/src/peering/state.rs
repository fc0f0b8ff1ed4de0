//! Accessors of a peering: its state, which software the peer runs, when to fail over to another upstream room, and the
//! chain of upstream rooms.

use std::time::Duration;

use jid::BareJid;
use warren_model::{Direction, Flavour, Now, PeerTimers, PeeringRow, PeeringState, PeeringStatus, UnixMs};

use super::Peering;
use crate::has_elapsed;

/// The number of this room's own messages that a peer without Warren's extensions may send back within [`ECHO_WINDOW`].
/// More than that indicates that the rooms form a cycle.
const MAX_ECHOES: usize = 5;
const ECHO_WINDOW: Duration = Duration::from_mins(1);

impl<S: Default> Peering<S> {
    pub fn row(&self) -> &PeeringRow {
        &self.row
    }

    pub fn direction(&self) -> Direction {
        self.row.direction
    }

    pub fn state(&self) -> PeeringState {
        self.row.state
    }

    pub fn state_entered_at(&self) -> Duration {
        self.state_entered_at
    }

    pub fn is_warren(&self) -> bool {
        self.row.flavour == Flavour::Warren
    }

    pub fn is_openfire(&self) -> bool {
        self.row.flavour == Flavour::Openfire
    }

    /// Whether the peer has joined as a replica. A replica shows its own users' messages only after this room has
    /// logged them and sent them back.
    pub fn is_replica(&self) -> bool {
        self.options.replica
    }

    /// Whether the downstream peer stays joined while it has no occupants.
    pub fn is_always_joined(&self) -> bool {
        self.options.always_joined
    }

    /// Whether the downstream peer has joined to receive the whole archive.
    pub fn wants_full_archive(&self) -> bool {
        self.options.wants_full_archive
    }

    /// Whether the peer is an upstream room that has never completed its response to a join of this room.
    pub fn is_unsynced_uplink(&self) -> bool {
        self.row.direction == Direction::Uplink && self.row.peer_session.is_none()
    }

    /// Whether the peer is downstream and does not run Warren. This room cannot ask such a peer to join again, because
    /// the peer sends a join only when one of its users joins.
    pub fn is_plain_downlink(&self) -> bool {
        self.row.direction == Direction::Downlink && !self.is_warren()
    }

    /// A summary of the protocol state. Administrators see [`Self::health`] instead.
    pub fn status(&self) -> PeeringStatus {
        let lost = self.reconnect.lost_since.is_some();
        match self.row.state {
            PeeringState::Idle => PeeringStatus::Idle,
            PeeringState::Up if self.roster.awaits_backlog() => PeeringStatus::Degraded,
            PeeringState::Up | PeeringState::Leaving => PeeringStatus::Joined,
            PeeringState::Syncing if lost || self.roster.is_resync => PeeringStatus::Degraded,
            PeeringState::Joining if lost => PeeringStatus::Unreachable,
            PeeringState::Joining | PeeringState::Syncing => PeeringStatus::Connecting,
            PeeringState::Down => PeeringStatus::Unreachable,
            PeeringState::Rejected => PeeringStatus::Rejected,
        }
    }

    /// Whether a lost peering is likely to sync soon: no attempt has failed yet, or the peer has just responded.
    pub fn may_sync_soon(&self, timers: PeerTimers, now: Duration) -> bool {
        !self.reconnect.has_failed() || !has_elapsed(self.receive.last_at, timers.ack_timeout, now)
    }

    /// Whether this room should give up on this peer and try its next configured upstream room. If the peering had been
    /// up for a while (`was_stable`), `after` is how long the outage must last first. Otherwise one failed attempt to
    /// join is enough.
    pub fn should_fail_over(&self, after: Duration, now: Duration) -> bool {
        match self.row.state {
            PeeringState::Rejected => true,
            // The upstream room has closed the peering.
            PeeringState::Idle => self.reconnect.retry_at.is_some(),
            PeeringState::Joining | PeeringState::Down if !self.reconnect.was_stable => self.reconnect.has_failed(),
            PeeringState::Joining | PeeringState::Down => self.failover_deadline(after).is_some_and(|at| at <= now),
            PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving => false,
        }
    }

    /// When this room fails over to its next configured upstream room. Returns `None` unless the peering had been up
    /// for a while (`was_stable`) and is now lost.
    pub fn failover_deadline(&self, after: Duration) -> Option<Duration> {
        let lost = matches!(self.row.state, PeeringState::Joining | PeeringState::Down) && self.reconnect.was_stable;
        self.reconnect.lost_since.filter(|_| lost).map(|since| since + after)
    }

    /// Records that the peer's site will be down for maintenance until `until`. The peer's occupants stay in this room
    /// until then.
    pub fn set_away_until(&mut self, until: UnixMs, now: Now) {
        self.row.away_until = until;
        self.reconnect.away_until = now.mono + until.since(now.wall);
    }

    /// The chain of upstream rooms up to the root of the federation tree, as in the last `<path/>` exchanged with the
    /// peer.
    pub fn path_to_root(&self) -> &[BareJid] {
        &self.path_to_root
    }

    /// Replaces the stored chain of upstream rooms. Returns true if it changed.
    pub fn set_path_to_root(&mut self, path: &[BareJid]) -> bool {
        let changed = self.path_to_root != path;
        if changed {
            self.path_to_root = path.to_vec();
        }
        changed
    }

    /// Records that the peer sent back one of this room's own messages. Returns true if that happens so often that the
    /// rooms must form a cycle. Warren peers are exempt, because they detect cycles with `<path/>`.
    pub fn record_echo(&mut self, now: Duration) -> bool {
        if self.is_warren() {
            return false;
        }
        self.echo_times.retain(|at| !has_elapsed(*at, ECHO_WINDOW, now));
        self.echo_times.push_back(now);
        self.echo_times.len() > MAX_ECHOES
    }
}
