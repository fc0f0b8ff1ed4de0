//! The part of `helm test` that reports the other sites, and finds the required ones that a room lacks.

use kube::ResourceExt;
use warren_crds::{FederatedRoom, FederationPeer};
use warren_model::PeeringStatus;

/// One line for each peer, and one for each shared room.
pub(super) fn report(rooms: &[FederatedRoom], peers: &[FederationPeer]) -> Vec<String> {
    let describe = |peer: &FederationPeer| format!("FederationPeer {} is {}", peer.name_any(), site_state(peer));
    let mut lines: Vec<_> = peers.iter().map(describe).collect();
    for room in rooms {
        let peerings = room.status.iter().flat_map(|status| &status.peers);
        let states: Vec<_> = peerings.map(|peering| format!("{} ({:?})", peering.peer, peering.state)).collect();
        if !states.is_empty() {
            lines.push(format!("FederatedRoom {} is shared with {}", room.name_any(), states.join(", ")));
        }
    }
    lines
}

/// Names each required peer that the room's messages would not reach. The condition `Ready` is not enough, because it
/// stays true while a peering is idle.
pub(super) fn failures(room: &FederatedRoom, peers: &[FederationPeer]) -> Vec<String> {
    let mut failures = Vec::new();
    for name in room.spec.federation.iter().flat_map(|federation| &federation.required) {
        let peering = room.status.iter().flat_map(|status| &status.peers).find(|peering| peering.peer == *name);
        let peer = peers.iter().find(|peer| peer.name_any() == *name);
        let state = match (peering.map_or_default(|peering| peering.state), peer) {
            (PeeringStatus::Joined, _) => continue,
            (PeeringStatus::Idle, Some(peer)) if may_be_idle(peer) => continue,
            (PeeringStatus::Idle, Some(peer)) => site_state(peer).to_owned(),
            (state, _) => format!("{state:?}"),
        };
        failures.push(format!(
            "FederatedRoom {} requires the peer {name}, which is {state}; run `kubectl warren peer check {name}`",
            room.name_any()
        ));
    }
    failures
}

/// Whether an empty room explains an idle peering. A hub and its sites stay connected even then.
fn may_be_idle(peer: &FederationPeer) -> bool {
    match site_state(peer) {
        "Connected" => true,
        "Idle" | "Untested" => peer.spec.offers_rooms != Some(true) && peer.spec.subscribe != Some(true),
        _ => false,
    }
}

fn site_state(peer: &FederationPeer) -> &str {
    let site = peer.status.as_ref().and_then(|status| status.site.as_ref());
    site.map_or("Untested", |site| &site.state)
}
