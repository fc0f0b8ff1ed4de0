//! Refuses the fields that the API no longer has.
//!
//! An API server prunes a field that the schema lacks as soon as the CRD is replaced, before any chart or operator can
//! object. A stored object would then be accepted without a restriction that its author wrote. Each removed field that
//! restricted access therefore stays in the schema as a tombstone, whose description starts with "Removed".

use crate::peer::FederationPeerSpec;
use crate::problem::{Findings, Reason};
use crate::room::{FederationSpec, JidExposureSpec};
use crate::service::{MucServiceSpec, NamespacesFrom};

pub(crate) const MESSAGE: &str = "the field has been removed";

/// What to do instead of the removed field at `path`. `None` if `kind` never had that field.
pub(crate) fn remedy(kind: &str, path: &str) -> Option<String> {
    let instead = match (kind, path.strip_prefix("spec.")?) {
        ("MucService", "allowedRooms.namespaces.selector") => "list the namespaces in spec.allowedRooms.tenants",
        ("MucService", "deletionPolicy") => "spec.deletionPolicy of each FederatedRoom decides what happens to it",
        ("MucService", "limits.maxRooms") => "use spec.limits.roomsOfUsers",
        ("MucService", "networking.proxyProtocol") => "externalTrafficPolicy: Local preserves source addresses",
        ("MucService", "statusDetail") => "the nodes export sampled figures as metrics",
        ("FederationPeer", "direction") => {
            "spec.rooms selects the rooms that the peer may join, and the uplink of a FederatedRoom joins one of its rooms"
        }
        ("FederationPeer", "jidExposure") => "set spec.federation.jidExposure in each FederatedRoom",
        ("FederationPeer", "rooms.namespaces" | "rooms.selector") => "list the rooms in spec.rooms.localparts",
        ("FederationPeer", "rooms.onDemand") => "spec.theirRooms on the joining site creates rooms on demand",
        ("FederatedRoom", "federation.collision") => "a conflicting nickname always gets an alias",
        ("FederatedRoom", "federation.uplink.profile") => "use spec.profile of the FederationPeer",
        ("FederatedRoom", "federation.uplink.sync") => "spec.federation.uplink.join decides when the room joins",
        _ => return None,
    };
    Some(format!("delete it; {instead}"))
}

pub(super) fn service(spec: &MucServiceSpec, finding: &mut Findings) {
    if spec.limits.as_ref().is_some_and(|limits| limits.max_rooms.is_some()) {
        refuse("spec.limits.maxRooms", finding);
    }
    let Some(namespaces) = spec.allowed_rooms.as_ref().and_then(|allowed| allowed.namespaces.as_ref()) else { return };
    if namespaces.selector.is_some() {
        refuse("spec.allowedRooms.namespaces.selector", finding);
    }
    if namespaces.from == NamespacesFrom::Selector {
        let field = "spec.allowedRooms.namespaces.from";
        finding.refuse(field, Reason::RemovedField, "the value Selector has been removed", "write Same");
    }
}

pub(super) fn peer(spec: &FederationPeerSpec, finding: &mut Findings) {
    let rooms = spec.rooms.as_ref();
    for (path, is_set) in [
        // The API server has stored `Both` as a default.
        ("spec.direction", spec.direction.as_ref().is_some_and(|direction| direction != "Both")),
        ("spec.jidExposure", spec.jid_exposure.is_some()),
        ("spec.rooms.namespaces", rooms.is_some_and(|rooms| rooms.namespaces.is_some())),
        ("spec.rooms.selector", rooms.is_some_and(|rooms| rooms.selector.is_some())),
    ] {
        if is_set {
            refuse(path, finding);
        }
    }
}

pub(super) fn federation(spec: &FederationSpec, finding: &mut Findings) {
    if spec.jid_exposure == Some(JidExposureSpec::Alias) {
        let remedy = "write Real, or do not federate the room";
        finding.refuse("spec.federation.jidExposure", Reason::RemovedField, "the value Alias has been removed", remedy);
    }
}

fn refuse(path: &str, finding: &mut Findings) {
    let remedy = remedy(&finding.resource.kind, path).unwrap_or_default();
    finding.refuse(path, Reason::RemovedField, MESSAGE, remedy);
}
