//! Derives a room's `status.peers` and its `Federated` condition from the peerings that the pods report.

use std::cmp::Reverse;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use warren_control::ObjectReport;
use warren_crds::status::{FederatedRoomStatus, LinkDirection, RoomPeer};
use warren_model::PeeringStatus;

use crate::attention::{abbreviate, urgency};
use crate::build::PeerOfRoom;
use crate::conditions::ConditionStatus;
use crate::reason::Reason;

/// The number of peers whose state a condition explains. It only names or counts the others.
const MAX_DESCRIBED_PEERS: usize = 3;

/// The state of a room's federation with each of its peers. Those that need attention come first.
pub(super) struct Federation<'a>(Vec<PeerState<'a>>);

struct PeerState<'a> {
    peer: &'a PeerOfRoom,
    state: PeeringStatus,
    /// The node's explanation of `state`. It is empty for a healthy peering.
    cause: &'a str,
}

impl<'a> Federation<'a> {
    pub(super) fn new(peers: &'a [PeerOfRoom], report: Option<&'a ObjectReport>) -> Self {
        let state = |peer: &'a PeerOfRoom| {
            let peerings = report.into_iter().flat_map(|report| &report.peerings);
            let with_peer = peerings.filter(|peering| peering.peer.domain().as_str() == peer.domain);
            // Several rooms on the peer's site may be connected to this room. Report `Joined` if any of those
            // connections is `Joined`, and otherwise report the worst of their states.
            let chosen = with_peer.max_by_key(|p| (p.state == PeeringStatus::Joined, p.state, &p.reason));
            let (state, cause) = chosen.map_or_default(|peering| (peering.state, peering.reason.as_str()));
            match state {
                // The cause could reveal a room of another tenant.
                PeeringStatus::Rejected if peer.is_equal => PeerState { peer, state: PeeringStatus::Idle, cause: "" },
                _ => PeerState { peer, state, cause },
            }
        };
        let mut states: Vec<_> = peers.iter().map(state).collect();
        states.sort_by_key(|peer| Reverse(urgency(peer.state)));
        Self(states)
    }

    /// Computes `status.peers`. An entry keeps its `since` time from `old` unless its state has changed.
    pub(super) fn peer_statuses(&self, old: &[RoomPeer], now: &Time) -> Vec<RoomPeer> {
        let status = |&PeerState { peer, state, .. }: &PeerState<'_>| {
            let before = old.iter().find(|before| before.peer == peer.name && before.state == state);
            RoomPeer {
                peer: peer.name.clone(),
                direction: peer.direction,
                state,
                since: before.and_then(|before| before.since.clone()).or_else(|| Some(now.clone())),
            }
        };
        self.0.iter().take(FederatedRoomStatus::MAX_PEERS).map(status).collect()
    }

    /// Computes `status.peerSummary`.
    pub(super) fn summary(&self) -> Option<String> {
        let joined = self.0.iter().filter(|peer| peer.state == PeeringStatus::Joined).count();
        (!self.0.is_empty()).then(|| format!("{joined}/{}", self.0.len()))
    }

    /// Computes the `Federated` condition.
    pub(super) fn condition(&self) -> (ConditionStatus, Reason, String) {
        use PeeringStatus::{Connecting, Degraded, Joined, Rejected, Unreachable};
        if self.0.is_empty() {
            return (ConditionStatus::True, Reason::NotFederated, String::new());
        }
        if let Some(rejected) = self.describe(|p| p.state == Rejected) {
            return (ConditionStatus::False, Reason::PeerRejected, rejected);
        }
        if let Some(required) = self.describe(|p| p.state == Unreachable && p.peer.required) {
            return (ConditionStatus::False, Reason::RequiredPeerUnreachable, required);
        }
        if let Some(others) = self.describe(|p| p.state == Unreachable && !p.peer.is_equal) {
            return (ConditionStatus::True, Reason::OptionalPeerUnreachable, others);
        }
        let absent = self.describe(|p| p.peer.is_equal && matches!(p.state, Unreachable | PeeringStatus::Idle));
        let is_any_lost = self.0.iter().any(|p| p.state == Unreachable);
        if !is_any_lost && let Some(pending) = self.describe(|p| matches!(p.state, Connecting | Degraded)) {
            return (ConditionStatus::False, Reason::PeersPending, pending);
        }
        if let Some(absent) = absent {
            return (ConditionStatus::True, Reason::SitesAbsent, absent);
        }
        // Even a joined peering has a `cause` if some users are refused entry through it. Show that in the message.
        let remarks = self.describe(|p| p.state == Joined && !p.cause.is_empty());
        if self.0.iter().all(|p| p.state == Joined) {
            return (ConditionStatus::True, Reason::AllPeersJoined, remarks.unwrap_or_default());
        }
        let message =
            remarks.unwrap_or_else(|| "the downstream room has no occupants, or its site has not connected".to_owned());
        (ConditionStatus::True, Reason::PeeringsIdle, message)
    }

    /// Describes the peers that match `filter`, or returns `None` if there are none.
    fn describe(&self, filter: impl Fn(&PeerState<'_>) -> bool) -> Option<String> {
        let mut matching = self.0.iter().filter(|peer| filter(peer));
        let mut descriptions: Vec<_> = matching.by_ref().take(MAX_DESCRIBED_PEERS).map(PeerState::describe).collect();
        let others: Vec<_> = matching.map(|other| other.peer.name.as_str()).collect();
        if !others.is_empty() {
            descriptions.push(format!("Also: {}", abbreviate(&others)));
        }
        (!descriptions.is_empty()).then(|| descriptions.join("\n"))
    }
}

impl PeerState<'_> {
    fn describe(&self) -> String {
        let (summary, remedy) = match (self.state, self.peer.direction) {
            (PeeringStatus::Rejected, LinkDirection::Uplink) => {
                ("rejected this room", "; the peer's configuration must allow it")
            }
            (PeeringStatus::Rejected, LinkDirection::Downlink) => {
                ("its join is refused", "; check spec.rooms and spec.vouch of the FederationPeer")
            }
            (PeeringStatus::Unreachable, _) if self.peer.is_equal => {
                ("unreachable", "; that cluster or its network is down")
            }
            (PeeringStatus::Unreachable, _) => ("unreachable", "; check the network and the peer's server"),
            (PeeringStatus::Connecting | PeeringStatus::Degraded, _) => ("no response yet", ""),
            (PeeringStatus::Joined, _) => ("joined", ""),
            (PeeringStatus::Idle, _) if self.peer.is_equal => {
                ("not joined", "; that cluster is down, or needs this FederatedRoom in the same namespace")
            }
            (PeeringStatus::Idle, _) => ("idle", ""),
        };
        let cause = if self.cause.is_empty() { String::new() } else { format!(" ({})", self.cause) };
        format!("{}: {summary}{cause}{remedy}", self.peer.name)
    }
}
