//! Tests of manifests that still have a removed field or value.

use super::*;

#[test]
fn removed_fields_are_refused_with_their_replacement() {
    let uplink = |field| format!("federation: {{jidExposure: Real, uplink: {{candidates: [{{peer: net}}], {field}}}}}");
    for (site, field, remedy) in [
        (service("allowedRooms: {namespaces: {selector: {}}}"), "allowedRooms.namespaces.selector", "tenants"),
        (service("deletionPolicy: Orphan"), "deletionPolicy", "of each FederatedRoom"),
        (service("limits: {maxRooms: 5}"), "limits.maxRooms", "roomsOfUsers"),
        (service("networking: {proxyProtocol: false}"), "networking.proxyProtocol", "externalTrafficPolicy"),
        (service("statusDetail: Transitions"), "statusDetail", "metrics"),
        (peer("direction: Both"), "direction", "spec.rooms"),
        (peer("jidExposure: Real"), "jidExposure", "in each FederatedRoom"),
        (peer("rooms: {all: true, namespaces: {}}"), "rooms.namespaces", "localparts"),
        (peer("rooms: {all: true, onDemand: false}"), "rooms.onDemand", "theirRooms"),
        (peer("rooms: {selector: {}}"), "rooms.selector", "localparts"),
        (room("federation: {jidExposure: Real, collision: Alias}"), "federation.collision", "an alias"),
        (room(&uplink("profile: Normal")), "federation.uplink.profile", "of the FederationPeer"),
        (room(&uplink("sync: WhenOccupied")), "federation.uplink.sync", "uplink.join"),
    ] {
        let manifests = site.read();
        let error = assert_single_diagnostic(&manifests, Severity::Error, &format!("spec.{field}"), remedy);
        assert_eq!(error.reason, Reason::RemovedField);
    }
    assert_single_diagnostic(&room("direction: Both").read(), Severity::Error, "spec.direction", "no such field");
}

#[test]
fn removed_values_are_refused_with_the_valid_ones() {
    for (site, field, remedy) in [
        (service("allowedRooms: {namespaces: {from: Selector}}"), "spec.allowedRooms.namespaces.from", "Same, All"),
        (room("federation: {jidExposure: Alias}"), "spec.federation.jidExposure", "Real"),
        (room("config: {history: {maxMessages: 501}}"), "spec.config.history.maxMessages", "0 to 500"),
    ] {
        assert_single_diagnostic(&site.read(), Severity::Error, field, remedy);
    }
}
