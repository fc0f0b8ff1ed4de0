//! Checks of deprecated fields.
//!
//! A value that worked in an earlier release is accepted with a warning. A value that no release implemented is
//! refused, as earlier releases also did. Ignoring such a value could grant access that the manifest meant to restrict.

use crate::deprecated::{CollisionSpec, LinkProfile, PeerDirection, ServiceDeletion, StatusDetail, SyncSpec};
use crate::peer::FederationPeerSpec;
use crate::problem::{Findings, Reason};
use crate::room::{FederationSpec, JidExposureSpec};
use crate::service::{MucServiceSpec, NamespacesFrom};

pub(super) fn service(spec: &MucServiceSpec, finding: &mut Findings) {
    let remedy = "delete the field; the nodes export sampled figures as metrics, such as warren_occupants";
    field("spec.statusDetail", spec.status_detail, &StatusDetail::Transitions, remedy, finding);
    let remedy = "delete the field; deleting a MucService always leaves its FederatedRooms in place, and \
                  spec.deletionPolicy of each FederatedRoom decides what happens to that room";
    field("spec.deletionPolicy", spec.deletion_policy, &ServiceDeletion::Orphan, remedy, finding);
    let proxy_protocol = spec.networking.as_ref().and_then(|networking| networking.proxy_protocol);
    let remedy = "delete the field; spec.networking.externalTrafficPolicy: Local preserves source addresses";
    field("spec.networking.proxyProtocol", proxy_protocol, &false, remedy, finding);
    if spec.limits.as_ref().is_some_and(|limits| limits.max_rooms.is_some()) {
        unimplemented("spec.limits.maxRooms", "the field", "use spec.limits.roomsOfUsers", finding);
    }
    if let Some(namespaces) = spec.allowed_rooms.as_ref().and_then(|allowed| allowed.namespaces.as_ref())
        && (namespaces.from == NamespacesFrom::Selector || namespaces.selector.is_some())
    {
        let remedy = "write from: Same or from: All, without a selector";
        unimplemented("spec.allowedRooms.namespaces", "selecting namespaces by label", remedy, finding);
    }
}

pub(super) fn peer(spec: &FederationPeerSpec, finding: &mut Findings) {
    let remedy = "delete the field; spec.rooms controls which rooms the peer may join, and spec.federation.uplink of a \
                  FederatedRoom controls which of the peer's rooms this site joins";
    field("spec.direction", spec.direction, &PeerDirection::Both, remedy, finding);
    if spec.jid_exposure.is_some() {
        let remedy = "set spec.federation.jidExposure in each FederatedRoom";
        unimplemented("spec.jidExposure", "the field", remedy, finding);
    }
    let Some(rooms) = &spec.rooms else { return };
    let remedy = "delete the field; spec.theirRooms on the joining site creates rooms on demand";
    field("spec.rooms.onDemand", rooms.on_demand, &false, remedy, finding);
    let remedy = "list the rooms in spec.rooms.localparts";
    if rooms.selector.is_some() {
        unimplemented("spec.rooms.selector", "the field", remedy, finding);
    }
    if rooms.namespaces.is_some() {
        unimplemented("spec.rooms.namespaces", "the field", remedy, finding);
    }
}

pub(super) fn federation(spec: &FederationSpec, finding: &mut Findings) {
    if spec.jid_exposure == Some(JidExposureSpec::Alias) {
        unimplemented("spec.federation.jidExposure", "Alias", "write Real, or do not federate the room", finding);
    }
    let remedy = "delete the field; it needs no replacement, because a conflicting nickname always gets an alias";
    field("spec.federation.collision", spec.collision, &CollisionSpec::Alias, remedy, finding);
    let Some(uplink) = &spec.uplink else { return };
    let remedy = "use spec.federation.uplink.join: Always (the default) or WhenOccupied";
    field("spec.federation.uplink.sync", uplink.sync, &SyncSpec::WhenOccupied, remedy, finding);
    let remedy = "use spec.profile of the FederationPeer: Normal (the default), Slow or HF";
    field("spec.federation.uplink.profile", uplink.profile, &LinkProfile::Normal, remedy, finding);
}

/// Checks a deprecated field. The value `supported`, the only one that was ever implemented, gets a warning. Any other
/// value is refused.
fn field<T: PartialEq + std::fmt::Debug>(
    path: &str,
    value: Option<T>,
    supported: &T,
    remedy: &str,
    finding: &mut Findings,
) {
    match value {
        None => {}
        Some(value) if value == *supported => finding.warn(path, Reason::Deprecated, "the field is deprecated", remedy),
        Some(value) => unimplemented(path, &format!("{value:?}"), remedy, finding),
    }
}

fn unimplemented(path: &str, what: &str, remedy: &str, finding: &mut Findings) {
    finding.refuse(path, Reason::NotSupportedYet, format!("{what} is deprecated and was never implemented"), remedy);
}
